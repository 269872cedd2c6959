//! A count that can be merged any number of times, known as a grow-only counter.
//!
//! Each *writer* counts under its own name, and a merge takes the larger number of each. Two shards that both begin with
//! `{1/2: 5, 2/2: 7}` may end with `{1/2: 9, 2/2: 7}` and `{1/2: 5, 2/2: 8}`, which merge to 9 + 8.
//!
//! A writer is named after its shard and the start of its range. If two machines sweep under one name, they play the same
//! seeds, which then count once.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Counter(BTreeMap<String, u64>);

impl Counter {
    pub fn add(&mut self, writer: &str, amount: u64) {
        if let Some(count) = self.0.get_mut(writer) {
            *count += amount;
        } else if amount > 0 {
            self.0.insert(writer.into(), amount);
        }
    }

    pub fn total(&self) -> u64 {
        self.0.values().sum()
    }

    pub fn merge(&mut self, other: &Self) {
        for (writer, count) in &other.0 {
            self.add(writer, count.saturating_sub(self.of(writer)));
        }
    }

    /// Whether this has counted something that the other has not.
    pub fn is_ahead_of(&self, other: &Self) -> bool {
        self.0.iter().any(|(writer, count)| *count > other.of(writer))
    }

    pub fn of(&self, writer: &str) -> u64 {
        self.0.get(writer).copied().unwrap_or(0)
    }
}

/// Counters by name.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Counters(BTreeMap<String, Counter>);

impl Counters {
    /// An amount of 0 makes the name known.
    pub fn add(&mut self, name: &str, writer: &str, amount: u64) {
        self.0.entry(name.into()).or_default().add(writer, amount);
    }

    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    pub fn totals(&self) -> BTreeMap<String, u64> {
        self.0.iter().map(|(name, counter)| (name.clone(), counter.total())).collect()
    }

    pub fn merge(&mut self, other: Self) {
        for (name, counter) in other.0 {
            self.0.entry(name).or_default().merge(&counter);
        }
    }
}
