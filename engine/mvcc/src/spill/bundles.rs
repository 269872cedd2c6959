//! Spills the writes of a load without an entry in the store for each.
//!
//! COPY and CREATE INDEX mostly write their keys in ascending order. The pairs of such a *run* are packed into *bundles* of a few
//! kilobytes, and a bundle is one value to the store. So a loaded row enters the tree once, when it is committed.
//!
//! ```text
//! key      the storage key of its last pair, with BUNDLED in place of SPILLED
//! value    for each pair: key length u16 | value length u16 | key | value
//! ```
//!
//! No two runs of a transaction overlap, so only the first bundle from a key on can have that key. A later write into a run spills
//! as a single pair, and [`Pairs`] merges the two kinds.

use std::collections::{BTreeMap, VecDeque};
use std::ops::{Bound, Range, RangeBounds as _};

use super::{SpillId, kind_of};
use crate::layout::{BUNDLED, invalid};
use crate::space::group_of;
use crate::{Change, Error};
use engine_storage::encoding::keycode::prefix_range;
use engine_storage::{self as storage, Batch, KeyRange, Lent, Pair, Storage};

knob! {
    /// The fewest writes of a run. Its transaction keeps the two ends in memory.
    pub(crate) RUN = "mvcc.spill_run", 1024, at least 2
}

knob! {
    /// A bundle takes no more pairs once it has so many bytes. A lookup reads all of them.
    pub(crate) BUNDLE = "mvcc.spill_bundle", 7_900, at least 1
}

/// A larger write gains nothing from a bundle. The lengths of a smaller one fit into 16 bits, even with escapes.
const LARGEST_WRITE: usize = 2_000;

/// Moves a storage key, or its prefix, to the space of bundles. A release without bundles refuses a store that has such keys.
pub(crate) fn of_bundle(mut stored: Vec<u8>) -> Vec<u8> {
    stored[0] = BUNDLED;
    stored
}

/// A write that is about to spill.
pub(crate) struct Write<'a> {
    pub key: &'a [u8],
    pub sequence: usize,
    pub change: &'a Change,
    pub was_read: bool,
}

impl Write<'_> {
    fn is_small(&self) -> bool {
        self.key.len() + self.change.as_ref().map_or(0, Vec::len) <= LARGEST_WRITE
    }

    fn is_continued_by(&self, next: &Self) -> bool {
        self.sequence < next.sequence && group_of(self.key) == group_of(next.key) && self.is_small() && next.is_small()
    }

    /// Appends it to a bundle.
    fn pack(&self, id: SpillId, bundle: &mut Vec<u8>) {
        let ((value, kind), start) = (kind_of(Some(self.change), self.was_read), bundle.len());
        bundle.extend_from_slice(&(value.len() as u32 + 1).to_be_bytes());
        id.key_into(bundle, self.key, self.sequence);
        let key_length = (bundle.len() - start - size_of::<[u16; 2]>()) as u16;
        bundle[start..start + 2].copy_from_slice(&key_length.to_be_bytes());
        bundle.extend_from_slice(value);
        bundle.push(kind);
    }
}

/// The last key of each run, by its first one. They are keys of the user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Runs(BTreeMap<Vec<u8>, Vec<u8>>);

impl Runs {
    pub fn overlap(&self, first: &[u8], last: &[u8]) -> bool {
        let before = self.0.range::<[u8], _>((Bound::Unbounded, Bound::Included(last))).next_back();
        before.is_some_and(|(_, end)| **end >= *first)
    }

    pub fn add(&mut self, new: Self) {
        self.0.extend(new.0);
    }

    /// Adds writes to a batch, and returns the new runs among them. The writes are in the order of their storage keys.
    pub fn spill(&self, id: SpillId, writes: &[Write<'_>], batch: &mut Batch) -> Self {
        let (mut new, fewest, most_bytes) = (Self::default(), RUN.get(), BUNDLE.get());
        for run in writes.chunk_by(Write::is_continued_by) {
            let (first, last) = (run[0].key, run[run.len() - 1].key);
            if run.len() < fewest || self.overlap(first, last) || new.overlap(first, last) {
                for write in run {
                    let (key, value) = id.pair(write.key, write.sequence, Some(write.change), write.was_read);
                    batch.set(key, value);
                }
                continue;
            }
            probe!("ascending writes have spilled in bundles");
            new.0.insert(first.to_vec(), last.to_vec());
            let mut bundle = Vec::new();
            for (number, write) in run.iter().enumerate() {
                write.pack(id, &mut bundle);
                if bundle.len() >= most_bytes || number + 1 == run.len() {
                    batch.set(of_bundle(id.key(write.key, write.sequence)), bundle.clone());
                    bundle.clear();
                }
            }
        }
        new
    }
}

type Stored<'a> = Box<dyn Iterator<Item = Result<Pair, storage::Error>> + 'a>;

/// The spilled pairs in a storage range, single or bundled, in one direction.
pub(crate) struct Pairs<'a> {
    range: KeyRange,
    reverse: bool,
    singles: Stored<'a>,
    /// The single pair that was read last, and whether it has yet to be returned.
    single: (Pair, bool),
    /// `None` once a bundle has ended the range.
    bundles: Option<Stored<'a>>,
    bundle: Pair,
    /// The pairs of `bundle` that are left: the place of each key, and the end of its value.
    rest: VecDeque<(Range<usize>, usize)>,
}

/// One of [`Pairs`].
pub(crate) struct Found<'a> {
    pub pair: Lent<'a>,
    /// The storage key that has nothing behind this pair: its own, or that of the bundle which it ends.
    pub ends: Option<&'a [u8]>,
}

impl<'a> Pairs<'a> {
    /// The range is one of [`SpillId::range`], or a part of one.
    pub fn new(storage: &'a impl Storage, id: SpillId, range: KeyRange, reverse: bool) -> Self {
        let (prefix, of_bundles) = (id.prefix(), of_bundle(id.prefix()));
        let (first, last) = prefix_range(&of_bundles);
        let near = match if reverse { &range.1 } else { &range.0 } {
            Bound::Included(key) | Bound::Excluded(key) => key.strip_prefix(&prefix[..]),
            Bound::Unbounded => unreachable!("each key space has two ends"),
        };
        // The end of the whole space lacks the prefix.
        let near = near.map(|rest| [&of_bundles, rest].concat());
        let from_near = near.clone().map(|near| storage.scan((Bound::Included(near), last.clone())));
        let (singles, from_near) = (storage.scan(range.clone()).fuse(), from_near.into_iter().flatten());
        let (singles, bundles): (Stored<'a>, Stored<'a>) = if reverse {
            let before = storage.scan((first, near.map_or(last, Bound::Excluded)));
            (Box::new(singles.rev()), Box::new(from_near.take(1).chain(before.rev())))
        } else {
            (Box::new(singles), Box::new(from_near))
        };
        let (single, bundle, rest) = Default::default();
        Self { range, reverse, singles, single, bundles: Some(bundles), bundle, rest }
    }

    pub fn next(&mut self) -> Result<Option<Found<'_>>, Error> {
        if !self.single.1
            && let Some(pair) = self.singles.next()
        {
            self.single = (pair?, true);
        }
        while self.rest.is_empty() && self.bundles.is_some() {
            self.unpack_next()?;
        }
        let ((key, value), is_waiting) = &mut self.single;
        let (bundle_key, bytes) = &self.bundle;
        let is_first =
            |(place, _): &mut (Range<usize>, _)| !*is_waiting || (bytes[place.clone()] < **key) != self.reverse;
        Ok(match self.rest.pop_front_if(is_first) {
            Some((place, end)) => Some(Found {
                pair: (&bytes[place.clone()], &bytes[place.end..end]),
                ends: (end == bytes.len()).then_some(bundle_key),
            }),
            None => std::mem::take(is_waiting).then_some(Found { pair: (key, value), ends: Some(key) }),
        })
    }

    fn unpack_next(&mut self) -> Result<(), Error> {
        let Some(bundle) = self.bundles.as_mut().and_then(Iterator::next) else {
            self.bundles = None;
            return Ok(());
        };
        self.bundle = bundle?;
        let (Self { bundle: (key, bytes), rest, range, .. }, mut at) = (&mut *self, 0);
        while let Some(&[a, b, c, d]) = bytes.get(at..).and_then(<[u8]>::first_chunk) {
            let start = at + size_of::<[u16; 2]>();
            let middle = start + usize::from(u16::from_be_bytes([a, b]));
            at = middle + usize::from(u16::from_be_bytes([c, d]));
            rest.push_back((start..middle, at));
        }
        if at != bytes.len() {
            return Err(invalid(format!("the bundle of spilled writes at {key:02x?} is cut off")));
        }
        let [start, end] = [&range.0, &range.1].map(|bound| bound.as_ref().map(Vec::as_slice));
        let is_within =
            |bounds: (Bound<&[u8]>, Bound<&[u8]>), place: &Range<usize>| bounds.contains(&&bytes[place.clone()]);
        let before = rest.partition_point(|(place, _)| !is_within((start, Bound::Unbounded), place));
        let up_to = rest.partition_point(|(place, _)| is_within((Bound::Unbounded, end), place));
        let behind = rest.len() - up_to;
        rest.truncate(up_to);
        rest.drain(..before.min(up_to));
        if self.reverse {
            self.rest.make_contiguous().reverse();
        }
        let beyond = if self.reverse { before } else { behind };
        if beyond > 0 {
            self.bundles = None;
        }
        Ok(())
    }
}
