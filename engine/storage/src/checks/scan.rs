//! Compares each step of a scan with the [`Model`], from both ends.

use std::ops::Bound;

use super::Model;
use crate::{Error, KeyRange};

pub(crate) struct CheckedScan<'a, I, T> {
    items: I,
    key_of: fn(&T) -> &[u8],
    /// `None` if the scan is not checked, or has failed.
    rest: Option<Rest<'a>>,
}

/// The keys that a scan has yet to return.
struct Rest<'a> {
    model: &'a Model,
    range: KeyRange,
}

impl<'a> Rest<'a> {
    /// Chooses one scan in four, because its length is not known.
    fn sample(model: &'a Model, range: &KeyRange) -> Option<Self> {
        should_check!("a scan of a store returns each key of its range", 256)
            .then(|| Self { model, range: range.clone() })
    }

    fn pass(&mut self, found: Option<&[u8]>, reverse: bool) {
        let from = self.range.0.as_ref().map(Vec::as_slice);
        let to = self.range.1.as_ref().map(Vec::as_slice);
        self.model.check_first(from, to, reverse, found);
        if let Some(key) = found {
            let end = if reverse { &mut self.range.1 } else { &mut self.range.0 };
            *end = Bound::Excluded(key.to_vec());
        }
    }
}

impl<'a, I, T> CheckedScan<'a, I, T> {
    pub fn new(
        model: Option<&'a Model>,
        range: KeyRange,
        key_of: fn(&T) -> &[u8],
        scan: impl FnOnce(KeyRange) -> I,
    ) -> Self {
        let rest = model.and_then(|model| Rest::sample(model, &range));
        Self { items: scan(range), key_of, rest }
    }

    #[inline]
    fn check(&mut self, item: Option<&Result<T, Error>>, reverse: bool) {
        let Some(rest) = &mut self.rest else { return };
        match item {
            Some(Ok(item)) => rest.pass(Some((self.key_of)(item)), reverse),
            Some(Err(_)) => self.rest = None,
            None => rest.pass(None, reverse),
        }
    }
}

impl<T, I: Iterator<Item = Result<T, Error>>> Iterator for CheckedScan<'_, I, T> {
    type Item = Result<T, Error>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let item = self.items.next();
        self.check(item.as_ref(), false);
        item
    }
}

impl<T, I: DoubleEndedIterator<Item = Result<T, Error>>> DoubleEndedIterator for CheckedScan<'_, I, T> {
    #[inline]
    fn next_back(&mut self) -> Option<Self::Item> {
        let item = self.items.next_back();
        self.check(item.as_ref(), true);
        item
    }
}
