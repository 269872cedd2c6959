//! Unique ids: no two acknowledged calls of `generate` return the same value. An id can be any value.

use serde_json::Value;

use super::findings::{Findings, Stop};
use super::operation::shown;
use super::table::Table;
use super::{Anomaly, Operation};

pub(super) fn check(operations: &[Operation], findings: &mut Findings<'_>) -> Result<(), Stop> {
    let mut ids: Table<&Value, Vec<&Operation>> = Table::default();
    let mut acknowledged = 0_usize;
    for operation in operations.iter().filter(|operation| operation.is_ok()) {
        findings.spend(1)?;
        ids.entry(&operation.answered).push(operation);
        acknowledged += 1;
    }
    for (id, calls) in ids.entries().iter().filter(|(_, calls)| calls.len() > 1) {
        findings.add(Anomaly::Duplicate, || {
            (format!("the id {} was handed out {} times", shown(id), calls.len()), calls.iter().copied())
        });
    }
    findings.count("ids", acknowledged);
    findings.compared += acknowledged.saturating_sub(1);
    Ok(())
}
