//! Step checks of the store: its verdicts, and all that it keeps in memory, against the stored versions.

use std::collections::BTreeMap;
use std::ops::{Bound, RangeBounds as _};

use super::Store;
use crate::checks::plain::{StoredVersion, Window, markers, only};
use crate::checks::reading::Seen;
use crate::checks::{WINDOW, sample};
use crate::layout::{APPLIED, SWEPT, WATERMARK, invalid};
use crate::space::{group_of, is_data};
use crate::stages::{Fate, Stages};
use crate::{Commit, Conflict, Error, PackedKeys, Time, Txn, Version};
use engine_storage::{KeyRange, Storage};

impl<S: Storage> Store<S> {
    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    /// False if the store was replaced since the transaction has spilled.
    pub(crate) fn has_spills_of(&self, txn: &Txn) -> bool {
        txn.spilled().is_none_or(|spilled| self.check_spilled_here(spilled, txn.snapshot()).is_ok())
    }

    fn window(&self, range: &KeyRange) -> Result<Window, Error> {
        Window::read(&self.storage, &self.stages.parts, range, WINDOW)
    }

    /// What the snapshot of a transaction sees. `None` if that is gone, or if garbage collection may remove it at any time.
    pub(crate) fn read_plainly(&self, txn: &Txn, range: &KeyRange) -> Result<Option<Seen>, Error> {
        let at = txn.snapshot();
        if !(self.watermark..=self.applied).contains(&at) || !self.has_spills_of(txn) {
            return Ok(None);
        }
        let window = self.window(range)?;
        let has_data = window.versions.iter().any(|version| is_data(&version.key));
        let retired = if has_data { markers(&self.storage, &self.stages.parts)? } else { Vec::new() };
        let mut pairs = BTreeMap::new();
        for versions in window.by_key() {
            let newest = versions.iter().rfind(|version| version.is_committed_by(at));
            let Some(version) = newest.filter(|version| !version.is_tombstone) else { continue };
            if version.is_retired_by(&retired, at) {
                return Ok(None);
            }
            let value = self.storage.get(&version.storage_key)?;
            let value = value.ok_or_else(|| invalid(format!("{:02x?} has no value", version.storage_key)))?;
            pairs.insert(version.key.clone(), crc32fast::hash(&value));
        }
        Ok(Some(Seen { pairs, next: window.next, store: self.number }))
    }

    /// The versions of the first keys in a range that were committed after a position.
    fn changes(&self, range: &KeyRange, since: Version) -> Result<Vec<StoredVersion>, Error> {
        if since >= self.applied {
            return Ok(Vec::new());
        }
        let mut versions = self.window(range)?.versions;
        versions.retain(|version| version.is_committed_by(self.applied) && !version.is_committed_by(since));
        Ok(versions)
    }

    pub(crate) fn check_unchanged(&self, range: &KeyRange, since: Version) -> Result<(), Error> {
        assert!(since >= self.watermark, "snapshot {since} is valid below the watermark {}", self.watermark);
        let changes = self.changes(range, since)?;
        assert!(changes.is_empty(), "the validation of snapshot {since} has missed {:?}", changes[0]);
        Ok(())
    }

    pub(crate) fn check_not_removed(&self, keys: &PackedKeys, since: Version) -> Result<(), Error> {
        for key in sample(keys.iter()) {
            let removal = self.changes(&only(key), since)?.pop().filter(|last| last.is_tombstone);
            assert!(removal.is_none(), "the validation of snapshot {since} has missed {removal:?}");
        }
        Ok(())
    }

    pub(super) fn check_verdict(&self, commit: &Commit, conflict: Option<&Conflict>) -> Result<(), Error> {
        let Commit { snapshot, writes, read_keys, read_ranges } = commit;
        match conflict {
            None => {
                for key in sample(writes.iter()).map(|(key, _)| key).chain(sample(read_keys.iter())) {
                    self.check_unchanged(&only(key), *snapshot)?;
                }
                for range in sample(read_ranges.iter()) {
                    self.check_unchanged(range, *snapshot)?;
                }
            }
            Some(Conflict::Write { key, version } | Conflict::Read { key, version }) => {
                let is_written = writes.iter().any(|(written, _)| written == key);
                let is_read = read_keys.contains(key) || read_ranges.iter().any(|range| range.contains(key));
                assert!(is_written || is_read, "{conflict:?} is about a key that the transaction has not used");
                let changes = self.changes(&only(key), *snapshot)?;
                let is_stored = changes.iter().any(|change| change.fate == Fate::Committed(*version));
                assert!(is_stored, "{conflict:?} is not among the changes after {snapshot}: {changes:?}");
            }
            Some(Conflict::TooOld { .. }) => assert!(*snapshot < self.watermark, "snapshot {snapshot} is not too old"),
        }
        Ok(())
    }

    pub(super) fn check_position_at(&self, time: Time, position: Version) -> Result<(), Error> {
        let times = self.time_up_to(position)?..self.time_up_to(position + 1)?;
        assert!(times.contains(&time), "position {position} stands for the times {times:?}, and not for {time}");
        Ok(())
    }

    pub(super) fn check_after_commit(&mut self, time: Option<Time>) -> Result<(), Error> {
        assert!(self.sweep.is_some() || self.swept == self.watermark, "no sweep goes on from {}", self.swept);
        for (id, stage) in self.open_stages() {
            assert!(stage.snapshot >= self.watermark, "{id:?} is open below the watermark {}", self.watermark);
        }
        if should_check!("a restart would find the store's positions, stages and spills", 23 * WINDOW) {
            for (key, position) in [(APPLIED, self.applied), (WATERMARK, self.watermark), (SWEPT, self.swept)] {
                let stored = self.storage.get(key)?.unwrap_or_else(|| vec![0; size_of::<Version>()]);
                assert_eq!(stored, position.to_be_bytes(), "the stored position {key:?} differs");
            }
            // A database that closes after a failure commits without a time, and its own can be behind then.
            if time.is_some() {
                assert_eq!(self.time_up_to(self.applied)?, self.time, "the stored time differs");
            }
            assert_eq!(Stages::load(&self.storage)?, self.stages, "the stored stages differ");
            self.spills.check_known(&self.storage, self.applied)?;
        }
        if should_check!("stored versions agree with recent keys, stages and sweeps", 11 * WINDOW) {
            let window = self.window(&(Bound::Included(self.next_checked.clone()), Bound::Unbounded))?;
            for versions in window.by_key() {
                check_writers(versions, &self.stages);
                self.check_history(versions);
            }
            self.next_checked = window.next.unwrap_or_default();
        }
        Ok(())
    }

    /// For all versions of one key.
    fn check_history(&self, versions: &[StoredVersion]) {
        let Self { applied, swept, schema, .. } = *self;
        for (older, version) in versions.iter().filter(|version| version.is_committed_by(swept)).enumerate() {
            assert!(older == 0 && !version.is_tombstone, "the sweep up to {swept} has left garbage in {versions:?}");
        }
        for version in versions {
            assert!(version.position <= applied, "{version:?} is beyond the applied position {applied}");
        }
        // A large commit is noted only after its position is applied.
        let Some(newest) = versions.iter().rfind(|version| version.is_committed_by(applied - 1)) else { return };
        let Fate::Committed(position) = newest.fate else { return };
        assert!(is_data(&newest.key) || position <= schema, "{newest:?} has changed the schema after {schema}");
        let last_change = self.last_change(group_of(&newest.key));
        assert!(position <= last_change, "{newest:?} has changed its table after {last_change}");
        let range = only(&newest.key);
        if position > self.watermark && self.recent.covers_range(&range, position - 1) {
            let found = self.recent.change_since(&range, position - 1);
            assert_eq!(found, Some((newest.key.as_slice(), position)), "the recent keys lack a change");
        }
    }
}

/// Of two transactions that have written one key at the same time, only one can commit.
fn check_writers(versions: &[StoredVersion], stages: &Stages) {
    let open = stages.open();
    let living: Vec<_> = versions.iter().filter(|version| !matches!(version.fate, Fate::Aborted(_))).collect();
    for version in &living {
        if let Fate::Open(id) = version.fate {
            assert!(open[&id].tables.contains(group_of(&version.key)), "a stage lacks the table of {version:?}");
        }
    }
    for (earlier, later) in living.iter().zip(living.iter().skip(1)) {
        let is_safe = match (earlier.fate, later.fate) {
            (Fate::Committed(position), Fate::Committed(_)) => position < later.position,
            (Fate::Committed(position), Fate::Open(id)) => position <= open[&id].snapshot,
            (Fate::Open(a), Fate::Open(b)) => open[&a].rivals.contains(&b) && open[&b].rivals.contains(&a),
            _ => false,
        };
        assert!(is_safe, "a conflict is overlooked between {earlier:?} and {later:?}");
    }
}
