//! When a fault happens: at a fixed time, or at an event of a node. An event has the same meaning in any run, even if
//! the timing differs.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// When a fault happens. A fault that waits for an event may never happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum When {
    /// At a fixed time.
    Time {
        /// Microseconds of virtual time since the start.
        us: u64,
    },
    /// When a node has synced its disk `count` times, restarts included.
    Synced { node: u8, count: u64 },
    /// When a node first has a log entry on its disk.
    Appended {
        node: u8,
        /// The entry's log index.
        index: u64,
    },
    /// When a node first applies a log entry.
    Applied {
        node: u8,
        /// The entry's log index.
        index: u64,
    },
    /// When a node becomes leader for the `count`-th time.
    Leads {
        node: u8,
        /// Counts from 1.
        count: u64,
    },
    /// When a node grants its `count`-th vote to another node. Its answer is already on the way.
    Votes {
        node: u8,
        /// Counts from 1.
        count: u64,
    },
    /// When the cluster has committed the `count`-th transaction of the scenario's clients. Its answer has not left yet.
    Committed {
        /// Counts from 1.
        count: u64,
    },
    /// When the `count`-th term gets a leader.
    Elected {
        /// Counts from 1.
        count: u64,
    },
}

impl When {
    /// The fixed time. `None` if the fault waits for an event.
    pub fn us(self) -> Option<u64> {
        match self {
            Self::Time { us } => Some(us),
            _ => None,
        }
    }

    /// The node whose event the fault waits for.
    pub fn node(mut self) -> Option<u8> {
        self.node_mut().map(|(_, node)| *node)
    }

    /// The node whose event the fault waits for, with the name of the event in JSON.
    pub(crate) fn node_mut(&mut self) -> Option<(&'static str, &mut u8)> {
        match self {
            Self::Time { .. } | Self::Committed { .. } | Self::Elected { .. } => None,
            Self::Synced { node, .. } => Some(("synced", node)),
            Self::Appended { node, .. } => Some(("appended", node)),
            Self::Applied { node, .. } => Some(("applied", node)),
            Self::Leads { node, .. } => Some(("leads", node)),
            Self::Votes { node, .. } => Some(("votes", node)),
        }
    }

    /// Replaces the node's id by what `new` returns. `None` if the node has no new id.
    pub(super) fn renumbered(mut self, new: &dyn Fn(u8) -> Option<u8>) -> Option<Self> {
        if let Some((_, node)) = self.node_mut() {
            *node = new(*node)?;
        }
        Some(self)
    }
}

/// "at 1.250 s", "when n2 has entry 7 on its disk".
impl fmt::Display for When {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Time { us } => write!(f, "at {}.{:06} s", us / 1_000_000, us % 1_000_000),
            Self::Synced { node, count } => write!(f, "at sync {count} of n{node}"),
            Self::Appended { node, index } => write!(f, "when n{node} has entry {index} on its disk"),
            Self::Applied { node, index } => write!(f, "when n{node} has applied entry {index}"),
            Self::Leads { node, count: 1 } => write!(f, "when n{node} first becomes leader"),
            Self::Leads { node, count } => write!(f, "when n{node} becomes leader, time {count}"),
            Self::Votes { node, count: 1 } => write!(f, "when n{node} grants its first vote"),
            Self::Votes { node, count } => write!(f, "when n{node} grants vote {count}"),
            Self::Committed { count } => write!(f, "at commit {count} of the clients"),
            Self::Elected { count } => write!(f, "at election {count}"),
        }
    }
}
