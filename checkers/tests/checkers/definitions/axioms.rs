//! Read committed, read atomic and causal consistency by the axioms of Biswas and Enea ("On the Complexity of Checking
//! Transactional Consistency", 2019). They require a commit order in which no transaction reads an object from one
//! writer although a later writer of the object was visible to it.

use std::collections::BTreeSet;

use super::oracle::{Committed, permutations};
use super::versions::{Reading, choices, is_prefix, readings};

/// Which transactions are visible to a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visible {
    /// Those that the reader had read from before.
    Read,
    /// Those that the reader reads from, and the earlier ones of its session.
    Directly,
    /// All that causally precede the reader.
    Causally,
}

/// Whether such an order exists.
pub fn holds(committed: &Committed, visible: Visible) -> bool {
    let Some(readings) = readings(committed) else { return false };
    let all: Vec<usize> = (0..committed.transactions.len()).collect();
    let mut session = committed.session.clone();
    if let Some(initial) = committed.initial() {
        session.retain(|(_, other)| *other != initial);
        session.extend(all.iter().filter(|other| **other != initial).map(|other| (initial, *other)));
    }
    let choices = choices(&readings);
    let orders = permutations(&all);
    choices.iter().any(|choice| {
        let mut follows = session.clone();
        for (reading, version) in readings.iter().zip(choice) {
            follows.extend(version.iter().chain(&reading.authors).map(|writer| (*writer, reading.reader)));
        }
        // The transitive closure of reads-from and session order.
        if visible == Visible::Causally {
            loop {
                let pairs = follows
                    .iter()
                    .flat_map(|one| follows.iter().filter(|two| two.0 == one.1).map(|two| (one.0, two.1)));
                let more: BTreeSet<(usize, usize)> = pairs.chain(follows.iter().copied()).collect();
                if more.len() == follows.len() {
                    break;
                }
                follows = more;
            }
        }
        orders.iter().any(|order| keeps(committed, &readings, choice, &follows, visible, order))
    })
}

fn keeps(
    committed: &Committed,
    readings: &[Reading],
    choice: &[Option<usize>],
    follows: &BTreeSet<(usize, usize)>,
    visible: Visible,
    order: &[usize],
) -> bool {
    let place = |transaction: usize| order.iter().position(|at| *at == transaction);
    let before = |one: usize, other: usize| place(one) < place(other);
    follows.iter().all(|(one, other)| before(*one, *other))
        && readings.iter().zip(choice).all(|(reading, version)| {
            let is_visible = |other: usize| match visible {
                Visible::Read => readings.iter().zip(choice).any(|(earlier, version)| {
                    let is_read = *version == Some(other) || earlier.authors.contains(&other);
                    earlier.reader == reading.reader && earlier.place < reading.place && is_read
                }),
                Visible::Directly | Visible::Causally => follows.contains(&(other, reading.reader)),
            };
            let is_stale = |other: &usize| {
                *version != Some(*other)
                    && is_visible(*other)
                    && committed.written(*other).contains_key(&reading.object)
                    && version.is_none_or(|version| !before(*other, version))
            };
            !order.iter().any(is_stale) && is_prefix(committed, reading, *version, order)
        })
}
