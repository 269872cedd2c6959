//! Figures about each table, from which a caller decides when to collect garbage: what commits [write](Written) to it, and a
//! [`Count`] of what it has. They are estimates, and nothing that a transaction reads depends on them.

use std::collections::BTreeMap;
use std::ops::AddAssign;

use super::Store;
use crate::layout::{self, VersionRef};
use crate::space::{self, RETIRED};
use crate::stages::{Fate, Parts, StageId};
use crate::{Error, Version};
use engine_storage::Storage;
use engine_storage::encoding::keycode::prefix_range;

knob! {
    /// How many bytes of versions a step of a count reads.
    COUNT_STEP = "mvcc.count_step", 1 << 17, at least 1
}

/// A count divides the readable positions into so many periods.
const PERIODS: u64 = 64;

/// What commits have written to a table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Written {
    pub versions: u64,
    pub bytes: u64,
    /// The versions that are not of index entries.
    pub rows: u64,
    /// Whether the table or one of its indexes was retired.
    pub retires: bool,
}

/// By the part that all keys of the table begin with.
type Writes = BTreeMap<Vec<u8>, Written>;

impl AddAssign for Written {
    fn add_assign(&mut self, other: Self) {
        self.versions += other.versions;
        self.bytes += other.bytes;
        self.rows += other.rows;
        self.retires |= other.retires;
    }
}

/// The writes that nobody has taken yet, by their stage.
#[derive(Default)]
pub(super) struct Tally(BTreeMap<Option<StageId>, Writes>);

impl Tally {
    pub fn note(&mut self, stage: Option<StageId>, key: &[u8], value: Option<&[u8]>) {
        let retired = key.strip_prefix(&[RETIRED]);
        let table = space::table_of(retired.unwrap_or(key));
        if !space::is_data(table) {
            return;
        }
        let bytes = (key.len() + value.map_or(0, <[u8]>::len)) as u64;
        let written = Written { versions: 1, bytes, rows: space::is_row(key).into(), retires: retired.is_some() };
        let writes = self.0.entry(stage).or_default();
        match writes.get_mut(table) {
            Some(earlier) => *earlier += written,
            None => drop(writes.insert(table.to_vec(), written)),
        }
    }
}

impl<S: Storage> Store<S> {
    /// Lets the store note from now on what is written. The caller has to [take](Store::take_writes) that from time to time.
    #[doc(hidden)]
    pub fn count_writes(&mut self) {
        self.tally.get_or_insert_default();
    }

    /// The tables with a retired prefix that is not collected yet. No later write would lead to their count.
    #[doc(hidden)]
    pub fn retired_tables(&self) -> Result<Vec<(Vec<u8>, Written)>, Error> {
        let mut tally = Tally::default();
        for entry in self.storage.entries(layout::versions_in(&prefix_range(&[RETIRED]))) {
            let mut key = Vec::new();
            VersionRef::parse(&entry?.key)?.user_key_into(&mut key)?;
            tally.note(None, &key, None);
        }
        Ok(tally.0.into_values().flatten().collect())
    }

    /// The writes since the last call. Those of a stage count when it has ended.
    #[doc(hidden)]
    pub fn take_writes(&mut self) -> Vec<(Vec<u8>, Written)> {
        let Some(Tally(by_stage)) = &mut self.tally else { return Vec::new() };
        let open = self.stages.open();
        let ended = by_stage.extract_if(.., |stage, _| stage.is_none_or(|id| !open.contains_key(&id)));
        ended.flat_map(|(_, writes)| writes).collect()
    }
}

/// Counts the versions of a table, in steps.
#[derive(Debug)]
#[non_exhaustive]
pub struct Count {
    /// All versions, with the history.
    pub versions: u64,
    pub bytes: u64,
    /// The rows that are live.
    pub rows: u64,
    /// The history, by periods.
    periods: BTreeMap<u64, Period>,
    /// `None` after the last step.
    scan: Option<Box<Scan>>,
}

/// The versions that have ended in some positions.
#[derive(Debug, Default)]
struct Period {
    /// The last of these positions.
    end: Version,
    versions: u64,
    bytes: u64,
}

#[derive(Debug)]
struct Scan {
    /// The storage keys that are left, both included.
    next: Vec<u8>,
    end: Vec<u8>,
    /// What the storage keys of rows begin with.
    rows: Vec<u8>,
    /// What those of each retired prefix begin with, and where it was retired.
    retired: Vec<(Vec<u8>, Version)>,
    /// Where the first period begins, and the positions of each.
    periods: (Version, u64),
    /// The size of the last version, if it is live unless another one follows, and its storage key.
    last_bytes: Option<u64>,
    last_key: Vec<u8>,
}

impl Count {
    /// `table` can also be the prefix of only its rows, or of one index.
    pub fn new<S: Storage>(table: &[u8], store: &Store<S>) -> Result<Self, Error> {
        let mut retired = Vec::new();
        for entry in store.storage.entries(layout::versions_in(&prefix_range(&space::retired(table)))) {
            let (stored, mut key) = (entry?.key, Vec::new());
            let marker = VersionRef::parse(&stored)?;
            marker.user_key_into(&mut key)?;
            let position = store.stages.parts.committed_at(marker.version());
            retired.extend(position.map(|position| (layout::common_start(&key[1..]), position)));
        }
        let (next, end) = layout::ends(&prefix_range(table));
        let scan = Scan {
            next,
            end,
            rows: layout::common_start(&space::rows_of(space::table_of(table))),
            retired,
            periods: (store.watermark, (store.applied - store.watermark) / PERIODS + 1),
            last_bytes: None,
            last_key: Vec::new(),
        };
        Ok(Self { versions: 0, bytes: 0, rows: 0, periods: BTreeMap::new(), scan: Some(Box::new(scan)) })
    }

    /// Reads some more versions. Returns whether any are left.
    pub fn step<S: Storage>(&mut self, store: &Store<S>) -> Result<bool, Error> {
        let Some(mut scan) = self.scan.take() else { return Ok(false) };
        let mut read = 0;
        while let Some((block, first)) = store.storage.find_range(&scan.next, &scan.end, 0)? {
            let end = block.up_to(&scan.end).max(first);
            for position in first..end {
                let key = block.key(position);
                if read >= COUNT_STEP.get() {
                    key.clone_into(&mut scan.next);
                    self.scan = Some(scan);
                    return Ok(true);
                }
                let bytes = key.len() + block.value(position)?.len();
                read += bytes;
                let following = (position + 1 < end).then(|| block.key(position + 1));
                self.add(&mut scan, (key, following), bytes as u64, &store.stages.parts)?;
            }
            if end < block.len() {
                break;
            }
            scan.next = [block.key(end - 1), &[0]].concat();
        }
        self.add_last(&mut scan);
        Ok(false)
    }

    /// `following` is the next storage key, if it is at hand.
    #[inline]
    fn add(
        &mut self,
        scan: &mut Scan,
        (key, following): (&[u8], Option<&[u8]>),
        bytes: u64,
        parts: &Parts,
    ) -> Result<(), Error> {
        let version = VersionRef::parse(key)?;
        match parts.fate(version.version()) {
            Fate::Open(_) => return Ok(()),
            Fate::Aborted(position) => self.add_history(scan, position, bytes),
            Fate::Committed(position) => {
                match scan.last_bytes.take_if(|_| scan.last_key.starts_with(version.stem())) {
                    Some(replaced) => self.add_history(scan, position, replaced),
                    None => self.add_last(scan),
                }
                if version.is_tombstone() {
                    self.add_history(scan, position, bytes);
                } else if let Some(following) = following
                    && !VersionRef::parse(following)?.is_of_same_key(version)
                {
                    self.add_newest(scan, key, bytes);
                } else {
                    key.clone_into(&mut scan.last_key);
                    scan.last_bytes = Some(bytes);
                }
            }
        }
        self.versions += 1;
        self.bytes += bytes;
        Ok(())
    }

    /// Takes the version that has waited for a newer one of its key.
    #[inline]
    fn add_last(&mut self, scan: &mut Scan) {
        if let Some(bytes) = scan.last_bytes.take() {
            self.add_newest(scan, &scan.last_key, bytes);
        }
    }

    /// Takes the newest version of a key.
    #[inline]
    fn add_newest(&mut self, scan: &Scan, key: &[u8], bytes: u64) {
        let retired = scan.retired.iter().filter(|(start, _)| key.starts_with(start)).map(|(_, position)| *position);
        match retired.min() {
            Some(position) => self.add_history(scan, position, bytes),
            // The prefix has only a few bytes, and `starts_with` would call `memcmp` for each version.
            None => self.rows += u64::from(key.iter().take(scan.rows.len()).eq(&scan.rows)),
        }
    }

    fn add_history(&mut self, scan: &Scan, end: Version, bytes: u64) {
        let (start, length) = scan.periods;
        let period = self.periods.entry(end.saturating_sub(start).div_ceil(length)).or_default();
        *period = Period { end: end.max(period.end), versions: period.versions + 1, bytes: period.bytes + bytes };
    }

    /// The bytes of history, each with a watermark from which they are garbage.
    pub fn history(&self) -> impl Iterator<Item = (Version, u64)> {
        self.periods.values().map(|period| (period.end, period.bytes))
    }

    /// Takes out what a collection up to this watermark has removed.
    pub fn forget(&mut self, swept: Version) {
        while let Some(period) = self.periods.first_entry().filter(|period| period.get().end <= swept) {
            let period = period.remove();
            self.versions -= period.versions;
            self.bytes -= period.bytes;
        }
    }
}
