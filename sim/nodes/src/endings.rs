//! How an episode ends. Beyond its recovery, some endings test a promise that holds only while nothing else goes wrong.

use std::ops::Bound::Unbounded;

use engine::mvcc;
use engine::node::{Command, Freshness, ReplicaState};
use engine::raft::{Entry, Role};
use engine::storage::{self, Batch, Storage};
use serde::{Deserialize, Serialize};
use sim_hardware::faults::FaultName;

use super::faults::{Aim, is_allowed};
use super::machine::{Data, Process, STORAGE, STORE, files};
use super::network::{Effect, Rule, Scope};
use super::recovery::{ELECTION_ROUNDS, Obstacle};
use super::statement::PADDING_BYTES;
use super::world::{Phase, World};
use super::{Broken, choose};
use engine::node::Node;
use sim_hardware::disk::SimDisk;
use sim_hardware::draw::{Draw, below, chance};
use sim_harness::Overrides;

const CALM_ROUNDS: u64 = 6 * ELECTION_ROUNDS;

/// How long a slow leader takes for a part with a row. Such a part has two election timeouts of grace, and these must also cover the
/// wait for the next heartbeat.
const PART_ROUNDS: u64 = 26;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ending {
    Recovery,
    /// One node stops, and the others recover without it.
    Outage,
    /// The same for a node that others depend on at that moment.
    OutageOf(Aim),
    /// The leader stays, and no error has a fault as its excuse.
    Calm,
    /// The same, though packets come twice.
    Repetition,
    /// The same, though one clock is wrong.
    WrongClock,
    /// The leader stays, though it is silent for longer than an election timeout while it applies a part of a commit.
    SlowParts,
    /// The clients stop, and each node frees what it holds.
    Rest,
    /// After a rest, a node with a forged row stops serving, and a restart repairs it.
    Forgery,
}

impl Ending {
    /// `stages_rows` tells whether the commit of a single row has parts.
    pub fn draw(overrides: &Overrides, stages_rows: bool, random: &mut impl Draw) -> Self {
        let allows = |name| is_allowed(name, overrides);
        match below(random, 20) {
            0..2 if allows(FaultName::Messages) => Self::Repetition,
            2 if allows(FaultName::Clock) => Self::WrongClock,
            0..3 => Self::Calm,
            3 if allows(FaultName::Damage) => Self::Forgery,
            3..5 => Self::Rest,
            5..9 if allows(FaultName::Kill) => Self::Outage,
            9..13 if allows(FaultName::Kill) => {
                Self::OutageOf(choose(random, &[Aim::Uploading, Aim::Uploading, Aim::Committing, Aim::Waiting]))
            }
            13..16 if stages_rows && allows(FaultName::SlowDisk) => Self::SlowParts,
            _ => Self::Recovery,
        }
    }
}

impl World<'_> {
    pub fn end_episode(&mut self, ending: Ending) -> Result<(), Broken> {
        if ending == Ending::Outage {
            let leader = self.leader().map(Node::id).filter(|_| chance(&mut self.dice, 600_000));
            let id = leader.unwrap_or_else(|| self.any_id());
            self.survive_outage(id)?;
        } else if let Ending::OutageOf(aim) = ending {
            self.heal();
            let id = self.await_target(aim, 1)?;
            self.survive_outage(id)?;
        }
        self.recover()?;
        match ending {
            Ending::Recovery | Ending::Outage | Ending::OutageOf(_) => {}
            Ending::SlowParts => self.apply_parts_slowly()?,
            Ending::Calm | Ending::Repetition | Ending::WrongClock => self.stay_calm(ending)?,
            Ending::Rest => self.rest()?,
            Ending::Forgery => self.find_forgery()?,
        }
        // Otherwise one small plan would leave the later episodes without elections.
        self.plan.priorities.clear();
        self.plan.voters.append(&mut self.plan.observers);
        self.voter_sets.insert(self.plan.voters.clone());
        Ok(())
    }

    fn survive_outage(&mut self, id: u8) -> Result<(), Broken> {
        // A plan waits for each of its new voters.
        let can_be_spared =
            self.voter_sets.iter().all(|voters| voters.contains(&id) && self.has_quorum(voters, Some(id)));
        if !can_be_spared || self.plan.priorities.contains_key(&id) {
            return Ok(());
        }
        self.heal();
        self.record.event(format_args!("n{id} stops until the others have recovered"));
        self.kill(id);
        self.machine(id).until.down = u64::MAX;
        self.settle()
    }

    /// Waits out late packets, and a transfer of the lead that may be under way. Repeats greetings, which may have got lost.
    fn quiet_down(&mut self) -> Result<(), Broken> {
        self.network.flush();
        let ids = 1..=self.scenario.options.nodes;
        for process in self.machines.iter_mut().filter_map(|machine| machine.process.as_mut()) {
            let own = process.node.id();
            ids.clone().filter(|peer| *peer != own).for_each(|peer| process.connect(peer));
        }
        self.pass(2 * ELECTION_ROUNDS)?;
        self.settle()
    }

    fn running(&mut self, id: u8) -> &mut Process {
        self.machine(id).process.as_mut().expect("all nodes have recovered")
    }

    fn stay_calm(&mut self, ending: Ending) -> Result<(), Broken> {
        self.quiet_down()?;
        self.record.event(format_args!("the cluster is calm"));
        self.phase = Phase::Calm(self.round + ELECTION_ROUNDS);
        self.renew_quota();
        let term = self.term();
        let id = self.any_id();
        if ending == Ending::WrongClock {
            let error_ms = choose(&mut self.dice, &[-3_600_000, -2_000, 2_000, 3_600_000]);
            self.record.event(format_args!("the clock of n{id} is off by {error_ms} ms"));
            self.record.count_fault("clock jump", 1);
            self.running(id).clock_error_ms = error_ms;
        } else if ending == Ending::Repetition {
            let until = self.round + CALM_ROUNDS;
            self.add_rule(Rule { scope: Scope::All, effect: Effect::Repeat, ppm: 700_000, until });
        }
        self.pass(CALM_ROUNDS)?;
        self.running(id).clock_error_ms = 0;
        self.pass(2 * ELECTION_ROUNDS)?;
        self.settle()?;
        self.phase = Phase::Recovery;
        self.require_term(term)
    }

    fn apply_parts_slowly(&mut self) -> Result<(), Broken> {
        self.quiet_down()?;
        self.renew_quota();
        let (id, term) = (self.leader().expect("the cluster has settled").id(), self.term());
        self.record.event(format_args!("n{id} applies parts slowly"));
        for _ in 0..CALM_ROUNDS {
            let applied = self.running(id).node.machine().applied();
            self.play_round()?;
            self.require_term(term)?;
            let node = &self.running(id).node;
            if node.raft().entries(applied + 1, node.machine().applied()).iter().any(is_part_with_row) {
                self.machine(id).until.paused = self.round + PART_ROUNDS;
            }
        }
        self.recover()
    }

    fn term(&self) -> Option<u64> {
        self.leader().map(|leader| leader.raft().term())
    }

    fn require_term(&self, term: Option<u64>) -> Result<(), Broken> {
        if self.term() == term {
            return Ok(());
        }
        Err(Broken::liveness("needless-election", "the leader has changed without a fault".into()))
    }

    fn find_forgery(&mut self) -> Result<(), Broken> {
        self.rest()?;
        let id = self.any_id();
        // Replicas compare only the rows that exist now.
        let has_rows = self.model.latest().counters.iter().any(|value| *value > 0);
        if !has_rows || !self.has_quorum(&self.plan.voters, Some(id)) || !self.plan.priorities.is_empty() {
            return Ok(());
        }
        self.quiet_down()?;
        self.record.event(format_args!("the rows of n{id} are forged"));
        self.record.count_fault("forged row", 1);
        self.running(id).node.close().expect("the disk has no faults");
        self.kill(id);
        forge(&self.machine(id).disk).map_err(mvcc::Error::from)?;
        self.start(id, self.scenario.options.nodes)?;
        self.running(id).data = Data::Forged;
        self.wait(ELECTION_ROUNDS, |world| {
            let node = world.nodes().find(|node| node.id() == id).expect("no fault stops it");
            let is_outvoted = node.replica_state() == ReplicaState::Outvoted;
            // A snapshot may have replaced the store.
            let is_over = is_outvoted && !node.serves_clients() && node.raft().role() != Role::Leader
                || world.model.has_data_of(node)?;
            Ok((!is_over).then_some(Obstacle::Forgery(id)))
        })?;
        self.machine(id).is_damaged = true;
        self.kill(id);
        self.recover()
    }
}

fn is_part_with_row(entry: &Entry) -> bool {
    let command = entry.payload.command().filter(|bytes| bytes.len() > PADDING_BYTES);
    command.is_some_and(|bytes| matches!(Command::decode(bytes), Ok(Command::Stage(_))))
}

/// Changes the padding of all rows through the storage engine, so that no checksum of a file notices it.
fn forge(disk: &SimDisk) -> Result<(), storage::Error> {
    disk.restart();
    let mut store = STORAGE.open(files(disk), STORE, Freshness::Kept)?;
    let mut rows = Vec::new();
    for pair in store.scan((Unbounded, Unbounded)) {
        let (key, mut value) = pair?;
        if let Some(start) = value.windows(8).position(|bytes| bytes == b"xxxxxxxx") {
            value[start + 4] = b'y';
            rows.push((key, Some(value)));
        }
    }
    store.apply(Batch { operations: rows })?;
    store.flush()?;
    disk.process_crash();
    Ok(())
}
