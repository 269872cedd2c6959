//! Sums up a sweep while it runs: adds reports to the summary, saves the traces of failures, and shows the progress.

use commands::Progress;

use super::summary::VARIATION;
use super::{Failure, Options, Part, Summary, is_over, trace_name};
use crate::host::{WallClock, cores, interrupt};
use crate::report::Report;
use crate::{System, Universe, program, trace};

/// Where the scenario of a report came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Origin {
    /// The seed of the report drew it.
    Seed,
    /// The same, and the report has the CPU time of two runs.
    SeedPlayedTwice,
    /// A search made it. The seed of the report is the number of the run, and only the trace replays it.
    Search,
    /// The same, and the report has the CPU time of two runs.
    SearchPlayedTwice,
}

impl Origin {
    pub(super) fn of(is_searched: bool, is_played_twice: bool) -> Self {
        match (is_searched, is_played_twice) {
            (false, false) => Self::Seed,
            (false, true) => Self::SeedPlayedTwice,
            (true, false) => Self::Search,
            (true, true) => Self::SearchPlayedTwice,
        }
    }
}

/// A sweep that is under way.
pub struct Tally<'a, S: System> {
    options: &'a Options<S>,
    summary: Summary<S>,
    clock: WallClock,
    progress: Progress,
    announce: fn(&Failure),
    max_failures: Option<u64>,
}

impl<'a, S: System> Tally<'a, S> {
    pub fn new(options: &'a Options<S>) -> Self {
        let Options { seeds, shard, time_limit, overrides, .. } = options;
        let part = Part { revision: program::this().revision.to_string(), seeds: seeds.clone(), shard: *shard };
        let summary = Summary { parts: vec![part], overrides: overrides.clone(), ..Summary::default() };
        let progress = if options.progress {
            Progress::new(shard.count(seeds), "universes", *time_limit)
        } else {
            Progress::silent()
        };
        progress.say("0 failed");
        Self {
            options,
            summary,
            clock: WallClock::start(),
            progress,
            announce: |failure| commands::note!("{}", failure.line()),
            max_failures: None,
        }
    }

    /// Hands each failure to this function when it is found, instead of printing it to standard error.
    #[must_use]
    pub fn announcing(self, announce: fn(&Failure)) -> Self {
        Self { announce, ..self }
    }

    /// Ends the sweep after so many failures.
    pub(crate) fn ending_after(self, max_failures: Option<u64>) -> Self {
        Self { max_failures, ..self }
    }

    pub(super) fn has_enough_failures(&self) -> bool {
        self.max_failures.is_some_and(|most| self.summary.failures.len() as u64 >= most)
    }

    /// What was added so far.
    pub fn summary(&self) -> &Summary<S> {
        &self.summary
    }

    /// Whether no more universes may start, because of a limit or a signal.
    pub fn is_over(&self) -> bool {
        is_over(&self.clock, self.options.time_limit) || self.has_enough_failures()
    }

    /// Shows a text beside the progress.
    pub fn say(&self, text: String) {
        self.progress.say(text);
    }

    /// Adds a report. If its run has failed, this asks for the universe, and saves its trace.
    pub fn add(
        &mut self,
        mut report: Report,
        origin: Origin,
        universe: impl FnOnce() -> Universe,
    ) -> Result<(), trace::Error<S>> {
        let guided = matches!(origin, Origin::Search | Origin::SearchPlayedTwice);
        if guided {
            report.scenario = VARIATION.into();
        }
        let is_confirmed = S::CONFIRMS_FAILURES && !report.outcome.is_pass();
        self.summary
            .add(&report, is_confirmed || matches!(origin, Origin::SeedPlayedTwice | Origin::SearchPlayedTwice));
        if report.outcome.is_pass() {
            self.progress.advance(1);
        } else {
            let path = self.options.failures.join(trace_name(S::NAME, report.seed, guided));
            universe().save(&report, &path)?;
            let Report { seed, scenario: name, outcome, .. } = report;
            let revision = program::this().revision.to_string();
            let failure = Failure { seed, scenario: name, revision, outcome, trace: path, guided };
            self.progress.aside(|| (self.announce)(&failure));
            self.summary.failures.push(failure);
            self.progress.advance_and_say(1, format!("{} failed", self.summary.failures.len()));
        }
        Ok(())
    }

    /// Ends the sweep. Seeds that were not added count as skipped.
    pub fn finish(self) -> Summary<S> {
        let Self { options, mut summary, clock, .. } = self;
        summary.skipped = options.shard.count(&options.seeds) - summary.played;
        summary.interrupted = summary.skipped > 0 && interrupt::has_come();
        summary.wall_us = clock.elapsed().as_micros() as u64;
        summary.cores = cores().min(options.jobs) as u64;
        summary.core_us = summary.wall_us * summary.cores;
        summary.finish();
        summary
    }
}
