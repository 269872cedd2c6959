//! The answer of [`Storage::copy_last`](crate::Storage::copy_last).

use crate::{Lent, Packed};

/// A pair for each key of a list, as far as the store could find it without reading its disk.
#[derive(Debug)]
pub struct Copies {
    /// Keys and values in turns. An empty key stands for no answer.
    pairs: Packed,
}

impl Copies {
    pub(crate) fn with_capacity(keys: usize) -> Self {
        // Values are mostly longer than keys.
        Self { pairs: Packed::with_capacity(6 * keys) }
    }

    /// Adds a pair whose key has two pieces.
    #[inline]
    pub(crate) fn push(&mut self, [prefix, suffix]: [&[u8]; 2], value: &[u8]) {
        self.pairs.push_with(|bytes| {
            bytes.extend_from_slice(prefix);
            bytes.extend_from_slice(suffix);
        });
        self.pairs.push_with(|bytes| bytes.extend_from_slice(value));
    }

    pub(crate) fn skip(&mut self) {
        self.push([&[], &[]], &[]);
    }

    /// `None` if the caller has to look this key up by itself.
    #[inline]
    pub fn get(&self, number: usize) -> Option<Lent<'_>> {
        let key = self.pairs.get(2 * number);
        (!key.is_empty()).then(|| (key, self.pairs.get(2 * number + 1)))
    }
}
