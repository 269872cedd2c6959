//! The file of a backup.
//!
//! ```text
//! file  = "ORRERYBK" frame…
//! frame = length u32 | CRC-32 of the length | digest u32 | record          big-endian
//! ```
//!
//! The records are a header, any number of pairs of the store, and an end. Each has its [`FORMAT`] in front. A digest is the
//! CRC-32 of all records so far, so a frame is valid only in its own place of its own file. The length has a checksum of its
//! own, so that a wrong bit there does not make a reader take gigabytes for a record.

use std::io::{self, Read};

use serde::{Deserialize, Serialize};

use crate::encoding::{self, value::Format};
use crate::mvcc::{self, Store, Time};
use crate::raft::Index;
use crate::storage::{Pair, Storage};

const MARK: &[u8] = b"ORRERYBK";
const FORMAT: Format = Format { what: "the backup", number: 1 };
const FRAME_HEADER: usize = 12;

/// What a backup says about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BackupHeader {
    /// The last log entry that the backup has.
    pub position: Index,
    /// The time of its last commit; 0 if none had a time.
    pub time: Time,
    /// How many keys the store had, to show progress.
    pub keys: u64,
    /// Whether a quorum has confirmed that it has all commits from before the backup began.
    pub is_current: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Record {
    Header(BackupHeader),
    Pairs(Vec<Pair>),
    End,
}

/// Why a backup cannot be restored.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RestoreError {
    /// The file does not begin like a backup.
    #[error("it is no backup of Orrery")]
    Foreign,
    /// The file ends before its last record.
    #[error("it is incomplete: it ends after {length} bytes")]
    Truncated {
        /// The bytes that it has.
        length: u64,
    },
    /// A record is malformed, or has a wrong checksum.
    #[error("it is damaged after byte {offset}: {reason}")]
    Damaged {
        /// Where the last good record ends.
        offset: u64,
        /// What is wrong with the next one.
        reason: &'static str,
    },
    /// A later version has written it.
    #[error(transparent)]
    Format(#[from] encoding::Error),
    /// The file cannot be read.
    #[error(transparent)]
    Read(#[from] io::Error),
    /// The new store cannot be written.
    #[error("cannot write the new store: {0}")]
    Store(#[from] mvcc::Error),
}

fn digest(before: u32, record: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new_with_initial(before);
    hasher.update(record);
    hasher.finalize()
}

pub(super) struct Writer {
    digest: u32,
}

impl Writer {
    pub fn begin(header: BackupHeader, output: &mut Vec<u8>) -> Result<Self, encoding::Error> {
        output.extend(MARK);
        let mut writer = Self { digest: 0 };
        writer.put(&Record::Header(header), output)?;
        Ok(writer)
    }

    pub fn put(&mut self, record: &Record, output: &mut Vec<u8>) -> Result<(), encoding::Error> {
        let record = FORMAT.serialize(record)?;
        let length = u32::try_from(record.len()).expect("no pair is larger than a log entry").to_be_bytes();
        self.digest = digest(self.digest, &record);
        output.extend([length, crc32fast::hash(&length).to_be_bytes(), self.digest.to_be_bytes()].as_flattened());
        output.extend(record);
        Ok(())
    }
}

/// Reads a backup from its first byte to its last, and verifies all of them. It holds one record in memory.
pub struct BackupReader<R> {
    frames: Frames<R>,
    header: BackupHeader,
}

impl<R: Read> BackupReader<R> {
    /// Reads the header.
    pub fn new(mut input: R) -> Result<Self, RestoreError> {
        let mut mark = Vec::new();
        input.by_ref().take(MARK.len() as u64).read_to_end(&mut mark)?;
        if mark != MARK {
            return Err(RestoreError::Foreign);
        }
        let mut frames = Frames { input, start: 0, offset: MARK.len() as u64, digest: 0 };
        match frames.record()? {
            Record::Header(header) => Ok(Self { frames, header }),
            _ => Err(frames.damaged("the header is missing")),
        }
    }

    /// The position, the time and the size of the data in the backup.
    pub fn header(&self) -> BackupHeader {
        self.header
    }

    /// Reads the rest, and keeps nothing. Tells `progress` how many keys each part has.
    pub fn verify(mut self, mut progress: impl FnMut(u64)) -> Result<(), RestoreError> {
        while let Some(pairs) = self.pairs()? {
            progress(pairs.len() as u64);
        }
        Ok(())
    }

    /// Reads the rest into an empty store, and closes that. After an error the store must be thrown away.
    pub fn load(mut self, storage: impl Storage, mut progress: impl FnMut(u64)) -> Result<(), RestoreError> {
        let mut store = Store::new(storage)?;
        while let Some(pairs) = self.pairs()? {
            // An export has its position in the last part.
            if store.applied() > 0 {
                return Err(self.frames.damaged("data follows the position"));
            }
            progress(pairs.len() as u64);
            store.import_part(pairs)?;
        }
        if store.applied() != self.header.position {
            return Err(self.frames.damaged("the data is not of the position in the header"));
        }
        let storage = store.storage_mut();
        Ok(storage.flush().and_then(|()| storage.close()).map_err(mvcc::Error::from)?)
    }

    /// `None` at the end of a whole file.
    fn pairs(&mut self) -> Result<Option<Vec<Pair>>, RestoreError> {
        match self.frames.record()? {
            Record::Pairs(pairs) => Ok(Some(pairs)),
            Record::Header(_) => Err(self.frames.damaged("there is a second header")),
            Record::End => self.frames.end().map(|()| None),
        }
    }
}

struct Frames<R> {
    input: R,
    /// Where the present frame begins, and how many bytes were read.
    start: u64,
    offset: u64,
    digest: u32,
}

impl<R: Read> Frames<R> {
    fn record(&mut self) -> Result<Record, RestoreError> {
        self.start = self.offset;
        let header = self.bytes(FRAME_HEADER as u32)?;
        let [length, checksum, expected] = [0, 1, 2].map(|field| u32::from_be_bytes(header.as_chunks().0[field]));
        if crc32fast::hash(&length.to_be_bytes()) != checksum {
            return Err(self.damaged("the length of a part does not match its checksum"));
        }
        let record = self.bytes(length)?;
        self.digest = digest(self.digest, &record);
        if self.digest != expected {
            return Err(self.damaged("a part does not match its checksum, or does not belong here"));
        }
        Ok(FORMAT.deserialize(&record)?)
    }

    fn end(&mut self) -> Result<(), RestoreError> {
        self.start = self.offset;
        match self.bytes(1) {
            Err(RestoreError::Truncated { .. }) => Ok(()),
            Ok(_) => Err(self.damaged("something follows its end")),
            Err(error) => Err(error),
        }
    }

    fn bytes(&mut self, length: u32) -> Result<Vec<u8>, RestoreError> {
        let mut bytes = Vec::new();
        self.offset += self.input.by_ref().take(length.into()).read_to_end(&mut bytes)? as u64;
        if bytes.len() == length as usize { Ok(bytes) } else { Err(RestoreError::Truncated { length: self.offset }) }
    }

    fn damaged(&self, reason: &'static str) -> RestoreError {
        RestoreError::Damaged { offset: self.start, reason }
    }
}
