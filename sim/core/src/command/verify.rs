//! The command `verify`: plays a trace and its [neighbours](crate::neighbours), to tell whether its bug is still there.

use crate::brief::qualifier;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use commands::{Progress, files};
use serde::Serialize;

use super::arguments::Jobs;
use super::memory::WorkerLimits;
use super::{refuse_same, runs, say, say_json};
use crate::account::{Account, Item};
use crate::host::{WallClock, stacks};
use crate::neighbours::{FailureCount, NeighbourCounts, Neighbours};
use crate::replayer::Replayer;
use crate::report::{Report, row};
use crate::saved::Saved;
use crate::trace::{self, Trace};
use crate::verdict::{Conclusion, Verdict};
use crate::worker::Limits;
use crate::{Purpose, System, program};

/// With this exit code, `git bisect run` skips a revision. It takes all lower ones but 0 for "bad".
const CANNOT_TELL: u8 = 125;

/// If the earlier rates predict this many failures, the chance to see none is below 5 %.
const CONVINCING_FAILURES: f64 = 3.0;

/// A short `--time-limit` must not turn a slow run into a hang.
const LEAST_HANG_LIMIT: Duration = Duration::from_secs(10);

#[derive(Args)]
#[command(
    after_help = "Exit codes, as `git bisect run` expects them: 0 no run fails, 1 a run fails, 125 this build cannot tell."
)]
pub(super) struct Verify {
    /// The trace. A shrunk one is much faster
    pub path: PathBuf,
    /// Play them with this edited scenario file
    #[arg(long, value_name = "FILE", conflicts_with = "record")]
    pub scenario: Option<PathBuf>,
    /// How many neighbours to play
    #[arg(long, value_name = "COUNT", default_value_t = 2_000)]
    neighbours: u32,
    /// Start no neighbour after this many seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    time_limit: u64,
    /// Play in worker processes, and fail a run that ends its process or takes more real time than this [for a trace of such a
    /// failure: --time-limit, but at least 10]
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..))]
    hang_limit: Option<u64>,
    /// Stop at the first failure
    #[arg(long, conflicts_with = "record")]
    fail_fast: bool,
    /// Count only failures of the kind that the trace has recorded
    #[arg(long)]
    same_kind: bool,
    /// Store the counts in the trace, so that later revisions are compared with this one
    #[arg(long)]
    record: bool,
    /// Save the first run that fails as a trace
    #[arg(long, short, value_name = "PATH")]
    out: Option<PathBuf>,
    #[command(flatten)]
    jobs: Jobs,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

/// The runs of one revision.
#[derive(Serialize)]
struct Runs {
    revision: String,
    /// The signature of the trace's own run.
    trace: String,
    neighbours: NeighbourCounts,
}

#[derive(Serialize)]
struct Verification {
    verdict: Conclusion,
    now: Runs,
    before: Runs,
    /// How many neighbours have ended with each signature.
    outcomes: BTreeMap<String, u64>,
    /// What the failure has exercised, and no run has now.
    unmet_needs: Vec<String>,
    /// The other parts of an edited file that no passing run has exercised.
    gaps: Vec<String>,
    /// Whether a pass may be chance.
    too_few_runs: bool,
    /// Why the trace's own run has gone another way.
    differences: Vec<String>,
}

#[derive(Default)]
struct Tally {
    counts: NeighbourCounts,
    outcomes: BTreeMap<String, u64>,
    has_pass: bool,
    /// Of all neighbours that have passed.
    passed: Account,
    /// Of all neighbours.
    all: Account,
    /// With the index of its neighbour.
    first_failure: Option<(usize, Report)>,
}

impl Verify {
    /// An error says nothing about the bug: an old revision may not know a fault of the trace.
    pub fn exit_code_of(error: &anyhow::Error) -> u8 {
        commands::note!("error: {error:#}");
        CANNOT_TELL
    }

    pub fn run<S: System>(&self, file: &Saved, trace: &Trace<S>) -> anyhow::Result<u8> {
        if let Some(out) = &self.out {
            refuse_same(&self.path, out)?;
            files::check_writable(out)?;
        }
        if self.record {
            files::check_writable(&self.path)?;
        }
        let (clock, time_limit) = (WallClock::start(), Duration::from_secs(self.time_limit));
        let limits = Limits { time: time_limit.max(LEAST_HANG_LIMIT), ..WorkerLimits::default().or_defaults() };
        let replayer = match self.hang_limit.map(Duration::from_secs) {
            Some(time) => Replayer::in_workers::<S>(&trace.outcome, Limits { time, ..limits })?,
            None => Replayer::of::<S>(&trace.outcome, limits)?,
        };
        let play = |scenario: &S::Scenario| replayer.play::<S>(scenario, Purpose::Verdict).0.without_remarks();
        let own = play(&trace.scenario);
        let fails = self.counts_as_failure(&own.outcome, &trace.outcome);
        ensure!(fails || !self.record, "the trace does not fail, so --record would erase its failure: leave it out");
        let neighbours = Neighbours::<S>::of(&trace.scenario);
        let is_out_of_time = clock.elapsed() >= time_limit && !self.record;
        let tally = if fails && (self.fail_fast || is_out_of_time) {
            Tally::default()
        } else {
            self.tally(&trace.outcome, &trace.needs, &|index| {
                (neighbours.is_reduced(index), play(&neighbours.get(index)))
            })
        };
        let unmet_needs = tally.unmet_needs(&own, trace);
        let failure = if fails {
            let run = Trace::<S>::of_run(trace.scenario.clone(), &own);
            Some(if self.scenario.is_none() && !trace.needs.is_empty() {
                Trace { needs: trace.needs.clone(), ..run }
            } else {
                run
            })
        } else {
            tally.first_failure.map(|(index, run)| Trace::of_run(neighbours.get(index), &run))
        };
        let verdict = match failure {
            Some(failure) => {
                self.out.iter().try_for_each(|out| failure.save(out))?;
                if self.record {
                    files::write(&self.path, &failure.json_with(tally.counts))?;
                }
                Conclusion::Broken
            }
            None if !unmet_needs.is_empty() => Conclusion::NotTested,
            None if tally.has_pass || (self.neighbours == 0 && counts_as_pass(&own, &trace.outcome)) => {
                Conclusion::Held
            }
            None => Conclusion::NotTested,
        };
        let now = Runs {
            revision: program::this().revision.into(),
            trace: own.outcome.signature(),
            neighbours: tally.counts,
        };
        let before = Runs {
            revision: trace.revision.clone(),
            trace: trace.outcome.signature(),
            neighbours: trace::neighbours(file),
        };
        let too_few_runs = verdict == Conclusion::Held && expected_failures(&before, &now) < CONVINCING_FAILURES;
        let differences = if self.scenario.is_some() { Vec::new() } else { runs::differences(trace, &own.digest) };
        let unmet_needs = if verdict == Conclusion::Broken { Vec::new() } else { unmet_needs };
        let mut passed = tally.passed;
        passed.add(&own.account);
        let gaps = if verdict == Conclusion::Held && self.scenario.is_some() { passed.missing() } else { Vec::new() };
        let outcomes = tally.outcomes;
        Ok(Verification { verdict, now, before, outcomes, unmet_needs, gaps, too_few_runs, differences }
            .print(self.json))
    }

    /// One bug can show in several ways, so other kinds of failures count too.
    fn counts_as_failure(&self, outcome: &Verdict, recorded: &Verdict) -> bool {
        outcome.is_broken() && (!self.same_kind || outcome.signature() == recorded.signature())
    }

    /// `play` also tells whether the neighbour is a reduced one.
    fn tally(&self, recorded: &Verdict, needs: &[Item], play: &(dyn Fn(usize) -> (bool, Report) + Sync)) -> Tally {
        let (count, jobs) = (self.neighbours as usize, self.jobs.count());
        let (clock, time_limit) = (WallClock::start(), Duration::from_secs(self.time_limit));
        let progress = Progress::new(self.neighbours.into(), "neighbours", Some(time_limit));
        let starts = (0..count).step_by(jobs).take_while(|_| clock.elapsed() < time_limit);
        let runs = starts.flat_map(|start| stacks::in_parallel(start..count.min(start + jobs), play));
        let mut tally = Tally::default();
        for (index, (is_reduced, run)) in runs.enumerate() {
            progress.advance(1);
            *tally.outcomes.entry(run.outcome.signature()).or_default() += 1;
            let account = run.account_for(needs);
            tally.all.add(&account);
            if counts_as_pass(&run, recorded) {
                tally.has_pass = true;
                tally.passed.add(&account);
            }
            let count = if is_reduced { &mut tally.counts.reduced } else { &mut tally.counts.reseeded };
            count.played += 1;
            if self.counts_as_failure(&run.outcome, recorded) {
                count.failed += 1;
                tally.first_failure.get_or_insert((index, run));
                if self.fail_fast {
                    break;
                }
            }
        }
        tally
    }
}

impl Tally {
    /// Only a run that passes meets a need, but the others can tell what has stopped it.
    fn unmet_needs<S: System>(&self, own: &Report, trace: &Trace<S>) -> Vec<String> {
        let (mut passed, mut all) = (self.passed.clone(), self.all.clone());
        let account = own.account_for(&trace.needs);
        all.add(&account);
        if counts_as_pass(own, &trace.outcome) {
            passed.add(&account);
        }
        let unmet: Vec<_> = trace.needs.iter().filter(|need| !passed.has_exercised(need)).cloned().collect();
        let is_reached = |need: &&Item| all.has_exercised(need);
        let in_vain = unmet.iter().filter(is_reached).map(|need| format!("no run with {need} has passed"));
        all.unmet(&unmet).into_iter().chain(in_vain).collect()
    }
}

/// A failure early in a built-in workload shrinks to a scenario that gives the later checkers nothing to compare. Such a run is
/// vacuous after the repair, but it has come past the failure. A vacuous run of a user's file may not have.
pub(super) fn counts_as_pass(run: &Report, recorded: &Verdict) -> bool {
    match run.outcome {
        Verdict::Pass => true,
        Verdict::Vacuous(_) if run.account.is_empty() && recorded.is_broken() => {
            run.counts.ok > 0 || matches!(recorded, Verdict::Panic(_))
        }
        _ => false,
    }
}

/// How many of the neighbours that were played now would fail at the earlier rates.
fn expected_failures(Runs { neighbours: before, .. }: &Runs, Runs { neighbours: now, .. }: &Runs) -> f64 {
    let of = |before: FailureCount, now: FailureCount| {
        now.played as f64 * before.failed as f64 / before.played.max(1) as f64
    };
    of(before.reseeded, now.reseeded) + of(before.reduced, now.reduced)
}

impl Verification {
    /// Returns the exit code.
    fn print(&self, json: bool) -> u8 {
        let (code, line) = match self.verdict {
            Conclusion::Held => (0, "PASS: neither the trace nor a neighbour fails"),
            Conclusion::Broken => (1, "FAIL: the trace or a neighbour fails; --out saves that run"),
            Conclusion::NotTested if !self.unmet_needs.is_empty() => {
                (CANNOT_TELL, "CANNOT TELL: nothing fails, but the runs no longer exercise what the failure did")
            }
            Conclusion::NotTested => (CANNOT_TELL, "CANNOT TELL: no neighbour has passed or failed"),
        };
        if json {
            say_json(self);
        } else {
            say(&format!("{}{line}{}\n", self.table(), qualifier(self.gaps.len())));
        }
        code
    }

    fn table(&self) -> String {
        let count = |FailureCount { failed, played }| match played {
            0 => "not played".to_owned(),
            _ => format!("{failed} of {played} fail"),
        };
        let [before, now] = [("before", &self.before), ("now", &self.now)].map(|(when, runs)| {
            let NeighbourCounts { reseeded, reduced } = runs.neighbours;
            [format!("{when} ({})", runs.revision), runs.trace.clone(), count(reseeded), count(reduced)]
        });
        let width = before.iter().map(String::len).max().unwrap_or_default();
        let mut text = if self.differences.is_empty() { String::new() } else { runs::divergence(&self.differences) };
        for ((label, before), now) in ["", "the trace", "other seeds", "a part left out"].iter().zip(before).zip(now) {
            let _ = writeln!(text, "  {label:<17}{before:<width$}   {now}");
        }
        if !self.outcomes.is_empty() {
            let outcomes: Vec<String> = self.outcomes.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
            row(&mut text, "  neighbours now   ", &outcomes.join(", "));
        }
        for need in self.unmet_needs.iter().chain(&self.gaps) {
            row(&mut text, "  untested         ", need);
        }
        if self.too_few_runs {
            let advice = "this pass may be chance, because too few neighbours are known to have failed before. Run \
                `verify --record` at a revision with the bug, or raise --neighbours and --time-limit";
            row(&mut text, "  too few runs     ", advice);
        }
        text
    }
}
