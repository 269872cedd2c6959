//! Compression of blocks, values and records, with LZ4.
//!
//! A *frame* says how its bytes were packed, so a reader needs no option, and the option can change at any start:
//!
//! ```text
//! 0 | bytes                      as they are
//! 1 | length: u32 | LZ4 block    `length` is that of the original bytes, little-endian
//! ```
//!
//! A frame has no checksum. The file that holds it checks it first.
//!
//! Compression stays below [`Storage`](crate::Storage), so replicas with different options have the same digests. The version
//! of the codec is pinned all the same: sizes decide what a simulated disk does.

use std::borrow::Cow;

use crate::encoding::Error;

const PLAIN: u8 = 0;
const LZ4: u8 = 1;
/// The tag and the length.
const LZ4_HEADER: usize = 5;
/// A byte of an LZ4 block stands for at most this many.
const LZ4_MOST_RATIO: usize = 255;

/// How new data is packed. Data that exists is read whatever this says.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Compression {
    #[default]
    None,
    Lz4,
}

impl Compression {
    /// Appends a frame with `bytes` to `out`. Bytes that do not shrink by an eighth stay as they are, because reading
    /// them would cost time and save little. So a frame is at most one byte longer than `bytes`.
    #[doc(hidden)]
    pub fn pack(self, bytes: &[u8], out: &mut Vec<u8>) {
        let start = out.len();
        if let (Self::Lz4, Ok(length)) = (self, u32::try_from(bytes.len())) {
            out.push(LZ4);
            out.extend(length.to_le_bytes());
            out.resize(start + LZ4_HEADER + lz4_flex::block::get_maximum_output_size(bytes.len()), 0);
            let packed = lz4_flex::block::compress_into(bytes, &mut out[start + LZ4_HEADER..])
                .expect("the buffer has room for the worst case");
            if LZ4_HEADER + packed <= bytes.len() - bytes.len() / 8 {
                out.truncate(start + LZ4_HEADER + packed);
                if should_check!("a compressed frame unpacks to its bytes", bytes.len() / 4) {
                    assert_eq!(Self::unpack(&out[start..], bytes.len()).ok().as_deref(), Some(bytes));
                }
                return;
            }
            out.truncate(start);
        }
        out.push(PLAIN);
        out.extend_from_slice(bytes);
    }

    /// The bytes of a frame. Fails before it allocates if there would be more than `limit`.
    #[doc(hidden)]
    pub fn unpack(frame: &[u8], limit: usize) -> Result<Cow<'_, [u8]>, Error> {
        let invalid = |reason: String| Error::Value(format!("a compressed frame {reason}"));
        let within = |length: usize| {
            if length <= limit {
                Ok(length)
            } else {
                Err(invalid(format!("has {length} bytes, over the limit of {limit}")))
            }
        };
        match frame {
            [PLAIN, bytes @ ..] => within(bytes.len()).map(|_| Cow::Borrowed(bytes)),
            [LZ4, a, b, c, d, block @ ..] => {
                let length = within(u32::from_le_bytes([*a, *b, *c, *d]) as usize)?;
                if length > block.len().saturating_mul(LZ4_MOST_RATIO) {
                    return Err(invalid(format!("of {} bytes cannot hold {length}", block.len())));
                }
                let mut bytes = vec![0; length];
                match lz4_flex::block::decompress_into(block, &mut bytes) {
                    Ok(found) if found == length => Ok(Cow::Owned(bytes)),
                    Ok(found) => Err(invalid(format!("has {found} bytes instead of {length}"))),
                    Err(error) => Err(invalid(format!("is malformed: {error}"))),
                }
            }
            [] | [LZ4, ..] => Err(invalid("is cut short".to_owned())),
            [found, ..] => Err(Error::Format { what: "a compressed frame", found: *found, known: LZ4 }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packed(compression: Compression, bytes: &[u8]) -> Vec<u8> {
        let mut frame = Vec::new();
        compression.pack(bytes, &mut frame);
        frame
    }

    #[test]
    fn a_frame_gives_its_bytes_back_and_is_at_most_one_byte_longer() {
        bolero::check!().with_iterations(effort::scaled(4_000)).with_type().for_each(
            |(part, times): &(Vec<u8>, u8)| {
                let bytes = part.repeat(usize::from(*times));
                for compression in [Compression::None, Compression::Lz4] {
                    let frame = packed(compression, &bytes);
                    assert!(frame.len() <= bytes.len() + 1);
                    assert_eq!(Compression::unpack(&frame, bytes.len()).unwrap(), bytes);
                }
            },
        );
    }

    #[test]
    fn the_stored_form_stays_the_same() {
        let frame = [&[1, 40, 0, 0, 0, 0x2f, b'a', b'b', 2, 0, 13, 0x60][..], b"ababab"].concat();
        assert_eq!(packed(Compression::Lz4, &b"ab".repeat(20)), frame);
        assert_eq!(packed(Compression::Lz4, b"ab"), b"\0ab");
    }

    #[test]
    fn a_frame_that_is_too_large_or_malformed_is_refused() {
        let reason = |frame: &[u8], limit| Compression::unpack(frame, limit).unwrap_err().to_string();
        let frame = packed(Compression::Lz4, &[7; 1_000]);
        assert!(reason(&frame, 999).contains("has 1000 bytes, over the limit of 999"));
        assert!(reason(b"\0abc", 2).contains("over the limit of 2"));
        assert!(reason(&[1, 255, 255, 255, 255, 0], usize::MAX).contains("cannot hold"));
        assert!(reason(&[1, 9, 0, 0, 0, 0x10, 7], 9).contains("has 1 bytes instead of 9"));
        assert!(reason(&[2], 9).contains("has format 2"));
        for cut in 0..frame.len() {
            assert!(Compression::unpack(&frame[..cut], 1_000).is_err(), "{cut}");
        }
    }
}
