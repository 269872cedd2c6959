//! Remarks on a run: what its scenario asked for, and the run did not do.
//!
//! A run can pass although its time ended before its last operation, its clients ended before its last fault, or a
//! statement of a script has a typing error. Then it has tested less than its scenario says, so the report tells that.

use scenarios::{FailedStatement, Fault};
use serde::Serialize;
use sim_core::report::Undone;

use crate::run::report::{Counts, number, seconds};

/// How many faults and how many statements the text names. The others are only counted.
const NAMED: usize = 3;

/// The name in [`Counts::faults`] of those that did not happen.
pub(crate) const HELD_BACK: &str = "held back by the atlas";

/// The name in [`Counts::faults`] of messages that were slow. That happens also without any fault.
pub(crate) const DELAYED: &str = "message delayed";

/// What a run left undone. [`Counts`] has the numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Remarks {
    /// The scheduled faults whose time or event never came.
    pub faults_not_fired: Vec<Fault>,
    /// When the faults stopped, in microseconds. `None` if the run failed before.
    pub faults_ended_us: Option<u64>,
    /// The statements of scripts that ended in errors, those with syntax errors first.
    pub failed_statements: Vec<FailedStatement>,
    /// Whether the run is one of a scenario file, whose author may wait for a fault that the atlas has held back.
    #[serde(skip)]
    pub(crate) is_of_file: bool,
}

impl Undone for Remarks {
    fn lines(&self, counts: &Counts) -> Vec<(&'static str, String)> {
        let mut lines = Vec::new();
        if counts.operations_not_run > 0 {
            let why = if self.faults_ended_us.is_some() { "the clients' time was over" } else { "the run ended" };
            lines.push(("operations", format!("{} did not run: {why} before them", number(counts.operations_not_run))));
        }
        if !self.faults_not_fired.is_empty() {
            let count = number(self.faults_not_fired.len() as u64);
            let end = seconds(self.faults_ended_us.unwrap_or(counts.virtual_us));
            lines.push(("scheduled faults", format!("{count} never happened: the faults ended at {end}")));
            name(&mut lines, &self.faults_not_fired, |fault| format!("{}: {}", fault.when, fault.kind));
        }
        if let Some(&count) = counts.faults.get(HELD_BACK).filter(|_| self.is_of_file) {
            let why = "so that the data survive; --mode unrestricted lets them happen";
            lines.push(("damage", format!("the atlas held back {} of the faults, {why}", number(count))));
        }
        if !self.failed_statements.is_empty() {
            lines.push(("statements", format!("{} ended in errors", number(self.failed_statements.len() as u64))));
            name(&mut lines, &self.failed_statements, ToString::to_string);
        }
        lines
    }
}

/// Adds a line for each of the first items.
fn name<T>(lines: &mut Vec<(&'static str, String)>, items: &[T], text: impl Fn(&T) -> String) {
    lines.extend(items.iter().take(NAMED).map(|item| ("", format!("- {}", text(item)))));
    if items.len() > NAMED {
        lines.push(("", format!("- and {} more, which --json lists", number((items.len() - NAMED) as u64))));
    }
}
