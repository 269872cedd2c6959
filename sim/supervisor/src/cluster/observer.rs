//! Learns which node leads, and which lines are usual, without knowing the server's protocol.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Traffic counts half after this time. A new leader must soon outweigh the old one, but one answer of a follower must not.
const HALF_LIFE: Duration = Duration::from_millis(200);

#[derive(Default)]
pub struct Observer {
    /// The last node that has printed the plan's `leader_line`.
    pub announced_leader: Option<usize>,
    /// The first node of each pair has got a request, and has sent nothing to the second since.
    pub may_forward: BTreeSet<(usize, usize)>,
    /// The bytes that each node has lately sent to the others.
    sent: BTreeMap<usize, usize>,
    next_halving: Duration,
    /// What each node has printed, without times, addresses and other words with digits.
    lines: BTreeSet<(usize, String)>,
}

impl Observer {
    /// A leader sends each write to all other nodes, and these answer only to it.
    pub fn leader(&self) -> Option<usize> {
        self.announced_leader.or_else(|| self.sent.iter().max_by_key(|(_, bytes)| **bytes).map(|(node, _)| *node))
    }

    pub fn add_traffic(&mut self, sender: usize, bytes: usize, time: Duration) {
        if time >= self.next_halving {
            self.sent.values_mut().for_each(|bytes| *bytes /= 2);
            self.next_halving = time + HALF_LIFE;
        }
        *self.sent.entry(sender).or_default() += bytes;
    }

    /// Returns whether the line is unusual for this node.
    pub fn add_line(&mut self, node: usize, line: &str) -> bool {
        let words = line.split(|letter: char| !letter.is_alphanumeric());
        self.lines.insert((node, words.filter(|word| !word.contains(char::is_numeric)).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_leader_soon_outweighs_the_old_one() {
        let mut observer = Observer::default();
        for (leader, ticks) in [(0, 0..100), (1, 100..103)] {
            for tick in ticks {
                observer.add_traffic(leader, 200, HALF_LIFE * tick);
                observer.add_traffic(2, 100, HALF_LIFE * tick);
            }
            assert_eq!(observer.leader(), Some(leader));
        }
    }

    #[test]
    fn other_numbers_do_not_make_a_line_unusual() {
        let mut observer = Observer::default();
        let lines = [(0, "0:01 saved 9f"), (0, "0:02 saved c10"), (0, "0:02 loaded c10"), (1, "0:01 saved 9f")];
        assert_eq!(lines.map(|(node, line)| observer.add_line(node, line)), [true, false, true, true]);
    }
}
