//! Passes the notifications of a session on to its client.
//!
//! As in PostgreSQL, they arrive only between transactions: before the message that says that the session is idle, and then at
//! once while it is.

use crate::conversation::Conversation;
use crate::failure::Failure;
use crate::message::{Backend, Status};

impl Conversation<'_> {
    /// Passes notifications on until the client, whose messages are all answered, begins another one.
    pub async fn listen(&mut self) -> Result<(), Failure> {
        let inbox = &self.session.inbox;
        // An inbox that has closed has no channels, but still its error.
        if self.session.status() == Status::Idle && (inbox.is_listening() || inbox.waiting() > 0) {
            while !self.wire.await_client_or(&self.session.inbox).await? {
                self.pass_notifications().await?;
            }
        }
        Ok(())
    }

    /// Sends the notifications that wait now, unless a transaction is open. Later ones must not keep the client from its turn.
    pub async fn pass_notifications(&mut self) -> Result<(), Failure> {
        if self.session.status() != Status::Idle {
            return Ok(());
        }
        for _ in 0..self.session.inbox.waiting() {
            let Some(delivery) = self.session.inbox.take().map_err(|loss| Failure::End(loss.into()))? else { break };
            self.wire.put(&Backend::Notification {
                process: delivery.sender as i32,
                channel: delivery.notification.channel.clone(),
                payload: delivery.notification.payload.clone(),
            })?;
            self.wire.relieve().await?;
        }
        Ok(())
    }
}
