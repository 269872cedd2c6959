//! Lets the sorts, groups and joins of some seeds use temporary files.
//!
//! The tables of a run are so small that only a threshold of a few bytes makes a statement spill. So this knob has a
//! draw of its own, in place of the usual one over all sizes.

use super::region::{Record, Region};
use crate::scenario::{SPILL_KNOB, Scenario};

/// The share of the seeds.
const PERCENT: u64 = 25;

pub(super) fn add(scenario: &mut Scenario, mut region: Region<'_>) {
    let mut record: Record<8> = region.record();
    scenario.knobs.remove(SPILL_KNOB);
    if record.percent(PERCENT) {
        // With 0, each row goes to a file. With more, a part stays in memory.
        let bytes = if record.percent(60) { 0 } else { record.scale(16, 512) };
        scenario.knobs.insert(SPILL_KNOB.to_owned(), bytes as usize);
    }
}
