//! A node of the tree: a slotted page with cells in the order of their keys.
//!
//! ```text
//! node    header | kind u8 | level u8 | count u16 | heap u16 | garbage u16 | prefix length u16 | last u16 | slots ...
//!         ... free ... | cells | prefix
//! slot    the position of a cell u16
//! cell    key length u16 | value length u16, with two flags in its highest bits | spill | key | value
//! spill   first page u32 | rest of the key u32 | rest of the value u32
//! ```
//!
//! A leaf has the level 0, and its values are those of the user. In a branch the values are the numbers of child pages,
//! and each key is a lower bound of the keys in its child. The first cell of a branch has no key: its child takes
//! everything below the second key.
//!
//! The cells leave out the prefix that all keys share. A new key between two others has it too, so only a key at either
//! end can shorten it, and then the node is packed again.
//!
//! Of a long key, a cell has only the first [`stored`] bytes, and a [`Spill`] says where the rest is. This module compares
//! and moves what is stored; [`super::tree`] reads the rest. An *indirect* cell says where its value is, see [`super::value`].

use std::cmp::Ordering;
use std::ops::Range;

use super::page::{Kind, Page, PageNo, put, u16_at, u32_at};

const LEVEL: usize = 17;
const COUNT: usize = 18;
const HEAP: usize = 20;
const GARBAGE: usize = 22;
const PREFIX: usize = 24;
const LAST: usize = 26;
const SLOTS: usize = 28;

const SLOT: usize = 2;
const CELL: usize = 4;
const SPILL: usize = 12;
/// Marks a cell with a spill in the length of its value.
const SPILLED: u16 = 1 << 15;
/// Marks an indirect cell there.
const INDIRECT: u16 = 1 << 14;

/// The most bytes of a key that a page of this size stores in a cell. Four cells with such keys fit into a branch.
#[inline]
pub(super) fn stored(page_size: usize) -> usize {
    page_size / 8
}

/// The most bytes of a cell. Four of them fit into a page, so a node can always be split.
#[inline]
fn most(page_size: usize) -> usize {
    (page_size - SLOTS) / 4
}

/// The rest of a pair that is too long for its cell, in a chain of other pages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Spill {
    pub page: PageNo,
    /// The bytes of the key there. Those of the value follow.
    pub key: u32,
    pub value: u32,
}

/// What a page stores of a pair.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cell<'a> {
    /// The stored part of the key, in two pieces: what its page shares, and the rest.
    pub prefix: &'a [u8],
    pub suffix: &'a [u8],
    pub value: &'a [u8],
    pub spill: Option<Spill>,
    /// Whether `value` only describes the value.
    pub is_indirect: bool,
}

impl<'a> Cell<'a> {
    #[inline]
    pub fn new(key: &'a [u8], value: &'a [u8], spill: Option<Spill>) -> Self {
        Self { prefix: &[], suffix: key, value, spill, is_indirect: false }
    }

    /// The stored part of the key.
    #[inline]
    pub fn key(&self) -> Vec<u8> {
        [self.prefix, self.suffix].concat()
    }

    /// Whether this is the stored part of the key.
    #[inline]
    pub fn has_key(&self, key: &[u8]) -> bool {
        key.strip_prefix(self.prefix) == Some(self.suffix)
    }

    #[inline]
    fn key_len(&self) -> usize {
        self.prefix.len() + self.suffix.len()
    }

    /// Whether the cell has the whole pair, as the user has it.
    #[inline]
    pub fn is_whole(&self) -> bool {
        self.spill.is_none() && !self.is_indirect
    }

    /// The same without its key.
    fn without_key(&self) -> Self {
        Self { value: self.value, ..Self::new(&[], &[], None) }
    }

    /// The child that a cell of a branch leads to.
    #[inline]
    pub fn child(&self) -> PageNo {
        u32_at(self.value, 0)
    }

    pub fn shares(&self, other: &Self) -> usize {
        let bytes = |cell: &Self| cell.prefix.iter().chain(cell.suffix);
        bytes(self).zip(bytes(other)).take_while(|(a, b)| a == b).count()
    }

    /// The bytes of this cell in a page, without its slot, if the page shares this many bytes of the key.
    #[inline]
    fn size(&self, shared: usize) -> usize {
        CELL + self.spill.map_or(0, |_| SPILL) + self.key_len() - shared.min(self.key_len()) + self.value.len()
    }

    #[inline]
    fn write(&self, shared: usize, out: &mut [u8]) {
        let mut at = 0;
        let mut push = |bytes: &[u8]| {
            out[at..at + bytes.len()].copy_from_slice(bytes);
            at += bytes.len();
        };
        let shared = shared.min(self.key_len());
        push(&((self.key_len() - shared) as u16).to_be_bytes());
        let flags = if self.spill.is_some() { SPILLED } else { 0 } | if self.is_indirect { INDIRECT } else { 0 };
        push(&(self.value.len() as u16 | flags).to_be_bytes());
        if let Some(Spill { page, key, value }) = self.spill {
            for number in [page, key, value] {
                push(&number.to_be_bytes());
            }
        }
        push(self.prefix.get(shared..).unwrap_or_default());
        push(&self.suffix[shared.saturating_sub(self.prefix.len())..]);
        push(self.value);
    }
}

/// Whether a pair needs no spill.
#[inline]
pub(super) fn fits_cell(key: &[u8], value: usize, page_size: usize) -> bool {
    key.len() <= stored(page_size) && SLOT + CELL + key.len() + value <= most(page_size)
}

/// The prefix that the keys of a node share. The first cell of a branch has no key.
fn shared(level: u8, cells: &[Cell<'_>]) -> usize {
    match &cells[usize::from(level > 0).min(cells.len())..] {
        [first, .., last] => first.shares(last),
        _ => 0,
    }
}

/// The cells as a node has them: the first one of a branch loses its key.
fn placed<'a>(level: u8, cells: &[Cell<'a>]) -> impl Iterator<Item = Cell<'a>> {
    let keyless = usize::from(level > 0);
    cells.iter().enumerate().map(move |(at, cell)| if at < keyless { cell.without_key() } else { *cell })
}

/// The bytes of a page that these cells need, including what all nodes begin with.
pub(super) fn packed(level: u8, cells: &[Cell<'_>]) -> usize {
    let shared = shared(level, cells);
    SLOTS + shared + placed(level, cells).map(|cell| SLOT + cell.size(shared)).sum::<usize>()
}

/// The cells of a leaf that is filled from left to right.
pub(super) struct Leaf<'a>(Vec<Cell<'a>>);

impl<'a> Leaf<'a> {
    pub fn of(page: &'a Page) -> Self {
        Self(page.cells())
    }

    pub fn into_cells(self) -> Vec<Cell<'a>> {
        self.0
    }

    /// Adds cells with ascending keys as long as a page needs at most `bytes` for all. Returns the first one that does not fit.
    /// They must have their keys in one piece.
    pub fn fill(&mut self, cells: impl Iterator<Item = Cell<'a>>, bytes: usize) -> Option<Cell<'a>> {
        let mut shared = self.0[0].key();
        let mut unshared = SLOTS + self.0.iter().map(|cell| SLOT + cell.size(0)).sum::<usize>();
        for cell in cells {
            if !cell.suffix.starts_with(&shared) {
                shared.truncate(self.0[0].shares(&cell));
            }
            unshared += SLOT + cell.size(0);
            // The page has the prefix once.
            if unshared - self.0.len() * shared.len() > bytes {
                return Some(cell);
            }
            self.0.push(cell);
        }
        None
    }
}

impl Page {
    #[inline]
    pub fn level(&self) -> u8 {
        self.bytes()[LEVEL]
    }

    /// The number of cells.
    #[inline]
    pub fn count(&self) -> usize {
        self.field(COUNT)
    }

    #[inline]
    fn field(&self, at: usize) -> usize {
        usize::from(u16_at(self.bytes(), at))
    }

    #[inline]
    fn set_field(&mut self, at: usize, value: usize) {
        put(self.bytes_mut(), at, (value as u16).to_be_bytes());
    }

    #[inline]
    pub fn prefix(&self) -> &[u8] {
        &self.bytes()[self.size() - self.field(PREFIX)..]
    }

    /// Reads what each search needs first: the header, the first slots and the prefix.
    #[inline]
    pub fn byte_of_each_end(&self) -> u8 {
        self.bytes()[LEVEL] | self.bytes()[LEVEL + 64] | self.bytes()[self.size() - 1]
    }

    /// Reads a byte of the cells at each eighth of a node, where a binary search takes its first three steps.
    #[inline]
    pub fn byte_of_each_eighth(&self) -> u8 {
        let count = self.count();
        (1..8).fold(0, |all, eighth| all | self.cell_bytes(count * eighth / 8)[CELL - 1])
    }

    /// The position of the first cell that has a key.
    #[inline]
    pub fn first_key(&self) -> usize {
        usize::from(self.level() > 0).min(self.count())
    }

    /// The bytes in use. The others are free, or garbage that packing frees.
    pub fn used(&self) -> usize {
        SLOTS + self.count() * SLOT + self.size() - self.field(HEAP) - self.field(GARBAGE)
    }

    pub fn is_underfull(&self) -> bool {
        self.used() < self.size() / 4
    }

    /// The bytes of a cell from its start on, to the end of the page.
    #[inline]
    fn cell_bytes(&self, position: usize) -> &[u8] {
        &self.bytes()[self.field(SLOTS + position * SLOT)..]
    }

    #[inline]
    pub fn cell(&self, position: usize) -> Cell<'_> {
        let prefix = if position < self.first_key() { &[] } else { self.prefix() };
        decode(prefix, self.cell_bytes(position)).expect("the page was checked")
    }

    #[inline]
    pub fn has_spill(&self, position: usize) -> bool {
        u16_at(self.cell_bytes(position), 2) & SPILLED != 0
    }

    /// Like [`Cell::is_whole`].
    #[inline]
    pub fn is_whole(&self, position: usize) -> bool {
        u16_at(self.cell_bytes(position), 2) & (SPILLED | INDIRECT) == 0
    }

    /// Where the suffix of a key begins in the page, and where its value is. `None` unless the cell [is whole](Cell::is_whole).
    #[inline]
    pub fn whole_pair(&self, position: usize) -> Option<(usize, Range<usize>)> {
        let start = self.field(SLOTS + position * SLOT);
        let (value, length) = (start + CELL + self.field(start), u16_at(self.bytes(), start + 2));
        (length & (SPILLED | INDIRECT) == 0).then_some((start + CELL, value..value + usize::from(length)))
    }

    pub fn cells(&self) -> Vec<Cell<'_>> {
        (0..self.count()).map(|position| self.cell(position)).collect()
    }

    /// Whether all cells lie within the page, so that the other functions can read them.
    pub fn is_sound_node(&self) -> bool {
        let (slots, end) = (SLOTS + self.count() * SLOT, self.size());
        let Some(cells) = end.checked_sub(self.field(PREFIX)) else { return false };
        slots <= self.field(HEAP)
            && self.field(HEAP) <= cells
            && self.field(GARBAGE) <= cells - self.field(HEAP)
            && (0..self.count()).all(|position| {
                let bytes = self.bytes().get(self.field(SLOTS + position * SLOT)..cells);
                let cell = bytes.and_then(|bytes| decode(&[], bytes));
                cell.is_some_and(|cell| {
                    cell.is_sound() && (self.level() == 0 || cell.value.len() == size_of::<PageNo>())
                })
            })
    }

    /// The number of stored keys that are less than `key`, and whether the next one is equal.
    pub fn locate(&self, key: &[u8]) -> (usize, bool) {
        let (mut from, mut to) = (self.first_key(), self.count());
        let prefix = self.prefix();
        let rest = match prefix.cmp(&key[..prefix.len().min(key.len())]) {
            Ordering::Equal => &key[prefix.len()..],
            Ordering::Less => return (to, false),
            Ordering::Greater => return (from, false),
        };
        while from < to {
            let middle = usize::midpoint(from, to);
            match compare(suffix(self.cell_bytes(middle)), rest) {
                Ordering::Less => from = middle + 1,
                Ordering::Equal => return (middle, true),
                Ordering::Greater => to = middle,
            }
        }
        (from, false)
    }

    /// Whether a short key lies between the key at a position, which is included, and the next one. False without both.
    #[inline]
    pub fn encloses(&self, position: usize, key: &[u8]) -> bool {
        let has_both = position >= self.first_key() && position + 1 < self.count();
        let Some(rest) = key.strip_prefix(self.prefix()).filter(|_| has_both) else { return false };
        let is_reached = |position| compare(suffix(self.cell_bytes(position)), rest).is_le();
        key.len() < stored(self.size()) && is_reached(position) && !is_reached(position + 1)
    }

    /// Whether an insertion here continues a run of ascending keys.
    pub fn continues(&self, position: usize) -> bool {
        position > 0 && position == self.field(LAST) + 1
    }

    /// Notes the position of the last insertion.
    pub fn set_last(&mut self, position: usize) {
        self.set_field(LAST, position);
    }

    /// Makes this page a node with these cells, which must fit.
    pub fn pack(&mut self, level: u8, cells: &[Cell<'_>]) {
        self.reset(Kind::Node);
        let shared = shared(level, cells);
        let mut heap = self.size() - shared;
        let bytes = self.bytes_mut();
        if let Some(last) = cells.last() {
            let key = last.key();
            bytes[heap..].copy_from_slice(&key[..shared]);
        }
        for (position, cell) in placed(level, cells).enumerate() {
            let size = cell.size(shared);
            heap -= size;
            cell.write(shared, &mut bytes[heap..heap + size]);
            put(bytes, SLOTS + position * SLOT, (heap as u16).to_be_bytes());
        }
        bytes[LEVEL] = level;
        self.set_field(COUNT, cells.len());
        self.set_field(HEAP, heap);
        self.set_field(PREFIX, shared);
        self.set_field(LAST, usize::from(u16::MAX));
    }

    /// Inserts a cell. Returns false, and changes nothing, if it does not fit.
    pub fn insert(&mut self, position: usize, cell: &Cell<'_>) -> bool {
        let shared = self.field(PREFIX);
        let size = cell.size(shared);
        let slots = SLOTS + self.count() * SLOT;
        if slots + SLOT + size > self.field(HEAP) || !self.covers(cell) {
            return self.insert_packed(position, cell);
        }
        let (count, heap) = (self.count(), self.field(HEAP) - size);
        let bytes = self.bytes_mut();
        cell.write(shared, &mut bytes[heap..heap + size]);
        let slot = SLOTS + position * SLOT;
        bytes.copy_within(slot..slots, slot + SLOT);
        put(bytes, slot, (heap as u16).to_be_bytes());
        self.set_field(COUNT, count + 1);
        self.set_field(HEAP, heap);
        self.set_last(position);
        true
    }

    /// Whether a key has the prefix of this node.
    fn covers(&self, cell: &Cell<'_>) -> bool {
        let mut key = cell.prefix.iter().chain(cell.suffix);
        self.prefix().iter().all(|byte| key.next() == Some(byte))
    }

    fn insert_packed(&mut self, position: usize, cell: &Cell<'_>) -> bool {
        let old = self.clone();
        let mut cells = old.cells();
        cells.insert(position, *cell);
        let fits = packed(old.level(), &cells) <= self.size();
        if fits {
            self.pack(old.level(), &cells);
            self.set_last(position);
        }
        fits
    }

    /// Removes a cell. The first one of a branch stays, because the next one would have to lose its key.
    pub fn remove(&mut self, position: usize) {
        if self.count() == 1 {
            return self.pack(self.level(), &[]);
        }
        let garbage = self.field(GARBAGE) + self.cell(position).size(self.field(PREFIX));
        let (count, slot) = (self.count(), SLOTS + position * SLOT);
        self.bytes_mut().copy_within(slot + SLOT..SLOTS + count * SLOT, slot);
        self.set_field(COUNT, count - 1);
        self.set_field(GARBAGE, garbage);
        self.set_field(LAST, usize::from(u16::MAX));
    }

    /// Replaces a cell by one with the same key. If the new one does not fit, only removes the old one, and returns
    /// false.
    pub fn replace(&mut self, position: usize, cell: &Cell<'_>) -> bool {
        let (shared, at) = (self.field(PREFIX), self.field(SLOTS + position * SLOT));
        let size = cell.size(shared);
        if self.cell(position).size(shared) == size {
            cell.write(shared, &mut self.bytes_mut()[at..at + size]);
            return true;
        }
        self.remove(position);
        self.insert(position, cell)
    }
}

/// A binary search for the last pair of a leaf up to a key, one step at a time.
pub(super) struct Bisection<'a> {
    leaf: &'a Page,
    /// The key without the prefix of the leaf.
    rest: &'a [u8],
    /// The keys before these are not greater than the key, and those behind are.
    open: Range<usize>,
}

impl<'a> Bisection<'a> {
    /// `None` for a key that is too long to compare.
    #[inline]
    pub fn new(leaf: &'a Page, key: &'a [u8]) -> Option<Self> {
        let (rest, open) = match key.strip_prefix(leaf.prefix()) {
            Some(rest) => (rest, 0..leaf.count()),
            None if key < leaf.prefix() => (key, 0..0),
            None => (key, leaf.count()..leaf.count()),
        };
        (key.len() < stored(leaf.size())).then_some(Self { leaf, rest, open })
    }

    #[inline]
    pub fn is_done(&self) -> bool {
        self.open.is_empty()
    }

    /// A byte of the cell that the next step compares.
    #[inline]
    pub fn next_byte(&self) -> u8 {
        if self.is_done() { 0 } else { self.leaf.cell_bytes(usize::midpoint(self.open.start, self.open.end))[CELL - 1] }
    }

    #[inline]
    pub fn step(&mut self) {
        self.compare_at(usize::midpoint(self.open.start, self.open.end));
    }

    #[inline]
    fn compare_at(&mut self, position: usize) {
        if self.open.contains(&position) {
            let Range { start, end } = self.open;
            let is_behind = compare(suffix(self.leaf.cell_bytes(position)), self.rest).is_gt();
            self.open = std::hint::select_unpredictable(is_behind, start..position, position + 1..end);
        }
    }

    /// The finished search for another key of the same leaf. It takes two comparisons if the keys are neighbours.
    #[inline]
    pub fn find_nearby(&self, key: &'a [u8], is_before: bool) -> Option<Self> {
        let (mut search, behind) = (Self::new(self.leaf, key)?, self.open.start);
        let guess = if is_before { behind.saturating_sub(2) } else { behind };
        search.compare_at(guess);
        search.compare_at(guess + 1);
        while !search.is_done() {
            search.step();
        }
        Some(search)
    }

    /// Whether it has ended before another search in its leaf.
    #[inline]
    pub fn is_before(&self, other: &Self) -> bool {
        self.open.start < other.open.start
    }

    /// The result after the last step. `None` if all keys of the leaf are greater.
    #[inline]
    pub fn found(&self) -> Option<Cell<'a>> {
        Some(self.leaf.cell(self.open.start.checked_sub(1)?))
    }
}

/// Like `cmp`. Behind the prefix of their node, most keys differ within a few bytes, for which a call takes too long.
#[inline]
fn compare(a: &[u8], b: &[u8]) -> Ordering {
    if let (Some(a), Some(b)) = (a.first_chunk(), b.first_chunk())
        && a != b
    {
        return u64::from_be_bytes(*a).cmp(&u64::from_be_bytes(*b));
    }
    if a.len().min(b.len()) < 8 { a.iter().cmp(b) } else { a.cmp(b) }
}

/// The key in a cell, without the prefix of its node.
#[inline]
fn suffix(bytes: &[u8]) -> &[u8] {
    let start = if u16_at(bytes, 2) & SPILLED == 0 { CELL } else { CELL + SPILL };
    &bytes[start..start + usize::from(u16_at(bytes, 0))]
}

/// Reads the cell at the start of these bytes. `None` if it goes past their end.
#[inline]
fn decode<'a>(prefix: &'a [u8], mut bytes: &'a [u8]) -> Option<Cell<'a>> {
    let head = bytes.split_off(..CELL)?;
    let (key, value) = (u16_at(head, 0), u16_at(head, 2));
    let spill = if value & SPILLED == 0 {
        None
    } else {
        let spill = bytes.split_off(..SPILL)?;
        Some(Spill { page: u32_at(spill, 0), key: u32_at(spill, 4), value: u32_at(spill, 8) })
    };
    let suffix = bytes.split_off(..usize::from(key))?;
    let is_indirect = value & INDIRECT != 0;
    Some(Cell {
        prefix,
        suffix,
        value: bytes.split_off(..usize::from(value & !(SPILLED | INDIRECT)))?,
        spill,
        is_indirect,
    })
}

#[cfg(test)]
mod tests {
    use bolero::check;

    use super::*;

    /// Inserts and removes keys with a shared beginning, in one node and in a sorted list.
    #[test]
    fn a_node_is_a_sorted_list() {
        check!().with_type::<Vec<(u8, u8, u8)>>().with_iterations(effort::scaled(1_000)).for_each(|steps| {
            let mut node = Page::new(512);
            node.pack(0, &[]);
            let mut list: Vec<(Vec<u8>, Vec<u8>)> = Vec::new();
            for &(action, key, length) in steps {
                let key = format!("{}{:03}", ["", "shared", "shared/and/more"][usize::from(key % 16).min(2)], key / 8);
                let (position, found) = node.locate(key.as_bytes());
                assert_eq!(list.binary_search_by(|(other, _)| (**other).cmp(key.as_bytes())).is_ok(), found);
                assert_eq!(list.partition_point(|(other, _)| **other < *key.as_bytes()), position);
                let value = vec![action; usize::from(length % 40)];
                let cell = Cell::new(key.as_bytes(), &value, None);
                if !found {
                    let before = node.clone();
                    let mut cells = before.cells();
                    cells.insert(position, cell);
                    let fits = packed(0, &cells) <= 512;
                    assert_eq!(node.insert(position, &cell), fits);
                    if fits {
                        list.insert(position, (key.into_bytes(), value));
                    } else {
                        assert_eq!(node, before);
                    }
                } else if action % 2 == 0 {
                    node.remove(position);
                    list.remove(position);
                } else if node.replace(position, &cell) {
                    list[position].1 = value;
                } else {
                    list.remove(position);
                }
                assert!(node.is_sound_node());
                let cells: Vec<_> = node.cells().iter().map(|cell| (cell.key(), cell.value.to_vec())).collect();
                assert_eq!(cells, list);
                assert!(packed(0, &node.cells()) <= node.used());
            }
        });
    }
}
