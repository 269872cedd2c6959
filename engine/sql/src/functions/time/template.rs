//! Splits the templates of `to_char`, `to_date` and `to_timestamp` into patterns and literal characters.
//!
//! Names are always English, so the prefix `TM` only removes their padding.

use super::Result;
use crate::error::{Error, SqlState};
use crate::types::time::calendar::{MONTHS, WEEKDAYS};
use crate::types::time::scanner::Scanner;

/// Bounds the time and the result of one call.
const MAX_TEMPLATE: usize = 1 << 16;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Part {
    Era,
    Century,
    Year,
    IsoYear,
    Quarter,
    Month,
    Week,
    IsoWeek,
    WeekOfMonth,
    Day,
    DayOfYear,
    IsoDayOfYear,
    Weekday,
    IsoWeekday,
    Julian,
    Meridiem,
    Hour,
    Hour12,
    Minute,
    Second,
    SecondOfDay,
    Fraction,
    ZoneHour,
    ZoneMinute,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Pattern {
    /// With its number of digits.
    Number(Part, usize),
    /// With the names for the values from 1, and their width. Longer names are cut.
    Name(Part, &'static [&'static str], usize),
    YearWithComma,
    ZoneName,
    Offset,
    /// `FX`: the input has no further spaces.
    Exact,
}

static ROMAN: [&str; 12] = ["I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII"];

/// The pattern with this name, in upper case.
fn pattern(name: &[u8]) -> Option<Pattern> {
    use Pattern::{Name, Number};
    Some(match name {
        b"AD" | b"BC" => Name(Part::Era, &["AD", "BC"], 2),
        b"A.D." | b"B.C." => Name(Part::Era, &["A.D.", "B.C."], 4),
        b"AM" | b"PM" => Name(Part::Meridiem, &["AM", "PM"], 2),
        b"A.M." | b"P.M." => Name(Part::Meridiem, &["A.M.", "P.M."], 4),
        b"MONTH" => Name(Part::Month, &MONTHS, 9),
        b"MON" => Name(Part::Month, &MONTHS, 3),
        b"RM" => Name(Part::Month, &ROMAN, 4),
        b"DAY" => Name(Part::Weekday, &WEEKDAYS, 9),
        b"DY" => Name(Part::Weekday, &WEEKDAYS, 3),
        b"CC" => Number(Part::Century, 2),
        b"YYYY" | b"YYY" | b"YY" | b"Y" => Number(Part::Year, name.len()),
        b"IYYY" | b"IYY" | b"IY" | b"I" => Number(Part::IsoYear, name.len()),
        b"Q" => Number(Part::Quarter, 1),
        b"MM" => Number(Part::Month, 2),
        b"WW" => Number(Part::Week, 2),
        b"IW" => Number(Part::IsoWeek, 2),
        b"W" => Number(Part::WeekOfMonth, 1),
        b"DD" => Number(Part::Day, 2),
        b"DDD" => Number(Part::DayOfYear, 3),
        b"IDDD" => Number(Part::IsoDayOfYear, 3),
        b"D" => Number(Part::Weekday, 1),
        b"ID" => Number(Part::IsoWeekday, 1),
        b"J" => Number(Part::Julian, 1),
        b"HH24" => Number(Part::Hour, 2),
        b"HH12" | b"HH" => Number(Part::Hour12, 2),
        b"MI" => Number(Part::Minute, 2),
        b"SS" => Number(Part::Second, 2),
        b"SSSS" | b"SSSSS" => Number(Part::SecondOfDay, name.len()),
        b"MS" => Number(Part::Fraction, 3),
        b"US" => Number(Part::Fraction, 6),
        [b'F', b'F', digits @ b'1'..=b'6'] => Number(Part::Fraction, usize::from(digits - b'0')),
        b"TZH" => Number(Part::ZoneHour, 2),
        b"TZM" => Number(Part::ZoneMinute, 2),
        b"Y,YYY" => Pattern::YearWithComma,
        b"TZ" => Pattern::ZoneName,
        b"OF" => Pattern::Offset,
        b"FX" => Pattern::Exact,
        _ => return None,
    })
}

/// A pattern with its modifiers.
#[derive(Clone, Copy)]
pub struct Item<'a> {
    pub pattern: Pattern,
    pub spelling: &'a str,
    pub is_padded: bool,
    /// `TH` or `th`.
    pub ordinal: Option<&'a str>,
}

#[derive(Clone, Copy)]
pub enum Token<'a> {
    Item(Item<'a>),
    Separator(char),
    /// A letter, a digit, or any character in quotes.
    Literal(char),
}

pub fn is_separator(c: char) -> bool {
    c.is_ascii_punctuation() || c.is_ascii_whitespace()
}

pub struct Tokens<'a> {
    rest: Scanner<'a>,
    is_quoted: bool,
}

impl<'a> Tokens<'a> {
    pub fn new(template: &'a str) -> Result<Self> {
        if template.len() > MAX_TEMPLATE {
            let message = format!("the template is longer than {MAX_TEMPLATE} bytes");
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        Ok(Self { rest: Scanner(template), is_quoted: false })
    }

    fn modifier(&mut self, spellings: [&'static str; 2]) -> Option<&'static str> {
        spellings.into_iter().find(|spelling| self.rest.0.starts_with(spelling) && self.rest.eat(spelling))
    }

    fn item(&mut self) -> Option<Item<'a>> {
        self.rest.peek().filter(u8::is_ascii_alphabetic)?;
        let is_filled = self.modifier(["FM", "fm"]).is_some();
        let is_translated = !is_filled && self.modifier(["TM", "tm"]).is_some();
        let text = self.rest.0;
        let upper: [u8; 5] = std::array::from_fn(|i| text.as_bytes().get(i).map_or(0, u8::to_ascii_uppercase));
        let (pattern, spelling) = (1..=upper.len()).rev().find_map(|length| {
            let (pattern, spelling) = (pattern(&upper[..length])?, text.get(..length)?);
            let is_mixed = spelling.contains(char::is_lowercase) && spelling.contains(char::is_uppercase);
            (!is_mixed || matches!(spelling, "Month" | "Mon" | "Day" | "Dy")).then_some((pattern, spelling))
        })?;
        self.rest.eat(spelling);
        let is_padded = !(is_filled || (is_translated && matches!(pattern, Pattern::Name(.., 9))));
        Some(Item { pattern, spelling, is_padded, ordinal: self.modifier(["TH", "th"]) })
    }
}

impl<'a> Iterator for Tokens<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        loop {
            if !self.is_quoted
                && let Some(item) = self.item()
            {
                return Some(Token::Item(item));
            }
            let c = match self.rest.next_char()? {
                '"' => {
                    self.is_quoted = !self.is_quoted;
                    continue;
                }
                '\\' if self.is_quoted || self.rest.peek() == Some(b'"') => self.rest.next_char().unwrap_or('\\'),
                c => c,
            };
            return Some(if !self.is_quoted && is_separator(c) { Token::Separator(c) } else { Token::Literal(c) });
        }
    }
}
