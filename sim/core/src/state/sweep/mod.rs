//! A sweep with a state: it replays the open groups, plays seeds that were never played, and explains the groups.
//!
//! Each job is a thread that takes work from the [`Session`], has it played, and hands the result back. The main thread saves the
//! state meanwhile, so a universe that hangs delays no save.

#![expect(clippy::disallowed_types, reason = "coordinates real threads, outside of any universe")]

mod session;

use std::ops::Range;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use anyhow::anyhow;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use self::session::{Session, Sighting, Work};
use super::directory::{report_name, trace_name};
use super::group::{Group, abridged};
use super::symptom::Symptom;
use super::{Directory, Excuses, Review};
use crate::host::{interrupt, stacks};
use crate::program;
use crate::sweep::{Shard, is_rechecked};
use crate::verdict::Verdict;
use crate::worker::{self, Ask, Reply, Request, Run, Source};

/// A kill loses the universes of at most this time.
const SAVE_INTERVAL: Duration = Duration::from_secs(5);

/// After a change of the code, a trace may pass only because it goes another way. So this many neighbours must pass too.
const NEIGHBOURS: u64 = 8;

pub(crate) struct Plan {
    pub subject: String,
    /// A hash of the scenario file and the options.
    pub inputs: String,
    /// The commit of this program, or else its hash.
    pub program: String,
    pub revision: String,
    pub seeds: Range<u64>,
    pub shard: Shard,
    pub jobs: usize,
    pub time_limit: Option<Duration>,
    pub max_failures: Option<u64>,
    pub recheck: u8,
    pub is_guided: bool,
    /// The probes and the pairs that the subject declares.
    pub probes: Vec<String>,
    pub requires_probes: bool,
    /// How many groups may get a report.
    pub reports: usize,
    pub shrinks: bool,
    pub excuses: Excuses,
    /// Gets a line for each group, when this sweep first sees it.
    pub announce: fn(&str),
}

pub(crate) fn sweep(directory: Directory, plan: &Plan, ask: Ask<'_>) -> anyhow::Result<Review> {
    let open = directory.state.groups.iter().filter(|(_, group)| group.is_open());
    let (slow, fast) =
        open.map(|(id, group)| (id.clone(), group.clone())).partition(|(_, group)| costs_its_worker(group));
    let jobs = Jobs { plan, ask, session: Mutex::new(Session::begin(directory, plan)?) };
    // The replays tell to which lines the panics have moved, so new seeds wait for them. They need not wait for a hang.
    jobs.session().replays = fast;
    jobs.run(Session::next_replay)?;
    jobs.session().add_other_failures()?;
    jobs.session().replays = slow;
    jobs.run(|session| session.next_replay().or_else(|| session.next_seed()))?;
    let mut session = jobs.session();
    session.add_other_failures()?;
    session.end_progress();
    session.directory.tidy_and_save()?;
    explain(&mut session.directory, plan, ask)?;
    session.save()
}

fn costs_its_worker(group: &Group) -> bool {
    worker::was_lost(&group.example.outcome)
}

struct Jobs<'a> {
    plan: &'a Plan,
    ask: Ask<'a>,
    session: Mutex<Session<'a>>,
}

impl<'a> Jobs<'a> {
    fn session(&self) -> MutexGuard<'_, Session<'a>> {
        self.session.lock().expect("no holder panics")
    }

    /// Works until `next` has nothing left. The first error ends all jobs.
    fn run(&self, next: fn(&mut Session<'a>) -> Option<Work>) -> anyhow::Result<()> {
        let (sender, ended) = mpsc::channel();
        std::thread::scope(|scope| {
            for sender in std::iter::repeat_n(sender, self.plan.jobs) {
                stacks::spawn_worker(scope, move || {
                    if let Err(error) =
                        std::iter::from_fn(|| next(&mut self.session())).try_for_each(|work| self.work(work))
                    {
                        _ = sender.send(error);
                    }
                });
            }
            let error = loop {
                let event = ended.recv_timeout(SAVE_INTERVAL);
                match (event, self.session().save()) {
                    (Ok(error), _) | (_, Err(error)) => break error,
                    (Err(RecvTimeoutError::Disconnected), _) => return Ok(()),
                    (Err(RecvTimeoutError::Timeout), _) => {}
                }
            };
            self.session().has_error = true;
            Err(error)
        })
    }

    fn work(&self, work: Work) -> anyhow::Result<()> {
        match work {
            Work::Replay(id, group) => self.replay(&id, &group),
            Work::Seed(seed, source) => {
                let runs = self.play(&source, is_rechecked(seed, self.plan.recheck))?.map_err(|why| anyhow!(why))?;
                self.session().add_seed(seed, &source, runs)
            }
        }
    }

    /// Plays a universe, and plays it again past each excused finding, because a run reports only its first one. Returns at least one
    /// run, or why the universe cannot be played.
    fn play(&self, source: &Source, twice: bool) -> anyhow::Result<Result<Vec<Run>, String>> {
        let (mut source, mut runs) = (source.clone(), Vec::new());
        loop {
            let run = match worker::play(self.ask, &source, twice)? {
                Ok(run) => run,
                Err(why) if runs.is_empty() => return Ok(Err(why)),
                // The system cannot go on after this finding.
                Err(_) => return Ok(Ok(runs)),
            };
            let is_excused = self.session().is_excused(&run.outcome);
            source = Source::Past(Box::new(source), run.outcome.clone());
            runs.push(run);
            if !is_excused {
                return Ok(Ok(runs));
            }
        }
    }

    /// Plays a group's example and its neighbours until one fails as the group does. If none does, the group is cleared.
    fn replay(&self, id: &str, group: &Group) -> anyhow::Result<()> {
        let Group { example, symptom, .. } = group;
        let twice = matches!(example.outcome, Verdict::Determinism(_));
        // A trace holds a copy of its scenario file, so it would still fail when the user has repaired that file.
        let mut origin = if example.trace_bytes.is_some() && example.inputs == self.plan.inputs {
            Source::Trace(self.session().directory.path.join(trace_name(id)))
        } else {
            Source::Seed(example.seed)
        };
        for attempt in 0..=NEIGHBOURS {
            if self.session().is_over() {
                return Ok(());
            }
            let source = match attempt {
                0 => origin.clone(),
                // Far from the seeds that sweeps play, and small enough for all readers of JSON.
                _ => Source::Neighbour(Box::new(origin.clone()), xxh3_64_with_seed(id.as_bytes(), attempt) >> 11),
            };
            let (runs, is_kept_trace) = match self.play(&source, twice)? {
                Ok(runs) => (runs, matches!(source, Source::Trace(_))),
                Err(why) => {
                    commands::note!("warning: group {id} is replayed from its seed, because {why}");
                    origin = Source::Seed(example.seed);
                    (self.play(&origin, twice)?.map_err(|why| anyhow!(why))?, false)
                }
            };
            for (place, run) in runs.iter().enumerate() {
                let Some(sighting) = Sighting::of(example.seed, run) else { continue };
                // The example may have other words than the failure that gave the group its name.
                let is_like_example = Symptom::of(&example.outcome).is_some_and(|old| sighting.symptom.is_like(&old));
                let is_like_group =
                    is_like_example || sighting.symptom.is_like(symptom) || sighting.symptom.is_same(symptom);
                // Only the example itself can show that a panic has moved. A neighbour may have met another one with the same words.
                if is_like_group && group.knows(&run.outcome.signature()) && (attempt == 0 || symptom.line.is_none()) {
                    let is_kept_trace = is_kept_trace && place == 0;
                    return self.session().add_to_group(id, Sighting { is_kept_trace, ..sighting });
                }
                // A shrunk trace often tests nothing once its bug is repaired.
                if !matches!(run.outcome, Verdict::Vacuous(_)) {
                    self.session().other_failures.push(sighting);
                }
            }
        }
        self.session().group(id).cleared.merge(&group.sightings);
        Ok(())
    }
}

/// Shrinks the examples of open groups if that is asked for, and writes the reports that are missing, for new groups first.
fn explain(directory: &mut Directory, plan: &Plan, ask: Ask<'_>) -> anyhow::Result<()> {
    let needs_shrinking = |group: &Group| plan.shrinks && !group.example.is_shrunk;
    let mut groups = Vec::from_iter(directory.state.groups.clone());
    groups.retain(|(id, group)| {
        group.is_open() && !costs_its_worker(group) && (needs_shrinking(group) || !directory.has_report(id))
    });
    groups.sort_by_key(|(_, group)| !group.is_new);
    for (id, mut group) in groups.into_iter().take(plan.reports).take_while(|_| !interrupt::has_come()) {
        let trace = directory.path.join(trace_name(&id));
        if needs_shrinking(&group) {
            commands::note!("group {id}: shrinking");
            // Shrinking keeps only the signature, so it can end at another panic of the same file.
            if let Reply::Run(run) = ask(&Request::Shrink { trace: trace.clone(), jobs: plan.jobs })?
                && Symptom::of(&run.outcome).is_some_and(|symptom| symptom.is_same(&group.symptom))
                && let Some(small) = &run.trace
            {
                directory.write_trace(&id, small.as_bytes())?;
                group.example.trace_bytes = Some(small.len());
                group.example.outcome = abridged(&run.outcome);
            }
            group.example.is_shrunk = true;
            directory.state.groups.insert(id.clone(), group);
            directory.save()?;
        }
        commands::note!("group {id}: writing its report");
        let replay = program::command_for("replay", directory.path.join(trace_name(&id)));
        match ask(&Request::Page { trace, replay })? {
            Reply::Page(html) => directory.write(&report_name(&id), html.as_bytes())?,
            Reply::Refused(why) => commands::note!("warning: group {id} gets no report, because {why}"),
            _ => commands::note!("warning: group {id} gets no report, because its worker hung or ended"),
        }
    }
    Ok(())
}
