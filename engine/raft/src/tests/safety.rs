//! Raft's safety properties (Raft paper, figure 3), and the linearizability of reads, checked on every state of a
//! cluster.

use std::collections::BTreeMap;

use super::cluster::Node;
use crate::{Entry, HardState, Index, NodeId, Raft, Role, Term};

#[derive(Default)]
pub struct Safety {
    leaders: BTreeMap<Term, NodeId>,
    /// Each node's last stored hard state.
    votes: BTreeMap<NodeId, HardState>,
    /// All committed entries, each with the term of the node that committed it first.
    pub committed: Vec<(Entry, Term)>,
    /// For each read, how many entries were committed when it was asked for.
    reads: BTreeMap<(NodeId, u64), Index>,
    /// Each node's commit index since its last start.
    commits: BTreeMap<NodeId, Index>,
    /// Each node's last entry when its log was last compared with the others.
    compared: BTreeMap<NodeId, (Index, Term)>,
}

impl Safety {
    /// Checks all properties that a change of node `id` can violate.
    pub fn check(&mut self, id: NodeId, nodes: &BTreeMap<NodeId, Node>) {
        let Some(raft) = &nodes[&id].raft else { return };
        let follows = matches!(raft.role(), Role::Follower { .. });
        assert!(follows || !raft.is_recovering(), "{id} recovers, and takes part in elections");
        self.check_vote(id, nodes[&id].stored.hard_state);
        self.check_election(raft);
        self.check_commit(raft, nodes);
        if self.compared.insert(id, (raft.last_index(), raft.last_term()))
            != Some((raft.last_index(), raft.last_term()))
        {
            for other in nodes.values().filter_map(|node| node.raft.as_ref()) {
                check_log_matching(raft, other);
            }
        }
    }

    /// A stored promise is kept: terms only grow, and a term has one vote.
    fn check_vote(&mut self, id: NodeId, new: HardState) {
        let old = self.votes.insert(id, new).unwrap_or_default();
        let kept = new.term > old.term || (new.term == old.term && (old.vote.is_none() || old.vote == new.vote));
        assert!(kept, "{id} has stored {old:?}, and then {new:?}");
    }

    /// Election safety: a term has at most one leader. Leader completeness: it holds all entries committed in earlier
    /// terms.
    fn check_election(&mut self, raft: &Raft) {
        if raft.role() != Role::Leader {
            return;
        }
        let (id, term) = (raft.id(), raft.term());
        let leader = *self.leaders.entry(term).or_insert_with(|| {
            for (entry, _) in self.committed.iter().filter(|(_, committed_in)| *committed_in < term) {
                assert_eq!(
                    raft.entry(entry.index),
                    Some(entry),
                    "leader completeness: {id} leads term {term} without it"
                );
            }
            id
        });
        assert_eq!(leader, id, "election safety: two leaders in term {term}");
    }

    /// State machine safety: all nodes agree on committed entries. And a quorum has acknowledged each of them.
    fn check_commit(&mut self, raft: &Raft, nodes: &BTreeMap<NodeId, Node>) {
        let (id, commit) = (raft.id(), raft.commit_index());
        assert!(commit <= nodes[&id].stored.entries.len() as u64, "{id} calls {commit} committed, but has less stored");
        let before = self.commits.insert(id, commit).unwrap_or(0);
        assert!(commit >= before, "the commit index of {id} goes back from {before} to {commit}");
        for entry in raft.entries(before + 1, commit) {
            if let Some((committed, _)) = self.committed.get(entry.index as usize - 1) {
                assert_eq!(committed, entry, "state machine safety: {id} commits another entry");
                continue;
            }
            let count = nodes.values().filter(|node| node.has_promised(entry)).count();
            assert!(count > nodes.len() / 2, "{id} commits {entry:?}, which only {count} voters have stored");
            self.committed.push((entry.clone(), raft.term()));
        }
    }

    /// Notes a new read, which must see everything that is committed now.
    pub fn note_read(&mut self, id: NodeId, token: u64) {
        self.reads.insert((id, token), self.committed.len() as Index);
    }

    pub fn check_read(&self, id: NodeId, token: u64, index: Index) {
        // The answer belongs to a read from before the node's last start. Nobody waits for it.
        let Some(&before) = self.reads.get(&(id, token)) else { return };
        assert!(
            index >= before,
            "stale read: {token} of {id} may see entry {index}, but {before} was committed before it"
        );
        assert!(
            index <= self.committed.len() as Index,
            "read {token} of {id} is to wait for {index}, which is not committed"
        );
    }

    /// To be called when a node has lost its durable state.
    pub fn forget_votes(&mut self, id: NodeId) {
        self.votes.remove(&id);
    }

    /// To be called when a node starts: its commit index begins at 0 again, and its earlier reads are void.
    pub fn forget(&mut self, id: NodeId) {
        self.commits.remove(&id);
        self.compared.remove(&id);
        self.reads.retain(|&(asked_by, _), _| asked_by != id);
    }
}

/// Log matching: if two logs have the same term at an index, they are equal up to there.
fn check_log_matching(a: &Raft, b: &Raft) {
    let same = |&index: &Index| a.entry(index).map(|entry| entry.term) == b.entry(index).map(|entry| entry.term);
    if let Some(equal) = (1..=a.last_index().min(b.last_index())).rev().find(same) {
        assert_eq!(a.entries(1, equal), b.entries(1, equal), "log matching: {} and {}", a.id(), b.id());
    }
}
