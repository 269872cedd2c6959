//! The store of a system without a cluster: how a seed draws its engine and its knobs, how it opens, and how it shrinks.

use engine::disk::{AnyDisk, DeferringDisk};
use engine::node::Freshness;
use engine::storage::{self, AnyStorage};
use serde::{Deserialize, Serialize};
use sim_core::machine::{Drive, Invalid, Plan, scaled};
use sim_core::shrink::{Dimension, Shrinker};
use sim_core::{Description, System};
use sim_hardware::disk::SimDisk;
use sim_hardware::draw::{below, chance};

use crate::disk::yielding;
use crate::knobs::{self, Knobs};
use crate::{Layout, Replacement, Source, StorageOptions, encryption};

/// How many other seeds shrinking tries, once a scenario is small.
const OTHER_SEEDS: usize = 24;

/// How the engine is set up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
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
    pub fn draw(source: &Source, drive: &Drive, has_knob: impl Fn(&str) -> bool) -> Self {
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

    pub fn validate(&self) -> Result<(), Invalid> {
        let invalid = |field: &str, reason: String| Invalid { field: format!("options.engine.{field}"), reason };
        if self.storage == StorageOptions::Memory {
            return Err(invalid("storage", "a store in memory keeps nothing: choose one with files".into()));
        }
        self.storage
            .validate()
            .and_then(|()| knobs::validate(&self.knobs))
            .map_err(|Invalid { field, reason }| invalid(field.trim_start_matches("engine."), reason))
    }

    /// Opens the store.
    pub fn open(&self, disk: &SimDisk) -> Result<AnyStorage, storage::Error> {
        self.open_as(disk, Freshness::Kept, false)
    }

    /// Like [`Engine::open`], on files that wrap those of [`Engine::unlock`].
    pub fn open_on(&self, disk: &SimDisk, files: AnyDisk) -> Result<AnyStorage, storage::Error> {
        self.storage.open_with(yielding(files), "data", Freshness::Kept, self.layout.of_process(process_on(disk)))
    }

    /// Like [`Engine::open`]. With `defers_writes`, changes wait in memory while the disk is full.
    pub fn open_as(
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
    pub fn unlock(&self, disk: &SimDisk) -> Result<AnyDisk, storage::Error> {
        Ok(encryption::unlock(disk, self.encrypted, process_on(disk))?)
    }

    pub fn rows(&self) -> [(String, String); 2] {
        let knobs: Vec<String> = self.knobs.iter().map(|(name, value)| format!("{name} {value}")).collect();
        let knobs = if knobs.is_empty() { "all as by default".into() } else { knobs.join(", ") };
        let encrypted = if self.encrypted { "; encrypted" } else { "" };
        let layout = if self.layout.is_plain() { String::new() } else { format!("; {}", self.layout) };
        [("storage".into(), format!("{}{layout}{encrypted}", self.storage)), (Description::KNOBS.into(), knobs)]
    }

    /// Encryption and a layout count like knobs, so that a plan without them is smaller.
    pub fn dimension(&self) -> Dimension {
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
pub fn shrink_plan<S, Options, Operation>(shrinker: &mut Shrinker<'_, S>, own: fn(&mut Shrinker<'_, S>))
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

/// Whether a probe is in the storage engines.
pub fn is_probe_of_storage(probe: &engine::probe::Probe) -> bool {
    ["src/btree/", "src/bitcask/", "src/lsm/"].iter().any(|folder| probe.file.contains(folder))
}
