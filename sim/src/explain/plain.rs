//! Explains the run of any system by its [story](sim_core::Played::story): as a film, and as a page.

use sim_core::command::Caption;
use sim_core::report::Report;
use sim_core::{Note, System, suspects};
use sim_harness::story::Run;

use crate::explain::html;
use crate::explain::narrate::{Decisive, Sentence};
use crate::run::film::{Event, What};
use crate::run::verdict::{Finding, REVISION, Verdict};

pub(crate) fn events(story: &[Note]) -> Vec<Event> {
    let event = |note: &Note| Event {
        n: note.event,
        at_ns: note.at_ns,
        node: None,
        what: What::Note { text: note.text.clone() },
    };
    story.iter().map(event).collect()
}

pub(crate) fn page<S: System>(scenario: &S::Scenario, caption: &Caption) -> (String, Verdict) {
    let run = Run::of::<S>(scenario);
    render(&run, suspects::lines::<S>(scenario, &run.report.outcome), caption)
}

fn render(run: &Run, suspects: Vec<String>, caption: &Caption) -> (String, Verdict) {
    let Report { seed, outcome, counts, .. } = &run.report;
    let found = outcome.finding().cloned().unwrap_or_else(Finding::nothing);
    let sentence =
        |note: &Note| Sentence { at_ns: note.at_ns, event: note.event, text: note.text.clone(), blamed: false };
    let decisive =
        |found: &Finding| Decisive { at_ns: found.time_us * 1_000, event: found.event, text: found.message.clone() };
    let page = html::Report {
        title: format!("universe {seed}: {}", outcome.signature()),
        seed: *seed,
        revision: REVISION.to_string(),
        replay: caption.replay.clone(),
        change: caption.change(outcome),
        verdict_line: outcome.line(*seed),
        passed: outcome.is_pass(),
        class: outcome.class().to_string(),
        checker: found.checker,
        anomaly: found.anomaly,
        message: found.message,
        evidence: found.evidence.into_iter().chain(suspects).collect(),
        found_event: found.event,
        found_ns: found.time_us * 1_000,
        decisive: outcome.finding().map(decisive),
        drawn: run.rows.clone(),
        story: run.story.iter().map(sentence).collect(),
        end_ns: run.story.last().map_or(0, |note| note.at_ns).max(counts.virtual_us * 1_000),
        events: events(&run.story),
        ..html::Report::default()
    };
    (html::render(&page), outcome.clone())
}
