//! The report of a run of the cluster, and the names of its faults.

use scenarios::{FaultKind, Scenario};
pub use sim_core::report::{Counts, faults, number, row, seconds};

use crate::run::Cluster;
use crate::run::remarks::Remarks;

/// The result of one run.
pub type Report = sim_core::report::Report<Remarks>;

/// The part of a report that describes the scenario.
pub fn draw(scenario: &Scenario) -> String {
    sim_core::report::draw::<Cluster>(scenario)
}

/// The kinds of faults that are counted by their effects instead of their names.
const BY_EFFECT: [&str; 14] = [
    "aimed",
    "clock jump",
    "crash",
    "delayed",
    "evictions",
    "lose kind",
    "lose sector",
    "misdirect",
    "old blocks",
    "restore image",
    "rot",
    "save image",
    "statement",
    "wipe",
];

/// Everything that can be counted as a fault.
pub fn countable() -> impl Iterator<Item = &'static str> {
    let others = FaultKind::NAMES.into_iter().filter(|name| !FAULTS.contains(name) && !BY_EFFECT.contains(name));
    FAULTS.iter().copied().chain(others)
}

/// The names of faults and of what nodes do about them, as they are counted. See also [`countable`].
const FAULTS: &[&str] = &[
    "clean stop",
    "clock jump ahead",
    "clock jump back",
    "crash loop",
    "crash mid-step",
    "directory entry lost",
    "disk errors",
    "disk full",
    "disk stall",
    "disk wiped",
    "dropped page evicted",
    "heal",
    "held back by the atlas",
    "latency spike",
    "log given up",
    "log rotten",
    "log sector lost",
    "log write misdirected",
    "message corrupted",
    "message cut off",
    "message delayed",
    "message dropped by a full link",
    "message duplicated",
    "message lost",
    "message of a kind lost",
    "message reordered",
    "message replayed",
    "misdirected read",
    "no space",
    "node gone for good",
    "old block shown",
    "older image",
    "pages dropped by a failed sync",
    "partition bridge",
    "partition client-side",
    "partition flapping",
    "partition halves",
    "partition isolate",
    "partition one-way",
    "partition ring",
    "pause",
    "power loss",
    "power loss in flight",
    "process crash",
    "read error",
    "reinstated",
    "restart",
    "rotten read",
    "short reigns",
    "slow disk operation",
    "stop on damage",
    "stop on disk error",
    "stop on old version",
    "store rebuilt",
    "store rotten",
    "store sector lost",
    "store write misdirected",
    "swizzle",
    "sync error",
    "write error",
    "write lost",
    "write torn",
];
