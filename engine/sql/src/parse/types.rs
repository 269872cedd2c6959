//! Converts the names of types, casts, and literals with a type.

use sqlparser::ast::{self, DataType as T, ExactNumberInfo as Digits, TimezoneInfo};

use super::expression::{convert, function};
use super::{Result, statement};
use crate::error::{Error, SqlState};
use crate::syntax::ast::{BaseType, Expr, TypeName};
use crate::types::{DataType, Value};

pub(super) fn cast(expr: Expr, to: impl Into<TypeName>) -> Expr {
    Expr::Cast(Box::new(expr), Box::new(to.into()))
}

pub(super) fn type_name(datatype: T) -> Result<TypeName> {
    let timed = |datatype: DataType, precision: Option<u64>| {
        Ok(TypeName { digits: precision.map(|digits| (digits.min(6) as u16, 0)), ..datatype.into() })
    };
    Ok(TypeName::from(match datatype {
        T::Bool | T::Boolean => DataType::Boolean,
        T::SmallInt(None) | T::Int2(None) => DataType::Int2,
        T::Int(None) | T::Integer(None) | T::Int4(None) => DataType::Int4,
        T::BigInt(None) | T::Int8(None) | T::Int64 => DataType::Integer,
        // The number counts bits.
        T::Float4 | T::Real | T::Float(Digits::Precision(1..=24)) => DataType::Real,
        T::Float8
        | T::Float64
        | T::DoublePrecision
        | T::Float(Digits::None | Digits::Precision(1..=53))
        | T::Double(Digits::None | Digits::Precision(1..=53)) => DataType::Float,
        T::Numeric(digits) | T::Decimal(digits) | T::Dec(digits) => return numeric(digits),
        T::Text | T::String(None) | T::Varchar(None) | T::CharacterVarying(None) | T::CharVarying(None) => {
            DataType::Text
        }
        T::Varchar(length) | T::CharacterVarying(length) | T::CharVarying(length) => {
            return text(length, |_| DataType::Text);
        }
        T::Char(length) | T::Character(length) => {
            return text(length, |n| DataType::Char(n.try_into().unwrap_or(u32::MAX)));
        }
        T::Date => DataType::Date,
        T::Time(precision, TimezoneInfo::None | TimezoneInfo::WithoutTimeZone) => {
            return timed(DataType::Time, precision);
        }
        T::Time(precision, _) => return timed(DataType::TimeTz, precision),
        T::Timestamp(precision, TimezoneInfo::None | TimezoneInfo::WithoutTimeZone) => {
            return timed(DataType::Timestamp, precision);
        }
        T::Timestamp(precision, _) => return timed(DataType::TimestampTz, precision),
        T::Interval { fields: None, precision } => return timed(DataType::Interval, precision),
        T::Uuid => DataType::Uuid,
        T::Bytea => DataType::Bytes,
        T::JSON => DataType::Json,
        T::JSONB => DataType::Jsonb,
        T::TsVector => DataType::TsVector,
        T::TsQuery => DataType::TsQuery,
        // As in PostgreSQL, a size or a second pair of brackets means nothing.
        T::Array(ast::ArrayElemTypeDef::SquareBracket(element, _) | ast::ArrayElemTypeDef::Qualified(element, _)) => {
            return Ok(TypeName { is_array: true, ..type_name(*element)? });
        }
        T::Custom(name, modifiers) if modifiers.is_empty() => return named(name),
        other => return Err(Error::unsupported(format!("the type {other}"))),
    }))
}

/// A type whose name is no keyword, or has a schema or quotes.
fn named(name: ast::ObjectName) -> Result<TypeName> {
    let name = statement::object(name)?;
    Ok(TypeName::from(match name.name.as_str() {
        "bool" => DataType::Boolean,
        "int2" => DataType::Int2,
        "int4" => DataType::Int4,
        "oid" => DataType::Oid,
        "char" => DataType::Letter,
        "int8" | "xid" => DataType::Integer,
        "float4" => DataType::Real,
        "float8" => DataType::Float,
        "numeric" => DataType::Numeric,
        "text" | "name" | "varchar" | "jsonpath" | "regconfig" | "regdictionary" => DataType::Text,
        "bpchar" => DataType::Char(0),
        "date" => DataType::Date,
        "time" => DataType::Time,
        "timestamp" => DataType::Timestamp,
        "timestamptz" => DataType::TimestampTz,
        "interval" => DataType::Interval,
        "uuid" => DataType::Uuid,
        "bytea" => DataType::Bytes,
        "json" => DataType::Json,
        "jsonb" => DataType::Jsonb,
        _ => return Ok(TypeName { base: BaseType::Named(name), ..DataType::Text.into() }),
    }))
}

/// The type of a SERIAL column, if the name is one.
pub(super) fn serial(datatype: &TypeName) -> Option<DataType> {
    let TypeName { base: BaseType::Named(name), is_array: false, .. } = datatype else { return None };
    match name.name.as_str() {
        "smallserial" | "serial2" => Some(DataType::Int2),
        "serial" | "serial4" => Some(DataType::Int4),
        "bigserial" | "serial8" => Some(DataType::Integer),
        _ => None,
    }
}

fn numeric(digits: Digits) -> Result<TypeName> {
    let digits = match digits {
        Digits::None => None,
        Digits::Precision(precision @ 1..=1000) => Some((precision as u16, 0)),
        Digits::PrecisionAndScale(precision @ 1..=1000, scale @ -1000..=1000) => Some((precision as u16, scale as i16)),
        _ => {
            let message = format!("NUMERIC{digits} needs a precision from 1 to 1000, and a scale from -1000 to 1000");
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
    };
    Ok(TypeName { digits, ..DataType::Numeric.into() })
}

fn text(length: Option<ast::CharacterLength>, datatype: fn(u64) -> DataType) -> Result<TypeName> {
    let length = match length {
        None => 1,
        Some(ast::CharacterLength::IntegerLength { length: 0, .. }) => {
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, "the length of VARCHAR must be at least 1"));
        }
        Some(ast::CharacterLength::IntegerLength { length, unit: None }) => length,
        Some(other) => return Err(Error::unsupported(format!("VARCHAR({other})"))),
    };
    Ok(TypeName { max_length: Some(length), ..datatype(length).into() })
}

/// `INTERVAL '1 day'`, or `INTERVAL '1' DAY`. The last field is the unit of a bare number at the end, and smaller units are cut off.
pub(super) fn interval(interval: ast::Interval) -> Result<Expr> {
    let ast::Interval { value, leading_field, leading_precision, last_field, fractional_seconds_precision } = interval;
    let to = type_name(T::Interval { fields: None, precision: fractional_seconds_precision.or(leading_precision) })?;
    let is_minutes = leading_field == Some(ast::DateTimeField::Minute);
    let Some(unit) = last_field.or(leading_field) else { return Ok(cast(convert(*value)?, to)) };
    let is_number = |word: &str| word.parse::<f64>().is_ok();
    let is_seconds = unit == ast::DateTimeField::Second;
    let value = match convert(*value)? {
        Expr::Literal(Value::Text(text)) if text.split_whitespace().last().is_some_and(is_number) => {
            Expr::Literal(format!("{text} {unit}").into())
        }
        _ if is_minutes && is_seconds => return Err(Error::unsupported("MINUTE TO SECOND")),
        other => other,
    };
    Ok(if is_seconds {
        cast(value, to)
    } else {
        function("date_trunc", vec![Expr::Literal(unit.to_string().into()), cast(value, to)])
    })
}
