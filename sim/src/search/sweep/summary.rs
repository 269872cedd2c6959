//! The summary of a sweep. It can be merged, because each field is a sum, a maximum, or a map by seed, or follows from
//! such fields.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::PathBuf;

use scenarios::{FaultsMode, Overrides};
use serde::{Deserialize, Serialize};

use super::{Histogram, Shard};
use crate::run::digest::Digest;
use crate::run::report::{Counts, Report};
use crate::run::verdict::Verdict;

/// The exit code of a sweep that tested nothing. It equals that of [`Verdict::Vacuous`].
const VACUOUS: u8 = 5;

/// The largest number that a summary may contain. Many readers of JSON round larger ones.
const LARGEST: u64 = 1 << 53;

/// What one process swept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Part {
    /// The revision of the source.
    pub revision: String,
    /// The whole range, of which the process only played its shard.
    pub seeds: Range<u64>,
    pub shard: Shard,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Failure {
    pub seed: u64,
    /// The kind of scenario, like `bank`.
    pub scenario: String,
    /// The revision of the source.
    pub revision: String,
    pub outcome: Verdict,
    /// The file with its trace.
    pub trace: PathBuf,
    /// Whether a guided search has made the scenario. Then `seed` is the number of the run, and only the trace replays
    /// it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub guided: bool,
}

/// The results of one sweep, or of several that were merged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Summary {
    /// One part, unless sweeps were merged.
    pub parts: Vec<Part>,
    /// The options that the command line fixed in all scenarios.
    pub overrides: Overrides,
    /// The number of universes that were played.
    pub played: u64,
    /// How many of them were played twice, to test determinism.
    pub twice: u64,
    /// The number of seeds that were not played because of the time limit or a signal.
    pub skipped: u64,
    /// Whether a signal ended a part before its last seed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub interrupted: bool,
    /// The number of universes by kind of scenario.
    pub scenarios: BTreeMap<String, u64>,
    pub counts: Counts,
    /// The number of comparisons by checker.
    pub checks: BTreeMap<String, u64>,
    /// How often each probe was passed. Includes probes that never were.
    pub probes: BTreeMap<String, u64>,
    /// Whether a probe that was never passed fails the sweep.
    pub require_probes: bool,
    /// The CPU time of all universes, without their second runs.
    pub cpu_us: u64,
    /// The CPU time of the second runs.
    pub twice_cpu_us: u64,
    /// The median CPU time of a universe.
    pub cpu_us_p50: u64,
    /// The 99th percentile.
    pub cpu_us_p99: u64,
    /// The number of universes by CPU time.
    pub cpu_us_histogram: Histogram,
    /// The real time of the longest part.
    pub wall_us: u64,
    /// The number of cores of all parts together.
    pub cores: u64,
    /// The real time of all cores together.
    pub core_us: u64,
    /// The digest of every universe, by seed.
    pub digests: BTreeMap<u64, String>,
    /// The digest of all digests, in hexadecimal. It does not depend on the order of the runs or on the shards.
    pub digest: String,
    /// In the order of their seeds.
    pub failures: Vec<Failure>,
}

/// Whether another shard may pass the missing probes.
fn partial_probes(partial: bool, parts: &[Part]) -> bool {
    partial && parts.iter().any(|part| part.shard.of() > 1)
}

impl Summary {
    /// Adds a universe. If it was played twice, the report has the CPU time of both runs.
    pub(super) fn add(&mut self, report: &Report, twice: bool) {
        let once = if twice { report.cpu_us / 2 } else { report.cpu_us };
        self.played += 1;
        self.twice += u64::from(twice);
        *self.scenarios.entry(report.scenario.clone()).or_default() += 1;
        self.counts.add(&report.counts);
        for (checker, comparisons) in &report.checks {
            *self.checks.entry(checker.clone()).or_default() += comparisons;
        }
        // The report has only the probes that were passed.
        if self.probes.is_empty() {
            self.probes = engine::probe::all().into_iter().map(|probe| (probe.name.to_string(), 0)).collect();
        }
        for (probe, passes) in &report.probes {
            *self.probes.entry(probe.clone()).or_default() += passes;
        }
        self.cpu_us += once;
        self.twice_cpu_us += report.cpu_us - once;
        self.cpu_us_histogram.add(once);
        self.digests.insert(report.seed, report.digest.clone());
    }

    /// Adds another sweep, which must have the same overrides and other seeds. Call [`Summary::finish`] after the last
    /// one.
    pub(super) fn merge(&mut self, other: Self) {
        // Naming all fields makes the compiler complain when a new one is forgotten here.
        let Self {
            parts,
            overrides: _,
            played,
            twice,
            skipped,
            interrupted,
            scenarios,
            counts,
            checks,
            probes,
            require_probes,
            cpu_us,
            twice_cpu_us,
            cpu_us_p50: _,
            cpu_us_p99: _,
            cpu_us_histogram,
            wall_us,
            cores,
            core_us,
            digests,
            digest: _,
            failures,
        } = other;
        self.parts.extend(parts);
        self.played += played;
        self.twice += twice;
        self.skipped += skipped;
        self.interrupted |= interrupted;
        for (scenario, universes) in scenarios {
            *self.scenarios.entry(scenario).or_default() += universes;
        }
        self.counts.add(&counts);
        for (checker, comparisons) in checks {
            *self.checks.entry(checker).or_default() += comparisons;
        }
        for (probe, passes) in probes {
            *self.probes.entry(probe).or_default() += passes;
        }
        self.require_probes |= require_probes;
        self.cpu_us += cpu_us;
        self.twice_cpu_us += twice_cpu_us;
        self.cpu_us_histogram.merge(&cpu_us_histogram);
        self.wall_us = self.wall_us.max(wall_us);
        self.cores += cores;
        self.core_us += core_us;
        self.digests.extend(digests);
        self.failures.extend(failures);
    }

    /// Sorts the lists, and computes the fields that follow from others.
    pub(super) fn finish(&mut self) {
        self.parts.sort_by_key(|part| (part.seeds.start, part.seeds.end, part.shard));
        self.failures.sort_by_key(|failure| failure.seed);
        self.cpu_us_p50 = self.cpu_us_histogram.percentile(50);
        self.cpu_us_p99 = self.cpu_us_histogram.percentile(99);
        self.digest = self.digest_of_digests();
    }

    fn digest_of_digests(&self) -> String {
        let mut digest = Digest::new();
        for (&seed, of_universe) in &self.digests {
            digest.event(0, &[seed]);
            digest.bytes(of_universe.as_bytes());
        }
        digest.to_string()
    }

    /// Returns the missing shards, each with its range of seeds. Shards without seeds are not missing.
    pub fn missing(&self) -> Vec<(Range<u64>, Shard)> {
        let mut missing = Vec::new();
        for ((start, end, of), there) in self.sweeps() {
            let absent = Shard::all(of).filter(|shard| shard.count(&(start..end)) > 0 && !there.contains(shard));
            missing.extend(absent.map(|shard| (start..end, shard)));
        }
        missing
    }

    /// Returns the shards that were swept. The key is the start and the end of the range, and its number of shards.
    pub(super) fn sweeps(&self) -> BTreeMap<(u64, u64, u64), BTreeSet<Shard>> {
        let mut sweeps: BTreeMap<_, BTreeSet<Shard>> = BTreeMap::new();
        for Part { seeds, shard, .. } in &self.parts {
            sweeps.entry((seeds.start, seeds.end, shard.of())).or_default().insert(*shard);
        }
        sweeps
    }

    pub fn revisions(&self) -> BTreeSet<&str> {
        self.parts.iter().map(|part| part.revision.as_str()).collect()
    }

    /// Whether every kind of fault could happen.
    pub(super) fn hostile(&self) -> bool {
        self.overrides.faults.unwrap_or_default() == FaultsMode::Full
    }

    /// Returns the probes that were never passed.
    pub fn silent_probes(&self) -> Vec<&str> {
        self.probes.iter().filter(|(_, passes)| **passes == 0).map(|(probe, _)| probe.as_str()).collect()
    }

    /// Returns the problems of the sweep as a whole. With `partial`, missing shards are no problem.
    pub fn problems(&self, partial: bool) -> Vec<String> {
        /// How many missing shards are listed.
        const LISTED: usize = 20;
        let mut problems = Vec::new();
        if self.played == 0 {
            problems.push("vacuous: no universe was played".to_string());
        }
        let silent = self.silent_probes();
        if self.require_probes && !partial_probes(partial, &self.parts) && !silent.is_empty() {
            problems.push(format!("vacuous: {} probes were never passed: {}", silent.len(), silent.join(", ")));
        }
        let missing = self.missing();
        if !partial && !missing.is_empty() {
            let listed = missing.iter().take(LISTED).map(|(seeds, shard)| {
                let (start, end) = (seeds.start, seeds.end);
                format!("{shard} of {start}..{end}")
            });
            let mut listed = listed.collect::<Vec<_>>().join(", ");
            if missing.len() > LISTED {
                listed = format!("{listed} and {} more", missing.len() - LISTED);
            }
            problems.push(format!("missing shards: {listed}"));
        }
        problems
    }

    /// Returns the exit code of the failures if all have the same, else 1. A sweep that played nothing is vacuous.
    /// Without `partial`, missing shards give exit code 1.
    pub fn exit_code(&self, partial: bool) -> u8 {
        let mut codes: BTreeSet<u8> = self.failures.iter().map(|failure| failure.outcome.exit_code()).collect();
        let silent = self.require_probes && !partial_probes(partial, &self.parts) && !self.silent_probes().is_empty();
        if self.played == 0 || silent {
            codes.insert(VACUOUS);
        }
        if !partial && !self.missing().is_empty() {
            codes.insert(1);
        }
        // If nothing is left after the first code, all failures agree.
        match (codes.pop_first(), codes.is_empty()) {
            (None, _) => 0,
            (Some(code), true) => code,
            (Some(_), false) => 1,
        }
    }

    /// Checks a summary from a file. The error names the field that contradicts others.
    pub(super) fn check(&self) -> Result<(), String> {
        if self.parts.is_empty() {
            return Err("parts: the list is empty".into());
        }
        for Part { seeds, shard, .. } in &self.parts {
            let (start, end) = (seeds.start, seeds.end);
            if shard.count(seeds) == 0 {
                return Err(format!("parts: shard {shard} of {start}..{end} holds no seed"));
            }
        }
        let sweeps = self.sweeps();
        let of_part = |seed: u64| {
            let mut around = sweeps.iter().filter(|((start, end, _), _)| (*start..*end).contains(&seed));
            around.any(|((_, _, of), shards)| shards.contains(&Shard::of_seed(seed, *of)))
        };
        if let Some(seed) = self.digests.keys().find(|seed| !of_part(**seed)) {
            return Err(format!("digests: seed {seed} is in none of the parts"));
        }
        // A file can contain any ranges, so the sum may need more than 64 bits.
        let seeds = self.parts.iter().map(|part| u128::from(part.shard.count(&part.seeds))).sum::<u128>();
        if u128::from(self.played) + u128::from(self.skipped) != seeds {
            return Err(format!("played: {} and {} skipped are not {seeds} seeds together", self.played, self.skipped));
        }
        let sum = |counts: &BTreeMap<String, u64>| counts.values().try_fold(0u64, |sum, n| sum.checked_add(*n));
        for (what, found) in [
            ("digests", Some(self.digests.len() as u64)),
            ("scenarios", sum(&self.scenarios)),
            ("cpu_us_histogram", self.cpu_us_histogram.count()),
        ] {
            if found != Some(self.played) {
                return Err(format!("{what}: the sum is not {}, the number of played universes", self.played));
            }
        }
        if self.twice > self.played {
            return Err("twice: more than were played".into());
        }
        self.check_sizes()?;
        let digest = self.digest_of_digests();
        if digest != self.digest {
            return Err(format!("digest: it is {}, but the digests of the universes give {digest}", self.digest));
        }
        for (place, Failure { seed, scenario, outcome, .. }) in self.failures.iter().enumerate() {
            let fault = if !self.digests.contains_key(seed) {
                "was not played"
            } else if outcome.is_pass() {
                "has passed"
            } else if !self.scenarios.contains_key(scenario) {
                "has a scenario that was not played"
            } else if place > 0 && self.failures[place - 1].seed >= *seed {
                "is not in order"
            } else {
                continue;
            };
            return Err(format!("failures[{place}]: seed {seed} {fault}"));
        }
        Ok(())
    }

    /// Checks that no sum is impossibly large. Sums that pass can be added once without an overflow.
    pub(super) fn check_sizes(&self) -> Result<(), String> {
        let Self { counts, checks, cpu_us, twice_cpu_us, wall_us, cores, core_us, .. } = self;
        // As JSON, nested sums can be checked without listing each field.
        let sums = serde_json::json!({
            "counts": counts,
            "checks": checks,
            "cpu_us": cpu_us,
            "twice_cpu_us": twice_cpu_us,
            "wall_us": wall_us,
            "cores": cores,
            "core_us": core_us,
        });
        match too_large(&sums) {
            None => Ok(()),
            Some(place) => Err(format!("{place}: more than {LARGEST}, which is impossible")),
        }
    }
}

/// Returns the path of a number that is too large.
fn too_large(sums: &serde_json::Value) -> Option<String> {
    match sums {
        serde_json::Value::Object(fields) => fields.iter().find_map(|(name, value)| {
            let place = too_large(value)?;
            Some(if place.is_empty() { name.clone() } else { format!("{name}.{place}") })
        }),
        serde_json::Value::Array(items) => items.iter().find_map(too_large),
        serde_json::Value::Number(number) => number.as_u64().is_some_and(|n| n > LARGEST).then(String::new),
        _ => None,
    }
}
