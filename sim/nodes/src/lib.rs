//! Nodes in lockstep: as many elections, snapshots, retries and changes of the members as a CPU second can hold.
//!
//! Most bugs of a node need two rare events at once, or one event for the second time. So this system leaves out what costs time
//! and is tested elsewhere: tasks, latencies, large stores and rich SQL. Time passes in *rounds*. A message takes one round, a
//! tick four, and an election about thirty. Logs, histories and outcomes are kept for a few entries only.
//!
//! A run is a series of *episodes*. Each has a burst of [`faults`] of a few kinds, and then a [`recovery`] with a deadline, while
//! the [`client`]s go on. The [`model`] follows the committed log, so it knows the one right answer to each request.

mod backup;
mod client;
mod direction;
mod endings;
mod faults;
mod injection;
mod machine;
mod model;
mod network;
mod recovery;
mod scenario;
mod shrinking;
mod statement;
mod world;

use checkers::Violation;
use engine::probe::{self, Probe};
use sim_core::branch::Branch;
use sim_core::command::{Adapter, Branching};
use sim_core::directed::{Action, Directions, Director};
use sim_core::machine::Invalid;
use sim_core::record::Record;
use sim_core::report::{Counts, Report};
use sim_core::shrink::{Dimension, Shrinker, Size};
use sim_core::{Description, Played, Purpose, System, isolation};

use faults::Fault;
pub use scenario::Scenario;
use sim_core::host::{stacks, thread_cpu_us};
use sim_core::verdict::{Finding, Verdict};
use sim_hardware::draw::{Draw, below};
use sim_harness::{Overrides, Source};
use world::World;

/// The nodes of a cluster, in one loop.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Nodes;

impl sim_harness::FromBytes for Nodes {
    fn draw_from(source: &Source, overrides: &Overrides) -> Self::Scenario {
        Scenario::draw(source, overrides)
    }
}

impl System for Nodes {
    const NAME: &'static str = "nodes";
    const CAN_BRANCH: bool = true;
    const ACTIONS: &'static [Action] = direction::ACTIONS;

    type Scenario = Scenario;
    type Overrides = Overrides;
    type Invalid = Invalid;
    type Remarks = ();

    fn draw(seed: u64, overrides: &Overrides) -> Scenario {
        overrides.directed::<Self>(seed, Scenario::draw)
    }

    fn directions(scenario: &mut Scenario) -> Option<&mut Directions> {
        Some(&mut scenario.directions)
    }

    fn without_each_fault(scenario: &Scenario) -> Vec<(String, Scenario)> {
        let all = scenario.steps();
        let without = |(place, (episode, step)): (usize, &(usize, faults::Step))| {
            let others = [&all[..place], &all[place + 1..]].concat();
            (
                format!("episode {}: {}, for {} rounds", episode + 1, step.fault.name(), step.for_rounds),
                scenario.with_steps(others),
            )
        };
        all.iter().enumerate().map(without).collect()
    }

    fn runs_probe(probe: &Probe) -> bool {
        probe.file.starts_with("engine/") && !["postgres", "btree", "lsm"].iter().any(|part| probe.file.contains(part))
    }

    fn validate(scenario: &Scenario) -> Result<(), Invalid> {
        scenario.validate()
    }

    fn has_function(path: &str) -> bool {
        sim_harness::is_of_orrery(path)
    }

    fn seed(scenario: &Scenario) -> u64 {
        scenario.seed
    }

    fn with_seed(scenario: Scenario, seed: u64) -> Scenario {
        Scenario { seed, ..scenario }
    }

    fn branched(scenario: Scenario, branch: Branch) -> Scenario {
        let branch = branch.restricted(|crash| scenario.steps().iter().any(|(_, step)| step.fault == Fault::of(crash)));
        Scenario { branch: Some(branch), ..scenario }
    }

    fn describe(scenario: &Scenario) -> Description {
        Description { name: Self::NAME, rows: scenario.rows() }
    }

    fn play(scenario: &Scenario, purpose: Purpose) -> Played<()> {
        isolation::on_new_thread(stacks::SHALLOW, || play(scenario, purpose))
    }

    fn size(scenario: &Scenario, report: &Report) -> Size {
        let Counts { ok, failed, unknown, .. } = report.counts;
        let counts = [
            ("episodes", scenario.episodes.len()),
            ("operations", (ok + failed + unknown) as usize),
            ("faults", scenario.steps().len() + usize::from(scenario.branch.is_some())),
            ("knobs", scenario.knobs.len()),
        ];
        Size(counts.map(|(key, count)| Dimension::new(key, count as u64)).to_vec())
    }

    fn shrink(shrinker: &mut Shrinker<'_, Self>) {
        shrinking::shrink(shrinker);
    }

    fn expected_faults(overrides: &Overrides) -> Vec<&'static str> {
        Fault::allowed(overrides).into_iter().map(Fault::name).collect()
    }

    /// No fault here damages the file of a log, or brings back an older one.
    fn has_probe(probe: &Probe) -> bool {
        probe.file.starts_with("engine/raft")
            && !["recovery.rs", "amnesia.rs"].iter().any(|file| probe.file.ends_with(file))
    }
}

/// The system as a subject of the command line.
pub fn adapter() -> Adapter<Nodes> {
    sim_harness::adapter(
        "nodes in lockstep, with tiny logs and bursts of faults",
        faults::names(),
        Branching::Forks(|scenario: &Scenario, fork| Scenario { fork: Some(fork), ..scenario.clone() }),
    )
}

fn play(scenario: &Scenario, purpose: Purpose) -> Played<()> {
    let start_us = thread_cpu_us();
    sim_harness::knobs::apply(&scenario.knobs);
    let mut record = Record::new(purpose, scenario.fork);
    let (mut checks, director) = (Vec::new(), Director::new(&scenario.directions));
    let result = isolation::catch(|| {
        let mut world = World::new(scenario, &mut record, &director);
        let result = world.run();
        checks = vec![("raft", world.monitor.comparisons()), (model::CHECKER, world.model.comparisons)];
        result
    });
    let outcome = match result {
        Ok(Ok(())) => Verdict::Pass,
        Ok(Err(Broken { verdict, checker, anomaly, message, evidence })) => {
            verdict(Finding { evidence, ..record.finding(checker, &anomaly, message) })
        }
        Err(panic) => Verdict::Panic(record.finding("engine", "panic", panic)),
    };
    record.sum_up(Report {
        outcome,
        account: director.account(),
        checks: checks.into_iter().map(|(checker, count)| (checker.into(), count)).collect(),
        probes: probe::counts().into_iter().map(|(name, hits)| (name.to_string(), hits)).collect(),
        cpu_us: thread_cpu_us() - start_us,
        ..Report::new(scenario.seed, Nodes::NAME)
    })
}

/// A broken promise, which ends the run.
struct Broken {
    verdict: fn(Finding) -> Verdict,
    checker: &'static str,
    anomaly: String,
    message: String,
    evidence: Vec<String>,
}

impl Broken {
    fn safety(checker: &'static str, anomaly: &str, message: String) -> Self {
        Self { verdict: Verdict::Safety, checker, anomaly: anomaly.into(), message, evidence: Vec::new() }
    }

    fn liveness(anomaly: &str, message: String) -> Self {
        Self { verdict: Verdict::Liveness, ..Self::safety("recovery", anomaly, message) }
    }
}

impl From<Violation> for Broken {
    fn from(Violation { checker, anomaly, message, evidence, .. }: Violation) -> Self {
        Self { evidence, ..Self::safety(checker, &anomaly, message) }
    }
}

/// For the reads of checkers, which no fault hits.
impl From<engine::mvcc::Error> for Broken {
    fn from(error: engine::mvcc::Error) -> Self {
        Self::safety("durability", "corruption", error.to_string())
    }
}

/// An operation counts as unknown from its start until this call, so a run that ends early has counted all that it has begun.
fn count_outcome(counts: &mut Counts, has_succeeded: bool) {
    counts.unknown -= 1;
    counts.ok += u64::from(has_succeeded);
    counts.failed += u64::from(!has_succeeded);
}

fn choose<T: Copy>(random: &mut impl Draw, choices: &[T]) -> T {
    choices[below(random, choices.len() as u64) as usize]
}
