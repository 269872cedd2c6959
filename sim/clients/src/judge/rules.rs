//! The rules of a scenario file. The client has evaluated them, so this only sums up its rulings.

use super::{Lines, MIN_WRITES, Symptom, Verdict, too_few};
use crate::history::Ruling;

/// The first objection counts: if the scripts did not run, a final invariant may be broken for that reason alone.
pub(super) fn check(lines: &Lines) -> (Verdict, u64) {
    let (mut completed, mut held) = (0, 0_u64);
    for ruling in &lines.rulings {
        match ruling {
            Ruling::Completed(count) => completed = *count,
            Ruling::Held(count) => held = held.saturating_add(*count),
            Ruling::Vacuous(why) => return (Verdict::Vacuous(why.clone()), held),
            Ruling::Broken { process, name, message, evidence } => {
                // A session stops at the first invariant that is broken.
                let last_query =
                    |process: u32| lines.operations.iter().rposition(|it| it.client == process.to_string());
                let symptom = Symptom {
                    checker: if process.is_some() { "invariant" } else { "assertion" },
                    kind: name.clone(),
                    message: message.clone(),
                    evidence: evidence.clone(),
                    operations: process.and_then(last_query).into_iter().collect(),
                };
                return (Verdict::Violated(symptom), held);
            }
        }
    }
    (if completed < MIN_WRITES { too_few("completed scripts", completed, lines) } else { Verdict::Pass }, held)
}
