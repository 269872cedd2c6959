//! The name of a plugin's engine.

use std::fmt;

const LONGEST: usize = 32;

/// The name of a storage engine: 1 to 32 lower-case letters, digits and underscores, with a letter first. So it can be part
/// of a file's name on any system.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct EngineName {
    bytes: [u8; LONGEST],
    len: u8,
}

impl EngineName {
    /// `None` if the text is no such name.
    pub const fn new(text: &str) -> Option<Self> {
        let text = text.as_bytes();
        if text.is_empty() || text.len() > LONGEST || !text[0].is_ascii_lowercase() {
            return None;
        }
        let (mut bytes, mut at) = ([0; LONGEST], 0);
        while at < text.len() {
            if !matches!(text[at], b'a'..=b'z' | b'0'..=b'9' | b'_') {
                return None;
            }
            bytes[at] = text[at];
            at += 1;
        }
        Some(Self { bytes, len: text.len() as u8 })
    }

    pub fn as_str(&self) -> &str {
        str::from_utf8(&self.bytes[..usize::from(self.len)]).expect("it is ASCII")
    }
}

impl fmt::Display for EngineName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for EngineName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}
