//! Explains a run by its [story](crate::Played::story), as text and as a page. A system gets these unless it has better ones.

use html_escape::encode_text;

use super::Caption;
use crate::verdict::Verdict;
use crate::{Purpose, System, report, suspects};

const STYLE: &str =
    ":root { color-scheme: light dark } body { font-family: system-ui; margin: 2rem } pre { white-space: pre-wrap }";

struct Sections {
    drawn: String,
    story: String,
    result: String,
    outcome: Verdict,
}

fn play<S: System>(scenario: &S::Scenario) -> Sections {
    let played = S::play(scenario, Purpose::Story);
    let mut story = String::new();
    for note in &played.story {
        report::row(&mut story, &format!("  {:>11}  ", report::moment(note.at_ns)), &note.text);
    }
    let run = played.report;
    let result = format!("{}{}\n", run.text(), run.outcome.line(run.seed));
    Sections { drawn: report::draw::<S>(scenario), story, result, outcome: run.outcome }
}

pub(super) fn text<S: System>(scenario: &S::Scenario) -> (String, Verdict) {
    let Sections { drawn, story, result, outcome } = play::<S>(scenario);
    // The finding itself, with its evidence, follows the story.
    let opening = |finding| format!("the run ends in {}\n{}\n", outcome.signature(), report::short_message(finding));
    let found = outcome.finding().map(opening).unwrap_or_default();
    (format!("{found}{drawn}\nwhat happens\n{story}\n{result}"), outcome)
}

pub(super) fn page<S: System>(scenario: &S::Scenario, caption: &Caption) -> (String, Verdict) {
    let Sections { drawn, story, result, outcome } = play::<S>(scenario);
    let change = caption.change(&outcome).map(|change| change + "\n\n").unwrap_or_default();
    let result = format!("{change}{result}\n{}", suspects::section::<S>(scenario, &outcome));
    let title = encode_text(&format!("universe {}: {}", S::seed(scenario), outcome.signature())).into_owned();
    let head = format!(
        "<!doctype html>\n<meta charset=\"utf-8\">\n<title>{title}</title>\n<style>{STYLE}</style>\n<h1>{title}</h1>\n"
    );
    let sections = [
        ("Play it again", &caption.replay),
        ("The result", &result),
        ("The scenario", &drawn),
        ("What happens", &story),
    ];
    let body = sections.map(|(heading, text)| format!("<h2>{heading}</h2>\n<pre>{}</pre>\n", encode_text(text)));
    (head + &body.concat(), outcome)
}
