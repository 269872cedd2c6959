//! All that a node can see and do. The host collects the effects of a call, and the world carries them out after it.

use std::ops::RangeInclusive;
use std::time::Duration;

use sim_core::hardware::draw::{Dice, below};

use super::{Node, NodeId, RequestId, Response};
use crate::disk::{Disk, Process};

/// The machine of a node. If its power fails within a call, what the node has sent until then is on its way, and nothing
/// later is.
pub struct Host<N: Node> {
    pub(super) id: NodeId,
    pub(super) nodes: u8,
    pub(super) now: Duration,
    pub(super) dice: Dice,
    pub(super) process: Process,
    pub(super) effects: Vec<Effect<N>>,
}

pub(super) enum Effect<N: Node> {
    Send(NodeId, N::Message),
    /// `None` refuses the request.
    Reply(RequestId, Option<Response<N>>),
    Note(String),
}

impl<N: Node> Host<N> {
    /// The number of this node, from 1. It stays the same after a restart.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// All nodes, including this one.
    pub fn nodes(&self) -> RangeInclusive<NodeId> {
        1..=self.nodes
    }

    /// What the node's clock shows. Like the time of day, it can be wrong and go back.
    pub fn now(&self) -> Duration {
        self.now
    }

    /// A number below `bound`, which the seed decides.
    pub fn random(&mut self, bound: u64) -> u64 {
        below(&mut self.dice, bound)
    }

    /// The node's own disk, which outlives its processes.
    pub fn disk(&self) -> Disk {
        Disk::of(&self.process)
    }

    /// Sends a message over the network, also if it is for this node.
    #[track_caller]
    pub fn send(&mut self, to: NodeId, message: N::Message) {
        assert!(self.nodes().contains(&to), "there is no node {to}: the nodes are 1 to {}", self.nodes);
        self.emit(Effect::Send(to, message));
    }

    /// Answers a request. Its client hears only the first answer of the node that it has asked.
    pub fn reply(&mut self, id: RequestId, response: Response<N>) {
        self.emit(Effect::Reply(id, Some(response)));
    }

    /// Answers that a request has had no effect, and never will. A node that is not sure must stay silent.
    pub fn refuse(&mut self, id: RequestId) {
        self.emit(Effect::Reply(id, None));
    }

    /// Adds a line to what the command `show` tells.
    pub fn note(&mut self, text: impl Into<String>) {
        self.emit(Effect::Note(text.into()));
    }

    fn emit(&mut self, effect: Effect<N>) {
        if self.process.is_alive() {
            self.effects.push(effect);
        }
    }
}
