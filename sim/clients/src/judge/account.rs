//! The [account](sim_core::account) of a history: of its calls, or of the scripts, workers and invariants of a scenario file.

use std::collections::BTreeSet;

use checkers::history::Outcome;
use scenarios::file::interleaving::Ending;
use scenarios::file::{Rule, ScenarioFile, WrittenFault, is_write};
use sim_core::account::{Account, Count, Expectation, Item, ItemKind};

use super::{Lines, Operation};
use crate::history::{Look, Ruling};

pub(super) fn of_calls(operations: &[Operation]) -> Account {
    let mut account = Account::default();
    for Operation { function, outcome, error, is_unsupported, .. } in operations {
        let count = account.count(Item::new(ItemKind::Call, function));
        count.is_wrong |= is_unsupported;
        match outcome {
            Outcome::Ok => count.succeed(1),
            Outcome::Failed => count.stop(error.as_deref().unwrap_or("it has failed")),
            Outcome::Unknown => count.stop(error.as_deref().unwrap_or("it has got no answer")),
        }
    }
    account
}

pub(super) fn of_file(file: &ScenarioFile, lines: &Lines) -> Account {
    let mut account = file.application().declared_invariants();
    for ruling in &lines.rulings {
        if let Ruling::Scripts(of_scripts) = ruling {
            account.extend(of_scripts.clone());
        }
    }
    for rule in file.application().rules() {
        count_states(account.count(rule.item()), &rule, &lines.rulings);
    }
    count_writes_of_workers(&mut account, file, &lines.operations);
    // The same file also runs on Orrery, so these are no mistake. But a pass must not seem to cover them.
    let written = file.application().written_faults().iter().map(WrittenFault::item);
    for item in written.chain(file.faults_of_nodes().iter().map(|name| Item::new(ItemKind::Fault, name))) {
        let count = account.count(item);
        count.expected = Expectation::Rare;
        count.explain("only Orrery's cluster takes it from this file");
    }
    account
}

/// The states of the server are numbered by their commits. An invariant with `never` should have seen each of them.
fn count_states(count: &mut Count, rule: &Rule<'_>, rulings: &[Ruling]) {
    let (name, mut seen, mut last) = (rule.item().name, BTreeSet::new(), 0);
    for ruling in rulings {
        match ruling {
            Ruling::Looked(Look { commits, held, missed, .. }) => {
                last = last.max(*commits);
                seen.extend(held.iter().filter(|(of, _)| *of == name).map(|(_, state)| *state));
                missed.iter().filter(|(of, _)| *of == name).for_each(|(_, why)| count.explain(why));
            }
            Ruling::Settled => _ = seen.insert(last),
            _ => {}
        }
    }
    for _ in seen {
        count.check(true);
    }
    count.unchecked = if rule.is_lasting() { last.saturating_add(1).saturating_sub(count.checked) } else { 0 };
    if count.unchecked == 0 {
        count.errors.clear();
    } else if count.errors.is_empty() {
        count.explain(if rule.asks_told() {
            "sim.told is filled only in the end"
        } else {
            "the next commit came first"
        });
    }
}

/// A worker that only reads is no mistake. But one that sends a write must commit one, and so must some worker of the file.
fn count_writes_of_workers(account: &mut Account, file: &ScenarioFile, operations: &[Operation]) {
    for worker in file.workers() {
        let own = operations.iter().filter_map(|it| Some((it.statement.as_ref()?, it.writes)));
        let own: Vec<_> = own.filter(|(statement, _)| statement.origin.name == worker.name).collect();
        let has_tried = own.iter().any(|(statement, has_written)| *has_written || is_write(&statement.sql));
        for name in std::iter::once("").chain(has_tried.then_some(worker.name.as_str())) {
            let count = account.count(Item::new(ItemKind::Write, name));
            if file.workers().iter().all(|it| it.is_rare || !name.is_empty() && it.name != name) {
                count.expected = Expectation::Rare;
            }
            for (statement, has_written) in &own {
                match &statement.reply {
                    _ if *has_written => count.succeed(1),
                    Some(reply) if let Ending::Error { sqlstate } = &reply.ending => {
                        count.stop(&reply.text);
                        // Of the class of syntax errors and unknown names. A worker that loses a race for a name meets one too.
                        count.is_wrong |= name.is_empty() && sqlstate.starts_with("42");
                    }
                    _ => {}
                }
            }
        }
    }
}
