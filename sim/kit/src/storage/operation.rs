//! The workload of a storage engine as data, and how a seed draws it.

use std::fmt;

use serde::{Deserialize, Serialize};
use sim_core::hardware::draw::{Draw, below, chance};
use sim_core::machine::scaled;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum Operation {
    Commit {
        changes: Vec<Change>,
        durable: bool,
    },
    Get {
        key: u16,
    },
    Scan {
        first: u16,
        more: u16,
    },
    Maintain,
    /// This fault is among the operations, so that it stays with its commit while shrinking removes others.
    CutPower {
        after_syncs: u8,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Change {
    pub key: u16,
    pub value: Option<Value>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Value {
    number: u32,
    len: u16,
}

impl Value {
    /// Repeats the number as text, so that evidence and dumps tell which write a byte is from. The text has seven
    /// bytes, so neighbouring sectors of one value differ.
    pub fn bytes(self) -> Vec<u8> {
        let text = format!("{:06} ", self.number);
        let mut bytes = text.repeat(usize::from(self.len).div_ceil(text.len())).into_bytes();
        bytes.truncate(self.len.into());
        bytes
    }
}

/// Keys sort like their numbers.
pub(super) fn key_bytes(key: impl Into<u32>) -> Vec<u8> {
    format!("key{:06}", key.into()).into_bytes()
}

/// Draws operations. The first is a durable commit, so that each run has something to lose.
pub(super) fn draw(random: &mut impl Draw, count: Option<u16>, max_value_bytes: u16) -> Vec<Operation> {
    let drawn_count = 20 + below(random, 60) as u16;
    let keys = 8 << below(random, 7);
    let longest = (16 << (2 * below(random, 7))).min(u64::from(max_value_bytes));
    let durable_ppm = [300_000, 700_000, 1_000_000][below(random, 3) as usize];
    let mut number = 0;
    let mut change = |random: &mut _| {
        number += 1;
        let value = Value { number, len: below(random, longest + 1) as u16 };
        Change { key: below(random, keys) as u16, value: chance(random, 800_000).then_some(value) }
    };
    let operation = |index| match if index == 0 { 0 } else { below(random, 30) } {
        0..18 => Operation::Commit {
            changes: (0..=scaled(random, 15)).map(|_| change(random)).collect(),
            durable: index == 0 || chance(random, durable_ppm),
        },
        18..25 => Operation::Get { key: below(random, keys) as u16 },
        25..29 => Operation::Scan { first: below(random, keys) as u16, more: scaled(random, keys) as u16 },
        _ => Operation::Maintain,
    };
    (0..count.unwrap_or(drawn_count)).map(operation).collect()
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Commit { changes, durable } => {
                f.write_str(if *durable { "durable commit" } else { "commit" })?;
                changes.iter().try_for_each(|Change { key, value }| match value {
                    Some(Value { number, len }) => write!(f, ", key {key} = value {number} of {len} bytes"),
                    None => write!(f, ", delete key {key}"),
                })
            }
            Self::Get { key } => write!(f, "get key {key}"),
            Self::Scan { first, more } => write!(f, "scan keys {first} to {}", first.saturating_add(*more)),
            Self::Maintain => f.write_str("maintain"),
            Self::CutPower { after_syncs } => {
                write!(f, "plan a power loss just before sync {} from now", u16::from(*after_syncs) + 1)
            }
        }
    }
}
