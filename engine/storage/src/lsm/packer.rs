//! Compresses a series of blocks or records, and tries less often while they do not shrink.
//!
//! ```text
//! x x - x - x - - x - - x - - - ...      x did not shrink, - was not tried
//! ```
//!
//! An attempt costs about as much as writing the bytes, and data that is random or compressed already tends to stay so. One
//! success ends the pauses.

use crate::Compression;

/// The most frames in a row that are not tried.
const LONGEST_PAUSE: u32 = 16;

pub(super) struct Packer {
    compression: Compression,
    /// The attempts since the last success.
    failures: u32,
    /// The frames until the next attempt.
    pause: u32,
}

impl Packer {
    pub fn new(compression: Compression) -> Self {
        Self { compression, failures: 0, pause: 0 }
    }

    /// Appends a frame with `bytes` to `out`.
    pub fn pack(&mut self, bytes: &[u8], out: &mut Vec<u8>) {
        if let Some(pause) = self.pause.checked_sub(1) {
            self.pause = pause;
            return Compression::None.pack(bytes, out);
        }
        let start = out.len();
        self.compression.pack(bytes, out);
        let has_shrunk = out.len() - start <= bytes.len();
        self.failures = if has_shrunk { 0 } else { (self.failures + 1).min(2 * LONGEST_PAUSE) };
        self.pause = self.failures / 2;
    }
}
