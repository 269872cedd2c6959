//! A statement that runs apart from the node, so that other clients need not wait for it.

use std::ops::ControlFlow;

use engine::disk::{DeferringDisk, Disk};
use engine::mvcc::StoreWorkers;
use engine::node::{self, Replica, TemporaryFiles};
use engine::sql::Output;
use engine::storage::AnyStorage;
use tokio::sync::mpsc::{Sender, WeakUnboundedSender};

use crate::hub::Message;

/// A statement with all that it needs. It gives its result to the node by itself.
pub struct Job<D: Disk> {
    pub(crate) statement: node::Job,
    pub(crate) replica: Replica<AnyStorage<DeferringDisk<D>>>,
    pub(crate) files: TemporaryFiles<D>,
    /// Takes the first parts of a large result, if the client can use them.
    pub(crate) parts: Option<Sender<Output>>,
    pub(crate) inbox: WeakUnboundedSender<Message>,
}

impl<D: Disk> Job<D> {
    /// Runs the statement to its end, and returns all its rows with the reply. It never waits for a task.
    pub fn run(self) {
        Self { parts: None, ..self }.stream(None);
    }

    /// Runs the statement, and passes its rows on as they come. It blocks its thread while the client does not take them.
    pub(crate) fn stream(self, workers: Option<StoreWorkers<'_, AnyStorage<DeferringDisk<D>>>>) {
        self.run_on(workers, &|| {}, |parts, part| {
            parts.blocking_send(part).map_or(ControlFlow::Break(()), ControlFlow::Continue)
        });
    }

    /// Runs the statement, and calls `pause` between its steps. `send` waits until the client has room for a part of the rows,
    /// and breaks if the client is gone.
    pub fn run_on(
        self,
        workers: Option<StoreWorkers<'_, AnyStorage<DeferringDisk<D>>>>,
        pause: &dyn Fn(),
        send: impl Fn(&Sender<Output>, Output) -> ControlFlow<()>,
    ) {
        let Self { statement, replica, files, parts, inbox } = self;
        let done = match parts {
            Some(parts) => {
                statement.run_on(workers, &replica, Some(&files), pause, Some(&mut |part| send(&parts, part)))
            }
            None => statement.run_on(workers, &replica, Some(&files), pause, None),
        };
        pause();
        if let Some(inbox) = inbox.upgrade() {
            // A node that has stopped needs no results.
            let _ = inbox.send(Message::Done(Box::new(done)));
        }
    }
}
