//! The texts of a film that programs read too. A film file has no other place for these facts, so each has one format here.

use std::fmt;

/// Follows the name of a transaction, at the start of the ruling that commits it.
pub const COMMITS: &str = "commits";

const REQUEST: &str = ", request ";
const RETRY: &str = ", tried again";

/// A statement or its answer, like `c3.5, request 12, tried again: COMMIT`.
#[derive(Debug, PartialEq, Eq)]
pub struct Caption<'a> {
    /// Its name, or that of its operation.
    pub transaction: &'a str,
    pub request: u64,
    pub is_retry: bool,
    pub text: &'a str,
}

impl<'a> Caption<'a> {
    pub fn parse(caption: &'a str) -> Option<Self> {
        let (head, text) = caption.split_once(": ")?;
        let (transaction, rest) = head.split_once(REQUEST)?;
        let request = rest.trim_end_matches(RETRY).parse().ok()?;
        Some(Self { transaction, request, is_retry: rest.ends_with(RETRY), text })
    }
}

impl fmt::Display for Caption<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { transaction, request, is_retry, text } = self;
        let retry = if *is_retry { RETRY } else { "" };
        write!(f, "{transaction}{REQUEST}{request}{retry}: {text}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caption_is_read_as_it_was_written() {
        for is_retry in [false, true] {
            let caption = Caption { transaction: "T5", request: 12, is_retry, text: "SELECT 'a, tried again: b'" };
            let text = caption.to_string();
            assert_eq!(Caption::parse(&text), Some(caption));
        }
    }
}
