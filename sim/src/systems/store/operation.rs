//! What is done with a store, as data, and how a seed draws it.

use std::fmt;
use std::sync::LazyLock;

use rand_core::Rng as _;
use scenarios::streams::stream;
use serde::{Deserialize, Serialize};

use crate::hardware::draw::{Draw, below, chance};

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
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Write {
    pub key: u16,
    /// `None` removes the key.
    pub value: Option<Value>,
}

/// A piece of a fixed string of random bytes. So a value is short as data, and any part of it tells where it belongs.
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
    pub(super) fn bytes(self) -> &'static [u8] {
        static NOISE: LazyLock<Vec<u8>> = LazyLock::new(|| {
            let mut noise = vec![0; 2 << u16::BITS];
            stream(0, "values", 0).fill_bytes(&mut noise);
            noise
        });
        static REPEATING: LazyLock<Vec<u8>> =
            LazyLock::new(|| NOISE.chunks(8).flat_map(|word| word.repeat(REPEATS)).collect());
        let string = if self.repeats { &REPEATING } else { &NOISE };
        &string[usize::from(self.start)..][..usize::from(self.len)]
    }

    /// The bytes that compression leaves at least.
    pub(super) fn random_bytes(self) -> usize {
        usize::from(self.len) / if self.repeats { REPEATS } else { 1 }
    }
}

impl Operation {
    pub(super) fn writes(&self) -> &[Write] {
        match self {
            Self::Apply(writes) | Self::ApplyDuringFlush(writes) => writes,
            Self::Flush
            | Self::Compact
            | Self::Shrink { .. }
            | Self::Get { .. }
            | Self::Find { .. }
            | Self::Scan { .. } => &[],
        }
    }
}

/// Draws operations on the keys below `keys`. The first one is a batch, so that every run writes.
pub(super) fn draw(random: &mut impl Draw, count: usize, keys: u64) -> Vec<Operation> {
    // With many deletions, pages merge and the tree gets lower.
    let deletions_ppm = [100_000, 250_000, 600_000][below(random, 3) as usize];
    let operation = |index| {
        let (key, other, reverse) = (below(random, keys) as u16, below(random, keys) as u16, chance(random, 500_000));
        match if index == 0 { 0 } else { below(random, 20) } {
            0..10 => Operation::Apply(batch(random, keys, deletions_ppm)),
            10 => Operation::ApplyDuringFlush(batch(random, keys, deletions_ppm)),
            11..14 => Operation::Flush,
            14 => Operation::Shrink { steps: 1 + (other % 24) as u8 },
            15 => Operation::Compact,
            16 => Operation::Get { key },
            17 => Operation::Find { key, reverse },
            _ => Operation::Scan { from: key.min(other), to: key.max(other), reverse },
        }
    };
    (0..count).map(operation).collect()
}

/// Lets none, half or all of the values repeat.
pub(super) fn draw_repeats(random: &mut impl Draw, operations: &mut [Operation]) {
    let ppm = [0, 0, 500_000, 1_000_000][below(random, 4) as usize];
    for operation in operations {
        if let Operation::Apply(writes) | Operation::ApplyDuringFlush(writes) = operation {
            for value in writes.iter_mut().filter_map(|write| write.value.as_mut()) {
                value.repeats = chance(random, ppm);
            }
        }
    }
}

/// A batch has random keys, or a run of neighbours, which fills or empties whole pages.
fn batch(random: &mut impl Draw, keys: u64, deletions_ppm: u32) -> Vec<Write> {
    let count = 1 << below(random, 7);
    let run = chance(random, 300_000).then(|| (below(random, keys), chance(random, deletions_ppm)));
    let write = |index| {
        let (key, deletes) = match run {
            Some((first, deletes)) => ((first + index) % keys, deletes),
            None => (below(random, keys), chance(random, deletions_ppm)),
        };
        let longest = if chance(random, 25_000) { 9_000 } else { 400 };
        let value = Value { start: random.draw() as u16, len: below(random, longest) as u16, repeats: false };
        Write { key: key as u16, value: (!deletes).then_some(value) }
    };
    (0..count).map(write).collect()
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
