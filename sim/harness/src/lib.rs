//! What the systems of Orrery's simulator share: the engine on simulated hardware, and the checks that look inside it.
//!
//! [`sim_core`] knows no database, and each system is a crate of its own. This crate stands between them:
//!
//! | part | what a system gets |
//! | --- | --- |
//! | [`Source`], [`swarm`], [`Overrides`] | the choices of a seed, and what the command line fixes instead |
//! | [`knobs`], [`StorageOptions`], [`Layout`], [`Engine`], [`Configurations`] | the options of the engine, as plain data |
//! | [`encryption`], [`coroutines`] | a disk as a process sees it, and statements that can be suspended |
//! | [`checks`] | the Raft monitor's view of a node, its locks, its gauges, and the comparison of replicas |
//! | [`standing`] | the role and the log of a node, as events |
//! | [`adapter`], [`program!`] | all commands of `sim`, and a small program with that one system |

mod allocator;
pub mod checks;
mod configurations;
pub mod coroutines;
mod disk;
pub mod encryption;
pub mod knobs;
mod layout;
pub mod logging;
mod overrides;
mod program;
mod source;
pub mod standing;
mod storage;
mod stores;
pub mod swarm;

pub use allocator::Allocator;
pub use configurations::Configurations;
pub use layout::Layout;
pub use overrides::{FaultsMode, MAX_STEPS, Overrides, machine_faults};
pub use program::{adapter, is_of_orrery, is_only_for_tests};
pub use source::{FromBytes, Source};
pub use storage::{Replacement, StorageOptions};
pub use stores::{Engine, is_probe_of_storage, shrink_plan};
// For the macros.
#[doc(hidden)]
pub use {
    linkme,
    program::main,
    sim_core::command::Subjects,
    sim_core::program::{DECLARED, Program},
};

/// The path of a node's log.
pub const LOG: &str = "raft/log";

/// Whether a file of a node holds data of its store. A B+ tree has logs of its own, and an LSM tree has logs, tables and a manifest.
pub fn is_of_store(path: &str) -> bool {
    let has_start = |start| path.starts_with(start) && !path.ends_with(".damaged");
    path == "store/data" || ["store/log.", "store/wal.", "store/table.", "store/manifest"].into_iter().any(has_start)
}
