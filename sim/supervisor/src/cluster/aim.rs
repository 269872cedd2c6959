//! Faults whose node and moment are decided during the run.
//!
//! An aimed fault waits for its *cue*, and then turns into a plain fault. Faults with the same time, cue and target see the same
//! cue, so they hit one node in a fixed rhythm, and yet each can be removed alone.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::faults::Stage;
use super::hosts::Role;
use super::phases::Cluster;
use super::{EventKind, FaultKind};
use crate::tracer::{Activity, Result};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Aim {
    /// Within the fault, this node and the target change places.
    pub node: usize,
    pub target: Target,
    pub cue: Option<Cue>,
    /// How many cues it lets pass.
    pub skip: u32,
    /// After this time, it goes on without its cue.
    pub timeout: Duration,
    /// From the cue to the beginning of the fault.
    pub delay: Duration,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Target {
    /// [`Aim::node`]. The other targets fall back on it.
    #[default]
    Named,
    /// The node that leads at the cue: see [`Plan::leader_line`](super::Plan::leader_line).
    Leader,
    /// Whichever node gives the cue.
    Any,
}

/// Something that happens at the target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Cue {
    /// Bytes of a client reach it.
    Request,
    /// Its bytes reach a client.
    Reply,
    /// Bytes of another node reach it.
    Message,
    /// Likewise, but they are the first since that node got a request. So they most likely pass the request on.
    ForwardedRequest,
    /// Its server prints a line that contains this text.
    Line(String),
    /// Its server prints a line unlike all its earlier ones. Words with digits are not compared.
    UnusualLine,
    /// A maintenance command starts on it.
    Maintenance,
    /// Its server starts, after a crash or an exit.
    Start,
    /// One of its programs passes the probe with this message.
    Probe(String),
}

impl FaultKind {
    /// `None` for a fault that cannot be aimed. A command fits only the node for which it was written.
    pub(super) fn with_swapped(&self, one: usize, other: usize) -> Option<Self> {
        let swap = |node: &mut usize| {
            if *node == one {
                *node = other;
            } else if *node == other {
                *node = one;
            }
        };
        let mut kind = self.clone();
        match &mut kind {
            Self::Partition { cuts } => cuts.iter_mut().flat_map(|(from, to)| [from, to]).for_each(swap),
            Self::Kill { node, .. }
            | Self::PowerLoss { node, .. }
            | Self::Pause { node }
            | Self::Upgrade { node, .. }
            | Self::SlowNetwork { node, .. }
            | Self::Congestion { node }
            | Self::Reset { node, .. }
            | Self::SlowDisk { node, .. }
            | Self::FailingDisk { node, .. }
            | Self::FailingReads { node, .. }
            | Self::ClockJump { node, .. }
            | Self::ClockDrift { node, .. }
            | Self::Starve { node, .. } => swap(node),
            Self::Loss { .. } | Self::Action(_) | Self::Aimed { .. } => return None,
        }
        Some(kind)
    }
}

impl Cluster<'_> {
    pub fn observe(&mut self, activity: Activity) -> Result<()> {
        let nodes = 0..self.plan.nodes.len();
        match activity {
            Activity::Passed { host, probe } if nodes.contains(&host) => {
                self.give_cue(host, |cue| matches!(cue, Cue::Probe(own) if *own == probe));
            }
            Activity::Passed { .. } => {}
            Activity::Printed { job, line } => {
                let is_server = |node: &usize| self.hosts.jobs.get(&Role::Server(*node)) == Some(&job);
                let Some(node) = nodes.into_iter().find(is_server) else { return self.strike_clients(&line) };
                if self.plan.leader_line.as_ref().is_some_and(|text| line.contains(text)) {
                    self.observer.announced_leader = Some(node);
                }
                let is_unusual = self.observer.add_line(node, &line);
                self.give_cue(node, |cue| match cue {
                    Cue::Line(text) => line.contains(text),
                    _ => is_unusual && *cue == Cue::UnusualLine,
                });
            }
            Activity::Delivered { from, to, bytes } => match (nodes.contains(&from), nodes.contains(&to)) {
                (true, true) => {
                    self.observer.add_traffic(from, bytes, self.time());
                    let is_forwarded = self.observer.may_forward.remove(&(from, to));
                    self.give_cue(to, |cue| *cue == Cue::Message || is_forwarded && *cue == Cue::ForwardedRequest);
                }
                (true, false) => self.give_cue(from, |cue| *cue == Cue::Reply),
                (false, true) => {
                    self.observer.may_forward.extend(nodes.map(|peer| (to, peer)));
                    self.give_cue(to, |cue| *cue == Cue::Request);
                }
                (false, false) => {}
            },
        }
        Ok(())
    }

    pub fn give_cue(&mut self, node: usize, has_happened: impl Fn(&Cue) -> bool) {
        for (fault, own) in self.plan.faults.iter().enumerate() {
            if let (Stage::Aiming { skip, until }, FaultKind::Aimed { aim, .. }) = (self.stages[fault], &own.kind)
                && aim.cue.as_ref().is_some_and(&has_happened)
                && (aim.target == Target::Any || self.target(aim) == node)
            {
                match skip.checked_sub(1) {
                    Some(skip) => self.stages[fault] = Stage::Aiming { skip, until },
                    None => self.settle(fault, Some(node)),
                }
            }
        }
    }

    fn target(&self, aim: &Aim) -> usize {
        self.observer.leader().filter(|_| aim.target == Target::Leader).unwrap_or(aim.node)
    }

    /// Turns an aimed fault into a plain one. `cued` is the node that has given the cue, if one has.
    pub fn settle(&mut self, fault: usize, cued: Option<usize>) {
        let FaultKind::Aimed { aim, kind } = &self.plan.faults[fault].kind else {
            unreachable!("only an aimed fault waits for a cue")
        };
        let node = cued.unwrap_or_else(|| self.target(aim));
        let is_leader = aim.target == Target::Leader && self.observer.leader() == Some(node);
        self.faults[fault].at = self.time().saturating_sub(self.origin) + aim.delay;
        self.faults[fault].kind = kind.with_swapped(aim.node, node).expect("the plan was checked");
        self.stages[fault] = Stage::Ahead;
        self.record(EventKind::Aimed { fault, node, is_leader, cue: cued.and(aim.cue.clone()) });
    }
}
