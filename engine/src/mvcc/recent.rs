//! The keys of the latest commits, to validate what a transaction has read without reading all of it again.
//!
//! A transaction that has read a whole table may commit only if nobody has changed the table since. A few commits came
//! since, and the table can have millions of rows. So the store looks for changes among the keys of these commits. They are
//! in memory only: after a restart, or if the snapshot is older than what is kept, the store scans the range. Both ways
//! find the same change, so replicas decide alike whatever they remember.

use std::collections::VecDeque;
use std::ops::Bound;

use super::Version;
use crate::storage::KeyRange;

knob! {
    /// How many keys are kept, unless a single commit has more.
    KEPT = "mvcc.recent_keys", 1 << 16, at least 0
}

pub(super) struct Recent {
    /// The position of each commit with its keys in ascending order. The oldest commit comes first.
    commits: VecDeque<(Version, Vec<Vec<u8>>)>,
    /// How many keys all commits have.
    keys: usize,
    /// All commits after this position are here.
    since: Version,
}

impl Recent {
    /// Knows nothing before the position `applied`.
    pub fn new(applied: Version) -> Self {
        Self { commits: VecDeque::new(), keys: 0, since: applied }
    }

    /// Adds a commit, and forgets the oldest ones if there are too many keys.
    pub fn push(&mut self, position: Version, keys: Vec<Vec<u8>>) {
        if keys.is_empty() {
            return;
        }
        self.keys += keys.len();
        self.commits.push_back((position, keys));
        let most = KEPT.get();
        while self.keys > most && self.commits.len() > 1 {
            let (position, keys) = self.commits.pop_front().expect("there are two");
            self.keys -= keys.len();
            self.since = position;
        }
    }

    /// Whether all changes after a position are known.
    pub fn covers(&self, position: Version) -> bool {
        position >= self.since
    }

    /// The keys that have changed after a position.
    pub fn keys_since(&self, position: Version) -> impl Iterator<Item = &Vec<u8>> {
        assert!(self.covers(position), "changes after {position} are forgotten");
        self.commits.iter().rev().take_while(move |(commit, _)| *commit > position).flat_map(|(_, keys)| keys)
    }

    /// The first key of a range that has changed after a position, and the first position at which it has.
    pub fn change_since(&self, range: &KeyRange, position: Version) -> Option<(&[u8], Version)> {
        assert!(self.covers(position), "changes after {position} are forgotten");
        let (start, end) = range;
        let after = self.commits.partition_point(|(commit, _)| *commit <= position);
        let mut first: Option<(&[u8], Version)> = None;
        for (commit, keys) in self.commits.range(after..) {
            let place = match start {
                Bound::Unbounded => 0,
                Bound::Included(start) => keys.partition_point(|key| key < start),
                Bound::Excluded(start) => keys.partition_point(|key| key <= start),
            };
            let Some(key) = keys.get(place) else { continue };
            let is_within = match end {
                Bound::Unbounded => true,
                Bound::Included(end) => key <= end,
                Bound::Excluded(end) => key < end,
            };
            // Of equal keys, the earlier commit counts.
            if is_within && first.is_none_or(|(first, _)| key.as_slice() < first) {
                first = Some((key, *commit));
            }
        }
        first
    }
}
