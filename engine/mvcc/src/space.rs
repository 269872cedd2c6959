//! What the keys of a transaction stand for, as far as locks and garbage collection depend on it. The first byte of a key tells.

use std::sync::LazyLock;

use super::ROWS;
use crate::locks::{Key, Lock, Mode, TABLE};

/// The key of the next table's number. Each schema change locks it, because these read each other's objects.
pub const SCHEMA: u8 = 0;
/// The name of a table, view or index follows. A lock on this key is the lock on the table.
pub const OBJECT: u8 = TABLE;
/// A byte and the name of a table follow. Its writers validate such a key, which a new index removes. Nothing is stored here.
pub const WRITERS: u8 = 0x1c;
/// The name of an object follows, see [`altered`].
const ALTERED: u8 = 0x1d;
/// The number of a table follows. Only the log writes these statistics, and no transaction locks or validates them.
pub const ESTIMATES: u8 = 0x1e;
/// A prefix of data keys follows, see [`retired`].
pub(crate) const RETIRED: u8 = 0x1f;
/// The numbers of an advisory lock follow. Nothing is stored here.
pub const ADVISORY: u8 = 0x20;
/// See [`Era`](crate::Era). No transaction reads or writes this.
pub(crate) const CLOCK: u8 = 0x21;

/// In the key of a row, the number 0. A greater byte says how many bytes a greater number has.
const ZERO: u8 = 0x18;

/// Whether a key is that of a row or of an index entry.
pub fn is_data(key: &[u8]) -> bool {
    key.first() == Some(&ROWS)
}

/// The key whose removal *retires* all data keys with a prefix. When the watermark has passed that commit, garbage collection
/// removes their versions. Reads and validation take no notice, so nobody may use the prefix again.
pub fn retired(prefix: &[u8]) -> Vec<u8> {
    assert!(is_data(prefix), "only rows and index entries are retired");
    [&[RETIRED], prefix].concat()
}

/// The key that a transaction with locks validates in place of the key of an object. Each change of the object removes it, except
/// for a new index: whoever only reads the table can do without that.
pub fn altered(object: &[u8]) -> Vec<u8> {
    [&[ALTERED], &object[1..]].concat()
}

/// What TRUNCATE locks in place of [`SCHEMA`] when it moves a table to a new prefix. That concerns no other schema change than
/// one that has scanned the table's definition, and so has locked this key too. It takes the bounds of such a scan as well.
pub fn placed(object: &[u8]) -> Vec<u8> {
    match object {
        [OBJECT, name @ ..] => [&[WRITERS, 2], name].concat(),
        _ => vec![WRITERS, 3],
    }
}

pub(crate) fn is_altered(key: &[u8]) -> bool {
    key.first() == Some(&ALTERED)
}

/// The part that a key of data has in common with all others of its table.
pub(crate) fn table_of(key: &[u8]) -> &[u8] {
    let length = key.get(1).map_or(0, |tag| usize::from(tag.saturating_sub(ZERO)));
    &key[..key.len().min(2 + length)]
}

/// The part that all rows of a table have in common.
pub(crate) fn rows_of(table: &[u8]) -> Vec<u8> {
    [table, &[ZERO]].concat()
}

/// Like [`table_of`], for any key. All other keys with the same first byte count as one table.
pub(crate) fn group_of(key: &[u8]) -> &[u8] {
    if is_data(key) { table_of(key) } else { &key[..key.len().min(1)] }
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

/// Whether a lock is [`all_data`] of a key, in any mode.
pub(crate) fn is_all_data(lock: &Lock, key: &[u8]) -> bool {
    let table = table_of(key);
    is_data(key)
        && *lock.key == *table
        && lock.end.as_ref().is_some_and(|end| end.split_last() == Some((&u8::MAX, table)))
}

/// What a query would need to read all tables.
pub static ALL_TABLES: LazyLock<Lock> =
    LazyLock::new(|| Lock { key: Key::from([OBJECT]), end: Some(Key::from([OBJECT + 1])), mode: Mode::AccessShare });
