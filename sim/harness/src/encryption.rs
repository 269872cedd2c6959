//! Unlocks an encrypted disk when a process starts, and rotates its key at some starts.
//!
//! A rotation meets the faults of the process, and an older image of a disk brings an older key back. So the operator keeps two
//! keys, and takes turns with them. One of the two must always fit.

use engine::disk::{AnyDisk, EncryptedDisk, EncryptionKey, Entropy, Error, ErrorKind, KeyError, rotate_key};
use rand_core::Rng as _;
use sim_hardware::streams::stream;

use sim_hardware::disk::SimDisk;
use sim_hardware::draw::chance;

const ROTATION_PPM: u32 = 300_000;

/// The disk as a process sees it. Each process of a disk needs another `seed`.
pub fn unlock(disk: &SimDisk, is_encrypted: bool, seed: u64) -> Result<AnyDisk, Error> {
    if !is_encrypted {
        return Ok(AnyDisk::local(EncryptedDisk::plain(disk.clone())));
    }
    let random = &mut stream(seed, "encryption", 0);
    let rotates = chance(random, ROTATION_PPM);
    let mut entropy = || Entropy::predictable(random.next_u64());
    let [mut key, mut other] = [1, 2].map(|byte| EncryptionKey::from_bytes([byte; 32]));
    let files = match EncryptedDisk::with_key(disk.clone(), &key, entropy()) {
        Err(Error { kind: ErrorKind::Key(KeyError::Wrong), .. }) => {
            std::mem::swap(&mut key, &mut other);
            EncryptedDisk::with_key(disk.clone(), &key, entropy())
        }
        opened => opened,
    };
    if let Err(error @ Error { kind: ErrorKind::Key(KeyError::Wrong | KeyError::NotEncrypted), .. }) = &files {
        panic!("no fault explains this: {error}");
    }
    let files = files?;
    if rotates {
        match rotate_key(disk, &key, &other, &entropy()) {
            // The old key stays, and the process goes on.
            Err(Error { kind: ErrorKind::NoSpace, .. }) => {}
            rotated => rotated?,
        }
    }
    Ok(AnyDisk::local(files))
}
