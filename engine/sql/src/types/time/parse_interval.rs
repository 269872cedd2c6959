//! Reads intervals: with units (`1 day 2 hours ago`), as in standard SQL (`1-2 3 4:05`), or as in ISO 8601 (`P1DT2H`).
//!
//! A sign applies only to its own field, except in the style `sql_standard`. The fraction of a unit carries into smaller units.

use super::calendar::{Clock, DAY, HOUR, MINUTE, SECOND};
use super::parse::{Parsed, Problem};
use super::scanner::{Scanner, number};
use super::unit::Unit;
use super::{Interval, Result};

impl Interval {
    pub fn parse(text: &str) -> Result<Self> {
        Self::read(text, Sum::default())
    }

    /// How standard SQL reads a text, if it differs: a leading minus applies to all fields, unless another one has a sign.
    pub(crate) fn parse_standard(text: &str) -> Result<Option<Self>> {
        let Some(rest) = text.trim_start_matches([' ', '@']).strip_prefix('-') else { return Ok(None) };
        if rest.split_whitespace().any(|field| field.starts_with(['+', '-'])) {
            return Ok(None);
        }
        let (own, standard) = (Self::parse(text)?, Self::read(text, Sum { is_negative: true, ..Sum::default() })?);
        Ok(((own.months, own.days, own.micros) != (standard.months, standard.days, standard.micros))
            .then_some(standard))
    }

    fn read(text: &str, mut sum: Sum) -> Result<Self> {
        match text.strip_prefix('P') {
            Some(rest) => sum.read_iso(rest),
            None => sum.read_fields(Scanner(text)),
        }
        .map_err(|problem| problem.error(text, "interval"))?;
        Self::of(sum.months, sum.days, sum.micros)
    }
}

struct Amount {
    sign: i64,
    whole: i64,
    fraction: Option<f64>,
}

impl Amount {
    fn read(text: &mut Scanner<'_>) -> Parsed<Self> {
        let sign = text.sign();
        text.spaces();
        let (digits, fraction) = (text.digits(), text.fraction());
        let whole = match digits {
            "" => fraction.map(|_| 0).ok_or(Problem::Syntax)?,
            _ => digits.parse().map_err(|_| Problem::Range)?,
        };
        Ok(Self { sign, whole, fraction })
    }
}

/// Each unit occurs at most once, so the sums cannot overflow.
#[derive(Default)]
struct Sum {
    months: i128,
    days: i128,
    micros: i128,
    /// A bit for each unit.
    seen: u32,
    /// Whether all fields are negative, whatever their signs are.
    is_negative: bool,
}

impl Sum {
    fn read_fields(&mut self, mut text: Scanner<'_>) -> Parsed {
        text.spaces();
        text.eat("@");
        while text.next_field().is_some() {
            if text.eat("ago") {
                (self.months, self.days, self.micros) = (-self.months, -self.days, -self.micros);
                break;
            }
            self.read_field(&mut text)?;
        }
        if self.seen == 0 || text.next_field().is_some() { Err(Problem::Syntax) } else { Ok(()) }
    }

    fn read_field(&mut self, text: &mut Scanner<'_>) -> Parsed {
        let mut amount = Amount::read(text)?;
        if self.is_negative {
            amount.sign = -1;
        }
        if amount.fraction.is_none() && text.eat(":") {
            return self.add_clock(amount.sign, text.clock(amount.whole));
        }
        if amount.fraction.is_none() && text.eat("-") {
            let whole @ ..12 = number(text.digits()) else { return Err(Problem::Range) };
            self.add(&amount, Unit::Year)?;
            return self.add(&Amount { whole, ..amount }, Unit::Month);
        }
        text.spaces();
        let unit = match text.word() {
            "" if text.0.is_empty() => Unit::Second,
            "" if starts_with_hours(*text) => Unit::Day,
            name => Unit::parse(name).ok_or(Problem::Syntax)?,
        };
        self.add(&amount, unit)
    }

    fn read_iso(&mut self, text: &str) -> Parsed {
        if text.is_empty() {
            return Err(Problem::Syntax);
        }
        let (date, time) = text.split_once('T').unwrap_or((text, ""));
        self.read_iso_part(date, "-", &[("Y", Unit::Year), ("M", Unit::Month), ("D", Unit::Day), ("W", Unit::Week)])?;
        self.read_iso_part(time, ":", &[("H", Unit::Hour), ("M", Unit::Minute), ("S", Unit::Second)])
    }

    /// Either all numbers have a letter, or their positions tell their units.
    fn read_iso_part(&mut self, part: &str, separator: &str, units: &[(&str, Unit)]) -> Parsed {
        let has_letters = part.ends_with(char::is_alphabetic);
        let is_compact = part.len() == 2 * units.len() && part.bytes().all(|c| c.is_ascii_digit());
        if is_compact {
            let all = number(part);
            let mut fields = [all / 10_000, all / 100 % 100, all % 100].into_iter().zip(units);
            return fields
                .try_for_each(|(whole, (_, unit))| self.add(&Amount { sign: 1, whole, fraction: None }, *unit));
        }
        let (mut text, mut positions) = (Scanner(part), units.iter().take(3));
        while !text.0.is_empty() {
            let amount = Amount::read(&mut text)?;
            let unit = if has_letters {
                units.iter().find(|(letter, _)| text.eat(letter))
            } else {
                positions.next().filter(|_| text.0.is_empty() || text.eat(separator))
            };
            self.add(&amount, unit.ok_or(Problem::Syntax)?.1)?;
        }
        Ok(())
    }

    fn claim(&mut self, unit: Unit) -> Parsed {
        let before = self.seen;
        self.seen |= 1 << unit as u32;
        if self.seen == before { Err(Problem::Syntax) } else { Ok(()) }
    }

    fn add_clock(&mut self, sign: i64, Clock { hour, minute, micros }: Clock) -> Parsed {
        if minute > 59 || micros > 61 * SECOND {
            return Err(Problem::Range);
        }
        self.micros += i128::from(sign) * (i128::from(hour) * i128::from(HOUR) + i128::from(minute * MINUTE + micros));
        [Unit::Hour, Unit::Minute, Unit::Second, Unit::Millisecond, Unit::Microsecond]
            .into_iter()
            .try_for_each(|unit| self.claim(unit))
    }

    fn add(&mut self, amount: &Amount, unit: Unit) -> Parsed {
        let whole = i128::from(amount.sign * amount.whole);
        let fraction = amount.sign as f64 * amount.fraction.unwrap_or(0.0);
        match (unit, unit.months(), unit.micros()) {
            (Unit::Day, ..) => self.add_days(whole, fraction),
            (Unit::Week, ..) => self.add_days(whole * 7, fraction * 7.0),
            (Unit::Month, ..) => {
                self.months += whole;
                self.add_days(0, fraction * 30.0);
            }
            (_, Some(months @ 12..), _) => {
                self.months += whole * i128::from(months) + (fraction * f64::from(months)).round_ties_even() as i128;
            }
            (_, _, Some(micros)) => self.add_micros(whole * i128::from(micros), fraction * micros as f64),
            _ => return Err(Problem::Syntax),
        }
        self.claim(unit)
    }

    fn add_days(&mut self, whole: i128, more: f64) {
        self.days += whole + more as i128;
        self.add_micros(0, more.fract() * DAY as f64);
    }

    /// Halves round towards zero.
    fn add_micros(&mut self, whole: i128, more: f64) {
        self.micros += whole + more as i128 + more.fract().round_ties_even() as i128;
    }
}

fn starts_with_hours(mut text: Scanner<'_>) -> bool {
    let has_number = Amount::read(&mut text).is_ok();
    text.spaces();
    has_number && (text.eat(":") || Unit::parse(text.word()) == Some(Unit::Hour))
}
