//! Lets a cluster follow the [branch](sim_core::branch) of its scenario.

use scenarios::{FaultKind, FaultsMode, Scenario};
use sim_core::branch::{Branch, Crash};

use super::{Universe, tasks};
use crate::hardware::draw::below;

/// A power loss that waits for the disk comes within so many operations.
const DISK_OPERATIONS: u64 = 8;

pub(crate) fn branched(scenario: Scenario, branch: Branch) -> Scenario {
    let has = |crash| scenario.faults.iter().any(|fault| crash_of(&fault.kind) == Some(crash));
    // With light faults, at most one node may be down at a time.
    let branch = branch.restricted(|crash| scenario.faults_mode == FaultsMode::Full && has(crash));
    Scenario { branch: Some(branch), ..scenario }
}

fn crash_of(kind: &FaultKind) -> Option<Crash> {
    match kind {
        FaultKind::Crash { power_loss: false, after_disk_ops: None, .. }
        | FaultKind::CrashLoop { power_loss: false, .. } => Some(Crash::Kill),
        FaultKind::Crash { .. } | FaultKind::CrashLoop { .. } => Some(Crash::PowerLoss),
        _ => None,
    }
}

impl Universe {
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
            self.plan(tasks::now_ns(), move |universe| _ = universe.inject(&fault));
        }
        self.plan_restart(node);
    }
}
