//! A map from integers that lie close together to their numbers: an array with a slot for every integer of a range.
//!
//! A lookup reads one slot of 4 bytes, where a hash table compares an entry of 16. Column stores call the join that
//! this makes possible a perfect hash join.

/// An empty slot.
const NONE: u32 = u32::MAX;

/// The most slots per integer, without the margins. Including these, which add half as many, the array takes about as
/// much memory as a hash table at its largest.
const PLACES: u64 = 6;

pub(super) struct Dense {
    /// The integer of the first slot.
    first: i64,
    numbers: Vec<u32>,
}

impl Dense {
    /// An empty map for `count` integers of a range, or `None` if they lie too far apart.
    pub fn between(least: i64, greatest: i64, count: usize) -> Option<Self> {
        let mut dense = Self { first: least, numbers: Vec::new() };
        dense.reach(least, greatest, count).then_some(dense)
    }

    /// The slot of an integer; beyond the end if it has none.
    #[inline]
    fn place(&self, n: i64) -> usize {
        // An integer below the first one wraps around to a position beyond the end.
        usize::try_from(n.wrapping_sub(self.first) as u64).unwrap_or(usize::MAX)
    }

    #[inline]
    pub fn get(&self, n: i64) -> Option<u32> {
        self.numbers.get(self.place(n)).copied().filter(|number| *number != NONE)
    }

    /// Sets the number of an integer, which must have a slot.
    pub fn set(&mut self, n: i64, number: u32) {
        assert_ne!(number, NONE, "the number of no integer");
        let place = self.place(n);
        self.numbers[place] = number;
    }

    /// Grows the array to a range that holds all `count` integers. Returns false, and changes nothing, if they lie too
    /// far apart.
    pub fn reach(&mut self, least: i64, greatest: i64, count: usize) -> bool {
        if self.place(least) < self.numbers.len() && self.place(greatest) < self.numbers.len() {
            return true;
        }
        let size = greatest.abs_diff(least).saturating_add(1);
        if size > PLACES.saturating_mul(count as u64) {
            return false;
        }
        // Margins on both sides, or integers that arrive alternately below and above would copy the array each time.
        let beyond = (size / 4) as i64;
        let first = least.saturating_sub(beyond);
        let last = greatest.saturating_add(beyond);
        let before = std::mem::replace(self, Self { first, numbers: vec![NONE; last.abs_diff(first) as usize + 1] });
        before.iter().for_each(|(n, number)| self.set(n, number));
        true
    }

    /// The integers with their numbers, in ascending order of the integers.
    pub fn iter(&self) -> impl Iterator<Item = (i64, u32)> {
        let numbered = self.numbers.iter().enumerate().filter(|(_, number)| **number != NONE);
        numbered.map(|(place, number)| (self.first + place as i64, *number))
    }
}
