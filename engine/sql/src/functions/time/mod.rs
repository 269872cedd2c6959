//! Operators and functions for dates, times and intervals.
//!
//! The entry for `timestamptz` comes first, because PostgreSQL prefers that type for an untyped literal. Only entries
//! with a caller depend on the session's zone or the transaction's time. Nothing here reads a clock.

mod arithmetic;
mod fields;
mod from_char;
mod make;
mod template;
mod to_char;

use super::{Argument, Output, Scalar, functions, mismatch};
use crate::error::{Error, SqlState};
use crate::types::DataType;
use crate::types::Value;
use crate::types::special::TimeTz;
use crate::types::time::unit::Unit;
use crate::types::time::{Timestamp, TimestampTz, Zone};
use arithmetic::{add, add_days, add_in, add_to_time, age, bin, difference, duration, overlaps, scale, series};

type Result<T> = std::result::Result<T, Error>;

fn invalid(message: impl Into<String>) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

/// The signatures of OVERLAPS that need no time zone, and so are immutable.
pub(super) static OVERLAPS: &[Scalar] = {
    const INSTANT: Argument = Argument::Is(DataType::TimestampTz);
    const LOCAL: Argument = Argument::Is(DataType::Timestamp);
    const TIME: Argument = Argument::Is(DataType::Time);
    const LENGTH: Argument = Argument::Is(DataType::Interval);
    const fn of(bounds: &'static [Argument]) -> Scalar {
        Scalar::general("overlaps", bounds, None, Output::Is(DataType::Boolean), |args| match *args {
            [a, a_end, b, b_end] => Ok(overlaps([a, a_end, b, b_end], &Zone::default())?.into()),
            _ => Err(mismatch("overlaps", args)),
        })
    }
    &[
        of(&[INSTANT; 4]),
        of(&[LOCAL; 4]),
        of(&[LOCAL, LENGTH, LOCAL, LENGTH]),
        of(&[LOCAL, LENGTH, LOCAL, LOCAL]),
        of(&[LOCAL, LOCAL, LOCAL, LENGTH]),
        of(&[TIME; 4]),
        of(&[TIME, LENGTH, TIME, LENGTH]),
        of(&[TIME, LENGTH, TIME, TIME]),
        of(&[TIME, TIME, TIME, LENGTH]),
    ]
};

pub(super) static FUNCTIONS: &[Scalar] = functions! {
    "+"(a: Interval, b: Interval) -> Interval = a.plus(b)?;
    "+"[caller](at: TimestampTz, by: Interval) -> TimestampTz = add_in(at, by, caller.zone()?)?;
    "+"[caller](by: Interval, at: TimestampTz) -> TimestampTz = add_in(at, by, caller.zone()?)?;
    "+"(at: Timestamp, by: Interval) -> Timestamp = add(at, by)?;
    "+"(by: Interval, at: Timestamp) -> Timestamp = add(at, by)?;
    "+"(time: Time, by: Interval) -> Time = add_to_time(time, by);
    "+"(by: Interval, time: Time) -> Time = add_to_time(time, by);
    "+"(date: Date, days: Integer) -> Date = add_days(date, days)?;
    "+"(days: Integer, date: Date) -> Date = add_days(date, days)?;
    "+"(date: Date, by: Interval) -> Timestamp = add(date.midnight(), by)?;
    "+"(by: Interval, date: Date) -> Timestamp = add(date.midnight(), by)?;
    "+"(date: Date, time: Time) -> Timestamp = add(date.midnight(), duration(time))?;
    "+"(time: Time, date: Date) -> Timestamp = add(date.midnight(), duration(time))?;
    "-"(a: Interval) -> Interval = a.negated()?;
    "-"(a: Interval, b: Interval) -> Interval = a.minus(b)?;
    "-"(a: TimestampTz, b: TimestampTz) -> Interval = difference(Timestamp(a.micros), Timestamp(b.micros))?;
    "-"(a: Timestamp, b: Timestamp) -> Interval = difference(a, b)?;
    "-"(a: Date, b: Date) -> Int4 = i64::from(difference(a.midnight(), b.midnight())?.days);
    "-"(a: Time, b: Time) -> Interval = duration(a).minus(duration(b))?;
    "-"[caller](at: TimestampTz, by: Interval) -> TimestampTz = add_in(at, by.negated()?, caller.zone()?)?;
    "-"(at: Timestamp, by: Interval) -> Timestamp = add(at, by.negated()?)?;
    "-"(date: Date, days: Integer) -> Date = add_days(date, days.saturating_neg())?;
    "-"(date: Date, by: Interval) -> Timestamp = add(date.midnight(), by.negated()?)?;
    "-"(time: Time, by: Interval) -> Time = add_to_time(time, by.negated()?);
    "*"(interval: Interval, factor: Float) -> Interval = scale(interval, |x| x * factor)?;
    "*"(factor: Float, interval: Interval) -> Interval = scale(interval, |x| x * factor)?;
    "/"(interval: Interval, divisor: Float) -> Interval = arithmetic::divide(interval, divisor)?;

    "now"[caller]() -> TimestampTz, total = caller.now()?;
    "transaction_timestamp"[caller]() -> TimestampTz = caller.now()?;
    "current_timestamp"[caller]() -> TimestampTz, total = caller.now()?;
    "current_timestamp"[caller](digits: Integer) -> TimestampTz, total = make::rounded(caller.now()?, digits)?;
    "current_date"[caller]() -> Date, total = caller.now()?.local(caller.zone()?)?.date();
    "current_time"[caller]() -> TimeTz = TimeTz::at(caller.now()?, caller.zone()?)?;
    "current_time"[caller](digits: Integer) -> TimeTz =
        TimeTz::at(make::rounded(caller.now()?, digits)?, caller.zone()?)?;
    "localtime"[caller]() -> Time = caller.now()?.local(caller.zone()?)?.time();
    "localtime"[caller](digits: Integer) -> Time = make::rounded(caller.now()?, digits)?.local(caller.zone()?)?.time();
    "localtimestamp"[caller]() -> Timestamp = caller.now()?.local(caller.zone()?)?;
    "localtimestamp"[caller](digits: Integer) -> Timestamp =
        make::rounded(caller.now()?, digits)?.local(caller.zone()?)?;

    "extract"[caller](field: Text, at: TimestampTz) -> Numeric =
        fields::of_instant(field, at, caller.zone()?)?.numeric()?;
    "extract"(field: Text, at: Timestamp) -> Numeric = fields::of_timestamp(field, at)?.numeric()?;
    "extract"(field: Text, date: Date) -> Numeric = fields::of_date(field, date)?.numeric()?;
    "extract"(field: Text, time: Time) -> Numeric = fields::of_time(field, time)?.numeric()?;
    "extract"(field: Text, interval: Interval) -> Numeric = fields::of_interval(field, interval)?.numeric()?;
    "date_part"[caller](field: Text, at: TimestampTz) -> Float = fields::of_instant(field, at, caller.zone()?)?.float();
    "date_part"(field: Text, at: Timestamp) -> Float = fields::of_timestamp(field, at)?.float();
    "date_part"(field: Text, date: Date) -> Float = fields::of_timestamp(field, date.midnight())?.float();
    "date_part"(field: Text, time: Time) -> Float = fields::of_time(field, time)?.float();
    "date_part"(field: Text, interval: Interval) -> Float = fields::of_interval(field, interval)?.float();
    "date_trunc"[caller](unit: Text, at: TimestampTz) -> TimestampTz = fields::truncate_in(unit, at, caller.zone()?)?;
    "date_trunc"(unit: Text, at: TimestampTz, zone: Text) -> TimestampTz =
        fields::truncate_in(unit, at, &Zone::lookup(zone)?)?;
    "date_trunc"(unit: Text, at: Timestamp) -> Timestamp = fields::truncate(unit, at)?;
    "date_trunc"(unit: Text, interval: Interval) -> Interval = fields::truncate_interval(unit, interval)?;
    "date_bin"(stride: Interval, at: TimestampTz, origin: TimestampTz) -> TimestampTz =
        TimestampTz::new(bin(stride, Timestamp(at.micros), Timestamp(origin.micros))?.0);
    "date_bin"(stride: Interval, at: Timestamp, origin: Timestamp) -> Timestamp = bin(stride, at, origin)?;

    "age"[caller](a: TimestampTz, b: TimestampTz) -> Interval =
        age(a.local(caller.zone()?)?, b.local(caller.zone()?)?)?;
    "age"(a: Timestamp, b: Timestamp) -> Interval = age(a, b)?;
    "age"[caller](at: TimestampTz) -> Interval =
        age(caller.now()?.local(caller.zone()?)?.date().midnight(), at.local(caller.zone()?)?)?;
    "age"[caller](at: Timestamp) -> Interval = age(caller.now()?.local(caller.zone()?)?.date().midnight(), at)?;
    "justify_hours"(interval: Interval) -> Interval = arithmetic::justify_hours(interval)?;
    "justify_days"(interval: Interval) -> Interval = arithmetic::justify_days(interval)?;
    "justify_interval"(interval: Interval) -> Interval = arithmetic::justify(interval)?;
    "isfinite"(at: TimestampTz) -> Boolean = at.is_finite();
    "isfinite"(at: Timestamp) -> Boolean = at.is_finite();
    "isfinite"(date: Date) -> Boolean = date.is_finite();
    "isfinite"(_interval: Interval) -> Boolean = true;
    "timezone"(zone: Text, at: TimestampTz) -> Timestamp = at.local(&Zone::lookup(zone)?)?;
    "timezone"(zone: Text, at: Timestamp) -> TimestampTz = at.in_zone(&Zone::lookup(zone)?)?;
    "timezone"(offset: Interval, at: TimestampTz) -> Timestamp = at.local(&make::zone(offset)?)?;
    "timezone"(offset: Interval, at: Timestamp) -> TimestampTz = at.in_zone(&make::zone(offset)?)?;
    "overlaps"[caller](a: Any, a_end: Any, b: Any, b_end: Any) -> Boolean, with_nulls =
        overlaps([a, a_end, b, b_end], caller.zone()?)?;
    "generate_series" Rows [caller](start: TimestampTz, stop: TimestampTz, step: Interval) -> TimestampTz, stable =
        series(start.micros, stop.micros, step, caller.zone()?.clone())?.map(|at| Ok(TimestampTz::finite(at)?.into()));
    "generate_series" Rows (start: Timestamp, stop: Timestamp, step: Interval) -> Timestamp =
        series(start.0, stop.0, step, Zone::default())?.map(|at| Ok(Timestamp::finite(at)?.into()));

    "make_date"(year: Integer, month: Integer, day: Integer) -> Date = make::date(year, month, day)?;
    "make_time"(hour: Integer, minute: Integer, seconds: Float) -> Time = make::time(hour, minute, seconds)?;
    "make_timestamp"(y: Integer, mon: Integer, d: Integer, h: Integer, min: Integer, s: Float) -> Timestamp =
        make::timestamp([y, mon, d, h, min], s)?;
    "make_timestamptz"[caller](y: Integer, mon: Integer, d: Integer, h: Integer, min: Integer, s: Float)
        -> TimestampTz = make::timestamp([y, mon, d, h, min], s)?.in_zone(caller.zone()?)?;
    "make_timestamptz"(y: Integer, mon: Integer, d: Integer, h: Integer, min: Integer, s: Float, zone: Text)
        -> TimestampTz, stable = make::timestamp([y, mon, d, h, min], s)?.in_zone(&Zone::parse_suffix(zone)?)?;
    "make_interval"(y: Integer, mon: Integer, w: Integer, d: Integer, h: Integer, min: Integer, s: Float) -> Interval =
        make::interval([y, mon, w, d, h, min], s)?;
    "to_timestamp"(seconds: Float) -> TimestampTz = make::from_unix_seconds(seconds)?;

    "to_char"[caller](at: TimestampTz, template: Text) -> Text =
        to_char::instant(at.micros, caller.zone()?, template)?;
    "to_char"(at: Timestamp, template: Text) -> Text, stable = to_char::instant(at.0, &Zone::fixed(0), template)?;
    "to_char"(interval: Interval, template: Text) -> Text, stable = to_char::interval(interval, template)?;
    "to_date"(text: Text, template: Text) -> Date, stable = from_char::read(text, template)?.0.date();
    "to_timestamp"[caller](text: Text, template: Text) -> TimestampTz = match from_char::read(text, template)? {
        (local, Some(zone)) => local.in_zone(&zone)?,
        (local, None) => local.in_zone(caller.zone()?)?,
    };
};

/// The twins of `date_part` that round where PostgreSQL does.
pub(super) static IN_STEPS: &[Scalar] = functions! {
    "date_part"[caller](field: Text, at: TimestampTz) -> Float = fields::of_instant(field, at, caller.zone()?)?.in_steps(field);
    "date_part"(field: Text, at: Timestamp) -> Float = fields::of_timestamp(field, at)?.in_steps(field);
    "date_part"(field: Text, time: Time) -> Float = fields::of_time(field, time)?.in_steps(field);
    "date_part"(field: Text, interval: Interval) -> Float = fields::of_interval_in_steps(field, interval)?;
};

/// Whether a signature of `date_part` can differ from its twin for a field. `None` is a field that is not constant.
pub(super) fn may_round(function: &Scalar, field: Option<&Value>) -> bool {
    let Some(Value::Text(field)) = field else { return true };
    match Unit::parse(field) {
        Some(Unit::Epoch) => function.arguments.contains(&Argument::Is(DataType::Interval)),
        unit => matches!(unit, Some(Unit::Second | Unit::Millisecond)),
    }
}
