//! What a seed decides about a cluster of servers.

use sim_core::directed::Directions;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use sim_core::branch::Branch;
use sim_core::machine::{Invalid, scaled};
use sim_core::odds::Fork;

use super::environment::Environment;
use super::faults::{self, Fault, Step};
use super::space::{self, FEWEST_ROWS, MOST_ROWS};
use super::stores::Store;
use super::trials::Trial;
use crate::mixed::{Kind, Shape, Work};
use sim_hardware::draw::{MILLION, below, chance};
use sim_harness::{Overrides, Source};

/// The most machines in a run, with those that join later.
pub(super) const MAX_MACHINES: u8 = 12;

/// The lowest limit of open files that systems have by default.
const OPEN_FILES: u32 = 256;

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
    /// When the cluster has recovered from the faults, the clients repeat so many of the first operations, in the same sessions.
    #[serde(default)]
    pub(super) calm_operations: u32,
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
    /// How many files and sockets a server can have open.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) open_files: Option<u32>,
    pub steps: Vec<Step>,
    pub trials: Vec<Trial>,
    /// How many rows the trial `small-disks` loads before the disks get small. Without it, the trial loads only a few.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) filler_rows: Option<u32>,
    /// The machines get these stores in turn. Without any, each has a plain B+ tree.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) stores: Vec<Store>,
    #[serde(default)]
    pub(super) environment: Environment,
    /// What the clients do. Without it, the seed of the run decides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) work: Option<Work>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) branch: Option<Branch>,
    #[serde(default, skip_serializing_if = "Directions::is_empty")]
    pub(super) directions: Directions,
    #[serde(skip)]
    pub(super) fork: Option<Fork>,
}

impl Scenario {
    pub(super) fn draw(source: &Source, overrides: &Overrides) -> Self {
        let random = &mut source.stream("servers", 0);
        let operations = overrides.ops.map_or(30 + below(random, 50) as u32, |ops| ops.min(1_000_000) as u32);
        Self {
            seed: source.seed(),
            nodes: [1, 1, 1, 2, 3, 3, 3, 4][below(random, 8) as usize],
            clients: 3 + below(random, 5) as u8,
            operations,
            calm_operations: [0, 10, 20][below(&mut source.stream("calm", 0), 3) as usize],
            lists: 1 + below(random, 6) as u8,
            latency_us: 100 + scaled(random, 8_000) as u32,
            window: 1_024 + scaled(random, 256 << 10) as u32,
            split_ppm: scaled(random, 400_000) as u32,
            raft_log_size: 1_024 + scaled(random, 1 << 20) as u32,
            peer_queue_size: 1_024 + scaled(random, 1 << 20) as u32,
            retention: if chance(random, 200_000) { 10 } else { 100_000 },
            open_files: Some(OPEN_FILES),
            steps: faults::draw(source, overrides),
            // A trial would pass the probes of a directed test without its faults.
            trials: Some(Trial::draw(random)).filter(|_| overrides.test.is_none()).unwrap_or_default(),
            filler_rows: space::draw_filler_rows(random),
            stores: Store::draw(source),
            environment: Environment::draw(source),
            work: Some(Work::draw(source, operations)),
            branch: None,
            directions: Directions::default(),
            fork: None,
        }
    }

    /// The same cluster and faults, without clients and trials.
    pub(super) fn without_work(self) -> Self {
        let (operations, calm_operations, trials) = (0, 0, Vec::new());
        Self {
            clients: 1,
            lists: 1,
            operations,
            calm_operations,
            trials,
            filler_rows: None,
            work: None,
            branch: None,
            ..self
        }
    }

    /// One server with the default settings on a quick network, without faults or work.
    pub(super) fn plain(&self) -> Self {
        let defaults = server::Settings::default();
        Self {
            nodes: 1,
            latency_us: 100,
            window: 1 << 20,
            split_ppm: 0,
            raft_log_size: defaults.raft_log_size as u32,
            peer_queue_size: defaults.peer_queue_size as u32,
            retention: defaults.retention as u32,
            steps: Vec::new(),
            stores: Vec::new(),
            environment: Environment::default(),
            directions: Directions::default(),
            fork: None,
            ..self.clone().without_work()
        }
    }

    /// The operations that are played.
    pub(super) fn work(&self) -> Work {
        self.work
            .as_ref()
            .map_or_else(|| Work::implied(self.seed, self.operations), |work| work.resized(self.operations))
    }

    pub(super) fn with_work(&self, work: Work) -> Self {
        Self { operations: work.operations.len() as u32, work: Some(work), ..self.clone() }
    }

    /// The time over which the operations are spread.
    pub fn duration(&self) -> Duration {
        let drawn = Duration::from_millis(1_000 + self.steps.iter().map(|step| u64::from(step.after_ms)).sum::<u64>());
        drawn.max(Duration::from_micros(self.directions.duration_us.into()))
    }

    /// See [`System::without_each_fault`](sim_core::System::without_each_fault). The later faults keep their times.
    pub(super) fn without_each_fault(&self) -> Vec<(String, Self)> {
        let without = |place| {
            let mut scenario = self.clone();
            let step = scenario.steps.remove(place);
            if let Some(next) = scenario.steps.get_mut(place) {
                next.after_ms = next.after_ms.saturating_add(step.after_ms);
            }
            (step.to_string(), scenario)
        };
        (0..self.steps.len()).map(without).collect()
    }

    /// Whether clocks may differ by more than the nodes tolerate.
    pub(super) fn has_wrong_clocks(&self) -> bool {
        self.steps.iter().any(|step| step.fault == Fault::ClockJump)
    }

    pub(super) fn shape(&self) -> Shape {
        Shape { clients: self.clients, lists: self.lists }
    }

    /// The same work on simpler clusters, for shrinking.
    pub fn simpler_clusters(&self) -> Vec<Self> {
        let environments =
            self.environment.simpler().into_iter().map(|environment| Self { environment, ..self.clone() });
        [Self { nodes: 1, ..self.clone() }, Self { stores: Vec::new(), ..self.clone() }]
            .into_iter()
            .chain(environments)
            .collect()
    }

    /// How many options of the cluster differ from the default.
    pub fn options(&self) -> u64 {
        self.environment.size() + self.stores.len() as u64
    }

    #[must_use]
    pub fn forked(&self, fork: Fork) -> Self {
        Self { fork: Some(fork), ..self.clone() }
    }

    pub(super) fn store_of(&self, machine: u8) -> Store {
        self.stores.iter().copied().cycle().nth(usize::from(machine) - 1).unwrap_or_default()
    }

    pub(super) fn validate(&self) -> Result<(), Invalid> {
        self.environment.validate()?;
        self.stores.iter().try_for_each(|store| store.validate())?;
        self.work.iter().try_for_each(Work::validate)?;
        let ranges = [
            ("nodes", self.nodes.into(), 1, MAX_MACHINES.into()),
            ("clients", self.clients.into(), 1, 100),
            ("operations", self.operations, 0, 1_000_000),
            ("calm_operations", self.calm_operations, 0, 1_000_000),
            ("lists", self.lists.into(), 1, 255),
            ("latency_us", self.latency_us, 100, 10_000),
            ("window", self.window, 1_024, u32::MAX),
            ("split_ppm", self.split_ppm, 0, MILLION / 2),
            ("raft_log_size", self.raft_log_size, 1_024, u32::MAX),
            ("peer_queue_size", self.peer_queue_size, 1_024, u32::MAX),
            ("open_files", self.open_files.unwrap_or(OPEN_FILES), OPEN_FILES, 512),
            ("filler_rows", self.filler_rows.unwrap_or(FEWEST_ROWS), FEWEST_ROWS, MOST_ROWS),
            ("retention", self.retention, 10, u32::MAX),
        ];
        ranges.into_iter().try_for_each(|(field, value, least, most): (_, u32, u32, u32)| {
            Invalid::unless_within(field, value.into(), least.into(), most.into())
        })
    }

    pub(super) fn rows(&self) -> Vec<(String, String)> {
        let Self { clients, operations, lists, .. } = self;
        let trials: Vec<&str> = self.trials.iter().map(|trial| trial.name()).collect();
        let rows = [
            ("workload", format!("{clients} clients, {operations} operations on {lists} lists")),
            ("ingredients", self.work().kinds().map(Kind::name).collect::<Vec<_>>().join(", ")),
            ("trials", if trials.is_empty() { "none".into() } else { trials.join(", ") }),
        ];
        let filler_rows = self.filler_rows.filter(|_| self.trials.contains(&Trial::SmallDisks));
        rows.into_iter()
            .chain((self.calm_operations > 0).then(|| ("calm", format!("{} operations", self.calm_operations))))
            .chain(filler_rows.map(|rows| ("filler rows", rows.to_string())))
            .map(|(label, text)| (label.into(), text))
            .chain(self.rows_of_cluster())
            .collect()
    }

    pub fn rows_of_cluster(&self) -> Vec<(String, String)> {
        let Self { nodes, latency_us, window, split_ppm, raft_log_size, peer_queue_size, retention, .. } = self;
        let rows = [
            ("nodes", nodes.to_string()),
            (
                "settings",
                format!("raft_log_size {raft_log_size}, peer_queue_size {peer_queue_size}, retention {retention}"),
            ),
            ("network", format!("up to {latency_us} us, windows of {window} bytes, {split_ppm} ppm are split")),
        ];
        rows.into_iter()
            .chain(self.open_files.map(|limit| ("open files", limit.to_string())))
            .chain(self.stores.iter().map(|store| ("store", store.to_string())))
            .chain(self.steps.iter().map(|step| ("fault", step.to_string())))
            .chain(self.branch.map(|branch| ("branch", branch.to_string())))
            .map(|(label, text)| (label.into(), text))
            .chain(self.directions.rows())
            .chain(self.environment.rows())
            .collect()
    }
}
