//! Describes the judgement of a history of object calls.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::Value;

use super::{About, Answer, Report, count, shortened};
use crate::formats::{Call, Decided, Judged, Kind, ModelName, Objects, Stuck};
use crate::history::Outcome;

/// How many calls before the impossible one are printed.
const TOLD: usize = 10;

/// The size of a history of calls, and why it is not linearizable.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ObjectsReport {
    pub(crate) model: ModelName,
    pub(crate) operations: usize,
    /// How many calls have an unknown outcome.
    pub(crate) unknown: usize,
    pub(crate) clients: usize,
    /// How many keys the calls use; 0 if the calls have no keys.
    pub(crate) keys: usize,
    /// How many configurations the search explored.
    pub(crate) explored: u64,
    /// Why the search ended without an answer, if it did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
    /// Present if the history is not linearizable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stuck: Option<StuckReport>,
}

/// The call that has no possible linearization point.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct StuckReport {
    pub(crate) line: usize,
    pub(crate) operation: String,
    pub(crate) client: String,
    /// `None` if the calls have no keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) key: Option<String>,
    /// How many calls can be linearized before this one.
    pub(crate) prefix: usize,
    /// The last of those calls, in a possible order.
    pub(crate) before: Vec<String>,
    /// The states that such orders end in.
    pub(crate) frontier: Vec<Frontier>,
    /// Whether `frontier` has all such states.
    pub(crate) complete: bool,
    /// Calls that contradict each other, whatever the other calls did.
    pub(crate) core: Vec<String>,
    /// Failed calls that would have written what the stuck call saw.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) failed: Vec<String>,
    /// Another initial value that makes the history linearizable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub initial: Option<Value>,
    /// Whether the stuck call is the earliest possible one, and every call of the core is needed.
    pub(crate) minimal: bool,
}

/// A state in which an order of the earlier calls may end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Frontier {
    pub state: String,
    /// The only answer that the stuck call could have given in this state.
    pub answer: String,
}

/// Describes what [`crate::formats::judge`] has decided. `source` names the history in the report.
pub fn report(source: &str, objects: &Objects, judged: &Judged) -> Report {
    let calls = &objects.calls;
    let keys: BTreeSet<u64> = calls.iter().filter_map(|call| call.key).collect();
    let clients: BTreeSet<u64> = calls.iter().map(|call| call.client).collect();
    let what = count(calls.len(), "operation");
    let (verdict, summary) = match &judged.decided {
        Decided::Linearizable { .. } if calls.iter().all(|call| call.outcome != Outcome::Ok) => {
            let summary = format!("{what} of a {}: vacuous, as none is known to have taken effect", judged.model);
            (Answer::Vacuous, summary)
        }
        Decided::Linearizable { .. } => (Answer::Holds, format!("{what} of a {}: linearizable", judged.model)),
        Decided::Illegal(_) => (Answer::Violated, format!("{what} of a {}: not linearizable", judged.model)),
        Decided::Unknown { why } => (Answer::Unknown, format!("{what} of a {}: undecided ({why})", judged.model)),
    };
    let about = ObjectsReport {
        model: judged.model,
        operations: calls.len(),
        unknown: calls.iter().filter(|call| call.outcome == Outcome::Unknown).count(),
        clients: clients.len(),
        keys: keys.len(),
        explored: judged.explored,
        reason: if let Decided::Unknown { why } = &judged.decided { Some(why.clone()) } else { None },
        stuck: if let Decided::Illegal(stuck) = &judged.decided { Some(stuck_report(objects, stuck)) } else { None },
    };
    Report { source: source.to_owned(), verdict, summary, about: About::Objects(about) }
}

fn stuck_report(objects: &Objects, stuck: &Stuck) -> StuckReport {
    let call = &objects.calls[stuck.call];
    // The calls directly before the impossible one tell the most about it.
    let from = stuck.prefix.len().saturating_sub(TOLD);
    let before = stuck.prefix[from..].iter().map(|place| {
        let call = &objects.calls[*place];
        format!("client {}: {}", objects.names.client(call.client), operation_text(call))
    });
    StuckReport {
        line: call.line,
        operation: operation_text(call),
        client: objects.names.client(call.client),
        key: call.key.map(|key| objects.names.key(key)),
        prefix: stuck.prefix.len(),
        before: before.collect(),
        frontier: stuck
            .frontier
            .iter()
            .map(|(state, answer)| Frontier { state: shortened(state, 400), answer: shortened(answer, 400) })
            .collect(),
        complete: stuck.complete,
        core: stuck.core.iter().map(|place| placed_text(objects, &objects.calls[*place])).collect(),
        failed: failed_writers(objects, call).take(TOLD).map(|call| placed_text(objects, call)).collect(),
        initial: stuck.initial.clone(),
        minimal: stuck.minimal,
    }
}

/// The failed calls, invoked before `reader` returned, that would have written what it saw.
fn failed_writers<'a>(objects: &'a Objects, reader: &'a Call) -> impl Iterator<Item = &'a Call> {
    let steps = |steps: &'a Value| steps.as_array().into_iter().flatten();
    let seen = if reader.kind == Kind::Cas { &reader.value[0] } else { &reader.output };
    let explains = move |call: &Call| match call.kind {
        Kind::Cas => call.value[1] == *seen,
        Kind::Txn => call.value.as_array().into_iter().flatten().any(|write| {
            write[0] == "write"
                && steps(seen).any(|read| read[0] == "read" && read[1] == write[1] && read[2] == write[2])
        }),
        Kind::Append | Kind::Put => {
            seen.as_str().zip(call.value.as_str()).is_some_and(|(all, part)| all.contains(part))
        }
        Kind::Add if reader.kind == Kind::Contains => call.value == reader.value && *seen == true,
        Kind::Add => steps(seen).any(|element| *element == call.value),
        Kind::Write | Kind::Enqueue => call.value == *seen,
        _ => false,
    };
    let in_time = |call: &Call| reader.complete.is_none_or(|complete| call.invoke <= complete);
    let failed = objects.calls.iter().filter(|call| call.outcome == Outcome::Failed && call.key == reader.key);
    failed.filter(move |call| in_time(call) && explains(call))
}

fn placed_text(objects: &Objects, call: &Call) -> String {
    format!("line {}: client {}: {}", call.line, objects.names.client(call.client), operation_text(call))
}

impl ObjectsReport {
    pub(super) fn lines(&self) -> Vec<String> {
        let mut facts = vec![count(self.clients, "client")];
        if self.keys > 0 {
            facts.push(count(self.keys, "key"));
        }
        if self.unknown > 0 {
            facts.push(format!("{} of unknown outcome", self.unknown));
        }
        facts.push(count(self.explored as usize, "configuration") + " explored");
        let mut lines = vec![facts.join(", ")];
        let Some(stuck) = &self.stuck else { return lines };
        let key = stuck.key.as_ref().map_or_else(String::new, |key| format!(" of key {key}"));
        // Without such an order, it is only known that the calls up to this one have none.
        let before = if stuck.frontier.is_empty() {
            "the calls up to here are not linearizable"
        } else {
            "the calls before it do:"
        };
        lines.push(format!(
            "line {}: client {}: {}{key} has no possible linearization point; {before}",
            stuck.line, stuck.client, stuck.operation
        ));
        if stuck.prefix > stuck.before.len() {
            lines.push(format!("  … {} before", count(stuck.prefix - stuck.before.len(), "operation")));
        }
        lines.extend(stuck.before.iter().map(|line| format!("  {line}")));
        let is_only = stuck.complete && stuck.frontier.len() == 1;
        let ends = if is_only { "every order of them ends in" } else { "one order of them ends in" };
        for Frontier { state, answer } in stuck.frontier.iter().take(TOLD) {
            let state = if state.is_empty() { "the initial state" } else { state };
            lines.push(format!("{ends} {state}, where this call would return {answer}"));
        }
        if stuck.frontier.len() > TOLD {
            lines.push(format!("… {}", count(stuck.frontier.len() - TOLD, "more state")));
        }
        if stuck.core.len() > 1 {
            lines.push("these contradict each other, whatever else took effect:".to_owned());
            lines.extend(stuck.core.iter().map(|line| format!("  {line}")));
        }
        if !stuck.failed.is_empty() {
            lines.push("it saw the value of a call that is marked as failed, and so must have no effect:".to_owned());
            lines.extend(stuck.failed.iter().map(|line| format!("  {line}")));
        }
        if let Some(initial) = &stuck.initial {
            lines.push(format!(
                "with the initial value {initial} it is linearizable: if that is right, add --initial '{initial}'"
            ));
        }
        if !stuck.minimal {
            lines.push("the search for evidence was cut off, so there may be smaller evidence".to_owned());
        }
        lines
    }
}

/// A call with its answer, in one line.
pub fn operation_text(call: &Call) -> String {
    let asked = match &call.value {
        Value::Null => call.kind.name().to_owned(),
        Value::Array(parts) if call.kind == Kind::Cas => {
            let parts: Vec<String> = parts.iter().map(Value::to_string).collect();
            format!("cas {}", parts.join(" → "))
        }
        value => format!("{} {}", call.kind.name(), shortened(&value.to_string(), 120)),
    };
    match call.outcome {
        Outcome::Ok if call.kind.answers() => {
            let answer = if call.output.is_null() { "nothing".to_owned() } else { call.output.to_string() };
            format!("{asked}: {}", shortened(&answer, 200))
        }
        Outcome::Ok => asked,
        Outcome::Failed => format!("{asked} (failed)"),
        Outcome::Unknown => format!("{asked} (unknown)"),
    }
}
