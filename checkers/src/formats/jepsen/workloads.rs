//! The events of workloads such as banks and broadcasts: which workload they belong to, and its operations.

use clojure_reader::edn::Edn;
use serde_json::Value;

use super::{What, completion_only, has_steps, value};
use crate::formats::events::{Event, Phase, pair};
use crate::formats::{key_text, wrong};
use crate::history::{HistoryError, Outcome};
use crate::workloads::{History, Operation, Workload};

/// Operations that neither change nor observe anything.
const IDLE: [&str; 3] = ["crash", "debug-topic-partitions", "topology"];

/// The workload, if the events can belong to no model and to no transactions.
pub(super) fn detect(events: &[Event<What<'_>>]) -> Option<Workload> {
    if events.iter().any(|event| has_steps(&event.what.value, &["r", "w", "append", "insert", "delete", "rp"])) {
        return None;
    }
    let by_name = events.iter().find_map(|event| match event.what.f.as_deref()? {
        "transfer" => Some(Workload::Bank),
        "broadcast" => Some(Workload::Set),
        "generate" => Some(Workload::UniqueIds),
        "drain" => Some(Workload::Queue),
        "send" | "poll" => Some(Workload::Kafka),
        "txn" if has_steps(&event.what.value, &["send", "poll"]) => Some(Workload::Kafka),
        _ => None,
    });
    let only_reads = events.iter().all(|event| event.what.f.as_deref() == Some("read"));
    let has_balances = || events.iter().any(|event| matches!(event.what.value, Edn::Map(_)));
    by_name.or_else(|| (only_reads && has_balances()).then_some(Workload::Bank))
}

pub(super) fn read(workload: Workload, events: Vec<Event<What<'_>>>) -> Result<History, HistoryError> {
    let is_timed = events.iter().any(|event| event.phase == Phase::Invoke);
    if !is_timed && workload.needs_invocations() {
        return wrong(events[0].line, format!("the {workload} workload needs invocations, but there are none"));
    }
    let pairs = if is_timed { pair(events)? } else { events.into_iter().enumerate().map(completion_only).collect() };
    let mut operations = Vec::with_capacity(pairs.len());
    for pair in pairs {
        let f = pair.asked.f.as_deref().unwrap_or_default().replace('_', "-");
        if IDLE.contains(&f.as_str()) {
            continue;
        }
        let (outcome, line, told) = match &pair.end {
            Some((phase, line, what)) => (phase.outcome(), *line, Some(what)),
            None => (Outcome::Unknown, pair.line, None),
        };
        if outcome == Outcome::Ok && told.is_some_and(|told| told.f != pair.asked.f) {
            return wrong(line, format!("the call of line {} was a :{f}", pair.line));
        }
        let name = match f.as_str() {
            "final-read" => "read",
            "inc" | "incr" => "increment",
            "dec" | "decr" => "decrement",
            "commit" => "commit-offsets",
            name => name,
        };
        let mut marks = told.map_or(pair.asked.marks, |told| told.marks);
        marks.is_final |= pair.asked.marks.is_final || f == "final-read";
        marks.rewinds |= pair.asked.marks.rewinds;
        let at_line = |reason| HistoryError { line, reason };
        operations.push(Operation {
            line,
            process: pair.process.to_string(),
            name: workload.operation(name).map_err(at_line)?,
            key: pair.asked.key.as_ref().map(value).transpose().map_err(at_line)?.map(|key| key_text(&key).into()),
            asked: if is_timed { value(&pair.asked.value).map_err(at_line)? } else { Value::Null },
            answered: told.map_or(Ok(Value::Null), |told| value(&told.value)).map_err(at_line)?,
            outcome,
            invoke: pair.invoke,
            complete: if outcome == Outcome::Unknown { u64::MAX } else { pair.complete.unwrap_or(pair.invoke) },
            marks,
        });
    }
    if workload == Workload::Kafka {
        // Logs have their keys in their steps, and all belong to one history.
        for operation in &mut operations {
            operation.key = None;
        }
    } else {
        split_keys(&mut operations);
    }
    Ok(History::new(workload, operations))
}

/// Takes the keys of `jepsen.independent` out of the values. An invocation with `[key nil]` tells that they are there.
fn split_keys(operations: &mut [Operation]) {
    let is_pair = |value: &Value| value.as_array().is_some_and(|parts| parts.len() == 2);
    let all_are_pairs = operations.iter().all(|operation| is_pair(&operation.asked));
    if !all_are_pairs || !operations.iter().any(|operation| operation.asked[1].is_null()) {
        return;
    }
    for operation in operations {
        if is_pair(&operation.answered) && operation.answered[0] == operation.asked[0] {
            operation.answered = operation.answered[1].take();
        }
        operation.key = Some(key_text(&operation.asked[0]).into());
        operation.asked = operation.asked[1].take();
    }
}
