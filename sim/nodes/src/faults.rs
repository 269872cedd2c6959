//! The faults of an episode. They follow each other within a few rounds, and most aim at a node in a delicate state.

use serde::{Deserialize, Serialize};
use sim_core::branch::Crash;
use sim_hardware::faults::FaultName;
use sim_harness::FaultsMode;

use super::choose;
use super::scenario::Quota;
use sim_hardware::draw::{Draw, below, chance};
use sim_harness::Overrides;

/// A longer loss or repetition is mild, and lasts until its episode ends.
pub const LONGEST_ROUNDS: u64 = 160;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    pub fault: Fault,
    pub aim: Aim,
    pub for_rounds: u16,
    /// The time until the next step.
    pub pause_rounds: u8,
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
    /// The node, or one that is still outdated, restarts with the next version, as do all that start later.
    Upgrade,
    FullDisk,
    /// The log, the store or both are lost.
    Wipe,
    SlowLink,
    /// A turn that writes takes several rounds, so the next one has many inputs.
    SlowDisk,
    /// Clients send nothing, so their sessions and locks may expire.
    Sleep,
    /// The node crashes, and loses the end of the snapshot that it has downloaded.
    CutSnapshot,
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
    /// A node whose store is behind the base of its log.
    Installing,
    /// A gateway on which a statement waits for a lock, a sequence, a job, a time or a VACUUM.
    Waiting,
}

/// In the order of the declaration: the name in counts, the name in `--faults`, and the weight in the draw.
const FAULTS: [(Fault, &str, FaultName, usize); 19] = [
    (Fault::Kill, "process crash", FaultName::Kill, 1),
    (Fault::PowerLoss, "power loss", FaultName::PowerLoss, 4),
    (Fault::Stop, "shutdown", FaultName::Terminate, 1),
    (Fault::Pause, "pause", FaultName::Pause, 2),
    (Fault::HoldJobs, "held jobs", FaultName::Starve, 2),
    (Fault::Partition, "partition", FaultName::Partition, 8),
    (Fault::Loss, "lost messages", FaultName::Messages, 3),
    (Fault::Delay, "late messages", FaultName::SlowNetwork, 4),
    (Fault::Repetition, "repeated messages", FaultName::Messages, 3),
    (Fault::Interruption, "interrupted clients", FaultName::Reset, 3),
    (Fault::Transfer, "transfer", FaultName::Transfer, 4),
    (Fault::Members, "change members", FaultName::Members, 4),
    (Fault::Upgrade, "upgrade", FaultName::Members, 2),
    (Fault::FullDisk, "full disk", FaultName::FullDisk, 1),
    (Fault::Wipe, "lost files", FaultName::Damage, 3),
    (Fault::SlowLink, "slow link", FaultName::SlowNetwork, 4),
    (Fault::SlowDisk, "slow disk", FaultName::SlowDisk, 3),
    (Fault::Sleep, "sleeping clients", FaultName::Pause, 2),
    (Fault::CutSnapshot, "cut snapshot", FaultName::Damage, 0),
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
    let mut steps: Vec<Step> = Vec::new();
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
        // The wait for these targets is often in vain, and so takes the place of the pause.
        if let (Aim::Behind | Aim::Waiting, Some(previous)) = (step.aim, steps.last_mut()) {
            previous.pause_rounds %= 4;
        }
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
            let aim = choose(random, &[Aim::Uploading, Aim::Behind, Aim::Installing, Aim::Installing]);
            let is_cut = aim == Aim::Installing && chance(random, 400_000);
            let fault = if is_cut { Fault::CutSnapshot } else { choose(random, &weighted) };
            steps.push(Step { aim, ..Step::draw(fault, random) });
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
