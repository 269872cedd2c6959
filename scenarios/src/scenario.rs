//! A scenario as data, in the form in which a trace stores it.
//!
//! Times are integers with their unit in the name, and rates are integers in parts per million, so a scenario means the
//! same on every platform. Node and client ids count from 1. A scenario from outside must pass [`Scenario::validate`]
//! before it runs. [`Scenario::from_json`] does both.

use crate::FaultsMode;
use crate::StorageOptions;
use crate::fate::Fate;
use crate::faults::Fault;
use crate::knobs::Knobs;
use crate::workloads::{Operation, Workload, reads_clock};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::branch::Branch;
use sim_core::directed::Directions;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

/// The knob for the bytes that an operator may hold before it uses temporary files.
pub(crate) const SPILL_KNOB: &str = "spill.memory";

/// Everything that decides how a simulated run goes: the cluster, its environment, the faults and the clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// The seed of the random choices that are made during the run, such as which messages are lost.
    pub seed: u64,
    /// How hostile the scenario was drawn. It has no effect on the run.
    pub faults_mode: FaultsMode,
    /// What the faults may destroy, and what the database must guarantee in return.
    pub mode: Mode,
    /// The number of nodes. Their ids count from 1.
    pub nodes: u8,
    pub engine: EngineOptions,
    pub network: NetworkOptions,
    /// All nodes have the same kind of disk.
    pub disk: DiskOptions,
    /// One clock per node, node 1 first.
    pub clocks: Vec<Clock>,
    /// The scheduled faults. Faults of the same moment happen in this order.
    pub faults: Vec<Fault>,
    /// Faults of single messages and disk operations. They happen whatever the rates say.
    pub fates: Vec<Fate>,
    /// A seed for the rare but legal paths that the engine takes deliberately. 0 turns them off.
    pub buggify: u64,
    /// Sizes and thresholds of the engine that are not the defaults, by name. They are the same on all nodes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub knobs: Knobs,
    /// From a pass of a probe on, the run makes other random choices. Guided sweeps add this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub branch: Option<Branch>,
    /// The faults that a directed test places, and the probes that it must reach.
    #[serde(default, skip_serializing_if = "Directions::is_empty")]
    pub directions: Directions,
    /// The nodes that run after the faults have stopped. If their undamaged disks are no quorum, more nodes run. All
    /// others stay down for good.
    pub core: BTreeSet<u8>,
    /// How long a node stays down after it stopped by itself, for example because its disk failed.
    pub restart_us: u64,
    /// How long a client waits for an answer before it retries.
    pub client_timeout_ms: u32,
    /// How often a client retries before it treats the outcome as unknown.
    pub patience: u32,
    /// For how long faults happen after the tables are filled, unless the clients are done earlier. If filling the tables takes
    /// as long as this, the faults stop early.
    pub safety_us: u64,
    /// After the faults, the clients get so long for the operations that they have left. Then the cluster gets as long to
    /// answer a write and a read, and again to bring all replicas to the same state.
    pub liveness_us: u64,
    pub workload: Workload,
    /// How often a client repeats a transaction that lost a conflict. Each attempt counts as an operation.
    pub conflict_retries: u32,
    pub clients: Vec<ClientProgram>,
}

/// The operations of one client, in their order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClientProgram {
    /// Unique, from 1.
    pub id: u32,
    pub steps: Vec<Step>,
}

/// A pause, and then an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Step {
    /// How long the client waits before the operation.
    pub think_us: u64,
    #[serde(rename = "do")]
    pub operation: Operation,
}

/// What faults may destroy, and what the database must guarantee in return.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// Faults destroy durable data only while a quorum of other nodes has undamaged copies. The database must never
    /// give a wrong answer, and must make progress after the faults have stopped.
    #[default]
    Recoverable,
    /// Faults may destroy any number of disks, as long as the nodes can detect the damage. The database must never give
    /// a wrong answer, but it may stop for good.
    Unrestricted,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EngineOptions {
    /// The length of a tick, in milliseconds of the node's own clock.
    pub tick_ms: u32,
    /// The shortest election timeout, in ticks. The longest is twice as long.
    pub election_ticks: u32,
    /// The time between a leader's heartbeats, in ticks.
    pub heartbeat_ticks: u32,
    /// The most log entries in one message.
    pub max_entries_per_append: u32,
    /// The most bytes of log entries in one message. A single longer entry is sent on its own.
    pub max_bytes_per_append: u32,
    /// How many full messages of log entries a leader sends to a follower before it waits for an answer.
    pub max_inflight: u32,
    /// How many log entries back clients can read. Older versions are garbage-collected. `None` keeps all versions.
    pub retention: Option<u64>,
    pub storage: StorageOptions,
    /// How many log entries are applied between two flushes of the storage.
    pub flush_every: u32,
    /// How many parsed statements a gateway caches.
    pub cached_statements: u32,
    /// Whether sessions start with `implicit_locks = on`. Otherwise transactions do not wait for each other.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub locks: bool,
    /// How many bytes of applied entries a log keeps when it is compacted. Without a value, it is never compacted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_margin: Option<u64>,
    /// For how many log entries the outcome of a transaction stays known. Without a value, outcomes never expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome_retention: Option<u64>,
    /// Whether the nodes start with files that an earlier revision of the engine has written.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub earlier_files: bool,
    /// Without a value, the watermark follows only `retention`, and VACUUM does nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upkeep: Option<Upkeep>,
    /// The nodes that have another store than `storage`, by their ids.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub node_storage: BTreeMap<u8, StorageOptions>,
    /// The nodes whose disks are encrypted. They rotate their keys at some starts.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub encrypted: BTreeSet<u8>,
    /// The nodes that compress their data or have a table heap, by their ids. They write plain data after some starts.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub layouts: BTreeMap<u8, crate::Layout>,
}

impl EngineOptions {
    /// The store of a node.
    pub fn storage_of(&self, node: u8) -> &StorageOptions {
        self.node_storage.get(&node).unwrap_or(&self.storage)
    }
}

/// How nodes that follow their readers look after their store, as those of a server do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Upkeep {
    /// For how many milliseconds the past stays readable.
    pub history_ms: Option<u64>,
    /// The past is given up when it takes more than so many bytes, and more than twice those of the live data.
    pub history_bytes: Option<u64>,
    /// For how many ticks a reader holds the watermark.
    pub reader_ticks: u64,
    /// The pause between two rounds of new statistics, in ticks. Without a value, only ANALYZE collects any.
    pub analyze_ticks: Option<u64>,
    /// The memory for the results of queries. Without a value, none are cached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result_cache_bytes: Option<u32>,
    /// The pause before a node builds an index that its advisor recommends, in ticks. Without a value, it builds none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advisor_ticks: Option<u64>,
}

/// A distribution of latencies: a minimum plus an exponentially distributed part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Latency {
    pub min_us: u64,
    /// The mean of the whole latency, so it is at least `min_us`.
    pub mean_us: u64,
}

/// The network between nodes and clients. Rates are in parts per million of all messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NetworkOptions {
    pub latency: Latency,
    /// How many messages take much longer than usual.
    pub tail_ppm: u32,
    /// The longest additional latency of such a message.
    pub tail_us: u64,
    pub loss_ppm: u32,
    pub duplicate_ppm: u32,
    /// How many messages are delayed, so that later messages can overtake them.
    pub reorder_ppm: u32,
    /// The longest such delay. It also limits the delay of duplicates.
    pub reorder_us: u64,
    /// How many messages arrive a second time when they are out of date.
    pub replay_ppm: u32,
    /// The longest delay of such a copy.
    pub replay_us: u64,
}

/// A disk. Rates are in parts per million of the operations that they are about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DiskOptions {
    pub write: Latency,
    pub sync: Latency,
    pub eio_read_ppm: u32,
    pub eio_write_ppm: u32,
    /// Includes syncs of directories.
    pub eio_sync_ppm: u32,
    pub stall_ppm: u32,
    /// How much longer a stalled operation takes.
    pub stall_ms: u32,
    /// How many unsynced sectors a power loss destroys. Each sector is decided on its own, so any subset can be lost.
    pub lose_unsynced_ppm: u32,
    /// If this is not 0, a power loss can tear a write: some of its sectors persist and others do not.
    pub tear_ppm: u32,
    /// How many unsynced changes of directories (creations, renames and removals) a power loss undoes.
    pub lose_dir_ppm: u32,
    /// Bytes of a sector, 512 or 4096. A sector is written as a whole or not at all.
    pub sector: u32,
    /// How many reads return a flipped bit, although the data on the disk are intact.
    pub rot_read_ppm: u32,
    /// How many reads return the data of another place of the file.
    pub misdirect_read_ppm: u32,
    /// How many failed syncs drop the unsynced data, so that the next sync succeeds without writing them.
    pub drop_on_sync_failure_ppm: u32,
    /// How many operations on a disk with unsynced writes meet a power loss.
    pub crash_in_flight_ppm: u32,
}

/// The error of a node's clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Clock {
    /// How far ahead of the real time the clock is at the start. Negative is behind.
    pub skew_us: i64,
    /// How much too fast the clock runs, in parts per million. Negative is too slow.
    pub drift_ppm: i32,
}

impl Scenario {
    /// The workload's name, as in `--scenario`.
    pub fn name(&self) -> &'static str {
        self.workload.kind().name()
    }

    /// Whether nodes must know the time, for the workload or for a script.
    pub fn needs_time(&self) -> bool {
        let mut steps = self.clients.iter().flat_map(|client| &client.steps);
        self.workload.needs_time()
            || steps.any(|step| matches!(&step.operation, Operation::Script { statements } if reads_clock(statements)))
    }

    /// Whether the nodes write the rows of even small sorts, groups and joins to temporary files.
    pub(crate) fn spills(&self) -> bool {
        self.knobs.contains_key(SPILL_KNOB)
    }

    /// The tables, transactions and rules of its scenario file, if it has one.
    pub fn application(&self) -> Option<&crate::file::Application> {
        if let Workload::File { application, .. } = &self.workload { Some(application) } else { None }
    }

    /// Whether the run ends with the checks that read all data, such as the comparison of the replicas. After a large setup they
    /// cost more than the rest of the run, so only one seed in 16 has them.
    pub fn checks_all_data(&self) -> bool {
        self.seed % 16 == 2 || !self.application().is_some_and(crate::file::Application::is_large)
    }

    /// Whether the nodes start with a committed log.
    pub fn starts_with_files(&self) -> bool {
        self.engine.earlier_files || self.application().is_some()
    }

    /// The number of steps of all clients together.
    pub fn operations(&self) -> usize {
        self.clients.iter().map(|client| client.steps.len()).sum()
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Recoverable => "recoverable",
            Self::Unrestricted => "unrestricted",
        })
    }
}

impl FromStr for Mode {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        match name {
            "recoverable" => Ok(Self::Recoverable),
            "unrestricted" => Ok(Self::Unrestricted),
            _ => Err(format!("there is no mode {name:?}: choose recoverable or unrestricted")),
        }
    }
}
