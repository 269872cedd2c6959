//! The tracer with the hosts of a plan. A node's host has the node's number, and those of the clients follow.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::File;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::unistd::{AccessFlags, access};
use sim_hardware::draw::{Dice, Draw as _};

use super::{Client, Line, Plan, Printed};
use crate::error::Error;
use crate::sandbox;
use crate::tracer::{self, Host, HostId, JobId, Keep, Launch, Mirror, Notice, Settings, Stop, Tracer};
use crate::tree::Tree;
use crate::view::{Files, View};

const HINT: &str = "each host has its own /tmp, /var/tmp and /run, so a program there must be among the visible paths";

/// What a command is for, with the position of its node, fault or client. A role has at most one job at a time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    Setup(usize),
    Server(usize),
    Probe(usize),
    Action { node: usize, fault: usize },
    Client(usize),
    Maintenance(usize),
}

impl Role {
    pub fn node(self) -> Option<usize> {
        match self {
            Self::Setup(node)
            | Self::Server(node)
            | Self::Probe(node)
            | Self::Maintenance(node)
            | Self::Action { node, .. } => Some(node),
            Self::Client(_) => None,
        }
    }

    /// It names the random choices of its jobs, and so must not change when a fault is removed.
    fn key(self) -> [u64; 2] {
        match self {
            Self::Setup(node) => [0, node as u64],
            Self::Server(node) => [1, node as u64],
            Self::Probe(node) => [2, node as u64],
            Self::Action { node, .. } => [3, node as u64],
            Self::Client(client) => [4, client as u64],
            Self::Maintenance(node) => [5, node as u64],
        }
    }
}

pub struct Hosts<'a> {
    pub tracer: Tracer,
    pub jobs: BTreeMap<Role, JobId>,
    plan: &'a Plan,
    files: &'a Files<'a>,
    pub addresses: Vec<Ipv4Addr>,
    /// The nodes whose commands get the variables of the new program.
    pub upgraded: BTreeSet<HostId>,
    /// Those of each boot of each host. Linux would reuse the device numbers of old ones, at a time that does not repeat.
    namespaces: Vec<Vec<Vec<File>>>,
    /// By [`Role::key`].
    starts: BTreeMap<[u64; 2], u64>,
}

impl Plan {
    pub(super) fn all_clients(&self) -> impl Iterator<Item = &Client> {
        self.first_client.iter().chain(&self.clients).chain(&self.final_client).chain(&self.judges)
    }

    pub(super) fn client(&self, position: usize) -> &Client {
        self.all_clients().nth(position).expect("the plan has the client")
    }

    pub(super) fn files<'a>(&'a self, disks: &'a [Tree]) -> Files<'a> {
        let disks = self.nodes.iter().map(|node| node.data.as_path()).zip(disks).collect();
        Files { working_directory: &self.working_directory, shown: &self.shown, search: &self.search, disks }
    }

    pub(super) fn settings(&self) -> Settings {
        Settings {
            seed: self.seed,
            time: Duration::ZERO,
            limit: self.start_limit + self.duration + self.recovery_limit,
            spin_limit: self.spin_limit,
            is_filmed: self.is_filmed,
            has_priorities: self.has_priorities,
            stall_budget: Duration::ZERO,
            sync_time: self.sync_time,
            timer_slack: self.timer_slack,
            latency: self.latency,
        }
    }
}

impl Printed {
    pub(super) fn merged(mut self) -> Vec<Line> {
        self.output.append(&mut self.errors);
        self.output.sort_by_key(|line| line.time);
        self.output
    }
}

/// The last lines that are not empty, to be appended to a message.
pub fn tail(lines: &[Line]) -> String {
    let last: Vec<_> = lines.iter().rev().filter(|line| !line.text.trim().is_empty()).take(5).collect();
    last.iter().rev().flat_map(|line| ["\n    ", &line.text]).collect()
}

fn find_program(name: &str, path: &str) -> Result<PathBuf, Error> {
    if name.contains('/') {
        return Ok(name.into());
    }
    let mut candidates = path.split(':').map(|directory| Path::new(".").join(directory).join(name));
    let found = candidates.find(|file| file.is_file() && access(file, AccessFlags::X_OK).is_ok());
    found.ok_or_else(|| Error::Usage(format!("cannot find {name} in the PATH {path:?}; install it ({HINT})")))
}

impl<'a> Hosts<'a> {
    /// `age` is the time that the setups have taken. Without it, they are yet to run, and no disk is recorded.
    pub fn new(
        plan: &'a Plan,
        files: &'a Files<'a>,
        mut view: View,
        settings: &Settings,
        age: Option<Duration>,
    ) -> Result<Self, Error> {
        view.install(&plan.programs)?;
        let mut addresses: Vec<_> = plan.nodes.iter().map(|node| node.address).collect();
        for client in plan.all_clients().filter(|_| age.is_some()) {
            if !addresses.contains(&client.address) {
                addresses.push(client.address);
            }
        }
        let (mut hosts, mut namespaces) = (Vec::new(), Vec::new());
        for (host, address) in addresses.iter().enumerate() {
            let mirror = age.and(plan.nodes.get(host)).map(|node| Mirror::new(&node.data, None)).transpose()?;
            hosts.push(Host::new(*address, age.unwrap_or_default(), mirror));
            namespaces.push(vec![sandbox::boot_host(files)?]);
        }
        let tracer = Tracer::new(settings, view, hosts)?;
        Ok(Self {
            tracer,
            jobs: BTreeMap::new(),
            plan,
            files,
            addresses,
            upgraded: BTreeSet::new(),
            namespaces,
            starts: BTreeMap::new(),
        })
    }

    pub fn reboot(&mut self, host: HostId) -> Result<(), Error> {
        sandbox::boot_host(self.files).map(|new| self.namespaces[host].push(new))
    }

    pub fn runs(&self, role: Role) -> bool {
        self.jobs.contains_key(&role)
    }

    pub fn start(&mut self, role: Role, command: &[String]) -> tracer::Result<()> {
        let (address, own, input) = match role {
            Role::Client(client) => {
                let client = self.plan.client(client);
                (client.address, &client.environment, client.input.as_bytes())
            }
            Role::Setup(node) => {
                let node = &self.plan.nodes[node];
                (node.address, &node.environment, node.setup_input.as_bytes())
            }
            Role::Server(node) | Role::Probe(node) | Role::Maintenance(node) | Role::Action { node, .. } => {
                (self.plan.nodes[node].address, &self.plan.nodes[node].environment, &[][..])
            }
        };
        let host = self.addresses.iter().position(|own| *own == address).expect("each address has a host");
        let mut variables = self.plan.environment.clone();
        variables.extend(own.clone());
        if self.upgraded.contains(&host) {
            variables.extend(self.plan.nodes[host].upgraded_environment.clone());
        }
        let program = find_program(&command[0], variables.get("PATH").map_or("", String::as_str))?;
        let environment: Vec<_> = variables.iter().map(|(name, value)| format!("{name}={value}").into()).collect();
        let ([kind, number], starts) = (role.key(), self.starts.entry(role.key()).or_default());
        *starts += 1;
        let job = self.tracer.start(&Launch {
            host,
            key: Dice::of([kind, number, *starts, 0]).draw(),
            program: program.as_os_str(),
            command: &command.iter().map(OsString::from).collect::<Vec<_>>(),
            environment: &environment,
            input,
            namespaces: self.namespaces[host].last().expect("the host has booted"),
            keep: Keep::Lines,
            hides_housekeeping: matches!(role, Role::Client(client) if self.plan.client(client).hides_housekeeping),
            hint: HINT,
        })?;
        let earlier = self.jobs.insert(role, job);
        assert!(earlier.is_none(), "a role has one job at a time");
        Ok(())
    }

    /// Kills what is left of a job.
    pub fn stop(&mut self, role: Role) -> tracer::Result<Printed> {
        let job = self.jobs[&role];
        self.tracer.kill_job(job)?;
        self.jobs.remove(&role);
        Ok(self.tracer.remove_job(job))
    }

    /// `None` at the deadline.
    pub fn run_until(&mut self, deadline: Duration) -> tracer::Result<Option<Notice>> {
        match self.tracer.run_until(deadline)? {
            Stop::Notice(notice) => return Ok(Some(notice)),
            Stop::Idle => self.tracer.time = deadline,
            Stop::Deadline => {}
        }
        Ok(None)
    }
}
