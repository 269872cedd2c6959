//! The simulator. It runs scenarios against a database cluster in virtual time, injects faults, and judges the outcome.
//!
//! The modules are layers, and a test keeps each from using a higher one. From the bottom:
//!
//! - [`hardware`] simulates the network, the disks and the clocks.
//! - [`run`] has the results of a run of the cluster.
//! - [`universe`] runs one scenario of the cluster.
//! - [`play()`] plays one scenario and returns its [report](run::report).
//! - [`search`] plays many scenarios and shrinks those that fail.
//! - [`explain`] tells people what happened in a run.
//! - [`systems`] lists what can be simulated. Sweeps, traces and shrinking are those of [`sim_core`].
//! - [`inspect`] films and compares runs, and `live` lets people change one in a browser.
//! - `real` runs the workloads against real servers, and `model` explores all schedules of small Raft clusters.
//! - [`cli`] is the command line.

#![deny(clippy::print_stdout, clippy::print_stderr, reason = "they panic at a closed pipe: use `commands::output`")]

pub mod cli;
pub mod explain;
pub mod inspect;
mod live;
mod model;
mod play;
mod real;
pub mod run;
pub mod search;
pub mod systems;
pub mod universe;

pub use sim_hardware as hardware;

pub use play::{Footage, play, play_twice, watch};
pub use run::trace;
pub use search::sweep;
