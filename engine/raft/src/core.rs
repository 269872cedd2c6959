//! A node's state, its inputs and outputs, and the durability contract between them.
//!
//! A vote or an accepted entry is a promise, and must be durable before another node hears of it. All messages leave
//! through [`Raft::take_messages`], which refuses while anything is unpersisted. So a message may be queued before the
//! state behind it is durable, and that state may change again in the same turn. When the message leaves, a state at
//! least as new is on disk. To the other nodes it looks as if each step had been stored in turn.
//!
//! Bytes from a network can decode to any [`Envelope`]. The node ignores messages that no correct peer sends: for
//! others, with gaps, past the end, against committed entries. They never cause a panic, and never change a
//! committed entry. A peer that lies plausibly is beyond Raft's fault model.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::amnesia::Forgot;
use super::config::Members;
use super::log::Recovered;
use super::memory::MemoryLog;
use super::message::{Entry, Envelope, HardState, Index, Message, NodeId, Payload, Term};
use super::replication::Leader;
use super::timers::Timer;

/// Messages of later terms are ignored. No honest cluster gets this far, and terms up to here can be incremented.
pub(super) const MAX_TERM: Term = u64::MAX / 2;

/// Timing in ticks, and limits of replication.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Options {
    /// A follower that hears from no leader campaigns after `election_ticks..2 * election_ticks`; a leader that has not
    /// heard from a quorum for `election_ticks` steps down.
    pub election_ticks: u32,
    /// Ticks between a leader's heartbeats. Less than `election_ticks`.
    pub heartbeat_ticks: u32,
    /// The most entries in one append.
    pub max_entries_per_append: usize,
    /// The most bytes of entries in one append, but an append has at least one entry.
    pub max_bytes_per_append: usize,
    /// The most entries that a leader sends ahead of a peer's answers. The last append may go beyond it.
    pub max_inflight_entries: u64,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            election_ticks: 15,
            heartbeat_ticks: 3,
            max_entries_per_append: 128,
            max_bytes_per_append: 1 << 20,
            max_inflight_entries: 1024,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    Follower {
        /// `None` until the node hears from the leader of its term.
        leader: Option<NodeId>,
    },
    /// Asks for pre-votes, to learn whether it could win an election.
    PreCandidate,
    Candidate,
    Leader,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not the leader{}", leader.map(|leader| format!(", which is node {leader}")).unwrap_or_default())]
pub struct NotLeader {
    /// `None` if the node does not know the leader.
    pub leader: Option<NodeId>,
}

/// What must be durable before messages may leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unpersisted<'a> {
    /// The term, the vote and the recovery status, if any of them changed.
    pub hard_state: Option<HardState>,
    /// New entries, contiguous. They replace what is stored from the first one's index on.
    pub entries: &'a [Entry],
}

/// A role, with the state that belongs to it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum State {
    Follower { leader: Option<NodeId> },
    PreCandidate { granted: BTreeSet<NodeId> },
    Candidate { granted: BTreeSet<NodeId> },
    Leader(Leader),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Raft {
    pub(super) id: NodeId,
    /// The latest configuration in the log, or `founders`.
    pub(super) config: Arc<Members>,
    pub(super) founders: Arc<Members>,
    pub(super) options: Options,
    pub(super) hard_state: HardState,
    /// The latest `hard_state` that is durable.
    pub(super) persisted_hard_state: HardState,
    pub(super) log: MemoryLog,
    /// The highest index known to be committed. Not everything up to it need be durable on this node yet.
    commit: Index,
    /// See [`Raft::tell_applied`].
    pub(super) applied: Option<Index>,
    pub(super) state: State,
    /// Ticks since the node heard from its leader, or took its role.
    pub(super) elapsed: u32,
    /// When `elapsed` reaches this, a node that does not lead campaigns.
    pub(super) timeout: u32,
    /// The ticks that are left of a [grace period](Raft::expect_silence).
    pub(super) grace: u32,
    pub(super) seed: u64,
    /// The number of timeouts drawn so far, which makes each draw different.
    pub(super) draws: u64,
    pub(super) messages: Vec<Envelope>,
    pub(super) reads: Vec<(u64, Index)>,
    pub(super) lacks_state: bool,
    /// The latest base of a leader that this log did not reach: its index and its term.
    pub(super) missing: Option<(Index, Term)>,
}

impl Raft {
    /// Starts a follower from what [`super::Log::open`] recovered. `peers` are the other voters, unless the log has a
    /// configuration. `seed` determines the election timeouts, and marks this node's reads. It must differ each time that
    /// the node starts.
    pub fn new(id: NodeId, peers: BTreeSet<NodeId>, options: Options, seed: u64, recovered: Recovered) -> Self {
        assert!(id != 0 && !peers.contains(&0), "node ids start at 1");
        assert!(!peers.contains(&id), "node {id} is its own peer");
        assert!(
            0 < options.heartbeat_ticks && options.heartbeat_ticks < options.election_ticks,
            "heartbeats must come more often than elections"
        );
        assert!(options.election_ticks <= u32::MAX / 2, "election timeouts overflow");
        assert!(options.max_entries_per_append > 0 && options.max_inflight_entries > 0, "limits of 0 stop replication");
        let Recovered { hard_state, entries } = recovered;
        let log = MemoryLog::new(entries);
        assert!(log.last_term() <= hard_state.term, "the log is of a later term than the hard state");
        let mut voters = peers;
        voters.insert(id);
        let founders = Arc::new(Members::new(voters));
        let mut raft = Self {
            id,
            config: Arc::clone(&founders),
            founders,
            options,
            hard_state,
            persisted_hard_state: hard_state,
            commit: log.base_index(),
            applied: None,
            log,
            state: State::Follower { leader: None },
            elapsed: 0,
            timeout: 0,
            grace: 0,
            seed,
            draws: 0,
            messages: Vec::new(),
            reads: Vec::new(),
            lacks_state: false,
            missing: None,
        };
        raft.adopt_members();
        raft.restart_timer();
        raft
    }

    /// Begins a grace period of so many ticks, because the nodes have work to do during which they send nothing. Until its end, a
    /// follower keeps a silent leader, and a leader keeps its lead without answers. Only liveness depends on that.
    pub fn expect_silence(&mut self, ticks: u32) {
        self.grace = self.grace.max(ticks);
    }

    /// Advances time by one tick.
    pub fn tick(&mut self) {
        self.grace = self.grace.saturating_sub(1);
        self.elapsed = self.elapsed.saturating_add(1);
        if matches!(self.state, State::Leader(_)) {
            self.tick_leader();
        } else if self.grace > 0 && self.leader().is_some() {
            // The random part of the timeout is left for afterwards. Otherwise all followers would campaign at once.
            self.elapsed = self.elapsed.min(self.options.election_ticks);
        } else if self.elapsed >= self.timeout {
            if self.is_recovering() {
                probe!("a recovering node lost its leader");
            }
            self.expire(Timer::Election);
        }
    }

    /// Handles a message from a peer. Ignores messages that no correct peer sends.
    ///
    /// # Errors
    /// If the message shows that the log lacks entries which the node had acknowledged. The node must not continue
    /// then, and its log is to be given up ([`super::Log::set_aside`]).
    pub fn step(&mut self, envelope: Envelope) -> Result<(), Forgot> {
        let Envelope { from, to, term, message } = envelope;
        if to != self.id || from == self.id || from == 0 || term == 0 || term > MAX_TERM {
            return Ok(());
        }
        if term < self.term() {
            probe!("a message of an earlier term arrived");
            // Without an answer the sender could stay in its old term for good: with pre-vote, nobody else tells it of
            // a newer one.
            if message.is_request() {
                self.send(from, Message::NewerTerm);
            }
            return Ok(());
        }
        // A pre-vote names the term that the candidate would campaign in. Nobody is in that term yet, so nobody adopts
        // it.
        match message {
            Message::PreVote { last_index, last_term } => {
                self.step_pre_vote(from, term, last_index, last_term);
                return Ok(());
            }
            Message::PreVoteGranted => {
                self.step_pre_vote_granted(from, term);
                return Ok(());
            }
            _ => {}
        }
        if term > self.term() {
            // While the leader is heard, ignore campaigns and their terms, so that a stray candidate cannot depose it.
            // If the later term is in use already, the leader learns of it from an answer to its next append.
            if matches!(message, Message::Vote { .. }) && self.hears_leader() {
                probe!("a vote was asked for against a live leader");
                return Ok(());
            }
            if let State::Leader(leader) = &self.state {
                probe!("a leader heard of a later term");
                if leader.rounds.under_way() {
                    probe!("a deposed leader had reads that no quorum confirmed");
                }
            }
            if self.vote().is_some() && self.elapsed < self.options.election_ticks {
                probe!("the vote can change hands within a term's timeout");
            }
            self.become_follower(term, None);
        }
        if let State::Leader(leader) = &mut self.state {
            leader.heard_from(from);
        }
        match message {
            Message::Vote { last_index, last_term } | Message::SuccessorVote { last_index, last_term } => {
                self.step_vote(from, last_index, last_term);
            }
            Message::VoteGranted => self.step_vote_granted(from),
            Message::Append(append) => return self.step_append(from, append),
            Message::AppendAccepted { matched, round, recovering } => {
                self.step_accepted(from, matched, round, recovering);
            }
            Message::AppendRejected { prev_index, conflict_term, conflict_index, round, recovering } => {
                if self.step_answer(from, round, recovering) {
                    self.step_rejected(from, prev_index, conflict_term, conflict_index);
                }
            }
            Message::Commit { index, index_term } => return self.step_commit(from, index, index_term),
            Message::ReadIndex { token } => self.step_read_index(from, token),
            Message::ReadIndexResponse { token, index } => self.step_read_index_response(from, token, index),
            Message::Compacted { index, index_term } => self.step_compacted(from, index, index_term),
            Message::HandOver(append) => return self.step_hand_over(from, append),
            // Its term is all it says, and was handled above.
            Message::NewerTerm => {}
            Message::PreVote { .. } | Message::PreVoteGranted => unreachable!("handled above"),
        }
        Ok(())
    }

    /// Appends a command to the leader's log, and returns its index. The command is committed once
    /// [`Raft::commit_index`] reaches this index while the entry there still has the present term.
    pub fn propose(&mut self, command: Arc<[u8]>) -> Result<Index, NotLeader> {
        if !matches!(self.state, State::Leader(_)) {
            return Err(NotLeader { leader: self.leader() });
        }
        Ok(self.append(Payload::Command(command)))
    }

    /// What the host must sync before it calls [`Raft::take_messages`]. `None` if everything is durable.
    #[inline]
    pub fn unpersisted(&self) -> Option<Unpersisted<'_>> {
        let hard_state = (self.hard_state != self.persisted_hard_state).then_some(self.hard_state);
        let entries = self.log.unpersisted();
        (hard_state.is_some() || !entries.is_empty()).then_some(Unpersisted { hard_state, entries })
    }

    /// To be called once the host has synced what [`Raft::unpersisted`] shows, without another input in between. In a
    /// cluster of one, this can make the node leader, with a new entry to store. So ask [`Raft::unpersisted`] again.
    pub fn persisted(&mut self) {
        self.persisted_hard_state = self.hard_state;
        self.log.mark_persisted();
        match self.state {
            // A candidate's own vote counts only when it can no longer be forgotten.
            State::Candidate { .. } => self.count_vote(self.id),
            State::Leader(_) => self.advance_commit(),
            State::Follower { .. } | State::PreCandidate { .. } => {}
        }
        self.assert_invariants();
    }

    /// Takes the messages to send. A leader decides only here what is due: replication, heartbeats, a round of reads.
    /// So all inputs of a turn share them.
    ///
    /// # Panics
    /// If messages wait while the state behind them is not durable.
    pub fn take_messages(&mut self) -> Vec<Envelope> {
        self.drain_messages().collect()
    }

    /// Like [`Raft::take_messages`], but keeps the buffer for the next turn.
    pub fn drain_messages(&mut self) -> impl Iterator<Item = Envelope> {
        if self.unpersisted().is_some() {
            assert!(self.messages.is_empty(), "no message leaves before the state behind it is durable");
        } else {
            self.start_round();
            self.replicate();
            self.hand_over();
            if engine_base::check::is_on() {
                self.check_turn();
            }
        }
        self.messages.drain(..)
    }

    /// Ends a turn in which the host cannot make the log durable. No message leaves, but a sole voter still confirms reads.
    #[doc(hidden)]
    pub fn stall(&mut self) {
        self.start_round();
        self.messages.clear();
    }

    /// Takes the confirmed reads: each one's token, and the index that must be applied before reading. To be called
    /// after [`Raft::take_messages`]. A token can come more than once. An answer to a read from before a restart comes
    /// under a token that the host does not know.
    pub fn take_reads(&mut self) -> Vec<(u64, Index)> {
        std::mem::take(&mut self.reads)
    }

    /// The entries of a range, both ends included. Panics if the log lacks any of them.
    pub fn entries(&self, from: Index, to_inclusive: Index) -> &[Entry] {
        self.log.range(from, to_inclusive)
    }

    pub fn entry(&self, index: Index) -> Option<&Entry> {
        self.log.get(index)
    }

    /// The last index of the log, durable or not.
    pub fn last_index(&self) -> Index {
        self.log.last_index()
    }

    /// The term of the last entry; 0 if the log is empty.
    pub fn last_term(&self) -> Term {
        self.log.last_term()
    }

    /// The highest index that is committed, and durable on this node. Entries up to it may be applied.
    pub fn commit_index(&self) -> Index {
        self.commit.min(self.log.persisted_index())
    }

    pub fn term(&self) -> Term {
        self.hard_state.term
    }

    /// Whom the node voted for in this term.
    pub fn vote(&self) -> Option<NodeId> {
        self.hard_state.vote
    }

    pub fn hard_state(&self) -> HardState {
        self.hard_state
    }

    pub fn role(&self) -> Role {
        match self.state {
            State::Follower { leader } => Role::Follower { leader },
            State::PreCandidate { .. } => Role::PreCandidate,
            State::Candidate { .. } => Role::Candidate,
            State::Leader(_) => Role::Leader,
        }
    }

    pub fn leader(&self) -> Option<NodeId> {
        match self.state {
            State::Follower { leader } => leader,
            State::Leader(_) => Some(self.id),
            State::PreCandidate { .. } | State::Candidate { .. } => None,
        }
    }

    /// Whether the peers are a quorum without node `id`. If not, they cannot reinstate it after it has lost its log.
    pub fn can_spare_one(id: NodeId, peers: &BTreeSet<NodeId>) -> bool {
        Members::new(peers.iter().copied().chain([id]).collect()).is_quorum(|other| other != id)
    }

    pub fn id(&self) -> NodeId {
        self.id
    }

    pub(super) fn send(&mut self, to: NodeId, message: Message) {
        self.send_in(self.term(), to, message);
    }

    pub(super) fn send_in(&mut self, term: Term, to: NodeId, message: Message) {
        self.messages.push(Envelope { from: self.id, to, term, message });
    }

    /// Appends an entry of the present term to this leader's log.
    pub(super) fn append(&mut self, payload: Payload) -> Index {
        let index = self.log.last_index() + 1;
        self.log.push(Entry { index, term: self.term(), payload });
        index
    }

    /// Changes the term, the vote or the recovery status, within the rules: terms only grow, each term has one vote, an
    /// amnesia begins only with a new log, and it ends only when the entry that ends it is durable.
    pub(super) fn set_hard_state(&mut self, new: HardState) {
        let old = self.hard_state;
        assert!(new.term >= old.term, "the term goes back from {} to {}", old.term, new.term);
        assert!(
            new.term > old.term || old.vote.is_none() || new.vote == old.vote,
            "the vote of term {} changes from {:?} to {:?}",
            old.term,
            old.vote,
            new.vote
        );
        assert!(new.recovering.is_none() || new.recovering == old.recovering, "an amnesia begins with a new log");
        if let (Some(nonce), None) = (old.recovering, new.recovering) {
            let entry = self.log.reinstatement(self.id, nonce);
            assert!(
                entry.is_some_and(|index| index <= self.log.persisted_index()),
                "the amnesia ends with entry {entry:?}, but the log is durable up to {}",
                self.log.persisted_index()
            );
        }
        self.hard_state = new;
    }

    /// The highest index known to be committed, durable on this node or not. Compare [`Raft::commit_index`].
    pub(super) fn known_commit(&self) -> Index {
        self.commit
    }

    /// Raises the commit index to `index`. A late message does not lower it.
    pub(super) fn commit_to(&mut self, index: Index) {
        assert!(index <= self.log.last_index(), "commit {index} is past the log's end {}", self.log.last_index());
        self.check_commit(index);
        self.commit = self.commit.max(index);
    }

    /// Removes the entries from `index` on, because the leader has others there.
    pub(super) fn truncate_from(&mut self, index: Index) {
        assert!(index > self.commit, "entry {index} is committed (up to {}) and cannot be removed", self.commit);
        probe!("conflicting entries were cut");
        self.log.truncate_from(index);
    }
}
