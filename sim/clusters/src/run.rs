//! Plays a scenario, and sums it up.

use std::cell::RefCell;

use checkers::history::Outcome as Answer;
use serde::Serialize;
use sim_clients::Judgement;
use sim_core::host::thread_cpu_us;
use sim_core::isolation;
use sim_core::report::{Counts, Report, Undone};
use sim_core::verdict::Verdict;
use sim_supervisor::cluster::{Branch, Destroyed, EventKind, Exit, Line, Outcome};
use sim_supervisor::stack::{CoreFile, Inspection};

use crate::error::Error;
use crate::faults::Kind;
use crate::race::{self, Statements};
use crate::scenario::Scenario;
use crate::site::Site;
use crate::timeline::{Timeline, What, printable};
use crate::{NAME, account, plan, stacks, verdict, worker, workers};

/// How many runs may be filmed to find two that differ.
const FILMED_RUNS: usize = 4;

const BLIND: &str = "caveat: the server lacked PostgreSQL's functions that tell its commits. So a state between two commits that are \
    under way together may have gone unchecked";

pub(crate) struct Run {
    pub report: Report<Remarks>,
    pub timeline: Timeline,
    pub statements: Statements,
    pub destroyed: Vec<Destroyed>,
    pub core: Option<CoreFile>,
}

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Remarks {
    /// Those whose hashes differ from the scenario's.
    changed_programs: Vec<String>,
    /// What the judge could not check.
    left_out: Vec<String>,
}

impl Undone for Remarks {
    fn lines(&self, _: &Counts) -> Vec<(&'static str, String)> {
        let changed = self.changed_programs.iter().map(|name| ("exact replay", format!("{name} has changed")));
        changed.chain(self.left_out.iter().map(|check| ("check", check.clone()))).collect()
    }
}

impl Run {
    /// Plays a failure a second time. A program can escape the supervisor, for example by `rdrand` in code that it unpacks.
    pub fn confirmed(scenario: &Scenario) -> Self {
        let mut run = Self::once(scenario, None);
        if !run.report.outcome.is_pass() {
            let second =
                Self::or_gave_up(scenario, Self::try_once(scenario, None, Some(stacks::inspection(scenario, &run))));
            // Only the evidence of the second run is richer.
            let repeats = second.report.digest == run.report.digest
                && second.report.outcome.signature() == run.report.outcome.signature();
            let first_failure = run.report.outcome.clone();
            if repeats {
                run = Self {
                    report: Report { cpu_us: run.report.cpu_us + second.report.cpu_us, ..second.report },
                    ..second
                };
            } else {
                let reports = RefCell::new(vec![second.report, run.report]);
                let next = || reports.borrow_mut().pop().unwrap_or_else(|| Self::once(scenario, None).report);
                run.report = isolation::twice(next);
            }
            if let (Verdict::Determinism(found), Some(failure)) = (&mut run.report.outcome, first_failure.finding()) {
                found.evidence.push(format!("  {}", failure.message));
                found.evidence.extend(failure.evidence.iter().map(|line| format!("  {line}")));
                let difference = first_difference(scenario).unwrap_or_else(|error| error.to_string());
                found.evidence.extend(difference.lines().map(printable));
            }
        }
        race::examine(scenario, &mut run);
        run
    }

    pub fn once(scenario: &Scenario, branch: Option<Branch>) -> Self {
        Self::or_gave_up(scenario, Self::try_once(scenario, branch, None))
    }

    fn or_gave_up(scenario: &Scenario, result: Result<Self, Error>) -> Self {
        result.unwrap_or_else(|error| {
            let timeline = Timeline::default();
            let outcome = Verdict::GaveUp(verdict::finding("supervisor", "error", &error.to_string(), &timeline));
            Self {
                report: Report { outcome, ..Report::new(scenario.seed, NAME) },
                timeline,
                statements: Statements::default(),
                destroyed: Vec::new(),
                core: None,
            }
        })
    }

    pub fn try_once(
        scenario: &Scenario,
        branch: Option<Branch>,
        inspection: Option<Inspection>,
    ) -> Result<Self, Error> {
        let site = Site::of(&scenario.cluster)?;
        let start_us = thread_cpu_us();
        let mut plan = plan::of(scenario, &site.paths);
        (plan.branch, plan.inspection) = (branch, inspection);
        let (outcome, worker_us) = worker::play(&plan, &site.disks)?;
        // From here on, each aimed fault names the node that it has hit.
        let scenario = &Scenario { faults: outcome.faults.clone(), ..scenario.clone() };

        let (workers, judges) = (workers::places(&scenario.cluster), outcome.clients.len() - plan.judges.len());
        let of_history = outcome.clients[..judges].iter().enumerate().filter(|(place, _)| !workers.contains(place));
        let mut history: Vec<&Line> = of_history.flat_map(|(_, client)| &client.output).collect();
        history.sort_by_key(|line| line.time);
        let text: String = history.iter().flat_map(|line| [&line.text, "\n"]).collect();
        let judgement = scenario.cluster.judge()?.check(text.as_bytes());
        let timeline = Timeline::of(scenario, &outcome, &history, judgement.as_ref().ok());
        let mut statements = judgement.as_ref().map(|it| statements_of(it, &timeline)).unwrap_or_default();
        stacks::add_sources(&mut statements.run, &outcome.sightings.sends);
        let account = judgement.as_ref().map(|it| account::of(scenario, &outcome, it, &timeline)).unwrap_or_default();
        let report = Report {
            outcome: verdict::of(&scenario.cluster, &outcome, &judgement, &account, &timeline, &mut statements),
            account,
            probes: judgement.iter().filter(|it| it.is_blind).map(|_| (BLIND.to_owned(), 1)).collect(),
            digest: format!("{:016x}", outcome.digest),
            counts: count(scenario, &outcome, &timeline, &statements),
            checks: judgement.as_ref().map(checks).unwrap_or_default(),
            remarks: Remarks {
                changed_programs: site.changed(&scenario.hashes),
                left_out: judgement.map(|it| it.left_out).unwrap_or_default(),
            },
            cpu_us: worker_us + thread_cpu_us() - start_us,
            ..Report::new(scenario.seed, NAME)
        };
        Ok(Self { report, timeline, statements, destroyed: outcome.destroyed, core: outcome.sightings.core })
    }
}

fn statements_of(Judgement { verdict, interleaving, told, .. }: &Judgement, timeline: &Timeline) -> Statements {
    let mut run = interleaving.clone();
    run.shift(timeline.work_us.unwrap_or(0) * 1_000);
    let blamed =
        if let sim_clients::Verdict::Violated(symptom) = verdict { symptom.transactions.clone() } else { Vec::new() };
    Statements { run, blamed, told: told.clone() }
}

/// Names the first call in which two runs differ. Films are large, so only these further runs have them.
fn first_difference(scenario: &Scenario) -> Result<String, Error> {
    let site = Site::of(&scenario.cluster)?;
    let mut plan = plan::of(scenario, &site.paths);
    plan.is_filmed = true;
    let film = || worker::play(&plan, &site.disks).map(|(outcome, _)| outcome.film.expect("the run is filmed"));
    let first = film()?;
    for _ in 1..FILMED_RUNS {
        if let (difference, false) = sim_supervisor::compare_films(&first, &film()?) {
            return Ok(format!("in two further runs, {difference}"));
        }
    }
    Ok(format!("{FILMED_RUNS} further runs made the same calls, so the first different one is unknown"))
}

fn checks(judgement: &Judgement) -> Vec<(String, u64)> {
    let first = [(judgement.checker, judgement.comparisons)];
    first.iter().chain(&judgement.other_checks).map(|&(name, count)| (name.to_owned(), count)).collect()
}

fn count(scenario: &Scenario, outcome: &Outcome, timeline: &Timeline, statements: &Statements) -> Counts {
    let mut counts = Counts {
        events: outcome.counts.calls,
        virtual_us: timeline.end_us,
        syncs: outcome.counts.syncs,
        faults_not_fired: scenario.faults.len() as u64,
        ..Counts::default()
    };
    let mut faults = vec![
        ("slow disk call", outcome.counts.slow_disk_calls),
        ("failed disk call", outcome.counts.failed_disk_calls),
        ("reset connection", outcome.counts.resets),
    ];
    faults.extend(outcome.events.iter().filter_map(|event| match event.kind {
        EventKind::Aimed { cue: Some(_), .. } => Some(("fault on cue", 1)),
        EventKind::ClientStruck { is_kill, .. } => Some((if is_kill { Kind::Kill } else { Kind::Pause }.name(), 1)),
        EventKind::MaintenanceExited { exit: Exit::Code(0), .. } => Some(("maintenance", 1)),
        EventKind::MaintenanceExited { .. } => Some(("failed maintenance", 1)),
        _ => None,
    }));
    if scenario.cluster.file_on_postgres().is_some() {
        let kills = faults.iter().filter(|(name, _)| *name == Kind::Kill.name()).count();
        let lost = statements.run.statements().filter(|it| it.is_lost()).count();
        faults.push((Kind::Reset.name(), lost.saturating_sub(kills) as u64));
    }
    let mut faulty_until_us = 0;
    for entry in &timeline.entries {
        match entry.what {
            What::Fault { kind, until_us, .. } => {
                faults.push((kind.name(), 1));
                counts.faults_not_fired -= 1;
                faulty_until_us = faulty_until_us.max(until_us);
            }
            What::Exit { .. } => faults.push(("exit of a server", 1)),
            What::Operation { answer: Answer::Ok, writes, .. } => {
                counts.ok += 1;
                counts.committed += u64::from(writes);
                counts.committed_under_fault += u64::from(writes && entry.at_us < faulty_until_us);
            }
            What::Operation { answer: Answer::Failed, .. } => counts.failed += 1,
            What::Operation { answer: Answer::Unknown, .. } => counts.unknown += 1,
            What::Unrest | What::Peace | What::Event | What::Start | What::Log => {}
        }
    }
    for (name, count) in faults.into_iter().filter(|(_, count)| *count > 0) {
        *counts.faults.entry(name.into()).or_default() += count;
    }
    counts
}
