//! What the keys of a transaction stand for, as far as locks depend on it. The first byte of a key tells.

use std::sync::LazyLock;

use super::ROWS;
use crate::locks::{Key, Lock, Mode, TABLE};

/// The key of the next table's number. Each schema change locks it, because these read each other's objects.
pub const SCHEMA: u8 = 0;
/// The name of a table, view or index follows. A lock on this key is the lock on the table.
pub const OBJECT: u8 = TABLE;
/// The numbers of an advisory lock follow. Nothing is stored here.
pub const ADVISORY: u8 = 0x20;

/// In the key of a row, the number 0. A greater byte says how many bytes a greater number has.
const ZERO: u8 = 0x18;

/// Whether a key is that of a row or of an index entry.
pub fn is_data(key: &[u8]) -> bool {
    key.first() == Some(&ROWS)
}

/// The part that a key of data has in common with all others of its table.
fn table_of(key: &[u8]) -> &[u8] {
    let length = key.get(1).map_or(0, |tag| usize::from(tag.saturating_sub(ZERO)));
    &key[..key.len().min(2 + length)]
}

pub fn is_row(key: &[u8]) -> bool {
    is_data(key) && key.get(table_of(key).len()) == Some(&ZERO)
}

/// Whether a lock is the one that a plain query takes on its table.
pub fn is_of_query(lock: &Lock) -> bool {
    lock.mode == Mode::AccessShare && !is_data(&lock.key)
}

/// A lock on all rows and index entries in the table of a key.
pub(crate) fn all_data(key: &[u8], mode: Mode) -> Lock {
    let table = table_of(key);
    Lock { key: table.into(), end: Some([table, &[u8::MAX]].concat().into()), mode }
}

/// What a query would need to read all tables.
pub static ALL_TABLES: LazyLock<Lock> =
    LazyLock::new(|| Lock { key: Key::from([OBJECT]), end: Some(Key::from([OBJECT + 1])), mode: Mode::AccessShare });
