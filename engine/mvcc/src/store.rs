//! The versioned store: all versions of all keys in a [`Storage`], readable as of any position that is kept.
//!
//! A commit is one atomic batch with its versions, the caller's metadata, and its position. The watermark, which is the
//! oldest readable position, takes a position too when it moves. What no readable position sees is then removed step by
//! step (`garbage`).

mod census;
mod checks;
mod checksum;
mod copy;
mod era;
mod head;
mod large;
mod listing;
mod outgoing;
mod staging;

use std::borrow::Cow;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use self::census::Tally;
pub use self::census::{Count, Written};
pub use self::checksum::{Checksum, ChecksumScan};
pub use self::copy::Export;
pub use self::era::Era;
pub use self::head::Head;
pub(crate) use self::large::Spilling;
use self::large::Spills;
pub use self::listing::Stored;
pub use self::outgoing::Outgoing;
pub use self::staging::Part;
use super::checks::WINDOW;
use super::garbage::{Garbage, SWEEP_STEP, Sweep};
use super::layout::{self, APPLIED, SWEPT, VersionKey, VersionRef, WATERMARK, invalid};
use super::reader::Reader;
use super::recent::Recent;
use super::stages::{Changes, Parts, Stages};
use super::vacant::VacantRanges;
use super::{Commit, Conflict, Cursor, Error, PackedKeys, ROWS, Scan, Snapshot, Time, Version};
use engine_base::latch::Latch;
use engine_base::{check, disk};
use engine_storage::{Batch, Entry, KeyRange, Pair, Progress, Storage};

pub struct Store<S: Storage = engine_storage::AnyStorage> {
    storage: S,
    applied: Version,
    watermark: Version,
    /// The garbage collection that is under way.
    sweep: Option<Sweep>,
    /// For how many more steps of garbage collection the disk has space.
    sweep_steps: u64,
    /// For how many removals in one step it has space.
    sweep_keys: usize,
    /// The watermark of the last garbage collection that has ended.
    swept: Version,
    /// Whether the last step of compaction has left more to do.
    is_compacting: bool,
    /// `None` unless the caller counts writes.
    tally: Option<Tally>,
    /// The time of the last commit that had one; 0 before the first.
    time: Time,
    era: Era,
    recent: Recent,
    vacant: Latch<VacantRanges>,
    spills: Spills,
    stages: Stages,
    /// The last position that may have changed the schema.
    schema: Version,
    /// Tells this store from others, for [`Snapshot`].
    number: u64,
    /// Each [`Export`] has a clone. Garbage collection waits for them.
    exports: Arc<()>,
    /// The memory of the last batch. It holds only the pair with the applied position, or nothing.
    spare: Batch,
    /// The key at which the step check of stored versions goes on.
    next_checked: Vec<u8>,
}

/// Not generic, because a commit would be compiled anew for each pair of iterators and each storage.
type Writes<'a> = &'a mut dyn Iterator<Item = (Vec<u8>, Option<Vec<u8>>)>;

/// The memory of a batch with room for more operations is not kept.
const SPARE_OPERATIONS: usize = 64;

/// How many stores the process has opened. Their numbers are only compared with each other, so it does not matter which
/// thread gets which.
static OPENED: AtomicU64 = AtomicU64::new(0);

impl<S: Storage> Store<S> {
    /// Opens the store in a storage. A garbage collection that was interrupted begins again.
    pub fn new(storage: S) -> Result<Self, Error> {
        let (recent, spills, exports) = (Recent::new(0), Spills::default(), Arc::default());
        let mut store = Self {
            storage,
            applied: 0,
            watermark: 0,
            sweep: None,
            sweep_steps: u64::MAX,
            sweep_keys: usize::MAX,
            swept: 0,
            is_compacting: false,
            tally: None,
            time: 0,
            era: Era::default(),
            recent,
            vacant: Latch::default(),
            spills,
            stages: Stages::default(),
            schema: 0,
            number: 0,
            exports,
            spare: Batch::default(),
            next_checked: Vec::new(),
        };
        store.load()?;
        Ok(store)
    }

    /// Takes all positions from the storage.
    fn load(&mut self) -> Result<(), Error> {
        let storage = &self.storage;
        let read = |key| -> Result<Version, Error> {
            let Some(bytes) = storage.get(key)? else { return Ok(0) };
            let bytes = <[u8; 8]>::try_from(bytes.as_slice())
                .map_err(|_| invalid(format!("a position has {} bytes instead of 8", bytes.len())))?;
            Ok(Version::from_be_bytes(bytes))
        };
        let (applied, watermark, swept) = (read(APPLIED)?, read(WATERMARK)?, read(SWEPT)?);
        if swept > watermark || watermark > applied {
            return Err(invalid(format!("applied {applied}, watermark {watermark}, swept {swept} are out of order")));
        }
        self.spills = Spills::find(storage, applied)?;
        // A copy that is not complete comes here after each of its parts.
        self.stages = if applied == 0 { Stages::default() } else { Stages::load(storage)? };
        (self.swept, self.vacant) = (swept, Latch::default());
        self.sweep = (swept < watermark).then(|| Sweep::new(watermark));
        (self.recent, self.number) = (Recent::new(applied), OPENED.fetch_add(1, Ordering::Relaxed));
        (self.applied, self.watermark, self.schema) = (applied, watermark, applied);
        self.time = self.time_up_to(Version::MAX)?;
        let era = if applied == 0 || self.time == 0 { None } else { self.snapshot_get(Era::KEY, applied)? };
        self.era = Era::decode(era.as_deref())?;
        Ok(())
    }

    pub fn storage(&self) -> &S {
        &self.storage
    }

    /// Mutable only to flush it: all changes go through commits.
    pub fn storage_mut(&mut self) -> &mut S {
        &mut self.storage
    }

    /// The position of the last commit; 0 before the first.
    pub fn applied(&self) -> Version {
        self.applied
    }

    /// The oldest position that can be read.
    pub fn watermark(&self) -> Version {
        self.watermark
    }

    /// The watermark up to which all garbage is removed.
    #[doc(hidden)]
    pub fn swept(&self) -> Version {
        self.swept
    }

    /// Identifies the contents at a position, if it is readable.
    pub(super) fn snapshot(&self, position: Version) -> Option<Snapshot> {
        let is_readable = (self.watermark..=self.applied).contains(&position);
        let schema = self.schema.min(position);
        is_readable.then_some(Snapshot { store: self.number, position, schema })
    }

    /// A position after which the schema has not changed.
    pub(super) fn last_schema_change(&self) -> Version {
        self.schema
    }

    /// Whether a table certainly has the same rows at a position as in a snapshot. It reads nothing from the storage.
    pub(super) fn has_same_rows(&self, table: &[u8], position: Version, other: &Snapshot) -> bool {
        other.store == self.number
            && (position == other.position || self.recent.last_change(table) <= position.min(other.position))
    }

    /// A position after which a table has not changed.
    pub(super) fn last_change(&self, table: &[u8]) -> Version {
        self.recent.last_change(table)
    }

    #[inline(never)]
    pub fn snapshot_get(&self, key: &[u8], at: Version) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.snapshot_read(key, at)?.map(Cow::into_owned))
    }

    /// Reads a key as of a position, and borrows a value that is in memory.
    pub fn snapshot_read(&self, key: &[u8], at: Version) -> Result<Option<Cow<'_, [u8]>>, Error> {
        self.check_readable(at)?;
        // Versions of a key are neighbours in order, so the last key up to this one is the version to read, if the key
        // has one.
        let last = VersionKey::new(key, at, false);
        let last = self.below_hidden(&last, at)?.unwrap_or(last);
        let Some(Entry { key, value }) = self.storage.last_version(last.as_bytes())? else { return Ok(None) };
        if !last.is_of_same_key(&key) || VersionRef::parse(&key)?.is_tombstone() {
            return Ok(None);
        }
        match value {
            Some(value) => Ok(Some(Cow::Borrowed(value))),
            None => match self.storage.get(&key)? {
                Some(value) => Ok(Some(Cow::Owned(value))),
                None => Err(invalid(format!("{key:02x?} has a version without a value"))),
            },
        }
    }

    /// Reads a range as of a position, in one direction.
    pub fn snapshot_cursor(&self, range: &KeyRange, at: Version, reverse: bool) -> Result<Box<dyn Cursor + '_>, Error> {
        Reader::new(self, at).cursor(range, reverse)
    }

    /// Reads a range as of a position, in both directions.
    pub fn snapshot_scan(&self, range: KeyRange, at: Version) -> Result<Scan<'_>, Error> {
        Reader::new(self, at).scan(&range)
    }

    /// See [`VacantRanges::report`].
    pub(super) fn report_vacant(&self, ends: [&[u8]; 2], at: Version) -> Option<KeyRange> {
        self.vacant.write().report(ends, at, &self.recent, self.applied)
    }

    pub(super) fn check_readable(&self, at: Version) -> Result<(), Error> {
        if at < self.watermark {
            probe!("a read is older than the watermark");
            return Err(Error::SnapshotTooOld { snapshot: at, watermark: self.watermark });
        }
        if at > self.applied {
            return Err(Error::Future { version: at, latest: self.applied });
        }
        Ok(())
    }

    /// The parts of commits, if a snapshot does not see all of those up to its position.
    pub(super) fn hidden_parts(&self, at: Version) -> Option<&Arc<Parts>> {
        self.stages.parts.first_hidden(at).map(|_| &self.stages.parts)
    }

    /// The newest version of a key. A tombstone counts as one.
    pub fn latest_version(&self, key: &[u8]) -> Result<Option<Version>, Error> {
        let last = VersionKey::new(key, self.last_committed(), false);
        let last = self.below_hidden(&last, self.applied)?.unwrap_or(last);
        let newest = self.storage.last_version(last.as_bytes())?.filter(|entry| last.is_of_same_key(&entry.key));
        let Some(Entry { key, .. }) = newest else { return Ok(None) };
        Ok(self.stages.parts.committed_at(VersionRef::parse(&key)?.version()))
    }

    /// The version of the first key in a range that has one newer than `since`. A tombstone counts as one.
    pub fn changed_since(&self, range: &KeyRange, since: Version) -> Result<Option<Version>, Error> {
        Ok(self.change_since(range, since)?.map(|(_, version)| version))
    }

    fn change_since(&self, range: &KeyRange, since: Version) -> Result<Option<(Vec<u8>, Version)>, Error> {
        if self.recent.covers_range(range, since) {
            return Ok(self.recent.change_since(range, since).map(|(key, version)| (key.to_vec(), version)));
        }
        probe!("a range was scanned for changes that are no longer in memory");
        self.find_change(range, since)
    }

    /// Reads all versions in a range to find the same.
    pub(super) fn find_change(&self, range: &KeyRange, since: Version) -> Result<Option<(Vec<u8>, Version)>, Error> {
        for entry in self.storage.entries(layout::versions_in(range)) {
            let Entry { key, .. } = entry?;
            let found = VersionRef::parse(&key)?;
            let Some(version) = self.stages.parts.committed_at(found.version()) else { continue };
            if version > since && version <= self.last_committed() {
                let mut user_key = Vec::new();
                found.user_key_into(&mut user_key)?;
                return Ok(Some((user_key, version)));
            }
        }
        Ok(None)
    }

    /// The keys that have changed after a readable position, if they are known without a scan.
    pub(super) fn keys_since(&self, since: Version) -> Option<impl Iterator<Item = &[u8]>> {
        (since >= self.watermark && self.recent.covers(since)).then(|| self.recent.keys_since(since))
    }

    /// The position after `since` at which a key was removed, if the key is not there now.
    #[doc(hidden)]
    pub fn removed_since(&self, key: &[u8], since: Version) -> Result<Option<Version>, Error> {
        let Some(version) = self.latest_version(key)?.filter(|version| *version > since) else { return Ok(None) };
        Ok(self.snapshot_read(key, self.applied)?.is_none().then_some(version))
    }

    /// Decides whether keys that a snapshot has seen are still there. [`Store::validate`] refuses a snapshot that is too old.
    #[doc(hidden)]
    #[inline(never)]
    pub fn validate_existing(&self, keys: &PackedKeys, snapshot: Version) -> Result<Result<(), Conflict>, Error> {
        // Below the watermark, replicas have collected different tombstones.
        for key in keys.iter().filter(|_| (self.watermark..self.applied).contains(&snapshot)) {
            if let Some(version) = self.removed_since(key, snapshot)? {
                return Ok(Err(Conflict::Read { key: key.to_vec(), version }));
            }
        }
        if check::is_on() && snapshot >= self.watermark {
            self.check_not_removed(keys, snapshot)?;
        }
        Ok(Ok(()))
    }

    pub fn get_meta(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.storage.get(&layout::meta_key(key))?)
    }

    /// The metadata from one key to another, both included. Keys are returned as they are stored.
    #[doc(hidden)]
    pub fn scan_meta(&self, first: &[u8], last: &[u8]) -> impl Iterator<Item = Result<Pair, Error>> + use<'_, S> {
        let range = (Bound::Included(layout::meta_key(first)), Bound::Included(layout::meta_key(last)));
        self.storage.scan(range).map(|pair| Ok(pair?))
    }

    /// Decides whether a transaction may commit now: no key that it wrote, or read under validation, may have a version
    /// newer than its snapshot (first committer wins). A snapshot below the watermark is refused, because garbage
    /// collection may have removed the tombstone that conflicts.
    #[inline(never)]
    pub fn validate(&self, commit: &Commit) -> Result<Result<(), Conflict>, Error> {
        let verdict = self.find_conflict(commit)?;
        let lookups = commit.writes.len() + commit.read_keys.len() + 4 * commit.read_ranges.len();
        if commit.snapshot < self.applied
            && should_check!("the verdict on a commit follows from the stored versions", 32 * lookups.min(WINDOW))
        {
            self.check_verdict(commit, verdict.as_ref().err())?;
        }
        Ok(verdict)
    }

    fn find_conflict(&self, commit: &Commit) -> Result<Result<(), Conflict>, Error> {
        let Commit { snapshot, writes, read_keys, read_ranges } = commit;
        if *snapshot < self.watermark {
            return Ok(Err(Conflict::TooOld { watermark: self.watermark }));
        }
        self.check_readable(*snapshot)?;
        if *snapshot == self.applied {
            // Nothing at all has happened since.
            return Ok(Ok(()));
        }
        for (key, _) in writes {
            if let Some(version) = self.latest_version(key)?.filter(|version| version > snapshot) {
                return Ok(Err(Conflict::Write { key: key.clone(), version }));
            }
        }
        for key in read_keys {
            if let Some(version) = self.latest_version(key)?.filter(|version| version > snapshot) {
                return Ok(Err(Conflict::Read { key: key.clone(), version }));
            }
        }
        for range in read_ranges {
            if let Some((key, version)) = self.change_since(range, *snapshot)? {
                return Ok(Err(Conflict::Read { key, version }));
            }
        }
        Ok(Ok(()))
    }

    /// The time of the last commit that had one; 0 before the first. Later commits have at least this time, so
    /// everything before it is final.
    pub fn time(&self) -> Time {
        self.time
    }

    /// The time of the last commit at or before a position.
    #[doc(hidden)]
    pub fn time_up_to(&self, position: Version) -> Result<Time, Error> {
        let key = layout::time_key(position);
        let Some(Entry { key, value }) = self.storage.last_up_to(&key)? else { return Ok(0) };
        if layout::time_position(&key).is_none() {
            return Ok(0);
        }
        let value = match value {
            Some(value) => Some(value.to_vec()),
            None => self.storage.get(&key)?,
        };
        let bytes = value.and_then(|value| <[u8; 8]>::try_from(value).ok());
        Ok(Time::from_be_bytes(bytes.ok_or_else(|| invalid(format!("{key:02x?} has no time")))?))
    }

    /// The last position whose time is at most `time`. This must be before [`Store::time`], so that the result is
    /// final. Fails if garbage collection has removed the position or its time.
    #[inline(never)]
    pub fn position_at(&self, time: Time) -> Result<Version, Error> {
        assert!(time < self.time, "a commit may still come that has the time {time}");
        if self.watermark > 0 && self.time_up_to(self.watermark)? > time {
            return Err(Error::TimeTooOld { watermark: self.watermark });
        }
        // Binary search: times ascend with positions. `first` is never later than `time`, and `last` always is.
        let (mut first, mut last) = (self.watermark, self.applied);
        while last - first > 1 {
            let middle = first + (last - first) / 2;
            if self.time_up_to(middle)? <= time {
                first = middle;
            } else {
                last = middle;
            }
        }
        if check::is_on() {
            self.check_position_at(time, first)?;
        }
        Ok(first)
    }

    /// Like [`Store::commit`], at the given time or that of the previous commit, whichever is later.
    #[inline(never)]
    pub fn commit_at(
        &mut self,
        time: Option<Time>,
        version: Version,
        writes: impl IntoIterator<Item = (Vec<u8>, Option<Vec<u8>>)>,
        meta: impl IntoIterator<Item = (Vec<u8>, Option<Vec<u8>>)>,
    ) -> Result<(), Error> {
        self.commit_beside_stages(time, version, &mut writes.into_iter(), &mut meta.into_iter())?;
        if check::is_on() {
            self.check_after_commit(time)?;
        }
        Ok(())
    }

    fn commit_beside_stages(
        &mut self,
        time: Option<Time>,
        version: Version,
        writes: Writes<'_>,
        meta: Writes<'_>,
    ) -> Result<(), Error> {
        if self.stages.open().is_empty() {
            return self.commit_timed(time, version, writes, meta, Changes::default());
        }
        let writes: Vec<_> = writes.collect();
        let losers = self.stages_losing_to(version, &writes)?;
        self.commit_timed(time, version, &mut writes.into_iter(), meta, losers)
    }

    fn commit_timed(
        &mut self,
        time: Option<Time>,
        version: Version,
        writes: Writes<'_>,
        meta: Writes<'_>,
        stages: Changes,
    ) -> Result<(), Error> {
        // Only a later time needs an entry: a commit without one has the time of the commit before.
        let later = time.filter(|time| *time > self.time);
        self.commit_batch(version, writes, meta, later.map(|time| (layout::time_key(version), time)), stages)?;
        self.time = later.unwrap_or(self.time);
        Ok(())
    }

    /// Commits writes as versions at a new position, together with changes of metadata, in one atomic batch. The keys
    /// must be in ascending order without duplicates, as in [`Commit::writes`]; anything else is an error.
    pub fn commit(
        &mut self,
        version: Version,
        writes: impl IntoIterator<Item = (Vec<u8>, Option<Vec<u8>>)>,
        meta: impl IntoIterator<Item = (Vec<u8>, Option<Vec<u8>>)>,
    ) -> Result<(), Error> {
        self.commit_at(None, version, writes, meta)
    }

    fn commit_batch(
        &mut self,
        version: Version,
        writes: Writes<'_>,
        meta: Writes<'_>,
        time: Option<(Vec<u8>, Time)>,
        stages: Changes,
    ) -> Result<(), Error> {
        assert!(version > self.applied, "position {version} is not after {}", self.applied);
        self.undo_unfinished()?;
        let (count, _) = writes.size_hint();
        let mut batch = std::mem::take(&mut self.spare);
        let (applied_key, applied) = batch.operations.pop().unwrap_or_else(|| (APPLIED.to_vec(), None));
        let mut applied = applied.unwrap_or_else(|| vec![0; size_of::<Version>()]);
        applied.copy_from_slice(&version.to_be_bytes());
        // With the time and the applied position.
        batch.operations.reserve(count + 2);
        let mut era = self.era;
        self.recent.begin();
        for (key, value) in writes {
            if !self.recent.add(&key) {
                return Err(invalid(format!("the writes at position {version} are not in order: {key:02x?}")));
            }
            if key.first() != Some(&ROWS) {
                self.schema = version;
                if key == Era::KEY {
                    era = Era::decode(value.as_deref())?;
                }
            }
            if let Some(tally) = &mut self.tally {
                tally.note(None, &key, value.as_deref());
            }
            let storage_key = VersionKey::in_place(key, version, value.is_none());
            batch.set(storage_key.into_bytes(), value.unwrap_or_default());
        }
        let written = batch.operations.len();
        batch.operations.extend(meta.map(|(key, value)| (layout::meta_key(&key), value)));
        if let Some((key, time)) = time {
            batch.set(key, time.to_be_bytes().to_vec());
        }
        stages.add_to(&mut batch)?;
        // In the same batch as the writes, so that a crash cannot separate them.
        batch.set(applied_key, applied);
        self.storage.apply_lent(&mut batch)?;
        if batch.operations.capacity() <= SPARE_OPERATIONS {
            batch.operations.drain(..batch.operations.len().saturating_sub(1));
            self.spare = batch;
        }
        self.era = era;
        self.recent.commit(version);
        self.stages.apply(stages);
        self.applied = version;
        self.keep_sweeping(written)
    }

    /// Continues garbage collection in proportion to the number of versions that were written.
    fn keep_sweeping(&mut self, written: usize) -> Result<(), Error> {
        if let Some(sweep) = &mut self.sweep {
            sweep.note_written(written);
        }
        while self.sweep.as_ref().is_some_and(Sweep::is_behind) && self.try_sweep()? {}
        Ok(())
    }

    /// Moves the watermark, as the event at a new position. Each later commit removes some of what no snapshot from there on
    /// sees, and so does [`Store::maintain`].
    #[inline(never)]
    pub fn move_watermark(&mut self, version: Version, watermark: Version) -> Result<(), Error> {
        assert!(watermark >= self.watermark, "watermark {watermark} is before {}", self.watermark);
        assert!(watermark <= version, "watermark {watermark} is after position {version}");
        let mut batch = Batch::default();
        batch.set(WATERMARK.to_vec(), watermark.to_be_bytes().to_vec());
        self.move_to(version, batch, self.stages_below(version, watermark))?;
        self.watermark = watermark;
        self.sweep.get_or_insert_with(|| Sweep::new(watermark));
        Ok(())
    }

    /// Applies a batch that commits nothing, as the event at a new position.
    fn move_to(&mut self, version: Version, mut batch: Batch, stages: Changes) -> Result<(), Error> {
        assert!(version > self.applied, "position {version} is not after {}", self.applied);
        self.undo_unfinished()?;
        batch.operations.insert(0, (APPLIED.to_vec(), Some(version.to_be_bytes().to_vec())));
        stages.add_to(&mut batch)?;
        self.storage.apply(batch)?;
        self.stages.apply(stages);
        self.applied = version;
        Ok(())
    }

    /// Moves the watermark, and removes at once what no snapshot from there on sees. Returns how many versions and times it
    /// removed.
    #[inline(never)]
    pub fn collect(&mut self, version: Version, watermark: Version) -> Result<u64, Error> {
        self.move_watermark(version, watermark)?;
        let mut removed = 0;
        while self.sweep.is_some() {
            removed += self.sweep_step()?;
        }
        Ok(removed)
    }

    /// Continues garbage collection, and a compaction of the storage, by a step of bounded size each. Returns whether there
    /// is more to do.
    #[inline(never)]
    pub fn maintain(&mut self) -> Result<bool, Error> {
        self.try_sweep()?;
        self.is_compacting = self.storage.compact_step()?;
        Ok(self.is_compacting || self.sweep.is_some())
    }

    /// Whether [`Store::maintain`] has left more to do, or a transaction has spilled writes that will have to be discarded.
    #[doc(hidden)]
    pub fn has_chores(&self) -> bool {
        self.is_compacting || self.sweep.is_some() || self.has_spills()
    }

    /// Like [`Store::maintain`], for a caller that waits for garbage collection. Fails if the disk has no space for a step of it.
    #[doc(hidden)]
    pub fn maintain_step(&mut self) -> Result<Progress, Error> {
        self.is_compacting = self.storage.compact_step()?;
        if self.sweep.is_some() && Arc::strong_count(&self.exports) > 1 {
            return Ok(Progress::Waiting);
        }
        if self.sweep.is_some() && self.sweep_keys == 0 {
            let error = disk::Error::new("collect", "the store", disk::ErrorKind::NoSpace);
            return Err(Error::Storage(error.into()));
        }
        if let Some(steps) = self.sweep_steps.checked_sub(1) {
            self.sweep_steps = steps;
            self.sweep_step()?;
        }
        Ok(if self.sweep.is_some() { Progress::More } else { Progress::Done })
    }

    /// Lets garbage collection use this many bytes of the disk, until the next call. `None` is no limit. Returns how many of
    /// them it may need.
    #[doc(hidden)]
    pub fn limit_collection(&mut self, space: Option<u64>) -> u64 {
        let Some(space) = space else {
            (self.sweep_keys, self.sweep_steps) = (usize::MAX, u64::MAX);
            return 0;
        };
        // A removal is a key of some 32 bytes.
        let cost = |keys| self.storage.cost().of(keys, 32 * keys);
        let most = SWEEP_STEP.get().min(self.storage.status().keys as usize).max(1);
        // Smaller steps go on where the disk is nearly full, which is where they are needed most.
        let mut sizes = std::iter::successors(Some(most), |keys| Some(keys / 2).filter(|&keys| keys > 0));
        let keys = sizes.find(|&keys| cost(keys) <= space).unwrap_or(0);
        let step = cost(keys.max(1));
        self.sweep_keys = if keys == most { usize::MAX } else { keys };
        self.sweep_steps = space / step;
        if self.sweep.is_some() { self.sweep_steps * step } else { 0 }
    }

    /// Returns false during an export, and if the disk is full: removals take space too. The same step then comes again.
    fn try_sweep(&mut self) -> Result<bool, Error> {
        if Arc::strong_count(&self.exports) > 1 {
            return Ok(false);
        }
        let Some(steps) = self.sweep_steps.checked_sub(1) else { return Ok(false) };
        self.sweep_steps = steps;
        match self.sweep_step() {
            Err(Error::Storage(error)) if error.is_full() => Ok(false),
            result => result.map(|_| true),
        }
    }

    /// Returns how many versions and times the step removed.
    fn sweep_step(&mut self) -> Result<u64, Error> {
        let Some(sweep) = &mut self.sweep else { return Ok(0) };
        assert!(sweep.watermark() <= self.watermark, "garbage collection removes versions that can still be read");
        let removed = sweep.step(&mut self.storage, &mut self.stages, self.sweep_keys.max(1))?;
        if sweep.is_done() {
            self.swept = sweep.watermark();
            // The watermark may have moved since the sweep began.
            self.sweep = (sweep.watermark() < self.watermark).then(|| Sweep::new(self.watermark));
        }
        Ok(removed)
    }

    /// How many versions and times are left that garbage collection has to remove. For observers.
    #[inline(never)]
    pub fn uncollected(&self) -> Result<usize, Error> {
        let garbage = Garbage::below(self.watermark, &self.storage, &self.stages)?;
        let mut entries = self.storage.entries(layout::collected()).peekable();
        let mut count = 0;
        while let Some(entry) = entries.next() {
            let next = entries.peek().and_then(|next| next.as_ref().ok());
            count += usize::from(self.is_garbage(&garbage, &entry?.key, next.map(|next| &*next.key))?);
        }
        Ok(count)
    }

    fn is_garbage(&self, garbage: &Garbage, key: &[u8], next: Option<&[u8]>) -> Result<bool, Error> {
        Ok(self.stages.is_over(key, self.watermark) || garbage.has(key, next, &self.storage, &self.stages)?)
    }

    /// A digest of what the store stands for, to compare replicas. It leaves out what garbage collection has to remove,
    /// because replicas at the same position may have come to different points with that.
    #[inline(never)]
    pub fn digest(&self) -> Result<u64, Error> {
        let mut hasher = crc32fast::Hasher::new();
        let mut bytes = 0u64;
        self.for_each_live_pair(&mut |key, value| {
            for part in [&key, &value] {
                hasher.update(&(part.len() as u64).to_be_bytes());
                hasher.update(part);
                bytes += part.len() as u64;
            }
        })?;
        Ok(bytes << 32 | u64::from(hasher.finalize()))
    }

    fn for_each_live_pair(&self, visit: &mut dyn FnMut(Vec<u8>, Vec<u8>)) -> Result<(), Error> {
        let garbage = Garbage::below(self.watermark, &self.storage, &self.stages)?;
        let mut pairs = self.storage.scan((Bound::Unbounded, layout::collected().1)).peekable();
        while let Some(pair) = pairs.next() {
            let (key, value) = pair?;
            let next = pairs.peek().and_then(|next| next.as_ref().ok());
            if key == SWEPT || self.is_garbage(&garbage, &key, next.map(|(key, _)| key.as_slice()))? {
                continue;
            }
            visit(key, value);
        }
        Ok(())
    }
}
