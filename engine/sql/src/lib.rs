//! SQL: executes statements within a [`Transaction`].
//!
//! # The way of a statement
//!
//! Take `SELECT name FROM t WHERE id = 1 + 2`, where `id` is the primary key.
//!
//! 1. **Parse** (`syntax`). [`parse()`] turns the text into a [`Statement`]. It needs nothing but the text, so `t` and `id` are
//!    only names so far.
//! 2. **Bind** (`binder`). The binder finds these names in the catalog that the transaction sees, and checks types and
//!    privileges. It builds the plainest tree of relational [`algebra`] that gives the right rows:
//!
//!    ```text
//!    Project: t.name
//!    └─ Filter: (t.id = CAST((1 + 2) AS INT4))
//!       └─ Scan: t
//!    ```
//! 3. **Optimize** (`optimizer`). The optimizer computes `1 + 2`, pushes the filter into the scan, and chooses the primary key.
//!    The tree becomes `Key lookup: t (id = 3)`. A [`Plan`] keeps it, and can run until the schema changes.
//! 4. **Execute** ([`executor`]). Each node of the tree becomes an operator that pulls batches of rows from those below it.
//!    Here one operator reads one key from the transaction.
//!
//! [`execute`] does steps 2 to 4. INSERT, UPDATE and DELETE take their rows from such a tree. The catalog is in the same
//! versioned store as the rows, so statements that change the schema are transactional too.
//!
//! # Layers
//!
//! Each folder is a layer, and uses only those that come before it in this table. The test `layers` enforces that.
//!
//! | layer | what it has |
//! |---|---|
//! | `names` | qualified names, quoting, and hints for misspelled names |
//! | `error` | errors with their SQLSTATEs, and notices |
//! | `memory` | the budget of memory that the sessions of a host share |
//! | [`types`] | values, their types, and casts |
//! | [`schema`] | definitions of tables, sequences and routines; the encoding of rows and keys |
//! | **`syntax`** | the lexer, the parser and the syntax tree |
//! | `cache` | what sessions share of their queries: results, and plans for the advisor of indexes |
//! | `settings` | what SET changes, and a session's clock, random numbers and notifications |
//! | `catalog` | stores definitions, roles and statistics, and resolves names |
//! | `locking` | the locks that a statement claims |
//! | `system` | the tables of `pg_catalog` and `information_schema` |
//! | [`functions`] | operators and built-in functions |
//! | [`algebra`] | the trees of queries and expressions |
//! | **`binder`** | from syntax to algebra |
//! | **[`executor`]** | runs algebra |
//! | **`optimizer`** | rewrites algebra; it follows the executor because it evaluates constant expressions |
//! | `dml` | writes rows, checks constraints, and fires triggers |
//! | `ddl` | changes the schema |
//! | `plan` | takes a statement through the binder, the optimizer and the executor; EXPLAIN |
//! | `routine` | interprets functions and procedures in SQL and PL/pgSQL |
//! | `session` | transaction blocks, prepared statements, and the entry points |
//!
//! SQL itself is recursive in places: a query calls a routine, whose body runs a query. The lower layer then declares a trait,
//! and the higher one implements it:
//!
//! | trait | lets | implemented in |
//! |---|---|---|
//! | `types::CastContext` | a cast ask for the time zone, the time or the labels of an enum | `catalog` |
//! | `cache::workload::Advisable` | the advisor ask a plan which indexes it lacks | `plan` |
//! | `system::NativeScalar` | `pg_proc` list the built-in functions | `functions` |
//! | `system::TextBinder` | a system table show the columns of a view, which is stored as text | `binder` |
//! | `functions::routine::Interpreter` | an expression, a trigger or CALL run a routine | `routine` |
//!
//! [`Transaction`]: engine_mvcc::Transaction

#[macro_use]
extern crate engine_base;
#[cfg(test)]
#[macro_use]
extern crate engine_testing;

pub mod algebra;
mod binder;
mod cache;
mod catalog;
mod ddl;
mod dml;
mod error;
pub mod executor;
pub mod functions;
#[doc(hidden)]
pub mod locking;
#[doc(hidden)]
pub mod memory;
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

#[doc(hidden)]
pub use cache::usage::StatementEnd;
#[doc(hidden)]
pub use cache::{ClockCache, Doorkeeper, QueryCaches};
#[doc(hidden)]
pub use catalog::prepare_password;
#[doc(hidden)]
pub use catalog::{Account, Verifier};
pub use catalog::{ColumnStatistics, Statistics, stored_table};
#[doc(hidden)]
pub use ddl::automatic::{AutomaticIndexes, IndexTask};
#[doc(hidden)]
pub use ddl::{before_commit, concurrent::is_step, estimate::Estimates};
pub use error::notice::{Notice, Severity};
#[doc(hidden)]
pub use error::panics::catch_panic;
pub use error::{Error, Failure, Field, Fields, SqlState};
pub use executor::output::{Output, Write};
pub use functions::environment::Environment;
pub use names::SessionId;
#[doc(hidden)]
pub use names::spelling::nearest;
pub use plan::Plan;
pub use schema::sequence;
pub use session::block::Block;
pub use session::consistency::{Inconsistency, inconsistencies};
pub use session::execute::{execute, execute_with};
pub use session::outdated::{Outdated, outdated_objects};
pub use session::prepared::Prepared;
pub use session::{SessionState, Step};
pub use settings::inbox::{Delivery, Inbox, Notification};
pub use settings::{Locking, Options, Reported, ServerSetting, ServerSettings, SessionDefault, Variables};
#[doc(hidden)]
pub use settings::{inbox::Subscription, learned::Learned, signals::Signals};
#[doc(hidden)]
pub use settings::{inputs, monitor};
pub use syntax::as_of::AsOf;
pub use syntax::ast::{Kind, Setting, Statement};
#[doc(hidden)]
pub use syntax::client;
#[doc(hidden)]
pub use syntax::interrupt::parse_until;
#[doc(hidden)]
pub use syntax::normal::{Category, length_of_code, normalized, query_id};
pub use syntax::parsed::ParsedStatements;
pub use syntax::redact::redact_passwords;
pub use syntax::{Limits, parse, parse_all, parse_all_within, parse_within};
pub use types::description::Description;

/// The version that clients see. They derive from PostgreSQL's number which of its features they can use.
pub const VERSION: &str = concat!("15.0 (Orrery ", env!("CARGO_PKG_VERSION"), ")");

#[cfg(test)]
mod tests;
