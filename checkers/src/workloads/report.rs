//! The judgement of a workload, as data and as text.

use std::collections::BTreeSet;

use serde::{Serialize, Serializer};

use super::findings::Findings;
use super::{Anomaly, History, Options, Workload};
use crate::evidence::{Answer, count};
use crate::history::Outcome;

/// The result of [`super::judge`]. It serializes to one result of `checkers check --json`.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "kind", rename = "workload")]
#[non_exhaustive]
pub struct Report {
    /// The name of the file.
    pub(crate) source: String,
    /// Allowed anomalies do not make it [`Answer::Violated`].
    pub verdict: Answer,
    pub(crate) summary: String,
    /// The name of the workload.
    pub workload: &'static str,
    pub(crate) operations: usize,
    /// How many calls have an unknown outcome.
    pub(crate) unknown: usize,
    pub(crate) clients: usize,
    /// How many independent objects there are; 0 if the calls have no keys.
    pub(crate) keys: usize,
    /// How many observations could have shown a violation.
    pub compared: usize,
    /// Numbers that describe the history, such as that of acknowledged elements.
    #[serde(serialize_with = "as_map")]
    pub(crate) counts: Vec<(&'static str, usize)>,
    /// The violations, then the allowed anomalies.
    pub anomalies: Vec<Found>,
    /// What was assumed, or could not be judged.
    pub(crate) notes: Vec<String>,
}

/// All cases of one anomaly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Found {
    /// The anomaly of which these are the cases.
    pub name: Anomaly,
    /// Whether the anomaly is no violation.
    pub allowed: bool,
    /// The number of all cases, also of those without an example.
    pub count: usize,
    /// The first few cases.
    pub examples: Vec<Example>,
}

/// One case of an anomaly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Example {
    /// One sentence that says what happened.
    pub message: String,
    /// The lines of the operations that show the case.
    pub lines: Vec<usize>,
    /// These operations, one per line.
    pub(crate) evidence: Vec<String>,
}

fn as_map<S: Serializer>(counts: &[(&'static str, usize)], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(counts.iter().copied())
}

impl Report {
    pub(super) fn new(
        source: &str,
        history: &History,
        options: &Options,
        findings: Findings<'_>,
        is_complete: bool,
    ) -> Self {
        let (workload, operations) = (history.workload(), history.operations());
        let found = |(name, (count, examples))| {
            let allowed = (workload.allows(name) || options.allow.contains(&name)) && !options.forbid.contains(&name);
            Found { name, allowed, count, examples }
        };
        let mut anomalies: Vec<Found> = findings.anomalies.into_iter().map(found).collect();
        anomalies.sort_by_key(|found| found.allowed);
        let (verdict, outcome) = outcome(workload, &anomalies, findings.compared, is_complete);
        let mut notes = [history.notes.clone(), findings.notes].concat();
        notes.extend(anomalies.iter().filter(|found| !found.allowed).filter_map(|found| hint(workload, found.name)));
        if !is_complete && verdict == Answer::Violated {
            notes.push("the time limit was reached, so there may be more anomalies".into());
        }
        Self {
            source: source.to_owned(),
            verdict,
            summary: format!("{} of the {workload} workload: {outcome}", count(operations.len(), "operation")),
            workload: workload.name(),
            operations: operations.len(),
            unknown: operations.iter().filter(|operation| operation.outcome == Outcome::Unknown).count(),
            clients: operations.iter().map(|operation| &operation.process).collect::<BTreeSet<_>>().len(),
            keys: history.objects().filter(|operations| operations[0].key.is_some()).count(),
            compared: findings.compared,
            counts: findings.counts,
            anomalies,
            notes,
        }
    }

    /// The numbers of the history in one line.
    pub(super) fn facts(&self) -> String {
        let mut facts = vec![count(self.clients, "client")];
        if self.keys > 0 {
            facts.push(count(self.keys, "key"));
        }
        if self.unknown > 0 {
            facts.push(format!("{} of unknown outcome", self.unknown));
        }
        let counts = self.counts.iter().map(|(what, number)| format!("{}: {number}", what.replace('_', " ")));
        let counts: Vec<String> = counts.collect();
        if counts.is_empty() { facts.join(", ") } else { format!("{}; {}", facts.join(", "), counts.join(", ")) }
    }

    /// The lines that `checkers check` prints.
    pub fn text(&self) -> String {
        let mut lines = vec![format!("{}: {}", self.source, self.summary), format!("  {}", self.facts())];
        for found in &self.anomalies {
            lines.push(format!("  {}", found.title()));
            // One case is enough to show what an allowed anomaly looks like.
            let shown = if found.allowed { 1 } else { found.examples.len() };
            for example in &found.examples[..shown] {
                lines.push(format!("    {}", example.message));
                lines.extend(example.evidence.iter().map(|line| format!("      {line}")));
            }
            if found.count > shown {
                lines.push(format!("    … {} more", found.count - shown));
            }
        }
        lines.extend(self.notes.iter().map(|note| format!("  note: {note}")));
        lines.join("\n") + "\n"
    }
}

impl Found {
    pub(super) fn title(&self) -> String {
        let allowed = if self.allowed { ", allowed" } else { "" };
        format!("{}: {}{allowed}", self.name.name(), count(self.count, "case"))
    }
}

/// The verdict, and the words for it.
fn outcome(workload: Workload, anomalies: &[Found], compared: usize, is_complete: bool) -> (Answer, String) {
    let listed = |allowed: bool| {
        let chosen = anomalies.iter().filter(|found| found.allowed == allowed);
        chosen.map(|found| format!("{} {}", found.count, found.name.name())).collect::<Vec<_>>().join(", ")
    };
    let (promise, needed) = match workload {
        Workload::Bank => ("every read has the same total", "two reads, or one read and --total"),
        Workload::Set => ("no element is lost", "a read after an element was added"),
        Workload::UniqueIds => ("no id occurs twice", "two ids"),
        Workload::Queue => ("nothing lost, nothing twice", "an element that came out, or a drain after an enqueue"),
        Workload::Counter => ("every read is within its bounds", "an answered read"),
        Workload::EventualCounter => ("the final reads are right", "a final read"),
        Workload::Kafka => ("no message is lost or out of order", "a polled message, or two offsets of one log"),
    };
    if anomalies.iter().any(|found| !found.allowed) {
        (Answer::Violated, format!("violated ({})", listed(false)))
    } else if !is_complete {
        (Answer::Unknown, "undecided (the time limit was reached)".into())
    } else if compared == 0 {
        (Answer::Vacuous, format!("vacuous, as nothing could be compared: that takes {needed}"))
    } else if anomalies.is_empty() {
        (Answer::Holds, format!("holds ({promise})"))
    } else if anomalies.iter().all(|found| workload.allows(found.name)) {
        (Answer::Holds, format!("holds ({promise}; allowed: {})", listed(true)))
    } else {
        // The options allow what the promise rules out.
        (Answer::Holds, format!("holds (allowed: {})", listed(true)))
    }
}

/// The option for a violation that some correct systems have by design.
fn hint(workload: Workload, anomaly: Anomaly) -> Option<String> {
    let hint = match (workload, anomaly) {
        (Workload::Bank, Anomaly::NegativeBalance) => "if accounts may be overdrawn, add --allow negative-balance",
        (Workload::Set | Workload::Queue, Anomaly::Duplicate) => {
            "if delivery is promised at least once, add --allow duplicate"
        }
        (Workload::Counter, Anomaly::StaleRead) => "if reads may lag, use --workload eventual-counter",
        _ => return None,
    };
    Some(hint.into())
}
