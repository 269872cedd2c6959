//! Rolling upgrades. The *cluster version* is replicated state, and decides how the entries after it are applied.
//!
//! A node that supports a later version reports that to the leader again and again. Once all members have done so recently, the
//! leader proposes the upgrade. Until then, a node can go back to its old program. A node that is too old for the cluster
//! stops before it applies another entry.

use std::collections::BTreeMap;

use super::protocol::Message;
use super::{Command, Error, Node};
use crate::raft::NodeId;
use crate::storage::{self};

/// The version of a new cluster, and the one that a node supports by default.
pub const VERSION: u8 = 1;
/// Not released, and only for simulations of upgrades: the record of a client also has the index of its entry.
pub const NEXT_VERSION: u8 = 2;

pub(super) struct Versions {
    supported: u8,
    /// What the members have reported in the present period.
    reported: BTreeMap<NodeId, u8>,
}

impl Versions {
    pub fn new(supported: u8) -> Self {
        Self { supported, reported: BTreeMap::new() }
    }

    pub fn note(&mut self, node: NodeId, version: u8) {
        self.reported.insert(node, version);
    }

    pub fn require(&self, cluster: u8) -> Result<(), Error> {
        if cluster <= self.supported { Ok(()) } else { Err(Error::TooOld { cluster, supported: self.supported }) }
    }
}

impl Node {
    pub(super) fn tick_version(&mut self) -> Result<(), Error> {
        let (id, version, period) =
            (self.config.id, self.versions.supported, u64::from(self.config.raft.election_ticks));
        if version <= self.machine.version() || !self.gateway.now.is_multiple_of(period) {
            return Ok(());
        }
        // A period of the leader spans two reports, because clocks differ.
        let reported = self.gateway.now.is_multiple_of(2 * period).then(|| std::mem::take(&mut self.versions.reported));
        match (self.raft.leader(), reported) {
            (Some(to), _) if to != id => self.out.messages.push(Message::Version { from: id, to, version }),
            (Some(_), Some(reported))
                if self.raft.members().others(id).all(|id| reported.get(&id) >= Some(&version)) =>
            {
                let command = Command::Upgrade { version }.encode().map_err(storage::Error::from)?;
                self.leader.propose(command, &mut self.raft);
            }
            _ => {}
        }
        Ok(())
    }
}
