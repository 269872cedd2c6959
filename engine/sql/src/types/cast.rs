//! Converts values to other types. [`DataType`] says which casts there are.

use std::num::IntErrorKind::{NegOverflow, PosOverflow};
use std::sync::Arc;

use super::special::tsquery::Draft;
use super::special::{Inet, Ltree, Special, TimeTz, TsQuery, TsVector, validate_xml};
use super::time::{IntervalStyle, round_micros};
use super::{
    DataType, Date, Interval, Jsonb, Numeric, Record, Style, Time, Timestamp, TimestampTz, Value, Zone, bytes,
    composite, json,
};
use crate::error::{Error, Failure, SqlState, no_session};

/// What a cast may ask of the session: `'today'::date` depends on its clock and on its time zone.
pub(crate) trait CastContext: Copy {
    fn zone(&self) -> Result<&Zone, Error>;

    /// How the session writes intervals and bytes.
    fn style(&self) -> Result<Style, Error>;

    /// When the transaction began.
    fn now(&self) -> Result<TimestampTz, Error>;

    /// Whether a number that no float of a type comes close to is an error. If not, it becomes infinite or zero.
    fn checks_floats(&self) -> Result<bool, Error>;

    /// The value with a label in the enum with a number.
    fn enum_value(&self, id: u32, label: &str) -> Result<Value, Failure>;
}

/// The context of a cast outside of a session. It has the time zone UTC, but no clock and no enums.
#[derive(Clone, Copy)]
struct NoSession {
    checks_floats: bool,
}

impl CastContext for NoSession {
    fn zone(&self) -> Result<&Zone, Error> {
        Ok(Zone::utc())
    }

    fn style(&self) -> Result<Style, Error> {
        Ok(Style::default())
    }

    fn now(&self) -> Result<TimestampTz, Error> {
        Err(no_session())
    }

    fn checks_floats(&self) -> Result<bool, Error> {
        Ok(self.checks_floats)
    }

    fn enum_value(&self, _: u32, _: &str) -> Result<Value, Failure> {
        Err(no_session().into())
    }
}

impl Value {
    /// Converts to another type, as CAST does in the time zone UTC.
    pub fn cast(self, to: DataType) -> Result<Self, Error> {
        self.cast_alone(to, NoSession { checks_floats: false })
    }

    /// Like [`Value::cast`], but a number beyond the range of a float is an error, as in PostgreSQL.
    #[doc(hidden)]
    pub fn checked_cast(self, to: DataType) -> Result<Self, Error> {
        self.cast_alone(to, NoSession { checks_floats: true })
    }

    fn cast_alone(self, to: DataType, context: NoSession) -> Result<Self, Error> {
        self.cast_for(to, context).map_err(|failure| match failure {
            Failure::Sql(error) => error,
            Failure::Storage(error) => unreachable!("there is no storage to fail: {error}"),
        })
    }

    /// Like [`Value::cast`], with the time zone, the clock and the enums of a session.
    pub(crate) fn cast_for(self, to: DataType, context: impl CastContext) -> Result<Self, Failure> {
        use DataType as To;
        Ok(match (self, to) {
            (Self::Null, _) => Self::Null,
            (Self::Integer(n), To::Int2 | To::Int4 | To::Oid) if to.has_integer(n) => Self::Integer(n),
            (Self::Integer(n), To::Int2 | To::Int4 | To::Oid) => return Err(out_of_range(&n, to).into()),
            (Self::Text(text), To::Int2 | To::Int4)
                if let Some(n) = text.parse().ok().filter(|n| to.has_integer(*n)) =>
            {
                Self::Integer(n)
            }
            (value, To::Int2 | To::Int4 | To::Oid) => value.cast_for(To::Integer, context)?.cast_for(to, context)?,
            (Self::Array(values), To::Array(_)) => Self::Array(
                values.iter().map(|value| value.clone().cast_for(to.element(), context)).collect::<Result<_, _>>()?,
            ),
            (value, to) if value.datatype() == Some(to) => value,
            (value @ (Self::Text(_) | Self::Numeric(_) | Self::Float(_)), To::Float | To::Real) => {
                let float = value.to_float(to, context)?;
                if value.is_lost_in(&float) && context.checks_floats()? {
                    return Err(out_of_range(&value, to).into());
                }
                float
            }
            (Self::Text(text), to) => parse(&text, to, context)?,
            (Self::Special(value), to) if let Some(cast) = value.cast(to) => cast,
            (Self::TimestampTz(time), To::TimeTz) => TimeTz::at(time, context.zone()?)?.into(),
            (value, To::Char(_) | To::Letter | To::CiText | To::Padded | To::TimeTz)
            | (value @ Self::Special(_), _) => value.cast_for(To::Text, context)?.cast_for(to, context)?,
            (Self::Boolean(b), To::Text) => if b { "true" } else { "false" }.into(),
            (value, To::Text) if value.datatype().is_some_and(To::has_style) => {
                value.shown_to(context)?.to_string().into()
            }
            (value, To::Text) => value.to_string().into(),
            (Self::Date(date), To::Timestamp | To::TimestampTz) => Self::from(date.midnight()).cast_for(to, context)?,
            (Self::Timestamp(time), To::TimestampTz) => time.in_zone(context.zone()?)?.into(),
            (Self::TimestampTz(time), _) => Self::from(time.local(context.zone()?)?).cast_for(to, context)?,
            (Self::Timestamp(time), To::Date) => time.date().into(),
            (Self::Timestamp(time), To::Time) => time.time().into(),
            (Self::Time(Time(micros)), To::Interval) => Interval { micros, ..Interval::default() }.into(),
            (Self::Interval(interval), To::Time) => Time(interval.micros.rem_euclid(86_400_000_000)).into(),
            (Self::Json(text), To::Jsonb) => parse(&text, to, context)?,
            (Self::Jsonb(json), to) => match (&*json, to) {
                (_, To::Json) => Self::Json(json.to_string().into()),
                (Jsonb::Boolean(b), To::Boolean) => Self::Boolean(*b),
                (Jsonb::Number(number), to) if to.is_number() => Self::from(number.clone()).cast_for(to, context)?,
                _ => {
                    return Err(Error::new(
                        SqlState::INVALID_PARAMETER_VALUE,
                        format!("cannot cast the JSON value {json} to {to}"),
                    )
                    .into());
                }
            },
            (value, to) => value.cast_number(to)?,
        })
    }

    /// The nearest FLOAT or REAL.
    fn to_float(&self, to: DataType, context: impl CastContext) -> Result<Self, Failure> {
        Ok(match (self, to) {
            (Self::Text(text), _) => parse(text, to, context)?,
            (Self::Numeric(number), DataType::Float) => number.to_f64().into(),
            (Self::Float(x), DataType::Real) => Self::real(*x as f32),
            // Two roundings could give another result.
            (number, _) => parse(&number.to_string(), to, context)?,
        })
    }

    /// Whether this number or text has become infinite or zero as a float, although it is neither.
    fn is_lost_in(&self, float: &Self) -> bool {
        let is_extreme = match float {
            Self::Float(x) => *x == 0.0 || x.is_infinite(),
            Self::Real(x) => *x == 0.0 || x.is_infinite(),
            _ => false,
        };
        is_extreme
            && match self {
                Self::Text(text) => text.bytes().take_while(|c| !b"eE".contains(c)).any(|c| (b'1'..=b'9').contains(&c)),
                Self::Numeric(number) => number.signum() != 0,
                Self::Float(x) => x.is_finite() && *x != 0.0,
                _ => false,
            }
    }

    fn cast_number(self, to: DataType) -> Result<Self, Error> {
        Ok(match (self, to) {
            (Self::Integer(n), DataType::Float) => Self::Float(n as f64),
            (Self::Integer(n), DataType::Real) => Self::Real(n as f32),
            (Self::Integer(n), DataType::Numeric) => Self::Numeric(n.into()),
            (Self::Integer(n), DataType::Boolean) => Self::Boolean(n != 0),
            (Self::Boolean(b), DataType::Integer) => Self::Integer(b.into()),
            (Self::Float(x), DataType::Integer) => {
                // As in PostgreSQL, halves are rounded to the even neighbor.
                let rounded = x.round_ties_even();
                // 2^63 is the first float above the range. -2^63 is within it.
                if !(-9_223_372_036_854_775_808.0..9_223_372_036_854_775_808.0).contains(&rounded) {
                    return Err(out_of_range(&Self::Float(x), to));
                }
                Self::Integer(rounded as i64)
            }
            (Self::Float(x), DataType::Numeric) => Numeric::from_f64(x)?.into(),
            (Self::Real(x), DataType::Numeric) => Numeric::from_f32(x)?.into(),
            (Self::Real(x), to) => Self::float(x.into()).cast(to)?,
            (Self::Numeric(number), DataType::Integer) => number.to_i64()?.into(),
            (value, to) => return Err(Error::new(SqlState::DATATYPE_MISMATCH, format!("cannot cast {value} to {to}"))),
        })
    }

    /// Like [`Value::float`].
    pub fn real(x: f32) -> Self {
        Self::Real(f32::from_bits(if x.to_bits() << 1 > f32::INFINITY.to_bits() << 1 {
            0x7fc << 20
        } else {
            x.to_bits()
        }))
    }

    /// The same value, whose text shows the local time of a zone.
    pub(crate) fn shown_in(&self, zone: &Zone) -> Self {
        let parts = self.parts().iter().map(|part| part.shown_in(zone));
        match self {
            Self::TimestampTz(time) => time.shown_in(zone).into(),
            Self::Array(_) => Self::Array(parts.collect()),
            Self::Record(record) => {
                Self::Record(Arc::new(Record { names: record.names.clone(), values: parts.collect() }))
            }
            other => other.clone(),
        }
    }

    /// A value whose `Display` is the text that a session gets for this one: see [`Style::apply`].
    pub(crate) fn shown_to(&self, context: impl CastContext) -> Result<Self, Error> {
        Ok(context.style()?.apply(&self.shown_in(context.zone()?)).into_owned())
    }

    /// Rounds to the digits of NUMERIC(precision, scale), or of a time type with a precision.
    pub(crate) fn fit(&self, (precision, scale): (u16, i16)) -> Result<Self, Error> {
        let round = |micros| round_micros(micros, precision.min(6) as u8);
        Ok(match self {
            Self::Numeric(number) => number.fit(precision, scale)?.into(),
            Self::Time(time) => Time(round(time.0)).into(),
            Self::Special(value) if let Special::TimeTz(TimeTz { time, offset }) = **value => {
                TimeTz { time: Time(round(time.0)), offset }.into()
            }
            Self::Timestamp(time) => Timestamp(round(time.0)).checked()?.into(),
            Self::TimestampTz(time) => TimestampTz { micros: round(time.micros), offset: 0 }.checked()?.into(),
            Self::Interval(interval) => Interval { micros: round(interval.micros), ..*interval }.into(),
            Self::Array(values) => {
                Self::Array(values.iter().map(|value| value.fit((precision, scale))).collect::<Result<_, _>>()?)
            }
            other => other.clone(),
        })
    }
}

impl DataType {
    /// Whether it is an integer type with this number.
    #[inline]
    pub(crate) fn has_integer(self, n: i64) -> bool {
        match self {
            Self::Int2 => i16::try_from(n).is_ok(),
            Self::Int4 => i32::try_from(n).is_ok(),
            Self::Oid => u32::try_from(n).is_ok(),
            other => other == Self::Integer,
        }
    }
}

fn out_of_range(value: &dyn std::fmt::Display, to: DataType) -> Error {
    Error::new(SqlState::NUMERIC_OUT_OF_RANGE, format!("{value} is out of the range of {to}"))
}

fn parse(text: &str, to: DataType, context: impl CastContext) -> Result<Value, Failure> {
    let invalid = || Error::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("{text:?} is not a value of type {to}"));
    let word = text.trim();
    Ok(match to {
        DataType::Text => text.into(),
        DataType::Letter => text.chars().take(1).collect::<String>().into(),
        DataType::Char(_) => text.trim_end_matches(' ').into(),
        DataType::Int2 | DataType::Int4 | DataType::Oid | DataType::Integer => {
            Value::Integer(word.parse::<i64>().map_err(|error| {
                if matches!(error.kind(), NegOverflow | PosOverflow) { out_of_range(&text, to) } else { invalid() }
            })?)
        }
        DataType::Float => Value::float(word.parse().map_err(|_| invalid())?),
        DataType::Real => Value::real(word.parse().map_err(|_| invalid())?),
        DataType::Numeric => Numeric::parse(word)?.into(),
        // As in PostgreSQL, unique prefixes are accepted.
        DataType::Boolean => match word.to_ascii_lowercase().as_str() {
            "t" | "tr" | "tru" | "true" | "y" | "ye" | "yes" | "on" | "1" => true.into(),
            "f" | "fa" | "fal" | "fals" | "false" | "n" | "no" | "of" | "off" | "0" => false.into(),
            _ => return Err(invalid().into()),
        },
        DataType::Date | DataType::Time | DataType::TimeTz | DataType::Timestamp | DataType::TimestampTz
            if let Some(time) = relative(word, context)? =>
        {
            time.cast_for(to, context)?
        }
        DataType::Date => Date::parse(word)?.into(),
        DataType::Time => Time::parse(word)?.into(),
        DataType::Timestamp => Timestamp::parse(word)?.into(),
        DataType::TimestampTz => TimestampTz::parse(word, context.zone()?)?.into(),
        DataType::Interval => match Interval::parse_standard(word)? {
            Some(interval) if context.style()?.intervals == IntervalStyle::SqlStandard => interval.into(),
            _ => Interval::parse(word)?.into(),
        },
        DataType::Uuid => {
            let digits =
                text.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).unwrap_or(text).replace('-', "");
            Value::Uuid(hex::FromHex::from_hex(digits).map_err(|_| invalid())?)
        }
        DataType::Bytes => bytes::parse(text)?.into(),
        DataType::Json => json::validate(text).map(|()| Value::Json(text.into()))?,
        DataType::Jsonb => Value::Jsonb(Jsonb::parse(text)?.into()),
        DataType::TsVector => TsVector::parse(text)?.into(),
        DataType::TsQuery => TsQuery::parse(text, |term| Ok(Draft::term(term)))?.into(),
        DataType::Inet => Inet::parse(text, false).ok_or_else(invalid)?.into(),
        DataType::Cidr => match Inet::parse(text, true).ok_or_else(invalid)? {
            inet if inet == inet.network() => Special::Cidr(inet).into(),
            inet => return Err(invalid().with_hint(format!("the network is {:#}", inet.network())).into()),
        },
        DataType::CiText => Special::CiText(text.into()).into(),
        DataType::Padded => Special::Padded(text.into()).into(),
        DataType::Xml => validate_xml(text).map(|()| Special::Xml(text.into()))?.into(),
        DataType::Ltree => Ltree::parse(text)?.into(),
        DataType::TimeTz => TimeTz::parse(word, context)?.into(),
        DataType::Enum(id) => context.enum_value(id, text)?,
        DataType::Array(_) => Value::from(composite::parse_array(text)?).cast_for(to, context)?,
        DataType::Record => return Err(Error::unsupported("a text as a row value").into()),
    })
}

/// The meaning of a word for a time near the present.
fn relative(word: &str, context: impl CastContext) -> Result<Option<Value>, Failure> {
    if word.eq_ignore_ascii_case("now") {
        return Ok(Some(context.now()?.into()));
    }
    let Some(day) = ["yesterday", "today", "tomorrow"].iter().position(|day| day.eq_ignore_ascii_case(word)) else {
        return Ok(None);
    };
    Ok(Some(Date(context.now()?.local(context.zone()?)?.date().0 + day as i32 - 1).into()))
}
