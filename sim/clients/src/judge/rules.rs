//! The rules of a scenario file. The client has evaluated them, so this only sums up its rulings, and finds its commits.

use std::collections::BTreeSet;

use scenarios::file::interleaving::{Interleaving, Transaction as Interleaved};

use super::{Lines, Operation, Symptom, Verdict};
use crate::history::{Look, Ruling};

/// The first objection counts: if the scripts did not run, a final invariant may be broken for that reason alone.
pub(super) fn verdict(lines: &Lines, run: &Interleaving) -> Verdict {
    for ruling in &lines.rulings {
        match ruling {
            Ruling::Scripts(_) | Ruling::Looked(_) | Ruling::Blind | Ruling::Settled | Ruling::Told(_) => {}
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
    Verdict::Pass
}

/// Lets only those operations count as writes after which the watcher has found a commit.
pub(super) fn mark_commits(Lines { operations, rulings }: &mut Lines) {
    let writer = |ruling: &Ruling| {
        if let Ruling::Looked(Look { after, has_written: true, .. }) = ruling { *after } else { None }
    };
    let writers: BTreeSet<(u64, u64)> = rulings.iter().filter_map(writer).collect();
    for Operation { statement, writes, .. } in operations {
        *writes = statement.as_ref().is_some_and(|it| writers.contains(&(it.connection, it.sent_ns)));
    }
}
