//! Reads the numbers and words that dates, times and intervals consist of. It does not allocate.

use super::calendar::{Clock, SECOND};

/// `word` in lower case, or nothing if it is longer than the buffer.
pub fn lowercase<'a>(word: &str, buffer: &'a mut [u8]) -> &'a [u8] {
    let Some(buffer) = buffer.get_mut(..word.len()) else { return &[] };
    buffer.copy_from_slice(word.as_bytes());
    buffer.make_ascii_lowercase();
    buffer
}

/// The value of ASCII digits. It saturates, so range checks refuse what is too long.
pub fn number(digits: &str) -> i64 {
    digits.bytes().fold(0_i64, |n, digit| n.saturating_mul(10).saturating_add(i64::from(digit & 15)))
}

/// The text that is not read yet.
#[derive(Clone, Copy)]
pub struct Scanner<'a>(pub &'a str);

impl<'a> Scanner<'a> {
    pub fn peek(self) -> Option<u8> {
        self.0.bytes().next()
    }

    pub fn next_char(&mut self) -> Option<char> {
        let next = self.0.chars().next()?;
        self.0 = &self.0[next.len_utf8()..];
        Some(next)
    }

    /// Skips `prefix` if it comes next, in any case.
    #[inline]
    pub fn eat(&mut self, prefix: &str) -> bool {
        match self.0.split_at_checked(prefix.len()) {
            Some((head, rest)) if head.eq_ignore_ascii_case(prefix) => {
                self.0 = rest;
                true
            }
            _ => false,
        }
    }

    /// Takes up to `most` ASCII characters that fit.
    pub fn take(&mut self, most: usize, fits: impl Fn(&u8) -> bool) -> &'a str {
        let (head, rest) = self.0.split_at(self.0.bytes().take(most).take_while(|c| c.is_ascii() && fits(c)).count());
        self.0 = rest;
        head
    }

    pub fn spaces(&mut self) -> usize {
        self.take(usize::MAX, u8::is_ascii_whitespace).len()
    }

    /// Skips spaces and commas, and peeks.
    pub fn next_field(&mut self) -> Option<u8> {
        self.take(usize::MAX, |c| c.is_ascii_whitespace() || *c == b',');
        self.peek()
    }

    pub fn digits(&mut self) -> &'a str {
        self.take(usize::MAX, u8::is_ascii_digit)
    }

    pub fn word(&mut self) -> &'a str {
        self.take(usize::MAX, u8::is_ascii_alphabetic)
    }

    /// An optional sign, as 1 or -1.
    pub fn sign(&mut self) -> i64 {
        if !self.eat("+") && self.eat("-") { -1 } else { 1 }
    }

    /// A decimal point with its digits.
    pub fn fraction(&mut self) -> Option<f64> {
        let start = self.0;
        self.eat(".").then(|| start[..=self.digits().len()].parse().unwrap_or(0.0))
    }

    /// The microseconds of `whole` seconds and an optional fraction.
    pub fn seconds(&mut self, whole: i64) -> i64 {
        whole.saturating_mul(SECOND).saturating_add(self.fraction().map_or(0, |x| (x * 1e6).round_ties_even() as i64))
    }

    /// The rest of `h:m`, `h:m:s.f` or `m:s.f`, after the first colon.
    pub fn clock(&mut self, first: i64) -> Clock {
        let second = number(self.digits());
        if self.peek() == Some(b'.') {
            return Clock { hour: 0, minute: first, micros: self.seconds(second) };
        }
        let third = if self.eat(":") { number(self.digits()) } else { 0 };
        Clock { hour: first, minute: second, micros: self.seconds(third) }
    }
}
