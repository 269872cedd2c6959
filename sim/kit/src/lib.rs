//! Puts your own code into a deterministic simulator. A seed draws a workload and faults, checkers judge the answers,
//! and a failure can be replayed and shrunk.
//!
//! | you have | implement | it runs on |
//! |---|---|---|
//! | a storage engine | [`storage::Engine`] | a [`Disk`] that loses power and fails |
//! | a node as a state machine without I/O | [`nodes::Node`] | a network, disks and clocks, under one of the [`workloads`] |
//!
//! Both modules have a function `main`, which is a whole command line, and a function `test` for `cargo test`. The page
//! `docs/simulator/library.md` of the repository has a tutorial.
//!
//! Your code can mark rare places with [`probe!`], and do something unlikely where [`buggify`] says so.
//!
//! Each of the two modules turns its trait into a [`sim_core::System`], so sweeps, traces and shrinking are those of the
//! simulator's core.

#![warn(missing_docs)]

mod cli;
mod disk;
mod hooks;
pub mod nodes;
mod overrides;
mod simulated;
pub mod storage;
mod testing;
pub mod workloads;

pub use disk::{Disk, File};
pub use engine_base::probe;
pub use hooks::buggify;
pub use testing::Failure;

/// What the code under test returns. `?` converts any error into it.
pub type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;
