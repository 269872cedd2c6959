//! Decides which consistency levels a history of transactions satisfies, and shows why it violates the others.
//!
//! [`judge`] takes a [`History`] of reads and writes of rows, reads and appends of lists, and predicate reads. For each
//! [`Level`] it says whether the level [holds, is violated or cannot be decided](Finding). A violation is shown by an
//! [`Anomaly`]: its established [name](Name), the transactions that took part, and the evidence in words. If the
//! anomaly is a cycle in the dependency graph, each [edge](Edge) says why it is there.

mod absent;
mod anomaly;
mod choices;
mod cycles;
mod explain;
mod facts;
mod graph;
mod ledger;
mod level;
mod levels;
mod links;
mod observe;
mod orders;
mod saturation;
pub mod search;
mod uncommitted;
mod undetermined;
mod weak;
mod witness;
mod words;

pub use anomaly::{Anomaly, Class, Edge, Name, Object, Through, Why};
pub use level::Level;

use std::collections::BTreeMap;

use serde::Serialize;

use crate::budget::OUT_OF_TIME;
use crate::history::History;
use crate::{Verdict, Violation};

/// Whether the history satisfies one level.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Finding {
    /// The history is possible under this level.
    Holds,
    /// The history is impossible under this level.
    Violated {
        /// The anomaly that shows it, as an index into [`Judgement::anomalies`].
        anomaly: usize,
    },
    /// The history does not contain enough information, or the search was cut off.
    Undecided {
        /// An explanation in words.
        reason: String,
    },
}

/// The result of [`judge`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Judgement {
    /// Those that violate a requested level come first, and among them the gravest.
    pub anomalies: Vec<Anomaly>,
    /// One finding for each requested level.
    pub findings: BTreeMap<Level, Finding>,
    /// The number of observations and dependencies that were compared; 0 means that nothing was tested.
    pub comparisons: u64,
}

impl Judgement {
    /// The judgement if the time is up before anything is decided.
    pub(crate) fn out_of_time(levels: &[Level]) -> Self {
        let undecided = |level: &Level| (*level, Finding::Undecided { reason: OUT_OF_TIME.to_owned() });
        Self { findings: levels.iter().map(undecided).collect(), ..Self::default() }
    }

    /// Moves the anomalies that all requested levels allow to the end. Marks each level that an anomaly violates, and
    /// points it to the first such anomaly.
    fn point(&mut self) {
        self.anomalies.sort_by_key(|anomaly| !self.findings.keys().any(|level| anomaly.name.violates(*level)));
        for (level, finding) in &mut self.findings {
            match self.anomalies.iter().position(|anomaly| anomaly.name.violates(*level)) {
                Some(anomaly) => {
                    let name = self.anomalies[anomaly].name;
                    assert!(*finding != Finding::Holds, "{level} holds in spite of {name}");
                    *finding = Finding::Violated { anomaly };
                }
                None => assert!(!matches!(finding, Finding::Violated { .. }), "{level} is violated by something"),
            }
        }
    }

    /// The gravest anomaly that violates a level.
    pub fn violation(&self, level: Level) -> Option<&Anomaly> {
        match self.findings.get(&level)? {
            Finding::Violated { anomaly } => self.anomalies.get(*anomaly),
            Finding::Holds | Finding::Undecided { .. } => None,
        }
    }

    /// The verdict on one requested level, in the form that all checkers share.
    pub fn verdict(&self, checker: &'static str, history: &History, level: Level) -> Verdict {
        let comparisons = self.comparisons;
        match self.findings.get(&level) {
            Some(Finding::Holds) => Verdict::Pass { comparisons },
            Some(Finding::Undecided { reason }) => Verdict::GaveUp { reason: reason.clone(), comparisons },
            None => Verdict::GaveUp { reason: format!("{level} was not judged"), comparisons },
            Some(Finding::Violated { anomaly }) => {
                let Anomaly { name, message, evidence, transactions, .. } = &self.anomalies[*anomaly];
                Verdict::Fail(Violation {
                    checker,
                    anomaly: name.to_string(),
                    message: message.clone(),
                    evidence: evidence.clone(),
                    at: transactions.iter().filter_map(|at| history.transactions[*at].complete).max(),
                    operations: transactions.iter().map(|at| history.transactions[*at].reference()).collect(),
                })
            }
        }
    }
}

/// What [`judge`] decides, and how much work it may do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// Those to decide; by default [`Level::ALL`].
    pub levels: Vec<Level>,
    /// The maximum number of steps, of some nanoseconds each, of one search for an unobserved version order. There may
    /// be one search for every level from repeatable read on, and one for the versions of absent rows under [read
    /// committed](Level::ReadCommitted), read atomic and causal.
    pub budget: u64,
    /// The maximum number of anomalies of one name in the judgement.
    pub shown: usize,
    /// Whether commit positions that the database reports may prove a level. They are then taken as the version order
    /// of rows.
    pub positions: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self { levels: Level::ALL.to_vec(), budget: 1_000_000_000, shown: 10, positions: true }
    }
}

/// Decides which of the requested levels a history satisfies.
///
/// The history must be well formed, see [`crate::history::validate`].
pub fn judge(history: &History, options: &Options) -> Judgement {
    judge_until(history, options, &mut || false)
}

/// Like [`judge`], but gives up after `stop` returns true, and keeps what was decided until then. `stop` is called
/// between passes over the history, and between slices of a search. In a short history, levels that need no search are
/// decided anyway.
pub fn judge_until(history: &History, options: &Options, stop: &mut dyn FnMut() -> bool) -> Judgement {
    judge_aloud(history, options, stop, &mut |_| {})
}

pub(crate) use levels::judge as judge_aloud;

#[cfg(test)]
mod tests;
