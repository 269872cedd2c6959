//! How versions and metadata are stored.
//!
//! The storage key of a version is the user's key, escaped and terminated, then the position big-endian, then the kind.
//! So the versions of a key are neighbours, oldest first, and keys keep their order. The kind is part of the key, so
//! conflict checks and garbage collection read no values, and a value is stored as the user gave it. Metadata has no
//! versions, and a key space of its own: for the store's positions, and for data of the caller.

use std::ops::Bound;

use super::stages::StageId;
use super::{Error, Version};
use engine_storage::encoding::keycode::{escape_into, prefix_range, unescape_into};
use engine_storage::{self as storage, KeyRange};

/// The first byte of every storage key.
const META: u8 = 0;
const VERSIONED: u8 = 1;
/// See [`super::spill`].
pub(super) const SPILLED: u8 = 2;
/// See [`super::spill::bundles`].
pub(super) const BUNDLED: u8 = 3;

/// The store's own metadata. In the caller's keys, the byte after [`META`] is 1.
pub(super) const APPLIED: &[u8] = &[META, 0, 0];
pub(super) const WATERMARK: &[u8] = &[META, 0, 1];
pub(super) const SWEPT: &[u8] = &[META, 0, 2];
/// The prefix of the keys of times. A position follows, big-endian. The value is the time of the commits from this
/// position on.
const TIME: &[u8] = &[META, 0, 3];

pub(super) fn time_key(version: Version) -> Vec<u8> {
    [TIME, &version.to_be_bytes()].concat()
}

/// The position in the key of a time. `None` if it is another kind of key.
pub(super) fn time_position(key: &[u8]) -> Option<Version> {
    let position = key.strip_prefix(TIME)?;
    Some(Version::from_be_bytes(position.try_into().ok()?))
}

/// The prefix of the keys of [stages](super::stages). The id follows, and in the key of a part its position, both big-endian.
const STAGE: &[u8] = &[META, 0, 4];

pub(super) fn stage_key(id: StageId, part: Option<Version>) -> Vec<u8> {
    let part = part.map(u64::to_be_bytes);
    [STAGE, &id.0.to_be_bytes(), part.as_slice().as_flattened()].concat()
}

/// Reverses [`stage_key`]. `None` if it is another kind of key.
pub(super) fn parse_stage_key(key: &[u8]) -> Option<(StageId, Option<Version>)> {
    let (id, part) = key.strip_prefix(STAGE)?.split_first_chunk()?;
    let part = if part.is_empty() { None } else { Some(Version::from_be_bytes(part.try_into().ok()?)) };
    Some((StageId(u64::from_be_bytes(*id)), part))
}

pub(super) fn stages() -> KeyRange {
    prefix_range(STAGE)
}

/// The kinds of a version, the last byte of its storage key.
const TOMBSTONE: u8 = 0;
const VALUE: u8 = 1;

/// The length of what follows the user's key: the position and the kind.
const SUFFIX: usize = storage::VERSION_BYTES;

/// The storage key of a version, owned.
#[derive(Clone, Debug)]
pub(super) struct VersionKey(Vec<u8>);

impl VersionKey {
    pub fn new(key: &[u8], version: Version, tombstone: bool) -> Self {
        Self::new_in(Vec::new(), key, version, tombstone)
    }

    /// Like [`VersionKey::new`], in memory that has been used for something else.
    pub fn new_in(mut bytes: Vec<u8>, key: &[u8], version: Version, tombstone: bool) -> Self {
        bytes.clear();
        prefix_into(&mut bytes, key);
        Self::of_stem(bytes, version, tombstone)
    }

    /// Like [`VersionKey::new`], in the memory of the key if that needs no escapes.
    #[inline]
    pub fn in_place(mut key: Vec<u8>, version: Version, tombstone: bool) -> Self {
        if key.capacity() < key.len() + 3 + SUFFIX || key.contains(&0) {
            return Self::new(&key, version, tombstone);
        }
        key.insert(0, VERSIONED);
        escape_into(&mut key, &[]);
        Self::of_stem(key, version, tombstone)
    }

    /// The storage key with this [stem](Self::stem).
    pub fn of_stem(mut bytes: Vec<u8>, version: Version, tombstone: bool) -> Self {
        bytes.extend_from_slice(&version.to_be_bytes());
        bytes.push(if tombstone { TOMBSTONE } else { VALUE });
        Self(bytes)
    }

    /// The part that all versions of a key have in common, and no other key has.
    pub fn stem(&self) -> &[u8] {
        &self.0[..self.0.len() - SUFFIX]
    }

    pub fn into_bytes(self) -> Vec<u8> {
        self.0
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Whether `other` is the storage key of a version of the same key.
    pub fn is_of_same_key(&self, other: &[u8]) -> bool {
        other.len() == self.0.len() && other.starts_with(self.stem())
    }
}

/// The storage key of a version, borrowed from the storage.
#[derive(Clone, Copy)]
pub(super) struct VersionRef<'a>(&'a [u8]);

impl<'a> VersionRef<'a> {
    #[inline]
    pub fn parse(bytes: &'a [u8]) -> Result<Self, Error> {
        match bytes {
            [VERSIONED, .., TOMBSTONE | VALUE] if bytes.len() > SUFFIX => Ok(Self(bytes)),
            _ => Err(invalid(format!("{bytes:02x?} is no key of a version"))),
        }
    }

    /// See [`VersionKey::stem`].
    #[inline]
    pub fn stem(self) -> &'a [u8] {
        &self.0[..self.0.len() - SUFFIX]
    }

    #[inline]
    pub fn version(self) -> Version {
        let start = self.0.len() - SUFFIX;
        Version::from_be_bytes(self.0[start..start + 8].try_into().expect("eight bytes"))
    }

    #[inline]
    pub fn is_tombstone(self) -> bool {
        self.0.last() == Some(&TOMBSTONE)
    }

    /// Whether both are versions of the same key. Neighbouring keys mostly differ in their last bytes, so compares
    /// those first.
    #[inline]
    pub fn is_of_same_key(self, other: Self) -> bool {
        let (a, b) = (self.stem(), other.stem());
        a.len() == b.len() && a.last_chunk::<8>() == b.last_chunk::<8>() && a == b
    }

    pub fn user_key_into(self, key: &mut Vec<u8>) -> Result<(), Error> {
        unescape_into(key, &self.stem()[1..]).map_err(storage::Error::from)?;
        Ok(())
    }
}

/// Appends the storage key of a version with a value.
#[inline]
pub(super) fn version_into(bytes: &mut Vec<u8>, key: &[u8], version: Version) {
    prefix_into(bytes, key);
    bytes.extend_from_slice(&version.to_be_bytes());
    bytes.push(VALUE);
}

/// Whether any storage key is that of a value, and of the same key as the version `wanted`.
#[inline]
pub(super) fn is_value_for(found: &[u8], wanted: &[u8]) -> bool {
    found.len() == wanted.len() && found.last() == Some(&VALUE) && found.starts_with(VersionRef(wanted).stem())
}

/// The storage key of a caller's metadata.
pub(super) fn meta_key(key: &[u8]) -> Vec<u8> {
    [&[META, 1], key].concat()
}

/// Whether a storage key is that of metadata.
pub(super) fn is_meta(key: &[u8]) -> bool {
    key.first() == Some(&META)
}

/// The storage range that garbage collection goes through: all times and all versions, with the callers' metadata in
/// between.
pub(super) fn collected() -> KeyRange {
    (Bound::Included(TIME.to_vec()), Bound::Excluded(vec![VERSIONED + 1]))
}

#[cfg(test)]
pub(super) fn all_versions() -> KeyRange {
    (Bound::Included(vec![VERSIONED]), Bound::Excluded(vec![VERSIONED + 1]))
}

/// The storage range with all versions of a range of keys.
pub(super) fn versions_in(range: &KeyRange) -> KeyRange {
    let (first, last) = ends(range);
    (Bound::Included(first), Bound::Included(last))
}

/// The lowest and the highest storage key that a version of a key in the range can have.
pub(super) fn ends((start, end): &KeyRange) -> (Vec<u8>, Vec<u8>) {
    let first = match start {
        Bound::Included(key) => prefix(key),
        Bound::Excluded(key) => behind(prefix(key)),
        Bound::Unbounded => vec![VERSIONED],
    };
    let last = match end {
        Bound::Included(key) => behind(prefix(key)),
        Bound::Excluded(key) => prefix(key),
        Bound::Unbounded => vec![VERSIONED + 1],
    };
    (first, last)
}

/// A storage key behind all versions with a stem, and before those of the next key.
pub(super) fn behind(mut stem: Vec<u8>) -> Vec<u8> {
    stem.extend_from_slice(&[u8::MAX; SUFFIX]);
    stem
}

/// What the storage keys begin with of all keys that begin with these bytes.
pub(super) fn common_start(bytes: &[u8]) -> Vec<u8> {
    let mut start = prefix(bytes);
    start.truncate(start.len() - prefix(&[]).len() + 1);
    start
}

/// What all storage keys of a range begin with, if the range is that of one value in a hash index.
#[inline]
pub(super) fn equal_prefix(range: &KeyRange) -> Option<Vec<u8>> {
    let Bound::Included(start) = &range.0 else { return None };
    (start.ends_with(storage::GROUP_END) && *range == prefix_range(start)).then(|| common_start(start))
}

/// The part of a storage key before the position, which all versions of the key share.
fn prefix(key: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    prefix_into(&mut bytes, key);
    bytes
}

/// Appends what [`prefix`] returns.
#[inline]
fn prefix_into(bytes: &mut Vec<u8>, key: &[u8]) {
    // One byte before the key, two after it, the suffix, and a few escapes.
    bytes.reserve(key.len() + SUFFIX + 7);
    bytes.push(VERSIONED);
    escape_into(bytes, key);
}

pub(super) fn invalid(reason: String) -> Error {
    Error::Storage(engine_storage::encoding::Error::Value(reason).into())
}
