//! Collects what a checker finds, and ends the check at the time limit.

use std::collections::BTreeMap;

use super::report::Example;
use super::{Anomaly, Operation};
use crate::history::HistoryError;

/// How many cases of each anomaly are described. The others are only counted.
const MAX_EXAMPLES: usize = 5;

/// How many operations the evidence of one case lists.
const MAX_OPERATIONS: usize = 8;

/// How many operations or elements are looked at between two looks at the clock.
const STEPS_PER_LOOK: usize = 4096;

/// Why a check ended early.
pub(super) enum Stop {
    TimeLimit,
    BadInput(HistoryError),
}

pub(super) struct Findings<'a> {
    stop: &'a mut dyn FnMut() -> bool,
    steps: usize,
    /// The number of cases of each anomaly, and the first of them.
    pub anomalies: BTreeMap<Anomaly, (usize, Vec<Example>)>,
    /// Numbers that describe the history, such as that of acknowledged elements.
    pub counts: Vec<(&'static str, usize)>,
    /// What was assumed, or could not be judged.
    pub notes: Vec<String>,
    /// How many observations could have shown a violation.
    pub compared: usize,
}

impl<'a> Findings<'a> {
    pub(super) fn new(stop: &'a mut dyn FnMut() -> bool) -> Self {
        Self { stop, steps: 0, anomalies: BTreeMap::new(), counts: Vec::new(), notes: Vec::new(), compared: 0 }
    }

    /// Accounts for the work on so many operations or elements.
    pub(super) fn spend(&mut self, steps: usize) -> Result<(), Stop> {
        self.steps += steps;
        if self.steps < STEPS_PER_LOOK {
            return Ok(());
        }
        self.steps = 0;
        if (self.stop)() { Err(Stop::TimeLimit) } else { Ok(()) }
    }

    /// Records one case of an anomaly. `describe` gives a sentence and the operations that show the case. It is called
    /// for the first few cases only, so it may take linear time.
    pub(super) fn add<'o, I: IntoIterator<Item = &'o Operation>>(
        &mut self,
        anomaly: Anomaly,
        describe: impl FnOnce() -> (String, I),
    ) {
        let (count, examples) = self.anomalies.entry(anomaly).or_default();
        *count += 1;
        if examples.len() < MAX_EXAMPLES {
            let (message, operations) = describe();
            let mut operations: Vec<&Operation> = operations.into_iter().take(MAX_OPERATIONS).collect();
            // This function is compiled for each caller, but this kind of sort only once.
            operations.sort_by_cached_key(|operation| (operation.line, operation.invoke));
            operations.dedup_by(|one, other| std::ptr::eq(*one, *other));
            examples.push(Example {
                message,
                lines: operations.iter().map(|operation| operation.line).collect(),
                evidence: operations.iter().map(|operation| operation.text()).collect(),
            });
        }
    }

    pub(super) fn count(&mut self, what: &'static str, number: usize) {
        match self.counts.iter_mut().find(|(known, _)| *known == what) {
            Some((_, sum)) => *sum += number,
            None => self.counts.push((what, number)),
        }
    }

    /// Adds a note once, however many independent objects give rise to it.
    pub(super) fn note(&mut self, note: impl Into<String>) {
        let note = note.into();
        if self.notes.len() < MAX_EXAMPLES && !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }
}
