//! Saves the lookups that prove a new row's key to be free, if the keys ascend.
//!
//! Each such lookup searches the transaction's writes in memory, those that have spilled, and the store. So from time to time, a
//! lookup that misses also asks all three for their next key. The keys in between are a *gap*: a later lookup there needs two
//! comparisons. The gap stays empty, because what others commit is beyond the snapshot, and because it shrinks with each write
//! of the transaction itself.

use super::Error;

knob! {
    /// One in so many lookups that miss looks for a gap.
    pub(super) MISSES = "mvcc.gap_misses", 32, at least 1
}

#[derive(Default)]
pub(super) struct Gap {
    /// The keys before and behind it. The second is `None` if no key follows.
    ends: Option<(Vec<u8>, Option<Vec<u8>>)>,
    misses: usize,
}

impl Gap {
    /// Whether a key is known to be absent.
    #[inline]
    pub fn has(&self, key: &[u8]) -> bool {
        self.ends
            .as_ref()
            .is_some_and(|(before, behind)| **before < *key && behind.as_deref().is_none_or(|end| key < end))
    }

    /// Notes that a lookup has not found a key. `next` finds the first key behind it that may exist.
    pub fn note_miss(
        &mut self,
        key: &[u8],
        next: impl FnOnce() -> Result<Option<Vec<u8>>, Error>,
    ) -> Result<(), Error> {
        self.misses += 1;
        if self.misses.is_multiple_of(MISSES.get()) {
            self.ends = Some((key.to_vec(), next()?));
        }
        Ok(())
    }

    #[inline]
    pub fn note_write(&mut self, key: &[u8]) {
        if self.has(key)
            && let Some((before, _)) = &mut self.ends
        {
            key.clone_into(before);
        }
    }
}
