//! The report of a run as one HTML file: lanes over virtual time, and below them a column for each node's own log.
//!
//! The script draws the [time line](crate::timeline), and puts all texts of the run into the page as text only.

use checkers::evidence::frame::{self, Parts};
use sim_core::command::Caption;
use sim_core::report::Undone as _;
use sim_core::suspects;
use sim_core::verdict::Verdict;

use crate::run::Run;
use crate::scenario::Scenario;
use crate::system::Programs;

/// Plays a scenario, and returns its page.
pub(crate) fn of(scenario: &Scenario, caption: &Caption) -> (String, Verdict) {
    let Run { report, timeline, statements } = Run::confirmed(scenario);
    let title = format!("{}, seed {}", scenario.cluster.file, scenario.seed);
    let mut finding = report.outcome.finding().cloned();
    if let Some(finding) = &mut finding {
        finding.evidence.extend(suspects::lines::<Programs>(scenario, &report.outcome));
    }
    let data = serde_json::json!({
        "title": title,
        "signature": report.outcome.signature(),
        "finding": finding,
        "replay": caption.replay,
        "change": caption.change(&report.outcome),
        "gaps": report.gaps(),
        "drawn": scenario.rows(),
        "remarks": report.remarks.lines(&report.counts),
        "nodes": scenario.cluster.nodes.len(),
        "timeline": timeline,
    });
    let parts = Parts {
        title: &title,
        style: include_str!("page.css"),
        body: &[include_str!("page.html"), &statements.run.side_by_side(&statements.blamed)].concat(),
        data: &data.to_string(),
        scripts: &[include_str!("page.js")],
    };
    (frame::page(&parts), report.outcome)
}
