//! What can go wrong with the disk and the process of one machine, as data, and how a seed draws it.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::branch::Branch;
use crate::hardware::disk::{AimedFault, DeviceOptions, DiskOptions};
use crate::hardware::draw::{Draw, MILLION, below, chance};
use crate::hardware::faults::FaultName;
use crate::odds::Fork;

/// The disk of a machine. Its rates of errors, wrong reads and power losses apply only with [`Fault::Unreliable`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Drive {
    pub disk: DiskOptions,
    pub device: DeviceOptions,
    /// Files that show blocks of a removed file after a power loss, in parts per million.
    pub old_blocks_ppm: u32,
    /// Reads which find that the page cache has evicted what a failed sync has dropped, in parts per million.
    pub evictions_ppm: u32,
}

/// Something that happens during one life of the process, or at its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Fault {
    /// The rates of the [`Drive`] apply.
    Unreliable,
    /// The power fails after this many disk operations, which include those of the recovery.
    PowerAfter { operations: u32 },
    /// Only this many bytes are free when the process starts.
    Full { free: u64 },
    /// In the end, the process is killed instead of shutting down.
    Kill,
    /// In the end, the power fails before the process shuts down.
    PowerLoss,
    /// After the end, durable data is destroyed. `file` counts through the files in the order of their names, again and again.
    Damage { how: Damage, file: u32, permille: u32 },
    /// The disk and the tasks go on with other random choices, in whichever life the event comes.
    Fork(Fork),
    /// The process starts with other options. The system says what their number stands for.
    Reconfigured { configuration: u8 },
    /// Like a fork, but at a probe, and perhaps with a power loss there.
    #[doc(hidden)]
    Branch(Branch),
    /// Its operations count from the start of the process, so it can hit the recovery.
    Aimed(AimedFault),
    /// The process sets its files aside and starts empty, if the system can do that.
    SetAside,
}

impl Fault {
    /// As the `file` of [`Fault::Damage`]: the last file within a directory.
    pub const LAST_FILE: u32 = u32::MAX;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Damage {
    Rot,
    LostSector,
    MisdirectedWrite,
    FlippedBit,
    /// A bit flips at both ends of 512 bytes, where formats keep their headers and checksums.
    RottenEdges,
    /// A recent synced write of a file has gone nowhere.
    LostWrite,
    Truncation,
    MissingFile,
}

impl Damage {
    /// Whether an interrupted copy of a directory does this. It spares the files in the root.
    pub fn is_bad_copy(self) -> bool {
        matches!(self, Self::Truncation | Self::MissingFile)
    }

    /// Its name among the counts of faults.
    pub fn name(self) -> &'static str {
        match self {
            Self::Rot => "rot",
            Self::LostSector => "lost sector",
            Self::MisdirectedWrite => "misdirected write",
            Self::FlippedBit => "flipped bit",
            Self::RottenEdges => "rot at the edges of a sector",
            Self::LostWrite => "synced write lost",
            Self::Truncation => "truncated file",
            Self::MissingFile => "missing file",
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreliable => f.write_str("the disk is unreliable"),
            Self::PowerAfter { operations } => write!(f, "the power fails after {operations} disk operations"),
            Self::Full { free } => write!(f, "{free} bytes are free"),
            Self::Fork(fork) => write!(f, "other random choices after event {}", fork.event),
            Self::Branch(branch) => write!(f, "{branch}"),
            Self::Reconfigured { configuration } => write!(f, "starts with configuration {configuration}"),
            Self::Aimed(fault) => write!(f, "{fault}"),
            Self::SetAside => f.write_str("sets its files aside"),
            Self::Kill => f.write_str("ends by a kill"),
            Self::PowerLoss => f.write_str("ends by a power loss"),
            Self::Damage { how, .. } => write!(f, "{} afterwards", how.name()),
        }
    }
}

/// A kind of faults that a seed turns on or off as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Class {
    /// Kills, and power losses with torn and lost writes, also during recovery.
    Crashes,
    /// Reads, writes and syncs fail.
    Errors,
    /// A failed sync drops pages, which the page cache may evict later.
    DroppedPages,
    FullDisk,
    /// Single reads return a flipped bit or another place.
    WrongReads,
    /// After a power loss, files show blocks of removed files.
    OldBlocks,
    /// Durable data is destroyed, once in a few lives. A system without a replica can only report that.
    Damage(Damage),
}

impl Class {
    /// The classes that destroy nothing durable.
    pub const SURVIVABLE: [Self; 6] =
        [Self::Crashes, Self::Errors, Self::DroppedPages, Self::FullDisk, Self::WrongReads, Self::OldBlocks];

    pub const DESTRUCTIVE: [Self; 3] =
        [Self::Damage(Damage::Rot), Self::Damage(Damage::LostSector), Self::Damage(Damage::MisdirectedWrite)];

    /// The classes for the name of a fault, of which a seed draws one. Empty if a single machine does not have it.
    pub fn named(name: FaultName) -> &'static [Self] {
        match name {
            FaultName::Kill | FaultName::PowerLoss => &[Self::Crashes],
            FaultName::DiskErrors => &[Self::Errors],
            FaultName::DroppedPages => &[Self::DroppedPages],
            FaultName::FullDisk => &[Self::FullDisk],
            FaultName::WrongReads => &[Self::WrongReads],
            FaultName::OldBlocks => &[Self::OldBlocks],
            FaultName::Damage => &Self::DESTRUCTIVE,
            _ => &[],
        }
    }

    /// Draws a class for each name that has one.
    pub fn draw(names: &[FaultName], random: &mut impl Draw) -> Vec<Self> {
        let choices = names.iter().copied().map(Self::named).filter(|classes| !classes.is_empty());
        choices.map(|classes| classes[below(random, classes.len() as u64) as usize]).collect()
    }

    /// The names under which its faults are counted.
    pub fn counted_as(self) -> Vec<&'static str> {
        match self {
            Self::Crashes => vec![
                "process crash",
                "power loss",
                "power loss in flight",
                "write lost",
                "write torn",
                "directory entry lost",
            ],
            Self::Errors => vec!["read error", "write error", "sync error"],
            Self::DroppedPages => vec!["pages dropped by a failed sync", "dropped page evicted"],
            Self::FullDisk => vec!["disk full", "no space"],
            Self::WrongReads => vec!["rotten read", "misdirected read"],
            Self::OldBlocks => vec!["old block shown"],
            Self::Damage(how) => vec![how.name()],
        }
    }
}

/// The counts of faults that a long sweep with this one should have.
pub fn expected_counts(name: FaultName) -> Vec<&'static str> {
    match name {
        FaultName::Kill => vec!["process crash"],
        FaultName::PowerLoss => vec!["power loss", "write lost", "write torn"],
        _ => Class::named(name).iter().copied().flat_map(Class::counted_as).collect(),
    }
}

/// Draws a number up to `most`. Every number of bits has the same chance, because small values expose more than large ones.
pub fn scaled(random: &mut impl Draw, most: u64) -> u64 {
    let bits = below(random, u64::from(u64::BITS - most.leading_zeros()) + 1);
    random.draw().checked_shr(u64::BITS - bits as u32).unwrap_or(0).min(most)
}

impl Drive {
    pub(super) fn draw(random: &mut impl Draw, classes: &[Class]) -> Self {
        let mut drive = Self::default();
        drive.device.sector = if chance(random, MILLION / 5) { 4_096 } else { 512 };
        let mut survival = || [0, 500_000, 500_000, 900_000][below(random, 4) as usize];
        (drive.disk.keep_unsynced_ppm, drive.disk.keep_directory_ppm) = (survival(), survival());
        for class in classes {
            // A factor of up to 4 in both directions.
            let mut around = |ppm: u32| (ppm << below(random, 5)) / 4;
            match class {
                Class::Crashes => drive.device.crash_in_flight_ppm = around(1_000),
                Class::Errors => {
                    (drive.disk.eio_read_ppm, drive.disk.eio_write_ppm) = (around(2_000), around(2_000));
                    drive.disk.eio_sync_ppm = drive.disk.eio_sync_ppm.max(around(20_000));
                }
                Class::DroppedPages => {
                    drive.disk.eio_sync_ppm = drive.disk.eio_sync_ppm.max(around(50_000));
                    drive.device.sync_failure_drops_ppm = MILLION;
                    drive.evictions_ppm = around(100_000);
                }
                Class::WrongReads => {
                    (drive.device.rot_read_ppm, drive.device.misdirect_read_ppm) = (around(500), around(500));
                }
                Class::OldBlocks => drive.old_blocks_ppm = around(250_000),
                Class::FullDisk | Class::Damage(_) => {}
            }
        }
        drive
    }

    /// The rates of faults in parts per million, each with its field.
    pub(super) fn rates(&mut self) -> [(&'static str, &mut u32); 10] {
        [
            ("disk.eio_read_ppm", &mut self.disk.eio_read_ppm),
            ("disk.eio_write_ppm", &mut self.disk.eio_write_ppm),
            ("disk.eio_sync_ppm", &mut self.disk.eio_sync_ppm),
            ("disk.stall_ppm", &mut self.disk.stall_ppm),
            ("device.rot_read_ppm", &mut self.device.rot_read_ppm),
            ("device.misdirect_read_ppm", &mut self.device.misdirect_read_ppm),
            ("device.sync_failure_drops_ppm", &mut self.device.sync_failure_drops_ppm),
            ("device.crash_in_flight_ppm", &mut self.device.crash_in_flight_ppm),
            ("old_blocks_ppm", &mut self.old_blocks_ppm),
            ("evictions_ppm", &mut self.evictions_ppm),
        ]
    }

    /// The rates above 0.
    pub(super) fn active_rates(mut self) -> Vec<(&'static str, u32)> {
        self.rates().into_iter().map(|(field, ppm)| (field, *ppm)).filter(|(_, ppm)| *ppm > 0).collect()
    }
}

/// Draws the faults of each life. The first life ends abruptly at most, so that every run has something to lose.
pub(super) fn draw(random: &mut impl Draw, classes: &[Class], lives: usize) -> Vec<Vec<Fault>> {
    let mut all = vec![Vec::new(); lives];
    for (life, faults) in all.iter_mut().enumerate() {
        let now_and_then = |random: &mut _, class, ppm| life > 0 && classes.contains(&class) && chance(random, ppm);
        if life > 0 && !classes.is_empty() && chance(random, 800_000) {
            faults.push(Fault::Unreliable);
        }
        if now_and_then(random, Class::Crashes, 300_000) {
            faults.push(Fault::PowerAfter { operations: below(random, 16) as u32 + scaled(random, 1_000) as u32 });
        }
        if now_and_then(random, Class::FullDisk, 600_000) {
            faults.push(Fault::Full { free: scaled(random, 1 << 9) << 10 });
        }
        if classes.contains(&Class::Crashes) {
            faults.extend(
                [None, Some(Fault::Kill), Some(Fault::PowerLoss), Some(Fault::PowerLoss)][below(random, 4) as usize],
            );
        }
    }
    for class in classes {
        if let Class::Damage(how) = *class {
            let damage = Fault::Damage { how, file: below(random, 60) as u32, permille: below(random, 1_000) as u32 };
            all[below(random, lives as u64) as usize].push(damage);
        }
    }
    all
}

/// Draws the faults of a few lives that end during their recovery or right after it. Each finds the half-done repairs of the last.
pub(super) fn draw_crash_loop(random: &mut impl Draw) -> Vec<Vec<Fault>> {
    let lives = 1 + below(random, 3);
    let faults = |_| {
        let operations = (below(random, 40) + scaled(random, 200)) as u32;
        let end = if chance(random, 500_000) { Fault::Kill } else { Fault::PowerLoss };
        vec![Fault::PowerAfter { operations }, end]
    };
    (0..lives).map(faults).collect()
}
