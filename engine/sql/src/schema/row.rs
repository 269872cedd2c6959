//! The encoding of rows: the number of columns, followed by the values.
//!
//! Each value starts with a byte that tells its type and length, so that a decoder skips unwanted columns quickly. It
//! does not read beyond the last wanted one.
//!
//! | byte | value |
//! |---|---|
//! | 0 | NULL |
//! | 1, 2 | FALSE, TRUE |
//! | 3 to 11 | INTEGER in 0 to 8 bytes, little-endian, two's complement |
//! | 12 | FLOAT in 8 bytes, little-endian |
//! | 13 to 254 | TEXT of 0 to 241 bytes |
//! | 255 | TEXT after its length, which is encoded like the number of columns: 7 bits a byte, the low ones first |
//!
//! A value of another type is written like a text. Its bytes are 0xff, which begins no UTF-8, and the [`Value`] as postcard.

pub(crate) mod direct;

use super::{Row, Table};
use crate::types::{SmolStr, Value, one_nan};
use engine_storage::encoding::Error;

const NULL: u8 = 0;
const FALSE: u8 = 1;
const TRUE: u8 = 2;
const INTEGER: u8 = 3;
const FLOAT: u8 = 12;
const TEXT: u8 = 13;
const LONG: u8 = 255;
const OTHER: u8 = 0xff;

/// Encodes a row.
pub fn encode(row: &[Value]) -> Vec<u8> {
    let usual_size = |value: &Value| if let Value::Text(text) = value { 4 + text.len() } else { 9 };
    let mut bytes = Vec::with_capacity(2 + row.iter().map(usual_size).sum::<usize>());
    length_into(&mut bytes, row.len());
    for value in row {
        encode_into(&mut bytes, value);
    }
    bytes
}

#[inline]
pub fn encode_into(bytes: &mut Vec<u8>, value: &Value) {
    match value {
        Value::Null => bytes.push(NULL),
        Value::Boolean(b) => bytes.push(if *b { TRUE } else { FALSE }),
        Value::Integer(n) => {
            // The shortest two's complement: the digits and a sign bit.
            let bits = if *n == 0 { 0 } else { 65 - (n ^ (n >> 63)).leading_zeros() };
            let length = bits.div_ceil(8) as usize;
            bytes.push(INTEGER + length as u8);
            // A copy of fixed length needs no call.
            let end = bytes.len() + length;
            bytes.extend_from_slice(&n.to_le_bytes());
            bytes.truncate(end);
        }
        Value::Float(x) => {
            bytes.push(FLOAT);
            // All NaNs are stored with the same bits.
            bytes.extend_from_slice(&one_nan(*x).to_le_bytes());
        }
        Value::Text(text) => content_into(bytes, text.as_bytes()),
        other => other_into(bytes, other),
    }
}

#[inline]
fn content_into(bytes: &mut Vec<u8>, content: &[u8]) {
    if content.len() < usize::from(LONG - TEXT) {
        bytes.push(TEXT + content.len() as u8);
    } else {
        bytes.push(LONG);
        length_into(bytes, content.len());
    }
    bytes.extend_from_slice(content);
}

fn other_into(bytes: &mut Vec<u8>, value: &Value) {
    match postcard::to_slice(&(OTHER, value), &mut [0; 64]) {
        Ok(short) => content_into(bytes, short),
        Err(_) => content_into(bytes, &postcard::to_stdvec(&(OTHER, value)).expect("a vector takes any value")),
    }
}

fn length_into(bytes: &mut Vec<u8>, mut length: usize) {
    while length >= 0x80 {
        bytes.push(length as u8 | 0x80);
        length >>= 7;
    }
    bytes.push(length as u8);
}

#[inline]
fn length(bytes: &mut &[u8]) -> Result<usize, Error> {
    if let [byte @ 0..0x80, rest @ ..] = bytes {
        let length = usize::from(*byte);
        *bytes = rest;
        return Ok(length);
    }
    long_length(bytes)
}

/// The number of columns of a row, and where its first value begins. `None` if the row is damaged.
#[inline]
pub(crate) fn header(bytes: &[u8]) -> Option<(usize, usize)> {
    let mut rest = bytes;
    Some((length(&mut rest).ok()?, bytes.len() - rest.len()))
}

#[cold]
fn long_length(bytes: &mut &[u8]) -> Result<usize, Error> {
    let mut length = 0;
    for shift in (0..63).step_by(7) {
        let (&byte, rest) = bytes.split_first().ok_or_else(early)?;
        *bytes = rest;
        length |= usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(length);
        }
    }
    Err(Error::Value("a length in a row is too long".into()))
}

fn early() -> Error {
    Error::Value("a row ends too early".into())
}

/// The number of bytes that follow the first byte of a value. [`LONG`] is followed by an explicit length instead.
const LENGTHS: [u8; 256] = {
    let mut lengths = [0; 256];
    let mut tag = INTEGER;
    while tag < LONG {
        lengths[tag as usize] = match tag {
            INTEGER..FLOAT => tag - INTEGER,
            FLOAT => 8,
            text => text - TEXT,
        };
        tag += 1;
    }
    lengths
};

/// Splits off the value at the start of `bytes`: its first byte, and its content.
#[inline]
fn content<'a>(bytes: &mut &'a [u8]) -> Result<(u8, &'a [u8]), Error> {
    let (&tag, rest) = bytes.split_first().ok_or_else(early)?;
    *bytes = rest;
    let length = if tag == LONG { length(bytes)? } else { usize::from(LENGTHS[usize::from(tag)]) };
    let (content, rest) = bytes.split_at_checked(length).ok_or_else(early)?;
    *bytes = rest;
    Ok((tag, content))
}

/// Where the next value begins, if there is one at `at`. A position behind the end stands for a row that ends too early.
#[inline]
pub(crate) fn after(bytes: &[u8], at: usize) -> usize {
    match bytes.get(at) {
        Some(&LONG) | None => after_long(bytes, at),
        Some(&tag) => at + 1 + usize::from(LENGTHS[usize::from(tag)]),
    }
}

#[cold]
fn after_long(bytes: &[u8], at: usize) -> usize {
    let mut rest = bytes.get(at..).unwrap_or_default();
    if content(&mut rest).is_ok() { bytes.len() - rest.len() } else { bytes.len() + 1 }
}

/// The integer of `length` bytes that ends at `end`; `None` if the row ends before.
#[expect(clippy::inline_always, reason = "a call takes as long as the work")]
#[inline(always)]
fn integer(bytes: &[u8], end: usize, length: usize) -> Option<i64> {
    if length == 0 {
        return Some(0);
    }
    // Reads one word and shifts it, which extends the sign. The word ends or begins with the integer.
    let missing = 64 - 8 * length as u32;
    if let Some(word) = bytes.get(..end)?.last_chunk::<8>() {
        return Some(i64::from_le_bytes(*word) >> missing);
    }
    if let Some(word) = bytes[end - length..].first_chunk::<8>() {
        return Some(i64::from_le_bytes(*word) << missing >> missing);
    }
    // A row so short that no word of it has the integer.
    let number = bytes[end - length..end].iter().rfold(0, |number, byte| number << 8 | i64::from(*byte));
    Some(number << missing >> missing)
}

/// The integer in a column of an encoded row. `None` if the row has another value there, or is older than the column.
#[inline]
pub fn integer_at(bytes: &[u8], column: usize) -> Option<i64> {
    let mut rest = bytes;
    let count = length(&mut rest).ok()?;
    if column >= count {
        return None;
    }
    let mut at = bytes.len() - rest.len();
    for _ in 0..column {
        at = after(bytes, at);
    }
    match bytes.get(at) {
        Some(&tag @ INTEGER..FLOAT) => {
            let length = usize::from(tag - INTEGER);
            integer(bytes, at + 1 + length, length)
        }
        _ => None,
    }
}

/// Removes a value from the start of `bytes`, and decodes it.
pub fn decode_value(bytes: &mut &[u8]) -> Result<Value, Error> {
    let mut value = Value::Null;
    let end = decode_to(bytes, 0, &mut value)?;
    *bytes = &bytes[end..];
    Ok(value)
}

/// Decodes the value at a position in place, because moving it there would take longer than decoding it. Returns where
/// the next value begins.
#[expect(clippy::inline_always, reason = "a call takes as long as the work")]
#[inline(always)]
fn decode_to(bytes: &[u8], at: usize, value: &mut Value) -> Result<usize, Error> {
    if let Some(&tag @ INTEGER..FLOAT) = bytes.get(at) {
        let length = usize::from(tag - INTEGER);
        let end = at + 1 + length;
        if let Some(n) = integer(bytes, end, length) {
            value.set_integer(n);
            return Ok(end);
        }
    }
    decode_any(bytes, at, value)
}

fn decode_any(bytes: &[u8], at: usize, value: &mut Value) -> Result<usize, Error> {
    if let Some((kind, word, end)) = direct::word(bytes, at) {
        value.set_with(|| kind.value(word));
        return Ok(end);
    }
    let mut rest = bytes.get(at..).ok_or_else(early)?;
    let (tag, content) = content(&mut rest)?;
    let new = match tag {
        NULL => Value::Null,
        FALSE => Value::Boolean(false),
        TRUE => Value::Boolean(true),
        INTEGER..FLOAT => Value::Integer(integer(content, content.len(), content.len()).ok_or_else(early)?),
        FLOAT => Value::float(f64::from_le_bytes(content.try_into().expect("a float has eight bytes"))),
        _ if let [OTHER, other @ ..] = content => postcard::from_bytes(other)
            .map_err(|error| Error::Value(format!("a value in a row is damaged: {error}")))?,
        _ => decode_text(content)?,
    };
    value.set_with(|| new);
    Ok(bytes.len() - rest.len())
}

#[inline]
pub(crate) fn decode_text(content: &[u8]) -> Result<Value, Error> {
    match std::str::from_utf8(content) {
        Ok(text) => Ok(Value::Text(SmolStr::new(text))),
        Err(_) => Err(Error::Value("a text in a row is not UTF-8".into())),
    }
}

/// Decodes selected columns of a table's rows.
#[derive(Clone, Debug)]
pub struct Decoder {
    /// The column positions in ascending order, each with its place in the output.
    wanted: Vec<(usize, usize)>,
    /// For each of `wanted`, the value in rows that are older than the column; empty if all are NULL.
    missing: Vec<Value>,
    /// Places in the output that get the same value as an earlier one.
    repeated: Vec<(usize, usize)>,
    /// Whether all wanted columns are integers, and none is wanted twice.
    has_only_integers: bool,
    /// Places in the output, each with the only members that are needed of a JSONB object there.
    members: Vec<(usize, Vec<SmolStr>)>,
}

impl Decoder {
    /// Selects columns by their positions in the table, each with its place in the output. A position beyond the table's
    /// columns selects nothing.
    pub fn new(table: &Table, columns: impl Iterator<Item = (usize, usize)>) -> Self {
        let mut wanted: Vec<(usize, usize)> = columns.filter(|(column, _)| *column < table.columns.len()).collect();
        wanted.sort_unstable();
        let mut repeated = Vec::new();
        wanted.dedup_by(|(column, to), (before, from)| {
            let is_same = column == before;
            if is_same {
                repeated.push((*from, *to));
            }
            is_same
        });
        let is_null = |(column, _): &(usize, usize)| matches!(table.columns[*column].missing, Value::Null);
        let missing = if wanted.iter().all(is_null) {
            Vec::new()
        } else {
            wanted.iter().map(|(column, _)| table.columns[*column].missing.clone()).collect()
        };
        let has_only_integers =
            repeated.is_empty() && wanted.iter().all(|(column, _)| table.columns[*column].datatype.is_integer());
        Self { wanted, missing, repeated, has_only_integers, members: Vec::new() }
    }

    /// Allows to leave out all other members of a JSONB object.
    pub(crate) fn keep_members(&mut self, slot: usize, keys: Vec<SmolStr>) {
        if self.repeated.is_empty() {
            self.members.push((slot, keys));
        }
    }

    /// Writes the selected columns of a row to their places in `out`, and leaves the other places as they are.
    #[inline]
    pub fn decode(&self, bytes: &[u8], out: &mut [Value]) -> Result<(), Error> {
        if self.wanted.is_empty() || self.has_only_integers && self.decode_integers(bytes, out).is_some() {
            return Ok(());
        }
        self.decode_some(bytes, out)
    }

    /// The commonest case, in a loop that needs no stack. Gives up at a long text, a missing column, or damage.
    fn decode_integers(&self, bytes: &[u8], out: &mut [Value]) -> Option<()> {
        let count = usize::from(*bytes.first().filter(|count| **count < 0x80)?);
        let (mut at, mut position) = (1usize, 0);
        // Positions cannot overflow: each is compared with the length of the row before it grows by at most 242.
        let mut next = || {
            let tag = *bytes.get(at).filter(|tag| **tag != LONG)?;
            at = at.wrapping_add(1 + usize::from(LENGTHS[usize::from(tag)]));
            Some((tag, at))
        };
        for &(column, slot) in &self.wanted {
            if column >= count {
                return None;
            }
            for _ in position..column {
                next()?;
            }
            position = column + 1;
            // Dropping any other value would be a call.
            let value @ (Value::Null | Value::Integer(_)) = out.get_mut(slot)? else { return None };
            match next()? {
                (tag @ INTEGER..FLOAT, end) => value.set_integer(integer(bytes, end, usize::from(tag - INTEGER))?),
                (NULL, _) => value.set_with(|| Value::Null),
                _ => return None,
            }
        }
        Some(())
    }

    fn decode_some(&self, bytes: &[u8], out: &mut [Value]) -> Result<(), Error> {
        let mut rest = bytes;
        let count = length(&mut rest)?;
        let (mut at, mut position) = (bytes.len() - rest.len(), 0);
        for (nth, &(column, slot)) in self.wanted.iter().enumerate() {
            if column >= count {
                out[slot] = self.missing.get(nth).cloned().unwrap_or(Value::Null);
                continue;
            }
            while position < column {
                at = after(bytes, at);
                position += 1;
            }
            if let Some((_, keys)) = self.members.iter().find(|(place, _)| *place == slot)
                && let Some(object) = direct::members(bytes, at, keys)
            {
                out[slot] = object;
                continue;
            }
            at = decode_to(bytes, at, &mut out[slot])?;
            position += 1;
        }
        for &(from, to) in &self.repeated {
            out[to] = out[from].clone();
        }
        Ok(())
    }
}

impl Table {
    /// Like a [`Decoder`] that puts the columns into `out` in their order. It needs no setup, so it is faster for a single row.
    pub(crate) fn decode_columns(&self, bytes: &[u8], columns: &[usize], out: &mut [Value]) -> Result<(), Error> {
        let mut rest = bytes;
        let count = length(&mut rest)?.min(self.columns.len());
        let first = bytes.len() - rest.len();
        let (mut at, mut position) = (first, 0);
        for (&column, value) in columns.iter().zip(out) {
            if column >= count {
                *value = self.columns.get(column).map_or(Value::Null, |column| column.missing.clone());
                continue;
            }
            if column < position {
                (at, position) = (first, 0);
            }
            at = decode_to(bytes, (position..column).fold(at, |at, _| after(bytes, at)), value)?;
            position = column + 1;
        }
        Ok(())
    }

    /// Decodes a whole row. Leftover bytes are an error.
    pub fn decode_row(&self, bytes: &[u8]) -> Result<Row, Error> {
        let mut rest = bytes;
        let count = length(&mut rest)?;
        if count > self.columns.len() {
            return Err(Error::Value(format!("a row of table {:?} has {count} columns", self.qualified_name())));
        }
        let mut row = Vec::with_capacity(self.columns.len());
        for _ in 0..count {
            row.push(decode_value(&mut rest)?);
        }
        if !rest.is_empty() {
            return Err(Error::Value(format!("{} bytes of a row are left over", rest.len())));
        }
        // The row is older than the remaining columns.
        row.extend(self.columns[count..].iter().map(|column| column.missing.clone()));
        Ok(row)
    }
}

#[cfg(test)]
mod tests {
    use bolero::{TypeGenerator, check};

    use super::*;
    use crate::schema::Column;
    use crate::types::DataType;

    #[derive(Clone, Debug, TypeGenerator)]
    enum Any {
        Null,
        Boolean(bool),
        Integer(i64),
        Bits(u8, bool),
        Float(f64),
        Text(String),
        Long(u16),
    }

    impl Any {
        fn value(&self) -> Value {
            match self {
                Self::Null => Value::Null,
                Self::Boolean(b) => Value::Boolean(*b),
                Self::Integer(n) => Value::Integer(*n),
                Self::Bits(shift, negative) => {
                    let n = i64::MAX >> (shift % 64);
                    Value::Integer(if *negative { !n } else { n })
                }
                Self::Float(x) => Value::float(*x + 0.0),
                Self::Text(text) => Value::from(text.as_str()),
                Self::Long(length) => Value::from("x".repeat(usize::from(length % 600))),
            }
        }
    }

    /// A table whose columns have been added one by one, so that each has a value for older rows.
    fn table(columns: usize) -> Table {
        let column = |n: usize| Column {
            missing: Value::Integer(1000 + n as i64),
            ..Column::new(&format!("c{n}"), DataType::Integer)
        };
        Table {
            id: 1,
            columns: (0..columns).map(column).collect(),
            primary_key: vec![0],
            indexes: Vec::new(),
            ..Table::new("t", crate::types::Dialect::Orrery)
        }
    }

    fn decoder(table: &Table, wanted: &[usize]) -> Decoder {
        Decoder::new(table, wanted.iter().enumerate().map(|(slot, &column)| (column, slot)))
    }

    #[test]
    fn wanted_columns_come_back_in_any_order() {
        check!().with_type::<(Vec<Any>, u8, Vec<u8>)>().with_iterations(effort::scaled(30_000)).for_each(
            |(row, newer, wanted)| {
                let row: Row = row.iter().map(Any::value).collect();
                let table = table(row.len() + usize::from(newer % 3));
                let bytes = encode(&row);
                let mut full = row.clone();
                full.extend((row.len()..table.columns.len()).map(|n| Value::Integer(1000 + n as i64)));
                assert_eq!(table.decode_row(&bytes).unwrap(), full);
                // One beyond the last column stands for what is not in the row.
                let wanted: Vec<usize> = wanted.iter().map(|n| usize::from(*n) % (table.columns.len() + 1)).collect();
                // Nothing is written there, so what was in the output stays.
                full.push(Value::Null);
                for before in [Value::from("before"), Value::Integer(7)] {
                    *full.last_mut().unwrap() = before.clone();
                    let expected: Vec<Value> = wanted.iter().map(|column| full[*column].clone()).collect();
                    let mut out = vec![before; wanted.len()];
                    decoder(&table, &wanted).decode(&bytes, &mut out).unwrap();
                    assert_eq!(out, expected, "{row:?} {wanted:?}");
                }
            },
        );
    }

    #[test]
    fn every_cut_is_an_error() {
        check!().with_type::<Vec<Any>>().with_iterations(effort::scaled(500)).for_each(|row| {
            let row: Row = row.iter().map(Any::value).collect();
            let table = table(row.len());
            let mut bytes = encode(&row);
            for length in 0..bytes.len() {
                assert!(table.decode_row(&bytes[..length]).is_err());
            }
            bytes.push(0);
            assert!(table.decode_row(&bytes).is_err());
        });
    }

    #[test]
    fn bytes_from_outside_never_panic() {
        check!().with_type::<(Vec<u8>, Vec<u8>)>().with_iterations(effort::scaled(50_000)).for_each(
            |(bytes, wanted)| {
                let table = table(5);
                let wanted: Vec<usize> = wanted.iter().map(|n| usize::from(n % 6)).collect();
                let _ = table.decode_row(bytes);
                let _ = decoder(&table, &wanted).decode(bytes, &mut vec![Value::Null; wanted.len()]);
            },
        );
    }
}
