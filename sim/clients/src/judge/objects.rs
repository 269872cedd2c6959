//! Linearizability of registers and other single objects.

use checkers::Violation;
use checkers::evidence::operation_text;
use checkers::formats::{self, Decided, ModelName, Objects, Reading, Recorded};
use checkers::linearizability::{Options, second_opinion};

use super::{Checked, Lines, Symptom, Verdict, misfit};

pub(super) const NAME: &str = "linearizability";

const MAX_CONFIGURATIONS: u64 = 2_000_000;
const MAX_BYTES: usize = 256 << 20;

/// How many of the possible answers the evidence shows.
const SHOWN_ANSWERS: usize = 5;

/// Adds the count of stateright's verdicts to `other_checks`.
pub(super) fn check(
    reading: Reading,
    model: Option<ModelName>,
    lines: &Lines,
    other_checks: &mut Vec<(&'static str, u64)>,
) -> Checked {
    let Reading::Recorded(Recorded::Objects(objects), _) = reading else { return Err(misfit(&reading)) };
    let (mut verdict, comparisons) = search(&objects, model, lines)?;
    let registers = formats::registers(&objects, model)?;
    match second_opinion::check(registers, verdict == Verdict::Pass, second_opinion::MAX_CALLS) {
        Some(checkers::Verdict::Pass { comparisons }) => other_checks.push((second_opinion::NAME, comparisons)),
        Some(checkers::Verdict::Fail(Violation { checker, anomaly, message, evidence, .. })) => {
            other_checks.push((checker, 1));
            verdict = Verdict::Violated(Symptom {
                checker,
                kind: anomaly,
                message,
                evidence,
                operations: Vec::new(),
                transactions: Vec::new(),
            });
        }
        Some(checkers::Verdict::GaveUp { .. }) | None => {}
    }
    Ok((verdict, comparisons))
}

fn search(objects: &Objects, model: Option<ModelName>, lines: &Lines) -> Checked {
    let options = Options { configurations: MAX_CONFIGURATIONS, bytes: MAX_BYTES, ..Options::default() };
    let stuck = match formats::judge(objects, model, None, &options, true)?.decided {
        Decided::Linearizable { order } => return Ok((Verdict::Pass, order.len() as u64)),
        Decided::Unknown { why } => return Ok((Verdict::Undecided(why), 0)),
        Decided::Illegal(stuck) => stuck,
    };
    let call = &objects.calls[stuck.call];
    let key = call.key.map_or_else(String::new, |key| format!(" of key {}", objects.names.key(key)));
    let message = format!("no order of the calls{key} explains `{}` in line {}", operation_text(call), call.line);
    let core: Vec<usize> = stuck.core.iter().map(|index| objects.calls[*index].line).chain([call.line]).collect();
    let operations = lines.at(&core);
    let answers = stuck.frontier.iter().take(SHOWN_ANSWERS).map(|(_, answer)| format!("a possible answer: {answer}"));
    let evidence = operations.iter().map(|index| lines.operations[*index].cite()).chain(answers).collect();
    let symptom = Symptom {
        checker: NAME,
        kind: "not-linearizable".to_owned(),
        message,
        evidence,
        operations,
        transactions: Vec::new(),
    };
    Ok((Verdict::Violated(symptom), stuck.prefix.len() as u64 + 1))
}
