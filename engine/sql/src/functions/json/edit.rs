//! Makes changed copies of a `jsonb`. They share the unchanged parts with the original.

use std::collections::BTreeSet;

use super::{as_index, as_text, bad_argument, position, tree, wrong_kind};
use crate::error::{Error, SqlState};
use crate::types::{Jsonb, Value};

pub(super) fn concatenate(a: &Jsonb, b: &Jsonb) -> Result<Jsonb, Error> {
    match (a, b) {
        (Jsonb::Object(a), Jsonb::Object(b)) => Jsonb::object([&**a, &**b].concat()).checked(),
        _ => Jsonb::Array(a.elements().iter().chain(b.elements()).cloned().collect()).checked(),
    }
}

/// Removes keys from an object, or strings from an array.
pub(super) fn remove_keys(json: &Jsonb, keys: &BTreeSet<&str>) -> Result<Jsonb, Error> {
    let stays = |key: &str| !keys.contains(key);
    Ok(match json {
        Jsonb::Object(members) => Jsonb::Object(members.iter().filter(|member| stays(&member.0)).cloned().collect()),
        Jsonb::Array(elements) => Jsonb::Array(
            elements.iter().filter(|element| tree::as_string(element).is_none_or(stays)).cloned().collect(),
        ),
        _ => return Err(wrong_kind("array or object", json.kind())),
    })
}

pub(super) fn remove_element(json: &Jsonb, index: i64) -> Result<Jsonb, Error> {
    Edit::Remove.in_array(json, index, &[])
}

pub(super) fn strip_nulls(json: &Jsonb) -> Jsonb {
    match json {
        Jsonb::Array(elements) => Jsonb::Array(elements.iter().map(strip_nulls).collect()),
        Jsonb::Object(members) => {
            let kept = members.iter().filter(|member| member.1 != Jsonb::Null);
            Jsonb::Object(kept.map(|(key, value)| (key.clone(), strip_nulls(value))).collect())
        }
        scalar => scalar.clone(),
    }
}

/// A change at the end of a path. It has no effect if an earlier step is missing.
#[derive(Clone, Copy)]
pub(super) enum Edit<'a> {
    Remove,
    Set { new: &'a Jsonb, create: bool },
    Insert { new: &'a Jsonb, after: bool },
}

impl<'a> Edit<'a> {
    pub(super) fn apply(self, json: &Jsonb, path: &[Value]) -> Result<Jsonb, Error> {
        if json.is_scalar() {
            return Err(wrong_kind("array or object", json.kind()));
        }
        // PostgreSQL accepts even an invalid path here.
        if json.children().next().is_none() && self.created().is_none() {
            return Ok(json.clone());
        }
        self.descend(json, path)?.checked()
    }

    /// The value to add if the last step is missing.
    fn created(self) -> Option<&'a Jsonb> {
        match self {
            Self::Set { new, create: true } | Self::Insert { new, .. } => Some(new),
            _ => None,
        }
    }

    fn descend(self, json: &Jsonb, path: &[Value]) -> Result<Jsonb, Error> {
        let [step, rest @ ..] = path else { return Ok(json.clone()) };
        let step = as_text(step).ok_or_else(|| Error::new(SqlState::NULL_NOT_ALLOWED, "a path cannot contain NULL"))?;
        match (json, as_index(step)) {
            (Jsonb::Object(_), _) => self.in_object(json, step, rest),
            (Jsonb::Array(_), Some(index)) => self.in_array(json, index, rest),
            (Jsonb::Array(_), None) => {
                let message = format!("the path needs an integer for a JSON array, but has {step:?}");
                Err(Error::new(SqlState::INVALID_TEXT_REPRESENTATION, message))
            }
            _ => Ok(json.clone()),
        }
    }

    fn in_object(self, json: &Jsonb, key: &str, rest: &[Value]) -> Result<Jsonb, Error> {
        let new = match (json.get(key), self) {
            (None, _) => self.created().filter(|_| rest.is_empty()).cloned(),
            (Some(old), _) if !rest.is_empty() => Some(self.descend(old, rest)?),
            (Some(_), Self::Remove) => None,
            (Some(_), Self::Set { new, .. }) => Some(new.clone()),
            (Some(_), Self::Insert { .. }) => {
                return Err(bad_argument(format!("the key {key:?} exists")).with_hint("jsonb_set replaces a value"));
            }
        };
        let others = tree::members(json)?.iter().filter(|member| member.0 != key).cloned();
        Ok(Jsonb::object(others.chain(new.map(|new| (key.into(), new))).collect()))
    }

    fn in_array(self, json: &Jsonb, index: i64, rest: &[Value]) -> Result<Jsonb, Error> {
        let mut elements = tree::elements(json)?.to_vec();
        match (position(index, elements.len()), self) {
            (None, _) => {
                if let Some(new) = self.created().filter(|_| rest.is_empty()) {
                    elements.insert(if index < 0 { 0 } else { elements.len() }, new.clone());
                }
            }
            (Some(place), _) if !rest.is_empty() => elements[place] = self.descend(&elements[place], rest)?,
            (Some(place), Self::Remove) => drop(elements.remove(place)),
            (Some(place), Self::Set { new, .. }) => elements[place] = new.clone(),
            (Some(place), Self::Insert { new, after }) => elements.insert(place + usize::from(after), new.clone()),
        }
        Ok(Jsonb::Array(elements.into()))
    }
}
