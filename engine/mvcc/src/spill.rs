//! The writes of a transaction that is larger than memory, in the store.
//!
//! ```text
//! key      SPILLED | id u64 | the user's key, escaped | sequence number u64
//! value    the user's value | kind u8
//! ```
//!
//! Each such transaction has a key space of its own behind all versions, where neither readers nor garbage collection look.
//! Its writes are numbered from 1, and a savepoint is such a number. A rollback to a savepoint only notes which numbers are
//! undone, so it needs no disk. Keys that were read under validation spill too. Ranges stay in memory.
//!
//! This module encodes and reads spilled writes. The store commits and discards them. Those of a load are stored in [`bundles`].

pub(super) mod bundles;

use std::collections::VecDeque;
use std::ops::{Bound, Range};
use std::sync::Arc;

use self::bundles::{Pairs, Runs};
use super::layout::{BUNDLED, SPILLED, invalid};
use super::reader::Reader;
use super::view::Own;
use super::{Change, Error};
use engine_storage::encoding::keycode::{escape_into, prefix_range, unescape_into};
use engine_storage::{self as storage, KeyRange, Storage};

knob! {
    /// How many bytes of spilled writes are stored, read, committed or discarded at once.
    pub(super) CHUNK = "mvcc.spill_chunk", 1 << 18, at least 1
}

knob! {
    /// A reader goes through this many writes to one key, and then searches for the last one. Tiny in tests.
    WALKED = "mvcc.spill_walked", 16, at least 0
}

/// The bits of a kind.
const SET: u8 = 1;
const REMOVED: u8 = 2;
const READ: u8 = 4;

/// Names the key space of one transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SpillId(pub(super) u64);

impl SpillId {
    /// What all storage keys of the space begin with.
    pub(super) fn prefix(self) -> Vec<u8> {
        [&[SPILLED], &self.0.to_be_bytes()[..]].concat()
    }

    /// The space that a storage key belongs to.
    pub(super) fn of(key: &[u8]) -> Result<Self, Error> {
        let [SPILLED | BUNDLED, id @ ..] = key else { return Err(no_write(key)) };
        let id = id.first_chunk().ok_or_else(|| no_write(key))?;
        Ok(Self(u64::from_be_bytes(*id)))
    }

    fn key(self, key: &[u8], sequence: usize) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(key.len() + 32);
        self.key_into(&mut bytes, key, sequence);
        bytes
    }

    #[inline]
    fn key_into(self, bytes: &mut Vec<u8>, key: &[u8], sequence: usize) {
        bytes.push(SPILLED);
        bytes.extend_from_slice(&self.0.to_be_bytes());
        escape_into(bytes, key);
        bytes.extend_from_slice(&(sequence as u64).to_be_bytes());
    }

    /// The pair that stores a write. A key that was only read has no change, and the sequence number 0.
    pub(super) fn pair(self, key: &[u8], sequence: usize, change: Option<&Change>, was_read: bool) -> storage::Pair {
        let (value, kind) = kind_of(change, was_read);
        (self.key(key, sequence), [value, &[kind]].concat())
    }

    /// The storage range with all writes to a range of keys.
    pub(super) fn range(self, (start, end): &KeyRange) -> KeyRange {
        let start = match start {
            Bound::Included(key) => Bound::Included(self.key(key, 0)),
            Bound::Excluded(key) => Bound::Excluded(self.key(key, usize::MAX)),
            Bound::Unbounded => Bound::Excluded(self.prefix()),
        };
        let end = match end {
            Bound::Included(key) => Bound::Included(self.key(key, usize::MAX)),
            Bound::Excluded(key) => Bound::Excluded(self.key(key, 0)),
            Bound::Unbounded => prefix_range(&self.prefix()).1,
        };
        (start, end)
    }

    /// The storage range with all writes.
    pub(super) fn all(self) -> KeyRange {
        self.range(&(Bound::Unbounded, Bound::Unbounded))
    }
}

/// What a transaction remembers of its spilled writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Spilled {
    pub id: SpillId,
    /// The sequence number of the last write.
    pub count: usize,
    /// The sequence numbers that were rolled back, in ascending ranges that do not touch.
    undone: Vec<Range<usize>>,
    /// The storage keys that a failed spill may have left. Their numbers are above `count`, and the next spill uses them again.
    pub orphans: Vec<Vec<u8>>,
    /// Where it has bundles. The undo after a crash does without this.
    pub runs: Runs,
    /// The store watches this, to learn that the transaction is gone.
    pub lease: Arc<()>,
}

/// What a transaction has done with a key.
pub(super) struct Use {
    pub key: Vec<u8>,
    /// The last write that is not undone.
    pub change: Option<Change>,
    /// Whether the key was read under validation. A rollback does not undo that.
    pub was_read: bool,
}

impl Spilled {
    pub fn new(id: SpillId) -> Self {
        Self { id, count: 0, undone: Vec::new(), orphans: Vec::new(), runs: Runs::default(), lease: Arc::default() }
    }

    pub fn has_writes(&self) -> bool {
        self.last_kept(self.count) > 0
    }

    /// Undoes the writes after a sequence number.
    pub fn roll_back(&mut self, to: usize) {
        let start = self.last_kept(to) + 1;
        self.undone.retain(|undone| undone.start < start);
        self.undone.push(start..self.count + 1);
    }

    /// The greatest sequence number up to this one that is not undone.
    fn last_kept(&self, sequence: usize) -> usize {
        let sequence = sequence.min(self.count);
        let undone = self.undone.get(self.undone.partition_point(|undone| undone.end <= sequence));
        undone.map_or(sequence, |undone| sequence.min(undone.start - 1))
    }

    /// The last write to a key up to a sequence number.
    pub fn get(&self, storage: &impl Storage, key: &[u8], mut up_to: usize) -> Result<Option<Change>, Error> {
        while let Some((sequence, change)) = self.last_write(storage, key, self.last_kept(up_to))? {
            if self.last_kept(sequence) == sequence {
                return Ok(change);
            }
            up_to = sequence;
        }
        Ok(None)
    }

    /// Like [`Spilled::get`], but the write may be undone. It comes with its sequence number.
    fn last_write(
        &self,
        storage: &impl Storage,
        key: &[u8],
        up_to: usize,
    ) -> Result<Option<(usize, Option<Change>)>, Error> {
        let wanted = self.id.key(key, up_to);
        let decoded = |(stored, value): storage::Lent<'_>| Ok((split(stored)?.1, decode(value)?.0));
        if self.runs.overlap(key, key) {
            let range = (Bound::Included(self.id.key(key, 0)), Bound::Included(wanted));
            return Pairs::new(storage, self.id, range, true).next()?.map(|found| decoded(found.pair)).transpose();
        }
        let Some((block, position)) = storage.find_last(&wanted)? else { return Ok(None) };
        if !block.key(position).starts_with(split(&wanted)?.0) {
            return Ok(None);
        }
        decoded((block.key(position), &block.value(position)?)).map(Some)
    }

    /// The sequence number of the first write to a key that comes after another number, and is not undone.
    pub fn first_after(&self, storage: &impl Storage, key: &[u8], after: usize) -> Result<Option<usize>, Error> {
        let range = (Bound::Excluded(self.id.key(key, after)), Bound::Included(self.id.key(key, self.count)));
        let mut pairs = Pairs::new(storage, self.id, range, false);
        while let Some(found) = pairs.next()? {
            let (_, sequence) = split(found.pair.0)?;
            if self.last_kept(sequence) == sequence {
                return Ok(Some(sequence));
            }
        }
        Ok(None)
    }

    /// The first key of a range that was written or read, also if that is undone.
    pub fn first_key(&self, storage: &impl Storage, range: &KeyRange) -> Result<Option<Vec<u8>>, Error> {
        Pairs::new(storage, self.id, self.id.range(range), false)
            .next()?
            .map(|found| user_key(found.pair.0))
            .transpose()
    }

    /// What a single pair of the storage says.
    pub fn use_of(&self, stored: &[u8], value: &[u8]) -> Result<Use, Error> {
        let ((stem, sequence), (change, was_read)) = (split(stored)?, decode(value)?);
        Ok(Use { key: user_key(stem)?, change: change.filter(|_| self.last_kept(sequence) == sequence), was_read })
    }

    /// Takes about this many bytes of keys from one end of a storage range, and returns none only if the range has no
    /// more. A reader names the sequence number `up_to` which it sees writes, and does not learn which keys were read.
    pub fn take(
        &self,
        storage: &impl Storage,
        rest: &mut KeyRange,
        reverse: bool,
        up_to: Option<usize>,
        bytes: usize,
    ) -> Result<Vec<Use>, Error> {
        let mut pairs = Pairs::new(storage, self.id, rest.clone(), reverse);
        let (mut uses, mut last, mut size, mut writes) = (Vec::<Use>::new(), Vec::new(), 0, 0);
        while let Some((stored, value)) = pairs.next()?.map(|found| found.pair) {
            let (stem, sequence) = split(stored)?;
            if !last.starts_with(stem) {
                if size >= bytes {
                    break;
                }
                uses.push(Use { key: user_key(stem)?, change: None, was_read: false });
                writes = 0;
            }
            size += stored.len() + value.len();
            let (change, was_read) = decode(value)?;
            let found = uses.last_mut().ok_or_else(|| no_write(stem))?;
            found.was_read |= was_read;
            writes += 1;
            if let Some(up_to) = up_to.filter(|_| writes > WALKED.get()) {
                found.change = self.get(storage, &found.key, up_to)?;
                last = self.id.key(&found.key, if reverse { 0 } else { usize::MAX });
                break;
            }
            if up_to.is_none_or(|up_to| sequence <= up_to)
                && self.last_kept(sequence) == sequence
                && !(reverse && found.change.is_some())
            {
                found.change = change;
            }
            stored.clone_into(&mut last);
        }
        if !uses.is_empty() {
            *if reverse { &mut rest.1 } else { &mut rest.0 } = Bound::Excluded(last);
        }
        Ok(uses)
    }
}

/// Splits a storage key into what all writes to the user's key share, and the sequence number.
fn split(key: &[u8]) -> Result<(&[u8], usize), Error> {
    let (stem, sequence) = key.split_last_chunk().ok_or_else(|| no_write(key))?;
    Ok((stem, u64::from_be_bytes(*sequence) as usize))
}

/// The user's key in a storage key or its stem.
fn user_key(stored: &[u8]) -> Result<Vec<u8>, Error> {
    let escaped = stored.get(1 + size_of::<SpillId>()..).ok_or_else(|| no_write(stored))?;
    let mut key = Vec::with_capacity(escaped.len());
    unescape_into(&mut key, escaped).map_err(storage::Error::from)?;
    Ok(key)
}

/// The value of a write, and the byte that follows it.
fn kind_of(change: Option<&Change>, was_read: bool) -> (&[u8], u8) {
    let (value, kind) = match change {
        Some(Some(value)) => (&value[..], SET),
        Some(None) => (&[][..], REMOVED),
        None => (&[][..], 0),
    };
    (value, if was_read { kind | READ } else { kind })
}

fn decode(value: &[u8]) -> Result<(Option<Change>, bool), Error> {
    let (kind, value) = value.split_last().ok_or_else(|| invalid("a spilled write has no kind".to_owned()))?;
    let change = if kind & SET != 0 { Some(Some(value.to_vec())) } else { (kind & REMOVED != 0).then_some(None) };
    Ok((change, kind & READ != 0))
}

fn no_write(key: &[u8]) -> Error {
    invalid(format!("{key:02x?} is no key of a spilled write"))
}

/// The spilled writes to a range of keys, from both ends. It holds no lock between two chunks.
pub(super) struct SpilledScan<'a, S: Storage> {
    reader: Reader<'a, S>,
    spilled: &'a Spilled,
    up_to: usize,
    rest: KeyRange,
    /// What was taken from the front and from the back of the range, each with its outermost key first.
    taken: [VecDeque<Use>; 2],
    /// The size of the next chunk. It grows, so a reader of one key pays for one.
    bytes: usize,
}

impl<'a, S: Storage> SpilledScan<'a, S> {
    pub fn new(reader: Reader<'a, S>, spilled: &'a Spilled, range: &KeyRange, up_to: usize) -> Self {
        Self { reader, spilled, up_to, rest: spilled.id.range(range), taken: Default::default(), bytes: 1 }
    }

    fn step(&mut self, reverse: bool) -> Result<Option<Own>, Error> {
        let Self { reader, spilled, up_to, rest, taken: [front, back], bytes } = self;
        let (near, far) = if reverse { (back, front) } else { (front, back) };
        loop {
            if near.is_empty() && *bytes > 0 {
                *near = reader.with(|store| spilled.take(store.storage(), rest, reverse, Some(*up_to), *bytes))?.into();
                *bytes = if near.is_empty() { 0 } else { CHUNK.get().min(*bytes * 16) };
            }
            let Some(Use { key, change, .. }) = near.pop_front().or_else(|| far.pop_back()) else { return Ok(None) };
            if let Some(change) = change {
                return Ok(Some((key, change)));
            }
        }
    }
}

impl<S: Storage> Iterator for SpilledScan<'_, S> {
    type Item = Result<Own, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        self.step(false).transpose()
    }
}

impl<S: Storage> DoubleEndedIterator for SpilledScan<'_, S> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.step(true).transpose()
    }
}
