//! What a node does when its disk is full.
//!
//! A gateway refuses a commit unless the disk has space to log and apply it, by the store's [`Cost`]. Garbage collection waits
//! for space too. Others can still take the space, and a node needs some to start. These changes then wait in memory, on
//! a [`DeferringDisk`](crate::disk::DeferringDisk), and the node promises nothing that depends on them.
//!
//! A node with peers can neither vote nor ask for a read index while changes wait. It keeps a reserve of space for the statements that
//! free space, and for its own work, so it seldom comes to that. The node is then *mute*: it sends and takes no message of Raft until
//! there is space.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::idle::Activity;
use super::peer_space::PeerSpace;
use super::room::{Demand, LARGEST_COPY, Room};
use super::temporary::Usage;
use super::{Error, Node};
use crate::disk::Disk;
use crate::mvcc::{Effect, Txn};
use crate::raft::{Index, Payload, Term};
use crate::sql::{self, SqlState};
use crate::storage::{Cost, Storage};

/// With more free space, the files of the reserve hold only what a start needs.
const AMPLE_SPACE: u64 = 1 << 30;
/// A lack of space does not cut the log to less.
const LEAST_MARGIN: u64 = 16 << 10;

/// The space of a node's disk, as its gateway counts it.
#[derive(Default)]
pub(super) struct Space {
    /// What is left for commits; `None` if the disk cannot tell.
    pub free: Option<u64>,
    /// What the commits of this turn will take. They are applied in the next turn at the earliest.
    promised: u64,
    /// Whether `free` holds without a new measurement, which is a system call. It does until the node's next tick
    /// or write.
    pub is_current: bool,
    /// Whether `cost` and `data` were measured after the last turn that may have changed the store.
    pub knows_store: bool,
    pub cost: Cost,
    /// See [`Tuning::max_data_bytes`](super::Tuning::max_data_bytes).
    pub max_data: Option<u64>,
    /// The bytes of the store, with the commits that were admitted in this turn.
    data: u64,
    /// `None` if jobs have no temporary files.
    pub temporary: Option<Arc<Usage>>,
    reserve: u64,
    /// The disk as it was measured last, without what commits under way may take.
    pub measured: Option<Room>,
    pub peers: PeerSpace,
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

    /// `None` if the disk cannot tell.
    pub fn room(&self) -> Option<Room> {
        self.free.map(|free| Room { free, reserve: self.reserve, cost: self.cost })
    }

    /// Whether a snapshot may take more of the disk. Its installation begins with removals.
    pub fn allows_download(&self) -> bool {
        self.room().is_none_or(|room| room.fits(Demand { effect: Effect::Deletes, keys: 0, bytes: 0 }))
    }

    /// Cuts a number of bytes that the log may keep to a part of the free space.
    pub fn limit_log(&self, bytes: u64, parts: u64) -> u64 {
        self.measured.map_or(bytes, |room| bytes.min(LEAST_MARGIN.max(room.free / parts)))
    }

    /// How many bytes of applied entries the log keeps, if the host wants so many.
    pub fn log_margin(&self, wanted: u64) -> u64 {
        let for_peers = if self.peers.is_any_stranded() { LEAST_MARGIN.max(self.data / 8) } else { wanted };
        self.limit_log(wanted.min(for_peers), 16)
    }

    /// Keeps space for a commit, also from temporary files.
    pub fn take(&mut self, bytes: u64) {
        self.free = self.free.map(|free| free - bytes);
        self.promised += bytes;
        if let Some(usage) = &self.temporary {
            usage.promised.fetch_add(bytes, Relaxed);
        }
    }
}

/// The last entry that was appended to the log while the disk was behind.
pub(super) type Appended = Option<(Index, Term)>;

impl Node {
    /// The bytes that the node can still write, with its reserve. `None` if the disk cannot tell.
    pub fn free_space(&self) -> Option<u64> {
        self.gateway.space.measured.map(|room| room.free)
    }

    /// Whether the disk is too full for an ordinary write, or to follow the cluster.
    pub fn is_disk_full(&self) -> bool {
        self.gateway.space.measured.is_some_and(Room::is_full) || self.is_stranded()
    }

    /// Keeps the reserve from other programs, the more of it the fuller the disk is.
    pub(super) fn hold_reserve(&self) -> Result<(), Error> {
        let Some(room) = self.gateway.space.measured.filter(|room| room.reserve > 0) else { return Ok(()) };
        if let Some(usage) = &self.gateway.space.temporary {
            let is_nearly_full = room.free < room.reserve + 2 * room.reserve.min(LARGEST_COPY);
            usage.lends_reserve.store(is_nearly_full, Relaxed);
        }
        let most = (AMPLE_SPACE.saturating_sub(room.free) / 8).clamp(1, LARGEST_COPY);
        Ok(self.disk.hold_reserve(room.reserve.min(most))?)
    }

    /// Gives the reserve to the changes that have found no space.
    pub(super) fn draw_on_reserve(&self) -> Result<(), Error> {
        Ok(self.disk.catch_up()?)
    }

    /// Whether the node has peers, and changes that wait for space.
    #[doc(hidden)]
    pub fn is_mute(&self) -> bool {
        self.disk.is_behind() && !self.is_alone()
    }

    /// Finds out what the disk has left, at the start of a turn.
    pub(super) fn measure_space(&mut self) -> Result<(), Error> {
        self.disk.catch_up()?;
        if self.gateway.space.is_current && self.gateway.space.promised == 0 {
            return Ok(());
        }
        self.gateway.space.is_current = true;
        let promised = std::mem::take(&mut self.gateway.space.promised);
        let promised = if self.gateway.proposals.under_way() > 0 { promised } else { 0 };
        if let Some(usage) = &self.gateway.space.temporary {
            usage.promised.store(promised, Relaxed);
        }
        let on_disk = self.disk.free_space()?;
        let free = on_disk.map(|free| free.saturating_sub(promised));
        let knows_store = std::mem::replace(&mut self.gateway.space.knows_store, true);
        if knows_store && self.activity == Activity::Idle && free == self.gateway.space.free {
            return Ok(());
        }
        // Garbage collection and commits share the space.
        let for_collection = self.machine.replace(|store| {
            self.gateway.space.cost = store.storage().cost();
            let status = store.storage().status();
            self.gateway.space.data = status.size;
            self.gateway.space.reserve = Room::reserve_for(&status, self.gateway.space.cost);
            store.note_free_space(free);
            store.limit_collection(free.map(|free| free / 2))
        });
        let space = &mut self.gateway.space;
        // A reserve is there for the collection too.
        space.free = free.map(|free| free - for_collection.saturating_sub(space.reserve));
        space.measured = on_disk.map(|free| Room { free, reserve: space.reserve, cost: space.cost });
        Ok(())
    }

    /// Elects a node without peers as it opens, because its disk can keep that election waiting for space.
    /// Each start then arrives at the same term and entry until they are stored, so they are as good as durable.
    pub(super) fn lead_without_space(&mut self) {
        if self.is_alone() {
            self.raft.lead_alone();
        }
    }

    fn is_alone(&self) -> bool {
        self.config.peers.is_empty() && !self.raft.members().has_others(self.config.id)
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
        self.is_mute() || entries.iter().any(|entry| !matches!(entry.payload, Payload::Empty))
    }
}
