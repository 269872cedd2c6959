//! Plays the lives of an embedded database.
//!
//! In each life, one thread opens the database and audits it, and then all threads run their operations. Each error needs a
//! cause: a conflict needs another writer at the same time, and any other error a fault. When the store fails, no thread
//! begins another operation, but those that are under way must still keep their promises.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::rc::Rc;

use engine::database::{DatabaseOptions, Session};
use engine::sql::types::Value;
use engine::sql::{Failure, Output, SqlState};
use engine::storage::AnyStorage;
use sim_core::machine::{Ending, Life, Machine};
use sim_core::signal::Signal;
use sim_core::{tasks, threads};

use super::ledger::{Broken, CHECKERS, Ledger, Rows, Snapshot};
use super::operation::{self, AUDIT, Action, Change, NUMBER};
use super::{Options, Scenario};
use crate::hardware::disk::SimDisk;
use crate::hardware::draw::{Dice, below};
use crate::host::stacks;
use crate::orrery::NodeDisk;
use crate::run::verdict::Verdict;

type Store = AnyStorage<NodeDisk>;
type Database = engine::Database<Store>;

/// If no operation ends for this long, the threads hang.
const PATIENCE_NS: u64 = 30_000_000_000;

/// A thread stops for up to this long at a latch.
const SHORT_PAUSE_NS: u64 = 2_000;
/// Once in [`PAUSES`] times, it stops for up to this long, like a thread that loses its core.
const LONG_PAUSE_NS: u64 = 1_000_000;
const PAUSES: u64 = 32;

/// What the threads of a run share.
struct Run {
    machine: Rc<Machine>,
    seed: u64,
    options: Options,
    ledger: RefCell<Ledger>,
    has_tables: Cell<bool>,
    /// By thread: the operations that it has not begun, each with its id. A life that fails leaves them for the next one.
    pending: RefCell<BTreeMap<u8, VecDeque<(u64, Action)>>>,
    /// The first violation.
    verdict: RefCell<Option<Verdict>>,
    /// The database of the present life, until its store fails.
    database: RefCell<Option<Database>>,
    /// How many threads were started, and how many of them have not ended.
    started: Cell<u64>,
    running: Cell<u64>,
    thread_ended: Signal,
    /// How many transactions that write have begun, and how many have ended.
    writers_begun: Cell<u64>,
    writers_ended: Cell<u64>,
    /// How many operations have ended.
    progress: Cell<u64>,
}

pub(super) async fn run(machine: Rc<Machine>, Scenario { seed, options, lives, .. }: Scenario) -> Result<(), Verdict> {
    scenarios::knobs::apply(&options.engine.knobs);
    let run = Rc::new(Run {
        machine,
        seed,
        options,
        ledger: RefCell::default(),
        has_tables: Cell::new(false),
        pending: RefCell::default(),
        verdict: RefCell::default(),
        database: RefCell::default(),
        started: Cell::new(0),
        running: Cell::new(0),
        thread_ended: Signal::default(),
        writers_begun: Cell::new(0),
        writers_ended: Cell::new(0),
        progress: Cell::new(0),
    });
    let mut ids = 1..;
    for Life { faults, operations } in lives.into_iter().chain([Life { faults: Vec::new(), operations: Vec::new() }]) {
        let disk = run.machine.begin_life(&faults);
        run.spawn(move |run| run.start(&disk));
        run.join().await?;
        run.pending.borrow_mut().retain(|_, program| !program.is_empty());
        for (operation, id) in operations.into_iter().zip(&mut ids) {
            run.pending.borrow_mut().entry(operation.thread).or_default().push_back((id, operation.action));
        }
        // This handle keeps the database open until the life ends, even if its store fails.
        let database = run.database.borrow().clone();
        for &thread in run.pending.borrow().keys() {
            run.spawn(move |run| run.work(thread));
        }
        run.join().await?;
        run.machine.end_life(&faults, || drop((database, run.database.take())));
    }
    Ok(())
}

impl Run {
    fn spawn(self: &Rc<Self>, work: impl FnOnce(&Self) + 'static) {
        self.started.update(|started| started + 1);
        self.running.update(|running| running + 1);
        let (run, mut dice) = (Rc::clone(self), Dice::of([self.seed, self.started.get(), 0, 0]));
        tasks::spawn(tasks::UNIVERSE, async move {
            let pause_ns = || {
                run.machine.renew_after_branch(&mut dice);
                let longest = if below(&mut dice, PAUSES) == 0 { LONG_PAUSE_NS } else { SHORT_PAUSE_NS };
                run.machine.take_busy_ns() + 1 + below(&mut dice, longest)
            };
            let shared = Rc::clone(&run);
            threads::run(stacks::SHALLOW, pause_ns, move || work(&shared)).await;
            run.running.update(|running| running - 1);
            run.thread_ended.notify();
        });
    }

    /// Waits until all threads have ended, and returns the first violation.
    async fn join(&self) -> Result<(), Verdict> {
        let mut ended = pin!(self.thread_ended.wait(|| (self.running.get() == 0).then_some(())));
        loop {
            let before = self.progress.get();
            if tasks::before(tasks::now_ns() + PATIENCE_NS, ended.as_mut()).await.is_some() {
                return self.verdict.take().map_or(Ok(()), Err);
            }
            if self.progress.get() == before {
                let message = format!(
                    "{} threads hang: none has ended an operation in {} s",
                    self.running.get(),
                    PATIENCE_NS / 1_000_000_000
                );
                let hang = || Verdict::Liveness(self.machine.finding("liveness", "no-progress", message, Vec::new()));
                return Err(self.verdict.take().unwrap_or_else(hang));
            }
        }
    }

    /// Opens the database, and checks what it has recovered.
    fn start(&self, disk: &SimDisk) {
        let mut options = DatabaseOptions { history: self.options.history.into(), ..DatabaseOptions::default() };
        options.statements.settings.memory = self.options.memory as usize;
        let open = || -> Result<Database, Failure> {
            let database = Database::on_any(self.options.engine.open(disk)?, options)?;
            database.cache_results(self.options.result_cache_bytes.unwrap_or(0) as usize);
            let mut session = database.session();
            if !self.has_tables.get() {
                session.execute(&operation::setup(self.options.accounts))?;
                self.has_tables.set(true);
            }
            let snapshot = self.audit(&mut session)?;
            self.ledger.borrow_mut().recover(&snapshot);
            self.machine.record(format!("the database starts with {} transactions", snapshot.journal.len()));
            Ok(database)
        };
        match open() {
            Ok(database) => *self.database.borrow_mut() = Some(database),
            Err(failure) => {
                self.machine.record(format!("the database does not start: {failure}"));
                self.explain(&failure, false);
            }
        }
    }

    /// Runs the operations of one thread.
    fn work(&self, thread: u8) {
        let Some(database) = self.database.borrow().clone() else { return };
        let mut session = database.session();
        while self.database.borrow().is_some() && self.verdict.borrow().is_none() {
            let next = self.pending.borrow_mut().get_mut(&thread).and_then(VecDeque::pop_front);
            let Some((id, action)) = next else { return };
            self.machine.record(format!("thread {thread} begins T{id}: {action}"));
            let (ending, how) = match action {
                Action::Audit => match self.audit(&mut session) {
                    Ok(snapshot) => (Ending::Answered, format!("sees {} transactions", snapshot.journal.len())),
                    Err(failure) => (self.explain(&failure, false), format!("fails: {failure}")),
                },
                Action::Number => match self.take_number(&mut session) {
                    Ok(number) => (Ending::Answered, format!("gets {number}")),
                    Err(failure) => (self.explain(&failure, false), format!("fails: {failure}")),
                },
                Action::Vacuum => match session.execute("CHECKPOINT; VACUUM FULL") {
                    Ok(_) => (Ending::Answered, "is done".to_owned()),
                    Err(failure) => (self.explain(&failure, false), format!("fails: {failure}")),
                },
                Action::Mark => self.write(&mut session, id, None, &operation::journal(id), false),
                Action::Change { change, serializable, rolls_back, locks } => {
                    let weaker = if locks { "READ COMMITTED" } else { "REPEATABLE READ" };
                    let (level, locks) =
                        (if serializable { "SERIALIZABLE" } else { weaker }, if locks { "on" } else { "off" });
                    let (body, end) = (change.sql(id), if rolls_back { "ROLLBACK" } else { "COMMIT" });
                    let sql = format!(
                        "SET implicit_locks = {locks}; BEGIN ISOLATION LEVEL {level}; {}; {body}; {end}",
                        operation::journal(id)
                    );
                    self.write(&mut session, id, Some(change), &sql, rolls_back)
                }
            };
            self.machine.operation(ending, format!("T{id} {how}"));
            self.progress.update(|progress| progress + 1);
            if session.in_transaction()
                && let Err(failure) = session.execute("ROLLBACK")
            {
                self.explain(&failure, false);
            }
        }
    }

    /// Runs a transaction that writes. Returns how it has ended, also in words.
    fn write(
        &self,
        session: &mut Session<Store>,
        id: u64,
        change: Option<Change>,
        sql: &str,
        rolls_back: bool,
    ) -> (Ending, String) {
        if !rolls_back {
            self.ledger.borrow_mut().begin(id, change);
        }
        let ended_before = self.writers_ended.get();
        self.writers_begun.update(|begun| begun + 1);
        let result = session.execute(sql);
        let overlaps = self.writers_begun.get() > ended_before + 1;
        self.writers_ended.update(|ended| ended + 1);
        let (ending, how) = match result {
            Ok(_) if rolls_back => (Ending::Answered, "rolls back".into()),
            Ok(_) => (Ending::Committed, "commits".into()),
            // A single statement runs again instead of reporting a conflict.
            Err(failure) => (self.explain(&failure, overlaps && change.is_some()), format!("fails: {failure}")),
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
        let values: Vec<u64> =
            session.execute(NUMBER)?.into_iter().filter_map(rows).flatten().map(|row| row.0).collect();
        let [number, reserved] = values.try_into().expect("each query has one row");
        if let Err(broken) = self.ledger.borrow_mut().take_number(number, reserved) {
            self.report(broken);
        }
        Ok(number)
    }

    fn audit(&self, session: &mut Session<Store>) -> Result<Snapshot, Failure> {
        let promised = self.ledger.borrow().promised();
        let tables: Vec<Rows> = session.execute(AUDIT)?.into_iter().filter_map(rows).collect();
        let [journal, accounts, accounts_by_index, items]: [Rows; 4] =
            tables.try_into().expect("an audit has four queries");
        let snapshot =
            Snapshot { journal: journal.into_iter().map(|(id, _)| id).collect(), accounts, accounts_by_index, items };
        match self.ledger.borrow_mut().check(&snapshot, &promised, self.options.accounts) {
            Ok(counts) => {
                for (checker, count) in CHECKERS.into_iter().zip(counts) {
                    self.machine.compared(checker, count);
                }
            }
            Err(broken) => self.report(broken),
        }
        Ok(snapshot)
    }

    /// Checks that a failure has a cause, and returns what it says about the operation.
    fn explain(&self, failure: &Failure, may_conflict: bool) -> Ending {
        let (has_failed, is_short) = (self.machine.has_failed(), self.machine.is_short_of_space());
        let has_cause = match failure {
            Failure::Storage(error) => has_failed || (error.is_full() && is_short),
            Failure::Sql(error) => match error.state {
                SqlState::SERIALIZATION_FAILURE | SqlState::DEADLOCK_DETECTED => may_conflict,
                SqlState::DISK_FULL => is_short,
                SqlState::IO_ERROR => has_failed,
                _ => false,
            },
        };
        if !has_cause {
            let message = format!("no fault and no conflict explains this error: {failure}");
            self.report(Broken { checker: "errors", anomaly: "no-cause", message });
        }
        match failure {
            Failure::Sql(_) => Ending::Failed,
            Failure::Storage(_) => {
                drop(self.database.take());
                Ending::Unknown
            }
        }
    }

    /// Keeps the first violation, because later ones are often its consequences.
    fn report(&self, Broken { checker, anomaly, message }: Broken) {
        let finding = || Verdict::Safety(self.machine.finding(checker, anomaly, message, Vec::new()));
        self.verdict.borrow_mut().get_or_insert_with(finding);
    }
}

/// The rows of a query of an audit. `None` for other statements.
fn rows(output: Output) -> Option<Rows> {
    let Output::Select { rows, .. } = output else { return None };
    let row = |row: &[Value]| match row {
        [Value::Integer(id), Value::Integer(number)] => (*id as u64, *number),
        other => panic!("a row of an audit has two integers, and not {other:?}"),
    };
    Some(rows.iter().map(|values| row(values)).collect())
}
