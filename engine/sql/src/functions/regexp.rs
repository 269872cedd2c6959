//! Functions that find, replace and split by regular expressions, and that split by plain separators.
//!
//! `pattern` compiles the expressions, and finds each match and its groups.

use std::cell::LazyCell;
use std::iter::from_fn;
use std::ops::Range;
use std::sync::Arc;

use super::pattern::{Flags, Groups, Regex, Starts, compiled};
use super::{Scalar, check_length, functions};
use crate::error::{Error, SqlState};
use crate::types::{SmolStr, Value};

pub(super) static FUNCTIONS: &[Scalar] = functions! {
    "regexp_replace"(text: Text, pattern: Text, new: Text) -> Text = replace(text, pattern, new, 1, None, "")?;
    "regexp_replace"(text: Text, pattern: Text, new: Text, flags: Text) -> Text =
        replace(text, pattern, new, 1, None, flags)?;
    "regexp_replace"(text: Text, pattern: Text, new: Text, from: Integer) -> Text =
        replace(text, pattern, new, from, None, "")?;
    "regexp_replace"(text: Text, pattern: Text, new: Text, from: Integer, n: Integer) -> Text =
        replace(text, pattern, new, from, Some(n), "")?;
    "regexp_replace"(text: Text, pattern: Text, new: Text, from: Integer, n: Integer, flags: Text) -> Text =
        replace(text, pattern, new, from, Some(n), flags)?;

    "regexp_match"(text: Text, pattern: Text) -> Texts = search(text, pattern, 1, "")?.next_groups().transpose()?;
    "regexp_match"(text: Text, pattern: Text, flags: Text) -> Texts =
        search(text, pattern, 1, flags)?.next_groups().transpose()?;
    "regexp_matches" Rows (text: Text, pattern: Text) -> Texts = matches(text, pattern, "")?;
    "regexp_matches" Rows (text: Text, pattern: Text, flags: Text) -> Texts = matches(text, pattern, flags)?;

    "regexp_count"(text: Text, pattern: Text) -> Int4 = search(text, pattern, 1, "")?.count() as i64;
    "regexp_count"(text: Text, pattern: Text, from: Integer) -> Int4 = search(text, pattern, from, "")?.count() as i64;
    "regexp_count"(text: Text, pattern: Text, from: Integer, flags: Text) -> Int4 =
        search(text, pattern, from, flags)?.count() as i64;

    "regexp_substr"(text: Text, pattern: Text) -> Text = search(text, pattern, 1, "")?.part(1, 0)?;
    "regexp_substr"(text: Text, pattern: Text, from: Integer) -> Text = search(text, pattern, from, "")?.part(1, 0)?;
    "regexp_substr"(text: Text, pattern: Text, from: Integer, n: Integer) -> Text =
        search(text, pattern, from, "")?.part(n, 0)?;
    "regexp_substr"(text: Text, pattern: Text, from: Integer, n: Integer, flags: Text) -> Text =
        search(text, pattern, from, flags)?.part(n, 0)?;
    "regexp_substr"(text: Text, pattern: Text, from: Integer, n: Integer, flags: Text, group: Integer) -> Text =
        search(text, pattern, from, flags)?.part(n, group)?;
    "substr"(text: Text, pattern: Text) -> Text = search(text, pattern, 1, "")?.part(1, 1)?;
    "substring"(text: Text, pattern: Text) -> Text = search(text, pattern, 1, "")?.part(1, 1)?;
    "substring"(text: Text, pattern: Text, escape: Text) -> Text =
        search(text, &similar(pattern, escape)?, 1, "")?.part(1, 1)?;

    "regexp_instr"(text: Text, pattern: Text) -> Int4 = search(text, pattern, 1, "")?.place(1, 0, 0)?;
    "regexp_instr"(text: Text, pattern: Text, from: Integer) -> Int4 = search(text, pattern, from, "")?.place(1, 0, 0)?;
    "regexp_instr"(text: Text, pattern: Text, from: Integer, n: Integer) -> Int4 =
        search(text, pattern, from, "")?.place(n, 0, 0)?;
    "regexp_instr"(text: Text, pattern: Text, from: Integer, n: Integer, end: Integer) -> Int4 =
        search(text, pattern, from, "")?.place(n, 0, end)?;
    "regexp_instr"(text: Text, pattern: Text, from: Integer, n: Integer, end: Integer, flags: Text) -> Int4 =
        search(text, pattern, from, flags)?.place(n, 0, end)?;
    "regexp_instr"(text: Text, pattern: Text, from: Integer, n: Integer, end: Integer, flags: Text, group: Integer)
        -> Int4 = search(text, pattern, from, flags)?.place(n, group, end)?;

    "regexp_split_to_array"(text: Text, pattern: Text) -> Texts = array(search(text, pattern, 1, "")?.split())?;
    "regexp_split_to_array"(text: Text, pattern: Text, flags: Text) -> Texts =
        array(search(text, pattern, 1, flags)?.split())?;
    "regexp_split_to_table" Rows (text: Text, pattern: Text) -> Text =
        search(SmolStr::new(text), pattern, 1, "")?.split().map(Ok);
    "regexp_split_to_table" Rows (text: Text, pattern: Text, flags: Text) -> Text =
        search(SmolStr::new(text), pattern, 1, flags)?.split().map(Ok);

    "string_to_array"(text: Any, separator: Any) -> Texts, with_nulls =
        fields(text, separator, &Value::Null)?.map(array).transpose()?;
    "string_to_array"(text: Any, separator: Any, null: Any) -> Texts, with_nulls =
        fields(text, separator, null)?.map(array).transpose()?;
    "string_to_table" Rows (text: Any, separator: Any) -> Text, with_nulls =
        fields(text, separator, &Value::Null)?.into_iter().flatten().map(Ok);
    "string_to_table" Rows (text: Any, separator: Any, null: Any) -> Text, with_nulls =
        fields(text, separator, null)?.into_iter().flatten().map(Ok);

    "similar_to_escape"(pattern: Text) -> Text = similar(pattern, "\\")?;
    "similar_to_escape"(pattern: Text, escape: Text) -> Text = similar(pattern, escape)?;
};

/// Yields the matches in a text, as ranges of bytes. An empty match may directly follow another match.
struct Search<T> {
    text: T,
    regex: Arc<Regex>,
    starts: Starts,
    /// Where to go on.
    at: Option<usize>,
}

fn search<T: AsRef<str>>(text: T, pattern: &str, from: i64, flags: &str) -> Result<Search<T>, Error> {
    Search::new(text, pattern, from, Flags::parse(flags)?)
}

impl<T: AsRef<str>> Iterator for Search<T> {
    type Item = Range<usize>;

    fn next(&mut self) -> Option<Range<usize>> {
        let text = self.text.as_ref();
        let found = self.regex.find(text, &self.starts, self.at.take()?)?;
        let step = if found.is_empty() { text[found.end..].chars().next().map(char::len_utf8) } else { Some(0) };
        self.at = step.map(|step| found.end + step);
        Some(found)
    }
}

impl<T: AsRef<str>> Search<T> {
    fn new(text: T, pattern: &str, from: i64, flags: Flags) -> Result<Self, Error> {
        let skipped = at_least(1, from, "start")? - 1;
        let at = text.as_ref().char_indices().map(|(at, _)| at).chain([text.as_ref().len()]).nth(skipped);
        let regex = compiled(pattern, flags)?;
        Ok(Self { starts: regex.starts(text.as_ref()), text, regex, at })
    }

    fn groups(&self, found: Range<usize>) -> Groups {
        self.regex.groups(self.text.as_ref(), found)
    }

    fn group(&self, groups: &Groups, group: usize) -> Option<&str> {
        Some(&self.text.as_ref()[groups.get(group)?.clone()?])
    }

    /// The whole match stands for the first group if the pattern has none.
    fn first_group(&self) -> usize {
        usize::from(self.regex.group_count() > 0)
    }

    fn next_groups(&mut self) -> Option<Result<Value, Error>> {
        let found = self.next()?;
        let groups = self.groups(found);
        Some(array((self.first_group()..groups.len()).map(|group| self.group(&groups, group).into())))
    }

    /// The bytes of a group in the `n`th match.
    fn locate(&mut self, n: i64, group: i64) -> Result<Option<Range<usize>>, Error> {
        let group = if group == 1 { self.first_group() } else { at_least(0, group, "group")? };
        let found = self.nth(at_least(1, n, "number of the match")? - 1);
        Ok(found.and_then(|found| self.groups(found).get(group)?.clone()))
    }

    fn part(mut self, n: i64, group: i64) -> Result<Value, Error> {
        Ok(self.locate(n, group)?.map(|bytes| &self.text.as_ref()[bytes]).into())
    }

    fn place(mut self, n: i64, group: i64, side: i64) -> Result<i64, Error> {
        if !matches!(side, 0 | 1) {
            let message = format!("the end option must be 0 or 1, not {side}");
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        let at = self.locate(n, group)?.map(|bytes| if side == 0 { bytes.start } else { bytes.end });
        Ok(at.map_or(0, |at| self.text.as_ref()[..at].chars().count() as i64 + 1))
    }

    fn split(mut self) -> impl Iterator<Item = Value> {
        let (mut next, length) = (Some(0), self.text.as_ref().len());
        from_fn(move || {
            let start = next?;
            // An empty match makes no empty field.
            let found = self.find(|found| found.end > start && found.start < length);
            next = found.as_ref().map(|found| found.end);
            Some(self.text.as_ref()[start..found.map_or(length, |found| found.start)].into())
        })
    }

    /// Appends the replacement for a match. In it, `\1` is a group and `\&` the whole match.
    fn expand(&self, found: &Range<usize>, mut new: &str, result: &mut String) -> Result<(), Error> {
        let groups = LazyCell::new(|| self.groups(found.clone()));
        while let Some((before, after)) = new.split_once('\\') {
            let (meaning, length) = match after.bytes().next() {
                Some(digit @ b'1'..=b'9') => (self.group(&groups, (digit - b'0').into()), 1),
                Some(b'&') => (self.group(&groups, 0), 1),
                other => (Some("\\"), usize::from(other == Some(b'\\'))),
            };
            append(result, before)?;
            append(result, meaning.unwrap_or_default())?;
            new = &after[length..];
        }
        append(result, new)
    }
}

fn at_least(least: i64, n: i64, what: &str) -> Result<usize, Error> {
    if n < least {
        let message = format!("the {what} must be at least {least}, not {n}");
        return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    Ok(n as usize)
}

fn append(text: &mut String, more: &str) -> Result<(), Error> {
    check_length(text.len() + more.len())?;
    text.push_str(more);
    Ok(())
}

fn array(values: impl Iterator<Item = Value>) -> Result<Value, Error> {
    let (mut array, mut size) = (Vec::new(), 0);
    for value in values {
        size += size_of::<Value>() + value.heap_size();
        check_length(size)?;
        array.push(value);
    }
    Ok(array.into())
}

fn matches(
    text: &str,
    pattern: &str,
    flags: &str,
) -> Result<impl Iterator<Item = Result<Value, Error>> + use<>, Error> {
    let (flags, is_global) = Flags::parse_with_global(flags)?;
    let mut search = Search::new(SmolStr::new(text), pattern, 1, flags)?;
    Ok(from_fn(move || search.next_groups()).take(if is_global { usize::MAX } else { 1 }))
}

/// Replaces the `n`th match, or all if `n` is 0. Without `n`, the flag `g` decides.
fn replace(text: &str, pattern: &str, new: &str, from: i64, n: Option<i64>, flags: &str) -> Result<String, Error> {
    let (flags, is_global) = Flags::parse_with_global(flags)?;
    let n = at_least(0, n.unwrap_or((!is_global).into()), "number of the match")?;
    let mut search = Search::new(text, pattern, from, flags)?;
    let (mut result, mut copied, mut expanded) = (String::new(), 0, 0);
    while let Some(found) = search.nth(n.saturating_sub(1)) {
        // References to empty groups take time but no space, so each counts as a byte.
        expanded += new.len() / 2;
        check_length(expanded)?;
        append(&mut result, &text[copied..found.start])?;
        search.expand(&found, new, &mut result)?;
        copied = found.end;
        if n > 0 {
            break;
        }
    }
    append(&mut result, &text[copied..])?;
    Ok(result)
}

/// Splits at a separator, or into characters if that is NULL. Fields that equal `null` become NULL.
fn fields(text: &Value, separator: &Value, null: &Value) -> Result<Option<impl Iterator<Item = Value> + use<>>, Error> {
    let text_of = |value: &Value| match value {
        Value::Null => Ok(None),
        Value::Text(text) => Ok(Some(text.clone())),
        _ => Err(Error::new(SqlState::UNDEFINED_FUNCTION, "string_to_array and string_to_table take only texts")),
    };
    let (Some(text), separator, null) = (text_of(text)?, text_of(separator)?, text_of(null)?) else { return Ok(None) };
    let mut next = (!text.is_empty()).then_some(0);
    Ok(Some(from_fn(move || {
        let rest = &text[next?..];
        let parts = match separator.as_deref() {
            None => rest.char_indices().nth(1).map(|(at, _)| rest.split_at(at)),
            Some("") => None,
            Some(separator) => rest.split_once(separator),
        };
        next = parts.map(|(_, after)| text.len() - after.len());
        let field = parts.map_or(rest, |(field, _)| field);
        Some((null.as_deref() != Some(field)).then_some(field).into())
    })))
}

/// Translates a pattern of SIMILAR TO to a regular expression.
fn similar(pattern: &str, escape: &str) -> Result<String, Error> {
    if escape.chars().nth(1).is_some() {
        return Err(Error::new(SqlState::INVALID_ESCAPE_SEQUENCE, "the escape must be one character, or empty"));
    }
    // Escaped double quotes enclose the only group that captures.
    let mut quotes = ["){1,1}?(", "){1,1}(?:"].into_iter();
    let (mut regex, mut chars) = (String::from("^(?:"), pattern.chars());
    let (mut depth, mut class_start) = (0usize, 0);
    while let Some(c) = chars.next() {
        match (c, depth) {
            _ if escape.starts_with(c) => match chars.next() {
                Some('"') if depth == 0 => {
                    let message = "at most two escaped double quotes are allowed";
                    regex +=
                        quotes.next().ok_or_else(|| Error::new(SqlState::INVALID_USE_OF_ESCAPE_CHARACTER, message))?;
                }
                Some(escaped) => regex.extend(['\\', escaped]),
                None => {}
            },
            ('\\', _) | ('.' | '^' | '$', 0) => regex.extend(['\\', c]),
            ('%', 0) => regex += ".*",
            ('_', 0) => regex += ".",
            ('(', 0) => regex += "(?:",
            _ => {
                match (c, depth) {
                    ('[', 0) => (depth, class_start) = (1, regex.len()),
                    ('[', _) => depth += 1,
                    // A bracket at the start of a class is a member.
                    (']', 1..) if !matches!(&regex[class_start..], "[" | "[^") => depth -= 1,
                    _ => {}
                }
                regex.push(c);
            }
        }
    }
    append(&mut regex, ")$")?;
    Ok(regex)
}
