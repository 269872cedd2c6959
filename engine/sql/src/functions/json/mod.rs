//! The functions and operators of `json` and `jsonb`.
//!
//! `raw` reads `json`, `tree` reads `jsonb`, and `edit` changes it. `build` makes both from SQL values. `path` parses
//! SQL/JSON paths, and `query` evaluates them. `record` turns objects into rows.

mod build;
mod edit;
mod path;
mod query;
mod raw;
mod record;
mod tree;

use super::variadic::spread;
use super::{Scalar, functions};
use crate::error::{Error, SqlState};
use crate::types::{Jsonb, Value};
use build::Output;
use edit::Edit;
use query::{path_exists, plain_query, query};

/// How many steps a path or a containment test can take.
const MAX_STEPS: usize = 10_000_000;

pub(super) static FUNCTIONS: &[Scalar] = functions! {
    "->"(json: Jsonb, key: Text) -> Jsonb, takes_member = json.get(key).cloned();
    "->"(json: Jsonb, index: Integer) -> Jsonb = tree::at(json, index).cloned();
    "jsonb subscript"(json: Jsonb, step: Text) -> Jsonb = tree::child(json, step).cloned();
    "jsonb subscript"(json: Jsonb, step: Integer) -> Jsonb = tree::child(json, &step.to_string()).cloned();
    "#>"(json: Jsonb, path: Texts) -> Jsonb = tree::follow(json, path).cloned();
    "jsonb_extract_path"(json: Jsonb, ..path: Text) -> Jsonb = tree::follow(json, path.iter().copied()).cloned();
    "jsonb_array_elements" Rows(json: Jsonb) -> Jsonb = rows(tree::elements(json)?, |value| Ok(value.clone().into()))?;
    "jsonb_each value" Rows(json: Jsonb) -> Jsonb = rows(tree::members(json)?, |(_, value)| Ok(value.clone().into()))?;
    "->>"(json: Jsonb, key: Text) -> Text, takes_member = json.get(key).map(tree::text);
    "->>"(json: Jsonb, index: Integer) -> Text = tree::at(json, index).map(tree::text);
    "#>>"(json: Jsonb, path: Texts) -> Text = tree::follow(json, path).map(tree::text);
    "jsonb_extract_path_text"(json: Jsonb, ..path: Text) -> Text =
        tree::follow(json, path.iter().copied()).map(tree::text);
    "jsonb_array_elements_text" Rows(json: Jsonb) -> Text = rows(tree::elements(json)?, |value| Ok(tree::text(value)))?;
    "jsonb_each_text value" Rows(json: Jsonb) -> Text = rows(tree::members(json)?, |(_, value)| Ok(tree::text(value)))?;
    "jsonb_object_keys" Rows(json: Jsonb) -> Text =
        rows(tree::members(json)?, |(key, _)| Ok(Value::Text(key.clone())))?;
    "jsonb_array_length"(json: Jsonb) -> Int4 = tree::elements(json)?.len() as i64;
    "jsonb_typeof"(json: Jsonb) -> Text = json.kind();
    "jsonb_strip_nulls"(json: Jsonb) -> Jsonb = edit::strip_nulls(json);

    "->"(json: Json, key: Text) -> Json = raw::get(json, key)?.map(raw::value);
    "->"(json: Json, index: Integer) -> Json = raw::at(json, index)?.map(raw::value);
    "#>"(json: Json, path: Texts) -> Json = raw::follow(json, path)?.map(raw::value);
    "json_extract_path"(json: Json, ..path: Text) -> Json = raw::follow(json, path.iter().copied())?.map(raw::value);
    "json_array_elements" Rows(json: Json) -> Json = rows(raw::elements(json)?, |value| Ok(raw::value(value)))?;
    "json_each value" Rows(json: Json) -> Json = rows(raw::members(json)?, |(_, value)| Ok(raw::value(value)))?;
    "->>"(json: Json, key: Text) -> Text = raw::get(json, key)?.map(raw::text).transpose()?;
    "->>"(json: Json, index: Integer) -> Text = raw::at(json, index)?.map(raw::text).transpose()?;
    "#>>"(json: Json, path: Texts) -> Text = raw::follow(json, path)?.map(raw::text).transpose()?;
    "json_extract_path_text"(json: Json, ..path: Text) -> Text =
        raw::follow(json, path.iter().copied())?.map(raw::text).transpose()?;
    "json_array_elements_text" Rows(json: Json) -> Text = rows(raw::elements(json)?, raw::text)?;
    "json_each_text value" Rows(json: Json) -> Text = rows(raw::members(json)?, |(_, value)| raw::text(value))?;
    "json_object_keys" Rows(json: Json) -> Text = rows(raw::members(json)?, |(key, _)| Ok(Value::Text(key)))?;
    "json_array_length"(json: Json) -> Int4 = raw::elements(json)?.len() as i64;
    "json_typeof"(json: Json) -> Text = raw::kind(json);
    "json_strip_nulls"(json: Json) -> Json = raw::strip_nulls(json)?;

    "to_jsonb"(value: Any) -> Jsonb, of_texts = build::convert(value, false)?.jsonb()?;
    "jsonb_build_array"(..values: Any) -> Jsonb, with_nulls, of_texts = build::array(values)?.jsonb()?;
    "jsonb_build_object"(..values: Any) -> Jsonb, with_nulls, of_texts = build::alternating(values)?.jsonb()?;
    "jsonb_object"(values: Texts) -> Jsonb = build::alternating(values)?.jsonb()?;
    "jsonb_object"(keys: Texts, values: Texts) -> Jsonb = build::zipped(keys, values)?.jsonb()?;
    "jsonb_agg final"(values: Any) -> Jsonb, of_texts = build::aggregate(values)?.map(Output::jsonb).transpose()?;
    "jsonb_object_agg final"(pairs: Any) -> Jsonb, of_texts = build::aggregate_pairs(pairs)?.map(Output::jsonb).transpose()?;
    "to_json"(value: Any) -> Json, of_texts = build::convert(value, false)?.json()?;
    "json_build_array"(..values: Any) -> Json, with_nulls, of_texts = build::array(values)?.json()?;
    "json_build_object"(..values: Any) -> Json, with_nulls, of_texts = build::alternating(values)?.json()?;
    "json_object"(values: Texts) -> Json = build::alternating(values)?.json()?;
    "json_object"(keys: Texts, values: Texts) -> Json = build::zipped(keys, values)?.json()?;
    "json_agg final"(values: Any) -> Json, of_texts = build::aggregate(values)?.map(Output::json).transpose()?;
    "json_object_agg final"(pairs: Any) -> Json, of_texts = build::aggregate_pairs(pairs)?.map(Output::json).transpose()?;
    "row_to_json"(row: Any) -> Json, of_texts = build::row(row, false)?.json()?;
    "row_to_json"(row: Any, pretty: Boolean) -> Json, of_texts = build::row(row, pretty)?.json()?;
    "array_to_json"(values: Array) -> Json, of_texts = build::elements(values, false)?.json()?;
    "array_to_json"(values: Array, pretty: Boolean) -> Json, of_texts = build::elements(values, pretty)?.json()?;

    "jsonb_build_array VARIADIC"(values: Array) -> Jsonb, of_texts = build::array(&spread(values))?.jsonb()?;
    "jsonb_build_object VARIADIC"(values: Array) -> Jsonb, of_texts = build::alternating(values)?.jsonb()?;
    "jsonb_extract_path VARIADIC"(json: Jsonb, path: Texts) -> Jsonb = tree::follow(json, path).cloned();
    "jsonb_extract_path_text VARIADIC"(json: Jsonb, path: Texts) -> Text = tree::follow(json, path).map(tree::text);
    "json_build_array VARIADIC"(values: Array) -> Json, of_texts = build::array(&spread(values))?.json()?;
    "json_build_object VARIADIC"(values: Array) -> Json, of_texts = build::alternating(values)?.json()?;
    "json_extract_path VARIADIC"(json: Json, path: Texts) -> Json = raw::follow(json, path)?.map(raw::value);
    "json_extract_path_text VARIADIC"(json: Json, path: Texts) -> Text =
        raw::follow(json, path)?.map(raw::text).transpose()?;

    // The binder makes `json_to_record` and its relatives of these.
    "json record" Rows(json: Any, keys: Texts) -> Record, with_nulls = rows([json], |json| record::of_value(json, keys))?;
    "json records" Rows(json: Json, keys: Texts) -> Record = rows(raw::elements(json)?, |json| record::of(json, keys))?;
    "json text"(json: Json) -> Text = raw::text(json)?;
    "json texts"(json: Json, keeps_json: Boolean) -> Texts = record::texts(json, keeps_json)?;

    "@>"(whole: Jsonb, part: Jsonb) -> Boolean = tree::contains(whole, part)?;
    "<@"(part: Jsonb, whole: Jsonb) -> Boolean = tree::contains(whole, part)?;
    "?"(json: Jsonb, key: Text) -> Boolean = tree::has(json, key);
    "jsonb_exists"(json: Jsonb, key: Text) -> Boolean = tree::has(json, key);
    "?|"(json: Jsonb, keys: Texts) -> Boolean = tree::has_each(json, keys).any(|found| found);
    "?&"(json: Jsonb, keys: Texts) -> Boolean = tree::has_each(json, keys).all(|found| found);
    "jsonb_exists_any"(json: Jsonb, keys: Texts) -> Boolean = tree::has_each(json, keys).any(|found| found);
    "jsonb_exists_all"(json: Jsonb, keys: Texts) -> Boolean = tree::has_each(json, keys).all(|found| found);
    "jsonb_contains"(whole: Jsonb, part: Jsonb) -> Boolean = tree::contains(whole, part)?;
    "jsonb_concat"(a: Jsonb, b: Jsonb) -> Jsonb = edit::concatenate(a, b)?;
    "jsonb_pretty"(json: Jsonb) -> Text = json.pretty()?;

    "||"(a: Jsonb, b: Jsonb) -> Jsonb = edit::concatenate(a, b)?;
    "-"(json: Jsonb, key: Text) -> Jsonb = edit::remove_keys(json, &[key].into())?;
    "-"(json: Jsonb, index: Integer) -> Jsonb = edit::remove_element(json, index)?;
    "-"(json: Jsonb, keys: Texts) -> Jsonb = edit::remove_keys(json, &keys.iter().filter_map(as_text).collect())?;
    "#-"(json: Jsonb, path: Texts) -> Jsonb = Edit::Remove.apply(json, path)?;
    "jsonb_set"(json: Jsonb, path: Texts, new: Jsonb) -> Jsonb = Edit::Set { new, create: true }.apply(json, path)?;
    "jsonb_set"(json: Jsonb, path: Texts, new: Jsonb, create: Boolean) -> Jsonb =
        Edit::Set { new, create }.apply(json, path)?;
    "jsonb_insert"(json: Jsonb, path: Texts, new: Jsonb) -> Jsonb =
        Edit::Insert { new, after: false }.apply(json, path)?;
    "jsonb_insert"(json: Jsonb, path: Texts, new: Jsonb, after: Boolean) -> Jsonb =
        Edit::Insert { new, after }.apply(json, path)?;
};

pub(super) static PATH_FUNCTIONS: &[Scalar] = functions! {
    "@?"(json: Jsonb, path: Text) -> Boolean = path_exists(json, path, None, true)?;
    "@@"(json: Jsonb, path: Text) -> Boolean = query(json, path, None, true)?.truth()?;
    "jsonb_path_exists"(json: Jsonb, path: Text) -> Boolean =
        path_exists(json, path, Some(&Jsonb::Object([].into())), false)?;
    "jsonb_path_exists"(json: Jsonb, path: Text, variables: Jsonb) -> Boolean =
        path_exists(json, path, Some(variables), false)?;
    "jsonb_path_exists"(json: Jsonb, path: Text, variables: Jsonb, silent: Boolean) -> Boolean =
        path_exists(json, path, Some(variables), silent)?;
    "jsonb_path_match"(json: Jsonb, path: Text) -> Boolean = plain_query(json, path)?.truth()?;
    "jsonb_path_match"(json: Jsonb, path: Text, variables: Jsonb) -> Boolean =
        query(json, path, Some(variables), false)?.truth()?;
    "jsonb_path_match"(json: Jsonb, path: Text, variables: Jsonb, silent: Boolean) -> Boolean =
        query(json, path, Some(variables), silent)?.truth()?;
    "jsonb_path_query" Rows(json: Jsonb, path: Text) -> Jsonb = plain_query(json, path)?.rows()?;
    "jsonb_path_query" Rows(json: Jsonb, path: Text, variables: Jsonb) -> Jsonb =
        query(json, path, Some(variables), false)?.rows()?;
    "jsonb_path_query" Rows(json: Jsonb, path: Text, variables: Jsonb, silent: Boolean) -> Jsonb =
        query(json, path, Some(variables), silent)?.rows()?;
    "jsonb_path_query_array"(json: Jsonb, path: Text) -> Jsonb = plain_query(json, path)?.array()?;
    "jsonb_path_query_array"(json: Jsonb, path: Text, variables: Jsonb) -> Jsonb =
        query(json, path, Some(variables), false)?.array()?;
    "jsonb_path_query_array"(json: Jsonb, path: Text, variables: Jsonb, silent: Boolean) -> Jsonb =
        query(json, path, Some(variables), silent)?.array()?;
    "jsonb_path_query_first"(json: Jsonb, path: Text) -> Jsonb = plain_query(json, path)?.first()?;
    "jsonb_path_query_first"(json: Jsonb, path: Text, variables: Jsonb) -> Jsonb =
        query(json, path, Some(variables), false)?.first()?;
    "jsonb_path_query_first"(json: Jsonb, path: Text, variables: Jsonb, silent: Boolean) -> Jsonb =
        query(json, path, Some(variables), silent)?.first()?;
};

type Rows = std::iter::Map<std::vec::IntoIter<Value>, fn(Value) -> Result<Value, Error>>;

/// Converts all items at once, because rows cannot borrow from the arguments.
fn rows<T>(items: impl IntoIterator<Item = T>, convert: impl Fn(T) -> Result<Value, Error>) -> Result<Rows, Error> {
    Ok(items.into_iter().map(convert).collect::<Result<Vec<_>, _>>()?.into_iter().map(Ok))
}

fn as_text(value: &Value) -> Option<&str> {
    if let Value::Text(text) = value { Some(text) } else { None }
}

/// Reads a step of a path as an array index.
fn as_index(step: &str) -> Option<i64> {
    step.trim_ascii_start().parse::<i32>().ok().map(i64::from)
}

/// The position of an element, if it exists. A negative index counts from the end.
fn position(index: i64, length: usize) -> Option<usize> {
    usize::try_from(if index < 0 { index + length as i64 } else { index }).ok().filter(|&place| place < length)
}

fn bad_argument(message: impl Into<String>) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

fn wrong_kind(expected: &str, found: &str) -> Error {
    bad_argument(format!("expected a JSON {expected}, but found a JSON {found}"))
}

/// Counts the steps of a search. A function cannot be cancelled, so it must end by itself.
#[derive(Default)]
struct Work(usize);

impl Work {
    fn add(&mut self, steps: usize) -> Result<(), Error> {
        self.0 += steps;
        if self.0 > MAX_STEPS {
            let message = format!("a search in a JSON value takes more than {MAX_STEPS} steps");
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message).with_hint("search a smaller part of it"));
        }
        Ok(())
    }

    /// Counts a look at a value, without its children. Long strings and numbers cost more.
    fn visit(&mut self, value: &Jsonb) -> Result<(), Error> {
        self.add(match value {
            Jsonb::String(text) => 1 + text.len() / 64,
            Jsonb::Number(number) => 1 + (number.heap_size() / 64).pow(2),
            _ => 1,
        })
    }
}
