//! Checksums of what a snapshot sees, to compare replicas while they take commits.
//!
//! A checksum covers a *slice*: the visible versions from some key on, until they have a given size. It depends only on the
//! position, and so neither on the storage engine, nor on later commits, nor on how far garbage collection has come. Retired
//! prefixes are left out, because garbage collection removes them although a snapshot could see them. So is metadata, which has
//! no versions.
//!
//! A checksum holds nothing back: it fails when the watermark passes its position. Nodes of different releases compare their
//! checksums, so what is hashed must never change.

use std::borrow::Cow;
use std::ops::Bound;

use serde::{Deserialize, Serialize};

use super::Store;
use crate::garbage::Garbage;
use crate::layout::{self, VersionKey, VersionRef, invalid};
use crate::{Error, Version};
use engine_storage::{Entry, Storage};

/// To pass over a version counts as much as to read so many bytes.
const VERSION_COST: usize = 128;

/// The checksum of a slice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Checksum {
    pub crc: u32,
    pub bytes: u64,
    /// The key after which the next slice begins; `None` if this one reaches the end of the store.
    pub last_key: Option<Vec<u8>>,
}

/// A checksum that is being computed.
pub struct ChecksumScan {
    position: Version,
    /// The lowest storage key that is left to read.
    from: Vec<u8>,
    size: u64,
    bytes: u64,
    hasher: crc32fast::Hasher,
    /// The retired prefixes, with the number of the store and its last collection when they were read.
    garbage: Option<((u64, Version), Garbage)>,
}

impl ChecksumScan {
    /// Begins a slice of about `size` bytes, after a key or at the first one.
    pub fn new(position: Version, after: Option<Vec<u8>>, size: u64) -> Self {
        let (from, _) = layout::ends(&(after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
        Self { position, from, size, bytes: 0, hasher: crc32fast::Hasher::new(), garbage: None }
    }

    fn finish(&self, last_key: Option<Vec<u8>>) -> Checksum {
        Checksum { crc: self.hasher.clone().finalize(), bytes: self.bytes, last_key }
    }
}

impl<S: Storage> Store<S> {
    /// Reads about `budget` bytes for a checksum, and returns it if it is complete.
    #[doc(hidden)]
    pub fn continue_checksum(&self, scan: &mut ChecksumScan, budget: usize) -> Result<Option<Checksum>, Error> {
        self.check_readable(scan.position)?;
        let state = (self.number, self.swept);
        let garbage = match scan.garbage.take() {
            Some((read_at, garbage)) if read_at == state => garbage,
            _ => Garbage::below(scan.position, &self.storage, &self.stages)?,
        };
        let mut spent = 0;
        for entry in self.storage.entries((Bound::Included(scan.from.clone()), layout::collected().1)) {
            let key = entry?.key;
            if spent >= budget {
                scan.garbage = Some((state, garbage));
                return Ok(None);
            }
            spent += VERSION_COST;
            if *key < *scan.from {
                continue;
            }
            // Each key is decided at once, because garbage collection may remove its tombstone before the next step.
            let version = VersionRef::parse(&key)?;
            scan.from = layout::behind(version.stem().to_vec());
            let bytes = self.hash_visible(version.stem(), scan, &garbage)?;
            spent += bytes;
            scan.bytes += bytes as u64;
            if bytes > 0 && scan.bytes >= scan.size {
                let mut last_key = Vec::new();
                version.user_key_into(&mut last_key)?;
                return Ok(Some(scan.finish(Some(last_key))));
            }
        }
        Ok(Some(scan.finish(None)))
    }

    /// Hashes the version of a key that the scan sees, and returns its size; 0 if it sees none.
    fn hash_visible(&self, stem: &[u8], scan: &mut ChecksumScan, garbage: &Garbage) -> Result<usize, Error> {
        let last = VersionKey::of_stem(stem.to_vec(), scan.position, false);
        let last = self.below_hidden(&last, scan.position)?.unwrap_or(last);
        let visible = self.storage.last_version(last.as_bytes())?.filter(|entry| last.is_of_same_key(&entry.key));
        let Some(Entry { key, value }) = visible else { return Ok(0) };
        let version = VersionRef::parse(&key)?;
        let committed = self.stages.parts.committed_at(version.version()).expect("a visible version is committed");
        if version.is_tombstone() || garbage.is_retired(&key, committed) {
            return Ok(0);
        }
        let value = match value {
            Some(value) => Cow::Borrowed(value),
            None => self.storage.get(&key)?.ok_or_else(|| invalid(format!("{key:02x?} has no value")))?.into(),
        };
        for part in [&*key, &*value] {
            scan.hasher.update(&(part.len() as u64).to_be_bytes());
            scan.hasher.update(part);
        }
        Ok(key.len() + value.len())
    }
}
