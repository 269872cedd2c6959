//! Tells whether a broken rule of a scenario file is a race, by playing the serial orders of its transactions.

use scenarios::Scenario;
use scenarios::file::interleaving::Statement;
use scenarios::file::serial_orders::{MAX_TRANSACTIONS, Trial, test_for_race};
use scenarios::file::{in_order, interleaving_of};

use crate::play::{Footage, watch};
use crate::run::remarks::DELAYED;
use crate::run::report::Report;
use crate::run::verdict::Verdict;
use crate::universe::Watch;

/// Puts the conclusion before the evidence, if the scenario is small enough.
pub(crate) fn examine(scenario: &Scenario, report: &mut Report, footage: &Footage) {
    let signature = report.outcome.signature();
    let Verdict::Rule(finding) = &mut report.outcome else { return };
    if scenario.operations() > MAX_TRANSACTIONS {
        return;
    }
    let play = |order: &[u64], gap_us| {
        let serial = in_order(scenario, order, gap_us);
        if serial.validate().is_err() {
            return Trial::Undecided;
        }
        let (report, footage) = watch(&serial, Watch::default());
        let run = interleaving_of(&serial, &footage.record, &[]);
        let is_judged = serial.application().is_none_or(|it| it.has_judged(finding, &report.account));
        match report.outcome {
            outcome if outcome.signature() == signature => Trial::BreaksRule(run),
            // So few transactions can all end in errors.
            Verdict::Pass | Verdict::Vacuous(_) if is_judged && report.counts.operations_not_run == 0 => {
                Trial::KeepsRule(run)
            }
            _ => Trial::Undecided,
        }
    };
    let run = interleaving_of(scenario, &footage.record, &[]);
    let has_faults =
        report.counts.faults.keys().any(|name| name != DELAYED) || run.statements().any(Statement::is_lost);
    let conclusion = test_for_race(&run, has_faults, play);
    finding.evidence.splice(..0, conclusion);
}
