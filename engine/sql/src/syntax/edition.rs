//! The editions of the dialect `postgresql`, and the mark that tells which one a stored text has.
//!
//! In the first edition, `^` groups to the right, floats never fail, and a literal in a subquery has no type. A text that was stored
//! then keeps this meaning: an old index over `1 / x` may hold Infinity, and its row must stay deletable.
//!
//! Each text has an edition of its own, so a new check on an old table follows PostgreSQL. The edition is a comment at the end
//! of the text. So it follows the text through renames and copies, and an older node of the same cluster skips it.
//!
//! | edition | on the disk | in memory |
//! | --- | --- | --- |
//! | first | `a / b` | `a / b /*edition 1*/` |
//! | second | `a / b /*edition 2*/` | `a / b` |

use super::Lexer;

const FIRST: &str = " /*edition 1*/";
const SECOND: &str = " /*edition 2*/";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Edition {
    /// Up to revision dc04cf0.
    First,
    #[default]
    Second,
}

impl Edition {
    /// That of a text in memory.
    pub fn of(text: &str) -> Self {
        if text.ends_with(FIRST) { Self::First } else { Self::Second }
    }
}

/// A text in memory, as users see it.
pub(crate) fn unmarked(text: &str) -> &str {
    text.strip_suffix(FIRST).unwrap_or(text)
}

pub(crate) fn mark_for_disk(text: &mut String) {
    exchange(text, FIRST, SECOND);
}

pub(crate) fn mark_for_memory(text: &mut String) {
    exchange(text, SECOND, FIRST);
}

fn exchange(text: &mut String, implied: &str, other: &str) {
    if text.ends_with(implied) {
        text.truncate(text.len() - implied.len());
    } else if !is_simple(text) && !text.ends_with(other) {
        text.push_str(other);
    }
}

/// Whether a text is at most a literal with a sign, or the default of a serial column. These mean the same in both editions, and
/// have no mark, because the catalog recognizes them by their spelling.
fn is_simple(text: &str) -> bool {
    let mut tokens = Lexer::new(text);
    match tokens.next() {
        Some(first) if first.is("nextval") => tokens.all(|token| !["+", "-", "*", "/", "%", "^"].contains(&token.text)),
        Some(first) if first.is("-") => tokens.nth(1).is_none(),
        _ => tokens.next().is_none(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_keeps_its_edition_on_the_disk() {
        for (on_disk, edition, shown) in [
            ("a / b", Edition::First, "a / b"),
            ("a / b /*edition 2*/", Edition::Second, "a / b"),
            ("SELECT 1 -- one /*edition 2*/", Edition::Second, "SELECT 1 -- one"),
            ("-1", Edition::Second, "-1"),
            ("nextval('a b')", Edition::Second, "nextval('a b')"),
            ("nextval('a') ^ 2 ^ 3", Edition::First, "nextval('a') ^ 2 ^ 3"),
        ] {
            let mut text = on_disk.to_string();
            mark_for_memory(&mut text);
            assert_eq!((Edition::of(&text), unmarked(&text)), (edition, shown));
            mark_for_disk(&mut text);
            assert_eq!(text, on_disk);
        }
    }
}
