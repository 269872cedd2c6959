//! The phases of a run:
//! - *Safety*: the clients run while faults happen.
//! - *Liveness*: the faults have stopped. The clients finish (`clients`), and the cluster must make progress and converge
//!   before a deadline.
//! - *Judgement*: the checkers examine what the clients saw.
//! - *Rest*: if all is right so far, the nodes must come to rest (`rest`).

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{self, AssertUnwindSafe};
use std::pin::pin;
use std::rc::Rc;

use engine::sql::SqlState;
use madsim::runtime::Runtime;
use scenarios::file::Logged;
use scenarios::{Fate, FinalRead, Mode, Recorder, Scenario, SetupError, run_final, run_setup};
use sim_core::account::Account;

use super::operator::is_majority;
use super::orrery::Orrery;
use super::pace::Timed;
use super::record::Occurrence;
use super::standstill::{Standing, describe};
use super::{Direction, Rescued, Universe, Watch, tasks};
use crate::run::pace::Pace;
use crate::run::remarks::Remarks;
use crate::run::report::Counts;
use crate::run::story::Moment;
use crate::run::verdict::{Finding, Verdict};
use sim_core::event::{Event, What};

/// The client that fills the tables. The clients of the scenario count from 1.
const SETUP_CLIENT: u32 = 0;
/// The client that reads the tables at the end.
pub(crate) const FINAL_CLIENT: u32 = 9_999;

/// How many rows are shown of each of two replicas that differ.
const SHOWN: usize = 5;

/// The time between two checks for convergence, without the ticks that each check waits for.
const LOOK_NS: u64 = 20_000_000;
/// For each check, a node reads its whole store, which costs CPU time. So after this time, each check waits [`LATE_LOOK_NS`] more.
const EAGER_LOOKS_NS: u64 = 5_000_000_000;
const LATE_LOOK_NS: u64 = 1_000_000_000;

/// The result of a run.
pub struct Played {
    pub outcome: Verdict,
    /// The digest over all events, in hexadecimal. Empty after a panic.
    pub digest: String,
    pub counts: Counts,
    pub pace: Pace,
    pub remarks: Remarks,
    /// The checkers, each with the number of its comparisons.
    pub checks: Vec<(String, u64)>,
    pub account: Account,
    pub story: Vec<Moment>,
    /// How often each probe of the engine was passed.
    pub probes: BTreeMap<&'static str, u64>,
    /// What the clients did and saw.
    pub record: Recorder,
    /// Every event, if the run was filmed.
    pub film: Vec<Event>,
    /// For each of them: the [step](tasks::steps) in which it happened.
    pub steps: Vec<u64>,
    /// The committed log, if the run was filmed.
    pub log: Vec<Logged>,
    /// The faults that random choices led to, if they were kept.
    pub decisions: Vec<Fate>,
    /// Hashes of the abstract states that the cluster was in, if they were kept.
    pub states: BTreeSet<u64>,
}

/// Runs a scenario on this thread. There is no result if the direction halts the run.
pub(crate) fn run_directed(scenario: Rc<Scenario>, watch: Watch, direction: Direction<'_>) -> Option<Played> {
    let seed = scenario.seed;
    let universe = async move {
        let universe = Universe::begin(scenario, watch);
        tasks::spawn(tasks::UNIVERSE, Rc::clone(&universe).deliver_packets());
        tasks::spawn(tasks::UNIVERSE, Rc::clone(&universe).follow_timeline());
        universe.plan_faults();
        let mut record = Record::default();
        let outcome = universe.play(&mut record).await;
        let recovered = record.recovered && outcome.is_pass();
        let mut played = universe.account(outcome, record);
        if recovered {
            universe.come_to_rest(&mut played).await;
        }
        if let Some(camera) = universe.camera.take().filter(|_| watch.film) {
            ((played.film, played.steps), played.log) = (camera.into_events(), universe.committed.log.take());
        }
        played
    };
    let runtime = Runtime::with_seed_and_config(seed, madsim::Config::default());
    let run = || tasks::run_interrupted(seed, universe, direction.steps(), || direction.follow(&Universe::current()));
    // madsim would print a line about its task for each panic.
    let played = runtime.block_on(async { panic::catch_unwind(AssertUnwindSafe(run)) });
    let played = played.unwrap_or_else(|panic| panic::resume_unwind(panic));
    Universe::end();
    played
}

/// The result of this thread's universe after a panic.
pub fn wreck(message: String) -> Played {
    // State that was borrowed at the time of the panic is left out.
    let Rescued { events: event, last_ns, node, mut film, mut steps, log } = Universe::rescue().unwrap_or_default();
    let at_ns = film.last().map_or(last_ns, |last| last.at_ns);
    film.push(Event { n: event, at_ns, node, what: What::Violation { text: message.clone() } });
    steps.resize(film.len(), tasks::steps());
    let finding = Finding {
        checker: "engine".into(),
        anomaly: "panic".into(),
        message,
        evidence: Vec::new(),
        event,
        time_us: last_ns / 1_000,
        node,
        operations: Vec::new(),
    };
    Played {
        outcome: Verdict::Panic(finding),
        digest: String::new(),
        counts: Counts::default(),
        pace: Pace::default(),
        remarks: Remarks::default(),
        checks: Vec::new(),
        account: Account::default(),
        story: Vec::new(),
        probes: engine::probe::counts(),
        record: Recorder::new(),
        film,
        steps,
        log,
        decisions: Vec::new(),
        states: BTreeSet::new(),
    }
}

/// What the clients and the checkers report.
#[derive(Default)]
pub(super) struct Record {
    /// Records of clients that are done or aborted, until they are merged into `all`.
    clients: Rc<RefCell<Vec<Recorder>>>,
    pub(super) all: Recorder,
    pub(super) checks: Vec<(String, u64)>,
    /// Of a scenario file, once its rules have been judged.
    pub(super) account: Option<Account>,
    pub(super) pace: Pace,
    /// Whether the cluster worked again after the faults.
    recovered: bool,
}

impl Record {
    /// Merges the records of all clients.
    pub(super) fn merge(&mut self) -> &Recorder {
        for recorder in self.clients.take() {
            self.all.merge(recorder);
        }
        &self.all
    }
}

impl Universe {
    async fn play(self: &Rc<Self>, record: &mut Record) -> Verdict {
        let scenario = &self.scenario;
        let safety = scenario.safety_us * 1_000;
        let mut recorder = Recorder::new();
        let fastest_ns = Cell::new(None);
        let setup = {
            let mut client = Timed::new(Orrery::connect(Rc::clone(self), SETUP_CLIENT), &fastest_ns);
            let mut setup = pin!(async {
                if let Some(ballast) = scenario.ballast() {
                    ballast.load(&mut client).await?;
                }
                run_setup(&scenario.workload, &mut client, &mut recorder).await
            });
            if let Some(setup) = tasks::before(safety, setup.as_mut()).await {
                Some(setup)
            } else {
                // The faults were too much for the setup. It continues without them, and so do the clients.
                self.begin_liveness();
                tasks::before(self.liveness_end(), setup.as_mut()).await
            }
        };
        let setup = match setup {
            Some(Ok(setup)) => setup,
            Some(Err(error)) => return self.wrong_answer("setup", &error),
            None => return self.no_progress("the tables could not be filled"),
        };
        record.pace.before_us = fastest_ns.get().map(|ns| ns / 1_000);
        self.clients.has_commit.set(recorder.stats().commits > 0);
        record.clients.borrow_mut().push(recorder);
        self.filled.set(Some(setup.position));
        if let Err(error) = self.run_clients(setup, &record.clients).await {
            return self.wrong_answer("trial write", &error);
        }
        if let Some(finding) = self.violation.take() {
            return Verdict::Safety(finding);
        }

        let mut recorder = Recorder::new();
        let mut client = Orrery::connect(Rc::clone(self), FINAL_CLIENT);
        let last = {
            let mut last = pin!(run_final(&scenario.workload, &mut client, &mut recorder));
            tasks::before(self.liveness_end(), last.as_mut()).await
        };
        if let Some(finding) = self.violation.take() {
            return Verdict::Safety(finding);
        }
        let last = match last {
            Some(Ok(last)) => last,
            Some(Err(error)) => return self.wrong_answer("final read", &error),
            None if self.is_destroyed.get() => {
                // All earlier answers must still be right.
                engine::probe!("a cluster whose disks were destroyed gives no answer any more");
                return self.judgement(record, None);
            }
            None => return self.no_progress("a write and a read after the faults got no answer"),
        };
        record.clients.borrow_mut().push(recorder);
        let converged = self.converge().await;
        if let Some(finding) = self.violation.take() {
            return Verdict::Safety(finding);
        }
        if !converged && !self.is_destroyed.get() {
            return self.no_progress("the replicas did not reach the same position");
        }
        self.record(&Occurrence::Over);
        record.recovered = converged;
        self.judgement(record, Some(&last))
    }

    /// Ends all faults. A slow setup can call this early, and then it is called again after the clients.
    pub(super) fn begin_liveness(&self) {
        if self.peace.get().is_none() {
            self.peace.set(Some(tasks::now_ns()));
        }
        self.record(&Occurrence::Peace);
        let core = self.core();
        let is_good = |id| core.contains(&id) && !self.node(id).is_damaged();
        let has_quorum = self.operator.voters.borrow().iter().all(|voters| is_majority(voters, is_good));
        self.is_destroyed.set(self.scenario.mode == Mode::Unrestricted && !has_quorum);
        self.heal_everything(&core);
        self.recall_members();
    }

    /// The nodes that run at the end: those that the scenario names. If fewer than a quorum of them have undamaged
    /// logs, other undamaged nodes join them.
    fn core(&self) -> BTreeSet<u8> {
        let mut core = self.scenario.core.clone();
        for voters in &*self.operator.voters.borrow() {
            for &id in voters {
                let has_quorum = is_majority(voters, |id| core.contains(&id) && !self.node(id).is_damaged());
                if !has_quorum && !self.node(id).is_damaged() {
                    core.insert(id);
                }
            }
        }
        core
    }

    pub(crate) fn have_faults_ended(&self) -> bool {
        self.peace.get().is_some()
    }

    pub(super) fn liveness_end(&self) -> u64 {
        tasks::now_ns() + self.scenario.liveness_us * 1_000
    }

    /// The nodes that are not gone for good.
    pub(super) fn remaining(&self) -> Vec<u8> {
        (1..=self.scenario.nodes).filter(|&id| self.remains(id)).collect()
    }

    /// Whether a node is not gone for good.
    pub fn remains(&self, id: u8) -> bool {
        !self.node(id).gone.get()
    }

    /// Waits until all remaining nodes have applied the log up to the same index, and compares their data there.
    /// Returns false if that does not happen in time.
    async fn converge(&self) -> bool {
        let (end, eager_end) = (self.liveness_end(), tasks::now_ns() + EAGER_LOOKS_NS);
        while tasks::now_ns() < end {
            let core = self.remaining();
            for &id in &core {
                self.node(id).state.set(None);
                self.node(id).wanted.set(true);
            }
            self.one_turn().await;
            if tasks::now_ns() > eager_end && tasks::now_ns() + LATE_LOOK_NS < end {
                tasks::sleep_ns(LATE_LOOK_NS).await;
            }
            let states: Vec<_> = core.iter().filter_map(|&id| self.node(id).state.get()).collect();
            if states.len() == core.len() && states.iter().all(|state| state.0 == states[0].0) {
                let first = core[0];
                // Nodes that have applied the same log must hold the same data.
                for (&id, state) in core.iter().zip(&states) {
                    if state.1 != states[0].1 {
                        let place =
                            self.process(first).and_then(|node| self.first_difference(first, &node.borrow(), id));
                        let place = place.map(|place| format!("; {place}")).unwrap_or_default();
                        let message =
                            format!("nodes {first} and {id} hold different data at position {}{place}", state.0);
                        let evidence = self.differences([first, id], state.0).await;
                        self.report("replicas", "divergence", message, evidence, Some(id));
                    }
                }
                return true;
            }
        }
        false
    }

    /// Waits until each node has ended a turn, which its next tick causes at the latest. If its clock is slow, a tick
    /// can take twice as long.
    pub(super) async fn one_turn(&self) {
        tasks::sleep_ns(LOOK_NS + u64::from(self.scenario.engine.tick_ms) * 3_000_000).await;
    }

    /// Returns the first lines that only one of two nodes has at a log index.
    async fn differences(&self, nodes: [u8; 2], index: u64) -> Vec<String> {
        for id in nodes {
            self.node(id).asked.set(Some(index));
        }
        self.one_turn().await;
        let [one, other] = nodes.map(|id| self.node(id).contents.take());
        let only = |id: u8, here: &[String], there: &[String]| -> Vec<String> {
            let there: BTreeSet<&String> = there.iter().collect();
            let lines = here.iter().filter(|line| !there.contains(line)).take(SHOWN);
            lines.map(|line| format!("only node {id} has the {line}")).collect()
        };
        [only(nodes[0], &one, &other), only(nodes[1], &other, &one)].concat()
    }

    /// Runs the checkers of what the clients saw. Adds the number of their comparisons to `checks`.
    pub(super) fn judge_clients(
        &self,
        recorder: &Recorder,
        last: Option<&FinalRead>,
        checks: &mut Vec<(String, u64)>,
    ) -> Verdict {
        let mut verdict = Verdict::Pass;
        for check in scenarios::judge(&self.scenario, recorder, last) {
            checks.push((check.checker.to_string(), check.comparisons));
            let finding =
                |anomaly: &str, message: String, evidence| self.finding(check.checker, anomaly, message, evidence);
            match check.verdict {
                scenarios::Verdict::Pass => {}
                scenarios::Verdict::Fail { anomaly, mut evidence } => {
                    // The first line summarizes the rest.
                    let message = if evidence.is_empty() { String::new() } else { evidence.remove(0) };
                    let operations = recorder.ids(&check.operations);
                    return self.unexpected(Finding { operations, ..finding(&anomaly, message, evidence) });
                }
                scenarios::Verdict::GaveUp { reason } => {
                    // The next checkers still run, because a violation matters more than a check that gave up.
                    verdict = Verdict::GaveUp(finding("budget", reason, Vec::new()));
                }
            }
        }
        verdict
    }

    /// Runs all checkers. `last` is the final read, or `None` if a destroyed cluster did not answer it.
    fn judgement(&self, record: &mut Record, last: Option<&FinalRead>) -> Verdict {
        record.merge();
        record.all.stamps = self.stamps.take();
        for answer in &mut record.all.times {
            answer.time = self.era_at(answer.position).store_time(answer.time);
        }
        let stats = record.all.stats();
        record.checks.push(("raft".into(), self.monitor.borrow().comparisons()));
        if self.scenario.checks_all_data() {
            record.checks.push(("replicas".into(), u64::from(self.scenario.nodes)));
        }
        let of_cluster = record.checks.len();
        let mut verdict = self.judge_clients(&record.all, last, &mut record.checks);
        // The user's rules come last, because a bug of the engine can break them too.
        if verdict.is_pass() {
            verdict = self.judge_rules(record, last.is_some());
        }
        // A run that tested nothing must not pass.
        if verdict.is_pass() {
            if stats.ok == 0 || stats.commits == 0 {
                let message = format!("{} operations succeeded, {} of them writes", stats.ok, stats.commits);
                return Verdict::Vacuous(self.finding("vacuity", "no-operations", message, Vec::new()));
            }
            // If the disks were destroyed early, some checkers of the history have nothing to compare, but not all.
            let idle = |(_, comparisons): &&(String, u64)| *comparisons == 0;
            let history = record.checks.iter().skip(of_cluster).map(|(_, comparisons)| comparisons).sum::<u64>();
            if let Some((checker, _)) = record.checks.iter().find(idle).filter(|_| last.is_some() || history == 0) {
                let message = format!("the checker {checker} had nothing to compare");
                return Verdict::Vacuous(self.finding("vacuity", "no-comparisons", message, Vec::new()));
            }
        }
        verdict
    }

    /// A finding that is made now.
    pub(super) fn finding(&self, checker: &str, anomaly: &str, message: String, evidence: Vec<String>) -> Finding {
        Finding {
            checker: checker.to_string(),
            anomaly: anomaly.to_string(),
            message,
            evidence,
            event: self.digest.borrow().events(),
            time_us: tasks::now_ns() / 1_000,
            node: None,
            operations: Vec::new(),
        }
    }

    /// A client got an answer that no correct database gives. A violation that was found before explains more.
    pub(super) fn wrong_answer(&self, phase: &str, error: &SetupError) -> Verdict {
        if let Some(finding) = self.violation.take() {
            return Verdict::Safety(finding);
        }
        if let SetupError::Sql { error: cause, .. } = error
            && self.scenario.application().is_some()
            && matches!(cause.state, SqlState::UNDEFINED_TABLE | SqlState::INVALID_SCHEMA_NAME)
        {
            let message = format!("the schema `sim` is reserved, but a script has changed it: {error}");
            return Verdict::Vacuous(self.finding("vacuity", "reserved-schema", message, Vec::new()));
        }
        self.unexpected(self.finding("answers", phase, error.to_string(), Vec::new()))
    }

    /// The cluster was too slow without faults. A violation that was found before explains more.
    pub(super) fn no_progress(&self, message: &str) -> Verdict {
        if let Some(finding) = self.violation.take() {
            return Verdict::Safety(finding);
        }
        let nodes = (1..=self.scenario.nodes).map(|id| {
            let slot = self.node(id);
            let state = match (slot.gone.get(), slot.up.get()) {
                (true, _) => "gone",
                (_, true) if slot.status.get().is_none() => "still reads its disk to start",
                (_, true) => "up",
                (_, false) => "down",
            };
            let text = format!("{state}, life {}, applied {}", slot.lives.get(), slot.applied.get());
            Standing { id, status: slot.status.get().filter(|_| slot.up.get()), text }
        });
        let (summary, of_nodes) = describe(&nodes.collect::<Vec<Standing>>());
        let evidence = [self.system.waits(), of_nodes].concat();
        let message = format!("{message} within {} ms: {summary}", self.scenario.liveness_us / 1_000);
        Verdict::Liveness(self.finding("liveness", "no-progress", message, evidence))
    }
}
