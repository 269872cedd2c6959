//! Compares the answer to a statement with the right one.

use std::collections::BTreeSet;

use super::action::{Action, Answer, Column, Order, Refusal, Row};

/// What is wrong with an answer.
#[derive(Debug, Default)]
pub(super) struct Difference {
    /// The name of the anomaly.
    pub(super) anomaly: &'static str,
    pub(super) what: String,
    /// A row that should have been in the answer.
    pub(super) expected: Option<Row>,
    /// A row that should not have been in the answer.
    pub(super) seen: Option<Row>,
}

/// Finds what is wrong with an answer. `right` has all rows that match, also if the statement has a limit.
pub(super) fn difference(action: &Action, right: &Answer, seen: &Answer) -> Option<Difference> {
    match (action, right, seen) {
        (Action::Select { order, limit, .. }, Answer::Rows(right), Answer::Rows(seen)) => {
            difference_of_rows(right.clone(), *order, *limit, seen)
        }
        _ if right == seen => None,
        (_, Answer::Refused(_), _) | (_, _, Answer::Refused(_)) => {
            let what = format!("the answer should be {}, and is {}", show(right), show(seen));
            Some(Difference { anomaly: "wrong-refusal", what, ..Difference::default() })
        }
        _ => {
            let what = format!("the answer should be {}, and is {}", show(right), show(seen));
            Some(Difference { anomaly: "wrong-count", what, ..Difference::default() })
        }
    }
}

/// `right` has the matching rows. Where the order leaves a choice, each choice is right.
fn difference_of_rows(
    mut right: Vec<Row>,
    order: Option<Order>,
    limit: Option<u32>,
    seen: &[Row],
) -> Option<Difference> {
    let matching: BTreeSet<Row> = right.iter().copied().collect();
    if let Some(wrong) = seen.iter().find(|row| !matching.contains(*row)) {
        let expected = right.iter().find(|row| row[Column::Id as usize] == wrong[Column::Id as usize]);
        let instead = expected.map_or("no such row".to_owned(), |row| format!("row {}", show_row(row)));
        let what = format!("it should find {instead}, and finds row {}", show_row(wrong));
        let anomaly = if expected.is_some() { "wrong-row" } else { "unexpected-row" };
        return Some(Difference { anomaly, what, expected: expected.copied(), seen: Some(*wrong) });
    }
    let mut found = BTreeSet::new();
    if let Some(twice) = seen.iter().find(|row| !found.insert(**row)) {
        let what = format!("it finds row {} twice", show_row(twice));
        return Some(Difference { anomaly: "repeated-row", what, expected: None, seen: Some(*twice) });
    }
    if let Some(order) = order {
        right.sort_by(|one, other| order.compare(one, other));
    }
    let count = limit.map_or(right.len(), |limit| right.len().min(limit as usize));
    if seen.len() > count {
        let what = format!("it should find {count} rows, and finds {}", seen.len());
        return Some(Difference { anomaly: "wrong-limit", what, ..Difference::default() });
    }
    for (place, expected) in right[..count].iter().enumerate() {
        if seen.get(place).is_some_and(|row| order.is_none_or(|order| order.compare(expected, row).is_eq())) {
            continue;
        }
        let missing = right[..count].iter().find(|row| !found.contains(*row));
        let Some(missing) = missing else {
            let what = format!("row {} should come before the others from row {} on", show_row(expected), place + 1);
            return Some(Difference { anomaly: "wrong-order", what, expected: Some(*expected), seen: None });
        };
        let what = format!("it should find row {}, and does not", show_row(missing));
        return Some(Difference { anomaly: "missing-row", what, expected: Some(*missing), seen: None });
    }
    None
}

fn show(answer: &Answer) -> String {
    match answer {
        Answer::Rows(rows) => format!("{} rows", rows.len()),
        Answer::Count(count) => format!("a count of {count}"),
        Answer::Done => "a success".to_owned(),
        Answer::Refused(Refusal::Duplicate) => "an error about a duplicate key".to_owned(),
        Answer::Refused(Refusal::NoSavepoint) => "an error about a missing savepoint".to_owned(),
        Answer::Refused(Refusal::Failed) => "an error about the failed transaction".to_owned(),
    }
}

pub(super) fn show_row(row: &Row) -> String {
    let value = |value: &Option<i64>| value.map_or("NULL".to_owned(), |value| value.to_string());
    format!("({})", row.map(|column| value(&column)).join(", "))
}
