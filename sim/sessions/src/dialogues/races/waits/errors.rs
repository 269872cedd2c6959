//! Judges what fails. Each error needs its cause.
//!
//! This is what finds a missing lock: validation keeps the data right without it, but a transaction fails that should have waited.

use engine::sql::{Error, Locking, SqlState};

use super::super::schema::{CHILD, Object};
use super::super::state::{State, key};
use super::command::{Command, Lock, Target, Wait};
use super::session::{Pending, Session, Snapshot};
use super::{Network, Round, TIMEOUT_TICKS};
use crate::dialogues::locks::ACCESS_EXCLUSIVE;
use crate::said::Wrong;

impl Round<'_> {
    pub fn judge_failure(&self, session: &mut Session, pending: &Pending, error: &Error) -> Result<(), Wrong> {
        let has_cause = match error.state {
            _ if pending.committed.is_some() => false,
            state if Some(state) == session.timeout && self.cluster.ticks >= session.active + TIMEOUT_TICKS => true,
            // The watermark waits for all readers, unless their gateway is silent.
            SqlState::SNAPSHOT_TOO_OLD => {
                session.is_exposed && self.cluster.node(session.node).machine().store().watermark() > 0
            }
            SqlState::QUERY_CANCELED => pending.is_cancelled,
            SqlState::LOCK_NOT_AVAILABLE => self.may_be_refused(session, pending),
            SqlState::DEADLOCK_DETECTED => !pending.is_alone && self.may_be_youngest(session),
            SqlState::SERIALIZATION_FAILURE => self.may_conflict(session, pending),
            state if state.has_class_of(SqlState::INTEGRITY_VIOLATION) => self.may_violate(session, pending),
            state if state.has_class_of(SqlState::SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION) => {
                self.changes_schema && self.may_violate(session, pending)
            }
            _ => false,
        };
        self.require(has_cause, "an error has a cause", &(error.state.code(), &error.message, pending))?;
        if let Some(mut open) = session.open.take().filter(|_| !matches!(pending.command, Command::Commit)) {
            open.has_failed = true;
            if open.snapshot == Snapshot::Awaited && !matches!(pending.command, Command::LockTable { .. }) {
                open.snapshot = Snapshot::Unknown;
            }
            self.release(session, &mut open)?;
            session.open = Some(open);
        }
        Ok(())
    }

    /// Whether another session may have had a conflicting lock while a request was under way.
    pub fn may_be_busy(&self, pending: &Pending, lock: Lock) -> bool {
        let may_have = |other: &Session| {
            other.open.as_ref().is_some_and(|open| match lock.target {
                Target::Table(_) => open.has_written || lock.mode == ACCESS_EXCLUSIVE,
                Target::Row(..) => open.has_written || self.may_escalate || self.changes_schema,
                Target::Number(_) => false,
            })
        };
        !pending.is_alone || self.sessions.values().any(|other| other.excludes(lock) || may_have(other))
    }

    fn may_be_refused(&self, session: &Session, pending: &Pending) -> bool {
        match pending.command {
            Command::LockTable { table, mode, wait: Wait::Fail } => {
                self.may_be_busy(pending, Lock { target: Target::Table(table), mode })
            }
            Command::LockRows { range, mode, wait: Wait::Fail, .. } => {
                self.views(session, pending).iter().any(|view| {
                    view.within(range).any(|row| {
                        self.may_be_busy(pending, Lock { target: Target::Row(range.table, key(&row)), mode })
                    })
                })
            }
            // Escalation and constraints lock ranges, in which nobody knows the free rows.
            Command::LockRows { wait: Wait::Skip, .. } => {
                let has_written = |other: &Session| other.open.as_ref().is_some_and(|open| open.has_written);
                !pending.is_alone || self.may_escalate || self.changes_schema || self.sessions.values().any(has_written)
            }
            _ => false,
        }
    }

    /// A single statement counts as the youngest. While messages are held, the others of the cycle may have ended since.
    fn may_be_youngest(&self, session: &Session) -> bool {
        let Some(victim) = &session.open else { return true };
        let mut others = self.sessions.values().filter_map(|other| other.open.as_ref());
        self.network != Network::Calm || others.any(|other| other.began <= victim.began)
    }

    fn may_conflict(&self, session: &Session, pending: &Pending) -> bool {
        let latest = self.latest();
        let Some(open) = &session.open else {
            return session.locking == Locking::Off && latest.position > pending.sent;
        };
        // A deferred check runs at COMMIT, when it cannot wait any more.
        let defers = if self.changes_schema {
            self.schema.defers(Object::ForeignKey) || self.schema.defers(Object::Unique(CHILD))
        } else {
            latest.state.objects.iter().any(|&object| self.schema.defers(object))
        };
        let always_waits = self.all_lock && open.snapshot == Snapshot::Moving && !defers;
        session.is_exposed || (latest.position > open.began && !always_waits)
    }

    fn may_violate(&self, session: &Session, pending: &Pending) -> bool {
        if let (Command::Commit, Some(open)) = (&pending.command, &session.open) {
            return open.data.may_violate(self.history.len(), self.schema);
        }
        let Some(statement) = pending.command.statement() else { return false };
        self.views(session, pending).iter().any(|view| {
            view.after(statement, self.schema)
                .is_none_or(|(next, _)| session.open.is_none() && !next.is_valid(self.schema))
        })
    }

    /// What a statement that has failed may have seen.
    fn views(&self, session: &Session, pending: &Pending) -> Vec<State> {
        let Some(open) = &session.open else {
            return self.states_from(pending.awaited).iter().map(|commit| commit.state.clone()).collect();
        };
        let commits = match open.snapshot {
            Snapshot::Moving => self.states_from(pending.awaited),
            Snapshot::Awaited | Snapshot::Unknown => self.states_from(open.began),
            Snapshot::At(snapshot) => &self.states_from(snapshot)[..1],
        };
        commits.iter().filter_map(|commit| open.data.view_over(&commit.state)).collect()
    }
}
