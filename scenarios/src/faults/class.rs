//! The classes of random faults among which a user can choose, such as all that stop a node.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use sim_hardware::faults::{self, FaultName, Selection};

use super::FaultKind;

use crate::FaultsMode;
use crate::scenario::{Clock, Scenario};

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
    // Parts of the classes above.
    Kill,
    Terminate,
    PowerLoss,
    OldBlocks,
    Messages,
    SlowNetwork,
    SlowDisk,
    DiskErrors,
    DroppedPages,
    FullDisk,
    WrongReads,
    Transfer,
}

impl FaultClass {
    /// Each whole class with its name and what it does.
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

    /// The classes and their parts by the names that all systems share, in the order of the declaration.
    pub const NAMES: &[(Self, FaultName)] = &[
        (Self::Crash, FaultName::Crash),
        (Self::Pause, FaultName::Pause),
        (Self::Partition, FaultName::Partition),
        (Self::Network, FaultName::Network),
        (Self::Disconnect, FaultName::Reset),
        (Self::Disk, FaultName::Disk),
        (Self::Damage, FaultName::Damage),
        (Self::Clock, FaultName::Clock),
        (Self::Members, FaultName::Members),
        (Self::Kill, FaultName::Kill),
        (Self::Terminate, FaultName::Terminate),
        (Self::PowerLoss, FaultName::PowerLoss),
        (Self::OldBlocks, FaultName::OldBlocks),
        (Self::Messages, FaultName::Messages),
        (Self::SlowNetwork, FaultName::SlowNetwork),
        (Self::SlowDisk, FaultName::SlowDisk),
        (Self::DiskErrors, FaultName::DiskErrors),
        (Self::DroppedPages, FaultName::DroppedPages),
        (Self::FullDisk, FaultName::FullDisk),
        (Self::WrongReads, FaultName::WrongReads),
        (Self::Transfer, FaultName::Transfer),
    ];

    /// The class of which this one is a part.
    fn whole(self) -> Option<Self> {
        match self {
            Self::Kill | Self::Terminate | Self::PowerLoss | Self::OldBlocks => Some(Self::Crash),
            Self::Messages | Self::SlowNetwork => Some(Self::Network),
            Self::SlowDisk | Self::DiskErrors | Self::DroppedPages | Self::FullDisk => Some(Self::Disk),
            Self::WrongReads => Some(Self::Damage),
            Self::Transfer => Some(Self::Members),
            _ => None,
        }
    }

    fn is_part_of(self, classes: &BTreeSet<Self>) -> bool {
        self.whole().is_some_and(|whole| classes.contains(&whole))
    }

    pub(crate) fn is_among(self, classes: &BTreeSet<Self>) -> bool {
        classes.contains(&self) || self.is_part_of(classes)
    }
}

impl FaultKind {
    /// Whether this fault happens in a run with only these classes.
    pub(crate) fn is_among(&self, classes: &BTreeSet<FaultClass>) -> bool {
        match self {
            Self::Restart { .. } => FaultClass::Kill.is_among(classes) || FaultClass::PowerLoss.is_among(classes),
            _ => self.class().is_some_and(|class| class.is_among(classes)),
        }
    }

    /// `None` for what harms nothing by itself, and for what only users write.
    pub(crate) fn class(&self) -> Option<FaultClass> {
        Some(match self {
            Self::Crash { power_loss: false, after_disk_ops: None, .. } | Self::CrashLoop { power_loss: false, .. } => {
                FaultClass::Kill
            }
            Self::Crash { .. } | Self::CrashLoop { .. } | Self::Outage { .. } | Self::Ambush { .. } => {
                FaultClass::PowerLoss
            }
            Self::ShutDown { .. } => FaultClass::Terminate,
            Self::OldBlocks { .. } => FaultClass::OldBlocks,
            Self::Restart { .. } => FaultClass::Crash,
            Self::Pause { .. } | Self::Stutter { .. } => FaultClass::Pause,
            Self::Partition { .. } | Self::Heal | Self::Swizzle { .. } | Self::ShortReigns { .. } => {
                FaultClass::Partition
            }
            Self::LatencySpike { .. } | Self::BadLink { corrupt_ppm: 0, .. } => FaultClass::SlowNetwork,
            Self::LoseKind { .. } | Self::BadLink { .. } => FaultClass::Messages,
            Self::DiskStall { .. } => FaultClass::SlowDisk,
            Self::DiskErrors { .. } => FaultClass::DiskErrors,
            Self::DiskFull { .. } => FaultClass::FullDisk,
            Self::Evictions { .. } => FaultClass::DroppedPages,
            Self::HandOver { .. } => FaultClass::Transfer,
            Self::Rot { .. }
            | Self::LoseSector { .. }
            | Self::Misdirect { .. }
            | Self::Wipe { .. }
            | Self::SaveImage { .. }
            | Self::RestoreImage { .. } => FaultClass::Damage,
            Self::ClockJump { .. } => FaultClass::Clock,
            Self::ChangeMembers { .. } | Self::Upgrade { .. } | Self::Joiner { .. } => FaultClass::Members,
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
        let lacks = |class: FaultClass| !class.is_among(classes);
        self.faults.retain(|fault| fault.kind.class().is_none() || fault.kind.is_among(classes));
        let (network, disk) = (&mut self.network, &mut self.disk);
        let rates = [
            (FaultClass::PowerLoss, &mut disk.crash_in_flight_ppm),
            (FaultClass::SlowNetwork, &mut network.tail_ppm),
            (FaultClass::Messages, &mut network.loss_ppm),
            (FaultClass::Messages, &mut network.duplicate_ppm),
            (FaultClass::Messages, &mut network.reorder_ppm),
            (FaultClass::Messages, &mut network.replay_ppm),
            (FaultClass::DiskErrors, &mut disk.eio_read_ppm),
            (FaultClass::DiskErrors, &mut disk.eio_write_ppm),
            (FaultClass::SlowDisk, &mut disk.stall_ppm),
            (FaultClass::WrongReads, &mut disk.rot_read_ppm),
            (FaultClass::WrongReads, &mut disk.misdirect_read_ppm),
        ];
        rates.into_iter().filter(|(class, _)| lacks(*class)).for_each(|(_, ppm)| *ppm = 0);
        // Only a sync that fails can drop pages.
        match (lacks(FaultClass::DiskErrors), lacks(FaultClass::DroppedPages)) {
            (true, true) => disk.eio_sync_ppm = 0,
            (false, true) => disk.drop_on_sync_failure_ppm = 0,
            (_, false) => {}
        }
        if lacks(FaultClass::Kill) && lacks(FaultClass::PowerLoss) {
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
    pub fn of(selection: &Selection) -> Result<Self, faults::Error> {
        let all: BTreeSet<FaultClass> = selection.among(FaultClass::NAMES)?.into_iter().collect();
        if all.contains(&FaultClass::OldBlocks) && !all.contains(&FaultClass::PowerLoss) {
            return Err(faults::Error::Needs { name: FaultName::OldBlocks, needed: FaultName::PowerLoss });
        }
        let (mode, classes) = match selection {
            _ if all.is_empty() => (FaultsMode::None, None),
            Selection::Light => (FaultsMode::Light, None),
            Selection::Full => (FaultsMode::Full, None),
            _ => (FaultsMode::Full, Some(all.iter().copied().filter(|class| !class.is_part_of(&all)).collect())),
        };
        Ok(Self { mode, classes })
    }
}

impl FromStr for FaultChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        text.parse().and_then(|selection| Self::of(&selection)).map_err(|error| error.to_string())
    }
}

impl fmt::Display for FaultClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Self::ALL.get(*self as usize).map_or(Self::NAMES[*self as usize].1.word(), |(_, name, _)| name))
    }
}
