//! A key-value store of strings with append, as in the labs of MIT's course on distributed systems and in porcupine's
//! tests.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use stateright::semantics::SequentialSpec;

use crate::linearizability::model::Hints;
use crate::linearizability::{Call, Unique};

/// A missing key holds the empty string.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct KeyValue(pub BTreeMap<String, String>);

/// A request to a [`KeyValue`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[expect(missing_docs, reason = "the comment of each variant explains its fields")]
pub enum Op {
    /// Returns [`Ret::Value`].
    Get {
        /// The key to read.
        key: String,
    },
    /// Sets the value; returns [`Ret::Done`].
    Put {
        key: String,
        /// The new value.
        value: String,
    },
    /// Appends to the value; returns [`Ret::Done`].
    Append {
        key: String,
        /// What is appended.
        value: String,
    },
}

impl Op {
    fn key(&self) -> &String {
        match self {
            Self::Get { key } | Self::Put { key, .. } | Self::Append { key, .. } => key,
        }
    }
}

/// An answer of a [`KeyValue`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ret {
    /// Empty for a missing key.
    Value(String),
    /// Answers a put or an append.
    Done,
}

impl KeyValue {
    fn get(&self, key: &str) -> &str {
        self.0.get(key).map_or("", String::as_str)
    }
}

impl SequentialSpec for KeyValue {
    type Op = Op;
    type Ret = Ret;

    fn invoke(&mut self, op: &Op) -> Ret {
        match op {
            Op::Get { key } => return Ret::Value(self.get(key).to_owned()),
            // An empty string is the same as a missing key. Only one of the two is stored, so equal states compare
            // equal.
            Op::Put { key, value } if value.is_empty() => drop(self.0.remove(key)),
            Op::Append { value, .. } if value.is_empty() => {}
            Op::Put { key, value } => drop(self.0.insert(key.clone(), value.clone())),
            Op::Append { key, value } => match self.0.get_mut(key) {
                Some(present) => {
                    // Searches keep many states for a long time, and room to grow would double their memory.
                    present.reserve_exact(value.len());
                    present.push_str(value);
                }
                None => drop(self.0.insert(key.clone(), value.clone())),
            },
        }
        Ret::Done
    }

    fn is_valid_step(&mut self, op: &Op, ret: &Ret) -> bool {
        match (op, ret) {
            (Op::Get { key }, Ret::Value(value)) => self.get(key) == value,
            _ => self.invoke(op) == *ret,
        }
    }
}

impl Hints<Self> for KeyValue {
    type Key = String;

    fn key(op: &Op) -> Option<String> {
        Some(op.key().clone())
    }

    fn shortcut(initial: &Self, calls: &[Call<'_, Self>]) -> Unique {
        // By key: the texts that a value can be made of, and from when on.
        let mut parts: BTreeMap<&str, BTreeMap<&str, u64>> = BTreeMap::new();
        for call in calls {
            if let Op::Put { key, value } | Op::Append { key, value } = call.op {
                let first = parts.entry(key).or_default().entry(value).or_insert(call.invoke);
                *first = call.invoke.min(*first);
            }
        }
        let lengths: BTreeSet<usize> = parts.values().flat_map(BTreeMap::keys).map(|part| part.len()).collect();
        let is_unwritten = |call: &&Call<'_, Self>| {
            let Some(Ret::Value(value)) = call.ret else { return false };
            let (key, given) = (call.op.key().as_str(), initial.get(call.op.key()));
            let is_part = |part: &str| {
                parts.get(key).and_then(|parts| parts.get(part)).is_some_and(|first| *first <= call.complete)
            };
            // The lengths of the prefixes of the value that are made of parts.
            let mut ends = BTreeSet::from([0, if value.starts_with(given) { given.len() } else { 0 }]);
            while let Some(end) = ends.pop_first() {
                if end == value.len() {
                    return false;
                }
                let next = lengths.range(1..=value.len() - end).map(|length| end + length);
                ends.extend(next.filter(|next| value.get(end..*next).is_some_and(is_part)));
            }
            true
        };
        let first = calls.iter().filter(is_unwritten).min_by_key(|call| call.complete);
        first.map_or(Unique::Other, |call| Unique::Illegal(vec![call.place]))
    }

    fn read_only(op: &Op, _: Option<&Ret>) -> bool {
        matches!(op, Op::Get { .. })
    }

    fn observer(op: &Op) -> bool {
        matches!(op, Op::Get { .. })
    }

    fn reset(op: &Op) -> bool {
        matches!(op, Op::Put { .. })
    }

    /// Without a put, a value only grows at its end.
    fn reach(state: &Self, op: &Op, ret: &Ret) -> bool {
        match ret {
            Ret::Value(value) => value.starts_with(state.get(op.key())),
            Ret::Done => true,
        }
    }

    /// A put overwrites what was there before.
    fn reach_after(reset: &Op, _: &Op, ret: &Ret) -> bool {
        match (reset, ret) {
            (Op::Put { value: put, .. }, Ret::Value(value)) => value.starts_with(put.as_str()),
            _ => true,
        }
    }

    fn bytes(state: &Self) -> usize {
        // A node of a B-tree has room for eleven entries.
        let strings: usize = state.0.iter().map(|(key, value)| key.capacity() + value.capacity()).sum();
        size_of_val(state) + (state.0.len() / 6 + 1) * 550 + strings
    }
}
