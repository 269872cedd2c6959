//! The clusters that are checked, and how much can happen in them. `models.json` has the built-in ones.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;
use engine::raft::NodeId;
use serde::{Deserialize, Serialize};

/// What can happen to a node, apart from the arrival of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    Campaign,
    Heartbeat,
    Propose,
    Read,
    Crash,
    /// It starts with an empty disk.
    Wipe,
    Compact,
    /// It restores the snapshot of a peer.
    Restore,
    /// It begins the next plan.
    Change,
    /// It hands the lead to a peer.
    Transfer,
    /// A message arrives, and stays on its way.
    Duplicate,
}

impl Event {
    pub const COUNT: usize = Self::Duplicate as usize + 1;
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bounds {
    pub name: String,
    pub nodes: NodeId,
    /// How many of the nodes are no members at first.
    #[serde(default)]
    pub joining: NodeId,
    /// Whether node 1 leads at the start. Otherwise it has just begun to campaign: all nodes are alike until then, so the
    /// other choices are symmetric.
    #[serde(default)]
    pub elected: bool,
    /// How many messages can be on their way from one node to another. With one more, the oldest is lost.
    pub window: usize,
    /// How often each event can happen in the whole cluster.
    pub events: BTreeMap<Event, u8>,
    /// The voters that each change asks for.
    #[serde(default)]
    pub plans: Vec<BTreeSet<NodeId>>,
    /// Whether only `--long` checks it.
    #[serde(default)]
    pub long: bool,
}

impl Bounds {
    pub fn built_in() -> Vec<Self> {
        serde_json::from_str(include_str!("models.json")).expect("a test reads the file")
    }

    pub fn validate(&self) -> anyhow::Result<()> {
        let Self { name, nodes, joining, window, events, plans, .. } = self;
        ensure!(joining < nodes && *nodes <= 5, "model {name:?} needs 1 to 5 nodes, and one that is not joining");
        ensure!(*window > 0, "model {name:?} needs a window of at least 1");
        let changes = events.get(&Event::Change).map_or(0, |&count| usize::from(count));
        ensure!(plans.len() == changes, "model {name:?} needs one plan for each of its {changes} changes");
        let is_valid = |plan: &BTreeSet<NodeId>| plan.first() >= Some(&1) && plan.last() <= Some(nodes);
        ensure!(plans.iter().all(is_valid), "each plan of model {name:?} needs voters from 1 to {nodes}");
        Ok(())
    }
}
