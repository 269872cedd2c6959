//! What schema changes do with all rows of a table: read, check, index, rewrite and discard them.
//!
//! Each row [counts](crate::executor::Context::count_row), so a long change can be cancelled, and becomes a job on a node. What
//! has to be kept between reading and writing goes to temporary files, if the transaction's writes can leave the memory too.
//!
//! Many keys are not deleted one by one. Their prefix is [retired](space::retired), and the definition of the table gets another
//! [placement](crate::schema::Placement). No row is read for that. It is safe because each transaction that writes under the old
//! prefix has read the old definition: if it commits first, its keys are retired too, and otherwise it conflicts.
//!
//! A few keys are deleted, because that leaves the definition alone. So TRUNCATE of a small table waits for no other schema
//! change, and small tables leave garbage collection no prefixes to remember.

use std::ops::Bound;

use super::concurrent::stores_values;
use super::{Change, PART, Result};
use crate::catalog::Viewer;
use crate::dml::hidden::{Generated, complete_for};
use crate::dml::{check_row, constraint_key, duplicate, put_row, refers, violation};
use crate::error::{Error, Failure, SqlState};
use crate::executor::{Context, PairSorter, SortedPairs, Spool};
use crate::locking::unclaimed;
use crate::schema::{ForeignKey, Index, Row, RowKey, Table};
use crate::types::Value;
use engine_mvcc::{Read, space};
use engine_storage::{KeyRange, Pair};

knob! {
    /// With more bytes of keys and values, a table or an index is retired instead of deleted.
    SMALL = "ddl.small_table", 64 << 10, at least 0
}

/// The ranges of the rows and of all indexes. Unlike [`Table::whole_range`], they have no retired entries.
fn ranges(table: &Table) -> impl Iterator<Item = KeyRange> {
    table.indexes.iter().map(Some).chain([None]).map(|index| table.range(index))
}

pub(super) fn columns(index: &Index) -> Vec<usize> {
    index.columns.iter().map(|by| by.column).collect()
}

impl Change<'_> {
    /// All rows of a table. The commit validates the read.
    pub(super) fn rows<'r>(&'r self, table: &'r Table) -> Result<impl Iterator<Item = Result<Row>> + 'r> {
        let context = self.context();
        Ok(self.txn.scan(table.range(None), Read::Constraint)?.map(move |pair| {
            let (_, bytes) = pair?;
            context.count_row(bytes.len())?;
            Ok(table.decode_row(&bytes)?)
        }))
    }

    /// Checks that all rows satisfy NOT NULL, the maximum lengths and the CHECK constraints.
    pub(super) fn check_rows(&self, table: &Table) -> Result<()> {
        let target = self.validated(table)?;
        self.rows(table)?.try_for_each(|row| check_row(&target, row?, || self.context()).map(drop))
    }

    /// Like [`Change::check_rows`], if all that is new is a column with the same value in each row.
    pub(super) fn check_one_row(&self, table: &Table) -> Result<()> {
        // If there is no row, the commit has to validate that.
        let Some(pair) = self.txn.scan(table.range(None), Read::Data)?.next() else { return self.check_rows(table) };
        check_row(&self.validated(table)?, table.decode_row(&pair?.1)?, || self.context()).map(drop)
    }

    /// Checks that each row finds its parent.
    pub(super) fn check_references(&self, table: &Table, key: &ForeignKey, parent: &Table) -> Result<()> {
        // The commit validates one range instead of many keys, which would all stay in memory.
        let is_small = self.is_small([table.range(None)])?;
        if !is_small {
            drop(self.txn.scan(parent.range(None), Read::Constraint)?);
        }
        for row in self.rows(table)? {
            let row = row?;
            let values: Vec<Value> = key.columns.iter().map(|&column| row[column].clone()).collect();
            if !refers(table, key, &values) {
                continue;
            }
            let has_parent = match constraint_key(parent, &key.referenced, &values)? {
                None => false,
                Some(wanted) if is_small => self.txn.exists(&wanted)?,
                Some(wanted) => self.txn.read(&wanted, Read::Data)?.is_some(),
            };
            if !has_parent {
                return Err(violation(table, key, &values, parent, self.session().shows_values_of(table)?));
            }
        }
        Ok(())
    }

    /// Checks a deferrable UNIQUE constraint, whose index can hold duplicates. They are neighbours there.
    pub(super) fn check_distinct(&self, table: &Table, index: &Index) -> Result<()> {
        let (context, mut last) = (self.context(), Vec::new());
        for pair in self.txn.scan(table.range(Some(index)), Read::Constraint)? {
            let (mut entry, value) = pair?;
            context.count_row(entry.len())?;
            let key = table.index_row_key(index, &entry, &value)?;
            if value.is_empty() {
                entry.truncate(entry.len() - key.as_bytes().len());
            }
            if entry == last {
                let row = self.row_at(table, &key)?;
                if index.columns.iter().all(|by| row[by.column] != Value::Null) {
                    return Err(self.duplicate_in(table, index, &row)?);
                }
            }
            last = entry;
        }
        Ok(())
    }

    /// The error for a row that has the same key in an index as another one.
    pub(super) fn duplicate_in(&self, table: &Table, index: &Index, row: &Row) -> Result<Failure> {
        Ok(duplicate(table, &columns(index), row, &index.name, self.session().shows_values_of(table)?))
    }

    fn row_at(&self, table: &Table, key: &RowKey) -> Result<Row> {
        let bytes = self.txn.get(&table.row_key(key), Read::Data)?.ok_or_else(|| {
            let message = format!("an index entry of table {:?} has no row", table.qualified_name());
            Failure::from(Error::new(SqlState::INTERNAL_ERROR, message))
        })?;
        Ok(table.decode_row(&bytes)?)
    }

    /// Writes the entries of a new index in the order of their keys. Fails if it is unique and the rows are not. They need no
    /// locks, because nobody else knows the index, or can use its table.
    pub(super) fn load_index(&mut self, table: &Table, index: &Index) -> Result<()> {
        if stores_values(table, index) {
            return self.fill_at_once(table, index);
        }
        let generated = self.expressions_for(table, index)?;
        let (mut entries, mut last) = (self.sorted_entries(table, index, &generated)?, Vec::new());
        let environment = self.environment;
        unclaimed(self.txn, |txn| {
            // The entries count in batches, because a context for each would cost more than the entry.
            let (change, batch, mut uncounted) = (Change { txn, environment }, PART.get() / 256, 0);
            while let Some((key, value)) = entries.next_pair()? {
                uncounted += size_of::<Pair>() + key.len();
                if uncounted > batch {
                    change.context().count_row(std::mem::take(&mut uncounted))?;
                }
                // Other entries than unique ones end in the key of their row, so they always differ.
                if key == last {
                    let mut row = change.row_at(table, &RowKey::number(&value))?;
                    complete_for(table, index, &generated, &mut row, &change.context())?;
                    return Err(change.duplicate_in(table, index, &row)?);
                }
                last.clone_from(&key);
                change.txn.set(key, value)?;
            }
            Ok(())
        })
    }

    fn sorted_entries(&self, table: &Table, index: &Index, generated: &Generated) -> Result<SortedPairs> {
        let (context, columns) = (self.context(), columns(index));
        let mut sorter = PairSorter::new(&context, PART.get());
        let mut values: Row = Value::nulls(columns.len()).collect();
        let mut row: Row = Value::nulls(table.columns.len()).collect();
        let mut cursor = self.txn.cursor(table.range(None), false, Read::Constraint)?;
        while let Some((key, bytes)) = cursor.next(true)? {
            context.count_row(bytes.len())?;
            if generated.is_empty() {
                // Only the indexed columns are decoded.
                table.decode_columns(bytes, &columns, &mut values)?;
                columns.iter().zip(&mut values).for_each(|(&column, value)| std::mem::swap(&mut row[column], value));
            } else {
                row = table.decode_row(bytes)?;
                complete_for(table, index, generated, &mut row, &self.context())?;
            }
            if table.belongs_into(index, &row) {
                let (entry, value) = table.index_entry(index, &row, &table.parse_row_key(key)?);
                sorter.add(&entry, &value)?;
            }
        }
        sorter.finish()
    }

    /// Changes all rows of `before`, and stores them as rows of `table`, perhaps under new keys. The caller stores the table.
    pub(super) fn rewrite(
        &mut self,
        before: &Table,
        table: &mut Table,
        change: impl Fn(&mut Row, &Context<'_>) -> Result<()>,
    ) -> Result<()> {
        // The new rows are computed before anything is deleted, since the scan reads the same keys.
        let rows = self.changed_rows(before, |mut row| change(&mut row, &self.context()).map(|()| row))?;
        self.replace_rows(before, table, rows)
    }

    pub(super) fn changed_rows(&self, table: &Table, change: impl Fn(Row) -> Result<Row>) -> Result<Spool> {
        Spool::of_rows(self.rows(table)?.map(|row| change(row?)), table.columns.len(), &self.context())
    }

    pub(super) fn replace_rows(&mut self, before: &Table, table: &mut Table, rows: Spool) -> Result<()> {
        if self.discard_table(before)? {
            table.next_generation()?;
        }
        let target = self.validated(table)?;
        for row in rows.rows() {
            self.insert(table, &check_row(&target, row?, || self.context())?)?;
        }
        Ok(())
    }

    pub(super) fn insert(&mut self, table: &Table, row: &Row) -> Result<()> {
        self.context().count_row(row.iter().map(Value::heap_size).sum())?;
        put_row(table, row, self.txn, Viewer::User(self.environment.variables)).map(drop)
    }

    /// Gets rid of all rows and index entries. Returns whether their prefix is retired: a table that stays then needs its
    /// [next generation](Table::next_generation).
    pub(super) fn discard_table(&mut self, table: &Table) -> Result<bool> {
        // Retired entries of an index go away by themselves.
        if self.is_small(ranges(table))? {
            return self.delete_rows(table).map(|()| false);
        }
        self.restart_builds(table)?;
        self.txn.delete(space::retired(&table.whole_prefix()))?;
        Ok(true)
    }

    /// Gets rid of the entries of a dropped index. The caller stores the table.
    pub(super) fn discard_index(&mut self, table: &mut Table, index: &Index) -> Result<()> {
        let is_retired = self.discard_entries(table, index)?;
        table.release_index(index, is_retired);
        Ok(())
    }

    /// Empties an index. Returns whether its prefix is retired: an index that stays then has to [move](Table::move_index).
    pub(super) fn discard_entries(&mut self, table: &Table, index: &Index) -> Result<bool> {
        let is_small = self.is_small([table.range(Some(index))])?;
        if is_small {
            self.clear(table.range(Some(index)))?;
        } else {
            self.txn.delete(space::retired(&table.prefix(Some(index))))?;
        }
        Ok(!is_small)
    }

    /// Deletes each row and each index entry, however many they are.
    pub(super) fn delete_rows(&mut self, table: &Table) -> Result<()> {
        self.restart_builds(table)?;
        ranges(table).try_for_each(|range| self.clear(range))
    }

    /// Either answer leads to the same result, so the commit need not validate it.
    fn is_small(&self, ranges: impl IntoIterator<Item = KeyRange>) -> Result<bool> {
        let mut size = 0;
        for range in ranges {
            for pair in self.txn.scan(range, Read::Data)? {
                let (key, value) = pair?;
                size += key.len() + value.len();
                if size > SMALL.get() {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Deletes all keys in a range, in parts.
    fn clear(&mut self, (mut start, end): KeyRange) -> Result<()> {
        let most = PART.get();
        loop {
            let (mut keys, mut size, context) = (Vec::new(), 0, self.context());
            // Validated at commit, so that a concurrent insert into the range is not missed.
            for pair in self.txn.scan((start, end.clone()), Read::Constraint)? {
                let (key, value) = pair?;
                context.count_row(value.len())?;
                size += size_of::<Vec<u8>>() + key.len();
                keys.push(key);
                if size > most {
                    break;
                }
            }
            drop(context);
            let last = keys.last().filter(|_| size > most).cloned();
            keys.into_iter().try_for_each(|key| self.txn.delete(key))?;
            let Some(last) = last else { return Ok(()) };
            start = Bound::Excluded(last);
        }
    }
}
