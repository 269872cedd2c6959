//! Tests of the program `orrery`, which they run as a process.

mod files;
mod outdated;
mod serving;
mod sql;
mod support;
