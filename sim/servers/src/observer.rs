//! Follows the turns of one server process: calls the checkers, triggers faults, and lets the time of the disk pass.

use sim_harness::standing::Standing;
use std::rc::Rc;
use std::time::Duration;

use checkers::Violation;
use checkers::raft::Monitor;
use engine::node::{Ready, Repair};
use engine::raft::Role;
use madsim::time::sleep;
use server::hosting::Observer;
use sim_core::in_words;
use sim_core::machine::scaled;

use super::hold::Hold;
use super::machines::{Machine, World};
use super::network::elapsed;
use crate::mixed::Cause;
use sim_core::verdict::{Finding, Verdict};
use sim_hardware::draw::{Dice, chance};
use sim_harness::checks::{gauges, locks, monitor};

pub(super) type Node = engine::node::Node;

/// Small knobs multiply the calls of a disk, which says nothing about a real server. So a healthy disk takes at most a tenth of
/// an election timeout for a turn. Longer waits are faults.
const LONGEST_TURN_US: u64 = 50_000;

/// The longest pause between two steps of work on the store, unless a fault holds it.
const LONGEST_HOLD_MS: u64 = 1_000;

pub(super) struct ProcessObserver {
    world: Rc<World>,
    machine: Rc<Machine>,
    /// The steps of the lock table when it was checked last.
    lock_steps: u64,
    /// Set for a new node until it has applied something.
    is_empty_learner: bool,
    chores: Hold,
    dice: Dice,
}

impl ProcessObserver {
    pub fn new(world: &Rc<World>, machine: &Rc<Machine>) -> Self {
        Self {
            world: Rc::clone(world),
            machine: Rc::clone(machine),
            lock_steps: 0,
            is_empty_learner: false,
            chores: Hold::default(),
            dice: world.new_dice(),
        }
    }

    fn report(&self, report: impl FnOnce(&mut Monitor) -> Result<(), Violation>) {
        if !self.machine.is_guest {
            let result = self.world.monitor.borrow_mut().as_mut().map_or(Ok(()), report);
            self.judge(result);
        }
    }

    fn judge(&self, result: Result<(), Violation>) {
        let Err(Violation { checker, anomaly, message, evidence, .. }) = result else { return };
        // Its copies of the logs may be incomplete now.
        self.world.end_monitoring();
        let record = &self.world.record;
        record.note(format!("found on n{}: {message}", self.machine.number));
        record.fail(Verdict::Safety(Finding { evidence, ..record.finding(checker, &anomaly, message) }));
    }

    /// A leader can promote a learner as soon as that has ended its recovery.
    fn check_readiness(&mut self, node: &Node) {
        self.is_empty_learner &= node.machine().applied() == 0;
        if self.is_empty_learner && !node.is_recovering() {
            let message = format!("n{} offers its vote before it has any data", self.machine.number);
            self.world.record.fail(self.world.violation(Verdict::Safety, "members", "early-vote", message));
        }
    }

    /// A log or a store must survive crashes by itself. The peers would repair it, and so hide the loss from all other checks.
    fn check_loss(&self, repair: &Repair) {
        let Self { world, machine, .. } = self;
        let has_lost = match repair {
            Repair::Nothing => false,
            // A node that joins begins without a log.
            Repair::LogLost(None) => machine.id.get().is_some(),
            Repair::LogLost(Some(_)) | Repair::StoreRebuilt(_) => true,
        };
        world.record.compared("durability", 1);
        if machine.health.has_cut_log.take() && !matches!(repair, Repair::LogLost(_)) {
            let message = format!("n{} has not noticed that its log was cut after a clean shutdown", machine.number);
            world.record.fail(world.violation(Verdict::Safety, "durability", "unnoticed-loss", message));
        }
        if has_lost && machine.health.is_intact() && !machine.is_odd.get() {
            let message = in_words!("n{} has lost data that no fault has damaged: {repair:?}", machine.number);
            world.record.fail(world.violation(Verdict::Safety, "durability", "corruption", message));
        }
    }
}

impl Observer for ProcessObserver {
    fn opened(&mut self, node: &Node) {
        self.check_loss(node.repaired());
        self.machine.health.note_start();
        self.is_empty_learner = self.machine.id.get().is_none() && node.is_recovering();
        self.report(|monitor| monitor::opened(monitor, node));
    }

    fn holds_chores(&mut self) -> bool {
        let Some(jobs) = self.world.scenario.environment.jobs else { return false };
        if !self.world.is_disturbed.get() || self.machine.is_guest {
            return false;
        }
        if !self.chores.is_held() && chance(&mut self.dice, jobs.held_ppm) {
            self.chores.extend(Duration::from_millis(scaled(&mut self.dice, LONGEST_HOLD_MS)));
        }
        self.chores.is_held() || self.machine.jobs_held.is_held()
    }

    fn before_sync(&mut self, node: &Node) {
        if self.world.scenario.environment.disks.is_some() {
            self.machine.disk_clock.advance(&self.machine.disk, elapsed());
        }
        self.check_readiness(node);
        self.report(|monitor| monitor::before_sync(monitor, node.raft()));
    }

    fn after_sync(&mut self, node: &Node, ready: &Ready) {
        let standing = Standing::of(node);
        self.world
            .record
            .show(Some(self.machine.number), standing.events_since(self.machine.standing.replace(standing)));
        self.report(|monitor| monitor::after_sync(monitor, node, ready, &self.machine.disk));
        if self.lock_steps != node.lock_steps() {
            self.lock_steps = node.lock_steps();
            self.judge(locks::check(node));
        }
        tracing::trace!(at = ?elapsed(), "n{} ends a turn: {}", self.machine.number, describe(node));
        if !self.world.has_collected.get() {
            self.world.has_collected.set(node.machine().store().watermark() > 0);
        }
        if node.is_building_index() {
            self.world.causes.note_moment(Cause::IndexBuild, elapsed().as_nanos() as u64);
        }
        if node.raft().role() == Role::Leader {
            self.machine.led_at.set(Some(elapsed()));
        }
        self.machine.health.note_turn(node.raft(), &self.machine.disk);
        self.machine.has_open_stage.set(node.machine().store().oldest_staged().is_some());
        let inspected = self.machine.inspection.borrow_mut().continue_on(node, &self.machine.disk);
        self.judge(inspected);
        if self.machine.join.dies_in_turn(node.raft()) {
            self.machine.disk.power_loss();
        }
    }

    async fn wait_for_disk(&mut self) {
        let Self { world, machine, .. } = self;
        world.halt_without_power(machine).await;
        let busy_us = machine.disk.take_busy_us();
        let has_triggered = world.check_probes(machine);
        // The timers of madsim take a millisecond at least, which would be too much for a few reads.
        let takes_time = world.scenario.environment.disks.is_some_and(|disks| busy_us >= disks.sync_us.into());
        let wait_us = (has_triggered || takes_time && !machine.is_guest).then_some(busy_us.min(LONGEST_TURN_US));
        machine.disk_clock.skip(busy_us - wait_us.unwrap_or(0));
        if let Some(wait_us) = wait_us {
            sleep(Duration::from_micros(wait_us)).await;
        }
        if busy_us > 0 {
            machine.disk_stalled.wait().await;
        }
    }
}

fn describe(node: &Node) -> String {
    let raft = node.raft();
    let (role, term, commit) = (raft.role(), raft.term(), raft.commit_index());
    let applied = node.machine().applied();
    let watermark = node.machine().store().watermark();
    let gauges = gauges::of_requests(node, 0).into_iter().filter(|gauge| gauge.value > 0);
    let gauges: Vec<_> = gauges.map(|gauge| (gauge.name, gauge.value)).collect();
    format!("{role:?} in term {term}, committed {commit}, applied {applied}, watermark {watermark}, {gauges:?}")
}
