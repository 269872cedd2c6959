//! Gives the nodes of some seeds compression or a table heap: all of them the same, or some of them each its own.

use super::region::{Record, Region};
use crate::Layout;
use crate::StorageOptions;
use crate::scenario::Scenario;

/// The shares of the seeds with one layout on all nodes, with several, and with plain data.
const SHARES: [u64; 3] = [15, 15, 70];

pub(super) fn add(scenario: &mut Scenario, mut region: Region<'_>) {
    let nodes = 1..=scenario.nodes;
    let mut record: Record<64> = region.record();
    let seed = region.record::<4>().range(0, u32::MAX.into());
    let drawn: Vec<(u8, Layout)> = match record.weighted(&SHARES) {
        0 => nodes.map(|id| (id, Layout::draw(seed, 0))).collect(),
        1 => nodes.filter(|_| record.percent(60)).map(|id| (id, Layout::draw(seed, id))).collect(),
        _ => return,
    };
    for (id, mut layout) in drawn {
        layout.heap &= matches!(scenario.engine.storage_of(id), StorageOptions::BTree { .. });
        if !layout.is_plain() {
            scenario.engine.layouts.insert(id, layout);
        }
    }
}
