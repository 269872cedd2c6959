//! The keys of the latest commits, to validate what a transaction has read without reading all of it again.
//!
//! A transaction that has read a whole table may commit only if nobody has changed the table since. A few commits came
//! since, and the table can have millions of rows. So the store looks for changes among the keys of these commits. They are
//! in memory only: after a restart, or if the snapshot is older than what is kept, the store scans the range. Both ways
//! find the same change, so replicas decide alike whatever they remember.
//!
//! Of the commits whose keys are forgotten, the tables are kept. So a long transaction needs no scan of a table that the others
//! have left alone.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::{Bound, Range, RangeBounds as _};

use super::Version;
use super::space::group_of;
use engine_base::latch::Latch;
use engine_storage::{KeyRange, Packed};

knob! {
    /// How many keys are kept, unless a single commit has more.
    pub(super) KEPT = "mvcc.recent_keys", 1 << 16, at least 0
}

/// The keys share one buffer. An allocation for each would be freed long after its use, which costs cache misses.
pub(super) struct Recent {
    /// The position of each commit, and the numbers of its keys, which ascend. The oldest commit comes first.
    commits: VecDeque<(Version, Range<usize>)>,
    /// Begins with keys that are forgotten, and ends with those of a commit that is under way.
    keys: Packed,
    /// All commits after this position are here.
    since: Version,
    /// For each table, the last forgotten commit that has changed it.
    tables: BTreeMap<Vec<u8>, Version>,
    /// All forgotten commits after this position are in `tables`.
    tables_since: Version,
    summary: Latch<Summary>,
}

/// For each table, the last of the kept commits that has changed it. Readers bring it up to date, so a commit pays nothing for it.
#[derive(Default)]
struct Summary {
    tables: BTreeMap<Vec<u8>, Version>,
    up_to: Version,
}

impl Recent {
    /// Knows nothing before the position `applied`.
    pub fn new(applied: Version) -> Self {
        Self {
            commits: VecDeque::new(),
            keys: Packed::default(),
            since: applied,
            tables: BTreeMap::new(),
            tables_since: applied,
            summary: Latch::default(),
        }
    }

    fn end(&self) -> usize {
        self.commits.back().map_or(0, |(_, keys)| keys.end)
    }

    /// Begins a commit, and drops the keys of one that has failed.
    pub fn begin(&mut self) {
        self.keys.truncate(self.end());
    }

    /// Adds a key to the commit under way. Returns whether it is greater than the key before.
    pub fn add(&mut self, key: &[u8]) -> bool {
        let ascends = self.keys.len() == self.end() || self.keys.get(self.keys.len() - 1) < key;
        self.keys.push_with(|bytes| bytes.extend_from_slice(key));
        ascends
    }

    /// Ends the commit under way, and forgets the oldest ones if there are too many keys.
    pub fn commit(&mut self, position: Version) {
        let (start, end, most) = (self.end(), self.keys.len(), KEPT.get());
        if start == end {
            return;
        }
        let last = self.commits.back().map_or(self.since, |(last, _)| *last);
        assert!(last < position, "the keys of position {position} come after those of {last}");
        while let Some((forgotten, keys)) = self.commits.pop_front_if(|(_, keys)| end - keys.start > most) {
            self.forget(forgotten, keys);
        }
        self.commits.push_back((position, start..end));
        let first = self.commits[0].1.start;
        if first > end / 2 {
            self.keys.remove_first(first);
            self.commits.iter_mut().for_each(|(_, keys)| *keys = keys.start - first..keys.end - first);
        }
    }

    fn forget(&mut self, position: Version, keys: Range<usize>) {
        self.since = self.since.max(position);
        for table in keys.map(|number| group_of(self.keys.get(number))) {
            match self.tables.get_mut(table) {
                Some(last) => *last = position.max(*last),
                None => drop(self.tables.insert(table.to_vec(), position)),
            }
        }
        if self.tables.len() > KEPT.get() {
            (self.tables, self.tables_since) = (BTreeMap::new(), self.since);
        }
    }

    /// Notes a commit of which only the tables are known. It counts as forgotten, while the keys of earlier ones stay.
    pub fn commit_tables(&mut self, position: Version, tables: BTreeSet<Vec<u8>>) {
        self.tables.extend(tables.into_iter().map(|table| (table, position)));
        self.since = position;
    }

    /// The tables in a range that forgotten commits have changed after a position, as prefixes. `None` if they are not known.
    pub fn forgotten_tables(&self, (start, end): &KeyRange, position: Version) -> Option<impl Iterator<Item = &[u8]>> {
        let first = match start {
            Bound::Included(key) | Bound::Excluded(key) => group_of(key),
            Bound::Unbounded => &[],
        };
        let is_within = move |table: &Vec<u8>| (Bound::Unbounded, end.as_ref()).contains(table);
        let tables = self.tables.range::<[u8], _>((Bound::Included(first), Bound::Unbounded));
        let tables = tables.take_while(move |(table, _)| !self.covers(position) && is_within(table));
        let changed = tables.filter(move |(_, last)| **last > position).map(|(table, _)| table.as_slice());
        (position >= self.tables_since).then_some(changed)
    }

    /// A position after which a table has not changed.
    pub fn last_change(&self, table: &[u8]) -> Version {
        assert_eq!(group_of(table), table, "it is the prefix of a table");
        let summary = &mut *self.summary.write();
        if summary.tables.len() > KEPT.get() {
            *summary = Summary::default();
        }
        let known = self.commits.partition_point(|(commit, _)| *commit <= summary.up_to);
        for (commit, keys) in self.commits.range(known..) {
            for changed in keys.clone().map(|number| group_of(self.keys.get(number))) {
                match summary.tables.get_mut(changed) {
                    Some(last) => *last = *commit,
                    None => drop(summary.tables.insert(changed.to_vec(), *commit)),
                }
            }
            summary.up_to = *commit;
        }
        let changes = summary.tables.get(table).into_iter().chain(self.tables.get(table));
        changes.copied().fold(self.tables_since, Version::max)
    }

    /// The first of these keys that is not `before`.
    fn search(&self, keys: &Range<usize>, before: impl Fn(&[u8]) -> bool) -> Option<&[u8]> {
        let Range { mut start, mut end } = *keys;
        while start < end {
            let middle = start.midpoint(end);
            if before(self.keys.get(middle)) { start = middle + 1 } else { end = middle }
        }
        (start < keys.end).then(|| self.keys.get(start))
    }

    /// Whether all changes after a position are known.
    pub fn covers(&self, position: Version) -> bool {
        position >= self.since
    }

    /// Whether all changes of a range after a position are known.
    pub fn covers_range(&self, range: &KeyRange, position: Version) -> bool {
        self.forgotten_tables(range, position).is_some_and(|mut tables| tables.next().is_none())
    }

    /// The keys that have changed after a position, without the forgotten ones.
    pub fn keys_since(&self, position: Version) -> impl Iterator<Item = &[u8]> {
        self.commits
            .iter()
            .rev()
            .take_while(move |(commit, _)| *commit > position)
            .flat_map(|(_, keys)| keys.clone())
            .map(|number| self.keys.get(number))
    }

    /// The first key of a range that has changed after a position, and the first position at which it has.
    pub fn change_since(&self, range: &KeyRange, position: Version) -> Option<(&[u8], Version)> {
        assert!(self.covers_range(range, position), "changes after {position} are forgotten");
        let (start, end) = range;
        let after = self.commits.partition_point(|(commit, _)| *commit <= position);
        let mut first: Option<(&[u8], Version)> = None;
        for (commit, keys) in self.commits.range(after..) {
            let before = |key: &[u8]| match start {
                Bound::Unbounded => false,
                Bound::Included(start) => *key < **start,
                Bound::Excluded(start) => *key <= **start,
            };
            let Some(key) = self.search(keys, before) else { continue };
            let is_within = match end {
                Bound::Unbounded => true,
                Bound::Included(end) => *key <= **end,
                Bound::Excluded(end) => *key < **end,
            };
            // Of equal keys, the earlier commit counts.
            if is_within && first.is_none_or(|(first, _)| key < first) {
                first = Some((key, *commit));
            }
        }
        first
    }
}
