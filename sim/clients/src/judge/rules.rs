//! The rules of a scenario file. The client has evaluated them, so this only sums up its rulings, and finds its commits.

use std::collections::BTreeMap;

use checkers::history::Outcome;
use scenarios::file::interleaving::{Interleaving, Transaction as Interleaved};

use super::{Lines, Operation, Symptom, Verdict};
use crate::history::Ruling;
use crate::sql::WATCHER;
use crate::sql::commits::Transaction;

/// The run is vacuous unless `least_scripts` have run to their end.
pub(super) fn check(lines: &Lines, run: &Interleaving, least_scripts: usize) -> (Verdict, u64) {
    let counts = lines.rulings.iter().map(|ruling| match ruling {
        Ruling::Held(count) => *count,
        Ruling::Broken { .. } => 1,
        Ruling::Completed(_) | Ruling::Vacuous(_) | Ruling::Told(_) => 0,
    });
    (verdict(lines, run, least_scripts), counts.fold(0, u64::saturating_add))
}

/// The first objection counts: if the scripts did not run, a final invariant may be broken for that reason alone.
fn verdict(lines: &Lines, run: &Interleaving, least_scripts: usize) -> Verdict {
    let mut completed = 0;
    for ruling in &lines.rulings {
        match ruling {
            Ruling::Completed(count) => completed = *count,
            Ruling::Held(_) | Ruling::Told(_) => {}
            Ruling::Vacuous(why) => return Verdict::Vacuous(why.clone()),
            Ruling::Broken { process, name, message, evidence, serials, after } => {
                let is_suspect =
                    |it: &Interleaved| serials.contains(&it.origin.serial) || after.as_ref() == Some(&it.origin);
                let transactions = run.blame(is_suspect);
                let is_blamed = |operation: &Operation| {
                    let origin = operation.statement.as_ref().map(|statement| &statement.origin);
                    run.with_ids(&transactions).any(|blamed| Some(&blamed.origin) == origin)
                };
                return Verdict::Violated(Symptom {
                    checker: if process.is_some() { "invariant" } else { "assertion" },
                    kind: name.clone(),
                    message: message.clone(),
                    evidence: evidence.clone(),
                    operations: (0..lines.operations.len()).filter(|it| is_blamed(&lines.operations[*it])).collect(),
                    transactions,
                });
            }
        }
    }
    if completed < least_scripts {
        super::too_few("completed scripts", completed, least_scripts, lines)
    } else {
        Verdict::Pass
    }
}

/// Lets only those operations count as writes that commit a write of a script.
pub(super) fn mark_commits(operations: &mut [Operation]) {
    let watcher = WATCHER.to_string();
    let mut transactions: BTreeMap<&str, Transaction> = BTreeMap::new();
    for operation in operations {
        let is_of_script = !operation.is_final && operation.client != watcher;
        operation.writes = is_of_script && transactions.entry(&operation.client).or_default().follow(&operation.sql);
        // A script ends at its first error, and rolls back.
        if operation.outcome != Outcome::Ok {
            transactions.remove(operation.client.as_str());
        }
    }
}
