//! An open file of the simulated disk.

use std::io::{self, Read, Seek, SeekFrom, Write};

use engine_base::disk::{Disk as _, File as _};
use sim_core::hardware::disk::SimFile;

use super::{Disk, Local, to_io};

/// An open file. It has reads and writes at offsets, and is also a stream that begins at offset 0.
#[derive(Debug)]
pub struct File {
    disk: Disk,
    handle: Local<SimFile>,
    position: u64,
}

impl File {
    pub(super) fn new(disk: Disk, file: SimFile) -> Self {
        Self { disk, handle: Local::new(file), position: 0 }
    }

    /// Fills `buffer`, and fails if the file ends before.
    pub fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.handle.get()?.read_at(buffer, offset).map_err(to_io)
    }

    /// Reads until `buffer` is full or the file ends, and returns the number of bytes.
    pub fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let count = self.size()?.saturating_sub(offset).min(buffer.len() as u64) as usize;
        if count > 0 {
            self.read_exact_at(&mut buffer[..count], offset)?;
        }
        Ok(count)
    }

    /// Writes all of `data`, and fills a gap after the present end with zeros.
    pub fn write_all_at(&self, data: &[u8], offset: u64) -> io::Result<()> {
        self.handle.get()?.write_at(data, offset).map_err(to_io)
    }

    /// The length in bytes.
    pub fn size(&self) -> io::Result<u64> {
        self.handle.get()?.len().map_err(to_io)
    }

    /// Cuts the file, or extends it with zeros. If space is lacking, the length stays as it is.
    pub fn set_len(&self, len: u64) -> io::Result<()> {
        // The disk below would grow the file as far as it can, which `ftruncate` never does.
        if let Some(free) = self.disk.0.get()?.disk.free_space().map_err(to_io)?
            && len.saturating_sub(self.size()?) > free
        {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.handle.get()?.set_len(len).map_err(to_io)
    }

    /// Makes the contents and the length durable, but not the name.
    pub fn sync(&self) -> io::Result<()> {
        self.disk.0.get()?.before_sync();
        self.handle.get()?.sync().map_err(to_io)
    }
}

impl Read for File {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.read_at(buffer, self.position)?;
        self.position += count as u64;
        Ok(count)
    }
}

impl Write for File {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.write_all_at(data, self.position)?;
        self.position += data.len() as u64;
        Ok(data.len())
    }

    /// Makes nothing durable, just as with a real file.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Seek for File {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let position = match to {
            SeekFrom::Start(offset) => Some(offset),
            SeekFrom::End(by) => self.size()?.checked_add_signed(by),
            SeekFrom::Current(by) => self.position.checked_add_signed(by),
        };
        self.position = position
            .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "a seek to an offset that no file has"))?;
        Ok(self.position)
    }
}
