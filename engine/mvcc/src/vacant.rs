//! Lets scans jump over long runs of deleted keys.
//!
//! A deleted key keeps its versions as long as the past can be read. The index of a queue therefore begins with all jobs that were
//! ever done, and each poll would walk over them. So a scan reports a long run of keys that its snapshot does not see, and the
//! store remembers that this range is *vacant* at that position. A later scan that gets into the range jumps to its end.
//!
//! Commits pay nothing for this. A scan with a newer snapshot asks [`Recent`] for the first key of the range that has changed
//! since, and the range then ends before that key.

use std::collections::VecDeque;
use std::ops::{Bound, RangeBounds as _, RangeInclusive};

use super::Version;
use super::recent::Recent;
use engine_storage::KeyRange;

knob! {
    /// A scan reports a run of unseen keys each time that it has grown by so many.
    pub(super) RUN = "mvcc.vacant_run", 64, at least 1
}

const MOST_RANGES: usize = 32;

/// The range that was used last comes last.
#[derive(Default)]
pub(super) struct VacantRanges(VecDeque<Vacant>);

struct Vacant {
    keys: KeyRange,
    /// No snapshot at these positions sees one of the keys.
    positions: RangeInclusive<Version>,
}

impl Vacant {
    fn has(&self, key: &[u8]) -> bool {
        (self.keys.0.as_ref().map(Vec::as_slice), self.keys.1.as_ref().map(Vec::as_slice)).contains(&key)
    }

    /// Makes it hold up to the position `applied`. Returns false if the changes since are forgotten.
    fn renew(&mut self, recent: &Recent, applied: Version) -> bool {
        let (first, last) = self.positions.clone().into_inner();
        if !recent.covers_range(&self.keys, last) {
            return false;
        }
        if let Some((changed, _)) = recent.change_since(&self.keys, last) {
            probe!("a commit has shortened a range of deleted keys");
            self.keys.1 = Bound::Excluded(changed.to_vec());
        }
        self.positions = first..=applied;
        true
    }
}

impl VacantRanges {
    /// Takes the report that the snapshot `at` sees no key from `first` to `last`, in either direction. Returns a known range with
    /// `last` in which it sees none either.
    pub fn report(
        &mut self,
        [first, last]: [&[u8]; 2],
        at: Version,
        recent: &Recent,
        applied: Version,
    ) -> Option<KeyRange> {
        let all = &mut self.0;
        all.retain_mut(|known| at <= *known.positions.end() || !known.has(last) || known.renew(recent, applied));
        if let Some(found) = all.iter().rposition(|known| known.has(last) && known.positions.contains(&at)) {
            let known = all.remove(found)?;
            return Some(all.push_back_mut(known).keys.clone());
        }
        // One long scan must not push out all other ranges.
        all.retain(|known| !(*known.positions.start() == at && known.has(first)));
        if all.len() == MOST_RANGES {
            all.pop_front();
        }
        let keys = (Bound::Included(first.min(last).to_vec()), Bound::Included(first.max(last).to_vec()));
        all.push_back(Vacant { keys, positions: at..=at });
        None
    }
}
