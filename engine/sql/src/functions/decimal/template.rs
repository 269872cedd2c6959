//! Templates for numbers, such as `FM9,990.00`, which `to_char` and `to_number` share.
//!
//! A template becomes a list of items and a summary of them. Only the locale C exists.

use crate::error::{Error, SqlState};

/// The maximum length of a template, in bytes. It keeps the digits within the scale of NUMERIC.
const MAX_TEMPLATE: usize = 16_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Item {
    Nine,
    Zero,
    Point,
    Comma,
    Currency,
    /// A sign next to the digits.
    Anchored,
    Minus,
    Plus,
    Sign,
    Brackets,
    Roman {
        is_lower: bool,
    },
    Ordinal {
        is_lower: bool,
    },
    Shift,
    Exponent,
    Compact,
    /// PostgreSQL accepts these, and gives them no meaning.
    Ignored,
    Literal(char),
}

#[derive(Default)]
pub(super) struct Template {
    pub items: Vec<Item>,
    /// The number of digits before the point or `V`.
    pub whole: usize,
    pub fraction: usize,
    /// The number of digits after `V`.
    pub shift: usize,
    /// The first digit before the point that shows a leading zero.
    pub zeros_from: Option<usize>,
    /// The number of digits up to the last `0`.
    pub zeros_to: usize,
    /// The number of digits before an `S` that precedes the point.
    pub before_anchor: Option<usize>,
    /// The kinds of items so far, without literals.
    seen: Vec<Item>,
}

impl Template {
    pub(super) fn parse(mut text: &str) -> Result<Self, Error> {
        if text.len() > MAX_TEMPLATE {
            let message = format!("a template has {} bytes, at most {MAX_TEMPLATE} are allowed", text.len());
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let (mut template, mut is_quoted) = (Self::default(), false);
        loop {
            if !is_quoted && let Some((item, length)) = keyword(text) {
                template.push(item)?;
                text = &text[length..];
                continue;
            }
            let mut chars = text.chars();
            match chars.next() {
                None => return Ok(template),
                Some('"') => is_quoted = !is_quoted,
                Some('\\') if is_quoted || chars.as_str().starts_with('"') => {
                    template.items.push(Item::Literal(chars.next().unwrap_or('\\')));
                }
                Some(c) => template.items.push(Item::Literal(c)),
            }
            text = chars.as_str();
        }
    }

    pub(super) fn has(&self, item: Item) -> bool {
        self.seen.contains(&item)
    }

    pub(super) fn is_roman(&self) -> bool {
        self.seen.iter().any(|item| matches!(item, Item::Roman { .. }))
    }

    /// Whether a sign has a column of its own.
    pub(super) fn has_fixed_sign(&self) -> bool {
        self.has(Item::Minus) || self.has(Item::Plus) || self.has(Item::Sign)
    }

    fn push(&mut self, item: Item) -> Result<(), Error> {
        if let Some(rule) = self.seen.iter().find_map(|earlier| conflict(*earlier, item)) {
            return Err(Error::new(SqlState::SYNTAX_ERROR, format!("invalid template for a number: {rule}")));
        }
        match item {
            Item::Nine if self.has(Item::Shift) => self.shift += 1,
            Item::Nine | Item::Zero if self.has(Item::Point) => self.fraction += 1,
            Item::Nine => self.whole += 1,
            Item::Zero => {
                self.zeros_from.get_or_insert(self.whole);
                self.whole += 1;
            }
            Item::Anchored if !self.has(Item::Point) => self.before_anchor = Some(self.whole),
            _ => {}
        }
        if item == Item::Zero {
            self.zeros_to = self.whole + self.fraction;
        }
        if !self.has(item) {
            self.seen.push(item);
        }
        self.items.push(item);
        Ok(())
    }
}

/// The keyword at the start, and its length. It is all in upper case or all in lower case.
fn keyword(text: &str) -> Option<(Item, usize)> {
    let is_lower = text.starts_with(char::is_lowercase);
    [4, 2, 1].into_iter().find_map(|length| {
        let item = match text.get(..length)? {
            "9" => Item::Nine,
            "0" => Item::Zero,
            "." | "D" | "d" => Item::Point,
            "," | "G" | "g" => Item::Comma,
            "L" | "l" => Item::Currency,
            "S" | "s" => Item::Anchored,
            "MI" | "mi" => Item::Minus,
            "PL" | "pl" => Item::Plus,
            "SG" | "sg" => Item::Sign,
            "PR" | "pr" => Item::Brackets,
            "RN" | "rn" => Item::Roman { is_lower },
            "TH" | "th" => Item::Ordinal { is_lower },
            "V" | "v" => Item::Shift,
            "EEEE" | "eeee" => Item::Exponent,
            "FM" | "fm" => Item::Compact,
            "B" | "b" | "C" | "c" | "SP" | "sp" => Item::Ignored,
            _ => return None,
        };
        Some((item, length))
    })
}

/// The rule that two items break in this order.
fn conflict(earlier: Item, later: Item) -> Option<&'static str> {
    use Item::{Anchored, Brackets, Compact, Exponent, Minus, Nine, Plus, Point, Roman, Shift, Sign, Zero};
    Some(match (earlier, later) {
        (Exponent, _) => "EEEE must be last",
        (Brackets, Nine | Zero) => "PR must follow all digits",
        (Point, Point) => "there must be only one decimal point",
        (Point, Shift) | (Shift, Point) => "V excludes a decimal point",
        (Anchored, Anchored | Minus | Plus | Sign | Brackets) | (Minus | Plus | Sign | Brackets, Anchored) => {
            "S excludes other signs"
        }
        (Minus | Plus | Sign, Brackets) => "PR excludes other signs",
        (Compact | Anchored | Brackets | Minus | Plus | Sign | Roman { .. } | Shift, Exponent) => {
            "EEEE allows only digits and a decimal point"
        }
        _ => return None,
    })
}
