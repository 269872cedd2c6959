//! The two forms of a chunk. Its first byte is the number of its format:
//!
//! ```text
//! 1 | pairs    plain
//! 2 | frame    a compressed frame with a plain chunk
//! ```
//!
//! One transfer can have both. A chunk is compressed only if that makes it shorter.

use std::borrow::Cow;

use crate::encoding::Error;
use crate::storage::Compression;

const COMPRESSED: u8 = 2;
/// The most bytes that a compressed chunk stands for. Only a huge row makes a longer chunk, which stays plain.
const MAX_UNPACKED: usize = 64 << 20;

pub(super) fn pack(plain: Vec<u8>, compression: Compression) -> Vec<u8> {
    if compression == Compression::None || plain.len() > MAX_UNPACKED {
        return plain;
    }
    let mut packed = vec![COMPRESSED];
    compression.pack(&plain, &mut packed);
    if packed.len() < plain.len() { packed } else { plain }
}

/// The plain form of a chunk.
pub(super) fn unpack(chunk: &[u8]) -> Result<Cow<'_, [u8]>, Error> {
    match chunk {
        [COMPRESSED, frame @ ..] => Compression::unpack(frame, MAX_UNPACKED),
        _ => Ok(Cow::Borrowed(chunk)),
    }
}
