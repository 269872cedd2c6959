//! Log compaction: one entry, the *base*, takes the place of all entries up to its index (Ongaro's thesis, 5.1).
//!
//! Entries up to the base are committed, and count as held. The host's state machine has their effects. Raft does not move
//! that state between nodes. It only tells the host when a snapshot is needed, and the host tells it when one is durable.

use super::core::{Raft, State};
use super::message::{Append, Entry, Index, NodeId, Payload, Term};

impl Raft {
    /// The index before the first entry that the log has.
    pub fn base_index(&self) -> Index {
        self.log.base_index()
    }

    /// The term of an entry or of the base.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        self.log.term(index)
    }

    /// The base that a log has after a compaction up to `index`. That entry must be committed, and in the log.
    pub fn base_at(&self, index: Index) -> Entry {
        self.log.base_at(index)
    }

    /// The entries after the base that are durable.
    pub fn persisted_entries(&self) -> &[Entry] {
        self.log.range(self.base_index() + 1, self.log.persisted_index())
    }

    /// Up to which index no peer needs this node's entries. Silent peers do not count.
    pub fn unneeded_index(&self) -> Index {
        let State::Leader(leader) = &self.state else { return self.commit_index() };
        let heard = leader.peers.values().filter(|peer| peer.silent < self.options.election_ticks);
        heard.fold(self.commit_index(), |index, peer| index.min(peer.position()))
    }

    /// Drops the entries up to `index`. The state machine must have applied them durably.
    pub fn compact(&mut self, index: Index) {
        assert!(0 < index && index <= self.commit_index(), "entry {index} is not committed");
        let before = should_check!("a compaction keeps the rest of the Raft log").then(|| self.log.clone());
        self.log.rebase(self.base_at(index));
        if let State::Leader(leader) = &mut self.state {
            leader.peers.values_mut().for_each(|peer| peer.skip_to(index));
        }
        self.assert_invariants();
        if let Some(before) = before {
            self.check_compaction(&before);
        }
    }

    /// Tells whether the state machine is behind the base. The node then votes, but does not campaign.
    pub fn set_lacks_state(&mut self, lacks_state: bool) {
        self.lacks_state = lacks_state;
    }

    pub fn lacks_state(&self) -> bool {
        self.lacks_state
    }

    /// The least index of a snapshot that the node needs, if it needs one.
    pub fn wanted_snapshot(&self) -> Option<Index> {
        let for_log = self.missing.filter(|&(index, term)| !self.log.holds(index, term));
        for_log.map(|(index, _)| index).or_else(|| self.lacks_state.then(|| self.base_index()))
    }

    /// Continues the log from the base of a durable snapshot, and then [lacks state](Raft::set_lacks_state). The host must
    /// [store the base](super::Log::rewrite) before it takes messages. Returns false if the snapshot is of no use.
    ///
    /// `term` is that of the snapshot's sender. The node enters it, because leaders of earlier terms may lack these entries.
    pub fn restore(&mut self, base: Entry, term: Term) -> bool {
        let Entry { index, term: of, .. } = base;
        let is_base = matches!(base.payload, Payload::Base(_)) && 0 < of && of <= term;
        let is_sane =
            index.max(term) <= super::core::MAX_TERM && (index > self.known_commit() || self.log.holds(index, of));
        if !is_base || !is_sane || index < self.base_index().max(1) || matches!(self.state, State::Leader(_)) {
            return false;
        }
        // The node may have acknowledged the entries that follow the base. Those that follow another entry are never committed.
        let last = if self.log.holds(index, of) { self.last_index() } else { index };
        let leader = self.leader().filter(|_| term <= self.term());
        self.become_follower(term.max(self.term()), leader);
        self.log.rebase(base);
        self.adopt_members();
        self.commit_to(index);
        self.lacks_state = true;
        assert_eq!(self.last_index(), last, "a snapshot keeps exactly the entries that follow entry {index}");
        self.assert_invariants();
        true
    }

    pub(super) fn step_compacted(&mut self, from: NodeId, index: Index, index_term: Term) {
        if self.follow(from) {
            self.missing = Some((index, index_term));
        }
    }

    /// Lets an append begin at the base, if it begins earlier. Every leader that this node follows has the same entries there.
    pub(super) fn skip_compacted(&self, append: &mut Append) {
        let base = self.base_index();
        if append.prev_index < base {
            probe!("an append began below the base");
            append.entries.retain(|entry| entry.index > base);
            (append.prev_index, append.prev_term) = (base, self.log.term(base).expect("the base has a term"));
        }
    }
}
