//! Texts that a user has written, and mistakes in them.
//!
//! A [`Source`] is a script or some SQL, with the place at which it begins in its file. So an offset in the text becomes the
//! line and the column of a [`Mistake`], also if the text stands inside a string of the scenario file.

use std::fmt;

use commands::text::{self, Malformed};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_hardware::spelling::suggest;

/// How many characters of a long line a mistake shows on either side of its column.
const AROUND: usize = 60;

/// A text, and where it begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Source {
    /// Only for messages: the file is never read again.
    pub file: String,
    /// From 1, like the column.
    pub line: u32,
    pub column: u32,
    /// Whether the file spells the text with escapes. Places within the text then cannot be found in the file.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_escapes: bool,
    pub text: String,
}

/// What is wrong in a scenario file or in a file that it names, where it is, and what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub struct Mistake {
    pub file: String,
    /// From 1, like the column.
    pub line: u32,
    pub column: u32,
    pub message: String,
    pub suggestion: String,
    /// The line with the mistake, and below it a mark at the column.
    excerpt: String,
}

/// A mistake at a byte of some text, which does not know its file.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Flaw {
    pub at: usize,
    pub message: String,
    pub suggestion: String,
}

impl Flaw {
    pub fn new(at: usize, message: impl Into<String>, suggestion: impl Into<String>) -> Self {
        Self { at, message: message.into(), suggestion: suggestion.into() }
    }

    /// A name that does not exist. The suggestion is a similar one, or else the list of all.
    pub fn unknown<'a>(at: usize, what: &str, name: &str, known: impl IntoIterator<Item = &'a str>) -> Self {
        Self::new(at, format!("there is no {what} `{name}`"), suggest(name, known))
    }
}

/// A user's text in quotes, as it was typed. `{:?}` would also escape combining marks, which scripts like Thai need.
pub fn quoted(text: &str) -> String {
    let mut quoted = String::from('"');
    for character in text.chars() {
        if character.is_control() || matches!(character, '"' | '\\') {
            quoted.extend(character.escape_debug());
        } else {
            quoted.push(character);
        }
    }
    quoted + "\""
}

impl Source {
    /// A whole file, in UTF-8 or in UTF-16 with a byte-order mark.
    pub fn of_file(file: &str, bytes: &[u8]) -> Result<Self, Mistake> {
        text::decode(bytes).map(|text| Self::of_text(file, &text)).map_err(|error| {
            let before = Self::of_text(file, &error.before);
            before.mistake(Flaw::new(before.text.len(), error.problem(), Malformed::REMEDY))
        })
    }

    pub fn of_text(file: &str, text: &str) -> Self {
        // If only some lines end like this, their carriage returns are data.
        let is_windows = text.matches("\r\n").count() == text.matches('\n').count();
        let text = if is_windows { text.replace("\r\n", "\n") } else { text.to_owned() };
        Self { file: file.to_owned(), line: 1, column: 1, has_escapes: false, text }
    }

    /// The line and the column of a byte of the text.
    pub fn place(&self, at: usize) -> (u32, u32) {
        let before = &self.text[..if self.has_escapes { 0 } else { self.text.floor_char_boundary(at) }];
        let count = |text: &str| text.chars().count() as u32;
        match before.rsplit_once('\n') {
            Some((_, line)) => (self.line.saturating_add(before.matches('\n').count() as u32), 1 + count(line)),
            None => (self.line, self.column.saturating_add(count(before))),
        }
    }

    /// The place of a byte like `shop.toml:12`.
    pub fn name_line(&self, at: usize) -> String {
        format!("{}:{}", self.file, self.place(at).0)
    }

    pub fn mistake(&self, Flaw { at, message, suggestion }: Flaw) -> Mistake {
        let (before, after) = self.text.split_at(self.text.floor_char_boundary(at));
        let shown = |c: char| if c.is_control() { ' ' } else { c };
        let mut before: Vec<char> = before.chars().rev().take_while(|&c| c != '\n').take(AROUND).map(shown).collect();
        before.reverse();
        let after = after.chars().take_while(|&c| c != '\n').take(AROUND).map(shown);
        let excerpt =
            format!("  {}\n  {}^", before.iter().copied().chain(after).collect::<String>(), " ".repeat(before.len()));
        let (line, column) = self.place(at);
        Mistake { file: self.file.clone(), line, column, message, suggestion, excerpt }
    }
}

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { file, line, column, message, suggestion, excerpt } = self;
        write!(f, "{file}:{line}:{column}: {message}\n{excerpt}\n{suggestion}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_reads_the_same_in_each_encoding() {
        let utf16: Vec<u8> = "\u{feff}é\r\n2".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in ["é\n2".as_bytes(), "\u{feff}é\r\n2".as_bytes(), &utf16] {
            assert_eq!(Source::of_file("a", bytes).unwrap().text, "é\n2");
        }
        let mistake = Source::of_file("a", b"1\r\nK\xf6ln").unwrap_err();
        assert_eq!((mistake.line, mistake.column, mistake.message.as_str()), (2, 2, "the text is not UTF-8"));
        assert_eq!(Source::of_text("a", "'\r\n'\n").text, "'\r\n'\n");
    }

    #[test]
    fn a_place_counts_from_the_beginning_of_the_text() {
        let source = Source { line: 7, column: 10, ..Source::of_text("a", "äb\ncd") };
        assert_eq!([0, 2, 5].map(|at| source.place(at)), [(7, 10), (7, 11), (8, 2)]);
        assert_eq!(Source { has_escapes: true, ..source }.place(5), (7, 10));
    }
}
