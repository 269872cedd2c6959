//! A replica outside of the cluster. It applies the committed log in memory, and runs SQL on any position of it.
//!
//! No fault reaches it, and what it runs is never committed. So questions to it change no run.

use std::ops::RangeBounds as _;
use std::sync::Arc;

use engine::mvcc::{Isolation, Store, Txn, View};
use engine::node::{Command, Machine, Outcome};
use engine::raft::Entry;
use engine::sql::executor::Settings;
use engine::sql::functions::Registry;
use engine::sql::inputs::Inputs;
use engine::sql::types::{Dialect, Value};
use engine::sql::{self, Environment, Failure, Locking, Options, Output, Prepared, SqlState, Variables};
use engine::storage::Memory;

use super::START_MS;
use super::application::MAX_STATEMENT_STEPS;
use crate::client::Rows;
use crate::scenario::Scenario;

const SOUND: &str = "a store in memory does not fail, and the nodes have applied the same entries";

/// An entry of the committed log, and when a node first knew that it is committed.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Logged {
    pub entry: Entry,
    /// In nanoseconds.
    pub at_ns: u64,
    /// How many events had happened by then.
    pub event: u64,
    /// The keys of the parts before it, if it is the commit of a stage.
    staged: Vec<Vec<u8>>,
}

impl Logged {
    pub fn new(entry: Entry, at_ns: u64, event: u64) -> Self {
        Self { entry, at_ns, event, staged: Vec::new() }
    }

    /// Lets the commit of a stage find its writes in the log before it.
    #[must_use]
    pub fn after(mut self, log: &[Self]) -> Self {
        if let Some(
            Command::CommitExtended { stage: Some(stage), commit, .. }
            | Command::CommitStep { stage: Some(stage), commit, .. },
        ) = self.command()
        {
            for earlier in log.iter().rev().take_while(|earlier| earlier.entry.index > commit.snapshot) {
                if let Some(Command::Stage(part)) = earlier.command()
                    && part.stage == stage
                {
                    self.staged.extend(part.writes.into_iter().map(|(key, _)| key));
                }
            }
        }
        self
    }

    fn command(&self) -> Option<Command> {
        self.entry.payload.command().map(|bytes| Command::decode(bytes).expect(SOUND))
    }

    /// The keys of the rows that the entry asks to write.
    pub(super) fn rows(&self) -> Vec<Vec<u8>> {
        let Some(
            Command::Commit { commit, .. }
            | Command::CommitAt { commit, .. }
            | Command::CommitLocked { commit, .. }
            | Command::CommitExtended { commit, .. }
            | Command::CommitStep { commit, .. },
        ) = self.command()
        else {
            return Vec::new();
        };
        commit
            .writes
            .into_iter()
            .map(|(key, _)| key)
            .chain(self.staged.clone())
            .filter(|key| engine::mvcc::space::is_row(key))
            .collect()
    }
}

/// The state that results from a committed log.
pub struct Replica {
    machine: Machine,
    dialect: Dialect,
    functions: Registry,
}

impl Replica {
    /// The state with which the nodes of a scenario start.
    pub fn of(scenario: &Scenario) -> Self {
        let store = scenario.application().map(|application| application.image().store.clone());
        Self::of_store(scenario, store.unwrap_or_default()).expect(SOUND)
    }

    /// The state in a copy of the store of one of a scenario's nodes.
    pub fn of_store(scenario: &Scenario, store: Memory) -> Result<Self, engine::mvcc::Error> {
        Self::on(store, if scenario.has_postgres_dialect() { Dialect::Postgres } else { Dialect::Orrery })
    }

    pub(super) fn on(store: Memory, dialect: Dialect) -> Result<Self, engine::mvcc::Error> {
        Ok(Self {
            machine: Machine::new(Store::new(engine::storage::AnyStorage::Memory(store))?, u64::MAX),
            dialect,
            functions: Registry::default(),
        })
    }

    /// The index of the last entry that was applied.
    pub fn applied(&self) -> u64 {
        self.machine.applied()
    }

    /// Applies the next entry, and passes over an earlier one. If the entry commits a transaction, returns the id of its session.
    pub fn apply(&mut self, entry: &Entry) -> Option<u64> {
        if entry.index <= self.applied() {
            return None;
        }
        let applied = self.machine.apply(entry).expect(SOUND)?;
        matches!(applied.outcome, Outcome::Committed { version, .. } if version == entry.index)
            .then_some(applied.client)
    }

    /// Runs a query on the present state, at a virtual time.
    pub fn query(&self, sql: &str, at_ns: u64) -> Result<Rows, sql::Error> {
        self.scratch(self.applied(), at_ns).query(sql)
    }

    /// Begins a transaction at a position. It is never committed.
    pub(super) fn scratch(&self, position: u64, at_ns: u64) -> Scratch<'_> {
        let settings = Settings { steps: MAX_STATEMENT_STEPS, ..Settings::default() };
        let options = Options { settings, ..Options::default() };
        let inputs = Arc::new(Inputs::new([0; 3], Arc::default()));
        inputs.begin(Some(START_MS + at_ns / 1_000_000), false);
        let variables = Variables::starting(options, settings, Isolation::Snapshot, Locking::Off, self.dialect);
        let txn = Txn::new(position, Isolation::Snapshot, false).identified(u64::MAX, 1);
        Scratch { replica: self, txn, variables: variables.with_inputs(inputs) }
    }
}

pub(super) struct Scratch<'a> {
    replica: &'a Replica,
    txn: Txn,
    variables: Variables,
}

impl Scratch<'_> {
    /// Runs a statement that is no BEGIN, COMMIT or the like. Later ones see its writes.
    pub fn execute(&mut self, prepared: &Prepared, params: &[Value]) -> Result<Output, sql::Error> {
        let (variables, store) = (&self.variables, self.replica.machine.store());
        let functions = &self.replica.functions;
        let environment = Environment {
            functions,
            options: variables.options(),
            variables: Some(variables),
            spill: None,
            clock: None,
        };
        prepared.execute(params, &mut View::new(&store, &mut self.txn), environment).map_err(|failure| match failure {
            Failure::Sql(error) => error,
            Failure::Storage(error) => unreachable!("{SOUND}: {error}"),
        })
    }

    /// What some statements write to these keys. `None` if one of them fails.
    pub fn values_written(mut self, statements: &[Prepared], keys: &[Vec<u8>]) -> Option<Vec<Option<Vec<u8>>>> {
        statements.iter().try_for_each(|prepared| self.execute(prepared, &[]).map(drop)).ok()?;
        let writes = self.txn.into_commit().writes.into_iter();
        Some(writes.filter(|(key, _)| keys.contains(key)).map(|(_, value)| value).collect())
    }

    /// Whether a query looks at one of these keys.
    pub fn reads_any(mut self, prepared: &Prepared, keys: &[Vec<u8>]) -> bool {
        // Only at this level does a transaction remember its reads.
        self.txn.set_isolation(Isolation::Serializable);
        let is_done = self.execute(prepared, &[]).is_ok();
        let commit = self.txn.into_commit();
        let is_read =
            |key| commit.read_keys.contains(key) || commit.read_ranges.iter().any(|range| range.contains(key));
        is_done && keys.iter().any(is_read)
    }

    /// Runs a statement that returns rows and writes nothing.
    pub fn query(mut self, sql: &str) -> Result<Rows, sql::Error> {
        let no_query = || sql::Error::new(SqlState::SYNTAX_ERROR, "this is no query").with_hint("write one SELECT");
        let statement = sql::parse(sql)?;
        if statement.kind() != sql::Kind::Query || statement.as_of().is_some() {
            return Err(no_query());
        }
        self.txn.refuse_writes(true);
        match self.execute(&Prepared::new(statement), &[])? {
            output @ (Output::Select { .. } | Output::Explain { .. }) => Ok(Rows::of(output)),
            _ => Err(no_query()),
        }
    }
}
