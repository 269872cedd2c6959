//! The service manager of each node: it keeps the server running, asks whether it is ready, and runs the operator's actions.

use std::time::Duration;

use super::hosts::{Role, tail};
use super::phases::{Cluster, Phase};
use super::{Cue, Ending, EventKind, Exit, Line, Readiness};
use crate::tracer::Result;

/// Before a server or an action runs again. Outside of the faults, a server waits so long for each exit so far.
const RESTART_DELAY: Duration = Duration::from_millis(500);

/// A server that exits so often before the faults, or after them, ends the run.
const MAX_EXITS: u32 = 6;

const PROBE_INTERVAL: Duration = Duration::from_millis(250);
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
pub struct Service {
    pub is_ready: bool,
    pub log: Vec<Line>,
    /// What the last probe has printed.
    pub last_probe: Vec<Line>,
    start_at: Duration,
    /// When the next probe begins, or the running one began.
    probe_at: Duration,
    exits: u32,
    last_exit: Option<Exit>,
}

impl Service {
    /// After the faults, the server has to prove itself anew.
    pub fn doubt(&mut self) {
        self.is_ready = false;
        self.exits = 0;
    }
}

impl Cluster<'_> {
    pub fn tend_services(&mut self) -> Result<()> {
        for (node, own) in self.plan.nodes.iter().enumerate() {
            let server = Role::Server(node);
            if !self.hosts.runs(server) && self.can_run(node) && self.poll_time(self.services[node].start_at) {
                self.hosts.start(server, &own.start)?;
                self.services[node].probe_at = self.time() + PROBE_INTERVAL;
                self.record(EventKind::Started { node });
                if self.phase == Phase::Faults {
                    self.give_cue(node, |cue| *cue == Cue::Start);
                    // A crash must be armed before the server's first call.
                    self.advance_faults()?;
                }
            }
            if self.hosts.runs(server) && self.phase != Phase::Faults {
                self.probe(node)?;
            }
        }
        for (fault, (action, due)) in self.actions.clone() {
            let role = Role::Action { node: action.node, fault };
            if !self.hosts.runs(role) && self.can_run(action.node) && self.poll_time(due) {
                self.hosts.start(role, &action.command)?;
            }
        }
        Ok(())
    }

    fn probe(&mut self, node: usize) -> Result<()> {
        let role = Role::Probe(node);
        while !self.services[node].is_ready {
            let timeout = if self.hosts.runs(role) { PROBE_TIMEOUT } else { Duration::ZERO };
            if !self.poll_time(self.services[node].probe_at + timeout) {
                break;
            }
            match &self.plan.nodes[node].ready {
                Readiness::Port(port) => {
                    self.probe_ended(node, self.hosts.tracer.has_listened(self.hosts.jobs[&Role::Server(node)], *port));
                }
                Readiness::Command(_) if self.hosts.runs(role) => {
                    self.stop(role)?;
                    self.probe_ended(node, false);
                }
                Readiness::Command(command) => {
                    self.services[node].probe_at = self.time();
                    self.hosts.start(role, command)?;
                }
            }
        }
        Ok(())
    }

    pub fn probe_ended(&mut self, node: usize, is_ready: bool) {
        self.services[node].is_ready = is_ready;
        self.services[node].probe_at = self.time() + PROBE_INTERVAL;
        if is_ready {
            self.record(EventKind::Ready { node });
        }
    }

    pub fn server_exited(&mut self, node: usize, exit: Exit) -> Result<Option<Ending>> {
        self.record(EventKind::Exited { node, exit });
        if self.hosts.runs(Role::Probe(node)) {
            self.stop(Role::Probe(node))?;
        }
        let (time, service) = (self.time(), &mut self.services[node]);
        service.is_ready = false;
        service.last_exit = Some(exit);
        service.exits = if self.phase == Phase::Faults { 1 } else { service.exits + 1 };
        service.start_at = time + RESTART_DELAY * service.exits;
        Ok((service.exits == MAX_EXITS).then(|| self.not_ready(node)))
    }

    pub fn action_exited(&mut self, fault: usize, exit: Exit) {
        self.record(EventKind::ActionExited { fault, exit });
        let (action, _) = self.actions.remove(&fault).expect("the action was due");
        if exit != Exit::Code(0) {
            self.actions.insert(fault, (action, self.time() + RESTART_DELAY));
        }
    }

    pub fn not_ready(&self, node: usize) -> Ending {
        let (own, service) = (&self.plan.nodes[node], &self.services[node]);
        let why = match (service.last_exit.filter(|_| !self.hosts.runs(Role::Server(node))), &own.ready) {
            (Some(exit @ Exit::Code(0)), _) => {
                format!("it {exit}, but a server must stay in the foreground{}", tail(&service.log))
            }
            (Some(exit), _) => format!("it {exit}{}", tail(&service.log)),
            (None, Readiness::Port(port)) => format!("it does not listen on port {port}"),
            (None, Readiness::Command(command)) => {
                format!("`{}` does not succeed{}", command.join(" "), tail(&service.last_probe))
            }
        };
        let node = own.name.clone();
        if self.phase < Phase::Faults { Ending::NeverReady { node, why } } else { Ending::NotReadyAgain { node, why } }
    }
}
