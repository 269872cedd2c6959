//! Notices the death of a task that the server cannot do without.
//!
//! An executor forgets a task that panics. The node would then run on with a closed port, or let a client wait for ever. So it
//! stops instead, and its supervisor starts it again.

use tokio::sync::mpsc::WeakUnboundedSender;

use crate::hub::{Hub, Message};

/// Stops the node if it is dropped before [`Vital::finish`].
pub(crate) struct Vital {
    name: &'static str,
    inbox: Option<WeakUnboundedSender<Message>>,
}

impl Vital {
    pub fn new(name: &'static str, inbox: WeakUnboundedSender<Message>) -> Self {
        Self { name, inbox: Some(inbox) }
    }

    pub fn finish(mut self) {
        self.inbox = None;
    }
}

impl Drop for Vital {
    fn drop(&mut self) {
        if let Some(inbox) = self.inbox.as_ref().and_then(WeakUnboundedSender::upgrade) {
            // All tasks are dropped after their node has stopped.
            let _ = inbox.send(Message::Died(self.name));
        }
    }
}

impl Hub {
    /// Runs a task that must reach its end, or else outlive the node.
    pub fn spawn_vital(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        let vital = Vital::new(name, self.weak_inbox());
        let task = Box::pin(task);
        self.runtime.spawn(Box::pin(async move {
            task.await;
            vital.finish();
        }));
    }
}
