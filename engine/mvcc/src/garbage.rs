//! Garbage collection: removes what no readable position sees, step by step.
//!
//! Of each key's versions up to the watermark only the newest is needed, and not even that one if it is a tombstone. A
//! [`Sweep`] goes through all versions in the order of their storage keys, so a key's older versions go first and its
//! tombstone last. Others can read and write between any two steps, and a crash there does not bring a removed key back.

use std::ops::Bound;

use super::layout::{self, SWEPT, VersionRef};
use super::{Error, Version};
use engine_storage::{Batch, Storage};

knob! {
    /// The most versions that garbage collection removes in one batch. Tiny in tests, so that a few keys take several
    /// batches.
    SWEEP_BATCH = "mvcc.sweep_batch", 4096, at least 1
}

knob! {
    /// How many versions a step of a sweep looks at. An idle node does a step per tick, and has to finish some time.
    pub(super) SWEEP_STEP = "mvcc.sweep_step", 4096, at least 16
}

/// How many versions a sweep looks at for each version that is written meanwhile. So it ends before a quarter of the store is
/// written anew.
const LOOKS_PER_WRITE: usize = 4;

/// Whether no position from `watermark` on needs a pair of the storage. `next` is the storage key after it.
pub(super) fn is_garbage(key: &[u8], next: Option<&[u8]>, watermark: Version) -> Result<bool, Error> {
    if layout::is_meta(key) {
        // A time applies until the next one.
        let is_over = |next| layout::time_position(next).is_some_and(|position| position <= watermark);
        return Ok(layout::time_position(key).is_some() && next.is_some_and(is_over));
    }
    let version = VersionRef::parse(key)?;
    if version.version() > watermark || version.is_tombstone() {
        return Ok(version.version() <= watermark);
    }
    let Some(next) = next else { return Ok(false) };
    let next = VersionRef::parse(next)?;
    Ok(next.version() <= watermark && next.is_of_same_key(version))
}

/// A garbage collection that is under way.
pub(super) struct Sweep {
    /// The watermark when the sweep began, which judges all versions alike. If a later one came into effect between two
    /// versions of a key, the sweep would keep the first and remove the tombstone after it.
    watermark: Version,
    /// Where the storage keys begin that are left to look at; `None` after the last one.
    from: Option<Bound<Vec<u8>>>,
    /// How many versions it has looked at.
    seen: usize,
    /// How many versions were written since it began.
    written: usize,
}

impl Sweep {
    pub fn new(watermark: Version) -> Self {
        Self { watermark, from: Some(layout::collected().0), seen: 0, written: 0 }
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

    /// Removes the garbage among the next versions, and returns how many that were.
    pub fn step(&mut self, storage: &mut impl Storage) -> Result<u64, Error> {
        let Some(from) = self.from.clone() else { return Ok(0) };
        let mut garbage = Vec::new();
        let rest = {
            let mut entries = storage.entries((from, layout::collected().1)).peekable();
            for _ in 0..SWEEP_STEP.get() {
                let Some(entry) = entries.next() else { break };
                let key = entry?.key;
                let next = entries.peek().and_then(|next| next.as_ref().ok()).map(|next| &*next.key);
                if is_garbage(&key, next, self.watermark)? {
                    if VersionRef::parse(&key).is_ok_and(VersionRef::is_tombstone) {
                        probe!("a deleted row's last trace was collected");
                    }
                    garbage.push(key.into_owned());
                }
            }
            entries.next().transpose()?.map(|entry| Bound::Included(entry.key.into_owned()))
        };
        let removed = garbage.len() as u64;
        let mut keys = garbage.into_iter().peekable();
        while keys.peek().is_some() {
            let operations = keys.by_ref().take(SWEEP_BATCH.get()).map(|key| (key, None)).collect();
            storage.apply(Batch { operations })?;
        }
        if rest.is_none() {
            let mut batch = Batch::default();
            batch.set(SWEPT.to_vec(), self.watermark.to_be_bytes().to_vec());
            storage.apply(batch)?;
        }
        // Only now: if the disk is full, the step is done again.
        self.from = rest;
        self.seen += SWEEP_STEP.get();
        Ok(removed)
    }
}
