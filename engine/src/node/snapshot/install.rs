//! Replaces the content of a store by a downloaded snapshot, in steps of bounded size.

use super::super::room::Room;
use super::super::{Error, Machine};
use super::{FILE, FORMAT, RATE, digest, packing};
use crate::disk::{self, Disk, ErrorKind, File as _};
use crate::disk::{AnyDisk, AnyFile};
use crate::raft::Index;
use crate::storage::{self, Storage};

/// The length and the digest before each chunk.
const HEADER: u32 = 8;

pub(in crate::node) struct Install {
    file: AnyFile,
    index: Index,
    is_cleared: bool,
    /// Where the next chunk begins, and the digest up to there.
    offset: u64,
    digest: u32,
}

impl Install {
    pub fn new(disk: &AnyDisk, index: Index) -> Result<Self, disk::Error> {
        Ok(Self { file: disk.open(FILE)?, index, is_cleared: false, offset: 0, digest: 0 })
    }

    /// Returns whether there is more to do. In the end the store is at the snapshot's index, unless the file is damaged or of
    /// another snapshot.
    pub fn step(&mut self, machine: &mut Machine, room: Option<Room>) -> Result<bool, Error> {
        if !self.is_cleared {
            let keys = room.map_or(usize::MAX, |room| room.removable_keys(&machine.store().storage().status()));
            self.is_cleared = machine.replace(|store| store.clear_part(keys.min(RATE.get() / 64)))?;
            return Ok(true);
        }
        // The work of a turn grows with the bytes that the store gets, however few the file has.
        let mut installed = 0;
        while installed < RATE.get() {
            let Some(bytes) = self.next_chunk()? else { return Ok(false) };
            let plain = packing::unpack(&bytes).map_err(storage::Error::from)?;
            installed += HEADER as usize + plain.len();
            let part = FORMAT.deserialize(&plain).map_err(storage::Error::from)?;
            machine.replace(|store| store.import_part(part))?;
            if machine.applied() > 0 {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn next_chunk(&mut self) -> Result<Option<Vec<u8>>, disk::Error> {
        let Some(header) = self.read(HEADER)? else { return Ok(None) };
        let [length, expected] = [0, 1].map(|field| u32::from_be_bytes(header.as_chunks().0[field]));
        let Some(bytes) = self.read(length)? else { return Ok(None) };
        self.digest = digest(self.digest, self.index, &bytes);
        Ok((self.digest == expected).then_some(bytes))
    }

    /// `None` if the file is too short, unreadable or damaged.
    fn read(&mut self, length: u32) -> Result<Option<Vec<u8>>, disk::Error> {
        let start = self.offset;
        self.offset += u64::from(length);
        let read = || {
            if self.offset > self.file.len()? {
                return Ok(None);
            }
            let mut bytes = vec![0; length as usize];
            disk::read_steadily(&self.file, &mut bytes, start).map(|()| Some(bytes))
        };
        match read() {
            Err(disk::Error { kind: ErrorKind::Io | ErrorKind::Unreadable | ErrorKind::Damaged { .. }, .. }) => {
                Ok(None)
            }
            result => result,
        }
    }
}
