//! The names of types, casts, and literals with a type.

use super::expression::prefixed;
use super::names;
use super::primary::{self, Operand};
use crate::error::{Error, SqlState};
use crate::schema::ANY_LENGTH;
use crate::syntax::ast::{BaseType, Expr, Name, TypeName};
use crate::syntax::keyword::Keyword;
use crate::syntax::rewrite::{self, function};
use crate::syntax::{Origin, Parser, Result, TokenKind};
use crate::types::{DataType, Value};

/// Types of PostgreSQL and of other databases that are missing. Any other unknown word may be the name of an enum or a domain.
const MISSING: [&str; 14] = [
    "BINARY",
    "BIT",
    "BLOB",
    "CLOB",
    "DATETIME",
    "ENUM",
    "MEDIUMINT",
    "NVARCHAR",
    "REGCLASS",
    "SIGNED",
    "UNSIGNED",
    "TINYINT",
    "VARBINARY",
    "VARBIT",
];

pub(super) fn type_name(parser: &mut Parser<'_>) -> Result<TypeName> {
    let (start, position) = (parser.mark(), parser.peek().position());
    let element = element(parser).map_err(|error| error.at(position))?;
    parser.eat("UNSIGNED").then_some(()).map_or(Ok(()), |()| Err(missing(parser, start)))?;
    // As in PostgreSQL, a size or a second pair of brackets means nothing.
    let mut is_array = false;
    while parser.at("[") || parser.eat("ARRAY") {
        is_array = true;
        if parser.eat("[") {
            if !parser.at("]") {
                parser.integer()?;
            }
            parser.expect("]")?;
        }
    }
    Ok(TypeName { is_array, ..element })
}

/// The error for the type that was read since `start`.
fn missing(parser: &mut Parser<'_>, start: usize) -> Error {
    let name = parser.text_since(start).to_ascii_uppercase();
    parser.rewind(start);
    parser.unsupported(format!("the type {name}"))
}

/// A type without brackets.
fn element(parser: &mut Parser<'_>) -> Result<TypeName> {
    let start = parser.mark();
    let Some(keyword) =
        parser.keyword().filter(|word| word.is_type() && !matches!(word, Keyword::Bit | Keyword::Regclass))
    else {
        return other(parser);
    };
    parser.advance();
    let datatype = match keyword {
        Keyword::Bool | Keyword::Boolean => DataType::Boolean,
        Keyword::Smallint | Keyword::Int2 => DataType::Int2,
        Keyword::Int | Keyword::Integer | Keyword::Int4 => DataType::Int4,
        Keyword::Bigint | Keyword::Int8 | Keyword::Int64 => DataType::Integer,
        Keyword::Real | Keyword::Float4 => DataType::Real,
        Keyword::Float8 | Keyword::Float64 => DataType::Float,
        Keyword::Double if parser.eat("PRECISION") => DataType::Float,
        // The number counts bits.
        Keyword::Float | Keyword::Double => match modifiers(parser)?[..] {
            [1..=24] if keyword == Keyword::Float => DataType::Real,
            [] | [1..=53] => DataType::Float,
            _ => return Err(missing(parser, start)),
        },
        Keyword::Numeric | Keyword::Decimal | Keyword::Dec => return numeric(parser),
        Keyword::Varchar => return text(parser, true),
        Keyword::Char | Keyword::Character => {
            let is_varying = parser.eat("VARYING");
            return text(parser, is_varying);
        }
        Keyword::Time => return with_zone(parser, DataType::Time, DataType::TimeTz),
        Keyword::Timestamp => return with_zone(parser, DataType::Timestamp, DataType::TimestampTz),
        Keyword::Timetz => return Ok(timed(DataType::TimeTz, precision(parser)?)),
        Keyword::Timestamptz => return Ok(timed(DataType::TimestampTz, precision(parser)?)),
        Keyword::Interval if parser.eat_any(&UNITS[..6]).is_some() => return Err(missing(parser, start)),
        Keyword::Interval => return Ok(timed(DataType::Interval, precision(parser)?)),
        Keyword::Date => DataType::Date,
        Keyword::Uuid => DataType::Uuid,
        Keyword::Bytea => DataType::Bytes,
        Keyword::Json => DataType::Json,
        Keyword::Jsonb => DataType::Jsonb,
        Keyword::Tsvector => DataType::TsVector,
        Keyword::Tsquery => DataType::TsQuery,
        Keyword::Text | Keyword::String => DataType::Text,
        _ => unreachable!("{keyword:?} is no type"),
    };
    if modifiers(parser)?.is_empty() { Ok(datatype.into()) } else { Err(missing(parser, start)) }
}

/// A type whose name is no keyword, or has a schema or quotes.
fn other(parser: &mut Parser<'_>) -> Result<TypeName> {
    if !parser.peek().is_name() {
        return Err(parser.expected("a type"));
    }
    if let Some(name) = ["NATIONAL CHARACTER", "NATIONAL CHAR", "NCHAR VARYING"].iter().find(|name| parser.at(name)) {
        return Err(parser.unsupported(format!("the type {name}")).with_hint("write CHAR or VARCHAR"));
    }
    let (start, is_missing) = (parser.mark(), parser.at_any(&MISSING));
    let name = names::object(parser)?;
    let has_modifiers = parser.enclosed(|parser| Ok(parser.advance()))?.is_some_and(|all| !all.is_empty());
    if is_missing || has_modifiers { Err(missing(parser, start)) } else { Ok(named(name)) }
}

fn named(name: Name) -> TypeName {
    TypeName::from(match name.name.as_str() {
        "bool" => DataType::Boolean,
        "int2" => DataType::Int2,
        "int4" => DataType::Int4,
        "oid" => DataType::Oid,
        "char" => DataType::Letter,
        "int8" | "xid" => DataType::Integer,
        "float4" => DataType::Real,
        "float8" => DataType::Float,
        "numeric" => DataType::Numeric,
        "text" | "name" | "jsonpath" | "regconfig" | "regdictionary" => DataType::Text,
        "varchar" => return TypeName { max_length: Some(ANY_LENGTH), ..DataType::Text.into() },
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
        _ => return TypeName { base: BaseType::Named(name), ..DataType::Text.into() },
    })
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

/// The integers in parentheses behind a type, if there are any.
fn modifiers(parser: &mut Parser<'_>) -> Result<Vec<i64>> {
    if !parser.at("(") {
        return Ok(Vec::new());
    }
    parser.glue();
    parser.parenthesized_list(|parser| {
        parser.glue();
        let start = parser.mark();
        parser.eat("+");
        let integer = parser.integer()?;
        parser.respell(start, || integer.to_string());
        Ok(integer)
    })
}

fn invalid(message: impl Into<String>) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

fn numeric(parser: &mut Parser<'_>) -> Result<TypeName> {
    let start = parser.mark();
    let digits = match modifiers(parser)?[..] {
        [] => None,
        [precision @ 1..=1000] => Some((precision as u16, 0)),
        [precision @ 1..=1000, scale @ -1000..=1000] => Some((precision as u16, scale as i16)),
        _ => {
            let given = parser.text_since(start);
            return Err(invalid(format!(
                "NUMERIC{given} needs a precision from 1 to 1000, and a scale from -1000 to 1000"
            )));
        }
    };
    Ok(TypeName { digits, ..DataType::Numeric.into() })
}

/// The length behind VARCHAR or CHAR.
fn text(parser: &mut Parser<'_>, is_varying: bool) -> Result<TypeName> {
    if parser.at("( MAX )") {
        return Err(Error::unsupported("VARCHAR(MAX)").with_hint("write TEXT"));
    }
    let length = match modifiers(parser)?[..] {
        [] if is_varying => ANY_LENGTH,
        [] => 1,
        [length @ 1..=i64::MAX] => length.unsigned_abs(),
        _ => return Err(invalid("the length of VARCHAR must be at least 1")),
    };
    let datatype = if is_varying { DataType::Text } else { DataType::Char(length.try_into().unwrap_or(u32::MAX)) };
    Ok(TypeName { max_length: Some(length), ..datatype.into() })
}

/// The digits of the fraction of a second, in parentheses. Of two numbers, as in `SECOND (2, 3)`, they are the second one.
fn precision(parser: &mut Parser<'_>) -> Result<Option<u16>> {
    match modifiers(parser)?[..] {
        [] => Ok(None),
        [digits @ 0..=i64::MAX] | [_, digits @ 0..=i64::MAX] => Ok(Some(digits.min(6) as u16)),
        _ => Err(invalid("the precision of a time must be one number from 0 to 6")),
    }
}

fn timed(datatype: DataType, precision: Option<u16>) -> TypeName {
    TypeName { digits: precision.map(|digits| (digits, 0)), ..datatype.into() }
}

/// What follows TIME or TIMESTAMP.
fn with_zone(parser: &mut Parser<'_>, local: DataType, zoned: DataType) -> Result<TypeName> {
    let precision = precision(parser)?;
    let has_zone = !parser.eat("WITHOUT TIME ZONE") && parser.eat("WITH TIME ZONE");
    Ok(timed(if has_zone { zoned } else { local }, precision))
}

/// Takes `regclass` or a similar type, whose values are OIDs that are shown as names. Returns the function that converts
/// between them, in both directions.
pub(super) fn reference(parser: &mut Parser<'_>) -> Result<Option<&'static str>> {
    const TYPES: [&str; 8] =
        ["regclass", "regnamespace", "regoper", "regoperator", "regproc", "regprocedure", "regrole", "regtype"];
    let is = |nth, name: &str| parser.peek_nth(nth).text.trim_matches('"').eq_ignore_ascii_case(name);
    let nth = if is(0, "pg_catalog") && parser.at_nth(1, ".") { 2 } else { 0 };
    let goes_on = ["[", "(", ".", "ARRAY"].iter().any(|next| parser.at_nth(nth + 1, next));
    let Some(name) = TYPES.into_iter().find(|name| !goes_on && is(nth, name)) else { return Ok(None) };
    if !parser.eat("REGCLASS") {
        names::object(parser)?;
    }
    Ok(Some(if name.starts_with("regoper") { "regproc" } else { name }))
}

/// Parses the type to which a value is cast.
pub(super) fn cast(parser: &mut Parser<'_>, value: Operand) -> Result<Operand> {
    if let Some(name) = reference(parser)? {
        return Ok(Operand::Plain(function(name, vec![value.into_expr()?])));
    }
    // Routines read hexadecimal digits with `text::bit(n)::bigint`.
    if parser.at("BIT (")
        && let Ok(count @ 1..=64) = parser.peek_nth(2).text.parse()
    {
        parser.advance();
        modifiers(parser)?;
        return Ok(Operand::Bits(Box::new(value.into_expr()?), count));
    }
    let to = type_name(parser)?;
    let width =
        [(DataType::Int4, 32), (DataType::Integer, 64)].into_iter().find(|(integer, _)| to == (*integer).into());
    let value = match (value, width) {
        (Operand::Bits(text, count), Some((_, width))) if count <= width => {
            let (is_signed, count) = (Value::from(count == width), Value::Integer(count.into()));
            function("first bits", vec![*text, Expr::Literal(count), Expr::Literal(is_signed)])
        }
        (value, _) => value.into_expr()?,
    };
    Ok(Operand::Plain(rewrite::cast(value, to)))
}

/// Whether a built-in type and a literal come next, as in `TIMESTAMP(3) WITH TIME ZONE '2024-05-06 07:08:09+00'`. If not,
/// the word is a column or a function.
pub(super) fn is_literal(parser: &Parser<'_>) -> bool {
    let mut skipped = 1 + usize::from(parser.at_nth(1, "PRECISION") || parser.at_nth(1, "VARYING"));
    let has_modifiers = parser.at_nth(skipped, "(");
    for (open, close) in [("(", ")"), ("[", "]")] {
        if parser.at_nth(skipped, open) {
            let is_inside = |nth: &usize| {
                parser.peek_nth(*nth).kind == TokenKind::Number || matches!(parser.peek_nth(*nth).text, "," | "-")
            };
            skipped += 1 + (skipped + 1..skipped + 5).take_while(is_inside).count();
            if !parser.at_nth(skipped, close) {
                return false;
            }
            skipped += 1;
        }
        if parser.at_nth(skipped, "WITH TIME ZONE") || parser.at_nth(skipped, "WITHOUT TIME ZONE") {
            skipped += 3;
        }
    }
    // Without a precision, units can follow an interval.
    let is_plain_interval = parser.keyword() == Some(Keyword::Interval) && !has_modifiers;
    let next = parser.peek_nth(skipped + usize::from(parser.at_nth(skipped, "ARRAY")));
    let is_literal = matches!(next.kind, TokenKind::String | TokenKind::Number | TokenKind::Parameter)
        || matches!(next.keyword, Some(Keyword::Null | Keyword::True | Keyword::False));
    is_literal && !is_plain_interval
}

pub(super) fn literal(parser: &mut Parser<'_>) -> Result<Expr> {
    let (start, is_char) = (parser.mark(), parser.at_any(&["CHAR", "CHARACTER"]));
    let mut datatype = type_name(parser)?;
    let is_bare_char = is_char && parser.mark() == start + 1;
    let value = primary::literal(parser)?;
    // Only before a literal does CHAR mean any length. In a text of the schema it means CHAR(1), as in revision 0b5257c.
    if is_bare_char
        && parser.origin != Origin::Schema
        && let Expr::Literal(Value::Text(text)) = &value
    {
        datatype = DataType::Char(0).into();
        parser.respell(start, || format!("CAST({} AS bpchar)", crate::names::quote::text(text)));
    }
    Ok(rewrite::cast(value, datatype))
}

/// The units behind an interval. Those of the standard come first.
const UNITS: [&str; 22] = [
    "YEAR",
    "MONTH",
    "DAY",
    "HOUR",
    "MINUTE",
    "SECOND",
    "YEARS",
    "MONTHS",
    "DAYS",
    "HOURS",
    "MINUTES",
    "SECONDS",
    "WEEK",
    "WEEKS",
    "QUARTER",
    "DECADE",
    "CENTURY",
    "MILLENNIUM",
    "MILLISECOND",
    "MILLISECONDS",
    "MICROSECOND",
    "MICROSECONDS",
];

/// What follows INTERVAL in `INTERVAL '1 day'` or `INTERVAL '1' DAY`. The last unit is that of a bare number at the end,
/// and smaller units are cut off.
pub(super) fn interval(parser: &mut Parser<'_>) -> Result<Expr> {
    let value = parser.nested(prefixed)?.into_expr()?;
    let Some(first) = parser.eat_any(&UNITS) else { return Ok(rewrite::cast(value, DataType::Interval)) };
    let (mut unit, mut digits) = (first, precision(parser)?);
    if parser.eat("TO") {
        unit = parser.eat_any(&UNITS).ok_or_else(|| parser.expected("a unit such as SECOND"))?;
        digits = precision(parser)?.or(digits);
    }
    let is_number = |word: &str| word.parse::<f64>().is_ok();
    let value = match value {
        Expr::Literal(Value::Text(text)) if text.split_whitespace().last().is_some_and(is_number) => {
            Expr::Literal(format!("{text} {unit}").into())
        }
        _ if (first, unit) == ("MINUTE", "SECOND") => return Err(Error::unsupported("MINUTE TO SECOND")),
        other => other,
    };
    let interval = rewrite::cast(value, timed(DataType::Interval, digits));
    Ok(if unit == "SECOND" { interval } else { function("date_trunc", vec![Expr::Literal(unit.into()), interval]) })
}

/// COLLATE and a name. There is only one collation, by code point, and the names that mean it are accepted.
pub(super) fn collation(parser: &mut Parser<'_>) -> Result<()> {
    let (start, position) = (parser.mark(), parser.peek().position());
    parser.expect("COLLATE")?;
    let Name { schema, name, .. } = names::object(parser)?;
    let is_known = match (schema.as_deref(), &*name.to_ascii_lowercase()) {
        (None | Some("pg_catalog"), name) => ["default", "c", "c.utf8", "posix", "ucs_basic", "binary"].contains(&name),
        (Some(schema), name) => (schema, name) == ("c", "utf8"),
    };
    if is_known {
        return Ok(());
    }
    Err(Error::unsupported(parser.text_since(start)).at(position).with_hint("texts are ordered by code point"))
}
