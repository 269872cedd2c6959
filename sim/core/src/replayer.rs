//! Plays the variants of a failing scenario in the way in which its kind of failure can show.

use std::collections::BTreeSet;

use crate::report::Report;
use crate::trace::Trace;
use crate::verdict::{Finding, Verdict};
use crate::worker::{self, Limits, Pool, Source};
use crate::{Played, Purpose, System, isolation};

pub(crate) enum Replayer {
    Once,
    /// Only a second run shows that a scenario is not deterministic.
    Twice,
    /// For a scenario that may hang, or end its process.
    InWorkers {
        pool: Pool,
        twice: bool,
    },
}

impl Replayer {
    /// Plays in this process, unless the failure would end it.
    pub fn of<S: System>(failure: &Verdict, limits: Limits) -> anyhow::Result<Self> {
        if worker::was_lost(failure) { Self::in_workers::<S>(failure, limits) } else { Ok(Self::here(failure)) }
    }

    pub fn here(failure: &Verdict) -> Self {
        if matches!(failure, Verdict::Determinism(_)) { Self::Twice } else { Self::Once }
    }

    pub fn in_workers<S: System>(failure: &Verdict, limits: Limits) -> anyhow::Result<Self> {
        let pool = Pool::new::<S>(true, &S::Overrides::default(), limits)?;
        Ok(Self::InWorkers { pool, twice: matches!(failure, Verdict::Determinism(_)) })
    }

    /// Returns the report, and the checkers that had nothing to compare.
    pub fn play<S: System>(&self, scenario: &S::Scenario, purpose: Purpose) -> (Report<S::Remarks>, BTreeSet<String>) {
        match self {
            Self::Once => {
                let Played { report, idle, .. } = S::play(scenario, purpose);
                (report, idle.into_iter().map(String::from).collect())
            }
            Self::Twice => (isolation::twice(|| S::play(scenario, purpose).report), BTreeSet::new()),
            Self::InWorkers { pool, twice } => {
                let trace = Trace::<S>::new(scenario.clone(), String::new(), Verdict::Pass).json();
                let (report, idle) = play_in_worker(pool, &trace, S::seed(scenario), *twice);
                (report.with_remarks(S::Remarks::default()), idle)
            }
        }
    }
}

fn play_in_worker(pool: &Pool, trace: &[u8], seed: u64, twice: bool) -> (Report, BTreeSet<String>) {
    let source = Source::Json(String::from_utf8_lossy(trace).into_owned());
    match worker::play(&|request| pool.ask(request), &source, twice).unwrap_or_else(|error| Err(format!("{error:#}"))) {
        Ok(mut run) => {
            let idle = std::mem::take(&mut run.idle);
            (run.into_report(seed), idle)
        }
        Err(message) => {
            let finding = Finding { checker: "worker".into(), anomaly: "error".into(), message, ..Finding::nothing() };
            (Report { outcome: Verdict::GaveUp(finding), ..Report::new(seed, "") }, BTreeSet::new())
        }
    }
}
