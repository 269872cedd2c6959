//! Orrery's own JSON lines: one operation of an object, or one transaction, per line.
//!
//! Each transaction is converted as soon as its line is read, so a long file needs little more memory than its history.

use std::fmt;

use serde::Deserialize as Derive;
use serde::de::{Deserialize, Deserializer, Error, IgnoredAny, IntoDeserializer, SeqAccess, Visitor};
use serde_json::Value;

use super::assemble::{Assembler, Comparison, Condition, Draft, Step};
use super::intern::Interner;
use super::json::{Values, parse};
use super::objects::{Call, Kind, ModelName, Objects, check_call, check_clients};
use super::scalar::{self, Scalar};
use super::stream::Announced;
use super::times::{Clock, Time, whole, whole_or_null};
use super::{ReadOptions, Reading, Recorded, jepsen, wrong};
use crate::history::{History, HistoryError, Outcome};

#[derive(Clone, Copy, Derive)]
#[serde(rename_all = "lowercase")]
enum Status {
    Ok,
    Fail,
    Unknown,
}

impl Status {
    fn outcome(self) -> Outcome {
        match self {
            Self::Ok => Outcome::Ok,
            Self::Fail => Outcome::Failed,
            Self::Unknown => Outcome::Unknown,
        }
    }
}

/// An optional first line of a history of operations.
#[derive(Derive)]
#[serde(deny_unknown_fields)]
struct Header {
    model: Option<ModelName>,
    #[serde(default, deserialize_with = "present")]
    initial: Option<Value>,
}

#[derive(Derive)]
#[serde(deny_unknown_fields)]
struct OperationLine {
    client: Scalar,
    #[serde(deserialize_with = "keyword")]
    kind: Kind,
    #[serde(default = "null")]
    key: Scalar,
    #[serde(default)]
    value: Value,
    call_ts: Time,
    #[serde(deserialize_with = "required")]
    return_ts: Option<Time>,
    #[serde(default, deserialize_with = "present")]
    output: Option<Value>,
    #[serde(default, deserialize_with = "keyword_or_null")]
    outcome: Option<Status>,
}

#[derive(Derive)]
#[serde(deny_unknown_fields)]
struct TransactionLine {
    #[serde(deserialize_with = "whole")]
    id: u64,
    session: Scalar,
    #[serde(deserialize_with = "keyword")]
    status: Status,
    #[serde(deserialize_with = "required")]
    call_ts: Option<Time>,
    #[serde(deserialize_with = "required")]
    return_ts: Option<Time>,
    ops: Vec<Step>,
    #[serde(default)]
    init: bool,
    #[serde(default, deserialize_with = "whole_or_null")]
    snapshot: Option<u64>,
    #[serde(default, deserialize_with = "whole_or_null")]
    commit: Option<u64>,
    #[serde(default)]
    historic: bool,
}

/// Reports the invocation of a transaction before its outcome is known.
#[derive(Derive)]
#[serde(deny_unknown_fields)]
struct AnnouncementLine {
    #[serde(deserialize_with = "whole")]
    id: u64,
    call_ts: Time,
}

pub(super) enum TransactionEvent {
    Invoked { id: u64, time: u64 },
    Over(Draft),
}

pub(super) fn transaction_event(text: &str, line: usize, clock: &mut Clock) -> Result<TransactionEvent, HistoryError> {
    // An untagged enum would accept both kinds of lines too, but its errors do not say which field is wrong.
    if !text.contains("\"ops\"") && !text.contains("\"session\"") {
        let AnnouncementLine { id, call_ts } = parse(text, line)?;
        return Ok(TransactionEvent::Invoked { id, time: clock.read(call_ts, line)? });
    }
    let read: TransactionLine = parse(text, line)?;
    let mut time = |time: Option<Time>| time.map(|time| clock.read(time, line)).transpose();
    Ok(TransactionEvent::Over(Draft {
        id: read.id,
        session: read.session,
        outcome: read.status.outcome(),
        call: time(read.call_ts)?,
        back: time(read.return_ts)?,
        steps: read.ops,
        initial: read.init,
        snapshot: read.snapshot,
        commit: read.commit,
        historic: read.historic,
    }))
}

fn null() -> Scalar {
    Scalar::Null
}

/// Accepts a keyword in any letter case.
fn keyword<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<T, D::Error> {
    let mut name = String::deserialize(deserializer)?;
    name.make_ascii_lowercase();
    T::deserialize(name.into_deserializer())
}

fn keyword_or_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Status>, D::Error> {
    let name: Option<String> = Option::deserialize(deserializer)?;
    name.map(|name| keyword(name.into_deserializer())).transpose()
}

/// A field that may be null but must not be missing. Serde lets a plain `Option` be missing, but not one with a
/// function of its own.
fn required<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Time>, D::Error> {
    Option::deserialize(deserializer)
}

/// A field for which null differs from a missing value.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

impl<'de> Deserialize<'de> for Step {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Steps;

        impl<'de> Visitor<'de> for Steps {
            type Value = Step;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a micro-operation such as [\"r\", key, value]")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut parts: A) -> Result<Step, A::Error> {
                let name: String = part(&mut parts, "name")?;
                let step = match name.as_str() {
                    "r" => Step::Read(key(&mut parts)?, part(&mut parts, "value")?),
                    "w" => Step::Write(key(&mut parts)?, part(&mut parts, "value")?),
                    "insert" => Step::Write(key(&mut parts)?, value(&mut parts)?),
                    "delete" => Step::Write(key(&mut parts)?, Scalar::Null),
                    "append" => Step::Append(key(&mut parts)?, value(&mut parts)?),
                    "rp" => {
                        // Null stands for an answer without rows.
                        let (predicate, rows): (_, Option<_>) =
                            (part(&mut parts, "predicate")?, part(&mut parts, "rows")?);
                        Step::ReadRows(predicate, rows.unwrap_or_default())
                    }
                    _ => return Err(Error::unknown_variant(&name, &["r", "w", "append", "insert", "delete", "rp"])),
                };
                end(parts)?;
                Ok(step)
            }
        }

        deserializer.deserialize_seq(Steps)
    }
}

impl<'de> Deserialize<'de> for Condition {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Conditions;

        impl<'de> Visitor<'de> for Conditions {
            type Value = Condition;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a predicate: \"true\", [\"=\", n], [\">\", n], [\"<\", n] or [\"mod\", m, r]")
            }

            fn visit_str<E: Error>(self, name: &str) -> Result<Condition, E> {
                if name == "true" { Ok(Condition::Any) } else { Err(E::custom(format!("unknown predicate `{name}`"))) }
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut parts: A) -> Result<Condition, A::Error> {
                let name: String = part(&mut parts, "name")?;
                let condition = match name.as_str() {
                    "=" => Condition::Compare(Comparison::Equal, value(&mut parts)?),
                    ">" => Condition::Compare(Comparison::Greater, value(&mut parts)?),
                    "<" => Condition::Compare(Comparison::Less, value(&mut parts)?),
                    "mod" => Condition::Modulo(part(&mut parts, "divisor")?, part(&mut parts, "remainder")?),
                    _ => return Err(Error::custom(format!("unknown predicate `{name}`"))),
                };
                end(parts)?;
                Ok(condition)
            }
        }

        deserializer.deserialize_any(Conditions)
    }
}

fn part<'de, A: SeqAccess<'de>, T: Deserialize<'de>>(parts: &mut A, what: &str) -> Result<T, A::Error> {
    parts.next_element()?.ok_or_else(|| Error::custom(format!("its {what} is missing")))
}

fn key<'de, A: SeqAccess<'de>>(parts: &mut A) -> Result<Scalar, A::Error> {
    match part(parts, "key")? {
        Scalar::Null => Err(Error::custom("a key cannot be null")),
        key => Ok(key),
    }
}

fn value<'de, A: SeqAccess<'de>>(parts: &mut A) -> Result<Scalar, A::Error> {
    match part(parts, "value")? {
        Scalar::Null => Err(Error::custom("its value is null")),
        value => Ok(value),
    }
}

fn end<'de, A: SeqAccess<'de>>(mut parts: A) -> Result<(), A::Error> {
    match parts.next_element::<IgnoredAny>()? {
        Some(_) => Err(Error::custom("it has too many parts")),
        None => Ok(()),
    }
}

/// The fields that tell the kinds of lines apart.
#[derive(Default, Derive)]
struct Shape {
    ops: Option<IgnoredAny>,
    id: Option<IgnoredAny>,
    session: Option<IgnoredAny>,
    kind: Option<IgnoredAny>,
    r#type: Option<IgnoredAny>,
    model: Option<IgnoredAny>,
    initial: Option<IgnoredAny>,
}

/// Reads a history of any kind. The first line decides which.
pub(super) fn read(text: &str, options: ReadOptions) -> Result<Reading, HistoryError> {
    let Some(first) = Values::new(text).next() else { return wrong(1, "there is no operation in the file") };
    let (line, first) = first?;
    let shape: Shape = parse(first, line)?;
    // An announcement has an id but no session; an operation has neither, and a transaction has both.
    let announces = shape.id.is_some() && shape.session.is_none();
    if shape.ops.is_some() || announces {
        read_transactions(text).map(|history| Reading::Recorded(Recorded::Transactions(history), Vec::new()))
    } else if shape.kind.is_some() || shape.model.is_some() || shape.initial.is_some() {
        read_objects(text).map(|objects| Reading::Recorded(Recorded::Objects(objects), Vec::new()))
    } else if shape.r#type.is_some() {
        jepsen::read_json(Values::new(text), options)
    } else {
        wrong(line, "neither an operation (it would have a field `kind`) nor a transaction (it would have `ops`)")
    }
}

fn read_objects(text: &str) -> Result<Objects, HistoryError> {
    // Only the first line can be a header.
    let mut interner = Interner::default();
    let mut objects = Objects::default();
    let mut clock = Clock::of(text);
    for (at, item) in Values::new(text).enumerate() {
        let (line, text) = item?;
        if at == 0 && parse::<Shape>(text, line)?.kind.is_none() {
            let Header { model, initial } = parse(text, line)?;
            (objects.model, objects.initial) = (model, initial.map(scalar::whole));
            continue;
        }
        let read: OperationLine = parse(text, line)?;
        // Without an explicit outcome, a call that returned has succeeded.
        let outcome = match (read.outcome, read.return_ts) {
            (Some(status), _) => status.outcome(),
            (None, Some(_)) => Outcome::Ok,
            (None, None) => Outcome::Unknown,
        };
        if outcome == Outcome::Ok && read.return_ts.is_some() && read.output.is_none() {
            return wrong(line, "missing field `output`");
        }
        if outcome == Outcome::Failed && read.output.as_ref().is_some_and(|output| !output.is_null()) {
            return wrong(line, "the outcome is fail, so it did not happen, but there is an `output`");
        }
        objects.calls.push(check_call(Call {
            line,
            client: interner.client(&read.client),
            key: (read.key != Scalar::Null).then(|| interner.key(&read.key)),
            kind: read.kind,
            value: scalar::whole(read.value),
            invoke: clock.read(read.call_ts, line)?,
            complete: read.return_ts.map(|time| clock.read(time, line)).transpose()?,
            output: scalar::whole(read.output.unwrap_or_default()),
            outcome,
        })?);
    }
    objects.names = interner.names();
    check_clients(&objects.calls, |client| objects.names.client(client))?;
    Ok(objects)
}

fn read_transactions(text: &str) -> Result<History, HistoryError> {
    let mut assembler = Assembler::default();
    let mut announced = Announced::default();
    let mut clock = Clock::of(text);
    for item in Values::new(text) {
        let (line, text) = item?;
        match transaction_event(text, line, &mut clock)? {
            TransactionEvent::Invoked { id, time } => announced.invoked(id, time, line)?,
            TransactionEvent::Over(draft) => {
                announced.over(draft.id, draft.call, line)?;
                assembler.add(draft, line)?;
            }
        }
    }
    announced.end()?;
    assembler.finish()
}
