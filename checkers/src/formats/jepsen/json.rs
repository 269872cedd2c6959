//! Events as JSON, in the format of elle-cli: `{"type":"ok","process":0,"f":"txn","value":[["append","x",1]]}`.
//!
//! JSON has no keywords, so fields and micro-operations have strings as names. This reader converts them to EDN, so
//! that both formats share all later steps.

use clojure_reader::edn::Edn;
use serde_json::Value;

use super::Events;
use crate::formats::json::{Values, parse};
use crate::formats::scalar::whole;
use crate::formats::{ReadOptions, Reading, wrong};
use crate::history::HistoryError;

pub(in crate::formats) fn read(values: Values<'_>, options: ReadOptions) -> Result<Reading, HistoryError> {
    let mut events = Events::default();
    for value in values {
        let (line, text) = value?;
        let Value::Object(mut fields) = whole(parse(text, line)?) else {
            return wrong(
                line,
                "an event is an object such as {\"type\":\"invoke\",\"process\":0,\"f\":\"read\",\"value\":null}",
            );
        };
        // Only in these events does an array hold micro-operations. Elsewhere it may be a list of strings.
        let has_steps = fields
            .get("f")
            .and_then(Value::as_str)
            .is_none_or(|f| ["txn", "init"].iter().any(|name| f.eq_ignore_ascii_case(name)));
        let value = match fields.remove("value").unwrap_or_default() {
            Value::Array(steps) if has_steps => Edn::Vector(steps.into_iter().map(named).collect()),
            value => form(value),
        };
        let others =
            ["type", "process", "f", "key", "final?", "seek-to-beginning?", "rebalance-log", "error"].into_iter();
        let others = others.filter_map(|name| Some((Edn::key(name), form(fields.remove(name)?))));
        events.add(Edn::Map(others.chain([(Edn::key("value"), value)]).collect()), line)?;
    }
    events.reading(options)
}

/// Converts a value to EDN.
fn form(value: Value) -> Edn<'static> {
    match value {
        Value::Null => Edn::Nil,
        Value::Bool(value) => Edn::Bool(value),
        Value::String(text) => Edn::string(text),
        Value::Array(elements) => Edn::Vector(elements.into_iter().map(form).collect()),
        Value::Object(fields) => {
            Edn::Map(fields.into_iter().map(|(name, value)| (Edn::key(name), form(value))).collect())
        }
        Value::Number(number) => match (number.as_i64(), number.as_f64()) {
            (Some(integer), _) => Edn::Int(integer),
            (None, Some(float)) if !number.is_u64() => Edn::Double(float.into()),
            _ => Edn::string(number.to_string()),
        },
    }
}

/// Converts a micro-operation, or the predicate in one: its first element is a name and becomes a keyword.
fn named(value: Value) -> Edn<'static> {
    let Value::Array(parts) = value else { return form(value) };
    let reads_rows = parts.first().is_some_and(|name| name == "rp");
    let part = |(at, part)| match (at, part) {
        (0, Value::String(name)) => Edn::key(name),
        (1, predicate) if reads_rows => named(predicate),
        (_, part) => form(part),
    };
    Edn::Vector(parts.into_iter().enumerate().map(part).collect())
}
