//! What the cluster must achieve when the faults of an episode have ended.
//!
//! Nothing is restarted for that, no client gives up, and the others keep committing. Each of these could end a wait that the node
//! itself would never end.

use engine::node::NEXT_VERSION;
use serde::{Deserialize, Serialize};

use super::Broken;
use super::machine::{ELECTION_TICKS, FaultEnds, Node, TICK_ROUNDS};
use super::world::{Phase, World, describe};
use crate::orrery::{consistency, gauges};
use crate::universe::system::Gauge;

const ELECTION_ROUNDS: u64 = ELECTION_TICKS as u64 * TICK_ROUNDS;

/// The longest legal wait is for a stage without a gateway, which takes up to 72 election timeouts.
const DEADLINE_ROUNDS: u64 = 250 * ELECTION_ROUNDS;

const CALM_ROUNDS: u64 = 6 * ELECTION_ROUNDS;

/// How an episode ends. Each ending begins with a recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ending {
    /// All nodes catch up, the plan is carried out, and each request gets its answer.
    Recovery,
    /// The leader stays, and no error has a fault as its excuse.
    Calm,
    /// One node stops, and the others recover without it.
    Outage,
    /// The clients stop, and each node frees what it holds.
    Rest,
}

/// What is not achieved yet.
enum Obstacle {
    Leader,
    Members,
    Behind(u8),
    Request(u64),
    Backup(u8),
    Gauge(u8, Gauge),
}

impl World<'_> {
    pub fn end_episode(&mut self, ending: Ending) -> Result<(), Broken> {
        self.recover()?;
        match ending {
            Ending::Recovery => Ok(()),
            Ending::Calm => self.stay_calm(),
            Ending::Outage => self.survive_outage(),
            Ending::Rest => self.rest(),
        }?;
        // Otherwise one small plan would leave the later episodes without elections.
        self.plan.priorities.clear();
        self.plan.voters.append(&mut self.plan.observers);
        self.voter_sets.insert(self.plan.voters.clone());
        Ok(())
    }

    /// Ends all faults. Removed nodes return as observers.
    pub fn recover(&mut self) -> Result<(), Broken> {
        self.record.event(format_args!("the faults have ended"));
        self.phase = Phase::Recovery;
        self.network.heal();
        for machine in &mut self.machines {
            machine.until = FaultEnds::default();
            machine.disk.call_off_crash();
            machine.disk.set_capacity(None);
            if !self.plan.voters.contains(&machine.id) {
                self.plan.observers.insert(machine.id);
            }
        }
        self.settle()?;
        self.voter_sets = [self.plan.voters.clone()].into();
        Ok(())
    }

    fn settle(&mut self) -> Result<(), Broken> {
        let (round, position) = (self.round, self.model.position());
        self.wait(TICK_ROUNDS, |world| {
            Ok(world.obstacle_of_nodes(position).or_else(|| world.obstacle_of_clients(round)))
        })
    }

    fn wait(&mut self, period: u64, find: impl Fn(&Self) -> Result<Option<Obstacle>, Broken>) -> Result<(), Broken> {
        let deadline = self.round + DEADLINE_ROUNDS;
        loop {
            self.pass(period)?;
            match find(self)? {
                None => return Ok(()),
                Some(obstacle) if self.round >= deadline => return Err(self.explain(&obstacle)),
                Some(_) => {}
            }
        }
    }

    fn obstacle_of_nodes(&self, position: u64) -> Option<Obstacle> {
        let is_preferred = |node: &&Node| {
            self.plan.priorities.keys().all(|id| *id == node.id()) && self.plan.voters.contains(&node.id())
        };
        let Some(leader) = self.leader().filter(is_preferred).map(Node::raft) else { return Some(Obstacle::Leader) };
        if leader.members().plan != self.plan || !leader.are_members_final() {
            return Some(Obstacle::Members);
        }
        let is_current = |node: &Node| {
            let raft = node.raft();
            raft.leader() == Some(leader.id())
                && raft.members() == leader.members()
                && raft.are_members_final()
                && !raft.is_recovering()
                && raft.wanted_snapshot().is_none()
                && raft.term_at(node.machine().applied()) == Some(leader.term())
                && node.machine().applied() >= position
        };
        let mut due = self.machines.iter().filter(|machine| machine.until.down <= self.round);
        let behind =
            due.find(|machine| machine.process.as_ref().is_none_or(|it| it.is_stopping || !is_current(&it.node)));
        behind.map(|machine| Obstacle::Behind(machine.id))
    }

    /// Looks at the operations that have begun up to this round.
    fn obstacle_of_clients(&self, round: u64) -> Option<Obstacle> {
        let client = self.clients.iter().find(|client| !client.is_idle() && client.operation.first_round <= round);
        let process = self.processes().find(|process| process.backups.iter().any(|backup| backup.first_round <= round));
        client.map(|client| Obstacle::Request(client.id)).or(process.map(|process| Obstacle::Backup(process.node.id())))
    }

    fn stay_calm(&mut self) -> Result<(), Broken> {
        // A transfer of the lead may still be under way.
        self.pass(2 * ELECTION_ROUNDS)?;
        self.settle()?;
        self.record.event(format_args!("the cluster is calm"));
        self.phase = Phase::Calm(self.round + ELECTION_ROUNDS);
        let term = |world: &Self| world.leader().map(|leader| leader.raft().term());
        let before = term(self);
        self.pass(CALM_ROUNDS)?;
        self.settle()?;
        self.phase = Phase::Recovery;
        if term(self) == before {
            return Ok(());
        }
        Err(Broken::liveness("needless-election", "the leader has changed without a fault".into()))
    }

    fn survive_outage(&mut self) -> Result<(), Broken> {
        let id = self.any_id();
        if !self.has_quorum(&self.plan.voters, Some(id)) || self.plan.priorities.contains_key(&id) {
            return Ok(());
        }
        self.record.event(format_args!("n{id} stops until the others have recovered"));
        self.kill(id);
        self.machine(id).until.down = u64::MAX;
        self.pass(ELECTION_ROUNDS)?;
        self.settle()?;
        self.machine(id).until.down = 0;
        Ok(())
    }

    fn rest(&mut self) -> Result<(), Broken> {
        self.record.event(format_args!("the clients stop"));
        self.episode = None;
        self.settle()?;
        self.wait(2 * ELECTION_ROUNDS + 1, |world| {
            world.nodes().find_map(|node| world.excess(node).transpose()).transpose()
        })?;
        for process in self.machines.iter().filter_map(|machine| machine.process.as_ref()) {
            self.model.compare(&process.node)?;
        }
        let node = self.nodes().next().expect("all nodes run");
        consistency::check(&node.machine().store())?.map_or(Ok(()), |violation| Err(violation.into()))
    }

    fn excess(&self, node: &Node) -> Result<Option<Obstacle>, Broken> {
        let options = self.scenario.options;
        let first = |gauges: Vec<Gauge>| {
            gauges.into_iter().find(|gauge| gauge.value > gauge.bound).map(|gauge| Obstacle::Gauge(node.id(), gauge))
        };
        if let Some(obstacle) = first(gauges::of_requests(node, 0)) {
            return Ok(Some(obstacle));
        }
        let version = self.processes().map(|process| process.version).fold(NEXT_VERSION, u8::min);
        let uncollected = node.machine().store().uncollected()? as u64;
        Ok(first(vec![
            Gauge { name: "unapplied-entries", value: self.model.position() - node.machine().applied(), bound: 0 },
            Gauge { name: "unfinished-upgrades", value: (node.machine().version() != version).into(), bound: 0 },
            Gauge { name: "uncollected-versions", value: uncollected, bound: 0 },
            gauges::log_bytes(node.raft(), options.log_margin),
            gauges::uncollected_positions(node, options.retention),
            gauges::expired_records(node, options.outcome_retention)?,
        ]))
    }

    fn explain(&self, obstacle: &Obstacle) -> Broken {
        let (anomaly, text) = match obstacle {
            Obstacle::Leader => ("no-leader", format!("no leader fits {:?}", self.plan)),
            Obstacle::Members => ("unfinished-changes", format!("{:?} is not carried out", self.plan)),
            Obstacle::Behind(id) => ("behind", format!("n{id} has not caught up")),
            Obstacle::Request(client) => {
                let waits: Vec<_> = self.nodes().filter_map(|node| Some((node.id(), node.wait_of(*client)?))).collect();
                ("unanswered", format!("c{client} has no answer, and waits on the nodes for {waits:?}"))
            }
            Obstacle::Backup(id) => ("backup", format!("a backup of n{id} has not ended")),
            Obstacle::Gauge(id, Gauge { name, value, bound }) => {
                (*name, format!("n{id} has {value} {name}, above {bound}"))
            }
        };
        let message = format!("after {DEADLINE_ROUNDS} rounds without faults, {text}");
        Broken { evidence: self.nodes().map(describe).collect(), ..Broken::liveness(anomaly, message) }
    }
}
