//! Finds the file behind an address of shared memory, which other processes may have at other addresses.

use super::Result;
use crate::error::Context;
use crate::kernel::Tracee;

#[derive(Clone, Copy, PartialEq, Eq)]
pub struct SharedPlace {
    pub device: u64,
    pub inode: u64,
    pub offset: u64,
}

/// `None` if the address is private to the process.
pub fn shared_place(tracee: Tracee, address: u64) -> Result<Option<SharedPlace>> {
    let maps = std::fs::read(tracee.proc("maps")).doing("read the mappings of a process")?;
    let hex = |text: &str| u64::from_str_radix(text, 16).ok();
    // 7ffff7fb8000-7ffff7fbf000 rw-s 00000000 00:1a 1234 /dev/shm/name
    Ok(String::from_utf8_lossy(&maps).lines().find_map(|line| {
        let mut fields = line.split(' ');
        let (start, end) = fields.next()?.split_once('-')?;
        if !fields.next()?.ends_with('s') || !(hex(start)?..hex(end)?).contains(&address) {
            return None;
        }
        let offset = hex(fields.next()?)? + address - hex(start)?;
        let (major, minor) = fields.next()?.split_once(':')?;
        Some(SharedPlace {
            device: nix::sys::stat::makedev(hex(major)?, hex(minor)?),
            inode: fields.next()?.parse().ok()?,
            offset,
        })
    }))
}
