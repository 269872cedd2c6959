//! Lists stored versions by one forward scan: no blocks, no lookups, no summaries.

use std::ops::Bound;

use crate::layout::{self, VersionRef};
use crate::space::RETIRED;
use crate::stages::{Fate, Parts};
use crate::{Error, Version};
use engine_storage::encoding::keycode::prefix_range;
use engine_storage::{KeyRange, Storage};

#[derive(Debug)]
pub(crate) struct StoredVersion {
    pub key: Vec<u8>,
    pub storage_key: Vec<u8>,
    pub position: Version,
    pub fate: Fate,
    pub is_tombstone: bool,
}

impl StoredVersion {
    fn parse(storage_key: Vec<u8>, parts: &Parts) -> Result<Self, Error> {
        let version = VersionRef::parse(&storage_key)?;
        let mut key = Vec::new();
        version.user_key_into(&mut key)?;
        let position = version.version();
        let is_tombstone = version.is_tombstone();
        Ok(Self { key, storage_key, position, fate: parts.fate(position), is_tombstone })
    }

    pub fn is_committed_by(&self, at: Version) -> bool {
        matches!(self.fate, Fate::Committed(position) if position <= at)
    }

    /// Whether one of the [`markers`] has retired the key by a position.
    pub fn is_retired_by(&self, markers: &[Self], at: Version) -> bool {
        markers.iter().any(|marker| marker.is_committed_by(at) && self.key.starts_with(&marker.key[1..]))
    }
}

/// All versions of the first keys in a range.
pub(crate) struct Window {
    pub versions: Vec<StoredVersion>,
    /// The first key that was left out.
    pub next: Option<Vec<u8>>,
}

impl Window {
    /// Begins no further key once it has `most` versions.
    pub fn read(storage: &impl Storage, parts: &Parts, range: &KeyRange, most: usize) -> Result<Self, Error> {
        let mut versions: Vec<StoredVersion> = Vec::new();
        for entry in storage.entries(layout::versions_in(range)) {
            let version = StoredVersion::parse(entry?.key.into_owned(), parts)?;
            if versions.len() >= most && versions.last().is_some_and(|last| last.key != version.key) {
                return Ok(Self { versions, next: Some(version.key) });
            }
            versions.push(version);
        }
        Ok(Self { versions, next: None })
    }

    /// The versions of each key, oldest first.
    pub fn by_key(&self) -> impl Iterator<Item = &[StoredVersion]> {
        self.versions.chunk_by(|a, b| a.key == b.key)
    }
}

/// The markers of all retired prefixes.
pub(crate) fn markers(storage: &impl Storage, parts: &Parts) -> Result<Vec<StoredVersion>, Error> {
    Ok(Window::read(storage, parts, &prefix_range(&[RETIRED]), usize::MAX)?.versions)
}

/// The range of one key.
pub(crate) fn only(key: &[u8]) -> KeyRange {
    (Bound::Included(key.to_vec()), Bound::Included(key.to_vec()))
}
