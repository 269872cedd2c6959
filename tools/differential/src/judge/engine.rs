//! Runs statements on the engine, with a store in memory. The same statement can run several times on the same data.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::sync::Arc;

use engine::disk::MemDisk;
use engine::mvcc::{Store, Txn, View};
use engine::sql::executor::{DiskSpill, Settings, Spill, SpillFile};
use engine::sql::functions::Registry;
use engine::sql::inputs::Inputs;
use engine::sql::types::Value;
use engine::sql::{Environment, Failure, Options, Output, Prepared, SessionState, Statement, Step, Variables, parse};
use engine::storage::AnyStorage;
use engine_base::latch::Latch;
use engine_base::workers::Threads;

use super::answer::Answer;

/// The maximum number of steps of a statement. Longer statements would only slow the test down.
pub const MAX_STEPS: u64 = 100_000;

const RESULT_CACHE_BYTES: usize = 1 << 20;

/// Options of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct How {
    pub optimize: bool,
    /// The memory limit in bytes; `None` uses the default.
    pub memory: Option<usize>,
    /// Whether to run the statement twice, the second time with the cached plan.
    pub twice: bool,
}

/// The options that users have by default.
pub const USUAL: How = How { optimize: true, memory: None, twice: false };

pub struct Engine {
    store: Latch<Store>,
    functions: Registry,
    /// The number of transactions so far.
    number: u64,
    /// The open transaction.
    state: SessionState,
    spill: Counting,
    /// The settings of a session with a cache of results.
    caching: Variables,
}

/// Temporary files of the executor, with a counter.
struct Counting {
    inner: DiskSpill<MemDisk>,
    files: Rc<Cell<u64>>,
}

impl Spill for Counting {
    fn create(&self) -> Result<Box<dyn SpillFile>, engine::disk::Error> {
        self.files.set(self.files.get() + 1);
        self.inner.create()
    }
}

impl Engine {
    pub fn new() -> anyhow::Result<Self> {
        let inner = DiskSpill::open(MemDisk::new(), "temporary")?;
        let spill = Counting { inner, files: Rc::default() };
        let state = SessionState::new(Variables::new(Options::default(), Settings::UNLIMITED));
        let inputs = Inputs::new([0; 3], Arc::default());
        inputs.caches.results.resize(RESULT_CACHE_BYTES);
        let caching = Variables::default().with_inputs(Arc::new(inputs));
        Ok(Self {
            store: Latch::new(Store::new(AnyStorage::in_memory())?),
            functions: Registry::default(),
            number: 0,
            state,
            spill,
            caching,
        })
    }

    /// How many temporary files were created.
    pub fn files(&self) -> u64 {
        self.spill.files.get()
    }

    pub fn is_open(&self) -> bool {
        self.state.txn().is_some()
    }

    /// Whether the open transaction refuses all statements until a rollback.
    pub fn has_failed(&self) -> bool {
        self.state.has_failed()
    }

    /// Fails the open transaction, as a session does after a failed statement. It is left to the caller, who first
    /// wants to see what the statement has left.
    pub fn fail(&mut self) {
        self.state.fail(false);
    }

    /// Runs a statement on what the open transaction sees, and discards its changes.
    pub fn ask(&self, sql: &Parsed, params: &[Value], how: How) -> Answer {
        self.execute(&mut self.copy(), sql, params, how)
    }

    /// Like [`Engine::ask`], through the cache of results, which lasts for the whole case.
    pub fn ask_cache(&self, sql: &str) -> Answer {
        let options = Options { optimize: true, settings: Settings { steps: MAX_STEPS, ..Settings::default() } };
        let variables = Some(&self.caching);
        let environment = Environment { functions: &self.functions, options, variables, spill: None, clock: None };
        self.caching.inputs().inspect(|inputs| inputs.begin(None, self.is_open()));
        let result = caught(|| {
            let prepared = Prepared::new(parse(sql)?).parsed_from(sql.into(), 0);
            prepared.execute(&[], &mut View::new(&self.store.read(), &mut self.copy()), environment)
        });
        result.map_or_else(|answer| answer, answer)
    }

    /// Like [`Engine::ask`], with or without bytecode, and with so many workers.
    pub fn ask_executed(&self, sql: &Parsed, bytecode: bool, workers: usize) -> Answer {
        let run = |statement: &Statement| {
            let mut variables = Variables::default();
            variables.control(&parse(&format!("SET bytecode = {bytecode}"))?.kind())?;
            variables.control(&parse(&format!("SET max_parallel_workers_per_gather = {workers}"))?.kind())?;
            let options = Options { optimize: true, settings: Settings { steps: MAX_STEPS, ..Settings::default() } };
            let variables = Some(&variables);
            let environment = Environment { functions: &self.functions, options, variables, spill: None, clock: None };
            let mut txn = self.copy();
            let mut view = View::shared(&self.store, &mut txn).with_workers(Some(&Threads));
            Prepared::new(statement.clone()).execute(&[], &mut view, environment)
        };
        let result = sql.as_ref().map_err(Clone::clone).and_then(|statement| caught(|| run(statement)));
        result.map_or_else(|answer| answer, answer)
    }

    /// Runs a statement, then queries that see its changes, and discards the changes.
    pub fn ask_then(&self, sql: &Parsed, params: &[Value], how: How, then: &[Parsed]) -> (Answer, Vec<Answer>) {
        let mut txn = self.copy();
        let answer = self.execute(&mut txn, sql, params, how);
        let after = then.iter().map(|query| self.execute(&mut txn, query, &[], USUAL)).collect();
        (answer, after)
    }

    /// Asks whether the open transaction accepts a statement.
    pub fn check(&mut self, sql: &Parsed) -> Answer {
        let checked = sql
            .as_ref()
            .map_err(Clone::clone)
            .and_then(|statement| caught(|| Ok(self.state.parts(statement).map(|_| Answer::Done)?)));
        checked.unwrap_or_else(|answer| answer)
    }

    /// Runs a statement in the open transaction, or in one of its own, which it commits.
    pub fn run(&mut self, sql: &Parsed, params: &[Value]) -> Answer {
        let step = match sql {
            Ok(statement) => caught(|| self.state.step(statement.kind())),
            Err(answer) => return answer.clone(),
        };
        match step {
            Ok(Step::Done(output)) => answer(output),
            Ok(Step::Begin { .. }) => {
                self.number += 1;
                self.state.began(self.begin(self.number));
                Answer::Done
            }
            Ok(Step::Commit(txn, _)) => self.commit(txn, Answer::Done),
            Ok(Step::Query) => self.change(sql, params),
            Err(answer) => answer,
        }
    }

    fn change(&mut self, sql: &Parsed, params: &[Value]) -> Answer {
        if self.is_open() {
            let mut txn = self.copy();
            let answer = self.execute(&mut txn, sql, params, USUAL);
            *self.state.txn_mut().expect("it is open") = txn;
            return answer;
        }
        self.number += 1;
        let mut txn = self.begin(self.number);
        let answer = self.execute(&mut txn, sql, params, USUAL);
        if matches!(answer, Answer::Error { .. } | Answer::Panic(_)) { answer } else { self.commit(txn, answer) }
    }

    /// Commits a transaction. Returns `answer` if that succeeds.
    fn commit(&mut self, txn: Txn, answer: Answer) -> Answer {
        if !txn.has_writes() {
            return answer;
        }
        let commit = txn.into_commit();
        let result = self.store.read().validate(&commit).map(|valid| valid.is_ok());
        let version = self.store.read().applied() + 1;
        match result.and_then(|valid| self.store.write().commit(version, commit.writes, []).map(|()| valid)) {
            Ok(true) => answer,
            // No other transaction runs, so a conflict is a bug.
            Ok(false) => Answer::Error {
                state: "40001".to_string(),
                message: "a conflict without another transaction".to_string(),
            },
            Err(error) => Answer::Error { state: "storage".to_string(), message: error.to_string() },
        }
    }

    fn begin(&self, number: u64) -> Txn {
        Txn::new(self.store.read().applied(), Default::default(), false).identified(1, number)
    }

    /// A copy of the open transaction, or a new one.
    fn copy(&self) -> Txn {
        self.state.txn().cloned().unwrap_or_else(|| self.begin(self.number + 1))
    }

    fn execute(&self, txn: &mut Txn, sql: &Parsed, params: &[Value], how: How) -> Answer {
        let statement = match sql {
            Ok(statement) => statement,
            Err(answer) => return answer.clone(),
        };
        let mut settings = Settings { steps: MAX_STEPS, ..Settings::default() };
        if let Some(memory) = how.memory {
            settings.memory = memory;
        }
        let options = Options { optimize: how.optimize, settings };
        let spill: Option<&dyn Spill> = Some(&self.spill);
        let environment = Environment { functions: &self.functions, options, variables: None, spill, clock: None };
        let result = caught(|| {
            let prepared = Prepared::new(statement.clone());
            if how.twice && statement.is_read_only() {
                // This corresponds to an embedded database, where the second run reuses the schema that the first one
                // read. Only a statement outside of BEGIN is alone.
                let mut alone = if self.is_open() { txn.clone() } else { txn.clone().alone() };
                let store = self.store.read();
                let mut view = View::new(&store, &mut alone);
                prepared.execute(params, &mut view, environment)?;
                return prepared.execute(params, &mut view, environment);
            }
            if how.twice {
                prepared.execute(params, &mut View::new(&self.store.read(), &mut txn.clone()), environment)?;
            }
            prepared.execute(params, &mut View::new(&self.store.read(), txn), environment)
        });
        result.map_or_else(|answer| answer, answer)
    }
}

/// A parsed statement, or the error of the parser.
pub type Parsed = Result<Statement, Answer>;

/// Parses a statement once, so that it can run several times.
pub fn parsed(sql: &str) -> Parsed {
    caught(|| Ok(parse(sql)?))
}

/// Turns errors and panics into answers.
fn caught<T>(f: impl FnOnce() -> Result<T, Failure>) -> Result<T, Answer> {
    match catch_unwind(AssertUnwindSafe(f)) {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(Failure::Sql(error))) => {
            Err(Answer::Error { state: error.state.code().to_string(), message: error.to_string() })
        }
        Ok(Err(Failure::Storage(error))) => {
            Err(Answer::Error { state: "storage".to_string(), message: error.to_string() })
        }
        Err(panic) => {
            let text = panic.downcast_ref::<String>().cloned();
            let text = text.or_else(|| panic.downcast_ref::<&str>().map(ToString::to_string));
            Err(Answer::Panic(text.unwrap_or_else(|| "without a message".to_string())))
        }
    }
}

pub fn answer(output: Output) -> Answer {
    match output {
        Output::Select { columns, rows } | Output::Returning { columns, rows, .. } => {
            Answer::Rows { types: columns.iter().map(|column| column.datatype).collect(), rows }
        }
        Output::Insert { count } | Output::Update { count } | Output::Delete { count } => Answer::Count(count),
        _ => Answer::Done,
    }
}
