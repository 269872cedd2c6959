//! Faults that must not pass for a torn tail.

use std::cell::Cell;

use super::*;
use crate::disk::{MemFile, READ_TRIES};

/// Fails its first reads.
struct Failing {
    file: MemFile,
    failures: Cell<u32>,
}

impl File for Failing {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> Result<(), Error> {
        let Some(left) = self.failures.get().checked_sub(1) else { return self.file.read_at(buf, offset) };
        self.failures.set(left);
        Err(Error::new("read", "a", ErrorKind::Io))
    }

    fn write_at(&self, data: &[u8], offset: u64) -> Result<(), Error> {
        self.file.write_at(data, offset)
    }

    fn len(&self) -> Result<u64, Error> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> Result<(), Error> {
        self.file.set_len(len)
    }

    fn sync(&self) -> Result<(), Error> {
        self.file.sync()
    }
}

#[test]
fn failed_reads_do_not_give_a_file_a_new_id() {
    let raw = MemDisk::new();
    let disk = open(&raw, 0);
    put(&disk, "a", &text(100));
    let inode = Inode::new(&disk.encryption.as_ref().unwrap().cipher, "a");
    let file = EncryptedFile::new(Failing { file: raw.open("a").unwrap(), failures: READ_TRIES.into() }, Some(inode));
    assert_eq!(file.len().unwrap_err().kind, ErrorKind::Unreadable);
    assert_eq!(file.len(), Ok(100));
}

#[test]
fn a_block_in_another_place_of_its_file_is_damage() {
    let raw = MemDisk::new();
    let disk = open(&raw, 0);
    put(&disk, "a", &text(4 * PAYLOAD));
    let whole = read(&raw, "a").unwrap();
    for (from, to) in [(3, 1), (3, 0), (0, 3)] {
        let mut bytes = whole.clone();
        bytes.copy_within(from * BLOCK..(from + 1) * BLOCK, to * BLOCK);
        put(&raw, "a", &bytes);
        assert_eq!(read(&disk, "a").unwrap_err().kind, ErrorKind::Damaged { offset: (to * BLOCK) as u64 });
    }
}
