//! How far CREATE INDEX CONCURRENTLY has filled its index. This is no part of the table's definition, which writers validate.

use serde::{Deserialize, Serialize};

use super::Result;
use crate::schema::Table;
use engine_mvcc::{Read, Transaction};
use engine_storage::encoding::value::Format;

const PROGRESS: u8 = 9;
const FORMAT: Format = Format { what: "the progress of an index", number: 1 };

/// An unfinished index has none as long as writers may be left that do not know it.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Progress {
    /// All rows before this key have their entries.
    Before(Vec<u8>),
    Filled,
}

fn key(table: &Table, index: u32) -> Vec<u8> {
    [&[PROGRESS][..], &table.id.to_be_bytes(), &index.to_be_bytes()].concat()
}

impl Progress {
    /// The caller then writes or removes it, which the commit validates.
    pub fn get(txn: &dyn Transaction, table: &Table, index: u32) -> Result<Option<Self>> {
        Ok(txn.read(&key(table, index), Read::Data)?.map(|bytes| FORMAT.deserialize(&bytes)).transpose()?)
    }

    pub fn put(&self, txn: &mut dyn Transaction, table: &Table, index: u32) -> Result<()> {
        Ok(txn.set(key(table, index), FORMAT.serialize(self)?)?)
    }

    pub fn remove(txn: &mut dyn Transaction, table: &Table, index: u32) -> Result<()> {
        Ok(txn.delete(key(table, index))?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_1_stays_readable() {
        assert_eq!(FORMAT.deserialize::<Progress>(&[1, 0, 2, 0x19, 7]).unwrap(), Progress::Before(vec![0x19, 7]));
        assert_eq!(FORMAT.deserialize::<Progress>(&[1, 1]).unwrap(), Progress::Filled);
    }
}
