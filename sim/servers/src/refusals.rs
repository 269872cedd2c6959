//! The trials of what the manual promises to refuse: orders that would harm the cluster, and a start on a log that was cut short.

use sim_core::in_words;
use std::rc::Rc;
use std::time::Duration;

use engine::disk::{Disk as _, File as _};
use madsim::time::sleep;
use server::OperatorError;
use sim_harness::LOG;

use super::machines::{Machine, World};
use super::odd_node::write;
use super::run::settle;
use super::trials::{Broken, require};

/// The time in which the others notice that a process has ended.
const NOTICE: Duration = Duration::from_secs(2);

/// A new node asks to replace a member that runs.
pub(super) async fn needless_replacement(world: &Rc<World>, machine: &Rc<Machine>) -> Result<(), Broken> {
    let joiner = world.add_machine(true);
    joiner.join.replaces.set(machine.id.get());
    world.start_joining(&joiner, vec![world.any_member().peer_address().to_string()]);
    world.within(3, async || joiner.is_ready() || !joiner.is_running()).await;
    let has_joined = joiner.is_ready();
    joiner.kill();
    require(!has_joined && machine.is_running(), || format!("n{} was replaced while it ran", machine.number))?;
    write(world, machine, "not replaced").await
}

/// The operator removes a node that runs, while so many others are down that only a bare majority is left.
pub(super) async fn last_majority(world: &Rc<World>) -> Result<(), Broken> {
    let leader = world.settled_leader().await?;
    let mut members = world.members();
    members.sort_by_key(|member| member.number != leader.number);
    // With an even number of voters, a majority without one of its nodes is still a majority of the rest.
    if members.len().is_multiple_of(2) {
        return Ok(());
    }
    let (running, down) = members.split_at(members.len() / 2 + 1);
    for machine in down {
        machine.kill();
    }
    sleep(NOTICE).await;
    let [asked, removed] = [(); 2].map(|()| &running[world.below(running.len())]);
    let answer = world.remote(asked).remove(removed.id.get().expect("a member has an id")).await;
    let is_refused = matches!(answer, Err(OperatorError::Refused(_)));
    require(is_refused, || in_words!("a removal that leaves no majority has got {answer:?}"))?;
    write(world, asked, "not removed").await
}

/// A server shuts down, and an interrupted copy of its directory loses the end of the log. That must not pass for a torn write.
pub(super) async fn cut_log(world: &Rc<World>, machine: &Rc<Machine>) -> Result<(), Broken> {
    let is_survivable = world.within(5, async || super::damage::is_survivable(world, machine)).await;
    if !is_survivable {
        return Ok(());
    }
    write(world, machine, "before a shutdown").await?;
    machine.ask_to_end();
    require(world.within(10, async || !machine.is_running()).await, || "a server does not end".into())?;
    machine.disk.restart();
    // The file can have unused space behind the end that this marker names.
    let files = machine.disk.files();
    let end = files.iter().find_map(|(path, _)| path.strip_prefix("raft/closed.")?.split_once('.')?.1.parse().ok());
    let end = end.ok_or_else(|| Broken("a clean shutdown has not noted where the log ends".into()))?;
    let cut = || {
        let log = machine.disk.open(LOG)?;
        log.set_len(world.below(end) as u64)?;
        log.sync()
    };
    machine.disk.unseen(cut).expect("unseen operations have no faults");
    machine.disk.process_crash();
    machine.health.expect_lost_log();
    Ok(settle(world).await?)
}
