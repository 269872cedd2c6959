//! The mixed workload, in which features meet: on the same tables, in the same sessions, and within one transaction.
//!
//! Each feature is an [ingredient](ingredients), which draws its own steps and judges their answers. A seed chooses three to six
//! of them, because with all at once each would be too rare to meet another one. That is swarm testing (Groce et al., 2012).
//! Reads and appends of [`lists`] are in each mix. One transaction can thus be:
//!
//! ```text
//! BEGIN; append to a list; SAVEPOINT; load a large table; add a constraint, which fails; ROLLBACK TO; NOTIFY; COMMIT
//! ```
//!
//! All that the ingredients read of lists goes into one [`history`]. What is no row, such as a privilege, is tied to a list of
//! [`versions`]. So the judges need nothing but the answers that clients get, and the workload knows its system only as a
//! [`Database`].

mod causes;
mod database;
mod draw;
mod history;
mod ingredients;
mod lists;
mod session;
mod versions;
mod work;

use std::cell::{Cell, RefCell};
use std::time::Duration;

use futures_util::future::join_all;

pub(super) use causes::{AFTERMATH_NS, Cause, Causes, of as causes_of};
pub use database::Failure;
pub(super) use database::{Client, Connecting, Database, PATIENCE, Request};
pub(super) use ingredients::Kind;
pub(super) use work::{Shape, Work};

use history::History;
use session::Session;
use work::Operation;

/// What the clients of a run share.
pub(super) struct Mix<'d> {
    database: &'d dyn Database,
    work: &'d Work,
    shape: Shape,
    history: RefCell<History>,
    ingredients: ingredients::Shared,
    last_number: Cell<i64>,
}

/// What a client does after its last operation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Then {
    Leave,
    /// It keeps its session for further operations.
    Stay,
}

impl<'d> Mix<'d> {
    pub fn new(database: &'d dyn Database, work: &'d Work, shape: Shape) -> Self {
        Self {
            database,
            work,
            shape,
            history: RefCell::default(),
            ingredients: ingredients::Shared::default(),
            last_number: Cell::new(0),
        }
    }

    /// Creates the tables, before any fault.
    pub async fn set_up(&self, client: &mut dyn Client) -> Result<(), Failure> {
        for sql in self.work.kinds().flat_map(|kind| kind.setup(self)) {
            client.send(Request::Query(&sql)).await?;
        }
        Ok(())
    }

    /// A session for each client. It connects at its first operation.
    pub fn sessions(&self) -> Vec<Session<'_, 'd>> {
        (1..=self.shape.clients).map(|number| Session::new(self, number, None)).collect()
    }

    /// Runs operations, spread over `duration`. All clients keep to one timetable, so a burst is one for all of them.
    pub async fn run(&self, sessions: &mut [Session<'_, 'd>], work: &Work, duration: Duration, then: Then) {
        let begun_ns = self.database.now_ns();
        let timetable = work.timetable(duration);
        let run_client = async |session: &mut Session<'_, 'd>| {
            for (operation, due) in work.operations.iter().zip(&timetable) {
                if operation.client % self.shape.clients + 1 == session.number {
                    let elapsed = Duration::from_nanos(self.database.now_ns() - begun_ns);
                    self.database.sleep(due.saturating_sub(elapsed)).await;
                    // The session has judged the failure, and the client goes on with its next operation.
                    drop(session.perform(operation).await);
                }
            }
            if then == Then::Leave {
                session.disconnect();
            }
        };
        join_all(sessions.iter_mut().map(run_client)).await;
    }

    /// Writes and reads lists through a client. That must succeed soon after the last fault.
    pub async fn write_and_read(&self, client: Box<dyn Client + 'd>) -> Result<(), Failure> {
        self.check(client, &[Kind::Transactions]).await
    }

    /// Lets each ingredient look at what the run has left behind.
    pub async fn audit(&self, client: Box<dyn Client + 'd>) -> Result<(), Failure> {
        self.check(client, &self.work.kinds().collect::<Vec<_>>()).await
    }

    async fn check(&self, client: Box<dyn Client + 'd>, kinds: &[Kind]) -> Result<(), Failure> {
        let mut session = Session::new(self, 0, Some(client));
        for step in kinds.iter().flat_map(|kind| kind.audit()) {
            session.perform(&Operation::of(step)).await?;
        }
        Ok(())
    }

    /// Judges all reads and writes of lists so far.
    pub fn judge(&self) -> checkers::Verdict {
        self.history.borrow().judge()
    }

    /// A number that the run has not used yet, from 1.
    fn fresh_number(&self) -> i64 {
        self.last_number.update(|number| number + 1);
        self.last_number.get()
    }

    /// The number of rows in each table of lists.
    fn rows(&self) -> u64 {
        u64::from(self.shape.lists) * u64::from(self.work.spacing)
    }
}
