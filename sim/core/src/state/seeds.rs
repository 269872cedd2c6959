//! The set of the seeds that were played.
//!
//! Each shard has ranges in which all of its seeds were played, and usually only one. Shards advance at different speeds. So after
//! a change of their number, the new shards first fill the gaps that the old ones have left.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::sweep::Shard;

/// The ranges of a shard are sorted and do not touch. Both ends are seeds of that shard, unless the numbers end before.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct PlayedSeeds(BTreeMap<Shard, Vec<Range<u64>>>);

impl PlayedSeeds {
    pub fn insert(&mut self, shard: Shard, seed: u64) {
        self.insert_range(shard, seed..seed.saturating_add(shard.of()));
    }

    pub fn merge(&mut self, other: Self) {
        for (shard, ranges) in other.0 {
            for range in ranges {
                self.insert_range(shard, range);
            }
        }
    }

    /// The first seed of a shard within a range that nobody has played. The shard's ranges take in the seeds that it skips, so
    /// they do not fall into pieces.
    pub fn first_unplayed(&mut self, shard: Shard, seeds: &Range<u64>) -> Option<u64> {
        let divisions: BTreeSet<u64> = self.0.keys().map(|shard| shard.of()).collect();
        let first = shard.seed(seeds, 0)?;
        let mut seed = first;
        while let Some(&of) = divisions.iter().find(|of| self.first_gap(Shard::of_seed(seed, **of), seed) > seed) {
            let gap_of_all = Shard::all(of).map(|other| self.first_gap(other, seed)).min()?;
            seed = Some(self.first_gap(shard, gap_of_all)).filter(|seed| seeds.contains(seed))?;
        }
        self.insert_range(shard, first..seed);
        Some(seed)
    }

    /// The first seed of a shard, from this one on, that is in none of its own ranges.
    fn first_gap(&self, shard: Shard, from: u64) -> u64 {
        let seed = shard.seed(&(from..u64::MAX), 0).unwrap_or(u64::MAX);
        self.0.get(&shard).into_iter().flatten().find(|range| range.contains(&seed)).map_or(seed, |range| range.end)
    }

    fn insert_range(&mut self, shard: Shard, new: Range<u64>) {
        if new.is_empty() {
            return;
        }
        let ranges = self.0.entry(shard).or_default();
        let first = ranges.partition_point(|range| range.end < new.start);
        let end = ranges.partition_point(|range| range.start <= new.end);
        let joined =
            ranges.drain(first..end).fold(new, |sum, range| sum.start.min(range.start)..sum.end.max(range.end));
        ranges.insert(first, joined);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_shards_play_each_seed_once() {
        bolero::check!().with_type().with_iterations(effort::scaled(500)).cloned().for_each(
            |(is_at_the_end, sweeps): (bool, [(u8, u8, u8, u8); 12])| {
                let base = if is_at_the_end { u64::MAX - 100 } else { 0 };
                let (mut played, mut model) = (PlayedSeeds::default(), BTreeSet::new());
                for (index, of, start, length) in sweeps {
                    let shard = Shard::of_seed(index.into(), u64::from(of % 5) + 1);
                    let seeds = base + u64::from(start % 50)..base + 100;
                    for _ in 0..length % 20 {
                        let is_left = |seed: &u64| Shard::of_seed(*seed, shard.of()) == shard && !model.contains(seed);
                        let expected = seeds.clone().find(is_left);
                        assert_eq!(played.first_unplayed(shard, &seeds), expected);
                        let Some(seed) = expected else { break };
                        played.insert(shard, seed);
                        model.insert(seed);
                    }
                }
            },
        );
    }
}
