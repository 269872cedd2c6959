//! A group: the failures with one [`Symptom`], and the smallest trace among them.
//!
//! A [broad](Symptom::is_broad) symptom can have several groups. Signatures that first appear in one sweep probably have one cause,
//! and share a group. A signature that appears later begins another one, so that it is new and gets its own trace.
//!
//! A group is *open* until a sweep replays it without a failure. That sweep clears only the sightings that it knows of. So if one
//! shard clears a group while another finds it with a new seed, the merged group is open.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::counter::{Counter, Counters};
use super::symptom::Symptom;
use super::{Revision, Stamp};
use crate::verdict::Verdict;

/// The trace has all the evidence. The state keeps so many lines of so many characters.
const KEPT_LINES: usize = 12;
const KEPT_WIDTH: usize = 400;

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Group {
    /// As it was seen last.
    pub symptom: Symptom,
    /// Whether the last sweep or merge has brought it into this state.
    pub is_new: bool,
    pub first: Stamp,
    pub last: Stamp,
    /// How many seeds have failed, by signature.
    pub failures: Counters,
    /// The highest seed of each signature. It leads to a second bug that hides in this group.
    pub seeds: BTreeMap<String, u64>,
    /// All failures, also those of replays.
    pub sightings: Counter,
    pub cleared: Counter,
    pub example: Example,
}

/// The failure that stands for a group.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Example {
    pub seed: u64,
    pub outcome: Verdict,
    /// How many earlier examples have stopped failing.
    pub generation: u64,
    /// The hash of the scenario file and the options from which it was drawn.
    pub inputs: String,
    /// `None` without a trace.
    pub trace_bytes: Option<usize>,
    pub is_shrunk: bool,
}

impl Example {
    /// The lowest rank is the best example.
    pub fn rank(&self) -> impl Ord + use<> {
        (Reverse(self.generation), !self.is_shrunk, self.trace_bytes.unwrap_or(usize::MAX), self.seed)
    }
}

/// Cuts the texts of a verdict.
pub(super) fn abridged(outcome: &Verdict) -> Verdict {
    let mut outcome = outcome.clone();
    if let Verdict::Safety(finding)
    | Verdict::Liveness(finding)
    | Verdict::Determinism(finding)
    | Verdict::Vacuous(finding)
    | Verdict::GaveUp(finding)
    | Verdict::Panic(finding)
    | Verdict::Rule(finding) = &mut outcome
    {
        finding.operations.clear();
        finding.evidence.truncate(KEPT_LINES);
        for text in finding.evidence.iter_mut().chain([&mut finding.message]) {
            if let Some((end, _)) = text.char_indices().nth(KEPT_WIDTH) {
                text.replace_range(end.., "…");
            }
        }
    }
    outcome
}

impl Group {
    pub fn new(symptom: Symptom, example: Example, stamp: &Stamp) -> Self {
        Self {
            symptom,
            is_new: true,
            first: stamp.clone(),
            last: stamp.clone(),
            failures: Counters::default(),
            seeds: BTreeMap::new(),
            sightings: Counter::default(),
            cleared: Counter::default(),
            example,
        }
    }

    pub fn is_open(&self) -> bool {
        self.sightings.is_ahead_of(&self.cleared)
    }

    /// Whether a failure with the symptom of this group is nothing new to it.
    pub fn knows(&self, signature: &str) -> bool {
        !self.symptom.is_broad() || self.failures.names().any(|known| known == signature)
    }

    /// Whether a revision was swept between the first and the last sighting.
    pub fn spans(&self, revision: &Revision) -> bool {
        revision.unix_ms.max >= self.first.unix_ms && revision.unix_ms.min <= self.last.unix_ms
    }

    pub fn note_seed(&mut self, signature: String, seed: u64) {
        let highest = self.seeds.entry(signature).or_default();
        *highest = seed.max(*highest);
    }

    pub fn merge(&mut self, other: Self) {
        let Self { symptom, is_new, first, last, failures, seeds, sightings, cleared, example } = other;
        if example.rank() < self.example.rank() || (example.rank() == self.example.rank() && last > self.last) {
            self.example = example;
        }
        if last > self.last {
            (self.last, self.symptom) = (last, symptom);
        }
        if first < self.first {
            self.first = first;
        }
        self.is_new &= is_new;
        self.failures.merge(failures);
        for (signature, seed) in seeds {
            self.note_seed(signature, seed);
        }
        self.sightings.merge(&sightings);
        self.cleared.merge(&cleared);
    }
}
