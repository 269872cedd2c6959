//! The channels that a session listens to, and the notifications that its client has yet to get.
//!
//! Whoever applies commits puts their notifications into each [`Inbox`], in the order of the commits. The client's connection
//! takes them out between transactions. A client that does not read must neither hold up commits nor fill the memory. So its
//! inbox closes with an error: a client never misses a notification without being told.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use serde::{Deserialize, Serialize};

use crate::error::{Error, SqlState};
use engine_base::latch::Latch;

/// An inbox that holds more takes no further commit. So it always has room for one commit, of whatever size.
const MAX_BYTES: usize = 16 << 20;
/// With names of 63 bytes, they take less memory than a full inbox.
const MAX_CHANNELS: usize = 100_000;

/// What NOTIFY has said. It is a part of a command in the Raft log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Notification {
    pub channel: String,
    pub payload: String,
}

/// A notification with its sender. All its listeners share the text.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Delivery {
    /// The id of the session that has notified.
    pub sender: u64,
    pub notification: Arc<Notification>,
}

/// What a transaction changes about the channels of its session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Subscription {
    Listen(String),
    /// `None` is all channels.
    Unlisten(Option<String>),
}

#[derive(Debug, Default)]
pub struct Inbox(Latch<State>);

#[derive(Debug, Default)]
struct State {
    channels: BTreeSet<String>,
    queue: VecDeque<Delivery>,
    /// The memory of `queue`, roughly.
    bytes: usize,
    /// Why notifications are missing.
    loss: Option<Error>,
    waker: Option<Waker>,
}

impl Delivery {
    /// The notifications of one commit.
    pub fn all(sender: u64, notifications: Vec<Notification>) -> Vec<Self> {
        notifications.into_iter().map(|notification| Self { sender, notification: Arc::new(notification) }).collect()
    }

    fn bytes(&self) -> usize {
        let Notification { channel, payload } = &*self.notification;
        size_of::<Self>() + size_of::<Notification>() + channel.len() + payload.len()
    }
}

impl Inbox {
    /// Takes the subscriptions of a transaction that has committed. As in PostgreSQL, what waits for a channel ends with it.
    pub fn subscribe(&self, subscriptions: Vec<Subscription>) {
        if subscriptions.is_empty() {
            return;
        }
        let mut state = self.0.write();
        let State { channels, queue, bytes, .. } = &mut *state;
        for subscription in subscriptions {
            match subscription {
                Subscription::Listen(channel) => drop(channels.insert(channel)),
                Subscription::Unlisten(Some(channel)) => drop(channels.remove(&channel)),
                Subscription::Unlisten(None) => channels.clear(),
            }
        }
        if channels.len() > MAX_CHANNELS {
            let message = format!("the session listens to more than {MAX_CHANNELS} channels");
            let hint = "connect again, and UNLISTEN the channels that are not needed any more";
            return state.close(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message).with_hint(hint));
        }
        queue.retain(|delivery| channels.contains(&delivery.notification.channel));
        *bytes = queue.iter().map(Delivery::bytes).sum();
    }

    pub fn channels(&self) -> Vec<String> {
        self.0.read().channels.iter().cloned().collect()
    }

    pub fn is_listening(&self) -> bool {
        !self.0.read().channels.is_empty()
    }

    /// Takes those notifications of one commit that the session listens to.
    pub fn deliver(&self, commit: &[Delivery]) {
        let mut state = self.0.write();
        let is_wanted = |delivery: &&Delivery| state.channels.contains(&delivery.notification.channel);
        let wanted: Vec<Delivery> = commit.iter().filter(is_wanted).cloned().collect();
        if wanted.is_empty() {
            return;
        }
        if state.bytes > MAX_BYTES {
            let message = format!("the session has left more than {} MiB of notifications unread", MAX_BYTES >> 20);
            let hint = "connect and LISTEN again; a listener must read, and must not stay in a transaction";
            return state.close(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message).with_hint(hint));
        }
        state.bytes += wanted.iter().map(Delivery::bytes).sum::<usize>();
        state.queue.extend(wanted);
        state.wake();
    }

    /// Tells a listener that its node has ended the session. It would otherwise wait for ever.
    pub fn end(&self) {
        let mut state = self.0.write();
        if !state.channels.is_empty() {
            let error = Error::new(SqlState::CONNECTION_FAILURE, "the node has ended the session");
            state.close(error.with_hint("connect and LISTEN again; notifications may be missing"));
        }
    }

    /// The oldest notification.
    ///
    /// # Errors
    /// From the moment on at which one is missing.
    pub fn take(&self) -> Result<Option<Delivery>, Error> {
        let mut state = self.0.write();
        if let Some(loss) = &state.loss {
            return Err(loss.clone());
        }
        let delivery = state.queue.pop_front();
        state.bytes -= delivery.as_ref().map_or(0, Delivery::bytes);
        Ok(delivery)
    }

    /// How often [`Inbox::take`] has something to say now.
    pub fn waiting(&self) -> usize {
        self.0.read().waiting()
    }

    /// Is ready if [`Inbox::take`] has something to say.
    pub fn poll(&self, context: &Context<'_>) -> Poll<()> {
        let mut state = self.0.write();
        if state.waiting() > 0 {
            return Poll::Ready(());
        }
        state.waker = Some(context.waker().clone());
        Poll::Pending
    }
}

impl State {
    fn waiting(&self) -> usize {
        self.queue.len() + usize::from(self.loss.is_some())
    }

    fn close(&mut self, loss: Error) {
        self.wake();
        *self = Self { loss: Some(loss), ..Self::default() };
    }

    fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_channel_too_many_closes_the_inbox() {
        let inbox = Inbox::default();
        inbox.subscribe((0..MAX_CHANNELS).map(|number| Subscription::Listen(number.to_string())).collect());
        assert_eq!(inbox.take(), Ok(None));
        inbox.subscribe(vec![Subscription::Listen("more".into())]);
        assert_eq!(inbox.take().unwrap_err().state, SqlState::PROGRAM_LIMIT_EXCEEDED);
    }
}
