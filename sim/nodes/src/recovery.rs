//! What the cluster must achieve when the faults of an episode have ended.
//!
//! Nothing is restarted for that, no client gives up, and the others keep committing. Each of these could end a wait that the node
//! itself would never end.

use engine::node::NEXT_VERSION;

use sim_core::event::What;
use sim_core::in_words;

use super::Broken;
use super::machine::{ELECTION_TICKS, FaultEnds, TICK_ROUNDS};
use super::world::{Phase, World, describe};
use engine::node::Node;
use sim_harness::checks::gauges::Gauge;
use sim_harness::checks::{consistency, gauges};

pub const ELECTION_ROUNDS: u64 = ELECTION_TICKS as u64 * TICK_ROUNDS;

/// The longest legal wait is for a stage without a gateway, which takes up to 72 election timeouts.
const DEADLINE_ROUNDS: u64 = 250 * ELECTION_ROUNDS;

/// What is not achieved yet.
pub enum Obstacle {
    Leader,
    Members,
    Behind(u8),
    Request(u64),
    Backup(u8),
    Forgery(u8),
    Gauge(u8, Gauge),
}

impl World<'_> {
    pub fn recover(&mut self) -> Result<(), Broken> {
        self.heal();
        self.settle()?;
        self.voter_sets = [self.plan.voters.clone()].into();
        for machine in &mut self.machines {
            machine.was_removed = false;
        }
        Ok(())
    }

    /// Ends all faults, except that late packets still arrive. Removed nodes return as observers.
    pub fn heal(&mut self) {
        self.record.event_as(format_args!("the faults have ended"), None, || What::Peace);
        self.director.pause();
        self.phase = Phase::Recovery;
        self.network.rules.clear();
        for client in &mut self.clients {
            client.asleep_until = 0;
        }
        for machine in &mut self.machines {
            machine.until = FaultEnds::default();
            machine.disk.call_off_crash();
            machine.disk.set_capacity(None);
            if !self.plan.voters.contains(&machine.id) {
                self.plan.observers.insert(machine.id);
            }
        }
    }

    /// Waits until all nodes have caught up, the plan is carried out, and the present requests have their answers.
    pub fn settle(&mut self) -> Result<(), Broken> {
        let (round, position) = (self.round, self.model.position());
        self.wait(TICK_ROUNDS, |world| {
            Ok(world.obstacle_of_nodes(position).or_else(|| world.obstacle_of_clients(round)))
        })
    }

    pub fn wait(
        &mut self,
        period: u64,
        find: impl Fn(&Self) -> Result<Option<Obstacle>, Broken>,
    ) -> Result<(), Broken> {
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
        let behind = due.find(|machine| {
            machine
                .process
                .as_ref()
                .is_none_or(|it| it.is_stopping || it.version < it.node.machine().version() || !is_current(&it.node))
        });
        behind.map(|machine| Obstacle::Behind(machine.id))
    }

    /// Looks at the operations that have begun up to this round.
    fn obstacle_of_clients(&self, round: u64) -> Option<Obstacle> {
        let client = self.clients.iter().find(|client| !client.is_idle() && client.operation.first_round <= round);
        let process = self.processes().find(|process| process.backups.iter().any(|backup| backup.first_round <= round));
        client.map(|client| Obstacle::Request(client.id)).or(process.map(|process| Obstacle::Backup(process.node.id())))
    }

    /// Stops the clients, and waits until each node has freed what it holds.
    pub fn rest(&mut self) -> Result<(), Broken> {
        self.record.event(format_args!("the clients stop"));
        self.episode = None;
        self.network.flush();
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
        let voters = self.plan.voters.iter().map(|id| format!("n{id}")).collect::<Vec<_>>().join(", ");
        let (anomaly, text) = match obstacle {
            Obstacle::Leader => ("no-leader", format!("no leader fits the plan, whose voters are {voters}")),
            Obstacle::Members => {
                ("unfinished-changes", format!("the plan with the voters {voters} is not carried out"))
            }
            Obstacle::Behind(id) => ("behind", format!("n{id} has not caught up")),
            Obstacle::Request(client) => {
                let waits: Vec<_> = self.nodes().filter_map(|node| Some((node.id(), node.wait_of(*client)?))).collect();
                ("unanswered", in_words!("c{client} has no answer, and waits on the nodes for {waits:?}"))
            }
            Obstacle::Forgery(id) => ("forgery", format!("n{id} serves or leads with a forged row")),
            Obstacle::Backup(id) => ("backup", format!("a backup of n{id} has not ended")),
            Obstacle::Gauge(id, Gauge { name, value, bound }) => {
                (*name, format!("n{id} has {value} {name}, above {bound}"))
            }
        };
        let message = format!("after {DEADLINE_ROUNDS} rounds without faults, {text}");
        Broken { evidence: self.nodes().map(describe).collect(), ..Broken::liveness(anomaly, message) }
    }
}
