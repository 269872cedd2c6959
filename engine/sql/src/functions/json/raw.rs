//! Reads parts of a `json`. Each part is a slice of the text, so it keeps its spaces, its order and its duplicate keys.

use std::fmt::{self, Write};

use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::{as_index, as_text, position, wrong_kind};
use crate::error::Error;
use crate::types::json::{Quoted, invalid, tokens, unquote};
use crate::types::{SmolStr, Value};

pub(super) fn kind(json: &str) -> &'static str {
    match json.trim_ascii_start().bytes().next() {
        Some(b'{') => "object",
        Some(b'[') => "array",
        Some(b'"') => "string",
        Some(b't' | b'f') => "boolean",
        Some(b'n') => "null",
        _ => "number",
    }
}

pub(super) fn value(json: &str) -> Value {
    Value::Json(json.into())
}

/// The result of `->>`: a string loses its quotes, and null becomes NULL.
pub(super) fn text(json: &str) -> Result<Value, Error> {
    Ok(match kind(json) {
        "null" => Value::Null,
        "string" => Value::Text(unquote(json)?),
        _ => json.into(),
    })
}

pub(super) fn elements(json: &str) -> Result<Vec<&str>, Error> {
    if kind(json) != "array" {
        return Err(wrong_kind("array", kind(json)));
    }
    let elements: Vec<&RawValue> = serde_json::from_str(json).map_err(invalid)?;
    Ok(elements.into_iter().map(RawValue::get).collect())
}

/// Collects members in a list. A map would lose their order and the duplicates.
struct Members;

impl<'a> Visitor<'a> for Members {
    type Value = Vec<(&'a RawValue, &'a RawValue)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}

pub(super) fn members(json: &str) -> Result<Vec<(SmolStr, &str)>, Error> {
    if kind(json) != "object" {
        return Err(wrong_kind("object", kind(json)));
    }
    let members = serde_json::Deserializer::from_str(json).deserialize_map(Members).map_err(invalid)?;
    members.into_iter().map(|(key, value)| Ok((unquote(key.get())?, value.get()))).collect()
}

pub(super) fn get<'a>(json: &'a str, key: &str) -> Result<Option<&'a str>, Error> {
    if kind(json) != "object" {
        return Ok(None);
    }
    Ok(members(json)?.iter().rfind(|member| member.0 == key).map(|member| member.1))
}

pub(super) fn at(json: &str, index: i64) -> Result<Option<&str>, Error> {
    if kind(json) != "array" {
        return Ok(None);
    }
    let elements = elements(json)?;
    Ok(position(index, elements.len()).map(|place| elements[place]))
}

pub(super) fn follow<'a>(json: &str, path: impl IntoIterator<Item = &'a Value>) -> Result<Option<&str>, Error> {
    // As in PostgreSQL, the path may lead through any of several members with the same key. The last match counts.
    let mut found = vec![json.trim_ascii()];
    for step in path {
        let Some(step) = as_text(step) else { return Ok(None) };
        for json in std::mem::take(&mut found) {
            match (kind(json), as_index(step)) {
                ("array", Some(index)) => found.extend(at(json, index)?),
                ("object", _) => {
                    found.extend(members(json)?.iter().filter(|member| member.0 == step).map(|member| member.1));
                }
                _ => {}
            }
        }
    }
    Ok(found.pop())
}

/// Removes members that are null. As in PostgreSQL, spaces and needless escapes go too.
pub(super) fn strip_nulls(json: &str) -> Result<Value, Error> {
    let mut out = String::new();
    let mut open = Vec::new();
    let mut tokens = tokens(json).peekable();
    while let Some(token) = tokens.next() {
        if matches!(token, "]" | "}") {
            open.pop();
            out.push_str(token);
            continue;
        }
        let is_key = open.last() == Some(&"{") && !out.ends_with(':');
        if is_key && tokens.next_if_eq(&"null").is_some() {
            continue;
        }
        if !out.is_empty() && !out.ends_with(['[', '{', ':']) {
            out.push(',');
        }
        if token.starts_with('"') {
            let _ = write!(out, "{}{}", Quoted(&unquote(token)?), if is_key { ":" } else { "" });
        } else {
            out.push_str(token);
        }
        if matches!(token, "[" | "{") {
            open.push(token);
        }
    }
    Ok(value(&out))
}
