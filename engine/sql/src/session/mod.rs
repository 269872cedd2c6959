//! The topmost layer, through which hosts run statements.
//!
//! A [`SessionState`] has the settings of a session, and the transaction that it has open.
//! Sessions in a process and on a node share it, so that BEGIN, COMMIT, SET and the rest mean the same in both. They
//! differ in where snapshots come from and how transactions commit. [`SessionState::step`] leaves those parts to them.

pub(crate) mod block;
pub(crate) mod consistency;
pub(crate) mod execute;
pub(crate) mod outdated;
pub(crate) mod prepared;
mod results;

use crate::error::panics::catch_panic;
use crate::error::{Error, Failure, SqlState};
use crate::executor::output::Output;
use crate::session::block::Block;
use crate::settings::{Reported, Variables};
use crate::syntax::as_of::AsOf;
use crate::syntax::ast::{Kind, Statement};
use engine_mvcc::{Isolation, Txn};

#[derive(Clone, Debug)]
pub struct SessionState {
    /// The settings, without the changes of the open transaction.
    variables: Variables,
    open: Option<Block>,
    /// What [`SessionState::take_reported`] has seen last: the settings, and whether some were local.
    reported: Option<Box<(Variables, bool)>>,
}

/// What the session's owner still has to do for a statement.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "a box would cost each commit an allocation")]
pub enum Step {
    /// Nothing. This is the answer.
    Done(Output),
    /// Begin a transaction with these modes, and pass it to [`SessionState::began`].
    Begin { isolation: Isolation, read_only: bool, as_of: Option<AsOf> },
    /// Commit a transaction, which is no longer open. If that succeeds, pass the settings to
    /// [`SessionState::committed`].
    Commit(Txn, Option<Variables>),
    /// Run the query in the open transaction, or in one of its own.
    Query,
}

impl SessionState {
    pub fn new(variables: Variables) -> Self {
        Self { variables, open: None, reported: None }
    }

    /// The settings in effect, with the changes of the open transaction.
    pub fn variables(&self) -> &Variables {
        self.open.as_ref().map_or(&self.variables, |open| open.variables(&self.variables))
    }

    /// The settings that a client follows, if any setting has changed since the last call.
    #[doc(hidden)]
    pub fn take_reported(&mut self) -> Option<Reported> {
        let (variables, has_local) = (self.variables(), self.open.as_ref().is_some_and(Block::has_local_settings));
        if self.reported.as_deref().is_some_and(|(known, had_local)| known == variables && *had_local == has_local) {
            return None;
        }
        let reported = variables.reported(has_local);
        self.reported = Some(Box::new((variables.clone(), has_local)));
        Some(reported)
    }

    /// Takes new defaults of the server, unless a transaction is open.
    #[inline]
    #[doc(hidden)]
    pub fn follow_server(&mut self) {
        if self.open.is_none() {
            self.variables.follow_server();
        }
    }

    /// The open transaction.
    pub fn txn(&self) -> Option<&Txn> {
        self.open.as_ref().map(|open| &open.txn)
    }

    /// The memory of all that the session and its transaction hold besides writes, roughly.
    #[doc(hidden)]
    pub fn collected(&self) -> usize {
        self.variables.memory() + self.open.as_ref().map_or(0, Block::collected)
    }

    pub fn txn_mut(&mut self) -> Option<&mut Txn> {
        self.open.as_mut().map(|open| &mut open.txn)
    }

    /// Whether a statement of the open transaction has failed, so that only ROLLBACK is possible.
    pub fn has_failed(&self) -> bool {
        self.open.as_ref().is_some_and(Block::has_failed)
    }

    /// Executes a statement as far as the session itself can.
    ///
    /// # Errors
    /// The statement's errors. The caller reports them to [`SessionState::fail`].
    pub fn step(&mut self, kind: Kind) -> Result<Step, Failure> {
        if let Kind::Set(setting) = &kind {
            self.variables().tell_if_ignored(setting);
        }
        Ok(Step::Done(match kind {
            Kind::Query => return Ok(Step::Query),
            // As in PostgreSQL, BEGIN inside a transaction only sets its modes.
            Kind::Begin { read_only, isolation, as_of } if let Some(open) = &mut self.open => {
                if as_of.is_some() && !open.txn.is_in_the_past() {
                    let message = "a transaction is open already, so BEGIN cannot have AS OF SYSTEM TIME";
                    return Err(Error::new(SqlState::ACTIVE_TRANSACTION, message).with_hint("end it first").into());
                }
                open.control(Kind::SetTransaction { read_only, isolation, session: false }, &self.variables)?;
                Output::Begin
            }
            Kind::Begin { read_only, isolation, as_of } => {
                let (usual, usually_read_only) = self.variables.modes();
                let read_only = read_only.unwrap_or(usually_read_only) || as_of.is_some();
                return Ok(Step::Begin { isolation: isolation.unwrap_or(usual), read_only, as_of });
            }
            Kind::Commit => match self.open.take() {
                None => Output::Commit,
                // COMMIT of a failed transaction rolls it back, as in PostgreSQL.
                Some(open) if open.has_failed() => Output::Rollback,
                Some(open) => {
                    let (txn, variables) = open.into_parts();
                    return Ok(Step::Commit(txn, variables));
                }
            },
            Kind::Rollback => {
                self.roll_back();
                Output::Rollback
            }
            kind => match &mut self.open {
                Some(open) => catch_panic(|| open.control(kind, &self.variables))?,
                None if matches!(kind, Kind::SetTransaction { .. } | Kind::Set(_)) => {
                    // Work on a copy: an error or a panic must leave the settings unchanged.
                    let mut variables = self.variables.clone();
                    catch_panic(|| variables.control(&kind))?;
                    self.variables = variables;
                    Output::Set
                }
                None => return Err(Error::new(SqlState::NO_ACTIVE_TRANSACTION, "there is no transaction").into()),
            },
        }))
    }

    /// Takes over what a successful statement has set, as with `set_config`.
    #[inline]
    #[doc(hidden)]
    pub fn adopt_settings(&mut self) {
        let Some(inputs) = self.variables.inputs().filter(|inputs| inputs.has_drawn()) else { return };
        for pending in inputs.take_settings() {
            self.variables().tell_if_ignored(&pending.setting);
            let adopted = match &mut self.open {
                Some(open) => {
                    open.change(&self.variables, pending.setting.local, |variables| variables.apply(&pending))
                }
                // It has ended with the statement's own transaction.
                None if pending.setting.local => Ok(()),
                None => self.variables.apply(&pending),
            };
            if let Err(error) = adopted {
                tracing::warn!(target: "engine::sql::session", %error, "a setting contradicts another one of its statement");
            }
        }
    }

    /// Opens the transaction of a [`Step::Begin`].
    pub fn began(&mut self, txn: Txn) {
        self.open = Some(Block::new(txn));
    }

    /// Takes the settings of a [`Step::Commit`]. Changes that a transaction has made stay only if it commits.
    pub fn committed(&mut self, variables: Option<Variables>) {
        if let Some(variables) = variables {
            self.variables = variables;
        }
    }

    pub fn roll_back(&mut self) {
        self.open = None;
    }

    /// Marks the open transaction as failed, because a statement has. After a panic the state of the transaction is in
    /// doubt, so not even ROLLBACK TO may continue it.
    pub fn fail(&mut self, panicked: bool) {
        match &mut self.open {
            Some(open) if panicked => open.abandon(),
            Some(open) => open.fail(),
            None => {}
        }
    }

    /// Hands out the open transaction for a query, with a copy of the settings in effect. Without
    /// [`SessionState::take_back`], the transaction is rolled back.
    ///
    /// # Errors
    /// As [`SessionState::parts`].
    ///
    /// # Panics
    /// Without an open transaction.
    pub fn lend(&mut self, statement: &Statement) -> Result<(Block, Variables), Error> {
        self.parts(statement)?;
        let variables = self.variables().clone();
        Ok((self.open.take().expect("the caller has found the transaction"), variables))
    }

    /// Continues a transaction that was lent.
    pub fn take_back(&mut self, open: Block) {
        self.open = Some(open);
    }

    /// The open transaction and the settings in effect, for a query.
    ///
    /// # Errors
    /// 25P02 if an earlier statement has failed; 25001 if this one has its own AS OF SYSTEM TIME.
    ///
    /// # Panics
    /// Without an open transaction.
    pub fn parts(&mut self, statement: &Statement) -> Result<(&mut Txn, &Variables), Error> {
        let open = self.open.as_mut().expect("the caller has found the transaction");
        open.check(statement)?;
        open.admit(statement);
        Ok(open.parts(&self.variables))
    }
}
