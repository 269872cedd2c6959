//! Lets several threads read for one transaction.
//!
//! Each worker gets a transaction of its own at the same snapshot. That is the same view only while the transaction has not
//! written, and its commit does not validate the rows that it reads. Other transactions read on one thread.

use super::layout::{self, VersionRef};
use super::reader::Reader;
use super::{Error, Read, Store, Transaction, Txn, View};
use engine_base::latch::Latch;
use engine_base::workers::Workers;
use engine_storage::{KeyRange, Storage};

/// What a transaction offers to a parallel query.
pub trait Parallel {
    /// A key of the range with about so many stored bytes between the start and itself. `None` if the range has fewer.
    fn key_after(&self, range: &KeyRange, bytes: usize) -> Result<Option<Vec<u8>>, Error>;

    /// Runs `work` as [`Workers::run`] does.
    fn run(&self, count: usize, work: &(dyn Fn(&dyn Transaction) + Sync));
}

/// The workers of a host for a store.
pub type StoreWorkers<'a, S = engine_storage::AnyStorage> = &'a dyn Workers<Latch<Store<S>>>;

pub(super) struct Team<'a, S: Storage> {
    pub reader: Reader<'a, S>,
    pub txn: &'a Txn,
    pub store: &'a Latch<Store<S>>,
    pub workers: StoreWorkers<'a, S>,
}

impl Txn {
    pub(super) fn can_read_in_parallel(&self) -> bool {
        !self.has_writes() && !self.validates(Read::Data)
    }
}

impl<S: Storage> Parallel for Team<'_, S> {
    fn key_after(&self, range: &KeyRange, bytes: usize) -> Result<Option<Vec<u8>>, Error> {
        let (first, last) = layout::ends(range);
        let found = self.reader.with(|store| {
            let storage = store.storage();
            if storage.status().size < bytes as u64 { Ok(None) } else { storage.key_after(&first, bytes) }
        })?;
        let Some(found) = found.filter(|found| (&first..=&last).contains(&found)) else { return Ok(None) };
        let mut key = Vec::new();
        VersionRef::parse(&found)?.user_key_into(&mut key)?;
        Ok(Some(key))
    }

    fn run(&self, count: usize, work: &(dyn Fn(&dyn Transaction) + Sync)) {
        let (snapshot, isolation, read_only) = (self.txn.snapshot(), self.txn.isolation(), self.txn.is_read_only());
        let cancelled = self.reader.cancelled();
        self.txn.record_unlocked(None, Read::Data);
        self.workers.run(self.store, count, &|store, pause| {
            // It never commits, so it need not record its reads.
            let mut txn = Txn::new(snapshot, isolation, read_only).alone();
            let view = View::shared(store, &mut txn);
            work(&match cancelled {
                Some(cancelled) => view.interrupted(pause, cancelled),
                None => view,
            });
        });
    }
}
