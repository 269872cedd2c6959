//! `to_char` of numbers.
//!
//! The number is rounded and printed plainly first. Its characters then fill the slots of the template, which are the
//! digits and the point. A number that is too large shows as `#`.

use std::fmt::Write;

use super::template::{Item, Template};
use crate::error::{Error, SqlState};
use crate::types::Numeric;

pub(super) fn of_numeric(x: &Numeric, template: &str) -> Result<String, Error> {
    let template = Template::parse(template)?;
    if template.is_roman() {
        return fill(&template, &roman(x.to_i64().unwrap_or(0)));
    }
    if !template.has(Item::Exponent) {
        return fill(&template, &shifted(x, template.shift as i64, template.fraction)?);
    }
    if x.is_nan() {
        return Ok(not_finite(&template));
    }
    Ok(scientific(&shifted(x, -x.exponent(), template.fraction)?, x.exponent()))
}

/// Prints `x * 10^exponent` at a scale.
fn shifted(x: &Numeric, exponent: i64, scale: usize) -> Result<String, Error> {
    let mut rounded = x.round(scale as i64 + exponent)?;
    if exponent != 0 && !x.is_nan() {
        rounded = match exponent {
            ..0 => rounded.round(scale as i64)?.divided_by(&Numeric::parse(&format!("1e{}", -exponent))?)?,
            _ => rounded.times(&Numeric::parse(&format!("1e{exponent}"))?)?,
        };
    }
    Ok(rounded.round(scale as i64)?.to_string())
}

pub(super) fn of_float(x: f64, template: &str) -> Result<String, Error> {
    let mut template = Template::parse(template)?;
    if template.is_roman() {
        return fill(&template, &roman(x.round_ties_even() as i64));
    }
    if template.has(Item::Exponent) {
        return Ok(match format!("{x:.*e}", template.fraction).split_once('e') {
            Some((mantissa, exponent)) => scientific(mantissa, exponent.parse().unwrap_or(0)),
            None => not_finite(&template),
        });
    }
    let x = x * libm::pow(10.0, template.shift as f64);
    let print = |x: f64, scale: usize| format!("{x:.scale$}").replace("inf", "Infinity");
    template.fraction = template.fraction.min((f64::DIGITS as usize).saturating_sub(print(x.abs(), 0).len()));
    fill(&template, &print(x, template.fraction))
}

fn scientific(mantissa: &str, exponent: i64) -> String {
    format!("{}{mantissa}e{exponent:+03}", if mantissa.starts_with('-') { "" } else { " " })
}

fn not_finite(template: &Template) -> String {
    format!(" {}", hashes(template.whole, template.fraction + "e+00".len()))
}

fn hashes(whole: usize, fraction: usize) -> String {
    format!("{0:#<whole$}.{0:#<fraction$}", "")
}

fn roman(mut n: i64) -> String {
    if !(1..4000).contains(&n) {
        return "#".repeat(15);
    }
    let mut numeral = String::new();
    let values = [1000, 900, 500, 400, 100, 90, 50, 40, 10, 9, 5, 4, 1];
    for (letters, value) in "M CM D CD C XC L XL X IX V IV I".split(' ').zip(values) {
        numeral.extend(std::iter::repeat_n(letters, (n / value) as usize));
        n %= value;
    }
    numeral
}

fn ordinal(digits: &str) -> Result<&'static str, Error> {
    match digits.as_bytes() {
        [.., b'1', _] | [.., b'0' | b'4'..=b'9'] => Ok("TH"),
        [.., b'1'] => Ok("ST"),
        [.., b'2'] => Ok("ND"),
        [.., b'3'] => Ok("RD"),
        _ => Err(Error::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("{digits} has no ordinal suffix"))),
    }
}

fn fill(template: &Template, number: &str) -> Result<String, Error> {
    let mut writer = Writer::new(template, number);
    for item in &template.items {
        writer.write(*item)?;
    }
    writer.text.truncate(writer.cut.unwrap_or(usize::MAX));
    Ok(writer.text)
}

struct Writer<'t> {
    template: &'t Template,
    /// The number without its sign.
    digits: String,
    is_negative: bool,
    /// The number of slots before the first digit.
    padding: usize,
    /// The last character of `digits` that `FM` keeps.
    last: Option<usize>,
    /// The sign before the first digit, until it is written.
    opening: &'static str,
    closing: &'static str,
    /// The number of slots that are filled.
    filled: usize,
    is_after_digit: bool,
    text: String,
    /// PostgreSQL ends the text where the digits run out.
    cut: Option<usize>,
}

impl<'t> Writer<'t> {
    fn new(template: &'t Template, number: &str) -> Self {
        let (is_negative, digits) = (number.starts_with('-'), number.trim_start_matches('-'));
        let whole = template.whole + template.shift;
        let (digits, padding) = match whole.checked_sub(digits.find('.').unwrap_or(digits.len())) {
            // The zero of 0.5 needs a slot too.
            None if !template.is_roman() => (hashes(whole, template.fraction), 0),
            padding => (digits.to_string(), padding.unwrap_or(0)),
        };
        let last = (template.has(Item::Compact) && template.has(Item::Point) && digits.contains('.')).then(|| {
            (digits.trim_end_matches('0').len() - 1)
                .max(template.zeros_to.saturating_sub(padding))
                .min(digits.len() - 1)
        });
        let (opening, closing) = signs(template, is_negative);
        Self {
            template,
            digits,
            is_negative,
            padding,
            last,
            opening,
            closing,
            filled: 0,
            is_after_digit: false,
            text: String::new(),
            cut: None,
        }
    }

    fn write(&mut self, item: Item) -> Result<(), Error> {
        let (start, is_roman) = (self.text.len(), self.template.is_roman());
        match item {
            Item::Nine | Item::Zero | Item::Point if !is_roman => self.slot(item),
            Item::Literal(c) => self.text.push(c),
            Item::Currency => self.text.push(' '),
            Item::Comma if self.is_after_digit => self.text.push(','),
            Item::Minus | Item::Sign if self.is_negative => self.text.push('-'),
            Item::Plus | Item::Sign if !self.is_negative && !is_roman => self.text.push('+'),
            Item::Comma | Item::Minus | Item::Plus => self.blank(),
            Item::Roman { .. } => {
                let width = if self.template.has(Item::Compact) { 0 } else { 15 };
                let _ = write!(self.text, "{:>width$}", self.digits);
            }
            Item::Ordinal { .. } if is_roman || self.is_negative || self.digits.starts_with('#') => {}
            Item::Ordinal { .. } if !self.template.has(Item::Point) => self.text.push_str(ordinal(&self.digits)?),
            _ => {}
        }
        if matches!(item, Item::Roman { is_lower: true } | Item::Ordinal { is_lower: true }) {
            self.text[start..].make_ascii_lowercase();
        }
        Ok(())
    }

    fn blank(&mut self) {
        if !self.template.has(Item::Compact) {
            self.text.push(' ');
        }
    }

    fn slot(&mut self, item: Item) {
        let template = self.template;
        let place = self.filled.checked_sub(self.padding);
        self.is_after_digit = false;
        match place {
            None if template.zeros_from.is_some_and(|from| from <= self.filled) => self.digit(b'0'),
            None => self.blank(),
            Some(place) => self.character(place, item),
        }
        self.filled += 1;
        let slots = template.whole + template.shift + template.fraction + usize::from(template.has(Item::Point));
        if self.filled == self.last.map_or(slots, |last| self.padding + last + 1) {
            self.text.push_str(self.closing);
        }
    }

    fn character(&mut self, place: usize, item: Item) {
        // 0.5 shows as `.5`, but `FM` never leaves a bare point.
        let hides_zero = self.template.zeros_from.is_none() && self.template.fraction > 0 && self.last != Some(1);
        match self.digits.as_bytes().get(place) {
            Some(b'.') => self.text.extend([std::mem::take(&mut self.opening), "."]),
            _ if item != Item::Zero && self.last.is_some_and(|last| place > last) => {}
            Some(b'0') if place == 0 && hides_zero => self.blank(),
            Some(digit) => self.digit(*digit),
            None => self.cut = self.cut.or(Some(self.text.len())),
        }
    }

    fn digit(&mut self, digit: u8) {
        self.text.push_str(std::mem::take(&mut self.opening));
        self.text.push(digit.into());
        self.is_after_digit = true;
    }
}

/// What stands directly before and after the digits.
fn signs(template: &Template, is_negative: bool) -> (&'static str, &'static str) {
    let blank = if template.has(Item::Compact) { "" } else { " " };
    if template.has(Item::Minus) || template.has(Item::Sign) {
        ("", "")
    } else if template.has(Item::Anchored) {
        let sign = if is_negative { "-" } else { "+" };
        let leads = template.before_anchor.is_some_and(|digits| digits < template.whole + template.shift);
        if leads { (sign, "") } else { ("", sign) }
    } else if template.has(Item::Brackets) {
        if is_negative { ("<", ">") } else { (blank, blank) }
    } else {
        (if is_negative { "-" } else { blank }, "")
    }
}
