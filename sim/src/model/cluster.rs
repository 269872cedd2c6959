//! A state of the model, and the steps from it.
//!
//! A step is one input of one node, with its sync. A crash before the sync equals the loss of the input, and a crash after it
//! the loss of the output. A message is lost by never arriving. Each pre-vote succeeds, and no node refuses a vote because it
//! hears a leader: both only prevent elections, so the model has more schedules without them, and fewer states.

use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use engine::raft::{Envelope, HardState, Message, NodeId, Nonce, Options, Plan, Raft, Recovered, Role, Timer};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3Default;

use super::bounds::{Bounds, Event};
use super::rules::{self, History, Rule};

/// A part that many states share, with its hash.
#[derive(Clone, Debug, PartialEq)]
struct Shared<T>(u64, Arc<T>);

impl<T: Hash> From<T> for Shared<T> {
    fn from(value: T) -> Self {
        let mut hasher = Xxh3Default::new();
        value.hash(&mut hasher);
        Self(hasher.finish(), Arc::new(value))
    }
}

impl<T> Hash for Shared<T> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.0.hash(hasher);
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.1
    }
}

/// Messages are named by their position in the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    Deliver(usize),
    Duplicate(usize),
    /// An event with its node and the peer. Without a peer, the node is named twice.
    Event(Event, NodeId, NodeId),
}

#[derive(Clone, Debug, PartialEq, Hash)]
pub struct Cluster {
    nodes: Vec<Shared<Raft>>,
    /// By sender, receiver and age.
    network: Vec<Shared<Envelope>>,
    /// How often each event can still happen.
    left: [u8; Event::COUNT],
    history: Shared<History>,
    pub broken: Option<Rule>,
}

fn start(id: NodeId, bounds: &Bounds, recovered: Recovered) -> Raft {
    let peers = (1..=bounds.nodes - bounds.joining).filter(|&peer| peer != id).collect();
    // One entry at a time leaves the most different logs.
    let options =
        Options { max_entries_per_append: 1, max_inflight_entries: bounds.window as u64, ..Options::default() };
    let mut node = Raft::new(id, peers, options, 0, recovered);
    node.forget_timeouts();
    node
}

fn empty(recovering: Option<Nonce>) -> Recovered {
    Recovered { hard_state: HardState { recovering, ..HardState::default() }, entries: Vec::new() }
}

impl Cluster {
    pub fn new(bounds: &Bounds) -> Self {
        let node = |id| start(id, bounds, empty((id > bounds.nodes - bounds.joining).then_some(Nonce::MAX))).into();
        let (nodes, mut left) = ((1..=bounds.nodes).map(node).collect(), [0; Event::COUNT]);
        left[Event::Campaign as usize] = 1;
        let cluster = Self { nodes, network: Vec::new(), left, history: History::default().into(), broken: None };
        let mut cluster = cluster.after(Action::Event(Event::Campaign, 1, 1), bounds).expect("a voter can campaign");
        while bounds.elected && !cluster.network.is_empty() && cluster.broken.is_none() {
            cluster = cluster.after(Action::Deliver(0), bounds).expect("a message can arrive");
        }
        bounds.events.iter().for_each(|(&event, &count)| cluster.left[event as usize] = count);
        cluster
    }

    fn node(&self, id: NodeId) -> &Raft {
        &self.nodes[usize::from(id) - 1]
    }

    pub fn is_complete(&self) -> bool {
        let is_done = |node: &Shared<Raft>| {
            node.role() == Role::Leader && node.commit_index() == node.last_index() && node.are_members_final()
        };
        self.left == [0; Event::COUNT] && self.nodes.iter().any(is_done)
    }

    pub fn actions(&self, actions: &mut Vec<Action>) {
        use Event::{Campaign, Change, Compact, Crash, Duplicate, Heartbeat, Propose, Read, Restore, Transfer, Wipe};
        if self.broken.is_some() {
            return;
        }
        let is_left = |event: Event| self.left[event as usize] > 0;
        actions.extend((0..self.network.len()).map(Action::Deliver));
        actions.extend((0..self.network.len()).filter(|_| is_left(Duplicate)).map(Action::Duplicate));
        for node in &self.nodes {
            let (id, leads) = (node.id(), node.role() == Role::Leader);
            let mut offer = |event, peer, is_possible| {
                actions.extend((is_possible && is_left(event)).then_some(Action::Event(event, id, peer)));
            };
            for event in [Campaign, Crash, Read, Wipe] {
                offer(event, id, true);
            }
            for event in [Heartbeat, Propose, Change] {
                offer(event, id, leads);
            }
            offer(Compact, id, node.commit_index() > node.base_index());
            for peer in self.nodes.iter().filter(|peer| peer.id() != id) {
                offer(Transfer, peer.id(), leads);
                // A snapshot can arrive long after it was needed.
                offer(Restore, peer.id(), !leads && peer.commit_index() > node.commit_index());
            }
        }
    }

    /// The state after one of the [actions](Self::actions). `None` if its node refuses.
    pub fn after(&self, action: Action, bounds: &Bounds) -> Option<Self> {
        let mut next = self.clone();
        let result = catch_unwind(AssertUnwindSafe(|| {
            let node = match action {
                Action::Deliver(position) => self.receive(&next.network.remove(position)),
                Action::Duplicate(position) => {
                    next.left[Event::Duplicate as usize] -= 1;
                    self.receive(&self.network[position])
                }
                Action::Event(event, id, peer) => {
                    next.left[event as usize] -= 1;
                    Ok(self.meet(event, id, self.node(peer), bounds)?)
                }
            };
            Some(node.and_then(|node| next.end_turn(node, bounds)))
        }));
        next.broken = result.unwrap_or(Some(Err(rules::ASSERTIONS)))?.err();
        Some(next)
    }

    fn receive(&self, envelope: &Envelope) -> Result<Raft, Rule> {
        let mut node = self.node(envelope.to).clone();
        if matches!(envelope.message, Message::Vote { .. }) && envelope.term > node.term() {
            node.expire(Timer::Silence);
        }
        node.step(envelope.clone()).map(|()| node).map_err(|_| rules::AMNESIA)
    }

    fn meet(&self, event: Event, id: NodeId, peer: &Raft, bounds: &Bounds) -> Option<Raft> {
        let (mut node, left) = (self.node(id).clone(), self.left[event as usize]);
        match event {
            Event::Campaign => {
                let term = node.term() + 1;
                node.expire(Timer::Silence);
                node.expire(Timer::Election);
                for from in 1..=bounds.nodes {
                    node.step(Envelope { from, to: id, term, message: Message::PreVoteGranted })
                        .expect("it names no entry");
                }
                return (node.term() == term).then_some(node);
            }
            Event::Heartbeat => node.expire(Timer::Heartbeat),
            Event::Propose => _ = node.propose([left].into()).ok()?,
            Event::Read => node.read(self.history.committed()),
            Event::Crash => {
                let base = (node.base_index() > 0).then(|| node.base_at(node.base_index()));
                let entries = base.iter().chain(node.persisted_entries()).cloned().collect();
                node = start(id, bounds, Recovered { hard_state: node.hard_state(), entries });
            }
            Event::Wipe => node = start(id, bounds, empty(Nonce::new(left.into()))),
            Event::Compact => node.compact(node.commit_index()),
            Event::Restore => {
                node.restore(peer.base_at(peer.commit_index()), peer.term()).then(|| node.set_lacks_state(false))?;
            }
            Event::Change => {
                node.change_members(Plan::of(bounds.plans[bounds.plans.len() - usize::from(left)].clone())).ok()?;
            }
            Event::Transfer => node.transfer_leadership(Some(peer.id())).ok()?,
            Event::Duplicate => unreachable!("it happens to a message"),
        }
        Some(node)
    }

    fn end_turn(&mut self, mut node: Raft, bounds: &Bounds) -> Result<(), Rule> {
        while node.unpersisted().is_some() {
            node.persisted();
        }
        for envelope in
            node.take_messages().into_iter().filter(|envelope| !matches!(envelope.message, Message::PreVote { .. }))
        {
            let link = (envelope.from, envelope.to);
            let first = self.network.partition_point(|other| (other.from, other.to) < link);
            let end = self.network.partition_point(|other| (other.from, other.to) <= link);
            self.network.insert(end, envelope.into());
            if end - first == bounds.window {
                self.network.remove(first);
            }
        }
        let (id, reads, mut history) = (node.id(), node.take_reads(), History::clone(&self.history));
        node.forget_timeouts();
        if node == *self.node(id) && reads.is_empty() {
            return Ok(());
        }
        self.nodes[usize::from(id) - 1] = node.into();
        history.check(self.node(id), &reads, self.nodes.iter().map(Deref::deref))?;
        if history != *self.history {
            self.history = history.into();
        }
        Ok(())
    }

    /// An action in words, with the state of its node in `next`.
    pub fn describe(&self, action: Action, next: &Self) -> String {
        let (id, what) = match action {
            Action::Deliver(position) | Action::Duplicate(position) => {
                let Envelope { from, to, term, message } = &*self.network[position];
                (*to, format!("gets {} of term {term} from n{from}", scenarios::MessageKind::from(message)))
            }
            Action::Event(event, id, peer) if id == peer => (id, format!("{event:?}")),
            Action::Event(event, id, peer) => (id, format!("{event:?} with n{peer}")),
        };
        let node = next.node(id);
        let role = match node.role() {
            Role::Leader => "leader",
            Role::Candidate | Role::PreCandidate => "candidate",
            Role::Follower { .. } if node.is_recovering() => "recovering",
            Role::Follower { .. } => "follower",
        };
        let terms: Vec<_> = node.persisted_entries().iter().map(|entry| entry.term).collect();
        let (term, base, commit) = (node.term(), node.base_index(), node.commit_index());
        format!(
            "n{id} {what:<36} {role} in term {term}, terms {terms:?} after {base}, commit {commit}, {}",
            node.members()
        )
    }
}
