//! Tracks what can make a request fail, and since when.
//!
//! Each error needs a [`Cause`] that was at work while the error could arise. For example, a client may get `40001` only if another
//! commit was under way during its transaction, and `57P03` only if its request has met an outage. A fault is at work until the cluster
//! has [recovered](Causes::note_recovery), and a client's action until its answer.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use engine::sql::SqlState;

/// What is under way at a recovery, or when its client gives up, has so long to end.
pub const AFTERMATH_NS: u64 = 2_000_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// A fault or a trial that can keep nodes or clients apart, or end a process.
    Outage,
    FullDisk,
    DiskErrors,
    WrongClock,
    /// An operation of a client, which may hold locks or wait for them.
    Operation,
    /// A request that may commit any write.
    Commit,
    /// A request that may commit an append to the list with this key, and nothing but appends.
    Append(u64),
    /// A node builds or drops an index that its advisor has named.
    IndexBuild,
    /// A client cancels the statements of others.
    Cancellation,
    /// A client ends the session of another one.
    Termination,
}

/// Since when a cause counts, before the error.
#[derive(Clone, Copy)]
pub enum Since {
    Request,
    /// Outside of a transaction, that is the request.
    Transaction,
    /// The client learns only at its next request that its session has ended.
    LastAnswer,
}

/// The causes of which one must have been at work. `None` stands for a connection that has ended without an error.
pub fn of(state: Option<SqlState>) -> (&'static [Cause], Since) {
    use Cause::{Cancellation, Commit, DiskErrors, FullDisk, IndexBuild, Operation, Outage, Termination, WrongClock};
    match state {
        None | Some(SqlState::ADMIN_SHUTDOWN) => (&[Outage, Termination], Since::LastAnswer),
        Some(SqlState::CONNECTION_FAILURE) => (&[Outage], Since::LastAnswer),
        Some(SqlState::CANNOT_CONNECT_NOW | SqlState::STATEMENT_COMPLETION_UNKNOWN) => (&[Outage], Since::Request),
        Some(SqlState::TRANSACTION_ROLLBACK) => (&[Outage], Since::Transaction),
        // A new leader has none of the locks of its predecessor.
        Some(SqlState::SERIALIZATION_FAILURE) => (&[Commit, IndexBuild, Outage], Since::Transaction),
        Some(SqlState::DEADLOCK_DETECTED) => (&[Operation, IndexBuild, Outage], Since::Request),
        Some(SqlState::SNAPSHOT_TOO_OLD) => (&[Outage, WrongClock], Since::Transaction),
        Some(SqlState::QUERY_CANCELED) => (&[Cancellation], Since::Request),
        Some(SqlState::DISK_FULL) => (&[FullDisk], Since::Transaction),
        Some(SqlState::IO_ERROR) => (&[DiskErrors], Since::Transaction),
        Some(_) => (&[], Since::Request),
    }
}

#[derive(Default)]
pub struct Causes(RefCell<BTreeMap<Cause, Activity>>);

#[derive(Default)]
struct Activity {
    /// How many actions of clients are under way.
    actions: usize,
    /// When the last fault or action has ended, or will.
    until_ns: u64,
}

impl Causes {
    pub fn note_fault(&self, cause: Cause) {
        self.0.borrow_mut().entry(cause).or_default().until_ns = u64::MAX;
    }

    /// For a cause that its system sees in each turn while it lasts. Turns are at most a tick apart.
    pub fn note_moment(&self, cause: Cause, now_ns: u64) {
        self.0.borrow_mut().entry(cause).or_default().until_ns = now_ns + 100_000_000;
    }

    /// All faults have ended, and the nodes agree on their members and their leader.
    pub fn note_recovery(&self, now_ns: u64) {
        for activity in self.0.borrow_mut().values_mut() {
            activity.until_ns = activity.until_ns.min(now_ns + AFTERMATH_NS);
        }
    }

    pub(super) fn begin_action(&self, cause: Cause) {
        self.0.borrow_mut().entry(cause).or_default().actions += 1;
    }

    pub(super) fn end_action(&self, cause: Cause, until_ns: u64) {
        let mut all = self.0.borrow_mut();
        let activity = all.get_mut(&cause).expect("the action has begun");
        activity.actions -= 1;
        activity.until_ns = activity.until_ns.max(until_ns);
    }

    /// Whether a cause was at work after this time, apart from the caller's `own` actions that are still under way.
    pub fn was_at_work(&self, cause: Cause, since_ns: u64, own: &[Cause]) -> bool {
        // A client can end its own session.
        let own = own.iter().filter(|action| **action == cause && cause != Cause::Termination).count();
        self.0.borrow().get(&cause).is_some_and(|activity| activity.actions > own || activity.until_ns > since_ns)
    }

    /// Like [`Causes::was_at_work`], for an append to any of these lists.
    pub(super) fn was_appended(&self, keys: RangeInclusive<u64>, since_ns: u64, own: &[Cause]) -> bool {
        let appends = Cause::Append(*keys.start())..=Cause::Append(*keys.end());
        self.0.borrow().range(appends).any(|(cause, _)| self.was_at_work(*cause, since_ns, own))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_is_at_work_until_shortly_after_the_recovery() {
        let causes = Causes::default();
        assert!(!causes.was_at_work(Cause::Outage, 0, &[]));
        causes.note_fault(Cause::Outage);
        assert!(causes.was_at_work(Cause::Outage, 60 * AFTERMATH_NS, &[]));
        causes.note_recovery(5);
        causes.note_recovery(1_000);
        assert!(causes.was_at_work(Cause::Outage, AFTERMATH_NS + 4, &[]));
        assert!(!causes.was_at_work(Cause::Outage, AFTERMATH_NS + 5, &[]));
        assert!(!causes.was_at_work(Cause::FullDisk, 0, &[]));
    }

    #[test]
    fn a_commit_is_no_cause_for_itself_or_for_later_transactions() {
        let causes = Causes::default();
        causes.begin_action(Cause::Commit);
        assert!(causes.was_at_work(Cause::Commit, 0, &[]));
        assert!(!causes.was_at_work(Cause::Commit, 0, &[Cause::Commit]));
        causes.begin_action(Cause::Append(4));
        assert!(causes.was_appended(2..=4, 0, &[]) && !causes.was_appended(5..=9, 0, &[]));
        causes.end_action(Cause::Commit, 7);
        assert!(causes.was_at_work(Cause::Commit, 6, &[]));
        assert!(!causes.was_at_work(Cause::Commit, 7, &[]));
    }
}
