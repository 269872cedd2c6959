//! Statistics that a node has collected in the background.
//!
//! Those of ANALYZE are part of the schema, so a transaction that has planned with them conflicts with the next ANALYZE. An
//! *estimate* must disturb nobody. So it has a key of its own, which no transaction writes, locks or validates. Instead it names what
//! it was made for, and the optimizer ignores it after a later ANALYZE or a change of a column's type.

use serde::{Deserialize, Serialize};

use super::statistics::{self, Statistics};
use crate::error::Failure;
use crate::schema::{Row, Table};
use crate::types::{DataType, Value};
use engine_base::mix::splitmix64;
use engine_mvcc::space::ESTIMATES;
use engine_mvcc::{Read, Transaction};
use engine_storage::encoding::keycode::prefix_range;
use engine_storage::encoding::value::Format;

const FORMAT: Format = Format { what: "the estimate of a table", number: 1 };

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Estimate {
    /// The types of the columns.
    types: Vec<DataType>,
    /// The fingerprint of the statistics from ANALYZE that it replaces.
    replaces: u64,
    statistics: Statistics,
}

fn key(table: u32) -> Vec<u8> {
    [&[ESTIMATES][..], &table.to_be_bytes()].concat()
}

fn fingerprint(analyzed: Option<&[u8]>) -> u64 {
    analyzed.unwrap_or_default().iter().fold(0, |hash, byte| splitmix64(hash ^ u64::from(*byte)))
}

/// The newest statistics of a table. `get` reads a key.
pub(crate) fn newest(
    table: &Table,
    mut get: impl FnMut(Vec<u8>) -> Result<Option<Vec<u8>>, Failure>,
) -> Result<Option<Statistics>, Failure> {
    let analyzed = get(statistics::key(table.id))?;
    if let Some(bytes) = get(key(table.id))? {
        let Estimate { types, replaces, statistics } = FORMAT.deserialize(&bytes)?;
        let columns = table.columns.iter().take(types.len());
        if replaces == fingerprint(analyzed.as_deref()) && columns.map(|column| &column.datatype).eq(&types) {
            return Ok(Some(statistics));
        }
    }
    Statistics::decode(analyzed.as_deref())
}

/// The row of a result that stores an estimate.
pub(crate) fn storing(txn: &dyn Transaction, table: &Table, statistics: Statistics) -> Result<Row, Failure> {
    let replaces = fingerprint(txn.get(&statistics::key(table.id), Read::Data)?.as_deref());
    let types = table.columns.iter().map(|column| column.datatype).collect();
    let value = FORMAT.serialize(&Estimate { types, replaces, statistics })?;
    Ok(vec![Value::Bytes(key(table.id).into()), Value::Bytes(value.into())])
}

/// The rows of a result that remove the estimates of tables that are gone.
pub(crate) fn removing(txn: &dyn Transaction, exists: impl Fn(u32) -> bool) -> Result<Vec<Row>, Failure> {
    let mut rows = Vec::new();
    for pair in txn.scan(prefix_range(&[ESTIMATES]), Read::Data)? {
        let (key, _) = pair?;
        if key.last_chunk().is_some_and(|id| !exists(u32::from_be_bytes(*id))) {
            rows.push(vec![Value::Bytes(key.into()), Value::Null]);
        }
    }
    Ok(rows)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::ColumnStatistics;

    #[test]
    fn format_1_stays_readable() {
        let column = ColumnStatistics { nulls: 1, distinct: 2, common: Vec::new(), bounds: vec![Value::Boolean(true)] };
        let statistics = Statistics { rows: 3, columns: vec![column] };
        let estimate = Estimate { types: vec![DataType::Boolean], replaces: 9, statistics };
        assert_eq!(FORMAT.deserialize::<Estimate>(&[1, 1, 0, 9, 3, 1, 1, 2, 0, 1, 1, 1]), Ok(estimate));
    }
}
