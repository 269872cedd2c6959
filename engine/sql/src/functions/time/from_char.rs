//! `to_date` and `to_timestamp`: reads a text by a template.
//!
//! It is as lenient as PostgreSQL. Any separator matches any other, spaces are skipped, and the text may end early. The
//! year must be given, because its default of 1 BC is out of range.

use super::template::{Item, Part, Pattern, Token, Tokens, is_separator};
use super::{Result, make};
use crate::error::{Error, SqlState};
use crate::types::time::calendar::{Clock, JULIAN, SECOND, monday, month_start};
use crate::types::time::scanner::Scanner;
use crate::types::time::{Date, Timestamp, Zone, out_of_range, round_micros};

/// The local time, and the zone if the text has one.
pub fn read(text: &str, template: &str) -> Result<(Timestamp, Option<Zone>)> {
    let mut reader = Reader { text, rest: Scanner(text), is_exact: false, skipped: 0, parts: Parts::default() };
    let mut tokens = Tokens::new(template)?.peekable();
    if !Scanner(template).eat("FX") {
        reader.skip_spaces();
    }
    while let Some(token) = tokens.next().filter(|_| !reader.rest.0.is_empty()) {
        reader.read(token, tokens.peek())?;
    }
    let parts = reader.parts;
    let local = round_micros(parts.date()?.midnight().0 + parts.time()?, parts.precision.unwrap_or(6));
    Ok((Timestamp::finite(local)?, parts.zone()?))
}

fn malformed(message: impl Into<String>) -> Error {
    Error::new(SqlState::INVALID_DATETIME_FORMAT, message)
}

struct Reader<'a> {
    text: &'a str,
    rest: Scanner<'a>,
    is_exact: bool,
    /// How many more characters the text had since the last field than the template.
    skipped: isize,
    parts: Parts,
}

impl Reader<'_> {
    fn skip_spaces(&mut self) {
        if !self.is_exact {
            self.skipped += self.rest.spaces() as isize;
        }
    }

    fn read(&mut self, token: Token<'_>, next: Option<&Token<'_>>) -> Result<()> {
        match token {
            Token::Item(item) => {
                let digits_follow =
                    matches!(
                        next,
                        Some(Token::Literal('0'..='9') | Token::Item(Item { pattern: Pattern::Number(..), .. }))
                    ) && !matches!(next, Some(Token::Item(Item { pattern: Pattern::Number(Part::ZoneHour, _), .. })));
                self.is_exact |= item.pattern == Pattern::Exact;
                self.skip_spaces();
                self.read_item(item, digits_follow && item.is_padded && item.ordinal.is_none())?;
                if item.ordinal.is_some() {
                    self.rest.take(2, |_| true);
                }
                self.skipped = 0;
                self.skip_spaces();
            }
            Token::Separator(_) if !self.is_exact => {
                self.skipped -= isize::from(self.rest.take(1, |c| is_separator(char::from(*c))).is_empty());
            }
            Token::Literal(_) if self.skipped > 0 => self.skipped -= 1,
            _ => _ = self.rest.next_char(),
        }
        Ok(())
    }

    fn read_item(&mut self, item: Item<'_>, has_fixed_width: bool) -> Result<()> {
        let (start, name) = (self.rest.0, item.spelling);
        let (part, value) = match item.pattern {
            Pattern::Number(part, digits) => (part, self.read_number(part, digits, has_fixed_width)),
            Pattern::Name(part, names, most) => (part, self.read_name(names, most)),
            Pattern::YearWithComma => {
                let thousands = self.integer(None).filter(|_| self.rest.eat(","));
                (Part::Year, thousands.zip(self.integer(Some(3))).map(|(thousands, rest)| thousands * 1000 + rest))
            }
            Pattern::ZoneName | Pattern::Offset => {
                return Err(Error::unsupported(format_args!("reading the pattern \"{name}\"")).with_hint("use TZH:TZM"));
            }
            Pattern::Exact => return Ok(()),
        };
        if let (Pattern::Number(_, digits), true) = (item.pattern, name.starts_with(['F', 'f'])) {
            self.parts.precision = Some(digits as u8);
        }
        let value = value.ok_or_else(|| malformed(format!("invalid value \"{start:.20}\" for \"{name}\"")))?;
        match self.parts.values[part as usize].replace(value) {
            Some(old) if old != 0 && old != value => Err(malformed(format!("conflicting values for \"{name}\""))),
            _ => Ok(()),
        }
    }

    fn read_name(&mut self, names: &[&str], most: usize) -> Option<i64> {
        let names = names.iter().map(|name| name.get(..most).unwrap_or(name)).zip(1..);
        let (name, value) =
            names.filter(|(name, _)| Scanner(self.rest.0).eat(name)).max_by_key(|(name, _)| name.len())?;
        self.rest.eat(name);
        Some(value)
    }

    fn read_number(&mut self, part: Part, digits: usize, has_fixed_width: bool) -> Option<i64> {
        if part == Part::ZoneHour {
            // A separator of the template may have taken the sign.
            let lost_minus = self.skipped > 0 && self.text[..self.text.len() - self.rest.0.len()].ends_with('-');
            self.parts.is_west = !self.rest.eat("+") && (self.rest.eat("-") || lost_minus);
        }
        let before = self.rest.0.len();
        let value = self.integer(has_fixed_width.then_some(digits))?;
        let length = before - self.rest.0.len();
        Some(match part {
            Part::Fraction => value * 10_i64.pow(6 - length.min(6) as u32),
            // A short year is the one nearest to 2020.
            Part::Year | Part::IsoYear if digits < 4 && length < 4 => {
                self.parts.has_short_year = digits <= 2;
                match value {
                    70..100 => value + 1900,
                    520.. => value + 1000,
                    _ => value + 2000,
                }
            }
            _ => value,
        })
    }

    /// The result is small enough for all arithmetic on the parts.
    fn integer(&mut self, width: Option<usize>) -> Option<i64> {
        self.rest.spaces();
        let sign = self.rest.sign();
        let digits = self.rest.take(width.unwrap_or(usize::MAX), u8::is_ascii_digit);
        let is_complete = width.map_or(!digits.is_empty(), |width| digits.len() == width);
        is_complete.then(|| sign * i64::from(digits.parse().unwrap_or(i32::MAX)))
    }
}

#[derive(Default)]
struct Parts {
    values: [Option<i64>; Part::ZoneMinute as usize + 1],
    has_short_year: bool,
    is_west: bool,
    precision: Option<u8>,
}

impl Parts {
    /// PostgreSQL takes a zero for a missing field.
    fn get(&self, part: Part) -> Option<i64> {
        self.values[part as usize].filter(|value| *value != 0)
    }

    fn has_any(&self, parts: &[Part]) -> bool {
        parts.iter().any(|part| self.values[*part as usize].is_some())
    }

    fn year(&self) -> Result<i64> {
        let year = match (self.get(Part::Year).or(self.get(Part::IsoYear)), self.get(Part::Century)) {
            (Some(year), Some(century)) if self.has_short_year => (century - 1) * 100 + (year - 1) % 100 + 1,
            (Some(year), _) => year,
            (None, Some(century)) => (century - 1) * 100 + 1,
            (None, None) => {
                return Err(
                    Error::unsupported("a date without a year").with_hint("add a year, or cast the text to time")
                );
            }
        };
        Ok(if self.get(Part::Era) == Some(2) { -year } else { year })
    }

    fn date(&self) -> Result<Date> {
        if let Some(day) = self.get(Part::Julian) {
            return Date::finite(day - JULIAN);
        }
        if self.has_any(&[Part::IsoYear, Part::IsoWeek, Part::IsoDayOfYear, Part::IsoWeekday])
            && self.has_any(&[Part::Year, Part::Month, Part::Week, Part::WeekOfMonth, Part::Day, Part::DayOfYear])
        {
            return Err(malformed("the template mixes ISO weeks and Gregorian dates")
                .with_hint("use IYYY with IW, and YYYY with MM"));
        }
        let year = self.year()?;
        let weekday = self.get(Part::IsoWeekday).or(self.get(Part::Weekday).map(|day| (day + 5) % 7 + 1)).unwrap_or(1);
        let first_day = |week| self.get(week).map(|week| (week - 1) * 7 + 1);
        if let Some(day) = first_day(Part::IsoWeek).map(|day| day + weekday - 1).or(self.get(Part::IsoDayOfYear)) {
            return Date::finite(monday(month_start(year, 1) + 3) + day - 1);
        }
        let (month, day) = (self.get(Part::Month), first_day(Part::WeekOfMonth).or(self.get(Part::Day)));
        match first_day(Part::Week).or(self.get(Part::DayOfYear)).filter(|_| month.is_none() || day.is_none()) {
            Some(day) if day < 1 || month_start(year, 1) + day > month_start(year + 1, 1) => {
                Err(out_of_range("day of year"))
            }
            Some(day) => Date::finite(month_start(year, 1) + day - 1),
            None => make::date(year, month.unwrap_or(1), day.unwrap_or(1)),
        }
    }

    fn time(&self) -> Result<i64> {
        let clock = Clock::of(self.get(Part::SecondOfDay).unwrap_or(0) * SECOND);
        let mut hour = self.get(Part::Hour).or(self.get(Part::Hour12)).unwrap_or(clock.hour);
        if self.has_any(&[Part::Hour12, Part::Meridiem]) {
            if !(1..=12).contains(&hour) {
                return Err(malformed(format!("hour {hour} is not valid for the 12-hour clock")).with_hint("use HH24"));
            }
            hour = hour % 12 + if self.get(Part::Meridiem) == Some(2) { 12 } else { 0 };
        }
        let minute = self.get(Part::Minute).unwrap_or(clock.minute);
        let second = self.get(Part::Second).unwrap_or(clock.micros / SECOND);
        let fraction = self.get(Part::Fraction).unwrap_or(0);
        let time = Clock { hour, minute, micros: second * SECOND + fraction }.time_of_day();
        time.filter(|_| hour < 24 && second < 60 && (0..SECOND).contains(&fraction)).ok_or_else(|| out_of_range("time"))
    }

    fn zone(&self) -> Result<Option<Zone>> {
        let parts = [Part::ZoneHour, Part::ZoneMinute];
        let [hours @ 0..16, minutes @ 0..60] = parts.map(|part| self.get(part).unwrap_or(0)) else {
            return Err(out_of_range("time zone offset"));
        };
        let seconds = (hours * 3600 + minutes * 60) as i32;
        Ok(self.has_any(&parts).then(|| Zone::fixed(if self.is_west { -seconds } else { seconds })))
    }
}
