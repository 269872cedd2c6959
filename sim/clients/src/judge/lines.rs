//! Lists the operations of a history with their lines, which is what a report needs to show them in time.
//!
//! An operation is one line of Orrery's format, or two of Jepsen's events. The readers of `checkers` check all the details.

use std::collections::BTreeMap;

use checkers::formats;
use checkers::history::{HistoryError, Outcome};
use scenarios::file::interleaving::Statement;
use scenarios::file::quoted;
use serde::{Deserialize as _, Serialize};
use serde_json::Value;

use crate::history::Ruling;

/// A read of a set can have thousands of elements.
const MAX_SHOWN_CHARACTERS: usize = 240;

/// The names of the calls and steps that change nothing, and of those whose answer tells nothing.
const READS: [&str; 7] = ["read", "final-read", "get", "contains", "poll", "r", "rp"];
const BLIND_WRITES: [&str; 9] = ["write", "put", "append", "add", "enqueue", "transfer", "w", "insert", "delete"];

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Operation {
    pub client: String,
    /// The node that was asked, from 1.
    pub node: Option<usize>,
    /// From 1.
    pub first_line: usize,
    /// `None` if the history ends before the operation.
    pub last_line: Option<usize>,
    pub outcome: Outcome,
    /// What was asked and answered.
    pub text: String,
    pub(super) is_final: bool,
    /// Whether it may change something. Of a scenario file, only the statement that commits a write counts.
    pub writes: bool,
    /// Whether its answer tells something about the data.
    pub observes: bool,
    /// The kind of call, like `cas`.
    #[serde(skip)]
    pub(super) function: String,
    #[serde(skip)]
    pub(super) error: Option<String>,
    /// Whether the server does not know the request at all.
    #[serde(skip)]
    pub(super) is_unsupported: bool,
    /// What a session of a scenario file has sent, unless it is of the final phase.
    #[serde(skip)]
    pub(super) statement: Option<Statement>,
}

#[derive(Default)]
pub(super) struct Lines {
    pub operations: Vec<Operation>,
    pub rulings: Vec<Ruling>,
}

impl Lines {
    pub fn read(history: &[u8]) -> Result<Self, HistoryError> {
        let mut lines = Self::default();
        // The operation that each client has begun.
        let mut open: BTreeMap<String, usize> = BTreeMap::new();
        for (line, text) in formats::values(history)? {
            let wrong = |what: &str| HistoryError { line, reason: format!("{} {what}", quoted(&shortened(&text))) };
            let Ok(fields @ Value::Object(_)) = serde_json::from_str(&text) else {
                return Err(wrong("is no JSON object: print all but the history to standard error"));
            };
            let has = |names: &[&str]| names.iter().any(|name| fields.get(name).is_some());
            if let Some(ruling) = fields.get("ruling") {
                lines.rulings.push(Ruling::deserialize(ruling).map_err(|error| wrong(&format!("is wrong: {error}")))?);
            } else if has(&["type"]) {
                let operation = Operation::of(&fields, line);
                if operation.client.parse::<u64>().is_err() {
                    return Err(wrong("needs a number as its `process`"));
                }
                if plain(&fields["type"]).eq_ignore_ascii_case("invoke") {
                    open.insert(operation.client.clone(), lines.operations.len());
                    lines.operations.push(Operation { last_line: None, ..operation });
                } else if let Some(index) = open.remove(&operation.client) {
                    lines.operations[index].complete(operation);
                } else {
                    lines.operations.push(operation);
                }
            } else if has(&["kind", "ops"]) {
                lines.operations.push(Operation::of(&fields, line));
            } else if !has(&["model", "initial", "id"]) {
                return Err(wrong("is no operation: it needs one of the fields `type`, `kind` and `ops`"));
            }
        }
        Ok(lines)
    }

    /// The indexes of the operations that begin or end in these lines.
    pub fn at(&self, lines: &[usize]) -> Vec<usize> {
        let is_named = |it: &Operation| lines.iter().any(|line| it.first_line == *line || it.last_line == Some(*line));
        (0..self.operations.len()).filter(|index| is_named(&self.operations[*index])).collect()
    }
}

impl Operation {
    fn of(fields: &Value, line: usize) -> Self {
        let field = |names: &[&str]| names.iter().map(|name| &fields[name]).find(|value| !value.is_null());
        let word = |names: &[&str]| field(names).map(|value| plain(value).to_ascii_lowercase());
        let outcome = match word(&["type", "status", "outcome"]).as_deref() {
            Some("ok") => Outcome::Ok,
            Some("fail") => Outcome::Failed,
            None if !fields["return_ts"].is_null() => Outcome::Ok,
            _ => Outcome::Unknown,
        };
        let function = word(&["f", "kind"]).unwrap_or_else(|| "txn".to_owned());
        let value = field(&["value", "ops"]);
        let steps: Vec<&str> = match value {
            Some(Value::Array(steps)) if function == "txn" => {
                steps.iter().filter_map(|step| step[0].as_str()).collect()
            }
            _ => vec![&function],
        };
        let writes = steps.iter().any(|step| !READS.contains(step));
        let has_found_nothing = outcome == Outcome::Ok && !writes && field(&["value", "ops", "output"]).is_none();
        let parts = [
            Some(function.clone()),
            value.map(|value| shortened(&plain(value))).or(has_found_nothing.then(|| "nothing".to_owned())),
            field(&["key"]).map(|key| format!("at key {}", plain(key))),
            field(&["output"]).map(|output| format!("→ {}", shortened(&plain(output)))),
            field(&["error"]).map(|error| format!("({})", shortened(&plain(error)))),
        ];
        Self {
            client: field(&["process", "client", "session"]).map(plain).unwrap_or_default(),
            node: fields["node"].as_u64().map(|node| node as usize),
            first_line: line,
            last_line: Some(line),
            outcome,
            text: parts.into_iter().flatten().collect::<Vec<_>>().join(" ").replace(char::is_control, " "),
            is_final: fields["final?"] == true,
            writes,
            error: field(&["error"]).map(|error| shortened(&plain(error))),
            is_unsupported: fields["unsupported?"] == true,
            statement: fields.get("statement").and_then(|statement| Statement::deserialize(statement).ok()),
            observes: steps.iter().any(|step| !BLIND_WRITES.contains(step)),
            function,
        }
    }

    fn complete(&mut self, end: Self) {
        let (node, is_final) = (end.node.or(self.node), end.is_final || self.is_final);
        *self = Self { first_line: self.first_line, node, is_final, ..end };
    }

    /// As a line of evidence.
    pub(super) fn cite(&self) -> String {
        let node = self.node.map_or_else(String::new, |node| format!(" at node {node}"));
        let outcome = match self.outcome {
            Outcome::Ok => "",
            Outcome::Failed => ", failed",
            Outcome::Unknown => ", outcome unknown",
        };
        format!("line {}: client {}{node}: {}{outcome}", self.first_line, self.client, self.text)
    }
}

fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), String::from)
}

fn shortened(text: &str) -> String {
    text.char_indices()
        .nth(MAX_SHOWN_CHARACTERS)
        .map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}
