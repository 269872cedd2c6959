//! One generation of a store: a data file, and the places of the live values in it.

use std::sync::Arc;

use super::data::Data;
use super::format::{FILE_HEADER, OPERATION_HEADER, RECORD_HEADER, RecordBuffer};
use super::keydir::{Entry, Keydir};
use crate::health::fatal;
use crate::{Batch, Error};
use engine_base::disk::{ErrorKind, File};

pub(super) struct Generation<F> {
    /// Tells this file from all others.
    pub number: u64,
    pub data: Arc<Data<F>>,
    pub keydir: Keydir,
    /// The length of the file, where the next record goes.
    pub end: u64,
}

impl<F: File> Generation<F> {
    /// A new file, whose header is written last.
    pub fn new(number: u64, data: Data<F>) -> Self {
        Self { number, data: Arc::new(data), keydir: Keydir::default(), end: FILE_HEADER as u64 }
    }

    /// Writes a record to the end of the file. If the disk is full, the file stays as it was.
    pub fn write(&mut self, record: &mut RecordBuffer) -> Result<(), Error> {
        let synced = self.data.synced();
        assert!(synced <= self.end, "what is not written is not durable");
        let bytes = record.seal(self.number, self.end, synced);
        if let Err(error) = self.data.file.write_at(bytes, self.end) {
            if error.kind == ErrorKind::NoSpace {
                // The part that was written must go for good. If the missing bytes are zeros, a crash could complete it.
                // A new file has no header yet, and must not grow here.
                self.data.file.set_len(self.end.min(self.data.file.len()?)).map_err(fatal)?;
                self.data.sync_file()?;
            }
            return Err(error.into());
        }
        self.end += bytes.len() as u64;
        Ok(())
    }

    /// Writes the record of a batch, then points the keydir to its values.
    pub fn append(&mut self, record: &mut RecordBuffer, batch: &Batch) -> Result<(), Error> {
        let mut at = self.end + RECORD_HEADER as u64;
        self.write(record)?;
        for (key, value) in &batch.operations {
            at += (OPERATION_HEADER + key.len()) as u64;
            let entry = value.as_ref().map(|value| {
                let entry = Entry { offset: at, len: value.len() as u32, crc: crc32fast::hash(value) };
                at += value.len() as u64;
                entry
            });
            self.keydir.put(key, entry);
        }
        assert_eq!(at, self.end, "the keydir points where the record put its values");
        Ok(())
    }
}
