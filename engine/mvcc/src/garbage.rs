//! Garbage collection: removes what no readable position sees, step by step.
//!
//! Of each key's versions up to the watermark only the newest is needed, and not even that one if it is a tombstone. A
//! [`Sweep`] goes through all versions in the order of their storage keys, so a key's older versions go first and its
//! tombstone last. Others can read and write between any two steps, and a crash there does not bring a removed key back.
//!
//! Two more things are garbage once the watermark has passed them: the parts of an aborted [stage](super::stages), and all keys of
//! a [retired](super::space::retired) prefix. What tells so is removed last. The marker of a prefix stands behind all data, and
//! stages are forgotten at the end of a sweep.

mod checks;

use std::ops::Bound;

use super::checks::WINDOW;
use super::layout::{self, SWEPT, VersionKey, VersionRef};
use super::space::RETIRED;
use super::stages::{Fate, Stages};
use super::{Error, ROWS, Version};
use engine_base::check;
use engine_storage::encoding::keycode::prefix_range;
use engine_storage::{Batch, Storage};

knob! {
    /// The most versions that garbage collection removes in one batch. Tiny in tests, so that a few keys take several
    /// batches.
    SWEEP_BATCH = "mvcc.sweep_batch", 4096, at least 1
}

knob! {
    /// How many versions a step of a sweep looks at. An idle node may do only a step per tick, and has to finish some time.
    pub(super) SWEEP_STEP = "mvcc.sweep_step", 4096, at least 16
}

/// How many versions a sweep looks at for each version that is written meanwhile. So it ends before a quarter of the store is
/// written anew.
const LOOKS_PER_WRITE: usize = 4;

/// Decides what no position from a watermark on needs.
pub(super) struct Garbage {
    watermark: Version,
    /// What the storage keys of each retired prefix begin with, and where it was retired. Ascending, and none within another.
    retired: Vec<(Vec<u8>, Version)>,
}

impl Garbage {
    pub fn below(watermark: Version, storage: &impl Storage, stages: &Stages) -> Result<Self, Error> {
        let mut retired: Vec<(Vec<u8>, Version)> = Vec::new();
        for entry in storage.entries(layout::versions_in(&prefix_range(&[RETIRED, ROWS]))) {
            let (stored, mut key) = (entry?.key, Vec::new());
            let marker = VersionRef::parse(&stored)?;
            marker.user_key_into(&mut key)?;
            let start = layout::common_start(&key[1..]);
            let position = stages.parts.committed_at(marker.version()).filter(|position| *position <= watermark);
            if marker.is_tombstone() && retired.last().is_none_or(|(outer, _)| !start.starts_with(outer)) {
                retired.extend(position.map(|position| (start, position)));
            }
        }
        Ok(Self { watermark, retired })
    }

    pub fn is_retired(&self, key: &[u8], committed: Version) -> bool {
        let before = &self.retired[..self.retired.partition_point(|(start, _)| start.as_slice() <= key)];
        before.last().is_some_and(|(start, position)| key.starts_with(start) && committed <= *position)
    }

    /// Whether a pair of the storage is garbage. `next` is the storage key after it.
    pub fn has(&self, key: &[u8], next: Option<&[u8]>, storage: &impl Storage, stages: &Stages) -> Result<bool, Error> {
        let watermark = self.watermark;
        if layout::is_meta(key) {
            // A time applies until the next one.
            let is_over = |next| layout::time_position(next).is_some_and(|position| position <= watermark);
            return Ok(layout::time_position(key).is_some() && next.is_some_and(is_over));
        }
        let version = VersionRef::parse(key)?;
        match stages.parts.fate(version.version()) {
            Fate::Open(_) => return Ok(false),
            Fate::Aborted(position) => return Ok(position <= watermark),
            Fate::Committed(position) if position > watermark => return Ok(false),
            Fate::Committed(position) if version.is_tombstone() || self.is_retired(key, position) => return Ok(true),
            Fate::Committed(_) => {}
        }
        let Some(next) = next else { return Ok(false) };
        let next = VersionRef::parse(next)?;
        if next.version() > watermark || !next.is_of_same_key(version) {
            return Ok(false);
        }
        if stages.parts.is_visible(next.version(), watermark) {
            return Ok(true);
        }
        // The version that replaces this one may stand behind parts that do not count.
        let last = VersionKey::of_stem(version.stem().to_vec(), watermark, false);
        for later in storage.entries((Bound::Excluded(key.to_vec()), Bound::Included(last.into_bytes()))) {
            if stages.parts.is_visible(VersionRef::parse(&later?.key)?.version(), watermark) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Cuts ascending keys to those that the disk has space to remove in one batch. Returns the first key that has to wait.
pub(super) fn keep_removable(keys: &mut Vec<Vec<u8>>, storage: &impl Storage) -> Result<Option<Vec<u8>>, Error> {
    // The estimate is cautious, and only a removal can make room. So one key is tried in any case.
    if keys.len() <= 1 {
        return Ok(None);
    }
    let count = storage.removable(keys)?.max(1);
    Ok(keys.drain(count..).next())
}

/// A garbage collection that is under way.
pub(super) struct Sweep {
    /// The watermark when the sweep began, which judges all versions alike. If a later one came into effect between two
    /// versions of a key, the sweep would keep the first and remove the tombstone after it.
    watermark: Version,
    /// `None` before the first step.
    garbage: Option<Garbage>,
    /// Where the storage keys begin that are left to look at; `None` after the last one.
    from: Option<Bound<Vec<u8>>>,
    /// How many versions it has looked at.
    seen: usize,
    /// How many versions were written since it began.
    written: usize,
}

impl Sweep {
    pub fn new(watermark: Version) -> Self {
        Self { watermark, garbage: None, from: Some(layout::collected().0), seen: 0, written: 0 }
    }

    pub fn watermark(&self) -> Version {
        self.watermark
    }

    pub fn is_done(&self) -> bool {
        self.from.is_none()
    }

    /// Notes how many versions a commit has written.
    pub fn note_written(&mut self, versions: usize) {
        self.written += versions;
    }

    /// Whether a commit has to continue the sweep.
    pub fn is_behind(&self) -> bool {
        self.seen <= LOOKS_PER_WRITE * self.written
    }

    /// Removes the garbage among the next versions, up to `most` of them, and returns how many that were.
    pub fn step(&mut self, storage: &mut impl Storage, stages: &mut Stages, most: usize) -> Result<u64, Error> {
        let Some(from) = self.from.clone() else { return Ok(0) };
        let rule = match &mut self.garbage {
            Some(rule) => rule,
            none => none.insert(Garbage::below(self.watermark, storage, stages)?),
        };
        let mut garbage = Vec::new();
        let mut rest = {
            let mut entries = storage.entries((from, layout::collected().1)).peekable();
            for _ in 0..SWEEP_STEP.get() {
                let Some(entry) = entries.next() else { break };
                let key = entry?.key;
                let next = entries.peek().and_then(|next| next.as_ref().ok()).map(|next| &*next.key);
                if rule.has(&key, next, storage, stages)? {
                    if VersionRef::parse(&key).is_ok_and(VersionRef::is_tombstone) {
                        probe!("a deleted row's last trace was collected");
                    }
                    garbage.push(key.into_owned());
                    if garbage.len() == most {
                        break;
                    }
                }
            }
            entries.next().transpose()?.map(|entry| Bound::Included(entry.key.into_owned()))
        };
        let mut seen = SWEEP_STEP.get();
        if let Some(postponed) = keep_removable(&mut garbage, storage)? {
            // If a short step counted as a whole one, commits could make garbage faster than they remove it.
            (rest, seen) = (Some(Bound::Included(postponed)), garbage.len());
        }
        if !garbage.is_empty()
            && should_check!("garbage collection keeps what the watermark sees", 4 * garbage.len().min(WINDOW))
        {
            checks::check_removals(&garbage, self.watermark, storage, &stages.parts)?;
        }
        let removed = garbage.len() as u64;
        let mut keys = garbage.into_iter().peekable();
        while keys.peek().is_some() {
            let operations = keys.by_ref().take(SWEEP_BATCH.get()).map(|key| (key, None)).collect();
            storage.apply(Batch { operations })?;
        }
        if rest.is_none() {
            if check::is_on() && stages.parts.first_hidden(self.watermark).is_some() {
                checks::check_none_aborted(self.watermark, storage, &stages.parts)?;
            }
            let mut batch = Batch::default();
            batch.set(SWEPT.to_vec(), self.watermark.to_be_bytes().to_vec());
            stages.keys_to_forget(storage, self.watermark)?.into_iter().for_each(|key| batch.delete(key));
            storage.apply(batch)?;
            stages.forget(self.watermark);
        }
        // Only now: if the disk is full, the step is done again.
        self.from = rest;
        self.seen += seen;
        Ok(removed)
    }
}
