//! A file of records, each with a checksum and its length. Each is synced before the next, so only the last can be torn.

use std::io::{Read, Seek, SeekFrom, Write};

use sim_kit::{Disk, File, Result};

pub struct Log(File);

impl Log {
    /// Returns the log with its whole records, and cuts off the rest.
    pub fn open(disk: &Disk) -> Result<(Self, Vec<Vec<u8>>)> {
        let mut file = disk.open("log")?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let mut records = Vec::new();
        let mut rest = bytes.as_slice();
        while let Ok(((sum, record), after)) = postcard::take_from_bytes::<(u32, &[u8])>(rest)
            && sum == checksum(record)
        {
            records.push(record.to_vec());
            rest = after;
        }
        file.set_len((bytes.len() - rest.len()) as u64)?;
        file.seek(SeekFrom::End(0))?;
        file.sync()?;
        disk.sync_dir("")?;
        Ok((Self(file), records))
    }

    pub fn append(&mut self, record: &[u8]) -> Result {
        self.0.write_all(&postcard::to_stdvec(&(checksum(record), record))?)?;
        Ok(self.0.sync()?)
    }
}

/// Inverted, so that the zeros of a lost sector do not pass for an empty record.
fn checksum(record: &[u8]) -> u32 {
    !crc32fast::hash(record)
}
