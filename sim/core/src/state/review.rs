//! Judges a state after a sweep or a merge. All formats are made from this review, and `--json` prints it as it is.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use engine_base::check;
use serde::Serialize;

use super::coverage::RareProbe;
use super::directory::{PAGE, report_name, trace_name};
use super::group::{Example, Group};
use super::{Directory, Excuses, LastSweep};
use crate::account::Account;
use crate::program;
use crate::sweep::Shard;
use crate::sweep::figures::untested;
use crate::verdict::{Verdict, exit_code_of};

#[derive(Serialize)]
pub(crate) struct Review {
    pub(super) state: String,
    pub(super) page: String,
    pub(super) subject: String,
    pub(super) revision: String,
    /// The name of the [inputs](super::inputs) of the latest sweep.
    pub(super) inputs: String,
    /// How many seeds this sweep or merge has added.
    pub(super) played: u64,
    pub exit_code: u8,
    /// Why the sweep fails, beside its groups.
    pub(super) problems: Vec<String>,
    /// What qualifies a pass.
    pub(super) untested: Vec<String>,
    pub(super) warnings: Vec<String>,
    /// The most urgent first.
    pub(super) groups: Vec<GroupRow>,
    /// The latest first.
    pub(super) revisions: Vec<RevisionRow>,
    /// The comparisons of each checker in the latest revision.
    pub(super) checks: BTreeMap<String, u64>,
    /// How often its universes have exercised each thing that the user has written.
    pub(super) account: Account,
    /// How many universes of the latest revision have passed each probe.
    pub(super) probes: BTreeMap<String, u64>,
    pub(super) rare: Vec<RareProbe>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Status {
    New,
    Known,
    NoLongerSeen,
}

#[derive(Serialize)]
pub(super) struct GroupRow {
    pub id: String,
    pub name: String,
    #[serde(skip)]
    pub is_broad: bool,
    pub status: Status,
    pub excuse: Option<String>,
    pub count: u64,
    /// The seeds of the revisions from its first to its last one.
    pub played: u64,
    pub rate: f64,
    pub signatures: BTreeMap<String, u64>,
    /// The highest seed of each signature.
    pub seeds: BTreeMap<String, u64>,
    pub first_revision: String,
    pub last_revision: String,
    pub seed: u64,
    pub outcome: Verdict,
    pub trace: Option<String>,
    pub report: Option<String>,
    pub replay: String,
}

#[derive(Serialize)]
pub(super) struct RevisionRow {
    pub revision: String,
    pub inputs: String,
    pub unix_ms: u64,
    pub played: u64,
    pub failed: u64,
    pub lowest_seed: u64,
    pub highest_seed: u64,
}

pub(super) fn replay_command(directory: &Path, id: &str, example: &Example) -> String {
    match example.trace_bytes {
        Some(_) => program::command_for("replay", directory.join(trace_name(id))),
        None => format!("{} --seed {}, with the options of the sweep", program::command(), example.seed),
    }
}

impl GroupRow {
    fn of(directory: &Directory, id: &str, group: &Group, excuses: &Excuses) -> Self {
        let (name, signatures) = (group.symptom.name(), group.failures.totals());
        let revisions = directory.state.revisions.values().filter(|revision| group.spans(revision));
        let played: u64 = revisions.map(|revision| revision.played.total()).sum();
        let count: u64 = signatures.values().sum();
        let path = |name: String| directory.path.join(name).display().to_string();
        Self {
            id: id.into(),
            status: match (group.is_open(), group.is_new) {
                (true, true) => Status::New,
                (true, false) => Status::Known,
                (false, _) => Status::NoLongerSeen,
            },
            excuse: excuses.reason(id, group).map(String::from),
            name,
            is_broad: group.symptom.is_broad(),
            count,
            played,
            rate: count as f64 / played.max(1) as f64,
            signatures,
            seeds: group.seeds.clone(),
            first_revision: group.first.revision.clone(),
            last_revision: group.last.revision.clone(),
            seed: group.example.seed,
            outcome: group.example.outcome.clone(),
            trace: group.example.trace_bytes.map(|_| path(trace_name(id))),
            report: directory.has_report(id).then(|| path(report_name(id))),
            replay: replay_command(&directory.path, id, &group.example),
        }
    }

    pub fn is_open(&self) -> bool {
        self.status != Status::NoLongerSeen
    }

    /// What the file of excuses may name.
    pub fn excuse_keys(&self) -> Vec<&str> {
        if self.is_broad { self.signatures.keys().map(String::as_str).collect() } else { vec![&self.id, &self.name] }
    }

    pub fn fails_the_sweep(&self) -> bool {
        self.is_open() && self.excuse.is_none()
    }
}

impl Review {
    /// `sweeps` are those that are judged. With `partial`, missing shards are no problem.
    pub(super) fn of(
        directory: &Directory,
        played: u64,
        sweeps: &[LastSweep],
        partial: bool,
        excuses: &Excuses,
    ) -> Self {
        let state = &directory.state;
        let mut groups: Vec<_> =
            state.groups.iter().map(|(id, group)| GroupRow::of(directory, id, group, excuses)).collect();
        groups.sort_by_key(|group| {
            let closed_after = (!group.is_open()).then(|| Reverse(state.groups[&group.id].last.unix_ms));
            (!group.fails_the_sweep(), group.status, closed_after, Reverse(group.count))
        });
        let revisions = state.revisions.iter().map(|(key, revision)| RevisionRow {
            revision: key.split_once(' ').map_or(key.as_str(), |(name, _)| name).into(),
            inputs: key.split_once(' ').map_or("", |(_, inputs)| inputs).into(),
            unix_ms: revision.unix_ms.max,
            played: revision.played.total(),
            failed: revision.failed.total(),
            lowest_seed: revision.seeds.min,
            highest_seed: revision.seeds.max,
        });
        let mut review = Self {
            state: directory.path.display().to_string(),
            page: directory.path.join(PAGE).display().to_string(),
            subject: state.subject.clone(),
            revision: state.coverage.stamp.revision.clone(),
            inputs: state.coverage.stamp.inputs.clone(),
            played,
            exit_code: 0,
            problems: Vec::new(),
            untested: Vec::new(),
            account: state.coverage.account(),
            warnings: excuses.warnings(&groups),
            groups,
            revisions: revisions.collect(),
            checks: state.coverage.checks.totals(),
            probes: state.coverage.probes.totals(),
            rare: state.coverage.rare(),
        };
        review.revisions.sort_by_key(|revision| Reverse(revision.unix_ms));
        review.judge(sweeps, partial);
        review
    }

    pub(super) fn silent_probes(&self) -> Vec<&str> {
        let silent = self.probes.iter().filter(|(name, reached)| **reached == 0 && !name.starts_with(check::PREFIX));
        silent.map(|(name, _)| name.as_str()).collect()
    }

    fn judge(&mut self, sweeps: &[LastSweep], partial: bool) {
        let failing = self.groups.iter().filter(|group| group.fails_the_sweep()).map(|group| &group.outcome);
        let is_broken = failing.clone().any(Verdict::is_broken);
        let missing = missing_shards(sweeps);
        if self.revisions.is_empty() || (!sweeps.is_empty() && sweeps.iter().all(|sweep| !sweep.has_worked)) {
            let why = match self.played_now() {
                0 if !self.revisions.is_empty() => {
                    " with this revision and these inputs: leave out --seeds, or choose others"
                }
                _ => "",
            };
            self.problems.push(format!("vacuous: no new seed was played{why}"));
        } else if missing.is_empty() {
            self.problems.extend(untested(&self.account).filter(|_| !is_broken));
            let silent = self.silent_probes();
            if sweeps.iter().any(|sweep| sweep.requires_probes) && !silent.is_empty() {
                self.problems.push(format!(
                    "vacuous: {} probes were never passed: {}",
                    silent.len(),
                    silent.join(", ")
                ));
            }
        }
        if !partial && !missing.is_empty() {
            self.problems.push(format!("missing shards: {}", missing.join(", ")));
        }
        self.exit_code = exit_code_of(failing, !is_broken && !self.problems.is_empty());
        if self.exit_code == 0 {
            self.untested = self.account.gaps();
        }
    }

    /// How many seeds were played with the latest revision and its inputs.
    pub(super) fn played_now(&self) -> u64 {
        let is_latest = |row: &&RevisionRow| row.revision == self.revision && row.inputs == self.inputs;
        self.revisions.iter().find(is_latest).map_or(0, |row| row.played)
    }
}

/// Directories of an earlier number of shards may be left over, so the most complete division counts.
fn missing_shards(sweeps: &[LastSweep]) -> Vec<String> {
    let present: BTreeSet<Shard> = sweeps.iter().filter(|sweep| sweep.has_worked).map(|sweep| sweep.shard).collect();
    let divisions: BTreeSet<u64> = present.iter().map(|shard| shard.of()).collect();
    let missing = |of| Shard::all(of).filter(|shard| !present.contains(shard)).map(String::from).collect::<Vec<_>>();
    divisions.into_iter().map(missing).min_by_key(Vec::len).unwrap_or_default()
}
