//! The locks of a session: what it holds, what it has to ask for, and what an answer means for its statement.
//!
//! Sessions in a process and on a node share this. They differ in how requests reach the lock table, and in how they wait.
//!
//! ```text
//! prepare ─▶ the statement runs ─▶ ran ─▶ Ask ─▶ answered ─▶ Done ─▶ (commit) ─▶ release
//!    ▲                              │               │
//!    └──────────── Again ◀──────────┴───────────────┘
//! ```

use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Included};
use std::sync::Arc;

use super::describe;
use crate::error::{Error, Failure, SqlState};
use crate::settings::inputs::Inputs;
use crate::settings::{Locking, Variables};
use crate::syntax::ast::Statement;
use engine_mvcc::locks::{Answer, Began, Lock, Mode, Request, Wanted};
use engine_mvcc::{Conflict, Isolation, Known, Savepoint, Store, Txn, Version, space};
use engine_storage::Storage;

knob! {
    /// A statement with more locks escalates them if it meets other rows in each of several runs. It might never end otherwise.
    LARGE = "locks.large_statement", 64, at least 0
}

knob! {
    /// After so many of its first grants of locks, a statement runs again although nothing has changed. That must not show.
    FORCED_RERUNS = "locks.forced_reruns", 0, at least 0
}

/// Most transactions have no more locks.
const USUAL: usize = 4;

#[derive(Debug, Default)]
pub struct Locker {
    session: u64,
    began: Began,
    /// Whether the transaction gets its snapshot with its next query.
    lacks_snapshot: bool,
    /// How many of the transaction's claims from earlier statements are granted.
    held: usize,
    advisory: Vec<Lock>,
    /// `None` unless a statement takes locks.
    progress: Option<Progress>,
    /// An empty list, whose memory the next statement uses.
    spare: Vec<Lock>,
}

/// A statement over all its runs.
#[derive(Debug, Default)]
struct Progress {
    known: Known,
    /// The writes before the statement.
    start: Option<Savepoint>,
    /// The locks that this statement has got.
    granted: Vec<Lock>,
    /// The locks of a request without an answer.
    asked: Option<Vec<Lock>>,
    /// Whether the last run has stopped to get its locks first.
    has_stopped: bool,
    has_failed: bool,
    /// How often it has got locks.
    grants: usize,
    /// How many locks of others it has learned.
    busy: usize,
    /// How often the statement has run again because its snapshot was too old.
    renewals: u8,
    /// The advisory locks of the session if the statement succeeds.
    advisory: Option<Vec<Lock>>,
}

/// What the session has to do for its statement.
#[derive(Debug)]
pub enum Next {
    /// The result of the last run stands.
    Done,
    /// Send this to the lock table, and wait for the answer.
    Ask(Request),
    /// Run the statement again, at a new snapshot if its transaction allows that. The last run is undone.
    Again,
}

/// The error for a transaction whose locks the table has lost.
pub fn lost() -> Error {
    let message = "the transaction has lost its locks, because the leader has changed or could not be reached";
    Error::new(SqlState::SERIALIZATION_FAILURE, message).with_hint("begin again")
}

impl Locker {
    pub fn new(session: u64) -> Self {
        Self { session, ..Self::default() }
    }

    pub fn session(&self) -> u64 {
        self.session
    }

    /// A transaction begins. If all transactions lock, its first query takes the snapshot, so that LOCK TABLE can come before.
    pub fn begin(&mut self, began: Began, locking: Locking) {
        (self.began, self.lacks_snapshot) = (began, locking == Locking::On);
    }

    /// Whether the lock table may have anything of this session.
    pub fn is_involved(&self) -> bool {
        let asks = |progress: &Progress| !progress.granted.is_empty() || progress.asked.is_some();
        self.held > 0 || !self.advisory.is_empty() || self.progress.as_ref().is_some_and(asks)
    }

    /// Whether the present statement takes locks in its next run, whatever the settings are.
    pub fn is_needed(&self) -> bool {
        self.progress.is_some()
    }

    /// Whether the next query moves the snapshot of the open transaction.
    pub fn lacks_snapshot(&self) -> bool {
        self.lacks_snapshot
    }

    /// Prepares a run of a statement in the open transaction. `latest` is the position that a new transaction would read.
    pub fn prepare(&mut self, txn: &mut Txn, statement: &Statement, locking: Locking, latest: Version) {
        if self.lacks_snapshot {
            txn.begin_at(latest);
            self.lacks_snapshot = !statement.takes_snapshot();
        }
        let implicit = locking == Locking::On || locking == Locking::ReadCommitted && txn.moves();
        self.equip(txn, implicit, false);
    }

    /// Prepares a run of a statement that is a transaction of its own.
    pub fn prepare_alone(&mut self, txn: &mut Txn, implicit: bool) {
        // It has no earlier statements to lose in a deadlock, so it counts as the youngest.
        self.began = (u64::MAX, txn.snapshot());
        self.equip(txn, implicit, true);
    }

    fn equip(&mut self, txn: &mut Txn, implicit: bool, is_alone: bool) {
        if implicit || self.is_needed() || txn.claims().is_some() {
            let progress = self.progress.get_or_insert_default();
            progress.start = Some(txn.savepoint());
            let (session, advisory) = (self.session, self.advisory.clone());
            txn.take_locks(implicit).begin(Known { session, is_alone, advisory, ..progress.known.clone() });
        }
    }

    /// The statement has run, perhaps into an error. An error of this function replaces its result.
    pub fn ran(&mut self, txn: &Txn, failure: Option<&Failure>) -> Result<Next, Failure> {
        let state = match failure {
            None => None,
            Some(Failure::Sql(error)) => Some(error.state),
            Some(Failure::Storage(_)) => return Ok(Next::Done),
        };
        let has_stopped = state == Some(SqlState::LOCKS_FIRST);
        let Some(claims) = txn.claims() else {
            self.progress = has_stopped.then(Progress::default);
            return Ok(if has_stopped { Next::Again } else { Next::Done });
        };
        if !has_stopped && !state.is_none_or(depends_on_commits) {
            return Ok(Next::Done);
        }
        let attempt = &claims.attempt;
        self.check_held(&claims.locks()[..attempt.start.locks])?;
        let progress = self.progress.as_mut().expect("the run was prepared");
        (progress.has_stopped, progress.advisory) = (has_stopped, attempt.session.clone());
        progress.has_failed = state.is_some();
        if attempt.wants_listing {
            progress.asked = Some(Vec::new());
            return Ok(Next::Ask(Request::List));
        }
        let mut locks = std::mem::take(&mut self.spare);
        locks.extend_from_slice(&claims.locks()[self.held..]);
        if let Some(session) = &attempt.session {
            let before: BTreeSet<&Lock> = self.advisory.iter().collect();
            locks.extend(session.iter().filter(|lock| !before.contains(lock)).cloned());
        }
        locks.extend_from_slice(&attempt.momentary);
        // An escalated lock from an earlier statement needs no request. But its rows may have changed before it was granted, and
        // only an answer leads to that check.
        let is_unchecked = attempt.has_escalated
            && !attempt.known.is_alone
            && !txn.moves()
            && claims.validated_rows().next().is_some();
        if !has_stopped && !is_unchecked && is_within(&locks, &progress.granted) {
            return Ok(Next::Done);
        }
        // The table keeps this list, and adds the locks of later statements.
        let mut wanted = Vec::with_capacity(locks.len().max(USUAL));
        wanted.extend_from_slice(&locks);
        progress.asked = Some(locks);
        let (keep, at_once, began) = (self.held, attempt.at_once.clone(), self.began);
        Ok(Next::Ask(Request::Acquire(Wanted { keep, locks: wanted, at_once, known: progress.busy, began })))
    }

    /// Fails if the table has lost locks of a transaction. Those of plain queries protect no data, and are taken again.
    pub fn check_held(&self, locks: &[Lock]) -> Result<(), Error> {
        if locks.iter().skip(self.held).all(space::is_of_query) { Ok(()) } else { Err(lost()) }
    }

    /// Takes the table's answer. The store must have all commits of those who had the locks before. An error replaces the
    /// result of the statement.
    pub fn answered<S: Storage>(
        &mut self,
        answer: Answer,
        txn: &mut Txn,
        store: &Store<S>,
        variables: &Variables,
    ) -> Result<Next, Failure> {
        let progress = self.progress.as_mut().expect("a statement has asked");
        let asked = progress.asked.take().expect("a statement has asked");
        let is_alone = txn.claims().is_some_and(|claims| claims.attempt.known.is_alone);
        match answer {
            Answer::Granted(stale_before) => {
                progress.grants += 1;
                progress.known.escalates |= progress.grants > 3 && asked.len() > LARGE.get();
                (progress.granted, progress.known.was_granted) = (asked, true);
                let has_stale_values = variables.inputs().is_some_and(Inputs::has_stale_values);
                let is_forced =
                    progress.grants <= FORCED_RERUNS.get() && txn.snapshot() == store.applied() && !has_streamed(txn);
                if progress.stands(txn, is_alone, stale_before, store)? && !has_stale_values && !is_forced {
                    return Ok(Next::Done);
                }
            }
            Answer::Busy(locks) => {
                (progress.granted, progress.known.was_granted) = (Vec::new(), false);
                progress.busy += locks.len();
                let busy = Arc::make_mut(progress.known.busy.get_or_insert_default());
                for lock in &locks {
                    busy.insert((), lock);
                }
            }
            Answer::Listed(entries) => progress.known.listing = Some(entries.into()),
            Answer::Deadlock(cycle) => return Err(describe::deadlock(&cycle, store, variables)?.into()),
        }
        probe!("a statement runs again after its request for locks");
        txn.rollback_to(progress.start.expect("the run was prepared"));
        txn.take_locks(false).begin_again();
        // There may be no next run: a node answers with the result of an earlier attempt if that has committed.
        progress.advisory = None;
        Ok(Next::Again)
    }

    /// Whether a statement may run once more because its snapshot is too old. A slow one would otherwise never end.
    pub fn may_renew(&mut self) -> bool {
        self.progress.get_or_insert_default().may_renew()
    }

    /// Ends a statement. Returns the request that releases what the open transaction, if there is one, does not need.
    #[inline]
    pub fn release(&mut self, txn: Option<&Txn>, has_succeeded: bool) -> Option<Request> {
        if self.held == 0 && self.progress.is_none() {
            return None;
        }
        self.keep(txn, has_succeeded)
    }

    fn keep(&mut self, txn: Option<&Txn>, has_succeeded: bool) -> Option<Request> {
        let claims = txn.and_then(Txn::claims);
        let all = claims.as_ref().map_or(&[][..], |claims| claims.locks());
        let advisory = self.progress.as_mut().and_then(|progress| progress.advisory.take());
        let (granted, has_asked) =
            self.progress.as_ref().map_or((&[][..], false), |progress| (&progress.granted, progress.asked.is_some()));
        let keep = self.held.min(all.len());
        let locks = if has_succeeded && !granted.is_empty() { &all[keep..] } else { &[] };
        let session = advisory.filter(|advisory| has_succeeded && *advisory != self.advisory);
        let differs = keep < self.held || locks != granted || has_asked || session.is_some();
        if let Some(Progress { granted, .. }) = &mut self.progress
            && granted.capacity() <= USUAL
        {
            granted.clear();
            self.spare = std::mem::take(granted);
        }
        self.progress = None;
        self.held = keep + locks.len();
        if let Some(session) = &session {
            self.advisory.clone_from(session);
        }
        differs.then(|| Request::Keep { keep, locks: locks.to_vec(), session })
    }

    /// Returns the request for the lost locks of a transaction that is committing. It waits for none of them.
    pub fn reclaim(&mut self, locks: &[Lock]) -> Request {
        assert!(!self.is_involved(), "only lost locks are reclaimed");
        self.progress.get_or_insert_default().asked = Some(locks.to_vec());
        let at_once = locks.iter().cloned().collect();
        Request::Acquire(Wanted { keep: 0, locks: locks.to_vec(), at_once, known: 0, began: self.began })
    }

    /// Takes the answer to [`Locker::reclaim`]. Returns whether the transaction has its locks again.
    pub fn reclaimed(&mut self, answer: &Answer) -> bool {
        let progress = self.progress.as_mut().expect("a commit has asked");
        let asked = progress.asked.take().expect("a commit has asked");
        let is_granted = matches!(answer, Answer::Granted(_));
        if is_granted {
            progress.granted = asked;
        }
        is_granted
    }

    /// The table has lost all locks. Returns whether advisory ones of the session were among them.
    pub fn lose(&mut self) -> bool {
        self.held = 0;
        // A statement that is committing may have got some.
        let taken = self.progress.as_mut().and_then(|progress| {
            progress.granted.clear();
            let is_granted = progress.asked.take().is_none();
            progress.advisory.take().filter(|_| is_granted)
        });
        !std::mem::take(&mut self.advisory).is_empty() || taken.is_some_and(|taken| !taken.is_empty())
    }
}

impl Progress {
    /// Whether the result of the last run stands, now that it has its locks.
    fn stands<S: Storage>(
        &mut self,
        txn: &Txn,
        is_alone: bool,
        stale_before: Version,
        store: &Store<S>,
    ) -> Result<bool, Failure> {
        if self.has_stopped {
            return Ok(false);
        }
        if txn.snapshot() == store.applied() || has_streamed(txn) {
            return Ok(true);
        }
        if !is_alone && !txn.moves() {
            return self.check_unchanged(txn, store).map(|()| true);
        }
        // The writes of a run that has failed are undone, so validation would miss them.
        if txn.snapshot() < stale_before || self.has_failed || self.has_newer_rows(txn, store)? {
            return Ok(false);
        }
        match txn.validate(store)? {
            Ok(()) => return Ok(txn.claims().is_none_or(|claims| self.grants > claims.attempt.refreshes)),
            Err(Conflict::TooOld { .. }) => return Ok(!self.may_renew()),
            Err(Conflict::Write { .. }) if txn.isolation() == Isolation::ReadCommitted => {
                let start = self.start.expect("the run was prepared");
                let mut chosen = txn.rows_since(start, store)?;
                // A row that a BEFORE trigger has skipped was chosen too.
                if let (Some(chosen), Some(claims)) = (&mut chosen, txn.claims()) {
                    chosen.extend(claims.attempt.skipped.iter().map(|key| key.to_vec()));
                }
                self.known.chosen = chosen.map(Arc::new);
            }
            Err(_) => {}
        }
        Ok(false)
    }

    /// Whether a row has changed that the statement has looked at, and that the commit does not validate.
    fn has_newer_rows<S: Storage>(&self, txn: &Txn, store: &Store<S>) -> Result<bool, Failure> {
        let Some(claims) = txn.claims() else { return Ok(false) };
        if !claims.attempt.is_explicit && claims.attempt.momentary.is_empty() {
            return Ok(false);
        }
        let locks = self.granted.iter().chain(&claims.attempt.relocked);
        for lock in locks.filter(|lock| lock.mode == Mode::FOR_KEY_SHARE && space::is_data(&lock.key)) {
            let newer = match &lock.end {
                // An escalated lock stands for all rows in its range.
                Some(end) => {
                    store.changed_since(&(Included(lock.key.to_vec()), Excluded(end.to_vec())), txn.snapshot())?
                }
                None => store.latest_version(&lock.key)?,
            };
            if newer > Some(txn.snapshot()) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn may_renew(&mut self) -> bool {
        self.renewals = self.renewals.saturating_add(1);
        self.renewals <= 3
    }

    /// Fails if a row that was just locked is not the one that the snapshot sees.
    fn check_unchanged<S: Storage>(&self, txn: &Txn, store: &Store<S>) -> Result<(), Failure> {
        let (snapshot, claims) = (txn.snapshot(), txn.claims().filter(|claims| claims.attempt.has_escalated));
        let granted = self.granted.iter().filter(|lock| lock.end.is_none() && space::is_data(&lock.key));
        for Lock { key, end, mode } in granted.chain(claims.iter().flat_map(|claims| claims.validated_rows())) {
            let changed = match (end, *mode) {
                (Some(end), _) => store.changed_since(&(Included(key.to_vec()), Excluded(end.to_vec())), snapshot)?,
                (None, Mode::FOR_KEY_SHARE) => store.removed_since(key, snapshot)?,
                (None, _) => store.latest_version(key)?.filter(|version| *version > snapshot),
            };
            if let Some(version) = changed {
                let message =
                    format!("a row that the statement needs was changed at position {version}, after its snapshot");
                return Err(Error::new(SqlState::SERIALIZATION_FAILURE, message).with_hint("begin again").into());
            }
        }
        Ok(())
    }
}

fn has_streamed(txn: &Txn) -> bool {
    txn.claims().is_some_and(|claims| claims.attempt.has_streamed)
}

/// Whether the commit of another transaction can make an error go away.
fn depends_on_commits(state: SqlState) -> bool {
    let classes = [SqlState::DATA_EXCEPTION, SqlState::INTEGRITY_VIOLATION, SqlState::RAISE_EXCEPTION];
    state == SqlState::UNDEFINED_COLUMN || classes.into_iter().any(|class| state.has_class_of(class))
}

fn is_within(locks: &[Lock], granted: &[Lock]) -> bool {
    locks.is_empty()
        || locks == granted
        || !granted.is_empty() && {
            let granted: BTreeSet<&Lock> = granted.iter().collect();
            locks.iter().all(|lock| granted.contains(lock))
        }
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine_storage::Memory;

    #[test]
    fn a_run_that_is_undone_leaves_no_advisory_lock() {
        let mut store = Store::new(Memory::new()).unwrap();
        let (mut locker, mut txn) = (Locker::new(1), Txn::new(0, Isolation::ReadCommitted, false));
        locker.prepare_alone(&mut txn, true);
        txn.take_locks(true).attempt.session = Some(vec![Lock::new([space::ADVISORY], Mode::Exclusive)]);
        assert!(matches!(locker.ran(&txn, None), Ok(Next::Ask(_))));
        store.commit(1, [], []).unwrap();
        let next = locker.answered(Answer::Granted(1), &mut txn, &store, &Variables::default());
        assert!(matches!(next, Ok(Next::Again)));
        assert_eq!(locker.release(None, true), Some(Request::Keep { keep: 0, locks: Vec::new(), session: None }));
    }
}
