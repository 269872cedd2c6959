mod damage;
mod files;
mod keys;
mod streams;

use super::block::{BLOCK, PAYLOAD};
use super::*;
use crate::disk::{ErrorKind, File, MemDisk};

fn key(byte: u8) -> EncryptionKey {
    EncryptionKey::from_bytes([byte; 32])
}

fn open<D: Disk>(disk: &D, seed: u64) -> EncryptedDisk<D> {
    EncryptedDisk::with_key(disk.clone(), &key(1), Entropy::predictable(seed)).unwrap()
}

fn read(disk: &impl Disk, path: &str) -> Result<Vec<u8>, Error> {
    let file = disk.open(path)?;
    let mut bytes = vec![0; file.len()? as usize];
    file.read_at(&mut bytes, 0).map(|()| bytes)
}

fn put(disk: &impl Disk, path: &str, bytes: &[u8]) {
    let file = disk.open(path).unwrap();
    file.set_len(0).unwrap();
    file.write_at(bytes, 0).unwrap();
}

fn text(length: usize) -> Vec<u8> {
    b"a secret text ".iter().copied().cycle().take(length).collect()
}
