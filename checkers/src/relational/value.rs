//! Types and values. Most types have several spellings of one value, such as `1.0` and `1.00`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Refusal;

/// The n of VARCHAR(n) and CHAR(n).
const LENGTH: usize = 3;

/// The most digits after the point of a decimal.
const MAX_SCALE: u8 = 2;

/// The type of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "SqlType")]
pub(super) enum Type {
    SmallInt,
    Int,
    Numeric,
    /// NUMERIC(3, 1).
    Tenths,
    Text,
    Varchar,
    Char,
    Citext,
    Instant,
    Interval,
    Bool,
    /// The enum that each schema has.
    Mood,
}

/// A type without its limits. Expressions have only these.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Int,
    Decimal,
    Text,
    Char,
    Citext,
    Instant,
    Interval,
    Bool,
    Mood,
}

/// `==` compares spellings. SQL's `=` compares [keys](Value::key).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "SqlValue")]
pub(super) enum Value {
    Null,
    Int(i32),
    /// `units / 10^scale`.
    Decimal {
        units: i32,
        scale: u8,
    },
    Text(String),
    /// Stored without its padding.
    Char(String),
    Citext(String),
    /// So many hours after the start of May 2024 in UTC, spelled in a time zone. Stored with UTC.
    Instant {
        hour: u8,
        zone: Zone,
    },
    Interval {
        days: u8,
        hours: u8,
    },
    Bool(bool),
    /// The label `m` with this number. Labels sort by their numbers.
    Mood(u8),
}

/// Time zones without daylight saving time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum Zone {
    #[default]
    Utc,
    Seoul,
    Phoenix,
}

/// What is the same for all spellings of a value, and sorts as the value does.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Number(i64),
    Text(String),
}

impl Zone {
    pub fn hours(self) -> i32 {
        match self {
            Self::Utc => 0,
            Self::Seoul => 9,
            Self::Phoenix => -7,
        }
    }
}

impl Type {
    pub fn kind(self) -> Kind {
        match self {
            Self::SmallInt | Self::Int => Kind::Int,
            Self::Numeric | Self::Tenths => Kind::Decimal,
            Self::Text | Self::Varchar => Kind::Text,
            Self::Char => Kind::Char,
            Self::Citext => Kind::Citext,
            Self::Instant => Kind::Instant,
            Self::Interval => Kind::Interval,
            Self::Bool => Kind::Bool,
            Self::Mood => Kind::Mood,
        }
    }

    /// Converts a value as an assignment does. A value beyond the type's limits comes back with the error, so that the caller
    /// can find the other errors of its row too.
    pub fn assign(self, value: Value) -> (Value, Option<Refusal>) {
        let hundredths = value.hundredths();
        match (self, value) {
            (Self::SmallInt | Self::Int, _) if let Some(hundredths) = hundredths => {
                let whole = rounded(hundredths, 100);
                let overflows = self == Self::SmallInt && i16::try_from(whole).is_err();
                (Value::Int(whole), overflows.then_some(Refusal::OutOfRange))
            }
            (Self::Tenths, _) if let Some(hundredths) = hundredths => {
                let units = rounded(hundredths, 10);
                (Value::Decimal { units, scale: 1 }, (units.abs() >= 1_000).then_some(Refusal::OutOfRange))
            }
            (Self::Numeric, Value::Int(units)) => (Value::Decimal { units, scale: 0 }, None),
            (_, Value::Text(mut text) | Value::Char(mut text) | Value::Citext(mut text)) => {
                let used = text.trim_end().len();
                let is_too_long = matches!(self, Self::Varchar | Self::Char) && used > LENGTH;
                let value = match self {
                    Self::Char => Value::Char(text.trim_end().to_owned()),
                    Self::Citext => Value::Citext(text),
                    Self::Varchar => {
                        // Spaces beyond the length are cut without an error.
                        text.truncate(used.max(LENGTH));
                        Value::Text(text)
                    }
                    _ => Value::Text(text),
                };
                (value, is_too_long.then_some(Refusal::TooLong))
            }
            (_, Value::Instant { hour, .. }) => (Value::Instant { hour, zone: Zone::Utc }, None),
            (_, value) => (value, None),
        }
    }
}

/// Divides, and rounds halves away from zero.
fn rounded(number: i64, divisor: i64) -> i32 {
    ((number + number.signum() * divisor / 2) / divisor) as i32
}

impl Kind {
    pub fn is_number(self) -> bool {
        matches!(self, Self::Int | Self::Decimal)
    }

    pub fn is_text(self) -> bool {
        matches!(self, Self::Text | Self::Char | Self::Citext)
    }

    pub fn compares_with(self, other: Self) -> bool {
        self == other || self.is_number() && other.is_number()
    }

    /// Whether an assignment converts a value of this kind.
    pub fn converts_to(self, other: Self) -> bool {
        let is_between_texts = self.is_text() && other.is_text() && (self == Self::Text || other == Self::Text);
        self.compares_with(other) || is_between_texts
    }
}

impl Value {
    /// `None` for NULL.
    pub fn kind(&self) -> Option<Kind> {
        Some(match self {
            Self::Null => return None,
            Self::Int(_) => Kind::Int,
            Self::Decimal { .. } => Kind::Decimal,
            Self::Text(_) => Kind::Text,
            Self::Char(_) => Kind::Char,
            Self::Citext(_) => Kind::Citext,
            Self::Instant { .. } => Kind::Instant,
            Self::Interval { .. } => Kind::Interval,
            Self::Bool(_) => Kind::Bool,
            Self::Mood(_) => Kind::Mood,
        })
    }

    /// Whether the model can compute with the value and write it. Traces can hold any values.
    pub fn is_modelled(&self) -> bool {
        match self {
            Self::Int(units) => units.unsigned_abs() <= 100_000,
            Self::Decimal { units, scale } => units.unsigned_abs() <= 100_000 && *scale <= MAX_SCALE,
            Self::Text(text) | Self::Char(text) | Self::Citext(text) => {
                text.len() <= 100 && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b' ')
            }
            // In each zone, it must be in May.
            Self::Instant { hour, .. } => *hour >= 24,
            Self::Null | Self::Interval { .. } | Self::Bool(_) | Self::Mood(_) => true,
        }
    }

    /// A number, multiplied by 100.
    pub fn hundredths(&self) -> Option<i64> {
        match *self {
            Self::Int(whole) => Some(i64::from(whole) * 100),
            Self::Decimal { units, scale } => Some(i64::from(units) * 10_i64.pow(u32::from(MAX_SCALE - scale))),
            _ => None,
        }
    }

    /// The sum of two numbers has the greater of their scales. `None` if it might not fit into a SMALLINT.
    pub fn plus(&self, other: &Self) -> Option<Self> {
        let Some((a, b)) = self.hundredths().zip(other.hundredths()) else { return Some(Self::Null) };
        i16::try_from((a + b) / 100).ok()?;
        let scale_of = |value: &Self| if let Self::Decimal { scale, .. } = value { Some(*scale) } else { None };
        Some(match scale_of(self).max(scale_of(other)) {
            None => Self::Int(rounded(a + b, 100)),
            Some(scale) => Self::Decimal { units: rounded(a + b, 10_i64.pow(u32::from(MAX_SCALE - scale))), scale },
        })
    }

    /// `None` for NULL.
    pub fn key(&self) -> Option<Key> {
        Some(match self {
            Self::Null | Self::Int(_) | Self::Decimal { .. } => Key::Number(self.hundredths()?),
            Self::Text(text) => Key::Text(text.clone()),
            Self::Char(text) => Key::Text(text.trim_end().to_owned()),
            Self::Citext(text) => Key::Text(text.to_lowercase()),
            Self::Instant { hour: number, .. } | Self::Mood(number) => Key::Number((*number).into()),
            Self::Interval { days, hours } => Key::Number(i64::from(*days) * 24 + i64::from(*hours)),
            Self::Bool(truth) => Key::Number((*truth).into()),
        })
    }

    /// The value as a client gets it in a session with this time zone.
    pub fn output(&self, zone: Zone) -> Option<String> {
        match self {
            Self::Char(text) => Some(format!("{text:LENGTH$}")),
            Self::Bool(truth) => Some(if *truth { "t" } else { "f" }.to_owned()),
            other => other.cast_to_text(zone),
        }
    }

    pub fn cast_to_text(&self, zone: Zone) -> Option<String> {
        Some(match self {
            Self::Null => return None,
            Self::Int(units) | Self::Decimal { units, scale: 0 } => units.to_string(),
            Self::Decimal { units, scale } => {
                let (one, width) = (10_i32.pow(u32::from(*scale)), usize::from(*scale));
                let sign = if *units < 0 { "-" } else { "" };
                format!("{sign}{}.{:0width$}", units.abs() / one, units.abs() % one)
            }
            Self::Text(text) | Self::Char(text) | Self::Citext(text) => text.clone(),
            Self::Instant { hour, .. } => {
                let local = i32::from(*hour) + zone.hours();
                format!("2024-05-{:02} {:02}:00:00{:+03}", 1 + local / 24, local % 24, zone.hours())
            }
            Self::Interval { days: 0, hours } => format!("{hours:02}:00:00"),
            Self::Interval { days, hours } => {
                let time = if *hours == 0 { String::new() } else { format!(" {hours:02}:00:00") };
                format!("{days} day{}{time}", if *days == 1 { "" } else { "s" })
            }
            Self::Bool(truth) => truth.to_string(),
            Self::Mood(label) => format!("m{label}"),
        })
    }
}
