//! A cluster of nodes for tests. Messages arrive in order, and disks outlive their nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::disk::AnyDisk;
use crate::disk::MemDisk;
use crate::node::protocol::{Message, Reply, Request};
use crate::node::{
    self, Config, Error, Freshness, GatewayOptions, Input, Job, Node, Ready, Retention, Signal, TemporaryFiles, Tuning,
};
use crate::raft::{self, NodeId, Role};
use crate::storage::AnyStorage;
use crate::storage::{self, BitCask, BitCaskOptions, Compression};

pub(super) fn open_store(disk: &AnyDisk, freshness: Freshness) -> Result<AnyStorage, storage::Error> {
    let open = if freshness == Freshness::Kept { BitCask::open } else { BitCask::open_empty };
    open(disk.clone(), "store", BitCaskOptions::default()).map(AnyStorage::BitCask)
}

/// A node that begins no work by itself, with short timeouts.
pub(super) fn quiet(id: NodeId) -> Config {
    Config {
        raft: raft::Options::default(),
        gateway: GatewayOptions::native(),
        flush_every: 4,
        retention: None,
        history: None,
        tuning: Tuning::passive(),
        ..Config::new(id)
    }
}

struct Host {
    disk: MemDisk,
    node: Option<Node>,
    lives: u64,
}

/// The nodes, and the messages between them that have not arrived.
pub(super) struct Cluster {
    hosts: BTreeMap<NodeId, Host>,
    network: Vec<Message>,
    /// The nodes whose hosts carry signals, and the signals with their senders and receivers.
    signalling: BTreeSet<NodeId>,
    signals: Vec<(NodeId, NodeId, Signal)>,
    isolated: BTreeSet<NodeId>,
    /// Whether the network loses proposals.
    pub lose_proposals: bool,
    /// Answers to clients that no test has taken yet.
    pub replies: Vec<Arc<Reply>>,
    /// How many messages the last request needed one after the other, until an answer came.
    pub delays: usize,
    /// Statements that no test has run yet, each with its node.
    pub jobs: Vec<(NodeId, Job)>,
    pub retention: Option<u64>,
    /// With these, the nodes follow their readers.
    pub limits: Option<Retention>,
    pub gateway: GatewayOptions,
    /// For the nodes that start from now on.
    pub compression: Compression,
    pub version: u8,
    pub temporary_files: Option<TemporaryFiles>,
    /// Nodes that have stopped with an error. If it is `None`, such an error fails the test.
    pub stopped: Option<Vec<(NodeId, Error)>>,
}

impl Cluster {
    pub fn new(size: u8) -> Self {
        let host = |id| {
            let disk = MemDisk::new();
            node::format(&disk).unwrap();
            (id, Host { disk, node: None, lives: 0 })
        };
        Self {
            hosts: (1..=size).map(host).collect(),
            network: Vec::new(),
            signalling: BTreeSet::new(),
            signals: Vec::new(),
            isolated: BTreeSet::new(),
            lose_proposals: false,
            replies: Vec::new(),
            delays: 0,
            jobs: Vec::new(),
            retention: None,
            limits: None,
            gateway: GatewayOptions::native(),
            compression: Compression::None,
            version: node::VERSION,
            temporary_files: None,
            stopped: None,
        }
    }

    /// Starts a node that the others have never heard of.
    pub fn join(&mut self, id: NodeId) {
        let disk = MemDisk::new();
        node::format_joining(&disk, id.into()).unwrap();
        self.hosts.insert(id, Host { disk, node: None, lives: 0 });
        self.start(id);
    }

    pub fn ids(&self) -> Vec<NodeId> {
        self.hosts.keys().copied().collect()
    }

    pub fn node(&self, id: NodeId) -> Option<&Node> {
        self.hosts[&id].node.as_ref()
    }

    pub fn node_mut(&mut self, id: NodeId) -> Option<&mut Node> {
        self.hosts.get_mut(&id)?.node.as_mut()
    }

    /// A node's disk. A test can replace it while the node is down.
    pub fn disk(&mut self, id: NodeId) -> &mut MemDisk {
        &mut self.hosts.get_mut(&id).unwrap().disk
    }

    /// Starts a node from its disk.
    pub fn start(&mut self, id: NodeId) {
        self.try_start(id).unwrap();
    }

    pub fn try_start(&mut self, id: NodeId) -> Result<(), Error> {
        let peers = self.hosts.keys().copied().filter(|&peer| peer != id).collect();
        let config = Config {
            peers,
            gateway: self.gateway.clone(),
            retention: self.retention,
            history: self.limits,
            version: self.version,
            temporary_files: self.temporary_files.clone(),
            tuning: Tuning { compression: self.compression, ..Tuning::passive() },
            ..quiet(id)
        };
        let host = self.hosts.get_mut(&id).unwrap();
        assert!(host.node.is_none(), "node {id} runs already");
        host.lives += 1;
        let seed = host.lives * 100 + u64::from(id);
        host.node = Some(Node::open(config, AnyDisk::local(host.disk.clone()), seed, &mut open_store)?);
        Ok(())
    }

    /// Kills a node's process. The page cache survives, and so do all writes.
    pub fn kill(&mut self, id: NodeId) {
        assert!(self.hosts.get_mut(&id).unwrap().node.take().is_some(), "node {id} does not run");
    }

    /// Cuts a node off from its peers, but not from its clients.
    pub fn isolate(&mut self, id: NodeId) {
        self.isolated.insert(id);
    }

    pub fn heal(&mut self) {
        self.isolated.clear();
    }

    /// Lets these nodes exchange signals, as on new connections.
    pub fn connect(&mut self, ids: &[NodeId]) {
        self.signalling.extend(ids);
        for &id in ids {
            ids.iter()
                .filter(|peer| **peer != id)
                .for_each(|peer| self.node_mut(id).unwrap().step(Input::Connected(*peer)).unwrap());
        }
    }

    /// Gives a node an input, and ends its turn.
    pub fn input(&mut self, id: NodeId, input: Input) {
        let host = self.hosts.get_mut(&id).unwrap();
        let Some(node) = &mut host.node else { return };
        if let Err(error) = node.step(input) {
            host.node = None;
            return self.stopped.as_mut().unwrap_or_else(|| panic!("node {id} stops: {error}")).push((id, error));
        }
        let mut ready = Ready::default();
        let mut more = true;
        while more {
            more = node.ready(&mut ready).unwrap();
            if self.signalling.contains(&id) {
                self.signals.extend(ready.signals.drain(..).map(|(to, signal)| (id, to, signal)));
            }
            let lost = |message: &Message| match message {
                Message::Raft(_) | Message::Snapshot(_) | Message::Version { .. } | Message::Readers { .. } => false,
                Message::Propose { .. } => self.lose_proposals,
                Message::Locks(message) => self.lose_proposals && message.to_string().contains("commits"),
            };
            self.network.extend(ready.messages.drain(..).filter(|message| !lost(message)));
            self.replies.append(&mut ready.replies);
            self.jobs.extend(ready.jobs.drain(..).map(|job| (id, job)));
        }
    }

    /// Delivers messages until there are none left.
    pub fn settle(&mut self) {
        for _ in 0..10_000 {
            if self.network.is_empty() && self.signals.is_empty() {
                return;
            }
            self.delays += usize::from(self.replies.is_empty());
            for (from, to, signal) in std::mem::take(&mut self.signals) {
                if self.signalling.contains(&to) && !self.isolated.contains(&from) && !self.isolated.contains(&to) {
                    self.input(to, Input::Signal(from, signal));
                }
            }
            self.deliver();
        }
        panic!("the cluster does not come to rest");
    }

    /// Delivers the messages that are under way, but not their answers.
    pub fn deliver(&mut self) {
        for message in std::mem::take(&mut self.network) {
            if !self.isolated.contains(&message.from()) && !self.isolated.contains(&message.to()) {
                self.input(message.to(), Input::Peer(message));
            }
        }
    }

    /// Sets a node's clock, which does not move by itself.
    pub fn tell_time(&mut self, id: NodeId, time: u64) {
        self.hosts.get_mut(&id).unwrap().node.as_mut().unwrap().tell_clocks(time, time);
    }

    pub fn tick(&mut self, id: NodeId) {
        self.input(id, Input::Tick);
        self.settle();
    }

    pub fn request(&mut self, id: NodeId, request: Request) {
        self.delays = 0;
        self.input(id, Input::Client(request));
        self.settle();
    }

    /// Advances time on all nodes until one that is not isolated leads, and returns it.
    pub fn elect(&mut self) -> NodeId {
        for _ in 0..200 {
            for id in self.ids() {
                let leads = self.node(id).is_some_and(|node| node.raft().role() == Role::Leader);
                if leads && !self.isolated.contains(&id) {
                    return id;
                }
            }
            self.ids().into_iter().for_each(|id| self.tick(id));
        }
        panic!("nobody is elected");
    }
}
