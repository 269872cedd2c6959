//! `to_number`, which reads a number by a template.
//!
//! It is as lenient as PostgreSQL: a slot skips a character that is no digit, and a literal skips any character. Roman
//! numerals and exponents are refused.

use super::template::{Item, Template};
use crate::error::Error;
use crate::types::Numeric;

pub(super) fn read(text: &str, template: &str) -> Result<Option<Numeric>, Error> {
    if template.is_empty() {
        return Ok(None);
    }
    let template = &Template::parse(template)?;
    if template.is_roman() || template.has(Item::Exponent) {
        return Err(Error::unsupported("to_number with RN or EEEE"));
    }
    let mut reader = Reader { template, rest: text, sign: None, digits: String::new(), fraction: None };
    for item in &template.items {
        reader.read(*item);
    }
    let number = Numeric::parse(&reader.digits).map_err(|error| error.with_hint("the template finds no digits"))?;
    let mut number = number.fit((template.whole + template.shift) as u16 + number.scale(), number.scale() as i16)?;
    if template.has(Item::Shift) {
        number = number.times(&Numeric::from(10).power(&(-(template.shift as i64)).into())?)?;
    }
    Ok(Some(if matches!(reader.sign, Some('-' | '<')) { number.negated() } else { number }))
}

struct Reader<'t> {
    template: &'t Template,
    rest: &'t str,
    sign: Option<char>,
    digits: String,
    /// The number of digits after the point, once that is read.
    fraction: Option<usize>,
}

impl Reader<'_> {
    fn take(&mut self, fits: impl Fn(char) -> bool) -> Option<char> {
        let c = self.rest.chars().next().filter(|c| fits(*c))?;
        self.rest = &self.rest[c.len_utf8()..];
        Some(c)
    }

    fn read(&mut self, item: Item) {
        match item {
            Item::Nine | Item::Zero | Item::Point => self.slot(item),
            Item::Literal(_) => _ = self.take(|_| true),
            Item::Comma if !self.template.has(Item::Compact) => _ = self.take(|c| c == ','),
            Item::Currency => self.skip_decoration(),
            Item::Ordinal { .. } if !self.template.has(Item::Point) => (0..2).for_each(|_| self.skip_decoration()),
            Item::Minus | Item::Plus | Item::Sign => {
                match self.take(|c| c == '-' && item != Item::Plus || c == '+' && item != Item::Minus) {
                    None => self.skip_decoration(),
                    sign => self.sign = sign,
                }
            }
            _ => {}
        }
    }

    fn skip_decoration(&mut self) {
        self.take(|c| !matches!(c, '0'..='9' | '.' | ',' | '+' | '-'));
    }

    fn has_digits(&self) -> bool {
        !matches!(self.digits.as_str(), "" | ".")
    }

    fn slot(&mut self, item: Item) {
        let template = self.template;
        self.take(|c| c == ' ');
        if self.sign.is_none() && item != Item::Point && !self.has_digits() {
            self.sign = self.take(|c| matches!(c, '+' | '-') || c == '<' && template.has(Item::Brackets));
        }
        let Some(c) = self.take(|_| true) else { return };
        match c {
            '0'..='9' if self.fraction != Some(template.fraction) => self.fraction = self.fraction.map(|n| n + 1),
            '.' if template.has(Item::Point) && self.fraction.is_none() => self.fraction = Some(0),
            '+' | '-' if template.has_fixed_sign() && self.has_digits() => {
                self.sign.get_or_insert(c);
                return;
            }
            _ => return,
        }
        self.digits.push(c);
        if self.sign.is_none() && template.has(Item::Anchored) && self.has_digits() {
            self.sign = self.take(|c| matches!(c, '+' | '-'));
        }
    }
}
