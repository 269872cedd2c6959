//! Writes a new data file: with the live pairs, or empty for a new store.
//!
//! The new file is written beside the old one, made durable, and renamed over it. So the name always stands for one
//! whole file: a crash until then leaves the old file, with everything that was flushed to it. The new file's header is
//! written last. It says how much of the file was durable from the start, so that recovery notices damage to any of it.
//!
//! The pairs are copied in the order of their keys, some in each [step](BitCask::compact_some), and others can use the
//! store in between. Until the new file replaces the old one, each batch goes to both. So the new file has the latest value
//! of every key that was copied or written, and only the rest is left to copy.
//!
//! If the new file does not fit on the disk, it is removed, and the compaction begins again once there is enough space.

use std::ops::Bound;

use super::checks::check_copy;
use super::format::{FILE_HEADER, FileHeader, OPERATION_HEADER};
use super::generation::Generation;
use super::keydir::Entry;
use super::{BitCask, Error, KEEP_BUFFER, Paths};
use crate::Storage as _;
use crate::checks::assert_synced;
use engine_base::disk::{Disk, File};

knob! {
    /// A step copies pairs until it has this many bytes, as one record. With a write for each pair, a compaction would take
    /// longer than an election.
    pub(crate) RECORD_CONTENT = "bitcask.compacted_record", 1 << 17, at least 256
}

/// A new data file that is not complete.
pub(super) struct Compaction<F> {
    pub next: Generation<F>,
    /// Where the keys begin that are left to copy.
    from: Vec<u8>,
    /// Bytes of the pairs that were copied or passed over.
    done: u64,
    /// The length of the old file when the compaction began.
    begun_at: u64,
}

impl<F> Compaction<F> {
    /// Whether the next batch has to continue the compaction. It passes over what batches write, and copies as much again. So
    /// the old file grows by at most the size of the live pairs before it is replaced.
    pub fn is_behind(&self, end: u64) -> bool {
        self.done <= 2 * (end - self.begun_at)
    }
}

/// The generation of a new file. Counting alone would repeat that of a compaction that was given up, or of a removed store,
/// whose blocks can appear in the new file after a power loss.
fn generation_after(last: u64, disk: &impl Disk) -> u64 {
    last.wrapping_add(1 + u64::from(disk.salt()))
}

pub(super) fn create<D: Disk>(disk: &D, paths: &Paths) -> Result<(), Error> {
    let file = disk.open(&paths.next)?;
    install(disk, paths, &file, FileHeader { generation: generation_after(0, disk), base: FILE_HEADER as u64 })?;
    Ok(disk.sync_dir(&paths.dir)?)
}

/// Completes a new data file with its header, and puts it in place of the old one. The caller must sync the directory.
fn install<D: Disk>(disk: &D, paths: &Paths, file: &D::File, header: FileHeader) -> Result<(), Error> {
    file.write_at(&header.encode(), 0)?;
    // Sync before rename, or a crash could leave the name with an incomplete file.
    file.sync()?;
    if should_check!("a new file of BitCask is synced before it gets its name") {
        assert_synced(file, &paths.next);
    }
    Ok(disk.rename(&paths.next, &paths.data)?)
}

impl<D: Disk> BitCask<D> {
    /// Begins a compaction if there is space for it.
    pub(super) fn try_compaction(&mut self) -> Result<(), Error> {
        let needed = self.status().live_disk_size + crate::cost::slack(&self.disk);
        self.put_off = self.disk.free_space()?.is_some_and(|free| free < needed);
        if self.put_off {
            probe!("a compaction was put off because the disk is full");
            return Ok(());
        }
        self.begin_compaction()
    }

    /// Gives up the compaction if it has failed because the disk is full.
    pub(super) fn unless_full(&mut self, result: Result<(), Error>) -> Result<(), Error> {
        match result {
            Err(error) if error.is_full() => self.give_up_compaction(),
            result => result,
        }
    }

    /// Removes the new file. The compaction begins again once there is space for it.
    pub(super) fn give_up_compaction(&mut self) -> Result<(), Error> {
        (self.compaction, self.put_off) = (None, true);
        if self.disk.exists(&self.paths.next)? {
            self.disk.remove(&self.paths.next)?;
        }
        Ok(())
    }

    pub(super) fn begin_compaction(&mut self) -> Result<(), Error> {
        let file = self.disk.open(&self.paths.next)?;
        let next = Generation::new(generation_after(self.current.number, &self.disk), self.current.data.next(file));
        self.compaction = Some(Compaction { next, from: Vec::new(), done: 0, begun_at: self.current.end });
        Ok(())
    }

    /// Begins a compaction, unless one is under way, and copies everything.
    pub(super) fn rewrite(&mut self) -> Result<(), Error> {
        if self.compaction.is_none() {
            self.begin_compaction()?;
        }
        let number = self.current.number;
        while self.current.number == number {
            self.compact_some()?;
        }
        Ok(())
    }

    /// Copies some of the live pairs. After the last ones, the new file replaces the old one.
    pub(super) fn compact_some(&mut self) -> Result<(), Error> {
        let Self { current, compaction: Some(compaction), record, .. } = self else { return Ok(()) };
        let Compaction { next, from, done, .. } = compaction;
        next.data.sync_if_much(next.end)?;
        record.clear(KEEP_BUFFER.get());
        let (mut passed, mut rest) = (0, None);
        for (key, entry) in current.keydir.range((Bound::Included(std::mem::take(from)), Bound::Unbounded)) {
            if passed >= RECORD_CONTENT.get() {
                rest = Some(key.to_vec());
                break;
            }
            passed += OPERATION_HEADER + key.len();
            if next.keydir.get(key).is_some() {
                probe!("a compaction passed over a pair that was written since it began");
                continue;
            }
            passed += entry.len as usize;
            let (position, value) = record.push_uninit(key, entry.len);
            // Reading the value also checks it, so damage is not copied along with a new checksum.
            current.data.read_into(entry, value)?;
            next.keydir.put(key, Some(Entry { offset: next.end + position as u64, ..entry }));
        }
        *done += passed as u64;
        if record.content_len() > 0 {
            next.write(record)?;
        }
        match rest {
            Some(key) => *from = key,
            None => self.replace_file()?,
        }
        Ok(())
    }

    /// Puts the new file in place of the old one. Readers may still use the old one, and its keydir.
    fn replace_file(&mut self) -> Result<(), Error> {
        let Some(Compaction { next, begun_at, .. }) = self.compaction.take() else { return Ok(()) };
        let [old, new] = [&self.current, &next].map(|file| (file.keydir.len(), file.keydir.size()));
        assert_eq!(old, new, "a compaction changes the number or the size of the live pairs");
        if should_check!("a compaction of BitCask keeps each value") {
            check_copy(&self.current.keydir, &next.keydir);
        }
        probe!("a store was compacted");
        let header = FileHeader { generation: next.number, base: next.end };
        install(&self.disk, &self.paths, &next.data.file, header)?;
        // Whatever goes wrong from here on ends the use of this store, because its name may stand for either file.
        let named = self.disk.sync_dir(&self.paths.dir).map_err(Error::from);
        self.current.data.or_fail(named)?;
        next.data.note_synced(next.end);
        let old = std::mem::replace(&mut self.current, next);
        let Generation { number, end, .. } = self.current;
        tracing::debug!(target: "engine::storage::bitcask::compaction", path = self.paths.data, generation = number, from = old.end, to = end, "compacted");
        // What was replaced meanwhile is garbage in the new file too.
        if old.end > begun_at && self.has_garbage(self.options.compact_garbage_bytes) {
            probe!("a store was compacted again at once");
            self.begin_compaction()?;
        }
        Ok(())
    }
}
