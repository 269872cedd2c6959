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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::snapshot::FORMAT;

    #[test]
    fn the_stored_form_stays_the_same() {
        let stored =
            [&[2, 1, 45, 0, 0, 0, 0x7f, 1, 1, 1, b'k', 40, b'a', b'b', 2, 0, 13, 0x60][..], b"ababab"].concat();
        let plain = FORMAT.serialize(&vec![(b"k".to_vec(), b"ab".repeat(20))]).unwrap();
        assert_eq!(unpack(&stored).unwrap(), plain);
        assert_eq!(pack(plain.clone(), Compression::Lz4), stored);
        assert_eq!(pack(plain.clone(), Compression::None), plain);
        assert_eq!(pack(vec![1, 0], Compression::Lz4), [1, 0]);
    }

    #[test]
    fn a_chunk_over_the_limit_is_neither_compressed_nor_unpacked() {
        assert_eq!(pack(vec![1; MAX_UNPACKED + 1], Compression::Lz4).len(), MAX_UNPACKED + 1);
        let claim = [&[COMPRESSED, 1][..], &(MAX_UNPACKED as u32 + 1).to_le_bytes()].concat();
        assert!(unpack(&claim).unwrap_err().to_string().contains("over the limit"));
    }
}
