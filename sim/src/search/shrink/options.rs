//! Replaces the options of a scenario by plain ones: no random faults, exact clocks, constant latencies, the storage in
//! memory, the defaults of the engine. The options that are left are part of the cause.

use std::collections::BTreeMap;

use scenarios::{Clock, EngineOptions, FaultKind, FaultsMode, Latency, Protocol, Scenario, StorageOptions};

use super::Shrinker;
use crate::hardware::draw::{Dice, below};

/// The rates of random faults that [fates](scenarios::Fate) can replace.
pub(super) const RATES: [fn(&mut Scenario) -> &mut u32; 11] = [
    |s| &mut s.network.loss_ppm,
    |s| &mut s.network.duplicate_ppm,
    |s| &mut s.network.reorder_ppm,
    |s| &mut s.network.replay_ppm,
    |s| &mut s.disk.eio_read_ppm,
    |s| &mut s.disk.eio_write_ppm,
    |s| &mut s.disk.eio_sync_ppm,
    |s| &mut s.disk.rot_read_ppm,
    |s| &mut s.disk.misdirect_read_ppm,
    |s| &mut s.disk.crash_in_flight_ppm,
    |s| &mut s.disk.drop_on_sync_failure_ppm,
];

/// Each of these makes one option plain.
const PLAIN: [fn(&mut Scenario); 28] = [
    |s| s.branch = None,
    |s| s.engine.locks = s.workload.locks().unwrap_or(false),
    |s| s.buggify = 0,
    |s| s.knobs.clear(),
    |s| s.core = (1..=s.nodes).collect(),
    |s| s.clocks = vec![Clock::default(); s.clocks.len()],
    |s| s.network.tail_ppm = 0,
    |s| s.network.latency = constant(s.network.latency),
    |s| (s.disk.write, s.disk.sync) = (constant(s.disk.write), constant(s.disk.sync)),
    |s| s.disk.stall_ppm = 0,
    |s| s.disk.lose_unsynced_ppm = 0,
    |s| (s.disk.tear_ppm, s.disk.lose_dir_ppm) = (0, 0),
    |s| (s.engine.storage, s.engine.node_storage) = (StorageOptions::Memory, BTreeMap::new()),
    |s| s.engine.node_storage.clear(),
    |s| s.engine.encrypted.clear(),
    |s| s.engine.layouts.clear(),
    |s| s.engine.upkeep = None,
    |s| _ = s.engine.upkeep.as_mut().and_then(|upkeep| upkeep.result_cache_bytes.take()),
    |s| _ = s.engine.upkeep.as_mut().and_then(|upkeep| upkeep.advisor_ticks.take()),
    |s| (s.engine.retention, s.engine.upkeep) = (None, None),
    |s| {
        let engine = &mut s.engine;
        (engine.max_entries_per_append, engine.max_bytes_per_append, engine.max_inflight) = (128, 1 << 20, 64);
    },
    |s| s.engine = EngineOptions { flush_every: 1, cached_statements: 256, ..s.engine.clone() },
    |s| {
        for fault in &mut s.faults {
            if let FaultKind::Protocol { habits } = &mut fault.kind {
                *habits = Protocol::default();
            }
        }
    },
    |s| s.conflict_retries = 0,
    |s| s.patience = s.patience.min(1),
    |s| s.engine.log_margin = None,
    |s| s.engine.outcome_retention = None,
    |s| s.engine.earlier_files = false,
];

/// If an option cannot be plain, its extreme is simpler than a random value, and takes fewer operations to matter.
const EXTREME: [fn(&mut Scenario); 8] = [
    |s| s.engine.log_margin = s.engine.log_margin.map(|_| 0),
    |s| s.engine.retention = s.engine.retention.map(|retention| retention.min(2)),
    |s| s.disk.sector = 512,
    |s| {
        for knob in engine::knob::all() {
            s.knobs.entry(knob.name.to_owned()).and_modify(|value| *value = knob.least);
        }
    },
    |s| {
        if let StorageOptions::BTree { page_size, pages, log_bytes, .. } = &mut s.engine.storage {
            (*page_size, *pages, *log_bytes) = (s.disk.sector, 4, 16 * u64::from(s.disk.sector));
        }
    },
    |s| s.disk.lose_unsynced_ppm = if s.disk.lose_unsynced_ppm == 0 { 0 } else { 1_000_000 },
    |s| {
        if let StorageOptions::BitCask { compact_garbage_percent, compact_min_bytes } = &mut s.engine.storage {
            (*compact_garbage_percent, *compact_min_bytes) = (1, 0);
        }
    },
    |s| s.faults_mode = if s.faults.is_empty() && s.fates.is_empty() { FaultsMode::None } else { s.faults_mode },
];

fn constant(latency: Latency) -> Latency {
    Latency { min_us: latency.mean_us, ..latency }
}

/// Makes all options plain except those at the places `kept`. The rates count after those of [`PLAIN`].
fn plain(scenario: &Scenario, kept: &[usize]) -> Scenario {
    let mut plain = scenario.clone();
    for place in (0..PLAIN.len() + RATES.len()).filter(|place| !kept.contains(place)) {
        match PLAIN.get(place) {
            Some(change) => change(&mut plain),
            None => *RATES[place - PLAIN.len()](&mut plain) = 0,
        }
    }
    plain
}

/// Makes all options plain.
pub(super) fn all_plain(scenario: &Scenario) -> Scenario {
    plain(scenario, &[])
}

/// Makes a random third of the options plain, half of them extreme, and most rates zero.
pub(super) fn mixed(scenario: &Scenario, dice: &mut Dice) -> Scenario {
    let is_kept = |place: &usize| if *place < PLAIN.len() { below(dice, 3) > 0 } else { below(dice, 4) == 0 };
    let mut mixed = plain(scenario, &(0..PLAIN.len() + RATES.len()).filter(is_kept).collect::<Vec<_>>());
    EXTREME.iter().filter(|_| below(dice, 2) == 0).for_each(|change| change(&mut mixed));
    mixed
}

/// Makes as many options plain as possible.
pub(super) fn options(shrinker: &mut Shrinker<'_>) {
    let all: Vec<usize> = (0..PLAIN.len() + RATES.len()).collect();
    let special = |scenario: &Scenario| {
        let without = |place: &usize| all.iter().copied().filter(|other| other != place).collect::<Vec<_>>();
        all.iter().copied().filter(|place| plain(scenario, &without(place)) != *scenario).collect()
    };
    shrinker.reduce(special, |scenario, kept: Vec<usize>| plain(scenario, &kept));
    let knobs = |scenario: &Scenario| scenario.knobs.clone().into_iter().collect();
    shrinker.reduce(knobs, |scenario, knobs: Vec<(String, usize)>| Scenario {
        knobs: knobs.into_iter().collect(),
        ..scenario.clone()
    });
    for change in EXTREME {
        let mut candidate = shrinker.best().clone();
        change(&mut candidate);
        shrinker.adopt(vec![candidate]);
    }
}
