//! Reads a range at a snapshot in one direction, block by block, and lends keys and values.

use std::borrow::Cow;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use super::layout::{self, VersionKey, VersionRef};
use super::reader::Reader;
use super::stages::Parts;
use super::vacant::RUN;
use super::{Cursor, Error, Lent, Scan, Version};
use engine_storage::{Block, KeyRange, Pair, Storage};

knob! {
    /// After so many versions, a scan asks for ever larger blocks.
    LONG_SCAN = "mvcc.long_scan", 128, at least 0
}

/// A [`Scan`] as a cursor, for transactions that have nothing faster.
pub(super) struct Pairs<'a> {
    scan: Scan<'a>,
    reverse: bool,
    pair: Pair,
}

impl<'a> Pairs<'a> {
    pub fn new(scan: Scan<'a>, reverse: bool) -> Self {
        Self { scan, reverse, pair: Pair::default() }
    }
}

impl Cursor for Pairs<'_> {
    fn next(&mut self, _: bool) -> Result<Option<Lent<'_>>, Error> {
        let next = if self.reverse { self.scan.next_back() } else { self.scan.next() };
        let Some(pair) = next else { return Ok(None) };
        self.pair = pair?;
        Ok(Some((&self.pair.0, &self.pair.1)))
    }
}

/// A cursor over the visible versions of a range.
///
/// The versions of a key may continue behind the block. These are looked up, and not read on: if garbage collection has
/// just removed a row's last version and its tombstone, reading on would show the version before.
pub(super) struct Visible<'a, S: Storage> {
    reader: Reader<'a, S>,
    /// `None` if the snapshot sees all parts of commits up to its position.
    parts: Option<Arc<Parts>>,
    reverse: bool,
    /// The first and the last storage key of what is left of the range.
    low: Vec<u8>,
    high: Vec<u8>,
    /// Before the first block: what all storage keys begin with, if the store may have them in a hash index.
    equal: Option<Vec<u8>>,
    block: Option<Block>,
    /// The positions in the block that are left to read. They belong to the range.
    rest: Range<usize>,
    /// Whether the snapshot sees every pair of the block.
    sees_all: bool,
    /// Whether the range may go on behind the block.
    goes_on: bool,
    /// The key that is lent.
    key: Vec<u8>,
    /// The value that is lent, if it came from the disk.
    value: Vec<u8>,
    /// Whether a pair was lent.
    has_begun: bool,
    /// The versions of all blocks so far.
    loaded: usize,
    /// How many versions the next block should have.
    expected: usize,
}

impl<'a, S: Storage> Visible<'a, S> {
    pub fn new(reader: Reader<'a, S>, parts: Option<Arc<Parts>>, range: &KeyRange, reverse: bool) -> Self {
        let (low, high) = layout::ends(range);
        let (key, value) = (Vec::new(), Vec::new());
        let (block, rest, sees_all, goes_on, has_begun) = (None, 0..0, false, true, false);
        let equal = layout::equal_prefix(range);
        Self {
            reader,
            parts,
            reverse,
            low,
            high,
            equal,
            block,
            rest,
            sees_all,
            goes_on,
            key,
            value,
            has_begun,
            loaded: 0,
            expected: 0,
        }
    }

    /// Whether the cursor has returned a key, or one behind it.
    pub fn has_passed(&self, key: &[u8]) -> bool {
        self.has_begun && if self.reverse { self.key.as_slice() <= key } else { self.key.as_slice() >= key }
    }

    /// Gets the next block with a part of the range. Returns false if there is none.
    fn load(&mut self) -> Result<bool, Error> {
        if let Some(prefix) = self.equal.take()
            && let Some(block) = self.reader.find_equal(&prefix)?
        {
            (self.rest, self.goes_on) = (0..block.len(), false);
            self.block = Some(block);
            return Ok(true);
        }
        if !self.goes_on {
            return Ok(false);
        }
        let found = if self.reverse {
            self.reader.find_range_back(&self.low, &self.high)?
        } else {
            self.reader.find_range(&self.low, &self.high, self.expected)?
        };
        let Some((block, position)) = found else { return Ok(false) };
        if self.reverse {
            self.rest = block.before(&self.low)..position + 1;
            self.goes_on = self.rest.start == 0;
        } else {
            self.rest = position..block.up_to(&self.high);
            self.goes_on = self.rest.end == block.len();
        }
        self.loaded += self.rest.len();
        if self.loaded >= LONG_SCAN.get() {
            // Long values end a block early, so only full blocks lead to larger ones.
            self.expected = (4 * self.rest.len()).max(self.expected / 2);
        }
        let hidden = self.parts.as_ref().and_then(|parts| parts.first_hidden(self.reader.at));
        let all_seen_up_to = hidden.map_or(self.reader.at, |first| first - 1);
        // Looking at all keys pays only if many are read.
        self.sees_all = 4 * self.rest.len() >= block.len() && block.noted(all_seen_from) <= all_seen_up_to;
        self.block = Some(block);
        Ok(true)
    }

    /// Moves to the next key that the snapshot sees. Returns the position of its visible version in the block.
    fn advance(&mut self) -> Result<Option<usize>, Error> {
        // How many keys in a row the snapshot does not see, and the first one that was reported.
        let (mut unseen, mut first) = (0, None);
        loop {
            let Some(block) = self.block.as_ref().filter(|_| !self.rest.is_empty()) else {
                if self.load()? {
                    continue;
                }
                return Ok(None);
            };
            let (key, newest) = take_key(block, &mut self.rest, self.reverse, self.reader.at, self.parts.as_deref())?;
            let is_cut = self.rest.is_empty() && self.goes_on;
            if newest.is_some() && !is_cut {
                return Ok(newest);
            }
            unseen += 1;
            let mut last = None;
            if unseen == RUN.get() {
                key.user_key_into(last.insert(Vec::new()))?;
            }
            if is_cut {
                let key = VersionKey::of_stem(key.stem().to_vec(), self.reader.at, false);
                if let Some(position) = self.look_up(&key)? {
                    return Ok(Some(position));
                }
            }
            if let Some(last) = last {
                self.skip_vacant([first.get_or_insert_with(|| last.clone()), &last]);
                unseen = 0;
            }
        }
    }

    /// Reports the ends of a run of unseen keys, and jumps if the store knows how far the run goes on.
    #[cold]
    fn skip_vacant(&mut self, ends: [&[u8]; 2]) {
        let Some(vacant) = self.reader.with(|store| store.report_vacant(ends, self.reader.at)) else { return };
        probe!("a scan jumps over deleted keys");
        let (low, high) = layout::ends(&vacant);
        if self.reverse {
            self.high = low;
        } else {
            self.low = high;
        }
        (self.rest, self.goes_on, self.expected) = (0..0, self.low <= self.high, 0);
    }

    /// Finds the visible version of the last key in the block. What is left of the range then begins behind that key.
    fn look_up(&mut self, key: &VersionKey) -> Result<Option<usize>, Error> {
        if self.reverse {
            self.high = key.stem().to_vec();
        } else {
            self.low = layout::behind(key.stem().to_vec());
        }
        let Some((block, position)) = self.reader.visible(key)? else { return Ok(None) };
        self.block = Some(block);
        Ok(Some(position))
    }
}

/// Takes the next position.
#[inline]
fn take_position(rest: &mut Range<usize>, reverse: bool) -> usize {
    if reverse {
        rest.end -= 1;
        rest.end
    } else {
        rest.start += 1;
        rest.start - 1
    }
}

/// The first snapshot that sees every pair of a block: each is the only version of its key, and has a value. If there is
/// none, returns the greatest number.
fn all_seen_from(block: &Block) -> Version {
    let mut newest = 0;
    let mut before: Option<VersionRef<'_>> = None;
    for position in 0..block.len() {
        match VersionRef::parse(block.key(position)) {
            Ok(version) if !version.is_tombstone() && !before.is_some_and(|before| version.is_of_same_key(before)) => {
                newest = newest.max(version.version());
                before = Some(version);
            }
            _ => return Version::MAX,
        }
    }
    newest
}

/// Takes all versions of the next key from the positions that are left. Returns one of them, and the position of the
/// version that a snapshot sees, if it sees one.
#[inline]
fn take_key<'b>(
    block: &'b Block,
    rest: &mut Range<usize>,
    reverse: bool,
    at: Version,
    parts: Option<&Parts>,
) -> Result<(VersionRef<'b>, Option<usize>), Error> {
    let next = |rest: &Range<usize>| if reverse { rest.end - 1 } else { rest.start };
    let mut position = next(rest);
    let mut version = VersionRef::parse(block.key(position))?;
    let mut newest = None;
    loop {
        // Forward, versions ascend: the last one that is not too new wins. Backward, they descend: the first such one
        // wins.
        if version.version() <= at
            && (newest.is_none() || !reverse)
            && parts.is_none_or(|parts| parts.is_visible(version.version(), at))
        {
            newest = Some((position, version.is_tombstone()));
        }
        take_position(rest, reverse);
        if rest.start == rest.end {
            break;
        }
        position = next(rest);
        let other = VersionRef::parse(block.key(position))?;
        if !other.is_of_same_key(version) {
            break;
        }
        version = other;
    }
    Ok((version, newest.and_then(|(position, is_tombstone)| (!is_tombstone).then_some(position))))
}

impl<S: Storage> Cursor for Visible<'_, S> {
    fn each(
        &mut self,
        with_key: bool,
        take: &mut dyn FnMut(Lent<'_>) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, Error> {
        loop {
            if self.sees_all
                && let Some(block) = &self.block
            {
                // All but the last key, which may have more versions behind the block.
                while self.rest.len() > 1 {
                    let position = take_position(&mut self.rest, self.reverse);
                    let mut key = &[][..];
                    if with_key {
                        self.key.clear();
                        VersionRef::parse(block.key(position))?.user_key_into(&mut self.key)?;
                        (key, self.has_begun) = (&self.key, true);
                    }
                    if take((key, &block.value(position)?)).is_break() {
                        return Ok(ControlFlow::Break(()));
                    }
                }
            }
            match self.next(with_key)? {
                Some(pair) if take(pair).is_break() => return Ok(ControlFlow::Break(())),
                Some(_) => {}
                None => return Ok(ControlFlow::Continue(())),
            }
        }
    }

    #[inline]
    fn next(&mut self, with_key: bool) -> Result<Option<Lent<'_>>, Error> {
        // The last key may have more versions behind the block.
        let is_plain = self.sees_all && self.rest.len() > 1;
        let position = if is_plain { Some(take_position(&mut self.rest, self.reverse)) } else { self.advance()? };
        let (Some(block), Some(position)) = (&self.block, position) else { return Ok(None) };
        self.has_begun = true;
        self.key.clear();
        if with_key {
            VersionRef::parse(block.key(position))?.user_key_into(&mut self.key)?;
        }
        let value = match block.value(position)? {
            Cow::Borrowed(value) => value,
            Cow::Owned(value) => {
                self.value = value;
                &self.value
            }
        };
        Ok(Some((&self.key, value)))
    }
}
