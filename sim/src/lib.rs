//! The simulator. It runs scenarios against a database cluster in virtual time, injects faults, and judges the outcome.
//!
//! The modules are layers, and a test keeps each from using a higher one. From the bottom:
//!
//! - [`host`] is the real machine, and [`hardware`] simulates the network, the disks and the clocks.
//! - [`run`] has the results of a run of the cluster.
//! - [`universe`] runs one scenario against a [`universe::System`], and [`orrery`] is this system for Orrery.
//! - [`play()`] plays one scenario and returns its [`report`].
//! - [`search`] plays many scenarios and shrinks those that fail.
//! - [`explain`] tells people what happened in a run.
//! - [`systems`] lists what can be simulated. Sweeps, traces and shrinking are those of [`sim_core`].
//! - [`inspect`] films and compares runs, and `travel` lets people move through one.
//! - `real` runs the workloads against real servers, and `model` explores all schedules of small Raft clusters.
//! - [`cli`] is the command line.

pub mod cli;
pub mod explain;
pub mod host;
pub mod inspect;
mod logging;
mod model;
pub mod orrery;

mod play;
mod real;
pub mod run;
pub mod search;
pub mod systems;
mod table;
mod travel;
pub mod universe;

pub use sim_hardware as hardware;

// Other crates may import these modules by their old paths.
pub use explain::{html, narrate};
pub use hardware::{clock, disk, draw, network};
pub use play::{Footage, play, play_twice, watch};
pub use run::{digest, film, report, story, trace, verdict};
pub use search::{guided, shrink, sweep};
