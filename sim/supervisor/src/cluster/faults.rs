//! Begins and ends the faults of a plan.
//!
//! No fault undoes anything. At each change, the conditions of all hosts are computed anew from the faults that are under way.
//! So faults may overlap in any way, and each can be removed alone.

use std::ops::Range;
use std::time::Duration;

use sim_hardware::draw::{Dice, Draw as _};

use super::hosts::Role;
use super::phases::Cluster;
use super::{Destroyed, DiskCall, EventKind, FaultKind};
use crate::recording::{Fault, Model};
use crate::tracer::{Conditions, Congestion, Delay, Result};

/// How long a fault waits for its call.
const TRIGGER_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    Ahead,
    /// It waits for its cue, and is then ahead again as a plain fault.
    Aiming {
        skip: u32,
        until: Duration,
    },
    /// It begins at such a call of this node, once `skip` more have passed.
    Armed {
        node: usize,
        call: DiskCall,
        skip: u32,
    },
    Active {
        since: Duration,
        until: Duration,
    },
    Over,
}

impl Cluster<'_> {
    fn kinds(&self) -> impl Iterator<Item = (&FaultKind, Stage)> {
        self.faults.iter().map(|fault| &fault.kind).zip(self.stages.iter().copied())
    }

    pub fn is_lost(&self, own: usize) -> bool {
        self.kinds()
            .any(|(kind, stage)| stage != Stage::Ahead && matches!(kind, FaultKind::Loss { node, .. } if *node == own))
    }

    /// Whether a command can start on a node.
    pub fn can_run(&self, own: usize) -> bool {
        use FaultKind::{Kill, Pause, PowerLoss, Upgrade};
        let mut active = self.kinds().filter(|(_, stage)| matches!(stage, Stage::Active { .. }));
        let is_stopped = active.any(
            |(kind, _)| matches!(kind, Kill { node, .. } | PowerLoss { node, .. } | Pause { node } | Upgrade { node, .. } if *node == own),
        );
        !is_stopped && !self.is_lost(own)
    }

    /// A fault is named by its node and its time, because its position changes when another one is removed.
    fn dice(&self, fault: usize, node: usize) -> Dice {
        Dice::of([self.hosts.tracer.seed, u64::MAX, node as u64, self.plan.faults[fault].at.as_nanos() as u64])
    }

    /// When a fault enters its next stage.
    fn due(&self, fault: usize) -> Option<Duration> {
        let at = self.origin + self.faults[fault].at;
        let due = match self.stages[fault] {
            Stage::Ahead => at,
            Stage::Armed { .. } => at + TRIGGER_TIMEOUT,
            Stage::Aiming { until, .. } | Stage::Active { until, .. } => until,
            Stage::Over => return None,
        };
        Some(due.min(self.limit))
    }

    pub fn advance_faults(&mut self) -> Result<()> {
        use FaultKind::{Kill, PowerLoss};
        while let Some((due, fault)) = (0..self.stages.len()).filter_map(|fault| Some((self.due(fault)?, fault))).min()
            && self.poll_time(due)
        {
            match (self.stages[fault], &self.faults[fault].kind) {
                (Stage::Ahead, FaultKind::Aimed { aim, .. }) => {
                    self.stages[fault] = Stage::Aiming { skip: aim.skip, until: due + aim.timeout };
                }
                (Stage::Aiming { .. }, _) => self.settle(fault, None),
                (
                    Stage::Ahead,
                    &(Kill { node, before: Some(call), skip } | PowerLoss { node, before: Some(call), skip }),
                ) => {
                    self.enter(fault, Stage::Armed { node, call, skip });
                }
                (Stage::Ahead | Stage::Armed { .. }, _) => self.begin(fault)?,
                _ => {
                    self.record(EventKind::FaultEnded { fault });
                    self.enter(fault, Stage::Over);
                    if let FaultKind::Upgrade { node, .. } = self.faults[fault].kind {
                        self.kill(node)?;
                    }
                    if let FaultKind::Loss { then: Some(action), .. } = &self.plan.faults[fault].kind {
                        self.actions.insert(fault, (action, self.time()));
                    }
                }
            }
        }
        Ok(())
    }

    /// A node stands before a call for which a fault has waited.
    pub fn trigger(&mut self, caller: usize, kind: DiskCall) -> Result<()> {
        for fault in 0..self.stages.len() {
            if let Stage::Armed { node, call, skip } = &mut self.stages[fault]
                && (*node, *call) == (caller, kind)
            {
                let Some(rest) = skip.checked_sub(1) else { return self.begin(fault) };
                *skip = rest;
            }
        }
        Ok(())
    }

    fn begin(&mut self, fault: usize) -> Result<()> {
        let own = &self.plan.faults[fault];
        self.record(EventKind::FaultBegan { fault });
        self.enter(fault, Stage::Active { since: self.time(), until: self.time().saturating_add(own.duration) });
        if let FaultKind::Action(action) = &own.kind {
            self.actions.insert(fault, (action, self.time()));
        }
        match self.faults[fault].kind {
            FaultKind::Kill { node, .. } => self.kill(node)?,
            FaultKind::Upgrade { node, is_graceful } => {
                self.hosts.upgraded.insert(node);
                match self.hosts.jobs.get(&Role::Server(node)) {
                    Some(&server) if is_graceful => self.hosts.tracer.terminate_job(server)?,
                    _ => self.kill(node)?,
                }
            }
            FaultKind::Loss { node, .. } => self.power_off(node)?,
            FaultKind::PowerLoss { node, .. } => {
                self.power_off(node)?;
                let mut dice = self.dice(fault, node);
                let model = Model { names: self.plan.names, zero_tails: self.plan.zero_tails };
                let lost = self.hosts.tracer.lose_unsynced(node, model, &mut dice)?;
                self.record(EventKind::Destroyed {
                    node,
                    changes: lost.iter().map(|(_, text)| text.clone()).collect(),
                });
                self.destroyed.extend(lost.into_iter().map(|(change, text)| Destroyed { node, change, text }));
                self.hosts.reboot(node)?;
            }
            FaultKind::Reset { node, ppm } => {
                let salt = self.dice(fault, node).draw();
                self.hosts.tracer.reset_connections(node, ppm, salt);
            }
            // The others are only conditions.
            _ => {}
        }
        Ok(())
    }

    fn kill(&mut self, node: usize) -> Result<()> {
        while let Some(&role) = self.hosts.jobs.keys().find(|role| role.node() == Some(node)) {
            self.stop(role)?;
        }
        Ok(())
    }

    fn power_off(&mut self, node: usize) -> Result<()> {
        self.kill(node).map(|()| self.hosts.tracer.forget_connections(node))
    }

    fn enter(&mut self, fault: usize, stage: Stage) {
        self.stages[fault] = stage;
        let hosts = 0..self.hosts.addresses.len();
        let mut all: Vec<_> =
            hosts.map(|host| Conditions { is_off: self.is_lost(host), ..Conditions::default() }).collect();
        for (fault, stage) in self.stages.iter().enumerate() {
            match *stage {
                Stage::Armed { node, call, .. } => all[node].breakpoints.push(call),
                Stage::Active { since, until } => self.add_conditions(fault, since..until.min(self.limit), &mut all),
                Stage::Ahead | Stage::Aiming { .. } | Stage::Over => {}
            }
        }
        for (host, conditions) in all.into_iter().enumerate() {
            self.hosts.tracer.set_conditions(host, conditions);
        }
    }

    fn add_conditions(&self, fault: usize, span: Range<Duration>, all: &mut [Conditions]) {
        match self.faults[fault].kind {
            FaultKind::PowerLoss { node, .. } => all[node].is_off = true,
            FaultKind::Pause { node } => all[node].is_paused = true,
            FaultKind::Partition { ref cuts } => {
                let hosts =
                    |side| side..if side < self.plan.nodes.len() { side + 1 } else { self.hosts.addresses.len() };
                for &(from, to) in cuts {
                    hosts(from).for_each(|host| all[host].cut_from.extend(hosts(to)));
                }
            }
            FaultKind::SlowNetwork { node, longest, split_ppm } => {
                all[node].extra_latency += longest;
                all[node].split_ppm = all[node].split_ppm.max(split_ppm);
            }
            FaultKind::Congestion { node } => {
                let salt = self.dice(fault, node).draw();
                all[node].congestions.push(Congestion { senders: 0..self.plan.nodes.len(), span, salt });
            }
            FaultKind::SlowDisk { node, ref calls, ppm, longest } => {
                all[node].slow_calls.extend(calls.iter().map(|call| (*call, Delay { ppm, longest })));
            }
            FaultKind::FailingDisk { node, failure, ppm } => all[node].failing_calls.push((failure.fault(), ppm)),
            FaultKind::FailingReads { node, ppm } => all[node].failing_calls.push((Fault::Read, ppm)),
            FaultKind::ClockJump { node, millis } => all[node].jump_millis += millis,
            FaultKind::ClockDrift { node, ppm } => all[node].drift_ppm = all[node].drift_ppm.saturating_add(ppm),
            FaultKind::Starve { node, ppm, longest } => {
                all[node].starvation.push((self.dice(fault, node).draw(), Delay { ppm, longest }));
            }
            FaultKind::Kill { .. }
            | FaultKind::Upgrade { .. }
            | FaultKind::Loss { .. }
            | FaultKind::Reset { .. }
            | FaultKind::Action(_)
            | FaultKind::Aimed { .. } => {}
        }
    }
}
