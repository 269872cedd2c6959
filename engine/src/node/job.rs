//! Statements that run apart from their node.
//!
//! A node does nothing else while it runs a statement. So it gives up a statement that needs more than
//! [`GatewayOptions::steps_at_once`](super::GatewayOptions::steps_at_once), and hands it out again as a [`Job`]. The job
//! owns the whole transaction, and reads the store through a [`Replica`], which holds no lock while the statement runs. So a
//! host can run jobs on threads of their own. Each returns to its node as an input.
//!
//! | the session | what happens | what follows |
//! | --- | --- | --- |
//! | runs a statement | it needs too many steps | the session waits for a job, which takes its transaction along |
//! | waits for a job | the job returns | the session takes the transaction back, and answers or commits |
//! | waits for a job | [`Node::cancel`](super::Node::cancel) | the statement fails at its next step, and the job returns |
//! | waits for a job | a newer request, the end of the connection, the idle timeout | the job is cancelled, and the transaction is rolled back |
//! | waits for something else, or is gone | the job returns | nothing |
//!
//! The watermark does not wait for jobs, because it moves at the same log index on every replica. A job whose snapshot is
//! then too old fails, as the next statement of a transaction would.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::protocol::ClientId;
use crate::mvcc::{Store, Transaction, Txn, View};
use crate::sql::executor::{Rows, STEPS_PER_MILLISECOND};
use crate::sql::functions::Registry;
use crate::sql::locking::locks_first;
use crate::sql::types::{Column, Value};
use crate::sql::{Block, Environment, Failure, Options, Output, Prepared, SqlState, Variables, catch_panic};
use crate::storage::Storage;
use engine_base::latch::Latch;

knob! {
    /// How many bytes of rows are a part of a result.
    PART = "node.result_part", 1 << 18, at least 0
}

/// Takes a part of a query's result, as an [`Output::Select`]. Breaks if nobody wants the rest.
type TakePart<'a> = &'a mut dyn FnMut(Output) -> ControlFlow<()>;

/// The store of a node, for its jobs.
pub struct Replica<S: Storage>(pub(super) Arc<Latch<Store<S>>>);

impl<S: Storage> Clone for Replica<S> {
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
    /// Set once nobody waits for the job any more.
    pub(super) cancelled: Arc<AtomicBool>,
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

/// Cancels a job when it is dropped.
pub(super) struct Canceller(pub Arc<AtomicBool>);

impl Canceller {
    pub fn cancel(&self) {
        self.0.store(true, Ordering::Relaxed);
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
}

impl Job {
    /// Runs the statement to its end. Calls `pause` before each access to the store, when the node may take inputs.
    pub fn run<S: Storage>(self, replica: &Replica<S>, pause: &dyn Fn()) -> Done {
        self.run_with(replica, pause, None)
    }

    /// Like [`Job::run`], but passes the rows of a query on as they come, so that they need no memory. The reply has only the
    /// rows after the last part. If `take` breaks, the query succeeds without more rows.
    pub fn stream<S: Storage>(self, replica: &Replica<S>, take: TakePart<'_>) -> Done {
        self.run_with(replica, &|| {}, Some(take))
    }

    pub fn client(&self) -> ClientId {
        self.client
    }

    fn run_with<S: Storage>(mut self, replica: &Replica<S>, pause: &dyn Fn(), take: Option<TakePart<'_>>) -> Done {
        let mut view = View::shared(&replica.0, self.place.txn()).interrupted(pause, &self.cancelled);
        let result = execute(&self.statement, &self.params, &mut view, &self.variables, self.variables.options(), take);
        self.done(result)
    }

    /// Runs the statement, unless it needs more than `most` steps. Then returns `None`, and the statement has done nothing.
    pub(super) fn run_at_once<S: Storage>(&mut self, store: &Store<S>, most: u64) -> Option<Result<Output, Failure>> {
        let mut options = self.variables.options();
        let allowed = options.settings.steps.min(options.settings.timeout.saturating_mul(STEPS_PER_MILLISECOND));
        options.settings.steps = options.settings.steps.min(most);
        let mut view = View::new(store, self.place.txn());
        match execute(&self.statement, &self.params, &mut view, &self.variables, options, None) {
            Err(Failure::Sql(error)) if error.state == SqlState::QUERY_CANCELED && most < allowed => {
                let mut claims = self.place.txn().claims()?;
                // A job may pass rows on, and cannot run again then.
                if claims.lacks_locks() && self.statement.statement().is_read_only() {
                    return Some(Err(locks_first().into()));
                }
                claims.begin_again();
                None
            }
            result => Some(result),
        }
    }

    pub(super) fn done(self, result: Result<Output, Failure>) -> Done {
        let Self { client, request, place, statement, params, variables, .. } = self;
        Done { client, request, place, statement, params, variables, result }
    }
}

/// Runs a statement with the built-in functions. A panic in it becomes an error for the client, and the node goes on.
fn execute(
    statement: &Prepared,
    params: &[Value],
    txn: &mut dyn Transaction,
    variables: &Variables,
    options: Options,
    take: Option<TakePart<'_>>,
) -> Result<Output, Failure> {
    let functions = Registry::default();
    #[cfg(test)]
    let functions = crate::tests::with_panics_at(functions);
    // A node's time does not advance while it runs a statement, so there is no clock to measure with.
    let environment =
        Environment { functions: &functions, options, variables: Some(variables), spill: None, clock: None };
    catch_panic(|| {
        let plan = statement.plan(params, txn, environment)?;
        if let (Some(take), Some(columns)) = (take, plan.columns())
            && plan.streams(txn)?
            && let Some(rows) = plan.open(&environment.context(&*txn, params))?
        {
            return in_parts(rows, columns, take);
        }
        plan.execute(params, txn, environment)
    })
}

/// Passes all parts of a result to `take`, except for the last one.
fn in_parts(mut source: Rows<'_>, columns: &[Column], take: TakePart<'_>) -> Result<Output, Failure> {
    let part = |rows| Output::Select { columns: columns.to_vec(), rows };
    let (mut rows, mut size) = (Vec::new(), 0);
    while let Some(batch) = source.next_batch()? {
        size += batch.size() + batch.len() * size_of::<Vec<Value>>();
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
