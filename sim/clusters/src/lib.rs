//! Plays clusters of unmodified servers under the faults of a seed, and judges what their clients saw.
//!
//! [`sim_supervisor`] runs the programs, and [`sim_clients`] has the clients and the judge. This crate joins them into a
//! [`sim_core::System`], so sweeps, traces and shrinking are those of all other systems. In the order of a run:
//!
//! | module | what it does |
//! |---|---|
//! | `file`, `cluster` | read a scenario file, and hold its content |
//! | `postgres`, `workers`, `invariants` | make a cluster of the installed PostgreSQL for a scenario file of SQL, and start its application's programs |
//! | `faults`, `draw`, `scenario` | the kinds of faults, and those that a seed chooses |
//! | `site` | finds and hashes the programs on this machine, and runs the setups once |
//! | `plan`, `worker` | turn a scenario into a plan of the supervisor, and play that in another process |
//! | `run`, `timeline`, `crash`, `vacuity`, `verdict` | put events, logs and operations in order, and judge them |
//! | `shrink`, `race`, `stacks`, `why`, `story` | explain a failure |
//! | `system`, `cli` | offer all this to the core and to the user |
//!
//! On other systems than Linux on x86-64, this crate is empty.

#![deny(clippy::print_stdout, clippy::print_stderr, reason = "they panic at a closed pipe: use `commands::output`")]
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![expect(clippy::disallowed_types, reason = "the programs are real, and so are their files")]

mod account;
mod cli;
mod cluster;
mod crash;
mod draw;
mod error;
mod faults;
mod file;
mod invariants;
mod plan;
mod postgres;
mod race;
mod run;
mod scenario;
mod shrink;
mod site;
mod stacks;
mod story;
mod system;
mod timeline;
mod vacuity;
mod verdict;
mod why;
mod worker;
mod workers;

pub use cli::{adapter, main, run_as_helper};
pub use postgres::on_postgres;
pub use race::export;
pub use stacks::write_core;

/// The name of the system in traces and in the results of sweeps.
pub const NAME: &str = "programs";
