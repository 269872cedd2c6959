//! Decodes a file: UTF-8, or the UTF-16 that a byte-order mark announces.

use std::borrow::Cow;

use encoding_rs::UTF_8;

use super::wrong;
use crate::history::HistoryError;

/// Returns the text without its byte-order mark and with line feeds at the ends of lines.
///
/// # Errors
/// The first line with bytes that are no character.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, HistoryError> {
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    if is_malformed {
        // A replacement character in `text` may be the file's own. This decoder stops at the first wrong byte.
        let mut before = String::with_capacity(text.len() + 4);
        let _ = UTF_8.new_decoder().decode_to_string_without_replacement(bytes, &mut before, true);
        let line = before.split('\n').count();
        return wrong(line, format!("this is not {} text: save the file as UTF-8", encoding.name()));
    }
    Ok(if has_old_lines(&text) { text.replace('\r', "\n").into() } else { text })
}

/// Whether lines end with a carriage return alone, as on old Macs.
pub(super) fn has_old_lines(text: &str) -> bool {
    !text.contains('\n') && text.contains('\r')
}
