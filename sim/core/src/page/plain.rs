//! The page of any system, from its events alone.

use std::collections::{BTreeMap, BTreeSet};

use super::{Decisive, Operation, Report, render};
use crate::command::Caption;
use crate::event::{Event, Outcome, Sentence, What, sentence};
use crate::explanation::Explanation;
use crate::verdict::{Finding, Verdict};
use crate::{System, program, suspects};

/// In a run without time, each event takes so long.
const STEP_NS: u64 = 1_000_000;

/// The page links a name like `T12` in a text to the operation with that id. These ids must be no such names.
const FIRST_ID: u64 = 1 << 40;

pub(crate) fn of<S: System>(scenario: &S::Scenario, caption: &Caption) -> (String, Verdict) {
    let run = Explanation::of::<S>(scenario);
    let suspects = suspects::lines::<S>(scenario, &run.report.outcome);
    (render(&data_of(&run, suspects, caption)), run.report.outcome)
}

/// What the page shows of a run.
pub fn data_of(run: &Explanation, suspects: Vec<String>, caption: &Caption) -> Report {
    let (seed, outcome, is_in_steps) = (run.report.seed, &run.report.outcome, run.is_in_steps());
    let mut events = run.events.clone();
    events.iter_mut().filter(|_| is_in_steps).for_each(|event| event.at_ns = event.n * STEP_NS);
    let found = outcome.finding().cloned().unwrap_or_else(Finding::nothing);
    let found_ns = if is_in_steps { found.event * STEP_NS } else { found.time_us * 1_000 };
    let blamed: BTreeSet<u64> = run.story.iter().filter(|it| it.blamed).map(|it| it.event).collect();
    let mut operations = operations(&events, &blamed);
    if let Some(last) = operations.last_mut().filter(|last| is_in_steps && last.complete_ns == Some(found_ns)) {
        (last.blamed, last.why) = (true, "it is the last step before the failure".into());
    }
    let mut clients: Vec<u32> = operations.iter().map(|operation| operation.client).collect();
    clients.sort_unstable();
    clients.dedup();
    let told = |it: &Event| {
        Some(Sentence { at_ns: it.at_ns, event: it.n, text: sentence(it)?, blamed: blamed.contains(&it.n) })
    };
    let phase = |event: &Event| match event.what {
        What::Unrest => Some((event.at_ns, "faults".to_owned())),
        What::Peace => Some((event.at_ns, "recovery".to_owned())),
        _ => None,
    };
    let last_ns = events.last().map_or(0, |event| event.at_ns + if is_in_steps { STEP_NS } else { 0 });
    Report {
        title: format!("universe {seed}: {}", outcome.signature()),
        seed,
        revision: program::this().revision.to_owned(),
        replay: caption.replay.clone(),
        change: caption.change(outcome),
        gaps: run.report.gaps(),
        verdict_line: outcome.line(seed),
        passed: outcome.is_pass(),
        class: outcome.class().to_string(),
        decisive: outcome.finding().map(|it| Decisive { at_ns: found_ns, event: it.event, text: it.message.clone() }),
        checker: found.checker,
        anomaly: found.anomaly,
        message: found.message,
        evidence: found.evidence.into_iter().chain(suspects).collect(),
        found_event: found.event,
        found_ns,
        found_node: found.node,
        drawn: run.description.rows.clone(),
        story: events.iter().filter_map(told).collect(),
        nodes: run.nodes(),
        clients,
        end_ns: last_ns.max(run.report.counts.virtual_us * 1_000),
        is_in_steps,
        phases: events.iter().filter_map(phase).collect(),
        events,
        operations,
        ..Report::default()
    }
}

/// Pairs each answer with the last request of its client.
fn operations(events: &[Event], blamed: &BTreeSet<u64>) -> Vec<Operation> {
    let (mut all, mut open) = (Vec::<Operation>::new(), BTreeMap::new());
    let begin = |all: &mut Vec<Operation>, client, invoke_ns| {
        let (id, label) = (FIRST_ID + all.len() as u64, Some(format!("#{}", all.len() + 1)));
        all.push(Operation { id, label, client, invoke_ns, outcome: "unknown".into(), ..Operation::default() });
        all.len() - 1
    };
    let mut previous_ns = 0;
    for event in events {
        match &event.what {
            What::Request { client, text } => {
                let place = begin(&mut all, *client, event.at_ns);
                all[place].text.clone_from(text);
                open.insert(*client, place);
            }
            What::Answer { client, outcome, text, since_ns } => {
                let place =
                    open.remove(client).unwrap_or_else(|| begin(&mut all, *client, since_ns.unwrap_or(previous_ns)));
                let operation = &mut all[place];
                let name = match outcome {
                    Outcome::Ok => "ok",
                    Outcome::Failed => "failed",
                    Outcome::Unknown => "unknown",
                };
                operation.text =
                    if operation.text.is_empty() { text.clone() } else { format!("{}, and {text}", operation.text) };
                (operation.outcome, operation.complete_ns) = (name.into(), Some(event.at_ns));
                if blamed.contains(&event.n) {
                    (operation.blamed, operation.why) = (true, "the evidence names it".into());
                }
            }
            // It has the time of the operation that has passed it.
            What::Probe { .. } => continue,
            _ => {}
        }
        previous_ns = event.at_ns;
    }
    all
}
