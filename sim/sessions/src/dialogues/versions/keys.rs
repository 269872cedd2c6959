//! The few keys of a round. The model knows each by its number, and a set of them is one word.

use std::ops::{Bound, RangeBounds as _};
use std::sync::LazyLock;

use engine::encoding::keycode::prefix_range;
use engine::mvcc::{ROWS, space};
use engine::storage::{KeyRange, Pair};

use crate::scene::Scene;

/// Has a bit for each key.
pub type KeySet = u32;

/// The value of each key. No two writes have the same one.
pub type Values = [Option<u32>; COUNT];

pub const TABLES: usize = 3;
/// What follows the prefix of a table in its rows and index entries. Some are direct successors, need escapes, or are long.
const SUFFIXES: [&[u8]; 7] =
    [b"\x18a", b"\x18a\0", b"\x18b", b"\x18c\xff", b"\x18d is a longer key", b"\x19\x01a", b"\x19\x01b"];

pub const SCHEMA: usize = 0;
pub const OBJECT: usize = 1;
const FIRST_DATA: usize = 2;
/// What a transaction with locks validates in place of [`OBJECT`].
pub const ALTERED: usize = FIRST_DATA + TABLES * SUFFIXES.len();
pub const COUNT: usize = ALTERED + 1;
pub const DATA: KeySet = (1 << ALTERED) - (1 << FIRST_DATA);

pub fn is_row(key: usize) -> bool {
    DATA & 1 << key != 0 && SUFFIXES[(key - FIRST_DATA) % SUFFIXES.len()][0] == 0x18
}

/// In ascending order.
pub static KEYS: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    let object = vec![space::OBJECT, b't'];
    let altered = space::altered(&object);
    let data = (0..TABLES).flat_map(|table| SUFFIXES.map(|suffix| [prefix(table), suffix].concat()));
    [vec![space::SCHEMA], object].into_iter().chain(data).chain([altered]).collect()
});

pub fn prefix(table: usize) -> &'static [u8] {
    const PREFIXES: [&[u8]; TABLES] = [&[ROWS, 0x19, 0xfe], &[ROWS, 0x19, 0xff], &[ROWS, 0x1a, 1, 0]];
    PREFIXES[table]
}

pub fn of_table(table: usize) -> KeySet {
    ((1 << SUFFIXES.len()) - 1) << (FIRST_DATA + table * SUFFIXES.len())
}

pub fn members(set: KeySet) -> impl Iterator<Item = usize> {
    (0..COUNT).filter(move |key| set & 1 << key != 0)
}

pub fn set_of(keys: impl Iterator<Item = usize>) -> KeySet {
    keys.fold(0, |set, key| set | 1 << key)
}

pub fn named(key: &[u8]) -> KeySet {
    KEYS.binary_search_by(|known| known.as_slice().cmp(key)).map_or(0, |key| 1 << key)
}

pub fn within(range: &KeyRange) -> KeySet {
    set_of((0..COUNT).filter(|&key| range.contains(&KEYS[key])))
}

pub fn encode(value: u32) -> Vec<u8> {
    [b"value".as_slice(), &value.to_be_bytes()].concat()
}

pub fn pairs(values: &Values, set: KeySet) -> impl Iterator<Item = Pair> {
    members(set).filter_map(|key| values[key].map(|value| (KEYS[key].clone(), encode(value))))
}

/// A key of one of the first `tables`, or now and then [`OBJECT`].
pub fn draw_key(scene: &mut Scene, tables: usize) -> usize {
    if scene.one_in(16) { OBJECT } else { FIRST_DATA + scene.below(tables * SUFFIXES.len()) }
}

/// A range within one of the first `tables`, or now and then the catalog.
pub fn draw_range(scene: &mut Scene, tables: usize) -> KeyRange {
    let table = scene.below(tables);
    match scene.below(16) {
        0 => prefix_range(&[space::OBJECT]),
        1..3 => prefix_range(prefix(table)),
        _ => draw_bounds(scene, FIRST_DATA + table * SUFFIXES.len(), SUFFIXES.len()),
    }
}

pub fn draw_wide_range(scene: &mut Scene) -> KeyRange {
    let (start, end) = draw_bounds(scene, 0, COUNT);
    [start, end].map(|bound| if scene.one_in(4) { Bound::Unbounded } else { bound }).into()
}

fn draw_bounds(scene: &mut Scene, first: usize, count: usize) -> KeyRange {
    let mut ends = [first + scene.below(count), first + scene.below(count)];
    if !scene.one_in(10) {
        ends.sort_unstable();
    }
    let bound = |key| if scene.one_in(2) { Bound::Included(key) } else { Bound::Excluded(key) };
    ends.map(|key| KEYS[key].clone()).map(bound).into()
}
