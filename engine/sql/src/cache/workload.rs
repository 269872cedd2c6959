//! The recent statements that an index might serve, for the advisor.
//!
//! Statements of one role that search the same columns in the same way share an entry, whatever their constants. It has their number,
//! and the plan of the last one. Nothing is estimated until somebody asks for advice.

use std::collections::BTreeMap;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

use super::ClockCache;
use crate::error::Failure;
use crate::names::quote;
use crate::schema::Table;
use engine_base::latch::Latch;
use engine_mvcc::Transaction;

knob! {
    /// The memory for the plans that the advisor keeps.
    KEPT = "advisor.kept_bytes", 4 << 20, at least 0
}

/// A plan, which is of a higher layer.
pub(crate) trait Advisable: Send + Sync + RefUnwindSafe {
    /// The indexes that one run would gain from, by the schema and the statistics that `txn` sees.
    fn advice(&self, txn: &dyn Transaction) -> Result<Vec<Advice>, Failure>;
}

/// An index that does not exist. The unit of costs is a row that a scan reads.
pub(crate) struct Advice {
    pub table: Arc<Table>,
    /// The estimated size of the table.
    pub rows: f64,
    pub columns: Vec<usize>,
    /// How many scans it would have served.
    pub scans: u64,
    pub cost_without: f64,
    pub cost_with: f64,
}

/// How a plan searches its tables.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pattern {
    pub hash: u64,
    /// The memory of the plan, roughly.
    pub bytes: usize,
}

/// By role and [`Pattern::hash`].
#[derive(Default)]
pub(crate) struct Workload(Latch<ClockCache<(u32, u64), Sample>>);

#[derive(Clone)]
struct Sample {
    role: u32,
    calls: u64,
    plan: Arc<dyn Advisable>,
}

impl Workload {
    pub fn note(&self, role: u32, pattern: Pattern, plan: Arc<dyn Advisable>) {
        let (mut samples, key) = (self.0.write(), (role, pattern.hash));
        let calls = samples.get(&key).map_or(0, |sample| sample.calls) + 1;
        samples.insert(key, Sample { role, calls, plan }, pattern.bytes, KEPT.get());
    }

    /// The advice for the statements of some roles, with the greatest gain first.
    pub fn advice(&self, txn: &dyn Transaction, includes: impl Fn(u32) -> bool) -> Result<Vec<Advice>, Failure> {
        let samples: Vec<Sample> = self.0.read().values().filter(|sample| includes(sample.role)).cloned().collect();
        let mut totals = BTreeMap::new();
        for Sample { calls, plan, .. } in samples {
            for advice in plan.advice(txn)? {
                let total = totals.entry((advice.table.id, advice.columns.clone()));
                let total = total.or_insert(Advice { scans: 0, cost_without: 0.0, cost_with: 0.0, ..advice });
                total.scans += advice.scans * calls;
                total.cost_without += advice.cost_without * calls as f64;
                total.cost_with += advice.cost_with * calls as f64;
            }
        }
        let mut totals: Vec<Advice> = totals.into_values().collect();
        totals.sort_by(|a, b| b.gain().total_cmp(&a.gain()));
        Ok(totals)
    }
}

impl Advice {
    pub fn gain(&self) -> f64 {
        self.cost_without - self.cost_with
    }
}

/// What follows ON in CREATE INDEX.
pub(crate) fn index_target(table: &Table, columns: &[usize]) -> String {
    let names: Vec<String> = columns.iter().map(|&column| quote::name(&table.columns[column].name)).collect();
    format!("{} ({})", table.qualified_name().to_sql(), names.join(", "))
}
