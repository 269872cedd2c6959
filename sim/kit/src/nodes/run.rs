//! Leads a world through the three phases of a run, and judges it.

use std::ops::Range;

use checkers::linearizability::second_opinion;
use sim_core::event::What;
use sim_core::host::thread_cpu_us;
use sim_core::record::Record;
use sim_core::report::{Report, disk_faults};
use sim_core::verdict::{Finding, Verdict};
use sim_core::{Played, Purpose, isolation};

use super::scenario::Scenario;
use super::world::{Timer, World};
use super::{Node, Request};
use crate::workloads::{self, Violation, Workload};

/// How long a client waits before another one asks the next node.
const RETRY_NS: u64 = 100_000_000;
/// So nodes without faults have 30 seconds for an answer.
const ATTEMPTS: u32 = 300;
/// The numbers of the writes after the faults begin here, above those of any scenario.
const FIRST_FINAL_NUMBER: u32 = 1_000_000;

pub(super) fn play<N: Node>(scenario: &Scenario<Request<N>>, purpose: Purpose) -> Played<()> {
    let start_us = thread_cpu_us();
    crate::hooks::begin_universe(scenario.seed);
    let mut world = World::<N>::new(scenario, Record::new(purpose, scenario.fork));
    let mut second_opinions = None;
    // The panics of nodes are caught where they are called. This is for a user's own workload.
    let judged = isolation::catch(|| {
        let result = phases(&mut world, scenario);
        let mut checked = N::WORKLOAD.judge(&world.clients.calls);
        match N::WORKLOAD.second_opinion(&world.clients.calls, checked.is_pass()) {
            Some(workloads::Verdict::Pass { comparisons }) => second_opinions = Some(comparisons),
            Some(disagreement @ workloads::Verdict::Fail(_)) => checked = disagreement,
            Some(workloads::Verdict::GaveUp { .. }) | None => {}
        }
        judge(&world, checked, result)
    });
    let (outcome, comparisons) =
        judged.unwrap_or_else(|message| (Verdict::Panic(world.record.finding("workload", "panic", message)), 0));
    let mut played = finish(world).sum_up(Report {
        outcome,
        checks: vec![(N::Workload::NAME.into(), comparisons)],
        cpu_us: thread_cpu_us() - start_us,
        probes: engine_base::probe::counts().into_iter().map(|(name, hits)| (name.into(), hits)).collect(),
        ..Report::new(scenario.seed, N::Workload::NAME)
    });
    played.report.checks.extend(second_opinions.map(|count| (second_opinion::NAME.into(), count)));
    // Without a request, a shrunk trace would be vacuous once its bug is fixed.
    played.idle.extend(scenario.requests.is_empty().then_some(N::Workload::NAME));
    played
}

/// Returns which calls are those of the scenario.
fn phases<N: Node>(world: &mut World<N>, scenario: &Scenario<Request<N>>) -> Result<Range<usize>, Verdict> {
    let read = |_| N::WORKLOAD.read_all();
    ask_until_answered(world, "never-ready", read)?;

    let first = world.clients.calls.len();
    world.record.event_as(format_args!("the workload begins"), None, || What::Unrest);
    world.network.set_faults_enabled(true);
    world.active_faults = usize::from(scenario.message_faults_ppm > 0);
    for planned in &scenario.requests {
        world.schedule(planned.at_us * 1_000, Timer::Ask(planned.node, planned.request.clone()));
    }
    for episode in &scenario.faults {
        world.schedule(episode.at_us * 1_000, Timer::Begin(episode.clone()));
    }
    world.run_for(scenario.end_us() * 1_000 + RETRY_NS)?;

    world.record.event_as(format_args!("all faults have ended"), None, || What::Peace);
    world.network.set_faults_enabled(false);
    world.active_faults = 0;
    // A read comes first, because the write could hide a loss.
    ask_until_answered(world, "no-recovery", read)?;
    ask_until_answered(world, "no-recovery", |attempt| N::WORKLOAD.write(FIRST_FINAL_NUMBER + attempt))?;
    ask_until_answered(world, "no-recovery", read)?;
    Ok(first..first + scenario.requests.len())
}

/// Asks the nodes in turn, since it may be that only a leader answers.
fn ask_until_answered<N: Node>(
    world: &mut World<N>,
    anomaly: &str,
    request: impl Fn(u32) -> Request<N>,
) -> Result<(), Verdict> {
    let first = world.clients.calls.len();
    for (attempt, node) in (0..ATTEMPTS).zip((1..=world.size()).cycle()) {
        world.schedule(0, Timer::Ask(node, request(attempt)));
        world.run_for(RETRY_NS)?;
        if world.clients.calls[first..].iter().any(|call| call.response.is_some()) {
            return Ok(());
        }
    }
    let seconds = u64::from(ATTEMPTS) * RETRY_NS / 1_000_000_000;
    let message = format!("no node has answered {:?} within {seconds} s without faults", request(0));
    Err(Verdict::Liveness(world.record.finding("progress", anomaly, message)))
}

/// Returns the verdict and the number of comparisons. A wrong answer comes first, because it precedes whatever has ended
/// the run.
fn judge<N: Node>(
    world: &World<N>,
    checked: workloads::Verdict,
    result: Result<Range<usize>, Verdict>,
) -> (Verdict, u64) {
    let World { record, clients, .. } = world;
    let vacuous = |anomaly, message: &str| Verdict::Vacuous(record.finding("vacuity", anomaly, message.into()));
    match (checked, result) {
        (workloads::Verdict::Fail(Violation { checker, anomaly, message, evidence, at, .. }), _) => {
            let finding = record.finding(checker, &anomaly, message);
            (Verdict::Safety(Finding { evidence, time_us: at.unwrap_or(finding.time_us), ..finding }), record.counts.ok)
        }
        (_, Err(verdict)) => (verdict, 0),
        (workloads::Verdict::GaveUp { reason, comparisons }, _) => {
            (Verdict::GaveUp(record.finding(N::Workload::NAME, "undecided", reason)), comparisons)
        }
        (workloads::Verdict::Pass { comparisons: 0 }, _) => {
            (vacuous("no-comparisons", "the checker had nothing to compare"), 0)
        }
        (workloads::Verdict::Pass { comparisons }, Ok(planned)) => {
            if clients.calls[planned].iter().any(|call| call.response.is_some()) {
                (Verdict::Pass, comparisons)
            } else {
                (vacuous("no-operations", "no request of the workload was answered"), comparisons)
            }
        }
    }
}

/// Ends all processes, and adds what the hardware has counted to the record.
fn finish<N: Node>(mut world: World<N>) -> Record {
    for id in 1..=world.size() {
        world.kill(id);
    }
    let mut record = world.record;
    for machine in &world.machines {
        let disk = machine.disk.counters();
        record.counts.syncs += disk.syncs;
        for (name, count) in disk_faults(&disk) {
            record.count_fault(name, count);
        }
    }
    let network = world.network.counters();
    record.count_fault("message lost", network.lost);
    record.count_fault("message duplicated", network.duplicated + network.replayed);
    record.count_fault("message delayed", network.reordered);
    record.counts.messages = network.delivered;
    record.counts.unknown = world.clients.calls.len() as u64 - record.counts.ok - record.counts.failed;
    record
}
