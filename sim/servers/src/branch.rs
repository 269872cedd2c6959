//! Lets a cluster of servers follow the [branch](sim_core::branch) of its scenario.
//!
//! Until its moment, a branch must equal the run without it. So it starts no task and sets no timer before then.

use std::rc::Rc;

use sim_core::branch::{Branch, Crash};
use sim_core::machine::scaled;

use super::machines::{Machine, World};
use super::record::skip_random_numbers;
use super::{Fault, Scenario, Step};
use sim_hardware::draw::Draw as _;

const LONGEST_DOWNTIME_MS: u64 = 2_000;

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
    /// To be called after a machine has worked. Returns whether a probe has triggered a fault, of a step, a test or the branch.
    pub(super) fn check_probes(&self, machine: &Rc<Machine>) -> bool {
        let has_triggered = self.triggers.check_probes(machine);
        let is_directed = self.direct(machine);
        self.branch_if_due(machine) || has_triggered || is_directed
    }

    /// Returns whether the machine is about to crash.
    fn branch_if_due(&self, machine: &Rc<Machine>) -> bool {
        let Some((mut dice, crash)) = self.branch.take_if_due(Some(&self.record.overlaps)) else {
            return false;
        };
        self.record.note(format!("the run branches at n{}", machine.number));
        skip_random_numbers(&mut dice);
        for member in self.members() {
            member.disk.reseed(dice.draw());
        }
        let for_ms = scaled(&mut dice, LONGEST_DOWNTIME_MS) as u16;
        self.dice.replace(dice);
        let Some(crash) = crash.filter(|_| !machine.is_guest) else { return false };
        let step = Step::at_probe(fault_of(crash), for_ms);
        self.orders.send((step, Rc::clone(machine), None))
    }
}
