//! Statements that run apart from their node.
//!
//! A node does nothing else while it runs a statement. So it gives up a statement that needs more than
//! [`GatewayOptions::steps_at_once`](super::GatewayOptions::steps_at_once), and hands it out again as a [`Job`]. The job
//! owns the whole transaction, and reads the store through a [`Replica`], which holds no lock while the statement runs. So a
//! host can run jobs on threads of their own. Each returns to its node as an input.
//!
//! | the session | what happens | what follows |
//! | --- | --- | --- |
//! | runs a statement | it needs too many steps to plan or to run, or temporary files | the session waits for a job, which takes its transaction along |
//! | runs a query | it is likely to be worth [another thread](super::parallel_reads) | the same; the job first runs it as the node would have |
//! | waits for a job | the job returns | the session takes the transaction back, and answers or commits |
//! | waits for a job | [`Node::cancel`](super::Node::cancel), or `statement_timeout` | the statement fails at its next step, and the job returns |
//! | waits for a job | a newer request, the end of the connection, the idle timeout | the job is cancelled, and the transaction is rolled back |
//! | waits for something else, or is gone | the job returns | nothing |
//!
//! A job is one of the [readers](super::readers) of its gateway. If the watermark passes its snapshot all the same, it fails, as
//! the next statement of a transaction would.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::GatewayOptions;
use super::command::Abort;
use super::protocol::ClientId;
use super::temporary::{Accounted, NoFiles};
use crate::mvcc::{Store, StoreWorkers, Transaction, Txn, Version, View};
use crate::plugin::Plugins;
use crate::sql::executor::{Rows, STEPS_PER_MILLISECOND, Spill};
use crate::sql::functions::Registry;
use crate::sql::locking::locks_first;
use crate::sql::memory::Reservation;
use crate::sql::types::{Column, Value};
use crate::sql::{Block, Environment, Error, Failure, Options, Output, Prepared, SqlState, Variables, catch_panic};
use engine_base::latch::Latch;

knob! {
    /// How many bytes of rows are a part of a result.
    PART = "node.result_part", 1 << 18, at least 0
}

/// The memory that a job needs besides that of its operators: its stack, its batches, and the buffers of its files.
const READER_MEMORY: usize = 2 << 20;
/// The same, with the writes that have yet to move to the store.
const WRITER_MEMORY: usize = 16 << 20;

/// Takes a part of a query's result, as an [`Output::Select`]. Breaks if nobody wants the rest.
type TakePart<'a> = &'a mut dyn FnMut(Output) -> ControlFlow<()>;

/// The store of a node, for its jobs.
pub struct Replica(pub(super) Arc<Latch<Store>>);

impl Clone for Replica {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

/// A statement with all that it needs.
#[derive(Clone, Debug)]
pub struct Job {
    pub(super) client: ClientId,
    /// The client's number of the request.
    pub(super) request: u64,
    pub(super) place: Place,
    pub(super) statement: Arc<Prepared>,
    pub(super) params: Vec<Value>,
    pub(super) variables: Variables,
    pub(super) cancelled: Arc<Signals>,
    /// Whether many writes move to the store, because the gateway can stage their commit.
    pub(super) spills: bool,
    pub(super) plugins: Plugins,
    /// The snapshot to which it moves its transaction first, if that would have held the node up.
    pub(super) advance: Option<Version>,
    /// Set if the node has not tried the statement itself. The job then tries it within these limits first.
    pub(super) untried: Option<ShortLimits>,
}

/// What a statement may need, and still count as short. A short one has no files and no memory of a job, and returns its rows at once.
#[derive(Clone, Copy, Debug)]
pub(super) struct ShortLimits {
    steps: u64,
    makes_jobs: bool,
    jobs_have_files: bool,
}

impl ShortLimits {
    pub fn new(gateway: &GatewayOptions, jobs_have_files: bool) -> Self {
        Self { steps: gateway.steps_at_once, makes_jobs: gateway.makes_jobs(), jobs_have_files }
    }
}

/// How a short statement gets at the store.
#[derive(Clone, Copy)]
enum Access<'a> {
    /// On the thread of the node, which has latched it.
    Node(&'a Store),
    /// On another thread, with the function that pauses it.
    Job(&'a Replica, &'a dyn Fn()),
}

/// What a job and its node tell each other while the job runs.
#[derive(Debug, Default)]
pub(super) struct Signals {
    /// Set once nobody waits for the job any more.
    is_cancelled: AtomicBool,
    /// Whether the job waits for its client to take rows.
    is_handing_over: AtomicBool,
}

/// The transaction that a statement belongs to.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Place {
    /// The one that its session has open.
    Open(Block),
    /// One of its own.
    Alone {
        txn: Txn,
        /// The client's number of it.
        transaction: u64,
        /// Whether an earlier attempt may still commit.
        retry: bool,
    },
}

/// A statement that has run, with its transaction.
#[derive(Clone, Debug, PartialEq)]
pub struct Done {
    pub(super) client: ClientId,
    pub(super) request: u64,
    pub(super) place: Place,
    pub(super) statement: Arc<Prepared>,
    pub(super) params: Vec<Value>,
    pub(super) variables: Variables,
    pub(super) result: Result<Output, Failure>,
}

/// Cancels a job when its time is over, or when this is dropped.
pub(super) struct Canceller {
    signals: Arc<Signals>,
    timer: Timer,
}

enum Timer {
    Off,
    /// The job is cancelled at this tick.
    Until(u64),
    Over,
}

impl Canceller {
    pub fn new(job: &Job, deadline: Option<u64>) -> Self {
        Self { signals: Arc::clone(&job.cancelled), timer: deadline.map_or(Timer::Off, Timer::Until) }
    }

    pub fn cancel(&self) {
        self.signals.is_cancelled.store(true, Ordering::Relaxed);
    }

    /// Lets a tick pass.
    pub fn tick(&mut self, now: u64) {
        match &mut self.timer {
            // A client may keep a portal open for as long as it likes.
            Timer::Until(deadline) if self.signals.is_handing_over.load(Ordering::Relaxed) => {
                *deadline = deadline.saturating_add(1);
            }
            Timer::Until(deadline) if *deadline <= now => {
                probe!("a job ran into its timeout");
                self.timer = Timer::Over;
                self.cancel();
            }
            Timer::Until(_) | Timer::Off | Timer::Over => {}
        }
    }

    pub fn has_timed_out(&self) -> bool {
        matches!(self.timer, Timer::Over)
    }
}

impl Drop for Canceller {
    fn drop(&mut self) {
        self.cancel();
    }
}

impl Place {
    pub fn txn(&mut self) -> &mut Txn {
        match self {
            Self::Open(block) => &mut block.txn,
            Self::Alone { txn, .. } => txn,
        }
    }

    /// Drops the claims of a run that has stopped.
    pub fn begin_again(&mut self) {
        if let Some(mut claims) = self.txn().claims() {
            claims.begin_again();
        }
    }
}

impl Job {
    /// Runs the statement to its end. Calls `pause` before each access to the store and during other long work,
    /// when the node may take inputs.
    pub fn run(self, replica: &Replica, pause: &dyn Fn()) -> Done {
        self.run_with(replica, None, pause, None)
    }

    /// Like [`Job::run`], but passes the rows of a query on as they come, so that they need no memory. The reply has only the
    /// rows after the last part. If `take` breaks, the query succeeds without more rows.
    pub fn stream(self, replica: &Replica, take: TakePart<'_>) -> Done {
        self.run_with(replica, None, &|| {}, Some(take))
    }

    /// Fails the statement without running it.
    #[doc(hidden)]
    pub fn refuse(self, error: Error) -> Done {
        self.done(Err(error.into()))
    }

    /// For a host that can start no thread. A short query runs all the same, and any other statement fails with this error.
    #[doc(hidden)]
    pub fn run_if_short(mut self, replica: &Replica, error: Error) -> Done {
        let result = self.run_untried(replica, &|| {});
        self.done(result.unwrap_or_else(|| Err(error.into())))
    }

    /// The client that waits for the statement.
    pub fn client(&self) -> ClientId {
        self.client
    }

    /// Like [`Job::run`], or like [`Job::stream`] if there is a `take`. What exceeds `work_mem` continues in `files`,
    /// which are usually the node's [`TemporaryFiles`](super::TemporaryFiles).
    pub fn run_with(
        self,
        replica: &Replica,
        files: Option<&dyn Spill>,
        pause: &dyn Fn(),
        take: Option<TakePart<'_>>,
    ) -> Done {
        self.run_on(None, replica, files, pause, take)
    }

    /// Like [`Job::run_with`]. A query may run in parallel on the `workers`.
    #[doc(hidden)]
    pub fn run_on(
        mut self,
        workers: Option<StoreWorkers<'_>>,
        replica: &Replica,
        files: Option<&dyn Spill>,
        pause: &dyn Fn(),
        take: Option<TakePart<'_>>,
    ) -> Done {
        if let Some(result) = self.run_untried(replica, pause) {
            return self.done(result);
        }
        let budget = files.map(Spill::memory).unwrap_or_default();
        let needed = if self.statement.statement().is_read_only() { READER_MEMORY } else { WRITER_MEMORY };
        // Even the smallest budget has room for some jobs.
        let _memory = match budget.keep(needed.min(budget.limit() / 8)) {
            Ok(memory) => memory,
            Err(error) => return self.refuse(error),
        };
        if let Some(snapshot) = self.advance {
            probe!("a job has validated the spilled writes of its transaction");
            match self.place.txn().advance_shared(&replica.0, snapshot, (pause, &self.cancelled.is_cancelled)) {
                Ok(Ok(())) if self.place.txn().snapshot() == snapshot => {}
                Ok(Ok(())) => return self.refuse(Error::new(SqlState::QUERY_CANCELED, "the statement was cancelled")),
                Ok(Err(conflict)) => return self.refuse(Abort::from(conflict).into()),
                Err(error) => return self.done(Err(error.into())),
            }
        }
        let Signals { is_cancelled, is_handing_over } = &*self.cancelled;
        let mut hand_over = take.map(|take| {
            move |part| {
                is_handing_over.store(true, Ordering::Relaxed);
                let flow = take(part);
                is_handing_over.store(false, Ordering::Relaxed);
                flow
            }
        });
        let take = hand_over.as_mut().map(|take| take as TakePart<'_>);
        // The node keeps the time.
        let mut options = self.variables.options();
        options.settings.timeout = u64::MAX;
        let files = files.map(|files| Accounted::new(files, self.place.txn()));
        let files = files.as_ref().map(|files| files as &dyn Spill);
        let view = if self.spills { View::spilling } else { View::shared };
        let mut view = view(&replica.0, self.place.txn()).interrupted(pause, is_cancelled).with_workers(workers);
        let functions = functions(&self.plugins);
        let environment = environment(&functions, &self.variables, options, files);
        let result = execute(&self.statement, &self.params, &mut view, environment, take);
        // Here, where the node does not wait for it.
        if let Some(mut claims) = self.place.txn().claims() {
            claims.drop_escalated();
        }
        self.done(result)
    }

    /// Runs the statement, unless it has to be a job. Then returns `None`, and the statement has done nothing.
    pub(super) fn run_at_once(&mut self, store: &Store, limits: ShortLimits) -> Option<Result<Output, Failure>> {
        self.run_short(Access::Node(store), limits)
    }

    fn run_untried(&mut self, replica: &Replica, pause: &dyn Fn()) -> Option<Result<Output, Failure>> {
        let limits = self.untried.take()?;
        let result = self.run_short(Access::Job(replica, pause), limits);
        if result.is_none() {
            probe!("a query was taken for short, and was long");
            self.variables.inputs().inspect(|inputs| inputs.rewind());
        }
        result
    }

    fn run_short(&mut self, access: Access<'_>, limits: ShortLimits) -> Option<Result<Output, Failure>> {
        if self.advance.is_some() {
            return None;
        }
        // Only a job spills, so that is where the writes of many short statements leave the memory too.
        if self.spills
            && limits.makes_jobs
            && self.place.txn().should_spill()
            && !self.statement.statement().is_read_only()
        {
            return None;
        }
        let mut options = self.variables.options();
        let max_steps = options.settings.steps;
        let at_once = limits.steps.min(options.settings.timeout.saturating_mul(STEPS_PER_MILLISECOND));
        let meter = self.variables.meter().filter(|_| limits.makes_jobs);
        if let Some(meter) = meter {
            meter.limit(at_once);
            options.settings.steps = max_steps.min(at_once);
        }
        let no_files = NoFiles::default();
        let files = limits.jobs_have_files.then_some(&no_files as &dyn Spill);
        let mut view = match access {
            Access::Node(store) => View::new(store, self.place.txn()),
            Access::Job(replica, pause) => {
                View::shared(&replica.0, self.place.txn()).interrupted(pause, &self.cancelled.is_cancelled)
            }
        };
        let functions = functions(&self.plugins);
        let environment = environment(&functions, &self.variables, options, files);
        let result = execute(&self.statement, &self.params, &mut view, environment, None);
        let Err(failure) = &result else { return Some(result) };
        let is_too_long = failure.is(SqlState::QUERY_CANCELED)
            && meter.is_some_and(|meter| at_once < max_steps || meter.is_over_limit());
        let needs_files = failure.is(SqlState::DISK_FULL) && no_files.were_wanted.get();
        // Only a job passes its rows on as they come.
        let has_many_rows =
            failure.is(SqlState::OUT_OF_MEMORY) && limits.makes_jobs && self.statement.statement().is_read_only();
        if !is_too_long && !needs_files && !has_many_rows {
            return Some(result);
        }
        let mut claims = self.place.txn().claims()?;
        // A job may pass rows on, and cannot run again then.
        if claims.lacks_locks() && self.statement.statement().is_read_only() {
            return Some(Err(locks_first().into()));
        }
        claims.begin_again();
        None
    }

    pub(super) fn done(self, result: Result<Output, Failure>) -> Done {
        let Self { client, request, place, statement, params, variables, .. } = self;
        Done { client, request, place, statement, params, variables, result }
    }
}

fn functions(plugins: &Plugins) -> Registry {
    let functions = plugins.functions();
    #[cfg(test)]
    let functions = crate::tests::with_panics_at(functions);
    functions
}

fn environment<'a>(
    functions: &'a Registry,
    variables: &'a Variables,
    options: Options,
    spill: Option<&'a dyn Spill>,
) -> Environment<'a> {
    // The only clock of a node is its ticks, which a statement cannot read.
    Environment { functions, options, variables: Some(variables), spill, clock: None }
}

/// Runs a statement. A panic in it becomes an error for the client, and the node goes on.
fn execute(
    statement: &Prepared,
    params: &[Value],
    txn: &mut dyn Transaction,
    environment: Environment<'_>,
    take: Option<TakePart<'_>>,
) -> Result<Output, Failure> {
    catch_panic(|| {
        let Some(take) = take else { return statement.execute(params, txn, environment) };
        let plan = statement.plan(params, txn, environment)?;
        let mut slot = statement.cache_slot(&plan, params, txn, environment);
        if let Some(output) = slot.as_ref().and_then(|slot| slot.get(&plan, txn)) {
            return Ok(output);
        }
        if let Some(columns) = plan.columns()
            && plan.streams(txn)?
            && let Some(rows) = plan.open(&environment.context(&*txn, params))?
        {
            let memory = environment.spill.map(Spill::memory).unwrap_or_default().reservation();
            let last = in_parts(rows, columns, memory, &mut |part| {
                // Nobody has the whole result from now on.
                slot = None;
                take(part)
            })?;
            if let Some(slot) = slot {
                slot.fill(&last);
            }
            return Ok(last);
        }
        plan.execute(params, txn, environment)
    })
}

/// Passes all parts of a result to `take`, except for the last one.
fn in_parts(
    mut source: Rows<'_>,
    columns: &[Column],
    mut memory: Reservation,
    take: TakePart<'_>,
) -> Result<Output, Failure> {
    let part = |rows| Output::Select { columns: columns.to_vec(), rows };
    let (mut rows, mut size) = (Vec::new(), 0);
    while let Some(batch) = source.next_batch()? {
        size += batch.size() + batch.len() * size_of::<Vec<Value>>();
        // Two earlier parts can wait for a slow client.
        memory.add((3 * size).saturating_sub(memory.bytes()))?;
        batch.into_rows(&mut rows);
        if size > PART.get() {
            size = 0;
            if take(part(std::mem::take(&mut rows))).is_break() {
                break;
            }
        }
    }
    Ok(part(rows))
}
