//! The faults of an episode. They follow each other within a few rounds, and most aim at a node in a delicate state.

use std::collections::BTreeSet;

use engine::disk::{self, Disk};
use engine::node::{NEXT_VERSION, Wait};
use engine::raft::{Payload, Plan, Role};
use scenarios::FaultsMode;
use serde::{Deserialize, Serialize};
use sim_core::branch::Crash;
use sim_core::machine::scaled;
use sim_hardware::faults::FaultName;

use super::machine::{Node, STORE};
use super::network::{Effect, Network, Rule};
use super::scenario::Quota;
use super::world::{Phase, World};
use super::{Broken, choose};
use crate::hardware::draw::{Draw, below, chance};
use crate::orrery::LOG;
use crate::systems::Overrides;

/// For so many rounds, a fault waits for a node that fits its aim.
const AIM_ROUNDS: u64 = 30;

/// A longer loss or repetition is mild, and lasts until its episode ends.
const LONGEST_ROUNDS: u64 = 160;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    pub fault: Fault,
    aim: Aim,
    for_rounds: u16,
    /// The time until the next step.
    pause_rounds: u8,
    /// For the wait for a target, and the pause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operations: Quota,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    Kill,
    /// The power fails at one of the next operations of the disk.
    PowerLoss,
    Stop,
    Pause,
    /// Jobs and the work on the store stand still.
    HoldJobs,
    Partition,
    Loss,
    Delay,
    Repetition,
    /// Clients give up, or their statements are cancelled.
    Interruption,
    Transfer,
    Members,
    /// The node restarts with the next version, as do all that start later.
    Upgrade,
    FullDisk,
    /// The log, the store or both are lost.
    Wipe,
    SlowLink,
    /// A turn that writes takes several rounds, so the next one has many inputs.
    SlowDisk,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Aim {
    Any,
    /// The node of the fault before.
    Same,
    Leader,
    /// A candidate, or a leader with entries that are not committed.
    Uncommitted,
    /// A leader that has just appended a configuration or a reinstatement.
    Reconfiguring,
    /// A gateway on which a commit is under way.
    Committing,
    /// A node that needs a snapshot or its vote.
    Behind,
    /// The source of a snapshot, between two chunks.
    Uploading,
    /// A gateway on which a statement waits for a lock, a sequence, a job, a time or a VACUUM.
    Waiting,
}

/// In the order of the declaration: the name in counts, the name in `--faults`, and the weight in the draw.
const FAULTS: [(Fault, &str, FaultName, usize); 17] = [
    (Fault::Kill, "process crash", FaultName::Kill, 1),
    (Fault::PowerLoss, "power loss", FaultName::PowerLoss, 4),
    (Fault::Stop, "shutdown", FaultName::Terminate, 1),
    (Fault::Pause, "pause", FaultName::Pause, 2),
    (Fault::HoldJobs, "held jobs", FaultName::Starve, 1),
    (Fault::Partition, "partition", FaultName::Partition, 8),
    (Fault::Loss, "lost messages", FaultName::Messages, 3),
    (Fault::Delay, "late messages", FaultName::SlowNetwork, 4),
    (Fault::Repetition, "repeated messages", FaultName::Messages, 3),
    (Fault::Interruption, "interrupted clients", FaultName::Reset, 2),
    (Fault::Transfer, "transfer", FaultName::Transfer, 4),
    (Fault::Members, "change members", FaultName::Members, 4),
    (Fault::Upgrade, "upgrade", FaultName::Members, 1),
    (Fault::FullDisk, "full disk", FaultName::FullDisk, 1),
    (Fault::Wipe, "lost files", FaultName::Damage, 3),
    (Fault::SlowLink, "slow link", FaultName::SlowNetwork, 4),
    (Fault::SlowDisk, "slow disk", FaultName::SlowDisk, 3),
];

pub fn names() -> Vec<FaultName> {
    FAULTS.into_iter().map(|(_, _, name, _)| name).chain([FaultName::Clock]).collect()
}

pub fn is_allowed(name: FaultName, overrides: &Overrides) -> bool {
    match overrides.faults.unwrap_or_default() {
        FaultsMode::None => false,
        FaultsMode::Light => FaultName::Crash.covers(name),
        FaultsMode::Full => overrides.only().is_none_or(|names| names.contains(&name)),
    }
}

impl Fault {
    pub fn allowed(overrides: &Overrides) -> Vec<Self> {
        FAULTS.into_iter().filter(|(_, _, name, _)| is_allowed(*name, overrides)).map(|(fault, ..)| fault).collect()
    }

    pub fn of(crash: Crash) -> Self {
        match crash {
            Crash::Kill => Self::Kill,
            Crash::PowerLoss => Self::PowerLoss,
        }
    }

    pub fn name(self) -> &'static str {
        FAULTS[self as usize].1
    }

    fn weight(self) -> usize {
        FAULTS[self as usize].3
    }
}

/// Draws the faults of an episode. They are of few kinds, so that each comes several times.
pub fn draw(allowed: &[Fault], random: &mut impl Draw) -> Vec<Step> {
    let mut steps = Vec::new();
    if allowed.is_empty() {
        return steps;
    }
    // Some faults of the network last for the whole episode.
    for fault in [Fault::Loss, Fault::Repetition] {
        if allowed.contains(&fault) && chance(random, 400_000) {
            steps.push(Step::new(fault, Aim::Any, u16::MAX, 40));
        }
    }
    let weighted: Vec<Fault> = allowed.iter().flat_map(|fault| vec![*fault; fault.weight()]).collect();
    let faults: Vec<Fault> = (0..2 + below(random, 4)).map(|_| choose(random, &weighted)).collect();
    for _ in 0..2 + below(random, 20) {
        let step = Step::draw(choose(random, &faults), random);
        if matches!(step.fault, Fault::Members | Fault::Wipe)
            && allowed.contains(&Fault::Partition)
            && chance(random, 400_000)
        {
            // The entry that this fault leads to is likely to be replaced.
            steps.push(Step { for_rounds: 0, pause_rounds: step.pause_rounds % 8, ..step });
            steps.push(Step::new(Fault::Partition, Aim::Reconfiguring, 70, 40));
        } else if step.fault == Fault::Wipe && chance(random, 400_000) {
            // The next fault hits one end of the snapshot.
            steps.push(Step { for_rounds: 0, pause_rounds: 0, ..step });
            let aim = choose(random, &[Aim::Uploading, Aim::Behind]);
            steps.push(Step { aim, ..Step::draw(choose(random, &weighted), random) });
        } else {
            steps.push(step);
        }
    }
    steps
}

impl Step {
    /// A node stays down until the episode ends, and is then likely to need a snapshot.
    pub const ABSENCE: Self = Self::new(Fault::Kill, Aim::Any, u16::MAX, 60);

    const fn new(fault: Fault, aim: Aim, for_rounds: u16, pause_rounds: u8) -> Self {
        Self { fault, aim, for_rounds, pause_rounds, operations: None }
    }

    fn draw(fault: Fault, random: &mut impl Draw) -> Self {
        let longest = choose(random, &[8, 50, 80, LONGEST_ROUNDS]);
        let longest_pause = choose(random, &[4, 20, 60]);
        let aims =
            [Aim::Any, Aim::Same, Aim::Same, Aim::Leader, Aim::Uncommitted, Aim::Committing, Aim::Behind, Aim::Waiting];
        Self::new(fault, choose(random, &aims), below(random, longest) as u16, below(random, longest_pause) as u8)
    }
}

impl World<'_> {
    pub fn disturb(&mut self, steps: &[Step]) -> Result<(), Broken> {
        let mut id = self.any_id();
        for step in steps {
            self.phase = Phase::Faults;
            self.quota = step.operations;
            id = self.await_target(step.aim, id)?;
            if self.record.keeps_fault() {
                self.strike(step.fault, id, step.for_rounds.into());
            }
            self.pass(step.pause_rounds.into())?;
        }
        self.renew_quota();
        self.pass(AIM_ROUNDS)
    }

    pub fn await_target(&mut self, aim: Aim, previous: u8) -> Result<u8, Broken> {
        let any = self.any_id();
        let clients: Vec<u64> = self.clients.iter().map(|client| client.id).collect();
        let fits = |node: &Node, network: &Network| {
            let raft = node.raft();
            let leads = raft.role() == Role::Leader;
            let mut waits = clients.iter().filter_map(|client| node.wait_of(*client));
            match aim {
                Aim::Any => node.id() == any,
                Aim::Same => node.id() == previous,
                Aim::Leader => leads,
                Aim::Uncommitted => raft.role() == Role::Candidate || leads && raft.commit_index() < raft.last_index(),
                Aim::Reconfiguring => {
                    let uncommitted = raft.entries(raft.commit_index() + 1, raft.last_index());
                    leads
                        && uncommitted
                            .iter()
                            .any(|entry| matches!(entry.payload, Payload::Members(_) | Payload::Reinstate { .. }))
                }
                Aim::Committing => waits.any(|wait| matches!(wait, Wait::Commit(_))),
                Aim::Waiting => waits.any(|wait| !matches!(wait, Wait::Commit(_) | Wait::ReadIndex | Wait::Entry(_))),
                Aim::Uploading => raft.wanted_snapshot().is_none() && network.has_later_chunk_for(node.id()),
                Aim::Behind => raft.is_recovering() || raft.wanted_snapshot().is_some(),
            }
        };
        for _ in 0..AIM_ROUNDS {
            if let Some(node) =
                self.nodes().filter(|node| fits(node, &self.network)).max_by_key(|node| node.raft().term())
            {
                return Ok(node.id());
            }
            self.play_round()?;
        }
        Ok(any)
    }

    pub fn strike(&mut self, fault: Fault, id: u8, rounds: u64) {
        if fault == Fault::Wipe && !self.voter_sets.iter().all(|voters| self.has_quorum(voters, Some(id))) {
            return;
        }
        self.record.event(format_args!("fault: {} at n{id}, for {rounds} rounds", fault.name()));
        self.record.count_fault(fault.name(), 1);
        let until = self.round + 1 + rounds;
        let other = self.any_id();
        let machine = &mut self.machines[usize::from(id) - 1];
        if matches!(fault, Fault::Kill | Fault::PowerLoss | Fault::Stop | Fault::Wipe) {
            machine.until.down = self.round + rounds / 2;
        }
        match fault {
            Fault::Kill => self.kill(id),
            Fault::PowerLoss => machine.disk.crash_after(scaled(&mut self.dice, 63) as u32),
            Fault::Stop => machine.process.iter_mut().for_each(|process| process.is_stopping = true),
            Fault::Pause => machine.until.paused = until,
            Fault::HoldJobs => machine.until.held = until,
            Fault::SlowDisk => machine.until.slow = until,
            Fault::Partition | Fault::Loss | Fault::Delay | Fault::Repetition | Fault::SlowLink => {
                let dice = &mut self.dice;
                let rule = match fault {
                    Fault::Loss if rounds > LONGEST_ROUNDS => Rule::lasting(Effect::Lose, dice),
                    Fault::Repetition if rounds > LONGEST_ROUNDS => Rule::lasting(Effect::Repeat, dice),
                    Fault::Loss => Rule::draw(Effect::Lose, id, until, dice),
                    Fault::Delay => Rule::draw(choose(dice, &[Effect::Delay, Effect::Hold]), id, until, dice),
                    Fault::Repetition => Rule::draw(Effect::Repeat, id, until, dice),
                    Fault::SlowLink => Rule::slow_link(id, until, dice),
                    _ => Rule::partition(id, other, until, dice),
                };
                self.record.tell(format_args!("{rule:?}"));
                self.network.rules.push(rule);
            }
            Fault::Interruption => self.interrupt_clients(),
            // Only a leader accepts it.
            Fault::Transfer => {
                self.nodes_mut().for_each(|node| _ = node.transfer_leadership((id != node.id()).then_some(id)));
            }
            Fault::Members => self.change_plan(id),
            Fault::Upgrade => {
                self.version = NEXT_VERSION;
                self.kill(id);
            }
            Fault::FullDisk => {
                machine.until.full = until;
                machine.disk.set_capacity(Some(machine.disk.used() + choose(&mut self.dice, &[4 << 10, 512 << 10])));
            }
            Fault::Wipe => self.wipe(id),
        }
    }

    /// Whether most of these voters have their data, also after the loss of another node.
    pub fn has_quorum(&self, voters: &BTreeSet<u8>, lost: Option<u8>) -> bool {
        let intact = self.machines.iter().filter(|machine| !machine.is_damaged && Some(machine.id) != lost);
        intact.filter(|machine| voters.contains(&machine.id)).count() > voters.len() / 2
    }

    fn interrupt_clients(&mut self) {
        for index in 0..self.clients.len() {
            if chance(&mut self.dice, 500_000) {
                let (clients, mut context) = self.clients();
                clients[index].give_up(&mut context);
            } else {
                let client = self.clients[index].id;
                self.nodes_mut().for_each(|node| node.cancel(client));
            }
        }
    }

    fn change_plan(&mut self, target: u8) {
        let mut plan = Plan::default();
        for id in 1..=self.scenario.options.nodes {
            if chance(&mut self.dice, if id == target { 500_000 } else { 750_000 }) {
                plan.voters.insert(id);
            } else if chance(&mut self.dice, 400_000) {
                plan.observers.insert(id);
            }
        }
        if chance(&mut self.dice, 100_000) {
            plan.priorities.extend(plan.voters.last().map(|id| (*id, 1)));
        }
        if self.has_quorum(&plan.voters, None) {
            self.voter_sets.insert(plan.voters.clone());
            for machine in &mut self.machines {
                machine.was_removed |= !plan.voters.contains(&machine.id) && !plan.observers.contains(&machine.id);
            }
            self.plan = plan;
        }
    }

    fn wipe(&mut self, id: u8) {
        self.kill(id);
        // The empty prefix is that of all files.
        let prefix = choose(&mut self.dice, &[disk::parent(LOG), STORE, ""]);
        self.record.tell(format_args!("n{id} loses the files {prefix}*"));
        let machine = self.machine(id);
        machine.is_damaged = true;
        let disk = &machine.disk;
        disk.restart();
        disk.call_off_crash();
        for (path, _) in disk.files().iter().filter(|(path, _)| path.starts_with(prefix)) {
            disk.remove(path).and_then(|()| disk.sync_dir(disk::parent(path))).expect("a file can be removed");
        }
        disk.process_crash();
    }
}
