//! What a node does when its disk is full.
//!
//! A gateway refuses a commit unless the disk has space to log and apply it, by the store's [`Cost`]. Garbage collection waits
//! for space too. Others can still take the space, and a node needs some to start. On a
//! [`DeferringDisk`](crate::disk::DeferringDisk) these changes then wait in memory, and the node promises nothing that
//! depends on them. On any other disk the node ends. So does a node with peers: it could neither vote nor ask for a read
//! index without a durable log, and its clients are better served by the others.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::temporary::Usage;
use super::{Error, Node};
use crate::disk::{self, Disk, ErrorKind};
use crate::raft::{Index, Payload, Term};
use crate::storage::{Cost, Storage};

/// The space of a node's disk, as its gateway counts it.
#[derive(Default)]
pub(super) struct Space {
    /// What is left for commits; `None` if the disk cannot tell.
    pub free: Option<u64>,
    /// What the commits of this turn will take. They are applied in the next turn at the earliest.
    promised: u64,
    pub cost: Cost,
    /// `None` if jobs have no temporary files.
    pub temporary: Option<Arc<Usage>>,
}

impl Space {
    /// Keeps space for a commit, also from temporary files.
    pub fn promise(&mut self, bytes: u64) {
        self.promised += bytes;
        if let Some(usage) = &self.temporary {
            usage.promised.fetch_add(bytes, Relaxed);
        }
    }
}

/// The last entry that was appended to the log while the disk was behind.
pub(super) type Appended = Option<(Index, Term)>;

impl<D: Disk, S: Storage> Node<D, S> {
    /// Finds out what the disk has left, at the start of a turn.
    pub(super) fn measure_space(&mut self) -> Result<(), Error> {
        self.disk.catch_up()?;
        let promised = std::mem::take(&mut self.gateway.space.promised);
        let promised = if self.gateway.proposals.under_way() > 0 { promised } else { 0 };
        if let Some(usage) = &self.gateway.space.temporary {
            usage.promised.store(promised, Relaxed);
        }
        let free = self.disk.free_space()?.map(|free| free.saturating_sub(promised));
        // Garbage collection and commits share the space.
        let for_collection = self.machine.replace(|store| {
            self.gateway.space.cost = store.storage().cost();
            store.limit_collection(free.map(|free| free / 2))
        });
        self.gateway.space.free = free.map(|free| free - for_collection);
        Ok(())
    }

    /// Elects a node without peers as it opens, if its disk can keep that election waiting for space.
    /// Each start then arrives at the same term and entry until they are stored, so they are as good as durable.
    pub(super) fn lead_without_space(&mut self) {
        if self.disk.can_fall_behind() && self.is_alone() {
            self.raft.lead_alone();
        }
    }

    fn is_alone(&self) -> bool {
        self.config.peers.is_empty() && self.raft.members().others(self.config.id).next().is_none()
    }

    /// Whether the node has to wait for space before it counts its log as durable.
    ///
    /// Reads depend on the node's election, so it does not wait for the term and the empty entry of that. No crash can take
    /// them away, see [`Node::lead_without_space`].
    pub(super) fn awaits_space(&self) -> bool {
        if !self.disk.is_behind() {
            return false;
        }
        let entries = self.raft.unpersisted().map_or(&[][..], |unpersisted| unpersisted.entries);
        entries.iter().any(|entry| !matches!(entry.payload, Payload::Empty))
    }

    /// Ends a node with peers whose changes wait for space, before the messages of its turn can leave.
    pub(super) fn end_if_behind_peers(&self) -> Result<(), Error> {
        if self.disk.is_behind() && !self.is_alone() {
            return Err(disk::Error::new("write", "the log or the store", ErrorKind::NoSpace).into());
        }
        Ok(())
    }
}
