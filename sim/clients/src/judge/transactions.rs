//! Isolation and durability of transactions.
//!
//! Most levels allow a read of the past, and so they would explain a lost write by a final read that came too early. Therefore
//! each final read of a list is first compared with the appends that were acknowledged before it.

use std::collections::BTreeMap;

use checkers::formats::{Reading, Recorded};
use checkers::history::{History, HistoryError, Micro, Outcome};
use checkers::transactions::{self, Finding, Level, Options};

use super::{Checked, Lines, Operation, Symptom, Verdict, misfit};

pub(super) const NAME: &str = "isolation";

/// Of a search for an order of writes that no read has shown.
const MAX_STEPS: u64 = 100_000_000;

pub(super) fn check(reading: Reading, level: Level, lines: &Lines) -> Checked {
    let Reading::Recorded(Recorded::Transactions(history), _) = reading else { return Err(misfit(&reading)) };
    // Both lists are in the order of the first lines, so an index means the same in both.
    if history.transactions.len() != lines.operations.len() {
        return Err(HistoryError { line: 1, reason: "not all lines are transactions of one format".to_owned() });
    }
    if let Some(symptom) = lost_write(&history, lines) {
        return Ok((Verdict::Violated(symptom), 1));
    }
    let options = Options { levels: vec![level], budget: MAX_STEPS, shown: 1, positions: false };
    let judgement = transactions::judge(&history, &options);
    let verdict = match &judgement.findings[&level] {
        Finding::Holds => Verdict::Pass,
        Finding::Undecided { reason } => Verdict::Undecided(reason.clone()),
        Finding::Violated { anomaly } => {
            let anomaly = &judgement.anomalies[*anomaly];
            Verdict::Violated(Symptom {
                checker: NAME,
                kind: anomaly.name.to_string(),
                message: anomaly.message.clone(),
                evidence: anomaly.evidence.clone(),
                operations: anomaly.transactions.clone(),
                transactions: Vec::new(),
            })
        }
    };
    Ok((verdict, judgement.comparisons))
}

fn lost_write(history: &History, lines: &Lines) -> Option<Symptom> {
    let committed = history.transactions.iter().enumerate().filter(|(_, it)| it.outcome == Outcome::Ok);
    let steps = committed.flat_map(|(index, it)| it.operations.iter().map(move |step| (index, step)));
    let mut final_reads = BTreeMap::new();
    for (reader, step) in steps.clone().filter(|(index, _)| lines.operations[*index].is_final) {
        if let Micro::ReadList { key, elements } = step {
            final_reads.insert(key, (reader, elements));
        }
    }
    let mut lost = steps.filter_map(|(writer, step)| {
        let Micro::Append { key, element } = step else { return None };
        let &(reader, elements) = final_reads.get(key)?;
        let is_earlier = lines.operations[writer].last_line? < lines.operations[reader].first_line;
        (is_earlier && !elements.contains(element)).then_some((writer, reader, *key, *element, elements))
    });
    let (writer, reader, key, element, elements) = lost.next()?;
    let (key, element) = (history.names.key(key), history.names.value(element));
    let found: Vec<String> = elements.iter().map(|element| history.names.value(*element)).collect();
    let text = format!("the final read of list {key} finds [{}]", found.join(", "));
    let read = Operation { text, ..lines.operations[reader].clone() };
    Some(Symptom {
        checker: "durability",
        transactions: Vec::new(),
        kind: "lost-write".to_owned(),
        message: format!("the append of {element} to list {key} was acknowledged, but is missing after the faults"),
        evidence: vec![
            lines.operations[writer].cite(),
            read.cite(),
            format!("lost appends in all: {}", 1 + lost.count()),
        ],
        operations: vec![writer, reader],
    })
}
