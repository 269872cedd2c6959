//! Calls of objects as a file records them, before a model interprets them.
//!
//! The readers check each call on its own: a `cas` has two values, and a completed `read` has an answer.
//! [`Objects::model`] checks that the operations belong to one model and that the answers have the right type.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::scalar::Scalar;
use super::wrong;
use crate::history::{HistoryError, Names, Outcome};

/// What a call asks its object to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// Read a register, a set or a counter.
    Read,
    /// Write a register.
    Write,
    /// Write a register if it holds an expected value (compare and set).
    Cas,
    /// Read a string by its key.
    Get,
    /// Replace a string.
    Put,
    /// Append to a string.
    Append,
    /// Take a mutex.
    Acquire,
    /// Free a mutex.
    Release,
    /// Read and write several registers at once.
    Txn,
    /// Add to a set or a counter.
    Add,
    /// Take out of a set.
    Remove,
    /// Ask whether a set has an element.
    Contains,
    /// Put into a queue.
    Enqueue,
    /// Take from a queue.
    Dequeue,
}

impl Kind {
    pub(crate) const ALL: [Self; 14] = [
        Self::Read,
        Self::Write,
        Self::Cas,
        Self::Get,
        Self::Put,
        Self::Append,
        Self::Acquire,
        Self::Release,
        Self::Txn,
        Self::Add,
        Self::Remove,
        Self::Contains,
        Self::Enqueue,
        Self::Dequeue,
    ];

    /// The name in files.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Cas => "cas",
            Self::Get => "get",
            Self::Put => "put",
            Self::Append => "append",
            Self::Acquire => "acquire",
            Self::Release => "release",
            Self::Txn => "txn",
            Self::Add => "add",
            Self::Remove => "remove",
            Self::Contains => "contains",
            Self::Enqueue => "enqueue",
            Self::Dequeue => "dequeue",
        }
    }

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// Whether the answer contains information that the caller did not have.
    pub(crate) fn answers(self) -> bool {
        matches!(self, Self::Read | Self::Get | Self::Cas | Self::Contains | Self::Dequeue | Self::Txn)
    }
}

/// The type of object that a history is judged as, which `--model` chooses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ModelName {
    /// One value: read, write.
    Register,
    /// One value: read, write, compare and set.
    CasRegister,
    /// Several registers, read and written at once by transactions.
    MultiRegister,
    /// Strings by key: get, put, append.
    Kv,
    /// A set: add, remove, contains, read.
    Set,
    /// First in, first out: enqueue, dequeue.
    Queue,
    /// A sum: add, read.
    Counter,
    /// A lock: acquire, release.
    Mutex,
}

impl ModelName {
    /// When a history fits several models, the first of them is chosen.
    pub const ALL: [Self; 8] = [
        Self::Register,
        Self::CasRegister,
        Self::MultiRegister,
        Self::Kv,
        Self::Set,
        Self::Queue,
        Self::Counter,
        Self::Mutex,
    ];

    /// The name in files and on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::Register => "register",
            Self::CasRegister => "cas-register",
            Self::MultiRegister => "multi-register",
            Self::Kv => "kv",
            Self::Set => "set",
            Self::Queue => "queue",
            Self::Counter => "counter",
            Self::Mutex => "mutex",
        }
    }

    /// The inverse of [`Self::name`].
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|model| model.name() == name)
    }

    pub(crate) fn kinds(self) -> &'static [Kind] {
        match self {
            Self::Register => &[Kind::Read, Kind::Write],
            Self::CasRegister => &[Kind::Read, Kind::Write, Kind::Cas],
            Self::MultiRegister => &[Kind::Txn],
            Self::Kv => &[Kind::Get, Kind::Put, Kind::Append],
            Self::Set => &[Kind::Add, Kind::Remove, Kind::Contains, Kind::Read],
            Self::Queue => &[Kind::Enqueue, Kind::Dequeue],
            Self::Counter => &[Kind::Add, Kind::Read],
            Self::Mutex => &[Kind::Acquire, Kind::Release],
        }
    }

    #[cfg(feature = "command")]
    pub(crate) fn describe(self) -> &'static str {
        match self {
            Self::Register => "one value",
            Self::CasRegister => "one value with compare-and-set",
            Self::MultiRegister => "several registers, read and written at once",
            Self::Kv => "strings by key, with append",
            Self::Set => "a set of values",
            Self::Queue => "first in, first out",
            Self::Counter => "a sum",
            Self::Mutex => "a lock",
        }
    }
}

impl std::fmt::Display for ModelName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

/// One request to an object, and its answer.
#[derive(Clone, Debug, PartialEq)]
pub struct Call {
    /// The line in the file, from 1.
    pub line: usize,
    /// The client's id. A client has at most one call open at a time.
    pub client: u64,
    /// The object's key, if the history has several objects.
    pub key: Option<u64>,
    /// It decides the shapes of `value` and `output`.
    pub kind: Kind,
    /// The argument: null, a scalar, two scalars for `cas`, or a list of steps for `txn`.
    pub value: Value,
    /// When the call began, on the clock of the history.
    pub invoke: u64,
    /// When the call completed or the client gave up.
    pub complete: Option<u64>,
    /// The answer; null unless the call is known to have succeeded.
    pub output: Value,
    /// Whether the call took effect, as far as its client knows.
    pub outcome: Outcome,
}

/// A history of calls on one object, or on one for each key.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Objects {
    /// The model that the file names, if any.
    pub model: Option<ModelName>,
    /// The initial value that the file names, if any.
    pub initial: Option<Value>,
    /// In the order of the file.
    pub calls: Vec<Call>,
    /// How the file spells clients and keys.
    pub names: Names,
}

impl Objects {
    /// The model of the objects: the given one, or that of the file, or the first model that has all operations.
    ///
    /// # Errors
    /// An operation that the model does not have, or an answer that it cannot give. Also a history of `add` alone,
    /// which may belong to a set or a counter.
    pub fn model(&self, given: Option<ModelName>) -> Result<ModelName, HistoryError> {
        let model = match given.or(self.model) {
            Some(model) => model,
            None => self.guess()?,
        };
        for call in &self.calls {
            if !model.kinds().contains(&call.kind) {
                let has: Vec<&str> = model.kinds().iter().map(|kind| kind.name()).collect();
                let reason =
                    format!("`{}` is not an operation of a {model}, which has {}", call.kind.name(), has.join(", "));
                return wrong(call.line, reason);
            }
            if let Some(reason) = misfit(model, call) {
                return wrong(call.line, reason);
            }
        }
        Ok(model)
    }

    fn guess(&self) -> Result<ModelName, HistoryError> {
        let mut first: BTreeMap<Kind, usize> = BTreeMap::new();
        for call in &self.calls {
            first.entry(call.kind).or_insert(call.line);
        }
        let fits = |model: &ModelName| first.keys().all(|kind| model.kinds().contains(kind));
        let mut models = ModelName::ALL.into_iter().filter(fits);
        match (models.next(), models.next()) {
            (Some(ModelName::Set), Some(ModelName::Counter)) => {
                let answer = self.calls.iter().find(|call| call.kind == Kind::Read && call.outcome == Outcome::Ok);
                match answer.map(|call| &call.output) {
                    Some(Value::Array(_)) => Ok(ModelName::Set),
                    Some(_) => Ok(ModelName::Counter),
                    None => wrong(1, "with only `add` this may be a set or a counter: name the model"),
                }
            }
            // A set that is only read fits the model of a register, but its answers are arrays.
            (Some(ModelName::Register), _)
                if !first.contains_key(&Kind::Write) && self.calls.iter().any(|call| call.output.is_array()) =>
            {
                Ok(ModelName::Set)
            }
            (Some(model), _) => Ok(model),
            (None, _) => {
                // Name the kind that appeared last: those before it may still have fitted a model.
                let (kind, line) =
                    first.iter().max_by_key(|(_, line)| **line).map_or(("read", 1), |(k, l)| (k.name(), *l));
                wrong(line, format!("no model has `{kind}` together with the operations before it"))
            }
        }
    }
}

/// Why the model can neither be called nor answer like this, in any state.
fn misfit(model: ModelName, call: &Call) -> Option<String> {
    let (value, output) = (&call.value, &call.output);
    let answered = call.outcome == Outcome::Ok;
    match (model, call.kind) {
        (ModelName::Kv, Kind::Put | Kind::Append) => {
            (!value.is_string()).then(|| format!("a kv store has strings, but the value is {value}"))
        }
        (ModelName::Kv, Kind::Get) => (answered && !output.is_string())
            .then(|| format!("a kv store has strings, but the answer is {output} (for a missing key it is \"\")")),
        (ModelName::Set, Kind::Read) => {
            (answered && !output.is_array()).then(|| format!("a set is read as an array, but the answer is {output}"))
        }
        (ModelName::Counter, Kind::Add) if !value.is_i64() => {
            Some(format!("a counter adds whole numbers, but the value is {value}"))
        }
        (ModelName::Counter, Kind::Add) => {
            output.is_boolean().then(|| format!("a counter answers \"ok\" to an add, not {output}"))
        }
        (ModelName::Counter, Kind::Read) => (answered && !output.is_i64())
            .then(|| format!("a counter is read as a whole number, but the answer is {output}")),
        _ => None,
    }
}

/// Checks a call on its own, and clears the answer of a call that is not known to have succeeded.
pub(super) fn check_call(mut call: Call) -> Result<Call, HistoryError> {
    let (line, kind) = (call.line, call.kind.name());
    if let Some(complete) = call.complete.filter(|complete| *complete < call.invoke) {
        return wrong(line, format!("returned at {complete}, before it was called at {}", call.invoke));
    }
    if call.outcome != Outcome::Unknown && call.complete.is_none() {
        let outcome = if call.outcome == Outcome::Ok { "ok" } else { "fail" };
        return wrong(line, format!("the outcome is {outcome}, but there is no return time"));
    }
    let argument = match call.kind {
        Kind::Read | Kind::Get | Kind::Acquire | Kind::Release | Kind::Dequeue => {
            if call.value.is_null() {
                Ok(())
            } else {
                Err("takes no value".into())
            }
        }
        Kind::Cas => match call.value.as_array().map(Vec::as_slice) {
            Some([from, to]) => scalar(from).and_then(|()| scalar(to)),
            _ => Err("takes [from, to]".into()),
        },
        Kind::Txn => steps(&call.value),
        Kind::Write | Kind::Put | Kind::Append | Kind::Add | Kind::Remove | Kind::Contains | Kind::Enqueue => {
            if call.value.is_null() { Err("has no value".into()) } else { scalar(&call.value) }
        }
    };
    if let Err(reason) = argument {
        return wrong(line, format!("`{kind}` {reason}"));
    }
    if call.outcome != Outcome::Ok {
        call.output = Value::Null;
        return Ok(call);
    }
    let output = &call.output;
    let answer =
        match call.kind {
            Kind::Read => match output {
                Value::Array(elements) => elements.iter().try_for_each(scalar),
                one => scalar(one),
            },
            Kind::Get | Kind::Dequeue => scalar(output),
            // Some tests record `ok`, others whether the set changed.
            Kind::Add | Kind::Remove if output == "ok" => Ok(()),
            Kind::Cas | Kind::Contains | Kind::Add | Kind::Remove => {
                if output.is_boolean() {
                    Ok(())
                } else {
                    Err(format!("answers true or false, not {output}"))
                }
            }
            Kind::Txn => steps(output).and_then(|()| same_steps(&call.value, output)),
            Kind::Write | Kind::Put | Kind::Append | Kind::Acquire | Kind::Release | Kind::Enqueue => {
                if output == "ok" { Ok(()) } else { Err(format!("answers \"ok\", not {output}")) }
            }
        };
    match answer {
        Ok(()) => Ok(call),
        Err(reason) => wrong(line, format!("`{kind}`: {reason}")),
    }
}

fn scalar(value: &Value) -> Result<(), String> {
    Scalar::opaque(value.clone()).map(|_| ())
}

/// Checks the steps of a `txn`: `["read", key, value or null]` and `["write", key, value]`.
fn steps(value: &Value) -> Result<(), String> {
    let Value::Array(steps) = value else { return Err("needs a list of steps".into()) };
    for step in steps {
        let (name, key, value) = step_parts(step)?;
        if key.is_null() {
            return Err("has a step without a key".into());
        }
        scalar(key).and_then(|()| scalar(value))?;
        if name == "write" && value.is_null() {
            return Err("has a write without a value".into());
        }
    }
    Ok(())
}

pub(crate) fn step_parts(step: &Value) -> Result<(&str, &Value, &Value), String> {
    match step.as_array().map(Vec::as_slice) {
        Some([Value::String(name), key, value]) if name == "read" || name == "write" => Ok((name, key, value)),
        _ => Err(format!("has the step {step}, which is neither [\"read\", key, value] nor [\"write\", key, value]")),
    }
}

fn same_steps(asked: &Value, answered: &Value) -> Result<(), String> {
    let (Some(asked), Some(answered)) = (asked.as_array(), answered.as_array()) else { return Ok(()) };
    if asked.len() != answered.len() {
        return Err(format!("asks {} steps, but answers {}", asked.len(), answered.len()));
    }
    for (asked, answered) in asked.iter().zip(answered) {
        let ((name, key, value), (other_name, other_key, other_value)) = (step_parts(asked)?, step_parts(answered)?);
        if name != other_name || key != other_key || (name == "write" && value != other_value) {
            return Err(format!("asks {asked}, but answers {answered}"));
        }
    }
    Ok(())
}

/// Checks that no client has two calls open at once. A client that makes the next call has given up on a call of
/// unknown outcome without a completion time.
pub(super) fn check_clients(calls: &[Call], name: impl Fn(u64) -> String) -> Result<(), HistoryError> {
    let mut clients: BTreeMap<u64, Vec<&Call>> = BTreeMap::new();
    for call in calls {
        clients.entry(call.client).or_default().push(call);
    }
    for (client, mut calls) in clients {
        // Of the calls invoked at one instant, an open one must be the last.
        calls.sort_by_key(|call| (call.invoke, call.complete.unwrap_or(u64::MAX), call.line));
        for pair in calls.windows(2) {
            let (earlier, later) = (pair[0], pair[1]);
            if earlier.complete.is_some_and(|complete| complete > later.invoke) {
                let reason = format!(
                    "client {} called at {} while its call of line {} was open",
                    name(client),
                    later.invoke,
                    earlier.line
                );
                return wrong(later.line, reason);
            }
        }
    }
    Ok(())
}
