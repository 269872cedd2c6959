//! The embedded database: several threads share one [`Database`](engine::Database) on a simulated disk, through several
//! lives of their process.
//!
//! A cluster commits through Raft, so it never runs what is special here: threads that share a sync (group commit), large
//! transactions that spill into the store, and a store as the only durable copy. The seed decides at each latch which thread
//! goes on.

mod audit;
mod counter;
mod ledger;
mod online;
mod operation;
mod run;
mod schedule;
mod trial;
mod workload;

use engine::probe::Probe;
use serde::{Deserialize, Serialize};
use sim_core::branch::Branch;
use sim_core::command::{Adapter, Branching};
use sim_core::directed::{self, Directions};
use sim_core::machine::{self, Class, Drive, Invalid, Plan, Subject, scaled};
use sim_core::report::{Report, number};
use sim_core::shrink::{Dimension, Shrinker, Size};
use sim_core::{Description, Played, Purpose, System};
use sim_hardware::faults::FaultName;
use sim_harness::knobs;
use sim_harness::knobs::Knobs;

use self::workload::Workload;
use sim_core::host::stacks;
use sim_hardware::draw::{below, chance};
use sim_harness::{Configurations, Engine, Overrides, Source, shrink_plan};

pub use operation::{Action, Change, Operation};
pub use schedule::AimedFault;

const SUBJECT: Subject = Subject { name: Embedded::NAME, checkers: &ledger::CHECKERS, stack_bytes: stacks::SHALLOW };

/// The operations of a seed, and its [`Options::budget`].
const DRAWN_OPERATIONS: usize = 330;
const DRAWN_BUDGET: u64 = 500_000;

const MAX_THREADS: u64 = 8;
const MAX_ACCOUNTS: u64 = 1_000;

/// The least memory of a statement, in bytes. With less, statements may fail for it.
const LEAST_MEMORY: u64 = 32 << 10;

/// The database as a library, without Raft.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Embedded;

pub type Scenario = Plan<Options, Operation>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Options {
    pub engine: Engine,
    /// The rows of the table `accounts`.
    pub accounts: u16,
    /// How many commits back old versions are kept.
    pub history: u32,
    /// The bytes that a statement may keep in memory. A larger sort uses temporary files.
    pub memory: u32,
    /// The memory for the results of queries. Without a value, none are cached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result_cache_bytes: Option<u32>,
    /// Whether audits read the growing tables row by row. A whole result must fit into `memory`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    streams: bool,
    #[serde(default, skip_serializing_if = "Configurations::is_empty")]
    configurations: Configurations,
    /// Knobs that hold in all configurations.
    #[serde(default, skip_serializing_if = "Knobs::is_empty")]
    thresholds: Knobs,
    /// Whether there are the tables `parent` and `child`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    changes_schema: bool,
    /// How many changed rows renew the statistics of a table. Without a value, none do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    analyze_rows: Option<u8>,
    /// Without a value, the database has no clock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    checkpoint_interval_ms: Option<u32>,
    /// Whether a thread of its own does the upkeep, and builds up to two advised indexes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_upkeep_thread: bool,
    /// Whether the files have a limit. An aimed fault then lowers that, in place of filling the disk.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    limits_files: bool,
    /// The run ends early after this much work, counted in stops at latches. Some knobs make each operation a hundred times slower.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    budget: Option<u64>,
}

impl sim_harness::FromBytes for Embedded {
    fn draw_from(source: &Source, overrides: &Overrides) -> Self::Scenario {
        draw(source, overrides)
    }
}

impl System for Embedded {
    const NAME: &'static str = "embedded";
    const CAN_BRANCH: bool = true;
    const ACTIONS: &'static [directed::Action] = machine::ACTIONS;

    type Scenario = Scenario;
    type Overrides = Overrides;
    type Invalid = Invalid;
    type Remarks = ();

    fn draw(seed: u64, overrides: &Overrides) -> Scenario {
        overrides.directed::<Self>(seed, draw)
    }

    fn directions(scenario: &mut Scenario) -> Option<&mut Directions> {
        Some(&mut scenario.directions)
    }

    fn runs_probe(probe: &Probe) -> bool {
        !["server/", "sim/", "engine/raft", "engine/src/node"].iter().any(|layer| probe.file.starts_with(layer))
    }

    fn without_each_fault(scenario: &Scenario) -> Vec<(String, Scenario)> {
        scenario.without_each_fault()
    }

    fn validate(scenario: &Scenario) -> Result<(), Invalid> {
        let Options { engine, accounts, memory, configurations, .. } = &scenario.options;
        scenario.validate()?;
        engine.validate()?;
        configurations.validate()?;
        knobs::validate(&scenario.options.thresholds)
            .map_err(|error| Invalid { field: "options.thresholds".into(), reason: error.to_string() })?;
        Invalid::unless_within("options.accounts", (*accounts).into(), 1, MAX_ACCOUNTS)?;
        Invalid::unless_within("options.memory", (*memory).into(), LEAST_MEMORY, u32::MAX.into())?;
        for (life, operations) in scenario.lives.iter().map(|life| &life.operations).enumerate() {
            for (index, operation) in operations.iter().enumerate() {
                let field = format!("lives[{life}].operations[{index}].thread");
                Invalid::unless_within(&field, operation.thread.into(), 1, MAX_THREADS)?;
            }
        }
        Ok(())
    }

    fn seed(scenario: &Scenario) -> u64 {
        scenario.seed
    }

    fn with_seed(scenario: Scenario, seed: u64) -> Scenario {
        Plan { seed, ..scenario }
    }

    fn branched(scenario: Scenario, branch: Branch) -> Scenario {
        scenario.branched(branch)
    }

    fn describe(scenario: &Scenario) -> Description {
        let Options { engine, accounts, history, memory, result_cache_bytes, configurations, .. } = &scenario.options;
        let cache = result_cache_bytes.map_or(String::new(), |bytes| format!(", {bytes} bytes of results cached"));
        let (threads, memory) = (threads(scenario), number((*memory).into()));
        let database = format!(
            "{threads} threads, {accounts} accounts, a history of {history} commits, {memory} bytes for a statement{cache}"
        );
        let rows = [("database".into(), database)].into_iter().chain(engine.rows()).chain(scenario.rows());
        Description { name: Self::NAME, rows: rows.chain(configurations.rows()).collect() }
    }

    fn play(scenario: &Scenario, purpose: Purpose) -> Played<()> {
        machine::play(SUBJECT, scenario, purpose, run::run)
    }

    fn size(scenario: &Scenario, _: &Report) -> Size {
        let mut size = scenario.size();
        let own = [("threads", threads(scenario)), ("accounts", scenario.options.accounts.into())];
        size.0.extend(own.map(|(key, count)| Dimension::new(key, count)));
        size.0.push(scenario.options.engine.dimension());
        size
    }

    fn has_function(path: &str) -> bool {
        sim_harness::is_of_orrery(path)
    }

    fn shrink(shrinker: &mut Shrinker<'_, Self>) {
        shrink_plan(shrinker, |shrinker| {
            Configurations::shrink(shrinker, |scenario: &mut Scenario| &mut scenario.options.configurations);
            simplify(shrinker);
        });
    }

    fn expected_faults(overrides: &Overrides) -> Vec<&'static str> {
        overrides.expected_faults(&[])
    }

    fn has_probe(probe: &Probe) -> bool {
        sim_harness::is_probe_of_storage(probe) || (probe.file.contains("mvcc") && !probe.file.contains("locks"))
    }
}

impl AsMut<Engine> for Options {
    fn as_mut(&mut self) -> &mut Engine {
        &mut self.engine
    }
}

pub(crate) fn draw(source: &Source, overrides: &Overrides) -> Scenario {
    let random = &mut source.stream("embedded", 0);
    let changes_schema = chance(random, 600_000);
    let threads = if changes_schema { 2 + below(random, 2) } else { 1 + below(random, 4) };
    let accounts = if changes_schema { 1 } else { 2 + scaled(random, 30) };
    let thresholds = workload::draw_thresholds(random);
    let history = scaled(random, 120) as u32;
    let memory = if !changes_schema && chance(random, 600_000) { LEAST_MEMORY as u32 } else { 64 << 20 };
    let cache = &mut source.stream("result cache", 0);
    let result_cache_bytes = chance(cache, 300_000).then(|| 4_000 + scaled(cache, 1 << 20) as u32);
    let upkeep = &mut source.stream("upkeep", 0);
    let analyze_rows = chance(upkeep, 400_000).then(|| 2 + scaled(upkeep, 30) as u8);
    let checkpoint_interval_ms =
        (!changes_schema && chance(upkeep, 500_000)).then(|| 20 + scaled(upkeep, 2_000) as u32);
    let (has_upkeep_thread, limits_files) = (chance(upkeep, 500_000), chance(upkeep, 300_000));
    let has_knob =
        |name: &str| !["node.", "postgres.", "raft.", "snapshot."].iter().any(|layer| name.starts_with(layer));
    let options = |drive: &Drive| Options {
        engine: Engine::draw(source, drive, has_knob),
        accounts: accounts as u16,
        history,
        memory,
        result_cache_bytes,
        streams: u64::from(memory) == LEAST_MEMORY,
        configurations: Configurations::default(),
        thresholds,
        changes_schema,
        analyze_rows,
        checkpoint_interval_ms,
        has_upkeep_thread,
        limits_files,
        budget: overrides.ops.is_none().then_some(DRAWN_BUDGET),
    };
    let per_life = 12 + below(random, if changes_schema { 90 } else { 30 }) as usize;
    let classes = overrides.classes(source, &[]);
    let kills =
        classes.contains(&Class::Crashes) && overrides.only().is_none_or(|names| names.contains(&FaultName::Kill));
    let faults =
        [kills.then_some(AimedFault::Kill), classes.contains(&Class::FullDisk).then_some(AimedFault::FullDisk)];
    let workload = Workload { threads, accounts, changes_schema, faults: faults.into_iter().flatten().collect() };
    let operations = workload::draw(random, overrides.ops.unwrap_or(DRAWN_OPERATIONS), &workload);
    let mut plan: Scenario = Plan::draw_from(source.seed(), |name| source.stream(name, 0), &classes, options, &[]);
    plan.fill(&mut source.stream("rounds", 0), &classes, &operations, per_life);
    plan.options.configurations = Configurations::draw(source, &mut plan, has_knob);
    overrides.restrict(plan)
}

/// The system as a subject of the command line.
pub fn adapter() -> Adapter<Embedded> {
    sim_harness::adapter(
        "the database as a library, with several threads",
        sim_harness::machine_faults(&[]),
        Branching::Forks(Plan::forked),
    )
}

/// The highest number of a thread.
fn threads(scenario: &Scenario) -> u64 {
    scenario.operations().map(|operation| operation.thread).max().unwrap_or(1).into()
}

/// A pass of shrinking. It tries fewer threads and fewer accounts.
fn simplify(shrinker: &mut Shrinker<'_, Embedded>) {
    let with_threads = |scenario: &Scenario, most: u8| {
        let mut scenario = scenario.clone();
        for operation in scenario.lives.iter_mut().flat_map(|life| &mut life.operations) {
            operation.thread = operation.thread.min(most);
        }
        scenario
    };
    shrinker.adopt((1..threads(shrinker.best()) as u8).map(|most| with_threads(shrinker.best(), most)).collect());
    let mut halved = shrinker.best().clone();
    halved.options.accounts = halved.options.accounts.div_ceil(2);
    shrinker.adopt(vec![halved]);
}
