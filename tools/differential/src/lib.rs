//! Runs random SQL on the engine, with judges that need no expected answers.
//!
//! A [`case`](ast::Case) is a schema, data and statements, generated from bytes ([`generate`]), so that seeds and
//! fuzzers share one entry point. Each statement runs in several ways that must agree ([`judge`]): with and without the
//! optimizer; on tables with and without secondary indexes; with literals and with parameters; in memory and spilling
//! to disk; before and after reopening; and in SQLite. Following `SQLancer` (Rigger and Su, 2020), queries are also
//! split into the three parts that a predicate makes of their rows, and counted by a query that no index can help.
//! Statements run inside and outside of transactions, with savepoints and rollbacks.
//!
//! Every intended difference between the engine and SQLite is a named [`Difference`](render::Difference); any other
//! difference is a mismatch. A mismatch is reduced ([`shrink`]) and printed as a script.
//!
//! Concurrent transactions are not covered here, but by the simulator.

pub mod ast;
pub mod cli;
pub mod coverage;
pub mod generate;
pub mod judge;
pub mod render;
pub mod run;
pub mod shrink;

/// Generates a case from the bytes of a random number generator or a fuzzer.
pub fn case_of(bytes: &[u8]) -> ast::Case {
    generate::case(&mut arbitrary::Unstructured::new(bytes))
}
