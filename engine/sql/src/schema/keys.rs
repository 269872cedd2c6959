//! Storage keys of rows and index entries.
//!
//! A key consists of a byte for the key space, the table's number, 0 for a row or 1 plus the number
//! of an index, and encoded values. Encoded values compare bytewise as the values do. They contain few zero bytes,
//! because the store must escape each of these.
//!
//! | value | encoding |
//! |---|---|
//! | FALSE, TRUE | 0x02, 0x03 |
//! | INTEGER | 0x18 plus or minus the number of bytes that follow: the magnitude, big-endian, flipped when negative |
//! | FLOAT | 0x30, then big-endian bits: all flipped when negative, else the sign bit; -0 is 0 |
//! | NaN | 0x31 |
//! | TEXT | 0x40, then the bytes, with 0x00 as 0x01 0x01 and 0x01 as 0x01 0x02; ended by 0x00 |
//! | other types | 0x50, then the bytes of `ordered::value_into`, written like a text; these are not decoded |
//! | NULL | 0xfe |
//!
//! In a descending column every byte is flipped, so NULLs come first there. No encoding is a prefix of another one,
//! so concatenated values compare column by column. The variable length of integers is that of FoundationDB's tuple
//! layer.
//!
//! In a hash index, [`GROUP_END`] stands between the indexed values and the row's key. It tells a store what to hash. The
//! entries keep their order, so they serve ranges too.

use std::cmp::Ordering;
use std::ops::Bound;

use super::{Index, Table};
use crate::types::{DataType, Value, ordered};
use engine_mvcc::ROWS;
use engine_storage::encoding::Error;
use engine_storage::{GROUP_END, KeyRange};

const FALSE: u8 = 0x02;
const TRUE: u8 = 0x03;
const ZERO: u8 = 0x18;
const FLOAT: u8 = 0x30;
const NAN: u8 = 0x31;
const TEXT: u8 = 0x40;
const OTHER: u8 = 0x50;
const NULL: u8 = 0xfe;

/// The encoded primary key of a row, or its row number. It identifies the row within its table.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RowKey(Vec<u8>);

impl RowKey {
    /// The key of a row in a table with a primary key.
    ///
    /// # Panics
    /// If the table has no primary key.
    pub fn of(table: &Table, row: &[Value]) -> Self {
        assert!(!table.primary_key.is_empty(), "the rows of table {:?} have numbers", table.name);
        let mut bytes = Vec::with_capacity(12 * table.primary_key.len());
        for &column in &table.primary_key {
            encode_into(&mut bytes, &row[column], false);
        }
        Self(bytes)
    }

    /// A row number, in the encoding of the transaction that allocated it. Rows are ordered by these bytes.
    pub fn number(bytes: &[u8]) -> Self {
        Self(bytes.to_vec())
    }

    /// The bytes that follow the table's prefix in the storage key.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The key as a text of hexadecimal digits. UPDATE and DELETE scan it as an additional column, to know which row
    /// to write.
    pub fn to_value(&self) -> Value {
        Self::value_of(&self.0)
    }

    pub(crate) fn value_of(key: &[u8]) -> Value {
        let mut short = [0; 22];
        let Some(digits) = short.get_mut(..2 * key.len()) else { return Value::Text(hex::encode(key).into()) };
        hex::encode_to_slice(key, digits).expect("a byte has two digits");
        Value::Text(str::from_utf8(digits).expect("digits are ASCII").into())
    }

    /// Reverses [`RowKey::to_value`].
    pub fn from_value(value: &Value) -> Result<Self, Error> {
        let invalid = || Error::Key(format!("{value:?} is no row key"));
        let Value::Text(text) = value else { return Err(invalid()) };
        let mut bytes = vec![0; text.len() / 2];
        hex::decode_to_slice(text.as_bytes(), &mut bytes).map_err(|_| invalid())?;
        Ok(Self(bytes))
    }
}

impl Table {
    /// The storage key of a row.
    pub fn row_key(&self, key: &RowKey) -> Vec<u8> {
        let mut bytes = self.prefix(None);
        bytes.extend_from_slice(&key.0);
        bytes
    }

    /// Extracts the row key from a storage key of this table.
    pub fn parse_row_key(&self, key: &[u8]) -> Result<RowKey, Error> {
        let prefix = self.prefix(None);
        let rest = key.strip_prefix(prefix.as_slice());
        rest.map(RowKey::number).ok_or_else(|| Error::Key(format!("{key:02x?} is no row of table {}", self.id)))
    }

    /// The common prefix of the storage keys of an index, or of the rows (`None`).
    pub fn prefix(&self, index: Option<&Index>) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(32);
        self.prefix_into(&mut bytes, index);
        bytes
    }

    /// Appends what [`Table::prefix`] returns.
    pub fn prefix_into(&self, bytes: &mut Vec<u8>, index: Option<&Index>) {
        bytes.push(ROWS);
        integer_into(bytes, self.storage_number());
        integer_into(bytes, index.map_or(0, |index| i64::from(self.index_number(index)) + 1));
    }

    /// The common prefix of all keys of the table.
    pub(crate) fn whole_prefix(&self) -> Vec<u8> {
        let mut bytes = vec![ROWS];
        integer_into(&mut bytes, self.storage_number());
        bytes
    }

    /// The range of the entries of all indexes from a number on.
    pub(crate) fn indexes_from(&self, number: u32) -> KeyRange {
        let mut start = self.whole_prefix();
        integer_into(&mut start, i64::from(number) + 1);
        (Bound::Included(start), self.whole_range().1)
    }

    /// The range of all entries of an index, or of all rows (`None`).
    pub fn range(&self, index: Option<&Index>) -> KeyRange {
        range_of(&self.prefix(index))
    }

    /// The range of all keys of the table: its rows, and the entries of all indexes that it has or had.
    pub fn whole_range(&self) -> KeyRange {
        range_of(&self.whole_prefix())
    }

    /// The index entry for a row, as key and value. In a unique index, if no indexed value is NULL, the key consists
    /// of the indexed values, and the value is the row's key. Otherwise the key ends in the row's key, and the value
    /// is empty.
    pub fn index_entry(&self, index: &Index, row: &[Value], key: &RowKey) -> (Vec<u8>, Vec<u8>) {
        let mut bytes = self.prefix(Some(index));
        let mut alone = index.unique;
        for column in &index.columns {
            let value = &row[column.column];
            alone &= !matches!(value, Value::Null);
            encode_into(&mut bytes, value, column.descending);
        }
        if alone {
            return (bytes, key.0.clone());
        }
        if self.is_hashed(index) {
            bytes.extend_from_slice(GROUP_END);
        }
        bytes.extend_from_slice(&key.0);
        (bytes, Vec::new())
    }

    /// The row's key in an entry, from its value and from what follows the indexed values in its key.
    #[inline]
    pub(crate) fn row_key_in<'a>(&self, index: &Index, rest: &'a [u8], value: &'a [u8]) -> Result<&'a [u8], Error> {
        if self.is_hashed(index) {
            let invalid = || Error::Key(format!("an entry of the hash index {:?} lacks its mark", index.name));
            return rest.strip_prefix(GROUP_END).ok_or_else(invalid);
        }
        Ok(if rest.is_empty() { value } else { rest })
    }

    /// Narrows the range of the entries whose first `equal` columns have given values to the form that a store looks up by its
    /// hash. It keeps its entries. Only a hash index with a value for each of its keys has such a form.
    pub(crate) fn hashed_range(&self, index: &Index, equal: usize, range: KeyRange) -> KeyRange {
        let is_sparse = self.extras.indexing.sparse.contains(&index.id);
        let has_all_keys = equal + usize::from(is_sparse) == index.columns.len();
        match range {
            (Bound::Included(mut start), _) if self.is_hashed(index) && has_all_keys => {
                if is_sparse {
                    // The last column is the condition, which holds in each entry.
                    start.push(TRUE);
                }
                start.extend_from_slice(GROUP_END);
                range_of(&start)
            }
            range => range,
        }
    }

    /// The key of the row that an index entry refers to.
    pub fn index_row_key(&self, index: &Index, key: &[u8], value: &[u8]) -> Result<RowKey, Error> {
        self.row_key_behind(index, self.index_values(index, key)?, value).map(RowKey::number)
    }

    /// Like [`Table::index_row_key`], for a key without its prefix.
    #[inline]
    pub(crate) fn row_key_behind<'a>(
        &self,
        index: &Index,
        mut rest: &'a [u8],
        value: &'a [u8],
    ) -> Result<&'a [u8], Error> {
        for column in &index.columns {
            skip(&mut rest, column.descending)?;
        }
        self.row_key_in(index, rest, value)
    }

    /// Strips the prefix from the key of an index entry. The indexed values follow, and perhaps the row's key.
    pub fn index_values<'a>(&self, index: &Index, key: &'a [u8]) -> Result<&'a [u8], Error> {
        let rest = key.strip_prefix(self.prefix(Some(index)).as_slice());
        rest.ok_or_else(|| Error::Key(format!("{key:02x?} is no entry of index {:?}", index.name)))
    }

    /// The key columns of an index, or of the primary key (`None`).
    pub fn key_columns(&self, index: Option<&Index>) -> Vec<KeyColumn> {
        let column =
            |column: usize, descending| KeyColumn { column, datatype: self.columns[column].datatype, descending };
        match index {
            None => self.primary_key.iter().map(|&position| column(position, false)).collect(),
            Some(index) => index.columns.iter().map(|by| column(by.column, by.descending)).collect(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyColumn {
    /// The position in the table.
    pub column: usize,
    pub datatype: DataType,
    pub descending: bool,
}

/// The range of all keys with a prefix.
fn range_of(prefix: &[u8]) -> KeyRange {
    engine_storage::encoding::keycode::prefix_range(prefix)
}

/// The storage key for a value in each key column, where `start` is the prefix of the index or table. `None` if there
/// can be no such key, because a value is NULL or has no equal in the column's type.
pub fn point(start: &[u8], columns: &[KeyColumn], equal: &[Value]) -> Option<Vec<u8>> {
    let mut prefix = Vec::with_capacity(start.len() + 12 * columns.len());
    prefix.extend_from_slice(start);
    let encode = |(value, column): (&Value, &KeyColumn)| equal_into(&mut prefix, value, column);
    equal.iter().zip(columns).all(encode).then_some(prefix)
}

/// Appends the value of the column's type that equals `value`. Returns false if there is none.
#[inline]
pub fn equal_into(bytes: &mut Vec<u8>, value: &Value, column: &KeyColumn) -> bool {
    if is_of(value, column.datatype) {
        encode_into(bytes, value, column.descending);
        return true;
    }
    let Some(value) = exactly(value, column.datatype) else { return false };
    encode_into(bytes, &value, column.descending);
    true
}

/// The range of keys whose first columns equal `equal`, and whose next column is between `low` and `high`. `None` if
/// it is certainly empty. A comparison with NULL selects nothing, so NULLs are outside of any bound. Numbers may be
/// of another type than the column.
pub fn bounded(
    prefix: Vec<u8>,
    columns: &[KeyColumn],
    equal: &[Value],
    low: &Bound<Value>,
    high: &Bound<Value>,
) -> Option<KeyRange> {
    if equal.contains(&Value::Null) { None } else { bounded_with_nulls(prefix, columns, equal, low, high) }
}

/// Like [`bounded`], but a NULL in `equal` selects the keys that have NULL there.
pub(crate) fn bounded_with_nulls(
    mut prefix: Vec<u8>,
    columns: &[KeyColumn],
    equal: &[Value],
    low: &Bound<Value>,
    high: &Bound<Value>,
) -> Option<KeyRange> {
    for (value, column) in equal.iter().zip(columns) {
        let value = if matches!(value, Value::Null) { Value::Null } else { exactly(value, column.datatype)? };
        encode_into(&mut prefix, &value, column.descending);
    }
    let Some(column) = columns.get(equal.len()) else { return Some(range_of(&prefix)) };
    if matches!((low, high), (Bound::Unbounded, Bound::Unbounded)) {
        return Some(range_of(&prefix));
    }
    let low = fit(low, column.datatype, true)?;
    let high = fit(high, column.datatype, false)?;
    let encoded = |value: &Value| {
        let mut bytes = prefix.clone();
        encode_into(&mut bytes, value, column.descending);
        bytes
    };
    // NULL sorts after all other values, so it delimits them on that side.
    let last = || encoded(&Value::Null);
    let after = |bytes: Vec<u8>| range_of(&bytes).1;
    // In a descending column, the upper bound of the values is the start of the key range.
    Some(if column.descending {
        let start = match &high {
            Bound::Included(value) => Bound::Included(encoded(value)),
            Bound::Excluded(value) => as_start(after(encoded(value))),
            Bound::Unbounded => as_start(after(last())),
        };
        let end = match &low {
            Bound::Included(value) => after(encoded(value)),
            Bound::Excluded(value) => Bound::Excluded(encoded(value)),
            Bound::Unbounded => after(prefix.clone()),
        };
        (start, end)
    } else {
        let start = match &low {
            Bound::Included(value) => Bound::Included(encoded(value)),
            Bound::Excluded(value) => as_start(after(encoded(value))),
            Bound::Unbounded => Bound::Included(prefix.clone()),
        };
        let end = match &high {
            Bound::Included(value) => after(encoded(value)),
            Bound::Excluded(value) => Bound::Excluded(encoded(value)),
            Bound::Unbounded => Bound::Excluded(last()),
        };
        (start, end)
    })
}

/// Turns the end of a range into the start of the next one.
fn as_start(end: Bound<Vec<u8>>) -> Bound<Vec<u8>> {
    match end {
        Bound::Excluded(key) => Bound::Included(key),
        other => unreachable!("keys of data are followed by others, not by {other:?}"),
    }
}

/// Whether a value has the encoding of a type. The binder has checked the elements of an array.
#[inline]
fn is_of(value: &Value, datatype: DataType) -> bool {
    match value {
        Value::Integer(_) => datatype.is_integer(),
        Value::Array(_) => datatype.is_array(),
        other => other.datatype() == Some(datatype.widest()),
    }
}

/// Converts a value to a column's type, unless that would change it.
fn exactly(value: &Value, datatype: DataType) -> Option<Value> {
    let converted = match (value, datatype.widest()) {
        (Value::Integer(n), DataType::Float) => Value::Float(*n as f64),
        // The cast saturates and truncates; the comparison below detects both.
        (Value::Float(x), DataType::Integer) => Value::Integer(*x as i64),
        (Value::Integer(n), DataType::Real) => Value::real(*n as f32),
        (Value::Float(x), DataType::Real) => Value::real(*x as f32),
        (value, _) => value.clone(),
    };
    let equal = is_of(&converted, datatype) && compare_converted(&converted, value).is_some_and(Ordering::is_eq);
    equal.then_some(converted)
}

/// Compares a value of a column's type with the one that it was converted from.
fn compare_converted(converted: &Value, original: &Value) -> Option<Ordering> {
    match (converted, original) {
        (Value::Real(x), Value::Integer(_) | Value::Float(_)) => Value::float((*x).into()).compare(original),
        _ => converted.compare(original),
    }
}

/// Converts a bound to a column's type so that it admits the same values of that type. `None` if the types do not
/// compare.
fn fit(bound: &Bound<Value>, datatype: DataType, low: bool) -> Option<Bound<Value>> {
    let (Bound::Included(value) | Bound::Excluded(value)) = bound else { return Some(Bound::Unbounded) };
    let near = match (value, datatype.widest()) {
        (Value::Integer(n), DataType::Float) => Value::Float(*n as f64),
        // NaN is greater than all integers.
        (Value::Float(x), DataType::Integer) if x.is_nan() => Value::Integer(i64::MAX),
        (Value::Float(x), DataType::Integer) => Value::Integer(*x as i64),
        (Value::Integer(n), DataType::Real) => Value::real(*n as f32),
        (Value::Float(x), DataType::Real) => Value::real(*x as f32),
        (value, datatype) if is_of(value, datatype) => value.clone(),
        _ => return None,
    };
    // There is no value of the type between the bound and `near`, so only the side of `near` matters.
    Some(match (compare_converted(&near, value)?, low) {
        (Ordering::Equal, _) => match bound {
            Bound::Included(_) => Bound::Included(near),
            _ => Bound::Excluded(near),
        },
        (Ordering::Less, true) | (Ordering::Greater, false) => Bound::Excluded(near),
        (Ordering::Greater, true) | (Ordering::Less, false) => Bound::Included(near),
    })
}

/// Appends the encoding of a value.
#[inline]
pub fn encode_into(bytes: &mut Vec<u8>, value: &Value, descending: bool) {
    let start = bytes.len();
    match value {
        Value::Null => bytes.push(NULL),
        Value::Boolean(b) => bytes.push(if *b { TRUE } else { FALSE }),
        Value::Integer(n) => integer_into(bytes, *n),
        Value::Float(x) if x.is_nan() => bytes.push(NAN),
        Value::Float(x) => {
            bytes.push(FLOAT);
            bytes.extend_from_slice(&ordered::float(*x).to_be_bytes());
        }
        Value::Text(text) => {
            bytes.push(TEXT);
            ordered::text_into(bytes, text);
        }
        other => other_into(bytes, other),
    }
    if descending {
        ordered::descend(&mut bytes[start..]);
    }
}

fn other_into(bytes: &mut Vec<u8>, value: &Value) {
    let mut content = Vec::with_capacity(32);
    ordered::value_into(&mut content, value);
    bytes.push(OTHER);
    ordered::bytes_into(bytes, &content);
}

#[inline]
fn integer_into(bytes: &mut Vec<u8>, n: i64) {
    let magnitude = n.unsigned_abs();
    // 0 has no bytes besides the tag.
    let length = 8 - magnitude.leading_zeros() as usize / 8;
    let (tag, content) = if n < 0 { (ZERO - length as u8, !magnitude) } else { (ZERO + length as u8, magnitude) };
    bytes.push(tag);
    // A copy of fixed length needs no call.
    let end = bytes.len() + length;
    bytes.extend_from_slice(&content.unbounded_shl(64 - 8 * length as u32).to_be_bytes());
    bytes.truncate(end);
}

/// Removes a value from the start of a key, and decodes it.
pub fn decode(bytes: &mut &[u8], descending: bool) -> Result<Value, Error> {
    let flip = if descending { 0xff } else { 0 };
    let whole = *bytes;
    let text = |content: &[u8]| {
        str::from_utf8(content).map(Value::from).map_err(|_| Error::Key("a text of a key is not UTF-8".into()))
    };
    let mut take = |count: usize| -> Result<&[u8], Error> {
        let (taken, rest) = bytes.split_at_checked(count).ok_or_else(|| Error::Key("a key ends too early".into()))?;
        *bytes = rest;
        Ok(taken)
    };
    let number = |content: &[u8]| content.iter().fold(0u64, |number, byte| number << 8 | u64::from(byte ^ flip));
    let tag = take(1)?[0] ^ flip;
    Ok(match tag {
        NULL => Value::Null,
        FALSE => Value::Boolean(false),
        TRUE => Value::Boolean(true),
        0x10..=0x20 => {
            let length = usize::from(tag.abs_diff(ZERO));
            let content = number(take(length)?);
            let out_of_range = || Error::Key("an integer of a key is out of range".into());
            Value::Integer(if tag < ZERO {
                // Only the bytes that were stored are flipped back.
                let magnitude = !content & (u64::MAX >> (64 - 8 * length));
                0i64.checked_sub_unsigned(magnitude).ok_or_else(out_of_range)?
            } else {
                i64::try_from(content).map_err(|_| out_of_range())?
            })
        }
        FLOAT => Value::float(ordered::parse_float(number(take(8)?))),
        NAN => Value::Float(f64::NAN),
        // Most texts ascend and have no escapes, so they need no copy first.
        TEXT if let Some(end) =
            whole.iter().position(|byte| *byte <= 1).filter(|&end| !descending && whole[end] == 0) =>
        {
            text(&take(end)?[..end - 1])?
        }
        TEXT => {
            let mut content = Vec::new();
            loop {
                match take(1)?[0] ^ flip {
                    0 => break,
                    1 => match take(1)?[0] ^ flip {
                        escaped @ (1 | 2) => content.push(escaped - 1),
                        other => return Err(Error::Key(format!("0x01 is followed by {other:#04x}"))),
                    },
                    byte => content.push(byte),
                }
            }
            text(&content)?
        }
        other => return Err(Error::Key(format!("{other:#04x} begins no value"))),
    })
}

/// Removes a value from the start of a key without decoding it.
pub fn skip(bytes: &mut &[u8], descending: bool) -> Result<(), Error> {
    let flip = if descending { 0xff } else { 0 };
    let early = || Error::Key("a key ends too early".into());
    let length = match bytes.first().ok_or_else(early)? ^ flip {
        tag @ 0x10..=0x20 => 1 + usize::from(tag.abs_diff(ZERO)),
        FLOAT => 9,
        // A zero byte ends a text; those within are escaped.
        TEXT | OTHER => 1 + bytes.iter().position(|byte| byte ^ flip == 0).ok_or_else(early)?,
        _ => 1,
    };
    *bytes = bytes.get(length..).ok_or_else(early)?;
    Ok(())
}

#[cfg(test)]
mod tests;
