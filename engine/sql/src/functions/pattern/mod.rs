//! Regular expressions, for `~` and the functions on patterns. They are PostgreSQL's "advanced" ones.
//!
//! `syntax` parses a pattern, `nfa` compiles it to an automaton, `dfa` runs that, and `matcher` chooses among the possible
//! matches. Libraries such as `regex` choose by Perl's rules, which give other results: `a|ab` finds only `a` in `ab`.
//!
//! Back references and lookaround are refused. Without them, one scan of a text tells whether it matches.

mod class;
mod dfa;
mod matcher;
mod nfa;
mod syntax;

use std::cell::RefCell;
use std::ops::Range;
use std::sync::Arc;

use self::dfa::Dfa;
use self::matcher::Matcher;
pub(super) use self::matcher::{Groups, Starts};
use super::{Scalar, functions};
use crate::error::{Error, SqlState};
use crate::types::Value;

/// The maximum length of a pattern, in bytes.
const MAX_PATTERN: usize = 1 << 18;
/// How many compiled patterns to keep. A query has few.
const KEPT: usize = 16;

pub(super) static FUNCTIONS: &[Scalar] = functions! {
    "regexp_like"(text: Text, pattern: Text) -> Boolean, total_with_valid_pattern = matches(text, pattern, false)?;
    "regexp_like"(text: Text, pattern: Text, flags: Text) -> Boolean, total_with_valid_pattern =
        compiled(pattern, Flags::parse(flags)?)?.is_match(text);
};

/// The options of a pattern. They come from an argument, or from a prefix such as `(?i)`.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Flags {
    is_insensitive: bool,
    is_literal: bool,
    /// Whether spaces and `#` comments are ignored.
    is_expanded: bool,
    /// Whether `.` and `[^x]` exclude the newline.
    stays_in_line: bool,
    /// Whether `^` and `$` match at each line.
    anchors_lines: bool,
}

impl Flags {
    pub(super) fn parse(letters: &str) -> Result<Self, Error> {
        letters.chars().try_fold(Self::default(), Self::with)
    }

    /// Also accepts `g`, and tells whether it is there.
    pub(super) fn parse_with_global(letters: &str) -> Result<(Self, bool), Error> {
        let flags = letters.chars().filter(|letter| *letter != 'g').try_fold(Self::default(), Self::with)?;
        Ok((flags, letters.contains('g')))
    }

    fn with(mut self, letter: char) -> Result<Self, Error> {
        match letter {
            'i' | 'c' => self.is_insensitive = letter == 'i',
            'x' | 't' => self.is_expanded = letter == 'x',
            'q' => self.is_literal = true,
            'm' | 'n' | 'p' | 's' | 'w' => {
                self.stays_in_line = matches!(letter, 'm' | 'n' | 'p');
                self.anchors_lines = matches!(letter, 'm' | 'n' | 'w');
            }
            // Advanced expressions include the extended ones.
            'e' => {}
            _ => {
                let message = format!("the flag {letter:?} is not supported here");
                let hint = "use c, i, m, n, p, q, s, t, w or x; regexp_replace and regexp_matches also take g";
                return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message).with_hint(hint));
            }
        }
        Ok(self)
    }
}

/// Whether `regexp_like` cannot fail with these arguments, where `None` is a value that is not known yet: the pattern
/// and the flags must be valid.
pub(super) fn is_valid(args: &[Option<&Value>]) -> bool {
    match args {
        [_, Some(Value::Text(pattern))] => matches("", pattern, false).is_ok(),
        [_, Some(Value::Text(pattern)), Some(Value::Text(flags))] => {
            Flags::parse(flags).and_then(|flags| compiled(pattern, flags)).is_ok()
        }
        _ => false,
    }
}

/// A compiled pattern.
pub(super) struct Regex {
    pattern: String,
    flags: Flags,
    nfa: Vec<nfa::State>,
    whole: nfa::Part,
    group_count: usize,
    is_anchored: bool,
}

thread_local! {
    /// The patterns that were used last, the latest first, each with its DFA so far. They do not affect results.
    static LATEST: RefCell<Vec<(Arc<Regex>, Dfa)>> = const { RefCell::new(Vec::new()) };
}

pub(super) fn matches(text: &str, pattern: &str, insensitive: bool) -> Result<bool, Error> {
    Ok(compiled(pattern, Flags { is_insensitive: insensitive, ..Flags::default() })?.is_match(text))
}

pub(super) fn compiled(pattern: &str, flags: Flags) -> Result<Arc<Regex>, Error> {
    let kept = LATEST.with_borrow(|latest| {
        latest.iter().map(|(regex, _)| regex).find(|regex| regex.pattern == pattern && regex.flags == flags).cloned()
    });
    if let Some(regex) = kept {
        return Ok(regex);
    }
    Regex::new(pattern, flags).map(Arc::new).map_err(|error| {
        let message = format!("invalid regular expression {pattern:?}: {error}");
        Error::new(SqlState::INVALID_REGULAR_EXPRESSION, message)
    })
}

/// The pattern that matches just this text.
pub(super) fn literal(text: &str) -> String {
    format!("***={text}")
}

impl Regex {
    fn new(pattern: &str, flags: Flags) -> Result<Self, String> {
        if pattern.len() > MAX_PATTERN {
            return Err(format!("it is longer than {MAX_PATTERN} bytes"));
        }
        let mut all_flags = flags;
        let rest = if flags.is_literal { pattern } else { options(pattern, &mut all_flags)? };
        let (tree, group_count) = syntax::parse(rest, all_flags)?;
        let (nfa, whole) = nfa::compile(&tree)?;
        Ok(Self { pattern: pattern.to_string(), flags, nfa, whole, group_count, is_anchored: tree.is_anchored() })
    }

    fn with_matcher<T>(self: &Arc<Self>, text: &str, work: impl FnOnce(&mut Matcher<'_>) -> T) -> T {
        LATEST.with_borrow_mut(|latest| {
            // The DFA leaves the list while it changes, so a panic cannot leave half of a change behind.
            let place = latest.iter().position(|(regex, _)| Arc::ptr_eq(regex, self));
            let (regex, mut dfa) = place.map_or_else(|| (Arc::clone(self), Dfa::default()), |at| latest.remove(at));
            let result = work(&mut Matcher { nfa: &self.nfa, dfa: &mut dfa, text });
            latest.truncate(KEPT - 1);
            latest.insert(0, (regex, dfa));
            result
        })
    }

    fn is_match(self: &Arc<Self>, text: &str) -> bool {
        self.with_matcher(text, |matcher| matcher.is_match(self.whole.fragment, self.is_anchored))
    }

    /// How many pairs of parentheses capture.
    pub(super) fn group_count(&self) -> usize {
        self.group_count
    }

    /// The places at which a match can start. One scan finds them for all searches in a text.
    pub(super) fn starts(self: &Arc<Self>, text: &str) -> Starts {
        self.with_matcher(text, |matcher| matcher.starts(self.whole.fragment, 0..text.len(), false))
    }

    /// The first match that starts at the byte `from` or later.
    pub(super) fn find(self: &Arc<Self>, text: &str, starts: &Starts, from: usize) -> Option<Range<usize>> {
        let start = starts.first_from(from)?;
        let end = self.with_matcher(text, |matcher| matcher.end(&self.whole, start..text.len(), |_| true));
        Some(start..end.expect("a match starts here"))
    }

    /// The groups of a match that [`Self::find`] has returned.
    pub(super) fn groups(self: &Arc<Self>, text: &str, found: Range<usize>) -> Groups {
        let mut groups = vec![None; self.group_count + 1];
        groups[0] = Some(found.clone());
        self.with_matcher(text, |matcher| matcher.divide(&self.whole, found, &mut groups));
        groups
    }
}

/// Reads options such as `(?i)` at the start of a pattern, and returns the rest.
fn options<'p>(pattern: &'p str, flags: &mut Flags) -> Result<&'p str, String> {
    if let Some(literal) = pattern.strip_prefix("***=") {
        flags.is_literal = true;
        return Ok(literal);
    }
    let pattern = pattern.strip_prefix("***:").unwrap_or(pattern);
    let letters = pattern.strip_prefix("(?").and_then(|rest| rest.split_once(')'));
    let Some((letters, rest)) = letters.filter(|(letters, _)| letters.chars().all(|c| c.is_ascii_lowercase())) else {
        return Ok(pattern);
    };
    *flags = letters.chars().try_fold(*flags, Flags::with).map_err(|error| error.message)?;
    Ok(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_mean_what_they_mean_in_postgresql() {
        // Each result is that of PostgreSQL 15.
        let cases = [
            ("street", "^(street)$", true),
            ("streets", "^(street)$", false),
            ("a\nb", "a.b", true),
            ("a\nb", "^b", false),
            ("a\n", "a$", false),
            ("{x}", "{x}", true),
            ("aaa", "^a{2,3}$", true),
            ("a{", "a{", true),
            ("one two", r"\mtwo\M", true),
            ("onetwo", r"\mtwo", false),
            ("one two", "[[:<:]]two[[:>:]]", true),
            ("a b", r"a\sb", true),
            ("a1", r"^\w\d$", true),
            ("a", r"\A\a\Z", false),
            ("a\\", r"a\B", true),
            ("Ab", "^[[:upper:]][[:lower:]]$", true),
            ("a-b", "^[[:alpha:]-]+$", true),
            ("a_1", "^[[:alnum:]]+$", false),
            ("!", "^[[:punct:]]$", true),
            ("a&&b", "^[a&b]+$", true),
            ("]", "[]]", true),
            ("^", "[a^]", true),
            ("x[y", "x[[]y", true),
            ("b", "[a-c]", true),
            ("b", "[[.a.]-[.c.]]", true),
            ("a.c", "***=a.c", true),
            ("abc", "***=a.c", false),
            ("ABC", "(?i)abc", true),
            ("Ab", "(?i:a)b", true),
            ("AB", "(?i:a)b", false),
            ("ab", "(?P<x>a)(?<y>b)", true),
            ("A", r"\x41", true),
            ("A", r"[\u0041]", true),
            ("", "", true),
        ];
        for (text, pattern, expected) in cases {
            assert_eq!(matches(text, pattern, false), Ok(expected), "{text:?} ~ {pattern:?}");
        }
        assert_eq!(matches("ABC", "b", true), Ok(true));
        for pattern in ["(", "[a", "a\\", r"(a)\1", r"\q", "[[:nothing:]]", "(?=a)", "*", "[b-a]", "(?b)a", "[[.ab.]]"]
        {
            let error = matches("a", pattern, false).unwrap_err();
            assert_eq!(error.state, SqlState::INVALID_REGULAR_EXPRESSION, "{pattern}");
        }
    }

    #[test]
    fn patterns_are_kept() {
        for n in 0..2 * KEPT {
            assert_eq!(matches(&n.to_string(), &format!("^{n}$"), false), Ok(true));
        }
        LATEST.with_borrow(|latest| assert_eq!(latest.len(), KEPT));
        assert_eq!(matches("30", "^30$", false), Ok(true));
        LATEST.with_borrow(|latest| assert_eq!(latest[0].0.pattern, "^30$"));
    }
}
