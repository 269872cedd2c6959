//! CREATE INDEX CONCURRENTLY: an index is maintained first, then filled, then used.
//!
//! The statement is a series of short transactions, its *steps*. Each run finds out from the catalog which step is next. Its session
//! commits that step, releases its locks, and runs the statement again.
//!
//! | the run finds | and |
//! | --- | --- |
//! | no index of its own | adds an unfinished one. Writers that begin from now on maintain it |
//! | no [`Progress`] | sets a [fence](Writers::fence) for the writers that began before |
//! | rows that are left | adds the entries that some of them lack |
//! | all rows filled | finishes the index. Queries that begin from now on can read it |
//!
//! A step reads rows without locks and without validation. Say that it adds the entry for `v = 1`, while a writer sets `v` to 2. That
//! writer removes the entry for 1, even if it sees none. So both write the same key, and one of them waits or runs again.
//!
//! If the statement fails between two steps, the index stays unfinished until DROP INDEX or REINDEX. If only its gateway fails, the
//! client sends the statement to another one, which continues.

use std::ops::Bound;

use super::{Change, Result};
use crate::catalog::Progress;
use crate::dml::deferred::Note;
use crate::dml::hidden::{Generated, complete_for};
use crate::error::notice::Severity;
use crate::locking::{Writers, claim_table, unclaimed};
use crate::schema::{Builder, Index, Row, RowKey, Table, row};
use crate::syntax::ast;
use engine_mvcc::locks::Mode;
use engine_mvcc::{Read, Txn};

knob! {
    /// How many bytes of rows one step of CREATE INDEX CONCURRENTLY reads.
    STEP = "ddl.index_step", 128 << 10, at least 0
}

/// Whether the statement of a transaction has to run again when that has committed.
pub fn is_step(txn: &Txn) -> bool {
    txn.notes.iter().any(|note| matches!(Note::read(note), Ok(Some(Note::Step))))
}

/// The unfinished index of a statement.
pub(super) fn built_by(table: &Table, builder: Builder) -> Option<Index> {
    table.indexes.iter().find(|index| table.extras.indexing.unfinished.get(&index.id) == Some(&builder)).cloned()
}

/// Whether the build of an index has to write its hidden columns into the rows.
pub(super) fn stores_values(table: &Table, index: &Index) -> bool {
    table.hidden_columns(index).into_iter().any(|column| !table.is_computed(column))
}

/// Who else can write to a table while its index is filled.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Others {
    Nobody,
    Writers,
}

/// A key and its new value.
type Write = (Vec<u8>, Vec<u8>);

impl Change<'_> {
    /// The identity of the statement, if it builds its index in steps.
    pub(super) fn builder(&self, create: &ast::CreateIndex) -> Option<Builder> {
        let variables = self.environment.variables.filter(|_| create.is_concurrent)?;
        let builder = variables.inputs()?.builder();
        // PostgreSQL fails here. Released versions have accepted it, and the index is the same in the end.
        if builder.is_none() {
            let text = "CONCURRENTLY has no effect inside a transaction or a routine, so writers wait: send the statement as \
                        a query of its own";
            variables.tell(Severity::Warning, text.into());
        }
        builder
    }

    /// The first step. The caller stores the table.
    pub(super) fn begin_index(&mut self, table: &mut Table, index: &Index, builder: Builder) -> Result<()> {
        table.extras.indexing.unfinished.insert(index.id, builder);
        Note::Step.add(self.txn)
    }

    /// Any later step.
    pub(super) fn continue_index(&mut self, mut table: Table, index: &Index) -> Result<()> {
        claim_table(self.txn, &table, Mode::ShareUpdateExclusive);
        let next = match Progress::get(self.txn, &table, index.id)? {
            None => {
                Writers::Ordinary.fence(self.txn, &table)?;
                Progress::Before(Vec::new())
            }
            Some(Progress::Before(key)) => self.as_owner_of(table.id, |change| {
                let generated = change.expressions_for(&table, index)?;
                change.fill_some(&table, index, &generated, &key, Others::Writers)
            })?,
            Some(Progress::Filled) => {
                Progress::remove(self.txn, &table, index.id)?;
                table.extras.indexing.unfinished.remove(&index.id);
                return self.store_indexes(table);
            }
        };
        next.put(self.txn, &table, index.id)?;
        Note::Step.add(self.txn)
    }

    /// For a change that removes all rows at once. It removes only the entries that it sees, so it must conflict with each step.
    pub(super) fn restart_builds(&mut self, table: &Table) -> Result<()> {
        table.extras.indexing.unfinished.keys().try_for_each(|&index| Progress::remove(self.txn, table, index))
    }

    /// Fills an index in this transaction.
    pub(super) fn fill_at_once(&mut self, table: &Table, index: &Index) -> Result<()> {
        // The commit validates one range for all parts.
        drop(self.txn.scan(table.range(None), Read::Constraint)?);
        let (generated, mut progress) = (self.expressions_for(table, index)?, Progress::Before(Vec::new()));
        while let Progress::Before(key) = &progress {
            progress = self.fill_some(table, index, &generated, key, Others::Nobody)?;
        }
        Ok(())
    }

    /// Adds the entries for some rows from a key on.
    fn fill_some(
        &mut self,
        table: &Table,
        index: &Index,
        generated: &Generated,
        first: &[u8],
        others: Others,
    ) -> Result<Progress> {
        let (rows, after) = self.some_rows(table, first)?;
        let (mut has_written, mut waits) = (false, false);
        for (key, row) in rows {
            self.context().count_row(0)?;
            let writes = if waits { Vec::new() } else { self.lacking(table, index, generated, &key, row)? };
            let is_busy = others == Others::Writers && !self.try_locks(&writes);
            // Writers would queue behind each lock of a step that waits. So it waits for one row only.
            if waits || is_busy && has_written {
                return Ok(Progress::Before(key.as_bytes().to_vec()));
            }
            if let Some(mut claims) = self.txn.claims().filter(|_| is_busy) {
                for (key, _) in &writes {
                    claims.claim(key, Mode::FOR_NO_KEY_UPDATE);
                }
                waits = true;
            }
            has_written |= !writes.is_empty();
            unclaimed(self.txn, |txn| writes.into_iter().try_for_each(|(key, value)| txn.set(key, value)))?;
        }
        Ok(after)
    }

    /// Claims the locks for writes without waiting. Returns false if one of them is known to be in use.
    fn try_locks(&self, writes: &[Write]) -> bool {
        let Some(mut claims) = self.txn.claims().filter(|claims| claims.implicit) else { return true };
        writes.iter().all(|(key, _)| claims.try_claim(key, Mode::FOR_NO_KEY_UPDATE))
    }

    /// The rows for one step, and what is left after them.
    pub(super) fn some_rows(&self, table: &Table, first: &[u8]) -> Result<(Vec<(RowKey, Row)>, Progress)> {
        let range = (Bound::Included(table.row_key(&RowKey::number(first))), table.range(None).1);
        let (context, mut rows, mut size) = (self.context(), Vec::new(), 0);
        for pair in self.txn.scan(range, Read::Data)? {
            let (key, bytes) = pair?;
            let row_key = table.parse_row_key(&key)?;
            if size > STEP.get() {
                return Ok((rows, Progress::Before(row_key.as_bytes().to_vec())));
            }
            context.count_row(bytes.len())?;
            size += key.len() + bytes.len();
            rows.push((row_key, table.decode_row(&bytes)?));
        }
        Ok((rows, Progress::Filled))
    }

    /// What has to be written for a row. Fails if another row has its unique entry.
    fn lacking(
        &self,
        table: &Table,
        index: &Index,
        generated: &Generated,
        key: &RowKey,
        mut row: Row,
    ) -> Result<Vec<Write>> {
        let stored = stores_values(table, index).then(|| row.clone());
        complete_for(table, index, generated, &mut row, &self.context())?;
        let mut writes = Vec::new();
        if stored.is_some_and(|stored| stored != row) {
            writes.push((table.row_key(key), row::encode(&row)));
        }
        if table.belongs_into(index, &row) {
            let (entry, value) = table.index_entry(index, &row, key);
            match self.txn.read(&entry, Read::Data)? {
                None => writes.push((entry, value)),
                Some(found) if *found == *value => {}
                Some(_) => return Err(self.duplicate_in(table, index, &row)?),
            }
        }
        Ok(writes)
    }
}
