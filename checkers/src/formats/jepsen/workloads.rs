//! The events of workloads such as banks and broadcasts: which workload they belong to, and its operations.

use clojure_reader::edn::Edn;
use serde_json::Value;

use super::{What, completion_only, has_steps, keys, sequence, value};
use crate::evidence::count;
use crate::formats::events::{Event, Pair, Phase, pair};
use crate::formats::{Kind, Pairs, key_text, wrong};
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
    by_name.or_else(|| (only_reads && has_balances()).then_some(Workload::Bank)).or_else(|| set_or_counter(events))
}

/// With `:add` and `:read` alone, the events fit a model. Any further operation of these tests tells them from it.
fn set_or_counter(events: &[Event<What<'_>>]) -> Option<Workload> {
    let named = |names: &'static [&str]| {
        let all = events.iter().map(|event| &event.what);
        all.filter(move |what| what.f.as_deref().is_some_and(|f| names.contains(&f)))
    };
    let has = |names| named(names).next().is_some();
    let counts = has(&["inc", "incr", "increment", "dec", "decr", "decrement"]);
    if !(counts || has(&["add"]) && has(&["final-read", "init", "topology"])) {
        return None;
    }
    let has_keys = named(&["add"]).all(|what| sequence(&what.value).is_some());
    let reads_number = named(&["read", "final-read"]).any(|what| match sequence(&what.value) {
        Some([_, value]) if has_keys => matches!(value, Edn::Int(_)),
        _ => matches!(what.value, Edn::Int(_)),
    });
    Some(if !counts && !reads_number {
        Workload::Set
    } else if has(&["final-read"]) || events.iter().any(|event| event.what.marks.is_final) {
        Workload::EventualCounter
    } else {
        Workload::Counter
    })
}

/// The name of an operation, as [`Workload::operations`] has it.
fn name(what: &What<'_>) -> String {
    let f = what.f.as_deref().unwrap_or_default().replace('_', "-");
    match f.as_str() {
        "final-read" => "read".into(),
        "inc" | "incr" => "increment".into(),
        "dec" | "decr" => "decrement".into(),
        "commit" => "commit-offsets".into(),
        _ => f,
    }
}

/// Leaves out the operations that the workload does not know, such as `:init`, as Jepsen does. Returns a note on them.
///
/// # Errors
/// An operation that may change what the reads see: it belongs to another test, or has an element or an amount.
fn set_aside(workload: Workload, calls: &mut Vec<Pair<What<'_>>>) -> Result<Option<String>, HistoryError> {
    let mut unknown = Vec::new();
    for call in calls.iter() {
        let name = name(&call.asked);
        let Err(reason) = workload.operation(&name) else { continue };
        let is_foreign = Kind::named(&name).is_some() || Workload::ALL.iter().any(|one| one.operation(&name).is_ok());
        let has_number = matches!(call.asked.value, Edn::Int(_)) && workload.needs_invocations();
        if IDLE.contains(&name.as_str()) {
            continue;
        }
        if is_foreign || has_number || name.is_empty() {
            return wrong(call.line, reason);
        }
        unknown.push((name, call.line));
    }
    let first = calls[0].line;
    calls.retain(|call| workload.operation(&name(&call.asked)).is_ok());
    if calls.is_empty() {
        return wrong(
            first,
            format!("no call is one of the {workload} workload: {}", workload.operations().join(", ")),
        );
    }
    Ok(unknown.first().map(|(name, line)| {
        format!(
            "set aside {} that the workload does not know, first :{name} in line {line}",
            count(unknown.len(), "call")
        )
    }))
}

pub(super) fn read(
    workload: Workload,
    events: Vec<Event<What<'_>>>,
    meaning: Option<Pairs>,
) -> Result<History, HistoryError> {
    let is_timed = events.iter().any(|event| event.phase == Phase::Invoke);
    if !is_timed && workload.needs_invocations() {
        return wrong(events[0].line, format!("the {workload} workload needs invocations, but there are none"));
    }
    let mut pairs =
        if is_timed { pair(events)? } else { events.into_iter().enumerate().map(completion_only).collect() };
    let note = set_aside(workload, &mut pairs)?;
    // Logs have their keys in their steps, and all belong to one history.
    let is_log = workload == Workload::Kafka;
    // A queue of pairs and a queue for each key deliver the same, so an open question does not matter.
    let independent = is_timed && !is_log && meaning.or_else(|| keys::meaning(&pairs)) == Some(Pairs::Keys);
    let pairs = if independent { keys::complete(pairs)? } else { pairs };
    let mut operations = Vec::with_capacity(pairs.len());
    for pair in pairs {
        let f = pair.asked.f.as_deref().unwrap_or_default().replace('_', "-");
        let (outcome, line, told) = match &pair.end {
            Some((phase, line, what)) => (phase.outcome(), *line, Some(what)),
            None => (Outcome::Unknown, pair.line, None),
        };
        if outcome == Outcome::Ok && told.is_some_and(|told| told.f != pair.asked.f) {
            return wrong(line, format!("the call of line {} was a :{f}", pair.line));
        }
        let mut marks = told.map_or(pair.asked.marks, |told| told.marks);
        marks.is_final |= pair.asked.marks.is_final || f == "final-read";
        marks.rewinds |= pair.asked.marks.rewinds;
        let at_line = |reason| HistoryError { line, reason };
        operations.push(Operation {
            line,
            process: pair.process.to_string(),
            name: workload.operation(&name(&pair.asked)).map_err(at_line)?,
            key: pair
                .asked
                .key
                .as_ref()
                .filter(|_| !is_log)
                .map(value)
                .transpose()
                .map_err(at_line)?
                .map(|key| key_text(&key).into()),
            asked: if is_timed { value(&pair.asked.value).map_err(at_line)? } else { Value::Null },
            answered: told.map_or(Ok(Value::Null), |told| value(&told.value)).map_err(at_line)?,
            outcome,
            invoke: pair.invoke,
            complete: if outcome == Outcome::Unknown { u64::MAX } else { pair.complete.unwrap_or(pair.invoke) },
            marks,
        });
    }
    if independent {
        split_keys(&mut operations)?;
    }
    Ok(History::new(workload, operations, note.into_iter().collect()))
}

/// Takes the keys of `jepsen.independent` out of the values.
fn split_keys(operations: &mut [Operation]) -> Result<(), HistoryError> {
    let is_pair = |value: &Value| value.as_array().is_some_and(|parts| parts.len() == 2);
    for operation in operations {
        if !is_pair(&operation.asked) {
            return wrong(operation.line, "with independent keys, each value is [key value], but this is not");
        }
        if is_pair(&operation.answered) && operation.answered[0] == operation.asked[0] {
            operation.answered = operation.answered[1].take();
        }
        operation.key = Some(key_text(&operation.asked[0]).into());
        operation.asked = operation.asked[1].take();
    }
    Ok(())
}
