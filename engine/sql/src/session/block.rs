//! An open transaction of a session, from BEGIN to COMMIT or ROLLBACK: its savepoints, its changes of settings, and
//! whether a statement in it has failed. Both kinds of sessions, in a process and on a node, use it; they differ only
//! in where transactions come from and how they commit.
//!
//! As in PostgreSQL, after a failed statement only ROLLBACK is possible (25P02). A rollback also undoes what SET has
//! changed. The end of the transaction always undoes SET LOCAL.

mod checks;

use crate::error::{Error, Failure, SqlState};
use crate::executor::output::Output;
use crate::settings::Variables;
use crate::syntax::ast::{Kind, Statement};
use engine_mvcc::{Isolation, Mark, Savepoint, Txn};

#[derive(Clone, Debug, PartialEq)]
pub struct Block {
    pub txn: Txn,
    failed: bool,
    /// Whether a query has run. The transaction then keeps its level, and stays read-only if it is.
    has_queried: bool,
    /// The oldest first. A reused name hides the older savepoint.
    savepoints: Vec<(String, Saved)>,
    /// `None` until the transaction changes a setting.
    changed: Option<Box<Changed>>,
}

/// The state of a transaction at a savepoint.
#[derive(Clone, Debug, PartialEq)]
struct Saved {
    writes: Savepoint,
    locks: Mark,
    changed: Option<Box<Changed>>,
    is_read_only: bool,
    /// That of this savepoint and of all earlier ones.
    memory: usize,
    for_check: Option<Box<checks::VisibleState>>,
}

/// The settings of a session during a transaction that has changed them.
#[derive(Clone, Debug, PartialEq)]
struct Changed {
    /// Their values until the transaction ends.
    now: Variables,
    /// Their values after a commit; unlike `now`, without SET LOCAL.
    after: Variables,
}

impl Changed {
    fn memory(&self) -> usize {
        self.now.memory() + self.after.memory()
    }
}

impl Block {
    pub fn new(txn: Txn) -> Self {
        Self { txn, failed: false, has_queried: false, savepoints: Vec::new(), changed: None }
    }

    /// Records that a statement has failed. From now on only ROLLBACK and ROLLBACK TO are possible; COMMIT rolls back.
    /// The locks since the last savepoint are free at once, so that the victim of a deadlock blocks nobody.
    pub fn fail(&mut self) {
        self.failed = true;
        self.txn.roll_back_claims(self.savepoints.last().map(|(_, saved)| saved.locks).unwrap_or_default());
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

    /// Notes that an ordinary statement runs.
    pub(crate) fn admit(&mut self, statement: &Statement) {
        self.has_queried |= statement.takes_snapshot();
    }

    pub(crate) fn has_local_settings(&self) -> bool {
        self.changed.as_ref().is_some_and(|changed| changed.now != changed.after)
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
                let saved = Saved {
                    writes: self.txn.savepoint(),
                    locks: self.txn.mark(),
                    changed: self.changed.clone(),
                    is_read_only: self.txn.is_read_only(),
                    memory: self.memory_of_savepoints() + self.memory_of_savepoint(&name),
                    for_check: engine_base::check::is_on().then(|| Box::new(self.visible_state(session))),
                };
                self.savepoints.push((name, saved));
                Output::Savepoint
            }
            // Releasing a savepoint also releases the later ones.
            Kind::Release(name) => {
                let position = self.find(&name)?;
                // As in PostgreSQL, READ ONLY ends with the savepoint after which it was set.
                self.txn.refuse_writes(self.savepoints[position].1.is_read_only);
                self.savepoints.truncate(position);
                Output::Release
            }
            Kind::RollbackTo(name) => {
                let position = self.find(&name)?;
                // The savepoint itself stays, so that the transaction can return to it again.
                self.savepoints.truncate(position + 1);
                let (_, saved) = &self.savepoints[position];
                self.txn.rollback_to(saved.writes);
                self.txn.roll_back_claims(saved.locks);
                self.txn.refuse_writes(saved.is_read_only);
                self.changed.clone_from(&saved.changed);
                self.failed = false;
                if should_check!("ROLLBACK TO restores the session") {
                    self.check_rolled_back(&name, session);
                }
                Output::Rollback
            }
            Kind::SetTransaction { read_only, isolation, session: false } => {
                self.set_modes(isolation, read_only)?;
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
                self.change(session, setting.local, |variables| variables.set(&setting))?;
                Output::Set
            }
            Kind::Begin { .. } | Kind::Commit | Kind::Rollback | Kind::Query => unreachable!("it is for its session"),
        })
    }

    /// SET TRANSACTION. READ ONLY is possible at any time, and other changes only at the start.
    fn set_modes(&mut self, isolation: Option<Isolation>, read_only: Option<bool>) -> Result<(), Error> {
        let has_started = self.has_queried || !self.savepoints.is_empty();
        let too_late = |what: &str| {
            Error::new(SqlState::ACTIVE_TRANSACTION, format!("{what} must be set before any query or savepoint"))
        };
        if let Some(isolation) = isolation.filter(|isolation| *isolation != self.txn.isolation()) {
            if has_started {
                return Err(too_late("the isolation level"));
            }
            self.txn.set_isolation(isolation);
        }
        match read_only.filter(|read_only| *read_only != self.txn.is_read_only()) {
            None => {}
            Some(true) => self.txn.refuse_writes(true),
            Some(false) if self.txn.is_in_the_past() => {
                let message = "a transaction with AS OF SYSTEM TIME cannot become READ WRITE";
                return Err(Error::new(SqlState::ACTIVE_TRANSACTION, message));
            }
            Some(false) if has_started => return Err(too_late("READ WRITE")),
            Some(false) => self.txn.allow_writes(),
        }
        Ok(())
    }

    /// Changes settings for the transaction and, unless `local`, for the session after it.
    pub(crate) fn change(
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
    pub fn into_parts(mut self) -> (Txn, Option<Variables>) {
        assert!(!self.failed, "a transaction with a failed statement is committed");
        // The commit may have to write, as for ON COMMIT DROP.
        self.txn.refuse_writes(false);
        (self.txn, self.changed.map(|changed| changed.after))
    }

    /// The memory of all that the transaction holds besides its writes, roughly.
    pub(crate) fn collected(&self) -> usize {
        self.txn.collected() + self.memory_of_savepoints() + self.changed.as_deref().map_or(0, Changed::memory)
    }

    fn memory_of_savepoints(&self) -> usize {
        self.savepoints.last().map_or(0, |(_, saved)| saved.memory)
    }

    /// What a new savepoint takes. It shares the texts of the settings with the one before, unless they have changed.
    fn memory_of_savepoint(&self, name: &str) -> usize {
        let is_shared = self.savepoints.last().is_some_and(|(_, last)| last.changed == self.changed);
        let of_settings = |changed: &Changed| size_of::<Changed>() + if is_shared { 0 } else { changed.memory() };
        size_of::<(String, Saved)>() + name.len() + self.changed.as_deref().map_or(0, of_settings)
    }

    /// The position of the latest savepoint with a name.
    fn find(&self, name: &str) -> Result<usize, Error> {
        let error = || Error::new(SqlState::INVALID_SAVEPOINT, format!("there is no savepoint {name:?}"));
        self.savepoints.iter().rposition(|(other, ..)| other == name).ok_or_else(error)
    }
}
