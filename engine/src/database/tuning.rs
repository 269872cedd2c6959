//! What a program can turn on to make its queries faster: the cache of results, and the indexes that the advisor recommends.

use std::sync::Arc;

use super::shared::Shared;
use super::{Database, Session};
use crate::mvcc::{Isolation, Txn};
use crate::sql::{AutomaticIndexes, Failure, IndexTask, catch_panic};
use crate::storage::Storage;

impl<S: Storage> Database<S> {
    /// Keeps the results of queries in about so many bytes, for as long as their tables do not change. The default of 0 keeps none.
    pub fn cache_results(&self, bytes: usize) {
        self.0.caches.results.resize(bytes);
    }

    /// Builds the indexes that recent queries would gain from, until the database has `limit` of them. Returns the statements that
    /// have succeeded. Other sessions go on meanwhile. See also [`Database::build_indexes_automatically`].
    pub fn build_advised_indexes(&self, limit: usize) -> Result<Vec<String>, Failure> {
        self.0.build_advised_indexes(limit)
    }
}

impl<S: Storage> Shared<S> {
    pub fn build_advised_indexes(self: &Arc<Self>, limit: usize) -> Result<Vec<String>, Failure> {
        let (mut session, mut done) = (Session::new(Arc::clone(self), None), Vec::new());
        session.inputs.build_automatically(limit);
        let mut indexes = self.automatic_indexes.write();
        while let Some(task) = self.next_task(&mut indexes, limit)? {
            self.background.closing.check()?;
            match session.execute(&task.sql) {
                Ok(_) => {
                    done.push(task.sql.clone());
                    indexes.settle(task, None);
                }
                Err(Failure::Sql(error)) => {
                    let is_settled = indexes.settle(task, Some(&error));
                    if !is_settled {
                        return Err(error.into());
                    }
                }
                Err(failure) => return Err(failure),
            }
        }
        Ok(done)
    }

    fn next_task(&self, indexes: &mut AutomaticIndexes, limit: usize) -> Result<Option<IndexTask>, Failure> {
        let hold = self.snapshots.hold();
        let mut txn = Txn::new(self.snapshots.begin(&hold, None)?, Isolation::default(), true);
        let _release = super::snapshots::Release(&hold);
        catch_panic(|| indexes.next(&self.caches, limit, &self.view(&mut txn)))
    }
}
