//! Sums, differences and multiples of timestamps and intervals.
//!
//! Months and days move the local date, and microseconds move the instant. Intermediate results saturate, and the range
//! check at the end refuses them.

use super::{Result, invalid};
use crate::error::{Error, SqlState};
use crate::types::Value;
use crate::types::time::calendar::{Civil, DAY, month_length, month_start};
use crate::types::time::{Date, Interval, Time, Timestamp, TimestampTz, Zone, out_of_range};

pub fn duration(time: Time) -> Interval {
    Interval { months: 0, days: 0, micros: time.0 }
}

pub fn add_days(date: Date, days: i64) -> Result<Date> {
    if date.is_finite() { Date::finite(days.saturating_add(date.0.into())) } else { Ok(date) }
}

pub fn add_to_time(time: Time, by: Interval) -> Time {
    Time((time.0 % DAY + by.micros % DAY).rem_euclid(DAY))
}

pub fn add(at: Timestamp, by: Interval) -> Result<Timestamp> {
    if at.is_finite() { Timestamp::finite(shift(at.0, by, &Zone::default())) } else { Ok(at) }
}

pub fn add_in(at: TimestampTz, by: Interval, zone: &Zone) -> Result<TimestampTz> {
    if at.is_finite() { TimestampTz::finite(shift(at.micros, by, zone)) } else { Ok(at) }
}

fn shift(mut at: i64, by: Interval, zone: &Zone) -> i64 {
    for (months, days) in [(by.months, 0), (0, by.days)].into_iter().filter(|step| *step != (0, 0)) {
        let local = zone.to_local(at);
        let day = add_months(local.div_euclid(DAY), months) + i64::from(days);
        let Some(midnight) = day.checked_mul(DAY) else { return day.saturating_mul(DAY) };
        at = zone.to_utc(midnight.saturating_add(local.rem_euclid(DAY)));
    }
    at.saturating_add(by.micros)
}

/// A day that the new month lacks becomes its last day.
fn add_months(days: i64, months: i32) -> i64 {
    if months == 0 {
        return days;
    }
    let Civil { year, month, day } = Civil::of(days);
    let month = month + i64::from(months);
    month_start(year, month) + day.min(month_length(year, month)) - 1
}

fn require_finite(a: Timestamp, b: Timestamp) -> Result<()> {
    if a.is_finite() && b.is_finite() {
        return Ok(());
    }
    Err(Error::new(SqlState::DATETIME_OVERFLOW, "cannot subtract infinite dates or timestamps")
        .with_hint("test them with isfinite()"))
}

pub fn difference(a: Timestamp, b: Timestamp) -> Result<Interval> {
    require_finite(a, b)?;
    let micros = a.0.checked_sub(b.0).ok_or_else(|| out_of_range("interval"))?;
    Interval::of(0, micros / DAY, micros % DAY)
}

/// Subtracts field by field. A borrowed month is as long as the month of the earlier date.
pub fn age(a: Timestamp, b: Timestamp) -> Result<Interval> {
    require_finite(a, b)?;
    if a < b {
        return age(b, a)?.negated();
    }
    let [late, early] = [a, b].map(|at| Civil::of(at.0.div_euclid(DAY)));
    let micros = a.0.rem_euclid(DAY) - b.0.rem_euclid(DAY);
    let days = late.day - early.day - i64::from(micros < 0);
    let months = (late.year - early.year) * 12 + late.month - early.month - i64::from(days < 0);
    let borrowed = if days < 0 { month_length(early.year, early.month) } else { 0 };
    Interval::of(months, days + borrowed, micros.rem_euclid(DAY))
}

/// Scales each field. Fractions carry into the next smaller field.
pub fn scale(interval: Interval, scaled: impl Fn(f64) -> f64) -> Result<Interval> {
    // Without rounding, a third of a month would be just under 10 days.
    let round = |x: f64| (x * 1e6).round_ties_even() / 1e6;
    let (months, days) = (scaled(interval.months.into()), scaled(interval.days.into()));
    let carry = round(months.fract() * 30.0);
    let seconds = round((days.fract() + carry - carry.trunc()) * 86_400.0);
    let whole_days = (seconds / 86_400.0).trunc();
    let micros = scaled(interval.micros as f64) + (seconds - whole_days * 86_400.0) * 1e6;
    if !micros.is_finite() {
        return Err(out_of_range("interval"));
    }
    Interval::of(months as i64, (days.trunc() + carry.trunc() + whole_days) as i64, micros.round_ties_even() as i128)
}

pub fn divide(interval: Interval, divisor: f64) -> Result<Interval> {
    if divisor == 0.0 {
        return Err(Error::new(SqlState::DIVISION_BY_ZERO, "division by zero"));
    }
    scale(interval, |x| x / divisor)
}

pub fn justify_hours(interval: Interval) -> Result<Interval> {
    let (span, day) = (Interval { months: 0, ..interval }.span(), i128::from(DAY));
    Interval::of(interval.months, span / day, span % day)
}

pub fn justify_days(interval: Interval) -> Result<Interval> {
    let days = i64::from(interval.months) * 30 + i64::from(interval.days);
    Interval::of(days / 30, days % 30, interval.micros)
}

pub fn justify(interval: Interval) -> Result<Interval> {
    let (span, day) = (interval.span(), i128::from(DAY));
    Interval::of(span / day / 30, span / day % 30, span % day)
}

pub fn bin(stride: Interval, at: Timestamp, origin: Timestamp) -> Result<Timestamp> {
    if !at.is_finite() {
        return Ok(at);
    }
    if !origin.is_finite() {
        return Err(out_of_range("origin"));
    }
    if stride.months != 0 {
        return Err(Error::unsupported("a stride with months or years").with_hint("use date_trunc()"));
    }
    match i64::try_from(stride.span()) {
        Ok(stride @ 1..) => Timestamp::finite(at.0.saturating_sub(at.0.saturating_sub(origin.0).rem_euclid(stride))),
        Ok(_) => Err(Error::new(SqlState::DATETIME_OVERFLOW, "stride must be greater than zero")),
        Err(_) => Err(out_of_range("interval")),
    }
}

/// The caller checks the range of each value. A step such as `1 month -29 days` can stand still or turn back. The
/// series then ends with a value out of range, because it might never end otherwise.
pub fn series(start: i64, stop: i64, step: Interval, zone: Zone) -> Result<impl Iterator<Item = i64>> {
    let direction = step.span().cmp(&0);
    if direction.is_eq() {
        return Err(invalid("step size cannot equal zero"));
    }
    let behind = if direction.is_gt() { i64::MIN } else { i64::MAX };
    let values = std::iter::successors(Some(start), move |at| {
        let next = Timestamp(*at).is_finite().then(|| shift(*at, step, &zone))?;
        Some(if next.cmp(at) == direction { next } else { behind })
    });
    Ok(values.take_while(move |at| at.cmp(&stop) != direction))
}

/// Whether two periods overlap. An end may be a length. The result can be known although one bound is NULL.
pub fn overlaps(bounds: [&Value; 4], zone: &Zone) -> Result<Option<bool>> {
    let is_time = bounds.iter().any(|bound| matches!(bound, Value::Time(_)));
    let is_local = bounds.iter().any(|bound| matches!(bound, Value::Timestamp(_)))
        && !bounds.iter().any(|bound| matches!(bound, Value::TimestampTz(_)));
    let zone = if is_local { &Zone::default() } else { zone };
    let periods = period(bounds[0], bounds[1], is_time, zone)?.zip(period(bounds[2], bounds[3], is_time, zone)?);
    Ok(periods.and_then(|(a, b)| {
        let ((early, early_end), (late, late_end)) = (a.min(b), a.max(b));
        if early < late && late < early_end? { Some(true) } else { early_end.and(late_end).map(|_| early == late) }
    }))
}

/// The known bounds of a period, in order.
fn period(start: &Value, end: &Value, is_time: bool, zone: &Zone) -> Result<Option<(i64, Option<i64>)>> {
    let start = bound(start, is_time, zone)?;
    let end = match (start, end) {
        (None, Value::Interval(_)) => None,
        (Some(start), Value::Interval(length)) if is_time => Some(add_to_time(Time(start), *length).0),
        (Some(start), Value::Interval(length)) => Some(add_in(TimestampTz::new(start), *length, zone)?.micros),
        _ => bound(end, is_time, zone)?,
    };
    Ok(match (start, end) {
        (Some(a), Some(b)) => Some((a.min(b), Some(a.max(b)))),
        _ => start.or(end).map(|known| (known, None)),
    })
}

fn bound(value: &Value, is_time: bool, zone: &Zone) -> Result<Option<i64>> {
    Ok(Some(match (value, is_time) {
        (Value::Null, _) => return Ok(None),
        (Value::Time(time), _) => time.0,
        (Value::Text(text), true) => Time::parse(text)?.0,
        (Value::Text(text), false) => TimestampTz::parse(text, zone)?.micros,
        (Value::Date(date), false) => date.midnight().in_zone(zone)?.micros,
        (Value::Timestamp(at), false) => at.in_zone(zone)?.micros,
        (Value::TimestampTz(at), false) => at.micros,
        _ => {
            return Err(Error::new(
                SqlState::UNDEFINED_FUNCTION,
                "OVERLAPS needs either times, or dates and timestamps",
            ));
        }
    }))
}
