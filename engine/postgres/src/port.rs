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
use engine::sql::Output;
use engine_base::latch::Latch;

use crate::call::{Call, Response};
use crate::cancel::Canceller;
use crate::client::Client;
use crate::connection::Effect;
use crate::failure::Failure;
use crate::report::Report;

#[derive(Clone, Default)]
pub struct Port(Arc<Latch<Mailbox>>);

#[derive(Default)]
pub struct Mailbox {
    /// What the host has yet to do, in this order.
    pub effects: VecDeque<Effect>,
    pub input: BytesMut,
    /// Whether the client is gone.
    pub is_closed: bool,
    pub admitted: Option<(Client, Canceller)>,
    /// The request that has no response yet.
    pub asked: Option<(ClientId, u64)>,
    pub parts: VecDeque<Output>,
    pub response: Option<Response>,
    /// Why the host ends the connection.
    pub interruption: Option<Report>,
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

    pub fn emit(&self, effect: Effect) {
        self.mailbox().effects.push_back(effect);
    }

    /// Asks the host with `effect`, until `take` finds the answer.
    async fn wait<T>(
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
            if mailbox.input.is_empty() {
                return mailbox.is_closed.then_some(false);
            }
            input.extend_from_slice(&mailbox.input);
            mailbox.input.clear();
            Some(true)
        };
        self.wait(|| Effect::Read, take).await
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

    pub async fn admission(&self) -> Result<(Client, Canceller), Failure> {
        self.wait(|| Effect::Admit, |mailbox| mailbox.admitted.take()).await
    }

    pub fn call(&self, call: Call) -> Result<(), Failure> {
        let mut mailbox = self.mailbox();
        mailbox.check()?;
        assert!(mailbox.asked.is_none() && mailbox.response.is_none(), "a session has one request at a time");
        mailbox.asked = Some((call.request.client, call.request.request));
        mailbox.effects.push_back(Effect::Call(call));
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
