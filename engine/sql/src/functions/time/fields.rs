//! `extract`, `date_part` and `date_trunc`. They run for each row of a report, so only their errors allocate.

use super::{Result, invalid};
use crate::error::Error;
use crate::types::Numeric;
use crate::types::time::calendar::{
    Civil, DAY, HOUR, JULIAN, MINUTE, SECOND, UNIX_EPOCH, day_of_year, iso_week, iso_weekday, monday, month_start,
};
use crate::types::time::unit::Unit;
use crate::types::time::{Date, Interval, Time, Timestamp, TimestampTz, Zone};

/// The value of a field, before it becomes a numeric or a float.
#[derive(Clone, Copy)]
pub enum Field {
    Whole(i64),
    /// A mantissa and a scale.
    Decimal(i128, u16),
    /// A Julian day and the microseconds in it.
    Julian(i64, i64),
    Infinite(f64),
    Null,
}

impl Field {
    pub fn numeric(self) -> Result<Option<Numeric>> {
        Ok(Some(match self {
            Self::Whole(n) => Numeric::new(n.into(), 0),
            Self::Decimal(mantissa, scale) => Numeric::new(mantissa, scale),
            Self::Julian(days, micros) => {
                // The scale that a numeric division by the length of a day has.
                let scale = match micros {
                    ..865 => 28,
                    865..8_650_000 => 24,
                    _ => 20,
                };
                let (one, day) = (10_i128.pow(scale), i128::from(DAY));
                Numeric::new(i128::from(days) * one + (i128::from(micros) * one + day / 2) / day, scale as u16)
            }
            Self::Infinite(_) => {
                return Err(Error::unsupported("an infinite result of extract").with_hint("use date_part()"));
            }
            Self::Null => return Ok(None),
        }))
    }

    /// Like [`Field::float`], but the fraction of a second is rounded before it is added to the seconds.
    pub fn in_steps(self, name: &str) -> Option<f64> {
        match self {
            Self::Decimal(micros, scale) if Unit::parse(name) != Some(Unit::Epoch) => {
                let (fraction, one) = (micros % i128::from(SECOND), f64::from(10_u32.pow(scale.into())));
                Some((micros - fraction) as f64 / one + fraction as f64 / one)
            }
            other => other.float(),
        }
    }

    pub fn float(self) -> Option<f64> {
        match self {
            Self::Whole(n) => Some(n as f64),
            Self::Decimal(mantissa, scale) => Some(mantissa as f64 / f64::from(10_u32.pow(scale.into()))),
            Self::Julian(days, micros) => Some(days as f64 + micros as f64 / DAY as f64),
            Self::Infinite(x) => Some(x),
            Self::Null => None,
        }
    }
}

/// Runs `compute` with the named unit. It gives `None` if the type has no such unit.
fn with_unit<T>(name: &str, datatype: &str, compute: impl FnOnce(Unit) -> Option<T>) -> Result<T> {
    let unit = Unit::parse(name).ok_or_else(|| {
        invalid(format!("unit \"{name:.64}\" not recognized for type {datatype}"))
            .with_hint("use a unit such as 'year', 'day' or 'second'")
    })?;
    compute(unit).ok_or_else(|| Error::unsupported(format_args!("unit \"{name}\" for type {datatype}")))
}

pub fn of_date(name: &str, date: Date) -> Result<Field> {
    with_unit(name, "date", |unit| {
        let n = date_field(unit, date.0.into())?;
        Some(if date.is_finite() { Field::Whole(n) } else { infinite_field(unit, date.0.into()) })
    })
}

pub fn of_time(name: &str, time: Time) -> Result<Field> {
    with_unit(name, "time", |unit| clock_field(unit, time.0))
}

pub fn of_timestamp(name: &str, at: Timestamp) -> Result<Field> {
    with_unit(name, "timestamp", |unit| {
        if at.is_finite() { local_field(unit, at.0) } else { Some(infinite_field(unit, at.0)) }
    })
}

pub fn of_instant(name: &str, at: TimestampTz, zone: &Zone) -> Result<Field> {
    let offset = || i64::from(zone.offset_at(at.micros));
    with_unit(name, "timestamp with time zone", |unit| match unit {
        _ if !at.is_finite() => Some(infinite_field(unit, at.micros)),
        Unit::Zone => Some(Field::Whole(offset())),
        Unit::ZoneHour => Some(Field::Whole(offset() / 3600)),
        Unit::ZoneMinute => Some(Field::Whole(offset() / 60 % 60)),
        Unit::Epoch => local_field(unit, at.micros),
        _ => local_field(unit, zone.to_local(at.micros)),
    })
}

pub fn of_interval(name: &str, interval: Interval) -> Result<Field> {
    let months = i64::from(interval.months);
    with_unit(name, "interval", |unit| {
        Some(match (unit, unit.months()) {
            // Here a year has 365.25 days, which is 126 hours more than 12 months.
            (Unit::Epoch, _) => Field::Decimal(interval.span() + i128::from(months / 12) * i128::from(126 * HOUR), 6),
            (Unit::Day, _) => Field::Whole(interval.days.into()),
            (Unit::Month, _) => Field::Whole(months % 12),
            (Unit::Quarter, _) => Field::Whole(months % 12 / 3 + 1),
            (_, Some(length)) => Field::Whole(months / i64::from(length)),
            (_, None) => clock_field(unit, interval.micros)?,
        })
    })
}

/// The epoch is the sum of the time, the years, the months and the days, and each sum is rounded.
pub fn of_interval_in_steps(name: &str, interval: Interval) -> Result<Option<f64>> {
    if Unit::parse(name) != Some(Unit::Epoch) {
        return Ok(of_interval(name, interval)?.in_steps(name));
    }
    let parts = [(interval.months / 12, 365.25), (interval.months % 12, 30.0), (interval.days, 1.0)];
    let add = |sum: f64, (count, days): (i32, f64)| sum + days * 86_400.0 * f64::from(count);
    Ok(Some(parts.into_iter().fold(interval.micros as f64 / 1e6, add)))
}

/// Only the fields that never wrap around have a value.
fn infinite_field(unit: Unit, sign: i64) -> Field {
    let grows = unit.months() >= Some(12) || matches!(unit, Unit::IsoYear | Unit::Julian | Unit::Epoch);
    if grows { Field::Infinite(f64::INFINITY.copysign(sign as f64)) } else { Field::Null }
}

fn local_field(unit: Unit, local: i64) -> Option<Field> {
    let (days, micros) = (local.div_euclid(DAY), local.rem_euclid(DAY));
    match unit {
        Unit::Epoch => Some(Field::Decimal(i128::from(local) - i128::from(UNIX_EPOCH), 6)),
        Unit::Julian => Some(Field::Julian(days + JULIAN, micros)),
        _ => clock_field(unit, micros).or_else(|| date_field(unit, days).map(Field::Whole)),
    }
}

fn clock_field(unit: Unit, micros: i64) -> Option<Field> {
    Some(match unit {
        Unit::Microsecond => Field::Whole(micros % MINUTE),
        Unit::Millisecond => Field::Decimal((micros % MINUTE).into(), 3),
        Unit::Second => Field::Decimal((micros % MINUTE).into(), 6),
        Unit::Minute => Field::Whole(micros % HOUR / MINUTE),
        Unit::Hour => Field::Whole(micros / HOUR),
        Unit::Epoch => Field::Decimal(micros.into(), 6),
        _ => return None,
    })
}

fn date_field(unit: Unit, days: i64) -> Option<i64> {
    let Civil { year, month, day } = Civil::of(days);
    Some(match unit {
        Unit::Day => day,
        Unit::Week => iso_week(days).1,
        Unit::Month => month,
        Unit::Quarter => (month + 2) / 3,
        Unit::Year => year - i64::from(year < 1),
        Unit::Decade => year / 10,
        Unit::Century => (year + 99) / 100,
        Unit::Millennium => (year + 999) / 1000,
        Unit::Epoch => days * (DAY / SECOND) - UNIX_EPOCH / SECOND,
        Unit::Julian => days + JULIAN,
        Unit::DayOfWeek => iso_weekday(days) % 7,
        Unit::IsoDayOfWeek => iso_weekday(days),
        Unit::DayOfYear => day_of_year(days),
        Unit::IsoYear => iso_week(days).0,
        _ => return None,
    })
}

pub fn truncate(name: &str, at: Timestamp) -> Result<Timestamp> {
    if !at.is_finite() {
        return Ok(at);
    }
    Timestamp::finite(with_unit(name, "timestamp", |unit| start_of(unit, at.0))?)
}

pub fn truncate_in(name: &str, at: TimestampTz, zone: &Zone) -> Result<TimestampTz> {
    if !at.is_finite() {
        return Ok(at);
    }
    let local = zone.to_local(at.micros);
    TimestampTz::finite(with_unit(name, "timestamp with time zone", |unit| match unit.micros() {
        // The offset stays, so the two runs of a repeated hour stay apart.
        Some(length @ ..DAY) => Some(at.micros.saturating_sub(local.rem_euclid(length))),
        _ => Some(zone.to_utc(start_of(unit, local)?)),
    })?)
}

fn start_of(unit: Unit, local: i64) -> Option<i64> {
    if let Some(length) = unit.micros() {
        return Some(local.saturating_sub(local.rem_euclid(length)));
    }
    let days = local.div_euclid(DAY);
    let Civil { year, month, day } = Civil::of(days);
    let start = match unit {
        Unit::Week => monday(days),
        Unit::Month => days - day + 1,
        Unit::Quarter => month_start(year, month - (month - 1) % 3),
        Unit::Year => month_start(year, 1),
        Unit::Decade => month_start(year - year % 10, 1),
        Unit::Century => month_start(year - (year - 1).rem_euclid(100), 1),
        Unit::Millennium => month_start(year - (year - 1).rem_euclid(1000), 1),
        _ => return None,
    };
    Some(start.saturating_mul(DAY))
}

pub fn truncate_interval(name: &str, interval: Interval) -> Result<Interval> {
    with_unit(name, "interval", |unit| {
        Some(match unit.micros() {
            Some(DAY) => Interval { micros: 0, ..interval },
            Some(length) => Interval { micros: interval.micros / length * length, ..interval },
            None => Interval { months: interval.months - interval.months % unit.months()?, days: 0, micros: 0 },
        })
    })
}
