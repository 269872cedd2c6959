//! The command `show`, which tells each part of an explanation as soon as it is known.

use crate::brief::Detail;
use crate::explanation::Explanation;
use crate::trace::Trace;
use crate::verdict::Verdict;
use crate::{System, report, suspects, worker};

/// Says what a trace has recorded, because to play it again can take long.
pub(super) fn announce<S: System>(trace: &Trace<S>) {
    if !trace.outcome.is_pass() {
        commands::note!("recorded: {}", trace.outcome.line_at(S::seed(&trace.scenario), &trace.revision));
    }
}

/// Writes the first paragraph of a subject's text, which has the finding. Then it ranks the suspects, and writes them and the rest.
pub(super) fn tell<S: System>(
    trace: &Trace<S>,
    explain: fn(&S::Scenario) -> Explanation,
    detail: Detail,
    write: &mut dyn FnMut(&str),
) -> Verdict {
    let scenario = &trace.scenario;
    if let Some(finding) = trace.outcome.finding().filter(|_| worker::was_lost(&trace.outcome)) {
        let advice = "this run has hung or ended its process, so it was not played again: try `shrink` and `verify`";
        write(&format!("{}{}\n{advice}\n", report::evidence(finding).trim_start(), report::draw::<S>(scenario)));
        return trace.outcome.clone();
    }
    let run = explain(scenario);
    let finding = run.paragraphs().0;
    write(finding);
    let mut suspects = suspects::section::<S>(scenario, &run.report.outcome);
    if !suspects.is_empty() {
        suspects.insert(0, '\n');
    }
    write(&suspects);
    write(&run.rest(detail, finding.lines().count() + suspects.lines().count()));
    run.report.outcome
}
