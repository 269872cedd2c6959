//! The texts of a film that programs read too. A film file has no other place for these facts, so each has one format here.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;

/// Follows the name of a transaction, at the start of the ruling that commits it.
pub const COMMITS: &str = "commits";

// A log position or a term follows each of these.
pub const READ_AT: &str = "read at ";
pub const COMMITTED_AT: &str = "committed at ";
pub const OLDER_THAN: &str = "older than ";
pub const OF_TERM: &str = "of term ";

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

/// The name that [`transactions`] finds.
pub fn transaction_name(client: u64, transaction: u64) -> String {
    format!("c{client}.{transaction}")
}

/// Finds transactions like `c3.5` in a text. Returns their places, clients and numbers.
pub fn transactions(text: &str) -> impl Iterator<Item = (Range<usize>, (u64, u64))> {
    text.match_indices('c').filter_map(|(start, _)| {
        if text[..start].chars().next_back().is_some_and(char::is_alphanumeric) {
            return None;
        }
        let digits = |from: usize| {
            let length = text[from..].find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len() - from);
            text[from..from + length].parse::<u64>().ok().map(|number| (number, from + length))
        };
        let (client, dot) = digits(start + 1)?;
        let (transaction, end) = digits(dot + text[dot..].strip_prefix('.').map(|_| 1)?)?;
        Some((start..end, (client, transaction)))
    })
}

/// Returns the indexes of the log entries that a text names.
pub fn entries(text: &str) -> BTreeSet<u64> {
    let after = ["entry ", "index "].into_iter().flat_map(|word| text.split(word).skip(1));
    after.filter_map(|rest| rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()).collect()
}

/// Removes the numbers that any delay changes: log positions, request numbers and terms.
pub fn plain(text: &str) -> String {
    const BEFORE: [&str; 8] =
        ["request ", "entry ", READ_AT, COMMITTED_AT, "position ", OLDER_THAN, OF_TERM, "watermark "];
    let mut plain = text.to_string();
    for before in BEFORE {
        let parts: Vec<&str> = plain.split(before).collect();
        let rest = parts.iter().skip(1).map(|part| part.trim_start_matches(|c: char| c.is_ascii_digit()));
        plain = std::iter::once(parts[0]).chain(rest).collect::<Vec<_>>().join(before);
    }
    plain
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

    #[test]
    fn positions_do_not_make_texts_differ() {
        assert_eq!(plain("T1, request 12: read at 7, committed at 8"), "T1, request : read at , committed at ");
        assert_eq!(plain("T1, request 2: (7) (8)"), "T1, request : (7) (8)");
    }
}
