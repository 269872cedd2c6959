//! Checks the tables after each commit: every row must have an entry in every index, every index entry must have a row,
//! and every foreign key must refer to an existing row. The engine checks the constraints of a commit before anybody
//! can read what it wrote, so no commit may break this.
//!
//! An unfinished index may lack entries, and a partial one must lack those of other rows. If a row is older than the expression of
//! an index, it does not have the value. It may then have any one entry.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeBounds as _;

use engine::sql::schema::{ForeignKey, Row, RowKey, Table, keys};
use engine::sql::stored_table;
use engine::sql::types::Value;

use super::lookups::misencoded;
use super::{Mistake, places};

/// The newest value of each key. Removed keys are absent.
type Pairs = BTreeMap<Vec<u8>, Vec<u8>>;

/// A broken constraint.
#[derive(Debug, PartialEq)]
pub struct Problem {
    pub mistake: Mistake,
    /// What stays the same as long as the problem exists.
    name: String,
    /// The storage key of the row, if it refers to a row that does not exist.
    pub orphan: Option<Vec<u8>>,
}

/// The tables that the log leads to.
#[derive(Default)]
pub struct Tables {
    /// The schema of each table, by the key under which it is stored.
    described: BTreeMap<Vec<u8>, Table>,
    pairs: Pairs,
    /// The names of problems that were found before, so that each is reported only once.
    known: BTreeSet<String>,
}

impl Tables {
    /// Applies the writes of a commit. Returns the first new problem.
    pub fn commit(&mut self, writes: &[(Vec<u8>, Option<Vec<u8>>)]) -> Option<Problem> {
        for (key, value) in writes {
            match value {
                Some(value) => drop(self.pairs.insert(key.clone(), value.clone())),
                None => drop(self.pairs.remove(key)),
            }
            match value.as_ref().and_then(|value| stored_table(key, value)) {
                Some(table) => drop(self.described.insert(key.clone(), table)),
                None => drop(self.described.remove(key)),
            }
        }
        // Only tables that the commit has changed can have new problems. A new definition alone can replace all rows.
        let touched = |table: &Table| {
            let is_defined_by = |key| self.described.get(key).is_some_and(|described| described.id == table.id);
            writes.iter().any(|(key, _)| table.whole_range().contains(key) || is_defined_by(key))
        };
        let problems = self.described.values().flat_map(|table| {
            let here = touched(table);
            let indexes = here.then(|| self.check_indexes(table)).into_iter().flatten();
            let indexes = indexes.map(|mistake| Problem { name: mistake.text.clone(), mistake, orphan: None });
            // A foreign key can also break when a row of the parent table is removed.
            let of = |name: &String| self.described.values().any(|parent| parent.name == *name && touched(parent));
            let keys = table.foreign_keys.iter().filter(move |key| here || of(&key.table));
            let keys = keys.filter(|key| !table.options(&key.name).is_unvalidated);
            indexes.chain(keys.flat_map(|key| self.check_foreign_key(table, key))).collect::<Vec<Problem>>()
        });
        let news = problems.filter(|problem| !self.has(problem)).collect::<Vec<Problem>>();
        self.known.extend(news.iter().map(|problem| problem.name.clone()));
        news.into_iter().next()
    }

    /// Whether this problem was found before.
    pub fn has(&self, problem: &Problem) -> bool {
        self.known.contains(&problem.name)
    }

    /// Describes the first value that a lookup encodes in another way than an index.
    pub fn misencoded(&self) -> Option<String> {
        let rows = |table| self.rows(table).map(|(_, row)| row).collect::<Vec<Row>>();
        self.described.values().find_map(|table| misencoded(table, &rows(table)))
    }

    /// Whether any problem was found so far.
    pub fn are_broken(&self) -> bool {
        !self.known.is_empty()
    }

    /// The rows of a table with their keys. Rows that cannot be decoded are left out, because every query that reads
    /// them fails anyway.
    fn rows(&self, table: &Table) -> impl Iterator<Item = (RowKey, Row)> {
        self.pairs
            .range(table.range(None))
            .filter_map(|(key, value)| Some((table.parse_row_key(key).ok()?, table.decode_row(value).ok()?)))
    }

    fn check_indexes(&self, table: &Table) -> Option<Mistake> {
        // No expression of a workload has this result.
        let (mut marked, unknown) = (table.clone(), Value::from("\u{1}unknown"));
        for &column in table.extras.generated.keys().filter(|&&column| table.columns[column].dropped) {
            marked.columns[column].missing = unknown.clone();
        }
        let rows: Vec<(RowKey, Row)> = self.rows(&marked).collect();
        table.indexes.iter().find_map(|index| {
            let mut entries: Pairs =
                self.pairs.range(table.range(Some(index))).map(|(key, value)| (key.clone(), value.clone())).collect();
            for (key, row) in &rows {
                if index.columns.iter().any(|by| row[by.column] == unknown) {
                    let is_own = |entry: &Vec<u8>, value: &mut Vec<u8>| {
                        table.index_row_key(index, entry, value).is_ok_and(|owner| owner == *key)
                    };
                    entries.extract_if(.., is_own).next();
                    continue;
                }
                let (entry, value) = table.index_entry(index, row, key);
                if !table.belongs_into(index, row) || !table.is_finished(index) && entries.get(&entry) != Some(&value) {
                    continue;
                }
                // Only entries without a row remain in the end.
                if entries.remove(&entry) != Some(value) {
                    let equal = |(other, values): &&(RowKey, Row)| {
                        other != key && table.index_entry(index, values, other).0 == entry
                    };
                    // Equal values in a unique index have the same key, so one entry has replaced the other.
                    if let Some((_, other)) = rows.iter().find(equal) {
                        let (one, other, name) = (told(row), told(other), &table.name);
                        let text = format!(
                            "the rows {one} and {other} of {name} are equal in the unique index {}",
                            index.name
                        );
                        return Some(Mistake { text, place: places::PUT_ENTRY });
                    }
                    let text =
                        format!("the row {} of {} has no entry in the index {}", told(row), table.name, index.name);
                    return Some(Mistake { text, place: places::APPLY_ROWS });
                }
            }
            let entry = entries.keys().next()?;
            let values = table.index_values(index, entry).ok().and_then(|mut rest| {
                let value = |column: &engine::sql::schema::IndexColumn| keys::decode(&mut rest, column.descending).ok();
                index.columns.iter().map(value).collect::<Option<Row>>()
            });
            let text = format!(
                "the index {} of {} has an entry {} that no row has",
                index.name,
                table.name,
                told(&values.unwrap_or_default())
            );
            Some(Mistake { text, place: places::APPLY_ROWS })
        })
    }

    fn check_foreign_key(&self, child: &Table, key: &ForeignKey) -> Vec<Problem> {
        let Some(parent) = self.described.values().find(|table| table.name == key.table) else { return Vec::new() };
        let of = |row: &Row, columns: &[usize]| columns.iter().map(|column| row[*column].clone()).collect::<Row>();
        // As in a key, so that `1.0` refers to `1.00`.
        let encoded = |values: &Row| {
            let mut bytes = Vec::new();
            for value in values {
                keys::encode_into(&mut bytes, value, false);
            }
            bytes
        };
        let there: BTreeSet<Vec<u8>> = self.rows(parent).map(|(_, row)| encoded(&of(&row, &key.referenced))).collect();
        let problem = |(row_key, row): (RowKey, Row)| {
            let values = of(&row, &key.columns);
            // A foreign key with NULL refers to nothing.
            if values.iter().any(|value| matches!(value, Value::Null)) || there.contains(&encoded(&values)) {
                return None;
            }
            let (row, orphan) = (told(&row), child.row_key(&row_key));
            let text =
                format!("the row {row} of {} refers to a row of {} that does not exist", child.name, parent.name);
            let mistake = Mistake { text, place: places::SETTLE_REFERENCES };
            // The row can change in other columns, which does not check the foreign key again.
            let name = format!("{orphan:?} refers to {} of {}", told(&values), parent.name);
            Some(Problem { mistake, name, orphan: Some(orphan) })
        };
        self.rows(child).filter_map(problem).collect()
    }
}

fn told(row: &Row) -> String {
    let values: Vec<String> = row.iter().map(ToString::to_string).collect();
    format!("({})", values.join(", "))
}

#[cfg(test)]
mod tests {
    use engine::mvcc::{Isolation, Store, Txn, View};
    use engine::sql;
    use engine::storage::AnyStorage;

    use super::*;

    #[test]
    fn indexes_and_foreign_keys_are_compared_with_the_rows() {
        let mut store = Store::new(AnyStorage::in_memory()).unwrap();
        let mut tables = Tables::default();
        let mut last = Vec::new();
        for (version, sql) in (1..).zip([
            "CREATE TABLE parents (id INTEGER PRIMARY KEY)",
            "CREATE TABLE children (id INTEGER PRIMARY KEY, parent INTEGER REFERENCES parents (id), v INTEGER)",
            "CREATE INDEX by_v ON children (v)",
            "INSERT INTO parents VALUES (1)",
            "INSERT INTO children VALUES (7, 1, 70), (8, NULL, 80)",
            "UPDATE children SET v = 71 WHERE id = 7",
        ]) {
            let mut txn = Txn::new(version - 1, Isolation::Snapshot, false);
            sql::execute(&sql::parse(sql).unwrap(), &[], &mut View::new(&store, &mut txn)).unwrap();
            last = txn.into_commit().writes;
            store.commit(version, last.clone(), []).unwrap();
            assert_eq!(tables.commit(&last), None, "{sql}");
        }
        // An update has replaced this index entry. Now it exists again.
        let table = tables.described.values().find(|table| table.name == "children").unwrap().clone();
        let row = vec![Value::Integer(7), Value::Integer(1), Value::Integer(70)];
        let (entry, value) = table.index_entry(&table.indexes[0], &row, &RowKey::of(&table, &row));
        let found = tables.commit(&[(entry.clone(), Some(value))]).unwrap().mistake;
        assert!(
            found.place == places::APPLY_ROWS && found.text.contains("has an entry (70) that no row has"),
            "{found:?}"
        );
        // The same problem is not reported again.
        assert_eq!(tables.commit(&last), None);
        tables.commit(&[(entry, None)]);
        // The index entry of a row is removed.
        let in_index = |key: &Vec<u8>| table.range(Some(&table.indexes[0])).contains(key);
        let (entry, _) = last.iter().find(|(key, value)| value.is_some() && in_index(key)).unwrap().clone();
        let found = tables.commit(&[(entry, None)]).unwrap().mistake;
        assert!(found.text.contains("(7, 1, 71) of children has no entry in the index by_v"), "{found:?}");
        tables.commit(&last);
        // Two rows get the same entry in a unique index.
        let mut unique = table.clone();
        unique.indexes[0].unique = true;
        let same = vec![Value::Integer(9), Value::Integer(1), Value::Integer(71)];
        let row = (unique.row_key(&RowKey::of(&unique, &same)), Some(sql::schema::row::encode(&same)));
        let (entry, value) = unique.index_entry(&unique.indexes[0], &same, &RowKey::of(&unique, &same));
        tables
            .described
            .values_mut()
            .filter(|table| table.name == "children")
            .for_each(|table| *table = unique.clone());
        let found = tables.commit(&[row, (entry, Some(value))]).unwrap().mistake;
        assert!(
            found.place == places::PUT_ENTRY && found.text.contains("(7, 1, 71) and (9, 1, 71) of children"),
            "{found:?}"
        );
        // The row that a foreign key refers to is removed.
        let parents = tables.described.values().find(|table| table.name == "parents").unwrap().range(None);
        let key = tables.pairs.range(parents).next().unwrap().0.clone();
        let found = tables.commit(&[(key, None)]).unwrap().mistake;
        assert!(
            found.place == places::SETTLE_REFERENCES && found.text.contains("of parents that does not exist"),
            "{found:?}"
        );
    }
}
