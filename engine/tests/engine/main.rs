//! Tests of the engine from outside: SQL scripts on an embedded database, and rules for its source.

mod advisor;
mod bytecode;
mod consistency;
mod constants;
mod learning;
mod plans;
mod result_cache;
mod slt;
mod sql;
