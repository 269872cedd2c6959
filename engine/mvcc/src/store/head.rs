//! The positions of a store that each statement needs, for threads that do not hold the store's latch.

use std::sync::atomic::{AtomicU64, Ordering};

use super::Store;
use crate::{Snapshot, Version};
use engine_storage::Storage;

pub struct Head {
    store: u64,
    applied: AtomicU64,
    schema: AtomicU64,
}

impl Head {
    pub fn of<S: Storage>(store: &Store<S>) -> Self {
        Self { store: store.number, applied: store.applied.into(), schema: store.schema.into() }
    }

    /// To be called after each commit, before the latch is released.
    pub fn follow<S: Storage>(&self, store: &Store<S>) {
        assert_eq!(self.store, store.number, "the store was replaced");
        // In this order: whoever sees a position must see its schema.
        self.schema.store(store.schema, Ordering::Release);
        self.applied.store(store.applied, Ordering::Release);
    }

    pub fn applied(&self) -> Version {
        self.applied.load(Ordering::Acquire)
    }

    /// Identifies the contents at a position that is readable.
    pub fn snapshot(&self, position: Version) -> Snapshot {
        Snapshot { store: self.store, position, schema: self.schema.load(Ordering::Acquire).min(position) }
    }
}
