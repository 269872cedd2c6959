//! The simulator. It runs scenarios against a database cluster in virtual time, injects faults, and judges the outcome.
//!
//! - [`systems`] lists what can be simulated. Sweeps, traces and shrinking are those of [`sim_core`].
//! - [`universe`] runs one scenario against a [`universe::System`], and [`orrery`] is this system for Orrery.
//! - [`hardware`] simulates the network, the disks and the clocks.
//! - [`play()`] plays one scenario and returns its [`report`].
//! - [`search`] plays many scenarios and shrinks those that fail.
//! - `model` explores all schedules of small Raft clusters.
//! - [`explain`] tells people what happened in a run, and `travel` lets them move through it.
//! - `own` has the commands around scenario files.
//! - `real` runs the workloads against real servers, in real time.

pub mod cli;
pub mod explain;
pub mod host;
mod logging;
mod model;
pub mod orrery;
mod own;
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
pub use explain::{html, inspect, narrate};
pub use hardware::{clock, disk, draw, network};
pub use play::{Footage, play, play_twice, watch};
pub use run::{digest, film, report, story, trace, verdict};
pub use search::{guided, shrink, sweep};
