//! What is done with a store, as data.

use std::fmt;
use std::ops::Bound;
use std::sync::LazyLock;

use rand_core::Rng as _;
use serde::{Deserialize, Serialize};
use sim_hardware::disk::AimedFault;
use sim_hardware::streams::stream;

/// How many writes of a batch its text names.
const NAMED: usize = 4;
/// How often each word of 8 bytes comes in a value that repeats.
const REPEATS: usize = 3;

/// Keys are numbers here. The order of the numbers is that of their bytes in the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Operation {
    Apply(Vec<Write>),
    Flush,
    /// A flush begins, a batch is applied, and the flush ends. A database does that while one thread syncs and another commits.
    ApplyDuringFlush(Vec<Write>),
    /// One step of a compaction that is under way.
    Compact,
    /// So many steps that give space back to the disk.
    Shrink {
        steps: u8,
    },
    Get {
        key: u16,
    },
    /// Finds the first pair from a key on, or the last one up to it.
    Find {
        key: u16,
        reverse: bool,
    },
    /// Reads the pairs from `from` to before `to`.
    Scan {
        from: u16,
        to: u16,
        reverse: bool,
    },
    /// Takes an item for each bit of `turns` from each kind of scan. A set bit takes it from the back.
    ScanBothEnds {
        from: Bound<u16>,
        to: Bound<u16>,
        turns: u16,
    },
    /// Finds the last key up to this one, in each way that needs no neighbours.
    FindLast {
        key: u16,
    },
    /// Reads the first block of a range.
    FindRange {
        first: u16,
        last: u16,
    },
    /// Finds a block, and keeps it. It is read when the next one replaces it, or when the life has no more operations.
    HoldBlock {
        key: u16,
        reverse: bool,
    },
    /// Begins a flush beside the following operations, or ends the one that is under way.
    SlowFlush,
    /// Begins or continues a checkpoint, by up to so many steps.
    Checkpoint {
        steps: u8,
    },
    /// Closes the store, which must stay usable.
    Close,
    /// A full disk gets space again.
    FreeSpace,
    /// An undamaged store checks its own structure.
    Check,
    /// Completes all background work that is under way, unless space is limited.
    Settle,
    /// Each of these reads runs on a thread of its own, and so does a slow flush that is under way.
    ReadTogether(Vec<Operation>),
    /// Only this many bytes are free from now on.
    LimitSpace {
        free: u32,
    },
    Aim(AimedFault),
    /// A durable bit flips while the store is open. See [`sim_core::machine::Fault::Damage`] for the place.
    FlipBit {
        file: u32,
        permille: u32,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Write {
    pub key: u16,
    /// `None` removes the key.
    pub value: Option<Value>,
}

/// A piece of a fixed string of random bytes. So a value is short as data, and any part of it tells where it belongs.
/// The last `start` with `repeats` stands for zeros.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Value {
    pub start: u16,
    pub len: u16,
    /// Whether each word of the string comes several times, so that compression shrinks the value.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub repeats: bool,
}

impl Value {
    /// Zeros look like the parts of a file that were never written.
    pub(super) fn zeros(len: u16) -> Self {
        Self { start: u16::MAX, len, repeats: true }
    }

    pub(super) fn bytes(self) -> &'static [u8] {
        static NOISE: LazyLock<Vec<u8>> = LazyLock::new(|| {
            let mut noise = vec![0; 2 << u16::BITS];
            stream(0, "values", 0).fill_bytes(&mut noise);
            noise
        });
        static REPEATING: LazyLock<Vec<u8>> =
            LazyLock::new(|| NOISE.chunks(8).flat_map(|word| word.repeat(REPEATS)).collect());
        static ZEROS: [u8; 1 << u16::BITS] = [0; 1 << u16::BITS];
        if self == Self::zeros(self.len) {
            return &ZEROS[..self.len.into()];
        }
        let string = if self.repeats { &REPEATING } else { &NOISE };
        &string[usize::from(self.start)..][..usize::from(self.len)]
    }

    /// The bytes that compression leaves at least.
    pub(super) fn random_bytes(self) -> usize {
        if self == Self::zeros(self.len) {
            return 0;
        }
        usize::from(self.len) / if self.repeats { REPEATS } else { 1 }
    }
}

impl Operation {
    pub(super) fn is_fault(&self) -> bool {
        matches!(self, Self::LimitSpace { .. } | Self::Aim(_) | Self::FlipBit { .. })
    }

    pub(super) fn writes(&self) -> &[Write] {
        match self {
            Self::Apply(writes) | Self::ApplyDuringFlush(writes) => writes,
            _ => &[],
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let backwards = |reverse: &bool| if *reverse { " backwards" } else { "" };
        match self {
            Self::Apply(_) => f.write_str("apply"),
            Self::ApplyDuringFlush(_) => f.write_str("during a flush, apply"),
            Self::Flush => f.write_str("flush"),
            Self::Compact => f.write_str("compact"),
            Self::Shrink { steps } => write!(f, "shrink by {steps} steps"),
            Self::Get { key } => write!(f, "get {key}"),
            Self::Find { key, reverse } => write!(f, "find from {key}{}", backwards(reverse)),
            Self::Scan { from, to, reverse } => write!(f, "scan {from}..{to}{}", backwards(reverse)),
            Self::ScanBothEnds { from, to, .. } => write!(f, "scan {from:?} to {to:?} from both ends"),
            Self::FindLast { key } => write!(f, "find the last key up to {key}"),
            Self::FindRange { first, last } => write!(f, "find a block of {first}..={last}"),
            Self::HoldBlock { key, reverse } => write!(f, "hold the block from {key}{}", backwards(reverse)),
            Self::SlowFlush => f.write_str("begin or end a slow flush"),
            Self::Checkpoint { steps } => write!(f, "checkpoint by {steps} steps"),
            Self::Close => f.write_str("close, and go on"),
            Self::FreeSpace => f.write_str("free space on the disk"),
            Self::Check => f.write_str("check the structure"),
            Self::Settle => f.write_str("complete the background work"),
            Self::ReadTogether(reads) => {
                f.write_str("at once")?;
                reads.iter().try_for_each(|read| write!(f, " [{read}]"))
            }
            Self::LimitSpace { .. } => f.write_str("limit the space on the disk"),
            Self::Aim(fault) => write!(f, "{fault}"),
            Self::FlipBit { .. } => f.write_str("flip a bit on the disk"),
        }?;
        for Write { key, value } in self.writes().iter().take(NAMED) {
            match value {
                Some(value) => write!(f, " [{key} := {} bytes]", value.len)?,
                None => write!(f, " [delete {key}]")?,
            }
        }
        match self.writes().len().saturating_sub(NAMED) {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}
