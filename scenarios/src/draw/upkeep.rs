//! Lets the nodes of some seeds follow their readers, as those of a server do, and lets visitors send VACUUM and CHECKPOINT.
//! Some of these nodes also cache results, and build indexes by themselves.

use super::Size;
use super::region::{Record, Region};
use crate::FaultsMode;
use crate::faults::{Fault, FaultKind, When};
use crate::scenario::{Scenario, Upkeep};
use crate::workloads::WorkloadKind;

/// The share of the seeds that collect garbage.
const PERCENT: u64 = 40;

/// What seeds let visitors send. It changes no data, so it explains no wrong answer, even if it never ends.
pub const MAINTENANCE: &[&str] = &["VACUUM", "VACUUM FULL", "CHECKPOINT"];

pub(super) fn add(scenario: &mut Scenario, size: &Size, mut region: Region<'_>) {
    let mut record: Record<96> = region.record();
    if !record.percent(PERCENT) || scenario.engine.retention.is_none() {
        return;
    }
    let mut tuning: Record<32> = region.record();
    // These search by columns without an index. Others compare the schema with a model, or look up keys only.
    let lacks_indexes = matches!(scenario.workload.kind(), WorkloadKind::Ddl | WorkloadKind::ForeignKey);
    if lacks_indexes {
        // No life of a node has enough queries to pay for a build.
        scenario.knobs.insert("advisor.build_cost".into(), 0);
    }
    scenario.engine.upkeep = Some(Upkeep {
        history_ms: record.percent(30).then(|| record.scale(20, 5_000)),
        history_bytes: record.percent(40).then(|| record.scale(16, 4_000)),
        reader_ticks: record.scale(2, 2_000),
        analyze_ticks: record.percent(60).then(|| record.scale(1, 200)),
        result_cache_bytes: tuning.percent(70).then(|| tuning.scale(2_000, 1 << 20) as u32),
        advisor_ticks: lacks_indexes.then(|| tuning.scale(1, 100)),
    });
    if scenario.faults_mode != FaultsMode::Full {
        return;
    }
    for _ in 0..record.below(5) {
        let (node, sql) = (record.range(1, size.nodes.into()) as u8, record.choose(MAINTENANCE));
        let when = When::Time { us: record.range(0, size.horizon_us) };
        scenario.faults.push(Fault { when, kind: FaultKind::Statement { node, sql: sql.into() } });
    }
    scenario.faults.sort_by_key(|fault| fault.when);
}
