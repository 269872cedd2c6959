//! Opens a node's log and store, and repairs what its disk has lost.
//!
//! A damaged store is set aside, and built again from the log. If the log is compacted, that begins with a peer's snapshot.
//!
//! The log holds the node's promises to its peers. A node that has lost it must not vote until its peers have given it
//! back what it needs (`raft::amnesia`). So log and store are both set aside, and the node recovers with empty ones.
//! The same happens if the store has applied more than the log holds, because then the log has lost entries.
//! It also happens to a node whose data were [outvoted](ReplicaState::Outvoted), because its log may be the cause.
//!
//! A crash at any point of this leaves a disk without a log, which the next start treats as the same loss. A node whose
//! peers are no quorum without it is not repaired: they could never reinstate it, so an operator has to decide.

use std::collections::BTreeSet;

use super::machine::Machine;
use super::{Config, Error, ReplicaState};
use crate::disk::AnyDisk;
use crate::disk::Disk;
use crate::mvcc::{self, Store};
use crate::raft::{Log, Lost, NodeId, Nonce, Opened, Raft, Recovered};
use crate::storage::{self, AnyStorage};

/// The log's directory on the node's disk.
pub(super) const DIR: &str = "raft";

/// Which store a node asks for when it opens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// The store on the disk, or an empty one if there is none.
    Kept,
    /// An empty store. An existing one is to be set aside.
    Empty,
}

/// What was lost and repaired when the node opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Repair {
    /// The log and the store were whole.
    Nothing,
    /// The store was damaged, and is being built again from the log, or from a snapshot.
    StoreRebuilt(storage::Error),
    /// The log was lost. The node recovers from its peers, and votes again once they have reinstated it. The reason is
    /// `None` if an earlier start has begun the new log, and stopped before the node took part.
    LogLost(Option<Error>),
}

/// Prepares the disk of a new cluster's node, durably, before its first start. Must never be called for a node that has
/// been in use: it would forget its promises and still vote. A disk that holds a log, or one that was set aside, is not
/// changed; a disk that was never formatted counts as one that was wiped.
pub fn format(disk: &impl Disk) -> Result<(), storage::Error> {
    Log::format(disk.clone(), DIR)
}

/// Prepares the disk of a node that joins a running cluster, durably. The node waits until a [plan](crate::raft::Plan) names
/// it. `seed` must differ from all that a node with this id has had.
pub fn format_joining(disk: &impl Disk, seed: u64) -> Result<(), storage::Error> {
    Log::format_joining(disk.clone(), DIR, nonce(seed))
}

/// Opens a node's store on its disk, or in memory.
pub type OpenStore<'a> = &'a mut dyn FnMut(&AnyDisk, Freshness) -> Result<AnyStorage, storage::Error>;

pub(super) struct Parts {
    pub log: Log<AnyDisk>,
    pub recovered: Recovered,
    pub machine: Machine,
    pub repair: Repair,
}

/// Opens a node's log and store, and repairs what can be repaired.
pub(super) fn open(config: &Config, disk: &AnyDisk, seed: u64, open_store: OpenStore<'_>) -> Result<Parts, Error> {
    let mut open = |freshness| -> Result<Machine, mvcc::Error> {
        let mut machine = Machine::new(Store::new(open_store(disk, freshness)?)?, config.flush_every);
        machine.load().map(|()| machine)
    };
    let is_outvoted = ReplicaState::load(disk)? == ReplicaState::Outvoted;
    let (lost, reason) = match Log::open(disk.clone(), DIR)? {
        Opened::Lost(lost, error) => (lost, error.into()),
        Opened::Whole(log, _) if is_outvoted && Raft::can_spare_one(config.id, &config.peers) => {
            let reason = "its checksum differs from that of a majority of the nodes".to_owned();
            (log.into_lost(), storage::Error::Corrupt { path: "store".to_owned(), offset: 0, reason }.into())
        }
        Opened::Whole(log, recovered) => {
            let base = recovered.base_index();
            let is_alone =
                recovered.members().map_or(config.peers.is_empty(), |members| !members.has_others(config.id));
            let is_only_copy = base > 0 && is_alone;
            let (machine, mut repair) = match open(Freshness::Kept) {
                // The log is whole, so everything in the store can be applied again.
                Err(mvcc::Error::Storage(error)) if error.is_loss() && !is_only_copy => {
                    probe!("a damaged store is built again from the log");
                    tracing::warn!(%error, "the store is damaged: it is set aside, and built again from the log");
                    (open(Freshness::Empty)?, Repair::StoreRebuilt(error))
                }
                machine => (machine?, Repair::Nothing),
            };
            if machine.applied() < base && repair == Repair::Nothing && !disk.exists(super::snapshot::FILE)? {
                let reason = format!("it ends at entry {}, and the log begins after entry {base}", machine.applied());
                let error = storage::Error::Corrupt { path: "store".to_owned(), offset: 0, reason };
                if is_only_copy {
                    return Err(error.into());
                }
                repair = Repair::StoreRebuilt(error);
            }
            // Term 0 and recovering: an earlier start has begun this log, and stopped before the node met a leader.
            let begun = recovered.hard_state.recovering.is_some() && recovered.hard_state.term == 0;
            let repair = if begun { Repair::LogLost(None) } else { repair };
            let (applied, last) = (machine.applied(), recovered.entries.last().map_or(0, |entry| entry.index));
            if applied <= last {
                return Ok(Parts { log, recovered, machine, repair });
            }
            // The store's entries were committed and durable once, so the log has lost some.
            (log.into_lost(), Error::StoreAheadOfLog { applied, last })
        }
    };
    let (log, recovered, machine) = begin_again(config.id, &config.peers, lost, &reason, seed, open)?;
    ReplicaState::Sound.store(disk)?;
    Ok(Parts { log, recovered, machine, repair: Repair::LogLost(Some(reason)) })
}

/// Begins with an empty log and an empty store, as a node that has forgotten everything. The old log is set aside first
/// and the new one begun last: a crash in between leaves no log, and the next start begins again.
fn begin_again(
    id: NodeId,
    peers: &BTreeSet<NodeId>,
    lost: Lost<AnyDisk>,
    reason: &Error,
    seed: u64,
    mut open: impl FnMut(Freshness) -> Result<Machine, mvcc::Error>,
) -> Result<(Log<AnyDisk>, Recovered, Machine), Error> {
    if !Raft::can_spare_one(id, peers) {
        return Err(reason.clone());
    }
    tracing::warn!(%reason, "the log is lost: it is set aside, and the node recovers from its peers");
    lost.set_aside()?;
    let machine = open(Freshness::Empty)?;
    assert_eq!(machine.applied(), 0, "an empty store was asked for");
    let (log, recovered) = lost.begin(nonce(seed))?;
    Ok((log, recovered, machine))
}

/// Names the amnesia that begins now.
fn nonce(seed: u64) -> Nonce {
    // Multiplying by an odd number gives each seed its own nonce. Only seed 0 shares one, since a nonce is not 0.
    Nonce::new(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15)).unwrap_or(Nonce::MAX)
}
