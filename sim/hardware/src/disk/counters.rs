//! Counts of what happened on a disk.

use serde::{Deserialize, Serialize};

/// Declares the counters together with their sum, so that the sum includes all of them.
macro_rules! counters {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// What happened on a disk.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        pub struct Counters {
            $($(#[$doc])* pub $name: u64,)*
        }

        impl Counters {
            /// Adds the counts of another disk.
            pub fn merge(&mut self, other: &Self) {
                $(self.$name += other.$name;)*
            }
        }
    };
}

counters! {
    /// Operations of every kind that have begun.
    operations,
    reads,
    bytes_read,
    /// Writes and changes of length.
    writes,
    bytes_written,
    /// Syncs of files.
    syncs,
    directory_syncs,
    /// Reads that failed, including reads of unreadable sectors.
    eio_reads,
    /// Writes and changes of length that failed, including writes to parts of unreadable sectors.
    eio_writes,
    /// Syncs of files and directories that failed.
    eio_syncs,
    /// Operations that stalled.
    stalls,
    /// All power losses, whether in the middle of a step or not.
    power_losses,
    /// Power losses between two operations of one step.
    crashes_mid_step,
    /// Power losses in the middle of a step that came by chance while writes were unsynced.
    crashes_in_flight,
    /// Deaths of a process without a power loss.
    process_crashes,
    /// Unsynced sectors of writes, and unsynced changes of length, that power losses destroyed.
    lost_pieces,
    /// Writes that survived a power loss only in part.
    torn_writes,
    /// Names and changes of names that power losses destroyed.
    lost_entries,
    /// Reads that returned a flipped bit.
    rotten_reads,
    /// Reads that returned bytes from another place.
    misdirected_reads,
    /// Unsynced sectors of writes, and unsynced changes of length, that a failed sync marked as written.
    dropped_pages,
    /// Writes, changes of length and creations that failed for lack of space.
    no_space,
    /// Durable sectors that rotted.
    rot,
    /// Sectors that became unreadable.
    lost_sectors,
    /// Synced writes that turned out to be in another place.
    misdirected_writes,
    images_restored,
    wipes,
    /// Sectors that showed bytes of a removed file after a power loss.
    #[serde(default)]
    old_blocks,
    /// Sectors that a failed sync had dropped, and that the page cache then evicted.
    #[serde(default)]
    evicted_pages,
}
