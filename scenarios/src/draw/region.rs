//! Divides the bytes of a scenario into one region for each component.
//!
//! A region has a fixed place and size in the input. Where the input ends, the component's named
//! [stream](crate::streams) continues it. So an empty input gives the scenario of the seed, and a fuzzer that changes
//! one byte changes one choice of one component. Each fault and each step of a client is read from a record of fixed
//! size, so a change in one record does not shift the next.

use crate::streams::stream;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng as _};
use std::ops::Range;

/// How many clients have a region in the input. All others only have their streams.
pub(super) const CLIENT_REGIONS: u32 = 16;

/// Names and sizes in the order of the input. The regions of the clients follow.
pub(super) const REGIONS: [(&str, usize); 6] =
    [("options", 192), ("network", 128), ("disk", 160), ("clocks", 144), ("workload", 64), ("faults", 2_400)];

/// The regions after those of the clients. A new one goes to the end, so that the inputs of a corpus keep their meaning.
const LATER_REGIONS: [(&str, usize); 11] = [
    (CONTINUATION, 8),
    ("generated sql", 2),
    ("overlap", 448),
    ("growth", 160),
    ("spill", 8),
    ("upkeep", 128),
    ("engines", 1_024),
    ("encryption", 64),
    ("layouts", 68),
    ("protocol", 64),
    ("scale", 2),
];

/// Holds the seed of the streams that continue the regions, for a run with more operations or faults than fit into them.
pub(super) const CONTINUATION: &str = "continuation";

pub(super) const CLIENT: &str = "client";
pub(super) const CLIENT_REGION: usize = 1_536;

pub(crate) struct Region<'a> {
    input: &'a [u8],
    stream: ChaCha8Rng,
}

impl<'a> Region<'a> {
    /// Finds the region called `name`, which must be one of [`regions`].
    pub(super) fn new(input: &'a [u8], seed: u64, name: &str) -> Self {
        Self { input: named_part(input, name), stream: stream(seed, name, 0) }
    }

    /// Bytes that have no place in the input, so only the [continuation](CONTINUATION) decides them.
    pub(super) fn of_seed(seed: u64, name: &str, index: u64) -> Self {
        Self { input: &[], stream: stream(seed, name, index) }
    }

    /// Finds the region of a client. Ids count from 1.
    pub(super) fn client(input: &'a [u8], seed: u64, id: u32) -> Self {
        let stream = stream(seed, CLIENT, u64::from(id));
        let before: usize = REGIONS.iter().map(|(_, size)| size).sum();
        let input = match id.checked_sub(1) {
            Some(place) if place < CLIENT_REGIONS => {
                part(input, before + place as usize * CLIENT_REGION, CLIENT_REGION)
            }
            _ => &[],
        };
        Self { input, stream }
    }

    /// Reads the next `N` bytes.
    pub(crate) fn record<const N: usize>(&mut self) -> Record<N> {
        let mut bytes = [0; N];
        // The stream advances even if the input has all bytes. So it is at the right place when the input ends.
        self.stream.fill_bytes(&mut bytes);
        let (given, rest) = self.input.split_at(self.input.len().min(N));
        bytes[..given.len()].copy_from_slice(given);
        self.input = rest;
        Record { bytes, position: 0 }
    }
}

/// Returns the name and place of each region in the bytes that `expand` returns. The first 8 of these are the seed.
pub fn regions() -> Vec<(&'static str, Range<usize>)> {
    let mut start = 8;
    let place = |(name, _, size): (&'static str, u64, usize)| {
        let range = start..start + size;
        start = range.end;
        (name, range)
    };
    layout().map(place).collect()
}

/// The name, the index of the stream and the size of each region, in the order of the input.
pub(super) fn layout() -> impl Iterator<Item = (&'static str, u64, usize)> {
    let single = |(name, size)| (name, 0, size);
    let clients = (1..=u64::from(CLIENT_REGIONS)).map(|id| (CLIENT, id, CLIENT_REGION));
    REGIONS.map(single).into_iter().chain(clients).chain(LATER_REGIONS.map(single))
}

/// The seed in the region [`CONTINUATION`]. An input that ends before it is continued by the seed of the run.
pub(super) fn continuation(input: &[u8], seed: u64) -> u64 {
    named_part(input, CONTINUATION).try_into().map_or(seed, u64::from_le_bytes)
}

fn named_part<'a>(input: &'a [u8], name: &str) -> &'a [u8] {
    let before = layout().take_while(|(other, ..)| *other != name).map(|(.., size)| size).sum();
    let (.., size) = layout().find(|(other, ..)| *other == name).expect("a region of the list");
    part(input, before, size)
}

fn part(input: &[u8], start: usize, size: usize) -> &[u8] {
    let start = start.min(input.len());
    let end = (start + size).min(input.len());
    &input[start..end]
}

/// Some bytes that are read as choices, from first to last. Reading beyond the end is a bug and panics.
pub(crate) struct Record<const N: usize> {
    bytes: [u8; N],
    position: usize,
}

impl<const N: usize> Record<N> {
    fn take<const K: usize>(&mut self) -> [u8; K] {
        let end = self.position + K;
        let bytes = self.bytes[self.position..end].try_into().expect("K bytes");
        self.position = end;
        bytes
    }

    /// Expands the next 8 bytes to a longer record, for what needs more choices than fit into this one.
    pub(crate) fn more<const M: usize>(&mut self) -> Record<M> {
        let mut bytes = [0; M];
        ChaCha8Rng::seed_from_u64(u64::from_le_bytes(self.take())).fill_bytes(&mut bytes);
        Record { bytes, position: 0 }
    }

    /// Whether fewer than 64 bytes are left.
    pub(crate) fn is_short(&self) -> bool {
        N - self.position < 64
    }

    pub(crate) fn byte(&mut self) -> u8 {
        let [byte] = self.take();
        byte
    }

    /// Draws a number below `bound`, or 0 if `bound` is 0. Takes 2 bytes, which is enough for bounds up to a few
    /// thousand.
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        (u64::from(u16::from_le_bytes(self.take())) * bound) >> 16
    }

    /// Draws a number from `low` to `high`, both included. Takes 4 bytes.
    pub(crate) fn range(&mut self, low: u64, high: u64) -> u64 {
        let count = high.saturating_sub(low) + 1;
        low + ((u64::from(u32::from_le_bytes(self.take())) * count) >> 32)
    }

    /// Draws a number from `low` to `high`, both included. Every doubling has the same chance, so small numbers are
    /// likelier. Takes 4 bytes. `low` must be at least 1.
    pub(crate) fn scale(&mut self, low: u64, high: u64) -> u64 {
        let doublings = (high / low).max(1).ilog2() + 1;
        let base = low << self.below(u64::from(doublings));
        let within = self.below(base);
        (base + within).min(high)
    }

    /// Returns true with a chance of `percent`. Takes 2 bytes.
    pub(crate) fn percent(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// Takes 2 bytes.
    pub(crate) fn choose<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize]
    }

    /// Draws an index with a chance in proportion to its weight. Returns 0 if all weights are 0. Takes 2 bytes.
    pub(crate) fn weighted(&mut self, weights: &[u64]) -> usize {
        let mut ticket = self.below(weights.iter().sum());
        for (index, &weight) in weights.iter().enumerate() {
            if ticket < weight {
                return index;
            }
            ticket -= weight;
        }
        0
    }
}
