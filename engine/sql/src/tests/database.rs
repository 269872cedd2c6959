//! A database without nodes: named sessions on one store, whose commits are validated as a node would validate them.

use std::collections::BTreeMap;

use crate::settings::Settings;
use crate::types::Value;
use crate::{self as sql, AsOf, Error, Failure, Options, Output, SessionState, SqlState, Statement, Step, Variables};
use engine_mvcc::{Conflict, Store, Txn, View};
use engine_storage::Memory;

/// Options with the optimizer.
pub(super) fn on() -> Options {
    Options::default()
}

/// Options without the optimizer.
pub(super) fn off() -> Options {
    Options { optimize: false, ..Options::default() }
}

pub(super) struct Database {
    store: Store<Memory>,
    sessions: BTreeMap<String, SessionState>,
    /// The number of transactions so far, for their identifiers.
    number: u64,
}

impl Database {
    pub fn new() -> Self {
        Self { store: Store::new(Memory::new()).unwrap(), sessions: BTreeMap::new(), number: 0 }
    }

    /// The log position that a transaction reads if it begins now.
    pub fn now(&self) -> u64 {
        self.store.applied()
    }

    /// Runs a statement in the session's open transaction, or in one of its own.
    pub fn run(&mut self, session: &str, sql: &str, params: &[Value], options: Options) -> Result<Output, Error> {
        let statement = sql::parse(sql)?;
        let mut state = self.sessions.remove(session).unwrap_or_else(new_session);
        let result = self.run_in(&mut state, &statement, params, options);
        self.sessions.insert(session.to_string(), state);
        result
    }

    fn run_in(
        &mut self,
        state: &mut SessionState,
        statement: &Statement,
        params: &[Value],
        options: Options,
    ) -> Result<Output, Error> {
        match state.step(statement.kind()).map_err(sql_error)? {
            Step::Done(output) => Ok(output),
            Step::Begin { isolation, read_only, as_of } => {
                let snapshot = match as_of {
                    Some(AsOf::Position(position)) => position,
                    Some(past) => panic!("no test reads {past:?}"),
                    None => self.now(),
                };
                self.number += 1;
                state.began(Txn::new(snapshot, isolation, read_only).identified(0, self.number));
                Ok(Output::Begin)
            }
            Step::Commit(txn, _) => {
                self.commit(txn)?;
                Ok(Output::Commit)
            }
            Step::Query => {
                if let Some(txn) = state.txn_mut() {
                    return self.execute(statement, params, txn, options);
                }
                self.number += 1;
                let txn = Txn::new(self.now(), Default::default(), statement.is_read_only());
                let mut txn = txn.identified(0, self.number);
                let output = self.execute(statement, params, &mut txn, options)?;
                self.commit(txn)?;
                Ok(output)
            }
        }
    }

    /// Runs a statement as [`Database::run`] does, but discards its writes.
    pub fn try_out(&self, session: &str, sql: &str, params: &[Value], options: Options) -> Result<Output, Error> {
        let statement = sql::parse(sql)?;
        let mut txn = match self.sessions.get(session).and_then(SessionState::txn) {
            Some(txn) => txn.clone(),
            None => Txn::new(self.now(), Default::default(), false),
        };
        self.execute(&statement, params, &mut txn, options)
    }

    /// Executes a statement, and checks that it is atomic: if it fails, the transaction's writes are as before.
    fn execute(
        &self,
        statement: &Statement,
        params: &[Value],
        txn: &mut Txn,
        options: Options,
    ) -> Result<Output, Error> {
        let before = txn.clone().into_commit().writes;
        let result = sql::execute_with(options, statement, params, &mut View::new(&self.store, txn));
        let writes = txn.clone().into_commit().writes;
        if result.is_err() || statement.is_read_only() {
            assert_eq!(writes, before, "{statement:?} left writes behind");
        }
        result.map_err(sql_error)
    }

    fn commit(&mut self, txn: Txn) -> Result<(), Error> {
        if !txn.has_writes() {
            return Ok(());
        }
        let commit = txn.into_commit();
        if let Err(conflict) = self.store.validate(&commit).unwrap() {
            let what = match conflict {
                Conflict::Write { .. } => "a key that it wrote has changed",
                Conflict::Read { .. } => "a key that it read has changed",
                Conflict::TooOld { .. } => "its snapshot is too old",
            };
            return Err(Error::new(SqlState::SERIALIZATION_FAILURE, what));
        }
        self.store.commit(self.now() + 1, commit.writes, []).unwrap();
        Ok(())
    }
}

fn new_session() -> SessionState {
    SessionState::new(Variables::new(Options::default(), Settings::UNLIMITED))
}

/// The memory of a test does not fail.
fn sql_error(failure: Failure) -> Error {
    match failure {
        Failure::Sql(error) => error,
        Failure::Storage(error) => panic!("{error}"),
    }
}
