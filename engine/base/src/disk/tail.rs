//! Helps recovery with the tail of a log: says where its headers can belong, checks it while it is written again, and cuts it.
//!
//! After a failed sync, the last records of a log can be in the page cache only, and marked clean. Recovery replays them,
//! and then reads and writes them again, so that its sync covers them. But the kernel can evict clean pages between the two
//! reads. The second one then returns what the device has, and recovery would make that durable instead of the records
//! that it has replayed. So the bytes that are written again must still be whole records.

use std::ops::Range;

use super::{Error, ErrorKind, File};

/// The smallest unit that a device writes.
const SECTOR: u64 = 512;
/// How many places are tried for a header. Without a limit, a tail of old blocks would take quadratic time.
const PLACES: u64 = 64;
/// Chunks below [`SMALL_CHUNK`] bytes do not divide a file into more parts than this.
const SMALL_CHUNKS: u64 = 512;
const SMALL_CHUNK: u64 = 4096;

/// How many bytes recovery reads or writes at once in a file of this length, if a knob asks for `wanted` bytes.
///
/// A tiny chunk grows with the file, because each operation can stall: in chunks of 16 bytes, a tail of 100 kB takes 6,250 writes.
pub fn recovery_chunk(wanted: usize, file_length: u64) -> u64 {
    (file_length / SMALL_CHUNKS).min(SMALL_CHUNK).max(wanted as u64)
}

/// The positions for which a header may have been written that was found at `found`, and calls `synced` bytes durable.
///
/// A misdirected write can have put it whole sectors before its place, which is soon after those bytes. The header may then
/// be the only witness of the records that it has destroyed.
pub fn places_of_header(found: u64, synced: u64, file_length: u64) -> impl Iterator<Item = u64> {
    let first = found + synced.min(file_length).saturating_sub(found).next_multiple_of(SECTOR);
    (0..PLACES).map(move |sectors| first + sectors * SECTOR).take_while(move |&place| place < file_length)
}

/// Removes the torn tail of a log, which begins at `end`. It is overwritten in pieces of `chunk` bytes. The caller must sync.
///
/// A cut alone is not enough. If a failed sync drops it, the next recovery sees a short file, while the device still has the
/// tail. A whole record in that tail comes back after a power loss, if new records end just where it begins. So the tail
/// first becomes durable zeros. If those are dropped, the file is still long, and the next recovery writes them again.
///
/// Zeros can also complete the torn record, if the sector that it has lost was to hold zeros. A power loss may then keep
/// that sector and the old header, although a start on a full disk has already run without the record. So the first byte
/// of the tail, which no record has as zero, is erased durably before all others.
pub fn cut_torn_tail(file: &impl File, end: u64, chunk: u64) -> Result<(), Error> {
    let length = file.len()?;
    assert!(end < length, "a torn tail has at least one byte");
    for range in [end..end + 1, end + 1..length] {
        match write_zeros(file, range, chunk) {
            Ok(()) => file.sync()?,
            // Holes and copy-on-write make an overwrite need space. The log must open on a full disk too.
            Err(Error { kind: ErrorKind::NoSpace, .. }) => {
                file.sync()?;
                break;
            }
            Err(error) => return Err(error),
        }
    }
    file.set_len(end)
}

/// Fills a range of a file with zeros, in writes of at most `chunk` bytes.
pub fn write_zeros(file: &impl File, range: Range<u64>, chunk: u64) -> Result<(), Error> {
    let length_at = |at: u64| range.end.saturating_sub(at).min(chunk) as usize;
    let zeros = vec![0; length_at(range.start)];
    range.clone().step_by(chunk as usize).try_for_each(|at| file.write_at(&zeros[..length_at(at)], at))
}

/// What a valid header says about the content of its record.
pub struct Content {
    pub length: usize,
    pub crc: u32,
}

/// Takes the bytes of a tail in pieces of any size, and keeps those that are not a whole record yet.
pub struct TailCheck<D> {
    header_length: usize,
    decode: D,
    /// The position of the first byte of `pending`.
    position: u64,
    pending: Vec<u8>,
}

impl<D: Fn(&[u8], u64) -> Option<Content>> TailCheck<D> {
    /// Begins at the position of a record. `decode` gets a header and its position.
    pub fn new(position: u64, header_length: usize, decode: D) -> Self {
        Self { header_length, decode, position, pending: Vec::new() }
    }

    pub fn take(&mut self, bytes: &[u8]) {
        self.pending.extend_from_slice(bytes);
        let mut checked = 0;
        while let Some(length) = self.record_length(&self.pending[checked..]) {
            checked += length;
            self.position += length as u64;
        }
        self.pending.drain(..checked);
    }

    /// Fails unless all bytes were whole records. The next recovery then finds a torn tail, and cuts it.
    pub fn finish(self, path: &str) -> Result<(), Error> {
        if self.pending.is_empty() {
            return Ok(());
        }
        let reason = "its last records changed while they were read, as after a failed sync; start again";
        Err(Error::new("recover", path, ErrorKind::Other(reason.to_owned())))
    }

    /// The length of the record with which the bytes begin, if it is whole and valid.
    fn record_length(&self, bytes: &[u8]) -> Option<usize> {
        let (header, rest) = bytes.split_at_checked(self.header_length)?;
        let Content { length, crc } = (self.decode)(header, self.position)?;
        (crc32fast::hash(rest.get(..length)?) == crc).then_some(self.header_length + length)
    }
}

#[cfg(test)]
mod tests {
    use super::{Content, TailCheck, recovery_chunk};

    #[test]
    fn only_a_tiny_chunk_grows_with_the_file() {
        assert_eq!([0, 8192, 102_400, u64::MAX].map(|length| recovery_chunk(16, length)), [16, 16, 200, 4096]);
        assert_eq!(recovery_chunk(1 << 20, u64::MAX), 1 << 20);
    }

    /// A record whose header has its position, and the length and the checksum of its content.
    fn record(position: u8, content: &[u8]) -> Vec<u8> {
        let length = u8::try_from(content.len()).unwrap();
        [&[position, length][..], &crc32fast::hash(content).to_be_bytes(), content].concat()
    }

    fn is_whole(bytes: &[u8], piece: usize) -> bool {
        let mut tail = TailCheck::new(10, 6, |header: &[u8], position| {
            let crc = u32::from_be_bytes(*header.last_chunk()?);
            (u64::from(header[0]) == position).then_some(Content { length: usize::from(header[1]), crc })
        });
        for bytes in bytes.chunks(piece) {
            tail.take(bytes);
        }
        tail.finish("log").is_ok()
    }

    #[test]
    fn only_unchanged_records_pass_in_pieces_of_any_size() {
        let bytes = [record(10, b"first"), record(21, b"second")].concat();
        for piece in 1..=bytes.len() {
            assert!(is_whole(&bytes, piece));
            for place in 0..bytes.len() {
                let mut changed = bytes.clone();
                changed[place] ^= 1;
                assert!(!is_whole(&changed, piece), "byte {place}");
            }
        }
    }
}
