//! `to_char` for timestamps and intervals. An infinite value or an empty template gives NULL.

use std::fmt::{self, Write};

use super::Result;
use super::template::{Item, Part, Pattern, Token, Tokens};
use crate::error::{Error, SqlState};
use crate::types::time::calendar::{
    Civil, DAY, HOUR, JULIAN, MINUTE, SECOND, day_of_year, iso_week, iso_weekday, month_start,
};
use crate::types::time::{Interval, Offset, Timestamp, Zone};

pub fn instant(utc: i64, zone: &Zone, template: &str) -> Result<Option<String>> {
    if !Timestamp(utc).is_finite() {
        return Ok(None);
    }
    let local = zone.to_local(utc);
    let days = local.div_euclid(DAY);
    Source { civil: Civil::of(days), days, micros: local.rem_euclid(DAY), instant: Some((utc, zone)) }.format(template)
}

pub fn interval(Interval { months, days, micros }: Interval, template: &str) -> Result<Option<String>> {
    let civil = Civil { year: (months / 12).into(), month: (months % 12).into(), day: days.into() };
    Source { civil, days: month_start(civil.year, civil.month) + civil.day - 1, micros, instant: None }.format(template)
}

struct Source<'a> {
    civil: Civil,
    days: i64,
    micros: i64,
    /// `None` for an interval.
    instant: Option<(i64, &'a Zone)>,
}

impl Source<'_> {
    fn format(&self, template: &str) -> Result<Option<String>> {
        let mut out = String::with_capacity(template.len());
        for token in Tokens::new(template)? {
            match token {
                Token::Separator(c) | Token::Literal(c) => out.push(c),
                Token::Item(item) => self.write(&mut out, item).map_err(|fmt::Error| {
                    let message = format!("the pattern \"{}\" is not valid for an interval", item.spelling);
                    Error::new(SqlState::INVALID_DATETIME_FORMAT, message).with_hint("add the interval to a date first")
                })?,
            }
        }
        Ok((!template.is_empty()).then_some(out))
    }

    /// Fails only if the pattern needs a date, and the source is an interval.
    fn write(&self, out: &mut String, item: Item<'_>) -> fmt::Result {
        let start = out.len();
        let instant = self.instant.ok_or(fmt::Error);
        let offset = || instant.map(|(utc, zone)| zone.offset_at(utc));
        match item.pattern {
            Pattern::Number(Part::ZoneHour, _) => {
                write!(out, "{}{:02}", if offset()? < 0 { '-' } else { '+' }, offset()?.abs() / 3600)?;
            }
            Pattern::Number(Part::ZoneMinute, _) => write!(out, "{:02}", offset()?.abs() / 60 % 60)?,
            Pattern::Number(part, digits) => return self.write_number(out, item, part, digits),
            Pattern::YearWithComma => {
                write!(out, "{},{:03}", self.civil.year / 1000, self.civil.year % 1000)?;
                write_ordinal(out, item, self.civil.year);
                return Ok(());
            }
            Pattern::Name(Part::Month, _, 3 | 9) if instant.is_err() => return Err(fmt::Error),
            Pattern::Name(part, names, most) => {
                let index = match self.value(part).ok_or(fmt::Error)? {
                    0 if self.civil.year == 0 => return Ok(()),
                    0 if self.civil.year < 0 => 0,
                    n => (n - i64::from(n >= 0)).rem_euclid(names.len() as i64),
                };
                let width = if item.is_padded { most } else { 0 };
                write!(out, "{:width$.most$}", names[index as usize])?;
            }
            Pattern::ZoneName => out.push_str(&instant.map(|(utc, zone)| zone.abbreviation_at(utc))?),
            Pattern::Offset => {
                write!(out, "{}", Offset(offset()? / 60 * 60))?;
                if !item.is_padded && out[start + 1..].starts_with('0') {
                    out.remove(start + 1);
                }
            }
            Pattern::Exact => {}
        }
        match_case(&mut out[start..], item.spelling);
        Ok(())
    }

    fn write_number(&self, out: &mut String, item: Item<'_>, part: Part, digits: usize) -> fmt::Result {
        let value = self.value(part).ok_or(fmt::Error)?;
        let shown = match part {
            Part::Fraction => value / 10_i64.pow(6 - digits as u32),
            Part::Year | Part::IsoYear if digits < 4 => value % 10_i64.pow(digits as u32),
            _ => value,
        };
        // In PostgreSQL, the sign counts as a digit in some fields.
        let width = match part {
            Part::Fraction => digits,
            _ if !item.is_padded || digits == 1 || part == Part::SecondOfDay => 0,
            Part::Day | Part::DayOfYear | Part::Week => digits,
            Part::Hour12 => digits + usize::from(self.micros <= -HOUR),
            _ => digits + usize::from(value < 0),
        };
        if part != Part::Quarter || self.civil.month != 0 {
            write!(out, "{shown:0width$}")?;
            write_ordinal(out, item, shown);
        }
        Ok(())
    }

    fn value(&self, part: Part) -> Option<i64> {
        let Self { civil: Civil { year, month, day }, days, micros, instant } = *self;
        let day_of_year = || if instant.is_some() { day_of_year(days) } else { (year * 12 + month) * 30 + day };
        Some(match part {
            Part::Era | Part::Weekday | Part::IsoWeekday if instant.is_none() => return None,
            Part::ZoneHour | Part::ZoneMinute => return None,
            Part::Era => 1 + i64::from(year < 1),
            Part::Century if instant.is_none() => year / 100,
            Part::Century => (year + 99) / 100,
            Part::Year if instant.is_some() && year < 1 => 1 - year,
            Part::Year => year,
            Part::IsoYear => iso_week(days).0,
            Part::Quarter => (month - 1) / 3 + 1,
            Part::Month => month,
            Part::Week => (day_of_year() - 1) / 7 + 1,
            Part::IsoWeek => iso_week(days).1,
            Part::WeekOfMonth => (day - 1) / 7 + 1,
            Part::Day => day,
            Part::DayOfYear => day_of_year(),
            Part::IsoDayOfYear => (iso_week(days).1 - 1) * 7 + iso_weekday(days),
            Part::Weekday => iso_weekday(days) % 7 + 1,
            Part::IsoWeekday => iso_weekday(days),
            Part::Julian => days + JULIAN,
            Part::Meridiem => 1 + i64::from(micros % DAY >= 12 * HOUR),
            Part::Hour => micros / HOUR,
            Part::Hour12 if micros / HOUR % 12 == 0 => 12,
            Part::Hour12 => micros / HOUR % 12,
            Part::Minute => micros % HOUR / MINUTE,
            Part::Second => micros % MINUTE / SECOND,
            Part::SecondOfDay => micros / SECOND,
            Part::Fraction => micros % SECOND,
        })
    }
}

fn write_ordinal(out: &mut String, item: Item<'_>, n: i64) {
    let Some(spelling) = item.ordinal else { return };
    let start = out.len();
    out.push_str(match (n.abs() / 10 % 10, n.abs() % 10) {
        (1, _) => "th",
        (_, 1) => "st",
        (_, 2) => "nd",
        (_, 3) => "rd",
        _ => "th",
    });
    match_case(&mut out[start..], spelling);
}

fn match_case(text: &mut str, spelling: &str) {
    if !spelling.contains(char::is_lowercase) {
        text.make_ascii_uppercase();
    } else if !spelling.contains(char::is_uppercase) {
        text.make_ascii_lowercase();
    }
}
