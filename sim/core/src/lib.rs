//! The core of the simulator: everything that does not depend on what is tested.
//!
//! A system under test implements [`System`]. It says how a seed becomes a scenario, and how a scenario is played on
//! simulated [`hardware`] and judged. The core does the rest:
//!
//! | module | what it does |
//! |---|---|
//! | [`tasks`], [`signal`], [`threads`] | run the parts of a system one at a time, in virtual time |
//! | [`machine`] | draws, injects and shrinks the faults of one process on one disk |
//! | [`isolation`] | gives each run a thread, and catches its panics |
//! | [`digest`], [`verdict`], [`report`] | say what happened in a run, and how it ended |
//! | [`account`] | counts how often each thing that a user has written was exercised |
//! | [`event`], [`explanation`], [`page`] | record what happens in a run, and tell it in a terminal or draw it in a browser |
//! | [`debug`] | moves back and forth through these events |
//! | [`directed`], [`file`](mod@file) | place faults at times and probes, as a user's file says |
//! | [`trace`] | saves a run as a file that can be replayed |
//! | [`sweep`] | plays many seeds in parallel, and sums them up |
//! | `state`, `worker` | let sweeps go on every night: remember seeds and failures, and outlive universes that hang or abort |
//! | [`shrink`] | makes a failing scenario small |
//! | `neighbours`, [`suspects`] | vary a failing scenario, and name the code that only the failing runs reach |
//! | [`odds`] | finds the moment from which a failure was certain |
//! | [`command`] | the command line of all programs that are built on the core |
//!
//! This crate knows neither SQL nor Raft, and needs no compiler flag. Of Orrery it uses `engine-base`, for the
//! trait `Disk` and for probes, and the frame of the checkers' pages.
//!
//! Generic code is compiled again for each system. So the loops of sweeps and of shrinking, and all formatting, work on
//! data without a type parameter.

#![deny(clippy::print_stdout, clippy::print_stderr, reason = "they panic at a closed pipe: use `commands::output`")]

pub mod account;
#[doc(hidden)]
pub mod branch;
mod brief;
pub mod caveats;
pub mod command;
pub mod debug;
pub mod digest;
pub mod directed;
pub mod event;
pub mod explanation;
pub mod file;
pub mod host;
pub mod isolation;
pub mod machine;
mod needs;
#[doc(hidden)]
pub mod neighbours;
pub mod odds;
#[doc(hidden)]
pub mod overlaps;
pub mod pace;
pub mod page;
pub mod program;
#[doc(hidden)]
pub mod record;
mod replayer;
pub mod report;
pub mod saved;
pub mod shrink;
pub mod signal;
mod state;
pub mod story;
pub mod suspects;
pub mod sweep;
mod system;
pub mod tasks;
pub mod threads;
pub mod trace;
mod universe;
pub mod verdict;
#[doc(hidden)]
pub mod words;
mod worker;

pub use sim_hardware as hardware;
pub use system::{Description, Played, Purpose, System};
pub use universe::{Remarks, Universe};
