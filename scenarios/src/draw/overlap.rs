//! Makes long operations overlap with commits, with each other, and with crashes.
//!
//! A node sends a snapshot while it takes commits only if its store is large, its log is compacted, a peer has lost its
//! data, and the transfer is slow. Independent draws give all four in one run of fifty. So some seeds draw them
//! together, and add [ambushes](FaultKind::Ambush) for the operations that follow.

use super::Size;
use super::region::{Record, Region};
use crate::FaultsMode;
use crate::StorageOptions;
use crate::ballast::Ballast;
use crate::faults::{Activity, Fault, FaultKind, When};
use crate::scenario::Scenario;

/// The share of the seeds. Those with a store in memory stay as they are, because their logs are never compacted.
const PERCENT: u64 = 30;

pub(super) fn add(scenario: &mut Scenario, size: &Size, mut region: Region<'_>) {
    let mut record: Record<64> = region.record();
    // A scenario file has its own data.
    if !record.percent(PERCENT) || scenario.engine.storage == StorageOptions::Memory || scenario.application().is_some()
    {
        return;
    }
    let bytes = record.scale(12 << 10, 48 << 10);
    let (key_bytes, value_bytes) = (record.scale(32, 4_000), record.scale(64, 4_000));
    let rows = bytes.div_ceil(key_bytes + value_bytes);
    if scenario.faults_mode != FaultsMode::None {
        let size = Ballast { rows: rows as u32, key_bytes: key_bytes as u32, value_bytes: value_bytes as u32 };
        scenario.start_with(FaultKind::Ballast { size });
    }
    scenario.engine.log_margin = Some(record.scale(128, 2 << 10));
    let (chunk, rate) = (record.scale(1 << 10, 4 << 10), record.scale(4 << 10, 16 << 10));
    scenario.knobs.extend([("snapshot.chunk".to_owned(), chunk as usize), ("snapshot.rate".to_owned(), rate as usize)]);
    if scenario.faults_mode == FaultsMode::Full {
        for _ in 0..record.range(2, 4) {
            scenario.faults.extend(episode(&mut region.record(), size));
        }
        // The sort is stable, so faults of the same moment stay in the order in which they were drawn.
        scenario.faults.sort_by_key(|fault| fault.when);
    }
}

/// Draws a first fault that makes a node recover, and second faults for what the node does then.
fn episode(record: &mut Record<96>, size: &Size) -> Vec<Fault> {
    let node = 1 + record.below(u64::from(size.nodes)) as u8;
    let at_us = record.range(size.horizon_us / 8, size.horizon_us * 3 / 4);
    let down_us = record.scale(1_000, 200_000);
    let first = match record.weighted(&[70, 15, 15]) {
        0 => FaultKind::Wipe { node, down_us },
        1 => FaultKind::CrashLoop { node, times: 1, up_us: 1, down_us, power_loss: true },
        _ => FaultKind::Upgrade { node, back: false },
    };
    let mut kinds = Vec::new();
    for _ in 0..record.below(4) {
        let activities = [
            Activity::Recovery,
            Activity::Checkpoint,
            Activity::Compaction,
            Activity::Download,
            Activity::Installation,
        ];
        let during = record.choose(&activities);
        kinds.push(FaultKind::Ambush { node, during, after_disk_ops: record.scale(1, 48) as u32 - 1 });
    }
    kinds.push(first);
    if record.percent(60) {
        let (latency_us, bytes_per_second) = (record.scale(1_000, 16_000), record.scale(20_000, 400_000));
        let for_us = size.horizon_us / 4;
        kinds.push(FaultKind::BadLink { nodes: vec![node], latency_us, bytes_per_second, corrupt_ppm: 0, for_us });
    }
    kinds.into_iter().map(|kind| Fault { when: When::Time { us: at_us }, kind }).collect()
}
