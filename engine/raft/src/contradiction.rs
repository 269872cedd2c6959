//! Notices a leader whose log lacks what this node knows to be committed.
//!
//! Raft rules that out, as long as no node forgets a promise without knowing it. But say that A and B have committed entry 9,
//! and B returns from an older image of its disk while A is down. B and C elect a leader, which puts another entry at 9. When A
//! returns, its state has a commit that its cluster does not have, and no later entry would take that away.
//!
//! Each message of a leader tells the term of some entry in its log. Terms never decrease along a log, so that can be compared
//! even with entries that are compacted. The forgetful node may also have voted twice. Then two entries with the same index and
//! term differ only in their content.

use super::core::{MAX_TERM, Raft, State};
use super::message::{Entry, Envelope, Index, Message, NodeId, Term};

impl Raft {
    /// The index at which a leader's message contradicts this node, if it does. To be called before [`Raft::step`].
    ///
    /// A restart forgets the commit index, so the host tells up to which entry it has `applied` the log. It must have applied
    /// entries only while Raft has [allowed](Raft::may_apply) that.
    pub fn contradiction(&self, envelope: &Envelope, applied: Index) -> Option<Index> {
        if envelope.to != self.id || !self.would_follow(envelope.from, envelope.term) {
            return None;
        }
        let committed = applied.max(self.known_commit());
        let check = |index: Index, term| self.excludes(committed, index, term).then_some(index.min(committed));
        match envelope.message {
            Message::Append(ref append) | Message::HandOver(ref append) => {
                let check_entry = |entry: &Entry| match self.log.get(entry.index) {
                    Some(own) if own.term == entry.term => (own != entry).then_some(entry.index),
                    _ => check(entry.index, entry.term),
                };
                let mut overlap = append.entries.iter().take_while(|entry| entry.index <= self.last_index());
                check(append.prev_index, append.prev_term).or_else(|| overlap.find_map(check_entry))
            }
            Message::Commit { index, index_term } | Message::Compacted { index, index_term } => {
                check(index, index_term)
            }
            // A leader answers reads only at entries of its own term.
            Message::ReadIndexResponse { index, .. } => check(index, envelope.term),
            _ => None,
        }
    }

    /// Whether no log can have both an entry with this index and term, and this node's entries up to `committed`.
    fn excludes(&self, committed: Index, index: Index, term: Term) -> bool {
        let nearest = index.clamp(self.base_index(), committed);
        self.log.term(nearest).is_some_and(|own| index <= nearest && term > own || index >= nearest && term < own)
    }

    /// Whether the node would take `from` for the leader of `term`.
    pub fn would_follow(&self, from: NodeId, term: Term) -> bool {
        let is_current = term == self.term() && self.leader().is_none_or(|leader| leader == from);
        from != self.id && term <= MAX_TERM && (term > self.term() || is_current)
    }

    /// Whether the host may apply committed entries now. A follower must first store the term in which it has learned of them.
    /// After a crash, it could otherwise follow an earlier leader, which may lack them.
    pub fn may_apply(&self) -> bool {
        !self.lacks_state && (self.persisted_hard_state.term == self.term() || matches!(self.state, State::Leader(_)))
    }

    /// The first command that the log has of each term, the latest term first. Two leaders of one term differ in these.
    pub fn first_commands(&self) -> impl Iterator<Item = &Entry> {
        let term_up_to = |last| (last > self.base_index()).then(|| self.log.range(self.log.first_of_term(last), last));
        let terms = std::iter::successors(term_up_to(self.last_index()), move |later| term_up_to(later[0].index - 1));
        terms.filter_map(|entries| entries.iter().find(|entry| entry.payload.command().is_some()))
    }
}
