//! Reads a log file after a clean stop or a crash.
//!
//! A crash can lose any of the writes since the last sync, as a whole or by sectors. So a file can end in holes and
//! fragments, with whole records after them. Recovery reads records up to the first bad one. Then it searches the rest
//! of the file for a header which says that the bad place was durable. If there is one, durable data is damaged, and
//! must not pass for the end of the log ("Protocol-Aware Recovery", Alagappan et al., FAST 2018). If there is none, the
//! tail was never acknowledged, and is cut. A log file is created with its first record in it, so a file that does not
//! begin with one has lost data.
//!
//! The holes can show old blocks of a removed log. Their records have another salt, so they count as noise.
//!
//! A log that was closed must have all the bytes that it had then. Behind those, recovery cannot see two kinds of loss:
//! damage to the last synced records, which no later record calls durable, and a file that has become shorter. If entries
//! are missing then, the leader that counts on them reveals it.

use super::log::Recovered;
use super::message::{Entry, HardState, Payload};
use super::record::{self, Content, HEADER, Header, Salt};
use engine_base::disk::{self, File, TailCheck};
use engine_storage::Error;

knob! {
    /// How many bytes are read at once.
    pub(super) CHUNK = "raft.recovery_chunk", 256 * 1024, at least HEADER
}

fn chunk(file_length: u64) -> u64 {
    disk::recovery_chunk(CHUNK.get(), file_length)
}

/// The contents of a log file.
pub(super) struct Recovery {
    pub recovered: Recovered,
    /// The length of the file without its torn tail.
    pub end: u64,
    /// That length if no record were compressed.
    pub plain_size: u64,
    pub salt: Salt,
}

/// Reads a file, cuts its torn tail, and makes the rest durable. If the file has lost data ([`Error::is_loss`]), it is
/// not changed. `closed` has the salts and lengths with which logs were closed.
pub(super) fn recover<F: File>(file: &F, path: &str, closed: &[(Salt, u64)]) -> Result<Recovery, Error> {
    let corrupt = |offset, reason| Error::Corrupt { path: path.to_owned(), offset, reason };
    let mut reader = Reader::new(file)?;
    let mut recovered = Recovered::default();
    let (mut end, mut synced, mut plain_size) = (0, 0, 0);
    if reader.length == 0 {
        return Err(Error::NotFormatted { path: path.to_owned() });
    }
    while let Some((header, content)) = reader.record(end)? {
        let (content, plain_length) = Content::decode(content).map_err(|reason| corrupt(end, reason))?;
        plain_size += (HEADER + plain_length) as u64;
        if end == 0 && matches!(content, Content::Entries(_)) {
            return Err(corrupt(end, "the first record is not a hard state".to_owned()));
        }
        replay(&mut recovered, content, end == 0).map_err(|reason| corrupt(end, reason))?;
        synced = header.synced;
        end += HEADER as u64 + u64::from(header.length);
    }
    if end == 0 {
        return Err(corrupt(0, "the file's first record is invalid".to_owned()));
    }
    if let Some((position, synced)) = reader.find_synced_beyond(end)? {
        probe!("durable records of the log are damaged");
        let reason =
            format!("this record is damaged: a later one at byte {position} says that {synced} bytes were durable");
        return Err(corrupt(end, reason));
    }
    // A marker with another salt is stale: a version that knows no markers has replaced the file.
    if let Some((_, length)) = closed.iter().find(|&&(salt, length)| salt == reader.salt && end < length) {
        return Err(corrupt(end, format!("no valid record, but the log had {length} bytes when it was closed")));
    }
    // The last records may be in the page cache only, even marked clean if an earlier process saw its sync fail. Writing
    // them again, byte for byte, makes the sync mean them.
    let salt = reader.salt;
    let mut tail = TailCheck::new(synced, HEADER, |bytes, position| {
        let header = Header::decode(bytes, position, salt)?;
        Some(disk::Content { length: header.length as usize, crc: header.content_crc })
    });
    while synced < end {
        probe!("the tail of the log was written again before the first sync");
        let bytes = reader.bytes(synced, chunk(reader.length).min(end - synced))?;
        file.write_at(bytes, synced)?;
        tail.take(bytes);
        synced += bytes.len() as u64;
    }
    tail.finish(path)?;
    if end < reader.length {
        probe!("torn record at the tail of the log");
        disk::cut_torn_tail(file, end, chunk(reader.length))?;
    }
    file.sync()?;
    Ok(Recovery { recovered, end, plain_size, salt })
}

/// Applies a record to the contents so far. Fails if it cannot follow them.
fn replay(recovered: &mut Recovered, content: Content, first: bool) -> Result<(), String> {
    match content {
        Content::HardState(new) => {
            let HardState { term, vote, recovering } = recovered.hard_state;
            let voted = new.term == term && vote.is_some() && new.vote != vote;
            // An amnesia begins with a new file, so only the first record can bring one.
            let forgot = !first && new.recovering.is_some() && new.recovering != recovering;
            if new.term < term || voted || forgot {
                return Err(format!("{new:?} cannot follow {:?}", recovered.hard_state));
            }
            recovered.hard_state = new;
        }
        Content::Compacted(hard_state, base) => {
            if !first || !matches!(base.payload, Payload::Base(_)) || base.term > hard_state.term {
                return Err(format!("entry {} cannot be the base", base.index));
            }
            *recovered = Recovered { hard_state, entries: vec![base] };
        }
        Content::Entries(entries) => {
            let Entry { index, .. } = *entries.first().ok_or("a record of no entries")?;
            let last = recovered.entries.last().map_or(0, |entry| entry.index);
            let has_base = entries.iter().any(|entry| matches!(entry.payload, Payload::Base(_)));
            if has_base || index <= recovered.base_index() || index > last.saturating_add(1) {
                return Err(format!("entry {index} cannot follow entry {last}"));
            }
            // Entries replace the log from the first of them on, as a leader had them do.
            recovered.entries.truncate(recovered.entries.len() - (last + 1 - index) as usize);
            for entry in entries {
                let (index, term) = recovered.entries.last().map_or((0, 0), |last: &Entry| (last.index, last.term));
                if entry.index != index + 1 || entry.term < term || entry.term > recovered.hard_state.term {
                    let Entry { index: next, term: next_term, .. } = entry;
                    let seen = recovered.hard_state.term;
                    return Err(format!(
                        "entry {next} of term {next_term} cannot follow entry {index} of term {term} in term {seen}"
                    ));
                }
                recovered.entries.push(entry);
            }
        }
    }
    Ok(())
}

/// Reads a file through a buffer.
pub(super) struct Reader<'a, F> {
    file: &'a F,
    pub length: u64,
    pub salt: Salt,
    /// The position in the file of the buffer's first byte.
    start: u64,
    buffer: Vec<u8>,
}

impl<'a, F: File> Reader<'a, F> {
    /// Takes the salt from the first header, which is only valid if it also names that salt.
    pub fn new(file: &'a F) -> Result<Self, Error> {
        let mut reader = Self { file, length: file.len()?, salt: 0, start: 0, buffer: Vec::new() };
        if reader.length >= HEADER as u64 {
            reader.salt = record::implied_salt(reader.bytes(0, HEADER as u64)?, 0);
        }
        Ok(reader)
    }

    /// Reads the [remains](File::remains) of a file in its place. The caller must find the salt.
    pub fn of_remains(file: &'a F, remains: Vec<u8>) -> Self {
        Self { file, length: remains.len() as u64, salt: 0, start: 0, buffer: remains }
    }

    /// Bytes of the file, which must lie inside of it.
    pub fn bytes(&mut self, position: u64, length: u64) -> Result<&[u8], Error> {
        let end = position + length;
        assert!(end <= self.length, "reads stay inside the file");
        if position < self.start || end > self.start + self.buffer.len() as u64 {
            self.buffer.resize(length.max(chunk(self.length)).min(self.length - position) as usize, 0);
            self.start = position;
            disk::read_steadily(self.file, &mut self.buffer, position).map_err(Error::from_read)?;
        }
        let offset = (position - self.start) as usize;
        Ok(&self.buffer[offset..offset + length as usize])
    }

    /// The record at a position, if it is valid.
    pub fn record(&mut self, position: u64) -> Result<Option<(Header, &[u8])>, Error> {
        let (rest, salt) = (self.length - position, self.salt);
        if rest < HEADER as u64 {
            return Ok(None);
        }
        let Some(header) = Header::decode(self.bytes(position, HEADER as u64)?, position, salt) else {
            return Ok(None);
        };
        let length = u64::from(header.length);
        if length > rest - HEADER as u64 {
            return Ok(None);
        }
        let content = self.bytes(position + HEADER as u64, length)?;
        Ok(header.matches(content).then_some((header, content)))
    }

    /// Finds the first header behind `bad` which says that more than the bytes before `bad` were durable. Returns its
    /// position, and the durable length that it names.
    fn find_synced_beyond(&mut self, bad: u64) -> Result<Option<(u64, u64)>, Error> {
        let (mut position, salt, length) = (bad, self.salt, self.length);
        while position + HEADER as u64 <= self.length {
            // The overlap comes on top of a chunk. Otherwise a small chunk would advance by single bytes.
            let bytes = self.bytes(position, (chunk(self.length) + HEADER as u64 - 1).min(self.length - position))?;
            let starts = bytes.len() - HEADER + 1;
            for offset in (0..starts).filter(|&offset| bytes[offset] == record::FIRST_BYTE) {
                let at = position + offset as u64;
                if let Some(header) = Header::decode_stray(&bytes[offset..], at, salt, length)
                    && header.synced > bad
                {
                    return Ok(Some((at, header.synced)));
                }
            }
            // The next chunk overlaps this one, so that a header across the border is found.
            position += starts as u64;
        }
        Ok(None)
    }
}
