//! Takes the fields of a row from a JSON object, for `json_to_record` and its relatives.
//!
//! The fields stay JSON here. The binder converts each to the type that the query has given to its column.

use std::sync::Arc;

use super::{as_text, raw};
use crate::error::{Error, SqlState};
use crate::types::{DataType, Element, Record, Value};

/// The members with these keys, as a row. A member that is missing or null gives NULL. Of two equal keys, the last one counts.
pub(super) fn of(object: &str, keys: &[Value]) -> Result<Value, Error> {
    let members = raw::members(object)?;
    let field = |key| {
        let (_, json) = members.iter().rfind(|(own, _)| Some(own.as_str()) == as_text(key))?;
        (raw::kind(json) != "null").then(|| raw::value(json))
    };
    let values = keys.iter().map(|key| field(key).into()).collect();
    Ok(Value::Record(Arc::new(Record { names: None, values })))
}

/// Like [`of`]. NULL gives a row of NULLs.
pub(super) fn of_value(object: &Value, keys: &[Value]) -> Result<Value, Error> {
    of(if let Value::Json(object) = object { object } else { "{}" }, keys)
}

/// The elements for a column that is an array. `keeps_json` says that they are to be JSON, so strings keep their quotes.
pub(super) fn texts(json: &str, keeps_json: bool) -> Result<Value, Error> {
    let element = |json: &str| match raw::kind(json) {
        "null" => Ok(Value::Null),
        "array" => Err(Error::unsupported("an array of arrays")),
        _ if keeps_json => Ok(json.into()),
        _ => raw::text(json),
    };
    match raw::kind(json) {
        "array" => Ok(Value::Array(raw::elements(json)?.into_iter().map(element).collect::<Result<_, _>>()?)),
        // A string has the array as SQL writes it, such as `{a,b}`.
        "string" => raw::text(json)?.cast(DataType::Array(Element::Text)),
        other => {
            let message = format!("expected a JSON array, but found a JSON {other}");
            Err(Error::new(SqlState::INVALID_TEXT_REPRESENTATION, message))
        }
    }
}
