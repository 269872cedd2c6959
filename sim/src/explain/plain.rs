//! Explains the run of any system by its [story](sim_core::Played::story): as text, as a film, and as a page.

use sim_core::report::{self, Report};
use sim_core::{Note, Played, Purpose, System, suspects};

use crate::explain::html;
use crate::explain::narrate::{Decisive, Sentence, moment};
use crate::run::film::{Event, What};
use crate::run::verdict::{Finding, REVISION, Verdict};

/// How many notes are shown before a failure.
const LED_THERE: usize = 8;

/// A run, without the types of its system.
pub(crate) struct Run {
    /// The scenario as labels with texts, and as a part of the report.
    rows: Vec<(String, String)>,
    drawn: String,
    report: Report,
    /// The text of the report, with the remarks of the system.
    happened: String,
    story: Vec<Note>,
}

impl Run {
    pub(crate) fn of<S: System>(scenario: &S::Scenario) -> Self {
        let Played { report, story, .. } = S::play(scenario, Purpose::Story);
        let (rows, drawn) = (S::describe(scenario).rows, report::draw::<S>(scenario));
        let (happened, report) = (report.text(), report.without_remarks());
        Self { rows, drawn, report, happened, story }
    }
}

pub(crate) fn events(story: &[Note]) -> Vec<Event> {
    let event = |note: &Note| Event {
        n: note.event,
        at_ns: note.at_ns,
        node: None,
        what: What::Note { text: note.text.clone() },
    };
    story.iter().map(event).collect()
}

/// Tells what was found and what came last before it, and then the scenario and the whole story.
pub(crate) fn show(Run { drawn, report, happened, story, .. }: &Run) -> (String, Verdict) {
    let mut text = String::new();
    if let Some(finding) = report.outcome.finding() {
        text = report::headline(finding) + "\n";
        if !finding.evidence.is_empty() {
            text.push_str("the evidence\n");
            for line in &finding.evidence {
                report::row(&mut text, "  ", line);
            }
            text.push('\n');
        }
        text.push_str("before it\n");
        tell(&mut text, &story[story.len().saturating_sub(LED_THERE)..]);
        text.push('\n');
    }
    text.push_str(drawn);
    text.push_str("\nwhat happens\n");
    tell(&mut text, story);
    (format!("{text}\n{happened}{}\n", report.outcome.line(report.seed)), report.outcome.clone())
}

fn tell(text: &mut String, notes: &[Note]) {
    for note in notes {
        report::row(text, &format!("  {}  ", moment(note.at_ns)), &note.text);
    }
}

pub(crate) fn page<S: System>(scenario: &S::Scenario, replay: &str) -> (String, Verdict) {
    let run = Run::of::<S>(scenario);
    render(&run, suspects::lines::<S>(scenario, &run.report.outcome), replay)
}

fn render(run: &Run, suspects: Vec<String>, replay: &str) -> (String, Verdict) {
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
        replay: replay.to_string(),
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
