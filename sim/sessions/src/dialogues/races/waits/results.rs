//! Judges what succeeds: the rows of a statement at its snapshot, the locks that it gets, and each commit at its position.

use engine::mvcc::Version;
use engine::raft::Term;
use engine::sql::Output;
use engine::sql::types::Value;

use super::super::schema::{CHILD, PARENT};
use super::super::state::{State, key};
use super::super::statement::{KEYS, Statement};
use super::super::transaction::{Level, Transaction};
use super::command::{Command, FOR_KEY_SHARE, FOR_NO_KEY_UPDATE, FOR_UPDATE, Function, Lock, SHARE, Target, Wait};
use super::session::{Held, Open, Pending, Saved, Session, Snapshot};
use super::{Committed, Network, Round};
use crate::dialogues::direct::compare;
use crate::dialogues::locks::{ROW_EXCLUSIVE, ROW_SHARE};
use crate::dialogues::rows::{Row, sorted};
use crate::said::Wrong;

pub fn values(output: &Output) -> &[Vec<Value>] {
    match output {
        Output::Select { rows, .. } | Output::Returning { rows, .. } => rows,
        _ => &[],
    }
}

fn row(values: &[Value]) -> Row {
    std::array::from_fn(|column| if let Value::Integer(number) = values[column] { Some(number) } else { None })
}

/// The locks of the writes that lead from one state to another.
fn write_locks(before: &State, after: &State) -> Vec<Lock> {
    let mut locks = Vec::new();
    for table in [PARENT, CHILD] {
        for key in (0..KEYS).filter(|&key| before.tables[table][key] != after.tables[table][key]) {
            let mode = if after.tables[table][key].is_some() { FOR_NO_KEY_UPDATE } else { FOR_UPDATE };
            locks.push(Lock { target: Target::Row(table, key), mode });
            locks.push(Lock { target: Target::Table(table), mode: ROW_EXCLUSIVE });
        }
    }
    locks
}

impl Round<'_> {
    fn begin(&self, session: &Session, level: Level, snapshot: Version) -> Open {
        let commits = self.history.partition_point(|commit| commit.position <= snapshot);
        Open::new(Transaction::begin(level, commits, self.state_at(snapshot)), snapshot, session.locking)
    }

    pub fn judge_success(
        &self,
        session: &mut Session,
        pending: &Pending,
        output: &Output,
        snapshot: Version,
    ) -> Result<(), Wrong> {
        let is_single = session.open.is_none();
        let mut open = session.open.take().unwrap_or_else(|| self.begin(session, Level::ReadCommitted, snapshot));
        match pending.command {
            Command::Begin(level) => {
                session.open = Some(self.begin(session, level, snapshot));
                return Ok(());
            }
            Command::Rollback => return Ok(()),
            Command::Savepoint => {
                open.data.save();
                let claims = self.claims(session).len();
                open.savepoints.push(Saved { locks: open.locks.len(), reads: open.reads.len(), claims });
            }
            Command::Release => {
                open.data.savepoints.pop();
                open.savepoints.pop();
            }
            Command::RollbackTo => {
                open.data.roll_back();
                open.has_failed = false;
                self.release(session, &mut open)?;
            }
            Command::Commit => self.check_not_lost(&open)?,
            Command::LockTable { .. } | Command::LockRows { .. } | Command::Query(..) => {
                self.check_not_lost(&open)?;
                if pending.committed.is_none() {
                    self.judge_statement(session, &mut open, pending, output, snapshot)?;
                }
                self.judge_calls(session, &mut open, pending, output)?;
            }
        }
        if is_single || matches!(pending.command, Command::Commit) {
            return self.require(
                pending.committed.is_some() || !open.data.has_changes(),
                "writes are committed",
                pending,
            );
        }
        session.open = Some(open);
        Ok(())
    }

    pub fn release(&self, session: &Session, open: &mut Open) -> Result<(), Wrong> {
        compare(self.scene, "the number of locks after a rollback", &self.claims(session).len(), &open.release().claims)
    }

    fn check_not_lost(&self, open: &Open) -> Result<(), Wrong> {
        self.require(open.locks.iter().all(|held| !held.is_lost), "a transaction fails without its locks", &open.locks)
    }

    fn grant(&self, session: &Session, lock: Lock, snapshot: Version) -> Result<Held, Wrong> {
        if self.network == Network::Calm {
            self.check_exclusion(session, lock)?;
        }
        let term = self.cluster.node(session.node).raft().term();
        Ok(Held { lock, snapshot, since: self.latest().position, term, is_lost: false })
    }

    fn judge_statement(
        &self,
        session: &Session,
        open: &mut Open,
        pending: &Pending,
        output: &Output,
        snapshot: Version,
    ) -> Result<(), Wrong> {
        let is_right = match open.snapshot {
            Snapshot::Moving => snapshot >= pending.least_snapshot,
            Snapshot::Awaited if pending.is_alone => snapshot >= pending.sent,
            Snapshot::Awaited | Snapshot::Unknown => snapshot >= open.began,
            Snapshot::At(taken) => snapshot == taken,
        };
        self.require(is_right, "a statement reads the snapshot of its level", &(snapshot, open.snapshot, pending))?;
        self.require(open.data.move_to(self.state_at(snapshot)), "no update is lost", pending)?;
        if let Command::LockTable { table, mode, .. } = pending.command {
            open.locks.push(self.grant(session, Lock { target: Target::Table(table), mode }, snapshot)?);
            return Ok(());
        }
        if open.snapshot != Snapshot::Moving {
            open.snapshot = Snapshot::At(snapshot);
        }
        let Some(statement) = pending.command.statement() else { return Ok(()) };
        let rows = sorted(values(output).iter().map(|values| row(values)).collect());
        let optional = self.optional_keys(open, pending, snapshot);
        let explained = (0..=optional).filter(|skipped| skipped & !optional == 0).find_map(|skipped| {
            let statement = statement.skipping(skipped);
            let (view, expected) = open.data.view.after(statement, self.schema)?;
            (expected == rows).then_some((statement, view))
        });
        let Some((statement, view)) = explained else {
            let expected = open.data.view.after(statement, self.schema).map(|(_, rows)| rows);
            return compare(self.scene, "the rows of a statement", &Some(rows), &expected);
        };
        let mut locks = Vec::new();
        match (&pending.command, statement) {
            (&Command::LockRows { range, mode, .. }, _) => {
                locks.push(Lock { target: Target::Table(range.table), mode: ROW_SHARE });
                locks.extend(rows.iter().map(|row| Lock { target: Target::Row(range.table, key(row)), mode }));
            }
            (_, Statement::Select { range, limit: KEYS, .. }) => open.reads.push((range, snapshot)),
            _ if open.is_locking => locks = write_locks(&open.data.view, &view),
            _ => {}
        }
        // After TRUNCATE, the same primary key is another row with another lock.
        locks.retain(|lock| !(self.changes_schema && matches!(lock.target, Target::Row(..))));
        for lock in locks {
            let held = self.grant(session, lock, snapshot)?;
            self.check_current(session, open, pending, &held)?;
            open.locks.push(held);
        }
        open.data.view = view;
        open.data.answers.push((statement, rows));
        Ok(())
    }

    /// The primary keys that a statement may leave out, as bits.
    fn optional_keys(&self, open: &Open, pending: &Pending, snapshot: Version) -> u8 {
        let is_optional = |key: usize| match pending.command {
            Command::LockRows { range, mode, wait: Wait::Skip, .. } => {
                self.may_be_busy(pending, Lock { target: Target::Row(range.table, key), mode })
            }
            // After a wait, only the rows count that the statement had chosen before.
            Command::Query(Some(Statement::Update(range, _) | Statement::Delete(range)), _) => {
                let mut earlier = self.states_from(pending.sent).iter().take_while(|commit| commit.position < snapshot);
                open.snapshot == Snapshot::Moving
                    && !pending.is_alone
                    && !open.data.has_changed(range.table, key)
                    && earlier
                        .any(|commit| commit.state.tables[range.table][key].is_none_or(|row| !range.contains(&row)))
            }
            _ => false,
        };
        (0..KEYS).filter(|&key| is_optional(key)).fold(0, |keys, key| keys | 1 << key)
    }

    /// A statement that gets the lock of a row has seen what the earlier holders have committed.
    fn check_current(&self, session: &Session, open: &Open, pending: &Pending, held: &Held) -> Result<(), Wrong> {
        let Target::Row(table, key) = held.lock.target else { return Ok(()) };
        let moves = open.snapshot == Snapshot::Moving;
        if moves && held.snapshot < pending.awaited {
            let [seen, awaited] = [held.snapshot, pending.awaited].map(|at| self.state_at(at).tables[table][key]);
            compare(self.scene, "a row that a statement has waited for", &seen, &awaited)?;
        }
        // With one snapshot and an escalated lock, only the commit notices that a written row had changed.
        let is_checked = moves || !self.may_escalate || matches!(pending.command, Command::LockRows { .. });
        if self.all_lock && !session.is_exposed && is_checked {
            self.check_unchanged(held)?;
        }
        Ok(())
    }

    fn check_unchanged(&self, held: &Held) -> Result<(), Wrong> {
        let Target::Row(table, key) = held.lock.target else { return Ok(()) };
        let [seen, latest] = [self.state_at(held.snapshot), &self.latest().state].map(|state| state.tables[table][key]);
        let is_unchanged = seen == latest || (held.lock.mode == FOR_KEY_SHARE && latest.is_some());
        self.require(is_unchanged, "a locked row is the one that was read", &(held, seen, latest))
    }

    fn judge_calls(
        &self,
        session: &mut Session,
        open: &mut Open,
        pending: &Pending,
        output: &Output,
    ) -> Result<(), Wrong> {
        let calls = pending.command.calls();
        let results = values(output).iter().flat_map(|row| &row[row.len() - calls.len()..]);
        for (call, result) in calls.iter().zip(results) {
            let (lock, has_succeeded) = (call.lock(), !matches!(result, Value::Boolean(false)));
            match call.function {
                Function::Lock { is_of_session, .. } if has_succeeded => {
                    let held = self.grant(session, lock, 0)?;
                    if is_of_session { &mut session.advisory } else { &mut open.locks }.push(held);
                }
                Function::Lock { .. } => {
                    self.require(self.may_be_busy(pending, lock), "a free lock is granted", call)?;
                }
                Function::Unlock => {
                    let place = session.advisory.iter().rposition(|held| held.lock == lock);
                    compare(self.scene, "whether a session has an advisory lock", &has_succeeded, &place.is_some())?;
                    if let Some(place) = place {
                        session.advisory.remove(place);
                    }
                }
                Function::UnlockAll => session.advisory.clear(),
            }
        }
        Ok(())
    }

    pub fn judge_commit(
        &mut self,
        session: &mut Session,
        output: &Output,
        snapshot: Version,
        position: Version,
        term: Term,
    ) -> Result<(), Wrong> {
        let Some(mut pending) = session.pending.take().filter(|pending| pending.committed.is_none()) else {
            return self.require(false, "a request commits once, and before its answer", &session.client);
        };
        let mut single;
        let open = if let Some(open) = &session.open {
            self.check_not_lost(open)?;
            self.check_protection(session, open, term)?;
            open
        } else {
            single = self.begin(session, Level::ReadCommitted, snapshot);
            self.judge_statement(session, &mut single, &pending, output, snapshot)?;
            &single
        };
        open.locks.iter().try_for_each(|held| self.check_unchanged(held))?;
        let state = match open.data.committed(&self.latest().state, self.schema) {
            Ok(state) => State { is_truncated: [false; 2], ..state },
            Err(reason) => return self.require(false, "a commit keeps the promises of its level", &reason),
        };
        let locks: Vec<Lock> = open.locks.iter().chain(&session.advisory).map(|held| held.lock).collect();
        let has_table = locks.iter().any(|lock| matches!(lock.target, Target::Table(_)) && lock.mode >= SHARE);
        for waiter in self.sessions.values_mut().filter_map(|other| other.pending.as_mut()) {
            if session.open.is_some() && waiter.blockers.contains(&session.client) {
                waiter.awaited = position;
                if has_table {
                    waiter.least_snapshot = position;
                }
            }
        }
        self.history.push(Committed { client: session.client, position, term, state, locks });
        pending.committed = Some(position);
        session.pending = Some(pending);
        Ok(())
    }

    /// A commit may have been without its locks for a while only if it could reclaim them.
    fn check_protection(&self, session: &Session, open: &Open, term: Term) -> Result<(), Wrong> {
        let precedes_reclaim = |other: &&Committed| {
            session.held().any(|held| {
                let has_intruded = other.client != session.client
                    && other.position > held.since
                    && other.locks.iter().any(|lock| lock.conflicts_with(held.lock));
                has_intruded || held.term.max(other.term) < term
            })
        };
        let Some(other) = self.history.iter().rfind(precedes_reclaim) else { return Ok(()) };
        let has_advisory = session.held().any(|held| matches!(held.lock.target, Target::Number(_)));
        self.require(session.is_exposed && !has_advisory, "locks last until the commit", &(other, &open.locks))?;
        if !open.is_locking || self.changes_schema {
            return Ok(());
        }
        for &(range, snapshot) in open.reads.iter().filter(|read| read.1 < other.position) {
            let is_current = self.state_at(snapshot).within(range).eq(other.state.within(range));
            self.require(is_current, "locks are reclaimed only if all reads still hold", &(range, snapshot, other))?;
        }
        Ok(())
    }
}
