//! Reads the values of the operations on logs.
//!
//! `send`, `poll` and `txn` have a list of steps. `[:send key message]` completes as `[:send key [offset message]]`,
//! and `[:poll]` as `[:poll {key [[offset message] …]}]`. A single step may lack the list and its name.

use std::borrow::Cow;

use serde_json::Value;

use crate::formats::key_text;
use crate::workloads::Operation;
use crate::workloads::findings::{Findings, Stop};

/// The name of a log. The keys 7, "7" and :7 name the same log.
pub(super) type Key<'a> = Cow<'a, str>;

/// An operation with its value taken apart.
pub(super) struct Call<'a> {
    pub operation: &'a Operation,
    pub sent: Vec<Record<'a>>,
    /// In the order in which the consumer got them.
    pub polled: Vec<Record<'a>>,
    /// Whether the call polls, even if it got nothing.
    pub polls: bool,
    /// The logs that it assigns, subscribes to, or asks about.
    pub keys: Vec<Key<'a>>,
    /// The offsets that it commits or lists.
    pub offsets: Vec<(&'a str, i64)>,
}

/// A message in a log.
pub(super) struct Record<'a> {
    pub key: Key<'a>,
    /// `None` if the client did not learn it.
    pub offset: Option<i64>,
    pub message: &'a Value,
}

enum Step<'a> {
    /// The key, and the message with or without its offset.
    Send(&'a Value, &'a Value),
    /// What was polled; null before the answer.
    Poll(&'a Value),
}

pub(super) fn read<'a>(operations: &'a [Operation], findings: &mut Findings<'_>) -> Result<Vec<Call<'a>>, Stop> {
    let mut calls = Vec::with_capacity(operations.len());
    for operation in operations {
        let mut call = Call {
            operation,
            sent: Vec::new(),
            polled: Vec::new(),
            polls: false,
            keys: Vec::new(),
            offsets: Vec::new(),
        };
        match operation.name {
            "assign" | "subscribe" => call.keys = keys(operation, operation.argument())?,
            "commit-offsets" => call.offsets = offsets(operation, operation.argument())?,
            "list-committed-offsets" if operation.is_ok() => {
                call.keys = keys(operation, &operation.asked)?;
                call.offsets = offsets(operation, &operation.answered)?;
            }
            "list-committed-offsets" => {}
            _ => call.read_steps()?,
        }
        findings.spend(1 + call.sent.len() + call.polled.len())?;
        calls.push(call);
    }
    Ok(calls)
}

impl<'a> Call<'a> {
    fn read_steps(&mut self) -> Result<(), Stop> {
        let operation = self.operation;
        let malformed = |value| operation.malformed("steps such as [:send key message] and [:poll]", value);
        let asked = steps(operation.name, &operation.asked).ok_or_else(|| malformed(&operation.asked))?;
        // A call that was not acknowledged may have an error in the place of its steps.
        let answered = steps(operation.name, &operation.answered);
        let answered = match answered.filter(|answered| operation.asked.is_null() || answered.len() == asked.len()) {
            Some(answered) => answered,
            None if operation.is_ok() => return Err(operation.malformed("an answer to each step", &operation.answered)),
            None => Vec::new(),
        };
        for place in 0..asked.len().max(answered.len()) {
            match (asked.get(place), answered.get(place)) {
                (Some(Step::Poll(_)) | None, Some(Step::Poll(polled))) => self.read_poll(polled)?,
                (Some(Step::Poll(_)), None) => self.polls = true,
                (Some(Step::Send(key, message)), None) => {
                    self.sent.push(Record { key: key_text(key), offset: None, message });
                }
                (None, Some(Step::Send(key, told))) => {
                    let (offset, message) = placed(told).unwrap_or((None, told));
                    self.sent.push(Record { key: key_text(key), offset, message });
                }
                (Some(Step::Send(key, message)), Some(Step::Send(same_key, told))) => {
                    let placed = acknowledged(message, told).filter(|_| key_text(key) == key_text(same_key));
                    let Some((offset, message)) = placed else {
                        return Err(operation.malformed("[offset message] of what was sent", &operation.answered));
                    };
                    self.sent.push(Record { key: key_text(key), offset, message });
                }
                _ => return Err(operation.malformed("the steps of its invocation", &operation.answered)),
            }
        }
        Ok(())
    }

    fn read_poll(&mut self, polled: &'a Value) -> Result<(), Stop> {
        self.polls = true;
        let malformed = |value| self.operation.malformed("a map of keys to lists of [offset message]", value);
        if polled.is_null() {
            return Ok(());
        }
        for (key, records) in polled.as_object().ok_or_else(|| malformed(polled))? {
            if records.is_null() {
                continue;
            }
            for record in records.as_array().ok_or_else(|| malformed(records))? {
                let (offset, message) = placed(record).ok_or_else(|| malformed(record))?;
                self.polled.push(Record { key: key.into(), offset, message });
            }
        }
        Ok(())
    }
}

/// The steps in the value of an operation with this name.
fn steps<'a>(name: &str, value: &'a Value) -> Option<Vec<Step<'a>>> {
    let list = || value.as_array()?.iter().map(step).collect::<Option<Vec<_>>>();
    let unnamed = || match (name, value.as_array().map(Vec::as_slice)) {
        ("send", Some([key, message])) => Some(vec![Step::Send(key, message)]),
        ("poll", None) if value.is_object() || value.is_null() => Some(vec![Step::Poll(value)]),
        _ => value.is_null().then(Vec::new),
    };
    list().or_else(|| step(value).map(|step| vec![step])).or_else(unnamed)
}

fn step(value: &Value) -> Option<Step<'_>> {
    let (name, parts) = value.as_array()?.split_first()?;
    match (name.as_str()?.trim_start_matches(':'), parts) {
        ("send", [key, message]) => Some(Step::Send(key, message)),
        ("poll", []) => Some(Step::Poll(&Value::Null)),
        ("poll", [polled]) => Some(Step::Poll(polled)),
        _ => None,
    }
}

/// Takes `[offset message]` apart. The offset may be nil.
fn placed(value: &Value) -> Option<(Option<i64>, &Value)> {
    match value.as_array()?.as_slice() {
        [offset, message] if offset.is_null() || offset.is_i64() => Some((offset.as_i64(), message)),
        _ => None,
    }
}

/// The offset and the message of a completed send. A message may be a pair itself, so the invocation decides.
fn acknowledged<'a>(sent: &'a Value, told: &'a Value) -> Option<(Option<i64>, &'a Value)> {
    match placed(told) {
        Some((offset, message)) if message == sent || placed(sent) == Some((None, message)) => Some((offset, message)),
        _ => (told == sent).then_some((None, sent)),
    }
}

fn keys<'a>(operation: &Operation, value: &'a Value) -> Result<Vec<Key<'a>>, Stop> {
    match value {
        Value::Array(keys) => Ok(keys.iter().map(key_text).collect()),
        Value::Null => Ok(Vec::new()),
        other => Err(operation.malformed("a list of keys", other)),
    }
}

fn offsets<'a>(operation: &Operation, value: &'a Value) -> Result<Vec<(&'a str, i64)>, Stop> {
    let malformed = || operation.malformed("a map of keys to offsets", value);
    if value.is_null() {
        return Ok(Vec::new());
    }
    let known = value.as_object().ok_or_else(malformed)?.iter().filter(|(_, offset)| !offset.is_null());
    known.map(|(key, offset)| Ok((key.as_str(), offset.as_i64().ok_or_else(malformed)?))).collect()
}
