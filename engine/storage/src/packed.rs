//! Many short keys in one allocation.

#[derive(Clone, Debug, Default)]
pub struct Packed {
    bytes: Vec<u8>,
    /// Where each key ends.
    ends: Vec<usize>,
}

impl Packed {
    pub fn with_capacity(keys: usize) -> Self {
        Self { bytes: Vec::with_capacity(32 * keys), ends: Vec::with_capacity(keys) }
    }

    /// Adds the key that `append` writes behind the others.
    #[inline]
    pub fn push_with(&mut self, append: impl FnOnce(&mut Vec<u8>)) {
        append(&mut self.bytes);
        self.ends.push(self.bytes.len());
    }

    #[doc(hidden)]
    #[expect(clippy::len_without_is_empty, reason = "no caller needs one")]
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    #[inline]
    fn start(&self, number: usize) -> usize {
        number.checked_sub(1).map_or(0, |before| self.ends[before])
    }

    #[doc(hidden)]
    #[inline]
    pub fn get(&self, number: usize) -> &[u8] {
        &self.bytes[self.start(number)..self.ends[number]]
    }

    /// Keeps the first `count` keys.
    #[doc(hidden)]
    pub fn truncate(&mut self, count: usize) {
        self.bytes.truncate(self.start(count));
        self.ends.truncate(count);
    }

    /// Removes the first `count` keys.
    #[doc(hidden)]
    pub fn remove_first(&mut self, count: usize) {
        let start = self.start(count);
        self.bytes.drain(..start);
        self.ends.drain(..count);
        self.ends.iter_mut().for_each(|end| *end -= start);
        // After many more keys than usual, the memory is returned.
        self.bytes.shrink_to(4 * self.bytes.len());
        self.ends.shrink_to(4 * self.ends.len());
    }

    /// Removes the last key.
    pub fn pop(&mut self) {
        self.ends.pop();
        self.bytes.truncate(self.ends.last().copied().unwrap_or(0));
    }

    #[inline]
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        let mut start = 0;
        self.ends.iter().map(move |end| &self.bytes[std::mem::replace(&mut start, *end)..*end])
    }
}
