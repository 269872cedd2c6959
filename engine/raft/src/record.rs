//! The records of the log file: framing, checksums and contents.
//!
//! ```text
//! magic u32 | length u32 | synced u64 | content CRC u32 | header CRC u32 | content (length bytes)
//! ```
//!
//! All numbers are big-endian. `synced` is the length of the file that was durable when the record was written. Nothing
//! comes before the first record, so there the field has the file's [`Salt`] instead.
//!
//! The header's checksum also covers the record's position in the file. So bytes that the disk put in the wrong place,
//! or a copy of a record inside a command, do not pass for a record. The header has a checksum of its own, so it can be
//! trusted even if the content is torn, and the length is known to be right before anything is allocated or read by it.
//! CRC-32 finds accidents, not attacks.
//!
//! The content is a kind, then one of these:
//!
//! - hard state: term, vote (one byte, 0 for none), and the amnesia that the node recovers from (0 for none);
//! - entries: each has an index, a term, and a kind of its own: empty; a command, as its length and bytes; a
//!   reinstatement, as node (one byte) and nonce; or a configuration or a base, as a length and a [`FORMAT`];
//! - the start of a compacted log: a hard state, and then an entry that is a base. One record has both, because a log that
//!   has lost only its base would pass for an empty one;
//! - a compressed [frame](Compression) with a content of entries, if that makes the record shorter. The length and the
//!   checksum in the header are those of the stored bytes, so recovery finds torn and damaged records without the codec.
//!
//! Numbers in the content have 8 bytes, lengths 4. The first record of every log has a hard state.

use std::borrow::Cow;
use std::sync::Arc;

use super::message::{Entry, HardState, Nonce, Payload};
use engine_base::disk::places_of_header;
use engine_storage::encoding::value::Format;
use engine_storage::{Compression, Error};

const MAGIC: u32 = 0x4f52_4c32;
/// What recovery searches for to find the start of a header.
pub(super) const FIRST_BYTE: u8 = MAGIC.to_be_bytes()[0];
/// The length of a header in bytes.
pub(super) const HEADER: usize = 24;
const KIND_HARD_STATE: u8 = 1;
const KIND_ENTRIES: u8 = 2;
const KIND_COMPACTED: u8 = 3;
const KIND_COMPRESSED: u8 = 4;
/// The most bytes that a compressed content stands for. A longer content is stored as it is.
pub(super) const MAX_UNPACKED: usize = 64 << 20;
const PAYLOAD_EMPTY: u8 = 0;
const PAYLOAD_COMMAND: u8 = 1;
const PAYLOAD_REINSTATE: u8 = 2;
const PAYLOAD_MEMBERS: u8 = 3;
const FORMAT: Format = Format { what: "the members of the cluster", number: 1 };

/// Tells the records of one file from those of removed files, whose blocks can appear in it after a power loss. Each header's
/// checksum is combined with it by XOR. Logs of the directory formats 1 and 2 have the salt 0.
pub(super) type Salt = u32;

/// The salt under which the checksum of a header at this position is right.
pub(super) fn implied_salt(bytes: &[u8], position: u64) -> Salt {
    let header: &[u8; HEADER] = bytes.first_chunk().expect("the caller has read a header");
    let stored = header.last_chunk().expect("a header ends in its checksum");
    if header[0] == FIRST_BYTE { u32::from_be_bytes(*stored) ^ header_checksum(header, position) } else { 0 }
}

/// A header whose checksum was right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    /// The length of the content in bytes.
    pub length: u32,
    /// The length of the file that was durable when the record was written.
    pub synced: u64,
    pub content_crc: u32,
}

impl Header {
    /// Reads the header of a record at a position of the file. `None` if the bytes are not a header.
    pub fn decode(bytes: &[u8], position: u64, salt: Salt) -> Option<Self> {
        let header: &[u8; HEADER] = bytes.first_chunk()?;
        let (magic, rest) = header.split_first_chunk()?;
        if u32::from_be_bytes(*magic) != MAGIC {
            return None;
        }
        let (length, rest) = rest.split_first_chunk()?;
        let (synced, rest) = rest.split_first_chunk()?;
        let (content_crc, rest) = rest.split_first_chunk()?;
        let (header_crc, _) = rest.split_first_chunk()?;
        let synced = u64::from_be_bytes(*synced) ^ if position == 0 { u64::from(salt) } else { 0 };
        // A record never lies inside the durable part that it names, so such a header was not written here.
        let right = u32::from_be_bytes(*header_crc) == header_checksum(header, position) ^ salt && synced <= position;
        right.then_some(Self {
            length: u32::from_be_bytes(*length),
            synced,
            content_crc: u32::from_be_bytes(*content_crc),
        })
    }

    /// Like [`Header::decode`], but also for a header that a misdirected write has put before its place.
    pub fn decode_stray(bytes: &[u8], found: u64, salt: Salt, file_length: u64) -> Option<Self> {
        let rest = bytes.strip_prefix(&MAGIC.to_be_bytes())?;
        let synced = take_u64(&mut rest.get(4..)?)?;
        places_of_header(found, synced, file_length).find_map(|place| Self::decode(bytes, place, salt))
    }

    /// Whether the content is as it was written.
    pub fn matches(&self, content: &[u8]) -> bool {
        content.len() as u64 == u64::from(self.length) && crc32fast::hash(content) == self.content_crc
    }
}

fn header_checksum(header: &[u8; HEADER], position: u64) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&header[..HEADER - 4]);
    hasher.update(&position.to_be_bytes());
    hasher.finalize()
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Content {
    /// Replaces the previous hard state.
    HardState(HardState),
    /// Replaces the log from the first entry's index on.
    Entries(Vec<Entry>),
    Compacted(HardState, Entry),
}

impl Content {
    /// Decodes a record's content, or says what is wrong with it. Also returns its length without compression.
    pub fn decode(stored: &[u8]) -> Result<(Self, usize), String> {
        let plain = match stored {
            [KIND_COMPRESSED, frame @ ..] => {
                Compression::unpack(frame, MAX_UNPACKED).map_err(|error| error.to_string())?
            }
            _ => Cow::Borrowed(stored),
        };
        Ok((Self::decode_plain(&plain)?, plain.len()))
    }

    fn decode_plain(bytes: &[u8]) -> Result<Self, &'static str> {
        let mut rest = bytes;
        let kind = rest.split_off_first().ok_or("the record has no kind")?;
        match *kind {
            KIND_HARD_STATE | KIND_COMPACTED => {
                let term = take_u64(&mut rest).ok_or("the term is cut off")?;
                let vote = take_u8(&mut rest).ok_or("the vote is cut off")?;
                let recovering = Nonce::new(take_u64(&mut rest).ok_or("the amnesia is cut off")?);
                let hard_state = HardState { term, vote: (vote != 0).then_some(vote), recovering };
                let base = (*kind == KIND_COMPACTED)
                    .then(|| take_entry(&mut rest).ok_or("the base is invalid"))
                    .transpose()?;
                if !rest.is_empty() {
                    return Err("the hard state is too long");
                }
                Ok(base.map_or(Self::HardState(hard_state), |base| Self::Compacted(hard_state, base)))
            }
            KIND_ENTRIES => {
                let mut entries = Vec::new();
                while !rest.is_empty() {
                    entries.push(take_entry(&mut rest).ok_or("an entry is cut off, or of an unknown kind")?);
                }
                Ok(Self::Entries(entries))
            }
            _ => Err("the record's kind is unknown"),
        }
    }
}

fn take_u8(bytes: &mut &[u8]) -> Option<u8> {
    bytes.split_off_first().copied()
}

fn take_u32(bytes: &mut &[u8]) -> Option<u32> {
    Some(u32::from_be_bytes(*bytes.split_off(..4)?.first_chunk()?))
}

fn take_u64(bytes: &mut &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(*bytes.split_off(..8)?.first_chunk()?))
}

fn take_entry(bytes: &mut &[u8]) -> Option<Entry> {
    let (index, term) = (take_u64(bytes)?, take_u64(bytes)?);
    let payload = match take_u8(bytes)? {
        PAYLOAD_EMPTY => Payload::Empty,
        PAYLOAD_COMMAND => {
            let length = usize::try_from(take_u32(bytes)?).ok()?;
            Payload::Command(Arc::from(bytes.split_off(..length)?))
        }
        PAYLOAD_REINSTATE => Payload::Reinstate { node: take_u8(bytes)?, nonce: Nonce::new(take_u64(bytes)?)? },
        PAYLOAD_MEMBERS => {
            let length = usize::try_from(take_u32(bytes)?).ok()?;
            FORMAT.deserialize(bytes.split_off(..length)?).ok()?
        }
        _ => return None,
    };
    Some(Entry { index, term, payload })
}

/// Appends a record to `buffer`, whose first byte goes to `position` of the file.
pub(super) fn encode_hard_state(
    buffer: &mut Vec<u8>,
    salt: Salt,
    position: u64,
    synced: u64,
    hard_state: HardState,
) -> Result<(), Error> {
    encode(buffer, salt, position, synced, |buffer| {
        buffer.push(KIND_HARD_STATE);
        put_hard_state(buffer, hard_state);
    })
}

/// Appends a record to `buffer`, whose first byte goes to `position` of the file. Fails if the entries do not fit into
/// one record. Returns how many bytes the compression has saved.
pub(super) fn encode_entries(
    buffer: &mut Vec<u8>,
    salt: Salt,
    position: u64,
    synced: u64,
    entries: &[Entry],
    compression: Compression,
) -> Result<u64, Error> {
    let mut saved = 0;
    encode(buffer, salt, position, synced, |buffer| {
        let start = buffer.len();
        buffer.push(KIND_ENTRIES);
        for entry in entries {
            put_entry(buffer, entry);
        }
        if let Some(packed) = compress(&buffer[start..], compression) {
            saved = buffer.len() - start - packed.len();
            buffer.truncate(start);
            buffer.extend_from_slice(&packed);
        }
    })?;
    Ok(saved as u64)
}

/// The compressed form of a content, if it is shorter. So space that suffices without compression suffices with it.
fn compress(plain: &[u8], compression: Compression) -> Option<Vec<u8>> {
    if compression == Compression::None || plain.len() > MAX_UNPACKED {
        return None;
    }
    let mut packed = vec![KIND_COMPRESSED];
    compression.pack(plain, &mut packed);
    (packed.len() < plain.len()).then_some(packed)
}

/// Begins `buffer` with the first record of a compacted log.
pub(super) fn encode_compacted(
    buffer: &mut Vec<u8>,
    salt: Salt,
    hard_state: HardState,
    base: &Entry,
) -> Result<(), Error> {
    encode(buffer, salt, 0, 0, |buffer| {
        buffer.push(KIND_COMPACTED);
        put_hard_state(buffer, hard_state);
        put_entry(buffer, base);
    })
}

fn put_hard_state(buffer: &mut Vec<u8>, hard_state: HardState) {
    buffer.extend_from_slice(&hard_state.term.to_be_bytes());
    buffer.push(hard_state.vote.unwrap_or(0));
    buffer.extend_from_slice(&hard_state.recovering.map_or(0, Nonce::get).to_be_bytes());
}

fn put_entry(buffer: &mut Vec<u8>, entry: &Entry) {
    buffer.extend_from_slice(&entry.index.to_be_bytes());
    buffer.extend_from_slice(&entry.term.to_be_bytes());
    match &entry.payload {
        Payload::Empty => buffer.push(PAYLOAD_EMPTY),
        Payload::Command(command) => {
            buffer.push(PAYLOAD_COMMAND);
            // A command of 4 GiB or more cuts its length short here. Its content is then over the limit, which
            // is checked below.
            buffer.extend_from_slice(&(command.len() as u32).to_be_bytes());
            buffer.extend_from_slice(command);
        }
        Payload::Members(_) | Payload::Base(_) => {
            let bytes = FORMAT.serialize(&entry.payload).expect("sets of numbers encode");
            buffer.push(PAYLOAD_MEMBERS);
            buffer.extend_from_slice(&(bytes.len() as u32).to_be_bytes());
            buffer.extend_from_slice(&bytes);
        }
        Payload::Reinstate { node, nonce } => {
            buffer.push(PAYLOAD_REINSTATE);
            buffer.push(*node);
            buffer.extend_from_slice(&nonce.get().to_be_bytes());
        }
    }
}

/// Appends a record with any content, and checks its size.
pub(super) fn encode(
    buffer: &mut Vec<u8>,
    salt: Salt,
    position: u64,
    synced: u64,
    content: impl FnOnce(&mut Vec<u8>),
) -> Result<(), Error> {
    let start = buffer.len();
    buffer.extend_from_slice(&[0; HEADER]);
    content(buffer);
    let (header, content) = buffer[start..].split_first_chunk_mut::<HEADER>().expect("the header was added above");
    let limit = u32::MAX as usize;
    let length = u32::try_from(content.len());
    let length = length.map_err(|_| Error::TooLarge { what: "log record", size: content.len(), limit })?;
    let position = position + start as u64;
    let synced = if position == 0 { u64::from(salt) } else { synced };
    header[0..4].copy_from_slice(&MAGIC.to_be_bytes());
    header[4..8].copy_from_slice(&length.to_be_bytes());
    header[8..16].copy_from_slice(&synced.to_be_bytes());
    header[16..20].copy_from_slice(&crc32fast::hash(content).to_be_bytes());
    let crc = header_checksum(header, position) ^ salt;
    header[20..24].copy_from_slice(&crc.to_be_bytes());
    Ok(())
}
