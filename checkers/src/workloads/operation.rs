//! The operations of a workload, whatever format they were read from.

use serde_json::Value;

use super::Workload;
use super::findings::Stop;
use crate::formats::Objects;
use crate::history::{HistoryError, Outcome};

/// The calls of one test.
#[derive(Clone, Debug, PartialEq)]
pub struct History {
    workload: Workload,
    /// Sorted by key, then by invocation.
    operations: Vec<Operation>,
    /// What the reader assumed.
    pub(super) notes: Vec<String>,
}

/// A call with its completion.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Operation {
    /// The line of the completion, or of the invocation if there is none.
    pub line: usize,
    pub process: String,
    /// One of [`Workload::operations`].
    pub name: &'static str,
    /// The object, if the test has several independent ones.
    pub key: Option<String>,
    /// The value of the invocation. Null also if the invocation was not recorded.
    pub asked: Value,
    /// The value of the completion, whatever its outcome.
    pub answered: Value,
    pub outcome: Outcome,
    pub invoke: u64,
    /// `u64::MAX` if the outcome is unknown, because the call may then take effect at any later time.
    pub complete: u64,
    pub marks: Marks,
}

/// What an event says beside its value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Marks {
    /// The read was made after the system had had time to converge.
    pub is_final: bool,
    /// The consumer starts again at the beginning of its logs.
    pub rewinds: bool,
    /// The consumer was given other logs during the call.
    pub is_rebalanced: bool,
    /// The call failed because the queue was empty.
    pub found_empty: bool,
}

impl History {
    pub(crate) fn new(workload: Workload, mut operations: Vec<Operation>, notes: Vec<String>) -> Self {
        operations.sort_by(|one, other| (&one.key, one.invoke).cmp(&(&other.key, other.invoke)));
        Self { workload, operations, notes }
    }

    /// The calls of objects as a workload.
    pub(crate) fn of_objects(workload: Workload, objects: &Objects) -> Result<Self, HistoryError> {
        let mut operations = Vec::with_capacity(objects.calls.len());
        for call in &objects.calls {
            let line = call.line;
            operations.push(Operation {
                line,
                process: objects.names.client(call.client),
                name: workload.operation(call.kind.name()).map_err(|reason| HistoryError { line, reason })?,
                key: call.key.map(|key| objects.names.key(key)),
                asked: call.value.clone(),
                answered: if call.kind.answers() { call.output.clone() } else { Value::Null },
                outcome: call.outcome,
                invoke: call.invoke,
                complete: call.complete.filter(|_| call.outcome != Outcome::Unknown).unwrap_or(u64::MAX),
                marks: Marks::default(),
            });
        }
        Ok(Self::new(workload, operations, Vec::new()))
    }

    /// The workload that the file was read as.
    pub fn workload(&self) -> Workload {
        self.workload
    }

    pub(super) fn operations(&self) -> &[Operation] {
        &self.operations
    }

    /// The operations of each independent object, in the order of their invocations.
    pub(super) fn objects(&self) -> impl Iterator<Item = &[Operation]> {
        self.operations.chunk_by(|one, other| one.key == other.key)
    }
}

impl Workload {
    /// The workload's operation of this name.
    pub(crate) fn operation(self, name: &str) -> Result<&'static str, String> {
        self.operations().iter().copied().find(|known| *known == name).ok_or_else(|| {
            format!("`{name}` is not an operation of the {self} workload, which has {}", self.operations().join(", "))
        })
    }
}

impl Operation {
    pub(super) fn is_ok(&self) -> bool {
        self.outcome == Outcome::Ok
    }

    pub(super) fn has_failed(&self) -> bool {
        self.outcome == Outcome::Failed
    }

    /// The argument. Some tests choose it only while the call runs, so that only the completion has it.
    pub(super) fn argument(&self) -> &Value {
        if self.asked.is_null() { &self.answered } else { &self.asked }
    }

    /// The error for a value that has another form than the workload needs.
    pub(super) fn malformed(&self, needed: &str, found: &Value) -> Stop {
        let reason = format!("`{}` needs {needed}, not {}", self.name, shown(found));
        Stop::BadInput(HistoryError { line: self.line, reason })
    }

    /// The operation in one line of evidence.
    pub(super) fn text(&self) -> String {
        let Self { line, process, name, .. } = self;
        let key = self.key.as_ref().map_or_else(String::new, |key| format!(" of key {key}"));
        let value = if self.is_ok() && !self.answered.is_null() { &self.answered } else { &self.asked };
        let value = if value.is_null() && !self.is_ok() { String::new() } else { format!(" {}", shown(value)) };
        let outcome = match self.outcome {
            Outcome::Ok if self.marks.is_final => " (final)",
            Outcome::Ok => "",
            Outcome::Failed => " (failed)",
            Outcome::Unknown => " (unknown)",
        };
        format!("line {line}: process {process}: {name}{value}{key}{outcome}")
    }
}

/// A value for a sentence. A read of a set may have millions of elements, so long values are cut.
pub(super) fn shown(value: &Value) -> String {
    const MAX_CHARACTERS: usize = 160;
    let text = value.to_string();
    match text.char_indices().nth(MAX_CHARACTERS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// A whole number. Drivers of SQL databases return sums as decimals, which arrive here as texts such as `100.00M`.
pub(super) fn whole_number(value: &Value) -> Option<i64> {
    let Value::String(text) = value else { return value.as_i64() };
    let decimal = text.strip_suffix('M').unwrap_or(text);
    let (whole, fraction) = decimal.split_once('.').unwrap_or((decimal, ""));
    whole.parse().ok().filter(|_| fraction.bytes().all(|digit| digit == b'0'))
}
