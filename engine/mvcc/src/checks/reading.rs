//! Checks the reads of a transaction from outside.
//!
//! A view hands each read to a [`ReadCheck`], which works out the result in the plain way, and then asks the view again. So the
//! check sees what the caller gets, whichever shortcut the view takes, and whatever others do to the store during a scan.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow};

use super::WINDOW;
use super::plain::only;
use super::shadow::{Crc, Shadow};
use crate::locks::Mode;
use crate::reader::Reader;
use crate::{Cursor, Error, Lent, Read, Scan, TakePair, Transaction, Txn};
use engine_storage::{KeyRange, Packed, Pair, Storage};

/// What a snapshot sees of the first keys in a range.
pub(crate) struct Seen {
    pub pairs: BTreeMap<Vec<u8>, Crc>,
    /// The first key that was left out.
    pub next: Option<Vec<u8>>,
    /// The number of the store.
    pub store: u64,
}

/// Hides the type of the storage, so that the checks are compiled once.
pub(crate) trait Source {
    /// `None` if the transaction is promised nothing about the range.
    fn seen(&self, txn: &Txn, range: &KeyRange) -> Result<Option<Seen>, Error>;
    fn store_number(&self) -> u64;
}

impl<S: Storage> Source for Reader<'_, S> {
    fn seen(&self, txn: &Txn, range: &KeyRange) -> Result<Option<Seen>, Error> {
        self.with(|store| store.read_plainly(txn, range))
    }

    fn store_number(&self) -> u64 {
        self.with(crate::Store::number)
    }
}

pub(crate) struct ReadCheck<'a> {
    view: &'a dyn Transaction,
    source: &'a dyn Source,
    txn: &'a Txn,
    shadow: &'a Shadow,
    /// The view sees so many writes.
    up_to: usize,
}

impl Drop for ReadCheck<'_> {
    fn drop(&mut self) {
        self.shadow.is_reading.set(false);
    }
}

impl<'a> ReadCheck<'a> {
    /// `None` if checks are off, or if the read comes from a check.
    #[inline]
    pub fn begin(view: &'a dyn Transaction, source: &'a dyn Source, txn: &'a Txn, up_to: usize) -> Option<Self> {
        let shadow = txn.shadow()?;
        if shadow.is_reading.replace(true) {
            return None;
        }
        Some(Self { view, source, txn, shadow, up_to })
    }

    pub fn read(self, key: &[u8], read: Read) -> Result<Option<Cow<'a, [u8]>>, Error> {
        let mut expected = self.expect_key(key)?;
        let value = self.view.read(key, read)?;
        expected.take(value.as_deref().map(|value| (key, value)), false);
        self.note_key(key, read, Some(Mode::FOR_SHARE));
        Ok(value)
    }

    pub fn read_to(self, value: &mut Vec<u8>, key: &[u8], read: Read) -> Result<bool, Error> {
        let mut expected = self.expect_key(key)?;
        let is_there = self.view.read_to(value, key, read)?;
        expected.take(is_there.then_some((key, value.as_slice())), false);
        self.note_key(key, read, Some(Mode::FOR_SHARE));
        Ok(is_there)
    }

    pub fn read_all(self, keys: &Packed, read: Read, take: TakePair<'_>) -> Result<(), Error> {
        let expected = keys.iter().map(|key| self.expect_key(key)).collect::<Result<Vec<_>, _>>()?;
        let mut values: Vec<Option<Vec<u8>>> = vec![None; expected.len()];
        // They are compared afterwards, because the view may hold the latch of the store.
        self.view.read_all(keys, read, &mut |number, pair| {
            values[number] = Some(pair.1.to_vec());
            take(number, pair);
        })?;
        for ((key, mut expected), value) in keys.iter().zip(expected).zip(values) {
            expected.take(value.as_deref().map(|value| (key, value)), false);
            self.note_key(key, read, Some(Mode::FOR_SHARE));
        }
        Ok(())
    }

    pub fn exists(self, key: &[u8]) -> Result<bool, Error> {
        let expected = self.expect_key(key)?;
        let exists = self.view.exists(key)?;
        if let Some(seen) = &expected.rest {
            let is_right = exists == seen.pairs.contains_key(key);
            assert!(
                is_right || self.source.store_number() != seen.store,
                "whether {key:02x?} exists was answered with {exists}"
            );
        }
        self.note_key(key, Read::Constraint, exists.then_some(Mode::FOR_KEY_SHARE));
        Ok(exists)
    }

    pub fn scan(self, range: &KeyRange, read: Read) -> Result<Scan<'a>, Error> {
        let expected = self.expect_range(range)?;
        let scan = self.view.scan(range.clone(), read)?;
        self.txn.note_range_read(range, read);
        Ok(Box::new(CheckedScan { scan, expected }))
    }

    pub fn cursor(self, range: &KeyRange, reverse: bool, read: Read) -> Result<Box<dyn Cursor + 'a>, Error> {
        let expected = self.expect_range(range)?;
        let cursor = self.view.cursor(range.clone(), reverse, read)?;
        self.txn.note_range_read(range, read);
        Ok(Box::new(CheckedCursor { cursor, reverse, expected }))
    }

    fn note_key(&self, key: &[u8], read: Read, lock: Option<Mode>) {
        if !self.shadow.has_written(key, self.up_to) {
            self.txn.note_key_read(key, read, lock);
        }
    }

    fn expect_key(&self, key: &[u8]) -> Result<Expected<'a>, Error> {
        let is_due = should_check!("a lookup sees the snapshot and the transaction's writes", self.cost());
        let rest = if is_due { self.seen(&only(key))? } else { None };
        Ok(Expected { source: self.source, rest })
    }

    fn expect_range(&self, range: &KeyRange) -> Result<Expected<'a>, Error> {
        let is_due = should_check!("a scan sees the snapshot and the transaction's writes", self.cost());
        let rest = if is_due { self.seen(range)? } else { None };
        Ok(Expected { source: self.source, rest })
    }

    /// A check adds less to a read that has to search spilled writes anyway.
    fn cost(&self) -> usize {
        if self.txn.spilled().is_some() { 5 * WINDOW } else { 13 * WINDOW }
    }

    fn seen(&self, range: &KeyRange) -> Result<Option<Seen>, Error> {
        let Some(mut seen) = self.source.seen(self.txn, range)? else { return Ok(None) };
        let end = seen.next.clone().map_or_else(|| range.1.clone(), Bound::Excluded);
        self.shadow.lay_over(&mut seen.pairs, &(range.0.clone(), end), self.up_to);
        Ok(Some(seen))
    }
}

/// The pairs that a read has yet to return.
struct Expected<'a> {
    source: &'a dyn Source,
    /// `None` if they are not known.
    rest: Option<Seen>,
}

impl Expected<'_> {
    /// Takes the next pair of one end, or `None` after the last one. A cursor may leave the key empty.
    fn take(&mut self, found: Option<Lent<'_>>, reverse: bool) {
        let Some(mut rest) = self.rest.take() else { return };
        if rest.next.is_some() && (reverse || rest.pairs.is_empty()) {
            return;
        }
        let expected = if reverse { rest.pairs.pop_last() } else { rest.pairs.pop_first() };
        let found = found.map(|(key, value)| (key, crc32fast::hash(value)));
        let is_right = match (found, &expected) {
            (Some((key, crc)), Some(pair)) => crc == pair.1 && (key.is_empty() || key == pair.0.as_slice()),
            (None, None) => true,
            _ => false,
        };
        // A store that was replaced meanwhile has lost the spilled writes, and the transaction cannot commit.
        assert!(
            is_right || self.source.store_number() != rest.store,
            "a read has returned the key and checksum {found:02x?} instead of {expected:02x?}"
        );
        if found.is_some() {
            self.rest = Some(rest);
        }
    }
}

struct CheckedScan<'a> {
    scan: Scan<'a>,
    expected: Expected<'a>,
}

impl CheckedScan<'_> {
    fn advance(&mut self, reverse: bool) -> Option<Result<Pair, Error>> {
        let next = if reverse { self.scan.next_back() } else { self.scan.next() };
        match &next {
            Some(Ok((key, value))) => self.expected.take(Some((key.as_slice(), value.as_slice())), reverse),
            Some(Err(_)) => self.expected.rest = None,
            None => self.expected.take(None, reverse),
        }
        next
    }
}

impl Iterator for CheckedScan<'_> {
    type Item = Result<Pair, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        self.advance(false)
    }
}

impl DoubleEndedIterator for CheckedScan<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.advance(true)
    }
}

struct CheckedCursor<'a> {
    cursor: Box<dyn Cursor + 'a>,
    reverse: bool,
    expected: Expected<'a>,
}

impl Cursor for CheckedCursor<'_> {
    fn next(&mut self, with_key: bool) -> Result<Option<Lent<'_>>, Error> {
        let next = self.cursor.next(with_key);
        match &next {
            Ok(pair) => self.expected.take(*pair, self.reverse),
            Err(_) => self.expected.rest = None,
        }
        next
    }

    fn each(
        &mut self,
        with_key: bool,
        take: &mut dyn FnMut(Lent<'_>) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, Error> {
        let Self { cursor, reverse, expected } = self;
        let flow = cursor.each(with_key, &mut |pair| {
            expected.take(Some(pair), *reverse);
            take(pair)
        });
        match &flow {
            Ok(ControlFlow::Continue(())) => expected.take(None, *reverse),
            Ok(ControlFlow::Break(())) => {}
            Err(_) => expected.rest = None,
        }
        flow
    }
}
