//! Patterns of LIKE that consist of texts and `%`. To match one is to search for its texts, one after the other.

use memchr::memmem::Finder;

use crate::algebra::Expr;
use crate::types::Value;

pub(super) struct Pattern<'a> {
    pub text: &'a str,
    prefix: &'a [u8],
    middle: Vec<Finder<'a>>,
    suffix: &'a [u8],
}

impl<'a> Pattern<'a> {
    /// `None` unless the pattern is a constant with `%`, and without `_` and escapes.
    pub fn of(pattern: &'a Expr, escape: Option<char>) -> Option<Self> {
        let Expr::Constant(Value::Text(text)) = pattern else { return None };
        if text.contains(|c| c == '_' || Some(c) == escape) {
            return None;
        }
        let mut pieces = text.split('%').map(str::as_bytes);
        let (prefix, suffix) = (pieces.next()?, pieces.next_back()?);
        Some(Self { text, prefix, middle: pieces.filter(|piece| !piece.is_empty()).map(Finder::new).collect(), suffix })
    }

    pub fn matches(&self, text: &[u8]) -> bool {
        // Most texts fail at their first byte, which saves a call.
        if self.prefix.first().is_some_and(|first| text.first() != Some(first)) {
            return false;
        }
        let Some(between) = text.strip_prefix(self.prefix).and_then(|rest| rest.strip_suffix(self.suffix)) else {
            return false;
        };
        self.middle
            .iter()
            .try_fold(between, |rest, piece| Some(&rest[piece.find(rest)? + piece.needle().len()..]))
            .is_some()
    }
}
