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
use engine::sql::{Failure, SqlState};
use engine::storage::AnyStorage;
use sim_core::machine::{Ending, Life, Machine};
use sim_core::signal::Signal;
use sim_core::{tasks, threads};

use super::audit::{self, BEGIN, COMMIT};
use super::ledger::{Broken, CHECKERS, Ids, Ledger, Snapshot, check_repeated};
use super::operation::{self, Action, Change, NUMBER};
use super::{Options, Scenario, counter};
use crate::hardware::disk::SimDisk;
use crate::hardware::draw::{Dice, below};
use crate::host::stacks;
use crate::orrery::NodeDisk;
use crate::run::verdict::Verdict;
use crate::systems::alone::Engine;

pub(super) type Store = AnyStorage<NodeDisk>;
pub(super) type Database = engine::Database<Store>;

/// If no operation ends for this long, the threads hang.
const PATIENCE_NS: u64 = 30_000_000_000;

/// A thread stops for up to this long at a latch.
const SHORT_PAUSE_NS: u64 = 2_000;
/// Once in [`PAUSES`] times, it stops for up to this long, like a thread that loses its core.
const LONG_PAUSE_NS: u64 = 1_000_000;
const PAUSES: u64 = 32;

/// A session with an open transaction, and the journal that it has read.
struct HeldSnapshot {
    session: Session<Store>,
    journal: Ids,
}

/// What the threads of a run share.
struct Run {
    machine: Rc<Machine>,
    seed: u64,
    options: Options,
    ledger: RefCell<Ledger>,
    has_tables: Cell<bool>,
    /// The position and the journal of the last [`Action::AuditPast`].
    past: RefCell<Option<(u64, Ids)>>,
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
    let run = Rc::new(Run {
        machine,
        seed,
        options,
        ledger: RefCell::default(),
        has_tables: Cell::new(false),
        past: RefCell::default(),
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
        let engine = run.options.configurations.apply(&run.options.engine, &faults);
        let disk = run.machine.begin_life(&faults);
        run.spawn(move |run| run.start(&engine, &disk));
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
    fn start(&self, engine: &Engine, disk: &SimDisk) {
        let mut options = DatabaseOptions { history: self.options.history.into(), ..DatabaseOptions::default() };
        options.statements.settings.memory = self.options.memory as usize;
        let open = || -> Result<Database, Failure> {
            let database = Database::on_any(engine.open(disk)?, options)?;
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
        let mut held = None;
        while self.database.borrow().is_some() && self.verdict.borrow().is_none() {
            let next = self.pending.borrow_mut().get_mut(&thread).and_then(VecDeque::pop_front);
            let Some((id, action)) = next else { break };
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
                Action::Vacuum => self.ending_of(session.execute("CHECKPOINT; VACUUM FULL")),
                Action::Collect => self.ending_of(session.execute("VACUUM")),
                Action::Checkpoint => self.ending_of(session.execute("CHECKPOINT")),
                Action::HoldSnapshot => self.ending_of(self.hold_snapshot(&database, &mut held)),
                Action::AuditPast => match self.audit_past(&database, &mut session) {
                    Err(failure) if failure.is(SqlState::SNAPSHOT_TOO_OLD) => {
                        (Ending::Failed, "is too late".to_owned())
                    }
                    result => self.ending_of(result),
                },
                Action::Count => self.ending_of(self.count(&database, id)),
                Action::Mark => self.write(id, None, false, || session.execute(&operation::journal(id)).map(drop)),
                Action::Change { change, serializable, rolls_back, locks } => {
                    let weaker = if locks { "READ COMMITTED" } else { "REPEATABLE READ" };
                    let (level, locks) =
                        (if serializable { "SERIALIZABLE" } else { weaker }, if locks { "on" } else { "off" });
                    let unloaded = match change {
                        Change::Unload => self.ledger.borrow_mut().choose_unloaded(id),
                        _ => Vec::new(),
                    };
                    let (body, end) = (change.sql(id, &unloaded), if rolls_back { "ROLLBACK" } else { "COMMIT" });
                    let sql = format!(
                        "SET implicit_locks = {locks}; BEGIN ISOLATION LEVEL {level}; {}; {body}; {end}",
                        operation::journal(id)
                    );
                    self.write(id, Some(change), rolls_back, || {
                        match (session.execute(&sql), change.sql_after_error(id)) {
                            (Err(failure), Some(rest)) if failure.is(SqlState::UNIQUE_VIOLATION) => {
                                session.execute(&format!("{rest}; {end}")).map(drop)
                            }
                            (result, _) => result.map(drop),
                        }
                    })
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
        if self.database.borrow().is_none() {
            return;
        }
        if let Err(failure) = self.release_snapshot(held) {
            self.explain(&failure, false);
        }
    }

    /// How an operation has ended that cannot conflict, also in words.
    fn ending_of<T>(&self, result: Result<T, Failure>) -> (Ending, String) {
        match result.map(drop) {
            Ok(()) => (Ending::Answered, "is done".to_owned()),
            Err(failure) => (self.explain(&failure, false), format!("fails: {failure}")),
        }
    }

    /// Runs a transaction that writes. Returns how it has ended, also in words.
    fn write(
        &self,
        id: u64,
        change: Option<Change>,
        rolls_back: bool,
        execute: impl FnOnce() -> Result<(), Failure>,
    ) -> (Ending, String) {
        if !rolls_back {
            self.ledger.borrow_mut().begin(id, change);
        }
        let ended_before = self.writers_ended.get();
        self.writers_begun.update(|begun| begun + 1);
        let result = execute();
        let overlaps = self.writers_begun.get() > ended_before + 1;
        self.writers_ended.update(|ended| ended + 1);
        let (ending, how) = match result {
            Ok(()) if rolls_back => (Ending::Answered, "rolls back".into()),
            Ok(()) => (Ending::Committed, "commits".into()),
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
        let values: Vec<u64> = audit::results(session, NUMBER)?.into_iter().flatten().map(|row| row.0).collect();
        let [number, reserved] = values.try_into().expect("each query has one row");
        if let Err(broken) = self.ledger.borrow_mut().take_number(number, reserved) {
            self.report(broken);
        }
        Ok(number)
    }

    fn count(&self, database: &Database, id: u64) -> Result<(), Failure> {
        self.writers_begun.update(|begun| begun + 1);
        let result = counter::count(database, id);
        self.writers_ended.update(|ended| ended + 1);
        let (value, found) = result?;
        if let Err(broken) = self.ledger.borrow_mut().count(value, &found) {
            self.report(broken);
        }
        Ok(())
    }

    fn hold_snapshot(&self, database: &Database, held: &mut Option<HeldSnapshot>) -> Result<(), Failure> {
        self.release_snapshot(held.take())?;
        let mut session = database.session();
        let promised = self.ledger.borrow().promised();
        // With locks, the thread could come to wait for itself.
        let journal = self.read(&mut session, &["SET implicit_locks = off", BEGIN], &[], &promised)?.journal;
        *held = Some(HeldSnapshot { session, journal });
        Ok(())
    }

    fn release_snapshot(&self, held: Option<HeldSnapshot>) -> Result<(), Failure> {
        let Some(HeldSnapshot { mut session, journal }) = held else { return Ok(()) };
        self.read_again(&mut session, &[], &journal)
    }

    fn audit_past(&self, database: &Database, session: &mut Session<Store>) -> Result<(), Failure> {
        let begin = |position: u64| format!("BEGIN READ ONLY AS OF SYSTEM TIME {position}");
        if let Some((position, journal)) = self.past.take() {
            self.read_again(session, &[&begin(position)], &journal)?;
        }
        let promised = self.ledger.borrow().promised();
        let position = database.position();
        let journal = self.read(session, &[&begin(position)], &[COMMIT], &promised)?.journal;
        self.past.replace(Some((position, journal)));
        Ok(())
    }

    /// Reads a snapshot that had this journal, and ends the transaction.
    fn read_again(&self, session: &mut Session<Store>, before: &[&str], journal: &Ids) -> Result<(), Failure> {
        let snapshot = self.read(session, before, &[COMMIT], &Ids::new())?;
        if let Err(broken) = check_repeated(journal, &snapshot.journal) {
            self.report(broken);
        }
        Ok(())
    }

    fn audit(&self, session: &mut Session<Store>) -> Result<Snapshot, Failure> {
        let promised = self.ledger.borrow().promised();
        self.read(session, &[BEGIN], &[COMMIT], &promised)
    }

    /// Reads all tables between the statements `before` and `after`, and judges them.
    fn read(
        &self,
        session: &mut Session<Store>,
        before: &[&str],
        after: &[&str],
        promised: &Ids,
    ) -> Result<Snapshot, Failure> {
        let snapshot = audit::read(session, before, after, self.options.streams)?;
        match self.ledger.borrow_mut().check(&snapshot, promised, self.options.accounts) {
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
