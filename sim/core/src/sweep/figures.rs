//! What follows from the figures of a summary: its problems, its exit code, and whether it contradicts itself.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use engine_base::check;

use super::{Failure, Histogram, Part, Shard};
use crate::account::Account;
use crate::digest::Digest;
use crate::report::Counts;
use crate::verdict::exit_code_of;

/// How many items a problem names.
const NAMED_ITEMS: usize = 3;

/// Why a sweep with this account is vacuous, if it is.
pub(crate) fn untested(account: &Account) -> Option<String> {
    let missing = account.missing();
    let (named, others) = missing.split_at(missing.len().min(NAMED_ITEMS));
    let others = if others.is_empty() { String::new() } else { format!("; and {} more items, see -v", others.len()) };
    (!named.is_empty())
        .then(|| format!("vacuous: {}{others}. Repair that, play more seeds, or mark it as `rare`", named.join("; ")))
}

/// The largest number that a summary may contain. Many readers of JSON round larger ones.
const LARGEST: u64 = 1 << 53;

type SeedOptions<'a> = Box<dyn Fn(&Failure) -> Option<String> + 'a>;

/// The fields of a [`Summary`](super::Summary), without the type of its system. So the code that reads and formats them is
/// compiled once.
pub(super) struct Figures<'a> {
    pub parts: &'a [Part],
    /// The options of the command line with which `--seed` plays a failure again.
    pub options: SeedOptions<'a>,
    pub expected_faults: Vec<&'static str>,
    pub played: u64,
    pub twice: u64,
    pub skipped: u64,
    pub interrupted: bool,
    pub scenarios: &'a BTreeMap<String, u64>,
    pub counts: &'a Counts,
    pub checks: &'a BTreeMap<String, u64>,
    pub account: &'a Account,
    pub probes: &'a BTreeMap<String, u64>,
    pub require_probes: bool,
    pub cpu_us: u64,
    pub twice_cpu_us: u64,
    pub cpu_us_p50: u64,
    pub cpu_us_p99: u64,
    pub cpu_us_histogram: &'a Histogram,
    pub wall_us: u64,
    pub cores: u64,
    pub core_us: u64,
    pub digests: &'a BTreeMap<u64, String>,
    pub digest: &'a str,
    pub failures: &'a [Failure],
}

/// Whether another shard may pass the missing probes.
fn partial_probes(partial: bool, parts: &[Part]) -> bool {
    partial && parts.iter().any(|part| part.shard.of() > 1)
}

impl<'a> Figures<'a> {
    pub fn digest_of_digests(&self) -> String {
        let mut digest = Digest::new();
        for (&seed, of_universe) in self.digests {
            digest.event(0, &[seed]);
            digest.bytes(of_universe.as_bytes());
        }
        digest.to_string()
    }

    pub fn missing(&self) -> Vec<(Range<u64>, Shard)> {
        let mut missing = Vec::new();
        for ((start, end, of), there) in self.sweeps() {
            let absent = Shard::all(of).filter(|shard| shard.count(&(start..end)) > 0 && !there.contains(shard));
            missing.extend(absent.map(|shard| (start..end, shard)));
        }
        missing
    }

    /// Returns the shards that were swept. The key is the start and the end of the range, and its number of shards.
    pub fn sweeps(&self) -> BTreeMap<(u64, u64, u64), BTreeSet<Shard>> {
        let mut sweeps: BTreeMap<_, BTreeSet<Shard>> = BTreeMap::new();
        for Part { seeds, shard, .. } in self.parts {
            sweeps.entry((seeds.start, seeds.end, shard.of())).or_default().insert(*shard);
        }
        sweeps
    }

    pub fn revisions(&self) -> BTreeSet<&'a str> {
        self.parts.iter().map(|part| part.revision.as_str()).collect()
    }

    pub fn silent_probes(&self) -> Vec<&'a str> {
        // A step check may belong to code that only another system runs, so the summary only names those that never ran.
        let silent = self.probes.iter().filter(|(name, passes)| **passes == 0 && !name.starts_with(check::PREFIX));
        silent.map(|(name, _)| name.as_str()).collect()
    }

    /// What qualifies a pass. Another shard may still exercise what this one has missed.
    pub fn gaps(&self, partial: bool) -> Vec<String> {
        match self.failures {
            [] if partial_probes(partial, self.parts) => self.account.gaps(),
            [] => self.account.tolerated(),
            _ => Vec::new(),
        }
    }

    pub fn problems(&self, partial: bool) -> Vec<String> {
        /// How many missing shards are listed.
        const LISTED: usize = 20;
        let mut problems = Vec::new();
        if self.played == 0 {
            problems.push("vacuous: no universe was played".to_string());
        }
        // A failure ends its run early, and may be the reason for what is missing.
        if !self.failures.iter().any(|it| it.outcome.is_broken()) && !partial_probes(partial, self.parts) {
            problems.extend(untested(self.account));
        }
        let silent = self.silent_probes();
        if self.require_probes && !partial_probes(partial, self.parts) && !silent.is_empty() {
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

    pub fn exit_code(&self, partial: bool) -> u8 {
        exit_code_of(self.failures.iter().map(|failure| &failure.outcome), !self.problems(partial).is_empty())
    }

    /// Checks a summary from a file. The error names the field that contradicts others.
    pub fn check(&self) -> Result<(), String> {
        if self.parts.is_empty() {
            return Err("parts: the list is empty".into());
        }
        for Part { seeds, shard, .. } in self.parts {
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
            ("scenarios", sum(self.scenarios)),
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
    pub fn check_sizes(&self) -> Result<(), String> {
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
