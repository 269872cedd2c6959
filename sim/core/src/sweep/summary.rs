//! The summary of a sweep. It can be merged, because each field is a sum, a maximum, or a map by seed, or follows from
//! such fields.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::figures::Figures;
use super::{Histogram, Shard};
use crate::System;
use crate::account::Account;
use crate::brief::Detail;
use crate::overlaps::all_pairs;
use crate::report::{Counts, Report};
use crate::verdict::Verdict;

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
#[serde(bound = "", deny_unknown_fields)]
pub struct Summary<S: System> {
    /// One part, unless sweeps were merged.
    pub parts: Vec<Part>,
    /// The options that the command line fixed in all scenarios.
    pub overrides: S::Overrides,
    /// The number of universes that were played.
    pub played: u64,
    /// How many of them were played twice, to test determinism.
    pub twice: u64,
    /// The number of seeds that were not played because of a limit or a signal.
    pub skipped: u64,
    /// Whether a signal ended a part before its last seed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub interrupted: bool,
    /// The number of universes by kind of scenario. All that a guided search has made are of the kind `variation`.
    pub scenarios: BTreeMap<String, u64>,
    pub counts: Counts,
    /// The number of comparisons by checker.
    pub checks: BTreeMap<String, u64>,
    /// How often each thing that the user has written was exercised.
    #[serde(default, skip_serializing_if = "Account::is_empty")]
    pub account: Account,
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

pub(super) const VARIATION: &str = "variation";

/// The names of the probes and the pairs that a long sweep should pass.
pub(crate) fn declared_probes<S: System>(overrides: &S::Overrides) -> Vec<String> {
    let own = engine_base::probe::all().into_iter().filter(|probe| S::has_probe(probe));
    own.map(|probe| probe.name.to_string()).chain(all_pairs(&S::activities(overrides))).collect()
}

impl<S: System> Summary<S> {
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
        self.account.add(&report.account);
        // The report has only the probes that were passed.
        if self.probes.is_empty() {
            self.probes = declared_probes::<S>(&self.overrides).into_iter().map(|name| (name, 0)).collect();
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
            account,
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
        self.account.add(&account);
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
        let digest = self.figures().digest_of_digests();
        self.digest = digest;
    }

    /// Borrows the figures, for all code that only reads them.
    pub(super) fn figures(&self) -> Figures<'_> {
        Figures {
            parts: &self.parts,
            options: Box::new(|failure| {
                S::HAS_SEED_COMMAND.then(|| S::options(failure.seed, &failure.scenario, &self.overrides))
            }),
            expected_faults: S::expected_faults(&self.overrides),
            played: self.played,
            twice: self.twice,
            skipped: self.skipped,
            interrupted: self.interrupted,
            scenarios: &self.scenarios,
            counts: &self.counts,
            checks: &self.checks,
            account: &self.account,
            probes: &self.probes,
            require_probes: self.require_probes,
            cpu_us: self.cpu_us,
            twice_cpu_us: self.twice_cpu_us,
            cpu_us_p50: self.cpu_us_p50,
            cpu_us_p99: self.cpu_us_p99,
            cpu_us_histogram: &self.cpu_us_histogram,
            wall_us: self.wall_us,
            cores: self.cores,
            core_us: self.core_us,
            digests: &self.digests,
            digest: &self.digest,
            failures: &self.failures,
        }
    }

    /// Returns the problems of the sweep as a whole. With `partial`, missing shards are no problem.
    pub fn problems(&self, partial: bool) -> Vec<String> {
        self.figures().problems(partial)
    }

    /// See [`exit_code_of`](crate::verdict::exit_code_of). A sweep with [problems](Summary::problems) is vacuous.
    pub fn exit_code(&self, partial: bool) -> u8 {
        self.figures().exit_code(partial)
    }

    /// Returns the summary with all failures. For `partial`, see [`Summary::problems`].
    pub fn text(&self, partial: bool) -> String {
        self.figures().text(partial)
    }

    /// Returns the summary without the single failures.
    pub(crate) fn table(&self, partial: bool, detail: Detail) -> String {
        self.figures().rows(partial, detail)
    }

    /// Returns the verdict of the whole sweep in one line.
    pub fn line(&self, partial: bool) -> String {
        self.figures().line(partial)
    }

    /// Returns the summary as JUnit XML.
    pub fn junit(&self, partial: bool) -> Result<String, quick_junit::SerializeError> {
        self.figures().junit(partial)
    }

    /// Returns a workflow command of GitHub Actions for each failure and for each problem of the whole sweep.
    pub fn github_commands(&self, partial: bool) -> String {
        self.figures().github_commands(partial)
    }

    /// Returns the summary as Markdown, for a job of GitHub Actions.
    pub fn github_summary(&self, partial: bool) -> String {
        self.figures().github_summary(partial)
    }
}
