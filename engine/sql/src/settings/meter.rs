//! What a whole statement has used: its time, and its work on values.
//!
//! Rows are a poor measure of work: `md5` of 300 long texts takes longer than a scan of a million rows. So the bytes
//! that functions touch count too. A statement evaluates its checks, defaults and triggers in many execution contexts,
//! and all of them add to the one [`Meter`] of the session. So does planning.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// So many bytes count as one step. A simple function needs about as long for them as an operator for a row.
pub(crate) const BYTES_PER_STEP: u64 = 128;

#[derive(Debug)]
pub struct Meter {
    /// When the statement began, in milliseconds of its host's clock; `u64::MAX` until somebody asks.
    began_ms: AtomicU64,
    /// The bytes that the present run has touched.
    bytes: AtomicU64,
    /// How many steps these bytes may be worth.
    most_steps: AtomicU64,
}

impl Default for Meter {
    fn default() -> Self {
        Self { began_ms: u64::MAX.into(), bytes: 0.into(), most_steps: u64::MAX.into() }
    }
}

impl Meter {
    /// A new statement begins.
    #[inline]
    pub(super) fn begin(&self) {
        self.began_ms.store(u64::MAX, Relaxed);
        self.rewind();
    }

    /// The statement runs again. Its time goes on.
    #[inline]
    pub(super) fn rewind(&self) {
        self.bytes.store(0, Relaxed);
        self.most_steps.store(u64::MAX, Relaxed);
    }

    /// The last millisecond of a statement with this timeout. The first call starts its time.
    pub fn deadline_ms(&self, timeout_ms: u64, now_ms: impl FnOnce() -> u64) -> u64 {
        if self.began_ms.load(Relaxed) == u64::MAX {
            self.began_ms.store(now_ms(), Relaxed);
        }
        self.began_ms.load(Relaxed).saturating_add(timeout_ms)
    }

    /// Lets the present run fail with 57014 once its bytes are worth more steps.
    pub fn limit(&self, steps: u64) {
        self.most_steps.store(steps, Relaxed);
    }

    /// Whether the present run has exceeded its [limit](Meter::limit).
    pub fn is_over_limit(&self) -> bool {
        self.steps() > self.most_steps.load(Relaxed)
    }

    pub(crate) fn add(&self, bytes: u64) {
        self.bytes.fetch_add(bytes, Relaxed);
    }

    /// What the bytes of the present run are worth.
    pub(crate) fn steps(&self) -> u64 {
        self.bytes.load(Relaxed) / BYTES_PER_STEP
    }
}
