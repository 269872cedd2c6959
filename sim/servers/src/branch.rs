//! Lets a cluster of servers follow the [branch](sim_core::branch) of its scenario.
//!
//! Until its moment, a branch must equal the run without it. So it starts no task and sets no timer before then.

use std::cell::Cell;
use std::rc::Rc;

use sim_core::branch::{Branch, Crash, PendingBranch};
use sim_core::machine::scaled;
use tokio::sync::oneshot::{self, Sender};

use super::machines::{Machine, World};
use super::record::skip_random_numbers;
use super::{Fault, Scenario, Step};
use sim_hardware::draw::Draw as _;

const LONGEST_DOWNTIME_MS: u64 = 2_000;

type AimedFault = (Step, Rc<Machine>);

pub(super) struct BranchState {
    pending: PendingBranch,
    /// Has a receiver only while faults may happen.
    crash: Cell<Option<Sender<AimedFault>>>,
}

impl BranchState {
    pub fn new(scenario: &Scenario) -> Self {
        Self { pending: PendingBranch::new(scenario.branch, scenario.seed), crash: Cell::new(None) }
    }
}

pub(super) fn branched(scenario: Scenario, branch: Branch) -> Scenario {
    let branch = branch.restricted(|crash| scenario.steps.iter().any(|step| step.fault == fault_of(crash)));
    Scenario { branch: Some(branch), ..scenario }
}

fn fault_of(crash: Crash) -> Fault {
    match crash {
        Crash::Kill => Fault::Kill,
        Crash::PowerLoss => Fault::PowerLoss,
    }
}

impl World {
    /// To be called after a machine has worked. Returns whether a probe has triggered a fault, of a step or of the branch.
    pub(super) fn check_probes(&self, machine: &Rc<Machine>) -> bool {
        let has_triggered = self.triggers.check_probes(machine);
        self.branch_if_due(machine) || has_triggered
    }

    /// Returns whether the machine is about to crash.
    fn branch_if_due(&self, machine: &Rc<Machine>) -> bool {
        let Some((mut dice, crash)) = self.branch.pending.take_if_due(Some(&self.record.overlaps)) else {
            return false;
        };
        self.record.note(format!("the run branches at m{}", machine.number));
        skip_random_numbers(&mut dice);
        for member in self.members() {
            member.disk.reseed(dice.draw());
        }
        let for_ms = scaled(&mut dice, LONGEST_DOWNTIME_MS) as u16;
        self.dice.replace(dice);
        let Some(crash) = crash.filter(|_| !machine.is_guest) else { return false };
        let step = Step::at_probe(fault_of(crash), for_ms);
        self.branch.crash.take().is_some_and(|sender| sender.send((step, Rc::clone(machine))).is_ok())
    }
}

/// Runs the phase in which the branch may crash a machine, and waits for the end of that crash.
pub(super) async fn allowing_crash(world: &Rc<World>, phase: impl Future<Output = ()>) {
    let (sender, receiver) = oneshot::channel::<AimedFault>();
    world.branch.crash.set(Some(sender));
    let mut phase = Box::pin(phase);
    let aimed = tokio::select! {
        biased;
        () = &mut phase => return,
        aimed = receiver => aimed,
    };
    let (step, machine) = aimed.expect("the world keeps the sender until it is used");
    world.is_disturbed.set(true);
    futures_util::future::join(phase, step.strike(world, &machine)).await;
}
