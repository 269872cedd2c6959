//! Tests nodes that are state machines, on a network, disks and clocks that fail.
//!
//! A [`Node`] gets requests, messages and ticks, and acts only through its [`Host`]. A run has three phases:
//!
//! 1. The nodes start, and are asked until one of them answers a read.
//! 2. Clients send the requests of the [workload](crate::workloads) to random nodes, while faults come and go.
//! 3. All faults end. The nodes must answer a read, a write and another read.
//!
//! Then the workload judges all answers.

mod clients;
mod draw;
mod faults;
mod host;
mod run;
mod scenario;
mod system;
mod world;

use std::fmt::Debug;
use std::ops::Range;
use std::process::ExitCode;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use sim_core::command::Branching;

use crate::overrides::Overrides;
use crate::workloads::Workload;
use crate::{Failure, Result, cli, testing};
pub use host::Host;
use system::Nodes;

/// Nodes are numbered from 1.
pub type NodeId = u8;

/// No two requests of a run have the same id, and no request arrives twice.
pub type RequestId = u64;

type Request<N> = <<N as Node>::Workload as Workload>::Request;
type Response<N> = <<N as Node>::Workload as Workload>::Response;

/// The adapter of a node. An error ends its process, which then starts again. The error fails the run unless the disk has
/// failed before it.
pub trait Node: Sized + 'static {
    /// What nodes send to each other.
    type Message: Clone + Debug;
    /// Decides the types of requests and responses, such as [`Register`](crate::workloads::register::Register).
    type Workload: Workload;

    /// The workload with its settings, such as `Transactions(Level::Serializable)`.
    const WORKLOAD: Self::Workload;

    /// The numbers of nodes from which a seed chooses, each from 1 to 9.
    const SIZES: &'static [u8] = &[3, 5];

    /// The faults that the nodes promise to survive.
    const FAULTS: &'static [Fault] = &[
        Fault::Kill,
        Fault::PowerLoss,
        Fault::DiskErrors,
        Fault::Partitions,
        Fault::Messages,
        Fault::Pauses,
        Fault::Clocks,
    ];

    /// Starts a process. Only its disk is left of earlier ones.
    fn start(host: &mut Host<Self>) -> Result<Self>;

    /// Takes the request of a client. The node can [reply](Host::reply) in this call, in a later one, or never.
    fn request(&mut self, host: &mut Host<Self>, id: RequestId, request: Request<Self>) -> Result;

    /// Takes a message, which may be late or a duplicate.
    fn receive(&mut self, host: &mut Host<Self>, from: NodeId, message: Self::Message) -> Result;

    /// Is called every 10 ms of the node's clock.
    fn tick(&mut self, _host: &mut Host<Self>) -> Result {
        Ok(())
    }
}

/// A kind of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Fault {
    /// A process ends between two calls, and the page cache stays
    Kill,
    /// One node or all lose power, between two calls or just before a sync
    PowerLoss,
    /// Reads, writes and syncs fail
    DiskErrors,
    /// Some nodes cannot reach the others, in one direction or in both
    Partitions,
    /// Messages are lost, delayed, reordered and duplicated
    Messages,
    /// A process stands still, while its requests and messages wait
    Pauses,
    /// Clocks are wrong, drift, and jump in both directions
    Clocks,
}

/// The whole command line. Return its result from your own `main`.
pub fn main<N: Node>() -> ExitCode {
    cli::main::<Nodes<N>, Fault>(
        |choices| Overrides::of(choices, N::FAULTS),
        Branching::Forks(scenario::Scenario::forked),
    )
}

/// Plays these seeds, and panics with the report of the first one that fails.
#[track_caller]
pub fn test<N: Node>(seeds: Range<u64>) {
    testing::test::<Nodes<N>>(seeds);
}

/// Plays these seeds up to the first one that fails. A test can so prove that a known mistake is found.
#[must_use]
#[track_caller]
pub fn first_failure<N: Node>(seeds: Range<u64>) -> Option<Failure> {
    testing::first_failure::<Nodes<N>>(seeds)
}
