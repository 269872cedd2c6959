//! Finds the files behind addresses of shared memory, which other processes may have at other addresses.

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
    Ok(shared_parts(tracee, address, 1)?.pop().map(|(place, _)| place))
}

/// The start and the length of each shared part of a range of addresses.
pub fn shared_parts(tracee: Tracee, address: u64, len: u64) -> Result<Vec<(SharedPlace, u64)>> {
    let maps = std::fs::read(tracee.proc("maps")).doing("read the mappings of a process")?;
    let hex = |text: &str| u64::from_str_radix(text, 16).ok();
    // 7ffff7fb8000-7ffff7fbf000 rw-s 00000000 00:1a 1234 /dev/shm/name
    let part_of = |line: &str| {
        let mut fields = line.split(' ');
        let (start, end) = fields.next()?.split_once('-')?;
        fields.next().filter(|rights| rights.ends_with('s'))?;
        let part = hex(start)?.max(address)..hex(end)?.min(address.saturating_add(len));
        if part.is_empty() {
            return None;
        }
        let offset = hex(fields.next()?)? + (part.start - hex(start)?);
        let (major, minor) = fields.next()?.split_once(':')?;
        let device = nix::sys::stat::makedev(hex(major)?, hex(minor)?);
        Some((SharedPlace { device, inode: fields.next()?.parse().ok()?, offset }, part.end - part.start))
    };
    Ok(String::from_utf8_lossy(&maps).lines().filter_map(part_of).collect())
}
