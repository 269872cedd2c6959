//! Refuses a plan that cannot be played. Plans come from users' files, so the rest of this folder relies on these checks.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::{Component, Path};
use std::time::Duration;

use sim_hardware::draw::MILLION;

use super::{Action, Client, Fault, FaultKind, Maintenance, Node, Plan, Readiness};
use crate::error::Error;
use crate::tracer::MAX_DRIFT_PPM;

const YEAR: Duration = Duration::from_hours(24 * 366);

type Checked = Result<(), String>;

fn require(holds: bool, rule: impl Into<String>) -> Checked {
    if holds { Ok(()) } else { Err(rule.into()) }
}

fn check_time(time: Duration) -> Checked {
    require(time <= YEAR, format!("the time {time:?} must be at most a year"))
}

fn check_chance(ppm: u32) -> Checked {
    require(ppm <= MILLION, format!("the chance of {ppm} ppm must be at most a million"))
}

fn check_command(command: &[String]) -> Checked {
    require(command.first().is_some_and(|program| !program.is_empty()), "a command must name a program")
}

fn check_path(path: &Path) -> Checked {
    let is_plain = path.is_absolute() && path.components().all(|part| part != Component::ParentDir);
    require(is_plain, format!("the path {} must be absolute, without `..`", path.display()))
}

fn check_environment(environment: &BTreeMap<String, String>) -> Checked {
    let check =
        |name: &String| require(!name.is_empty() && !name.contains('='), format!("{name:?} cannot name a variable"));
    environment.keys().try_for_each(check)
}

fn check_address(address: Ipv4Addr, others: &[Node]) -> Checked {
    let is_usable = address.is_loopback() && address != Ipv4Addr::LOCALHOST;
    require(is_usable, format!("the address {address} must be within 127.0.0.0/8, and not 127.0.0.1"))?;
    others.iter().try_for_each(|other| {
        require(other.address != address, format!("{} has the address {address} already", other.name))
    })
}

impl Plan {
    /// [`prepare`](super::prepare) and [`play`](super::play) do this first.
    pub fn validate(&self) -> Result<(), Error> {
        let at = |place: String, checked: Checked| checked.map_err(|rule| Error::Usage(format!("{place}: {rule}")));
        at("the cluster".into(), self.check_settings())?;
        for (position, node) in self.nodes.iter().enumerate() {
            at(format!("node {}", node.name), self.check_node(node, &self.nodes[..position]))?;
        }
        for client in self.all_clients() {
            at(format!("client {}", client.name), self.check_client(client))?;
        }
        for maintenance in &self.maintenance {
            at(format!("the maintenance at {:?}", maintenance.at), self.check_maintenance(maintenance))?;
        }
        self.faults.iter().try_for_each(|fault| at(format!("the fault at {:?}", fault.at), self.check_fault(fault)))
    }

    fn check_settings(&self) -> Checked {
        require(!self.nodes.is_empty(), "it needs a node")?;
        require(self.maintenance.is_sorted_by_key(|it| it.at), "its maintenance must be in order of time")?;
        let times =
            [self.duration, self.start_limit, self.recovery_limit, self.latency, self.sync_time, self.timer_slack];
        times.into_iter().chain(self.branch.map(|branch| branch.at)).try_for_each(check_time)?;
        self.shown.iter().chain(&self.search).chain([&self.working_directory]).try_for_each(|path| check_path(path))?;
        check_environment(&self.environment)
    }

    fn check_node(&self, node: &Node, earlier: &[Node]) -> Checked {
        check_address(node.address, earlier)?;
        check_path(&node.data)?;
        require(!self.working_directory.starts_with(&node.data), "its disk must not cover the working directory")?;
        for other in earlier {
            require(other.name != node.name, "another node has this name")?;
            let overlaps = other.data.starts_with(&node.data) || node.data.starts_with(&other.data);
            require(!overlaps, format!("its data directory must be apart from that of {}", other.name))?;
        }
        match &node.ready {
            Readiness::Port(port) => require(*port != 0, "nothing can listen on port 0")?,
            Readiness::Command(command) => check_command(command)?,
        }
        node.setup.iter().chain([&node.start]).try_for_each(|command| check_command(command))?;
        check_environment(&node.environment)
    }

    fn check_client(&self, client: &Client) -> Checked {
        check_address(client.address, &self.nodes)?;
        client.blows.iter().try_for_each(|blow| check_time(blow.duration))?;
        check_command(&client.command).and(check_environment(&client.environment))
    }

    fn check_beginning(&self, at: Duration) -> Checked {
        require(at < self.duration, format!("it must begin before the faults end, at {:?}", self.duration))
    }

    fn check_position(&self, node: usize) -> Checked {
        let last = self.nodes.len() - 1;
        require(node <= last, format!("it names node {node}, but the nodes are 0 to {last}"))
    }

    fn check_maintenance(&self, Maintenance { at, node, command }: &Maintenance) -> Checked {
        self.check_beginning(*at).and(self.check_position(*node)).and(check_command(command))
    }

    fn check_fault(&self, fault: &Fault) -> Checked {
        self.check_beginning(fault.at).and(self.check_kind(&fault.kind))
    }

    fn check_kind(&self, kind: &FaultKind) -> Checked {
        let exists = |node| self.check_position(node);
        let check_action = |action: &Action| exists(action.node).and(check_command(&action.command));
        match *kind {
            FaultKind::Aimed { ref aim, ref kind } => {
                require(kind.with_swapped(0, 0).is_some(), "a loss, an action or an aimed fault cannot be aimed")?;
                require(aim.cue.is_none() || !aim.timeout.is_zero(), "it needs a timeout to wait for its cue")?;
                exists(aim.node).and(check_time(aim.timeout)).and(check_time(aim.delay)).and(self.check_kind(kind))
            }
            FaultKind::Kill { node, .. }
            | FaultKind::PowerLoss { node, .. }
            | FaultKind::Pause { node }
            | FaultKind::Upgrade { node, .. }
            | FaultKind::Congestion { node }
            | FaultKind::Loss { node, then: None } => exists(node),
            FaultKind::Loss { node, then: Some(ref action) } => {
                require(action.node != node, "its action must run on another node than the lost one")?;
                exists(node).and(check_action(action))
            }
            FaultKind::Partition { ref cuts } => cuts.iter().try_for_each(|&(from, to)| {
                [from, to].into_iter().filter(|side| *side != self.nodes.len()).try_for_each(exists)?;
                require(from != to, "a node cannot be cut from itself")
            }),
            FaultKind::SlowNetwork { node, longest, split_ppm: ppm }
            | FaultKind::SlowDisk { node, ppm, longest, .. }
            | FaultKind::Starve { node, ppm, longest } => exists(node).and(check_chance(ppm)).and(check_time(longest)),
            FaultKind::Reset { node, ppm }
            | FaultKind::FailingDisk { node, ppm, .. }
            | FaultKind::FailingReads { node, ppm } => exists(node).and(check_chance(ppm)),
            FaultKind::ClockJump { node, millis } => {
                exists(node).and(check_time(Duration::from_millis(millis.unsigned_abs())))
            }
            FaultKind::ClockDrift { node, ppm } => {
                let is_possible = (-MAX_DRIFT_PPM..=MAX_DRIFT_PPM).contains(&ppm);
                exists(node).and(require(is_possible, format!("a clock can drift by at most {MAX_DRIFT_PPM} ppm")))
            }
            FaultKind::Action(ref action) => check_action(action),
        }
    }
}
