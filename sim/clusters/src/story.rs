//! Tells a run in a terminal and on a page, as the core does for each system, with the operations that the judge has blamed.

use sim_core::command::Caption;
use sim_core::explanation::Explanation;
use sim_core::report::Undone as _;
use sim_core::verdict::Verdict;
use sim_core::{Played, page, suspects};

use crate::run::Run;
use crate::scenario::Scenario;
use crate::system::Programs;

pub(crate) fn show(scenario: &Scenario) -> Explanation {
    explain(scenario, &Run::confirmed(scenario))
}

fn explain(scenario: &Scenario, Run { report, timeline, .. }: &Run) -> Explanation {
    let mut played = Played::from(report.clone());
    played.story = timeline.events();
    let mut explanation = Explanation::of_run::<Programs>(scenario, played);
    explanation.blame(&(1..).zip(&timeline.entries).filter(|(_, entry)| entry.is_blamed()).map(|(n, _)| n).collect());
    explanation
}

pub(crate) fn page(scenario: &Scenario, caption: &Caption) -> (String, Verdict) {
    let run = Run::confirmed(scenario);
    let Run { report, statements, .. } = &run;
    let mut data =
        page::data_of(&explain(scenario, &run), suspects::lines::<Programs>(scenario, &report.outcome), caption);
    let remarks = report.remarks.lines(&report.counts).into_iter();
    data.drawn.extend(remarks.map(|(label, text)| (format!("no {label}"), text)));
    (page::render_with(&data, &statements.run.side_by_side(&statements.blamed)), run.report.outcome)
}
