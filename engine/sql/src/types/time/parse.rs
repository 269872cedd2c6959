//! Reads dates, times and timestamps.
//!
//! One pass collects the fields in any order, without allocation. Each type then takes the fields that it needs. An
//! ambiguous date has its month first. Words such as `now` need a transaction, so the caller handles them.

use super::calendar::{Civil, Clock, DAY, JULIAN, MONTHS, UNIX_EPOCH, WEEKDAYS, month_start};
use super::scanner::{Scanner, lowercase, number};
use super::{Date, Result, Time, Timestamp, TimestampTz, Zone};
use crate::error::{Error, SqlState};

impl Date {
    pub fn parse(text: &str) -> Result<Self> {
        if let Some(timestamp) = special(text) {
            return Ok(timestamp.date());
        }
        Self::finite(read(text, "date")?.0)
    }
}

impl Time {
    pub fn parse(text: &str) -> Result<Self> {
        Self::parse_with_context(text).map(|(time, ..)| time)
    }

    /// Also returns the date and the zone, if the text has them.
    pub(crate) fn parse_with_context(text: &str) -> Result<(Self, Option<Date>, Option<Zone>)> {
        let mut fields = Fields { date_is_optional: true, ..Fields::default() };
        let time = fields.read(text).and_then(|()| {
            let days = (fields.date_parts() > 0).then(|| fields.days()).transpose()?;
            fields.clock.ok_or(Problem::Syntax)?;
            Ok((Self(fields.time()?), days.and_then(|days| Date::finite(days).ok()), fields.zone))
        });
        time.map_err(|problem| problem.error(text, "time"))
    }
}

impl Timestamp {
    pub fn parse(text: &str) -> Result<Self> {
        if let Some(timestamp) = special(text) {
            return Ok(timestamp);
        }
        let (days, time, _) = read(text, "timestamp")?;
        Self::finite(days * DAY + time)
    }
}

impl TimestampTz {
    /// `zone` applies if the text names none.
    pub fn parse(text: &str, zone: &Zone) -> Result<Self> {
        if let Some(timestamp) = special(text) {
            return Ok(Self::new(timestamp.0));
        }
        let (days, time, named) = read(text, "timestamp with time zone")?;
        Timestamp(days * DAY + time).in_zone(named.as_ref().unwrap_or(zone))
    }
}

fn special(text: &str) -> Option<Timestamp> {
    match lowercase(text.trim_ascii(), &mut [0; 9]) {
        b"infinity" => Some(Timestamp::INFINITY),
        b"-infinity" => Some(Timestamp::NEG_INFINITY),
        b"epoch" => Some(Timestamp(UNIX_EPOCH)),
        _ => None,
    }
}

/// The day, the time of day and the zone.
fn read(text: &str, datatype: &str) -> Result<(i64, i64, Option<Zone>)> {
    let mut fields = Fields::default();
    let parts = fields.read(text).and_then(|()| Ok((fields.days()?, fields.time()?, fields.zone)));
    parts.map_err(|problem| problem.error(text, datatype))
}

pub(super) enum Problem {
    Syntax,
    Range,
    Zone(Box<Error>),
}

pub(super) type Parsed<T = ()> = std::result::Result<T, Problem>;

impl Problem {
    pub(super) fn error(self, text: &str, datatype: &str) -> Error {
        let (state, message) = match self {
            Self::Syntax => (SqlState::INVALID_DATETIME_FORMAT, format!("invalid input syntax for type {datatype}")),
            Self::Range => (SqlState::DATETIME_OVERFLOW, "date/time field value out of range".to_owned()),
            Self::Zone(error) => return *error,
        };
        Error::new(state, format!("{message}: \"{text:.256}\"")).with_hint(match datatype {
            "date" => "write it like '2024-12-31'",
            "time" => "write it like '23:59:59'",
            "interval" => "write it like '1 day 2 hours'",
            _ => "write it like '2024-12-31 23:59:59'",
        })
    }
}

fn set_once<T>(field: &mut Option<T>, value: T) -> Parsed {
    if field.replace(value).is_none() { Ok(()) } else { Err(Problem::Syntax) }
}

#[derive(Default)]
struct Fields<'a> {
    date_is_optional: bool,
    /// The numbers of the date as they are written, because their lengths tell which is the year.
    numbers: [&'a str; 3],
    count: usize,
    named_month: Option<i64>,
    julian: Option<i32>,
    clock: Option<Clock>,
    is_pm: Option<bool>,
    is_bc: Option<bool>,
    zone: Option<Zone>,
}

impl<'a> Fields<'a> {
    fn read(&mut self, text: &'a str) -> Parsed {
        let mut text = Scanner(text);
        while let Some(next) = text.next_field() {
            match next {
                b'0'..=b'9' => self.read_number(&mut text)?,
                b'+' | b'-' => set_once(&mut self.zone, read_offset(&mut text)?)?,
                _ => self.read_word(&mut text)?,
            }
        }
        Ok(())
    }

    fn date_parts(&self) -> usize {
        self.count + usize::from(self.named_month.is_some())
    }

    fn read_number(&mut self, text: &mut Scanner<'a>) -> Parsed {
        let digits = text.digits();
        if text.eat(":") {
            return set_once(&mut self.clock, text.clock(number(digits)));
        }
        let is_first = self.date_parts() == 0;
        let is_time = self.date_parts() >= 3
            || (self.date_is_optional && is_first && text.0.matches(['-', '/']).nth(1).is_none());
        match digits.len() {
            4 | 6 if is_time => {
                let micros = text.seconds(number(&digits[4..]));
                set_once(&mut self.clock, Clock { hour: number(&digits[..2]), minute: number(&digits[2..4]), micros })?;
            }
            length @ 6.. if is_first => {
                self.numbers = [&digits[length - 4..length - 2], &digits[length - 2..], &digits[..length - 4]];
                self.count = 3;
            }
            _ => {
                *self.numbers.get_mut(self.count).ok_or(Problem::Syntax)? = digits;
                self.count += 1;
                self.skip_separator(text);
            }
        }
        Ok(())
    }

    /// After a whole date, a hyphen starts an offset.
    fn skip_separator(&self, text: &mut Scanner<'_>) {
        if self.date_parts() < 3 {
            text.take(1, |c| matches!(c, b'-' | b'/' | b'.'));
        }
    }

    fn read_word(&mut self, text: &mut Scanner<'a>) -> Parsed {
        let start = *text;
        let word = text.word();
        let abbreviates = |name: &&str| word.len() >= 3 && Scanner(name).eat(word);
        match lowercase(word, &mut [0; 8]) {
            b"t" if text.peek().is_some_and(|c| c.is_ascii_digit()) => Ok(()),
            b"at" | b"on" => Ok(()),
            half @ (b"am" | b"pm") => set_once(&mut self.is_pm, half == b"pm"),
            era @ (b"ad" | b"bc") => set_once(&mut self.is_bc, era == b"bc"),
            b"allballs" => set_once(&mut self.clock, Clock::default()),
            b"j" => set_once(&mut self.julian, text.digits().parse().map_err(|_| Problem::Syntax)?),
            _ if WEEKDAYS.iter().any(abbreviates) => Ok(()),
            _ => {
                if let Some(index) = MONTHS.iter().position(abbreviates) {
                    set_once(&mut self.named_month, index as i64 + 1)?;
                    self.skip_separator(text);
                    return Ok(());
                }
                *text = start;
                set_once(&mut self.zone, read_zone(text)?)
            }
        }
    }

    fn days(&self) -> Parsed<i64> {
        let (year, month, day) = match (&self.numbers[..self.count], self.named_month, self.julian) {
            (&[year, month, day], None, None) if year.len() > 2 => (year, number(month), day),
            (&[month, day, year], None, None) => (year, number(month), day),
            (&[year, day], Some(month), None) if year.len() > 2 => (year, month, day),
            (&[day, year], Some(month), None) => (year, month, day),
            (&[year, day], None, None) if year.len() == 4 && day.len() == 3 && (1..=366).contains(&number(day)) => {
                return Ok(month_start(self.year(year)?, 1) + number(day) - 1);
            }
            ([], None, Some(day)) => return Civil::of(i64::from(day) - JULIAN).days().ok_or(Problem::Range),
            _ => return Err(Problem::Syntax),
        };
        Civil { year: self.year(year)?, month, day: number(day) }.days().ok_or(Problem::Range)
    }

    fn year(&self, digits: &str) -> Parsed<i64> {
        match (number(digits), self.is_bc == Some(true)) {
            (year, false) if digits.len() <= 2 => Ok(year + if year < 70 { 2000 } else { 1900 }),
            (0, _) => Err(Problem::Range),
            (year, is_bc) => Ok(if is_bc { 1 - year } else { year }),
        }
    }

    fn time(&self) -> Parsed<i64> {
        let mut clock = self.clock.unwrap_or_default();
        if let Some(is_pm) = self.is_pm {
            if clock.hour > 12 {
                return Err(Problem::Range);
            }
            clock.hour = clock.hour % 12 + 12 * i64::from(is_pm);
        }
        clock.time_of_day().ok_or(Problem::Range)
    }
}

fn read_zone(text: &mut Scanner<'_>) -> Parsed<Zone> {
    let name = text.take(usize::MAX, |c| c.is_ascii_alphanumeric() || b"/_+-:".contains(c));
    Zone::lookup(name).map_err(|error| if name.contains('/') { Problem::Zone(error.into()) } else { Problem::Syntax })
}

/// `+h`, `+hhmm` or `+h:m:s`, east of UTC.
fn read_offset(text: &mut Scanner<'_>) -> Parsed<Zone> {
    let sign = text.sign();
    text.spaces();
    let digits = text.digits();
    let [minutes, seconds] = [(); 2].map(|()| text.eat(":").then(|| number(text.digits())));
    let (hours, minutes, seconds) = match (digits.len(), number(digits)) {
        (0, _) => return Err(Problem::Syntax),
        (3.., both) if minutes.is_none() => (both / 100, both % 100, 0),
        (_, hours) => (hours, minutes.unwrap_or(0), seconds.unwrap_or(0)),
    };
    if hours > 15 || minutes > 59 || seconds > 59 {
        return Err(Problem::Range);
    }
    Ok(Zone::fixed((sign * (hours * 3600 + minutes * 60 + seconds)) as i32))
}

impl Zone {
    /// A zone as at the end of a timestamp. Unlike in POSIX rules, a bare offset counts to the east.
    pub(crate) fn parse_suffix(text: &str) -> Result<Self> {
        let mut rest = Scanner(text);
        match read_offset(&mut rest) {
            Ok(zone) if rest.0.is_empty() => Ok(zone),
            Err(Problem::Range) => Err(super::out_of_range("time zone offset")),
            _ => Self::lookup(text),
        }
    }
}
