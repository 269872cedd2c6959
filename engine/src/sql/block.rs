//! An open transaction of a session, from BEGIN to COMMIT or ROLLBACK: its savepoints, its changes of settings, and
//! whether a statement in it has failed. Both kinds of sessions, in a process and on a node, use it; they differ only
//! in where transactions come from and how they commit.
//!
//! As in PostgreSQL, after a failed statement only ROLLBACK is possible (25P02). A rollback also undoes what SET has
//! changed. The end of the transaction always undoes SET LOCAL.

use super::ast::{Kind, Statement};
use super::error::{Error, Failure, SqlState};
use super::output::Output;
use super::settings::{Setting, Variables};
use crate::mvcc::{self, Isolation, Mark, Savepoint, Txn};

#[derive(Clone, Debug, PartialEq)]
pub struct Block {
    pub txn: Txn,
    failed: bool,
    /// Whether a query ran while the transaction was read-only. Its reads cannot be validated.
    has_unrecorded_reads: bool,
    /// The oldest first, each with the settings at that point. A reused name hides the older savepoint.
    savepoints: Vec<(String, Savepoint, Option<Box<Changed>>, Mark)>,
    /// `None` until the transaction changes a setting.
    changed: Option<Box<Changed>>,
}

/// The settings of a session during a transaction that has changed them.
#[derive(Clone, Debug, PartialEq)]
struct Changed {
    /// Their values until the transaction ends.
    now: Variables,
    /// Their values after a commit; unlike `now`, without SET LOCAL.
    after: Variables,
}

impl Block {
    pub fn new(txn: Txn) -> Self {
        Self { txn, failed: false, has_unrecorded_reads: false, savepoints: Vec::new(), changed: None }
    }

    /// Records that a statement has failed. From now on only ROLLBACK and ROLLBACK TO are possible; COMMIT rolls back.
    /// The locks since the last savepoint are free at once, so that the victim of a deadlock blocks nobody.
    pub fn fail(&mut self) {
        self.failed = true;
        self.txn.roll_back_claims(self.savepoints.last().map(|(.., mark)| *mark).unwrap_or_default());
    }

    /// Records that a statement has panicked, so its partial writes cannot be trusted. Drops the savepoints, which
    /// leaves only a rollback of the whole transaction.
    pub fn abandon(&mut self) {
        self.savepoints.clear();
        self.fail();
        self.changed = None;
    }

    pub fn has_failed(&self) -> bool {
        self.failed
    }

    /// Checks that an ordinary statement can run.
    ///
    /// # Errors
    /// 25P02 if an earlier statement has failed; 25001 if this one has its own AS OF SYSTEM TIME.
    pub fn check(&self, statement: &Statement) -> Result<(), Error> {
        self.check_state()?;
        if statement.as_of().is_some() {
            let message = "AS OF SYSTEM TIME is not allowed within a transaction";
            let hint = "write BEGIN READ ONLY AS OF SYSTEM TIME ..., or leave AS OF SYSTEM TIME out";
            return Err(Error::new(SqlState::ACTIVE_TRANSACTION, message).with_hint(hint));
        }
        Ok(())
    }

    fn check_state(&self) -> Result<(), Error> {
        if self.failed {
            let message = "an earlier statement of the transaction failed: only ROLLBACK is possible";
            return Err(Error::new(SqlState::IN_FAILED_TRANSACTION, message));
        }
        Ok(())
    }

    /// The settings in effect during the transaction. `session` has those from before it.
    pub fn variables<'a>(&'a self, session: &'a Variables) -> &'a Variables {
        self.changed.as_ref().map_or(session, |changed| &changed.now)
    }

    /// The transaction, and the settings in effect.
    pub fn parts<'a>(&'a mut self, session: &'a Variables) -> (&'a mut Txn, &'a Variables) {
        self.has_unrecorded_reads |= self.txn.is_read_only();
        (&mut self.txn, self.changed.as_ref().map_or(session, |changed| &changed.now))
    }

    /// Runs a statement that controls the transaction itself, such as SAVEPOINT or SET. `session` has the settings from
    /// before the transaction.
    ///
    /// # Errors
    /// The statement's errors.
    ///
    /// # Panics
    /// If the session has to handle the statement: BEGIN, COMMIT, ROLLBACK or a query.
    pub fn control(&mut self, kind: Kind, session: &Variables) -> Result<Output, Failure> {
        // ROLLBACK TO is the one statement that can revive a failed transaction.
        if !matches!(kind, Kind::RollbackTo(_)) {
            self.check_state()?;
        }
        Ok(match kind {
            Kind::Savepoint(name) => {
                self.savepoints.push((name, self.txn.savepoint(), self.changed.clone(), self.txn.mark()));
                Output::Savepoint
            }
            // Releasing a savepoint also releases the later ones.
            Kind::Release(name) => {
                let position = self.find(&name)?;
                self.savepoints.truncate(position);
                Output::Release
            }
            Kind::RollbackTo(name) => {
                let position = self.find(&name)?;
                // The savepoint itself stays, so that the transaction can return to it again.
                self.savepoints.truncate(position + 1);
                let (_, savepoint, changed, mark) = &self.savepoints[position];
                self.txn.rollback_to(*savepoint);
                self.txn.roll_back_claims(*mark);
                self.changed.clone_from(changed);
                self.failed = false;
                Output::Rollback
            }
            Kind::SetTransaction { read_only, isolation, session: false } => {
                let validates = isolation.unwrap_or(self.txn.isolation()) == Isolation::Serializable
                    && !read_only.unwrap_or(self.txn.is_read_only());
                if validates && self.has_unrecorded_reads {
                    return Err(mvcc::Error::Running.into());
                }
                self.txn.set_modes(isolation, read_only)?;
                Output::Set
            }
            Kind::SetTransaction { read_only, isolation, session: true } => {
                self.change(session, false, |variables| {
                    variables.set_modes(isolation, read_only);
                    Ok(())
                })?;
                Output::Set
            }
            Kind::Set(setting) => {
                self.set(&setting, session)?;
                Output::Set
            }
            Kind::Begin { .. } | Kind::Commit | Kind::Rollback | Kind::Query => unreachable!("it is for its session"),
        })
    }

    fn set(&mut self, setting: &Setting, session: &Variables) -> Result<(), Error> {
        self.change(session, setting.local, |variables| variables.set(setting))
    }

    /// Changes settings for the transaction and, unless `local`, for the session after it.
    fn change(
        &mut self,
        session: &Variables,
        local: bool,
        change: impl Fn(&mut Variables) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let changed =
            self.changed.get_or_insert_with(|| Box::new(Changed { now: session.clone(), after: session.clone() }));
        change(&mut changed.now)?;
        if !local {
            change(&mut changed.after)?;
        }
        Ok(())
    }

    /// The transaction to commit, and the settings that the session then has, if it changed any.
    ///
    /// # Panics
    /// If a statement has failed.
    pub fn into_parts(self) -> (Txn, Option<Variables>) {
        assert!(!self.failed, "a transaction with a failed statement is committed");
        (self.txn, self.changed.map(|changed| changed.after))
    }

    /// The position of the latest savepoint with a name.
    fn find(&self, name: &str) -> Result<usize, Error> {
        let error = || Error::new(SqlState::INVALID_SAVEPOINT, format!("there is no savepoint {name:?}"));
        self.savepoints.iter().rposition(|(other, ..)| other == name).ok_or_else(error)
    }
}
