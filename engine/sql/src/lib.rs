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
mod as_of;
mod ast;
mod binder;
mod block;
mod catalog;
mod ddl;
mod dml;
mod error;
pub mod executor;
mod explain;
pub mod functions;
#[doc(hidden)]
pub mod inputs;
#[doc(hidden)]
pub mod locking;
mod names;
mod notice;
mod optimizer;
mod ordered;
mod outdated;
mod output;
mod panics;
mod parse;
mod parsed;
mod plan;
mod prepared;
mod quote;
mod routine;
pub mod schema;
pub mod sequence;
mod session;
mod settings;
pub mod types;

pub use as_of::AsOf;
pub use ast::{Kind, Statement};
pub use block::Block;
pub use catalog::{ColumnStatistics, Statistics, stored_table};
#[doc(hidden)]
pub use dml::deferred::before_commit;
pub use error::{Error, Failure, Field, Fields, SqlState};
pub use locking::Locking;
pub use notice::{Notice, Severity};
pub use outdated::{Outdated, outdated_objects};
pub use output::{Output, Write};
#[doc(hidden)]
pub use panics::catch_panic;
pub use parse::{Limits, parse, parse_all, parse_all_within, parse_within};
pub use parsed::ParsedStatements;
pub use plan::{Environment, Options, Plan, execute, execute_with};
pub use prepared::{Description, Prepared};
pub use session::{SessionState, Step};
pub use settings::{Reported, Setting, Variables};

/// The version that clients see. They derive from PostgreSQL's number which of its features they can use.
pub const VERSION: &str = concat!("15.0 (Orrery ", env!("CARGO_PKG_VERSION"), ")");

#[cfg(test)]
mod tests;
