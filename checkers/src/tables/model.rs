//! The tables with all versions of their rows, and a transaction that is open on them.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::action::{Action, Answer, Column, Filter, Refusal, Row, Value};

/// The rows of a table by their ids.
pub(super) type Rows = BTreeMap<Value, Row>;

/// A row that a commit has written, or deleted.
#[derive(Clone, Debug)]
pub(super) struct Version {
    position: u64,
    row: Option<Row>,
    /// The transaction; `None` for the first rows.
    writer: Option<u64>,
}

/// The versions of all rows, by table and id. The oldest version comes first.
#[derive(Debug, Default)]
pub(super) struct Tables(BTreeMap<(u8, Value), Vec<Version>>);

impl Tables {
    pub(super) fn write(&mut self, place: (u8, Value), position: u64, row: Option<Row>, writer: Option<u64>) {
        self.0.entry(place).or_default().push(Version { position, row, writer });
    }

    /// A row at a position.
    pub(super) fn row(&self, place: (u8, Value), position: u64) -> Option<Row> {
        newest(self.0.get(&place)?, position)?.row
    }

    /// Who has written or deleted the row that is there at a position.
    pub(super) fn writer(&self, place: (u8, Value), position: u64) -> Option<u64> {
        newest(self.0.get(&place)?, position)?.writer
    }

    /// Who has written exactly this row, whenever that was.
    pub(super) fn writer_of(&self, table: u8, row: &Row) -> Option<u64> {
        let versions = self.0.get(&(table, row[Column::Id as usize]))?;
        versions.iter().rfind(|version| version.row.as_ref() == Some(row))?.writer
    }

    /// All rows that were ever written with a stamp.
    pub(super) fn stamped(&self, table: u8, stamp: Value) -> impl Iterator<Item = Row> {
        let rows = self.0.range(all(table)).flat_map(|(_, versions)| versions).filter_map(|version| version.row);
        rows.filter(move |row| row[Column::Stamp as usize] == stamp)
    }

    fn rows(&self, table: u8, position: u64) -> Rows {
        let versions = self.0.range(all(table));
        versions.filter_map(|(&(_, id), versions)| Some((id, newest(versions, position)?.row?))).collect()
    }

    /// The ids of two rows that have the same code at a position.
    pub(super) fn duplicate(&self, table: u8, position: u64) -> Option<[Value; 2]> {
        duplicate(&self.rows(table, position))
    }
}

/// The places of all rows of a table.
fn all(table: u8) -> RangeInclusive<(u8, Value)> {
    (table, None)..=(table, Some(i64::MAX))
}

fn newest(versions: &[Version], position: u64) -> Option<&Version> {
    versions.iter().rfind(|version| version.position <= position)
}

/// The ids of two rows that have the same code. NULLs are not equal to each other.
fn duplicate(rows: &Rows) -> Option<[Value; 2]> {
    let mut codes = BTreeMap::new();
    let mut coded = rows.iter().filter_map(|(&id, row)| Some((row[Column::Code as usize]?, id)));
    coded.find_map(|(code, id)| Some([codes.insert(code, id)?, id]))
}

/// The writes of an open transaction, by table and id.
type Writes = BTreeMap<(u8, Value), Write>;

#[derive(Clone, Copy, Debug)]
pub(super) struct Write {
    /// `None` if the row was deleted.
    pub(super) row: Option<Row>,
    /// The snapshot of the statement that was the first to write the row.
    pub(super) since: u64,
}

/// An open transaction.
#[derive(Debug)]
pub(super) struct Open<'t> {
    tables: &'t Tables,
    pub(super) writes: Writes,
    savepoints: Vec<(u8, Writes)>,
    /// Whether a statement was refused.
    pub(super) failed: bool,
}

impl<'t> Open<'t> {
    pub(super) fn new(tables: &'t Tables) -> Self {
        Self { tables, writes: Writes::new(), savepoints: Vec::new(), failed: false }
    }

    /// The rows that match at a snapshot, with the transaction's own writes.
    pub(super) fn select(&self, table: u8, filter: &Filter, snapshot: u64) -> Rows {
        let mut rows = self.rows(table, snapshot);
        rows.retain(|_, row| filter.matches(row));
        rows
    }

    fn rows(&self, table: u8, snapshot: u64) -> Rows {
        let mut rows = self.tables.rows(table, snapshot);
        for (&(_, id), write) in self.writes.range(all(table)) {
            match write.row {
                Some(row) => rows.insert(id, row),
                None => rows.remove(&id),
            };
        }
        rows
    }

    /// Executes a statement that reads at `snapshot`, and returns the right answer. All rows that it writes get the
    /// `stamp`.
    pub(super) fn execute(&mut self, action: &Action, stamp: i64, snapshot: u64) -> Answer {
        let result = match action {
            Action::RollbackTo { name } => self.roll_back_to(*name),
            _ if self.failed => Err(Refusal::Failed),
            Action::Insert { table, rows } => {
                let rows: Vec<Row> = rows.iter().map(|&[id, team, code]| [id, team, code, Some(stamp)]).collect();
                self.replace(*table, &Rows::new(), &rows, snapshot)
            }
            Action::Update { table, changes, filter } => {
                let old = self.select(*table, filter, snapshot);
                let change = |row: &Row| {
                    let mut new = *row;
                    for change in changes {
                        new[change.column as usize] = change.to.value(row);
                    }
                    new[Column::Stamp as usize] = Some(stamp);
                    new
                };
                self.replace(*table, &old, &old.values().map(change).collect::<Vec<Row>>(), snapshot)
            }
            Action::Delete { table, filter } => {
                let old = self.select(*table, filter, snapshot);
                self.replace(*table, &old, &[], snapshot)
            }
            Action::Select { table, filter, .. } => {
                Ok(Answer::Rows(self.select(*table, filter, snapshot).into_values().collect()))
            }
            Action::Count { table, filter } => Ok(Answer::Count(self.select(*table, filter, snapshot).len() as u64)),
            Action::Savepoint { name } => {
                self.savepoints.push((*name, self.writes.clone()));
                Ok(Answer::Done)
            }
            Action::Release { name } => self.find(*name).map(|place| {
                self.savepoints.truncate(place);
                Answer::Done
            }),
        };
        result.unwrap_or_else(|refusal| {
            self.failed = true;
            Answer::Refused(refusal)
        })
    }

    /// Removes rows, then inserts others. Ids and codes must be unique in the end.
    fn replace(&mut self, table: u8, old: &Rows, new: &[Row], snapshot: u64) -> Result<Answer, Refusal> {
        let count = old.len().max(new.len()) as u64;
        let mut rows = self.rows(table, snapshot);
        rows.retain(|id, _| !old.contains_key(id));
        for row in new {
            if rows.insert(row[Column::Id as usize], *row).is_some() {
                return Err(Refusal::Duplicate);
            }
        }
        if duplicate(&rows).is_some() {
            return Err(Refusal::Duplicate);
        }
        let removed = old.keys().map(|&id| (id, None));
        for (id, row) in removed.chain(new.iter().map(|row| (row[Column::Id as usize], Some(*row)))) {
            self.writes.entry((table, id)).or_insert(Write { row, since: snapshot }).row = row;
        }
        Ok(Answer::Count(count))
    }

    fn roll_back_to(&mut self, name: u8) -> Result<Answer, Refusal> {
        let place = self.find(name)?;
        self.savepoints.truncate(place + 1);
        self.writes.clone_from(&self.savepoints[place].1);
        self.failed = false;
        Ok(Answer::Done)
    }

    /// The place of the latest savepoint of this name.
    fn find(&self, name: u8) -> Result<usize, Refusal> {
        self.savepoints.iter().rposition(|(other, _)| *other == name).ok_or(Refusal::NoSavepoint)
    }
}
