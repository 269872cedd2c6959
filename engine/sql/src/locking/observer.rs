//! Lets a step check read through a transaction without changing its locks, or what its commit validates.

use std::cell::Cell;

use crate::error::Failure;
use engine_mvcc::{Error, Isolation, Past, Read, RowNumber, Savepoint, Scan, Transaction};
use engine_storage::{KeyRange, LsmUse, Report};

/// A check gives up after about so many short pairs.
pub(crate) const MAX_OBSERVED: usize = 2048;

/// Runs `work` on what `txn` sees. `None` if there is no verdict: the reads would be validated, are too many, or `work` has an
/// error of SQL. So the caller must judge only after this has returned.
pub(crate) fn observe<T>(
    txn: &dyn Transaction,
    work: impl FnOnce(&dyn Transaction) -> Result<T, Failure>,
) -> Result<Option<T>, Failure> {
    let may_validate = txn.modes().0 == Isolation::Serializable && txn.snapshot().is_none();
    if may_validate || txn.claims().is_some_and(|claims| claims.mark().locks > MAX_OBSERVED) {
        return Ok(None);
    }
    // Claims also note the tables that were read without locks.
    let saved = txn.claims().as_deref().cloned();
    let budget = Cell::new(Some(MAX_OBSERVED));
    let result = work(&Observer { txn, budget: &budget });
    if let Some((mut claims, saved)) = txn.claims().zip(saved) {
        *claims = saved;
    }
    match result {
        Ok(found) => Ok(budget.get().is_some().then_some(found)),
        Err(Failure::Sql(_)) => Ok(None),
        Err(failure) => Err(failure),
    }
}

/// It has only the required methods, so it also avoids the shortcuts of the other ones.
#[derive(Clone, Copy)]
struct Observer<'a> {
    txn: &'a dyn Transaction,
    /// `None` once a read has failed, even if the check has not passed that on.
    budget: &'a Cell<Option<usize>>,
}

impl Observer<'_> {
    fn charge<T>(self, cost: usize, result: Result<T, Error>) -> Result<T, Error> {
        let left = self.budget.get().filter(|_| result.is_ok()).and_then(|left| left.checked_sub(cost));
        self.budget.set(left);
        let found = result?;
        // Any error that is not one of the storage ends the check, and reaches no client.
        if left.is_some() { Ok(found) } else { Err(Error::ReadOnly) }
    }
}

impl Transaction for Observer<'_> {
    fn get(&self, key: &[u8], _: Read) -> Result<Option<Vec<u8>>, Error> {
        self.charge(4, self.txn.get(key, Read::Data))
    }

    fn scan(&self, range: KeyRange, _: Read) -> Result<Scan<'_>, Error> {
        let pairs = self.charge(4, self.txn.scan(range, Read::Data))?;
        Ok(Box::new(pairs.map(move |pair| {
            let bytes = pair.as_ref().map_or(0, |(_, value)| value.len());
            self.charge(1 + bytes / 64, pair)
        })))
    }

    fn set(&mut self, _: Vec<u8>, _: Vec<u8>) -> Result<(), Error> {
        Err(Error::ReadOnly)
    }

    fn delete(&mut self, _: Vec<u8>) -> Result<(), Error> {
        Err(Error::ReadOnly)
    }

    fn savepoint(&self) -> Savepoint {
        self.txn.savepoint()
    }

    fn rollback_to(&mut self, _: Savepoint) {}

    fn snapshot_position(&self) -> Option<engine_mvcc::Version> {
        self.txn.snapshot_position()
    }

    fn meta(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.charge(4, self.txn.meta(key))
    }

    fn storage(&self) -> Result<Report, Error> {
        self.charge(4, self.txn.storage())
    }

    fn lsm_use(&self) -> Option<LsmUse> {
        self.txn.lsm_use()
    }

    fn modes(&self) -> (Isolation, bool) {
        self.txn.modes()
    }

    fn past<'a>(&'a self, _: &'a mut Past) -> Box<dyn Transaction + 'a> {
        Box::new(*self)
    }

    fn fresh_row(&mut self) -> RowNumber {
        unreachable!("a check inserts no row")
    }
}
