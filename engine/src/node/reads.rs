//! Snapshots for the requests of a gateway: from which log index on they may read, and when this replica has it.
//!
//! All requests that wait when the node's turn ends share one ReadIndex request. That or its answer may get lost, so the
//! leader is asked again after a while, under a new token. A transaction that takes its snapshot at its first query gets its read
//! index then, and not at BEGIN.

use std::collections::BTreeMap;

use super::Node;
use super::observe::Wait;
use super::protocol::ClientId;
use crate::raft::{Index, Raft};

/// A client, and the number of its request.
pub(super) type Waiter = (ClientId, u64);

impl Node {
    /// Holds back the transactions that begin from now on, or lets them go on. A held request waits as it does for its snapshot, so
    /// it can be cancelled and times out.
    pub fn hold_transactions(&mut self, holds: bool) {
        let gateway = &mut self.gateway;
        if holds {
            gateway.reads.held.get_or_insert_default();
            return;
        }
        for (client, request) in gateway.reads.held.take().into_iter().flatten() {
            let session = gateway.sessions.get_mut(&client).filter(|session| session.request == request);
            if let Some(execution) = session.and_then(|session| session.waiting.take_execution()) {
                gateway.router.follow(&self.raft);
                gateway.begin_transaction(client, execution, &self.machine, &mut self.out);
            }
        }
    }
}

#[derive(Default)]
pub(super) struct Reads {
    /// What the node had applied when it last knew no leader. No leader can answer a later question with less.
    pub least_index: Index,
    /// `None` unless the node [holds back transactions](Node::hold_transactions).
    pub held: Option<Vec<Waiter>>,
    /// Requests for the next ReadIndex request.
    waiting: Vec<Waiter>,
    next_token: u64,
    /// ReadIndex requests without an answer, by token.
    asked: BTreeMap<u64, Group>,
    /// Requests whose read index is confirmed, until the replica has applied it.
    confirmed: Vec<(Index, Vec<Waiter>)>,
}

/// One ReadIndex request, and the requests that share it.
struct Group {
    waiting: Vec<Waiter>,
    /// The tick at which the leader was asked.
    asked: u64,
    least_index: Index,
}

impl Reads {
    pub fn under_way(&self) -> usize {
        self.waiting.len() + self.asked.len() + self.confirmed.len()
    }

    pub fn add(&mut self, waiter: Waiter) {
        self.waiting.push(waiter);
    }

    /// Whether requests wait for [`Reads::ask`].
    pub fn are_to_ask(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Asks the leader for one read index for all waiting requests. Returns the token of the question.
    pub fn ask(&mut self, now: u64, raft: &mut Raft) -> Option<u64> {
        if self.waiting.is_empty() {
            return None;
        }
        let token = self.next_token;
        self.next_token += 1;
        self.asked.insert(
            token,
            Group { waiting: std::mem::take(&mut self.waiting), asked: now, least_index: self.least_index },
        );
        raft.read(token);
        Some(token)
    }

    /// Lets the requests ask again for which the leader was asked too long ago. A late answer is then ignored.
    pub fn ask_again(&mut self, is_late: impl Fn(u64) -> bool) {
        if self.asked.is_empty() {
            return;
        }
        for (_, group) in self.asked.extract_if(.., |_, group| is_late(group.asked)) {
            probe!("a late read was asked for again");
            self.waiting.extend(group.waiting);
        }
    }

    /// Stops asking for the requests that have no read index yet, because all of them have failed.
    pub fn forget_unconfirmed(&mut self) {
        self.waiting.clear();
        self.asked.clear();
    }

    /// The requests that wait for the answer under `token`.
    pub fn waiting_for(&self, token: u64) -> &[Waiter] {
        self.asked.get(&token).map_or(&[], |group| &group.waiting)
    }

    pub fn next_token(&self) -> u64 {
        self.next_token
    }

    /// For how many ticks the oldest question has had no answer.
    pub fn longest_wait(&self, now: u64) -> u64 {
        self.asked.values().map(|group| now - group.asked).max().unwrap_or(0)
    }

    /// The lowest read index that can answer `token`, if that is still asked for.
    pub fn least_index_for(&self, token: u64) -> Option<Index> {
        self.asked.get(&token).map(|group| group.least_index)
    }

    /// What a request waits for, if it is here.
    pub fn wait_of(&self, waiter: Waiter) -> Option<Wait> {
        let asking = self.asked.values().flat_map(|group| &group.waiting).chain(&self.waiting);
        if asking.chain(self.held.iter().flatten()).any(|other| *other == waiter) {
            return Some(Wait::ReadIndex);
        }
        self.confirmed.iter().find(|(_, waiting)| waiting.contains(&waiter)).map(|(index, _)| Wait::Entry(*index))
    }

    /// The leader has confirmed `index` for the requests under `token`. A token without requests was answered before,
    /// or replaced by a new one.
    pub fn confirm(&mut self, token: u64, index: Index) {
        if let Some(group) = self.asked.remove(&token) {
            self.release(index, group.waiting);
        }
    }

    /// Lets requests read once the replica has applied `index`.
    pub fn release(&mut self, index: Index, waiting: Vec<Waiter>) {
        self.confirmed.push((index, waiting));
    }

    pub fn has_confirmed(&self) -> bool {
        !self.confirmed.is_empty()
    }

    /// Whether [`Reads::take_ready`] has any.
    pub fn are_ready(&self, applied: Index) -> bool {
        self.confirmed.iter().any(|(index, _)| *index <= applied)
    }

    /// Takes the requests whose read index the replica has applied.
    pub fn take_ready(&mut self, applied: Index) -> Vec<Waiter> {
        let is_ready = |(index, _): &mut (Index, Vec<Waiter>)| {
            if *index > applied {
                probe!("a read waited for its replica to catch up");
            }
            *index <= applied
        };
        self.confirmed.extract_if(.., is_ready).flat_map(|(_, waiting)| waiting).collect()
    }
}
