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
        let Self { statement, replica, files, parts, inbox } = self;
        let done = match parts {
            Some(parts) => {
                let mut take = |part| parts.blocking_send(part).map_or(ControlFlow::Break(()), ControlFlow::Continue);
                statement.run_on(workers, &replica, Some(&files), &|| {}, Some(&mut take))
            }
            None => statement.run_on(workers, &replica, Some(&files), &|| {}, None),
        };
        if let Some(inbox) = inbox.upgrade() {
            // A node that has stopped needs no results.
            let _ = inbox.send(Message::Done(Box::new(done)));
        }
    }
}
