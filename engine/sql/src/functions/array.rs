//! Functions of arrays and row values.
//!
//! The vectors of the system catalog are texts such as `1 2`, whose first element is number 0.

use std::cmp::Ordering;
use std::sync::Arc;

use super::{Scalar, check_length, functions};
use crate::error::{Error, SqlState};
use crate::types::{DataType, Record, Value};

/// The deepest nesting of row values and arrays. The text of a value doubles its quotes at each level.
const MAX_NESTING: usize = 6;

pub(super) static FUNCTIONS: &[Scalar] = functions! {
    "array"(..values: Common) -> Array, with_nulls = array(values.iter().copied())?;
    "row"(..values: Any) -> Record, with_nulls = record(&Value::Null, values)?;
    "named row"(names: Any, ..values: Any) -> Record, with_nulls = record(names, values)?;
    "cardinality"(values: Array) -> Int4 = values.len() as i64;
    "array_ndims"(values: Array) -> Int4 = length(values, 1).map(|_| 1);
    "array_dims"(values: Array) -> Text = length(values, 1).map(|length| format!("[1:{length}]"));
    "array_length"(values: Array, dimension: Integer) -> Int4 = length(values, dimension);
    "array_lower"(values: Array, dimension: Integer) -> Int4 = length(values, dimension).map(|_| 1);
    "array_upper"(values: Array, dimension: Integer) -> Int4 = length(values, dimension);
    "array_element"(values: Array, at: Integer) -> Common = element(values, at.saturating_sub(1));
    "array_slice"(values: Array, from: Integer, to: Integer) -> Array =
        array(values.iter().take(to.max(0) as usize).skip(from.max(1) as usize - 1))?;
    "array_cat"(a: ArrayOrNull, b: ArrayOrNull) -> Array, with_nulls =
        a.or(b).map(|_| array(a.into_iter().chain(b).flatten())).transpose()?;
    "array_append"(values: ArrayOrNull, value: Common) -> Array, with_nulls =
        array(values.into_iter().flatten().chain([value]))?;
    "array_prepend"(value: Common, values: ArrayOrNull) -> Array, with_nulls =
        array([value].into_iter().chain(values.into_iter().flatten()))?;
    "array_remove"(values: ArrayOrNull, old: Common) -> Array, with_nulls =
        values.map(|values| array(values.iter().filter(|value| !is_same(value, old)))).transpose()?;
    "array_replace"(values: ArrayOrNull, old: Common, new: Common) -> Array, with_nulls =
        values.map(|all| array(all.iter().map(|value| if is_same(value, old) { new } else { value }))).transpose()?;
    "array_position"(values: ArrayOrNull, value: Common) -> Int4, with_nulls =
        values.and_then(|values| positions(values, value).next());
    "array_positions"(values: ArrayOrNull, value: Common) -> Int4s, with_nulls =
        values.map(|values| positions(values, value).collect::<Vec<_>>());
    "trim_array"(values: Array, count: Integer) -> Array = trim(values, count)?;
    "array_to_string"(values: Array, between: Text) -> Text, of_texts = join(values, between, &Value::Null)?;
    "array_to_string"(values: ArrayOrNull, between: Any, null: Any) -> Text, with_nulls, of_texts =
        values.filter(|_| *between != Value::Null).map(|all| join(all, &between.to_string(), null)).transpose()?;
    "@>"(all: Array, some: Array) -> Boolean = found(some, all).all(|is_found| is_found);
    "<@"(some: Array, all: Array) -> Boolean = found(some, all).all(|is_found| is_found);
    "&&"(a: Array, b: Array) -> Boolean = found(a, b).any(|is_found| is_found);
    "= ANY"(value: Common, values: ArrayOrNull) -> Boolean, with_nulls, total = any(value, values, Ordering::is_eq);
    "<> ANY"(value: Common, values: ArrayOrNull) -> Boolean, with_nulls = any(value, values, Ordering::is_ne);
    "< ANY"(value: Common, values: ArrayOrNull) -> Boolean, with_nulls = any(value, values, Ordering::is_lt);
    "<= ANY"(value: Common, values: ArrayOrNull) -> Boolean, with_nulls = any(value, values, Ordering::is_le);
    "> ANY"(value: Common, values: ArrayOrNull) -> Boolean, with_nulls = any(value, values, Ordering::is_gt);
    ">= ANY"(value: Common, values: ArrayOrNull) -> Boolean, with_nulls = any(value, values, Ordering::is_ge);
    "unnest" Rows(values: Array) -> Common = Vec::from(values).into_iter().map(Ok);
    "generate_subscripts" Rows(values: Array, dimension: Integer) -> Int4 =
        (1..=length(values, dimension).unwrap_or(0)).map(|at| Ok(at.into()));
    // Pairs of an element and its number, as PostgreSQL writes a row.
    "_pg_expandarray" Rows(values: Array) -> Text =
        Vec::from(values).into_iter().zip(1..).map(|(value, at)| Ok(format!("({value},{at})").into()));
    "vector elements"(text: Text) -> Integers = vector(text)?;
    "array_element"(text: Text, at: Integer) -> Integer = element(&vector(text)?, at);
    "array_lower"(text: Text, dimension: Integer) -> Int4 = length(&vector(text)?, dimension).map(|_| 0);
    "array_upper"(text: Text, dimension: Integer) -> Int4 = length(&vector(text)?, dimension).map(|length| length - 1);
    "generate_subscripts" Rows(text: Text, dimension: Integer) -> Int4 =
        (0..length(&vector(text)?, dimension).unwrap_or(0)).map(|at| Ok(at.into()));
};

fn array<'v>(values: impl Iterator<Item = &'v Value>) -> Result<Value, Error> {
    let array = Value::Array(values.cloned().collect());
    check_length(array.heap_size()).map(|()| array)
}

fn record(names: &Value, values: &[&Value]) -> Result<Value, Error> {
    fn nesting(value: &Value) -> usize {
        value.parts().iter().map(|part| 1 + nesting(part)).max().unwrap_or(0)
    }
    let names = if let Value::Array(names) = names { Some(names.clone()) } else { None };
    let record = Value::Record(Arc::new(Record { names, values: values.iter().copied().cloned().collect() }));
    if nesting(&record) > MAX_NESTING {
        return Err(Error::new(
            SqlState::PROGRAM_LIMIT_EXCEEDED,
            format!("a row value is nested more than {MAX_NESTING} levels deep"),
        ));
    }
    check_length(record.heap_size()).map(|()| record)
}

fn vector(text: &str) -> Result<Vec<Value>, Error> {
    text.split_whitespace().map(|number| Value::from(number).cast(DataType::Integer)).collect()
}

/// As in PostgreSQL, an empty array has no dimension.
fn length(values: &[Value], dimension: i64) -> Option<i64> {
    (dimension == 1 && !values.is_empty()).then_some(values.len() as i64)
}

fn element(values: &[Value], position: i64) -> Option<Value> {
    values.get(usize::try_from(position).ok()?).cloned()
}

fn trim(values: &[Value], count: i64) -> Result<Value, Error> {
    let kept = usize::try_from(count).ok().and_then(|count| values.len().checked_sub(count));
    let error =
        || Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("cannot trim {count} of {} elements", values.len()));
    array(values.iter().take(kept.ok_or_else(error)?))
}

fn is_same(a: &Value, b: &Value) -> bool {
    matches!((a, b), (Value::Null, Value::Null)) || a.compare(b) == Some(Ordering::Equal)
}

fn positions(values: &[Value], wanted: &Value) -> impl Iterator<Item = Value> {
    values.iter().zip(1..).filter(|(value, _)| is_same(value, wanted)).map(|(_, at)| Value::Integer(at))
}

/// For each wanted value, whether it is among others. A NULL never is.
fn found(wanted: &[Value], among: &[Value]) -> impl Iterator<Item = bool> {
    let mut among: Vec<&Value> = among.iter().filter(|value| !matches!(value, Value::Null)).collect();
    among.sort_by(|a, b| a.sort_order(b));
    wanted
        .iter()
        .map(move |value| *value != Value::Null && among.binary_search_by(|other| other.sort_order(value)).is_ok())
}

/// Whether a comparison holds for an element. `None` if only NULLs prevent that.
fn any(value: &Value, values: Option<&[Value]>, holds: impl Fn(Ordering) -> bool) -> Option<bool> {
    let mut result = Some(false);
    for other in values? {
        match value.compare(other) {
            Some(order) if holds(order) => return Some(true),
            Some(_) => {}
            None => result = None,
        }
    }
    result
}

/// Joins the elements. NULLs are written as `null`, or omitted if that is NULL too.
fn join(values: &[Value], between: &str, null: &Value) -> Result<String, Error> {
    let shown = values.iter().map(|value| if *value == Value::Null { null } else { value });
    let shown: Vec<String> = shown.filter(|value| **value != Value::Null).map(ToString::to_string).collect();
    check_length(shown.iter().map(|text| text.len() + between.len()).sum())?;
    Ok(shown.join(between))
}
