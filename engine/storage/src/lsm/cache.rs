//! The block cache: decoded blocks, up to a number of bytes, replaced by the second-chance algorithm (CLOCK).
//!
//! ```text
//! new --> [ d | c* | b | a* ] --> evicted, or queued again if it was used (*)
//! ```
//!
//! To make room here, `a` loses its mark and is queued again, and `b` is evicted. A hit only sets the mark, so readers
//! share the latch. Nobody holds it while the disk reads. Blocks of removed tables are not used again, and so drop out.
//!
//! The filters and indexes of all tables stay in memory, and the blocks get what those leave. One block that alone is larger than that
//! stays beside them, because each seek near its key would otherwise read, check and decrypt it again.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};

use rustc_hash::FxBuildHasher;

use super::LsmUse;
use super::table::Table;
use crate::Error;
use crate::memory::Leaf;
use engine_base::disk::Disk;
use engine_base::latch::Latch;

/// The numbers of a table, and of a block in it.
type Key = (u64, usize);

#[derive(Default)]
struct Blocks {
    /// Each with its mark. Never iterated.
    leaves: hashbrown::HashMap<Key, (Arc<Leaf>, AtomicBool), FxBuildHasher>,
    queue: VecDeque<Key>,
    bytes: usize,
    /// It does not count in `bytes`.
    oversized: Option<(Key, Arc<Leaf>)>,
}

impl Blocks {
    fn get(&self, key: Key, marks: bool) -> Option<Arc<Leaf>> {
        let Some((leaf, used)) = self.leaves.get(&key) else {
            return self.oversized.as_ref().filter(|(kept, _)| *kept == key).map(|(_, leaf)| Arc::clone(leaf));
        };
        if marks {
            used.store(true, Relaxed);
        }
        Some(Arc::clone(leaf))
    }

    fn evict(&mut self, capacity: usize) {
        while self.bytes > capacity {
            let oldest = self.queue.pop_front().expect("a new block alone fits");
            let (old, used) = &self.leaves[&oldest];
            if used.swap(false, Relaxed) {
                self.queue.push_back(oldest);
            } else {
                self.bytes -= weight(old);
                self.leaves.remove(&oldest);
            }
        }
    }
}

pub(super) struct Cache {
    blocks: Latch<Blocks>,
    /// The memory for blocks, filters and indexes together.
    memory: usize,
    /// The part of it for blocks.
    capacity: usize,
    /// How many calls of [`Cache::unnoticed`] are under way.
    frozen: AtomicUsize,
    hits: AtomicU64,
    misses: AtomicU64,
}

/// About the memory of a leaf, with its slots and its place in the cache.
fn weight(leaf: &Leaf) -> usize {
    leaf.live() + 22 * leaf.len() + 200
}

impl Cache {
    pub fn new(memory: usize) -> Self {
        Self {
            blocks: Latch::default(),
            memory,
            capacity: memory,
            frozen: AtomicUsize::new(0),
            hits: AtomicU64::new(0),
            misses: AtomicU64::new(0),
        }
    }

    /// Gives this many bytes to the filters and indexes. Blocks keep an eighth of the memory in any case, because without
    /// them each step of a scan would read the disk.
    pub fn reserve(&mut self, bytes: usize) {
        self.capacity = self.memory.saturating_sub(bytes).max(self.memory / 8);
        self.blocks.write().evict(self.capacity);
    }

    /// The figures that the cache knows.
    pub fn usage(&self) -> LsmUse {
        LsmUse {
            capacity_bytes: self.capacity as u64,
            cached_bytes: self.bytes() as u64,
            hits: self.hits.load(Relaxed),
            misses: self.misses.load(Relaxed),
            ..LsmUse::default()
        }
    }

    pub fn bytes(&self) -> usize {
        self.blocks.read().bytes
    }

    /// Leaves the cache as it is while `read` runs.
    pub fn unnoticed<T>(&self, read: impl FnOnce() -> T) -> T {
        self.frozen.fetch_add(1, Relaxed);
        let result = read();
        self.frozen.fetch_sub(1, Relaxed);
        result
    }

    /// A block, from the cache or else from the disk.
    pub fn block<D: Disk>(&self, table: &Table<D>, block: usize) -> Result<Arc<Leaf>, Error> {
        let (key, notices) = ((table.number(), block), self.frozen.load(Relaxed) == 0);
        if let Some(leaf) = self.blocks.read().get(key, notices) {
            self.hits.fetch_add(notices.into(), Relaxed);
            return Ok(leaf);
        }
        self.misses.fetch_add(notices.into(), Relaxed);
        let leaf = Arc::new(table.read(block)?);
        if notices {
            self.insert(key, &leaf);
        }
        Ok(leaf)
    }

    fn insert(&self, key: Key, leaf: &Arc<Leaf>) {
        let blocks = &mut *self.blocks.write();
        // Another reader may have read the block at the same time.
        if blocks.leaves.contains_key(&key) {
            return;
        }
        if weight(leaf) > self.capacity {
            blocks.oversized = Some((key, Arc::clone(leaf)));
            return;
        }
        blocks.bytes += weight(leaf);
        blocks.evict(self.capacity);
        blocks.leaves.insert(key, (Arc::clone(leaf), AtomicBool::new(false)));
        blocks.queue.push_back(key);
    }
}
