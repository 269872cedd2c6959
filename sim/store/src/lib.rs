//! A store alone: one of the engines on a simulated disk, through several lives of its process, beside a map.
//!
//! In a cluster, a node would build a broken store again from its peers, which hides how the store has failed. Here each
//! start must find all flushed batches, and of the others a prefix.
//!
//! A universe is a series of *episodes*: scenarios that are played one after the other, each on a new disk.

mod damage;
mod draw;
mod errors;
mod faults;
mod keys;
mod model;
mod operation;
mod process;
mod readers;
mod reads;
mod run;
mod workload;

use std::num::NonZeroU16;

use engine::probe::Probe;
use engine::storage::{AnyStorage, PluginEngine, PluginStorage};
use serde::{Deserialize, Serialize};
use sim_core::branch::Branch;
use sim_core::command::{Adapter, Branching};
use sim_core::directed::{Action, Directions};
use sim_core::machine::{self, Class, Fault, Invalid, Plan, Subject};
use sim_core::report::Report;
use sim_core::shrink::{Dimension, Shrinker, Size};
use sim_core::{Description, Played, Purpose, System};

use self::keys::KeySet;
use self::run::Target;
use sim_core::host::stacks;
use sim_hardware::disk::Effect;
use sim_harness::{Configurations, Engine, Overrides, Source, shrink_plan};

pub(crate) use draw::draw;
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
    /// Drawn keys in place of the numbers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    key_set: Option<KeySet>,
    /// Whether writes wait in memory while the disk is full, as in a server.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    defers_writes: bool,
    /// The later episodes. Their seeds are relative to that of the first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    episodes: Vec<Scenario>,
}

/// The most that a key is padded, in bytes.
const LONGEST_PADDING: u64 = 2_000;

impl Store {
    /// Plays a scenario on the engine of a plugin, instead of the one that the scenario names. The disk may be encrypted.
    pub fn play_plugin(scenario: &Scenario, purpose: Purpose, engine: PluginEngine) -> Played<()> {
        machine::play(SUBJECT, scenario, purpose, async move |machine, scenario| {
            let open = |options: &Options, disk, _| {
                let disk = options.engine.unlock(&disk)?;
                PluginStorage::open(disk, "data", engine).map(AnyStorage::Plugin)
            };
            run::run(&machine, scenario, Target { open: &open, is_plugin: true }).await
        })
    }
}

impl sim_harness::FromBytes for Store {
    fn draw_from(source: &Source, overrides: &Overrides) -> Self::Scenario {
        draw(source, overrides)
    }
}

impl System for Store {
    const NAME: &'static str = "store";
    const CAN_BRANCH: bool = true;
    const ACTIONS: &'static [Action] = machine::ACTIONS;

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
        ["engine/storage", "engine/mvcc", "engine/base"].iter().any(|layer| probe.file.starts_with(layer))
    }

    fn without_each_fault(scenario: &Scenario) -> Vec<(String, Scenario)> {
        scenario.without_each_fault()
    }

    fn validate(scenario: &Scenario) -> Result<(), Invalid> {
        scenario.validate()?;
        scenario.options.engine.validate()?;
        scenario.options.configurations.validate()?;
        for (index, episode) in scenario.options.episodes.iter().enumerate() {
            Invalid::unless_within("options.episodes", episode.options.episodes.len() as u64, 0, 0)
                .and_then(|()| Self::validate(episode))
                .map_err(|Invalid { field, reason }| Invalid {
                    field: format!("options.episodes[{index}].{field}"),
                    reason,
                })?;
        }
        let prefix = scenario.options.key_set.map_or(0, |set| set.prefix);
        Invalid::unless_within("options.key_set.prefix", prefix.into(), 0, LONGEST_PADDING)?;
        let infix = scenario.options.key_set.map_or(0, |set| set.infix);
        Invalid::unless_within("options.key_set.infix", infix.into(), 0, LONGEST_PADDING)?;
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
        rows.push(("keys".into(), format!("padded by up to {} bytes", scenario.options.key_padding)));
        rows.extend(scenario.options.group_keys.map(|keys| ("hashed".into(), format!("in groups of {keys} keys"))));
        rows.extend(scenario.options.versioned.then(|| ("versions".into(), "neighbouring keys are versions".into())));
        rows.extend(scenario.options.defers_writes.then(|| ("full disk".into(), "writes wait in memory".into())));
        rows.extend(scenario.rows());
        rows.extend(scenario.options.configurations.rows());
        for (number, episode) in (2..).zip(&scenario.options.episodes) {
            let [(_, storage), _] = episode.options.engine.rows();
            rows.push((format!("episode {number}"), format!("{} lives; {storage}", episode.lives.len())));
        }
        Description { name: Self::NAME, rows }
    }

    fn play(scenario: &Scenario, purpose: Purpose) -> Played<()> {
        machine::play(SUBJECT, scenario, purpose, async move |machine, scenario| {
            let open =
                |options: &Options, disk, freshness| options.engine.open_as(&disk, freshness, options.defers_writes);
            run::run(&machine, scenario, Target { open: &open, is_plugin: false }).await
        })
    }

    fn size(scenario: &Scenario, _: &Report) -> Size {
        let mut whole = scenario.clone();
        let mut knobs = whole.options.engine.dimension();
        for episode in std::mem::take(&mut whole.options.episodes) {
            knobs.count += episode.options.engine.dimension().count;
            whole.lives.extend(episode.lives);
        }
        let mut size = whole.size();
        size.0.extend([Dimension::new("writes", writes(&whole).len() as u64), knobs]);
        size
    }

    fn has_function(path: &str) -> bool {
        sim_harness::is_of_orrery(path)
    }

    fn shrink(shrinker: &mut Shrinker<'_, Self>) {
        // Episodes share nothing, so the one that fails also fails alone.
        if !shrinker.best().options.episodes.is_empty() {
            shrinker.adopt(episodes(shrinker.best().clone()));
        }
        shrink_plan(shrinker, |shrinker| {
            Configurations::shrink(shrinker, |scenario: &mut Scenario| &mut scenario.options.configurations);
            shrink_writes(shrinker);
        });
    }

    fn expected_faults(overrides: &Overrides) -> Vec<&'static str> {
        overrides.expected_faults(&Class::DESTRUCTIVE)
    }

    fn has_probe(probe: &Probe) -> bool {
        sim_harness::is_probe_of_storage(probe)
    }
}

impl AsMut<Engine> for Options {
    fn as_mut(&mut self) -> &mut Engine {
        &mut self.engine
    }
}

/// Each episode as a scenario of its own.
fn episodes(mut first: Scenario) -> Vec<Scenario> {
    let mut all = std::mem::take(&mut first.options.episodes);
    for episode in &mut all {
        episode.seed ^= first.seed;
    }
    all.insert(0, first);
    all
}

/// Removes what tests promises that only the built-in engines make.
fn make_portable(episode: &mut Scenario) {
    episode.options.key_set = None;
    for life in &mut episode.lives {
        life.operations.retain(|operation| !operation.is_fault() && !matches!(operation, Operation::ReadTogether(_)));
        life.faults.retain(|fault| match fault {
            Fault::Damage { how, .. } => Class::DESTRUCTIVE.contains(&Class::Damage(*how)),
            Fault::Aimed(aimed) => matches!(aimed.effect, Effect::Kill | Effect::PowerLoss),
            _ => *fault != Fault::SetAside,
        });
    }
}

/// The system as a subject of the command line.
pub fn adapter() -> Adapter<Store> {
    sim_harness::adapter(
        "a storage engine alone on its disk",
        sim_harness::machine_faults(&Class::DESTRUCTIVE),
        Branching::Forks(Plan::forked),
    )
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
