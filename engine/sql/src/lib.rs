//! SQL: executes statements within a [`Transaction`].
//!
//! A statement passes through these stages:
//!
//! 1. [`parse()`] turns text into syntax. It depends on nothing but the text.
//! 2. The `binder` resolves names against the schema that the transaction sees, and checks types. The result is a
//!    plan in relational [`algebra`].
//! 3. The `optimizer` rewrites the plan into one that gives the same rows with less work.
//! 4. The [`executor`] runs the plan with operators that pull batches of rows from each other.
//!
//! INSERT, UPDATE and DELETE take their rows from such a plan (`dml`). The schema is stored in the same versioned
//! store as the rows (`catalog`, [`schema`]), so statements that change it are transactional too (`ddl`).
//!
//! [`Transaction`]: engine_mvcc::Transaction

#[macro_use]
extern crate engine_base;
#[cfg(test)]
#[macro_use]
extern crate engine_testing;

pub mod algebra;
mod binder;
mod catalog;
mod ddl;
mod dml;
mod error;
pub mod executor;
pub mod functions;
#[doc(hidden)]
pub mod locking;
mod names;
mod optimizer;
mod plan;
mod routine;
pub mod schema;
mod session;
mod settings;
mod syntax;
mod system;
pub mod types;

pub use catalog::{ColumnStatistics, Statistics, stored_table};
#[doc(hidden)]
pub use ddl::before_commit;
pub use error::notice::{Notice, Severity};
#[doc(hidden)]
pub use error::panics::catch_panic;
pub use error::{Error, Failure, Field, Fields, SqlState};
pub use executor::output::{Output, Write};
pub use functions::environment::Environment;
pub use plan::Plan;
pub use schema::sequence;
pub use session::block::Block;
pub use session::execute::{execute, execute_with};
pub use session::outdated::{Outdated, outdated_objects};
pub use session::prepared::Prepared;
pub use session::{SessionState, Step};
#[doc(hidden)]
pub use settings::inputs;
pub use settings::{Locking, Options, Reported, Variables};
pub use syntax::as_of::AsOf;
pub use syntax::ast::{Kind, Setting, Statement};
pub use syntax::parsed::ParsedStatements;
pub use syntax::{Limits, parse, parse_all, parse_all_within, parse_within};
pub use types::description::Description;

/// The version that clients see. They derive from PostgreSQL's number which of its features they can use.
pub const VERSION: &str = concat!("15.0 (Orrery ", env!("CARGO_PKG_VERSION"), ")");

#[cfg(test)]
mod tests;
