//! Amnesia: what a node does after it has lost its log, and how it becomes a voter again.
//!
//! A node whose disk was wiped, damaged or put back to an older state has forgotten promises: whom it voted for, and
//! which entries it accepted. If it just went on, it could vote twice in a term. It could also help to elect a leader
//! that lacks a committed entry, if only this node and another one had it.
//!
//! So the node *recovers*. It follows leaders and stores what they send, but it does not campaign and grants no vote.
//! Each of its answers says that it recovers, and names the amnesia with a nonce. Such an answer tells the leader what
//! to send next, and counts for nothing else: not for the commit index, not for a round of reads, not as a sign that
//! the quorum is alive.
//!
//! When a leader hears of an amnesia, it appends an entry that [reinstates](super::Payload::Reinstate) the node, unless
//! its log has that entry already. The node becomes a voter again when it knows that the entry for its present amnesia
//! is committed, and has everything up to it on disk. In the same record it gives its vote of the present term to the
//! leader that it follows.
//!
//! A new member starts in the same way, because nobody knows what an earlier node with its id has promised. So an id can be
//! used again, if the old disk never returns. Its answers count once it is reinstated and a configuration names it as a voter.
//!
//! # Why this is safe
//!
//! The argument needs the quorum that commits an entry to share a node with the electors of the first later leader that
//! lacks the entry. This follows by induction over the configurations. The quorums of two consecutive configurations share
//! a node, because they need a majority of the same set. So do those of two successors of one configuration. A candidate
//! cannot be further behind: a leader appends a configuration only when the one before is committed, and by induction every
//! later leader holds that one. A candidate cannot be further ahead either: its configuration follows one that was
//! committed. That one comes after the entry, so the candidate holds both, or before it, so the committing leader had it.
//!
//! To *hold* an entry includes to have a base at or after it. A base has only committed entries, and keeps the last
//! configuration and the last reinstatement of each node.
//!
//! Let node X forget. Let r be the entry that ends this amnesia, and let quorum Q commit r in term T. Then X is not in
//! Q: what X said before it forgot cannot be about r, which was created later, and what X says while it recovers is not
//! counted.
//!
//! *Lemma: every leader of a term after T holds r, and was elected after X forgot.* The leader's electors and Q have a
//! node Z in common, and Z is not X, because Z is in Q. Z accepted r in term T and voted in a later term. So it voted
//! after it had accepted r, and only for a log at least as new as its own. By the usual induction over the terms in
//! between (Raft paper, 5.4.3), that log holds r. A log that holds r is from after r was created, and so from after X
//! forgot.
//!
//! It follows that everything X can have forgotten is either void, or X has it again:
//!
//! - *X voted in a term after T, or accepted an entry of one.* The vote went to a log from before the amnesia. By the
//!   lemma, such a candidate cannot win. And no leader of such a term existed yet, so there was no entry of it to
//!   accept.
//! - *X voted in T, or accepted entries of T.* T has its leader, and needs no more votes. When X becomes a voter again,
//!   its term is at least T. If it is T, X follows T's leader and has voted for it. Entries that X had accepted from
//!   this leader come before r, because r was created later, and X has everything up to r.
//! - *X accepted an entry of a term before T.* If this entry is ever committed, however late the news of it arrive, the
//!   leader of T holds it by the usual argument. That argument may rely on X: whatever X did for the entry, and for the
//!   election of T's leader, it did before it forgot. So the entry comes before r, and X has it again.
//! - *X voted in a term before T, or led one.* X never returns to such a term. Nor does X lead any term twice. It
//!   campaigns only in terms after the one in which it became a voter again. In such a term it may still receive votes
//!   for a campaign from before the amnesia, but too few to win: after T, no node of Q votes for a log that lacks r.
//!
//! Z may have forgotten too, between accepting r and voting, and may have become a voter again. Then Z has r again, or
//! its promise is void, by the same argument for Z at an earlier time. So this is an induction over the order in which
//! nodes become voters again.
//!
//! Safety holds however often nodes forget; keeping all data requires that at most f of 2f + 1 nodes forget at a time.
//! A committed entry survives as long as every quorum has a voter that holds it. If more than f nodes forget, the
//! others cannot commit, so nobody is reinstated.
//!
//! A message that relies on what X once said can reach X after it forgot. By then X may follow an older leader, and
//! hold other entries. So no message takes for granted what X holds: an append names the entry before it, as always,
//! and a commit message names the term of the committed entry.
//!
//! # How a loss is noticed
//!
//! Most losses show when the log is opened ([`super::Log::open`]). An older image of a disk is a valid log, though, and
//! nothing on it reveals its age. The leader reveals it: every append says what the node has acknowledged in this term.
//! If the log lacks that, the log is lost ([`Forgot`]). An older image goes unnoticed if it lacks only votes, or
//! entries that no leader counts on. If a commit gets lost that way, the nodes that have it notice a `contradiction`.

use super::core::{Raft, State};
use super::message::{HardState, Index, NodeId, Nonce, Payload, Term};

/// The log lacks entries that the node had acknowledged, or the leader has other ones in their place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node had acknowledged entry {acknowledged}, but its log ends at {last} or has another entry there")]
pub struct Forgot {
    /// The index that the node had acknowledged in this term.
    pub acknowledged: Index,
    /// The last index of the node's log.
    pub last: Index,
}

impl Raft {
    /// Whether the node has lost its log and is not reinstated yet. Until then it is no voter.
    pub fn is_recovering(&self) -> bool {
        self.recovering().is_some()
    }

    pub(super) fn recovering(&self) -> Option<Nonce> {
        self.hard_state.recovering
    }

    /// Checks that the log holds an entry that the leader counts as acknowledged by this node in this term. `term` is
    /// the entry's term, if the message tells it.
    ///
    /// A node that has forgotten nothing holds the entry. A term has one leader, whose log only grows. What the node
    /// acknowledged in this term was durable and equal to the leader's log, so it was not replaced since, and no
    /// restart has lost it. A message that comes late, twice or out of order counts on less, never on more. A
    /// reinstated node also holds what it acknowledged before its amnesia, because that comes before the entry that
    /// reinstated it.
    ///
    /// A recovering node is not checked: a late message may count on what it acknowledged before it forgot.
    pub(super) fn check_acknowledged(&self, index: Index, term: Option<Term>) -> Result<(), Forgot> {
        let holds = match (self.log.term(index), term) {
            (Some(held), Some(term)) => held == term,
            (held, _) => held.is_some(),
        };
        if holds || index < self.base_index() || self.is_recovering() {
            return Ok(());
        }
        probe!("a node found that it had forgotten what it acknowledged");
        Err(Forgot { acknowledged: index, last: self.log.last_index() })
    }

    /// Makes the node a voter again, if the entry that reinstates it is committed, and everything up to it is durable
    /// here.
    pub(super) fn accept_reinstatement(&mut self) {
        let Some(nonce) = self.recovering() else { return };
        let State::Follower { leader: Some(leader) } = self.state else { return };
        let entry = self.log.reinstatement(self.id, nonce);
        if entry.is_some_and(|index| index <= self.commit_index() && !self.defers_vote(index)) {
            probe!("a node got its vote back");
            let vote = self.vote().unwrap_or(leader);
            self.set_hard_state(HardState { vote: Some(vote), recovering: None, ..self.hard_state });
        }
    }

    /// As the leader, appends the entry that reinstates a node, once per amnesia. One that an earlier leader appended
    /// serves as well: it is committed together with this leader's entries.
    pub(super) fn reinstate(&mut self, node: NodeId, nonce: Nonce) {
        if self.log.last_reinstated(node) != Some(nonce) {
            probe!("a leader reinstates a node");
            self.append(Payload::Reinstate { node, nonce });
        }
    }
}
