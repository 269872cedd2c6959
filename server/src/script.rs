//! Splits SQL text into its statements.
//!
//! A node takes one statement at a time, but clients send several in one text. A semicolon ends a statement, unless it
//! stands in a string, a quoted name, a comment, parentheses or a body after BEGIN ATOMIC. The node
//! decides whether a statement is valid.

#[doc(inline)]
pub use engine::sql::client::{Scanner, is_empty, statements, takes_data};
