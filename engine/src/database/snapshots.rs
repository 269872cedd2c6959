//! The positions that transactions read, and those that they still can.
//!
//! Each session announces its position in a [`Hold`] of its own, so readers write to no common memory. A reader stores its
//! position and then loads `retiring`. Garbage collection stores `retiring` and then loads the positions. So at least one sees the
//! other, as with hazard pointers (Michael, 2004).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::mvcc::{Error, Version};
use engine_base::latch::Latch;

#[derive(Debug)]
pub(super) struct Snapshots {
    /// The position that new transactions read: everything up to it is durable. It only grows.
    latest: AtomicU64,
    /// No position from here on is retired. For earlier positions, see [`Open::oldest`].
    retiring: AtomicU64,
    open: Latch<Open>,
}

#[derive(Debug)]
struct Open {
    /// The oldest position that a transaction can begin at.
    oldest: Version,
    slots: Vec<Arc<Slot>>,
}

/// A position, or the greatest number for none. It has its own cache lines.
#[derive(Debug)]
#[repr(align(128))]
struct Slot(AtomicU64);

/// Keeps what one transaction at a time reads.
pub(super) struct Hold(Arc<Slot>);

impl Hold {
    /// The greatest number if none is held.
    pub fn position(&self) -> Version {
        self.0.0.load(Ordering::Relaxed)
    }

    /// Moves on from the position that is held.
    pub fn advance(&self, to: Version) {
        assert!(self.0.0.load(Ordering::Relaxed) <= to, "no position up to {to} is held");
        self.0.0.store(to, Ordering::Release);
    }

    pub fn release(&self) {
        self.advance(Version::MAX);
    }
}

/// Releases a hold when it is dropped, also in a panic of the program's own code.
pub(super) struct Release<'a>(pub &'a Hold);

impl Drop for Release<'_> {
    fn drop(&mut self) {
        self.0.release();
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.release();
    }
}

impl Snapshots {
    pub fn new(latest: Version, oldest: Version) -> Self {
        Self { latest: latest.into(), retiring: oldest.into(), open: Latch::new(Open { oldest, slots: Vec::new() }) }
    }

    pub fn latest(&self) -> Version {
        self.latest.load(Ordering::Acquire)
    }

    /// New transactions see everything up to this position.
    pub fn publish(&self, latest: Version) {
        self.latest.fetch_max(latest, Ordering::Release);
    }

    /// A hold without a position.
    pub fn hold(&self) -> Hold {
        let (slots, slot) = (&mut self.open.write().slots, Arc::new(Slot(Version::MAX.into())));
        if slots.len() == slots.capacity() {
            slots.retain(|slot| Arc::strong_count(slot) > 1);
            slots.reserve(slots.len());
        }
        slots.push(Arc::clone(&slot));
        Hold(slot)
    }

    /// Holds a position that is durable, or the latest one.
    #[inline]
    pub fn begin(&self, hold: &Hold, at: Option<Version>) -> Result<Version, Error> {
        let Some(at) = at else { return Ok(self.begin_at_end(hold, || self.latest())) };
        let (open, latest) = (self.open.read(), self.latest());
        if at > latest {
            return Err(Error::Future { version: at, latest });
        }
        if at < open.oldest {
            return Err(Error::SnapshotTooOld { snapshot: at, watermark: open.oldest });
        }
        hold.0.0.store(at, Ordering::SeqCst);
        Ok(at)
    }

    /// Holds the position that `end` returns, which is the latest one or later.
    pub fn begin_at_end(&self, hold: &Hold, end: impl Fn() -> Version) -> Version {
        loop {
            let at = end();
            hold.0.0.store(at, Ordering::SeqCst);
            if at >= self.retiring.load(Ordering::SeqCst) {
                return at;
            }
        }
    }

    /// Gives up the positions before `to`, except those that somebody reads. Returns the oldest one that is left.
    pub fn retire(&self, to: Version) -> Version {
        let mut open = self.open.write();
        let to = to.min(self.latest());
        self.retiring.fetch_max(to, Ordering::SeqCst);
        let needed = open.slots.iter().fold(to, |least, slot| least.min(slot.0.load(Ordering::SeqCst)));
        open.oldest = open.oldest.max(needed);
        open.oldest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_somebody_reads_is_kept() {
        let snapshots = Snapshots::new(5, 2);
        let [a, b, c] = [(); 3].map(|()| snapshots.hold());
        assert_eq!(snapshots.begin(&a, Some(1)), Err(Error::SnapshotTooOld { snapshot: 1, watermark: 2 }));
        assert_eq!(snapshots.begin(&a, Some(6)), Err(Error::Future { version: 6, latest: 5 }));
        assert_eq!(
            (snapshots.begin(&a, None), snapshots.begin(&b, Some(3)), snapshots.begin(&c, Some(3))),
            (Ok(5), Ok(3), Ok(3))
        );
        snapshots.publish(9);
        assert_eq!(snapshots.retire(8), 3);
        b.release();
        assert_eq!(snapshots.retire(8), 3);
        drop(c);
        assert_eq!(snapshots.retire(8), 5);
        a.advance(9);
        assert_eq!((snapshots.retire(8), snapshots.retire(7)), (8, 8));
        assert!(snapshots.begin(&a, Some(7)).is_err());
    }

    #[test]
    fn a_position_that_is_retired_before_it_is_held_is_not_used() {
        let snapshots = Snapshots::new(5, 0);
        let overtaken = || {
            let seen = snapshots.latest();
            snapshots.publish(9);
            snapshots.retire(8);
            seen
        };
        assert_eq!(snapshots.begin_at_end(&snapshots.hold(), overtaken), 9);
    }

    /// A transaction that begins next reads the latest position that is durable.
    #[test]
    fn what_is_not_durable_yet_retires_nothing_before_it() {
        let snapshots = Snapshots::new(5, 0);
        let a = snapshots.hold();
        assert_eq!(snapshots.begin_at_end(&a, || 7), 7);
        assert_eq!(snapshots.retire(7), 5);
        assert_eq!(snapshots.begin(&a, None), Ok(5));
    }
}
