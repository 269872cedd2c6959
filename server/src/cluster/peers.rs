//! Which connections a node has: whom it dials, whom it refuses, and what it does when it is refused.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use engine::raft::NodeId;

use super::connection::{Connection, ConnectionId};
use super::frame::{Hello, Refusal, Signal};
use super::membership::Doubt;
use super::{Cluster, Contact, Event, Network};
use crate::failure::Error;
use crate::hub::{Hub, Message};
use crate::runtime::Socket;

/// Every 200 ms, a node dials those that it has no connection to.
const DIAL_TICKS: u64 = 8;

/// Every 500 ms it shows that it is alive, and it drops a connection after 3 s of silence.
const PING_TICKS: u64 = 20;
const SILENT_TICKS: u32 = 120;

/// A node ends if a peer has said for 10 s that another process has its id. One that has died is forgotten much earlier.
const RIVAL_TICKS: u64 = 400;

/// A node warns of strangers and unreachable peers at most every 10 s.
const WARNING_TICKS: u64 = 400;

pub struct Peers {
    network: Network,
    hub: Hub,
    pub connections: BTreeMap<NodeId, Connection>,
    /// The addresses of `--join`. They are dialled while a contact is out of reach, in case that is out of date.
    join: Vec<String>,
    dialling: BTreeSet<String>,
    /// The ticks at which a peer has first and last refused this node for a rival.
    rivals: BTreeMap<NodeId, (u64, u64)>,
    /// The peer of a new connection, until the node has greeted it.
    pub to_greet: Option<NodeId>,
    opened: u64,
    now: u64,
    next_warning: u64,
}

impl Peers {
    pub fn new(network: Network, hub: Hub, join: Vec<String>) -> Self {
        Self {
            network,
            hub,
            connections: BTreeMap::new(),
            join,
            dialling: BTreeSet::new(),
            rivals: BTreeMap::new(),
            to_greet: None,
            opened: 0,
            now: 0,
            next_warning: 0,
        }
    }

    pub fn is_current(&self, id: ConnectionId) -> bool {
        self.connections.get(&id.peer).is_some_and(|connection| connection.id == id)
    }

    pub fn closed(&mut self, id: ConnectionId) {
        if self.is_current(id) {
            engine::probe!("a server has lost its connection to a peer");
            tracing::info!(id.peer, "lost the connection to a node");
            self.connections.remove(&id.peer);
        }
    }

    pub fn broadcast(&mut self, signal: &Signal) {
        self.connections.values_mut().for_each(|connection| connection.signal(signal));
    }

    fn dial(&mut self, address: String, own: Hello) {
        if self.dialling.insert(address.clone()) {
            let (network, hub) = (self.network.clone(), self.hub.clone());
            self.hub.spawn_vital("a task that dials a peer", async move {
                let result = network.meet(&address, own).await;
                hub.send(Message::Peer(Event::Dialled { address, result }));
            });
        }
    }

    fn warn(&mut self, text: &str) {
        if self.now >= self.next_warning {
            self.next_warning = self.now + WARNING_TICKS;
            tracing::warn!("{text}");
        }
    }
}

impl Cluster {
    pub(super) fn tick_peers(&mut self) {
        let peers = &mut self.peers;
        for (peer, _) in peers.connections.extract_if(.., |_, connection| connection.tick() >= SILENT_TICKS) {
            engine::probe!("a server has dropped a silent peer");
            tracing::info!(peer, "dropped the connection to a silent node");
        }
        if peers.now.is_multiple_of(PING_TICKS) {
            peers.broadcast(&Signal::Ping);
        }
        if peers.now.is_multiple_of(DIAL_TICKS) {
            for address in self.addresses_to_dial() {
                self.peers.dial(address, self.hello());
            }
        }
        self.peers.now += 1;
    }

    fn addresses_to_dial(&self) -> Vec<String> {
        let addresses = |is_reached| {
            let contacts = self.membership.contacts.iter().filter(move |(id, _)| self.reaches(**id) == is_reached);
            contacts.map(|(_, contact)| contact.peer.clone())
        };
        let mut missing: Vec<String> = addresses(false).collect();
        if !missing.is_empty() || self.peers.connections.is_empty() {
            missing.extend(self.peers.join.iter().filter(|join| addresses(true).all(|known| known != **join)).cloned());
        }
        // If the rival answers there, it is the original. To wait for the peers would let this copy in when that restarts.
        if !self.peers.rivals.is_empty() {
            missing.push(self.known_address().into());
        }
        missing
    }

    /// Where the peers have known this node until it started.
    fn known_address(&self) -> &str {
        self.former_address.as_deref().unwrap_or(&self.membership.contacts[&self.id].peer)
    }

    pub(super) fn dialled(&mut self, address: &str, result: io::Result<(Hello, Socket)>) -> Result<(), Error> {
        self.peers.dialling.remove(address);
        match result {
            Ok((hello, socket)) => return self.meet(&hello, socket, Some(address)),
            Err(error) => {
                let known = self.membership.contacts.iter().find(|(_, contact)| contact.peer == address);
                let node = known.map_or("the node".into(), |(id, _)| format!("node {id}"));
                self.peers.warn(&format!("cannot reach {node} at {address}: {error}"));
            }
        }
        Ok(())
    }

    /// Decides on a new connection. `dialled` is its address, if this node has dialled it.
    pub(super) fn meet(&mut self, hello: &Hello, socket: Socket, dialled: Option<&str>) -> Result<(), Error> {
        let (peer, start) = (hello.id, hello.starts.last());
        if hello.cluster != self.membership.id {
            let (own, other) = (self.membership.id.to_string(), hello.cluster.to_string());
            // Without other contacts, the address is one of `--join`.
            if let Some(address) = dialled.filter(|_| self.membership.contacts.len() == 1) {
                return Err(Error::OtherCluster { address: address.into(), own, other });
            }
            self.peers.warn(&format!("refused node {peer} of cluster {other}: this node belongs to cluster {own}"));
            return self.note_stranger(hello);
        }
        let is_rival = peer == self.id && start != self.membership.starts.last();
        // Unless a peer prefers the rival, that may run on the directory which this node left behind when it moved.
        if is_rival && !self.peers.rivals.is_empty() && dialled == Some(self.known_address()) {
            return self.end_for_good(Doubt::Copy { by: peer });
        }
        // A node can be among the addresses that it joins.
        if peer == self.id || peer == 0 {
            return Ok(());
        }
        let dialled_by = if dialled.is_some() { self.id } else { peer };
        let existing = self.peers.connections.get(&peer);
        // If both have dialled at once, both keep the connection of the higher id. A node with two names is dialled twice.
        if existing.is_some_and(|existing| existing.start == start && existing.dialled_by >= dialled_by) {
            return Ok(());
        }
        let refusal = if self.forgotten.contains(&peer) {
            Some(Refusal::Removed)
        } else if self.membership.met.get(&peer).is_some_and(|met| !hello.starts.include(*met)) {
            Some(Refusal::Copy)
        } else {
            existing.filter(|existing| existing.start != start).map(|_| Refusal::Running)
        };
        self.peers.opened += 1;
        let id = ConnectionId { peer, number: self.peers.opened };
        let mut connection = Connection::open(id, start, dialled_by, socket, self.peers.hub.clone());
        if let Some(refusal) = refusal {
            let reason = match refusal {
                Refusal::Removed => "it was removed",
                Refusal::Copy => "its directory is a copy",
                Refusal::Running => "another process with its id is still connected",
            };
            self.peers.warn(&format!("refused node {peer}: {reason}"));
            connection.signal(&Signal::Refused(refusal));
            connection.flush();
            return Ok(());
        }
        tracing::info!(peer, "connected to a node");
        self.is_dirty |= self.membership.met.insert(peer, start) != Some(start);
        self.is_dirty |= self.membership.doubt.take().is_some();
        connection.signal(&Signal::Contacts(self.membership.contacts.clone()));
        self.peers.connections.insert(peer, connection);
        self.peers.to_greet = Some(peer);
        Ok(())
    }

    /// Takes the addresses that a peer knows, and passes the new ones on.
    pub(super) fn learn(&mut self, from: NodeId, contacts: BTreeMap<NodeId, Contact>) {
        // A peer sends its contacts when it accepts this node.
        self.peers.rivals.remove(&from);
        self.peers.connections.entry(from).and_modify(|connection| connection.is_accepted = true);
        let mut has_news = false;
        for (id, contact) in contacts {
            let is_newer = self.membership.contacts.get(&id).is_none_or(|known| known.start < contact.start);
            if is_newer && id != self.id && !self.forgotten.contains(&id) {
                self.membership.contacts.insert(id, contact);
                has_news = true;
            }
        }
        if has_news {
            self.is_dirty = true;
            self.peers.broadcast(&Signal::Contacts(self.membership.contacts.clone()));
        }
    }

    /// A node at its old address may be the original after all, so it can try again.
    fn end_as_copy(&mut self, by: NodeId) -> Result<(), Error> {
        if self.former_address.is_some() {
            return self.end_for_good(Doubt::Copy { by });
        }
        Err(Error::Copied { path: self.place.path.clone(), id: self.id, by })
    }

    pub(super) fn refused(&mut self, by: NodeId, refusal: Refusal) -> Result<(), Error> {
        self.peers.connections.remove(&by);
        match refusal {
            Refusal::Removed => self.is_removed = true,
            // Those that have accepted it may be copies too.
            Refusal::Copy if self.former_address.is_some() => return self.end_as_copy(by),
            // Then that peer may have met the copy first.
            Refusal::Copy if self.peers.connections.values().any(|connection| connection.is_accepted) => {
                self.peers.warn(&format!(
                    "node {by} knows another process under the id of this node: replace one of the two"
                ));
            }
            Refusal::Copy => return self.end_as_copy(by),
            Refusal::Running => {
                let now = self.peers.now;
                let earlier = self.peers.rivals.get(&by).filter(|(_, last)| now - last < u64::from(SILENT_TICKS));
                let first = earlier.map_or(now, |(first, _)| *first);
                if now - first >= RIVAL_TICKS {
                    return self.end_as_copy(by);
                }
                self.peers.rivals.insert(by, (first, now));
            }
        }
        Ok(())
    }
}
