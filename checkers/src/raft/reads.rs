//! Read indexes: a leader tells where the state has everything that was committed before a read was asked for.
//!
//! A leader may have been replaced without knowing. So it first needs answers of a quorum to appends that it sent after
//! the question (Ongaro's thesis, 6.4). Appends carry the number of a round, which the answers repeat.

use std::collections::BTreeMap;

use super::{Monitor, violation};
use crate::Violation;

/// A node's question for a read index.
#[derive(Clone, Copy, Debug)]
pub(super) struct Question {
    /// The highest index that was committed anywhere when the node asked.
    committed: u64,
    /// See [`Monitor::moment`].
    asked: u64,
    /// Whether a leader has sent an answer.
    answered: bool,
}

/// By node and token.
pub(super) type Questions = BTreeMap<(usize, u64), Question>;

/// The rounds of appends that a leader has sent in a term.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    term: u64,
    /// By number: the [moment](Monitor::moment) of the first append. `None` if the round was never sent.
    started: Vec<Option<u64>>,
}

impl Monitor {
    /// Records that `node` asks for a read index. It does not use the `token` again while it waits for the answer.
    pub fn asked_to_read(&mut self, node: usize, token: u64) {
        self.moment += 1;
        let question = Question { committed: self.highest_committed(), asked: self.moment, answered: false };
        self.questions.insert((node, token), question);
    }

    /// Records that the `leader` of `term` sends an append of this `round`.
    pub fn sent_round(&mut self, leader: usize, term: u64, round: u64) {
        let rounds = &mut self.nodes[leader].rounds;
        if rounds.term != term {
            *rounds = Rounds { term, started: Vec::new() };
        }
        let round = round as usize;
        if rounds.started.len() <= round {
            self.moment += 1;
            rounds.started.resize(round, None);
            rounds.started.push(Some(self.moment));
        }
    }

    /// Records that the `leader` of `term` answers the question of `node` with a read `index`. `quorum` is the number of
    /// nodes that can elect a leader.
    ///
    /// # Errors
    /// If more was committed when the node asked: the read would miss a write that ended before it began. If no quorum
    /// has confirmed the leader since then.
    pub fn answered_read(
        &mut self,
        leader: usize,
        term: u64,
        node: usize,
        token: u64,
        index: u64,
        quorum: usize,
    ) -> Result<(), Violation> {
        let Some(question) = self.questions.get_mut(&(node, token)) else { return Ok(()) };
        question.answered = true;
        let Question { committed, asked, .. } = *question;
        self.comparisons += 2;
        if index < committed {
            let message = format!(
                "node {leader} lets node {node} read at index {index} in term {term}, but index {committed} was \
                 committed when the node asked"
            );
            return violation("stale-read-index", message);
        }
        let Rounds { term: of, started } = &self.nodes[leader].rounds;
        let is_later = |round: u64| {
            *of == term && started.get(round as usize).copied().flatten().is_some_and(|start| start > asked)
        };
        let followers = self.answers.range((term, 0)..=(term, usize::MAX));
        let confirmed = followers.filter(|&(&(_, node), answer)| node != leader && is_later(answer.round)).count();
        let confirms = |other| self.answers.get(&(term, other)).is_some_and(|answer| is_later(answer.round));
        if let Some(quorum) = self.missing_quorum(leader, 1 + confirmed, quorum, confirms)
            && !self.has_incoming_quorum(leader, confirms)
        {
            let message = format!(
                "node {leader} lets node {node} read at index {index} in term {term}, though only {} nodes have \
                 confirmed since the question that it leads, and a quorum is {quorum}",
                1 + confirmed
            );
            return violation("unconfirmed-read", message);
        }
        Ok(())
    }

    /// Records that `node` takes `index` as the answer to its question. `quorum` is as above.
    ///
    /// # Errors
    /// If no leader has answered the question since it was asked. If the node itself leads, the same must hold as for
    /// answers to others.
    pub fn reads_at(&mut self, node: usize, token: u64, index: u64, quorum: usize) -> Result<(), Violation> {
        let Some(question) = self.questions.get(&(node, token)).copied() else { return Ok(()) };
        let led = self.nodes[node].led;
        if !question.answered && led > 0 {
            self.answered_read(node, led, node, token, index, quorum)?;
        } else if !question.answered {
            let message =
                format!("node {node} reads at index {index}, but no leader has answered its present question");
            return violation("unanswered-read", message);
        }
        self.questions.remove(&(node, token));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{group, rejected};
    use super::*;

    /// Node 0 leads term 1. After node 1 has asked, it sends round 4, which node 2 answers.
    fn question() -> Monitor {
        let mut monitor = group();
        monitor.granted(1, 1, 0, true).unwrap();
        monitor.observed(0, 1, true, 2, 2).unwrap();
        monitor.sent_round(0, 1, 3);
        monitor.asked_to_read(1, 7);
        monitor.asked_to_read(0, 8);
        monitor.sent_round(0, 1, 4);
        monitor
    }

    #[test]
    fn a_read_index_covers_what_was_committed_when_it_was_asked_for() {
        let answers = |index| {
            let mut monitor = question();
            monitor.answered_append(2, 1, 4, true);
            // This commit is too late to matter for the read.
            monitor.appended(0, 3, [(1, 12)]).unwrap();
            monitor.committed(0, 3).unwrap();
            monitor.answered_read(0, 1, 1, 7, index, 2)
        };
        answers(2).unwrap();
        answers(3).unwrap();
        rejected(answers(1), "stale-read-index");
    }

    #[test]
    fn a_quorum_confirms_the_leader_after_the_question() {
        let answers = |term, round, is_voter| {
            let mut monitor = question();
            monitor.answered_append(2, term, round, is_voter);
            let own = monitor.reads_at(0, 8, 2, 2);
            let result = monitor.answered_read(0, 1, 1, 7, 2, 2);
            assert_eq!(own.is_ok(), result.is_ok(), "the leader's own reads have the same rules");
            result
        };
        answers(1, 4, true).unwrap();
        rejected(answers(1, 3, true), "unconfirmed-read");
        rejected(answers(1, 4, false), "unconfirmed-read");
        rejected(answers(2, 4, true), "unconfirmed-read");
        // A leader without followers confirms itself.
        question().answered_read(0, 1, 1, 7, 2, 1).unwrap();
    }

    #[test]
    fn an_answer_belongs_to_the_present_question() {
        let mut monitor = question();
        rejected(monitor.reads_at(1, 7, 2, 2), "unanswered-read");
        monitor.answered_append(2, 1, 4, true);
        monitor.answered_read(0, 1, 1, 7, 2, 2).unwrap();
        // The node asks again under the same token.
        monitor.asked_to_read(1, 7);
        rejected(monitor.reads_at(1, 7, 2, 2), "unanswered-read");
        monitor.sent_round(0, 1, 5);
        monitor.answered_append(2, 1, 5, true);
        monitor.answered_read(0, 1, 1, 7, 2, 2).unwrap();
        monitor.reads_at(1, 7, 2, 2).unwrap();
        // A late copy of the answer belongs to no question.
        monitor.reads_at(1, 7, 2, 2).unwrap();
    }
}
