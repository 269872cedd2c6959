//! The trials in which one node disagrees with the others: about the log, the data, or the time.

use sim_core::in_words;
use std::collections::BTreeSet;
use std::ops::Bound::Unbounded;
use std::rc::Rc;
use std::time::Duration;

use engine::sql::{AsOf, SqlState};
use engine::storage::{self, Batch, Storage};
use madsim::time::sleep;

use super::faults::cut;
use super::machines::{Machine, World};
use super::network::{ip_of, true_time};
use super::run::settle;
use super::sql::Connection;
use super::trials::{Broken, require};
use crate::mixed::Failure;

const DAY_MS: i64 = 86_400_000;

/// Longer than the tolerance of clocks, and than the time in which the nodes notice a jump.
const CLOCK_PAUSE: Duration = Duration::from_secs(2);

/// Tries again while the cluster elects a leader.
pub(super) async fn write(world: &World, machine: &Machine, value: &str) -> Result<(), Broken> {
    let update = format!("UPDATE trials SET v = '{value}' WHERE k = 0");
    let is_written = async || query(world, machine, &update).await.is_ok();
    require(world.within(30, is_written).await, || format!("n{} takes no write", machine.number))
}

async fn query(world: &World, machine: &Machine, sql: &str) -> Result<String, Failure> {
    Ok(Connection::open(world, machine).await?.query(sql).await?.concat())
}

async fn read(world: &World, machine: &Machine) -> Option<String> {
    query(world, machine, "SELECT v FROM trials").await.ok()
}

/// Starts a machine until it answers, and checks its first answer.
async fn require_first_answer(world: &Rc<World>, machine: &Rc<Machine>, expected: &str) -> Result<(), Broken> {
    let mut answer = None;
    let answers = async || {
        world.start(machine);
        answer = read(world, machine).await;
        answer.is_some()
    };
    world.within(45, answers).await;
    require(answer.as_deref() == Some(expected), || {
        in_words!("n{} reads {answer:?} instead of {expected}", machine.number)
    })
}

async fn stop(world: &World, machine: &Machine) -> Result<(), Broken> {
    machine.ask_to_end();
    require(world.within(10, async || !machine.is_running()).await, || "a server does not end".into())
}

pub(super) async fn old_image(world: &Rc<World>) -> Result<(), Broken> {
    let odd = world.leader().await.ok_or_else(|| Broken("a healthy cluster has no leader".into()))?;
    let (inside, others): (Vec<_>, Vec<_>) = world.members().into_iter().partition(|other| Rc::ptr_eq(other, &odd));
    // A quorum is about to forget its promises, which breaks the rules of Raft.
    world.end_monitoring();
    for other in &others {
        other.disk.save_image();
    }
    write(world, &odd, "lost").await?;
    cut(world, &inside, &others, true);
    for other in &others {
        other.kill();
    }
    if world.below(2) == 0 {
        stop(world, &odd).await?;
    }
    for other in &others {
        assert!(other.disk.restore_image(), "the image was saved");
        world.start(other);
    }
    write(world, &others[0], "kept").await?;
    odd.is_odd.set(true);
    world.network.cut(BTreeSet::new());
    require_first_answer(world, &odd, "kept").await?;
    odd.is_odd.set(false);
    Ok(())
}

pub(super) async fn divergence(world: &Rc<World>, odd: &Rc<Machine>) -> Result<(), Broken> {
    // A comparison reads one step in each tick. The deadline below is for the pace of a real server.
    for knob in engine::knob::all().into_iter().filter(|knob| knob.name.starts_with("node.comparison_")) {
        knob.set(knob.default);
    }
    write(world, odd, "genuine").await?;
    stop(world, odd).await?;
    odd.disk.restart();
    forge(odd).map_err(|error| Broken(format!("the store of a stopped server cannot be changed: {error}")))?;
    odd.disk.process_crash();
    odd.is_odd.set(true);
    world.start(odd);
    if world.below(2) == 0 && world.within(5, async || read(world, odd).await.is_some()).await {
        let result = world.remote(odd).transfer(odd.id.get()).await;
        world.record.note(format!("the transfer to the odd node: {}", if result.is_ok() { "done" } else { "refused" }));
    }
    let is_noticed = async || {
        let is_outvoted = |status: server::Status| {
            let state = status.checks.map(|checks| checks.replica);
            state == Some(server::ReplicaState::Outvoted) && !status.is_ready && status.leader != Some(status.id)
        };
        let is_outvoted = world.status(odd).await.is_some_and(is_outvoted);
        // A snapshot may have replaced the store.
        read(world, odd).await.map_or(is_outvoted, |value| value == "genuine")
    };
    require(world.within(30, is_noticed).await, || format!("n{} serves or leads with a forged row", odd.number))?;
    odd.kill();
    require_first_answer(world, odd, "genuine").await?;
    odd.is_odd.set(false);
    Ok(())
}

/// Changes a row through the storage engine, so that no checksum of a file notices it.
fn forge(machine: &Machine) -> Result<(), storage::Error> {
    let mut store = machine.open_store()?;
    let mut batch = Batch::default();
    for pair in store.scan((Unbounded, Unbounded)) {
        let (key, mut value) = pair?;
        if let Some(start) = value.windows(7).position(|bytes| bytes == b"genuine") {
            value[start] = b'G';
            batch.set(key, value);
        }
    }
    assert!(!batch.operations.is_empty(), "the store has the row");
    store.apply(batch)?;
    store.flush()?;
    store.close()
}

pub(super) async fn wrong_clock(world: &Rc<World>, odd: &Machine) -> Result<(), Broken> {
    let members = world.members();
    // The clocks have drifted apart. Tomorrow is later than all of them.
    for machine in &members {
        world.network.set_clock(ip_of(machine.number), DAY_MS);
    }
    sleep(CLOCK_PAUSE).await;
    write(world, odd, "before").await?;
    sleep(CLOCK_PAUSE).await;
    let before = AsOf::Time(true_time().saturating_add_signed(DAY_MS - 1_000));
    // A single node cannot know that its clock is behind, so only a time that was read is closed to its later commits.
    if members.len() == 1 {
        require_past(world, before, "before", false).await?;
    }
    let error_ms = [-365 * DAY_MS, -600_000, 600_000, 365 * DAY_MS][world.below(4)];
    world.record.note(format!("the clock of n{} is off by {error_ms} ms", odd.number));
    for (error_ms, value, may_refuse) in [(error_ms, "wrong", members.len() == 2), (0, "mended", false)] {
        world.network.set_clock(ip_of(odd.number), DAY_MS + error_ms);
        if world.below(2) == 0 {
            odd.kill();
            settle(world).await?;
        }
        write(world, odd, value).await?;
        sleep(CLOCK_PAUSE).await;
        require_past(world, AsOf::Ago(1_000), value, may_refuse).await?;
    }
    require_past(world, before, "before", members.len() == 1).await
}

async fn require_past(world: &World, as_of: AsOf, expected: &str, may_refuse: bool) -> Result<(), Broken> {
    for machine in world.members() {
        let answer = query(world, &machine, &format!("SELECT v FROM trials AS OF SYSTEM TIME {as_of}")).await;
        let fails_with = |state: SqlState| answer.as_ref().is_err_and(|failure| failure.state() == Some(state));
        let is_right = answer.as_ref().is_ok_and(|value| value == expected)
            || may_refuse && fails_with(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE)
            || world.scenario.retention < 1_000 && fails_with(SqlState::SNAPSHOT_TOO_OLD);
        require(is_right, || in_words!("as of {as_of}, n{} reads {answer:?} instead of {expected}", machine.number))?;
    }
    Ok(())
}
