//! The trials in which an operator replaces or moves nodes, makes a mistake with a directory, or loses a new node.

use sim_core::in_words;
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use engine::raft::{NodeId, Raft};
use madsim::time::sleep;

use super::machines::{Machine, World};
use super::odd_node::write;
use super::run::settle;
use super::trials::{Broken, copy_files, require};

/// A new node has its id and its log after fewer operations of its disk.
const OPERATIONS_OF_A_JOIN: u32 = 40;

/// How far a new node has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum JoinStep {
    Enrolled,
    Following,
    Installing,
    Reinstated,
    /// Its log has its promotion, but it has told nobody.
    Promoted,
}

impl JoinStep {
    const ALL: [Self; 5] = [Self::Enrolled, Self::Following, Self::Installing, Self::Reinstated, Self::Promoted];

    fn of(raft: &Raft) -> Self {
        match raft.leader() {
            None if raft.is_recovering() => Self::Enrolled,
            _ if raft.lacks_state() => Self::Installing,
            _ if raft.is_recovering() => Self::Following,
            _ if raft.members().has_voter(raft.id()) => Self::Promoted,
            _ => Self::Reinstated,
        }
    }
}

/// What a trial has in store for the join of a machine.
#[derive(Default)]
pub(super) struct Join {
    /// The setting `replace`.
    pub replaces: Cell<Option<NodeId>>,
    fatal_step: Cell<Option<JoinStep>>,
    died_as: Cell<Option<NodeId>>,
    /// The power fails once, when the node has installed a snapshot for so many turns.
    pub spared_turns_of_install: Cell<Option<usize>>,
}

impl Join {
    /// Returns whether the machine dies now, before it sends the messages of its turn.
    pub fn dies_in_turn(&self, raft: &Raft) -> bool {
        let dies = self.fatal_step.get().is_some_and(|step| JoinStep::of(raft) >= step);
        self.died_as.set(dies.then(|| raft.id()));
        let spared = self.spared_turns_of_install.get().filter(|_| raft.lacks_state());
        spared.inspect(|turns| self.spared_turns_of_install.set(turns.checked_sub(1)));
        dies || spared == Some(0)
    }
}

pub(super) async fn failed_join(world: &Rc<World>, member: &Machine) -> Result<(), Broken> {
    let joiner = world.add_machine(false);
    // The last step is the hardest to survive.
    let step = JoinStep::ALL.get(world.below(2 * JoinStep::ALL.len())).copied().unwrap_or(JoinStep::Promoted);
    joiner.join.fatal_step.set(Some(step));
    world.start(&joiner);
    world.within(45, async || !joiner.is_running()).await;
    let id = joiner.join.died_as.get().ok_or_else(|| Broken(in_words!("a join does not reach the step {step:?}")))?;
    world.record.note(in_words!("n{} has died for good as node {id}, at the step {step:?}", joiner.number));
    joiner.discard();
    write(world, member, "after a failed join").await?;
    let is_removed = async || world.remote(member).remove(id).await.is_ok();
    require(world.within(30, is_removed).await, || format!("node {id} cannot be removed after its failed join"))
}

pub(super) async fn interrupted_join(world: &Rc<World>) -> Result<(), Broken> {
    let joiner = world.add_machine(false);
    let mut operations = 0;
    while operations < OPERATIONS_OF_A_JOIN && joiner.id.get().is_none() {
        operations += 1 + world.below(4) as u32;
        world.start(&joiner);
        joiner.disk.crash_after(operations);
        world.within(2, async || joiner.is_ready() || !joiner.disk.is_running()).await;
        world.cut_power(&joiner);
    }
    Ok(settle(world).await?)
}

pub(super) async fn replacement(world: &Rc<World>, machine: &Machine) -> Result<(), Broken> {
    world.cut_power(machine);
    machine.disk.wipe();
    let lost = machine.id.take();
    if world.below(2) == 0 {
        machine.move_ports();
        machine.join.replaces.set(lost);
    }
    // A cluster has not settled while it has a member without a machine.
    Ok(settle(world).await?)
}

/// The operator removes a member, in half of the runs the newest one, and a new node joins.
pub(super) async fn succession(world: &Rc<World>, machine: &Rc<Machine>) -> Result<(), Broken> {
    let newest = world.members().into_iter().max_by_key(|member| member.id.get()).expect("a cluster has members");
    let leaving = if world.below(2) == 0 { &newest } else { machine };
    let id = leaving.id.get().expect("a member has an id");
    leaving.health.may_leave.set(true);
    let staying = world.members().into_iter().find(|member| member.number != leaving.number).expect("there are two");
    let is_removed = async || world.remote(&staying).remove(id).await.is_ok() || !leaving.is_running();
    require(world.within(30, is_removed).await, || format!("node {id} cannot be removed"))?;
    world.removed.borrow_mut().insert(id);
    settle(world).await?;
    let successor = world.add_machine(false);
    world.start(&successor);
    settle(world).await?;
    require(successor.is_ready(), || format!("after the removal of node {id}, a new node is taken for a removed one"))
}

/// Two members come back on each other's machine, as pods do that have exchanged their addresses. Neither is a copy.
pub(super) async fn exchange(world: &Rc<World>, machine: &Rc<Machine>) -> Result<(), Broken> {
    let other = world.members().into_iter().find(|member| member.number != machine.number).expect("there are two");
    machine.kill();
    other.kill();
    machine.disk.exchange_files(&other.disk);
    machine.id.swap(&other.id);
    machine.store.swap(&other.store);
    world.start(machine);
    sleep(Duration::from_millis(world.below(4_000) as u64)).await;
    Ok(settle(world).await?)
}

/// The volume of a member is not mounted for two starts.
pub(super) async fn empty_founder(world: &Rc<World>, machine: &Rc<Machine>) -> Result<(), Broken> {
    // The monitor knows only one cluster.
    world.end_monitoring();
    let id = machine.id.get();
    machine.kill();
    machine.disk.power_loss();
    machine.disk.save_image();
    machine.disk.wipe();
    machine.is_odd.set(true);
    let repeats_init = world.below(4) == 0;
    if repeats_init {
        machine.disk.restart();
        let files = machine.unlock().expect("the disk has no faults");
        server::hosting::found_on(files, "empty".as_ref(), &*world.runtime)
            .map_err(|error| Broken(error.to_string()))?;
        machine.disk.process_crash();
    }
    for _ in 0..2 {
        if repeats_init {
            world.start(machine);
        } else {
            world.start_joining(machine, Vec::new());
        }
        let has_ended = world.within(10, async || !machine.is_running()).await;
        require(has_ended, || format!("n{} serves a second cluster at the address of a member", machine.number))?;
    }
    assert!(machine.disk.restore_image(), "the image was saved");
    machine.id.set(id);
    machine.is_odd.set(false);
    Ok(())
}

/// An original that loses its place ends, which fails the run.
pub(super) async fn copies(world: &Rc<World>, machine: &Rc<Machine>) -> Result<(), Broken> {
    let mut originals = vec![Rc::clone(machine), world.any_member()];
    originals.dedup_by_key(|original| original.number);
    let twins: Vec<_> = originals.iter().map(|_| world.add_machine(true)).collect();
    for (original, twin) in originals.iter().zip(&twins) {
        copy_files(&original.disk, &twin.disk);
        twin.store.set(original.store.get());
    }
    let start_twins = || {
        for twin in &twins {
            twin.forget_refusal();
            world.start_joining(twin, twins.iter().map(|twin| twin.peer_address().to_string()).collect());
        }
    };
    let kill_originals = || originals.iter().for_each(|original| original.kill());
    let are_refused =
        async || twins.iter().all(|twin| twin.was_refused(|error| matches!(error, server::Error::Copied { .. })));
    start_twins();
    if world.below(2) == 0 {
        sleep(Duration::from_millis(world.below(100) as u64)).await;
    }
    kill_originals();
    sleep(Duration::from_millis(300 + world.below(700) as u64)).await;
    settle(world).await?;
    require(world.within(20, &are_refused).await, || "a copy runs beside its original".into())?;
    if world.below(2) == 0 {
        kill_originals();
    }
    start_twins();
    require(world.within(5, &are_refused).await, || "a copy that was refused runs at its next start".into())
}
