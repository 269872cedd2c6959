//! Indexes that are built on the advisor's word.
//!
//! [`AutomaticIndexes`] chooses statements, and its host runs them in a session of its own. An index is due once the scans without it
//! have cost more than its build will. Such indexes are ordinary ones, and only their names tell them from others.
//!
//! Each node chooses by its own queries, so two may build at once. The first step of a build therefore checks the limit in its
//! transaction. All builds have [one identity](crate::settings::inputs::Inputs::build_automatically), so any node can finish what
//! another one has begun.

use std::collections::BTreeSet;

use super::{Change, Result};
use crate::cache::QueryCaches;
use crate::cache::workload::index_target;
use crate::catalog::{Catalog, Object};
use crate::error::{Error, SqlState};
use crate::names::{QualifiedName, quote};
use crate::schema::Table;
use crate::settings::inputs::AUTOMATIC_BUILDER;
use engine_mvcc::{Read, Transaction};

const PREFIX: &str = "orrery_auto_";

knob! {
    /// The cost of adding a row to a new index, in rows that a scan reads.
    BUILD_COST = "advisor.build_cost", 20, at least 0
}

#[derive(Default)]
pub struct AutomaticIndexes {
    /// All that the catalog has had. One that somebody has dropped is not begun again.
    built: BTreeSet<QualifiedName>,
    /// Their tables have values that are too long for a key.
    impossible: BTreeSet<QualifiedName>,
}

/// A statement that builds an index, or drops one that cannot be finished.
#[derive(Clone)]
pub struct IndexTask {
    pub sql: String,
    index: QualifiedName,
}

impl IndexTask {
    fn build(table: &Table, name: &str, columns: &[usize]) -> Self {
        let target = index_target(table, columns);
        let sql = format!("CREATE INDEX CONCURRENTLY IF NOT EXISTS {} ON {target}", quote::name(name));
        Self { sql, index: table.name_of_part(name) }
    }
}

impl AutomaticIndexes {
    /// What is to do next, if the database may have `limit` such indexes.
    pub fn next(&mut self, caches: &QueryCaches, limit: usize, txn: &dyn Transaction) -> Result<Option<IndexTask>> {
        let objects = Catalog::new(txn).objects(Read::Data)?;
        self.built.extend(automatic(&objects).cloned());
        let unfinished = objects.iter().find_map(|(_, object)| match object {
            Object::Table(table) => self.unfinished(table),
            _ => None,
        });
        if unfinished.is_some() || automatic(&objects).count() >= limit {
            return Ok(unfinished);
        }
        let advice = caches.workload.advice(txn, |_| true)?;
        let due = advice.iter().filter(|advice| advice.gain() >= advice.rows * BUILD_COST.get() as f64);
        let mut tasks = due.map(|advice| {
            let numbers: Vec<String> = advice.columns.iter().map(|column| (column + 1).to_string()).collect();
            IndexTask::build(
                &advice.table,
                &format!("{PREFIX}{}_{}", advice.table.id, numbers.join("_")),
                &advice.columns,
            )
        });
        Ok(tasks.find(|IndexTask { index, .. }| {
            let is_taken = objects.iter().any(|(name, _)| name == index);
            !is_taken && !self.built.contains(index) && !self.impossible.contains(index)
        }))
    }

    fn unfinished(&self, table: &Table) -> Option<IndexTask> {
        let index = super::concurrent::built_by(table, AUTOMATIC_BUILDER)?;
        let name = table.name_of_part(&index.name);
        Some(if self.impossible.contains(&name) {
            IndexTask { sql: format!("DROP INDEX IF EXISTS {}", name.to_sql()), index: name }
        } else {
            IndexTask::build(table, &index.name, &super::rows::columns(&index))
        })
    }

    /// Takes the outcome of a task. Returns false if the same task may come again, after a pause.
    pub fn settle(&mut self, IndexTask { sql, index }: IndexTask, error: Option<&Error>) -> bool {
        let Some(error) = error else {
            tracing::info!(target: "engine::sql::advisor", sql, "followed the advisor");
            return true;
        };
        tracing::info!(target: "engine::sql::advisor", sql, state = error.state.code(), "could not follow the advisor");
        error.state == SqlState::PROGRAM_LIMIT_EXCEEDED && self.impossible.insert(index)
    }
}

fn automatic(objects: &[(QualifiedName, Object)]) -> impl Iterator<Item = &QualifiedName> {
    let indexes = objects.iter().filter(|(_, object)| matches!(object, Object::Index(_)));
    indexes.map(|(name, _)| name).filter(|name| name.name.starts_with(PREFIX))
}

impl Change<'_> {
    /// Fails if the session builds automatic indexes, and others have reached the limit since it chose this one.
    pub(super) fn check_automatic_limit(&self) -> Result<()> {
        let limit = self.environment.variables.and_then(|variables| variables.inputs()?.automatic_limit());
        match limit {
            Some(limit) if automatic(&self.catalog().objects(Read::Schema)?).count() >= limit => {
                let message = format!("the database has {limit} automatic indexes already");
                Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message).into())
            }
            _ => Ok(()),
        }
    }
}
