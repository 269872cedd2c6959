//! What a seed decides about a cluster of servers.

use scenarios::streams::stream;
use serde::{Deserialize, Serialize};
use sim_core::machine::{Invalid, scaled};
use sim_core::odds::Fork;

use super::super::alone::Overrides;
use super::faults::{Fault, Step};
use super::stores::Store;
use super::trials::Trial;
use crate::hardware::draw::{MILLION, below, chance};

/// The most machines in a run, with those that join later.
pub(super) const MAX_MACHINES: u8 = 12;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Scenario {
    /// The seed of madsim, and of all other choices during the run.
    pub seed: u64,
    /// How many nodes the cluster has before the faults begin.
    pub nodes: u8,
    pub clients: u8,
    /// The number of operations of all clients together. They are spread over the time of the faults.
    pub operations: u32,
    pub lists: u8,
    /// A piece of a stream takes up to so long.
    pub latency_us: u32,
    /// How many bytes can be under way in one direction of a connection.
    pub window: u32,
    /// How often a read or a write moves only a part of what it could, in parts per million.
    pub split_ppm: u32,
    /// The settings `raft_log_size`, `peer_queue_size` and `retention` of the servers.
    pub raft_log_size: u32,
    pub peer_queue_size: u32,
    pub retention: u32,
    pub steps: Vec<Step>,
    pub trials: Vec<Trial>,
    /// The machines get these stores in turn. Without any, each has a plain B+ tree.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) stores: Vec<Store>,
    #[serde(skip)]
    pub(super) fork: Option<Fork>,
}

impl Scenario {
    pub(super) fn draw(seed: u64, overrides: &Overrides) -> Self {
        let random = &mut stream(seed, "servers", 0);
        // Each seed turns some kinds of faults off, so that the others come more often.
        let mut kinds = Fault::allowed(overrides);
        kinds.retain(|_| overrides.named_faults.is_some() || chance(random, 600_000));
        let count = if kinds.is_empty() { 0 } else { 2 + below(random, 12) };
        let steps = (0..count).map(|_| Step::draw(&kinds, random)).collect();
        Self {
            seed,
            nodes: [1, 2, 3, 3, 3, 3, 4, 5][below(random, 8) as usize],
            clients: 2 + below(random, 5) as u8,
            operations: overrides.ops.map_or(40 + below(random, 120) as u32, |ops| ops.min(1_000_000) as u32),
            lists: 1 + below(random, 6) as u8,
            latency_us: 100 + scaled(random, 8_000) as u32,
            window: 1_024 + scaled(random, 256 << 10) as u32,
            split_ppm: scaled(random, 400_000) as u32,
            raft_log_size: 1_024 + scaled(random, 1 << 20) as u32,
            peer_queue_size: 1_024 + scaled(random, 1 << 20) as u32,
            retention: if chance(random, 200_000) { 10 } else { 100_000 },
            steps,
            trials: Trial::draw(random),
            stores: Store::draw(seed),
            fork: None,
        }
    }

    pub(super) fn forked(&self, fork: Fork) -> Self {
        Self { fork: Some(fork), ..self.clone() }
    }

    pub(super) fn store_of(&self, machine: u8) -> Store {
        self.stores.iter().copied().cycle().nth(usize::from(machine) - 1).unwrap_or_default()
    }

    pub(super) fn validate(&self) -> Result<(), Invalid> {
        let ranges = [
            ("nodes", self.nodes.into(), 1, MAX_MACHINES.into()),
            ("clients", self.clients.into(), 1, 100),
            ("operations", self.operations, 0, 1_000_000),
            ("lists", self.lists.into(), 1, 255),
            ("latency_us", self.latency_us, 100, 10_000),
            ("window", self.window, 1_024, u32::MAX),
            ("split_ppm", self.split_ppm, 0, MILLION / 2),
            ("raft_log_size", self.raft_log_size, 1_024, u32::MAX),
            ("peer_queue_size", self.peer_queue_size, 1_024, u32::MAX),
            ("retention", self.retention, 10, u32::MAX),
        ];
        ranges.into_iter().try_for_each(|(field, value, least, most): (_, u32, u32, u32)| {
            Invalid::unless_within(field, value.into(), least.into(), most.into())
        })
    }

    pub(super) fn rows(&self) -> Vec<(String, String)> {
        let Self { nodes, clients, operations, lists, latency_us, window, split_ppm, .. } = self;
        let Self { raft_log_size, peer_queue_size, retention, .. } = self;
        let trials: Vec<&str> = self.trials.iter().map(|trial| trial.name()).collect();
        let rows = [
            ("nodes", nodes.to_string()),
            (
                "settings",
                format!("raft_log_size {raft_log_size}, peer_queue_size {peer_queue_size}, retention {retention}"),
            ),
            ("workload", format!("{clients} clients, {operations} operations on {lists} lists")),
            ("network", format!("up to {latency_us} us, windows of {window} bytes, {split_ppm} ppm are split")),
            ("trials", if trials.is_empty() { "none".into() } else { trials.join(", ") }),
        ];
        let steps = self.steps.iter().map(|step| ("fault", step.to_string()));
        let stores = self.stores.iter().map(|store| ("store", store.to_string()));
        rows.into_iter().chain(stores).chain(steps).map(|(label, text)| (label.into(), text)).collect()
    }
}
