//! The results of a run of the cluster: its digest, its verdict and counts, its story, and the trace that replays
//! it. What all systems share is in [`sim_core`].

pub(crate) mod migrate;
pub mod remarks;
pub mod report;
pub mod trace;
pub mod verdict;

pub use sim_core::{digest, pace, story};

/// Nodes with Raft and SQL, their clients, and a network between them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cluster;
