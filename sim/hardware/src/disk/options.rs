//! The options of a disk: how fast and how faulty it is, and what kind of device it is.

use serde::{Deserialize, Serialize};

/// The size of a sector in bytes, unless [`DeviceOptions::sector`] sets another one. A device writes a sector as a
/// whole or not at all.
pub const SECTOR: usize = 512;

/// The longest file in bytes. Longer ones fail for lack of space, so that a wrong offset cannot use up the memory of
/// the host.
pub const MAX_FILE_LEN: u64 = 1 << 30;

/// Times, errors, and what a power loss does. Rates are in parts per million, and times in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskOptions {
    /// Reads that fail.
    pub eio_read_ppm: u32,
    /// Writes and changes of length that fail. They have written some of their sectors or none.
    pub eio_write_ppm: u32,
    /// Syncs of files and directories that fail.
    pub eio_sync_ppm: u32,
    /// Operations that stall.
    pub stall_ppm: u32,
    /// The additional time of an operation that stalls.
    pub stall_us: u64,
    /// The least time of a read. Each takes up to a quarter more.
    pub read_us: u64,
    /// The least time of a write, a change of length or a change of names. Each takes up to a quarter more.
    pub write_us: u64,
    /// The least time of a sync. Each takes up to a quarter more.
    pub sync_us: u64,
    /// Unsynced pieces of files that survive a power loss.
    pub keep_unsynced_ppm: u32,
    /// Whether some sectors of a write can survive a power loss while others are lost. If false, each write is atomic.
    pub tear: bool,
    /// Unsynced creations, renames and removals that survive a power loss.
    pub keep_directory_ppm: u32,
}

/// A disk without faults. It still loses unsynced data in a power loss.
impl Default for DiskOptions {
    fn default() -> Self {
        Self {
            eio_read_ppm: 0,
            eio_write_ppm: 0,
            eio_sync_ppm: 0,
            stall_ppm: 0,
            stall_us: 0,
            read_us: 20,
            write_us: 5,
            sync_us: 100,
            keep_unsynced_ppm: 500_000,
            tear: true,
            keep_directory_ppm: 500_000,
        }
    }
}

/// The device and its driver, and how they return wrong data instead of errors. Rates are in parts per million.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceOptions {
    /// The size of a sector in bytes: 512 or 4096.
    pub sector: u32,
    /// Reads that return one flipped bit. The data on the device stay intact.
    pub rot_read_ppm: u32,
    /// Reads that return bytes from another place of the file, a whole number of sectors away.
    pub misdirect_read_ppm: u32,
    /// Failed syncs of files that drop the unsynced changes: these are marked as written, but never will be.
    pub sync_failure_drops_ppm: u32,
    /// Operations at which the machine loses power. This counts only operations that begin while the disk has unsynced
    /// writes.
    pub crash_in_flight_ppm: u32,
}

/// A device with small sectors and without faults.
impl Default for DeviceOptions {
    fn default() -> Self {
        Self {
            sector: SECTOR as u32,
            rot_read_ppm: 0,
            misdirect_read_ppm: 0,
            sync_failure_drops_ppm: 0,
            crash_in_flight_ppm: 0,
        }
    }
}
