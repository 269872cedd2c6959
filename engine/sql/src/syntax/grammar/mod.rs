//! The grammar of SQL, by recursive descent: a function for each clause, and a file for each family of statements.
//!
//! A function takes the tokens of its construct from the [`Parser`](super::Parser), and returns the syntax tree. It decides
//! by looking ahead, and parses no expression twice, so the time is linear in the length of the text.

mod alter;
mod call;
mod column;
mod defaults;
mod define;
mod dml;
pub(super) mod expression;
mod from;
mod grouping;
mod index;
mod maintenance;
mod manage;
pub(super) mod missing;
mod names;
mod policy;
mod primary;
pub(super) mod query;
mod roles;
pub(super) mod routine;
mod select;
mod signals;
pub(super) mod statement;
mod table;
pub(super) mod transaction;
mod trigger;
mod types;
mod window;
