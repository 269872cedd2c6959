//! ANALYZE: collects the statistics that the optimizer estimates with. These are the number of rows and, for each
//! column, the number of distinct values, the number of NULLs, the most common values, and an equi-depth histogram of
//! the others (Piatetsky-Shapiro and Connell, 1984).
//!
//! All rows are counted, but only a reservoir sample is examined (Vitter, 1985). The sample is deterministic: it
//! depends only on the table's number and its rows. The number of distinct values in a large table is extrapolated
//! from the values that occur once in the sample (Haas and Stokes, 1998).

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

use crate::error::Failure;
use crate::schema::{Row, Table};
use crate::types::Value;
use engine_base::mix::splitmix64;
use engine_mvcc::{Read, Transaction};
use engine_storage::encoding::value;

const STATISTICS: u8 = 3;
knob! {
    /// The size of the sample, in rows.
    SAMPLE = "statistics.sample", 30_000, at least 1
}
knob! {
    /// The maximum number of histogram buckets.
    BUCKETS = "statistics.buckets", 64, at least 1
}
knob! {
    /// The maximum length of the list of common values.
    COMMON = "statistics.common", 32, at least 0
}
/// The maximum length of a stored text, in characters.
const MAX_BOUND: usize = 64;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Statistics {
    pub rows: u64,
    pub columns: Vec<ColumnStatistics>,
}

/// Statistics of a column, scaled from the sample to the whole table.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ColumnStatistics {
    pub nulls: u64,
    /// The number of distinct values, without NULL.
    pub distinct: u64,
    /// Values that occur more often than the average one, with their numbers of rows; the most common one first.
    pub common: Vec<(Value, u64)>,
    /// The bounds of the histogram, which covers the remaining values: ascending, with equally many rows between
    /// them. The first and last one are the extremes. Long texts are cut.
    pub bounds: Vec<Value>,
}

impl Statistics {
    pub(crate) fn decode(bytes: Option<&[u8]>) -> Result<Option<Self>, Failure> {
        Ok(bytes.map(value::deserialize).transpose()?)
    }

    pub fn remove(txn: &mut dyn Transaction, table: u32) -> Result<(), Failure> {
        if txn.get(&key(table), Read::Schema)?.is_some() {
            txn.delete(key(table))?;
        }
        Ok(())
    }

    pub(crate) fn put(&self, txn: &mut dyn Transaction, table: u32) -> Result<(), Failure> {
        Ok(txn.set(key(table), value::serialize(self)?)?)
    }

    /// Scans a table. `count` learns of each piece of work, with its bytes, and can end the scan. `complete` gives a
    /// row of the sample the values that it lacks.
    pub(crate) fn of(
        txn: &dyn Transaction,
        table: &Table,
        count: impl Fn(usize) -> Result<(), Failure>,
        complete: impl Fn(&mut Row) -> Result<(), Failure>,
    ) -> Result<Self, Failure> {
        let sampled = |bytes: &[u8]| {
            let mut row = table.decode_row(bytes)?;
            complete(&mut row).map(|()| row.into_iter().map(abridged).collect())
        };
        let mut sample: Vec<Row> = Vec::new();
        let mut rows = 0u64;
        let mut cursor = txn.cursor(table.range(None), false, Read::Data)?;
        while let Some((_, bytes)) = cursor.next(false)? {
            count(bytes.len())?;
            // Reservoir sampling: row n enters the sample with probability SAMPLE / n, in place of a random earlier
            // row. The "random" place is a hash, so that the same rows always give the same sample.
            if sample.len() < SAMPLE.get() {
                sample.push(sampled(bytes)?);
            } else {
                let place = splitmix64(splitmix64(u64::from(table.id)) ^ rows) % (rows + 1);
                if let Some(row) = usize::try_from(place).ok().and_then(|place| sample.get_mut(place)) {
                    *row = sampled(bytes)?;
                }
            }
            rows += 1;
        }
        let columns = (0..table.columns.len()).map(|column| {
            let values = sample.iter_mut().map(|row| std::mem::replace(&mut row[column], Value::Null)).collect();
            count(sample.len() * size_of::<Value>())?;
            Ok(self::column(values, rows))
        });
        Ok(Self { rows, columns: columns.collect::<Result<_, Failure>>()? })
    }
}

/// Keeps long texts from filling the memory. Only their beginning can become a bound, and a checksum keeps them distinct.
fn abridged(value: Value) -> Value {
    match &value {
        Value::Text(text) if text.len() > 4 * MAX_BOUND => {
            let beginning: String = text.chars().take(MAX_BOUND).collect();
            format!("{beginning}{:08x}", crc32fast::hash(text.as_bytes())).into()
        }
        _ => value,
    }
}

/// Computes the statistics of a column from its values in the sample. The table has `rows` rows.
fn column(mut values: Vec<Value>, rows: u64) -> ColumnStatistics {
    let sampled = values.len() as u64;
    let scaled = |count: u64| if sampled == 0 { 0 } else { (count as f64 * rows as f64 / sampled as f64) as u64 };
    values.retain(|value| !matches!(value, Value::Null));
    let nulls = sampled - values.len() as u64;
    values.sort_by(Value::sort_order);
    // Runs of equal values in the sorted sample: the position of the first value, and the length.
    let mut runs: Vec<(usize, u64)> = Vec::new();
    for (position, value) in values.iter().enumerate() {
        match runs.last_mut() {
            Some((first, count)) if values[*first].sort_order(value).is_eq() => *count += 1,
            _ => runs.push((position, 1)),
        }
    }
    let distinct = if sampled == rows {
        runs.len() as u64
    } else {
        // Haas and Stokes: n·d / (n - f1 + f1·n/N), with d distinct values, f1 of them seen once, among n of N.
        let (n, d) = (values.len() as f64, runs.len() as f64);
        let once = runs.iter().filter(|(_, count)| *count == 1).count() as f64;
        let all = rows as f64 * n / sampled as f64;
        let estimate = if n == 0.0 { 0.0 } else { n * d / (n - once + once * n / all) };
        estimate.clamp(d, all.max(d)) as u64
    };
    // A value is common if it occurs at least twice, and over 25 % more often than the average value.
    let mut common: Vec<(usize, u64)> = runs.clone();
    let average = values.len() as u64 / (runs.len() as u64).max(1);
    common.retain(|(_, count)| *count > 1 && *count > average + average / 4);
    common.sort_by_key(|(first, count)| (Reverse(*count), *first));
    common.truncate(COMMON.get());
    let is_common = |first: usize| common.iter().any(|(other, _)| *other == first);
    let others: Vec<usize> = runs
        .iter()
        .filter(|(first, _)| !is_common(*first))
        .flat_map(|&(first, count)| first..first + count as usize)
        // Only a text can be cut.
        .filter(|&position| matches!(values[position], Value::Text(_)) || is_small(&values[position]))
        .collect();
    let kept = |position: usize| match &values[position] {
        Value::Text(text) => Value::Text(text.chars().take(MAX_BOUND).collect()),
        value => value.clone(),
    };
    let buckets = BUCKETS.get().min(others.len().saturating_sub(1));
    let bounds = match buckets {
        0 => others.first().map(|&first| kept(first)).into_iter().collect(),
        buckets => (0..=buckets).map(|n| kept(others[n * (others.len() - 1) / buckets])).collect(),
    };
    // A common value is compared for equality, which a cut text would break. A bound is only compared for order.
    let common = common.into_iter().filter(|(first, _)| match &values[*first] {
        Value::Text(text) => text.chars().count() <= MAX_BOUND,
        other => is_small(other),
    });
    let common = common.map(|(first, count)| (values[first].clone(), scaled(count))).collect();
    ColumnStatistics { nulls: scaled(nulls), distinct, common, bounds }
}

fn is_small(value: &Value) -> bool {
    value.heap_size() <= 4 * MAX_BOUND
}

pub(crate) fn key(table: u32) -> Vec<u8> {
    let mut key = vec![STATISTICS];
    key.extend_from_slice(&table.to_be_bytes());
    key
}
