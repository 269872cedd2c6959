//! The counters of an LSM tree, from which an operator can size its cache.

/// The block cache and the files of an [`Lsm`](super::Lsm). The counts begin when the store is opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LsmUse {
    /// The memory that the filters and indexes leave for blocks.
    pub capacity_bytes: u64,
    /// The memory of the blocks in the cache.
    pub cached_bytes: u64,
    /// How often a lookup or scan has found its block in the cache.
    pub hits: u64,
    /// How often it had to read the block.
    pub misses: u64,
    /// The blocks that were read from tables. Compactions read past the cache, so these are more than the misses.
    pub reads: u64,
    /// The blocks of the tables that flushes and compactions have written.
    pub writes: u64,
    /// The length of the write-ahead log.
    pub log_bytes: u64,
}

impl LsmUse {
    /// Each figure with its name in `SHOW STORAGE`. Those that a B+ tree has too have the same name.
    #[doc(hidden)]
    pub fn rows(self) -> [(String, String); 7] {
        [
            ("log_bytes", self.log_bytes),
            ("pool_capacity_bytes", self.capacity_bytes),
            ("pool_bytes", self.cached_bytes),
            ("pool_hits", self.hits),
            ("pool_misses", self.misses),
            ("block_reads", self.reads),
            ("block_writes", self.writes),
        ]
        .map(|(name, value)| (name.to_owned(), value.to_string()))
    }
}
