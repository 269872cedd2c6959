//! Keys that are stored inline if they are short.

use std::cmp::Ordering;

/// The size of an inline key, in words of 8 bytes. Tiny in tests, so that they use both kinds.
const WORDS: usize = if cfg!(test) { 1 } else { 3 };
/// The longest inline key in bytes. One more byte holds its length.
const FEW: usize = 8 * WORDS - 1;

/// A key that is stored inline if it is short, so that a search does not follow a pointer for each comparison. Ordered
/// by its bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Key {
    /// The bytes, padded with zeros, then their number, as big-endian words. Comparing the words gives the order of the
    /// bytes: if one key is a prefix of the other, its padding is either less than what follows in the other, or equal.
    /// If it is equal, the length decides.
    Few([u64; WORDS]),
    Many(Box<[u8]>),
}

impl Key {
    #[inline]
    pub fn new(content: &[u8]) -> Self {
        let mut bytes = [0; 8 * WORDS];
        match bytes[..FEW].get_mut(..content.len()) {
            Some(start) => start.copy_from_slice(content),
            None => return Self::Many(content.into()),
        }
        bytes[FEW] = content.len() as u8;
        let mut words = [0; WORDS];
        for (word, bytes) in words.iter_mut().zip(bytes.as_chunks().0) {
            *word = u64::from_be_bytes(*bytes);
        }
        Self::Few(words)
    }

    /// Apart from [`Ord::cmp`], so that a search can inline the comparison of short keys.
    #[inline(never)]
    fn cmp_bytes(&self, other: &Self) -> Ordering {
        self.with_bytes(|own| other.with_bytes(|other| own.cmp(other)))
    }

    fn with_bytes<T>(&self, take: impl FnOnce(&[u8]) -> T) -> T {
        match self {
            Self::Few(words) => {
                let (bytes, length) = Self::bytes(*words);
                take(&bytes[..length])
            }
            Self::Many(bytes) => take(bytes),
        }
    }

    /// The padded bytes of an inline key, and the key's length.
    fn bytes(words: [u64; WORDS]) -> ([u8; 8 * WORDS], usize) {
        let mut bytes = [0; 8 * WORDS];
        for (bytes, word) in bytes.as_chunks_mut().0.iter_mut().zip(words) {
            *bytes = word.to_be_bytes();
        }
        (bytes, usize::from(bytes[FEW]))
    }
}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Key {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Few(a), Self::Few(b)) => {
                a.iter().zip(b).find(|(a, b)| a != b).map_or(Ordering::Equal, |(a, b)| a.cmp(b))
            }
            _ => self.cmp_bytes(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use bolero::check;

    use super::*;

    #[test]
    fn keys_are_ordered_as_slices_are() {
        // Only three values, so that many keys are prefixes of others, and many end in zeros.
        let content = |bytes: &[u8]| bytes.iter().map(|byte| [0, 1, 255][usize::from(byte % 3)]).collect::<Vec<u8>>();
        check!().with_type::<(Vec<u8>, Vec<u8>, u8)>().for_each(|(a, b, shared)| {
            let (a, mut b) = (content(a), content(b));
            b.splice(..0, a.iter().copied().take(usize::from(*shared)));
            assert_eq!(Key::new(&a).cmp(&Key::new(&b)), a.cmp(&b), "{a:?} and {b:?}");
        });
    }
}
