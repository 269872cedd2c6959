//! The leader's side of locks: the lock table of one term, and the links of the gateways.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::super::GatewayOptions;
use super::super::command::Command;
use super::super::journal::{Journal, TableEvent};
use super::super::leader::Leader;
use super::super::protocol::ClientId;
use super::stream::Stream;
use super::{Answered, Call, Content, LockMessage};
use crate::locks::{Entry, Owner, Request, Table};
use crate::mvcc::space;
use crate::raft::{Index, NodeId, Raft, Role, Term};

pub(in crate::node) struct LockManager {
    term: Term,
    pub table: Table,
    peers: BTreeMap<u64, Peer>,
    /// How many links it has had.
    instances: u64,
    now_ms: u64,
    due: Due,
    /// Whether a query may have to wait, and for which number of the table's steps that is known.
    contested: (bool, u64),
}

/// The links that have a message to get, with their nodes, in the order of the links. The node asks for them several times a
/// turn, and most peers are links that their gateways have given up.
#[derive(Default)]
struct Due(Vec<(u64, NodeId)>);

impl Due {
    fn add(&mut self, link: u64, node: NodeId) {
        if let Err(place) = self.0.binary_search(&(link, node)) {
            self.0.insert(place, (link, node));
        }
    }
}

/// A gateway, for as long as one of its links lasts.
struct Peer {
    node: NodeId,
    instance: u64,
    answers: Stream<Answered>,
    silent_ticks: u64,
    /// For each session in the table: the number of its last request, and the index of its last commit.
    sessions: BTreeMap<ClientId, (u64, Index)>,
}

impl LockManager {
    /// The log of a leader has every commit that the holders of earlier terms can still get.
    pub fn new(raft: &Raft) -> Self {
        let (table, peers) = (Table::at(raft.last_index()), BTreeMap::new());
        Self { term: raft.term(), table, peers, instances: 0, now_ms: 0, due: Due::default(), contested: (false, 0) }
    }

    /// Whether the node still leads the term of this table.
    pub fn is_current(&self, raft: &Raft) -> bool {
        raft.role() == Role::Leader && raft.term() == self.term
    }

    /// Whether a single query may have to wait for a table.
    pub fn blocks_queries(&mut self) -> bool {
        let (is_contested, steps) = &mut self.contested;
        if *steps != self.table.steps() {
            *is_contested = self.table.is_contested(&space::ALL_TABLES);
            *steps = self.table.steps();
        }
        *is_contested
    }

    /// A step check, for the end of a turn. `blocks_queries` is what the node's gateway believes.
    pub fn check(&self, raft: &Raft, blocks_queries: bool) {
        assert_eq!((raft.role(), raft.term()), (Role::Leader, self.term), "a lock table has outlived its leader");
        assert_eq!(blocks_queries, self.table.is_contested(&space::ALL_TABLES), "the gateway misses a change of locks");
        if should_check!("each lock belongs to a link that can expire", 1024 + 16 * self.peers.len()) {
            for (link, peer) in &self.peers {
                assert!(!peer.answers.is_due, "the answers for link {link} were not sent");
            }
            for Entry { owner, .. } in self.list() {
                let is_known =
                    self.peers.get(&owner.link).is_some_and(|peer| peer.sessions.contains_key(&owner.session));
                assert!(is_known, "no link would release the locks of {owner:?}");
            }
        }
    }

    /// In ticks.
    pub fn longest_silence(&self) -> u64 {
        self.peers.values().map(|peer| peer.silent_ticks).max().unwrap_or(0)
    }

    pub fn list(&self) -> Vec<Entry> {
        self.table.list(self.now_ms)
    }

    /// Ends the links of gateways that have been silent for too long.
    pub fn tick(&mut self, options: &GatewayOptions, journal: &mut Journal) {
        self.now_ms += options.tick_ms;
        let expired = self.peers.extract_if(.., |_, peer| {
            peer.silent_ticks += 1;
            peer.silent_ticks > options.resend_ticks.saturating_mul(3)
        });
        for (link, peer) in expired {
            journal.table(|| TableEvent::Expires { link });
            for (session, (_, proposed)) in peer.sessions {
                probe!("the locks of a silent gateway have expired");
                self.table.reach(proposed);
                let owner = Owner { link, session };
                journal.table(|| TableEvent::Takes { owner, request: Request::END });
                self.table.step(owner, Request::END, self.now_ms);
            }
        }
        self.pass_answers(journal);
    }

    pub fn step(&mut self, message: LockMessage, leader: &mut Leader, raft: &mut Raft, journal: &mut Journal) {
        let LockMessage { from, to, term, link, instance, content: Content::Calls(calls) } = message else { return };
        if term != self.term {
            return;
        }
        let peer = self.peers.entry(link).or_insert_with(|| {
            self.instances += 1;
            Peer {
                node: from,
                instance: self.instances,
                answers: Stream::new(),
                silent_ticks: 0,
                sessions: BTreeMap::new(),
            }
        });
        peer.answers.is_due = true;
        self.due.add(link, peer.node);
        // The link has expired, which the gateway learns from the answer.
        if instance.is_some_and(|instance| instance != peer.instance) {
            return;
        }
        journal.table(|| TableEvent::Hears { link });
        peer.silent_ticks = 0;
        for (number, (session, call)) in peer.answers.receive(calls) {
            let sessions = &mut self.peers.get_mut(&link).expect("just found").sessions;
            let (last, proposed) = sessions.entry(session).or_default();
            let owner = Owner { link, session };
            match call {
                Call::Table(request) => {
                    *last = number;
                    self.table.reach(*proposed);
                    let is_answered = !matches!(request, Request::Keep { .. });
                    journal.table(|| TableEvent::Takes { owner, request: request.clone() });
                    self.table.step(owner, request, self.now_ms);
                    if !is_answered && !self.table.has(owner) {
                        sessions.remove(&session);
                    }
                    self.pass_answers(journal);
                }

                Call::Propose(command)
                    if from != to
                        && let Err(error) = Command::check_proposal(&command) =>
                {
                    tracing::warn!(from, %error, "dropped an invalid proposal");
                }
                Call::Propose(command) => {
                    leader.propose(Arc::clone(&command), raft);
                    *proposed = raft.last_index();
                    journal.table(|| TableEvent::Proposes { owner, command, index: raft.last_index() });
                }
            }
        }
    }

    fn pass_answers(&mut self, journal: &mut Journal) {
        let index = self.table.position();
        for (owner @ Owner { link, session: client }, answer) in self.table.answers() {
            journal.table(|| TableEvent::Answers { owner, answer: answer.clone(), index });
            if let Some(peer) = self.peers.get_mut(&link) {
                let (call, _) = peer.sessions[&client];
                peer.answers.push(Answered { client, call, answer, index });
                self.due.add(link, peer.node);
            }
        }
    }

    /// The messages that are due: to the node itself, or to all others.
    pub fn send(&mut self, from: NodeId, to_itself: bool) -> impl Iterator<Item = LockMessage> {
        let (term, peers) = (self.term, &mut self.peers);
        self.due.0.extract_if(.., move |(_, node)| (*node == from) == to_itself).filter_map(move |(link, _)| {
            let peer = peers.get_mut(&link)?;
            let content = Content::Answers(peer.answers.send()?);
            Some(LockMessage { from, to: peer.node, term, link, instance: Some(peer.instance), content })
        })
    }
}
