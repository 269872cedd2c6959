//! A gateway's end of its link to the lock table.

use std::collections::VecDeque;

use super::super::protocol::ClientId;
use super::stream::Stream;
use super::{Answered, Call, Content, LockMessage};
use crate::raft::{NodeId, Raft, Term};

pub(in crate::node) struct Link {
    pub number: u64,
    /// `None` until a leader is known.
    leader: Option<(NodeId, Term)>,
    instance: Option<u64>,
    has_expired: bool,
    pub(super) calls: Stream<(ClientId, Call)>,
    /// The answers that wait until the replica has applied their index.
    pub(super) answers: VecDeque<Answered>,
}

impl Link {
    /// No other link of any gateway may have the same number.
    pub(super) fn new(number: u64) -> Self {
        Self {
            number,
            leader: None,
            instance: None,
            has_expired: false,
            calls: Stream::new(),
            answers: VecDeque::new(),
        }
    }

    /// The term of the leader at the other end.
    pub(super) fn term(&self) -> Option<Term> {
        self.leader.map(|(_, term)| term)
    }

    /// Returns false if the link has ended.
    pub(super) fn follow(&mut self, raft: &Raft) -> bool {
        let leader = raft.leader().map(|leader| (leader, raft.term()));
        self.leader = self.leader.or(leader);
        !self.has_expired && (leader.is_none() || leader == self.leader)
    }

    pub fn step(&mut self, message: LockMessage) {
        let LockMessage { link, instance, content: Content::Answers(answers), .. } = message else { return };
        if link != self.number {
            return;
        }
        self.instance = self.instance.or(instance);
        if instance == self.instance {
            self.answers.extend(self.calls.receive(answers).map(|(_, answered)| answered));
        } else {
            probe!("a gateway learns that its locks have expired");
            self.has_expired = true;
        }
    }

    /// The message that is due, if it is one to the node itself, or to another one.
    pub fn send(&mut self, from: NodeId, to_itself: bool) -> Option<LockMessage> {
        let (to, term) = self.leader.filter(|(leader, _)| (*leader == from) == to_itself)?;
        let content = Content::Calls(self.calls.send()?);
        Some(LockMessage { from, to, term, link: self.number, instance: self.instance, content })
    }
}
