//! The engine's SQL on its versioned store, without a cluster. It shows that the engine understands the statements of
//! all workloads.

use super::Backend;
use engine::mvcc::{Isolation, Store, Txn, View};
use engine::sql::types::Value;
use engine::sql::{self, AsOf, Error, Failure, Kind, Output, SessionState, SqlState, Statement, Step, Variables};
use rand_chacha::ChaCha8Rng;
use scenarios::Executed;
use std::collections::BTreeMap;

/// A bug that the database can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SqlBug {
    /// Commits are not validated against what they have read.
    ReadsNotValidated,
    /// Commits are not validated at all.
    NothingValidated,
    /// Some commits are acknowledged but have no effect.
    LostCommit,
    /// Some transactions read an outdated snapshot, and report its true position.
    OldSnapshot,
    /// Some commits lose their last write.
    TornCommit,
    /// Some reads as of a time miss the last commit of that time.
    UnstableTime,
    /// ROLLBACK TO undoes the whole transaction.
    LongRollback,
}

pub struct SqlDatabase {
    store: Store,
    /// By client.
    sessions: BTreeMap<u64, SessionState>,
    /// In milliseconds since 1970.
    time: u64,
    /// The time and position of each commit.
    commits: Vec<(u64, u64)>,
    bug: Option<SqlBug>,
    /// How often the bug could have struck.
    occasions: u64,
}

impl Default for SqlDatabase {
    fn default() -> Self {
        Self::new(None)
    }
}

impl SqlDatabase {
    /// `None` is a database without bugs.
    pub fn new(bug: Option<SqlBug>) -> Self {
        let store = Store::new(engine::storage::AnyStorage::in_memory()).expect("an empty store");
        Self { store, sessions: BTreeMap::new(), time: 0, commits: Vec::new(), bug, occasions: 0 }
    }

    /// Whether the bug strikes now. It does so every seventh time.
    fn strikes(&mut self, bug: SqlBug) -> bool {
        self.occasions += u64::from(self.bug == Some(bug));
        self.bug == Some(bug) && self.occasions.is_multiple_of(7)
    }

    /// Runs a query in the client's open transaction, which moves on under READ COMMITTED.
    fn run_in_open(&mut self, client: u64, statement: &Statement, params: &[Value]) -> Result<Executed, Error> {
        let session = self.sessions.get_mut(&client).expect("the client has a session");
        let (txn, _) = session.parts(statement)?;
        if txn.isolation() == Isolation::ReadCommitted {
            let moved = txn.advance(&self.store, self.store.applied()).expect("memory does not fail");
            moved.map_err(|conflict| Error::new(SqlState::SERIALIZATION_FAILURE, format!("{conflict:?}")))?;
        }
        let output = run(&self.store, txn, statement, params)?;
        Ok(Executed { output, snapshot: Some(txn.snapshot()), committed: None })
    }

    /// Runs a query as a transaction of its own.
    fn run_alone(&mut self, client: u64, statement: &Statement, params: &[Value]) -> Result<Executed, Error> {
        let mut txn = self.begin(client, Isolation::Snapshot, statement.is_read_only(), statement.as_of());
        let snapshot = Some(txn.snapshot());
        let output = run(&self.store, &mut txn, statement, params)?;
        Ok(Executed { output, snapshot, committed: self.commit(txn)? })
    }

    fn begin(&mut self, client: u64, isolation: Isolation, read_only: bool, as_of: Option<AsOf>) -> Txn {
        let latest = self.store.applied();
        let old = as_of.is_none() && self.strikes(SqlBug::OldSnapshot);
        let snapshot = match as_of {
            Some(AsOf::Position(position)) => position,
            Some(past @ (AsOf::Time(_) | AsOf::Ago(_))) => {
                let time = past.time(Some(self.time)).expect("no client reads the future");
                let wrong = u64::from(self.strikes(SqlBug::UnstableTime));
                let position = self.commits.iter().rfind(|(committed, _)| *committed <= time);
                position.map_or(0, |(_, position)| position.saturating_sub(wrong))
            }
            None if old => latest.saturating_sub(3).max(latest.min(5)),
            None => latest,
        };
        // The store's version identifies the transaction. That is enough, since a transaction that writes changes the
        // version for the next one.
        Txn::new(snapshot, isolation, read_only || as_of.is_some()).identified(client, self.store.applied())
    }

    fn commit(&mut self, txn: Txn) -> Result<Option<u64>, Error> {
        if !txn.has_writes() {
            return Ok(None);
        }
        let mut commit = txn.into_commit();
        if matches!(self.bug, Some(SqlBug::ReadsNotValidated | SqlBug::NothingValidated)) {
            // Without reads, validation finds only conflicts between writes.
            commit.read_keys.clear();
            commit.read_ranges.clear();
        }
        let checked = self.bug != Some(SqlBug::NothingValidated);
        if let Err(conflict) = self.store.validate(&commit).expect("memory does not fail")
            && checked
        {
            return Err(Error::new(SqlState::SERIALIZATION_FAILURE, format!("{conflict:?}")));
        }
        let version = self.store.applied() + 1;
        // The version advances even if nothing is written, as the client expects after a commit.
        if self.strikes(SqlBug::LostCommit) {
            commit.writes.clear();
        }
        if self.strikes(SqlBug::TornCommit) {
            commit.writes.pop();
        }
        self.store.commit(version, commit.writes, []).expect("memory does not fail");
        self.commits.push((self.time, version));
        Ok(Some(version))
    }

    fn step(&mut self, client: u64, statement: &Statement, params: &[Value]) -> Result<Executed, Error> {
        let kind = statement.kind();
        assert!(!matches!(kind, Kind::Begin { .. }) || !self.is_open(client), "BEGIN within a transaction");
        if kind == Kind::Commit && !self.is_open(client) {
            return Err(Error::new(SqlState::NO_ACTIVE_TRANSACTION, "no transaction"));
        }
        let session = self.sessions.entry(client).or_insert_with(|| SessionState::new(Variables::default()));
        let back = matches!(kind, Kind::RollbackTo(_));
        let step = session.step(kind).map_err(told)?;
        if back && self.bug == Some(SqlBug::LongRollback) {
            let start = Txn::new(0, Isolation::Snapshot, false).savepoint();
            session.txn_mut().expect("a savepoint is within a transaction").rollback_to(start);
        }
        match step {
            Step::Done(output) => Ok(Executed { output, snapshot: None, committed: None }),
            Step::Begin { isolation, read_only, as_of } => {
                let txn = self.begin(client, isolation, read_only, as_of);
                let snapshot = Some(txn.snapshot());
                self.sessions.entry(client).and_modify(|session| session.began(txn));
                Ok(Executed { output: Output::Begin, snapshot, committed: None })
            }
            Step::Commit(txn, variables) => {
                let snapshot = Some(txn.snapshot());
                let committed = self.commit(txn)?;
                self.sessions.entry(client).and_modify(|session| session.committed(variables));
                Ok(Executed { output: Output::Commit, snapshot, committed })
            }
            Step::Query if self.is_open(client) => self.run_in_open(client, statement, params),
            Step::Query => self.run_alone(client, statement, params),
        }
    }
}

fn run(store: &Store, txn: &mut Txn, statement: &Statement, params: &[Value]) -> Result<Output, Error> {
    sql::execute(statement, params, &mut View::new(store, txn)).map_err(told)
}

fn told(failure: Failure) -> Error {
    match failure {
        Failure::Sql(error) => error,
        Failure::Storage(error) => panic!("storage: {error}"),
    }
}

impl Backend for SqlDatabase {
    fn is_open(&self, client: u64) -> bool {
        self.sessions.get(&client).is_some_and(|session| session.txn().is_some())
    }

    fn forget(&mut self, client: u64) {
        self.sessions.remove(&client);
    }

    fn tell_time(&mut self, time: u64) {
        self.time = time;
    }

    fn execute(&mut self, client: u64, sql: &str, params: &[Value], _: &mut ChaCha8Rng) -> Result<Executed, Error> {
        let result = sql::parse(sql).and_then(|statement| self.step(client, &statement, params));
        if result.is_err() {
            // An error makes the whole transaction fail, even if the statement was not parsed.
            self.sessions.entry(client).and_modify(|session| session.fail(false));
        }
        result
    }
}
