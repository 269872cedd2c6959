//! Damage to the bytes of a durable file, for the tests of all logs.

use engine_base::disk::{EncryptedDisk, EncryptionKey, Entropy, Error};

use crate::faulty::{FaultyDisk, Random};

const SECTOR: usize = 512;

/// The disk as a new process sees it.
pub fn unlock(disk: &FaultyDisk, is_encrypted: bool, random: &mut Random) -> Result<EncryptedDisk<FaultyDisk>, Error> {
    if !is_encrypted {
        return Ok(EncryptedDisk::plain(disk.clone()));
    }
    EncryptedDisk::with_key(disk.clone(), &EncryptionKey::from_bytes([1; 32]), Entropy::predictable(random.next()))
}

/// One of the sectors, and most often one of the last two.
fn some_sector<'a>(bytes: &'a mut [u8], random: &mut Random) -> &'a mut [u8] {
    let count = bytes.len().div_ceil(SECTOR);
    let among = if random.next().is_multiple_of(3) { count } else { count.min(2) };
    bytes.chunks_mut(SECTOR).nth_back(random.next() as usize % among).expect("the file is not empty")
}

/// Flips up to four bits in a sector, once or twice. Many are in its first bytes, where an encrypted block has its mark.
pub fn rot(bytes: &mut [u8], random: &mut Random) {
    for _ in 0..=random.next() % 2 {
        let sector = some_sector(bytes, random);
        for _ in 0..=random.next() % 4 {
            let among = [4, 32, SECTOR][random.next() as usize % 3].min(sector.len());
            sector[random.next() as usize % among] ^= 1 << (random.next() % 8);
        }
    }
}

/// Lets up to three sectors rot, or fills them with zeros or noise, as a power loss can where a file grew.
pub fn ruin(bytes: &mut [u8], random: &mut Random) {
    for _ in 0..=random.next() % 3 {
        match random.next() % 3 {
            0 => rot(bytes, random),
            1 => some_sector(bytes, random).fill(0),
            _ => some_sector(bytes, random).fill_with(|| random.next() as u8),
        }
    }
}

/// The file if the append that has turned `before` into `after` had landed one sector too early.
pub fn misdirected(before: &[u8], after: &[u8]) -> Vec<u8> {
    let first = (before.len() - 1) / SECTOR * SECTOR;
    let mut bytes = before.to_vec();
    bytes.resize(after.len(), 0);
    bytes[first - SECTOR..after.len() - SECTOR].copy_from_slice(&after[first..]);
    bytes
}
