//! Replication: the leader's view of its peers, appends both ways, and the commit index.
//!
//! The leader probes a peer with one append at a time until it knows where their logs meet. Then it sends ahead of the
//! peer's answers, up to a limit. Every append names the entry before it. A heartbeat is an append without entries,
//! placed after everything sent so far. So its answer either acknowledges everything, or reveals that an append was
//! lost, which sends the peer back to probing.
//!
//! A recovering peer gets entries like any other. What it holds is tracked apart, because it must not count for a
//! commit.

use std::collections::BTreeMap;

use super::amnesia::Forgot;
use super::core::{Raft, State};

use super::message::{Append, Envelope, Index, Message, NodeId, Nonce, Payload, Term};
use super::progress::{Flow, Progress};
use super::read::Rounds;

/// What a node knows only while it leads.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Leader {
    pub(super) peers: BTreeMap<NodeId, Progress>,
    /// Ticks since the last heartbeat.
    heartbeat_elapsed: u32,
    /// The index of this term's first entry. Until it is committed, an earlier leader may have committed more than this
    /// one knows of.
    pub(super) term_start: Index,
    pub(super) rounds: Rounds,
    /// The target of a leadership transfer, and the tick of the reign at which the leader gives up.
    pub(super) successor: Option<(NodeId, u32)>,
}

impl Leader {
    pub(super) fn new(others: impl Iterator<Item = NodeId>, next: Index) -> Self {
        let peers = others.map(|id| (id, Progress::new(next))).collect();
        Self { peers, heartbeat_elapsed: 0, term_start: next, rounds: Rounds::default(), successor: None }
    }

    pub(super) fn heard_from(&mut self, id: NodeId) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.silent = 0;
        }
    }
}

impl Raft {
    /// Makes heartbeats due, and steps down if a quorum has been silent for an election timeout (check-quorum).
    pub(super) fn tick_leader(&mut self) {
        let State::Leader(leader) = &mut self.state else { return };

        for peer in leader.peers.values_mut() {
            peer.silent = peer.silent.saturating_add(1);
        }
        let is_heard = |id| id == self.id || leader.peers[&id].counts(self.options.election_ticks);
        if self.grace == 0 && !self.config.is_quorum(is_heard) {
            probe!("a leader stepped down because its quorum is silent");
            return self.become_follower(self.term(), None);
        }
        leader.heartbeat_elapsed += 1;
        if leader.heartbeat_elapsed >= self.options.heartbeat_ticks {
            self.beat();
        }
    }

    /// Makes heartbeats due, and looks after the members.
    pub(super) fn beat(&mut self) {
        let State::Leader(leader) = &mut self.state else { return };
        leader.heartbeat_elapsed = 0;
        leader.peers.values_mut().for_each(|peer| peer.heartbeat_due = true);
        if self.log.members_index() > 0 {
            self.continue_change();
            self.dismiss_removed();
            self.consider_transfer();
        }
    }

    /// Sends each peer the entries it lacks. If there are none, sends an empty append if a heartbeat is due or a round
    /// of reads has begun, or else a new commit index.
    pub(super) fn replicate(&mut self) {
        let term = self.term();
        let commit = self.known_commit();
        let State::Leader(leader) = &mut self.state else { return };
        let round = leader.rounds.current();
        let log = &self.log;
        for (&to, peer) in &mut leader.peers {
            let mut send = |message| self.messages.push(Envelope { from: self.id, to, term, message });
            while peer.next <= log.last_index() && peer.may_send(self.options.max_inflight_entries) {
                let (max_entries, max_bytes) = (self.options.max_entries_per_append, self.options.max_bytes_per_append);
                let entries = log.batch(peer.next, max_entries, max_bytes);
                send(Message::Append(peer.append(log, peer.next - 1, entries, commit, round)));
                let last = peer.next - 1 + entries.len() as u64;
                // While probing, `next` stays until the answer tells where the logs meet.
                match &mut peer.flow {
                    Flow::Probe { waiting } => *waiting = true,
                    Flow::Replicate => peer.next = last + 1,
                }
            }
            if peer.heartbeat_due {
                send(Message::Append(peer.append(log, peer.next - 1, &[], commit, round)));
            } else if peer.sent_round < round && !leader.rounds.spared.contains(&to) {
                // A round of reads needs any answer. An append behind everything sent would be rejected if earlier ones
                // are only late, and make them look lost. So name a position that is known to match.
                send(Message::Append(peer.append(log, peer.position().max(log.base_index()), &[], commit, round)));
            } else if peer.sent_commit < commit.min(peer.position()) && peer.position() >= log.base_index() {
                let index = commit.min(peer.position());
                let index_term = log.term(index).expect("the leader holds what is committed");
                peer.sent_commit = index;
                send(Message::Commit { index, index_term });
            }
        }
    }

    /// Follows the sender of an append or a commit message as the leader of this term. Returns false if it cannot be
    /// the leader, because the term has another one.
    pub(super) fn follow(&mut self, from: NodeId) -> bool {
        match self.state {
            State::Leader(_) => return false,
            State::Follower { leader: Some(leader) } if leader != from => return false,
            State::Follower { leader: Some(_) } => self.elapsed = 0,
            State::Follower { leader: None } | State::PreCandidate { .. } | State::Candidate { .. } => {
                self.become_follower(self.term(), Some(from));
            }
        }
        true
    }

    pub(super) fn step_append(&mut self, from: NodeId, mut append: Append) -> Result<(), Forgot> {
        self.skip_compacted(&mut append);
        if !is_well_formed(&append, self.term()) || !self.follow(from) {
            return Ok(());
        }
        let Append { prev_index, prev_term, entries, commit, round, matched } = append;
        let recovering = self.recovering();
        match self.log.term(prev_index) {
            Some(term) if term == prev_term => {}
            // A leader holds all committed entries, so no correct leader sends this.
            Some(_) if prev_index <= self.known_commit() => return Ok(()),
            conflict => {
                probe!("an append did not fit the log");
                // The leader counts on everything up to `matched`. If that is missing, this node has lost it.
                self.check_acknowledged(matched, (matched == prev_index).then_some(prev_term))?;
                let (conflict_term, conflict_index) = match conflict {
                    // Committed entries equal the leader's, so the conflict starts after them.
                    Some(term) => (term, self.log.first_of_term(prev_index).max(self.known_commit() + 1)),
                    None => (0, self.log.last_index() + 1),
                };
                let message = Message::AppendRejected { prev_index, conflict_term, conflict_index, round, recovering };
                self.send(from, message);
                return Ok(());
            }
        }
        let last = prev_index + entries.len() as u64;
        // Keep entries that are here already: an append that a longer one has overtaken must not shorten the log.
        let new = entries.iter().position(|entry| self.log.term(entry.index) != Some(entry.term));
        if let Some(new) = new {
            let first = entries[new].index;
            // No correct leader replaces a committed entry.
            if first <= self.known_commit() {
                return Ok(());
            }
            if first <= self.log.last_index() {
                probe!("an append replaced entries of an earlier term");
                self.truncate_from(first);
            }
            for entry in entries.into_iter().skip(new) {
                self.log.push(entry);
            }
            self.adopt_members();
        }
        if last > prev_index && new.is_none() {
            probe!("an append brought nothing new");
        }
        if commit > last {
            probe!("a follower hears of commits before it has the entries");
        }
        // Beyond `last` this log may differ from the leader's.
        self.commit_to(commit.min(last));
        // Before the answer, which then says that the node is a voter again.
        self.accept_reinstatement();
        self.send(from, Message::AppendAccepted { matched: last, round, recovering: self.recovering() });
        Ok(())
    }

    /// Handles what all answers to appends have in common: the round of reads, and whether the peer recovers. Returns
    /// false if this node does not lead, or if no correct peer sends such an answer.
    pub(super) fn step_answer(&mut self, from: NodeId, round: u64, recovering: Option<Nonce>) -> bool {
        let State::Leader(leader) = &mut self.state else { return false };
        let Some(peer) = leader.peers.get_mut(&from) else { return false };
        if round > leader.rounds.current() {
            return false;
        }
        peer.note_status(recovering);
        match recovering {
            None => {
                // A refusal too comes from a follower of this term.
                peer.acked_round = peer.acked_round.max(round);
                self.confirm_round();
            }
            Some(nonce) => {
                probe!("the answer of a recovering node was not counted");
                self.reinstate(from, nonce);
            }
        }
        true
    }

    pub(super) fn step_accepted(&mut self, from: NodeId, index: Index, round: u64, recovering: Option<Nonce>) {
        if index > self.log.last_index() || !self.step_answer(from, round, recovering) {
            return;
        }
        let State::Leader(leader) = &mut self.state else { return };
        let Some(peer) = leader.peers.get_mut(&from) else { return };
        let advanced = peer.note_equal(index);
        if !advanced && index > 0 && index < peer.position() {
            probe!("an answer to an append came late");
        }
        // The answer covers the probed position, so the logs meet there. The answer to a round of reads may cover less.
        if index + 1 >= peer.next {
            peer.flow = Flow::Replicate;
        }
        peer.next = peer.next.max(peer.position() + 1);
        if advanced {
            self.advance_commit();
            self.continue_change();
        }
    }

    pub(super) fn step_rejected(
        &mut self,
        from: NodeId,
        prev_index: Index,
        conflict_term: Term,
        conflict_index: Index,
    ) {
        let State::Leader(leader) = &mut self.state else { return };
        let Some(peer) = leader.peers.get_mut(&from) else { return };
        // A recovering peer can lose its log again, and nothing counts on what it holds. So believe the rejection, even
        // of entries that it had: if the answer is only late, that costs one more probe.
        if let Some(learner) = peer.learner.as_mut().filter(|learner| prev_index <= learner.learned) {
            probe!("a recovering peer has less than it had");
            learner.learned = 0;
            peer.sent_commit = 0;
        }
        // Ignore late answers: about positions that have matched since, or that are no longer being sent.
        let current = match peer.flow {
            Flow::Probe { .. } => prev_index == peer.next - 1,
            Flow::Replicate => prev_index < peer.next,
        };
        let base = self.log.base_index();
        if current && prev_index > peer.position() && prev_index <= base {
            probe!("a peer lacks entries that the leader has dropped");
            // Heartbeats probe the base until the peer has a snapshot.
            (peer.next, peer.flow) = (base + 1, Flow::Probe { waiting: true });
            let index_term = self.log.term(base).expect("the base has a term");
            self.send(from, Message::Compacted { index: base, index_term });
        } else if current && prev_index > peer.position() {
            // The logs can meet only where the terms are equal. If this log has entries of the conflicting term,
            // continue after the last one. If not, skip all that the peer has of that term.
            let shared = self.log.last_of_term(conflict_term, prev_index).filter(|_| conflict_term > 0);
            let next = shared.map_or(conflict_index, |shared| shared.saturating_add(1));
            if peer.flow == Flow::Replicate {
                probe!("a lost append sent a peer back to probing");
            }
            peer.next = next.clamp(peer.position().max(base) + 1, prev_index);
            peer.flow = Flow::Probe { waiting: false };
        }
    }

    pub(super) fn step_commit(&mut self, from: NodeId, index: Index, index_term: Term) -> Result<(), Forgot> {
        if index_term > self.term() || !self.follow(from) {
            return Ok(());
        }
        // The index alone proves nothing: after an amnesia this log may hold another entry there.
        if self.log.term(index) == Some(index_term) {
            self.commit_to(index);
            self.accept_reinstatement();
        } else if index > self.known_commit() {
            self.check_acknowledged(index, Some(index_term))?;
        }
        Ok(())
    }

    /// Commits what a quorum stores durably, if the last entry of that is of this term. An entry of an earlier term can
    /// still be replaced, even if a quorum has it (Raft paper, 5.4.2). It is committed together with the first entry of
    /// this term.
    pub(super) fn advance_commit(&mut self) {
        let State::Leader(leader) = &self.state else { return };
        let own = self.log.persisted_index();
        let matched = |id| if id == self.id { own } else { leader.peers[&id].matched };
        let index = self.config.reached(matched).min(own);
        if index > self.known_commit() && self.log.term(index) != Some(self.term()) {
            probe!("an entry of an earlier term is on a majority and not committed");
        }
        if index > self.known_commit() && self.log.term(index) == Some(self.term()) {
            if self.log.term(self.known_commit() + 1) != Some(self.term()) {
                probe!("entries of earlier terms were committed with one of this term");
            }
            self.commit_to(index);
        }
    }
}

/// Whether a correct leader of `term` could send this append.
fn is_well_formed(append: &Append, term: Term) -> bool {
    let &Append { prev_index, prev_term, ref entries, matched, .. } = append;
    let mut last = (prev_index, prev_term);
    let contiguous = entries.iter().all(|entry| {
        let follows = last.0.checked_add(1) == Some(entry.index) && entry.term >= last.1;
        last = (entry.index, entry.term);
        follows && !matches!(entry.payload, Payload::Base(_))
    });
    let terms = (prev_index == 0) == (prev_term == 0) && last.1 <= term && entries.first().is_none_or(|e| e.term > 0);
    contiguous && terms && matched <= prev_index
}
