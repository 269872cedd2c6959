//! Draws the storage engine of a node.

use sim_harness::{Replacement, StorageOptions};

use super::Record;

/// Each draw is made whatever the others come to, so that a changed byte changes one choice.
pub(super) fn draw<const N: usize>(record: &mut Record<N>) -> StorageOptions {
    let in_memory = record.percent(30);
    let compact_garbage_percent = record.range(10, 60) as u8;
    let compact_min_bytes = record.scale(64, 64 << 10);
    if in_memory {
        StorageOptions::Memory
    } else {
        StorageOptions::BitCask { compact_garbage_percent, compact_min_bytes }
    }
}

/// Replaces a drawn store by one of pages in some runs. A
/// page has whole sectors: otherwise a write could not repair a sector that cannot be read.
pub(super) fn or_pages<const N: usize>(storage: StorageOptions, record: &mut Record<N>, sector: u32) -> StorageOptions {
    let in_pages = record.percent(52);
    let page_size = [512, 1_024, 4_096, 8_192, 32_768][record.weighted(&[60, 25, 11, 3, 1])].max(sector);
    let pages = record.scale(4, 256) as u32;
    let replacement = record.choose(&[Replacement::Lru, Replacement::Lru2, Replacement::Clock, Replacement::Arc]);
    // A checkpoint syncs several times. One for each batch would take longer than an election.
    let log_bytes = record.scale(16, 256) * u64::from(page_size);
    if in_pages { StorageOptions::BTree { page_size, pages, replacement, log_bytes } } else { storage }
}

/// Draws an LSM tree that is so small that the data of a run fill several levels.
pub(super) fn draw_lsm<const N: usize>(record: &mut Record<N>, least_memtable: u64) -> StorageOptions {
    StorageOptions::Lsm {
        memtable_bytes: record.scale(least_memtable, 16 * least_memtable) as u32,
        block_bytes: record.scale(64, 4 << 10) as u32,
        table_bytes: record.scale(least_memtable, 16 * least_memtable) as u32,
        cache_bytes: if record.percent(15) { 0 } else { record.scale(1 << 10, 256 << 10) as u32 },
        tiered: record.percent(40),
        compressed: record.percent(50),
    }
}
