//! Draws a universe as a series of short episodes, each with its own disk, engine, keys and classes of faults.
//!
//! Most bugs need a certain engine with certain options, and then show within a few hundred operations. So many small stores
//! find more than one large store. Pages, pools, logs and memtables are so small that a few batches fill them.

use std::iter::repeat_with;
use std::num::NonZeroU16;

use engine::knob;
use sim_core::machine::{Class, Drive, Plan, scaled};
use sim_harness::knobs::Knobs;
use sim_harness::{Layout, Replacement, StorageOptions};

use super::faults::Faults;
use super::keys::KeySet;
use super::{Options, Scenario, workload};
use sim_hardware::draw::{Draw, below, chance};
use sim_harness::swarm::choose;
use sim_harness::{Configurations, Engine, Overrides, Source};

/// How many operations take about 0.15 CPU seconds.
const OPERATIONS: usize = 2_700;
const EPISODE_OPERATIONS: usize = 150;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    BTree,
    Lsm,
    BitCask,
}

pub(crate) fn draw(source: &Source, overrides: &Overrides) -> Scenario {
    let count = overrides.ops.unwrap_or(OPERATIONS);
    let mut first = episode(source, overrides, count.min(EPISODE_OPERATIONS), true);
    let seeds = &mut source.stream("episodes", 0);
    for done in (EPISODE_OPERATIONS..count).step_by(EPISODE_OPERATIONS) {
        let source = Source::of_seed(seeds.draw() >> 24);
        first.options.episodes.push(episode(&source, overrides, (count - done).min(EPISODE_OPERATIONS), false));
    }
    first
}

fn episode(source: &Source, overrides: &Overrides, count: usize, is_first: bool) -> Scenario {
    let mut classes = overrides.classes(source, &Class::DESTRUCTIVE);
    // A store has to undo its work and go on only when the disk is full, so that class gets a second chance.
    let again = Source::of_seed(source.stream("full disk", 0).draw());
    if !classes.contains(&Class::FullDisk) && overrides.classes(&again, &[]).contains(&Class::FullDisk) {
        classes.push(Class::FullDisk);
    }
    let mut plan = short_plan(source, &classes);
    let random = &mut source.stream("store", 0);
    let keys: u16 = choose(random, &[8, 24, 48, 48, 96, 96, 96, 192, 192, 768]);
    let prefix = choose(random, &[0, 0, 0, 0, 6, 22, 22, 40, 58, 70]);
    // Keys that differ only behind the first page of their chains are costly to compare.
    let longest = if keys <= 48 { 600 } else { 60 };
    let infix = if prefix < 8 { choose(random, &[0, 0, 40, 40, 48, longest]) } else { 0 };
    plan.options.key_set = Some(KeySet { seed: random.draw() as u32, count: keys, prefix, infix });
    plan.options.undoes_damage = true;
    plan.options.defers_writes = classes.contains(&Class::FullDisk) && chance(random, 300_000);
    // No store can tell two equal misdirected reads in a row from the truth. So these are aimed, one at a time.
    plan.drive.device.misdirect_read_ppm = 0;

    let operations = workload::draw(random, count, keys.into());
    let random = &mut source.stream("faults", 0);
    plan.lives = Faults::new(&classes, overrides, &plan).lives(random, operations, is_first);
    let (kind, drive) = (kind(source), plan.drive);
    let random = &mut source.stream("configurations", 0);
    plan.options.configurations = Configurations::of(&mut plan, repeat_with(|| engine(random, kind, &drive)).take(3));
    overrides.restrict(plan)
}

/// Draws a few lives with one configuration.
fn short_plan(source: &Source, classes: &[Class]) -> Scenario {
    let random = &mut source.stream("options", 0);
    let kind = kind(source);
    let options = |drive: &Drive| Options {
        engine: engine(random, kind, drive),
        key_padding: choose(random, &[0, 0, 0, 0, 8, 8, 8, 30, 30, 80, 80, 600]),
        group_keys: NonZeroU16::new(choose(random, &[0, 0, 0, 0, 1, 1, 2, 4, 16])),
        versioned: chance(random, 300_000),
        key_set: None,
        configurations: Configurations::default(),
        undoes_damage: false,
        defers_writes: false,
        episodes: Vec::new(),
    };
    Plan::draw_from(source.seed(), |name| source.stream(name, 0), classes, options, &[])
}

/// The shares follow the amount of code.
fn kind(source: &Source) -> Kind {
    match below(&mut source.stream("kind", 0), 10) {
        0..5 => Kind::BTree,
        5..8 => Kind::Lsm,
        _ => Kind::BitCask,
    }
}

fn engine(random: &mut impl Draw, kind: Kind, drive: &Drive) -> Engine {
    let mut layout = Layout::default();
    let storage = match kind {
        Kind::BTree => {
            layout.compressed = chance(random, 400_000);
            layout.heap = chance(random, 500_000);
            // A page has whole sectors: otherwise a write could not repair a sector that cannot be read.
            let page_size = drive.device.sector << choose(random, &[0, 0, 0, 0, 0, 0, 0, 1]);
            StorageOptions::BTree {
                page_size,
                pages: choose(random, &[4, 5, 8, 12, 16, 24, 48, 256]),
                replacement: choose(
                    random,
                    &[Replacement::Lru, Replacement::Lru2, Replacement::Clock, Replacement::Arc],
                ),
                log_bytes: u64::from(page_size) << (2 + below(random, 6)),
            }
        }
        Kind::Lsm => StorageOptions::Lsm {
            memtable_bytes: 256 << below(random, 6),
            block_bytes: 64 + scaled(random, 2 << 10) as u32,
            table_bytes: 256 << below(random, 6),
            cache_bytes: choose(random, &[0, 4 << 10, 16 << 10, 256 << 10]),
            tiered: chance(random, 400_000),
            compressed: chance(random, 400_000),
        },
        Kind::BitCask => StorageOptions::BitCask {
            compact_garbage_percent: 10 + below(random, 80) as u8,
            compact_min_bytes: 64 + scaled(random, 16 << 10),
        },
    };
    Engine { storage, knobs: knobs(random, kind), encrypted: chance(random, 250_000), layout }
}

/// A store of this size reaches hardly any default, so most values are near the least.
fn knobs(random: &mut impl Draw, kind: Kind) -> Knobs {
    let prefixes: &[&str] = match kind {
        Kind::BTree => &["check.", "btree."],
        Kind::Lsm => &["check.", "lsm.", "memory."],
        Kind::BitCask => &["check.", "bitcask.", "memory."],
    };
    let mut knobs = Knobs::new();
    for knob in knob::all().into_iter().filter(|knob| prefixes.iter().any(|prefix| knob.name.starts_with(prefix))) {
        let value = match below(random, 8) {
            0..3 => knob.least,
            3..6 => knob.least + 1 + scaled(random, knob.default.min(4_096) as u64) as usize,
            _ => knob.default,
        };
        if value < knob.default {
            knobs.insert(knob.name.to_owned(), value);
        }
    }
    knobs
}
