//! Lets a cluster start small, and grow by nodes with empty disks.
//!
//! Other changes of the members only move nodes that the founders have always known. A [joiner](Scenario::joiners) is
//! new to them, and it learns from the log or a snapshot who the members are.

use super::Size;
use super::region::{Record, Region};
use crate::FaultsMode;
use crate::faults::{Fault, FaultKind, When};
use crate::scenario::Scenario;

/// The share of the seeds, if their clusters can grow.
const PERCENT: u64 = 12;

pub(super) fn add(scenario: &mut Scenario, size: &Size, mut region: Region<'_>) {
    let mut record: Record<160> = region.record();
    let can_grow = scenario.faults_mode == FaultsMode::Full && size.nodes > 1 && !scenario.starts_with_files();
    if !record.percent(PERCENT) || !can_grow {
        return;
    }
    let mut voters = record.choose(&[1, 1, 2, 3]).min(size.nodes - 1);
    for node in (voters + 1..=size.nodes).rev() {
        scenario.start_with(FaultKind::Joiner { node });
    }
    let mut at_us = 0;
    while voters < size.nodes {
        voters = record.range(u64::from(voters) + 1, size.nodes.into()) as u8;
        // Each step takes up to half of the time that is left.
        at_us += record.range(0, (size.horizon_us - at_us) / 2);
        let kind =
            FaultKind::ChangeMembers { voters: (1..=voters).collect(), observers: Vec::new(), preferred: Vec::new() };
        scenario.faults.push(Fault { when: When::Time { us: at_us }, kind });
    }
    scenario.faults.sort_by_key(|fault| fault.when);
}
