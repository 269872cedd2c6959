//! How the [faults](super::faults) of an episode find their nodes, and what they do to them.

use std::collections::BTreeSet;

use engine::disk::{self, Disk, File as _};
use engine::node::{NEXT_VERSION, Wait};
use engine::raft::{Payload, Plan, Role};
use sim_core::event::What;
use sim_core::file::Us;
use sim_core::machine::scaled;

use super::faults::{Aim, Fault, LONGEST_ROUNDS, Step};
use super::machine::{Machine, ROUND_MS, STORE};
use super::network::{Effect, Network, Rule, Scope};
use super::world::{Phase, World};
use super::{Broken, choose};
use engine::node::Node;
use sim_hardware::disk::SimDisk;
use sim_hardware::draw::{MILLION, below, chance};
use sim_harness::LOG;

const SNAPSHOT: &str = "raft/snapshot";

/// For so many rounds, a fault waits for a node that fits its aim.
const AIM_ROUNDS: u64 = 30;

impl World<'_> {
    pub fn disturb(&mut self, steps: &[Step]) -> Result<(), Broken> {
        let mut id = self.any_id();
        self.record.show(None, || What::Unrest);
        self.director.begin(self.record.now_ns);
        for step in steps {
            self.phase = Phase::Faults;
            self.quota = step.operations;
            id = self.await_target(step.aim, id)?;
            if self.record.keeps_fault() {
                self.strike(step.fault, id, step.for_rounds.into());
            }
            self.pass(step.pause_rounds.into())?;
        }
        let directed_rounds = self.director.end_ns().saturating_sub(self.record.now_ns).div_ceil(ROUND_MS * 1_000_000);
        if directed_rounds > 0 {
            (self.phase, self.quota) = (Phase::Faults, None);
            self.pass(directed_rounds)?;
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
                Aim::Installing => raft.lacks_state(),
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

    /// Cuts a node off from its peers, and not from the clients.
    pub fn isolate(&mut self, id: u8, rounds: u64) {
        self.announce(Fault::Partition, id, rounds);
        self.add_rule(Rule {
            scope: Scope::Across(1 << id),
            effect: Effect::Lose,
            ppm: MILLION,
            until: self.round + 1 + rounds,
        });
    }

    pub fn add_rule(&mut self, rule: Rule) {
        self.record.tell(format_args!("{rule}"));
        self.network.rules.push(rule);
    }

    fn announce(&mut self, fault: Fault, id: u8, rounds: u64) {
        let lasting_rounds = match fault {
            Fault::Kill | Fault::PowerLoss | Fault::Stop | Fault::Wipe => rounds / 2,
            Fault::Interruption | Fault::Transfer | Fault::Members | Fault::Upgrade | Fault::CutSnapshot => 0,
            _ => rounds,
        };
        let (name, for_us) = (fault.name(), lasting_rounds * ROUND_MS * 1_000);
        let text = || match lasting_rounds {
            0 => format!("{name} at n{id}"),
            _ if rounds >= u16::MAX.into() => format!("{name} at n{id}, until the faults end"),
            _ => format!("{name} at n{id}, for {}", Us(for_us)),
        };
        let until_ns = Some(self.record.now_ns + for_us * 1_000);
        let what = || What::fault(name, text(), [id], until_ns);
        self.record.event_as(format_args!("fault: {name} at n{id}, for {rounds} rounds"), None, what);
        self.record.count_fault(name, 1);
    }

    /// Returns whether it has struck. A fault that would destroy the data of a quorum is held back.
    pub fn strike(&mut self, fault: Fault, id: u8, rounds: u64) -> bool {
        if matches!(fault, Fault::Wipe | Fault::CutSnapshot)
            && !self.voter_sets.iter().all(|voters| self.has_quorum(voters, Some(id)))
        {
            return false;
        }
        self.announce(fault, id, rounds);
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
                self.add_rule(rule);
            }
            Fault::Interruption => self.interrupt_clients(),
            // Only a leader accepts it.
            Fault::Transfer => {
                self.nodes_mut().for_each(|node| _ = node.transfer_leadership((id != node.id()).then_some(id)));
            }
            Fault::Members => self.change_plan(id),
            Fault::Upgrade => {
                self.version = NEXT_VERSION;
                let outdated = self.processes().filter(|process| process.version < NEXT_VERSION);
                let nearest = outdated.map(|process| process.node.id()).min_by_key(|other| other.abs_diff(id));
                self.kill(nearest.unwrap_or(id));
            }
            Fault::FullDisk => {
                machine.until.full = until;
                machine.disk.set_capacity(Some(machine.disk.used() + choose(&mut self.dice, &[4 << 10, 512 << 10])));
            }
            Fault::Wipe => self.wipe(id),
            Fault::CutSnapshot => self.cut_snapshot(id).expect("a file can be cut"),
            Fault::Sleep => {
                for client in self.clients.iter_mut().filter(|_| chance(&mut self.dice, 500_000)) {
                    client.asleep_until = until;
                }
            }
        }
        true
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

    /// Kills a node, and returns its disk for a fault that destroys data.
    fn disk_to_damage(&mut self, id: u8) -> &SimDisk {
        self.kill(id);
        let Machine { disk, is_damaged, .. } = self.machine(id);
        *is_damaged = true;
        disk.restart();
        disk.call_off_crash();
        disk
    }

    fn cut_snapshot(&mut self, id: u8) -> Result<(), disk::Error> {
        let percent = below(&mut self.dice, 100);
        let disk = self.disk_to_damage(id);
        if disk.exists(SNAPSHOT)? {
            let file = disk.open(SNAPSHOT)?;
            file.set_len(file.len()? * percent / 100)?;
            file.sync()?;
        }
        disk.process_crash();
        Ok(())
    }

    fn wipe(&mut self, id: u8) {
        // The empty prefix is that of all files.
        let prefix = choose(&mut self.dice, &[disk::parent(LOG), STORE, ""]);
        self.record.show(Some(id), || What::Disk { text: format!("the files {prefix}* are lost") });
        let disk = self.disk_to_damage(id);
        for (path, _) in disk.files().iter().filter(|(path, _)| path.starts_with(prefix)) {
            disk.remove(path).and_then(|()| disk.sync_dir(disk::parent(path))).expect("a file can be removed");
        }
        disk.process_crash();
    }
}
