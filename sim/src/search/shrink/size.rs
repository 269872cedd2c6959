//! How large a failing run is. [`Size`] lists every dimension that shrinking must not increase.

use scenarios::Scenario;
use sim_core::shrink::{self, Dimension};

use super::options::RATES;
use crate::run::report::Report;

/// The size of a scenario and of its run.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    pub nodes: usize,
    pub clients: usize,
    /// Of all clients together.
    pub operations: usize,
    /// Scheduled faults, fates, and rates above 0.
    pub faults: usize,
    /// The statements that can be removed one by one. An operation without such statements counts as one.
    pub statements: usize,
    /// Rows that operations can name.
    pub rows: usize,
    /// Knobs of the engine that do not have their defaults.
    pub knobs: usize,
    /// Messages of the run that were lost, delayed or repeated.
    pub disturbed: u64,
    /// The virtual time of the run, in microseconds.
    pub virtual_us: u64,
}

impl Size {
    /// The size of a scenario that was not played. What only a run can tell is 0.
    pub fn of(scenario: &Scenario) -> Self {
        let steps = scenario.clients.iter().flat_map(|client| &client.steps);
        // The list borrows rates mutably, so it gets a copy.
        let mut copy = scenario.clone();
        let rates = RATES.iter().filter(|rate| *rate(&mut copy) > 0).count() + usize::from(scenario.disk.stall_ppm > 0);
        Self {
            nodes: usize::from(scenario.nodes),
            clients: scenario.clients.len(),
            operations: scenario.operations(),
            faults: scenario.faults.len() + scenario.fates.len() + usize::from(scenario.branch.is_some()) + rates,
            statements: steps.map(|step| step.operation.parts().max(1)).sum(),
            rows: scenario.workload.numbers().iter().map(|(_, count)| *count as usize).sum(),
            knobs: scenario.knobs.len(),
            disturbed: 0,
            virtual_us: 0,
        }
    }

    /// The size of a scenario and of its run.
    pub fn of_run(scenario: &Scenario, report: &Report) -> Self {
        // After a panic, there are no counts, but the time of the panic is known.
        let found_us = report.outcome.finding().map_or(0, |finding| finding.time_us);
        let disturbed =
            report.counts.faults.iter().filter(|(kind, _)| kind.starts_with("message ")).map(|(_, count)| count);
        let virtual_us = report.counts.virtual_us.max(found_us);
        Self { disturbed: disturbed.sum(), virtual_us, ..Self::of(scenario) }
    }

    /// The same size, as the core's shrinker knows it.
    pub(crate) fn dimensions(&self) -> shrink::Size {
        // Without `..`, the compiler finds a dimension that is missing here.
        let Self { nodes, clients, operations, faults, statements, rows, knobs, disturbed, virtual_us } = *self;
        shrink::Size(vec![
            Dimension::new("nodes", nodes as u64),
            Dimension::new("clients", clients as u64),
            Dimension::new("operations", operations as u64),
            Dimension::new("statements", statements as u64),
            Dimension::new("rows", rows as u64),
            Dimension::new("faults", faults as u64),
            Dimension::new("disturbed", disturbed).shown_as("messages", " lost, delayed or repeated"),
            Dimension::new("knobs", knobs as u64).shown_as("knobs", " changed"),
            Dimension::new("virtual_us", virtual_us).shown_as("time", " µs of virtual time"),
        ])
    }
}
