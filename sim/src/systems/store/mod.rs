//! A store alone: one of the engines on a simulated disk, through several lives of its process, beside a map.
//!
//! In a cluster, a node would build a broken store again from its peers, which hides how the store has failed. Here each
//! start must find all flushed batches, and of the others a prefix.

pub(super) mod configurations;
mod model;
mod operation;
mod reads;
mod run;
pub(super) mod swarm;
mod workload;

use std::num::NonZeroU16;

use engine::disk::Disk;
use engine::probe::Probe;
use engine::storage::{self, AnyStorage, PluginEngine, PluginStorage, Storage};
use scenarios::StorageOptions;
use serde::{Deserialize, Serialize};
use sim_core::branch::Branch;
use sim_core::command::{Adapter, Branching};
use sim_core::machine::{self, Class, Drive, Invalid, Plan, Subject, scaled};
use sim_core::report::Report;
use sim_core::shrink::{Dimension, Shrinker, Size};
use sim_core::{Description, Played, Purpose, System};

use self::configurations::Configurations;
use super::alone::{self, Engine, Overrides, shrink_plan};
use super::source::Source;
use crate::hardware::disk::SimDisk;
use crate::hardware::draw::{below, chance};
use crate::host::stacks;

pub use operation::{Operation, Value, Write};
pub use run::{FLUSHES_LOST, LAST_FLUSH_LOST, REFUSED};

const SUBJECT: Subject = Subject { name: Store::NAME, checkers: &run::CHECKERS, stack_bytes: stacks::SHALLOW };

/// A storage engine without anything above it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Store;

pub type Scenario = Plan<Options, Operation>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Options {
    pub engine: Engine,
    /// Keys are numbers of two bytes, followed by up to this many more bytes.
    pub key_padding: u16,
    /// So many neighbouring keys begin with the same group, which a B+ tree puts into its hash index.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group_keys: Option<NonZeroU16>,
    /// Whether all keys have the whole padding. Those that differ only in their last nine bytes are then versions of one key.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub versioned: bool,
    #[serde(default, skip_serializing_if = "Configurations::is_empty")]
    configurations: Configurations,
    /// Whether the disk is restored a few lives after damage.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    undoes_damage: bool,
}

/// The most that a key is padded, in bytes.
const LONGEST_PADDING: u64 = 2_000;

/// With this padding, the second byte of a key's number is the first of its version.
const VERSION_PADDING: u16 = storage::VERSION_BYTES as u16 - 1;

impl Store {
    /// Draws a short scenario with one configuration, and faults of these classes. Without `operations`, the seed decides
    /// their number.
    pub fn draw_with(seed: u64, classes: &[Class], operations: Option<usize>) -> Scenario {
        let source = Source::of_seed(seed);
        let random = &mut source.stream("store", 0);
        let count = 20 + below(random, 140) as usize;
        let keys = 8 << below(random, 9);
        draw_plan(&source, classes, &workload::draw(random, operations.unwrap_or(count), keys))
    }

    /// Plays a scenario on any store, instead of the one that the scenario names.
    pub fn play_on<S: Storage + 'static>(
        scenario: &Scenario,
        purpose: Purpose,
        open: fn(&Options, SimDisk) -> Result<S, storage::Error>,
    ) -> Played<()> {
        machine::play(SUBJECT, scenario, purpose, async move |machine, scenario| {
            run::run(&machine, &scenario, &open, |_| Ok(())).await
        })
    }

    /// Plays a scenario on the engine of a plugin, instead of the one that the scenario names. The disk may be encrypted.
    pub fn play_plugin(scenario: &Scenario, purpose: Purpose, engine: PluginEngine) -> Played<()> {
        machine::play(SUBJECT, scenario, purpose, async move |machine, scenario| {
            let open = |options: &Options, disk| {
                let disk = options.engine.unlock(&disk)?;
                PluginStorage::open(disk, "data", engine).map(AnyStorage::Plugin)
            };
            run::run(&machine, &scenario, &open, |_| Ok(())).await
        })
    }
}

impl System for Store {
    const NAME: &'static str = "store";
    const CAN_BRANCH: bool = true;

    type Scenario = Scenario;
    type Overrides = Overrides;
    type Invalid = Invalid;
    type Remarks = ();

    fn draw(seed: u64, overrides: &Overrides) -> Scenario {
        draw(&Source::of_seed(seed), overrides)
    }

    fn validate(scenario: &Scenario) -> Result<(), Invalid> {
        scenario.validate()?;
        scenario.options.engine.validate()?;
        scenario.options.configurations.validate()?;
        Invalid::unless_within("options.key_padding", scenario.options.key_padding.into(), 0, LONGEST_PADDING)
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
        let mut rows = scenario.options.engine.rows().to_vec();
        rows.push(("keys".into(), format!("of up to {} bytes", 2 + scenario.options.key_padding)));
        rows.extend(scenario.options.group_keys.map(|keys| ("hashed".into(), format!("in groups of {keys} keys"))));
        rows.extend(scenario.options.versioned.then(|| ("versions".into(), "keys have one length".into())));
        rows.extend(scenario.rows());
        rows.extend(scenario.options.configurations.rows());
        Description { name: Self::NAME, rows }
    }

    fn play(scenario: &Scenario, purpose: Purpose) -> Played<()> {
        machine::play(SUBJECT, scenario, purpose, async move |machine, scenario| {
            run::run(&machine, &scenario, &|options, disk| options.engine.open(&disk), check_structure).await
        })
    }

    fn size(scenario: &Scenario, _: &Report) -> Size {
        let mut size = scenario.size();
        size.0.extend([Dimension::new("writes", writes(scenario).len() as u64), scenario.options.engine.dimension()]);
        size
    }

    fn has_function(path: &str) -> bool {
        super::is_of_orrery(path)
    }

    fn shrink(shrinker: &mut Shrinker<'_, Self>) {
        shrink_plan(shrinker, |shrinker| {
            Configurations::shrink(shrinker, |scenario: &mut Scenario| &mut scenario.options.configurations);
            shrink_writes(shrinker);
        });
    }

    fn expected_faults(overrides: &Overrides) -> Vec<&'static str> {
        overrides.expected_faults(&Class::DESTRUCTIVE)
    }

    fn has_probe(probe: &Probe) -> bool {
        ["src/btree/", "src/bitcask/", "src/lsm/"].iter().any(|folder| probe.file.contains(folder))
    }
}

impl AsMut<Engine> for Options {
    fn as_mut(&mut self) -> &mut Engine {
        &mut self.engine
    }
}

pub(super) fn draw(source: &Source, overrides: &Overrides) -> Scenario {
    let classes = overrides.classes(source, &Class::DESTRUCTIVE);
    let mut plan = draw_plan(source, &classes, &[]);
    let random = &mut source.stream("store", 0);
    let keys = 16 << below(random, 9);
    let per_life = 20 + below(random, 50) as usize;
    let count = overrides.ops.unwrap_or_else(|| affordable_operations(&plan.options.engine));
    let operations = workload::draw(random, count, keys);
    plan.fill(&mut source.stream("rounds", 0), &classes, &operations, per_life);
    plan.options.configurations = Configurations::draw(source, &mut plan, has_knob);
    plan.options.undoes_damage = true;
    overrides.restrict(plan)
}

/// How many operations take about 0.4 CPU seconds.
fn affordable_operations(engine: &Engine) -> usize {
    let plain = match engine.storage {
        StorageOptions::BTree { .. } => 2_400,
        StorageOptions::Lsm { .. } => 2_400,
        StorageOptions::BitCask { .. } | StorageOptions::Memory => 4_000,
    };
    if engine.encrypted { plain / 2 } else { plain }
}

fn has_knob(name: &str) -> bool {
    ["btree.", "bitcask.", "lsm.", "memory."].iter().any(|layer| name.starts_with(layer))
}

fn draw_plan(source: &Source, classes: &[Class], operations: &[Operation]) -> Scenario {
    let versioned = chance(&mut source.stream("versions", 0), 250_000);
    let key_padding = scaled(&mut source.stream("padding", 0), 600) as u16;
    let key_padding = if versioned { VERSION_PADDING } else { key_padding };
    let groups = &mut source.stream("groups", 0);
    let group_keys = NonZeroU16::new(1 << below(groups, 6)).filter(|_| chance(groups, 333_333));
    let options = |drive: &Drive| Options {
        engine: Engine::draw(source, drive, has_knob),
        key_padding,
        group_keys,
        versioned,
        configurations: Configurations::default(),
        undoes_damage: false,
    };
    Plan::draw_from(source.seed(), |name| source.stream(name, 0), classes, options, operations)
}

pub(super) fn adapter() -> Adapter<Store> {
    alone::adapter(
        "a storage engine alone on its disk",
        alone::machine_faults(&Class::DESTRUCTIVE),
        Branching::Forks(Plan::forked),
    )
}

/// Lets a store check what no read shows, such as its free pages and the depths of its hash buckets.
fn check_structure(store: &AnyStorage<impl Disk>) -> Result<(), storage::Error> {
    match store {
        AnyStorage::BTree(tree) => tree.survey().map(drop),
        AnyStorage::Lsm(tree) => tree.check(),
        _ => Ok(()),
    }
}

/// The writes of all batches, each with the index of its operation among those of all lives.
fn writes(scenario: &Scenario) -> Vec<(usize, Write)> {
    let operations = scenario.operations().enumerate();
    operations.flat_map(|(index, operation)| operation.writes().iter().map(move |write| (index, *write))).collect()
}

/// A pass of shrinking. It removes single writes from batches, and the padding from keys.
fn shrink_writes(shrinker: &mut Shrinker<'_, Store>) {
    shrinker.reduce(writes, |scenario, kept| {
        let (mut scenario, mut kept) = (scenario.clone(), kept.into_iter().peekable());
        for (index, operation) in scenario.lives.iter_mut().flat_map(|life| &mut life.operations).enumerate() {
            if let Operation::Apply(writes) | Operation::ApplyDuringFlush(writes) = operation {
                *writes = std::iter::from_fn(|| kept.next_if(|(of, _)| *of == index)).map(|(_, write)| write).collect();
            }
        }
        scenario
    });
    let mut short = shrinker.best().clone();
    short.options.key_padding = 0;
    shrinker.adopt(vec![short]);
}
