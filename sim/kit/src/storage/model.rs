//! What an engine may hold: each state that it has had, and the last of them that is certainly durable.
//!
//! Only a durable commit is a promise. After a kill, an engine may find commits in the page cache which a later power
//! loss takes away again. So a recovery narrows nothing down.

use std::collections::BTreeMap;
use std::ops::RangeBounds;

use super::Pair;
use super::operation::{Change, Value, key_bytes};

/// How many keys that differ the evidence names.
const NAMED_KEYS: usize = 5;
/// How much of a value the evidence quotes.
const QUOTED_BYTES: usize = 13;

type State = BTreeMap<u16, Value>;

#[derive(Default)]
pub(super) struct Model {
    /// In their order. The present state follows them.
    earlier: Vec<State>,
    present: State,
    /// How many of the earlier states a durable commit has replaced.
    replaced: usize,
}

/// What an engine holds when it starts.
pub(super) enum Recovered {
    Right,
    /// A state that a durable commit has replaced.
    Lost,
    /// A state that never existed.
    Corrupt,
}

impl Model {
    pub fn commit(&mut self, changes: &[Change]) {
        self.earlier.push(self.present.clone());
        for &Change { key, value } in changes {
            match value {
                Some(value) => self.present.insert(key, value),
                None => self.present.remove(&key),
            };
        }
    }

    pub fn make_durable(&mut self) {
        self.replaced = self.earlier.len();
    }

    pub fn has_durable_commit(&self) -> bool {
        self.replaced > 0
    }

    pub fn scan(&self, keys: impl RangeBounds<u16>) -> Vec<Pair> {
        self.present.range(keys).map(pair).collect()
    }

    pub fn durable_pairs(&self) -> Vec<Pair> {
        self.earlier.get(self.replaced).unwrap_or(&self.present).iter().map(pair).collect()
    }

    /// Judges all pairs of an engine that has just started. The model goes on from their state, if it knows that one.
    pub fn recover(&mut self, pairs: &[Pair]) -> Recovered {
        self.earlier.push(self.present.clone());
        let matches = |state: &State| {
            state.len() == pairs.len() && state.iter().zip(pairs).all(|(entry, found)| pair(entry) == *found)
        };
        let Some(index) = self.earlier.iter().rposition(matches) else { return Recovered::Corrupt };
        self.present.clone_from(&self.earlier[index]);
        if index < self.replaced { Recovered::Lost } else { Recovered::Right }
    }
}

fn pair((key, value): (&u16, &Value)) -> Pair {
    (key_bytes(*key), value.bytes())
}

/// Names the first keys at which two lists of pairs differ.
pub(super) fn differences(found: &[Pair], expected: &[Pair]) -> Vec<String> {
    let mut values: BTreeMap<&[u8], [Option<&[u8]>; 2]> = BTreeMap::new();
    for (side, pairs) in [found, expected].into_iter().enumerate() {
        for (key, value) in pairs {
            values.entry(key).or_default()[side] = Some(value);
        }
    }
    values.retain(|_, [found, expected]| found != expected);
    if values.is_empty() {
        return vec!["the pairs are right, but come in another order or more than once".into()];
    }
    values.into_iter().take(NAMED_KEYS).map(|(key, values)| difference(key, values)).collect()
}

fn difference(key: &[u8], values: [Option<&[u8]>; 2]) -> String {
    let [found, expected] = values.map(Option::unwrap_or_default);
    let equal_bytes = found.iter().zip(expected).take_while(|(a, b)| a == b).count();
    let from = if equal_bytes < QUOTED_BYTES { 0 } else { equal_bytes };
    let quote = |value: &[u8]| {
        let part = value[from..value.len().min(from + QUOTED_BYTES)].escape_ascii();
        format!("{} bytes with \"{part}\" at {from}", value.len())
    };
    let [found, expected] = values.map(|value| value.map_or("nothing".into(), quote));
    format!("{}: found {found}, expected {expected}", key.escape_ascii())
}
