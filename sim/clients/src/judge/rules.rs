//! The rules of a scenario file. The client has evaluated them, so this only sums up its rulings, and finds its commits.

use std::collections::BTreeMap;

use checkers::history::Outcome;
use engine::sql::{self, Category, Kind, Statement};

use super::{Lines, MIN_WRITES, Operation, Symptom, Verdict, too_few};
use crate::history::Ruling;
use crate::sql::WATCHER;

pub(super) fn check(lines: &Lines) -> (Verdict, u64) {
    let counts = lines.rulings.iter().map(|ruling| comparisons(ruling, lines));
    (verdict(lines), counts.fold(0, u64::saturating_add))
}

/// The first objection counts: if the scripts did not run, a final invariant may be broken for that reason alone.
fn verdict(lines: &Lines) -> Verdict {
    let mut completed = 0;
    for ruling in &lines.rulings {
        match ruling {
            Ruling::Completed(count) => completed = *count,
            Ruling::Held(_) => {}
            Ruling::Vacuous(why) => return Verdict::Vacuous(why.clone()),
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
                return Verdict::Violated(symptom);
            }
        }
    }
    if completed < MIN_WRITES { too_few("completed scripts", completed, lines) } else { Verdict::Pass }
}

/// How many evaluations of rules a ruling stands for.
fn comparisons(ruling: &Ruling, lines: &Lines) -> u64 {
    match ruling {
        Ruling::Held(count) => *count,
        Ruling::Broken { process: Some(process), .. } => {
            let client = process.to_string();
            let answered = lines.operations.iter().filter(|it| it.client == client && it.outcome == Outcome::Ok);
            // The other statements of that session fill `sim.told`.
            answered.filter(|it| sql::parse(&it.sql).is_ok_and(|it| it.category() == Category::Read)).count() as u64
        }
        Ruling::Broken { process: None, .. } => 1,
        Ruling::Completed(_) | Ruling::Vacuous(_) => 0,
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

/// The present transaction of a session.
#[derive(Default)]
struct Transaction {
    is_explicit: bool,
    has_written: bool,
}

impl Transaction {
    /// Returns whether the text commits a write.
    fn follow(&mut self, text: &str) -> bool {
        let mut commits = false;
        for statement in sql::client::statements(text) {
            let Ok(statement) = sql::parse(statement) else {
                // Only the server knows what a statement like EXECUTE does.
                self.has_written = true;
                continue;
            };
            match statement.kind() {
                Kind::Begin { .. } => self.is_explicit = true,
                Kind::Commit => commits |= std::mem::take(self).has_written,
                Kind::Rollback => *self = Self::default(),
                _ => self.has_written |= may_write(&statement),
            }
        }
        if !self.is_explicit {
            commits |= std::mem::take(self).has_written;
        }
        commits
    }
}

fn may_write(statement: &Statement) -> bool {
    // A query that only takes locks is not read-only either, but that does not depend on its functions.
    let calls_routine = !statement.is_read_only() && statement.is_read_only_with(|_| true);
    calls_routine || matches!(statement.category(), Category::Write | Category::Definition)
}
