//! Sets of characters. One step of a pattern matches one character of a set.

/// A named class, such as `[:alpha:]` or `\d`.
pub(super) type Class = fn(char) -> bool;

#[derive(Default)]
pub(super) struct Set {
    /// The first and the last character of each range.
    pub(super) ranges: Vec<(char, char)>,
    pub(super) classes: Vec<Class>,
    /// Whether a character is in the ranges if its other case is.
    pub(super) is_insensitive: bool,
    pub(super) is_negated: bool,
}

impl Set {
    pub(super) fn contains(&self, c: char) -> bool {
        let in_range = |c: char| self.ranges.iter().any(|&(first, last)| (first..=last).contains(&c));
        let is_listed =
            in_range(c) || self.classes.iter().any(|class| class(c)) || self.is_insensitive && cases(c).any(in_range);
        is_listed != self.is_negated
    }
}

/// The lower and the upper case of a character, where each is one character. The upper case of `ß` has two.
pub(super) fn cases(c: char) -> impl Iterator<Item = char> {
    [single(c.to_lowercase()), single(c.to_uppercase())].into_iter().flatten()
}

/// The character, if there is exactly one.
pub(super) fn single(mut chars: impl Iterator<Item = char>) -> Option<char> {
    chars.next().filter(|_| chars.next().is_none())
}

/// The class that a letter after a backslash stands for.
pub(super) fn shorthand(letter: char) -> Option<Class> {
    Some(match letter {
        'd' => |c| c.is_ascii_digit(),
        'D' => |c| !c.is_ascii_digit(),
        's' => is_space,
        'S' => |c| !is_space(c),
        'w' => is_word,
        'W' => |c| !is_word(c),
        _ => return None,
    })
}

/// The class with a name of POSIX. Letters are those of Unicode, and digits those of ASCII.
pub(super) fn named(name: &str, is_insensitive: bool) -> Option<Class> {
    Some(match name {
        "lower" | "upper" if is_insensitive => is_letter,
        "lower" => char::is_lowercase,
        "upper" => char::is_uppercase,
        "alpha" => is_letter,
        "alnum" => is_letter_or_digit,
        "digit" => |c| c.is_ascii_digit(),
        "xdigit" => |c| c.is_ascii_hexdigit(),
        "word" => is_word,
        "space" => is_space,
        "blank" => |c| c == ' ' || c == '\t',
        "cntrl" => char::is_control,
        "punct" => |c| is_visible(c) && !is_letter_or_digit(c),
        "graph" => is_visible,
        "print" => |c| !c.is_control(),
        "ascii" => |c| c.is_ascii(),
        _ => return None,
    })
}

/// As in the locale `C.UTF-8`, the digits of other scripts count as letters. Signs such as `²`, `½` and `①` do not.
fn is_letter(c: char) -> bool {
    c.is_alphabetic() || c.is_numeric() && !matches!(c, '\0'..='\u{ff}' | '\u{2000}'..='\u{33ff}')
}

fn is_letter_or_digit(c: char) -> bool {
    c.is_ascii_digit() || is_letter(c)
}

pub(super) fn is_word(c: char) -> bool {
    c == '_' || is_letter_or_digit(c)
}

/// The locale `C.UTF-8` leaves out the control character "next line" and the spaces that forbid a line break.
fn is_space(c: char) -> bool {
    c.is_whitespace() && !matches!(c, '\u{85}' | '\u{a0}' | '\u{2007}' | '\u{202f}')
}

fn is_visible(c: char) -> bool {
    !c.is_control() && !is_space(c)
}
