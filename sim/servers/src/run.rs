//! Plays a scenario of servers from its beginning to its end.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt as _;
use madsim::runtime::Runtime;
use madsim::time::sleep;
use server::MemberState;
use sim_core::{Played, Purpose, isolation};
use tokio::sync::oneshot;

use super::direction;
use super::machines::{Machine, OUTSIDE, World, spawn_on};
use super::network::{elapsed, ip_of};
use super::record::Record;
use super::sql::Connection;
use super::{Scenario, Trial, life_cycle};
use crate::mixed::{AFTERMATH_NS, Cause, Failure, Mix, Then};
use sim_core::directed::Director;
use sim_core::event::What;
use sim_core::host::{stacks, thread_cpu_us};
use sim_core::verdict::{Finding, Verdict};

/// The time for a healthy cluster to agree on its members and its leader, in seconds. A new node may have to try twice.
const SETTLE_SECONDS: u64 = 45;

/// The mean time between two operations after the faults.
const CALM_PAUSE: Duration = Duration::from_millis(40);

/// Plays a world that `direct` leads. Also returns its result, if the run has passed.
pub fn play<T: Send + 'static>(
    system: &'static str,
    scenario: &Scenario,
    purpose: Purpose,
    direct: impl AsyncFnOnce(&Rc<World>) -> Result<T, Verdict> + Send + 'static,
) -> (Played<()>, Option<T>) {
    isolation::on_new_thread(stacks::ANY_STATEMENT, || {
        let (start_us, record) =
            (thread_cpu_us(), Rc::new(Record::new(purpose, scenario.fork, Director::new(&scenario.directions))));
        let ended = isolation::catch(|| simulate(scenario, &record, direct))
            .unwrap_or_else(|panic| Err(Verdict::Panic(record.finding("engine", "panic", panic))));
        let (outcome, result) = ended.map_or_else(|verdict| (verdict, None), |result| (Verdict::Pass, Some(result)));
        let mut played = record.sum_up(system, scenario.seed, outcome);
        played.report.cpu_us = thread_cpu_us() - start_us;
        (played, result)
    })
}

fn simulate<T: 'static>(
    scenario: &Scenario,
    record: &Rc<Record>,
    direct: impl AsyncFnOnce(&Rc<World>) -> Result<T, Verdict> + 'static,
) -> Result<T, Verdict> {
    scenario.environment.install();
    let mut config = madsim::Config::default();
    config.net.send_latency = Duration::from_micros(50)..Duration::from_micros(scenario.latency_us.into());
    let runtime = Runtime::with_seed_and_config(scenario.seed, config);
    let outside = runtime.create_node().ip(ip_of(OUTSIDE)).build();
    let world = Rc::new(World::new(scenario.clone(), Rc::clone(record)));
    runtime.block_on(async {
        let (verdict, judged) = oneshot::channel();
        spawn_on(&outside, async move {
            let outcome = tokio::select! {
                biased;
                violation = world.record.violation() => Err(violation),
                result = direct(&world) => result,
            };
            // A process frees what it holds only when its tasks are dropped.
            world.end();
            sleep(Duration::ZERO).await;
            assert!(verdict.send(outcome).is_ok(), "the run waits for it");
        });
        judged.await.expect("the outside is never killed")
    })
}

/// Starts the first node.
pub async fn found(world: &Rc<World>) -> Result<Rc<Machine>, Verdict> {
    let founder = world.add_machine(false);
    world.start(&founder);
    settle(world).await.map(|()| founder)
}

/// Lets the other nodes join.
pub async fn grow(world: &Rc<World>) -> Result<(), Verdict> {
    for _ in world.members().len()..world.scenario.nodes.into() {
        world.start(&world.add_machine(false));
    }
    settle(world).await
}

pub async fn direct(world: &Rc<World>) -> Result<(), Verdict> {
    let work = world.scenario.work();
    let mix = Mix::new(world, &work, world.scenario.shape());
    let founder = found(world).await?;
    set_up(world, &mix, &founder).await.map_err(|failure| {
        world.violation(Verdict::Liveness, "recovery", "setup", format!("a single node takes no tables: {failure}"))
    })?;
    if world.scenario.trials.contains(&Trial::FailedJoin) {
        Trial::FailedJoin.judge(world, life_cycle::failed_join(world, &founder).await)?;
    }
    if world.scenario.trials.contains(&Trial::InterruptedJoin) && world.scenario.nodes > 1 {
        Trial::InterruptedJoin.judge(world, life_cycle::interrupted_join(world).await)?;
    }
    grow(world).await?;
    let mut sessions = mix.sessions();
    let calm = work.resized(world.scenario.calm_operations.min(world.scenario.operations));
    let then = if calm.operations.is_empty() { Then::Leave } else { Then::Stay };
    let clients = mix.run(&mut sessions, &work, world.scenario.duration(), then);
    direction::during(world, futures_util::future::join(clients, disturb(world)).map(drop)).await;
    if then == Then::Stay {
        end_faults(world).await?;
        sleep(Duration::from_nanos(AFTERMATH_NS)).await;
        world.record.note("the calm phase begins".into());
        mix.run(&mut sessions, &calm, CALM_PAUSE * calm.operations.len() as u32, Then::Leave).await;
    }
    recover(world, async |connection| mix.audit(Box::new(connection)).await).await?;
    world.judge_overdue().await?;
    judge(world, &mix)?;
    for trial in world.scenario.trials.iter().filter(|trial| trial.fits(world)) {
        world.causes.note_fault(Cause::Outage);
        world.causes.note_fault(Cause::FullDisk);
        trial.hold(world).await?;
        recover(world, async |connection| mix.write_and_read(Box::new(connection)).await).await?;
    }
    judge(world, &mix)?;
    world.judge_at_rest().await
}

async fn set_up(world: &World, mix: &Mix<'_>, founder: &Machine) -> Result<(), Failure> {
    let mut connection = Connection::open(world, founder).await?;
    connection.query("CREATE TABLE trials (k int PRIMARY KEY, v text); INSERT INTO trials VALUES (0, '')").await?;
    mix.set_up(&mut connection).await
}

fn judge(world: &World, mix: &Mix<'_>) -> Result<(), Verdict> {
    match mix.judge() {
        checkers::Verdict::Pass { comparisons } => {
            world.record.compared("lists", comparisons);
            Ok(())
        }
        checkers::Verdict::Fail(violation) => {
            let finding = world.record.finding("lists", &violation.anomaly, violation.message);
            Err(Verdict::Safety(Finding { evidence: violation.evidence, ..finding }))
        }
        checkers::Verdict::GaveUp { reason, .. } => Err(world.violation(Verdict::GaveUp, "lists", "budget", reason)),
    }
}

/// Runs the faults, until all of them have ended.
pub async fn disturb(world: &Rc<World>) {
    let mut begun = Vec::new();
    for step in &world.scenario.steps {
        sleep(Duration::from_millis(step.after_ms.into())).await;
        if world.record.keeps_fault() {
            begun.push(madsim::task::spawn_local(step.happen(Rc::clone(world))));
        }
    }
    // An order can wait for a server that no fault starts again.
    for fault in begun {
        let end = world.within(u64::from(u16::MAX), async || {
            world.members().iter().filter(|_| fault.is_finished()).for_each(|machine| world.start(machine));
            fault.is_finished()
        });
        assert!(end.await, "each fault ends");
    }
}

/// Heals the hardware, and waits for the cluster to recover. Soon afterwards, the faults so far explain no more errors.
pub async fn end_faults(world: &Rc<World>) -> Result<(), Verdict> {
    world.record.event(None, What::Peace);
    world.heal();
    settle(world).await?;
    world.causes.note_recovery(elapsed().as_nanos() as u64);
    Ok(())
}

/// Ends all faults. Then each node must serve this client.
async fn recover<'w>(
    world: &'w Rc<World>,
    client: impl AsyncFn(Connection<'w>) -> Result<(), Failure>,
) -> Result<(), Verdict> {
    end_faults(world).await?;
    let mut last = String::new();
    let serves = async || {
        if !last.is_empty() && settle(world).await.is_err() {
            return true;
        }
        for machine in world.members() {
            let visit = async { client(Connection::open(world, &machine).await?).await };
            if let Err(failure) = visit.await {
                last = format!("a new client of n{} still gets {failure}", machine.number);
                return false;
            }
        }
        true
    };
    if !world.within(SETTLE_SECONDS, serves).await {
        return Err(world.violation(Verdict::Liveness, "recovery", "unavailable", last));
    }
    settle(world).await
}

/// Starts the servers that are down. Waits until all are voters, and know each other's addresses and the same leader.
pub async fn settle(world: &Rc<World>) -> Result<(), Verdict> {
    let mut obstacle = None;
    let is_settled = async || {
        world.members().iter().for_each(|machine| world.start(machine));
        obstacle = find_obstacle(world).await;
        obstacle.is_none()
    };
    world.within(SETTLE_SECONDS, is_settled).await;
    world.record.compared("recovery", 1);
    obstacle.map_or(Ok(()), |obstacle| {
        let message = format!("{SETTLE_SECONDS} s after the last fault, {obstacle}");
        Err(world.violation(Verdict::Liveness, "recovery", "unsettled", message))
    })
}

async fn find_obstacle(world: &World) -> Option<String> {
    let members = world.members();
    if let Some(machine) = members.iter().find(|machine| !machine.is_ready()) {
        return Some(format!("n{} is not ready", machine.number));
    }
    let ids: BTreeSet<u8> = members.iter().filter_map(|machine| machine.id.get()).collect();
    if let Some(id) = ids.intersection(&world.removed.borrow()).next() {
        return Some(format!("node {id} still runs, although its removal was reported as done"));
    }
    let mut leaders = BTreeSet::new();
    for machine in &members {
        let Some(status) = world.status(machine).await else {
            return Some(format!("n{} does not tell its status", machine.number));
        };
        let is_sound = |member: &&server::Member| member.state == MemberState::Voter && member.is_connected;
        let sound: BTreeSet<u8> = status.members.iter().filter(is_sound).map(|member| member.id).collect();
        leaders.insert(status.leader);
        if !status.is_ready || sound != ids || status.members.len() > ids.len() || leaders.len() > 1 {
            let list = |ids: &BTreeSet<u8>| ids.iter().map(u8::to_string).collect::<Vec<_>>().join(", ");
            let leader = status.leader.map_or("no leader".into(), |id| format!("the leader {id}"));
            let (ids, sound, known, number) = (list(&ids), list(&sound), status.members.len(), machine.number);
            let readiness = if status.is_ready { "" } else { "is not ready, and " };
            return Some(format!(
                "the nodes have the ids {ids}, but n{number} {readiness}knows {known} members, {leader}, and the connected voters {sound}"
            ));
        }
        for other in &members {
            let address = Some(other.peer_address().to_string());
            if !status.members.iter().any(|member| Some(member.id) == other.id.get() && member.peer_address == address)
            {
                return Some(format!("n{} does not know the present address of n{}", machine.number, other.number));
            }
        }
    }
    None
}
