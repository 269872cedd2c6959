//! Draws the operations on a store, in phases. Each has its own mix of operations, range of keys and size of values.
//!
//! So a store grows, is overwritten at a hot spot, loses most of its keys, and grows again into the freed space.

use std::ops::Bound;

use super::operation::{Operation, Value, Write};
use sim_hardware::draw::{Draw, MILLION, below, chance};
use sim_harness::swarm::{Swarm, choose};

#[derive(Clone, Copy)]
enum Kind {
    Apply,
    ApplyDuringFlush,
    DeleteRange,
    Load,
    /// Shrinks to the end, unless the phase is slow.
    Vacuum,
    Flush,
    SlowFlush,
    Compact,
    Shrink,
    Checkpoint,
    Close,
    Settle,
    ReadTogether,
    Check,
    Read,
    HoldBlock,
}

impl Kind {
    /// Pages are freed, joined and moved only if a store is filled, thinned out and shrunk in this order.
    fn sequel(self) -> Option<Self> {
        match self {
            Self::Load => Some(Self::DeleteRange),
            Self::DeleteRange => Some(Self::Vacuum),
            Self::Vacuum => Some(Self::Load),
            _ => None,
        }
    }
}

const FIXED: [(Kind, usize); 2] = [(Kind::Apply, 44), (Kind::Read, 8)];

const VARIED: [(Kind, usize); 14] = [
    (Kind::ApplyDuringFlush, 3),
    (Kind::DeleteRange, 2),
    (Kind::Load, 2),
    (Kind::Flush, 10),
    (Kind::SlowFlush, 5),
    (Kind::Compact, 5),
    (Kind::Shrink, 8),
    (Kind::Checkpoint, 4),
    (Kind::Close, 2),
    (Kind::Settle, 2),
    (Kind::ReadTogether, 1),
    (Kind::Check, 2),
    (Kind::Read, 16),
    (Kind::HoldBlock, 4),
];

/// Bounds of the length of a value, and of the bits in the size of a batch. Long values come in small batches.
const SIZES: [(u64, u64); 9] = [(2, 6), (24, 2), (24, 7), (100, 1), (100, 4), (140, 6), (300, 4), (600, 3), (2_500, 2)];

/// About the size of the largest batch that fills a range of keys.
const LOAD_BYTES: u64 = 16 << 10;

/// Where a run of neighbouring keys begins.
#[derive(Clone, Copy)]
enum Order {
    Random,
    Ascending,
    Descending,
}

struct Phase {
    kinds: Swarm<Kind>,
    first_key: u64,
    keys: u64,
    order: Order,
    /// How many keys the runs of this phase have had.
    written: u64,
    /// The share of batches that are runs, which fill or empty whole pages.
    runs_ppm: u32,
    deletions_ppm: u32,
    repeats_ppm: u32,
    zeros_ppm: u32,
    /// Values of one length replace each other in place, and change no count.
    fixed_length: Option<u64>,
    longest_value: u64,
    batch_bits: u64,
    /// Small batches and few steps keep background work under way across many operations.
    is_slow: bool,
}

/// Draws operations on the keys below `keys`. The first one is a batch, so that every run writes.
pub(super) fn draw(random: &mut impl Draw, count: usize, keys: u64) -> Vec<Operation> {
    let mut phase = Phase::draw(random, keys);
    // An empty store has nothing to delete.
    phase.deletions_ppm = 100_000;
    let mut next = Some(Kind::Load);
    let operation = |_| {
        if chance(random, MILLION / 25) {
            phase = Phase::draw(random, keys);
        }
        let kind = next.unwrap_or_else(|| phase.kinds.choose(random));
        next = kind.sequel().filter(|_| chance(random, 400_000));
        phase.operation(random, kind)
    };
    (0..count).map(operation).collect()
}

impl Phase {
    fn draw(random: &mut impl Draw, all_keys: u64) -> Self {
        let keys = all_keys.div_ceil(choose(random, &[1, 1, 1, 1, 2, 4, 16]));
        let (longest_value, batch_bits) = choose(random, &SIZES);
        let is_slow = chance(random, 350_000);
        Self {
            kinds: Swarm::draw(random, &FIXED, &VARIED),
            first_key: below(random, all_keys - keys + 1),
            keys,
            order: choose(random, &[Order::Random, Order::Random, Order::Ascending, Order::Descending]),
            written: 0,
            runs_ppm: choose(random, &[0, 300_000, 300_000, MILLION]),
            deletions_ppm: choose(random, &[0, 100_000, 100_000, 300_000, 500_000, 800_000, 950_000]),
            repeats_ppm: choose(random, &[0, 0, 500_000, MILLION]),
            zeros_ppm: choose(random, &[0, 0, 20_000, 400_000]),
            fixed_length: chance(random, 250_000).then(|| below(random, longest_value)),
            longest_value,
            batch_bits: if is_slow { 1 } else { batch_bits },
            is_slow,
        }
    }

    fn operation(&mut self, random: &mut impl Draw, kind: Kind) -> Operation {
        match kind {
            Kind::Apply => Operation::Apply(self.batch(random)),
            Kind::ApplyDuringFlush => Operation::ApplyDuringFlush(self.batch(random)),
            Kind::DeleteRange => {
                let first = if chance(random, 500_000) { self.first_key as u16 } else { self.key(random) };
                let keys = (first..(self.first_key + self.keys) as u16).take(1_024);
                let kept_ppm = choose(random, &[0, 0, 60_000, 150_000, 300_000]);
                Operation::Apply(
                    keys.filter(|_| !chance(random, kept_ppm)).map(|key| Write { key, value: None }).collect(),
                )
            }
            Kind::Load => {
                let last = self.key(random).max(self.key(random));
                let count = 1 + below(random, LOAD_BYTES / (self.longest_value + 50)) as usize;
                let keys = (self.first_key as u16..=last).rev().take(count);
                Operation::Apply(keys.map(|key| Write { key, value: Some(self.value(random)) }).collect())
            }
            Kind::Flush => Operation::Flush,
            Kind::SlowFlush => Operation::SlowFlush,
            Kind::Compact => Operation::Compact,
            Kind::Shrink | Kind::Vacuum | Kind::Settle if self.is_slow => {
                Operation::Shrink { steps: choose(random, &[1, 2]) }
            }
            Kind::Checkpoint if self.is_slow => Operation::Checkpoint { steps: 1 },
            Kind::Shrink => Operation::Shrink { steps: choose(random, &[1, 1, 2, 3, 6, 12, 24, 48]) },
            Kind::Checkpoint => Operation::Checkpoint { steps: choose(random, &[1, 1, 2, 8]) },
            Kind::Vacuum => Operation::Shrink { steps: u8::MAX },
            Kind::Close => Operation::Close,
            Kind::Settle => Operation::Settle,
            Kind::ReadTogether => Operation::ReadTogether((0..3).map(|_| self.read(random)).collect()),
            Kind::Check => Operation::Check,
            Kind::Read => self.read(random),
            Kind::HoldBlock => Operation::HoldBlock { key: self.key(random), reverse: chance(random, 500_000) },
        }
    }

    fn key(&self, random: &mut impl Draw) -> u16 {
        (self.first_key + below(random, self.keys)) as u16
    }

    fn read(&self, random: &mut impl Draw) -> Operation {
        let key = self.key(random);
        let widest = choose(random, &[4, 32, 512]);
        let to = key + below(random, widest) as u16;
        let reverse = chance(random, 500_000);
        match below(random, 7) {
            0 | 1 => Operation::Get { key },
            2 => Operation::Find { key, reverse },
            3 => Operation::FindLast { key },
            4 => Operation::FindRange { first: key, last: to },
            5 => Operation::Scan { from: key, to, reverse },
            _ => {
                Operation::ScanBothEnds { from: bound(random, key), to: bound(random, to), turns: random.draw() as u16 }
            }
        }
    }

    fn batch(&mut self, random: &mut impl Draw) -> Vec<Write> {
        let most = self.keys.min(1 << below(random, self.batch_bits));
        let count = most + below(random, 2) - below(random, most / 2);
        let run = chance(random, self.runs_ppm).then(|| self.begin_run(random, count));
        let run_deletes = chance(random, self.deletions_ppm);
        let write = |index: u64| {
            let (key, deletes) = match run {
                Some(start) => ((self.first_key + (start + index) % self.keys) as u16, run_deletes),
                None => (self.key(random), chance(random, self.deletions_ppm)),
            };
            Write { key, value: (!deletes).then(|| self.value(random)) }
        };
        (0..count).map(write).collect()
    }

    /// Returns how far from the first key a run begins.
    fn begin_run(&mut self, random: &mut impl Draw, count: u64) -> u64 {
        self.written += count;
        match self.order {
            Order::Random => below(random, self.keys),
            Order::Ascending => self.written - count,
            Order::Descending => self.keys - self.written % self.keys,
        }
    }

    fn value(&self, random: &mut impl Draw) -> Value {
        let len = match below(random, 10_000) {
            0 => below(random, u16::MAX.into()),
            1..30 => below(random, 6_000),
            _ => self.fixed_length.unwrap_or_else(|| below(random, self.longest_value)),
        } as u16;
        if chance(random, self.zeros_ppm) {
            return Value::zeros(len);
        }
        Value { start: random.draw() as u16, len, repeats: chance(random, self.repeats_ppm) }
    }
}

fn bound(random: &mut impl Draw, key: u16) -> Bound<u16> {
    match below(random, 5) {
        0 => Bound::Unbounded,
        1 | 2 => Bound::Included(key),
        _ => Bound::Excluded(key),
    }
}
