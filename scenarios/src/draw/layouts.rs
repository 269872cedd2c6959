//! Gives the nodes of some seeds compression or a table heap: all of them the same, or some of them each its own.

use super::region::{Record, Region};
use crate::layout::Layout;
use crate::scenario::Scenario;
use crate::storage::StorageOptions;

/// The shares of the seeds with one layout on all nodes, with several, and with plain data.
const SHARES: [u64; 3] = [15, 15, 70];
/// The manual quotes the earlier seeds.
const FIRST_SEED: u64 = 30;

pub(super) fn add(scenario: &mut Scenario) {
    let (seed, nodes) = (scenario.seed, 1..=scenario.nodes);
    if seed < FIRST_SEED {
        return;
    }
    let mut record: Record<64> = Region::of_seed(seed, "layouts", 0).record();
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
