//! A statement that runs apart from the node, so that other clients need not wait for it.

use std::io;
use std::ops::ControlFlow;

use engine::mvcc::StoreWorkers;
use engine::node::{self, Replica, TemporaryFiles};
use engine::sql::executor::Spill as _;
use engine::sql::memory::MemoryBudget;
use engine::sql::{self, Output, SessionId, SqlState};
use tokio::sync::mpsc::{Sender, WeakUnboundedSender};

use crate::hub::Message;
use crate::vital::Vital;

/// A statement with all that it needs. It gives its result to the node by itself.
pub struct Job {
    pub(crate) statement: node::Job,
    pub(crate) replica: Replica,
    pub(crate) files: TemporaryFiles,
    /// Takes the first parts of a large result, if the client can use them.
    pub(crate) parts: Option<Sender<Output>>,
    pub(crate) inbox: WeakUnboundedSender<Message>,
}

impl Job {
    /// Runs the statement to its end, and returns all its rows with the reply. It never waits for a task.
    pub fn run(self) {
        Self { parts: None, ..self }.stream(None);
    }

    pub fn session(&self) -> SessionId {
        SessionId(self.statement.client())
    }

    /// The memory that all sessions of its node share.
    pub fn memory(&self) -> MemoryBudget {
        self.files.memory()
    }

    /// Fails the statement, because the system gives no thread for it. A short query runs on this thread instead.
    pub fn refuse(self, reason: &io::Error) {
        let message = format!("cannot start a thread for the statement: {reason}");
        let error = sql::Error::new(SqlState::INSUFFICIENT_RESOURCES, message)
            .with_hint("try again later, or raise the server's limit of threads (ulimit -u, TasksMax)");
        hand_back(self.statement.run_if_short(&self.replica, error), &self.inbox);
    }

    /// Runs the statement, and passes its rows on as they come. It blocks its thread while the client does not take them.
    pub(crate) fn stream(self, workers: Option<StoreWorkers<'_>>) {
        self.run_on(workers, &|| {}, |parts, part| {
            parts.blocking_send(part).map_or(ControlFlow::Break(()), ControlFlow::Continue)
        });
    }

    /// Runs the statement, and calls `pause` between its steps. `send` waits until the client has room for a part of the rows,
    /// and breaks if the client is gone.
    pub fn run_on(
        self,
        workers: Option<StoreWorkers<'_>>,
        pause: &dyn Fn(),
        send: impl Fn(&Sender<Output>, Output) -> ControlFlow<()>,
    ) {
        let Self { statement, replica, files, parts, inbox } = self;
        let vital = Vital::new("the thread of a statement", inbox.clone());
        let done = match parts {
            Some(parts) => {
                statement.run_on(workers, &replica, Some(&files), pause, Some(&mut |part| send(&parts, part)))
            }
            None => statement.run_on(workers, &replica, Some(&files), pause, None),
        };
        pause();
        hand_back(done, &inbox);
        vital.finish();
    }
}

fn hand_back(done: node::Done, inbox: &WeakUnboundedSender<Message>) {
    if let Some(inbox) = inbox.upgrade() {
        // A node that has stopped needs no results.
        let _ = inbox.send(Message::Done(Box::new(done)));
    }
}
