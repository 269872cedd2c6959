//! Plays the lives of an embedded database.
//!
//! In each life, one thread opens the database and audits it, and then all threads run their operations. Each error needs a
//! cause: a conflict needs another writer at the same time, and any other error a fault. When the store fails, no thread
//! begins another operation, but those that are under way must still keep their promises.

mod actions;
mod limit;
mod upkeep;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::rc::Rc;

use engine::database::{DatabaseOptions, Session};
use engine::sql::{Failure, SqlState};
use engine::storage::AnyStorage;
use sim_core::event::What;
use sim_core::machine::{Ending, Life, Machine};
use sim_core::signal::Signal;
use sim_core::{tasks, threads};
use sim_harness::knobs::Knobs;

use super::ledger::{Broken, Ids, Ledger};
use super::operation::{self, Action};
use super::schedule::Schedule;
use super::{Options, Scenario, online};
use sim_core::host::stacks;
use sim_core::verdict::Verdict;
use sim_hardware::disk::SimDisk;
use sim_hardware::draw::Dice;
use sim_harness::Engine;

pub(super) type Store = AnyStorage;
pub(super) type Database = engine::Database<Store>;

/// If no operation ends for this long, the threads hang.
const PATIENCE_NS: u64 = 30_000_000_000;

/// A disk operation takes about as much CPU time as so many stops at a latch.
const LATCHES_PER_DISK_OPERATION: u64 = 8;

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
    /// Those of the present life.
    knobs: RefCell<Knobs>,
    schedule: Schedule,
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
    /// How many of the running ones are for upkeep.
    keeping_up: Cell<u64>,
    thread_ended: Signal,
    /// How many transactions that write have begun, and how many have ended.
    writers_begun: Cell<u64>,
    writers_ended: Cell<u64>,
    /// How many operations have ended.
    progress: Cell<u64>,
    /// Whether the run has used up its budget. It then goes on to the last audit.
    is_exhausted: Cell<bool>,
}

pub(super) async fn run(machine: Rc<Machine>, Scenario { seed, options, lives, .. }: Scenario) -> Result<(), Verdict> {
    let run = Rc::new(Run {
        machine,
        seed,
        options,
        knobs: RefCell::default(),
        schedule: Schedule::default(),
        ledger: RefCell::default(),
        has_tables: Cell::new(false),
        past: RefCell::default(),
        pending: RefCell::default(),
        verdict: RefCell::default(),
        database: RefCell::default(),
        started: Cell::new(0),
        running: Cell::new(0),
        keeping_up: Cell::new(0),
        thread_ended: Signal::default(),
        writers_begun: Cell::new(0),
        writers_ended: Cell::new(0),
        progress: Cell::new(0),
        is_exhausted: Cell::new(false),
    });
    let mut ids = 1..;
    let planned = lives.into_iter().take_while(|_| !run.is_exhausted.get());
    for Life { faults, operations } in planned.chain([Life { faults: Vec::new(), operations: Vec::new() }]) {
        let mut engine = run.options.configurations.apply(&run.options.engine, &faults);
        engine.knobs.extend(run.options.thresholds.clone());
        sim_harness::knobs::apply(&engine.knobs);
        run.knobs.replace(engine.knobs.clone());
        let disk = run.machine.begin_life(&faults);
        run.schedule.begin_life(&disk);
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
        // The check needs a thread that is alone, and no fault. That seldom happens by chance.
        if run.options.has_upkeep_thread && faults.is_empty() {
            let id = ids.next().expect("ids do not end");
            run.spawn(move |run| run.expect_upkeep_alone(id));
            run.join().await?;
        }
        run.check_count_at_rest()?;
        run.machine.end_life(&faults, || drop((database, run.database.take())));
    }
    Ok(())
}

impl Run {
    fn spawn(self: &Rc<Self>, work: impl FnOnce(&Rc<Self>) + 'static) {
        self.started.update(|started| started + 1);
        self.running.update(|running| running + 1);
        let (run, mut dice) = (Rc::clone(self), Dice::of([self.seed, self.started.get(), 0, 0]));
        tasks::spawn(tasks::UNIVERSE, async move {
            let pause_ns = || run.schedule.pause_ns(&run.machine, &mut dice);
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
    fn start(self: &Rc<Self>, engine: &Engine, disk: &SimDisk) {
        let mut options = DatabaseOptions { history: self.options.history.into(), ..DatabaseOptions::default() };
        options.statements.settings.memory = self.options.memory as usize;
        options.clock = self.clock();
        let open = || -> Result<Database, Failure> {
            let database = Database::on_any(self.open_store(engine, disk)?, options)?;
            if self.options.has_upkeep_thread {
                self.keep_up_apart(&database)?;
            }
            database.renew_statistics(self.options.analyze_rows.map(u64::from));
            database.checkpoint_every(self.checkpoint_interval())?;
            database.cache_results(self.options.result_cache_bytes.unwrap_or(0) as usize);
            let mut session = database.session();
            if !self.has_tables.get() {
                session.execute(&operation::setup(self.options.accounts))?;
                if self.options.changes_schema {
                    session.execute(&online::setup())?;
                }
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
        while self.database.borrow().is_some() && self.verdict.borrow().is_none() && !self.is_exhausted.get() {
            let next = self.pending.borrow_mut().get_mut(&thread).and_then(VecDeque::pop_front);
            let Some((id, action)) = next else { break };
            let request = || What::Request { client: thread.into(), text: format!("begins T{id}: {action}") };
            self.machine.record_as(&format!("thread {thread} begins T{id}: {action}"), request);
            let (ending, how) = self.perform(&database, &mut session, &mut held, id, action);
            self.check_limit();
            self.schedule.end_operation();
            self.machine.operation_of(thread.into(), ending, &format!("T{id} {how}"));
            if ending == Ending::Committed {
                let work = tasks::steps() + LATCHES_PER_DISK_OPERATION * self.schedule.disk().counters().operations;
                self.is_exhausted.set(self.options.budget.is_some_and(|budget| work > budget));
            }
            self.progress.update(|progress| progress + 1);
            if ending == Ending::Committed
                && matches!(action, Action::Edit { alters: true, .. })
                && let Err(failure) = self.audit(&mut session)
            {
                self.explain(&failure, false);
            }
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

    /// Checks that a failure has a cause, and returns what it says about the operation.
    fn explain(&self, failure: &Failure, may_conflict: bool) -> Ending {
        let has_failed = self.has_failed();
        let is_short = self.machine.is_short_of_space() || self.schedule.was_full.get();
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
