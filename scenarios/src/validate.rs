//! Checks scenarios that come from outside before they run.
//!
//! The limits bound the memory and the time of a run. Drawn scenarios stay well within them.

use sim_core::machine::Invalid;

use crate::MAX_STEPS;
use crate::StorageOptions;
use crate::fate::{End, Fate, MessageFate};
use crate::faults::{Fault, Side, Visitor, When};
use crate::file::Application;
use crate::knobs;
use crate::scenario::{ClientProgram, DiskOptions, EngineOptions, Latency, NetworkOptions, Scenario};
use crate::workloads::{Number, Operation, Workload};
use std::collections::BTreeSet;
use std::fmt::Display;
use std::ops::RangeInclusive;

/// Why a scenario cannot be run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The text is no JSON, or not that of a scenario.
    #[error("not a scenario: {0}")]
    Json(String),
    /// The value of a field is not allowed.
    #[error("{field}: {reason}")]
    Field {
        /// The path of the field, like `faults[3].kind.crash.node`.
        field: String,
        reason: String,
    },
}

impl From<Invalid> for Error {
    fn from(Invalid { field, reason }: Invalid) -> Self {
        Self::Field { field, reason }
    }
}

const MILLION: u32 = 1_000_000;
/// One day of virtual time.
const DAY_US: u64 = 86_400_000_000;
/// Clocks may be wrong by at most one hour.
pub(crate) const MOST_SKEW_US: i64 = 3_600_000_000;
pub const MAX_NODES: u8 = 15;
pub const MAX_CLIENTS: u32 = 1_024;
pub(crate) const MAX_FAULTS: usize = 10_000;
/// Faults that send SQL. Each needs an id for its client.
pub const MAX_STATEMENTS: usize = 400;
const MAX_FATES: usize = 1_000_000;
const MAX_KEYS: u32 = 100_000;
/// Each client has a limited number of unique values, see [`Operation`]. Its steps must not use them up.
pub(crate) const MAX_STEPS_PER_CLIENT: usize = 100_000;
const MAX_CONFLICT_RETRIES: u32 = 5;

impl Scenario {
    /// Reads a scenario from JSON and validates it.
    pub fn from_json(text: &str) -> Result<Self, Error> {
        // Traces are read from bytes too, so an unoptimised build compiles the reader of scenarios only once.
        let scenario: Self = serde_json::from_slice(text.as_bytes()).map_err(|error| Error::Json(error.to_string()))?;
        scenario.validate()?;
        Ok(scenario)
    }

    /// Checks ids, counts and times, and that each operation fits the workload.
    pub fn validate(&self) -> Result<(), Error> {
        within("nodes", self.nodes, 1..=MAX_NODES)?;
        self.engine.validate()?;
        if self.engine.earlier_files && !self.workload.allows_earlier_files() {
            return Err(error("engine.earlier_files", "this workload needs an empty database: choose another one"));
        }
        self.validate_start()?;
        self.validate_joiners()?;
        self.network.validate()?;
        self.disk.validate()?;
        if self.clocks.len() != usize::from(self.nodes) {
            return Err(error("clocks", format!("{} clocks for {} nodes", self.clocks.len(), self.nodes)));
        }
        for (i, clock) in self.clocks.iter().enumerate() {
            within(&format!("clocks[{i}].skew_us"), clock.skew_us, -MOST_SKEW_US..=MOST_SKEW_US)?;
            within(&format!("clocks[{i}].drift_ppm"), clock.drift_ppm, -500_000..=500_000)?;
        }
        knobs::validate(&self.knobs)?;
        self.ballast().map_or(Ok(()), crate::Ballast::validate)?;
        within("restart_us", self.restart_us, 0..=DAY_US)?;
        within("client_timeout_ms", self.client_timeout_ms, 1..=600_000)?;
        within("patience", self.patience, 0..=1_000)?;
        within("safety_us", self.safety_us, 1..=DAY_US)?;
        within("liveness_us", self.liveness_us, 1..=DAY_US)?;
        within("conflict_retries", self.conflict_retries, 0..=MAX_CONFLICT_RETRIES)?;
        // Errors name fields as in JSON, which has no hyphens.
        let kind = self.workload.kind().name().replace('-', "_");
        for (number, count) in self.workload.numbers() {
            within(&format!("workload.{kind}.{}", number.field), count, 1..=MAX_KEYS)?;
        }
        if let Err((field, reason)) = self.workload.definition().validate() {
            return Err(error(&format!("workload.{kind}.{field}"), reason));
        }
        self.validate_large_setup()?;
        self.validate_clients()?;
        self.validate_protocol()?;
        within("faults.length", self.faults.len(), 0..=MAX_FAULTS)?;
        let statements = self.faults.iter().filter(|fault| matches!(fault.kind, crate::FaultKind::Statement { .. }));
        within("faults: statements", statements.count(), 0..=MAX_STATEMENTS)?;
        let clients: BTreeSet<u32> = self.clients.iter().map(|client| client.id).collect();
        for (i, fault) in self.faults.iter().enumerate() {
            let place = Place { field: format!("faults[{i}]"), nodes: self.nodes, clients: &clients };
            place.fault(fault)?;
        }
        within("fates.length", self.fates.len(), 0..=MAX_FATES)?;
        for (i, fate) in self.fates.iter().enumerate() {
            Place { field: format!("fates[{i}]"), nodes: self.nodes, clients: &clients }.fate(fate)?;
        }
        if let Some(node) = self.core.iter().find(|node| !(1..=self.nodes).contains(*node)) {
            return Err(error("core", format!("there is no node {node}: ids are 1 to {}", self.nodes)));
        }
        Ok(())
    }

    fn validate_joiners(&self) -> Result<(), Error> {
        if self.founders().next().is_none() {
            return Err(error("faults", "all nodes are joiners, but one must found the cluster"));
        }
        if self.engine.earlier_files && !self.joiners().is_empty() {
            return Err(error("faults", "the disk of a joiner is empty, but `engine.earlier_files` fills all disks"));
        }
        if self.application().is_some() && !self.joiners().is_empty() {
            return Err(error("faults", "the disk of a joiner is empty, but the setup fills all disks"));
        }
        if let Some(node) = self.engine.encrypted.iter().find(|node| !(1..=self.nodes).contains(*node)) {
            return Err(error("engine.encrypted", format!("there is no node {node}")));
        }
        if let Some(node) = self.engine.layouts.keys().find(|node| !(1..=self.nodes).contains(*node)) {
            return Err(error("engine.layouts", format!("there is no node {node}")));
        }
        Ok(())
    }

    fn validate_large_setup(&self) -> Result<(), Error> {
        if self.application().is_some() && !self.engine.node_storage.is_empty() {
            return Err(error("engine.node_storage", "the nodes of a scenario file start with the same store"));
        }
        let has_store = matches!(self.engine.storage, StorageOptions::BTree { page_size: Application::PAGE_SIZE, .. });
        if self.application().is_some_and(Application::is_large) && !(has_store && self.engine.log_margin.is_some()) {
            let reason =
                "a large setup is not in the log: it needs a B+ tree with pages of 4096 bytes, and a log_margin";
            return Err(error("engine", reason));
        }
        Ok(())
    }

    fn validate_clients(&self) -> Result<(), Error> {
        within("clients.length", self.clients.len(), 1..=MAX_CLIENTS as usize)?;
        let mut ids = BTreeSet::new();
        let (mut steps, mut serials) = (0, BTreeSet::new());
        for (i, ClientProgram { id, steps: program }) in self.clients.iter().enumerate() {
            within(&format!("clients[{i}].id"), *id, 1..=MAX_CLIENTS)?;
            if !ids.insert(id) {
                return Err(error(&format!("clients[{i}].id"), format!("two clients have the id {id}")));
            }
            within(&format!("clients[{i}].steps.length"), program.len(), 0..=MAX_STEPS_PER_CLIENT)?;
            steps += program.len();
            for (j, step) in program.iter().enumerate() {
                // Build the path only for errors, since there may be a million steps.
                let field = || format!("clients[{i}].steps[{j}]");
                if step.think_us > DAY_US {
                    return Err(error(&format!("{}.think_us", field()), "longer than a day"));
                }
                if matches!(step.operation, Operation::Run { serial, .. } if serial >> 62 > 0 || !serials.insert(serial))
                {
                    return Err(error(
                        &format!("{}.do", field()),
                        "its serial is too large, or that of another transaction",
                    ));
                }
                self.workload.accepts(&step.operation).map_err(|reason| error(&format!("{}.do", field()), reason))?;
            }
        }
        within("clients: all steps", steps, 0..=MAX_STEPS)
    }
}

impl Workload {
    fn accepts(&self, operation: &Operation) -> Result<(), String> {
        if !operation.fits(self.kind()) {
            return Err(format!("{:?} is no operation of {}", operation.name(), self.kind()));
        }
        let numbers = self.numbers();
        let mut known = Ok(());
        let mut check = |kind: usize, number: &mut u32| {
            let (Number { one, .. }, count) = numbers[kind];
            if *number >= count && known.is_ok() {
                known = Err(format!("{one} {number} is not one of the {count}, which count from 0"));
            }
        };
        if !numbers.is_empty() {
            // The visitor could change the numbers, so it gets a copy.
            operation.clone().for_each_number_mut(&mut check);
        }
        known?;
        operation.check().and_then(|()| self.definition().accepts(operation))
    }
}

impl EngineOptions {
    fn validate(&self) -> Result<(), Error> {
        within("engine.tick_ms", self.tick_ms, 1..=10_000)?;
        within("engine.election_ticks", self.election_ticks, 2..=1_000)?;
        // With slower heartbeats, followers would start elections under a healthy leader.
        within("engine.heartbeat_ticks", self.heartbeat_ticks, 1..=self.election_ticks - 1)?;
        within("engine.max_entries_per_append", self.max_entries_per_append, 1..=1_000_000)?;
        within("engine.max_bytes_per_append", self.max_bytes_per_append, 1..=1 << 30)?;
        within("engine.max_inflight", self.max_inflight, 1..=1_000_000)?;
        if let Some(retention) = self.retention {
            within("engine.retention", retention, 1..=u64::MAX / 2)?;
        }
        if self.upkeep.is_some() && self.retention.is_none() {
            return Err(error(
                "engine.upkeep",
                "the clients expect that all versions are kept: set `engine.retention`",
            ));
        }
        if let Some(retention) = self.outcome_retention {
            within("engine.outcome_retention", retention, 16..=1 << 40)?;
        }
        self.storage.validate()?;
        self.node_storage.values().try_for_each(StorageOptions::validate)?;
        let is_mixed = !self.node_storage.is_empty();
        if is_mixed && self.node_storage.values().chain([&self.storage]).any(|store| *store == StorageOptions::Memory) {
            return Err(error("engine.node_storage", "stores can differ only if all of them have files"));
        }
        if self.earlier_files && (is_mixed || matches!(self.storage, StorageOptions::Lsm { .. })) {
            return Err(error(
                "engine.earlier_files",
                "earlier revisions have no LSM tree, and one store for all nodes",
            ));
        }
        within("engine.flush_every", self.flush_every, 1..=1_000_000)?;
        within("engine.cached_statements", self.cached_statements, 1..=1_000_000)
    }
}

impl NetworkOptions {
    fn validate(&self) -> Result<(), Error> {
        latency("network.latency", self.latency)?;
        within("network.tail_us", self.tail_us, 0..=DAY_US)?;
        within("network.reorder_us", self.reorder_us, 0..=DAY_US)?;
        rate("network.tail_ppm", self.tail_ppm)?;
        rate("network.loss_ppm", self.loss_ppm)?;
        rate("network.duplicate_ppm", self.duplicate_ppm)?;
        rate("network.reorder_ppm", self.reorder_ppm)?;
        within("network.replay_us", self.replay_us, 0..=DAY_US)?;
        rate("network.replay_ppm", self.replay_ppm)
    }
}

impl DiskOptions {
    fn validate(&self) -> Result<(), Error> {
        latency("disk.write", self.write)?;
        latency("disk.sync", self.sync)?;
        rate("disk.eio_read_ppm", self.eio_read_ppm)?;
        rate("disk.eio_write_ppm", self.eio_write_ppm)?;
        rate("disk.eio_sync_ppm", self.eio_sync_ppm)?;
        rate("disk.stall_ppm", self.stall_ppm)?;
        within("disk.stall_ms", self.stall_ms, 0..=600_000)?;
        rate("disk.lose_unsynced_ppm", self.lose_unsynced_ppm)?;
        rate("disk.tear_ppm", self.tear_ppm)?;
        rate("disk.lose_dir_ppm", self.lose_dir_ppm)?;
        if !matches!(self.sector, 512 | 4_096) {
            return Err(error("disk.sector", format!("{} is not 512 or 4096", self.sector)));
        }
        rate("disk.rot_read_ppm", self.rot_read_ppm)?;
        rate("disk.misdirect_read_ppm", self.misdirect_read_ppm)?;
        rate("disk.drop_on_sync_failure_ppm", self.drop_on_sync_failure_ppm)?;
        rate("disk.crash_in_flight_ppm", self.crash_in_flight_ppm)
    }
}

/// Checks a fault or a fate. Errors begin with `field`, its path in the scenario.
struct Place<'a> {
    field: String,
    nodes: u8,
    clients: &'a BTreeSet<u32>,
}

impl Place<'_> {
    fn within(&self, field: &str) -> String {
        format!("{}.{field}", self.field)
    }

    fn fault(&self, fault: &Fault) -> Result<(), Error> {
        let mut when = fault.when;
        match (when.node_mut(), fault.when) {
            (Some((event, node)), _) => self.node(&format!("when.{event}.node"), *node)?,
            (None, When::Time { us }) => within(&self.within("when.time.us"), us, 0..=DAY_US)?,
            (None, _) => {}
        }
        let mut fields = Fields { place: self, fault: String::new() };
        fault.kind.clone().visit(&mut fields)?;
        fault.kind.check().map_err(|(field, reason)| error(&self.within(&fields.name(&field)), reason))
    }

    fn fate(&self, fate: &Fate) -> Result<(), Error> {
        match *fate {
            Fate::Message { from, to, count, what, .. } => {
                for (field, end) in [("message.from", from), ("message.to", to)] {
                    match end {
                        End::Node(node) => self.node(field, node)?,
                        // The clients that fill the tables and read them at the end are not in the scenario, so their
                        // ids are valid too.
                        End::Client(_) => {}
                    }
                }
                within(&self.within("message.count"), count, 1..=u32::MAX)?;
                match what {
                    MessageFate::Lost => Ok(()),
                    MessageFate::Late { by_us: us } | MessageFate::Again { after_us: us } => {
                        within(&self.within("message.what"), us, 0..=DAY_US)
                    }
                }
            }
            Fate::Disk { node, what: _, count } => {
                self.node("disk.node", node)?;
                within(&self.within("disk.count"), count, 1..=u64::MAX)
            }
        }
    }

    fn node(&self, field: &str, node: u8) -> Result<(), Error> {
        if (1..=self.nodes).contains(&node) {
            Ok(())
        } else {
            Err(error(&self.within(field), format!("there is no node {node}: ids are 1 to {}", self.nodes)))
        }
    }

    fn side(&self, field: &str, side: &Side) -> Result<(), Error> {
        side.nodes.iter().try_for_each(|&node| self.node(field, node))?;
        match side.clients.iter().find(|client| !self.clients.contains(client)) {
            Some(client) => Err(error(&self.within(field), format!("there is no client {client}"))),
            None => Ok(()),
        }
    }
}

/// Checks the fields of a fault.
struct Fields<'a> {
    place: &'a Place<'a>,
    /// The fault's name in JSON.
    fault: String,
}

impl Fields<'_> {
    fn name(&self, field: &str) -> String {
        format!("kind.{}.{field}", self.fault)
    }
}

impl Visitor for Fields<'_> {
    type Stop = Error;

    fn begin(&mut self, fault: &'static str) {
        self.fault = snake_case(fault);
    }

    fn node(&mut self, field: &str, node: &mut u8) -> Result<(), Error> {
        self.place.node(&self.name(field), *node)
    }

    fn nodes(&mut self, field: &str, nodes: &mut Vec<u8>) -> Result<(), Error> {
        nodes.iter_mut().try_for_each(|node| self.node(field, node))
    }

    fn side(&mut self, field: &str, side: &mut Side) -> Result<(), Error> {
        self.place.side(&self.name(field), side)
    }

    fn duration(&mut self, field: &str, us: &mut u64) -> Result<(), Error> {
        self.within(field, us, 1, DAY_US)
    }

    fn rate(&mut self, field: &str, ppm: &mut u32) -> Result<(), Error> {
        self.within(field, ppm, 0, MILLION)
    }

    fn within<T: PartialOrd + Display>(&mut self, field: &str, number: &mut T, low: T, high: T) -> Result<(), Error> {
        within(&self.place.within(&self.name(field)), &*number, &low..=&high)
    }
}

/// Converts the name of a variant to its name in JSON: `CrashLoop` to `crash_loop`.
fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    // Serde names the variants by the same rule.
    for letter in name.chars() {
        if letter.is_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
}

pub(crate) fn error(field: &str, reason: impl Into<String>) -> Error {
    Error::Field { field: field.to_owned(), reason: reason.into() }
}

#[expect(clippy::needless_pass_by_value, reason = "a range reads best where it is used")]
pub(crate) fn within<T: PartialOrd + Display>(field: &str, value: T, range: RangeInclusive<T>) -> Result<(), Error> {
    if range.contains(&value) {
        Ok(())
    } else {
        Err(error(field, format!("{value} is not within {} to {}", range.start(), range.end())))
    }
}

fn rate(field: &str, ppm: u32) -> Result<(), Error> {
    within(field, ppm, 0..=MILLION)
}

fn latency(field: &str, latency: Latency) -> Result<(), Error> {
    within(&format!("{field}.mean_us"), latency.mean_us, 0..=60_000_000)?;
    within(&format!("{field}.min_us"), latency.min_us, 0..=latency.mean_us)
}
