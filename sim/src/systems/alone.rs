//! What the systems without a cluster share: the options of their store, the engine's knobs, and their overrides.

use std::fmt;

use engine::disk::AnyDisk;
use engine::disk::DeferringDisk;
use engine::node::Freshness;
use engine::storage::{self, AnyStorage};
use scenarios::knobs::{self, Knobs};
use scenarios::{FaultChoice, FaultsMode, Layout, Replacement, StorageOptions};
use serde::{Deserialize, Serialize};
use sim_core::command::{Adapter, Branching, Choices, Flag};
use sim_core::machine::{Class, Drive, Invalid, Plan, expected_counts, scaled};
use sim_core::shrink::{Dimension, Shrinker};
use sim_core::{Description, System};
use sim_hardware::faults::{FaultName, Selection};

use super::source::Source;
use crate::explain::plain;
use crate::hardware::disk::SimDisk;
use crate::hardware::draw::{below, chance};
use crate::universe::orrery::{disk::yielding, encryption};

/// How many other seeds shrinking tries, once a scenario is small.
const OTHER_SEEDS: usize = 24;

/// What the command line can fix.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Overrides {
    /// The number of operations of all lives together.
    pub ops: Option<usize>,
    /// [`FaultsMode::Full`] if not given. [`FaultsMode::Light`] has only kills and power losses.
    pub faults: Option<FaultsMode>,
    /// The only faults that can happen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) named_faults: Option<Vec<FaultName>>,
}

/// Makes a subject of a system with these faults. Its story explains its runs.
pub(super) fn adapter<S: System<Overrides = Overrides>>(
    about: &'static str,
    faults: Vec<FaultName>,
    branching: Branching<S>,
) -> Adapter<S> {
    let mut adapter = Adapter::new(about, &[Flag::Ops], faults, Overrides::of, branching);
    adapter.show = |scenario| plain::show(&plain::Run::of::<S>(scenario));
    adapter.page = plain::page::<S>;
    adapter.shrinks_in_workers = true;
    adapter.instrumented()
}

/// The names of the faults of one machine with these destructive classes.
pub(super) fn machine_faults(destructive: &[Class]) -> Vec<FaultName> {
    let has = |class: &Class| Class::SURVIVABLE.contains(class) || destructive.contains(class);
    FaultName::all().filter(|name| Class::named(*name).iter().any(has)).collect()
}

impl Overrides {
    fn of(choices: &Choices) -> anyhow::Result<Self> {
        let selection = choices.faults()?;
        let choice = selection.as_ref().map(FaultChoice::of).transpose()?;
        let (faults, named_faults) = match selection {
            Some(Selection::Named(names)) => (None, Some(names.into_iter().collect())),
            _ => (choice.map(|choice| choice.mode), None),
        };
        Ok(Self { ops: choices.count(Flag::Ops, scenarios::MAX_STEPS)?, faults, named_faults })
    }

    /// The named faults, and the members of the named groups.
    pub(super) fn only(&self) -> Option<Vec<FaultName>> {
        let named = self.named_faults.as_ref()?;
        Some(FaultName::all().filter(|other| named.iter().any(|name| name.covers(*other))).collect())
    }

    /// Removes the kind of crash that was not named.
    pub(super) fn restrict<Options: Clone, Operation: Clone>(
        &self,
        mut plan: Plan<Options, Operation>,
    ) -> Plan<Options, Operation> {
        if let Some(names) = self.only() {
            plan.keep_crashes(&names);
        }
        plan
    }

    /// Draws the classes of faults. Each seed turns some of them off, so that the others can act for longer.
    pub(super) fn classes(&self, source: &Source, destructive: &[Class]) -> Vec<Class> {
        let random = &mut source.stream("classes", 0);
        if let Some(names) = self.only() {
            return Class::draw(&names, random);
        }
        match self.faults.unwrap_or_default() {
            FaultsMode::None => Vec::new(),
            FaultsMode::Light => vec![Class::Crashes],
            FaultsMode::Full => {
                let is_on = |class: &Class| *class == Class::Crashes || chance(random, 400_000);
                let mut classes: Vec<Class> = Class::SURVIVABLE.into_iter().filter(is_on).collect();
                // Damage excuses much, so three of four runs have none.
                classes.extend(destructive.get(below(random, 4 * destructive.len() as u64) as usize));
                classes
            }
        }
    }

    pub(super) fn expected_faults(&self, destructive: &[Class]) -> Vec<&'static str> {
        if let Some(names) = self.only() {
            return names.into_iter().flat_map(expected_counts).collect();
        }
        let classes = match self.faults.unwrap_or_default() {
            FaultsMode::None => Vec::new(),
            FaultsMode::Light => vec![Class::Crashes],
            FaultsMode::Full => [&Class::SURVIVABLE[..], destructive].concat(),
        };
        classes.into_iter().flat_map(Class::counted_as).collect()
    }
}

impl fmt::Display for Overrides {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        scenarios::Overrides { ops: self.ops, faults: self.faults, ..scenarios::Overrides::default() }.fmt(f)?;
        self.named_faults.iter().try_for_each(|names| write!(f, " --faults {}", FaultName::list(names.iter().copied())))
    }
}

/// How the engine is set up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Engine {
    /// A store with files.
    pub storage: StorageOptions,
    /// Sizes and thresholds that are not the defaults, by name.
    pub knobs: Knobs,
    /// Whether the disk is encrypted. Its key is rotated at some starts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub encrypted: bool,
    /// How a B+ tree lays out new data. It writes plain data after some starts.
    #[serde(default, skip_serializing_if = "Layout::is_plain")]
    pub layout: Layout,
}

impl Engine {
    /// Draws a store, and those knobs whose names `has_knob` accepts.
    pub(super) fn draw(source: &Source, drive: &Drive, has_knob: impl Fn(&str) -> bool) -> Self {
        let random = &mut source.stream("storage", 0);
        let storage = if let Some(lsm) = draw_lsm(source) {
            lsm
        } else if chance(random, 300_000) {
            let compact_garbage_percent = 10 + below(random, 50) as u8;
            StorageOptions::BitCask { compact_garbage_percent, compact_min_bytes: 64 + scaled(random, 64 << 10) }
        } else {
            // A page has whole sectors: otherwise a write could not repair a sector that cannot be read.
            let page_size = [512, 512, 1_024, 4_096, 8_192][below(random, 5) as usize].max(drive.device.sector);
            let replacement =
                [Replacement::Lru, Replacement::Lru2, Replacement::Clock, Replacement::Arc][below(random, 4) as usize];
            let log_bytes = (16 + scaled(random, 240)) * u64::from(page_size);
            StorageOptions::BTree { page_size, pages: 4 + scaled(random, 252) as u32, replacement, log_bytes }
        };
        let mut knobs = knobs::draw_from(|name| source.stream(name, 0));
        knobs.retain(|name, _| name.starts_with("check.") || has_knob(name));
        let encrypted = chance(&mut source.stream("encrypted", 0), 250_000);
        let has_layout =
            matches!(storage, StorageOptions::BTree { .. }) && chance(&mut source.stream("layouts", 0), 600_000);
        let layout = if has_layout { Layout::draw_from(&mut source.stream("layout", 0)) } else { Layout::default() };
        Self { storage, knobs, encrypted, layout }
    }

    pub(super) fn validate(&self) -> Result<(), Invalid> {
        let invalid = |field: &str, reason: String| Invalid { field: format!("options.engine.{field}"), reason };
        if self.storage == StorageOptions::Memory {
            return Err(invalid("storage", "a store in memory keeps nothing: choose one with files".into()));
        }
        self.storage.validate().and_then(|()| knobs::validate(&self.knobs)).map_err(|error| match error {
            scenarios::Error::Field { field, reason } => invalid(field.trim_start_matches("engine."), reason),
            scenarios::Error::Json(reason) => invalid("storage", reason),
        })
    }

    /// Opens the store.
    pub(super) fn open(&self, disk: &SimDisk) -> Result<AnyStorage, storage::Error> {
        self.open_as(disk, Freshness::Kept, false)
    }

    /// Like [`Engine::open`]. With `defers_writes`, changes wait in memory while the disk is full.
    pub(super) fn open_as(
        &self,
        disk: &SimDisk,
        freshness: Freshness,
        defers_writes: bool,
    ) -> Result<AnyStorage, storage::Error> {
        let layout = self.layout.of_process(process_on(disk));
        let files = self.unlock(disk)?;
        let files = if defers_writes { AnyDisk::new(DeferringDisk::new(files)) } else { files };
        self.storage.open_with(yielding(files), "data", freshness, layout)
    }

    /// The disk as a process that starts now sees it.
    pub(super) fn unlock(&self, disk: &SimDisk) -> Result<AnyDisk, storage::Error> {
        Ok(encryption::unlock(disk, self.encrypted, process_on(disk))?)
    }

    pub(super) fn rows(&self) -> [(String, String); 2] {
        let knobs: Vec<String> = self.knobs.iter().map(|(name, value)| format!("{name} {value}")).collect();
        let knobs = if knobs.is_empty() { "all as by default".into() } else { knobs.join(", ") };
        let encrypted = if self.encrypted { "; encrypted" } else { "" };
        let layout = if self.layout.is_plain() { String::new() } else { format!("; {}", self.layout) };
        [("storage".into(), format!("{}{layout}{encrypted}", self.storage)), (Description::KNOBS.into(), knobs)]
    }

    /// Encryption and a layout count like knobs, so that a plan without them is smaller.
    pub(super) fn dimension(&self) -> Dimension {
        let options = u64::from(self.encrypted) + u64::from(!self.layout.is_plain());
        Dimension::new("knobs", self.knobs.len() as u64 + options).shown_as("knobs", " changed")
    }
}

/// A number for a process that starts now. Each life has done something with the disk, so no earlier start has had it.
fn process_on(disk: &SimDisk) -> u64 {
    disk.counters().operations
}

/// A third of the seeds have an LSM tree, which is so small that a few batches fill a level.
fn draw_lsm(source: &Source) -> Option<StorageOptions> {
    let random = &mut source.stream("lsm", 0);
    chance(random, 333_333).then(|| StorageOptions::Lsm {
        memtable_bytes: 256 + scaled(random, 16 << 10) as u32,
        block_bytes: 64 + scaled(random, 4 << 10) as u32,
        table_bytes: 256 + scaled(random, 16 << 10) as u32,
        cache_bytes: scaled(random, 256 << 10) as u32,
        tiered: chance(random, 400_000),
        compressed: chance(random, 500_000),
    })
}

/// Shrinks the lives, the operations and the knobs of a plan, beside the pass of its system.
pub(super) fn shrink_plan<S, Options, Operation>(shrinker: &mut Shrinker<'_, S>, own: fn(&mut Shrinker<'_, S>))
where
    S: System<Scenario = Plan<Options, Operation>>,
    Options: Clone + AsMut<Engine>,
    Operation: Clone,
{
    let reset_knobs = |shrinker: &mut Shrinker<'_, S>| {
        shrinker.reduce(
            |plan| plan.options.clone().as_mut().knobs.clone().into_iter().collect(),
            |plan, kept: Vec<(String, usize)>| {
                let mut plan = plan.clone();
                plan.options.as_mut().knobs = kept.into_iter().collect();
                plan
            },
        );
    };
    let decrypt = |shrinker: &mut Shrinker<'_, S>| {
        let mut plain = shrinker.best().clone();
        if std::mem::take(&mut plain.options.as_mut().encrypted) {
            shrinker.adopt(vec![plain]);
        }
    };
    let reset_layout = |shrinker: &mut Shrinker<'_, S>| {
        let mut plain = shrinker.best().clone();
        if !std::mem::take(&mut plain.options.as_mut().layout).is_plain() {
            shrinker.adopt(vec![plain]);
        }
    };
    for seeds in [0, OTHER_SEEDS] {
        shrinker.try_other_seeds(seeds);
        shrinker.repeat(&[Plan::shrink, reset_knobs, decrypt, reset_layout, own]);
    }
}
