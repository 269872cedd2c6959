//! What a program can turn on to make its queries faster: the cache of results, and the indexes that the advisor recommends.

use super::Database;
use crate::mvcc::{Isolation, Txn};
use crate::sql::{AutomaticIndexes, Failure, IndexTask, catch_panic};
use crate::storage::Storage;

impl<S: Storage> Database<S> {
    /// Keeps the results of queries in about so many bytes, for as long as their tables do not change. The default of 0 keeps none.
    pub fn cache_results(&self, bytes: usize) {
        self.0.caches.results.resize(bytes);
    }

    /// Builds the indexes that recent queries would gain from, until the database has `limit` of them. Returns the statements that
    /// have succeeded. Other sessions go on meanwhile, so a program can call this from a thread in the background.
    pub fn build_advised_indexes(&self, limit: usize) -> Result<Vec<String>, Failure> {
        let (mut session, mut done) = (self.session(), Vec::new());
        session.inputs.build_automatically(limit);
        let mut indexes = self.0.automatic_indexes.write();
        while let Some(task) = self.next_task(&mut indexes, limit)? {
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
        let hold = self.0.snapshots.hold();
        let mut txn = Txn::new(self.0.snapshots.begin(&hold, None)?, Isolation::default(), true);
        let _release = super::snapshots::Release(&hold);
        catch_panic(|| indexes.next(&self.0.caches, limit, &self.0.view(&mut txn)))
    }
}
