//! Explains filmed runs of Orrery. The [`Ledger`] puts packets and log entries into words, and the [`Audit`] compares
//! each step of each node with the rules that the engine relies on.

use std::borrow::Cow;

use engine::node::protocol::Message;
use engine::node::{Decided, Repair};
use engine::raft::{self, Entry, Envelope, Index, Payload, Raft, Role};
use engine::storage::Storage as _;

use super::audit::{Audit, Mistake, Ruling, keeper, places};
use super::ledger::{self, Ledger};
use super::node::OrreryNode;
use super::{LOG, Packet};
use crate::hardware::network::Address;
use crate::universe::turn::{Input, Output};
use crate::universe::{Slot, now_ns};
use sim_core::event::What;

pub struct OrreryWitness {
    ledger: Ledger,
    audit: Audit,
    committed: Committed,
    /// Whether the audit's model has all data. It gets them from the log, which lacks a large setup.
    knows_data: bool,
    /// By node id: whether a part of the log was not durable when the node recovered.
    unsafe_since_start: Vec<bool>,
    /// By node id: whether the node has ever made a promise that its disk could forget.
    promised_too_much: Vec<bool>,
}

/// The committed entries from the first one on, because nodes drop them.
#[derive(Default)]
struct Committed(Vec<Entry>);

impl Committed {
    fn follow(&mut self, raft: &Raft) {
        let known = self.0.len() as Index;
        if known >= raft.base_index() {
            self.0.extend_from_slice(raft.entries(known + 1, raft.commit_index()));
        }
    }

    /// The log of a node up to an index, as if it was never compacted.
    fn log<'a>(&self, raft: &'a Raft, last: Index) -> Cow<'a, [Entry]> {
        match raft.base_index() {
            0 => raft.entries(1, last).into(),
            base => self.0.iter().take(base.min(last) as usize).chain(raft.entries(base + 1, last)).cloned().collect(),
        }
    }
}

impl Audit {
    fn note_members(&mut self, entries: &[Entry]) {
        if entries.iter().any(|entry| matches!(entry.payload, Payload::Members(_))) {
            self.stop_counting();
        }
    }

    /// The voters are not simply all nodes.
    fn stop_counting(&mut self) {
        self.rules.stop_counting();
        self.elections.stop_counting();
    }
}

/// A mistake as an event of the film.
fn film(Mistake { text, place }: Mistake) -> What {
    What::Mistake { text, place: place.to_string() }
}

impl OrreryWitness {
    pub fn new(nodes: u8, has_locks: bool) -> Self {
        let places = usize::from(nodes) + 1;
        Self {
            ledger: Ledger::default(),
            committed: Committed::default(),
            audit: Audit::new(nodes, has_locks),
            knows_data: true,
            unsafe_since_start: vec![false; places],
            promised_too_much: vec![false; places],
        }
    }

    /// A process of a node starts. The one before may have been killed in the middle of a turn.
    pub fn begins(&mut self, node: u8) {
        self.audit.appends.ends_turn(node);
    }

    /// A node has recovered from its disk.
    pub fn opened(
        &mut self,
        OrreryNode { node, has_joiners, end_of_large_setup, .. }: &OrreryNode,
        slot: &Slot,
    ) -> Vec<What> {
        if *has_joiners {
            self.audit.stop_counting();
        }
        let (id, raft) = (node.id(), node.raft());
        if let Some(last) = end_of_large_setup.filter(|_| std::mem::take(&mut self.knows_data)) {
            let term = raft.term_at(last).unwrap_or(0);
            self.committed.0 = (1..=last).map(|index| Entry { index, term, payload: Payload::Empty }).collect();
        }
        self.unsafe_since_start[usize::from(id)] = !slot.disk.is_durable(LOG);
        self.audit.rules.starts(id, &self.committed.log(raft, raft.last_index()));
        self.audit.note_members(raft.persisted_entries());
        let (store, replica) = (node.machine().store(), &self.audit.replica);
        let store = &*store;
        let is_known =
            self.knows_data && !raft.lacks_state() && replica.has_followed(&self.committed.log(raft, store.applied()));
        let check = || replica.check_all(store, store.applied(), places::RECOVER_STORE);
        let mistake = slot.observe(|| if is_known { store.storage().unnoticed(check) } else { None });
        let mut films: Vec<What> = mistake.into_iter().map(film).collect();
        // A node may forget what was on a damaged disk, and what it has never synced is another mistake.
        let intact = slot.observe(|| Some(())).is_some()
            && !self.promised_too_much[usize::from(id)]
            && !matches!(node.repaired(), Repair::LogLost(_));
        films.extend(self.audit.promises.starts(raft, intact).map(film));
        films.extend(self.audit.compactions.observes(id, &store.storage().status()).map(film));
        films
    }

    /// A node is about to take an input.
    pub fn takes(&mut self, OrreryNode { node, .. }: &OrreryNode, input: &Input) {
        if let Input::Packet(Packet::Peer(Message::Raft(envelope))) = input {
            self.audit.appends.hears(node.raft(), envelope);
        }
    }

    /// A node has taken its inputs, and is about to write what must be durable.
    pub fn writes(&mut self, OrreryNode { node, .. }: &OrreryNode) -> Vec<What> {
        self.audit.elections.observes(node.raft()).into_iter().map(film).collect()
    }

    /// A node has ended a turn. `output` has not been sent yet.
    pub fn turns(&mut self, OrreryNode { node, ready, .. }: &OrreryNode, output: &Output, slot: &Slot) -> Vec<What> {
        let (id, raft) = (node.id(), node.raft());
        let audit = &mut self.audit;
        let mut films = Vec::new();
        self.committed.follow(raft);
        if raft.lacks_state() {
            audit.rules.stores(id, &self.committed.log(raft, raft.last_index()));
        }
        if let Some((first, last)) = ready.persisted {
            audit.note_members(raft.entries(first, last));
            // The entry before the first new one is the only older one that the ledger needs.
            let mut before = raft.term_at(first - 1).expect("new entries follow the base");
            for entry in raft.entries(first, last) {
                if let Some(text) = self.ledger.learn(entry, before) {
                    films.push(What::Entry { index: entry.index, term: entry.term, text });
                }
                before = entry.term;
            }
            audit.rules.stores(id, raft.entries(first, last));
        }
        for (_, packet) in &output.packets {
            if let Packet::Peer(Message::Raft(envelope)) = packet {
                audit.promises.sends(raft);
                films.extend(audit.appends.sends(envelope).map(film));
                if let raft::Message::ReadIndex { token } = envelope.message {
                    // The texts of later messages name the requests that wait for this read.
                    audit.rules.asks_for(id, token, node.waiting_for_read(token));
                }
            }
        }
        films.extend(audit.elections.observes(raft).map(film));
        let leads = raft.role() == Role::Leader;
        films.extend(audit.rules.commits(id, raft.term(), leads, raft.commit_index()).map(film));
        // The messages are judged before they leave, because the monitor can end the run in this turn.
        for (_, packet) in &output.packets {
            let Packet::Peer(Message::Raft(envelope)) = packet else { continue };
            let text = packet.text(&mut self.ledger, &audit.rules);
            let sent = audit.rules.sends(now_ns(), envelope, &text);
            let promise = breaks_promise(envelope, raft, slot, !self.unsafe_since_start[usize::from(id)]);
            self.promised_too_much[usize::from(id)] |= promise.is_some();
            // A promise that the disk can forget explains more than other mistakes.
            films.extend(promise.or(sent).map(film));
        }
        let store = node.machine().store();
        let store = &*store;
        films.extend(audit.compactions.observes(id, &store.storage().status()).map(film));
        if raft.lacks_state() {
            return films;
        }
        films.extend(audit.times.observes(id, store.applied(), store.time()).map(film));
        // The answers of this turn can rest on entries that were applied in it.
        audit.replica.follow(&self.committed.log(raft, store.applied()));
        for (_, packet) in &output.packets {
            let Packet::Reply(reply) = packet else { continue };
            let name = self.ledger.transactions(&[(reply.client, reply.request)]);
            let mistake = slot
                .observe(|| store.storage().unnoticed(|| audit.queries.replies(store, &audit.replica, reply, &name)));
            let mistake = mistake.or(audit.writes.replies(&audit.replica, store.watermark(), reply, &name));
            // If the tables are inconsistent, every plan can return wrong rows. Then the plan is not the mistake.
            let mistake = mistake.filter(|_| !audit.replica.has_broken_tables());
            // If lookups search for wrong keys, the ranges of the plan are right.
            let mistake = mistake.map(|mistake| match audit.replica.misencoded() {
                Some(why) if mistake.place == places::RANGES => {
                    Mistake { text: format!("{}; {why}", mistake.text), place: places::EQUAL_INTO }
                }
                _ => mistake,
            });
            films.extend(mistake.map(film));
            films.extend(audit.commits.replies(&audit.replica, reply, &name).map(film));
        }
        films
    }

    /// A node has applied the log entries of `output`.
    pub fn applies(&mut self, OrreryNode { node, ready, .. }: &OrreryNode, _: &Output, slot: &Slot) -> Vec<What> {
        let (replica, store) = (&mut self.audit.replica, node.machine().store());
        let store = &*store;
        let mut films = Vec::new();
        for (index, decided) in &ready.applied {
            let log = &*self.committed.log(node.raft(), *index);
            let Some(entry) = log.last() else { continue };
            replica.follow(log);
            let Ruling { text: ruling, wrong } = replica.rule(log, decided.as_ref());
            let label = ledger::label(entry);
            let applies = format!("applies entry {index}, {label}");
            let mistake = wrong.map(|place| Mistake { text: format!("{applies}: {ruling}"), place });
            // This is reported once, for the first node that applies the entry.
            let broken = replica.broken_by(*index).filter(|_| self.knows_data);
            let broken =
                broken.map(|Mistake { text, place }| Mistake { text: format!("{applies}: now {text}"), place });
            let (wrong, decided) = (wrong.is_some(), Decided::digest(decided.as_ref()));
            films.push(What::Applies { index: *index, entry: label, ruling, wrong, decided });
            // A collection of old versions can damage any key. After a commit, only its own keys are compared, because
            // that is cheaper.
            let check = || {
                if !self.knows_data || node.raft().lacks_state() || !replica.has_followed(log) {
                    None
                } else if replica.collects(*index) {
                    replica.check_collection(store, *index)
                } else {
                    replica.check_commit(store, *index)
                }
            };
            let differs = slot.observe(|| store.storage().unnoticed(check));
            films.extend(mistake.into_iter().chain(broken).chain(differs).map(film));
        }
        films
    }

    /// A node has taken all inputs that had arrived, and has sent all its packets.
    pub fn rests(&mut self, node: u8) {
        self.audit.appends.ends_turn(node);
    }

    /// A packet is sent. Returns its content in words, and the mistakes in it. `slot` is the sender's, or `None` if a
    /// client sends it.
    pub fn sends(&mut self, from: Address, packet: &Packet, _: Option<&Slot>) -> (String, Vec<What>) {
        let text = packet.text(&mut self.ledger, &self.audit.rules);
        let mistake = match (from, packet) {
            (Address::Node(id), Packet::Reply(reply)) => {
                let name = self.ledger.transactions(&[(reply.client, reply.request)]);
                self.audit.rules.replies(id, reply, &name)
            }
            _ => None,
        };
        (text, mistake.into_iter().map(film).collect())
    }

    /// A packet has arrived. `up` is false if the receiver is down, so that the packet is lost.
    pub fn arrives(&mut self, to: Address, packet: &Packet, up: bool) {
        match (to, packet) {
            (Address::Node(id), Packet::Request(request)) => {
                self.audit.rules.is_asked(now_ns(), id, request);
                self.audit.queries.is_asked(request);
                self.audit.writes.is_asked(request);
                self.audit.commits.is_asked(request);
            }
            (Address::Node(_), Packet::Peer(Message::Raft(envelope))) if up => {
                self.audit.rules.hears(now_ns(), envelope);
                self.audit.elections.hears(envelope);
            }
            _ => {}
        }
    }

    /// The [`Monitor`] has found that a node breaks a rule.
    pub fn accuses(&mut self, node: u8, anomaly: &str, message: &str) -> Vec<What> {
        // If the node has made a promise that its disk could forget, that was probably the mistake, and not this step.
        let place = keeper(anomaly).filter(|_| !self.promised_too_much[usize::from(node)]);
        let mistake = place.map(|place| Mistake { text: format!("breaks a rule: {message}"), place });
        mistake.into_iter().map(film).collect()
    }
}

/// Finds a promise to another node that is not on this node's disk. `recovered` says whether the whole log was durable
/// when the node started.
fn breaks_promise(
    Envelope { to, term, message, .. }: &Envelope,
    raft: &Raft,
    slot: &Slot,
    recovered: bool,
) -> Option<Mistake> {
    let promise = match message {
        raft::Message::Vote { .. } => format!("asks n{to} for a vote in term {term}"),
        raft::Message::VoteGranted => format!("votes for n{to} in term {term}"),
        raft::Message::AppendAccepted { matched, .. } => {
            format!("acknowledges to n{to} that it has stored the log up to entry {matched}")
        }
        _ => return None,
    };
    if matches!(message, raft::Message::VoteGranted) && raft.is_recovering() {
        let text = format!("{promise}, while it recovers its log: it may have voted for another node before");
        return Some(Mistake { text, place: places::VOTE });
    }
    if slot.disk.is_durable(LOG) {
        return None;
    }
    let (why, place) = if recovered {
        ("its log file is not synced", places::READY)
    } else {
        ("a part of the log that it recovered is only in the page cache", places::RECOVER_LOG)
    };
    Some(Mistake { text: format!("{promise}, but {why}: a power loss makes the node forget that"), place })
}
