//! Decodes the text files that users give to commands.

use std::borrow::Cow;

use encoding_rs::UTF_8;

/// A text has bytes that are no character in its encoding.
#[derive(Debug, thiserror::Error)]
#[error("line {}: {}: {}", self.line(), self.problem(), Self::REMEDY)]
pub struct Malformed {
    /// The text before the first such byte.
    pub before: String,
    encoding: &'static str,
}

impl Malformed {
    pub const REMEDY: &str = "save the file as UTF-8";

    /// Counts from 1.
    pub fn line(&self) -> usize {
        self.before.split('\n').count()
    }

    pub fn problem(&self) -> String {
        format!("the text is not {}", self.encoding)
    }
}

/// Decodes UTF-8, or the UTF-16 that a byte-order mark announces. The mark is not part of the result.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, Malformed> {
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    if !is_malformed {
        return Ok(text);
    }
    // A replacement character in `text` may be the file's own. This decoder stops at the first wrong byte.
    let mut before = String::with_capacity(text.len() + 4);
    let _ = UTF_8.new_decoder().decode_to_string_without_replacement(bytes, &mut before, true);
    Err(Malformed { before, encoding: encoding.name() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mark_names_the_encoding() {
        for bytes in [&b"\xc3\xa9"[..], b"\xef\xbb\xbf\xc3\xa9", b"\xff\xfe\xe9\0", b"\xfe\xff\0\xe9"] {
            assert_eq!(decode(bytes).unwrap(), "é");
        }
    }

    #[test]
    fn an_error_names_the_line_of_the_wrong_byte() {
        let error = |bytes: &[u8]| decode(bytes).unwrap_err().to_string();
        assert_eq!(error(b"\xef\xbf\xbd\n\xe9\n"), "line 2: the text is not UTF-8: save the file as UTF-8");
        assert_eq!(error(b"\xff\xfe\n\0a"), "line 2: the text is not UTF-16LE: save the file as UTF-8");
    }
}
