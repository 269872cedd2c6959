//! The results of recent queries.
//!
//! Writers take no notice of this cache. Each result has the snapshot and the tables that it was computed from, and a reader
//! asks its own transaction whether it sees the same schema, and the same rows in these tables. So a result serves later snapshots
//! until one of its tables changes, and never a reader that would compute another one. `session::results` decides what gets here.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

use super::ClockCache;
use crate::schema::Row;
use crate::types::Value;
use engine_base::latch::Latch;
use engine_mvcc::{Snapshot, Transaction};

/// The memory of an entry besides its rows, roughly.
const ENTRY_BYTES: usize = 320;
/// One result takes at most this part of the cache, so that it cannot evict all others.
const LARGEST_PART: usize = 4;

/// A SHA-256 of the query, its parameters, and the settings that its result can depend on.
pub(crate) type Key = [u8; 32];

#[derive(Default)]
pub struct ResultCache {
    max_bytes: AtomicUsize,
    hits: AtomicU64,
    entries: Latch<ClockCache<Key, Arc<Entry>>>,
}

struct Entry {
    source: Source,
    rows: Vec<Row>,
}

/// What a result is computed from.
pub(crate) struct Source {
    pub snapshot: Snapshot,
    /// The prefixes of their keys.
    pub tables: Vec<Vec<u8>>,
}

/// The row of `orrery_result_cache`.
pub(crate) struct Usage {
    pub entries: usize,
    pub bytes: usize,
    pub hits: u64,
}

impl Source {
    pub fn is_seen_by(&self, txn: &dyn Transaction) -> bool {
        txn.schema().is_some_and(|snapshot| snapshot.has_schema_of(&self.snapshot))
            && self.tables.iter().all(|table| txn.may_reuse(table, &self.snapshot))
    }
}

impl ResultCache {
    /// With 0 bytes the cache is off, as it is at first.
    pub fn resize(&self, max_bytes: usize) {
        if self.max_bytes.swap(max_bytes, Relaxed) > max_bytes {
            self.entries.write().shrink(usize::MAX, max_bytes);
        }
    }

    #[inline]
    pub(crate) fn is_on(&self) -> bool {
        self.max_bytes.load(Relaxed) > 0
    }

    pub(crate) fn get(&self, key: &Key, txn: &dyn Transaction) -> Option<Vec<Row>> {
        let entry = Arc::clone(self.entries.write().get(key)?);
        if !entry.source.is_seen_by(txn) {
            probe!("a cached result was out of date");
            return None;
        }
        probe!("a result came from the cache");
        self.hits.fetch_add(1, Relaxed);
        Some(entry.rows.clone())
    }

    pub(crate) fn put(&self, key: Key, source: Source, rows: &[Row]) {
        let values = rows.iter().flatten().map(|value| size_of::<Value>() + value.heap_size());
        let bytes = ENTRY_BYTES + size_of_val(rows) + values.sum::<usize>();
        if bytes <= self.max_bytes.load(Relaxed) / LARGEST_PART {
            let entry = Arc::new(Entry { source, rows: rows.to_vec() });
            self.entries.write().insert(key, entry, bytes, self.max_bytes.load(Relaxed));
        }
    }

    pub(crate) fn usage(&self) -> Usage {
        let entries = self.entries.read();
        Usage { entries: entries.values().len(), bytes: entries.bytes(), hits: self.hits.load(Relaxed) }
    }
}
