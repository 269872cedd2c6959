//! The character sets of clients. The engine has UTF-8 only, so texts are converted where they enter and leave.

use std::borrow::Cow;

use bytes::{Buf, BufMut};
use engine::sql::types::{DataType, Value};
use engine::sql::{self, SqlState};

use crate::failure::Failure;
use crate::message::Row;
use crate::report::Report;
use crate::value::{Formats, Parameter};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Encoding {
    #[default]
    Utf8,
    /// No conversion, so texts must be UTF-8.
    SqlAscii,
    Latin1,
    Win1252,
}

/// The characters 0x80 to 0x9f of WIN1252, with `?` for the unassigned ones. The others are those of LATIN1.
const WINDOWS: &str = "€?‚ƒ„…†‡ˆ‰Š‹Œ?Ž??‘’“”•–—˜™š›œ?žŸ";

/// For clients: converts a text in the encoding with this name. `None` if the name or a character is unknown.
pub fn to_utf8<'a>(encoding: &str, text: &'a [u8]) -> Option<Cow<'a, [u8]>> {
    Encoding::parse(encoding).ok()?.decode(text).ok()
}

impl Encoding {
    pub fn parse(name: &str) -> Result<Self, sql::Error> {
        let letters: String = name.chars().filter(char::is_ascii_alphanumeric).collect();
        match letters.to_ascii_lowercase().as_str() {
            "utf8" | "unicode" => Ok(Self::Utf8),
            "sqlascii" => Ok(Self::SqlAscii),
            "latin1" | "iso88591" => Ok(Self::Latin1),
            "win1252" | "windows1252" => Ok(Self::Win1252),
            _ => Err(sql::Error::new(
                SqlState::INVALID_PARAMETER_VALUE,
                format!("the encoding {name:?} is not supported"),
            )
            .with_hint("use UTF8, LATIN1, WIN1252 or SQL_ASCII")),
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Utf8 => "UTF8",
            Self::SqlAscii => "SQL_ASCII",
            Self::Latin1 => "LATIN1",
            Self::Win1252 => "WIN1252",
        }
    }

    pub fn converts(self) -> bool {
        matches!(self, Self::Latin1 | Self::Win1252)
    }

    fn character(self, byte: u8) -> Option<char> {
        match (self, byte) {
            (Self::Win1252, 0x80..0xa0) => WINDOWS.chars().nth(usize::from(byte - 0x80)).filter(|&c| c != '?'),
            _ => Some(byte.into()),
        }
    }

    fn byte(self, character: char) -> Option<u8> {
        u8::try_from(character).into_iter().chain(0x80..0xa0).find(|&byte| self.character(byte) == Some(character))
    }

    /// Converts to UTF-8. Bytes that need no conversion are not checked.
    pub fn decode(self, bytes: &[u8]) -> Result<Cow<'_, [u8]>, Report> {
        if !self.converts() {
            return Ok(bytes.into());
        }
        let wrong = |byte| {
            Report::error(
                SqlState::UNTRANSLATABLE_CHARACTER,
                format!("the byte {byte:#x} is no character of {}", self.name()),
            )
        };
        let characters = bytes.iter().map(|&byte| self.character(byte).ok_or_else(|| wrong(byte)));
        Ok(characters.collect::<Result<String, _>>()?.into_bytes().into())
    }

    /// Converts from UTF-8.
    pub fn encode(self, text: Vec<u8>) -> Result<Vec<u8>, Report> {
        if !self.converts() {
            return Ok(text);
        }
        let wrong = |c| {
            Report::error(
                SqlState::UNTRANSLATABLE_CHARACTER,
                format!("{} does not have the character U+{:04X}", self.name(), u32::from(c)),
            )
            .with_hint("set client_encoding to UTF8")
        };
        String::from_utf8_lossy(&text).chars().map(|c| self.byte(c).ok_or_else(|| wrong(c))).collect()
    }

    /// Reads a value that the client has sent.
    pub fn decode_value(self, param: Parameter, is_binary: bool, bytes: &[u8]) -> Result<Value, Failure> {
        if !self.converts() {
            return param.decode(is_binary, bytes);
        }
        if !is_binary || is_textual(DataType::of_oid(param.oid)) {
            return param.decode(is_binary, &self.decode(bytes)?);
        }
        let value = param.decode(is_binary, bytes)?;
        self.require_ascii(&value)?;
        Ok(value)
    }

    /// Converts a row that was written from these values.
    pub fn encode_row(self, mut row: Row, values: &[Value], formats: &Formats) -> Result<Row, Report> {
        if !self.converts() {
            return Ok(row);
        }
        let mut written = row.data.split();
        for (position, value) in values.iter().enumerate().take(row.width.into()) {
            let Ok(length) = usize::try_from(written.get_i32()) else {
                row.data.put_i32(-1);
                continue;
            };
            let mut field = written.split_to(length).to_vec();
            if !formats.is_binary(position) || is_textual(value.datatype()) {
                field = self.encode(field)?;
            } else {
                self.require_ascii(value)?;
            }
            row.data.put_i32(field.len() as i32);
            row.data.put_slice(&field);
        }
        Ok(row)
    }

    fn require_ascii(self, value: &Value) -> Result<(), Report> {
        if value.to_string().is_ascii() {
            return Ok(());
        }
        let message = format!("texts within binary arrays and records cannot be converted for {}", self.name());
        Err(Report::error(SqlState::FEATURE_NOT_SUPPORTED, message)
            .with_hint("use the text format, or set client_encoding to UTF8"))
    }

    /// Converts a name or an explanation from UTF-8. A missing character becomes `?`.
    pub fn encode_lossy(self, text: &str) -> Cow<'_, [u8]> {
        if self.converts() {
            text.chars().map(|c| self.byte(c).unwrap_or(b'?')).collect()
        } else {
            text.as_bytes().into()
        }
    }
}

/// Whether the binary format of a type is a text.
fn is_textual(datatype: Option<DataType>) -> bool {
    matches!(
        datatype,
        Some(
            DataType::Text
                | DataType::CiText
                | DataType::Xml
                | DataType::Char(_)
                | DataType::Padded
                | DataType::Enum(_)
                | DataType::Json
                | DataType::Jsonb
        )
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_character_comes_back() {
        for (encoding, characters) in [(Encoding::Latin1, 256), (Encoding::Win1252, 251)] {
            let comes_back = |&byte: &u8| encoding.character(byte).and_then(|c| encoding.byte(c)) == Some(byte);
            assert_eq!((0..=255).filter(comes_back).count(), characters);
        }
        assert_eq!(Encoding::Win1252.encode("€Ÿä".into()).unwrap(), b"\x80\x9f\xe4");
        assert!(Encoding::Latin1.encode("€".into()).is_err());
    }
}
