//! Draws scenarios from bytes.
//!
//! For a seed, its named streams give the bytes ([`expand`]). A fuzzer gives its own. Each component (options, network,
//! disk, clocks, workload, faults, each client, each optional feature) reads its own region of the bytes. So an override, for example of the
//! number of operations, does not change what the other components draw.
//!
//! This is swarm testing (Groce et al., 2012): each seed draws its own rates and sizes, and turns some classes of
//! faults off. So some runs meet many faults of a few kinds, instead of every run meeting a few of each kind.

mod clients;
mod encryption;
mod engines;
mod environment;
mod growth;
mod layouts;
mod overlap;
mod region;
mod size;
mod spill;
mod storage;
mod upkeep;

use crate::FaultsMode;
use crate::StorageOptions;
use crate::faults::{self, FaultClass};
use crate::file::{IsolationLevel, ScenarioFile};
use crate::knobs::{self, Knobs};
use crate::protocol::ProtocolKind;
use crate::scenario::{Mode, Scenario};
use crate::streams::stream;
use crate::validate::MAX_STEPS_PER_CLIENT;
use crate::workloads::WorkloadKind;
use arbitrary::{Arbitrary, Unstructured};
pub(crate) use clients::{Choices, DrawnData};
pub(crate) use environment::class;
use rand_core::Rng as _;
pub use region::regions;
use sim_core::directed::{Directions, Test};
pub use upkeep::MAINTENANCE;

pub(crate) use region::{Record, Region};
use serde::{Deserialize, Serialize};
pub(crate) use size::Size;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// One seed in so many has the workload `generated`. It costs five times as much as the others, and the systems `sessions` and
/// `servers` run the same SQL.
const GENERATED_ONE_IN: u64 = 36;

/// What the caller fixes instead of the seed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Overrides {
    pub scenario: Option<WorkloadKind>,
    /// At least 1.
    pub nodes: Option<u8>,
    /// At least 1.
    pub clients: Option<u32>,
    /// The number of operations of all clients together, who share them evenly. Without [`Overrides::clients`], there
    /// are no more clients than operations.
    pub ops: Option<usize>,
    /// [`FaultsMode::Full`] if not given.
    pub faults: Option<FaultsMode>,
    pub mode: Option<Mode>,
    /// The workload `sql`, and runs with more than 20 clients, always have the native one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<ProtocolKind>,
    /// Random faults are only of these classes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault_classes: Option<BTreeSet<FaultClass>>,
    /// For about how long the clients work and the faults come, within [`Overrides::DURATIONS_US`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub duration_us: Option<u64>,
    /// Takes the place of [`Overrides::scenario`]. The other overrides come before what the file says.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<Arc<ScenarioFile>>,
    /// For the clients of a scenario file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub isolation: Option<IsolationLevel>,
    /// The system applies it to the drawn scenario.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub test: Option<Test>,
}

impl Overrides {
    pub const DURATIONS_US: RangeInclusive<u64> = 1_000_000..=3_600_000_000;

    /// Checks that the overrides fit together. An error says what to change.
    pub fn check(&self) -> Result<(), String> {
        let Some(file) = &self.file else {
            let refusal = "--isolation is for scenario files: a built-in workload chooses its own levels";
            return self.isolation.map_or(Ok(()), |_| Err(refusal.to_owned()));
        };
        let (needs, all, path) = (file.needs(), file.under(self), file.path());
        if all.nodes.is_some_and(|nodes| nodes < needs.nodes) {
            return Err(format!("the faults of {path} need {} nodes: raise --nodes", needs.nodes));
        }
        if all.clients.is_some_and(|clients| clients < needs.clients) {
            return Err(format!("the faults of {path} name client {}: raise --clients", needs.clients));
        }
        if all.ops.is_some_and(|ops| ops > MAX_STEPS_PER_CLIENT) {
            return Err(format!("a scenario file runs at most {MAX_STEPS_PER_CLIENT} transactions: lower --ops"));
        }
        if self.protocol == Some(ProtocolKind::Native) {
            return Err("the clients of a scenario file speak PostgreSQL's protocol: leave out --protocol".to_owned());
        }
        Ok(())
    }
}

/// Returns the bytes of a seed. [`Scenario::arbitrary`](Arbitrary::arbitrary) draws the same scenario from them as
/// [`Scenario::draw`] from the seed, so a fuzzer can start from them.
pub fn expand(seed: u64) -> Vec<u8> {
    let mut bytes = seed.to_le_bytes().to_vec();
    for (name, index, size) in region::layout() {
        if name == region::CONTINUATION {
            bytes.extend(seed.to_le_bytes());
            continue;
        }
        let start = bytes.len();
        bytes.resize(start + size, 0);
        stream(seed, name, index).fill_bytes(&mut bytes[start..]);
    }
    bytes
}

impl Scenario {
    pub fn draw(seed: u64, overrides: &Overrides) -> Self {
        Self::read(&[], seed, overrides)
    }

    /// Draws a scenario from the bytes in `u`. If they end early, the seed's own bytes continue them. The seed also
    /// decides the random choices during the run.
    pub fn arbitrary_with(u: &mut Unstructured<'_>, seed: u64, overrides: &Overrides) -> arbitrary::Result<Self> {
        let input = u.bytes(u.len())?;
        Ok(Self { seed, ..Self::read(input, region::continuation(input, seed), overrides) })
    }

    fn read(input: &[u8], seed: u64, overrides: &Overrides) -> Self {
        if overrides.file.is_none() && overrides.scenario == Some(WorkloadKind::File) {
            let file = Some(Arc::new(ScenarioFile::example()));
            return Self::read(input, seed, &Overrides { file, ..overrides.clone() });
        }
        let file = overrides.file.as_deref();
        let overrides = &file.map_or_else(|| overrides.clone(), |file| file.under(overrides));
        let faults_mode = overrides.faults.unwrap_or_default();
        let region = |name| Region::new(input, seed, name);

        // A record is read from first to last, so a new draw must come after all others. Otherwise it would change the
        // scenarios of all seeds.
        let mut options: Record<192> = region("options").record();
        let size = Size::draw(&mut options, region("scale"), overrides);
        let network = environment::network(&mut region("network").record(), faults_mode);
        let mut of_disks = region("disk").record();
        let disk = environment::disk(&mut of_disks, faults_mode);
        let old_data = environment::old_data(&mut of_disks, faults_mode, &disk);
        let clocks = environment::clocks(&mut region("clocks"), size.nodes, faults_mode);
        let mut engine = environment::engine(&mut options, &size, &network, &disk);
        let election_us = u64::from(engine.tick_ms) * u64::from(engine.election_ticks) * 1_000;
        let client_timeout_ms = (election_us * options.range(1, 4) / 1_000).clamp(200, 5_000) as u32;
        let patience = options.range(1, 8) as u32;
        let restart_us = options.scale(20_000, 2_000_000);
        let conflict_retries = options.below(4) as u32;

        // Only full faults destroy durable data, so only they can be unrestricted.
        let unrestricted = options.percent(20) && faults_mode == FaultsMode::Full;
        let drawn = if unrestricted { Mode::Unrestricted } else { Mode::Recoverable };
        let mode = overrides.mode.unwrap_or(drawn);
        // It is drawn without faults too, so that the later draws stay the same.
        let buggify = options.percent(60).then(|| options.range(1, u64::from(u32::MAX)));
        let buggify = buggify.filter(|_| faults_mode != FaultsMode::None).unwrap_or(0);
        let core = Self::core(&mut options, size.nodes, faults_mode);
        let (changed, of_knobs) = (options.percent(70), options.range(0, u64::from(u32::MAX)));
        let mut knobs = if changed { knobs::draw(of_knobs) } else { Knobs::new() };
        environment::slow_readers(&mut options, &mut engine, &mut knobs);

        let has_generated_sql = region("generated sql").record::<2>().below(GENERATED_ONE_IN) == 0;
        let kind = overrides.scenario.or(has_generated_sql.then_some(WorkloadKind::Generated));
        let plan = clients::Plan::draw(
            &mut region("workload").record(),
            &size,
            kind,
            file.map(|file| file.workload(seed, overrides)),
        );
        engine.locks = plan.workload.locks().unwrap_or(options.percent(30));
        let (compacts, margin) = (options.percent(55), options.scale(128, 8 << 10));
        engine.log_margin = (compacts && engine.storage != StorageOptions::Memory).then_some(margin);
        let (expires, retention, inherits) = (options.percent(30), options.scale(16, 128), options.percent(25));
        engine.outcome_retention = expires.then_some(retention);
        // The earlier files have pages of this size.
        let fits = !matches!(engine.storage, StorageOptions::BTree { page_size, .. } if page_size != 4_096);
        engine.earlier_files = inherits && fits && !expires && plan.workload.allows_earlier_files();
        let clients = (1..=size.clients)
            .map(|id| plan.program(id, size.share(id), &mut Region::client(input, seed, id)))
            .collect();
        let faults = faults::schedule(&mut region("faults"), &size, faults_mode, old_data);

        let mut scenario = Self {
            seed,
            faults_mode,
            mode,
            nodes: size.nodes,
            engine,
            network,
            disk,
            clocks,
            faults,
            fates: Vec::new(),
            buggify,
            knobs,
            branch: None,
            directions: Directions::default(),
            core,
            restart_us,
            client_timeout_ms,
            patience,
            safety_us: size.safety_us(),
            liveness_us: (election_us * 100).clamp(30_000_000, 300_000_000),
            workload: plan.workload,
            conflict_retries,
            clients,
        };
        overlap::add(&mut scenario, &size, region("overlap"));
        growth::add(&mut scenario, &size, region("growth"));
        spill::add(&mut scenario, region("spill"));
        if let Some(file) = file {
            file.complete(&mut scenario, overrides, size.horizon_us);
        } else {
            upkeep::add(&mut scenario, &size, region("upkeep"));
            engines::add(&mut scenario, region("engines"));
            encryption::add(&mut scenario, region("encryption"));
            layouts::add(&mut scenario, region("layouts"));
            scenario.draw_protocol(overrides.protocol, &mut region("protocol").record());
        }
        if let Some(classes) = &overrides.fault_classes {
            scenario.choose_faults(classes, &size);
        }
        if let Some(file) = file {
            file.add_faults(&mut scenario);
        }
        scenario
    }
}

impl Scenario {
    /// Keeps only the faults of some classes. The seed may have turned these off, so further schedules add to them.
    fn choose_faults(&mut self, classes: &BTreeSet<FaultClass>, size: &Size) {
        const ENOUGH: usize = 4;
        const MOST_SCHEDULES: u64 = 16;
        let is_chosen = |fault: &crate::Fault| fault.kind.is_among(classes);
        for number in 0..MOST_SCHEDULES {
            if self.faults.iter().filter(|fault| is_chosen(fault)).count() < ENOUGH {
                let region = &mut Region::of_seed(self.seed, "more faults", number);
                self.faults
                    .extend(faults::schedule(region, size, self.faults_mode, Vec::new()).into_iter().filter(is_chosen));
            }
        }
        self.keep_faults(classes);
        // The sort is stable, so faults of the same moment stay in the order in which they were drawn.
        self.faults.sort_by_key(|fault| fault.when);
    }

    /// Returns the nodes that run after the faults have stopped: usually all, otherwise at least a quorum.
    fn core(record: &mut Record<192>, nodes: u8, mode: FaultsMode) -> BTreeSet<u8> {
        let (some, mask) = (record.percent(40), record.below(1 << 15));
        let mut core: BTreeSet<u8> = (1..=nodes).collect();
        if some && mode == FaultsMode::Full {
            for node in 1..=nodes {
                if mask & (1 << (node - 1)) != 0 && core.len() > usize::from(nodes) / 2 + 1 {
                    core.remove(&node);
                }
            }
        }
        core
    }
}

/// For fuzzers. The first 8 bytes are the seed, and the regions follow.
impl<'a> Arbitrary<'a> for Scenario {
    fn arbitrary(u: &mut Unstructured<'a>) -> arbitrary::Result<Self> {
        let seed = u64::arbitrary(u)?;
        Self::arbitrary_with(u, seed, &Overrides::default())
    }
}

#[cfg(test)]
mod tests;
