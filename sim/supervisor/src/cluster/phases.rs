//! Leads a run from the start of the nodes to the final client.
//!
//! Each round compares what runs with what should run now, and then lets the tracer go on until something else is due.

use std::collections::BTreeMap;
use std::time::Duration;

use super::faults::Stage;
use super::hosts::{Hosts, Role};
use super::observer::Observer;
use super::services::Service;
use super::{
    Action, Counts, Destroyed, Ending, Event, EventKind, Exit, Fault, Lifetime, Outcome, Plan, Prepared, Printed,
};
use crate::error::Error;
use crate::recording::Boot;
use crate::stack::Sightings;
use crate::tracer::{self, Halt, Inspector, Notice};
use crate::{run, sandbox};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    Start,
    FirstClient,
    Faults,
    Recovery,
    FinalClient,
}

pub struct Cluster<'a> {
    pub plan: &'a Plan,
    pub hosts: Hosts<'a>,
    pub phase: Phase,
    /// When the phase must be over.
    pub limit: Duration,
    /// The time from which the faults count.
    pub origin: Duration,
    pub services: Vec<Service>,
    /// Those of the plan, with each aimed one replaced once it has found its node.
    pub faults: Vec<Fault>,
    pub stages: Vec<Stage>,
    pub observer: Observer,
    pub next_maintenance: usize,
    /// The actions that are due and have not succeeded, by their faults, each with the time of its next attempt.
    pub actions: BTreeMap<usize, (&'a Action, Duration)>,
    /// When each killed client starts again.
    pub restarts: BTreeMap<usize, Duration>,
    pub destroyed: Vec<Destroyed>,
    clients: Vec<Printed>,
    events: Vec<Event>,
    next_round: Duration,
}

/// Equal plans give equal outcomes with the same programs, files and kernel.
///
/// # Panics
/// If the process has several threads, because this forks it.
pub fn play(plan: &Plan, prepared: &Prepared) -> Result<Outcome, Error> {
    plan.validate()?;
    if !prepared.fits(plan) {
        return Err(Error::Usage("the disks were prepared for other nodes; prepare them with this plan".into()));
    }
    let files = plan.files(&prepared.disks);
    let inspector = plan.inspection.as_ref().map(Inspector::new).transpose()?;
    let mut outcome = sandbox::isolate(&files, Boot::default(), |view| {
        let mut cluster = Cluster {
            plan,
            hosts: Hosts::new(plan, &files, view, &plan.settings(), Some(prepared.age))?,
            phase: Phase::Start,
            limit: plan.start_limit,
            origin: Duration::ZERO,
            services: plan.nodes.iter().map(|_| Service::default()).collect(),
            stages: vec![Stage::Ahead; plan.faults.len()],
            faults: plan.faults.clone(),
            observer: Observer::default(),
            next_maintenance: 0,
            actions: BTreeMap::new(),
            restarts: BTreeMap::new(),
            destroyed: Vec::new(),
            clients: plan.all_clients().map(|_| Printed::default()).collect(),
            events: Vec::new(),
            next_round: Duration::ZERO,
        };
        cluster.hosts.tracer.reports_activity = true;
        inspector.as_ref().map_or(Ok(()), |inspector| cluster.hosts.tracer.inspect(inspector))?;
        let ending = match cluster.run().map_err(Halt::into_ending) {
            Ok(ending) => ending,
            Err(ending) => match ending? {
                run::Ending::Broken(assertion) => {
                    let node = Some(cluster.hosts.tracer.last_host()).filter(|host| *host < plan.nodes.len());
                    Ending::Broken { node, assertion }
                }
                other => Ending::GaveUp(other.to_string()),
            },
        };
        let is_hanging = inspector.is_some()
            && !matches!(ending, Ending::Completed | Ending::Broken { .. } | Ending::ClientFailed { .. });
        let sightings = cluster.hosts.tracer.take_sightings(is_hanging);
        let sightings = sightings.or_else(|halt| halt.into_ending().map(|_| Sightings::default()))?;
        Ok(cluster.into_outcome(ending, sightings))
    })?;
    inspector.map_or(Ok(()), |inspector| inspector.save_core(&outcome.sightings))?;
    outcome.opened.extend(prepared.opened.clone());
    outcome.programs.extend(prepared.programs.iter().cloned());
    // The others were made by the run.
    outcome.programs.retain(|program| program.is_file());
    Ok(outcome)
}

impl Cluster<'_> {
    pub fn time(&self) -> Duration {
        self.hosts.tracer.time
    }

    /// Returns whether a time has come. If not, there will be a round at that time.
    pub fn poll_time(&mut self, time: Duration) -> bool {
        if time > self.time() {
            self.next_round = self.next_round.min(time);
        }
        time <= self.time()
    }

    pub fn record(&mut self, kind: EventKind) {
        self.events.push(Event { time: self.time(), kind });
    }

    fn run(&mut self) -> tracer::Result<Ending> {
        loop {
            self.next_round = self.limit;
            if let Some(branch) = self.plan.branch.filter(|_| self.phase >= Phase::Faults)
                && self.poll_time(self.origin + branch.at)
            {
                self.hosts.tracer.seed = branch.seed;
            }
            if self.phase == Phase::Faults {
                self.start_maintenance()?;
                self.advance_faults()?;
            }
            self.tend_services()?;
            self.restart_clients()?;
            let obstacle = if self.phase == Phase::Faults { None } else { self.obstacle() };
            let is_late = self.time() >= self.limit;
            let ending = match obstacle {
                Some(ending) if is_late => Some(ending),
                None if is_late || self.phase != Phase::Faults => self.next_phase()?,
                _ => self.run_programs()?,
            };
            if let Some(ending) = ending {
                return Ok(ending);
            }
        }
    }

    /// What the phase still waits for, as the ending that it leads to at the limit.
    fn obstacle(&self) -> Option<Ending> {
        let mut nodes = (0..self.plan.nodes.len()).filter(|node| !self.is_lost(*node));
        if let Some(node) = nodes.find(|node| !self.services[*node].is_ready) {
            return Some(self.not_ready(node));
        }
        if let Some((action, _)) = self.actions.values().find(|(action, _)| !self.is_lost(action.node)) {
            let node = self.plan.nodes[action.node].name.clone();
            return Some(Ending::ActionFailed { node, command: action.command.join(" ") });
        }
        let mut awaited =
            (0..self.clients.len()).filter(|client| self.plan.client(*client).lifetime != Lifetime::Background);
        let client =
            awaited.find(|client| self.hosts.runs(Role::Client(*client)) || self.restarts.contains_key(client))?;
        Some(Ending::NoAnswer { client: self.plan.client(client).name.clone() })
    }

    fn next_phase(&mut self) -> tracer::Result<Option<Ending>> {
        let first = usize::from(self.plan.first_client.is_some());
        let last = first + self.plan.clients.len();
        let (phase, clients) = match self.phase {
            Phase::Start => (Phase::FirstClient, 0..first),
            Phase::FirstClient => {
                self.record(EventKind::ClientsStarted);
                self.origin = self.time();
                self.limit = self.time() + self.plan.duration;
                (Phase::Faults, first..last)
            }
            Phase::Faults => {
                assert!(self.stages.iter().all(|stage| *stage == Stage::Over), "all faults end with their phase");
                self.record(EventKind::Healed);
                self.services.iter_mut().for_each(Service::doubt);
                self.limit = self.time() + self.plan.recovery_limit;
                (Phase::Recovery, 0..0)
            }
            Phase::Recovery if last < self.clients.len() => {
                self.record(EventKind::FinalClientStarted);
                (Phase::FinalClient, last..self.clients.len())
            }
            Phase::Recovery | Phase::FinalClient => return Ok(Some(Ending::Completed)),
        };
        self.phase = phase;
        for client in clients {
            self.hosts.start(Role::Client(client), &self.plan.client(client).command)?;
        }
        Ok(None)
    }

    fn run_programs(&mut self) -> tracer::Result<Option<Ending>> {
        match self.hosts.run_until(self.next_round)? {
            None => {}
            Some(Notice::Activity(activity)) => self.observe(activity)?,
            Some(Notice::DiskFailed { host, call }) => self.record(EventKind::DiskFailed { node: host, call }),
            Some(Notice::Breakpoint { host, kind }) => self.trigger(host, kind)?,
            Some(Notice::Exited { job, exit }) => {
                let (&role, _) = self.hosts.jobs.iter().find(|(_, own)| **own == job).expect("each job has a role");
                self.stop(role)?;
                match role {
                    Role::Server(node) => return self.server_exited(node, exit),
                    Role::Probe(node) => self.probe_ended(node, exit == Exit::Code(0)),
                    Role::Action { fault, .. } => self.action_exited(fault, exit),
                    Role::Maintenance(node) => return Ok(self.maintenance_exited(node, exit)),
                    Role::Client(client) => {
                        self.record(EventKind::ClientExited { client, exit });
                        let client = self.plan.client(client);
                        let ends_run = exit != Exit::Code(0) && client.lifetime != Lifetime::MayFail;
                        return Ok(ends_run.then(|| Ending::ClientFailed { client: client.name.clone(), exit }));
                    }
                    Role::Setup(_) => unreachable!("the setups have a run of their own"),
                }
            }
        }
        Ok(None)
    }

    pub fn stop(&mut self, role: Role) -> tracer::Result<()> {
        self.hosts.stop(role).map(|printed| self.keep(role, printed))
    }

    fn keep(&mut self, role: Role, printed: Printed) {
        match role {
            Role::Client(client) => {
                self.clients[client].output.extend(printed.output);
                self.clients[client].errors.extend(printed.errors);
            }
            Role::Probe(node) => self.services[node].last_probe = printed.merged(),
            Role::Setup(node) | Role::Server(node) | Role::Maintenance(node) | Role::Action { node, .. } => {
                self.services[node].log.extend(printed.merged());
            }
        }
    }

    fn into_outcome(mut self, ending: Ending, sightings: Sightings) -> Outcome {
        for (role, job) in std::mem::take(&mut self.hosts.jobs) {
            let printed = self.hosts.tracer.remove_job(job);
            self.keep(role, printed);
        }
        for service in &mut self.services {
            service.log.sort_by_key(|line| line.time);
        }
        let tracer = self.hosts.tracer;
        Outcome {
            ending,
            refusals: tracer.fallbacks.refusals(),
            storage: (0..self.plan.nodes.len()).map(|node| tracer.storage(node)).collect(),
            digest: tracer.film.digest,
            time: tracer.time,
            clients: self.clients,
            logs: self.services.into_iter().map(|service| service.log).collect(),
            events: self.events,
            faults: self.faults,
            counts: Counts { calls: tracer.film.calls, ..tracer.counts },
            opened: tracer.view.inputs(),
            programs: tracer.programs,
            film: tracer.film.text,
            assertions: tracer.assertion_file.assertions,
            destroyed: self.destroyed,
            sightings,
        }
    }
}
