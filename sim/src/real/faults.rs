//! The faults of a local cluster.
//!
//! They are dealt from a deck that the seed shuffles, so even a short run has each kind. An *episode* is one fault, or two that
//! overlap, and then the healing of both.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::ensure;
use sim_hardware::draw::{Dice, below};
use sim_hardware::faults::{self, FaultName, Selection};

use super::cluster::{Cluster, Cut, PortKind};
use super::counter::Counter;
use super::filler::Filler;
use super::pace::Pace;
use super::report::Report;
use super::{Arguments, Halt};

/// Tells the dice of this module from others of the same seed.
const DICE: u64 = u64::from_be_bytes(*b"realness");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// The time until the next commit is measured.
    KillLeader,
    Kill,
    Terminate,
    Pause,
    BlackHole,
    Reset,
    Transfer,
    Add,
    Remove,
    FailedJoin,
    FullDisk,
    Flood,
    /// It has no class: `--upgrade-from` alone asks for it.
    Upgrade,
}

impl Fault {
    fn name(self) -> &'static str {
        if self == Self::Upgrade {
            return "upgrade";
        }
        FAULTS.iter().find(|(fault, ..)| *fault == self).expect("each other fault is listed").2
    }

    /// Whether it can come while another fault lasts. The others need a quorum, and nodes that run.
    fn may_overlap(self) -> bool {
        matches!(self, Self::Kill | Self::Pause | Self::BlackHole | Self::Reset)
    }

    fn is_shortage(self) -> bool {
        matches!(self, Self::FullDisk | Self::Flood)
    }
}

/// Each with its class, its name, and the size of the smallest cluster that can have it.
const FAULTS: [(Fault, FaultName, &str, usize); 12] = [
    (Fault::KillLeader, FaultName::Kill, "kill-leader", 3),
    (Fault::Kill, FaultName::Kill, "kill", 1),
    (Fault::Terminate, FaultName::Terminate, "terminate", 1),
    (Fault::Pause, FaultName::Pause, "pause", 1),
    (Fault::BlackHole, FaultName::Partition, "black-hole", 2),
    (Fault::Reset, FaultName::Partition, "reset", 2),
    (Fault::Transfer, FaultName::Transfer, "transfer", 2),
    (Fault::Add, FaultName::Members, "add-member", 2),
    (Fault::Remove, FaultName::Members, "remove-member", 2),
    (Fault::FailedJoin, FaultName::Members, "failed-join", 2),
    (Fault::FullDisk, FaultName::FullDisk, "full-disk", 1),
    (Fault::Flood, FaultName::Flood, "flood", 1),
];

pub(crate) fn fault_names() -> Vec<FaultName> {
    FAULTS.iter().map(|(_, name, ..)| *name).collect()
}

/// The kinds of faults that a run can have.
pub(super) struct Deck(Vec<Fault>);

impl Deck {
    pub fn new(arguments: &Arguments, nodes: usize) -> anyhow::Result<Self> {
        let Arguments { faults: selections, limits, upgrade_from, .. } = arguments;
        if selections.len() > 1 && selections.contains(&Selection::None) {
            return Err(faults::Error::AmountInList("none".into()).into());
        }
        let possible: Vec<_> =
            FAULTS.iter().filter(|(.., least)| nodes >= *least).map(|(fault, name, ..)| (*fault, *name)).collect();
        let mut chosen = Vec::new();
        for selection in selections {
            chosen.extend(selection.among(&possible)?);
        }
        for (fault, limit, flag) in
            [(Fault::FullDisk, limits.disk_size, "--disk-size"), (Fault::Flood, limits.open_files, "--open-files")]
        {
            if limit.is_none() && chosen.contains(&fault) {
                ensure!(selections.contains(&Selection::Full), "the fault `{}` needs {flag}", fault.name());
                chosen.retain(|other| *other != fault);
            }
        }
        let faults = possible.into_iter().map(|(fault, _)| fault).filter(|fault| chosen.contains(fault));
        Ok(Self(faults.chain(upgrade_from.is_some().then_some(Fault::Upgrade)).collect()))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

pub(super) struct Faults<'a> {
    pub cluster: &'a mut Cluster,
    deck: Deck,
    /// What is left of the shuffled deck. The last one comes first.
    hand: Vec<Fault>,
    dealt: usize,
    dice: Dice,
}

pub(super) fn shuffle<T>(items: &mut [T], dice: &mut Dice) {
    for last in 1..items.len() {
        items.swap(last, below(dice, last as u64 + 1) as usize);
    }
}

impl<'a> Faults<'a> {
    pub fn new(cluster: &'a mut Cluster, deck: Deck, seed: u64) -> Self {
        assert!(!deck.is_empty());
        Self { cluster, deck, hand: Vec::new(), dealt: 0, dice: Dice::of([seed, DICE, 0, 0]) }
    }

    pub fn has_dealt_all(&self) -> bool {
        self.dealt >= self.deck.0.len() && self.cluster.outdated().is_empty()
    }

    pub fn episode(&mut self, pace: &Pace, counter: &mut Counter<'_>, report: &mut Report) -> Result<(), Halt> {
        self.sleep_ms(300, 1_000);
        if self.hand.is_empty() {
            self.hand.clone_from(&self.deck.0);
            shuffle(&mut self.hand, &mut self.dice);
        }
        let is_shortage = self.hand.last().is_some_and(|fault| fault.is_shortage());
        let mut filler = is_shortage.then(|| Filler::create(counter.client(self.dealt as u32))).transpose()?;
        self.deal(pace, counter, report)?;
        if let Some(filler) = &mut filler {
            filler.write()?;
        }
        let may_overlap = self.hand.last().is_some_and(|fault| fault.may_overlap());
        if may_overlap && self.percent(60) && !self.cluster.running().is_empty() {
            self.sleep_ms(0, 700);
            self.deal(pace, counter, report)?;
        }
        // The long ones outlast the time that a statement waits for a quorum. A short run has none.
        if self.percent(10) && self.dealt > self.deck.0.len() {
            self.sleep_ms(6_000, 8_000);
        } else {
            self.sleep_ms(100, 2_500);
        }
        self.cluster.heal()?;
        if let Some(filler) = filler {
            // The nodes must recover before a later fault restarts them, and before the filler gives space back.
            self.cluster.settle()?;
            counter.increment_everywhere()?;
            filler.remove()?;
        }
        Ok(())
    }

    fn deal(&mut self, pace: &Pace, counter: &mut Counter<'_>, report: &mut Report) -> Result<(), Halt> {
        let fault = self.hand.pop().expect("the hand has a fault");
        self.dealt += 1;
        if self.inject(fault, pace, counter, report)? {
            *report.faults.entry(fault.name()).or_default() += 1;
        }
        Ok(())
    }

    /// Returns whether the fault has happened.
    fn inject(
        &mut self,
        fault: Fault,
        pace: &Pace,
        counter: &mut Counter<'_>,
        report: &mut Report,
    ) -> Result<bool, Halt> {
        if !fault.may_overlap() && fault != Fault::Terminate {
            self.cluster.settle()?;
        }
        let aims_at_leader = fault == Fault::KillLeader || fault != Fault::Transfer && self.percent(60);
        let leader = self.cluster.leader()?;
        let mut nodes = self.cluster.running();
        shuffle(&mut nodes, &mut self.dice);
        // The sort is stable, so only the leader moves.
        nodes.sort_by_key(|&node| (Some(node) == leader) != aims_at_leader);
        let (victim, minority) = (nodes[0], ((nodes.len() - 1) / 2).max(1));
        let may_hit_all = fault.is_shortage() || fault == Fault::Kill && self.percent(40);
        let most = if may_hit_all { nodes.len() } else { minority };
        let (victims, others) = nodes.split_at(1 + below(&mut self.dice, most as u64) as usize);
        pace.await_burst();
        // How long a burst takes depends on the machine, so the delays have several scales.
        let most_ms = 4 << below(&mut self.dice, 6);
        self.sleep_ms(0, most_ms);
        match fault {
            Fault::KillLeader => {
                let killed = self.cluster.kill(&[victim])?;
                // After a removal, the rest may be no quorum.
                if leader == Some(victim) && nodes.len() >= 3 {
                    counter.increment(0)?;
                    report.failovers_ms.push(killed.elapsed().as_millis() as u64);
                }
            }
            Fault::Kill => _ = self.cluster.kill(victims)?,
            Fault::Terminate => self.cluster.terminate(victim)?,
            Fault::Pause => self.cluster.pause(victims)?,
            Fault::BlackHole | Fault::Reset if !others.is_empty() => {
                let links = self.draw_links(victims, others);
                self.cluster.partition(if fault == Fault::Reset { Cut::Reset } else { Cut::BlackHole }, &links)?;
            }
            Fault::Transfer if nodes.len() > 1 => self.cluster.transfer(victim)?,
            // The new node may have earned its vote already, so the others must be a majority without it.
            Fault::FailedJoin if nodes.len() > 1 => {
                let room = self.percent(40).then(|| self.draw_room());
                let most_ms = 50 << below(&mut self.dice, 6);
                let life = Duration::from_millis(below(&mut self.dice, most_ms));
                self.cluster.fail_join(room, life)?;
                // Nobody has removed it yet.
                counter.increment_everywhere()?;
            }
            Fault::BlackHole | Fault::Reset | Fault::Transfer | Fault::FailedJoin => return Ok(false),
            Fault::Add => self.cluster.add()?,
            Fault::Remove => {
                // The removal needs a quorum of the old members.
                if nodes.len() >= 3 && self.percent(30) {
                    self.cluster.kill(&[victim])?;
                }
                self.cluster.remove(victim)?;
            }
            Fault::FullDisk => {
                let room = self.draw_room();
                self.cluster.fill_disks(victims, room)?;
                if self.percent(30) {
                    self.cluster.kill(&[victim])?;
                    self.cluster.launch(victim)?;
                }
            }
            Fault::Flood => {
                let kind = if self.percent(70) { PortKind::Client } else { PortKind::Peer };
                self.cluster.flood(victims, kind)?;
            }
            Fault::Upgrade => {
                let outdated = self.cluster.outdated();
                let Some(&next) = nodes.iter().find(|node| outdated.contains(node)) else { return Ok(false) };
                self.cluster.upgrade(next)?;
            }
        }
        Ok(true)
    }

    /// The bytes that stay free on a disk: none, or from 64 KiB to 8 MiB.
    fn draw_room(&mut self) -> u64 {
        if self.percent(30) { 0 } else { (64 << 10) << below(&mut self.dice, 8) }
    }

    /// The links that a partition cuts, each from one node to another.
    fn draw_links(&mut self, side: &[usize], others: &[usize]) -> BTreeSet<(usize, usize)> {
        // In a partial partition, some nodes still reach both sides.
        let reached = if self.percent(25) { below(&mut self.dice, others.len() as u64) as usize } else { 0 };
        let outward = side.iter().flat_map(|&from| others[reached..].iter().map(move |&to| (from, to)));
        let inward = outward.clone().map(|(from, to)| (to, from));
        match below(&mut self.dice, 6) {
            0 => outward.collect(),
            1 => inward.collect(),
            _ => outward.chain(inward).collect(),
        }
    }

    fn percent(&mut self, percent: u64) -> bool {
        below(&mut self.dice, 100) < percent
    }

    fn sleep_ms(&mut self, least: u64, most: u64) {
        std::thread::sleep(Duration::from_micros(least * 1_000 + below(&mut self.dice, (most - least) * 1_000)));
    }
}
