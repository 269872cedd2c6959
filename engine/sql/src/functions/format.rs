//! `format` and the functions that quote, for texts that are SQL themselves.

use std::fmt::Write;
use std::iter::Peekable;
use std::str::Chars;

use super::{Argument, Output, Scalar, check_length, mismatch};
use crate::error::{Error, SqlState};
use crate::names::quote;
use crate::types::{DataType, Value};

const TEXT: Argument = Argument::TEXT;
const ANY: Argument = Argument::Any;

pub(super) static FUNCTIONS: &[Scalar] = &[
    Scalar::general("format", &[TEXT], Some(ANY), Output::Is(DataType::Text), |args| match args {
        [Value::Text(template), values @ ..] => format(template, values),
        _ => Ok(Value::Null),
    })
    .of_texts(),
    Scalar::new("quote_ident", &[TEXT], DataType::Text, |args| match args {
        [Value::Text(name)] => Ok(quote::name(name).into()),
        _ => Err(mismatch("quote_ident", args)),
    }),
    Scalar::general("quote_literal", &[ANY], None, Output::Is(DataType::Text), |args| match args {
        [Value::Null] => Ok(Value::Null),
        [value] => Ok(quote::portable_text(&shown(value)?).into()),
        _ => Err(mismatch("quote_literal", args)),
    }),
    Scalar::general("quote_nullable", &[ANY], None, Output::Is(DataType::Text), |args| match args {
        [Value::Null] => Ok("NULL".into()),
        [value] => Ok(quote::portable_text(&shown(value)?).into()),
        _ => Err(mismatch("quote_nullable", args)),
    }),
];

fn shown(value: &Value) -> Result<String, Error> {
    // As in PostgreSQL, a BOOLEAN is written out here.
    Ok(value.clone().cast(DataType::Text)?.to_string())
}

/// Replaces each specifier, `%[position$][-][width]type`, by a value. The types are s (text), I (name) and L (literal).
pub(super) fn format(template: &str, values: &[&Value]) -> Result<Value, Error> {
    let invalid = |message: String| Error::new(SqlState::INVALID_PARAMETER_VALUE, message);
    let (mut text, mut next) = (String::new(), 0);
    let mut chars = template.chars().peekable();
    while let Some(c) = chars.next() {
        if c != '%' || chars.next_if_eq(&'%').is_some() {
            text.push(c);
            continue;
        }
        let mut width = number(&mut chars);
        if let Some(position) = width
            && chars.next_if_eq(&'$').is_some()
        {
            next = position.checked_sub(1).ok_or_else(|| invalid("format counts its values from 1".to_string()))?;
            width = None;
        }
        let left = chars.next_if_eq(&'-').is_some();
        let width = width.or_else(|| number(&mut chars)).unwrap_or(0);
        check_length(text.len().saturating_add(width))?;
        let kind = chars.next();
        let value = values.get(next).ok_or_else(|| invalid(format!("format has no value {}", next + 1)))?;
        next += 1;
        let value = match (kind, value) {
            (Some('s'), Value::Null) => String::new(),
            (Some('s'), value) => value.to_string(),
            (Some('I'), Value::Null) => return Err(invalid("a name in format is NULL".to_string())),
            (Some('I'), value) => quote::name(&value.to_string()),
            (Some('L'), Value::Null) => "NULL".to_string(),
            (Some('L'), value) => quote::portable_text(&value.to_string()),
            _ => {
                let error = invalid(format!("format does not know the specifier in {template:?}"));
                return Err(error.with_hint("write %s, %I, %L or %%"));
            }
        };
        let _ = if left { write!(text, "{value:<width$}") } else { write!(text, "{value:>width$}") };
        check_length(text.len())?;
    }
    Ok(text.into())
}

fn number(chars: &mut Peekable<Chars<'_>>) -> Option<usize> {
    let mut number = None;
    while let Some(digit) = chars.peek().and_then(|c| c.to_digit(10)) {
        chars.next();
        number = Some(number.unwrap_or(0usize).saturating_mul(10).saturating_add(digit as usize));
    }
    number
}
