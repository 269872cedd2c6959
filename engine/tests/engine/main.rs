//! Tests of the engine from outside: SQL scripts on an embedded database, and rules for its source.

mod constants;
mod slt;
mod sql;
