//! The data file of one generation. Readers can keep it, and read values that a compaction has since left out.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use super::keydir::Entry;
use crate::Error;
use crate::block::Values;
use crate::health::fatal;
use crate::syncs::Syncs;
use engine_base::disk::{self, ErrorKind, File};

knob! {
    /// The new file of a compaction is synced once this many bytes are not durable.
    MUCH = "bitcask.unsynced_copy", 1 << 22, at least 0
}

pub(super) struct Data<F> {
    pub file: F,
    path: String,
    /// The length that is known to be durable.
    synced: AtomicU64,
    syncs: Syncs,
    /// The first error, after which the store refuses all use. All generations share it.
    failure: Arc<OnceLock<Error>>,
}

impl<F: File> Data<F> {
    /// The file of a store that opens.
    pub fn new(file: F, path: String, synced: u64) -> Self {
        Self { file, path, synced: AtomicU64::new(synced), syncs: Syncs::default(), failure: Arc::default() }
    }

    /// The file that is to replace this one.
    pub fn next(&self, file: F) -> Self {
        let (path, failure) = (self.path.clone(), Arc::clone(&self.failure));
        Self { file, path, synced: AtomicU64::new(0), syncs: Syncs::default(), failure }
    }

    /// Fails if an earlier error has ended the use of this store.
    pub fn check(&self) -> Result<(), Error> {
        let Some(first) = self.failure.get() else { return Ok(()) };
        let kind = ErrorKind::Other(format!("the store must be opened again after an error: {first}"));
        Err(disk::Error::new("use", self.path.clone(), kind).into())
    }

    /// Ends the use of this store if the result is an error, which then becomes a [`fatal`] one.
    pub fn or_fail<T>(&self, result: Result<T, Error>) -> Result<T, Error> {
        if let Err(error) = &result {
            tracing::warn!(target: "engine::storage::bitcask::data", path = self.path, %error, "the store failed");
            self.failure.get_or_init(|| error.clone());
        }
        result.map_err(fatal)
    }

    pub fn synced(&self) -> u64 {
        self.synced.load(Ordering::Acquire)
    }

    /// Makes the first `end` bytes durable, all of which are written.
    pub fn sync(&self, end: u64) -> Result<(), Error> {
        self.check()?;
        if self.synced() < end {
            self.sync_file()?;
            self.note_synced(end);
        }
        Ok(())
    }

    pub fn sync_file(&self) -> Result<(), Error> {
        self.or_fail(self.syncs.run(|| self.file.sync()).map_err(Error::from))
    }

    /// Notes that the first `end` bytes are durable.
    pub fn note_synced(&self, end: u64) {
        self.synced.fetch_max(end, Ordering::AcqRel);
    }

    /// Makes the first `end` bytes durable if many of them are not. So no later sync takes long.
    pub fn sync_if_much(&self, end: u64) -> Result<(), Error> {
        // A flush runs beside later batches, which may have synced more than `end` since it began.
        if end.saturating_sub(self.synced()) < MUCH.get() as u64 { Ok(()) } else { self.sync(end) }
    }

    pub fn read(&self, entry: Entry) -> Result<Vec<u8>, Error> {
        self.check()?;
        let mut value = vec![0; entry.len as usize];
        self.or_fail(self.read_into(entry, &mut value))?;
        Ok(value)
    }

    /// Reads a value into a slice of its length, and checks it.
    pub fn read_into(&self, entry: Entry, value: &mut [u8]) -> Result<(), Error> {
        self.file.read_at(value, entry.offset)?;
        if crc32fast::hash(value) != entry.crc {
            // Perhaps only this read was wrong, so try again.
            disk::read_steadily(&self.file, value, entry.offset)?;
        }
        if crc32fast::hash(value) != entry.crc {
            probe!("a value of the store does not match its checksum");
            let reason = format!("the checksum of a value of {} bytes does not match", entry.len);
            return Err(Error::Corrupt { path: self.path.clone(), offset: entry.offset, reason });
        }
        Ok(())
    }
}

impl<F: File> Values for Data<F> {
    fn read_at(&self, place: &[u8]) -> Result<Vec<u8>, Error> {
        self.read(Entry::decode(place))
    }
}
