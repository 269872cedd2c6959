//! Elections: timers, pre-votes, votes, and changes of role.
//!
//! When a node's timer expires, it first asks whether a quorum would vote for it (pre-vote), and keeps its term. So a
//! node that was cut off cannot depose a working leader when it returns. Nodes that hear from a leader refuse. A
//! timeout depends only on the seed, the node, the term and a counter that is part of the state, so equal states act
//! equally.

use std::collections::BTreeSet;

use super::core::{Raft, State};
use super::message::{HardState, Index, Message, NodeId, Payload, Term};
use super::replication::Leader;
use engine_base::mix::splitmix64;

impl Raft {
    /// Restarts the wait for a leader, with a newly drawn timeout.
    pub(super) fn restart_timer(&mut self) {
        self.draws += 1;
        let election_ticks = self.options.election_ticks;
        let draw = [u64::from(self.id), self.term(), self.draws]
            .into_iter()
            .fold(self.seed, |hash, value| splitmix64(hash ^ splitmix64(value)));
        self.elapsed = 0;
        self.timeout = election_ticks + (draw % u64::from(election_ticks)) as u32;
    }

    /// Whether this node leads, or has heard from a leader within the shortest election timeout. A leader without a
    /// quorum steps down by itself (check-quorum), so a stale leader does not block elections for long.
    pub(super) fn hears_leader(&self) -> bool {
        match self.state {
            State::Leader(_) => true,
            State::Follower { leader } => leader.is_some() && self.elapsed < self.options.election_ticks,
            State::PreCandidate { .. } | State::Candidate { .. } => false,
        }
    }

    /// Follows `leader`, or waits for one, in the current or a later term. Within a term the vote stays.
    pub(super) fn become_follower(&mut self, term: Term, leader: Option<NodeId>) {
        if term > self.term() {
            self.set_hard_state(HardState { term, vote: None, ..self.hard_state });
        }
        assert_eq!(term, self.term(), "a node does not follow into an older term");
        self.state = State::Follower { leader };
        self.restart_timer();
    }

    pub(super) fn pre_campaign(&mut self) {
        assert!(!self.is_recovering(), "a node that has forgotten its promises does not campaign");
        if matches!(self.state, State::Candidate { .. }) {
            probe!("a candidacy came to nothing");
        }
        if matches!(self.state, State::PreCandidate { .. }) {
            probe!("a majority did not answer a pre-vote");
        }
        self.restart_timer();
        self.state = State::PreCandidate { granted: BTreeSet::new() };
        let message = Message::PreVote { last_index: self.log.last_index(), last_term: self.log.last_term() };
        self.send_to_others(self.term() + 1, &message);
        // A pre-vote promises nothing, so the node's own counts at once, without a sync.
        self.count_pre_vote(self.id);
    }

    /// Asks for votes in a new term. The node's own vote counts once it is durable, in [`Raft::persisted`].
    pub(super) fn campaign(&mut self, request: fn(Index, Term) -> Message) {
        self.set_hard_state(HardState { term: self.term() + 1, vote: Some(self.id), ..self.hard_state });
        self.restart_timer();
        self.state = State::Candidate { granted: BTreeSet::new() };
        let message = request(self.log.last_index(), self.log.last_term());
        self.send_to_others(self.term(), &message);
    }

    /// Lets a node that has just started lead at once, if it is the only member. The term and the empty entry that it must
    /// then store depend on its log alone. So if a crash loses them, the next start arrives at the same ones:
    ///
    /// | the log has, at the start        | the node leads | and appends       |
    /// | -------------------------------- | -------------- | ----------------- |
    /// | entry 7 of term 2, a vote in 2   | term 3         | entry 8 of term 3 |
    /// | entry 7 of term 2, its vote in 3 | term 3         | entry 8 of term 3 |
    #[doc(hidden)]
    pub fn lead_alone(&mut self) {
        assert_eq!(self.config.others(self.id).count(), 0, "the other members have a say");
        assert_eq!(self.unpersisted(), None, "the node has just started");
        if !self.may_lead() {
            return;
        }
        // Without a durable entry of that term, the node has told nobody of it.
        let has_unused_term = self.vote() == Some(self.id) && self.log.last_term() < self.term();
        if !has_unused_term {
            self.set_hard_state(HardState { term: self.term() + 1, vote: Some(self.id), ..self.hard_state });
        }
        self.become_leader();
    }

    /// Takes the lead of the term. Committing its first entry, which is empty, also commits what earlier leaders left.
    fn become_leader(&mut self) {
        if should_check!("a new leader has the votes of a quorum") {
            self.check_election();
        }
        assert_eq!(self.vote(), Some(self.id), "a leader has voted for itself");
        if self.log.last_index() > self.known_commit() {
            probe!("a leader begins with entries that it does not know to be committed");
        }
        let next = self.log.last_index() + 1;
        self.elapsed = 0;
        self.state = State::Leader(Leader::new(self.config.others(self.id), next));
        self.append(Payload::Empty);
    }

    fn send_to_others(&mut self, term: Term, message: &Message) {
        let config = self.config.clone();
        for to in config.others(self.id).filter(|&to| config.has_voter(to)) {
            self.send_in(term, to, message.clone());
        }
    }

    /// Whether a candidate's log is at least as new as this node's, so that it holds all that may be committed. The
    /// terms of the last entries decide, then their indexes.
    fn is_up_to_date(&self, last_index: Index, last_term: Term) -> bool {
        (last_term, last_index) >= (self.log.last_term(), self.log.last_index())
    }

    /// `term` is the term that the candidate would campaign in. It is not older than this node's.
    pub(super) fn step_pre_vote(&mut self, from: NodeId, term: Term, last_index: Index, last_term: Term) {
        if term == self.term() {
            probe!("a candidate was a term behind");
            // So nobody can give it a vote in that term.
            self.send(from, Message::NewerTerm);
        } else if self.hears_leader() {
            probe!("a pre-vote was refused because the leader is heard");
        } else if !self.is_recovering() && self.is_up_to_date(last_index, last_term) {
            self.send_in(term, from, Message::PreVoteGranted);
        } else if self.is_idle_learner() {
            self.pre_campaign();
        }
    }

    /// Whether this node is a learner that could lead, and does not campaign yet.
    ///
    /// A learner campaigns only after it has refused a pre-vote, because then it may be the only node that can win. For example,
    /// node 4 is about to join the voters 1, 2 and 3, and the leader 2 is lost for good:
    ///
    /// | node | its log ends with | it needs the votes of |
    /// | --- | --- | --- |
    /// | 1 | the oldest entry of the three | itself and 3, which refuses |
    /// | 3 | the joint configuration, from an earlier leader | itself, 1 and 4, which refuses |
    /// | 4 | the first entry of the lost leader | 1 and 3, which both agree |
    ///
    /// That is as safe as the campaign of a removed voter: the learner's own vote does not count. Once it leads, it becomes a
    /// voter or hands over.
    fn is_idle_learner(&self) -> bool {
        let is_learner = self.config.plan.voters.contains(&self.id) && !self.config.has_voter(self.id);
        is_learner && matches!(self.state, State::Follower { .. }) && !self.is_recovering() && !self.lacks_state
    }

    pub(super) fn step_pre_vote_granted(&mut self, from: NodeId, term: Term) {
        if term == self.term() + 1 {
            self.count_pre_vote(from);
        }
    }

    fn count_pre_vote(&mut self, from: NodeId) {
        if let State::PreCandidate { granted } = &mut self.state {
            granted.insert(from);
            if self.config.is_quorum(|id| granted.contains(&id)) {
                self.campaign(|last_index, last_term| Message::Vote { last_index, last_term });
            }
        }
    }

    /// Votes for a candidate if the rules allow it. The answer leaves with the next [`Raft::take_messages`], after the
    /// sync.
    pub(super) fn step_vote(&mut self, from: NodeId, last_index: Index, last_term: Term) {
        let free = self.vote().is_none_or(|vote| vote == from);
        if !free {
            probe!("a vote was refused because another had it");
        }
        if !self.is_up_to_date(last_index, last_term) {
            probe!("a vote was refused because the candidate's log is behind");
        }
        if self.is_recovering() {
            probe!("a vote was refused because the node has forgotten its promises");
        }
        let following = matches!(self.state, State::Follower { .. } | State::PreCandidate { .. });
        if free && following && !self.is_recovering() && self.is_up_to_date(last_index, last_term) {
            self.set_hard_state(HardState { vote: Some(from), ..self.hard_state });
            self.elapsed = 0;
            self.send(from, Message::VoteGranted);
        }
    }

    pub(super) fn step_vote_granted(&mut self, from: NodeId) {
        // Votes for this campaign can only come after the candidacy is durable. Any other is not a correct peer's.
        if self.hard_state == self.persisted_hard_state {
            self.count_vote(from);
        }
    }

    pub(super) fn count_vote(&mut self, from: NodeId) {
        if let State::Candidate { granted } = &mut self.state {
            granted.insert(from);
            if self.config.is_quorum(|id| granted.contains(&id)) {
                self.become_leader();
            }
        }
    }
}
