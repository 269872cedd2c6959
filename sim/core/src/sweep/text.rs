//! Formats a summary for a terminal.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::ops::Range;

use engine_base::check;

use super::Failure;
use super::figures::Figures;
use super::statistics::{Round, percent, rule_of_three, wilson};
use super::summary::VARIATION;
use crate::brief::{Detail, UNTESTED, qualifier};
use crate::overlaps::{PREFIX, with_missing_pairs};
use crate::report::{faults, number, seconds};
use crate::{caveats, program};

impl Failure {
    /// Returns the verdict and the command that replays the failure.
    pub fn line(&self) -> String {
        format!("{} | replay: {}", self.outcome.line_at(self.seed, &self.revision), self.replay())
    }

    /// Returns the command that replays the trace.
    pub fn replay(&self) -> String {
        program::command_for("replay", &self.trace)
    }

    /// Returns the command that plays the failure again: its seed, which needs no trace, or the trace if no seed draws
    /// the scenario. `options` must be [those of the sweep](crate::System::options).
    pub fn command(&self, options: &impl Display) -> String {
        if self.guided {
            return self.replay();
        }
        format!("{} --seed {}{options}", program::command(), self.seed)
    }
}

/// How many of these probes were passed, and which were not.
fn reached(probes: &[(&String, &u64)], verb: &str) -> String {
    let silent = probes.iter().filter(|(_, passes)| **passes == 0);
    let silent: Vec<&str> =
        silent.map(|(name, _)| name.trim_start_matches(PREFIX).trim_start_matches(check::PREFIX)).collect();
    let never = if silent.is_empty() { String::new() } else { format!("; never: {}", silent.join(", ")) };
    format!("{} of {} {verb}{never}", probes.len() - silent.len(), probes.len())
}

impl Figures<'_> {
    /// Returns the summary without the single failures.
    pub(super) fn table(&self, partial: bool) -> String {
        self.rows(partial, Detail::Full)
    }

    /// Each row says how many lines it has in the short form.
    pub(super) fn rows(&self, partial: bool, detail: Detail) -> String {
        let mut text = String::new();
        let mut row = |lines, label: &str, value: String| detail.row(&mut text, label, &value, lines);
        row(1, "sweep", self.swept());
        row(
            1,
            "universes",
            format!("{} played, {} failed{}", number(self.played), number(self.broken()), self.untested()),
        );
        if self.skipped > 0 {
            let why = match self.failures {
                _ if self.interrupted => "the sweep was interrupted",
                [] => "the time limit came first",
                _ => "the limit on time or on failures came first",
            };
            row(1, "", format!("{} not played: {why}", number(self.skipped)));
        }
        for problem in self.problems(partial).into_iter().chain(self.why_untested()) {
            row(8, "", problem);
        }
        row(1, "scenarios", by_name(self.scenarios));
        for ((label, lines), value) in [("speed", 1), ("", 0), ("", 0)].into_iter().zip(self.speed()) {
            row(lines, label, value);
        }
        let counts = self.counts;
        row(
            0,
            "operations",
            format!("{} ok, {} failed, {} unknown", number(counts.ok), number(counts.failed), number(counts.unknown)),
        );
        if counts.operations_not_run > 0 {
            row(
                0,
                "",
                format!("{} did not run, because their universes ended before", number(counts.operations_not_run)),
            );
        }
        row(1, "faults", faults(&counts.faults));
        if counts.faults_not_fired > 0 {
            row(0, "", format!("{} were scheduled and never happened", number(counts.faults_not_fired)));
        }
        let missing: Vec<&str> =
            self.expected_faults.iter().copied().filter(|kind| !counts.faults.contains_key(*kind)).collect();
        if !missing.is_empty() {
            row(1, "", format!("never fired: {}", missing.join(", ")));
        }
        let under = number(counts.committed_under_fault);
        row(0, "", format!("{} writes committed, {under} of them while something was wrong", number(counts.committed)));
        row(4, "checked", by_name(self.checks));
        for (place, line) in self.account.lines().into_iter().enumerate() {
            row(0, if place == 0 { "account" } else { "" }, line);
        }
        if let gaps @ [_, ..] = &self.gaps(partial)[..] {
            row(2, UNTESTED, gaps.join("; "));
        }
        for line in caveats::lines(self.probes).filter(|_| self.failures.is_empty()) {
            row(3, caveats::LABEL, line);
        }
        let probes = self.probes.iter().filter(|(name, _)| !name.starts_with(caveats::PREFIX));
        let (pairs, probes): (Vec<_>, Vec<_>) = probes.partition(|(name, _)| name.starts_with(PREFIX));
        let (checks, probes): (Vec<_>, Vec<_>) =
            probes.into_iter().partition(|(name, _)| name.starts_with(check::PREFIX));
        row(usize::from(!probes.is_empty()), "probes", reached(&probes, "passed"));
        if !checks.is_empty() {
            row(0, "step checks", reached(&checks, "ran"));
        }
        if !pairs.is_empty() {
            row(1, "overlaps", reached(&Vec::from_iter(&with_missing_pairs(&pairs)), "pairs met"));
        }
        row(1, "determinism", self.determinism());
        if self.tested_seeds() > 0 && (self.broken() > 0 || self.problems(partial).is_empty()) {
            row(2, "confidence", self.confidence());
        }
        text
    }

    /// The first message of each kind of run that has tested nothing. Its cause is mostly in the user's file, and needs no replay.
    fn why_untested(&self) -> Vec<String> {
        let mut signatures = BTreeSet::new();
        let untested = self.failures.iter().filter(|it| !it.outcome.is_broken());
        let firsts = untested.filter(|it| signatures.insert(it.outcome.signature()));
        firsts.filter_map(|it| Some(format!("seed {}: {}", it.seed, it.outcome.finding()?.message))).collect()
    }

    pub fn text(&self, partial: bool) -> String {
        let mut text = self.table(partial);
        for failure in self.failures {
            text.push_str(&failure.line());
            text.push('\n');
        }
        text
    }

    pub fn line(&self, partial: bool) -> String {
        let verdict = if self.exit_code(partial) == 0 { "PASS" } else { "FAIL" };
        let mut ranges: Vec<String> = self.sweeps().keys().map(|(start, end, _)| format!("{start}..{end}")).collect();
        ranges.dedup();
        // The line names shards only if the sweep is incomplete without others.
        let shards: Vec<String> = match self.parts {
            [part] if part.shard.of() > 1 => vec![part.shard.to_string()],
            [_] => Vec::new(),
            _ if self.missing().is_empty() => Vec::new(),
            parts => parts.iter().map(|part| part.shard.to_string()).collect(),
        };
        let shards = if shards.is_empty() { String::new() } else { format!(" shard={}", shards.join(",")) };
        let revisions = self.revisions().into_iter().collect::<Vec<_>>().join(",");
        let (seeds, played, digest) = (ranges.join(","), self.played, self.digest);
        let qualifier = qualifier(self.gaps(partial).len());
        format!("{verdict} sweep seeds={seeds}{shards} played={played} rev={revisions} digest={digest}{qualifier}")
    }

    /// Describes the seeds and shards that were swept.
    pub(super) fn swept(&self) -> String {
        let of_range = |(start, end, of): (u64, u64, u64), shards: usize| {
            let Range { start, end } = start..end;
            match (of, shards as u64, self.parts) {
                (1, ..) => format!("seeds {start}..{end}"),
                (_, 1, [part]) => format!("seeds {start}..{end}, shard {} of {of}", part.shard.index()),
                (_, there, _) if there == of => format!("seeds {start}..{end} in {of} shards"),
                (_, there, _) => format!("seeds {start}..{end}, {there} of {of} shards"),
            }
        };
        let sweeps = self.sweeps().into_iter().map(|(sweep, shards)| of_range(sweep, shards.len()));
        sweeps.collect::<Vec<_>>().join("; ")
    }

    fn speed(&self) -> [String; 3] {
        let Self { played, counts, wall_us, core_us, cores, cpu_us, twice_cpu_us, .. } = self;
        let cpu = (*cpu_us).max(1);
        let per_cpu_second = |n: u64| number((u128::from(n) * 1_000_000 / u128::from(cpu)) as u64);
        // The second runs are part of the price, so they count here.
        let per_hour = u128::from(*played) * 3_600_000_000 / u128::from((cpu_us + twice_cpu_us).max(1));
        let together = if self.parts.len() > 1 { " if all parts run at once" } else { "" };
        [
            format!(
                "{} seeds/s on {cores} core{}{together}; {} seeds/s a core; {} seeds a CPU-hour",
                rate(*played, *wall_us),
                if *cores == 1 { "" } else { "s" },
                rate(*played, *core_us),
                number(per_hour as u64)
            ),
            format!(
                "{} CPU, median {} and p99 {} a universe; {} CPU to play some twice",
                seconds(*cpu_us),
                milliseconds(self.cpu_us_p50),
                milliseconds(self.cpu_us_p99),
                seconds(*twice_cpu_us)
            ),
            format!(
                "virtual : CPU time {} : 1; {} messages and {} committed writes a CPU second",
                number(counts.virtual_us / cpu),
                per_cpu_second(counts.messages),
                per_cpu_second(counts.committed)
            ),
        ]
    }

    /// Tells how many universes were played twice, and whether the runs differed.
    fn determinism(&self) -> String {
        let differ = self.failures.iter().filter(|failure| failure.outcome.class() == "determinism").count();
        let found = match (self.twice, differ) {
            (0, 0) => String::new(),
            (_, 0) => ", and all went alike".into(),
            (_, n) => format!(", and {} went differently", number(n as u64)),
        };
        format!("{} of {} universes played twice{found}", number(self.twice), number(self.played))
    }

    pub(super) fn broken(&self) -> u64 {
        self.failures.iter().filter(|failure| failure.outcome.is_broken()).count() as u64
    }

    /// The universes that have passed or failed, and that are independent draws, unlike the variations of a guided sweep.
    fn tested_seeds(&self) -> u64 {
        let untested = self.failures.iter().filter(|it| !it.guided && !it.outcome.is_broken()).count() as u64;
        self.played.saturating_sub(self.scenarios.get(VARIATION).copied().unwrap_or(0)).saturating_sub(untested)
    }

    /// Estimates the failure rate of all universes like these. At least one seed must have been tested.
    pub(super) fn confidence(&self) -> String {
        let failed = self.failures.iter().filter(|it| !it.guided && it.outcome.is_broken()).count() as u64;
        let played = self.tested_seeds();
        if failed == 0 {
            let bound = percent(rule_of_three(played), Round::Up);
            return format!(
                "no failure in {}: under {bound} of universes like these fail (95 %, rule of three)",
                number(played)
            );
        }
        let (low, high) = wilson(failed, played);
        format!(
            "{} failed in {}, a rate of {}: {} to {} of universes like these fail (95 %, Wilson interval)",
            number(failed),
            number(played),
            percent(failed as f64 / played as f64, Round::Near),
            percent(low, Round::Down),
            percent(high, Round::Up)
        )
    }
}

/// Returns `n` per second with one decimal.
fn rate(n: u64, us: u64) -> String {
    let tenths = u128::from(n) * 10_000_000 / u128::from(us.max(1));
    format!("{}.{}", number((tenths / 10) as u64), tenths % 10)
}

fn milliseconds(us: u64) -> String {
    format!("{}.{} ms", us / 1_000, us / 100 % 10)
}

pub(crate) fn by_name(map: &BTreeMap<String, u64>) -> String {
    if map.is_empty() {
        return "none".to_string();
    }
    map.iter().map(|(name, n)| format!("{name} {}", number(*n))).collect::<Vec<_>>().join(", ")
}
