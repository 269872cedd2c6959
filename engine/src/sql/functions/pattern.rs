//! Regular expressions, for `~` and its variants. They are PostgreSQL's "advanced" ones.
//!
//! The crate `regex` matches them. Its syntax differs in some escapes, in character classes and in braces, so each
//! pattern is translated first. Back references and lookaround are refused: without them, the time to match grows only
//! linearly with the text.

use std::cell::RefCell;
use std::fmt::Write;
use std::iter::Peekable;
use std::str::Chars;
use std::sync::{Arc, LazyLock};

use regex::{Regex, RegexBuilder};

use super::super::error::{Error, SqlState};
use super::super::types::Value;
use super::{Scalar, functions};

/// The maximum size of a compiled regular expression, in bytes.
const MAX_REGEX: usize = 1 << 20;
/// How many compiled patterns to keep. A query has few.
const KEPT: usize = 16;

pub(super) static FUNCTIONS: &[Scalar] = functions! {
    "regexp_like"(text: Text, pattern: Text) -> Boolean = matches(text, pattern, false)?;
    "regexp_like"(text: Text, pattern: Text, flags: Text) -> Boolean =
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

struct Compiled {
    pattern: String,
    flags: Flags,
    regex: Arc<Regex>,
}

thread_local! {
    /// The patterns that were used last, the latest first. They do not affect results.
    static LATEST: RefCell<Vec<Compiled>> = const { RefCell::new(Vec::new()) };
}

pub(super) fn matches(text: &str, pattern: &str, insensitive: bool) -> Result<bool, Error> {
    Ok(compiled(pattern, Flags { is_insensitive: insensitive, ..Flags::default() })?.is_match(text))
}

pub(super) fn compiled(pattern: &str, flags: Flags) -> Result<Arc<Regex>, Error> {
    LATEST.with_borrow_mut(|latest| {
        let same = |kept: &Compiled| kept.pattern == pattern && kept.flags == flags;
        if let Some(place) = latest.iter().position(same) {
            latest[..=place].rotate_right(1);
        } else {
            let regex = Arc::new(compile(pattern, flags)?);
            latest.truncate(KEPT - 1);
            latest.insert(0, Compiled { pattern: pattern.to_string(), flags, regex });
        }
        Ok(Arc::clone(&latest[0].regex))
    })
}

fn compile(pattern: &str, mut flags: Flags) -> Result<Regex, Error> {
    let built = translate(pattern, &mut flags).and_then(|translated| {
        let mut builder = RegexBuilder::new(&translated);
        builder.case_insensitive(flags.is_insensitive);
        builder.dot_matches_new_line(!flags.stays_in_line).multi_line(flags.anchors_lines);
        // The limits keep a pattern from a client from exhausting memory or the stack.
        builder.size_limit(MAX_REGEX).dfa_size_limit(MAX_REGEX).nest_limit(50);
        builder.build().map_err(|error| error.to_string().replace('\n', " "))
    });
    built.map_err(|error| {
        let message = format!("invalid regular expression {pattern:?}: {error}");
        Error::new(SqlState::INVALID_REGULAR_EXPRESSION, message)
    })
}

/// Translates a pattern to the syntax of the crate; an error says what is wrong with it.
fn translate(pattern: &str, flags: &mut Flags) -> Result<String, String> {
    let pattern = if flags.is_literal { pattern } else { options(pattern, flags)? };
    if flags.is_literal {
        return Ok(regex::escape(pattern));
    }
    let mut translated = String::new();
    let mut chars = pattern.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '\\' => escape(&mut chars, &mut translated)?,
            '[' => match chars.clone().take(6).collect::<String>().as_str() {
                "[:<:]]" => skip(&mut chars, 6, &mut translated, r"\b{start}"),
                "[:>:]]" => skip(&mut chars, 6, &mut translated, r"\b{end}"),
                _ => class(&mut chars, *flags, &mut translated)?,
            },
            // A brace begins a repetition only in front of a number.
            '{' if !chars.peek().is_some_and(char::is_ascii_digit) => translated.push_str(r"\{"),
            '#' if flags.is_expanded => _ = chars.find(|c| *c == '\n'),
            c if flags.is_expanded && c.is_whitespace() => {}
            c => translated.push(c),
        }
    }
    Ok(translated)
}

fn skip(chars: &mut Peekable<Chars<'_>>, count: usize, translated: &mut String, meaning: &str) {
    chars.by_ref().take(count).for_each(drop);
    translated.push_str(meaning);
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

/// Translates what follows a backslash outside of brackets.
fn escape(chars: &mut Peekable<Chars<'_>>, translated: &mut String) -> Result<(), String> {
    let meaning = match chars.peek() {
        Some('A') => r"\A",
        Some('Z') => r"\z",
        Some('m') => r"\b{start}",
        Some('M') => r"\b{end}",
        Some('y') => r"\b",
        Some('Y') => r"\B",
        Some('D') => "[^0-9]",
        Some('S') => r"\S",
        Some('W') => r"\W",
        Some('1'..='9') => return Err("back references are not supported".to_string()),
        _ => {
            if let Some(class) = shorthand(chars) {
                let _ = write!(translated, "[{class}]");
            } else {
                let literal = character(chars)?;
                translated.push_str(&regex::escape(literal.encode_utf8(&mut [0; 4])));
            }
            return Ok(());
        }
    };
    chars.next();
    translated.push_str(meaning);
    Ok(())
}

/// Reads the letter after a backslash if it stands for a class, which is also possible within brackets.
fn shorthand(chars: &mut Peekable<Chars<'_>>) -> Option<&'static str> {
    let class = match chars.peek()? {
        'd' => "0-9",
        's' => r"\s",
        'w' => r"\w",
        _ => return None,
    };
    chars.next();
    Some(class)
}

/// Reads the character that follows a backslash, or that it stands for.
fn character(chars: &mut Peekable<Chars<'_>>) -> Result<char, String> {
    match chars.next().ok_or("it ends in a backslash")? {
        'a' => Ok('\u{7}'),
        'b' => Ok('\u{8}'),
        'B' => Ok('\\'),
        'e' => Ok('\u{1b}'),
        'f' => Ok('\u{c}'),
        'n' => Ok('\n'),
        'r' => Ok('\r'),
        't' => Ok('\t'),
        'v' => Ok('\u{b}'),
        'x' => number(chars, usize::MAX, 16),
        'u' => number(chars, 4, 16),
        'U' => number(chars, 8, 16),
        '0' => Ok(number(chars, 2, 8).unwrap_or('\0')),
        c if c.is_ascii_alphanumeric() => Err(format!("there is no escape \\{c}")),
        c => Ok(c),
    }
}

/// Reads the code of a character, which has at most `most` digits.
fn number(chars: &mut Peekable<Chars<'_>>, most: usize, radix: u32) -> Result<char, String> {
    let mut code = None;
    for _ in 0..most {
        let Some(digit) = chars.peek().and_then(|c| c.to_digit(radix)) else { break };
        chars.next();
        code = Some(code.unwrap_or(0u32).saturating_mul(radix).saturating_add(digit));
    }
    code.and_then(char::from_u32).ok_or_else(|| "an escape names no character".to_string())
}

/// Translates a bracket expression, whose opening bracket has been read.
fn class(chars: &mut Peekable<Chars<'_>>, flags: Flags, translated: &mut String) -> Result<(), String> {
    translated.push('[');
    if chars.next_if_eq(&'^').is_some() {
        translated.push_str(if flags.stays_in_line { r"^\n" } else { "^" });
    }
    let mut first = true;
    loop {
        match chars.peek() {
            None => return Err("a bracket is not closed".to_string()),
            Some(']') if !first => break,
            Some(_) => member(chars, flags, translated)?,
        }
        first = false;
    }
    chars.next();
    translated.push(']');
    Ok(())
}

/// Translates one member of a bracket expression: a class, a character or a range.
fn member(chars: &mut Peekable<Chars<'_>>, flags: Flags, translated: &mut String) -> Result<(), String> {
    let mut ahead = chars.clone();
    match (ahead.next(), ahead.next()) {
        (Some('['), Some(':')) => {
            let name = named(chars, ':')?;
            let is_any_letter = flags.is_insensitive && (name == "upper" || name == "lower");
            translated.push_str(&posix(if is_any_letter { "alpha" } else { &name })?);
            return Ok(());
        }
        (Some('\\'), Some('d' | 's' | 'w')) => {
            chars.next();
            translated.push_str(shorthand(chars).unwrap_or_default());
            return Ok(());
        }
        _ => {}
    }
    let start = end_of_range(chars)?;
    push_member(start, translated);
    let mut ahead = chars.clone();
    if ahead.next() == Some('-') && ahead.next().is_some_and(|c| c != ']') {
        chars.next();
        translated.push('-');
        push_member(end_of_range(chars)?, translated);
    }
    Ok(())
}

/// Reads a character that can begin or end a range.
fn end_of_range(chars: &mut Peekable<Chars<'_>>) -> Result<char, String> {
    let mut ahead = chars.clone();
    match (ahead.next(), ahead.next()) {
        // A collating element or an equivalence class. Only single characters are.
        (Some('['), Some(kind @ ('.' | '='))) => {
            let element = named(chars, kind)?;
            let mut element = element.chars();
            element.next().filter(|_| element.next().is_none()).ok_or_else(|| "there is no such element".to_string())
        }
        (Some('\\'), _) => {
            chars.next();
            character(chars)
        }
        (Some(c), _) => {
            chars.next();
            Ok(c)
        }
        (None, _) => Err("a bracket is not closed".to_string()),
    }
}

/// Reads what stands between `[:` and `:]`, or between similar signs.
fn named(chars: &mut Peekable<Chars<'_>>, sign: char) -> Result<String, String> {
    chars.by_ref().take(2).for_each(drop);
    let mut name = String::new();
    loop {
        match chars.next() {
            Some(c) if c == sign && chars.next_if_eq(&']').is_some() => return Ok(name),
            Some(c) => name.push(c),
            None => return Err("a bracket is not closed".to_string()),
        }
    }
}

fn push_member(c: char, translated: &mut String) {
    // The crate has operators on classes, such as `&&`.
    if matches!(c, '[' | ']' | '\\' | '^' | '-' | '&' | '~') {
        translated.push('\\');
    }
    translated.push(c);
}

static LETTERS: LazyLock<String> = LazyLock::new(|| ranges(char::is_alphabetic));
static LOWER: LazyLock<String> = LazyLock::new(|| ranges(char::is_lowercase));
static UPPER: LazyLock<String> = LazyLock::new(|| ranges(char::is_uppercase));

/// The members of a POSIX class. Letters are those of Unicode, and digits those of ASCII.
fn posix(name: &str) -> Result<String, String> {
    Ok(match name {
        "alpha" => LETTERS.clone(),
        "alnum" => format!("0-9{}", *LETTERS),
        "lower" => LOWER.clone(),
        "upper" => UPPER.clone(),
        "digit" => "0-9".to_string(),
        "xdigit" => "0-9A-Fa-f".to_string(),
        "word" => r"\w".to_string(),
        "space" => r"\s".to_string(),
        "blank" => r" \t".to_string(),
        "cntrl" => r"\x00-\x1f\x7f-\x9f".to_string(),
        "punct" => r"[^\w\s\x00-\x1f\x7f-\x9f]_".to_string(),
        "graph" => r"[^\s\x00-\x1f\x7f-\x9f]".to_string(),
        "print" => r"[^\x00-\x1f\x7f-\x9f]".to_string(),
        "ascii" => r"\x00-\x7f".to_string(),
        other => return Err(format!("there is no class [:{other}:]")),
    })
}

/// The characters with a property, as ranges of a class. The crate's own tables of them would need more features of it.
fn ranges(has: fn(char) -> bool) -> String {
    let mut ranges = String::new();
    let mut open: Option<(char, char)> = None;
    for c in '\0'..=char::MAX {
        match (&mut open, has(c)) {
            (Some((_, last)), true) => *last = c,
            (None, true) => open = Some((c, c)),
            (_, false) => {
                if let Some((first, last)) = open.take() {
                    let _ = write!(ranges, "{first}-{last}");
                }
            }
        }
    }
    ranges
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
        LATEST.with_borrow(|latest| assert_eq!(latest[0].pattern, "^30$"));
    }
}
