//! Runs an operator's routine commands, such as a compaction, while the clients work.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::hosts::Role;
use super::phases::Cluster;
use super::{CommandLine, Cue, Ending, EventKind, Exit};
use crate::tracer::Result;

/// It runs once. Faults may make it fail or hang, so no phase waits for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Maintenance {
    /// Since the start of the clients. It is left out if its node is down or paused then, or still runs another such command.
    pub at: Duration,
    pub node: usize,
    pub command: CommandLine,
}

impl Maintenance {
    pub fn new(at: Duration, node: usize, command: CommandLine) -> Self {
        Self { at, node, command }
    }
}

impl Cluster<'_> {
    pub fn start_maintenance(&mut self) -> Result<()> {
        while let Some(&Maintenance { at, node, ref command }) = self.plan.maintenance.get(self.next_maintenance)
            && self.poll_time(self.origin + at)
        {
            let role = Role::Maintenance(node);
            if self.can_run(node) && self.hosts.runs(Role::Server(node)) && !self.hosts.runs(role) {
                self.hosts.start(role, command)?;
                self.record(EventKind::MaintenanceStarted { node, maintenance: self.next_maintenance });
                self.give_cue(node, |cue| *cue == Cue::Maintenance);
            }
            self.next_maintenance += 1;
        }
        Ok(())
    }

    /// With the codes 126 and 127, a shell says that it cannot run a program. No fault explains that.
    pub fn maintenance_exited(&mut self, node: usize, exit: Exit) -> Option<Ending> {
        self.record(EventKind::MaintenanceExited { node, exit });
        matches!(exit, Exit::Code(126 | 127)).then(|| {
            let name = &self.plan.nodes[node].name;
            let last = self.services[node].log.last().map_or("", |line| &line.text);
            Ending::GaveUp(format!("a maintenance command of {name} cannot run its program, so correct it: {last}"))
        })
    }
}
