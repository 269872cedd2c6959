//! Finds appends that a follower must reject, but accepts. An append names the entry before its own ones. If the
//! follower has another entry there, the logs differ, and nothing after that entry may be accepted.

use std::collections::BTreeMap;

use engine::raft::{Append, Envelope, Index, Message, NodeId, Raft, Term};

use super::{Mistake, places};

/// Identifies the answer that accepts an append: the leader, its term, the last entry and the round.
type Answer = (NodeId, Term, Index, u64);

#[derive(Default)]
pub struct Appends {
    /// By follower: the answers that it can give to the appends of its present turn. `None` if the append fits its log,
    /// or else why it does not.
    heard: BTreeMap<NodeId, BTreeMap<Answer, Option<String>>>,
}

impl Appends {
    /// A node is about to take a message. `raft` is its state before that.
    pub fn hears(&mut self, raft: &Raft, &Envelope { from, to, term, ref message }: &Envelope) {
        let (Message::Append(append) | Message::HandOver(append)) = message else { return };
        let Append { prev_index, prev_term, entries, round, .. } = append;
        let own = raft.term_at(*prev_index).unwrap_or(0);
        let why = (own != *prev_term && *prev_index >= raft.base_index()).then(|| {
            let has = if own == 0 { "no entry".to_string() } else { format!("an entry of term {own}") };
            format!("the append continues after entry {prev_index} of term {prev_term}, and its log has {has} there")
        });
        let answer = (from, term, raft.base_index().max(prev_index + entries.len() as Index), *round);
        let known = self.heard.entry(to).or_default().entry(answer).or_insert_with(|| why.clone());
        // Two appends can have the same answer. If one of them fits, that one was accepted.
        if why.is_none() {
            *known = None;
        }
    }

    /// A node sends a message.
    pub fn sends(&mut self, Envelope { from, to, term, message }: &Envelope) -> Option<Mistake> {
        let Message::AppendAccepted { matched, round, .. } = message else { return None };
        let why = self.heard.get_mut(from)?.remove(&(*to, *term, *matched, *round))??;
        let text = format!("accepts an append of n{to} up to entry {matched}, which it must reject: {why}");
        Some(Mistake::new(places::APPEND, text))
    }

    /// A node has ended its turn, or its process has ended.
    pub fn ends_turn(&mut self, id: NodeId) {
        self.heard.remove(&id);
    }
}

#[cfg(test)]
mod tests {
    use engine::raft::{Entry, HardState, Options, Payload, Recovered};

    use super::*;

    #[test]
    fn an_append_is_accepted_only_after_an_equal_entry() {
        let entries = (1..=2).map(|index| Entry { index, term: index, payload: Payload::Empty }).collect();
        let hard_state = HardState { term: 4, vote: None, recovering: None };
        let raft = Raft::new(1, [2, 3].into(), Options::default(), 7, Recovered { hard_state, entries });
        let accepts = |before: &[(Index, Term)]| {
            let mut appends = Appends::default();
            for &(prev_index, prev_term) in before {
                let entries = (prev_index + 1..=4).map(|index| Entry { index, term: 4, payload: Payload::Empty });
                let append =
                    Append { prev_index, prev_term, entries: entries.collect(), commit: 0, round: 6, matched: 0 };
                appends.hears(&raft, &Envelope { from: 2, to: 1, term: 4, message: Message::Append(append) });
            }
            let message = Message::AppendAccepted { matched: 4, round: 6, recovering: None };
            appends.sends(&Envelope { from: 1, to: 2, term: 4, message })
        };
        assert_eq!((accepts(&[(2, 2)]), accepts(&[(0, 0)])), (None, None));
        let mistake = accepts(&[(2, 3)]).unwrap();
        assert!(mistake.place == places::APPEND && mistake.text.contains("an entry of term 2 there"), "{mistake:?}");
        assert!(accepts(&[(3, 3)]).unwrap().text.contains("no entry there"));
        assert_eq!(accepts(&[(2, 3), (1, 1)]), None, "the answer is to the second append");
    }
}
