//! Finds the files behind addresses of shared memory, which other processes may have at other addresses.

use super::Result;
use super::mappings::{Mapping, mappings};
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
    let part_of = |Mapping { addresses, rights, offset, device, inode, .. }| {
        let part = addresses.start.max(address)..addresses.end.min(address.saturating_add(len));
        (rights.ends_with('s') && !part.is_empty()).then(|| {
            (SharedPlace { device, inode, offset: offset + (part.start - addresses.start) }, part.end - part.start)
        })
    };
    Ok(mappings(tracee)?.into_iter().filter_map(part_of).collect())
}
