//! Gives the nodes of some seeds an LSM tree: all of them, or only some, each with options of its own.
//!
//! Replicas must agree whatever their stores are, so the usual comparison of replicas judges a mixed cluster.

use super::region::{Record, Region};
use crate::StorageOptions;
use crate::scenario::Scenario;

/// The shares of the seeds with an LSM tree on all nodes, on some, and on none.
const SHARES: [u64; 3] = [15, 10, 75];
/// Writing a memtable syncs several times. Doing that for each batch would take longer than an election.
const LEAST_MEMTABLE: u64 = 2 << 10;

pub(super) fn add(scenario: &mut Scenario, mut region: Region<'_>) {
    let engine = &mut scenario.engine;
    // No earlier revision has written an LSM tree.
    if engine.storage == StorageOptions::Memory || engine.earlier_files {
        return;
    }
    let mut record: Record<64> = region.record();
    let mut draw = || super::storage::draw_lsm(&mut region.record::<64>(), LEAST_MEMTABLE);
    match record.weighted(&SHARES) {
        0 => engine.storage = draw(),
        1 => engine.node_storage = (1..=scenario.nodes).filter(|_| record.percent(50)).map(|id| (id, draw())).collect(),
        _ => {}
    }
}
