//! The options and the result of reading a history that may be a workload.

use std::borrow::Cow;

use serde_json::Value;

use super::{Format, Objects, Recorded};
use crate::workloads::{History, Workload};

/// How to read a history.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct ReadOptions {
    /// Without it, the text decides.
    pub format: Option<Format>,
    /// Without it, a history is a workload only if it can be nothing else.
    pub workload: Option<Workload>,
    /// Whether Jepsen's read of `nil` has seen that there is no value. Otherwise it says nothing.
    pub strict_nil: bool,
    /// Without it, the calls decide.
    pub pairs: Option<Pairs>,
}

/// What a value such as `[1 5]` is in a history of Jepsen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Pairs {
    /// The value 5 of the independent key 1.
    Keys,
    /// One value.
    Values,
}

/// The history in a file.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Reading {
    /// Calls of objects or transactions, with notes on what the reader assumed.
    Recorded(Recorded, Vec<String>),
    /// Operations that are judged by counting, such as those of a bank.
    Workload(History),
    /// Calls of objects that do not show what their [`Pairs`] are. If they are linearizable as values, they are so with
    /// keys too.
    Ambiguous {
        /// The history if each pair is one value.
        values: Objects,
        /// `None` if some call would lack its key.
        keys: Option<Objects>,
        /// What the reader assumed, one sentence each.
        notes: Vec<String>,
    },
}

/// A value as a key. A keyword, a string and a number with the same name are the same key.
pub(crate) fn key_text(key: &Value) -> Cow<'_, str> {
    match key {
        Value::String(name) => name.strip_prefix(':').unwrap_or(name).into(),
        other => other.to_string().into(),
    }
}
