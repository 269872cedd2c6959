//! Dates, times and intervals.
//!
//! Values count from 2000-01-01, as in PostgreSQL's binary format. The largest and the smallest count stand for
//! `infinity` and `-infinity`. Other values lie in the years 1 to 9999. There is no `timetz`, and output is ISO.

pub(crate) mod calendar;
mod interval;
mod interval_style;
mod parse;
mod parse_interval;
pub(crate) mod scanner;
#[cfg(test)]
mod tests;
pub(crate) mod unit;
mod zone;

use std::cmp::Ordering;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::error::{Error, SqlState};
use calendar::{Civil, Clock, DAY, END_DAY, FIRST_DAY, SECOND, UNIX_EPOCH};
pub use interval::Interval;
pub(crate) use interval_style::IntervalStyle;
pub(crate) use zone::Offset;
pub use zone::Zone;

type Result<T> = std::result::Result<T, Error>;

/// Days since 2000-01-01.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Date(pub i32);

/// Microseconds since midnight, up to and including 24:00.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Time(pub i64);

/// Microseconds since 2000-01-01, in no time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Timestamp(pub i64);

/// An instant.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct TimestampTz {
    /// Since 2000-01-01 in UTC.
    pub micros: i64,
    /// Seconds east of UTC. Only `Display` uses it.
    pub offset: i32,
}

pub(crate) fn out_of_range(what: &str) -> Error {
    Error::new(SqlState::DATETIME_OVERFLOW, format!("{what} out of range"))
}

fn year_out_of_range(datatype: &str) -> Error {
    out_of_range(datatype).with_hint("use a year from 1 to 9999, or 'infinity'")
}

/// Rounds to `digits` decimal places of a second, and halves away from zero. The infinities stay as they are.
pub fn round_micros(micros: i64, digits: u8) -> i64 {
    if digits >= 6 || !Timestamp(micros).is_finite() {
        return micros;
    }
    let step = 10_i64.pow(6 - u32::from(digits));
    micros.saturating_add(micros.signum() * (step / 2)) / step * step
}

impl Date {
    pub const INFINITY: Self = Self(i32::MAX);
    pub const NEG_INFINITY: Self = Self(i32::MIN);

    /// A computed date. It must not become infinite by accident.
    pub(crate) fn finite(days: i64) -> Result<Self> {
        if (FIRST_DAY..END_DAY).contains(&days) { Ok(Self(days as i32)) } else { Err(year_out_of_range("date")) }
    }

    pub fn is_finite(self) -> bool {
        self != Self::INFINITY && self != Self::NEG_INFINITY
    }

    pub fn checked(self) -> Result<Self> {
        if self.is_finite() { Self::finite(self.0.into()) } else { Ok(self) }
    }

    pub fn midnight(self) -> Timestamp {
        // Saturation keeps the infinities.
        Timestamp(i64::from(self.0).saturating_mul(DAY))
    }
}

impl Time {
    pub fn checked(self) -> Result<Self> {
        if (0..=DAY).contains(&self.0) { Ok(self) } else { Err(out_of_range("time")) }
    }
}

impl Timestamp {
    pub const INFINITY: Self = Self(i64::MAX);
    pub const NEG_INFINITY: Self = Self(i64::MIN);

    /// As [`Date::finite`].
    pub(crate) fn finite(micros: i64) -> Result<Self> {
        let fits = (FIRST_DAY * DAY..END_DAY * DAY).contains(&micros);
        if fits { Ok(Self(micros)) } else { Err(year_out_of_range("timestamp")) }
    }

    pub fn is_finite(self) -> bool {
        self != Self::INFINITY && self != Self::NEG_INFINITY
    }

    pub fn checked(self) -> Result<Self> {
        if self.is_finite() { Self::finite(self.0) } else { Ok(self) }
    }

    pub fn date(self) -> Date {
        match self {
            Self::INFINITY => Date::INFINITY,
            Self::NEG_INFINITY => Date::NEG_INFINITY,
            Self(micros) => Date(micros.div_euclid(DAY) as i32),
        }
    }

    /// `None` for the infinities.
    pub fn time(self) -> Option<Time> {
        self.is_finite().then(|| Time(self.0.rem_euclid(DAY)))
    }

    /// The instant at which the clocks of `zone` show this time.
    pub fn in_zone(self, zone: &Zone) -> Result<TimestampTz> {
        if self.is_finite() { TimestampTz::finite(zone.to_utc(self.0)) } else { Ok(TimestampTz::new(self.0)) }
    }
}

impl TimestampTz {
    pub const fn new(micros: i64) -> Self {
        Self { micros, offset: 0 }
    }

    /// As [`Date::finite`]. A further day at each end makes the first and the last timestamp valid in all zones.
    pub(crate) fn finite(micros: i64) -> Result<Self> {
        let fits = ((FIRST_DAY - 1) * DAY..(END_DAY + 1) * DAY).contains(&micros);
        if fits { Ok(Self::new(micros)) } else { Err(year_out_of_range("timestamp")) }
    }

    pub fn from_unix_millis(millis: u64) -> Self {
        let micros = i64::try_from(millis).unwrap_or(i64::MAX).saturating_mul(1000) + UNIX_EPOCH;
        Self::new(micros.min(END_DAY * DAY - 1))
    }

    pub fn is_finite(self) -> bool {
        Timestamp(self.micros).is_finite()
    }

    pub fn checked(self) -> Result<Self> {
        if self.is_finite() { Self::finite(self.micros) } else { Ok(Self::new(self.micros)) }
    }

    /// What the clocks of `zone` show at this instant.
    pub fn local(self, zone: &Zone) -> Result<Timestamp> {
        if self.is_finite() { Timestamp::finite(zone.to_local(self.micros)) } else { Ok(Timestamp(self.micros)) }
    }

    #[must_use]
    pub fn shown_in(self, zone: &Zone) -> Self {
        Self { offset: zone.offset_at(self.micros), ..self }
    }
}

impl PartialEq for TimestampTz {
    fn eq(&self, other: &Self) -> bool {
        self.micros == other.micros
    }
}

impl Eq for TimestampTz {}

impl PartialOrd for TimestampTz {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for TimestampTz {
    fn cmp(&self, other: &Self) -> Ordering {
        self.micros.cmp(&other.micros)
    }
}

/// Writes a date. `time` goes between the day and the era.
fn write_date(f: &mut fmt::Formatter<'_>, date: Date, time: impl fmt::Display) -> fmt::Result {
    if !date.is_finite() {
        return f.write_str(if date.0 < 0 { "-infinity" } else { "infinity" });
    }
    let Civil { year, month, day } = Civil::of(date.0.into());
    let (year, era) = if year > 0 { (year, "") } else { (1 - year, " BC") };
    write_fields(f, b'-', 4, [year, month, day])?;
    write!(f, "{time}{era}")
}

/// Writes `2024-01-08` or `12:00:05`, which takes several times as long with `write!`. No field is negative. The first one has at
/// least `width` digits, and the others have two.
fn write_fields(
    f: &mut fmt::Formatter<'_>,
    separator: u8,
    width: usize,
    [mut first, second, third]: [i64; 3],
) -> fmt::Result {
    let digit = |number: i64| b'0' + (number % 10) as u8;
    let mut text = [0; 25];
    let mut start = text.len() - 6;
    text[start..].copy_from_slice(&[
        separator,
        digit(second / 10),
        digit(second),
        separator,
        digit(third / 10),
        digit(third),
    ]);
    let padded = start - width;
    while first > 0 || start > padded {
        start -= 1;
        (text[start], first) = (digit(first), first / 10);
    }
    f.write_str(str::from_utf8(&text[start..]).expect("digits are ASCII"))
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_date(f, *self, "")
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Clock { hour, minute, micros } = Clock::of(self.0);
        if self.0 < 0 {
            f.write_str("-")?;
        }
        write_fields(f, b':', 2, [hour.abs(), minute.abs(), micros.abs() / SECOND])?;
        let (mut fraction, mut width) = (micros.abs() % SECOND, 6);
        if fraction == 0 {
            return Ok(());
        }
        while fraction % 10 == 0 {
            fraction /= 10;
            width -= 1;
        }
        write!(f, ".{fraction:0width$}")
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_date(f, self.date(), format_args!(" {}", Time(self.0.rem_euclid(DAY))))
    }
}

impl fmt::Display for TimestampTz {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shift = if self.is_finite() { i64::from(self.offset) * SECOND } else { 0 };
        let local = Timestamp(self.micros.saturating_add(shift));
        write_date(f, local.date(), format_args!(" {}{}", Time(local.0.rem_euclid(DAY)), Offset(self.offset)))
    }
}
