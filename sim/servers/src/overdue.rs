//! Requests that their clients have given up.
//!
//! A client that disconnects ends each wait of its session, and so hides a lost wake-up. Half of these connections therefore stay
//! open. When the cluster is healthy and all other clients have left, each of them must get its answer, or be closed.

use std::rc::Rc;

use bytes::BytesMut;
use engine_postgres::message::Backend;
use madsim::task::JoinHandle;
use server::hosting::Socket;

use super::machines::{Machine, World};
use super::sql::next_message;
use sim_core::verdict::Verdict;

/// The time for a healthy cluster to answer all of them, in seconds. They may wait for each other's locks.
const ANSWER_SECONDS: u64 = 45;

pub(super) struct Overdue {
    request: String,
    peer: Peer,
    reader: JoinHandle<()>,
}

/// The machine at the other end of a connection.
#[derive(Clone, Copy)]
pub(super) struct Peer {
    number: u8,
    power_losses: u32,
}

impl Peer {
    pub fn of(machine: &Machine) -> Self {
        Self { number: machine.number, power_losses: machine.power_losses.get() }
    }

    /// A machine without power closes no connection.
    fn has_vanished(self, world: &World) -> bool {
        world.machines()[usize::from(self.number) - 1].power_losses.get() > self.power_losses
    }
}

impl World {
    /// Keeps a connection open until the end of its answer. `input` is what was received, and not decoded yet.
    pub(super) fn await_answer(&self, request: String, peer: Peer, mut socket: Socket, mut input: BytesMut) {
        let reader = madsim::task::spawn_local(async move {
            while !matches!(next_message(&mut socket, &mut input).await, None | Some(Backend::ReadyForQuery(_))) {}
        });
        self.overdue.borrow_mut().push(Overdue { request, peer, reader });
    }

    pub(super) async fn judge_overdue(self: &Rc<Self>) -> Result<(), Verdict> {
        let requests = self.overdue.take();
        let unanswered = || requests.iter().find(|it| !it.reader.is_finished() && !it.peer.has_vanished(self));
        self.within(ANSWER_SECONDS, async || unanswered().is_none()).await;
        self.record.compared("recovery", requests.len() as u64);
        let Some(Overdue { request, peer, .. }) = unanswered() else { return Ok(()) };
        let message = format!("after {ANSWER_SECONDS} s without faults, n{} has not answered {request}", peer.number);
        Err(self.violation(Verdict::Liveness, "recovery", "unanswered", message))
    }
}
