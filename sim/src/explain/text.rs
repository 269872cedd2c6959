//! The text of `show` for the cluster: what was found, what the trace contains, and what happened.

use scenarios::Scenario;
use scenarios::file::interleaving_of;
use sim_core::System as _;
use sim_core::explanation::Explanation;

use crate::explain::names::describe;
use crate::explain::narrate::{Account, Decisive, Sentence, moment};
use crate::play::watch;
use crate::run::verdict::Verdict;
use crate::run::{Cluster, report};
use crate::universe::Watch;

pub(crate) fn show(scenario: &Scenario) -> Explanation {
    let (report, footage) = watch(scenario, Watch { film: true, ..Watch::default() });
    let account = Account::of(&footage, &report.outcome);
    let found = match &report.outcome {
        Verdict::Rule(finding) => sim_core::report::evidence(finding).trim_start().to_owned(),
        _ => found(&account),
    };
    let mut story = account.story();
    // A client of PostgreSQL's protocol does not know of a commit whose answer it has lost.
    let of_file = scenario.application().map(|_| interleaving_of(scenario, &footage.record, &footage.log).transactions);
    for transaction in of_file.unwrap_or_default() {
        for at_ns in transaction.statements.iter().filter_map(|statement| statement.unseen_commit_ns) {
            let (id, place) = (transaction.id, story.partition_point(|sentence| sentence.at_ns < at_ns));
            let text = format!("the database commits T{id}, but its client is never told");
            let event = story.get(place).map_or(0, |next| next.event);
            story.insert(place, Sentence { at_ns, event, text, blamed: account.blamed.contains_key(&id) });
        }
    }
    let (description, details, result) = (Cluster::describe(scenario), details(scenario), report.text());
    Explanation { found, description, details, events: account.film, story, report: report.without_remarks(), result }
}

fn details(scenario: &Scenario) -> String {
    let mut text = String::new();
    if !scenario.faults.is_empty() || !scenario.fates.is_empty() {
        text.push_str("\nwhat goes wrong\n");
        let faults = scenario.faults.iter().map(|fault| format!("{}: {}", fault.when, fault.kind));
        let fates = scenario.fates.iter().map(ToString::to_string);
        lines(&mut text, faults.chain(fates));
    }
    text.push_str("\nwhat the clients do\n");
    let programs = scenario.clients.iter().map(|client| {
        let steps: Vec<String> = client.steps.iter().map(|step| step.operation.to_string()).collect();
        format!("client {}: {}", client.id, steps.join("; "))
    });
    lines(&mut text, programs);
    text
}

fn told(sentence: &Sentence) -> String {
    format!("{}  {}", moment(sentence.at_ns), sentence.text)
}

/// Tells what was found and what led to it. Returns an empty text if the run passed.
fn found(account: &Account) -> String {
    let (Some(finding), Some(decisive)) = (&account.finding, &account.decisive) else { return String::new() };
    let mut text = sim_core::report::headline(finding);
    text.push_str("\nthe decisive moment\n");
    let Decisive { at_ns, text: what, .. } = decisive;
    lines(&mut text, [format!("{}  {what}", moment(*at_ns))].into_iter());
    text.push('\n');
    let before = account.before();
    if !before.is_empty() {
        text.push_str("before it\n");
        lines(&mut text, before.iter().map(told));
        text.push('\n');
    }
    if !account.blamed.is_empty() {
        text.push_str("operations to blame (\"0 is 7\" reads 7 from row 0, and \"0 := 7\" writes it)\n");
        let of = |(id, why): (&u64, &String)| {
            let operation = account.told.iter().find(|told| told.id == *id)?;
            Some(format!("{} ({why})", describe(operation)))
        };
        lines(&mut text, account.blamed.iter().filter_map(of));
        text.push('\n');
    }
    text
}

fn lines(text: &mut String, lines: impl Iterator<Item = String>) {
    for line in lines {
        report::row(text, "  ", &line);
    }
}
