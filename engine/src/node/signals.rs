//! What nodes tell each other apart from their messages: the readings of their clocks, checksums of their data, and their free space.
//!
//! A node of an earlier release must understand every message, but its host skips a signal that it does not know. So a node
//! sends one ping on each new connection, and goes on only with the peers that signal too. Signals may get lost.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::comparison::{RoundId, Slice};
use super::contradiction::Fingerprint;
use super::peer_space::SpaceReport;
use super::{Error, Node, ReplicaState};
use crate::mvcc::{Checksum, Time};
use crate::raft::{NodeId, Role, Term};

/// A node pings once in each election timeout. A peer counts as absent after so many of them without a ping.
const SILENT_TIMEOUTS: u64 = 4;

/// What a host carries from one node to another, beside the messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signal(Content);

impl Signal {
    /// For observers: whether the sender's space has a limit, if the signal is about that.
    pub fn tells_of_limited_space(&self) -> Option<bool> {
        if let Content::Space(report) = self.0 { Some(report != SpaceReport::default()) } else { None }
    }
}

impl std::fmt::Display for Signal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.0 {
            Content::Ping { .. } => f.write_str("what does your clock show?"),
            Content::Pong { time, .. } => write!(f, "my clock shows {}", crate::sql::AsOf::Time(*time)),
            Content::Log { term, .. } => write!(f, "the fingerprints of my log in term {term}"),
            Content::Compare(..) => f.write_str("send a checksum of your data"),
            Content::Checksum(..) => f.write_str("the checksum of my data"),
            Content::Space(_) => f.write_str("the free space of my disk"),
        }
    }
}

/// The position of a variant is its code, so new ones go to the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Content {
    /// Asks for the receiver's time. `sent` is of the sender's steady clock.
    Ping {
        sent: u64,
        state: ReplicaState,
    },
    Pong {
        sent: u64,
        time: Time,
    },
    /// The sender leads this term, and has these entries.
    Log {
        term: Term,
        entries: Vec<Fingerprint>,
    },
    /// The leader asks all nodes for a checksum.
    Compare(RoundId, Slice),
    /// `None` if the sender cannot compute it.
    Checksum(RoundId, Option<Checksum>),
    Space(SpaceReport),
}

#[derive(Default)]
pub(super) struct Signals {
    /// The peers that understand signals: the tick of their last ping, and the state that it has told.
    peers: BTreeMap<NodeId, (u64, ReplicaState)>,
    outgoing: Vec<(NodeId, Signal)>,
    /// The last term for which this node has sent [`Content::Log`] to all members.
    announced: Term,
}

impl Signals {
    fn send(&mut self, to: NodeId, content: Content) {
        self.outgoing.push((to, Signal(content)));
    }

    pub fn broadcast(&mut self, content: &Content) {
        self.outgoing.extend(self.peers.keys().map(|to| (*to, Signal(content.clone()))));
    }
}

impl Node {
    pub(super) fn greet(&mut self, peer: NodeId) {
        self.signals.peers.remove(&peer);
        self.gateway.space.peers.reports.insert(peer, SpaceReport::default());
        self.signals.send(peer, self.ping());
        if self.raft.role() == Role::Leader {
            self.announce_log(peer);
        }
        self.compare_soon();
    }

    pub(super) fn send_signals(&mut self) {
        if self.signals.announced < self.raft.term() && self.raft.role() == Role::Leader {
            self.signals.announced = self.raft.term();
            self.raft.members().others(self.config.id).for_each(|peer| self.announce_log(peer));
        }
        self.report_space();
        self.out.signals.append(&mut self.signals.outgoing);
    }

    pub(super) fn step_signal(&mut self, from: NodeId, Signal(content): Signal) -> Result<(), Error> {
        match content {
            Content::Ping { sent, state } => {
                let before = self.signals.peers.insert(from, (self.gateway.now, state));
                if state != ReplicaState::Sound && before.is_none_or(|(_, before)| before != state) {
                    tracing::error!(peer = from, "the data of a peer differ, so it serves no clients");
                }
                self.signals.send(from, Content::Space(self.gateway.space.peers.told));
                if let Some(time) = self.clocks.own {
                    self.signals.send(from, Content::Pong { sent, time });
                }
            }
            Content::Space(report) => _ = self.gateway.space.peers.reports.insert(from, report),
            Content::Pong { sent, time } => self.note_clock(from, sent, time),
            Content::Log { term, entries } => self.check_fingerprints(from, term, &entries)?,
            Content::Compare(round, slice) => self.join_round(from, round, slice)?,
            Content::Checksum(round, checksum) => self.comparison.note(from, round, checksum),
        }
        Ok(())
    }

    pub(super) fn tick_signals(&mut self) {
        if !self.signals.peers.is_empty() && self.gateway.now.is_multiple_of(self.election_timeouts(1)) {
            self.ping_all();
            let since = self.gateway.now.saturating_sub(self.election_timeouts(SILENT_TIMEOUTS));
            let is_silent = |id: &NodeId| self.signals.peers.get(id).is_some_and(|(heard, _)| *heard < since);
            self.gateway.space.peers.reports.retain(|id, _| !is_silent(id));
        }
    }

    pub(super) fn ping_all(&mut self) {
        self.signals.broadcast(&self.ping());
    }

    /// The other members that have signalled lately, each with the state of its replica.
    pub fn peer_states(&self) -> impl Iterator<Item = (NodeId, ReplicaState)> {
        self.signals.peers.iter().filter_map(|(&id, &(heard, state))| {
            let is_present = self.gateway.now - heard < self.election_timeouts(SILENT_TIMEOUTS);
            (is_present && self.raft.members().contains(id)).then_some((id, state))
        })
    }

    /// The ticks of so many election timeouts.
    pub(super) fn election_timeouts(&self, count: u64) -> u64 {
        count * u64::from(self.config.raft.election_ticks)
    }

    fn ping(&self) -> Content {
        Content::Ping { sent: self.clocks.steady, state: self.replica_state }
    }

    fn announce_log(&mut self, to: NodeId) {
        self.signals.send(to, Content::Log { term: self.raft.term(), entries: Fingerprint::of_log(&self.raft) });
    }
}
