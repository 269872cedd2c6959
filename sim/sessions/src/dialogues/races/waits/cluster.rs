//! Nodes in memory that move only when they are told to. Time stands still between ticks, and messages arrive in order
//! unless they are held.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use engine::disk::{AnyDisk, MemDisk};
use engine::mvcc::Version;
use engine::node::protocol::{ClientId, Message, Reply};
use engine::node::{self, Config, Decided, GatewayOptions, Input, Job, Node, Outcome, Ready, Retention};
use engine::raft::{self, NodeId, Term};
use engine::sql::Output;
use engine::storage::AnyStorage;

use crate::scene::Scene;
use sim_hardware::draw::chance;

const HEALTHY: &str = "a node in memory does not fail";
pub const RETENTION: u64 = 2;

/// What is held of one node.
#[derive(Clone, Copy, Debug)]
pub enum Traffic {
    All,
    Locks,
    IncomingLocks,
    /// Its replica falls behind its locks.
    IncomingRaft,
    Jobs,
}

#[derive(Clone)]
enum Parcel {
    Message(Message),
    Job(NodeId, Box<Job>),
}

pub enum Event {
    /// The first replica has applied a commit. This comes before all replies that depend on it.
    Commit {
        client: ClientId,
        snapshot: Version,
        position: Version,
        term: Term,
        output: Output,
    },
    Reply(Arc<Reply>),
}

pub struct Cluster {
    pub nodes: Vec<Node>,
    pub hold: Option<(NodeId, Traffic)>,
    pub events: VecDeque<Event>,
    pub ticks: u64,
    under_way: VecDeque<Parcel>,
    held: Vec<Parcel>,
    /// The last entry that any node has applied.
    applied: Version,
    ready: Ready,
}

impl Cluster {
    /// Unless garbage collection `follows_readers`, it keeps only the last [`RETENTION`] positions.
    pub fn new(scene: &mut Scene, size: NodeId, gateway: &GatewayOptions, follows_readers: bool) -> Self {
        let retention = (!follows_readers || chance(&mut scene.cuts, 300_000)).then_some(RETENTION);
        let open = |id| {
            let peers: BTreeSet<NodeId> = (1..=size).filter(|&peer| peer != id).collect();
            let raft = raft::Options { heartbeat_ticks: 5, ..raft::Options::default() };
            let config = Config {
                peers,
                raft,
                gateway: gateway.clone(),
                retention,
                history: (follows_readers && retention.is_some()).then(Retention::default),
                tuning: node::Tuning::passive(),
                ..Config::new(id)
            };
            let (disk, seed) = (AnyDisk::local(MemDisk::new()), scene.below(1 << 30) as u64);
            node::format(&disk).expect(HEALTHY);
            Node::open(config, disk, seed, &mut |_, _| Ok(AnyStorage::in_memory())).expect(HEALTHY)
        };
        let (hold, events, ticks, under_way, held, applied, ready) = Default::default();
        Self { nodes: (1..=size).map(open).collect(), hold, events, ticks, under_way, held, applied, ready }
    }

    pub fn node(&self, id: NodeId) -> &Node {
        &self.nodes[usize::from(id) - 1]
    }

    pub fn node_mut(&mut self, id: NodeId) -> &mut Node {
        &mut self.nodes[usize::from(id) - 1]
    }

    /// The leader and its term, if all nodes follow it and have applied its log.
    pub fn leader(&self) -> Option<(NodeId, Term)> {
        let leader = self.node(self.nodes[0].raft().leader()?).raft();
        let state = (Some(leader.id()), leader.term(), leader.last_index());
        let all_follow =
            self.nodes.iter().all(|node| (node.raft().leader(), node.raft().term(), node.machine().applied()) == state);
        all_follow.then(|| (leader.id(), leader.term()))
    }

    pub fn input(&mut self, id: NodeId, input: Input) {
        self.node_mut(id).step(input).expect(HEALTHY);
        self.end_turn(id);
    }

    pub fn tick(&mut self) {
        self.ticks += 1;
        for id in 1..=self.nodes.len() as NodeId {
            self.input(id, Input::Tick);
        }
    }

    /// Asks whoever leads to hand over to a node.
    pub fn hand_over(&mut self, to: NodeId) {
        for id in 1..=self.nodes.len() as NodeId {
            if self.node_mut(id).transfer_leadership(Some(to)).is_ok() {
                self.end_turn(id);
            }
        }
    }

    fn end_turn(&mut self, id: NodeId) {
        let node = &mut self.nodes[usize::from(id) - 1];
        let mut has_more = true;
        while has_more {
            // A sole node commits at the end of its turn, after the replies that have let the commit through.
            let early = if node.machine().applied() <= self.applied { node.pending_replies().len() } else { 0 };
            has_more = node.ready(&mut self.ready).expect(HEALTHY);
            self.events.extend(self.ready.replies.drain(..early).map(Event::Reply));
            for (index, decided) in &self.ready.applied {
                if let Some(Decided { client, transaction, fate: Ok(position) }) = *decided
                    && position > self.applied
                    && let Some(Outcome::Committed { snapshot, output, .. }) =
                        node.machine().outcome(client, transaction).expect(HEALTHY)
                {
                    let term = node.raft().term_at(position).expect("the log is never compacted");
                    self.events.push_back(Event::Commit { client, snapshot, position, term, output });
                }
                self.applied = self.applied.max(*index);
            }
            self.events.extend(self.ready.replies.drain(..).map(Event::Reply));
            self.under_way.extend(self.ready.messages.drain(..).map(Parcel::Message));
            self.under_way.extend(self.ready.jobs.drain(..).map(|job| Parcel::Job(id, Box::new(job))));
        }
    }

    /// Delivers or holds the next message or job. Returns false if there is none.
    pub fn deliver(&mut self) -> bool {
        match self.under_way.pop_front() {
            None => return false,
            Some(parcel) if self.holds(&parcel) => self.held.push(parcel),
            Some(Parcel::Message(message)) => self.input(message.to(), Input::Peer(message)),
            Some(Parcel::Job(id, job)) => {
                let done = job.run(&self.node(id).replica(), &|| {});
                self.input(id, Input::Done(Box::new(done)));
            }
        }
        true
    }

    fn holds(&self, parcel: &Parcel) -> bool {
        let Some((id, traffic)) = self.hold else { return false };
        match (traffic, parcel) {
            (Traffic::Jobs, Parcel::Job(node, _)) => *node == id,
            (Traffic::All, Parcel::Message(message))
            | (Traffic::Locks, Parcel::Message(message @ Message::Locks(_))) => {
                message.from() == id || message.to() == id
            }
            (Traffic::IncomingLocks, Parcel::Message(message @ Message::Locks(_)))
            | (Traffic::IncomingRaft, Parcel::Message(message @ Message::Raft(_))) => message.to() == id,
            _ => false,
        }
    }

    /// Loses, repeats and reorders the held messages.
    pub fn garble(&mut self, scene: &mut Scene) {
        let loses_all = scene.one_in(3);
        for parcel in std::mem::take(&mut self.held) {
            let copies = match parcel {
                Parcel::Job(..) => 1,
                Parcel::Message(_) if loses_all => 0,
                Parcel::Message(_) => scene.choose(&[0, 0, 1, 2]),
            };
            for copy in std::iter::repeat_n(parcel, copies) {
                self.held.insert(scene.below(self.held.len() + 1), copy);
            }
        }
    }

    pub fn end_hold(&mut self) {
        self.hold = None;
        for parcel in self.held.drain(..).rev() {
            self.under_way.push_front(parcel);
        }
    }
}
