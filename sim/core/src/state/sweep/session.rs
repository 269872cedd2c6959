//! What the jobs of one sweep share: it hands out their work, and enters their results into the state.

use std::ops::Range;

use commands::Progress;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Plan;
use crate::host::{WallClock, unix_ms};
use crate::state::group::{Example, Group, abridged};
use crate::state::inputs::Inputs;
use crate::state::review::replay_command;
use crate::state::symptom::Symptom;
use crate::state::{Bounds, Directory, LastSweep, Review, Stamp};
use crate::sweep::is_over;
use crate::sweep::rarity::Rarity;
use crate::verdict::Verdict;
use crate::worker::{Run, Source};

/// A program may end with other words for each seed. After so many open groups of one kind, the words no longer count.
const MOST_GROUPS_OF_A_KIND: usize = 10;

pub(super) enum Work {
    /// A group as it was at the start of the sweep, after its id.
    Replay(String, Box<Group>),
    /// A seed, and what is played for it.
    Seed(u64, Source),
}

/// One failure.
pub(super) struct Sighting {
    pub seed: u64,
    pub symptom: Symptom,
    pub outcome: Verdict,
    pub trace: Option<String>,
    /// Whether the trace of its group has failed again.
    pub is_kept_trace: bool,
}

impl Sighting {
    /// `None` for a pass.
    pub fn of(seed: u64, run: &Run) -> Option<Self> {
        let symptom = Symptom::of(&run.outcome)?;
        Some(Self { seed, symptom, outcome: abridged(&run.outcome), trace: run.trace.clone(), is_kept_trace: false })
    }
}

pub(super) struct Session<'a> {
    pub directory: Directory,
    pub replays: Vec<(String, Group)>,
    /// Failures of replays that are not of their own groups. They wait until all groups have found their lines.
    pub other_failures: Vec<Sighting>,
    pub has_error: bool,
    plan: &'a Plan,
    stamp: Stamp,
    /// The name under which this sweep [counts](crate::state::counter).
    writer: String,
    /// The seeds that are not handed out yet.
    seeds: Range<u64>,
    rarity: Rarity,
    played: u64,
    /// How many seeds have failed without an excuse.
    failed: u64,
    clock: WallClock,
    progress: Progress,
}

impl<'a> Session<'a> {
    pub fn begin(mut directory: Directory, plan: &'a Plan) -> anyhow::Result<Self> {
        directory.claim_for(&plan.subject)?;
        let state = &mut directory.state;
        let (given, last) = (format!("{} {}", plan.inputs, plan.program), &state.coverage);
        let renamed = last.inputs.renamed(&given);
        // A new revision begins a new count too, but must still notice a change of the known files.
        let inputs = if renamed.is_some() { Inputs::new(&given) } else { last.inputs.clone() };
        let stamp = Stamp {
            // The clock of an earlier machine may have been ahead.
            unix_ms: unix_ms().max(last.stamp.unix_ms + 1),
            revision: plan.revision.clone(),
            inputs: renamed.unwrap_or_else(|| last.stamp.inputs.clone()),
        };
        state.coverage.begin(&stamp, inputs, &plan.probes);
        // Only for this revision and these inputs is a finished range a finished sweep.
        let has_worked =
            state.coverage.universes.total() > 0 && state.seeds.first_unplayed(plan.shard, &plan.seeds).is_none();
        state.last_sweep = Some(LastSweep { shard: plan.shard, has_worked, requires_probes: plan.requires_probes });
        directory.save()?;
        Ok(Self {
            directory,
            replays: Vec::new(),
            other_failures: Vec::new(),
            has_error: false,
            plan,
            stamp,
            writer: match plan.seeds.start {
                0 => plan.shard.to_string(),
                start => format!("{} from {start}", plan.shard),
            },
            seeds: plan.seeds.clone(),
            rarity: Rarity::default(),
            played: 0,
            failed: 0,
            clock: WallClock::start(),
            progress: Progress::open_ended("universes", plan.time_limit),
        })
    }

    pub fn is_over(&self) -> bool {
        self.has_error
            || is_over(&self.clock, self.plan.time_limit)
            || self.plan.max_failures.is_some_and(|most| self.failed >= most)
    }

    pub fn end_progress(&mut self) {
        self.progress = Progress::silent();
    }

    pub fn save(&self) -> anyhow::Result<Review> {
        self.directory.save()?;
        self.directory.review(self.played, self.directory.state.last_sweep.as_slice(), true, &self.plan.excuses)
    }

    pub fn group(&mut self, id: &str) -> &mut Group {
        self.directory.state.groups.get_mut(id).expect("no group is forgotten during a sweep")
    }

    pub fn next_replay(&mut self) -> Option<Work> {
        self.replays.pop().map(|(id, group)| Work::Replay(id, Box::new(group)))
    }

    pub fn next_seed(&mut self) -> Option<Work> {
        if self.is_over() {
            return None;
        }
        let seed = self.directory.state.seeds.first_unplayed(self.plan.shard, &self.seeds)?;
        self.seeds.start = seed + 1;
        let branch = self.rarity.next_branch(seed);
        Some(Work::Seed(seed, branch.map_or(Source::Seed(seed), |(parent, branch)| Source::Branch(parent, branch))))
    }

    pub fn is_excused(&self, outcome: &Verdict) -> bool {
        let (Some(symptom), signature) = (Symptom::of(outcome), outcome.signature()) else { return false };
        let id = self.group_of(&symptom, &signature).unwrap_or_else(|| self.new_id(&symptom));
        self.plan.excuses.covers(&id, &symptom, &signature)
    }

    /// All `runs` but the last one have ended at an excused finding.
    pub fn add_seed(&mut self, seed: u64, source: &Source, mut runs: Vec<Run>) -> anyhow::Result<()> {
        let drawing_seed = if let Source::Branch(parent, _) = source { *parent } else { seed };
        for run in &runs {
            let Some(sighting) = Sighting::of(drawing_seed, run) else { continue };
            let id = self.add_failure(sighting)?;
            let (writer, excuses) = (self.writer.clone(), &self.plan.excuses);
            let group = self.group(&id);
            group.failures.add(&run.outcome.signature(), &writer, 1);
            if matches!(source, Source::Seed(_)) {
                group.note_seed(run.outcome.signature(), seed);
            }
            let is_excused = excuses.covers(&id, &group.symptom, &run.outcome.signature());
            self.failed += u64::from(!is_excused);
        }
        let has_failed = !runs[0].outcome.is_pass();
        let run = runs.pop().expect("the seed was played");
        let state = &mut self.directory.state;
        state.seeds.insert(self.plan.shard, seed);
        state.last_sweep = state.last_sweep.map(|sweep| LastSweep { has_worked: true, ..sweep });
        let revision = state.revision(&self.stamp.key(), Bounds::of(self.stamp.unix_ms), Bounds::of(seed));
        revision.played.add(&self.writer, 1);
        revision.failed.add(&self.writer, u64::from(has_failed));
        // Branches aim at rare probes, and would make them look common.
        if matches!(source, Source::Seed(_)) {
            state.coverage.add(&self.writer, &run);
            if self.plan.is_guided {
                let system = run.system.clone();
                self.rarity.learn(&system, run.into_report(seed));
            }
        }
        self.played += 1;
        self.progress.advance_and_say(1, format!("{} failed", self.failed));
        Ok(())
    }

    pub fn add_other_failures(&mut self) -> anyhow::Result<()> {
        std::mem::take(&mut self.other_failures)
            .into_iter()
            .try_for_each(|sighting| self.add_failure(sighting).map(drop))
    }

    /// Returns the id of its group.
    fn add_failure(&mut self, mut sighting: Sighting) -> anyhow::Result<String> {
        let signature = sighting.outcome.signature();
        let (groups, symptom) = (&self.directory.state.groups, &mut sighting.symptom);
        let of_its_kind = groups.values().filter(|group| group.is_open() && group.symptom.kind == symptom.kind);
        if symptom.line.is_none()
            && self.group_of(symptom, &signature).is_none()
            && of_its_kind.count() >= MOST_GROUPS_OF_A_KIND
        {
            symptom.words.clear();
        }
        let id = self.group_of(symptom, &signature).unwrap_or_else(|| self.new_id(symptom));
        self.add_to_group(&id, sighting)?;
        Ok(id)
    }

    /// The line of a group is certain once this sweep has seen it. Any other group may have moved, and the nearest one is taken.
    fn group_of(&self, symptom: &Symptom, signature: &str) -> Option<String> {
        let distance = |group: &Group| {
            let lines = group.symptom.line.unwrap_or(0).abs_diff(symptom.line.unwrap_or(0));
            if !group.knows(signature) {
                // Only the sweep that finds a group adds signatures to it, and only those that no other group has.
                (group.first == self.stamp && group.symptom.is_same(symptom)).then_some(u64::MAX)
            } else if group.last == self.stamp {
                group.symptom.is_same(symptom).then_some(0)
            } else {
                group.symptom.is_like(symptom).then_some(1 + u64::from(lines))
            }
        };
        let candidates = self.directory.state.groups.iter().filter_map(|(id, group)| Some((distance(group)?, id)));
        candidates.min().map(|(_, id)| id.clone())
    }

    /// Shards that find the same group in the same night give it the same id.
    fn new_id(&self, symptom: &Symptom) -> String {
        let key = symptom.line.map_or_else(|| symptom.name(), |line| format!("{}:{line}", symptom.kind));
        let mut ids = (0..u64::MAX).map(|attempt| format!("{:08x}", xxh3_64_with_seed(key.as_bytes(), attempt) as u32));
        ids.find(|id| !self.directory.state.groups.contains_key(id)).expect("most ids are free")
    }

    /// Creates the group if necessary.
    pub fn add_to_group(&mut self, id: &str, sighting: Sighting) -> anyhow::Result<()> {
        let Sighting { seed, symptom, outcome, trace, is_kept_trace } = sighting;
        let old = self.directory.state.groups.get(id);
        let is_first_of_sweep = old.is_none_or(|group| group.last != self.stamp);
        let example = match old {
            Some(group) if is_kept_trace => Example { outcome, ..group.example.clone() },
            _ => Example {
                seed,
                outcome,
                // If the kept trace has not failed in this sweep, any trace that does is better.
                generation: old.map_or(0, |group| group.example.generation + u64::from(is_first_of_sweep)),
                inputs: self.plan.inputs.clone(),
                trace_bytes: trace.as_ref().map(String::len),
                is_shrunk: false,
            },
        };
        let is_better = old.is_none_or(|group| example.rank() < group.example.rank());
        if let Some(trace) = trace.filter(|_| is_better) {
            self.directory.write_trace(id, trace.as_bytes())?;
        }
        let new = || Group::new(symptom.clone(), example.clone(), &self.stamp);
        let group = self.directory.state.groups.entry(id.into()).or_insert_with(new);
        if symptom.is_broad() {
            group.failures.add(&example.outcome.signature(), &self.writer, 0);
        }
        group.sightings.add(&self.writer, 1);
        group.symptom.line = symptom.line;
        group.last.clone_from(&self.stamp);
        if is_better || is_kept_trace {
            group.example = example;
        }
        if is_first_of_sweep && self.plan.excuses.reason(id, group).is_none() {
            let verdict = group.example.outcome.line_at(seed, &self.stamp.revision);
            let replay = replay_command(&self.directory.path, id, &group.example);
            self.progress.aside(|| (self.plan.announce)(&format!("{verdict} group={id} | replay: {replay}")));
        }
        Ok(())
    }
}
