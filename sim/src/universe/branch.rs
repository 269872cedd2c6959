//! Lets a cluster follow the [branch](sim_core::branch) of its scenario.
//!
//! A released [`Scenario`] can get no new field, so it stores the branch among its knobs. No seed draws these knobs, because their
//! defaults are their least values. Shrinking removes them like any others.

use scenarios::{FaultKind, FaultsMode, Scenario};
use sim_core::branch::{Branch, Crash, PendingBranch};

use super::system::System;
use super::{Universe, tasks};
use crate::hardware::draw::below;

engine::knob!(PROBE = "branch.probe", 0, at least 0);
engine::knob!(EARLIER_PASSES = "branch.earlier_passes", 0, at least 0);
engine::knob!(SEED = "branch.seed", 0, at least 0);
engine::knob!(CRASH = "branch.crash", 0, at least 0);

/// By the value of the knob `branch.crash`.
const CRASHES: [Option<Crash>; 3] = [None, Some(Crash::Kill), Some(Crash::PowerLoss)];

/// A power loss that waits for the disk comes within so many operations.
const DISK_OPERATIONS: u64 = 8;

pub(crate) fn branched(mut scenario: Scenario, branch: Branch) -> Scenario {
    let has = |crash| scenario.faults.iter().any(|fault| crash_of(&fault.kind) == Some(crash));
    // With light faults, at most one node may be down at a time.
    let branch = branch.restricted(|crash| scenario.faults_mode == FaultsMode::Full && has(crash));
    let knobs = [
        ("branch.probe", branch.probe as usize),
        ("branch.earlier_passes", branch.earlier_passes as usize),
        ("branch.seed", branch.seed as usize),
        ("branch.crash", CRASHES.iter().position(|crash| *crash == branch.crash).expect("all are listed")),
    ];
    let changed = knobs.into_iter().filter(|(_, value)| *value > 0);
    scenario.knobs.extend(changed.map(|(name, value)| (name.to_owned(), value)));
    scenario
}

fn crash_of(kind: &FaultKind) -> Option<Crash> {
    match kind {
        FaultKind::Crash { power_loss: false, after_disk_ops: None, .. }
        | FaultKind::CrashLoop { power_loss: false, .. } => Some(Crash::Kill),
        FaultKind::Crash { .. } | FaultKind::CrashLoop { .. } => Some(Crash::PowerLoss),
        _ => None,
    }
}

/// The branch in the knobs of this thread, which the system must have set.
pub(super) fn pending(run_seed: u64) -> PendingBranch {
    let crash = CRASHES.get(CRASH.get()).copied().flatten();
    let branch = Branch::new(PROBE.get() as u32, EARLIER_PASSES.get() as u32, SEED.get() as u32, crash);
    PendingBranch::new((branch.probe > 0).then_some(branch), run_seed)
}

impl<S: System> Universe<S> {
    /// To be called after a node has worked, because probes are counted for all nodes together.
    pub(super) fn branch_if_due(&self, node: u8) {
        let Some((mut dice, crash)) = self.pending_branch.take_if_due(None) else { return };
        self.reseed(&mut dice);
        let Some(crash) = crash.filter(|_| !self.have_faults_ended()) else { return };
        let power_loss = crash == Crash::PowerLoss;
        let waits_for_disk = power_loss && below(&mut dice, 2) == 0;
        let after_disk_ops = waits_for_disk.then(|| below(&mut dice, DISK_OPERATIONS) as u32);
        let fault = FaultKind::Crash { node, after_disk_ops, power_loss };
        if waits_for_disk {
            self.inject(&fault);
        } else {
            // The node is in the middle of its step.
            self.plan(tasks::now_ns(), move |universe| universe.inject(&fault));
        }
        self.plan_restart(node);
    }
}
