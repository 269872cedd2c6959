//! Reads and writes the text of JSON.
//!
//! `serde_json` checks the syntax and decodes strings. It would round numbers, so the tree is built from the tokens of
//! the checked text.

use std::fmt::{self, Display, Formatter};

use serde::de::IgnoredAny;

use super::{Jsonb, MAX_BYTES, MAX_DEPTH, Numeric, SmolStr, check_size, too_deep, too_large};
use crate::error::{Error, SqlState};

/// Checks the syntax, the size and the depth.
pub fn validate(text: &str) -> Result<(), Error> {
    check_size(text)?;
    serde_json::from_str::<IgnoredAny>(text).map_err(invalid)?;
    let mut depth = 0;
    for token in tokens(text) {
        match token {
            "[" | "{" if depth == MAX_DEPTH => return Err(too_deep()),
            "[" | "{" => depth += 1,
            "]" | "}" => depth -= 1,
            _ => {}
        }
    }
    Ok(())
}

pub fn invalid(reason: impl Display) -> Error {
    Error::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("invalid JSON: {reason}"))
}

/// Splits valid JSON into brackets, keys and scalars. Commas and colons are skipped.
pub fn tokens(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        text = text.trim_start_matches([' ', '\t', '\n', '\r', ',', ':']);
        let bytes = text.as_bytes();
        let length = match bytes.first()? {
            b'[' | b']' | b'{' | b'}' => 1,
            b'"' => {
                let mut end = 1;
                while *bytes.get(end)? != b'"' {
                    end += if bytes[end] == b'\\' { 2 } else { 1 };
                }
                end + 1
            }
            _ => text.find([' ', '\t', '\n', '\r', ',', ']', '}']).unwrap_or(text.len()),
        };
        let (token, rest) = text.split_at(length);
        text = rest;
        Some(token)
    })
}

/// The content of a JSON string.
pub fn unquote(token: &str) -> Result<SmolStr, Error> {
    let text: SmolStr = serde_json::from_str(token).map_err(invalid)?;
    if text.contains('\0') {
        let error = Error::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, "a text cannot contain \\u0000");
        return Err(error.with_hint("remove it from the JSON string"));
    }
    Ok(text)
}

/// Reads the next value. Returns `None` at a closing bracket. `zeros` sums up the exponents, because they let a short
/// text stand for a huge value.
fn read<'a>(tokens: &mut impl Iterator<Item = &'a str>, zeros: &mut usize) -> Result<Option<Jsonb>, Error> {
    Ok(Some(match tokens.next() {
        None | Some("]" | "}") => return Ok(None),
        Some("null") => Jsonb::Null,
        Some("true") => Jsonb::Boolean(true),
        Some("false") => Jsonb::Boolean(false),
        Some("[") => {
            let mut elements = Vec::new();
            while let Some(element) = read(tokens, zeros)? {
                elements.push(element);
            }
            Jsonb::Array(elements.into())
        }
        Some("{") => {
            let mut members = Vec::new();
            while let Some(Jsonb::String(key)) = read(tokens, zeros)? {
                members.extend(read(tokens, zeros)?.map(|value| (key, value)));
            }
            Jsonb::object(members)
        }
        Some(token) if token.starts_with('"') => Jsonb::String(unquote(token)?),
        Some(token) => {
            let number = Numeric::parse(token)?;
            let exponent = token.split_once(['e', 'E']).and_then(|(_, digits)| digits.parse::<i32>().ok());
            *zeros += exponent.unwrap_or(0).unsigned_abs() as usize;
            if *zeros > MAX_BYTES {
                return Err(too_large());
            }
            Jsonb::Number(number)
        }
    }))
}

impl Jsonb {
    pub fn parse(text: &str) -> Result<Self, Error> {
        validate(text)?;
        let mut zeros = 0;
        let value = read(&mut tokens(text), &mut zeros)?.ok_or_else(|| invalid("the text is empty"))?;
        // The output adds only zeros and spaces, so most values need no second check.
        if 2 * text.len() + zeros > MAX_BYTES { value.checked() } else { Ok(value) }
    }

    /// The indented text.
    pub(crate) fn pretty(&self) -> Result<String, Error> {
        let text = fmt::from_fn(|f| self.write(Some(0), f));
        check_size(&text)?;
        Ok(text.to_string())
    }

    /// Without an indent, all goes on one line.
    fn write(&self, indent: Option<usize>, f: &mut Formatter<'_>) -> fmt::Result {
        let (open, close) = match self {
            Self::Null => return f.write_str("null"),
            Self::Boolean(truth) => return write!(f, "{truth}"),
            Self::Number(number) => return write!(f, "{number}"),
            Self::String(text) => return Quoted(text).fmt(f),
            Self::Array(_) => ("[", "]"),
            Self::Object(_) => ("{", "}"),
        };
        let inner = indent.map(|indent| indent + 4);
        f.write_str(open)?;
        for (nth, child) in self.children().enumerate() {
            if nth > 0 {
                f.write_str(if indent.is_some() { "," } else { ", " })?;
            }
            new_line(inner, f)?;
            if let Self::Object(members) = self {
                write!(f, "{}: ", Quoted(&members[nth].0))?;
            }
            child.write(inner, f)?;
        }
        new_line(indent, f)?;
        f.write_str(close)
    }
}

fn new_line(indent: Option<usize>, f: &mut Formatter<'_>) -> fmt::Result {
    indent.map_or(Ok(()), |indent| write!(f, "\n{:indent$}", ""))
}

impl Display for Jsonb {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.write(None, f)
    }
}

/// Formats a text as a JSON string.
pub struct Quoted<'a>(pub &'a str);

impl Display for Quoted<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if self.0.bytes().any(|byte| matches!(byte, ..b' ' | b'"' | b'\\')) {
            f.write_str(&serde_json::to_string(self.0).map_err(|_| fmt::Error)?)
        } else {
            write!(f, "\"{}\"", self.0)
        }
    }
}
