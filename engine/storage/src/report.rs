//! The figures of a store, as `SHOW STORAGE` and `orrery inspect` give them.

use serde::Serialize;

use super::{Error, Level, LsmLevel, Status, Storage, Survey};

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Report {
    pub engine: &'static str,
    pub keys: u64,
    /// The bytes of keys and values.
    pub size: u64,
    pub disk_size: u64,
    /// The part of `disk_size` that new data can use, at once or after a compaction.
    pub free_disk_size: u64,
    /// What the pages of a B+ tree are used for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pages: Option<Survey>,
    /// The levels of an LSM tree, the newest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lsm_levels: Vec<LsmLevel>,
}

impl Report {
    pub fn of(store: &impl Storage) -> Result<Self, Error> {
        let status @ Status { name: engine, keys, size, disk_size, .. } = store.status();
        let (pages, lsm_levels) = (store.sample()?, store.lsm_levels());
        Ok(Self { engine, keys, size, disk_size, free_disk_size: status.garbage_disk_size(), pages, lsm_levels })
    }

    /// Each figure with its name.
    #[doc(hidden)]
    pub fn rows(&self) -> Vec<(String, String)> {
        let mut rows = Vec::new();
        let mut row = |name: &str, value: &dyn ToString| rows.push((name.to_owned(), value.to_string()));
        row("engine", &self.engine);
        row("keys", &self.keys);
        row("data_bytes", &self.size);
        row("disk_bytes", &self.disk_size);
        row("free_disk_bytes", &self.free_disk_size);
        for (number, LsmLevel { runs, tables, entries, tombstones, bytes }) in self.lsm_levels.iter().enumerate() {
            row(&format!("level_{number}_runs"), runs);
            row(&format!("level_{number}_tables"), tables);
            row(&format!("level_{number}_entries"), entries);
            row(&format!("level_{number}_tombstones"), tombstones);
            row(&format!("level_{number}_bytes"), bytes);
        }
        let Some(Survey { page_size, pages, free, long, heap, hash, levels, log, pool, estimated, .. }) = &self.pages
        else {
            return rows;
        };
        row("log_bytes", log);
        row("page_bytes", page_size);
        row("pages", pages);
        row("free_pages", free);
        row("overflow_pages", long);
        if !heap.is_empty() {
            row("heap_pages", &heap.pages);
            row("heap_fill_percent", &heap.fill_percent(*page_size));
        }
        if let Some(hash) = hash {
            row("hash_depth", &hash.depth);
            row("hash_directory_pages", &hash.directory);
            row("hash_bucket_pages", &hash.buckets);
            row("hash_overflow_pages", &hash.overflow);
            row("hash_filled", &hash.filled);
        }
        row("pool_capacity", &pool.capacity);
        row("pool_pages", &pool.pages);
        row("pool_dirty_pages", &pool.dirty);
        row("pool_hits", &pool.hits);
        row("pool_misses", &pool.misses);
        row("page_reads", &pool.reads);
        row("page_writes", &pool.writes);
        row("page_eviction_writes", &pool.eviction_writes);
        for (number, level @ Level { nodes, cells, .. }) in levels.iter().enumerate().rev() {
            row(&format!("level_{number}_nodes"), nodes);
            row(&format!("level_{number}_cells"), cells);
            row(&format!("level_{number}_fill_percent"), &level.fill_percent(*page_size));
        }
        row("levels_estimated", estimated);
        rows
    }
}
