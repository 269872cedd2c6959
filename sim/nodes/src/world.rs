//! The loop of a run. In each round the packets arrive, the clients act, and each node with work has one turn.

use std::collections::BTreeSet;
use std::sync::Arc;

use checkers::raft::Monitor;
use engine::node::{self, Repair};
use engine::raft::{Plan, Role};
use engine::sql::ParsedStatements;
use sim_core::branch::PendingBranch;
use sim_core::directed::Director;
use sim_core::event::What;
use sim_core::in_words;
use sim_core::record::Record;
use sim_harness::standing::Standing;

use super::backup::RunningBackup;
use super::client::{self, Client, Context};
use super::endings::Ending;
use super::faults::Fault;
use super::machine::{FaultEnds, Machine, Process, ROUND_MS, SKEW_ROUNDS, files, new_disk, true_time};
use super::model::Model;
use super::network::{Content, Network};
use super::scenario::{Episode, Quota, Scenario};
use super::statement::SETUP;
use super::{Broken, choose};
use engine::node::Node;
use sim_hardware::draw::{Dice, Draw as _, below, chance};
use sim_harness::checks::monitor;

/// A node has at most so many backups under way.
const MAX_BACKUPS: usize = 2;

/// On a slow disk, a turn that writes takes fewer rounds than this.
const SLOWEST_TURN_ROUNDS: u64 = 12;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    Faults,
    Recovery,
    /// The cluster has been healthy since this round.
    Calm(u64),
}

impl Phase {
    pub fn is_calm_since(self, round: u64) -> bool {
        matches!(self, Self::Calm(since) if since <= round)
    }
}

pub struct World<'a> {
    pub scenario: &'a Scenario,
    pub record: &'a mut Record,
    pub director: &'a Director,
    pub dice: Dice,
    pub round: u64,
    pub phase: Phase,
    /// `None` while the clients begin nothing new.
    pub episode: Option<&'a Episode>,
    /// What is left of the present quota.
    pub quota: Quota,
    pub machines: Vec<Machine>,
    pub clients: Vec<Client>,
    pub network: Network,
    pub monitor: Monitor,
    pub model: Model,
    /// The operator repeats it to each leader.
    pub plan: Plan,
    /// The voters of each plan since the last recovery. A node that is behind may count any of them.
    pub voter_sets: BTreeSet<BTreeSet<u8>>,
    /// The cluster version that new processes support.
    pub version: u8,
    statements: Arc<ParsedStatements>,
    branch: PendingBranch,
}

impl<'a> World<'a> {
    /// Node 1 founds the cluster, and the others join it.
    pub fn new(scenario: &'a Scenario, record: &'a mut Record, director: &'a Director) -> Self {
        let mut dice = Dice::of([scenario.seed, 0, 0, 0]);
        let ids = 1..=scenario.options.nodes;
        let machine = |id| {
            let disk = new_disk(scenario.seed, id);
            let formatted =
                if id == 1 { node::format(&files(&disk)) } else { node::format_joining(&files(&disk), dice.draw()) };
            formatted.expect("a new disk can be formatted");
            disk.process_crash();
            Machine {
                id,
                disk,
                process: None,
                until: FaultEnds::default(),
                is_damaged: id > 1,
                was_removed: false,
                lives: 0,
                shown: Standing::default(),
            }
        };
        Self {
            machines: ids.clone().map(machine).collect(),
            scenario,
            record,
            director,
            dice,
            round: 0,
            phase: Phase::Recovery,
            episode: None,
            quota: None,
            clients: (1..=client::COUNT).map(Client::new).collect(),
            network: Network::default(),
            monitor: Monitor::new(usize::from(scenario.options.nodes) + 1),
            model: Model::new(),
            plan: Plan::of(ids),
            voter_sets: BTreeSet::new(),
            version: node::VERSION,
            statements: Arc::default(),
            branch: PendingBranch::new(scenario.branch, scenario.seed),
        }
    }

    pub fn run(&mut self) -> Result<(), Broken> {
        self.start(1, 1)?;
        self.recover()?;
        let (clients, mut context) = self.clients();
        clients[0].begin(SETUP.into(), &mut context);
        self.recover()?;
        self.model.end_of_setup = (self.model.position(), self.model.latest().time);
        self.pass(SKEW_ROUNDS)?;
        for episode in &self.scenario.episodes {
            self.episode = Some(episode);
            self.disturb(&episode.steps)?;
            self.end_episode(episode.ending)?;
        }
        self.end_episode(Ending::Rest)
    }

    pub fn machine(&mut self, id: u8) -> &mut Machine {
        &mut self.machines[usize::from(id) - 1]
    }

    pub fn any_id(&mut self) -> u8 {
        1 + below(&mut self.dice, self.machines.len() as u64) as u8
    }

    pub fn processes(&self) -> impl Iterator<Item = &Process> {
        self.machines.iter().filter_map(|machine| machine.process.as_ref())
    }

    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.processes().map(|process| &process.node)
    }

    pub fn nodes_mut(&mut self) -> impl Iterator<Item = &mut Node> {
        self.machines.iter_mut().filter_map(|machine| Some(&mut machine.process.as_mut()?.node))
    }

    /// The leader of the highest term.
    pub fn leader(&self) -> Option<&Node> {
        self.nodes().filter(|node| node.raft().role() == Role::Leader).max_by_key(|node| node.raft().term())
    }

    pub fn clients(&mut self) -> (&mut [Client], Context<'_>) {
        let Self { scenario, round, phase, model, network, dice, record, clients, .. } = self;
        (clients, Context { options: scenario.options, round: *round, phase: *phase, model, network, dice, record })
    }

    pub fn pass(&mut self, rounds: u64) -> Result<(), Broken> {
        (0..rounds).try_for_each(|_| self.play_round())
    }

    pub fn play_round(&mut self) -> Result<(), Broken> {
        self.round += 1;
        self.record.now_ns = self.round * ROUND_MS * 1_000_000;
        if let Some(dice) = self.record.fork_if_due() {
            self.dice = Dice::of([dice.draw(), 0, 0, 0]);
        }
        self.deliver()?;
        self.begin_operations();
        let (clients, mut context) = self.clients();
        for client in clients {
            client.act(&mut context);
        }
        self.direct(None);
        let (round, nodes) = (self.round, self.scenario.options.nodes);
        for id in 1..=nodes {
            let machine = self.machine(id);
            if machine.until.full == round {
                machine.disk.set_capacity(None);
            }
            if machine.process.is_none() && round >= machine.until.down {
                self.start(id, nodes)?;
                self.direct(Some(id));
            } else if round >= machine.until.paused {
                self.continue_backups(id)?;
                self.turn(id)?;
                self.branch_if_due(id);
                self.direct(Some(id));
            }
        }
        Ok(())
    }

    fn deliver(&mut self) -> Result<(), Broken> {
        for packet in self.network.arrivals(self.round, &mut self.dice) {
            self.record.counts.messages += 1;
            if let Content::Reply(reply) = &packet.content {
                let (clients, mut context) = self.clients();
                clients.iter_mut().try_for_each(|client| client.receive(reply, &mut context))?;
            } else if let Some(process) = &mut self.machine(packet.to).process {
                process.inputs.push(packet);
            } else if let Content::Request(request) = &packet.content {
                let (clients, mut context) = self.clients();
                if let Some(refused) = clients.iter_mut().find(|it| (it.id, it.gateway) == (request.client, packet.to))
                {
                    refused.leave(&mut context);
                }
            }
        }
        Ok(())
    }

    fn begin_operations(&mut self) {
        let Some(episode) = self.episode.filter(|episode| !episode.actions.is_empty()) else { return };
        for index in 0..self.clients.len() {
            if self.quota == Some(0)
                || !self.clients[index].is_idle()
                || below(&mut self.dice, episode.pause_rounds.get().into()) > 0
            {
                continue;
            }
            self.quota = self.quota.map(|count| count - 1);
            let action = choose(&mut self.dice, &episode.actions);
            if let Some(statements) = action.statements(&self.model, true_time(self.round), &mut self.dice) {
                let (clients, mut context) = self.clients();
                clients[index].begin(statements, &mut context);
            } else {
                self.begin_backup(self.clients[index].gateway);
            }
        }
    }

    fn begin_backup(&mut self, id: u8) {
        let Some(Process { node, backups, .. }) = &mut self.machines[usize::from(id) - 1].process else { return };
        // Garbage collection waits for backups, so an unbroken series of them would hold up a VACUUM for ever.
        let is_harmless = self.phase == Phase::Faults || backups.is_empty() && node.backlog().unanswered == 0;
        if is_harmless && backups.len() < MAX_BACKUPS {
            self.record.event(format_args!("a backup of n{id} begins"));
            self.record.counts.unknown += 1;
            backups.push(RunningBackup::begin(node, self.round, &self.model));
        }
    }

    /// Lets the clients begin the closing operations of the episode.
    pub fn renew_quota(&mut self) {
        self.quota = self.episode.and_then(|episode| episode.closing_operations);
    }

    fn continue_backups(&mut self, id: u8) -> Result<(), Broken> {
        let Machine { disk, process: Some(process), .. } = &mut self.machines[usize::from(id) - 1] else {
            return Ok(());
        };
        for mut backup in std::mem::take(&mut process.backups) {
            if chance(&mut self.dice, 700_000)
                || disk
                    .unseen(|| backup.step(&mut process.node, self.phase, &mut self.model, &mut self.record.counts))?
            {
                process.backups.push(backup);
            }
        }
        Ok(())
    }

    pub fn start(&mut self, id: u8, known_nodes: u8) -> Result<(), Broken> {
        let machine = &mut self.machines[usize::from(id) - 1];
        (machine.lives, machine.shown) = (machine.lives + 1, Standing::default());
        self.record.event_as(format_args!("n{id} starts"), Some(id), || What::Starts { life: machine.lives });
        machine.disk.restart();
        let mut process = match Process::open(
            machine,
            known_nodes,
            self.version,
            self.scenario.options,
            &self.statements,
            &mut self.dice,
        ) {
            Ok(process) => process,
            Err(error) => return self.judge_end(id, &error),
        };
        if *process.node.repaired() != Repair::Nothing && !machine.is_damaged {
            let message = in_words!("n{id} has lost data that no fault has damaged: {:?}", process.node.repaired());
            return Err(Broken::safety("durability", "corruption", message));
        }
        monitor::opened(&mut self.monitor, &process.node)?;
        for peer in self.machines.iter_mut().filter_map(|machine| machine.process.as_mut()) {
            peer.connect(id);
            process.connect(peer.node.id());
        }
        self.machine(id).process = Some(process);
        Ok(())
    }

    fn turn(&mut self, id: u8) -> Result<(), Broken> {
        let machine = &mut self.machines[usize::from(id) - 1];
        let Some(process) = &mut machine.process else { return Ok(()) };
        let before = standing(&process.node);
        match process.step(self.round, self.round < machine.until.held, &mut self.dice) {
            Ok(true) => {}
            Ok(false) => return Ok(()),
            Err(error) => return self.judge_end(id, &error),
        }
        let node = &mut process.node;
        if node.raft().role() == Role::Leader
            && node.raft().members().plan != self.plan
            && node.change_members(self.plan.clone()).is_ok()
        {
            self.record.event(format_args!("n{id} appends {}", node.raft().members()));
        }
        monitor::before_sync(&mut self.monitor, node.raft())?;
        if let Err(error) = process.sync() {
            return self.judge_end(id, &error);
        }
        if !machine.disk.is_running() {
            self.kill(id);
            return Ok(());
        }
        if self.round < machine.until.slow && (process.ready.persisted.is_some() || !process.ready.applied.is_empty()) {
            machine.until.paused = self.round + below(&mut self.dice, SLOWEST_TURN_ROUNDS);
        }
        let node = &process.node;
        if standing(node) != before {
            self.record.digest.event(2, &[self.round, id.into(), node.raft().last_index()]);
        }
        if self.record.has_story() {
            let earlier = std::mem::replace(&mut machine.shown, Standing::of(node));
            machine.shown.events_since(earlier).for_each(|what| self.record.show(Some(id), || what));
        }
        tracing::trace!(round = self.round, "{} sends {:?}", describe(node), process.ready.messages);
        machine.is_damaged &= node.is_recovering() || node.raft().lacks_state();
        process.check(&machine.disk, &mut self.monitor, &mut self.model)?;
        // A directed crash comes before the packets of its turn.
        self.direct(Some(id));
        let Some(process) = &mut self.machines[usize::from(id) - 1].process else { return Ok(()) };
        for packet in process.output() {
            self.network.send(packet);
        }
        match process.is_stopping.then(|| process.node.shut_down()) {
            Some(Ok(true)) => self.kill(id),
            Some(Err(error)) => self.judge_end(id, &error)?,
            Some(Ok(false)) | None => {}
        }
        Ok(())
    }

    fn judge_end(&mut self, id: u8, error: &node::Error) -> Result<(), Broken> {
        self.record.event(format_args!("n{id} ends: {error}"));
        let machine = &self.machines[usize::from(id) - 1];
        let is_explained = match error {
            node::Error::Storage(error) => {
                !machine.disk.is_running() || error.is_full() && self.round < machine.until.full
            }
            // It may have been no member when the others agreed on the new version.
            node::Error::TooOld { .. } => machine.was_removed,
            _ => false,
        };
        self.kill(id);
        if is_explained { Ok(()) } else { Err(Broken::safety("members", "ended", format!("n{id} ends: {error}"))) }
    }

    pub fn kill(&mut self, id: u8) {
        let machine = self.machine(id);
        let why = match &machine.process {
            _ if !machine.disk.is_running() => "the machine has lost its power",
            Some(process) if process.is_stopping => "it shuts down",
            _ => "its process has ended",
        };
        machine.disk.process_crash();
        machine.process = None;
        self.record.show(Some(id), || What::Stops { why: why.into() });
    }

    fn branch_if_due(&mut self, id: u8) {
        let Some((dice, crash)) = self.branch.take_if_due(None) else { return };
        self.record.event(format_args!("the run branches at n{id}"));
        self.dice = dice;
        if let Some(crash) = crash.filter(|_| self.phase == Phase::Faults) {
            let rounds = below(&mut self.dice, 40);
            self.strike(Fault::of(crash), id, rounds);
        }
    }
}

/// A change of this is an event.
fn standing(node: &Node) -> (Role, u64, bool, bool) {
    let raft = node.raft();
    (raft.role(), raft.term(), raft.is_recovering(), raft.lacks_state())
}

pub fn describe(node: &Node) -> String {
    let raft = node.raft();
    format!(
        "n{} {}; its log begins at {}, with {}{}",
        node.id(),
        Standing::of(node),
        raft.base_index(),
        raft.members(),
        if raft.wanted_snapshot().is_some() { "; it needs a snapshot" } else { "" },
    )
}
