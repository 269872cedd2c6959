//! What a node does when its disk is full.
//!
//! A gateway refuses a commit unless the disk has space to log and apply it, by the store's [`Cost`]. Garbage collection waits
//! for space too. Others can still take the space, and a node needs some to start. On a
//! [`DeferringDisk`](crate::disk::DeferringDisk) these changes then wait in memory, and the node promises nothing that
//! depends on them. On any other disk the node ends. So does a node with peers: it could neither vote nor ask for a read
//! index without a durable log, and its clients are better served by the others.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::idle::Activity;
use super::temporary::Usage;
use super::{Error, Node};
use crate::disk::{self, Disk, ErrorKind};
use crate::mvcc::Txn;
use crate::raft::{Index, Payload, Term};
use crate::sql::{self, SqlState};
use crate::storage::{Cost, Storage};

/// The space of a node's disk, as its gateway counts it.
#[derive(Default)]
pub(super) struct Space {
    /// What is left for commits; `None` if the disk cannot tell.
    pub free: Option<u64>,
    /// What the commits of this turn will take. They are applied in the next turn at the earliest.
    promised: u64,
    /// Whether `free` holds without a new measurement, which is a system call. Only a node that economizes reads relies on that,
    /// until its next tick or write.
    pub is_current: bool,
    /// Whether `cost` and `data` were measured after the last turn that may have changed the store.
    pub knows_store: bool,
    pub cost: Cost,
    /// See [`Node::limit_data`].
    max_data: Option<u64>,
    /// The bytes of the store, with the commits that were admitted in this turn.
    data: u64,
    /// `None` if jobs have no temporary files.
    pub temporary: Option<Arc<Usage>>,
}

impl Space {
    /// Fails if a transaction adds rows or index entries beyond the limit.
    pub fn admit(&mut self, txn: &Txn) -> Result<(), sql::Error> {
        let Some(limit) = self.max_data.filter(|_| txn.added_bytes() > 0) else { return Ok(()) };
        // Writes that have left the memory are in the store already.
        let size = self.data + if txn.spill_id().is_some() { 0 } else { txn.added_bytes() };
        if size > limit {
            let message = format!("the data would take {size} bytes, and its limit is {limit}");
            let hint = "the transaction has no effect; use DELETE or DROP and then VACUUM FULL, or raise max_data_size";
            return Err(sql::Error::new(SqlState::DISK_FULL, message).with_hint(hint));
        }
        self.data = size;
        Ok(())
    }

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
    /// Lets the gateway refuse commits that add rows or index entries, if the keys and values of its store would then take more
    /// than so many bytes. The history counts too.
    pub fn limit_data(&mut self, bytes: Option<u64>) {
        self.gateway.space.max_data = bytes;
    }

    /// Finds out what the disk has left, at the start of a turn.
    pub(super) fn measure_space(&mut self) -> Result<(), Error> {
        self.disk.catch_up()?;
        if self.gateway.space.is_current && self.gateway.space.promised == 0 {
            return Ok(());
        }
        self.gateway.space.is_current = self.gateway.reads.are_deferred;
        let promised = std::mem::take(&mut self.gateway.space.promised);
        let promised = if self.gateway.proposals.under_way() > 0 { promised } else { 0 };
        if let Some(usage) = &self.gateway.space.temporary {
            usage.promised.store(promised, Relaxed);
        }
        let free = self.disk.free_space()?.map(|free| free.saturating_sub(promised));
        let knows_store = std::mem::replace(&mut self.gateway.space.knows_store, true);
        if knows_store && self.activity == Activity::Idle && free == self.gateway.space.free {
            return Ok(());
        }
        // Garbage collection and commits share the space.
        let for_collection = self.machine.replace(|store| {
            self.gateway.space.cost = store.storage().cost();
            self.gateway.space.data = store.storage().status().size;
            store.note_free_space(free);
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
