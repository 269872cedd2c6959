//! Durability: every acknowledged write is in the final state.
//!
//! The final state is judged as one last transaction that reads every key at the final snapshot, by the rules of the
//! [`versions`](crate::versions) checker. Each row must hold the value of its newest acknowledged writer, or of a
//! writer of unknown outcome that may be newer. Each list must hold every acknowledged append once and in order, and
//! otherwise only appends of unknown outcome. This checker ignores what transactions read before the end.
//!
//! Without commit positions, [`check_by_time`] orders the writes by the clock of the clients.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{Micro, Outcome, Transaction};
use crate::versions::{Options, check as check_versions};
use crate::{OperationRef, Verdict, Violation};

/// The id of the transaction that reads the final state.
const FINAL: u64 = u64::MAX;

/// Compares the final state, read after all clients had stopped, with the acknowledged writes. A key that is missing in
/// `final_values` or `final_lists` is absent or empty. `final_snapshot` is the commit position of the final reads;
/// `None` means after all commits.
pub fn check(
    transactions: &[Transaction],
    final_values: &BTreeMap<u64, i64>,
    final_lists: &BTreeMap<u64, Vec<i64>>,
    final_snapshot: Option<u64>,
) -> Verdict {
    let mut rows: BTreeSet<u64> = final_values.keys().copied().collect();
    let mut lists: BTreeSet<u64> = final_lists.keys().copied().collect();
    let mut history = Vec::with_capacity(transactions.len() + 1);
    for transaction in transactions {
        let mut writes = Vec::new();
        for micro in &transaction.operations {
            match micro {
                Micro::Write { key, .. } => rows.insert(*key),
                Micro::Append { key, .. } => lists.insert(*key),
                Micro::Read { .. } | Micro::ReadList { .. } | Micro::ReadRows { .. } => continue,
            };
            writes.push(micro.clone());
        }
        if !writes.is_empty() {
            // `historic` exempts the writers' snapshots from recency, since only the final state is judged here.
            history.push(Transaction { operations: writes, historic: true, ..transaction.clone() });
        }
    }
    let rows = rows.into_iter().map(|key| Micro::Read { key, value: final_values.get(&key).copied() });
    let lists = lists
        .into_iter()
        .map(|key| Micro::ReadList { key, elements: final_lists.get(&key).cloned().unwrap_or_default() });
    history.push(Transaction {
        id: FINAL,
        client: FINAL,
        invoke: u64::MAX,
        complete: Some(u64::MAX),
        outcome: Outcome::Ok,
        snapshot: Some(final_snapshot.unwrap_or(u64::MAX)),
        commit: None,
        historic: false,
        initial: false,
        operations: rows.chain(lists).collect(),
    });
    match check_versions(&history, Options::default()) {
        Verdict::Fail(violation) => {
            // Users know the final state, not the transaction that stands for it.
            let name = |text: String| text.replace(&format!("T{FINAL}"), "the final state");
            let message = name(violation.message);
            let evidence = violation.evidence.into_iter().filter(|line| !line.starts_with(&format!("T{FINAL}")));
            let operations =
                violation.operations.into_iter().filter(|named| *named != OperationRef::Transaction(FINAL));
            Verdict::Fail(Violation {
                checker: "durability",
                message,
                evidence: evidence.collect(),
                at: violation.at.filter(|at| *at != u64::MAX),
                operations: operations.collect(),
                ..violation
            })
        }
        verdict => verdict,
    }
}

/// Like [`check`], for a database that reports no positions. A write is then known to be older than another one only if it
/// was acknowledged before the other one was invoked. Values need not be unique.
pub fn check_by_time(
    transactions: &[Transaction],
    final_values: &BTreeMap<u64, i64>,
    final_lists: &BTreeMap<u64, Vec<i64>>,
) -> Verdict {
    let fail = |anomaly: &str, message, named: &[&Transaction]| {
        Verdict::Fail(Violation {
            checker: "durability",
            anomaly: anomaly.to_owned(),
            message,
            evidence: named.iter().map(|transaction| transaction.headline()).collect(),
            at: None,
            operations: named.iter().map(|transaction| transaction.reference()).collect(),
        })
    };
    let elements: BTreeSet<(u64, i64)> =
        final_lists.iter().flat_map(|(&key, list)| list.iter().map(move |&element| (key, element))).collect();
    let mut writers: BTreeMap<u64, Vec<(&Transaction, Option<i64>)>> =
        final_values.keys().map(|&key| (key, Vec::new())).collect();
    let mut comparisons = 0;
    for transaction in transactions.iter().filter(|transaction| transaction.outcome != Outcome::Failed) {
        let mut last_writes = BTreeMap::new();
        for micro in &transaction.operations {
            match *micro {
                Micro::Write { key, value } => _ = last_writes.insert(key, value),
                Micro::Append { key, element } if transaction.outcome == Outcome::Ok => {
                    comparisons += 1;
                    if !elements.contains(&(key, element)) {
                        let id = transaction.id;
                        let message = format!("list {key} lacks {element} in the end, though T{id} was acknowledged");
                        return fail("lost-append", message, &[transaction]);
                    }
                }
                _ => {}
            }
        }
        for (key, value) in last_writes {
            writers.entry(key).or_default().push((transaction, value));
        }
    }
    for (key, writers) in &writers {
        comparisons += 1;
        let found = final_values.get(key).copied();
        let shown = found.map_or("absent".to_owned(), |value| value.to_string());
        let authors: Vec<&Transaction> = writers.iter().filter(|it| it.1 == found).map(|it| it.0).collect();
        if found.is_some() && authors.is_empty() {
            let message = format!("row {key} is {shown} in the end, which no transaction can have committed");
            return fail("garbage-read", message, &[]);
        }
        let acknowledged = writers.iter().map(|it| it.0).filter(|writer| writer.acknowledged().is_some());
        let Some(newest) = acknowledged.max_by_key(|writer| writer.invoke) else { continue };
        if authors.iter().all(|author| author.acknowledged().is_some_and(|at| at < newest.invoke)) {
            let message = format!("row {key} is {shown} in the end, though T{} changed it later", newest.id);
            let named: Vec<&Transaction> = authors.last().copied().into_iter().chain([newest]).collect();
            return fail("lost-write", message, &named);
        }
    }
    Verdict::Pass { comparisons }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(id: u64, outcome: Outcome) -> Transaction {
        Transaction {
            id,
            client: id,
            invoke: id * 10,
            complete: Some(id * 10 + 5),
            outcome,
            snapshot: Some(id),
            commit: (outcome == Outcome::Ok).then_some(id + 1),
            historic: false,
            initial: false,
            operations: vec![
                Micro::Write { key: 1, value: Some(id as i64) },
                Micro::Append { key: 1, element: id as i64 },
            ],
        }
    }

    fn judge(history: &[Transaction], value: Option<i64>, list: &[i64], snapshot: Option<u64>) -> Verdict {
        let values = value.map(|value| (1, value)).into_iter().collect();
        check(history, &values, &[(1, list.to_vec())].into(), snapshot)
    }

    #[track_caller]
    fn illegal(verdict: &Verdict, anomaly: &str) {
        assert_eq!(verdict.violation().map(|violation| violation.anomaly.as_str()), Some(anomaly), "{verdict:?}");
    }

    #[test]
    fn acknowledged_writes_are_there_and_failed_ones_are_not() {
        let history = [write(1, Outcome::Ok), write(2, Outcome::Failed), write(3, Outcome::Ok)];
        assert!(judge(&history, Some(3), &[1, 3], None).is_pass());
        assert!(judge(&history, Some(3), &[1, 3], Some(4)).is_pass());
        illegal(&judge(&history, Some(1), &[1, 3], None), "stale-read");
        illegal(&judge(&history, None, &[1, 3], None), "stale-read");
        illegal(&judge(&history, Some(2), &[1, 3], None), "G1a");
        illegal(&judge(&history, Some(9), &[1, 3], None), "garbage-read");
        illegal(&judge(&history, Some(3), &[1], None), "lost-append");
        illegal(&judge(&history, Some(3), &[3], None), "lost-append");
        illegal(&judge(&history, Some(3), &[1, 3, 3], None), "duplicate-element");
        illegal(&judge(&history, Some(3), &[1, 2, 3], None), "G1a");
        illegal(&judge(&history, Some(3), &[1, 3, 9], None), "garbage-read");
        // The final snapshot itself is outdated.
        illegal(&judge(&history, Some(1), &[1], Some(3)), "stale-snapshot");
        // A list that is missing in the final state counts as empty.
        illegal(&check(&history, &[(1, 3)].into(), &BTreeMap::new(), None), "lost-append");
    }

    #[test]
    fn unknown_writes_are_there_whole_or_not_at_all() {
        let history = [write(1, Outcome::Ok), write(3, Outcome::Unknown)];
        assert!(judge(&history, Some(3), &[1, 3], None).is_pass());
        assert!(judge(&history, Some(1), &[1], None).is_pass());
        assert!(!judge(&history, Some(1), &[1, 3], None).is_pass());
        illegal(&judge(&history, Some(3), &[1], None), "lost-append");
        let verdict = judge(&history, Some(3), &[3], None);
        assert!(verdict.violation().unwrap().message.starts_with("the final state read"), "{verdict:?}");
    }

    #[test]
    fn without_positions_the_clock_shows_what_is_lost() {
        let judge = |history: &[Transaction], value: Option<i64>, list: &[i64]| {
            check_by_time(history, &value.map(|value| (1, value)).into_iter().collect(), &[(1, list.to_vec())].into())
        };
        let mut history =
            [write(1, Outcome::Unknown), write(2, Outcome::Ok), write(3, Outcome::Failed), write(4, Outcome::Ok)];
        assert!(judge(&history, Some(4), &[2, 4]).is_pass());
        assert!(judge(&history, Some(1), &[2, 4, 1]).is_pass(), "an unknown write can take effect late");
        illegal(&judge(&history, Some(2), &[2, 4]), "lost-write");
        illegal(&judge(&history, None, &[2, 4]), "lost-write");
        illegal(&judge(&history, Some(3), &[2, 4]), "garbage-read");
        illegal(&judge(&history, Some(4), &[4]), "lost-append");
        history[1].complete = Some(history[3].invoke);
        assert!(judge(&history, Some(2), &[4, 2]).is_pass(), "concurrent writes have any order");
    }

    #[test]
    fn any_serial_history_is_durable_and_any_lost_append_is_found() {
        bolero::check!().with_type::<(Vec<u8>, u8)>().with_iterations(effort::scaled(1000)).for_each(
            |(fates, lost)| {
                let (mut history, mut list) = (Vec::new(), Vec::new());
                for (id, fate) in (1..).zip(fates) {
                    let outcome = match fate % 4 {
                        0 => Outcome::Failed,
                        1 => Outcome::Unknown,
                        _ => Outcome::Ok,
                    };
                    if outcome == Outcome::Ok || (outcome == Outcome::Unknown && fate / 4 % 2 == 0) {
                        list.push(id as i64);
                    }
                    history.push(write(id, outcome));
                }
                let acknowledged = |id: i64| history[id as usize - 1].outcome == Outcome::Ok;
                assert!(judge(&history, list.last().copied(), &list, None).is_pass());
                if let Some(at) = usize::from(*lost).checked_rem(list.len()).filter(|at| acknowledged(list[*at])) {
                    let value = list.last().copied();
                    list.remove(at);
                    illegal(&judge(&history, value, &list, None), "lost-append");
                }
            },
        );
    }
}
