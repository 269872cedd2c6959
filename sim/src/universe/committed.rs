//! Keeps the committed log, which nodes compact, and judges the rules of a scenario file by it.

use std::cell::{Cell, RefCell};

use scenarios::file::{self, Logged, Objection, ObjectionKind};
use scenarios::{Scenario, When};
use sim_core::account::RULES;

use super::orrery::OrreryNode;
use super::phases::Record;
use super::{Universe, tasks};
use crate::run::verdict::{Finding, Verdict};

pub(super) struct Committed {
    /// Whether anybody needs the log.
    is_kept: bool,
    /// The last entry of the setup, or 0.
    base: u64,
    /// From the entry after `base` on.
    pub log: RefCell<Vec<Logged>>,
    /// The highest commit index of any node.
    highest: Cell<u64>,
    /// The index of the last commit of the scenario's clients, and how many there were. `None` if no fault waits for one.
    of_clients: Cell<Option<(u64, u64)>>,
    /// Whether the last turn has applied a commit for which a fault waits.
    pub is_awaited: Cell<bool>,
}

impl Committed {
    pub fn new(scenario: &Scenario, is_filmed: bool) -> Self {
        let is_awaited = scenario.faults.iter().any(|fault| matches!(fault.when, When::Committed { .. }));
        Self {
            is_kept: is_filmed || scenario.application().is_some(),
            base: scenario.application().map_or(0, |application| application.end_of_setup().0),
            log: RefCell::default(),
            highest: Cell::new(0),
            of_clients: Cell::new(is_awaited.then_some((0, 0))),
            is_awaited: Cell::new(false),
        }
    }
}

impl Universe {
    /// Takes the entries that a node is the first to know as committed.
    pub(super) fn follow_commits(&self, node: &OrreryNode, commit: u64) {
        let Committed { is_kept, base, log, highest, of_clients, is_awaited } = &self.committed;
        if *is_kept {
            highest.set(highest.get().max(commit));
            let mut log = log.borrow_mut();
            while base + (log.len() as u64) < commit
                && let Some(entry) = node.entry(base + log.len() as u64 + 1)
            {
                let logged = Logged::new(entry, tasks::now_ns(), self.digest.borrow().events()).after(&log);
                log.push(logged);
            }
        }
        let Some((mut last, mut commits)) = of_clients.get() else { return };
        for (index, client) in node.committers() {
            if index > last && self.scenario.clients.iter().any(|program| program.id == client) {
                (last, commits) = (index, commits + 1);
                is_awaited.update(|is| {
                    is || self.scenario.faults.iter().any(|it| it.when == When::Committed { count: commits })
                });
            }
        }
        of_clients.set(Some((last, commits)));
        self.happened(|when| matches!(when, When::Committed { count } if count <= commits));
    }

    /// Judges the rules of a scenario file. Adds its account and the number of its checks to the record.
    pub(super) fn judge_rules(&self, record: &mut Record, is_at_rest: bool) -> Verdict {
        let Some(application) = self.scenario.application() else { return Verdict::Pass };
        let log = self.committed.log.borrow();
        let known = self.committed.base + log.len() as u64;
        if known < self.committed.highest.get() {
            let message = format!("entry {} was compacted before the simulator saw it", known + 1);
            return Verdict::GaveUp(self.finding("invariant", "incomplete-log", message, Vec::new()));
        }
        let account = record.account.insert(application.account(&record.all));
        let judged = file::judge(&self.scenario, &record.all, &log, is_at_rest, account);
        record.checks.extend(Some((RULES.to_owned(), account.checks())).filter(|(_, checks)| *checks > 0));
        let Err(Objection { kind, name, message, evidence, at_ns, operations, .. }) = judged else {
            return Verdict::Pass;
        };
        let mut finding = Finding { operations, ..self.finding("", &name, message, evidence) };
        if let Some(at_ns) = at_ns {
            let before = log.iter().rfind(|logged| logged.at_ns <= at_ns);
            (finding.event, finding.time_us) = (before.map_or(0, |logged| logged.event), at_ns / 1_000);
        }
        let by = |checker: &str| Finding { checker: checker.to_owned(), ..finding };
        match kind {
            ObjectionKind::Vacuous => Verdict::Vacuous(by("vacuity")),
            ObjectionKind::Assertion => Verdict::Rule(by("assertion")),
            _ => Verdict::Rule(by("invariant")),
        }
    }
}
