//! Calls of objects in the format of Knossos and Porcupine: `:read`, `:write`, `:cas` and others, also with independent
//! keys.

use clojure_reader::edn::Edn;
use serde_json::Value;

use super::{What, keys, name_of, sequence};
use crate::evidence::count;
use crate::formats::events::{Pair, Phase};
use crate::formats::intern::Interner;
use crate::formats::objects::{Call, Kind, Objects, check_call};
use crate::formats::{Pairs, wrong};
use crate::history::{HistoryError, Outcome};

/// Returns the calls, and notes on what was assumed.
pub(super) fn read(
    pairs: Vec<Pair<What<'_>>>,
    meaning: Pairs,
    strict_nil: bool,
) -> Result<(Objects, Vec<String>), HistoryError> {
    let independent = meaning == Pairs::Keys;
    let pairs = if independent { keys::complete(pairs)? } else { pairs };
    let mut silent_lines = Vec::new();
    let mut interner = Interner::default();
    let mut calls = Vec::with_capacity(pairs.len());
    for pair in pairs {
        let line = pair.line;
        let (outcome, complete_line, answered) = match pair.end {
            Some((Phase::Ok, line, what)) => (Outcome::Ok, line, Some(what)),
            Some((phase, ..)) => (phase.outcome(), line, None),
            None => (Outcome::Unknown, line, None),
        };
        let name = pair.asked.f.clone().unwrap_or_default();
        let Some(kind) = Kind::named(&name).filter(|kind| *kind != Kind::Contains) else {
            let kinds: Vec<&str> =
                Kind::ALL.iter().map(|kind| kind.name()).filter(|name| *name != "contains").collect();
            return wrong(line, format!("unknown operation :{name}; the known ones are {}", kinds.join(", ")));
        };
        let (key, asked) = keyed(pair.asked, independent, line)?;
        let answered = match answered {
            Some(what) if what.f.as_deref() == Some(name.as_str()) => {
                let (other, value) = keyed(what, independent, complete_line)?;
                if other != key {
                    return wrong(complete_line, format!("the call of line {line} had another key"));
                }
                value
            }
            Some(_) => return wrong(complete_line, format!("the call of line {line} was a :{name}")),
            None => Edn::Nil,
        };
        // Jepsen repeats the argument in the completion, but Porcupine's logs need not.
        let repeats = matches!(kind, Kind::Write | Kind::Cas | Kind::Add | Kind::Remove | Kind::Enqueue);
        if repeats && answered != Edn::Nil && answered != asked {
            return wrong(complete_line, format!("the call of line {line} asked for {asked}, not {answered}"));
        }
        let values = asked_and_answered(kind, &asked, &answered, outcome, strict_nil);
        let (value, output) = values.map_err(|reason| HistoryError { line: complete_line, reason })?;
        // Knossos treats a read of nil from a register as a read without an answer.
        let silent = !strict_nil && kind == Kind::Read && outcome == Outcome::Ok && output.is_null();
        let kept_steps = value.as_array().map(Vec::len);
        if silent || kind == Kind::Txn && kept_steps != sequence(&asked).map(<[_]>::len) {
            silent_lines.push(complete_line);
        }
        let key = key.map(|key| name_of(&key)).transpose().map_err(|reason| HistoryError { line, reason })?;
        calls.push(check_call(Call {
            line,
            client: pair.process,
            key: key.map(|key| interner.key(&key)),
            kind,
            value,
            invoke: pair.invoke,
            complete: pair.complete,
            output,
            outcome: if silent { Outcome::Unknown } else { outcome },
        })?);
    }
    let mut notes = Vec::new();
    if let Some(first) = silent_lines.iter().min() {
        notes.push(format!(
            "set aside {} of nil, the first in line {first}: with --strict-nil, such a read has seen no value",
            count(silent_lines.len(), "read")
        ));
    }
    if strict_nil {
        read_nothing_as_empty(&mut calls);
    }
    Ok((Objects { calls, names: interner.names(), ..Objects::default() }, notes))
}

/// A set that was not found has no elements, and a counter that was not found is 0.
fn read_nothing_as_empty(calls: &mut [Call]) {
    if calls.iter().all(|call| call.kind != Kind::Add) {
        return;
    }
    let empty = if calls.iter().any(|call| call.output.is_number()) { 0.into() } else { Value::Array(Vec::new()) };
    for call in calls.iter_mut().filter(|call| call.outcome == Outcome::Ok && call.output.is_null()) {
        call.output = empty.clone();
    }
}

/// Splits an independent value into key and value. The values of a `:cas` may also follow the key directly: `[key from
/// to]`.
fn keyed(what: What<'_>, independent: bool, line: usize) -> Result<(Option<Edn<'_>>, Edn<'_>), HistoryError> {
    if !independent {
        return Ok((what.key, what.value));
    }
    let mut value = what.value;
    let parts = match &mut value {
        Edn::Vector(parts) | Edn::List(parts) => std::mem::take(parts),
        _ => Vec::new(),
    };
    let is_cas = what.f.as_deref() == Some("cas");
    let mut parts = parts.into_iter();
    match (parts.next(), parts.next(), parts.next(), parts.next()) {
        (Some(key), Some(value), None, None) => Ok((Some(key), value)),
        (Some(key), Some(from), Some(to), None) if is_cas => Ok((Some(key), Edn::Vector(vec![from, to]))),
        _ => wrong(line, "the other values are [key value], but this is not"),
    }
}

/// The argument and the answer of a call, in the form that [`Call`] has.
fn asked_and_answered(
    kind: Kind,
    asked: &Edn<'_>,
    answered: &Edn<'_>,
    outcome: Outcome,
    strict_nil: bool,
) -> Result<(Value, Value), String> {
    let ok = outcome == Outcome::Ok;
    let plain = super::value;
    let said = |output: Value| if ok { output } else { Value::Null };
    match kind {
        Kind::Read | Kind::Get | Kind::Dequeue => Ok((Value::Null, plain(answered)?)),
        Kind::Acquire | Kind::Release => Ok((Value::Null, said("ok".into()))),
        Kind::Cas => match sequence(asked) {
            Some([from, to]) => Ok((Value::Array(vec![plain(from)?, plain(to)?]), said(true.into()))),
            _ => Err(format!("the :value of a :cas must be [from to], not {asked}")),
        },
        Kind::Txn if ok => {
            // A read of nil says nothing, as with a single register.
            let silent = |(asked, answered): &(Value, Value)| {
                answered[0] == "read" && answered[2].is_null() && asked[0] == "read" && asked[1] == answered[1]
            };
            let (asked, answered) = (steps(asked)?, steps(answered)?);
            if asked.len() != answered.len() {
                return Err(format!("it asks {} steps, but answers {}", asked.len(), answered.len()));
            }
            let told = asked.into_iter().zip(answered).filter(|step| strict_nil || !silent(step));
            let (asked, answered): (Vec<Value>, Vec<Value>) = told.unzip();
            Ok((asked.into(), answered.into()))
        }
        Kind::Txn => Ok((steps(asked)?.into(), Value::Null)),
        Kind::Write | Kind::Put | Kind::Append | Kind::Add | Kind::Remove | Kind::Contains | Kind::Enqueue => {
            Ok((plain(asked)?, said("ok".into())))
        }
    }
}

fn steps(value: &Edn<'_>) -> Result<Vec<Value>, String> {
    let Some(steps) = sequence(value) else {
        return Err(format!("the :value of a :txn must be a vector of steps, not {value}"));
    };
    let step = |step: &Edn<'_>| match sequence(step) {
        Some([Edn::Key(name), key]) if name == "read" => {
            Ok(Value::Array(vec!["read".into(), name_of(key)?.value(), Value::Null]))
        }
        Some([Edn::Key(name), key, value]) if name == "read" || name == "write" => {
            Ok(Value::Array(vec![name.as_ref().into(), name_of(key)?.value(), super::value(value)?]))
        }
        _ => Err(format!("{step} is neither [:read key value] nor [:write key value]")),
    };
    steps.iter().map(step).collect()
}
