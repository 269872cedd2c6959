//! Tells a run in a terminal: what was found, the suspects, the scenario, and what happened.
//!
//! The story of a failure can have thousands of lines, even after shrinking. So its short form fits [`SCREEN`] lines. It has the
//! last events before the failure, those of the operations to blame, and then the faults, restarts and elections, the latest first.

use std::collections::BTreeSet;

use crate::brief::Detail;
use crate::event::{Event, Sentence, What, sentence};
use crate::report::{self, Report, WIDTH, moment, number, row};
use crate::story::{Change, Moment};
use crate::verdict::{Finding, Verdict};
use crate::{Description, Played, Purpose, System};

/// The most lines of the short form, with the one that `show` prints before it plays the trace.
const SCREEN: usize = 60;

/// The short form always tells so many sentences before the failure.
const LAST_SENTENCES: usize = 4;

/// The most lines that the short form gives to a paragraph of the finding, and to one sentence or line of evidence.
const PARAGRAPH_LINES: usize = 11;
const SENTENCE_LINES: usize = 2;

/// What the further lines of a piece of evidence begin with.
const CONTINUED: &str = "    ";

/// A run, without the types of its system.
pub struct Explanation {
    /// Paragraphs on the failure, each with an empty line after it. The suspects come after the first.
    pub found: String,
    pub description: Description,
    /// Paragraphs on the scenario that only the full form has.
    pub details: String,
    pub events: Vec<Event>,
    pub story: Vec<Sentence>,
    pub report: Report,
    /// The text of the report, with the remarks of the system.
    pub result: String,
}

impl Explanation {
    pub fn of<S: System>(scenario: &S::Scenario) -> Self {
        Self::of_run::<S>(scenario, S::play(scenario, Purpose::Story))
    }

    pub fn of_run<S: System>(scenario: &S::Scenario, Played { report, story, .. }: Played<S::Remarks>) -> Self {
        Self::new(S::describe(scenario), report.text(), report.without_remarks(), story)
    }

    fn new(description: Description, result: String, report: Report, events: Vec<Event>) -> Self {
        let told = |event: &Event| {
            Some(Sentence { at_ns: event.at_ns, event: event.n, text: sentence(event)?, blamed: false })
        };
        let found = match &report.outcome {
            Verdict::Rule(finding) => report::evidence(finding).trim_start().to_owned(),
            outcome => outcome.finding().map(found).unwrap_or_default(),
        };
        let story = events.iter().filter_map(told).collect();
        Self { found, description, details: String::new(), events, story, report, result }
    }

    /// Marks the sentences of the events with these numbers.
    pub fn blame(&mut self, events: &BTreeSet<u64>) {
        self.story.iter_mut().for_each(|sentence| sentence.blamed = events.contains(&sentence.event));
    }

    /// Whether no time passes in the run, so that only the order of its events tells anything.
    pub(crate) fn is_in_steps(&self) -> bool {
        self.events.len() > 1 && self.events.iter().all(|event| event.at_ns == 0)
    }

    /// The highest number of a node that has started.
    pub(crate) fn nodes(&self) -> u8 {
        self.events.iter().filter_map(|event| event.node).max().unwrap_or(0)
    }

    /// The first paragraph of the finding, and the rest.
    pub(crate) fn paragraphs(&self) -> (&str, &str) {
        self.found.split_at(self.found.find("\n\n").map_or(self.found.len(), |end| end + 1))
    }

    /// All that follows the first paragraph and the suspects, which have taken `used` lines.
    pub(crate) fn rest(&self, detail: Detail, used: usize) -> String {
        let (Report { seed, outcome, .. }, found) = (&self.report, self.paragraphs().1);
        let verdict = outcome.line(*seed);
        let Some(finding) = outcome.finding().filter(|_| detail == Detail::Brief) else {
            let mut text =
                format!("{found}{}{}\nwhat happens\n", report::described(*seed, &self.description), self.details);
            self.story.iter().for_each(|sentence| row(&mut text, &self.label(sentence), &sentence.text));
            return format!("{text}\n{}{verdict}\n", self.result);
        };
        let mut text: String = found.split_inclusive("\n\n").map(clipped_paragraph).collect();
        text.push_str(&Detail::Brief.scenario(*seed, &self.description));
        let room = |text: &str| SCREEN.saturating_sub(used + text.lines().count() + 5);
        let lanes = self.lanes();
        if room(&text) >= lanes.lines().count() + 3 * LAST_SENTENCES {
            text.push_str(&lanes);
        }
        let lines = self.select(finding, room(&text));
        let (shown, all) = (lines.len(), number(self.story.len() as u64));
        let share = if shown < self.story.len() {
            format!(", in {shown} of {all} lines (-v tells all)")
        } else {
            String::new()
        };
        format!("{text}\nwhat happens{share}\n{}\n{verdict}\n", lines.concat())
    }

    fn label(&self, sentence: &Sentence) -> String {
        if self.is_in_steps() {
            format!("  step {:<4} ", sentence.event)
        } else {
            format!("  {}  ", moment(sentence.at_ns))
        }
    }

    /// The sentences that matter most, in order, on at most `room` lines.
    fn select(&self, finding: &Finding, mut room: usize) -> Vec<String> {
        let notable = self.events.iter().filter(|event| event.what.is_notable());
        let notable: BTreeSet<(u64, String)> = notable.filter_map(|it| Some((it.at_ns, sentence(it)?))).collect();
        // A history is judged after its run, so that goes on after the failure. A panic has the time of an earlier event.
        let goes_on = matches!(self.report.outcome, Verdict::Rule(_) | Verdict::Safety(_)) && finding.time_us > 0;
        let is_before = |it: &Sentence| !goes_on || it.at_ns / 1_000 <= finding.time_us;
        let end = self.story.partition_point(is_before);
        let rank = |place: usize| match &self.story[place] {
            _ if place < end && place + LAST_SENTENCES >= end => 0,
            Sentence { blamed: true, .. } => 1,
            Sentence { at_ns, text, .. } if place < end && notable.contains(&(*at_ns, text.clone())) => 2,
            _ => 3 + u8::from(place >= end),
        };
        let mut order: Vec<(u8, usize)> = (0..self.story.len()).map(|place| (rank(place), place)).collect();
        order.sort_by_key(|&(rank, place)| (rank, place.abs_diff(end)));
        // A run with many faults must still show the steps that have led to its failure.
        let (mut chosen, mut for_notable) = (Vec::new(), room / 2);
        for (rank, place) in order {
            let line = clipped(&self.label(&self.story[place]), &self.story[place].text, SENTENCE_LINES);
            let lines = line.lines().count();
            match rank {
                2 if lines > for_notable => continue,
                2 => for_notable -= lines,
                _ => {}
            }
            if lines > room && rank > 0 {
                break;
            }
            room = room.saturating_sub(lines);
            chosen.push((place, line));
        }
        chosen.sort();
        chosen.into_iter().map(|(_, line)| line).collect()
    }

    /// A lane for each node over time. Empty for a single machine.
    fn lanes(&self) -> String {
        let moment = |event: &Event| {
            let change = match &event.what {
                What::Starts { .. } => Change::Starts,
                What::Stops { .. } => Change::Stops,
                What::Role { role, .. } if role == "leader" => Change::Leads,
                What::Pauses => Change::Pauses,
                What::Resumes => Change::Resumes,
                _ => return None,
            };
            Some(Moment { at_us: event.at_ns / 1_000, node: event.node?, change })
        };
        let mut run = Report::new(0, "");
        (run.nodes, run.story) = (self.nodes(), self.events.iter().filter_map(moment).collect());
        run.counts.virtual_us = self.report.counts.virtual_us.max(self.events.last().map_or(0, |it| it.at_ns / 1_000));
        let mut text = String::new();
        for (label, lane) in run.lanes().into_iter().filter(|_| run.nodes > 1) {
            Detail::Full.row(&mut text, &label, &lane, 1);
        }
        text
    }
}

fn found(finding: &Finding) -> String {
    let mut text = report::headline(finding) + "\n";
    if !finding.evidence.is_empty() {
        text.push_str("the evidence\n");
        for line in &finding.evidence {
            let mut wrapped = String::new();
            row(&mut wrapped, CONTINUED, line);
            text.push_str(&wrapped.replacen(CONTINUED, "  ", 1));
        }
        text.push('\n');
    }
    text
}

/// Wraps a text after its label, and cuts it after so many lines.
fn clipped(label: &str, text: &str, lines: usize) -> String {
    let words: Vec<&str> = text.split_whitespace().collect();
    let width = WIDTH - label.chars().count();
    let mut wrapped = String::new();
    row(&mut wrapped, label, &words.join(" ").chars().take(lines * width).collect::<String>());
    let kept: Vec<&str> = wrapped.lines().take(lines).collect();
    let is_whole = kept.len() == wrapped.lines().count() && text.chars().count() <= lines * width;
    kept.join("\n") + if is_whole { "\n" } else { " …\n" }
}

/// Cuts each long piece of evidence. Then it keeps both ends of the paragraph, because that often ends with what was expected.
fn clipped_paragraph(paragraph: &str) -> String {
    let is_long = paragraph.lines().count() > PARAGRAPH_LINES + 1;
    let (mut lines, mut further) = (Vec::<String>::new(), 0);
    for line in paragraph.split_inclusive('\n') {
        further = if line.starts_with(CONTINUED) { further + 1 } else { 0 };
        match lines.last_mut() {
            Some(last) if is_long && further == SENTENCE_LINES => *last = format!("{} …\n", last.trim_end()),
            Some(_) if is_long && further > SENTENCE_LINES => {}
            _ => lines.push(line.to_owned()),
        }
    }
    if lines.len() <= PARAGRAPH_LINES + 1 {
        return lines.concat();
    }
    let (first, last) = (&lines[..=PARAGRAPH_LINES / 2], &lines[lines.len() - PARAGRAPH_LINES / 2..]);
    let left_out = lines.len() - first.len() - last.len();
    format!("{}  … {left_out} more lines (-v tells all)\n{}", first.concat(), last.concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_short_form_fits_its_screen_and_keeps_an_early_fault() {
        let event = |n, what| Event { n, at_ns: n * 1_000, node: Some(1), what };
        let mut events = vec![event(1, What::fault("kill", "n1 is killed".into(), [1], None))];
        events.extend((2..5_000).map(|n| event(n, What::note(format!("note {n}: {}", "word ".repeat(80))))));
        let finding = Finding { message: "wrong".into(), evidence: vec!["line".into(); 500], ..Finding::nothing() };
        let report = Report { outcome: Verdict::Safety(finding), ..Report::new(1, "test") };
        let told = Explanation::new(Description { name: "test", rows: Vec::new() }, String::new(), report, events);
        let short = told.rest(Detail::Brief, 10);
        assert!((40..SCREEN - 10).contains(&short.lines().count()), "{short}");
        assert!(short.contains("n1 is killed") && short.contains("note 4999") && !short.contains("note 2:"), "{short}");
        assert!(told.rest(Detail::Full, 10).contains("note 2:"));
    }
}
