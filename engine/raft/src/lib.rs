//! Raft (Ongaro & Ousterhout, 2014) as plain data, and the log on disk that makes it durable.
//!
//! [`Raft`] is one node of the protocol. It takes ticks, messages, proposals and reads, and gives out messages, entries
//! to store and confirmed reads. It does no I/O, and knows time only from [`Raft::tick`], so it can be cloned, compared
//! and hashed. [`Log`] stores what [`Raft::unpersisted`] shows. The host (the node layer) moves data between them. It
//! always keeps this order, which makes a promise durable before another node hears of it:
//!
//! 1. any number of inputs: [`Raft::tick`], [`Raft::step`], [`Raft::propose`], [`Raft::read`];
//! 2. while [`Raft::unpersisted`] shows something: append it, sync, [`Raft::persisted`];
//! 3. [`Raft::take_messages`] and [`Raft::take_reads`]; entries up to [`Raft::commit_index`] may be applied.
//!
//! A leader decides what to replicate only in step 3. So all inputs of one turn share a sync, an append for each peer,
//! and a round of reads.
//!
//! Implemented are pre-vote and check-quorum (Ongaro's thesis, 9.6 and 6.2), replication with conflict hints and
//! bounded pipelining, and ReadIndex in shared rounds (thesis, 6.4). See also `compaction`, `membership`
//! and `transfer`.
//!
//! A node that has lost its log has forgotten its promises. [`Log::open`] or [`Raft::step`] notices the loss. The host
//! then gives the log up ([`Lost`]) and begins a new one. The node follows without a vote until its peers have
//! committed an entry that makes it a voter again; `amnesia` explains how, and why that is safe. This takes a quorum
//! without the node, so clusters of one or two cannot do it ([`Raft::can_spare_one`]).

#[macro_use]
extern crate engine_base;
#[cfg(test)]
#[macro_use]
extern crate engine_testing;

mod amnesia;
mod checks;
mod compaction;
mod config;
mod contradiction;
mod core;
mod election;
mod invariants;
mod log;
mod membership;
mod memory;
mod message;
mod progress;
mod promotion;
mod read;
mod record;
mod recovery;
mod replication;
mod salvage;
#[cfg(test)]
mod tests;
mod timers;
mod transfer;

pub use self::core::{NotLeader, Options, Raft, Role, Unpersisted};
pub use amnesia::Forgot;
pub use config::{Members, Plan};
pub use log::{Log, Lost, Opened, Recovered};
pub use membership::Refused;
pub use message::{Append, Base, Entry, Envelope, HardState, Index, Message, NodeId, Nonce, Payload, Term};
pub use timers::Timer;
