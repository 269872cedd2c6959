//! What a node does when the [comparison](super::comparison) finds that its data differ from those of its peers.
//!
//! It gives its data to nobody: it serves no clients, no snapshots and no backups. It still stores the log and votes, so the
//! cluster keeps its quorum. It may even win an election that nobody else can win, but then it hands the lead on.
//!
//! An empty file beside the log keeps the state over a restart. A node that was outvoted then [begins again](super::repair)
//! with the data of its peers. A disputed node may be the one that is right, so it keeps its data.

use serde::{Deserialize, Serialize};

use super::repair::DIR;
use super::{Error, Node};
use crate::disk::{self, Disk, File as _};
use crate::raft::Role;

/// What the comparison of checksums has found about the data of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ReplicaState {
    /// No difference is known.
    Sound,
    /// The data differ from the leader's, and no majority says who is right. That ends when a comparison of all data finds no
    /// difference, or when the node is the only member.
    Disputed,
    /// The data differ from those of a majority. The next start replaces them, if the peers are a quorum without the node.
    Outvoted,
}

impl ReplicaState {
    /// The word that status reports and metrics show.
    pub fn name(self) -> &'static str {
        match self {
            Self::Sound => "sound",
            Self::Disputed => "disputed",
            Self::Outvoted => "outvoted",
        }
    }

    fn path(self) -> String {
        format!("{DIR}/{}", self.name())
    }

    pub(super) fn load(disk: &impl Disk) -> Result<Self, disk::Error> {
        for state in [Self::Outvoted, Self::Disputed] {
            if disk.exists(&state.path())? {
                return Ok(state);
            }
        }
        Ok(Self::Sound)
    }

    /// Replaces the stored state, durably.
    pub(super) fn store(self, disk: &impl Disk) -> Result<(), disk::Error> {
        match (Self::load(disk)?, self) {
            (old, new) if old == new => return Ok(()),
            (Self::Sound, new) => disk.open(&new.path())?.sync()?,
            (old, Self::Sound) => disk.remove(&old.path())?,
            (old, new) => disk.rename(&old.path(), &new.path())?,
        }
        disk.sync_dir(DIR)
    }
}

impl Node {
    /// Whether a comparison has found that this node's data differ from those of its peers.
    pub fn replica_state(&self) -> ReplicaState {
        self.replica_state
    }

    pub(super) fn is_quarantined(&self) -> bool {
        self.replica_state != ReplicaState::Sound
    }

    pub(super) fn set_replica_state(&mut self, state: ReplicaState) -> Result<(), Error> {
        if state == self.replica_state {
            return Ok(());
        }
        assert_ne!(self.replica_state, ReplicaState::Outvoted, "only new data help a node that was outvoted");
        state.store(&self.disk)?;
        if crate::check::is_on() {
            for path in [self.replica_state.path(), state.path()] {
                assert_ne!(self.disk.is_name_synced(&path), Some(false), "the name {path} is not synced");
            }
        }
        self.replica_state = state;
        if !self.is_quarantined() {
            tracing::info!("the data of this node are no longer disputed, so it serves clients again");
        }
        self.ping_all();
        Ok(())
    }

    pub(super) fn tick_quarantine(&mut self) -> Result<(), Error> {
        if !self.is_quarantined() || self.raft.role() != Role::Leader {
            return Ok(());
        }
        let members = self.raft.members();
        if self.replica_state == ReplicaState::Disputed && !members.has_others(self.config.id) {
            return self.set_replica_state(ReplicaState::Sound);
        }
        let fit = self.peer_states().filter(|(id, state)| *state == ReplicaState::Sound && members.voters.contains(id));
        let successor = fit.map(|(id, _)| id).max_by_key(|id| self.raft.replicated_on(*id));
        if successor.is_some() {
            self.raft.transfer_leadership(successor).expect("a leader can hand over to any other voter");
        }
        Ok(())
    }
}
