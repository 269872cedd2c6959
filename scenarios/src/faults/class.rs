//! The classes of random faults among which a user can choose, such as all that stop a node.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::FaultKind;
use crate::file::suggest;
use crate::scenario::{Clock, FaultsMode, Scenario};

/// A class of random faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum FaultClass {
    Crash,
    Pause,
    Partition,
    Network,
    Disconnect,
    Disk,
    Damage,
    Clock,
    Members,
}

impl FaultClass {
    /// Each class with its name and what it does.
    pub const ALL: &[(Self, &str, &str)] = &[
        (
            Self::Crash,
            "crash",
            "processes are killed or shut down, and machines lose power, also between two disk operations",
        ),
        (Self::Pause, "pause", "nodes freeze, once or again and again"),
        (Self::Partition, "partition", "links are cut in many shapes, and new leaders are cut off"),
        (Self::Network, "network", "messages are lost, late, repeated, reordered or corrupted"),
        (Self::Disconnect, "disconnect", "clients of PostgreSQL's protocol lose their connections at any moment"),
        (Self::Disk, "disk", "reads, writes and syncs fail or hang, and disks run full"),
        (Self::Damage, "damage", "durable data rot or are lost, and disks are wiped or go back to an older image"),
        (Self::Clock, "clock", "clocks are wrong, drift and jump"),
        (Self::Members, "members", "nodes join and leave, leaders hand over, and programs are upgraded"),
    ];

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().find(|(_, known, _)| *known == name).map(|(class, ..)| *class)
    }

    pub(crate) fn names() -> impl Iterator<Item = &'static str> {
        Self::ALL.iter().map(|(_, name, _)| *name)
    }
}

impl FaultKind {
    /// `None` for what harms nothing by itself, and for what only users write.
    pub(crate) fn class(&self) -> Option<FaultClass> {
        Some(match self {
            Self::Crash { .. }
            | Self::Restart { .. }
            | Self::CrashLoop { .. }
            | Self::Outage { .. }
            | Self::ShutDown { .. }
            | Self::Ambush { .. }
            | Self::OldBlocks { .. } => FaultClass::Crash,
            Self::Pause { .. } | Self::Stutter { .. } => FaultClass::Pause,
            Self::Partition { .. } | Self::Heal | Self::Swizzle { .. } | Self::ShortReigns { .. } => {
                FaultClass::Partition
            }
            Self::LatencySpike { .. } | Self::LoseKind { .. } | Self::BadLink { .. } => FaultClass::Network,
            Self::DiskStall { .. }
            | Self::DiskErrors { .. }
            | Self::DiskFull { .. }
            | Self::WaitForSpace { .. }
            | Self::Evictions { .. } => FaultClass::Disk,
            Self::Rot { .. }
            | Self::LoseSector { .. }
            | Self::Misdirect { .. }
            | Self::Wipe { .. }
            | Self::SaveImage { .. }
            | Self::RestoreImage { .. } => FaultClass::Damage,
            Self::ClockJump { .. } => FaultClass::Clock,
            Self::ChangeMembers { .. } | Self::HandOver { .. } | Self::Upgrade { .. } | Self::Joiner { .. } => {
                FaultClass::Members
            }
            Self::Ballast { .. }
            | Self::Protocol { .. }
            | Self::Aimed { .. }
            | Self::Delayed { .. }
            | Self::Statement { .. } => {
                return None;
            }
        })
    }
}

impl Scenario {
    /// Removes the random faults of all other classes: those of the schedule, and those that come at a rate.
    pub(crate) fn keep_faults(&mut self, classes: &BTreeSet<FaultClass>) {
        let lacks = |class| !classes.contains(&class);
        self.faults.retain(|fault| !fault.kind.class().is_some_and(lacks));
        let (network, disk) = (&mut self.network, &mut self.disk);
        let rates = [
            (FaultClass::Crash, &mut disk.crash_in_flight_ppm),
            (FaultClass::Network, &mut network.tail_ppm),
            (FaultClass::Network, &mut network.loss_ppm),
            (FaultClass::Network, &mut network.duplicate_ppm),
            (FaultClass::Network, &mut network.reorder_ppm),
            (FaultClass::Network, &mut network.replay_ppm),
            (FaultClass::Disk, &mut disk.eio_read_ppm),
            (FaultClass::Disk, &mut disk.eio_write_ppm),
            (FaultClass::Disk, &mut disk.eio_sync_ppm),
            (FaultClass::Disk, &mut disk.stall_ppm),
            (FaultClass::Damage, &mut disk.rot_read_ppm),
            (FaultClass::Damage, &mut disk.misdirect_read_ppm),
        ];
        rates.into_iter().filter(|(class, _)| lacks(*class)).for_each(|(_, ppm)| *ppm = 0);
        if lacks(FaultClass::Crash) {
            self.core = (1..=self.nodes).collect();
        }
        if lacks(FaultClass::Clock) {
            self.clocks.fill(Clock::default());
        }
        if lacks(FaultClass::Disconnect) {
            // Some of its sites end sessions.
            self.buggify = 0;
            for fault in &mut self.faults {
                if let FaultKind::Protocol { habits } = &mut fault.kind {
                    (habits.disconnect_ppm, habits.cancel_ppm) = (0, 0);
                }
            }
            if self.application().is_some() {
                self.faults.retain(|fault| !matches!(fault.kind, FaultKind::Protocol { .. }));
            }
        }
    }
}

/// Which random faults a run may have: `none`, `light`, `full`, or classes like `crash,disk`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FaultChoice {
    pub mode: FaultsMode,
    /// `None` for all.
    pub classes: Option<BTreeSet<FaultClass>>,
}

impl FaultChoice {
    pub(crate) fn of(classes: BTreeSet<FaultClass>) -> Self {
        if classes.is_empty() {
            Self { mode: FaultsMode::None, classes: None }
        } else {
            Self { mode: FaultsMode::Full, classes: Some(classes) }
        }
    }
}

impl FromStr for FaultChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(mode) = text.parse() {
            return Ok(Self { mode, classes: None });
        }
        let known = || ["none", "light", "full"].into_iter().filter(|_| !text.contains(',')).chain(FaultClass::names());
        let class = |name: &str| FaultClass::named(name.trim()).ok_or_else(|| suggest(name.trim(), known()));
        text.split(',').map(class).collect::<Result<_, _>>().map(Self::of)
    }
}

impl fmt::Display for FaultClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Self::ALL[*self as usize].1)
    }
}
