//! Explains a broken rule of a scenario file: shows its transactions, tests whether they race, and writes them as a script.

use anyhow::Context;
use scenarios::file::export::Failure;
use scenarios::file::interleaving::{ADVICE, Interleaving, Statement};
use scenarios::file::serial_orders::{Trial, test_for_race};
use scenarios::file::slug;
use sim_core::saved::Saved;
use sim_core::trace::Trace;
use sim_core::verdict::Verdict;

use crate::cluster::DURATIONS_US;
use crate::invariants;
use crate::run::Run;
use crate::scenario::Scenario;
use crate::site::Site;
use crate::system::Programs;

/// What the clients of a scenario file have done. It is empty for other workloads.
#[derive(Default)]
pub(crate) struct Statements {
    /// With the times of the time line.
    pub run: Interleaving,
    /// The ids of the transactions that a broken rule is blamed on.
    pub blamed: Vec<u64>,
    /// The rows of `sim.told`.
    pub told: Option<String>,
}

/// Adds to the evidence of a broken rule whether it is a race. Each serial order costs a run, so that needs a shrunk story.
pub(crate) fn examine(scenario: &Scenario, Run { report, statements, .. }: &mut Run) {
    let signature = report.outcome.signature();
    let (Verdict::Rule(finding), Some(story)) = (&mut report.outcome, scenario.cluster.story()) else { return };
    if statements.run.transactions.is_empty() {
        return;
    }
    if !story.is_shrunk {
        finding.evidence.push(ADVICE.to_owned());
        return;
    }
    let play = |order: &[u64], gap_us| {
        let story = story.in_order(order, gap_us);
        let duration_us = (story.end_us() + gap_us).clamp(*DURATIONS_US.start(), *DURATIONS_US.end());
        let serial =
            Scenario { faults: Vec::new(), maintenance: Vec::new(), duration_us, ..scenario.with_story(story) };
        if serial.validate().is_err() {
            return Trial::Undecided;
        }
        let Run { report, statements: Statements { run, .. }, .. } = Run::once(&serial, None);
        let has_all = order.iter().all(|serial| run.statements().any(|it| it.origin.serial == *serial));
        let is_judged = serial.cluster.file().is_none_or(|it| it.application().has_judged(finding, &report.account));
        match report.outcome {
            outcome if outcome.signature() == signature => Trial::BreaksRule(run),
            // So few transactions can all end in errors.
            Verdict::Pass | Verdict::Vacuous(_) if has_all && is_judged => Trial::KeepsRule(run),
            _ => Trial::Undecided,
        }
    };
    let has_faults = !scenario.faults.is_empty() || statements.run.statements().any(Statement::is_lost);
    let too_many =
        || "too many transactions are left to play their serial orders, so it is unknown whether this is a race".into();
    let conclusion = test_for_race(&statements.run, has_faults, play).unwrap_or_else(too_many);
    finding.evidence.insert(0, conclusion);
}

/// Plays a trace of a scenario file that breaks a rule. Returns a script that repeats it on a plain PostgreSQL.
pub fn export(file: &Saved) -> anyhow::Result<String> {
    let scenario = Trace::<Programs>::parse(file)?.scenario;
    let refusal = || format!("{} is no trace of a scenario file that breaks a rule", file.path().display());
    let client = scenario.cluster.built_in_client().with_context(refusal)?;
    let (sql, isolation) = (client.file().with_context(refusal)?, client.imposed_isolation());
    Site::of(&scenario.cluster)?;
    let Run { report, statements: Statements { run, told, .. }, .. } = Run::once(&scenario, None);
    let Verdict::Rule(finding) = report.outcome else { anyhow::bail!(refusal()) };
    let is_command = invariants::of(&scenario.cluster).iter().any(|it| slug(&it.name) == finding.anomaly);
    anyhow::ensure!(!is_command, "the broken invariant is a command, which a script for psql cannot judge: use `show`");
    let invariant = (finding.checker == "invariant").then_some(&*finding.anomaly);
    let mut failure = Failure::new(&run, isolation, told.as_deref().unwrap_or("[]"), invariant, &finding.message);
    failure.holds_rows = client.story().is_some_and(|story| story.holds_rows);
    Ok(sql.script(&failure))
}
