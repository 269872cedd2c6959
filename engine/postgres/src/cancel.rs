//! Cancels the work of a session from outside of its connection.
//!
//! A cancellation takes effect between statements, and on a statement that runs apart from the node or waits. One
//! that the node runs itself is over at once.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use engine::sql::SqlState;

use crate::failure::Failure;
use crate::report::Report;

/// A handle to a session, which any thread can use.
#[derive(Clone, Debug)]
pub struct Canceller(Arc<Activity>);

#[derive(Debug, Default)]
struct Activity {
    /// Only who knows it can cancel.
    secret: i32,
    busy: AtomicBool,
    cancelled: AtomicBool,
    /// Whether the client has left.
    abandoned: AtomicBool,
    /// Whether another session has ended this one.
    terminated: AtomicBool,
}

impl Canceller {
    pub(crate) fn new(secret: i32) -> Self {
        Self(Arc::new(Activity { secret, ..Activity::default() }))
    }

    /// Takes the request of a client. If this returns true, the host also [cancels](engine::node::Node::cancel) the session's
    /// statement on the node.
    ///
    /// A request with a wrong secret does nothing. Nor does one that comes too late: it must cancel neither the next statement
    /// nor an open cursor.
    pub fn cancel(&self, secret: i32) -> bool {
        let takes_effect = secret == self.0.secret && self.0.busy.load(Ordering::Acquire);
        self.0.cancelled.fetch_or(takes_effect, Ordering::Relaxed);
        takes_effect
    }

    /// Says that the client has left, so that the session begins none of the statements that it has received.
    pub fn abandon(&self) {
        self.0.abandoned.store(true, Ordering::Relaxed);
    }

    /// Ends the session as if its client had left, and tells the client why.
    pub(crate) fn terminate(&self) {
        self.0.terminated.store(true, Ordering::Relaxed);
        self.abandon();
    }

    pub(crate) fn is_terminated(&self) -> bool {
        self.0.terminated.load(Ordering::Relaxed)
    }

    pub(crate) fn secret(&self) -> i32 {
        self.0.secret
    }

    pub(crate) fn set_busy(&self, busy: bool) {
        self.0.cancelled.store(false, Ordering::Relaxed);
        self.0.busy.store(busy, Ordering::Release);
    }

    /// Whether [`Canceller::check`] will fail.
    pub(crate) fn should_stop(&self) -> bool {
        self.0.abandoned.load(Ordering::Relaxed) || self.0.cancelled.load(Ordering::Relaxed)
    }

    /// Fails if the next statement must not begin.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        if self.0.abandoned.load(Ordering::Relaxed) {
            return Err(Failure::Closed);
        }
        self.check_cancelled()
    }

    /// Like [`Canceller::check`], but lets the session clean up after a client that has left.
    pub(crate) fn check_cancelled(&self) -> Result<(), Failure> {
        if self.0.cancelled.swap(false, Ordering::Relaxed) {
            return Err(Report::error(SqlState::QUERY_CANCELED, "the statement was cancelled").into());
        }
        Ok(())
    }
}
