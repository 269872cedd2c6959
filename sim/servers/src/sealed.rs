//! Looks at an encrypted disk as a thief would: no sector may show its content, and no two may have the same nonce.
//!
//! `engine/base/src/disk/encrypted/block.rs` has the format of a sector. Only what the disk still holds is seen.

use std::collections::BTreeMap;
use std::ops::Range;

use engine::disk::{Disk as _, File as _, is_file_of_keyring};
use sim_hardware::disk::SimDisk;

const SECTOR: usize = 512;
/// The salt of the subkey, and the counter.
const NONCE: Range<usize> = 4..24;
const PAYLOAD: Range<usize> = 32..496;

/// 464 random bytes have 214 different values, give or take 5. Rows, texts and pages have far fewer.
const LEAST_DIFFERENT_BYTES: usize = 150;

/// Returns how many sectors it has seen, or what one of them gives away.
pub(super) fn check(disk: &SimDisk) -> Result<u64, String> {
    let mut by_nonce: BTreeMap<Vec<u8>, Vec<u8>> = BTreeMap::new();
    // What a node has set aside can have unreadable sectors.
    for (path, _) in disk.files().iter().filter(|(path, _)| !is_file_of_keyring(path) && !path.ends_with(".damaged")) {
        let read = || {
            let file = disk.open(path)?;
            let mut content = vec![0; file.len()? as usize];
            file.read_at(&mut content, 0).map(|()| content)
        };
        let content = disk.unseen(read).map_err(|error| error.to_string())?;
        // Zeros are space that was never written.
        for (number, sector) in
            content.chunks(SECTOR).enumerate().filter(|(_, sector)| sector.iter().any(|byte| *byte != 0))
        {
            let mut is_seen = [false; 256];
            sector.get(PAYLOAD).unwrap_or_default().iter().for_each(|byte| is_seen[usize::from(*byte)] = true);
            if is_seen.iter().filter(|is_seen| **is_seen).count() < LEAST_DIFFERENT_BYTES {
                return Err(format!("sector {number} of {path} is not encrypted"));
            }
            if by_nonce.insert(sector[NONCE].to_vec(), sector.to_vec()).is_some_and(|other| other != sector) {
                return Err(format!("sector {number} of {path} has the nonce of another one"));
            }
        }
    }
    Ok(by_nonce.len() as u64)
}
