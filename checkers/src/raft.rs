//! Raft's safety properties, checked while a simulation runs.
//!
//! The simulator reports every node's actions to the [`Monitor`], which keeps a copy of every log as rolling hashes.
//! The hash at an index covers all entries up to it, so one comparison tells whether two logs agree up to there, and
//! each event costs amortised constant time.
//!
//! The monitor checks the properties of figure 3 of the Raft paper (Ongaro and Ousterhout, "In Search of an
//! Understandable Consensus Algorithm", 2014): election safety, log matching, leader completeness and state machine
//! safety. It also checks what these rest on: terms, votes and persisted entries survive restarts. The exception is a
//! node that reports the loss of its disk. Such a node must not vote until it is a voter again, because it may already
//! have voted in the same term.
//!
//! Within one step of a node, events must be reported in this order: term, vote, log, persisted, leader, committed,
//! applied. The monitor does not check liveness. Its copies keep what the nodes drop (`compaction`).
//!
//! These properties break only when several accidents follow a mistake. So the monitor also checks the rules that make
//! each single step correct, if the messages of the nodes are reported too: `elections`, `requests`, `replication`,
//! `reads`, `promises`, `amnesia` and `members` have them.

mod amnesia;
mod compaction;
mod elections;
mod members;
mod promises;
mod reads;
mod replication;
mod requests;

use std::collections::BTreeMap;

use xxhash_rust::xxh3::xxh3_64;

use crate::Violation;
use elections::Campaigns;
pub use members::Voters;
pub use promises::HardState;
use reads::{Questions, Rounds};
use replication::{Answers, Reign};
use requests::Ballot;
pub use requests::{VoteRequest, Voter};

/// An entry of a node's log: its term, and the hash of the log up to and including the entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Link {
    term: u64,
    chain: u64,
    /// The term of the entry before.
    before: u64,
}

#[derive(Debug, Default)]
struct Node {
    term: u64,
    /// By term: the candidate that the node voted for.
    votes: BTreeMap<u64, u64>,
    log: Vec<Link>,
    /// The highest index reported committed since the last restart.
    committed: u64,
    /// The last index applied since the last restart; `None` if none was, since the state machine then resumes where
    /// its own state ends.
    applied: Option<u64>,
    /// The highest index reported as persisted and not overwritten since.
    persisted: u64,
    /// Set while the node leads.
    reign: Option<Reign>,
    /// The last term that the node has led.
    led: u64,
    /// After the loss of its log, until the node is a voter again: the highest index that was committed anywhere when
    /// the log was lost.
    owes: Option<u64>,
    /// What the node has written last about its term and vote; `None` if that is not reported.
    written: Option<HardState>,
    rounds: Rounds,
    ballot: Ballot,
    /// Up to here, the log has not changed in the present step.
    unchanged: u64,
    /// The configuration that the node has appended as the leader, until that entry is reported.
    unpersisted_voters: Option<Voters>,
}

impl Node {
    /// The hash of the log up to `index`, or `None` if the log is shorter. The empty log has hash 0.
    fn chain(&self, index: u64) -> Option<u64> {
        if index == 0 { Some(0) } else { self.log.get(index as usize - 1).map(|link| link.chain) }
    }

    /// The term and the index of the last entry.
    fn last(&self) -> (u64, u64) {
        (self.log.last().map_or(0, |link| link.term), self.log.len() as u64)
    }
}

/// Follows one Raft group. Nodes are numbered from 0, and a report that breaks a safety property returns the [`Violation`].
#[derive(Debug)]
pub struct Monitor {
    nodes: Vec<Node>,
    /// By index - 1: one link for each term that an entry at this index ever had; one or two in practice.
    matching: Vec<Vec<Link>>,
    /// By term: its leader.
    leaders: BTreeMap<u64, usize>,
    /// By index - 1: the hash of the committed log up to the index.
    committed: Vec<u64>,
    /// By the term of the reporting node: the highest index reported committed. Indexes ascend with terms.
    committed_by: BTreeMap<u64, u64>,
    /// By index - 1: the hash of the result of applying the entry.
    outcomes: Vec<Option<u64>>,
    /// By index and term: the entries that are configurations.
    configurations: BTreeMap<(u64, u64), Voters>,
    campaigns: Campaigns,
    answers: Answers,
    questions: Questions,
    /// Counts questions and rounds, to tell which came first.
    moment: u64,
    commit_reports: u64,
    comparisons: u64,
}

impl Monitor {
    /// Watches nodes 0 to `nodes` - 1, which start with empty logs.
    pub fn new(nodes: usize) -> Self {
        let node = || Node { applied: Some(0), ..Node::default() };
        Self {
            nodes: (0..nodes).map(|_| node()).collect(),
            matching: Vec::new(),
            leaders: BTreeMap::new(),
            committed: Vec::new(),
            committed_by: BTreeMap::new(),
            outcomes: Vec::new(),
            configurations: BTreeMap::new(),
            campaigns: Campaigns::new(),
            answers: Answers::new(),
            questions: Questions::new(),
            moment: 0,
            commit_reports: 0,
            comparisons: 0,
        }
    }

    /// How many checks were made so far; 0 means that nothing was tested.
    pub fn comparisons(&self) -> u64 {
        self.comparisons
    }

    /// The highest index that any node has reported as committed.
    pub fn highest_committed(&self) -> u64 {
        self.committed.len() as u64
    }

    /// The hash of the committed log up to `index`, or `None` if less is committed.
    fn committed_chain(&self, index: u64) -> Option<u64> {
        if index == 0 { Some(0) } else { self.committed.get(index as usize - 1).copied() }
    }

    /// The highest index that is known to be committed by a leader of `term` or before, and the term that it was
    /// reported in.
    fn committed_until(&self, term: u64) -> Option<(u64, u64)> {
        self.committed_by.range(..=term).next_back().map(|(&by, &index)| (by, index))
    }

    /// The highest index that `node` reported as persisted.
    pub fn persisted_index(&self, node: usize) -> u64 {
        self.nodes[node].persisted
    }

    /// Whether `node` could lose its disk without harm to the group. At least `quorum` of the `others` must have
    /// persisted all that `node` has persisted. Each of them must also be in a later term, or in the same term with the
    /// same vote if `node` voted.
    pub fn is_dispensable(&self, node: usize, others: &[usize], quorum: usize) -> bool {
        let state = &self.nodes[node];
        let (index, term) = (state.persisted, state.term);
        let (chain, vote) = (state.chain(index), state.votes.get(&term));
        let serves = |other: &&usize| {
            let other = &self.nodes[**other];
            let holds = other.persisted >= index && other.chain(index) == chain;
            let moved_on =
                other.term > term || (other.term == term && (vote.is_none() || other.votes.get(&term) == vote));
            holds && moved_on
        };
        others.iter().filter(serves).count() >= quorum
    }

    /// Records that `node` is in `term`.
    ///
    /// # Errors
    /// If the term decreased, also across a restart.
    pub fn term(&mut self, node: usize, term: u64) -> Result<(), Violation> {
        self.comparisons += 1;
        let known = &mut self.nodes[node].term;
        if term < *known {
            return violation("term-regression", format!("node {node} went from term {known} back to term {term}"));
        }
        *known = term;
        Ok(())
    }

    /// Records that `node` voted for `candidate` in `term`.
    ///
    /// # Errors
    /// If it had voted for another candidate in this term, also before a restart.
    pub fn vote(&mut self, node: usize, term: u64, candidate: u64) -> Result<(), Violation> {
        self.comparisons += 1;
        let first = *self.nodes[node].votes.entry(term).or_insert(candidate);
        if first != candidate {
            let message = format!("node {node} voted for {first} and then for {candidate} in term {term}");
            return violation("double-vote", message);
        }
        Ok(())
    }

    /// Records that `node` truncated its log before `first_index` and appended `entries`, each a term and a hash of the
    /// content.
    ///
    /// # Errors
    /// If log matching is broken: an entry with the same index and term follows another log elsewhere. Also if the
    /// write leaves a gap, the terms decrease along the log, or an entry is lost that this node had reported committed.
    pub fn appended(
        &mut self,
        node: usize,
        first_index: u64,
        entries: impl IntoIterator<Item = (u64, u64)>,
    ) -> Result<(), Violation> {
        let state = &mut self.nodes[node];
        let committed = (state.committed, state.chain(state.committed));
        if first_index == 0 || first_index > state.log.len() as u64 + 1 {
            let message = format!("node {node} wrote at index {first_index} of a log of {} entries", state.log.len());
            return violation("log-gap", message);
        }
        state.log.truncate(first_index as usize - 1);
        state.unchanged = state.unchanged.min(first_index - 1);
        // A truncation on disk counts at once, also if the new entries are not persisted yet.
        state.persisted = state.persisted.min(first_index - 1);
        self.extend(node, entries)?;
        if committed != (committed.0, self.nodes[node].chain(committed.0)) {
            let message = format!(
                "node {node} replaced its log from index {first_index} on, though it had reported index {} committed",
                committed.0
            );
            return violation("committed-entry-lost", message);
        }
        Ok(())
    }

    /// How often [`Monitor::committed`] was called. While this and the log of a leader stay the same, [`Monitor::leader`] finds
    /// nothing new.
    pub fn commit_reports(&self) -> u64 {
        self.commit_reports
    }

    /// Records that `node` is the leader of `term`.
    ///
    /// # Errors
    /// If election safety is broken: the term has another leader. If leader completeness is broken: the log lacks an
    /// entry that was committed in an earlier term.
    pub fn leader(&mut self, node: usize, term: u64) -> Result<(), Violation> {
        self.comparisons += 2;
        let first = *self.leaders.entry(term).or_insert(node);
        if first != node {
            return violation("two-leaders", format!("nodes {first} and {node} both lead term {term}"));
        }
        // A node may win a stale election late, so only commits of earlier terms bind it. A node that knows of a commit
        // is never in an earlier term than the leader that made it.
        let Some((by, &index)) = self.committed_by.range(..term).next_back() else { return Ok(()) };
        let (expected, found) = (self.committed[index as usize - 1], self.nodes[node].chain(index));
        if found != Some(expected) {
            let what = if found.is_some() { "has another entry" } else { "ends" };
            let message = format!(
                "node {node} leads term {term}, but its log {what} at or before index {index}, committed by term {by}"
            );
            return violation("leader-completeness", message);
        }
        Ok(())
    }

    /// Records that `node` knows its log to be committed up to `index`.
    ///
    /// # Errors
    /// If state machine safety is broken: another log is committed up to that index. Also if the node's log is shorter,
    /// or its commit index decreased since the last restart.
    pub fn committed(&mut self, node: usize, index: u64) -> Result<(), Violation> {
        self.commit_reports += 1;
        self.comparisons += 1;
        let state = &mut self.nodes[node];
        if index > state.log.len() as u64 {
            let message = format!("node {node} committed index {index}, but its log ends at index {}", state.log.len());
            return violation("committed-beyond-log", message);
        }
        if index < state.committed {
            let message = format!("node {node}'s commit index went from {} back to {index}", state.committed);
            return violation("commit-regression", message);
        }
        state.committed = index;
        let common = index.min(self.committed.len() as u64);
        if common > 0 && state.log[common as usize - 1].chain != self.committed[common as usize - 1] {
            let first = (0..common as usize).find(|&at| state.log[at].chain != self.committed[at]).unwrap_or(0) + 1;
            let message =
                format!("node {node} committed index {index}, but another log is committed from index {first} on");
            return violation("state-machine-safety", message);
        }
        self.committed.extend(state.log[common as usize..index as usize].iter().map(|link| link.chain));
        // An entry is kept only if its index is higher than that of every earlier term.
        let term = state.term;
        if index > self.committed_until(term).map_or(0, |(_, known)| known) {
            self.committed_by.insert(term, index);
            while let Some((&later, _)) =
                self.committed_by.range(term + 1..).next().filter(|&(_, &higher)| higher <= index)
            {
                self.committed_by.remove(&later);
            }
        }
        Ok(())
    }

    /// Records that `node` applied the entry at `index` to its state machine; `outcome` is a hash of the result.
    ///
    /// # Errors
    /// If state machine safety is broken: the entry had another outcome elsewhere, or is not the committed one. Also if
    /// the node skipped an entry or applied one twice since the last restart.
    pub fn applied(&mut self, node: usize, index: u64, outcome: u64) -> Result<(), Violation> {
        self.comparisons += 3;
        let state = &mut self.nodes[node];
        if let Some(last) = state.applied.filter(|last| last + 1 != index) {
            return violation("apply-order", format!("node {node} applied index {index} after index {last}"));
        }
        let committed = index.checked_sub(1).and_then(|at| self.committed.get(at as usize));
        if committed.is_none() || committed.copied() != state.chain(index) {
            let message = format!("node {node} applied index {index}, which is not a committed entry of its log");
            return violation("applied-uncommitted", message);
        }
        state.applied = Some(index);
        let at = index as usize - 1;
        if self.outcomes.len() <= at {
            self.outcomes.resize(at + 1, None);
        }
        let first = *self.outcomes[at].get_or_insert(outcome);
        if first != outcome {
            let message = format!(
                "node {node} applied index {index} with outcome {outcome:016x}, but another node had {first:016x}"
            );
            return violation("apply-divergence", message);
        }
        Ok(())
    }

    /// Records that `node`, which has lost its log and is no voter, voted for `candidate` in `term`.
    ///
    /// # Errors
    /// Always, because the node may have voted for another candidate before the loss.
    pub fn forgotten_vote(&mut self, node: usize, term: u64, candidate: u64) -> Result<(), Violation> {
        let message = format!(
            "node {node} voted for {candidate} in term {term}, though it has lost its earlier votes and is not a voter"
        );
        violation("forgotten-vote", message)
    }

    /// Records that `node` is about to overwrite its log on disk from `first_index`. Until the new entries are
    /// [persisted](Self::persisted), a crash may leave the old or the new ones.
    pub fn overwriting(&mut self, node: usize, first_index: u64) {
        let state = &mut self.nodes[node];
        state.persisted = state.persisted.min(first_index.saturating_sub(1));
    }

    /// Records that `node`'s log is on disk up to `index`, so that no crash may lose it.
    ///
    /// # Errors
    /// If the log is shorter.
    pub fn persisted(&mut self, node: usize, index: u64) -> Result<(), Violation> {
        self.comparisons += 1;
        let state = &mut self.nodes[node];
        if index > state.log.len() as u64 {
            let message = format!("node {node} persisted index {index}, but its log ends at index {}", state.log.len());
            return violation("persisted-beyond-log", message);
        }
        state.persisted = state.persisted.max(index);
        Ok(())
    }

    /// Records that `node` has lost its disk and knows it. The node may return with any part of its log, in an earlier
    /// term, and with its votes forgotten. The monitor still remembers the other nodes' logs and everything reported
    /// committed. This must be reported before the restart.
    pub fn forgot(&mut self, node: usize) {
        self.nodes[node] = Node::default();
    }

    /// Records that `node` restarted with the `log` found on disk, each entry a term and a hash of the content. The log
    /// begins after the entry with the index and the term in `base`.
    ///
    /// # Errors
    /// If a persisted entry vanished or changed, or if log matching is broken.
    pub fn restarted_from(
        &mut self,
        node: usize,
        base: (u64, u64),
        log: impl IntoIterator<Item = (u64, u64)>,
    ) -> Result<(), Violation> {
        self.check_base(node, base)?;
        let compacted = self.history(base);
        self.comparisons += 1;
        let state = &mut self.nodes[node];
        let (persisted, expected) = (state.persisted, state.chain(state.persisted));
        let before = std::mem::replace(&mut state.log, compacted);
        state.unchanged = 0;
        state.committed = 0;
        state.applied = None;
        state.reign = None;
        state.written = None;
        state.unpersisted_voters = None;
        state.ballot = Ballot::default();
        // A lost entry explains more than a mismatch with other logs, so it is reported first.
        let extended = self.extend(node, log);
        let state = &self.nodes[node];
        if state.chain(persisted) != expected {
            let index = (0..persisted as usize).find(|&at| state.log.get(at) != before.get(at)).unwrap_or_default() + 1;
            let what = if index > state.log.len() { "has lost" } else { "has changed" };
            let message = format!(
                "node {node} {what} index {index} over a restart, though its log was on disk up to index {persisted}"
            );
            return violation("persisted-entry-lost", message);
        }
        extended
    }

    /// Appends to the copy of a node's log and checks log matching.
    fn extend(&mut self, node: usize, entries: impl IntoIterator<Item = (u64, u64)>) -> Result<(), Violation> {
        let log = &mut self.nodes[node].log;
        let mut last = log.last().copied().unwrap_or(Link { term: 0, chain: 0, before: 0 });
        for (term, content) in entries {
            self.comparisons += 1;
            let at = log.len();
            if term < last.term {
                let message = format!("node {node} has term {term} at index {} after term {}", at + 1, last.term);
                return violation("log-term-regression", message);
            }
            last = Link { term, chain: link(last.chain, term, content), before: last.term };
            log.push(last);
            if self.matching.len() == at {
                self.matching.push(Vec::new());
            }
            match self.matching[at].iter().find(|link| link.term == term) {
                None => self.matching[at].push(last),
                Some(link) if *link == last => {}
                Some(_) => {
                    let message = format!(
                        "node {node}'s log up to index {} (term {term}) differs from another with that index and term",
                        at + 1
                    );
                    return violation("log-matching", message);
                }
            }
        }
        Ok(())
    }
}

/// The hash of a log that extends the log of hash `chain` by one entry.
fn link(chain: u64, term: u64, content: u64) -> u64 {
    let mut bytes = [0; 24];
    bytes[..8].copy_from_slice(&chain.to_le_bytes());
    bytes[8..16].copy_from_slice(&term.to_le_bytes());
    bytes[16..].copy_from_slice(&content.to_le_bytes());
    xxh3_64(&bytes)
}

fn violation(anomaly: &str, message: String) -> Result<(), Violation> {
    Err(Violation {
        checker: "raft",
        anomaly: anomaly.into(),
        message,
        evidence: Vec::new(),
        at: None,
        operations: Vec::new(),
    })
}

#[cfg(test)]
mod tests;
