//! Explains the run of a system by its [story](sim_core::Played::story), as text.

use sim_core::report::{self, Report, moment};
use sim_core::verdict::Verdict;
use sim_core::{Note, Played, Purpose, System};

/// How many notes are shown before a failure.
const LED_THERE: usize = 8;

/// A run, without the types of its system.
pub struct Run {
    /// The scenario as labels with texts, and as a part of the report.
    pub rows: Vec<(String, String)>,
    pub drawn: String,
    pub report: Report,
    /// The text of the report, with the remarks of the system.
    pub happened: String,
    pub story: Vec<Note>,
}

impl Run {
    pub fn of<S: System>(scenario: &S::Scenario) -> Self {
        let Played { report, story, .. } = S::play(scenario, Purpose::Story);
        let (rows, drawn) = (S::describe(scenario).rows, report::draw::<S>(scenario));
        let (happened, report) = (report.text(), report.without_remarks());
        Self { rows, drawn, report, happened, story }
    }
}

/// Tells what was found and what came last before it, and then the scenario and the whole story.
pub fn show(Run { drawn, report, happened, story, .. }: &Run) -> (String, Verdict) {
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
