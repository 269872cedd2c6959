//! Connects a node to the other nodes of its cluster.
//!
//! Each pair of nodes has one connection, which either of them dials. A connection that is silent for three seconds is dropped and
//! dialled again. Messages for a node without a connection get lost, which Raft allows.
//!
//! A new node asks any member for an id (`joining`), stores it, and connects to all members. The leader then makes it a learner,
//! and a voter once it has applied the log. The ids and the removals are in the [roster](engine::node::Roster), and the addresses
//! in `node.json` (`membership`).
//!
//! | module | what it does |
//! | --- | --- |
//! | `frame` | the bytes on a peer port |
//! | `network`, `connection` | the tasks that dial, accept, read and write |
//! | `peers` | which connections the node has, and whom it refuses |
//! | `founding`, `joining`, `copies` | how a directory becomes a member, and when it must not act as one |
//! | `handover` | moves the lead without failing transactions |
//! | `orders`, `status`, `backup`, `operator` | what operators can ask, and their client |

mod backup;
mod connection;
mod copies;
mod founding;
mod frame;
mod handover;
mod joining;
mod membership;
mod network;
mod operator;
mod orders;
mod peers;
mod status;

use std::collections::BTreeSet;

use engine::node::Node;
use engine::node::protocol::Message;
use engine::node::{self, Input, Roster};
use engine::raft::{NodeId, Raft};
use tokio::sync::mpsc::UnboundedSender;

pub use backup::{BackupRequest, backup_of_stopped};
use connection::ConnectionId;
pub use copies::require_original;
use founding::Founding;
pub use founding::{found, found_on, found_unconfirmed};
use frame::{Frame, Hello, Refusal, Signal};
use handover::Handover;
pub use joining::enroll;
use membership::Doubt;
pub use membership::{ClusterId, Contact, Enrolment, Membership};
pub use network::{Addresses, Network, Reception};
pub use operator::{ControlSocket, Operator, OperatorError, Remote};
pub use orders::{Answer, Order, Orders};
use peers::Peers;
pub use status::{Checks, Member, MemberState, Role, Status};

use crate::directory::{Description, Place};
use crate::failure::Error;
use crate::hub::Hub;
use crate::runtime::Socket;

/// What the tasks of connections tell their node.
pub enum Event {
    Accepted { hello: Hello, socket: Socket },
    Dialled { address: String, result: std::io::Result<(Hello, Socket)> },
    Frame(ConnectionId, Frame),
    Closed(ConnectionId),
}

/// A node's part in its cluster, beside Raft.
pub struct Cluster {
    id: NodeId,
    place: Place,
    /// The rest of `node.json`.
    description: Description,
    membership: Membership,
    /// Whether `membership` has changed since it was stored.
    is_dirty: bool,
    /// As of the last tick.
    roster: Roster,
    peers: Peers,
    founding: Founding,
    /// Where the peers knew the node before this start, if it has moved.
    former_address: Option<String>,
    pub handover: Handover,
    /// Whether the node had its vote when it started.
    was_voter: bool,
    is_removed: bool,
    /// Takes the ids of the nodes that have left, once in each process.
    departed: UnboundedSender<NodeId>,
    forgotten: BTreeSet<NodeId>,
}

impl Cluster {
    /// Notes a new start of the node, durably. A node that is in no cluster founds one.
    pub fn start(
        place: Place,
        mut description: Description,
        Addresses { peer, sql }: Addresses,
        network: &Network,
        hub: &Hub,
        departed: UnboundedSender<NodeId>,
    ) -> Result<Self, Error> {
        let (id, join) = (description.id.get(), hub.settings.get().join.clone());
        let mut membership = match description.cluster.take() {
            Some(membership) => membership,
            None if !join.is_empty() => return Err(Error::JoinWithData(place.path)),
            None => founding::new_cluster(id, &*hub.runtime)?,
        };
        let founding = Founding::new(&membership, &join);
        let former_address = membership.former_address(id, &peer).map(String::from);
        membership.starts.add(hub.runtime.random()?);
        membership.contacts.insert(id, Contact { start: membership.starts.last().number, peer, sql });
        let cluster = Self {
            id,
            place,
            description,
            was_voter: membership.voters.contains(&id),
            membership,
            is_dirty: false,
            roster: Roster::default(),
            peers: Peers::new(network.clone(), hub.clone(), join),
            founding,
            former_address,
            handover: Handover::default(),
            is_removed: false,
            departed,
            forgotten: BTreeSet::new(),
        };
        cluster.store()?;
        Ok(cluster)
    }

    fn store(&self) -> Result<(), Error> {
        Ok(self.place.write(&self.description.with(&self.membership))?)
    }

    /// Fails, and makes all later starts on this directory fail too.
    fn end_for_good(&mut self, doubt: Doubt) -> Result<(), Error> {
        self.membership.doubt = Some(doubt);
        self.store()?;
        self.membership.require_standing(&self.place.path, self.id)
    }

    fn hello(&self) -> Hello {
        Hello { cluster: self.membership.id, id: self.id, starts: self.membership.starts.clone() }
    }

    pub fn is_removed(&self) -> bool {
        self.is_removed
    }

    fn reaches(&self, id: NodeId) -> bool {
        id == self.id || self.peers.connections.contains_key(&id)
    }

    pub fn tick(&mut self, node: &mut Node) -> Result<(), Error> {
        self.roster = node.roster(self.membership.id.0)?;
        node.follow_roster(&self.roster, self.peers.connections.keys().copied());
        self.is_removed |= node.has_left(&self.roster, self.id);
        self.forget_departed(node);
        if !self.is_dirty {
            node.tell_voters(&self.membership.voters);
        }
        let raft = node.raft();
        if raft.has_changed_members() && raft.are_members_final() && raft.members().voters != self.membership.voters {
            self.membership.voters = raft.members().voters.clone();
            self.is_dirty = true;
        }
        self.handover.tick(node);
        self.founding.tick();
        self.tick_peers();
        Ok(())
    }

    fn forget_departed(&mut self, node: &Node) {
        for id in self.roster.retired().filter(|id| *id != self.id && node.has_left(&self.roster, *id)) {
            if !self.forgotten.insert(id) {
                continue;
            }
            if self.membership.contacts.remove(&id).is_some() {
                engine::probe!("a server learns that a node has left");
                tracing::info!(id, "a node has left the cluster");
                self.membership.met.remove(&id);
                self.is_dirty = true;
            }
            if let Some(mut connection) = self.peers.connections.remove(&id) {
                connection.signal(&Signal::Refused(Refusal::Removed));
                connection.flush();
            }
            // Nobody listens while the process ends.
            let _ = self.departed.send(id);
        }
    }

    pub fn take(&mut self, event: Event, node: &mut Node) -> Result<(), Error> {
        match event {
            Event::Accepted { hello, socket } => self.meet(&hello, socket, None)?,
            Event::Dialled { address, result } => self.dialled(&address, result)?,
            Event::Frame(connection, frame) if self.peers.is_current(connection) => {
                self.take_frame(connection.peer, frame, node)?;
            }
            // It was dropped, or another connection has replaced it.
            Event::Frame(..) => {}
            Event::Closed(connection) => self.peers.closed(connection),
        }
        if let Some(peer) = self.peers.to_greet.take() {
            node.step(Input::Connected(peer))?;
        }
        Ok(())
    }

    fn take_frame(&mut self, from: NodeId, frame: Frame, node: &mut Node) -> Result<(), Error> {
        match frame {
            Frame::Message(message) if (message.from(), message.to()) == (from, self.id) => {
                node.step(Input::Peer(message))?;
            }
            Frame::Message(_) => tracing::warn!(from, "dropped a message between other nodes"),
            Frame::Signal(Signal::Ping) => {}
            Frame::Signal(Signal::Contacts(contacts)) => self.learn(from, contacts),
            Frame::Signal(Signal::Refused(refusal)) => self.refused(from, refusal)?,
            Frame::Signal(Signal::HoldTransactions) => self.handover.begin_to_hold(node.raft()),
            Frame::Signal(Signal::Transfer(to)) => self.hand_over(to, node.raft()),
            Frame::Signal(Signal::Node(signal)) => node.step(Input::Signal(from, signal))?,
        }
        Ok(())
    }

    /// Begins a handover, if this node leads.
    fn hand_over(&mut self, to: Option<NodeId>, raft: &Raft) {
        if self.handover.begin(to, raft) {
            self.peers.broadcast(&Signal::HoldTransactions);
        }
    }

    fn signal(&mut self, to: NodeId, signal: &Signal) {
        if let Some(connection) = self.peers.connections.get_mut(&to) {
            connection.signal(signal);
        }
    }

    /// Sends the signals and the messages of a turn.
    pub fn send(&mut self, signals: Vec<(NodeId, node::Signal)>, messages: &[Message]) -> Result<(), Error> {
        if std::mem::take(&mut self.is_dirty) {
            self.is_dirty = !crate::space::fits(self.store())?;
        }
        // The node promises nothing to a peer that it could forget.
        let messages = if self.is_dirty { &[] } else { messages };
        for (to, signal) in signals {
            self.signal(to, &Signal::Node(signal));
        }
        for message in messages {
            if let Some(connection) = self.peers.connections.get_mut(&message.to()) {
                connection.send(message);
            }
        }
        self.peers.connections.values_mut().for_each(connection::Connection::flush);
        Ok(())
    }
}
