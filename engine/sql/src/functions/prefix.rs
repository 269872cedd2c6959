//! The range of texts that begin alike: `'ab%c'` only matches texts from `'ab'` up to, but without, `'ac'`.
//!
//! The optimizer puts these calls into the bounds of a scan. SQL cannot name them.

use super::{Argument, Scalar, mismatch};
use crate::error::{Error, SqlState};
use crate::types::{DataType, Value};

/// Takes a pattern and its escape character, which is an empty text if there is none.
pub(crate) static LIKE_PREFIX: Scalar =
    Scalar::new("like_prefix", &[Argument::TEXT; 2], DataType::Text, |args| match args {
        [Value::Text(pattern), Value::Text(escape)] => Ok(prefix(pattern, escape.chars().next()).into()),
        _ => Err(mismatch("like_prefix", args)),
    });

/// It fails if the texts with a prefix have no upper bound, as for an empty one. A scan then reads on without bounds.
pub(crate) static AFTER_PREFIX: Scalar = Scalar::new("after_prefix", &[Argument::TEXT], DataType::Text, |args| {
    let [Value::Text(prefix)] = args else { return Err(mismatch("after_prefix", args)) };
    let error =
        || Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("no text follows all that begin with {prefix:?}"));
    successor(prefix.to_string()).map(Value::from).ok_or_else(error)
});

/// The characters before the first wildcard.
fn prefix(pattern: &str, escape: Option<char>) -> String {
    let mut chars = pattern.chars();
    let next = || match chars.next()? {
        c if Some(c) == escape => chars.next(),
        '%' | '_' => None,
        c => Some(c),
    };
    std::iter::from_fn(next).collect()
}

/// The least text above all that begin with a prefix. Texts compare by their code points.
fn successor(mut prefix: String) -> Option<String> {
    loop {
        if let Some(next) = (prefix.pop()?..=char::MAX).nth(1) {
            prefix.push(next);
            return Some(prefix);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_range_ends_at_the_first_wildcard() {
        let range = |pattern: &str| {
            let first = prefix(pattern, Some('\\'));
            (first.clone(), successor(first))
        };
        assert_eq!(range("ab%c"), ("ab".into(), Some("ac".into())));
        assert_eq!(range("a\\_b_"), ("a_b".into(), Some("a_c".into())));
        assert_eq!(range("%a"), (String::new(), None));
        assert_eq!(range("\u{d7ff}%").1, Some("\u{e000}".into()));
        assert_eq!(range("a\u{10ffff}%").1, Some("b".into()));
    }
}
