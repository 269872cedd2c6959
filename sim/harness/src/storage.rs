//! The storage engines that a node can run on: how a scenario names, checks, describes and opens them.
//!
//! To simulate a new engine, add its variant to [`StorageOptions`] and to [`AnyStorage`].

use engine::disk::AnyDisk;
use engine::node::Freshness;
use engine::storage::{
    self, AnyStorage, BTree, BTreeOptions, BitCask, BitCaskOptions, Compaction, Compression, Lsm, LsmOptions, Memory,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::machine::Invalid;

use crate::layout::Layout;

/// Where a node stores the state that results from its log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum StorageOptions {
    /// In memory. After a restart, a node applies its whole log again.
    Memory,
    /// In an append-only file, with the keys in memory.
    BitCask {
        /// Compact the file once at least this share of it is garbage, in percent.
        compact_garbage_percent: u8,
        /// Never compact the file for fewer bytes of garbage than this.
        compact_min_bytes: u64,
    },
    /// In a B+ tree of pages, with a log of its own.
    BTree {
        /// The bytes of a page: a power of two.
        page_size: u32,
        /// How many pages are kept in memory.
        pages: u32,
        /// Which page leaves the memory first.
        replacement: Replacement,
        /// A checkpoint begins when the log has this many bytes.
        log_bytes: u64,
    },
    /// In a log-structured merge tree of sorted tables, with a log of its own.
    Lsm {
        /// The memtable is written as a table when it has this many bytes.
        memtable_bytes: u32,
        /// The bytes of a block of a table.
        block_bytes: u32,
        /// A compaction begins a new table after this many bytes.
        table_bytes: u32,
        /// The memory for blocks.
        cache_bytes: u32,
        /// Whether compaction is tiered, and not leveled.
        tiered: bool,
        /// Whether blocks and log records are compressed.
        compressed: bool,
    },
}

/// Which page leaves a full memory first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Replacement {
    Lru,
    Lru2,
    Clock,
    Arc,
}

impl Replacement {
    fn policy(self) -> storage::Replacement {
        match self {
            Self::Lru => storage::Replacement::Lru,
            Self::Lru2 => storage::Replacement::Lru2,
            Self::Clock => storage::Replacement::Clock,
            Self::Arc => storage::Replacement::Arc,
        }
    }
}

impl StorageOptions {
    /// Checks that the store can be opened with these options.
    pub fn validate(&self) -> Result<(), Invalid> {
        match self {
            Self::BTree { page_size, pages, .. } => {
                if !page_size.is_power_of_two() {
                    let reason = format!("{page_size} is no power of two");
                    return Err(Invalid { field: "engine.storage.b_tree.page_size".into(), reason });
                }
                Invalid::unless_within("engine.storage.b_tree.page_size", u64::from(*page_size), 512, 32_768)?;
                Invalid::unless_within("engine.storage.b_tree.pages", u64::from(*pages), 1, 1 << 20)
            }
            Self::Lsm { memtable_bytes, block_bytes, table_bytes, .. } => {
                Invalid::unless_within("engine.storage.lsm.memtable_bytes", u64::from(*memtable_bytes), 256, 1 << 30)?;
                Invalid::unless_within("engine.storage.lsm.block_bytes", u64::from(*block_bytes), 64, 1 << 20)?;
                Invalid::unless_within("engine.storage.lsm.table_bytes", u64::from(*table_bytes), 256, 1 << 30)
            }
            Self::Memory => Ok(()),
            Self::BitCask { compact_garbage_percent, .. } => Invalid::unless_within(
                "engine.storage.bit_cask.compact_garbage_percent",
                u64::from(*compact_garbage_percent),
                1,
                100,
            ),
        }
    }

    /// Opens the store in a directory of a node's disk.
    pub fn open(&self, disk: AnyDisk, dir: &str, freshness: Freshness) -> Result<AnyStorage, storage::Error> {
        self.open_with(disk, dir, freshness, Layout::default())
    }

    /// Like [`StorageOptions::open`]. A B+ tree writes new data in this layout.
    pub fn open_with(
        &self,
        disk: AnyDisk,
        dir: &str,
        freshness: Freshness,
        layout: Layout,
    ) -> Result<AnyStorage, storage::Error> {
        match *self {
            Self::Memory => Ok(AnyStorage::Memory(Memory::new())),
            Self::BitCask { compact_garbage_percent, compact_min_bytes } => {
                let options = BitCaskOptions {
                    compact_garbage_bytes: compact_min_bytes,
                    compact_garbage_percent,
                    compact_on_open: true,
                };
                Ok(AnyStorage::BitCask(match freshness {
                    Freshness::Kept => BitCask::open(disk, dir, options)?,
                    Freshness::Empty => BitCask::open_empty(disk, dir, options)?,
                }))
            }
            Self::BTree { page_size, pages, replacement, log_bytes } => {
                let options = BTreeOptions {
                    page_size: page_size as usize,
                    memory: page_size as usize * pages as usize,
                    replacement: replacement.policy(),
                    log_bytes,
                    compression: layout.compression(),
                    heap: layout.heap,
                };
                Ok(AnyStorage::BTree(match freshness {
                    Freshness::Kept => BTree::open(disk, dir, options)?,
                    Freshness::Empty => BTree::open_empty(disk, dir, options)?,
                }))
            }
            Self::Lsm { memtable_bytes, block_bytes, table_bytes, cache_bytes, tiered, compressed } => {
                let mut options = LsmOptions::default();
                (options.memtable_bytes, options.block_bytes) = (memtable_bytes as usize, block_bytes as usize);
                (options.table_bytes, options.cache_bytes) = (table_bytes.into(), cache_bytes as usize);
                options.compaction = if tiered { Compaction::Tiered } else { Compaction::Leveled };
                options.compression = if compressed { Compression::Lz4 } else { Compression::None };
                Ok(AnyStorage::Lsm(match freshness {
                    Freshness::Kept => Lsm::open(disk, dir, options)?,
                    Freshness::Empty => Lsm::open_empty(disk, dir, options)?,
                }))
            }
        }
    }
}

impl std::fmt::Display for StorageOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Memory => f.write_str("in memory, applied again from the log on a restart"),
            Self::BitCask { compact_garbage_percent, .. } => {
                write!(f, "BitCask, compacted at {compact_garbage_percent} % garbage")
            }
            Self::BTree { page_size, pages, replacement, .. } => {
                write!(f, "a B+ tree, {pages} pages of {page_size} bytes in memory, {replacement:?}")
            }
            Self::Lsm { memtable_bytes, tiered, compressed, .. } => {
                let compaction = if *tiered { "tiered" } else { "leveled" };
                let compression = if *compressed { ", compressed" } else { "" };
                write!(f, "an LSM tree, {compaction}, with a memtable of {memtable_bytes} bytes{compression}")
            }
        }
    }
}
