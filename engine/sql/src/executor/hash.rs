//! Row keys for joins, groups and DISTINCT, and their hashes.

use std::hash::{BuildHasherDefault, Hasher};

use multiversion::multiversion;

use super::batch::Batch;
use super::bytecode::{Compiled, project};
use super::evaluate::{Env, Tuple};
use crate::algebra::Expr;
use crate::error::{Failure, SqlState};
use crate::types::{Value, ordered};

/// The hash of a key without columns.
const SEED: u64 = 0x243f_6a88_85a3_08d3;
const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

/// Mixes a number into a hash by a folded multiplication: the high and the low half of the product, combined.
#[inline]
fn mix(hash: u64, n: u64) -> u64 {
    let product = u128::from(hash ^ n) * u128::from(MULTIPLIER);
    (product as u64) ^ (product >> 64) as u64
}

/// Does [`mix`] for each pair, with vector instructions. Those multiply only 32 bits, so each product consists of four.
#[multiversion(targets("x86_64+avx2"))]
fn mix_all(hashes: &mut [u64], words: &[u64]) {
    let (low, high) = (|n: u64| n & 0xffff_ffff, |n: u64| n >> 32);
    // The compiler could otherwise recognise the long multiplication, and use the scalar instruction.
    let [by_low, by_high] = std::hint::black_box([MULTIPLIER, high(MULTIPLIER)]).map(low);
    for (hash, word) in hashes.iter_mut().zip(words) {
        let n = *hash ^ word;
        let first = low(n).wrapping_mul(by_low);
        let second = high(n).wrapping_mul(by_low).wrapping_add(high(first));
        let third = low(n).wrapping_mul(by_high).wrapping_add(low(second));
        let upper = high(n).wrapping_mul(by_high).wrapping_add(high(second)).wrapping_add(high(third));
        *hash = (third << 32 | low(first)) ^ upper;
    }
}

/// The integer equal to a float, if there is one. Equal numbers must hash alike, whatever their types.
#[inline]
fn integer(x: f64) -> Option<i64> {
    // `as` saturates, so 2^63 would turn into `i64::MAX` and pass the round trip.
    (x == (x as i64) as f64 && x < 9_223_372_036_854_775_808.0).then_some(x as i64)
}

#[inline]
fn hash_value(hash: u64, value: &Value) -> u64 {
    match value {
        Value::Integer(n) => mix(hash, *n as u64),
        Value::Null => mix(hash, 0x6e75_6c6c),
        Value::Boolean(b) => mix(hash, 0x626f_6f6c + u64::from(*b)),
        Value::Float(x) => match integer(*x) {
            Some(n) => mix(hash, n as u64),
            None => mix(hash, if x.is_nan() { 0x006e_616e } else { x.to_bits().rotate_left(17) }),
        },
        Value::Text(text) => hash_bytes(hash, text.as_bytes()),
        other => hash_other(hash, other),
    }
}

#[inline]
fn hash_bytes(hash: u64, bytes: &[u8]) -> u64 {
    // The length is mixed in first, so the zero padding of the last word is not ambiguous.
    let (words, rest) = bytes.as_chunks::<8>();
    let hash = words.iter().fold(mix(hash, bytes.len() as u64), |hash, word| mix(hash, u64::from_le_bytes(*word)));
    mix(hash, rest.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte)))
}

#[inline(never)]
fn hash_other(hash: u64, value: &Value) -> u64 {
    match value {
        Value::Date(date) => mix(hash, date.0 as u64),
        Value::Timestamp(time) => mix(hash, time.0 as u64),
        Value::TimestampTz(time) => mix(hash, time.micros as u64),
        Value::Uuid(id) => hash_bytes(hash, id),
        Value::Array(_) | Value::Record(_) => value.parts().iter().fold(hash, hash_value),
        other => {
            let mut bytes = Vec::with_capacity(32);
            ordered::value_into(&mut bytes, other);
            hash_bytes(hash, &bytes)
        }
    }
}

/// Hashes the key columns of a row. Values that are the same (see [`same`](crate::functions::operators::same)) hash alike.
#[inline]
fn hash(row: &[Value], columns: &[usize]) -> u64 {
    columns.iter().fold(SEED, |hash, &column| hash_value(hash, &row[column]))
}

#[derive(Default)]
pub(super) struct AddressHasher(u64);

impl Hasher for AddressHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            self.0 = mix(self.0, u64::from(byte));
        }
    }

    fn write_usize(&mut self, n: usize) {
        self.0 = mix(self.0, n as u64);
    }
}

/// A map by address. Only for lookups: its iteration order would differ from run to run.
pub(super) type AddressMap<V> = hashbrown::HashMap<usize, V, BuildHasherDefault<AddressHasher>>;

/// The expressions of a key. If all of them are bare columns, a lookup copies nothing.
pub(super) struct Keys<'a> {
    exprs: Vec<&'a Expr>,
    /// Where the key's values stand: in the row itself or, if `computed` is set, in that.
    columns: Vec<usize>,
    computed: Option<Batch>,
    compiled: Vec<Compiled<'a>>,
    /// The keys of the batch that [`Keys::of`] goes through, unless they are interpreted.
    of_batch: Option<Batch>,
}

impl<'a> Keys<'a> {
    pub fn new(exprs: Vec<&'a Expr>) -> Self {
        let columns: Option<Vec<usize>> =
            exprs.iter().map(|expr| if let Expr::Column(column) = expr { Some(*column) } else { None }).collect();
        let computed = columns.is_none().then(|| Batch::new(exprs.len()));
        let columns = columns.unwrap_or_else(|| (0..exprs.len()).collect());
        Self { exprs, columns, computed, compiled: Vec::new(), of_batch: None }
    }

    /// The key of one row. The caller goes through each batch from position 0, where bytecode computes the keys of all its rows.
    #[inline]
    pub fn of<'r>(&'r mut self, rows: &'r Batch, position: usize, env: Env<'_>) -> Result<Key<'r>, Failure> {
        if self.computed.is_some() {
            return self.compute_one(rows, position, env);
        }
        Ok(Key { values: rows.row(position), columns: &self.columns })
    }

    #[inline(never)]
    fn compute_one(&mut self, rows: &Batch, position: usize, env: Env<'_>) -> Result<Key<'_>, Failure> {
        let (computed, columns) = (self.computed.as_mut().expect("the key is no bare column"), &self.columns);
        if position == 0 {
            self.of_batch = project(&mut self.compiled, self.exprs.iter().copied(), rows, env)?;
        }
        if let Some(keys) = &self.of_batch {
            return Ok(Key { values: keys.row(position), columns });
        }
        computed.truncate(0);
        compute(&self.exprs, rows.row(position), computed, env)?;
        Ok(Key { values: computed.row(0), columns })
    }

    /// Like [`Keys::of`], but `None` if the key's evaluation fails, as when a sum is out of range.
    pub fn of_any<'r>(
        &'r mut self,
        rows: &'r Batch,
        position: usize,
        env: Env<'_>,
    ) -> Result<Option<Key<'r>>, Failure> {
        match self.of(rows, position, env) {
            Ok(key) => Ok(Some(key)),
            Err(failure) if is_of_values(&failure) => Ok(None),
            Err(failure) => Err(failure),
        }
    }

    pub fn of_rows<'r>(&'r mut self, rows: &'r Batch, env: Env<'_>) -> Result<RowKeys<'r>, Failure> {
        let Some(computed) = &mut self.computed else { return Ok(RowKeys { rows, columns: &self.columns }) };
        if let Some(keys) = project(&mut self.compiled, self.exprs.iter().copied(), rows, env)? {
            *computed = keys;
            return Ok(RowKeys { rows: computed, columns: &self.columns });
        }
        *computed = Batch::with_capacity(self.exprs.len(), rows.len());
        rows.iter().try_for_each(|row| compute(&self.exprs, row, computed, env))?;
        Ok(RowKeys { rows: computed, columns: &self.columns })
    }

    /// Like [`Keys::of_rows`], but a key whose evaluation fails becomes NULL, and its position is appended to
    /// `unknown`.
    pub fn of_any_rows<'r>(
        &'r mut self,
        rows: &'r Batch,
        unknown: &mut Vec<u32>,
        env: Env<'_>,
    ) -> Result<RowKeys<'r>, Failure> {
        let Some(computed) = &mut self.computed else { return Ok(RowKeys { rows, columns: &self.columns }) };
        if let Some(keys) = project(&mut self.compiled, self.exprs.iter().copied(), rows, env)? {
            *computed = keys;
            return Ok(RowKeys { rows: computed, columns: &self.columns });
        }
        *computed = Batch::with_capacity(self.exprs.len(), rows.len());
        for (position, row) in rows.iter().enumerate() {
            match compute(&self.exprs, row, computed, env) {
                Ok(()) => {}
                Err(failure) if is_of_values(&failure) => {
                    computed.extend(Value::nulls(self.exprs.len()));
                    unknown.push(position as u32);
                }
                Err(failure) => return Err(failure),
            }
        }
        Ok(RowKeys { rows: computed, columns: &self.columns })
    }

    /// The columns, if the key consists of nothing else.
    pub fn bare_columns(&self) -> Option<&[usize]> {
        self.computed.is_none().then_some(&self.columns)
    }

    /// Whether any key is more than a bare column. Only then can its evaluation fail.
    pub fn are_computed(&self) -> bool {
        self.computed.is_some()
    }
}

/// Appends the values of the expressions for a row, or nothing if one fails.
fn compute(exprs: &[&Expr], row: &[Value], computed: &mut Batch, env: Env<'_>) -> Result<(), Failure> {
    let rows = computed.len();
    let fill = |values: &mut Vec<Value>| {
        exprs.iter().try_for_each(|expr| {
            values.push(env.evaluate(expr, Tuple::of(row))?);
            Ok(())
        })
    };
    computed.try_push_with(fill).inspect_err(|_| computed.truncate(rows))
}

/// Whether the error comes from the values, and not from limits, cancellation, temporary files or the store.
pub(super) fn is_of_values(failure: &Failure) -> bool {
    use SqlState as State;
    const OTHERS: [State; 8] = [
        State::QUERY_CANCELED,
        State::OUT_OF_MEMORY,
        State::DISK_FULL,
        State::IO_ERROR,
        State::INTERNAL_ERROR,
        State::SERIALIZATION_FAILURE,
        State::DEADLOCK_DETECTED,
        State::LOCK_NOT_AVAILABLE,
    ];
    matches!(failure, Failure::Sql(error) if !OTHERS.contains(&error.state))
}

/// A key in place: some columns of a row.
#[derive(Clone, Copy)]
pub(super) struct Key<'r> {
    pub values: &'r [Value],
    pub columns: &'r [usize],
}

impl<'r> Key<'r> {
    #[inline]
    pub fn image(self) -> Image {
        self.with_hash(hash(self.values, self.columns))
    }

    #[inline]
    fn with_hash(self, hash: u64) -> Image {
        let integer = self.integer();
        Image { hash, bits: integer.map_or(hash, |n| n as u64), is_integer: integer.is_some() }
    }

    /// The integer that equals the key, if there is one.
    #[inline]
    pub fn integer(self) -> Option<i64> {
        match self.columns {
            [column] => match &self.values[*column] {
                Value::Integer(n) => Some(*n),
                Value::Float(x) => integer(*x),
                _ => None,
            },
            _ => None,
        }
    }

    pub fn iter(self) -> impl Iterator<Item = &'r Value> {
        self.columns.iter().map(move |&column| &self.values[column])
    }

    /// Whether the key can equal another one: it has no NULL.
    #[inline]
    pub fn is_comparable(self) -> bool {
        !self.iter().any(|value| matches!(value, Value::Null))
    }
}

#[derive(Clone, Copy)]
pub(super) struct RowKeys<'r> {
    rows: &'r Batch,
    columns: &'r [usize],
}

impl<'r> RowKeys<'r> {
    #[inline]
    pub fn key(self, position: usize) -> Key<'r> {
        Key { values: self.rows.row(position), columns: self.columns }
    }

    pub fn iter(self) -> impl Iterator<Item = Key<'r>> {
        self.rows.iter().map(move |values| Key { values, columns: self.columns })
    }

    /// Hashes one column after the other, so that a column of integers can go through [`mix_all`].
    fn hashes(self) -> Vec<u64> {
        let (mut hashes, mut words) = (vec![SEED; self.rows.len()], Vec::with_capacity(self.rows.len()));
        for &column in self.columns {
            let values = |from| (from..self.rows.len()).map(|position| &self.rows.row(position)[column]);
            words.clear();
            words.extend(
                values(0).map_while(|value| if let Value::Integer(n) = value { Some(*n as u64) } else { None }),
            );
            mix_all(&mut hashes, &words);
            for (hash, value) in hashes[words.len()..].iter_mut().zip(values(words.len())) {
                *hash = hash_value(*hash, value);
            }
        }
        hashes
    }

    pub fn images(self) -> impl Iterator<Item = Image> {
        self.iter().zip(self.hashes()).map(|(key, hash)| key.with_hash(hash))
    }

    /// The images of the keys in order; `None` for those with a NULL, which equal nothing.
    pub fn comparable_images(self) -> impl Iterator<Item = Option<Image>> {
        self.iter().zip(self.hashes()).map(|(key, hash)| key.is_comparable().then(|| key.with_hash(hash)))
    }
}

/// A digest of a key: enough to reject most different keys without reading them, and to identify a single integer.
#[derive(Clone, Copy)]
pub(super) struct Image {
    pub hash: u64,
    /// The key itself if it is a single integer, else its hash.
    pub bits: u64,
    pub is_integer: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_has_the_hashes_of_its_rows() {
        let mut rows = Batch::new(2);
        for n in (0..100).map(|n| mix(SEED, n) as i64).chain([0, -1, i64::MIN, i64::MAX]) {
            rows.push(&[Value::Integer(n), if rows.len() == 50 { Value::Null } else { Value::Integer(!n) }]);
        }
        let keys = RowKeys { rows: &rows, columns: &[1, 0] };
        assert_eq!(keys.hashes(), keys.iter().map(|key| key.image().hash).collect::<Vec<_>>());
    }
}
