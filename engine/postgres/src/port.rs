//! The mailbox between the `async` functions of a connection and its host.
//!
//! The functions wait only here. One that lacks something leaves an [`Effect`] that asks for it, and returns `Pending`. The host
//! puts the answer into the mailbox and polls again. So there is no waker and no runtime, and the compiler writes the states.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::ops::DerefMut;
use std::sync::Arc;
use std::task::Poll;

use bytes::BytesMut;
use engine::node::protocol::ClientId;
use engine::sql::memory::{MemoryBudget, Reservation};
use engine::sql::{Inbox, Output};
use engine_base::latch::Latch;

use crate::call::{Call, NewMonitor, Response};
use crate::cancel::Canceller;
use crate::client::Client;
use crate::connection::Effect;
use crate::failure::Failure;
use crate::guard::Patience;
use crate::monitor::Arrival;
use crate::parsing::Parsing;
use crate::report::Report;

#[derive(Clone, Default)]
pub struct Port(Arc<Latch<Mailbox>>);

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Mailbox {
    /// What the host has yet to do, in this order.
    pub effects: VecDeque<Effect>,
    pub input: BytesMut,
    /// Whether the client is gone.
    pub is_closed: bool,
    /// How long the host should wait for the client, and whether that time is over.
    pub patience: Patience,
    pub has_timed_out: bool,
    /// Whether the host has done the handshake of TLS.
    pub is_encrypted: bool,
    pub channel_binding: Option<Vec<u8>>,
    pub admitted: Option<(Client, Canceller)>,
    /// The request that has no response yet.
    pub asked: Option<(ClientId, u64)>,
    pub parts: VecDeque<Output>,
    pub response: Option<Response>,
    /// The inbox whose notifications would end the present [`Effect::Read`].
    pub awaited_inbox: Option<Arc<Inbox>>,
    /// The number of the session's temporary schema, from its first use until the session has emptied it at its end.
    pub temporary_schema: Option<u128>,
    /// Why the host ends the connection.
    pub interruption: Option<Report>,
    /// `None` without a monitor, and from the login on.
    pub arrival: Option<Arrival>,
    /// For the next call.
    pub new_monitor: Option<NewMonitor>,
    /// `None` before the admission.
    pub canceller: Option<Canceller>,
    /// Whether the host runs parsings, and the one that it has yet to take.
    pub parses_apart: bool,
    pub parsing: Option<Parsing>,
    pub memory: MemoryBudget,
    /// What the node keeps for the session: its last reply, its settings, and all that its transaction holds.
    pub held_by_node: Reservation,
    /// See [`Response::collected_bytes`].
    pub collected_bytes: usize,
}

impl Mailbox {
    fn check(&self) -> Result<(), Failure> {
        self.interruption.clone().map_or(Ok(()), |report| Err(Failure::End(report)))
    }
}

impl Port {
    pub fn mailbox(&self) -> impl DerefMut<Target = Mailbox> {
        self.0.write()
    }

    pub fn reservation(&self) -> Reservation {
        self.mailbox().memory.reservation()
    }

    pub fn emit(&self, effect: Effect) {
        self.mailbox().effects.push_back(effect);
    }

    /// Asks the host with `effect`, until `take` finds the answer.
    pub async fn wait<T>(
        &self,
        effect: fn() -> Effect,
        mut take: impl FnMut(&mut Mailbox) -> Option<T>,
    ) -> Result<T, Failure> {
        poll_fn(|_| {
            let mut mailbox = self.mailbox();
            mailbox.check()?;
            let Some(answer) = take(&mut mailbox) else {
                mailbox.effects.push_back(effect());
                return Poll::Pending;
            };
            Poll::Ready(Ok(answer))
        })
        .await
    }

    /// Appends bytes of the client to `input`. Returns false at their end.
    pub async fn read(&self, input: &mut BytesMut) -> Result<bool, Failure> {
        let take = |mailbox: &mut Mailbox| {
            if let Some(report) = mailbox.has_timed_out.then(|| mailbox.patience.report()) {
                return Some(Err(Failure::End(report)));
            }
            if mailbox.input.is_empty() {
                let is_terminated = mailbox.canceller.as_ref().is_some_and(Canceller::is_terminated);
                return (mailbox.is_closed || is_terminated).then_some(Ok(false));
            }
            input.extend_from_slice(&mailbox.input);
            mailbox.input.clear();
            Some(Ok(true))
        };
        self.wait(|| Effect::Read, take).await?
    }

    /// Waits for the handshake of TLS, and returns the channel binding.
    pub async fn encrypt(&self) -> Result<Option<Vec<u8>>, Failure> {
        let take = |mailbox: &mut Mailbox| {
            if mailbox.is_closed {
                return Some(Err(Failure::Closed));
            }
            mailbox.is_encrypted.then(|| Ok(mailbox.channel_binding.take()))
        };
        self.wait(|| Effect::Encrypt, take).await?
    }

    /// Waits until [`Port::read`] need not wait, or until `inbox` has something. Returns whether it was the former.
    pub async fn await_client_or(&self, inbox: &Arc<Inbox>) -> Result<bool, Failure> {
        let take = |mailbox: &mut Mailbox| {
            // The host is asked to read at least once, so that a flood of notifications cannot lock the client out.
            let has_asked = mailbox.awaited_inbox.replace(Arc::clone(inbox)).is_some();
            let is_terminated = mailbox.canceller.as_ref().is_some_and(Canceller::is_terminated);
            let has_client = !mailbox.input.is_empty() || mailbox.is_closed || is_terminated;
            (has_client || has_asked && inbox.waiting() > 0).then_some(has_client)
        };
        let result = self.wait(|| Effect::Read, take).await;
        self.mailbox().awaited_inbox = None;
        result
    }

    /// Sends all of `output`, and removes it there.
    pub async fn write(&self, output: &mut BytesMut) -> Result<(), Failure> {
        poll_fn(|_| {
            let mut mailbox = self.mailbox();
            if mailbox.is_closed {
                Poll::Ready(Err(Failure::Closed))
            } else if output.is_empty() {
                Poll::Ready(Ok(()))
            } else {
                mailbox.effects.push_back(Effect::Write(output.split().freeze()));
                Poll::Pending
            }
        })
        .await
    }

    /// Tells the monitor who the client claims to be.
    pub fn name_user(&self, user: Option<&String>) {
        if let (Some(arrival), Some(user)) = (&mut self.mailbox().arrival, user) {
            arrival.origin.user = user.as_str().into();
        }
    }

    pub async fn admission(&self) -> Result<(Client, Canceller), Failure> {
        self.wait(|| Effect::Admit, |mailbox| mailbox.admitted.take()).await
    }

    pub fn call(&self, call: Call) -> Result<(), Failure> {
        let mut mailbox = self.mailbox();
        mailbox.check()?;
        assert!(mailbox.asked.is_none() && mailbox.response.is_none(), "a session has one request at a time");
        mailbox.asked = Some((call.request.client, call.request.request));
        let monitor = mailbox.new_monitor.take();
        mailbox.effects.push_back(Effect::Call(Call { monitor, ..call }));
        Ok(())
    }

    /// The next part of a result. `None` if only the response is left.
    pub async fn part(&self) -> Result<Option<Output>, Failure> {
        let take = |mailbox: &mut Mailbox| match mailbox.parts.pop_front() {
            None if mailbox.response.is_none() => None,
            part => Some(part),
        };
        self.wait(|| Effect::Await, take).await
    }

    /// The response to the last call. Parts before it are dropped.
    pub async fn response(&self) -> Result<Response, Failure> {
        let take = |mailbox: &mut Mailbox| {
            mailbox.parts.clear();
            mailbox.response.take()
        };
        self.wait(|| Effect::Await, take).await
    }
}
