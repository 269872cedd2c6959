//! The positions that transactions read, and those that they still can.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::latch::Latch;
use crate::mvcc::{Error, Version};

#[derive(Debug)]
pub(super) struct Snapshots {
    /// The position that new transactions read: everything up to it is durable. It only grows.
    latest: AtomicU64,
    open: Latch<Open>,
}

#[derive(Debug)]
struct Open {
    /// The oldest position that a transaction can begin at.
    oldest: Version,
    /// The positions of open transactions, in order.
    positions: Vec<Version>,
}

impl Snapshots {
    pub fn new(latest: Version, oldest: Version) -> Self {
        Self { latest: latest.into(), open: Latch::new(Open { oldest, positions: Vec::new() }) }
    }

    pub fn latest(&self) -> Version {
        self.latest.load(Ordering::Acquire)
    }

    /// New transactions see everything up to this position.
    pub fn publish(&self, latest: Version) {
        self.latest.fetch_max(latest, Ordering::Release);
    }

    /// Begins a transaction at a position, or at the latest one. Garbage collection keeps what it reads until
    /// [`Snapshots::end`].
    pub fn begin(&self, at: Option<Version>) -> Result<Version, Error> {
        let mut open = self.open.write();
        let latest = self.latest();
        let at = at.unwrap_or(latest);
        if at > latest {
            return Err(Error::Future { version: at, latest });
        }
        if at < open.oldest {
            return Err(Error::SnapshotTooOld { snapshot: at, watermark: open.oldest });
        }
        open.add(at);
        Ok(at)
    }

    /// Begins a transaction at the last commit, which need not be durable.
    pub fn begin_at_end(&self, end: impl FnOnce() -> Version) -> Version {
        let mut open = self.open.write();
        let at = end();
        open.add(at);
        at
    }

    pub fn end(&self, at: Version) {
        let mut open = self.open.write();
        let position = open.positions.binary_search(&at).expect("it has begun");
        open.positions.remove(position);
    }

    /// Gives up the positions before `to`, except those that somebody reads. Returns the oldest one that is left.
    pub fn retire(&self, to: Version) -> Version {
        let mut open = self.open.write();
        let latest = self.latest();
        let needed = open.positions.first().copied().unwrap_or(latest).min(latest);
        open.oldest = open.oldest.max(to.min(needed));
        open.oldest
    }
}

impl Open {
    fn add(&mut self, at: Version) {
        let position = self.positions.partition_point(|other| *other <= at);
        self.positions.insert(position, at);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_somebody_reads_is_kept() {
        let snapshots = Snapshots::new(5, 2);
        assert_eq!(snapshots.begin(Some(1)), Err(Error::SnapshotTooOld { snapshot: 1, watermark: 2 }));
        assert_eq!(snapshots.begin(Some(6)), Err(Error::Future { version: 6, latest: 5 }));
        assert_eq!((snapshots.begin(None), snapshots.begin(Some(3)), snapshots.begin(Some(3))), (Ok(5), Ok(3), Ok(3)));
        snapshots.publish(9);
        assert_eq!(snapshots.retire(8), 3);
        snapshots.end(3);
        assert_eq!(snapshots.retire(8), 3);
        snapshots.end(3);
        assert_eq!(snapshots.retire(8), 5);
        snapshots.end(5);
        assert_eq!((snapshots.retire(8), snapshots.retire(7)), (8, 8));
        assert!(snapshots.begin(Some(7)).is_err());
    }

    /// A transaction that begins next reads the latest position that is durable.
    #[test]
    fn what_is_not_durable_yet_retires_nothing_before_it() {
        let snapshots = Snapshots::new(5, 0);
        assert_eq!(snapshots.begin_at_end(|| 7), 7);
        assert_eq!(snapshots.retire(7), 5);
        assert_eq!(snapshots.begin(None), Ok(5));
    }
}
