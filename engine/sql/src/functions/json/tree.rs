//! Reads parts of a `jsonb`, and tests what it contains.

use std::collections::BTreeSet;

use super::{Work, as_index, as_text, position, wrong_kind};
use crate::error::Error;
use crate::types::{Jsonb, SmolStr, Value};

/// The result of `->>`: a string loses its quotes, and null becomes NULL.
pub(super) fn text(json: &Jsonb) -> Value {
    match json {
        Jsonb::Null => Value::Null,
        Jsonb::String(text) => Value::Text(text.clone()),
        other => other.to_string().into(),
    }
}

pub(super) fn as_string(json: &Jsonb) -> Option<&str> {
    if let Jsonb::String(text) = json { Some(text) } else { None }
}

pub(super) fn elements(json: &Jsonb) -> Result<&[Jsonb], Error> {
    if let Jsonb::Array(elements) = json { Ok(elements) } else { Err(wrong_kind("array", json.kind())) }
}

pub(super) fn members(json: &Jsonb) -> Result<&[(SmolStr, Jsonb)], Error> {
    if let Jsonb::Object(members) = json { Ok(members) } else { Err(wrong_kind("object", json.kind())) }
}

/// As in PostgreSQL, a scalar counts as an array of one element.
pub(super) fn at(json: &Jsonb, index: i64) -> Option<&Jsonb> {
    let elements = if let Jsonb::Object(_) = json { &[] } else { json.elements() };
    position(index, elements.len()).map(|place| &elements[place])
}

pub(super) fn follow<'a>(json: &Jsonb, path: impl IntoIterator<Item = &'a Value>) -> Option<&Jsonb> {
    path.into_iter().try_fold(json, |json, step| child(json, as_text(step)?))
}

/// One step of a path, or a subscript. It is a position in an array, and a key in an object. A scalar has no children.
pub(super) fn child<'j>(json: &'j Jsonb, step: &str) -> Option<&'j Jsonb> {
    match json {
        Jsonb::Array(_) => at(json, as_index(step)?),
        _ => json.get(step),
    }
}

/// Whether a key or a string exists at the top level.
pub(super) fn has(json: &Jsonb, key: &str) -> bool {
    json.get(key).is_some() || json.elements().iter().any(|element| as_string(element) == Some(key))
}

/// Like [`has`] for each key that is not NULL, but without quadratic time.
pub(super) fn has_each(json: &Jsonb, keys: &[Value]) -> impl Iterator<Item = bool> {
    let strings: BTreeSet<_> = json.elements().iter().filter_map(as_string).collect();
    keys.iter().filter_map(as_text).map(move |key| json.get(key).is_some() || strings.contains(key))
}

pub(super) fn contains(whole: &Jsonb, part: &Jsonb) -> Result<bool, Error> {
    // An array contains a bare scalar only at the top level.
    let candidates = if part.is_scalar() { whole.elements() } else { std::slice::from_ref(whole) };
    any_covers(candidates, part, &mut Work::default())
}

fn any_covers(candidates: &[Jsonb], part: &Jsonb, work: &mut Work) -> Result<bool, Error> {
    for candidate in candidates {
        if covers(candidate, part, work)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn covers(whole: &Jsonb, part: &Jsonb, work: &mut Work) -> Result<bool, Error> {
    work.visit(part)?;
    match (whole, part) {
        (Jsonb::Object(_), Jsonb::Object(members)) => {
            for (key, wanted) in members.iter() {
                work.add(key.len() / 64)?;
                if !whole.get(key).map_or(Ok(false), |found| covers(found, wanted, work))? {
                    return Ok(false);
                }
            }
            Ok(true)
        }
        (Jsonb::Array(elements), Jsonb::Array(parts)) => {
            // Sorting pays off only for many searches.
            let mut scalars = BTreeSet::new();
            if parts.len() > 16 {
                elements.iter().chain(parts.iter()).try_for_each(|element| work.visit(element))?;
                scalars.extend(elements.iter().filter(|element| element.is_scalar()));
            }
            for part in parts.iter() {
                if !scalars.contains(part) && !any_covers(elements, part, work)? {
                    return Ok(false);
                }
            }
            Ok(true)
        }
        _ => Ok(whole == part),
    }
}
