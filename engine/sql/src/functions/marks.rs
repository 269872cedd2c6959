//! Marks of locked rows, with which a cursor FOR UPDATE notices that its own transaction has changed a row.
//!
//! A mark names a row and its content: the id of the table, the key, and a hash, as in `16384:8001:9f86d0`. The query of the
//! cursor returns the marks beside its rows, and the session checks them before the client fetches these rows.

use sha2::{Digest, Sha256};

use super::{Caller, Scalar, functions};
use crate::error::{Error, Failure, SqlState};
use crate::schema::Privilege;
use crate::schema::keys::RowKey;
use engine_mvcc::Read;

pub(super) static FUNCTIONS: &[Scalar] = functions! {
    // The space separates the marks of a join.
    "row mark"[caller](table: Integer, key: Text) -> Text = mark(caller, table as u32, key)? + " ";
    "are rows unchanged"[caller](marks: Text) -> Boolean = are_unchanged(caller, marks)?;
};

fn mark(caller: Caller<'_>, table: u32, key: &str) -> Result<String, Failure> {
    caller.catalog()?.require(Privilege::Select, table, table)?;
    let stored_key = RowKey::from_value(&key.into()).map_err(|_| invalid(key))?.in_table(table);
    let row = caller.txn()?.get(&stored_key, Read::Data)?;
    Ok(format!("{table}:{key}:{}", row.map(|row| hex::encode(Sha256::digest(row))).unwrap_or_default()))
}

fn are_unchanged(caller: Caller<'_>, marks: &str) -> Result<bool, Failure> {
    for old in marks.split_whitespace() {
        let mut fields = old.split(':');
        let table = fields.next().and_then(|table| table.parse().ok());
        let (table, key) = table.zip(fields.next()).ok_or_else(|| invalid(old))?;
        if mark(caller, table, key)? != old {
            return Ok(false);
        }
    }
    Ok(true)
}

fn invalid(text: &str) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("{text:?} names no row"))
}
