//! Step checks of an embedded database: what its threads read without the latch of the store, and what a session keeps.

use std::collections::BTreeSet;

use super::shared::Shared;
use super::snapshots::Hold;
use crate::locks::{Entry, Lock};
use crate::mvcc::{Head, Txn, space};
use crate::storage::Storage;

impl<S: Storage> Shared<S> {
    pub fn check_positions(&self) {
        let store = self.store.read();
        let applied = store.applied();
        assert_eq!(self.head.applied(), applied, "the head has missed a position");
        let head = self.head.snapshot(applied);
        assert!(head.has_schema_of(&Head::of(&*store).snapshot(applied)), "{head:?} has missed a schema change");
        let latest = self.snapshots.latest();
        let readable = store.watermark()..=applied;
        assert!(readable.contains(&latest), "new transactions read {latest}, outside of {readable:?}");
    }

    /// For an open transaction whose statement runs next.
    pub fn check_snapshot(&self, txn: &Txn, hold: &Hold) {
        let watermark = self.store.read().watermark();
        let positions = [watermark, hold.position(), txn.snapshot(), self.snapshots.latest()];
        assert!(positions.is_sorted(), "watermark, hold, snapshot and published position are {positions:?}");
    }
}

/// Between its statements, a session waits for nothing, and has locked only rows that its open transaction claims.
pub(super) fn check_locks_left(entries: &[Entry], txn: Option<&Txn>) {
    let claims = txn.and_then(Txn::claims);
    let claimed: BTreeSet<&Lock> = claims.iter().flat_map(|claims| claims.locks()).collect();
    for entry in entries {
        assert!(entry.waited_ms.is_none(), "a statement has left its request {entry:?}");
        assert!(!space::is_data(&entry.lock.key) || claimed.contains(&entry.lock), "a statement has left {entry:?}");
    }
}
