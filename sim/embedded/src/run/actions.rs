//! Performs the actions of a thread, and tells the ledger what they have done and seen.

use engine::database::Session;
use engine::sql::{Failure, SqlState};
use sim_core::machine::Ending;

use super::{Database, HeldSnapshot, Run, Store};
use crate::audit::{BEGIN, COMMIT};
use crate::ledger::{CHECKERS, Ids, Snapshot, broken, check_repeated};
use crate::online::{Statements, is_violation};
use crate::operation::{Action, Change, NUMBER};
use crate::{audit, counter, operation, trial};

fn set_locking(session: &mut Session<Store>, locks: bool) -> Result<(), Failure> {
    session.execute(if locks { "SET implicit_locks = on" } else { "SET implicit_locks = off" }).map(drop)
}

impl Run {
    /// Returns how the action has ended, also in words.
    pub(super) fn perform(
        &self,
        database: &Database,
        session: &mut Session<Store>,
        held: &mut Option<HeldSnapshot>,
        id: u64,
        action: Action,
    ) -> (Ending, String) {
        match action {
            Action::Audit => match self.audit(session) {
                Ok(snapshot) => (Ending::Answered, format!("sees {} transactions", snapshot.journal.len())),
                Err(failure) => (self.explain(&failure, false), format!("fails: {failure}")),
            },
            Action::Number => match self.take_number(session) {
                Ok(number) => (Ending::Answered, format!("gets {number}")),
                Err(failure) => (self.explain(&failure, false), format!("fails: {failure}")),
            },
            Action::Vacuum => self.ending_of(session.execute("CHECKPOINT; VACUUM FULL")),
            Action::Collect => self.ending_of(session.execute("VACUUM")),
            Action::Checkpoint => self.checkpoint(session, id),
            Action::Upkeep => self.write(id, action, || self.expect_upkeep(database, session, id)),
            Action::HoldSnapshot => self.ending_of(self.hold_snapshot(database, held)),
            Action::AuditPast => match self.audit_past(database, session) {
                Err(failure) if failure.is(SqlState::SNAPSHOT_TOO_OLD) => (Ending::Failed, "is too late".to_owned()),
                result => self.ending_of(result),
            },
            Action::Count => self.ending_of(self.count(database, id)),
            Action::Mark => self.mark(session, id),
            Action::Change { change, serializable, rolls_back, locks } => self.write(id, action, || {
                let weaker = if locks { "READ COMMITTED" } else { "REPEATABLE READ" };
                set_locking(session, locks)?;
                self.change(session, id, change, if serializable { "SERIALIZABLE" } else { weaker })?;
                self.end(session, rolls_back)
            }),
            Action::Edit { seed, focus, alters, rolls_back, locks } => self.write(id, action, || {
                set_locking(session, locks)?;
                let mut statements = Statements::new(&self.machine, &self.schedule, session, id, seed);
                if locks {
                    statements.obstruct_builds()?;
                }
                let difference = statements.edit(focus, alters)?;
                self.ledger.borrow_mut().differences.insert(id, difference);
                self.end(session, rolls_back)
            }),
            Action::Touch { seed, locks } => self.write(id, action, || {
                set_locking(session, locks)?;
                Statements::new(&self.machine, &self.schedule, session, id, seed).touch()
            }),
            Action::Build { seed, focus, locks } => self.write(id, action, || {
                set_locking(session, locks)?;
                let audit =
                    |session: &mut Session<Store>| self.audit(session).and_then(|_| set_locking(session, locks));
                Statements::new(&self.machine, &self.schedule, session, id, seed).build(focus, audit)
            }),
            Action::Trial { seed } => {
                if let Err(error) = trial::run(seed, &self.knobs.borrow()) {
                    self.report(broken("trials", "wrong-answer", format!("{error:#}")));
                }
                self.ending_of(Ok(()))
            }
            Action::Aim { fault, latches, at_commit } => {
                // A run must have something to lose.
                if !self.ledger.borrow().promised().is_empty() {
                    self.schedule.aim(fault, latches, at_commit);
                }
                self.ending_of(Ok(()))
            }
        }
    }

    fn mark(&self, session: &mut Session<Store>, id: u64) -> (Ending, String) {
        self.write(id, Action::Mark, || session.execute(&operation::journal(id)).map(drop))
    }

    /// Runs a transaction, and leaves it open.
    fn change(&self, session: &mut Session<Store>, id: u64, change: Change, level: &str) -> Result<(), Failure> {
        let unloaded = if change == Change::Unload { self.ledger.borrow_mut().choose_unloaded(id) } else { Vec::new() };
        let sql = format!("BEGIN ISOLATION LEVEL {level}; {}; {}", operation::journal(id), change.sql(id, &unloaded));
        match (session.execute(&sql), change.sql_after_error(id)) {
            (Err(failure), Some(rest)) if failure.is(SqlState::UNIQUE_VIOLATION) => session.execute(&rest).map(drop),
            (result, _) => result.map(drop),
        }
    }

    fn end(&self, session: &mut Session<Store>, rolls_back: bool) -> Result<(), Failure> {
        if rolls_back {
            return session.execute("ROLLBACK").map(drop);
        }
        self.schedule.begin_commit();
        session.execute(COMMIT).map(drop)
    }

    fn checkpoint(&self, session: &mut Session<Store>, id: u64) -> (Ending, String) {
        let before = self.logs();
        let marked = self.mark(session, id);
        if marked.0 != Ending::Committed {
            return marked;
        }
        let result = session.execute("CHECKPOINT");
        // A store may ignore that it cannot remove a file.
        if result.is_ok()
            && !self.has_failed()
            && let Some(log) = self.logs().into_iter().find(|log| before.contains(log))
        {
            self.report(broken("files", "log-kept", format!("{log} is still there after a checkpoint")));
        }
        self.ending_of(result)
    }

    /// How an operation has ended that cannot conflict, also in words.
    fn ending_of<T>(&self, result: Result<T, Failure>) -> (Ending, String) {
        match result.map(drop) {
            Ok(()) => (Ending::Answered, "is done".to_owned()),
            Err(failure) => (self.explain(&failure, false), format!("fails: {failure}")),
        }
    }

    /// Runs a transaction that writes. Returns how it has ended, also in words.
    fn write(&self, id: u64, action: Action, execute: impl FnOnce() -> Result<(), Failure>) -> (Ending, String) {
        let (change, has_journal) = match action {
            Action::Change { change, rolls_back, .. } => (Some(change), !rolls_back),
            Action::Edit { rolls_back, .. } => (None, !rolls_back),
            _ => (None, action == Action::Mark),
        };
        let may_violate = change.is_none() && action != Action::Mark;
        if has_journal {
            self.ledger.borrow_mut().begin(id, change);
        }
        let ended_before = self.writers_ended.get();
        self.writers_begun.update(|begun| begun + 1);
        let result = execute();
        let overlaps = self.writers_begun.get() > ended_before + 1;
        self.writers_ended.update(|ended| ended + 1);
        let (ending, how) = match result {
            Ok(()) if !has_journal => (Ending::Answered, "is done".into()),
            Ok(()) => (Ending::Committed, "commits".into()),
            Err(failure) if may_violate && is_violation(&failure) => (Ending::Failed, format!("fails: {failure}")),
            // A single statement runs again instead of reporting a conflict.
            Err(failure) => (self.explain(&failure, overlaps && action != Action::Mark), format!("fails: {failure}")),
        };
        if ending == Ending::Committed {
            self.ledger.borrow_mut().acknowledge(id);
        } else if ending == Ending::Failed
            && let Err(broken) = self.ledger.borrow_mut().abort(id)
        {
            self.report(broken);
        }
        (ending, how)
    }

    fn take_number(&self, session: &mut Session<Store>) -> Result<u64, Failure> {
        let values: Vec<u64> = audit::results(session, NUMBER)?.into_iter().flatten().map(|row| row.0).collect();
        let [number, reserved] = values.try_into().expect("each query has one row");
        if let Err(broken) = self.ledger.borrow_mut().take_number(number, reserved) {
            self.report(broken);
        }
        Ok(number)
    }

    fn count(&self, database: &Database, id: u64) -> Result<(), Failure> {
        self.writers_begun.update(|begun| begun + 1);
        let result = counter::count(database, id);
        self.writers_ended.update(|ended| ended + 1);
        let (value, found) = result?;
        if let Err(broken) = self.ledger.borrow_mut().count(value, &found) {
            self.report(broken);
        }
        Ok(())
    }

    fn hold_snapshot(&self, database: &Database, held: &mut Option<HeldSnapshot>) -> Result<(), Failure> {
        self.release_snapshot(held.take())?;
        let mut session = database.session();
        let promised = self.ledger.borrow().promised();
        // With locks, the thread could come to wait for itself.
        let journal = self.read(&mut session, &["SET implicit_locks = off", BEGIN], &[], &promised)?.journal;
        *held = Some(HeldSnapshot { session, journal });
        Ok(())
    }

    pub(super) fn release_snapshot(&self, held: Option<HeldSnapshot>) -> Result<(), Failure> {
        let Some(HeldSnapshot { mut session, journal }) = held else { return Ok(()) };
        self.read_again(&mut session, &[], &journal)
    }

    fn audit_past(&self, database: &Database, session: &mut Session<Store>) -> Result<(), Failure> {
        let begin = |position: u64| format!("BEGIN READ ONLY AS OF SYSTEM TIME {position}");
        if let Some((position, journal)) = self.past.take() {
            self.read_again(session, &[&begin(position)], &journal)?;
        }
        let promised = self.ledger.borrow().promised();
        let position = database.position();
        let journal = self.read(session, &[&begin(position)], &[COMMIT], &promised)?.journal;
        self.past.replace(Some((position, journal)));
        Ok(())
    }

    /// Reads a snapshot that had this journal, and ends the transaction.
    fn read_again(&self, session: &mut Session<Store>, before: &[&str], journal: &Ids) -> Result<(), Failure> {
        let snapshot = self.read(session, before, &[COMMIT], &Ids::new())?;
        if let Err(broken) = check_repeated(journal, &snapshot.journal) {
            self.report(broken);
        }
        Ok(())
    }

    pub(super) fn audit(&self, session: &mut Session<Store>) -> Result<Snapshot, Failure> {
        let promised = self.ledger.borrow().promised();
        self.read(session, &[BEGIN], &[COMMIT], &promised)
    }

    /// Reads all tables between the statements `before` and `after`, and judges them.
    fn read(
        &self,
        session: &mut Session<Store>,
        before: &[&str],
        after: &[&str],
        promised: &Ids,
    ) -> Result<Snapshot, Failure> {
        let snapshot = audit::read(session, before, after, &self.options)?;
        match self.ledger.borrow_mut().check(&snapshot, promised, self.options.accounts) {
            Ok(counts) => {
                for (checker, count) in CHECKERS.into_iter().zip(counts) {
                    self.machine.compared(checker, count);
                }
            }
            Err(broken) => self.report(broken),
        }
        Ok(snapshot)
    }
}
