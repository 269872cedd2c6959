//! Decodes the tokens in quotes: `'it''s'`, `E'a\nb'`, `U&'\00e4'`, `$$text$$` and `"a name"`.

use super::lexer::{Token, TokenKind};
use super::{Result, syntax};
use crate::error::{Error, SqlState};

impl Token<'_> {
    /// The text that a string stands for.
    ///
    /// # Panics
    /// If the token is of another kind.
    pub fn string(&self) -> Result<String> {
        assert_eq!(self.kind, TokenKind::String);
        let inside = |prefix: usize| &self.text[prefix + 1..self.text.len() - 1];
        let decoded = match self.text.as_bytes()[0] {
            b'\'' => Ok(undoubled(inside(0), '\'')),
            b'n' | b'N' => Ok(undoubled(inside(1), '\'')),
            b'e' | b'E' => with_escapes(inside(1)),
            b'u' | b'U' => with_code_points(&undoubled(inside(2), '\'')),
            _ => {
                let tag = 2 + self.text[1..].find('$').expect("a tag ends with a dollar sign");
                Ok(self.text[tag..self.text.len() - tag].into())
            }
        };
        decoded.map_err(|error| error.at(self.position()))
    }

    /// The name that it stands for, if it is one. As in PostgreSQL, a word is folded to lower case.
    pub fn name(&self) -> Option<String> {
        match self.kind {
            TokenKind::Word => Some(self.text.to_ascii_lowercase()),
            TokenKind::QuotedName => Some(undoubled(&self.text[1..self.text.len() - 1], '"')),
            _ => None,
        }
    }
}

/// Drops every second quote.
fn undoubled(text: &str, quote: char) -> String {
    let mut text = text.to_string();
    if text.contains(quote) {
        let mut is_second = true;
        text.retain(|c| {
            is_second ^= c == quote;
            c != quote || !is_second
        });
    }
    text
}

/// Decodes the inside of `U&'…'`.
fn with_code_points(mut rest: &str) -> Result<String> {
    let mut text = String::new();
    while let Some((plain, escape)) = rest.split_once('\\') {
        text += plain;
        if let Some(after) = escape.strip_prefix('\\') {
            text.push('\\');
            rest = after;
            continue;
        }
        let (escape, count) = escape.strip_prefix('+').map_or((escape, 4), |long| (long, 6));
        let number = (digits(escape, count, 16) == count).then(|| u32::from_str_radix(&escape[..count], 16));
        let character = number.and_then(|number| char::from_u32(number.ok()?));
        text.push(character.ok_or_else(|| syntax("a Unicode escape is neither \\XXXX nor \\+XXXXXX"))?);
        rest = &escape[count..];
    }
    Ok(text + rest)
}

/// Decodes the inside of `E'…'`.
fn with_escapes(mut rest: &str) -> Result<String> {
    // Several escapes may form one character, so the text is checked as UTF-8 only in the end.
    let mut bytes = Vec::new();
    while let Some(c) = rest.chars().next() {
        rest = &rest[c.len_utf8()..];
        match c {
            '\\' => rest = escaped(rest, &mut bytes)?,
            '\'' => {
                bytes.push(b'\'');
                rest = &rest[1..];
            }
            c => push(&mut bytes, c),
        }
    }
    String::from_utf8(bytes).ok().filter(|text| !text.contains('\0')).ok_or_else(|| {
        let message = "the bytes of a string are not valid UTF-8, or contain a zero byte";
        Error::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, message)
    })
}

fn push(bytes: &mut Vec<u8>, c: char) {
    bytes.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes());
}

/// Decodes an escape sequence, and returns what follows it. `source` begins after the backslash.
fn escaped<'s>(source: &'s str, bytes: &mut Vec<u8>) -> Result<&'s str> {
    let c = source.chars().next().expect("the lexer ends no string at a backslash");
    let rest = &source[c.len_utf8()..];
    let byte = match c {
        'b' => 0x08,
        'f' => 0x0c,
        'n' => b'\n',
        'r' => b'\r',
        't' => b'\t',
        'u' | 'U' => return unicode(source, bytes),
        'x' if digits(rest, 2, 16) > 0 => return Ok(byte(rest, digits(rest, 2, 16), 16, bytes)),
        '0'..='7' => return Ok(byte(source, digits(source, 3, 8), 8, bytes)),
        c => {
            push(bytes, c);
            return Ok(rest);
        }
    };
    bytes.push(byte);
    Ok(rest)
}

/// The number of leading digits, at most `most`.
fn digits(source: &str, most: usize, radix: u32) -> usize {
    source.chars().take(most).take_while(|c| c.is_digit(radix)).count()
}

/// Decodes a byte of `count` digits. As in PostgreSQL, a value above 255 loses its high bits.
fn byte<'s>(source: &'s str, count: usize, radix: u32, bytes: &mut Vec<u8>) -> &'s str {
    let (digits, rest) = source.split_at(count);
    let value = digits.chars().filter_map(|c| c.to_digit(radix)).fold(0, |value, digit| value * radix + digit);
    bytes.push((value & 0xff) as u8);
    rest
}

/// Decodes `uXXXX` or `UXXXXXXXX`, or two of them that form a surrogate pair.
fn unicode<'s>(source: &'s str, bytes: &mut Vec<u8>) -> Result<&'s str> {
    let (first, rest) = unit(source)?;
    if let Some(c) = char::from_u32(first) {
        push(bytes, c);
        return Ok(rest);
    }
    let second = rest.strip_prefix('\\').map(unit).transpose()?;
    let pair = second.and_then(|(second, rest)| {
        let units = [u16::try_from(first).ok()?, u16::try_from(second).ok()?];
        Some((String::from_utf16(&units).ok()?, rest))
    });
    let (pair, rest) = pair.ok_or_else(|| syntax("a Unicode escape is not a character"))?;
    bytes.extend_from_slice(pair.as_bytes());
    Ok(rest)
}

/// Decodes the number of one Unicode escape, which may be half of a surrogate pair.
fn unit(source: &str) -> Result<(u32, &str)> {
    let count = if source.starts_with('U') { 8 } else { 4 };
    if !source.starts_with(['u', 'U']) || digits(&source[1..], count, 16) < count {
        let error = Error::new(SqlState::INVALID_ESCAPE_SEQUENCE, "a Unicode escape has too few digits");
        return Err(error.with_hint("write \\uXXXX or \\UXXXXXXXX"));
    }
    let (digits, rest) = source[1..].split_at(count);
    let number = u32::from_str_radix(digits, 16);
    Ok((number.map_err(|_| syntax("a Unicode escape is too large"))?, rest))
}
