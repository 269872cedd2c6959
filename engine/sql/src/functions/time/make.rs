//! Builds dates, times, intervals and zones from numbers.

use super::{Result, invalid};
use crate::types::time::calendar::{Civil, Clock, MINUTE, SECOND, UNIX_EPOCH};
use crate::types::time::{Date, Interval, Time, Timestamp, TimestampTz, Zone, out_of_range, round_micros};

fn micros(seconds: f64) -> Option<i64> {
    i64::try_from((seconds * 1e6).round_ties_even() as i128).ok().filter(|_| !seconds.is_nan())
}

pub fn date(year: i64, month: i64, day: i64) -> Result<Date> {
    let days = Civil { year, month, day }.days();
    Date::finite(days.ok_or_else(|| out_of_range(&format!("date {year}-{month:02}-{day:02}")))?)
}

pub fn time(hour: i64, minute: i64, seconds: f64) -> Result<Time> {
    let micros = micros(seconds).filter(|micros| *micros <= MINUTE);
    let time = micros.and_then(|micros| Clock { hour, minute, micros }.time_of_day());
    time.map(Time).ok_or_else(|| out_of_range(&format!("time {hour}:{minute:02}:{seconds:02}")))
}

pub fn timestamp([year, month, day, hour, minute]: [i64; 5], seconds: f64) -> Result<Timestamp> {
    Timestamp::finite(date(year, month, day)?.midnight().0 + time(hour, minute, seconds)?.0)
}

pub fn interval(fields: [i64; 6], seconds: f64) -> Result<Interval> {
    let [years, months, weeks, days, hours, minutes] = fields.map(i128::from);
    let micros = i128::from(micros(seconds).ok_or_else(|| out_of_range("interval"))?);
    Interval::of(years * 12 + months, weeks * 7 + days, (hours * 60 + minutes) * i128::from(MINUTE) + micros)
}

pub fn from_unix_seconds(seconds: f64) -> Result<TimestampTz> {
    if seconds.is_infinite() {
        return Ok(TimestampTz::new(seconds as i64));
    }
    TimestampTz::finite(micros(seconds + (UNIX_EPOCH / SECOND) as f64).ok_or_else(|| out_of_range("timestamp"))?)
}

pub fn rounded(at: TimestampTz, digits: i64) -> Result<TimestampTz> {
    let digits = u8::try_from(digits.min(6)).map_err(|_| invalid("the precision must not be negative"))?;
    Ok(TimestampTz::new(round_micros(at.micros, digits)))
}

pub fn zone(offset: Interval) -> Result<Zone> {
    if offset.months != 0 || offset.days != 0 {
        return Err(invalid(format!("the time zone offset \"{offset}\" must not have months or days")));
    }
    i32::try_from(offset.micros / SECOND).map(Zone::fixed).map_err(|_| out_of_range("time zone offset"))
}
