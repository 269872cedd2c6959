//! Plays candidates in parallel, and tells which of them fail like the original.
//!
//! Candidates are known by their index only, so this code is the same for all systems.

use std::collections::BTreeSet;

use commands::Progress;

use super::{Options, Size};
use crate::host::{WallClock, interrupt, stacks};
use crate::needs::Needs;
use crate::neighbours::FailureCount;
use crate::report::Report;

/// The run of a candidate.
pub(super) struct Trial {
    pub report: Report,
    pub size: Size,
    /// The checkers that had nothing to compare.
    pub idle: BTreeSet<String>,
}

/// Plays the candidate with this index. `None` if it is invalid, for example because it has no clients.
pub(super) type Play<'a> = &'a (dyn Fn(usize) -> Option<Trial> + Sync);

/// Whether a candidate may be larger than the original.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Growth {
    Refused,
    Allowed,
}

pub(super) struct Trials {
    pub original: Trial,
    pub options: Options,
    pub progress: Progress,
    /// How many universes were played, with the original.
    pub played: u64,
    pub cpu_us: u64,
    pub needs: Needs,
    clock: WallClock,
}

impl Trials {
    pub fn new(original: Trial, options: Options) -> Self {
        let progress = if options.progress {
            Progress::open_ended("universes", Some(options.time_limit))
        } else {
            Progress::silent()
        };
        progress.say(original.size.line());
        let mut needs = Needs::default();
        needs.add_failure(&original.report);
        Self {
            cpu_us: original.report.cpu_us,
            original,
            options,
            progress,
            played: 1,
            needs,
            clock: WallClock::start(),
        }
    }

    pub fn out_of_time(&self) -> bool {
        interrupt::has_come() || self.clock.elapsed() >= self.options.time_limit
    }

    /// Returns the first of `count` candidates that fails in the same way, with its index.
    pub fn first(&mut self, count: usize, play: Play<'_>, growth: Growth) -> Option<(usize, Trial)> {
        // Batches bound the work that is wasted when an early candidate fails.
        for start in (0..count).step_by(self.jobs()) {
            if self.out_of_time() {
                return None;
            }
            if let Some(found) = self.alike(start, count, play, growth).into_iter().next() {
                self.needs.add_failure(&found.1.report);
                return Some(found);
            }
        }
        None
    }

    /// Counts the candidates that fail in the same way, whatever their size is. That may exceed the time limit by a tenth.
    pub fn count(&mut self, count: usize, play: Play<'_>) -> FailureCount {
        let (mut sum, deadline) =
            (FailureCount::default(), self.options.time_limit.saturating_add(self.options.time_limit / 10));
        for start in (0..count).step_by(self.jobs()) {
            if self.clock.elapsed() >= deadline {
                break;
            }
            sum.failed += self.alike(start, count, play, Growth::Allowed).len() as u64;
            sum.played += self.jobs().min(count - start) as u64;
        }
        sum
    }

    fn jobs(&self) -> usize {
        self.options.jobs.max(1)
    }

    /// Plays one batch, and returns the candidates that fail in the same way.
    fn alike(&mut self, start: usize, count: usize, play: Play<'_>, growth: Growth) -> Vec<(usize, Trial)> {
        let batch = start..count.min(start + self.jobs());
        let runs = stacks::in_parallel(batch, &|index| Some((index, play(index)?)));
        let mut trials: Vec<(usize, Trial)> = runs.into_iter().flatten().collect();
        self.played += trials.len() as u64;
        self.cpu_us += trials.iter().map(|(_, trial)| trial.report.cpu_us).sum::<u64>();
        self.progress.advance(trials.len() as u64);
        trials.iter().filter(|(_, it)| it.report.outcome.is_pass()).for_each(|(_, it)| self.needs.add_pass(&it.report));
        trials.retain(|(_, trial)| self.is_alike(trial, growth));
        trials
    }

    fn is_alike(&self, Trial { report, size, idle }: &Trial, growth: Growth) -> bool {
        let original = &self.original;
        // A run without writes tests little after the bug is fixed.
        let keeps_writing = report.counts.committed > 0 || original.report.counts.committed == 0;
        report.outcome.signature() == original.report.outcome.signature()
            && (growth == Growth::Allowed || size.is_within(&original.size))
            && keeps_writing
            && idle.is_subset(&original.idle)
    }
}
