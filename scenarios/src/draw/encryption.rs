//! Encrypts the disks of some seeds: of all nodes, or only of some. Peers exchange no files, so any mix must work.

use super::region::{Record, Region};
use crate::scenario::Scenario;

/// The shares of the seeds with encryption on all nodes, on some, and on none.
const SHARES: [u64; 3] = [7, 5, 88];

pub(super) fn add(scenario: &mut Scenario, mut region: Region<'_>) {
    let mut record: Record<64> = region.record();
    let nodes = 1..=scenario.nodes;
    scenario.engine.encrypted = match record.weighted(&SHARES) {
        0 => nodes.collect(),
        1 => nodes.filter(|_| record.percent(50)).collect(),
        _ => return,
    };
}
