//! Sets, banks and the other workloads that are judged by counting, in about linear time.

use checkers::formats::Reading;
use checkers::workloads::{self, Anomaly, Options};

use super::{Checked, Lines, Symptom, Verdict, misfit};

pub(super) fn check(reading: Reading, options: &Options, lines: &Lines) -> Checked {
    let Reading::Workload(history) = reading else { return Err(misfit(&reading)) };
    let report = workloads::judge("history", &history, options, &mut || false)?;
    let verdict = report.anomalies.iter().find(|found| !found.allowed).map_or(Verdict::Pass, |found| {
        let example = &found.examples[0];
        let (checker, kind) = match found.name {
            Anomaly::Lost => ("durability", "lost-write"),
            other => (report.workload, other.name()),
        };
        let operations = lines.at(&example.lines);
        let cited = operations.iter().map(|index| lines.operations[*index].cite());
        let evidence = cited.chain([format!("such cases in all: {}", found.count)]).collect();
        Verdict::Violated(Symptom {
            checker,
            kind: kind.to_owned(),
            message: example.message.clone(),
            evidence,
            operations,
            transactions: Vec::new(),
        })
    });
    Ok((verdict, report.compared as u64))
}
