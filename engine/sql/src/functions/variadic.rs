//! The forms of functions that a call with VARIADIC means, as in `concat_ws('-', VARIADIC ARRAY['a', 'b'])`.
//!
//! Each has the name of its function followed by ` VARIADIC`, and takes an array in place of the further arguments. Those for JSON
//! stand with the other functions of JSON.

use super::format::format;
use super::text::concat;
use super::{Scalar, functions};
use crate::types::Value;

pub(super) static FUNCTIONS: &[Scalar] = functions! {
    "concat VARIADIC"(values: Array) -> Text, of_texts = concat(&spread(values), "")?;
    "concat_ws VARIADIC"(separator: Text, values: Array) -> Text, of_texts = concat(&spread(values), separator)?;
    // As in PostgreSQL, NULL counts as an empty array here.
    "format VARIADIC"(template: Any, values: ArrayOrNull) -> Text, with_nulls, of_texts = match template {
        Value::Null => Value::Null,
        template => format(&template.to_string(), &spread(values.unwrap_or_default()))?,
    };
    "num_nulls VARIADIC"(values: Array) -> Int4 = values.iter().filter(|value| **value == Value::Null).count() as i64;
    "num_nonnulls VARIADIC"(values: Array) -> Int4 = values.iter().filter(|value| **value != Value::Null).count() as i64;
};

pub(super) fn spread(values: &[Value]) -> Vec<&Value> {
    values.iter().collect()
}
