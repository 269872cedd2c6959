//! The random choices of a disk, and the list of faults that they led to.
//!
//! Each choice is a hash of the disk's seed, the topic of the choice, and the sequence number of the operation among
//! those of its kind. So the fate of the 12th sync does not depend on the number of reads before it. Faults are
//! [`Decision`]s. Those that happen are kept, and a run with rates of zero in which they are forced meets the same
//! faults.

use crate::draw::MILLION;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The kind of an operation. It determines how long the operation takes, and with which others it is counted. An
/// operation is counted when it begins, even if it fails. The numbers begin at 1 and continue over all processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Kind {
    /// Looks at names, lengths and locks.
    Look,
    Read,
    /// Writes and changes of length.
    Write,
    /// Opens, creates, renames and removes files.
    Name,
    /// Syncs files and directories.
    Sync,
}

/// The number of kinds.
pub(super) const KINDS: usize = 5;

/// A fault, with the sequence number of the operation that it hits. Operations of each [`Kind`] have their own numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Decision {
    ReadFailed(u64),
    /// The read returns a flipped bit.
    ReadRotted(u64),
    /// The read returns bytes from another place.
    ReadMisdirected(u64),
    /// The write or change of length fails.
    WriteFailed(u64),
    /// The sync of a file or a directory fails.
    SyncFailed(u64),
    /// If the sync of a file fails, it also drops the unsynced changes.
    PagesDropped(u64),
    Stalled(Kind, u64),
    /// The power goes at this operation. The number counts operations of all kinds that began while writes were
    /// unsynced.
    CrashedInFlight(u64),
}

impl Decision {
    /// The topic and the sequence number of the random choice. The topics must not change, because traces depend on
    /// them.
    fn place(self) -> (u64, u64) {
        match self {
            Self::ReadFailed(ordinal) => (1, ordinal),
            Self::ReadRotted(ordinal) => (2, ordinal),
            Self::ReadMisdirected(ordinal) => (3, ordinal),
            Self::WriteFailed(ordinal) => (4, ordinal),
            Self::SyncFailed(ordinal) => (5, ordinal),
            Self::PagesDropped(ordinal) => (6, ordinal),
            Self::CrashedInFlight(ordinal) => (7, ordinal),
            Self::Stalled(kind, ordinal) => (8 + kind as u64, ordinal),
        }
    }
}

/// What else is chosen at random, besides decisions.
#[derive(Clone, Copy)]
pub(super) enum Topic {
    /// How long an operation takes.
    Time(Kind),
    /// Which bit of a read is flipped.
    RottenBit,
    /// From which place a misdirected read comes.
    ReadTarget,
    /// How many sectors a failed write has written.
    WrittenPart,
    /// What a power loss keeps of a file. `FileLoss` names the file, `Change` one of its changes, and `Sector` a sector
    /// of a change.
    FileLoss,
    Change,
    Sector,
    /// What a power loss keeps of the changes of names. `NameLoss` names the path, and `Name` one of its changes.
    NameLoss,
    Name,
    /// Damage to durable data.
    Rot,
    RotAt,
    LostSector,
    MisdirectedWrite,
    /// Where the damage is, how many bits it flips, and which ones.
    Place,
    Amount,
    Bit,
    /// Whether a file shows old blocks after a power loss, and those of which file.
    OldBlocks,
    Salt,
    /// Whether the page cache has evicted dropped pages before a read.
    Eviction,
}

impl Topic {
    /// Numbers below 32 belong to decisions. The numbers must not change, because traces depend on them.
    fn number(self) -> u64 {
        match self {
            Self::Time(kind) => 32 + kind as u64,
            Self::RottenBit => 40,
            Self::ReadTarget => 41,
            Self::WrittenPart => 42,
            Self::FileLoss => 43,
            Self::Change => 44,
            Self::Sector => 45,
            Self::NameLoss => 46,
            Self::Name => 47,
            Self::Rot => 48,
            Self::RotAt => 49,
            Self::LostSector => 50,
            Self::MisdirectedWrite => 51,
            Self::Place => 52,
            Self::Amount => 53,
            Self::Bit => 54,
            Self::OldBlocks => 55,
            Self::Salt => 56,
            Self::Eviction => 57,
        }
    }
}

/// The source of random choices. It has no state: each choice depends only on its topic and its sequence number.
#[derive(Clone, Copy)]
pub(super) struct Draws {
    seed: u64,
}

impl Draws {
    pub(super) fn new(seed: u64) -> Self {
        Self { seed }
    }

    /// Returns a number below `bound`, or 0 if `bound` is 0.
    pub(super) fn below(self, topic: Topic, ordinal: u64, bound: u64) -> u64 {
        self.scaled(topic.number(), ordinal, bound)
    }

    /// Returns true with a probability of `ppm` in a million.
    pub(super) fn chance(self, topic: Topic, ordinal: u64, ppm: u32) -> bool {
        self.hits(topic.number(), ordinal, ppm)
    }

    /// A separate source for something with a name, such as a file in one power loss.
    pub(super) fn of(self, topic: Topic, ordinal: u64, name: &str) -> Self {
        Self { seed: xxh3_64_with_seed(name.as_bytes(), self.hash(topic.number(), ordinal)) }
    }

    fn hits(self, topic: u64, ordinal: u64, ppm: u32) -> bool {
        match ppm {
            0 => false,
            MILLION.. => true,
            _ => self.scaled(topic, ordinal, u64::from(MILLION)) < u64::from(ppm),
        }
    }

    fn scaled(self, topic: u64, ordinal: u64, bound: u64) -> u64 {
        if bound <= 1 {
            return 0;
        }
        ((u128::from(self.hash(topic, ordinal)) * u128::from(bound)) >> 64) as u64
    }

    fn hash(self, topic: u64, ordinal: u64) -> u64 {
        let mut place = [0; 16];
        place[..8].copy_from_slice(&topic.to_le_bytes());
        place[8..].copy_from_slice(&ordinal.to_le_bytes());
        xxh3_64_with_seed(&place, self.seed)
    }
}

#[derive(Default)]
pub(super) struct Decisions {
    /// Faults that are forced.
    given: BTreeSet<Decision>,
    /// Faults that have happened, in order.
    fired: Vec<Decision>,
}

impl Decisions {
    pub(super) fn give(&mut self, decision: Decision) {
        self.given.insert(decision);
    }

    pub(super) fn fired(&self) -> &[Decision] {
        &self.fired
    }

    /// Decides whether a fault happens: because it is forced, or by chance.
    pub(super) fn decide(&mut self, draws: Draws, decision: Decision, ppm: u32) -> bool {
        let (topic, ordinal) = decision.place();
        let fires = draws.hits(topic, ordinal, ppm) || self.given.contains(&decision);
        // Forced faults are kept too, so a replay has the same list.
        if fires {
            self.fired.push(decision);
        }
        fires
    }
}
