//! Turns panics of statements into errors.
//!
//! A panic is a bug, but it must not end a process that serves other clients. So sessions parse, plan and run
//! statements within [`catch_panic`], and the client gets the error XX000.
//!
//! Continuing after a panic is sound, because a statement changes nothing that outlives it, with these exceptions:
//!
//! - *Its transaction.* Writes may be half done. [`Block::abandon`](crate::Block::abandon) allows nothing but ROLLBACK,
//!   and [`Block::into_parts`](crate::Block::into_parts) asserts that no such transaction commits. A statement outside
//!   of BEGIN commits only after it has succeeded.
//! - *The settings of its session.* SET changes a copy, which replaces them on success.
//! - *Caches*: the plan of a [`Prepared`](crate::Prepared) statement, and the last regular expression. Each is replaced
//!   as a whole, and only by a complete value.
//! - *Temporary files.* Dropping their handles removes them, even during a panic.
//!
//! Statements only read the store, the catalog and the functions, and hold no locks. Commits run outside of
//! `catch_panic`: after a panic while data is stored, applied or replicated, the state that all clients share is in
//! doubt, and the process ends.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::error::{Error, SqlState};

/// Runs a part of a statement, and turns a panic into the error XX000.
///
/// Whatever `work` changes must be on the list above.
pub fn catch_panic<T, E: From<Error>>(work: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref::<&str>().copied());
        let text = text.unwrap_or("no message");
        tracing::error!(target: "engine::sql::panics", text, "a statement has panicked");
        let message = format!("internal error: the statement triggered a bug in the database: {text}");
        Err(Error::new(SqlState::INTERNAL_ERROR, message).with_hint("report the bug, with the statement").into())
    })
}
