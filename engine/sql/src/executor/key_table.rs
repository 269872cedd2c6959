//! A set of distinct keys, numbered in the order of insertion. Callers iterate by number, so hashes never affect the
//! order of results.
//!
//! Single integers that lie close together are kept in an array ([`Dense`]), all other keys in a hash table.

use hashbrown::HashTable;

use super::dense::Dense;
use super::hash::{Image, Key};
use crate::functions::operators::same;
use crate::types::Value;

/// Below this number of integers, an array is not worth it.
const SOME: usize = 16;

#[derive(Default)]
pub(super) struct KeyTable {
    width: usize,
    values: Vec<Value>,
    hashes: Vec<u64>,
    /// The keys that are not in `dense`.
    table: HashTable<Entry>,
    /// If present, it has all keys that are integers.
    dense: Option<Dense>,
    integers: Integers,
}

/// The number of a key, with its [`Image`] except for the hash, which stands in `hashes`.
#[derive(Clone, Copy)]
struct Entry {
    bits: u64,
    is_integer: bool,
    number: u32,
}

/// How many keys are integers, and their range.
#[derive(Clone, Copy)]
struct Integers {
    count: usize,
    least: i64,
    greatest: i64,
}

impl Integers {
    fn with(self, n: i64) -> Self {
        Self { count: self.count + 1, least: self.least.min(n), greatest: self.greatest.max(n) }
    }
}

impl Default for Integers {
    fn default() -> Self {
        Self { count: 0, least: i64::MAX, greatest: i64::MIN }
    }
}

impl KeyTable {
    pub fn new(width: usize) -> Self {
        Self { width, ..Self::default() }
    }

    pub fn len(&self) -> usize {
        self.hashes.len()
    }

    /// Approximate size of a key in bytes, its share of the tables included.
    pub fn size_of(key: Key<'_>) -> usize {
        let texts = key.iter().map(Value::heap_size);
        40 + size_of::<Value>() * key.columns.len() + texts.sum::<usize>()
    }

    /// The key with a number.
    pub fn key(&self, number: usize) -> &[Value] {
        &self.values[number * self.width..(number + 1) * self.width]
    }

    /// Makes room for more keys.
    pub fn reserve(&mut self, keys: usize) {
        self.values.reserve(keys * self.width);
        self.hashes.reserve(keys);
    }

    #[inline]
    pub fn find(&self, image: Image, key: Key<'_>) -> Option<usize> {
        if image.is_integer
            && let Some(dense) = &self.dense
        {
            return dense.get(image.bits as i64).map(|number| number as usize);
        }
        let equal = |entry: &Entry| {
            (entry.bits, entry.is_integer) == (image.bits, image.is_integer)
                && (image.is_integer || self.key(entry.number as usize).iter().zip(key.iter()).all(|(a, b)| same(a, b)))
        };
        self.table.find(image.hash, equal).map(|entry| entry.number as usize)
    }

    /// Adds a key that the table does not have, and returns its number.
    pub fn insert(&mut self, image: Image, key: Key<'_>) -> usize {
        let number = self.hashes.len();
        self.values.extend(key.iter().cloned());
        self.hashes.push(image.hash);
        let Image { hash, bits, is_integer } = image;
        let entry = Entry { bits, is_integer, number: u32::try_from(number).expect("memory is limited to fewer keys") };
        if !is_integer || !self.insert_dense(entry) {
            let hashes = &self.hashes;
            self.table.insert_unique(hash, entry, |entry| hashes[entry.number as usize]);
        }
        number
    }

    /// The numbers of all keys that are integers, if these lie close together.
    pub fn dense(&self) -> Option<&Dense> {
        self.dense.as_ref()
    }

    /// Fills an empty table at once, if the keys are distinct integers that lie close together, as those of a primary key
    /// often do. Otherwise returns false, and changes nothing. A whole float is stored as the integer that it equals.
    pub fn fill_dense(&mut self, images: &[Option<Image>]) -> bool {
        assert_eq!(self.len(), 0, "the table is empty");
        let numbers =
            images.iter().map_while(|image| image.filter(|image| image.is_integer)).map(|image| image.bits as i64);
        let Integers { count, least, greatest } = numbers.clone().fold(Integers::default(), Integers::with);
        if count < SOME.max(images.len()) {
            return false;
        }
        let Some(mut dense) = Dense::between(least, greatest, count) else { return false };
        for (number, n) in numbers.clone().enumerate() {
            if dense.get(n).is_some() {
                return false;
            }
            dense.set(n, number as u32);
        }
        self.values.extend(Value::nulls(count));
        self.values.iter_mut().zip(numbers).for_each(|(value, n)| value.set_integer(n));
        self.hashes.reserve(count);
        self.hashes.extend(images.iter().flatten().map(|image| image.hash));
        (self.dense, self.integers) = (Some(dense), Integers { count, least, greatest });
        true
    }

    /// Adds an integer to the array, if there is one or it is time for one. Returns false if the key belongs in the
    /// hash table.
    fn insert_dense(&mut self, entry: Entry) -> bool {
        let n = entry.bits as i64;
        self.integers = self.integers.with(n);
        let Integers { count, least, greatest } = self.integers;
        let hashes = &self.hashes;
        // Checks for density only when the count reaches a power of two, so all conversions together cost no more than
        // the insertions. Skips it if most keys are not integers.
        let most = 2 * count >= self.hashes.len();
        if self.dense.is_none() && most && count >= SOME && count.is_power_of_two() {
            self.dense = Dense::between(least, greatest, count);
            if let Some(dense) = &mut self.dense {
                for entry in self.table.iter().filter(|entry| entry.is_integer) {
                    dense.set(entry.bits as i64, entry.number);
                }
                self.table.retain(|entry| !entry.is_integer);
                self.table.shrink_to_fit(|entry| hashes[entry.number as usize]);
            }
        }
        let Some(dense) = &mut self.dense else { return false };
        if dense.reach(least, greatest, count) {
            dense.set(n, entry.number);
            return true;
        }
        // The integers have spread too far for an array: back to the hash table.
        for (n, number) in dense.iter() {
            let entry = Entry { bits: n as u64, is_integer: true, number };
            self.table.insert_unique(hashes[number as usize], entry, |entry| hashes[entry.number as usize]);
        }
        self.dense = None;
        false
    }

    /// The number of columns per key.
    pub fn width(&self) -> usize {
        self.width
    }

    /// Removes all keys, in time proportional to their number. Clearing a hash table takes time proportional to its
    /// capacity, so a table that is much too large is dropped instead.
    pub fn clear(&mut self) {
        self.values.clear();
        self.hashes.clear();
        if self.table.capacity() / 8 > self.table.len() {
            self.table = HashTable::new();
        }
        self.table.clear();
        (self.dense, self.integers) = Default::default();
    }
}

#[cfg(test)]
mod tests {
    use bolero::check;

    use super::*;

    /// A run of keys: their distance, the first one, and how many.
    type Run = (u8, i64, u8);

    fn keys(runs: &[Run]) -> impl Iterator<Item = Value> {
        runs.iter().take(8).flat_map(|&(kind, start, count)| {
            let step = [1, -1, 3, 7, 40, i64::MAX / 100][usize::from(kind % 6)];
            let start = match kind >> 6 {
                0 => start % 1000,
                1 => i64::MIN.wrapping_add(start % 1000),
                2 => i64::MAX.wrapping_add(start % 1000),
                _ => start,
            };
            (0..i64::from(count % 64)).map(move |n| {
                let n = start.wrapping_add(n.wrapping_mul(step));
                match kind >> 3 & 7 {
                    0 if n % 5 == 0 => Value::Null,
                    1 if n % 3 == 0 => Value::Float(n as f64),
                    2 if n % 3 == 0 => Value::Float(n as f64 + 0.5),
                    3 if n % 3 == 0 => Value::from(n.to_string()),
                    _ => Value::Integer(n),
                }
            })
        })
    }

    #[test]
    fn keys_have_the_numbers_in_which_they_came() {
        check!().with_type::<(bool, Vec<Run>)>().with_iterations(effort::scaled(2_000)).for_each(|(two, runs)| {
            let width = if *two { 2 } else { 1 };
            let columns: Vec<usize> = (0..width).collect();
            let mut table = KeyTable::new(width);
            let mut model = Vec::<Vec<Value>>::new();
            for value in keys(runs) {
                let values = vec![value; width];
                let key = Key { values: &values, columns: &columns };
                let expected = model.iter().position(|other| other.iter().zip(&values).all(|(a, b)| same(a, b)));
                assert_eq!(table.find(key.image(), key), expected, "{values:?}");
                if expected.is_none() {
                    assert_eq!(table.insert(key.image(), key), model.len());
                    model.push(values);
                }
            }
            for (number, values) in model.iter().enumerate() {
                let key = Key { values, columns: &columns };
                assert_eq!(table.find(key.image(), key), Some(number), "{values:?}");
                assert!(table.key(number).iter().zip(values).all(|(a, b)| same(a, b)), "{values:?}");
            }
        });
    }

    #[test]
    fn to_forget_a_few_keys_takes_no_time_for_those_before() {
        let mut table = KeyTable::new(1);
        for count in [10_000, 1] {
            for n in 0..count {
                let key = Key { values: &[Value::Float(f64::from(n) + 0.5)], columns: &[0] };
                assert_eq!(table.insert(key.image(), key), n as usize);
            }
            table.clear();
            assert_eq!(table.len(), 0);
        }
        assert!(table.table.capacity() < 100, "room for {} keys is cleared each time", table.table.capacity());
    }
}
