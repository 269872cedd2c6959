//! Tells by experiment whether a broken rule is a race: it is one only if no serial order of the same transactions breaks it too.
//!
//! That is the definition of serializability, applied to one rule. Each order is a run of its own without faults, in which the
//! transactions begin a fixed time apart. If two of them still overlap, the order is played again with a longer gap.

use super::interleaving::{Interleaving, Statement};

/// Four transactions have 24 orders, and five would have 120.
pub const MAX_TRANSACTIONS: usize = 4;

/// What a gap has beyond the longest transaction of the failing run.
const MARGIN_US: u64 = 50_000;

/// By these factors the gap grows, until no transactions overlap.
const STRETCHES: [u64; 3] = [1, 4, 32];

/// The result of playing one order.
#[non_exhaustive]
pub enum Trial {
    KeepsRule(Interleaving),
    BreaksRule(Interleaving),
    /// The run has failed for another reason.
    Undecided,
}

/// Returns the conclusion as a sentence, or `None` if the run has too many transactions. `play` gets an order of
/// [serials](super::interleaving::Origin::serial), and the microseconds between their beginnings.
pub fn test_for_race(run: &Interleaving, has_faults: bool, play: impl Fn(&[u64], u64) -> Trial) -> Option<String> {
    let spans = run.spans();
    if !(1..=MAX_TRANSACTIONS).contains(&spans.len()) {
        return None;
    }
    let longest_ns = spans.values().filter(|(_, end)| *end < u64::MAX).map(|(begin, end)| end - begin).max();
    let gap_us = longest_ns.unwrap_or(0) / 1_000 + MARGIN_US;
    let orders = permutations(&spans.into_keys().collect::<Vec<_>>());
    for order in &orders {
        let mut trials = STRETCHES.into_iter().map(|factor| play(order, gap_us * factor));
        match trials.find(Trial::is_final) {
            Some(Trial::KeepsRule(_)) => {}
            Some(Trial::BreaksRule(serial)) if serial.overlaps_within_worker() => {
                let order = names(run, order);
                return Some(format!(
                    "the race may be within a worker: its connections overlap, and break the rule also in the serial order {order}"
                ));
            }
            Some(Trial::BreaksRule(_)) if order.len() == 1 => {
                return Some(format!("this is no race: {} also breaks the rule alone", names(run, order)));
            }
            Some(Trial::BreaksRule(_)) => {
                let order = names(run, order);
                return Some(format!("this is no race: the rule is also broken in the serial order {order}"));
            }
            Some(Trial::Undecided) | None => {
                let order = names(run, order);
                return Some(format!(
                    "it is unknown whether this is a race: the serial order {order} could not be played"
                ));
            }
        }
    }
    let kept = match orders.len() {
        1 => "the same transaction keeps the rule".to_owned(),
        2 => "both serial orders of these transactions keep the rule".to_owned(),
        count => format!("all {count} serial orders of these transactions keep the rule"),
    };
    let fault = if run.statements().any(Statement::is_lost) { "a lost connection" } else { "a fault" };
    Some(match (run.is_serial(), has_faults) {
        (false, false) => format!("this is a race: {kept}"),
        (false, true) => format!("this is a race, or the effect of {fault}: without faults, {kept}"),
        (true, true) => format!("this is no race, but the effect of {fault}: without faults, {kept}"),
        (true, false) => format!("this is no race, but it depends on time or chance: with other pauses, {kept}"),
    })
}

impl Trial {
    /// Whether a longer gap would tell no more.
    fn is_final(&self) -> bool {
        match self {
            Self::KeepsRule(run) | Self::BreaksRule(run) => run.is_serial(),
            Self::Undecided => true,
        }
    }
}

/// Like `T3, T1`, or `worker 2, worker 1`.
fn names(run: &Interleaving, order: &[u64]) -> String {
    let name = |serial: &u64| {
        let first = run.transactions.iter().find(|it| it.origin.serial == *serial).expect("the run has each serial");
        if first.origin.is_worker { format!("worker {serial}") } else { format!("T{}", first.id) }
    };
    order.iter().map(name).collect::<Vec<_>>().join(", ")
}

fn permutations(items: &[u64]) -> Vec<Vec<u64>> {
    if items.is_empty() {
        return vec![Vec::new()];
    }
    let beginning_with = |first: usize| {
        let rest = [&items[..first], &items[first + 1..]].concat();
        permutations(&rest).into_iter().map(move |rest| [vec![items[first]], rest].concat())
    };
    (0..items.len()).flat_map(beginning_with).collect()
}

#[cfg(test)]
mod tests {
    use super::super::interleaving::tests::of;
    use super::*;

    #[test]
    fn only_a_run_without_overlaps_counts_as_a_serial_order() {
        let racing = || of(&[(1, "A", 0, 5), (2, "B", 1, 6), (3, "C", 2, 7)]);
        let serial = || of(&[(1, "A", 0, 1), (2, "B", 2, 3)]);
        let verdict = |play: &dyn Fn(&[u64], u64) -> Trial| test_for_race(&racing(), false, play).unwrap();
        let slow = |_: &[u64], gap_us| match gap_us {
            ..100_000 => Trial::BreaksRule(racing()),
            _ => Trial::KeepsRule(serial()),
        };
        assert!(verdict(&slow).starts_with("this is a race: all 6"));
        let in_one_order = |order: &[u64], _| match order {
            [3, 1, 2] => Trial::BreaksRule(serial()),
            _ => Trial::KeepsRule(serial()),
        };
        assert!(verdict(&in_one_order).ends_with("serial order T3, T1, T2"));
        assert!(verdict(&|_, _| Trial::BreaksRule(racing())).starts_with("it is unknown"));
        let by_fault = test_for_race(&serial(), true, |_, _| Trial::KeepsRule(serial())).unwrap();
        assert!(by_fault.starts_with("this is no race, but the effect of a fault"));
    }
}
