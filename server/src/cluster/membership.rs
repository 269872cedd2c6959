//! What a node remembers of its cluster outside of the log: the part `cluster` of `node.json`.
//!
//! Addresses are not in the log, because a node needs them to reach the log. Each node announces its own, and the others pass
//! them on. Of two addresses of a node, that of its later start holds.
//!
//! Raft is unsafe if two processes act under one id, as they would on a directory and on its copy. So a node draws a random mark
//! at each start, and remembers its latest marks. Its peers remember the last one that they have met. A directory that does not
//! know this mark was copied before that start.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::num::NonZero;
use std::path::Path;

use engine::raft::NodeId;
use serde::{Deserialize, Serialize};

use crate::failure::Error;

/// How many marks a node remembers. A peer that has missed more starts takes the node for a copy. To give it the benefit of the
/// doubt would let in any copy that is started often enough.
const MARKS: usize = 1_024;

/// The random number that the first node of a cluster has drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterId(pub u64);

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Membership {
    pub id: ClusterId,
    /// The voters when a change was last complete. They decide whether the node can recover from the loss of its log.
    pub voters: BTreeSet<NodeId>,
    /// Of all nodes that have not left, this one too.
    pub contacts: BTreeMap<NodeId, Contact>,
    pub starts: Starts,
    /// The last start of each peer that this node has talked to.
    pub met: BTreeMap<NodeId, Start>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doubt: Option<Doubt>,
}

/// Why a directory may not be the member that it seems to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Doubt {
    /// It has [founded](super::founding) its cluster only because it was empty.
    Unconfirmed,
    /// It has done so at the address of a member of this other cluster.
    Claimed { by: ClusterId },
    /// This node has shown it to be a [copy](super::copies).
    Copy { by: NodeId },
}

/// What a cluster tells a new node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Enrolment {
    pub id: NonZero<NodeId>,
    pub cluster: ClusterId,
    pub voters: BTreeSet<NodeId>,
    pub contacts: BTreeMap<NodeId, Contact>,
}

/// Where a node can be reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contact {
    /// The number of the start that has announced these addresses.
    pub start: u64,
    pub peer: String,
    pub sql: String,
}

/// The starts of a node since it is in a cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Starts {
    count: u64,
    /// The latest one is last.
    marks: Vec<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Start {
    pub number: u64,
    mark: u64,
}

impl Membership {
    pub fn new(id: ClusterId, voters: BTreeSet<NodeId>, contacts: BTreeMap<NodeId, Contact>) -> Self {
        Self { id, voters, contacts, starts: Starts::default(), met: BTreeMap::new(), doubt: None }
    }

    /// Where the peers of node `id` know it, unless that is `address`.
    pub fn former_address(&self, id: NodeId, address: &str) -> Option<&str> {
        let known = self.contacts.get(&id).map(|contact| contact.peer.as_str());
        known.filter(|known| *known != address && self.contacts.len() > 1)
    }

    /// Fails if node `id` must not run on this directory.
    pub fn require_standing(&self, path: &Path, id: NodeId) -> Result<(), Error> {
        match self.doubt {
            None | Some(Doubt::Unconfirmed) => Ok(()),
            Some(Doubt::Copy { by }) => Err(Error::Copied { path: path.into(), id, by }),
            Some(Doubt::Claimed { by }) => {
                let address = self.contacts.get(&id).map(|contact| contact.peer.clone()).unwrap_or_default();
                Err(Error::OtherCluster { address, own: self.id.to_string(), other: by.to_string() })
            }
        }
    }
}

impl Starts {
    pub fn add(&mut self, mark: u64) {
        self.count += 1;
        self.marks.push(mark);
        self.marks.drain(..self.marks.len().saturating_sub(MARKS));
    }

    pub fn last(&self) -> Start {
        Start { number: self.count, mark: self.marks.last().copied().unwrap_or_default() }
    }

    /// Whether this is the directory on which `earlier` has run.
    pub fn include(&self, earlier: Start) -> bool {
        self.marks.contains(&earlier.mark)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_does_not_know_the_later_starts_of_its_original() {
        let mut original = Starts::default();
        original.add(10);
        let (mut copy, first) = (original.clone(), original.last());
        original.add(11);
        copy.add(12);
        copy.add(13);
        assert!(original.include(first) && copy.include(first));
        assert!(!copy.include(original.last()) && !original.include(copy.last()));
        // A supervisor starts the copy again and again.
        for mark in 100..3_000 {
            copy.add(mark);
            assert!(!copy.include(original.last()));
        }
    }
}
