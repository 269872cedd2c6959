//! A storage engine: one append-only file of batches, and all pairs in memory. The file never shrinks, and each start reads
//! all of it.
//!
//! ```text
//! file      records ...
//! record    length u32 | synced u64 | content crc u32 | header crc u32 | content
//! content   operations: key length u32 | key | value length u32, or ffffffff for a removal | value
//! ```
//!
//! A batch is one record, so it is there completely or not at all. A start applies the records up to the first bad one. That
//! one is either torn by a crash, or damaged, and the field `synced` tells which: it is the length that was durable when its
//! record was written. For example, let the record at byte 100 be bad. If a later one has `synced` 160, the bad one was
//! durable, and the start fails. If all have at most 100, no record vouches for it, and the file is cut there.

use std::collections::BTreeMap;

use engine::disk::{self, ErrorKind};
use engine::storage::{Batch, EngineSetting, Error, Files, KeyRange, Pairs, PluginEngine, PluginStore, Status};

pub const ENGINE: PluginEngine = PluginEngine::with_settings("journal", SETTINGS, |files, settings| {
    let sync_bytes = settings.get("sync_bytes").and_then(|text| text.parse().ok());
    Ok(Box::new(Journal { sync_bytes, ..Journal::open(files)? }))
});

const SETTINGS: &[EngineSetting] = &[EngineSetting::new("sync_bytes", "a number", |text| text.parse::<u64>().is_ok())];

/// The number is that of the format.
const FILE: &str = "journal.1";
const HEADER: usize = 20;
const REMOVAL: u32 = u32::MAX;
const MAX_CONTENT: usize = 1 << 31;

#[derive(Default)]
pub struct Journal {
    pairs: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The bytes of `pairs`.
    size: u64,
    /// The length of the file.
    end: u64,
    /// The part of it that is durable.
    synced: u64,
    /// A batch syncs the file first if more bytes than this are not durable. That bounds the time of a flush.
    sync_bytes: Option<u64>,
}

impl Journal {
    pub fn open(files: &dyn Files) -> Result<Self, Error> {
        files.create(FILE)?;
        files.sync_names()?;
        let mut bytes = vec![0; files.len(FILE)? as usize];
        files.read_steadily(FILE, &mut bytes, 0)?;
        let (mut journal, mut end, mut synced) = (Self::default(), 0, 0);
        let damage = |offset: usize, reason: &str| Error::Corrupt {
            path: FILE.into(),
            offset: offset as u64,
            reason: reason.into(),
        };
        while let Some((header, content)) = record_at(&bytes, end) {
            journal.remember(decode(content).ok_or_else(|| damage(end, "an operation goes past its record"))?);
            synced = header.synced as usize;
            end += HEADER + content.len();
        }
        if (end..bytes.len()).filter_map(|at| Header::at(&bytes, at)).any(|later| later.synced > end as u64) {
            return Err(damage(end, "a durable record does not match its checksum"));
        }
        // After a failed sync, the kernel shows pages that it will never write. So a sync alone would not make them durable.
        files.write_at(FILE, &bytes[synced..end], synced as u64)?;
        files.set_len(FILE, end as u64)?;
        files.sync(FILE)?;
        Ok(Self { end: end as u64, synced: end as u64, ..journal })
    }

    fn remember(&mut self, batch: Batch) {
        for (key, value) in batch.operations {
            let key_len = key.len();
            let size = |value: &Vec<u8>| (key_len + value.len()) as u64;
            self.size += value.as_ref().map_or(0, size);
            let old = match value {
                Some(value) => self.pairs.insert(key, value),
                None => self.pairs.remove(&key),
            };
            self.size -= old.as_ref().map_or(0, size);
        }
    }
}

impl PluginStore for Journal {
    fn get(&self, _: &dyn Files, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.pairs.get(key).cloned())
    }

    fn scan<'a>(&'a self, _: &'a dyn Files, range: KeyRange) -> Pairs<'a> {
        Box::new(self.pairs.range(range).map(|(key, value)| Ok((key.clone(), value.clone()))))
    }

    fn apply(&mut self, files: &dyn Files, batch: Batch) -> Result<(), Error> {
        if self.sync_bytes.is_some_and(|bytes| self.end - self.synced > bytes) {
            // A failed sync must end the use of the store, so it may not pass for a full disk.
            self.flush(files).map_err(|error| disk::Error::new("sync", FILE, ErrorKind::Other(error.to_string())))?;
        }
        let content = encode(&batch);
        if content.len() > MAX_CONTENT {
            return Err(Error::TooLarge { what: "batch", size: content.len(), limit: MAX_CONTENT });
        }
        let header = Header { length: content.len() as u32, synced: self.synced, crc: crc32fast::hash(&content) };
        let record = [header.encode(self.end), content].concat();
        if let Err(error) = files.write_at(FILE, &record, self.end).map_err(Error::from) {
            // The store goes on after a full disk, and a part of the record may be there.
            if error.is_full() {
                files.set_len(FILE, self.end)?;
            }
            return Err(error);
        }
        self.end += record.len() as u64;
        self.remember(batch);
        Ok(())
    }

    fn flush(&mut self, files: &dyn Files) -> Result<(), Error> {
        files.sync(FILE)?;
        self.synced = self.end;
        Ok(())
    }

    fn status(&self) -> Status {
        let keys = self.pairs.len() as u64;
        Status { name: "journal", keys, size: self.size, disk_size: self.end, live_disk_size: self.size }
    }
}

struct Header {
    length: u32,
    /// At most the offset of its record.
    synced: u64,
    crc: u32,
}

impl Header {
    fn encode(&self, offset: u64) -> Vec<u8> {
        let fields = [&self.length.to_be_bytes()[..], &self.synced.to_be_bytes(), &self.crc.to_be_bytes()].concat();
        [&fields[..], &checksum(&fields, offset)].concat()
    }

    fn at(file: &[u8], offset: usize) -> Option<Self> {
        let (fields, stored) = file.get(offset..offset + HEADER)?.split_last_chunk()?;
        let (length, rest) = fields.split_first_chunk()?;
        let (synced, rest) = rest.split_first_chunk()?;
        let (length, synced) = (u32::from_be_bytes(*length), u64::from_be_bytes(*synced));
        let crc = u32::from_be_bytes(*rest.first_chunk()?);
        (synced <= offset as u64 && *stored == checksum(fields, offset as u64)).then_some(Self { length, synced, crc })
    }
}

/// It covers the offset, so that a record which the disk has put in the wrong place is bad.
fn checksum(fields: &[u8], offset: u64) -> [u8; 4] {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&offset.to_be_bytes());
    hasher.update(fields);
    hasher.finalize().to_be_bytes()
}

/// The header and the content of the record at an offset; `None` unless it is whole.
fn record_at(file: &[u8], offset: usize) -> Option<(Header, &[u8])> {
    let header = Header::at(file, offset)?;
    let content = file[offset + HEADER..].get(..header.length as usize)?;
    (crc32fast::hash(content) == header.crc).then_some((header, content))
}

fn encode(batch: &Batch) -> Vec<u8> {
    let mut content = Vec::new();
    for field in batch.operations.iter().flat_map(|(key, value)| [Some(key), value.as_ref()]) {
        content.extend(field.map_or(REMOVAL, |bytes| bytes.len() as u32).to_be_bytes());
        content.extend_from_slice(field.map_or(&[], Vec::as_slice));
    }
    content
}

fn decode(mut content: &[u8]) -> Option<Batch> {
    let mut batch = Batch::default();
    while !content.is_empty() {
        let key = take_field(&mut content)?;
        match content.strip_prefix(&REMOVAL.to_be_bytes()) {
            Some(rest) => {
                content = rest;
                batch.delete(key);
            }
            None => batch.set(key, take_field(&mut content)?),
        }
    }
    Some(batch)
}

fn take_field(content: &mut &[u8]) -> Option<Vec<u8>> {
    let length = u32::from_be_bytes(*content.split_off(..4)?.first_chunk()?);
    Some(content.split_off(..length as usize)?.to_vec())
}
