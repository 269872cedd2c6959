//! The model of the two tables: what a statement does if it runs alone, and how concurrent changes combine.

use std::collections::BTreeSet;

use super::schema::{Action, CHILD, K, Object, PARENT, PARTIAL_BELOW, Schema, U, V};
use super::statement::{KEYS, Range, Statement};
use crate::dialogues::rows::{Row, Value, sorted};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// The row of each primary key.
    pub tables: [[Option<Row>; KEYS]; 2],
    pub objects: BTreeSet<Object>,
    /// Whether the open transaction has truncated a table that had rows.
    pub is_truncated: [bool; 2],
}

/// A row before and after a statement.
type Change = (Option<Row>, Option<Row>);

pub fn key(row: &Row) -> usize {
    row[K].expect("a primary key is not NULL") as usize
}

fn updated(mut row: Row, assignment: Option<(usize, Value)>) -> Row {
    row[V] = row[V].map(|count| count + 1);
    if let Some((column, value)) = assignment {
        row[column] = value;
    }
    row
}

fn is_unique(rows: impl Iterator<Item = Row>) -> bool {
    let mut seen = BTreeSet::new();
    rows.filter_map(|row| row[U]).all(|value| seen.insert(value))
}

impl State {
    /// The next state and the sorted rows of the answer. `None` if the statement violates an immediate constraint.
    pub fn after(&self, statement: Statement, schema: Schema) -> Option<(Self, Vec<Row>)> {
        let mut next = self.clone();
        let rows = next.apply(statement, schema)?;
        let has_keys = schema.referenced == K || is_unique(next.rows(PARENT));
        let is_valid = next.objects.iter().all(|&object| schema.defers(object) || next.satisfies(object, schema));
        (has_keys && is_valid).then(|| (next, sorted(rows)))
    }

    /// Whether all constraints hold, the deferred ones too.
    pub fn is_valid(&self, schema: Schema) -> bool {
        let has_keys = schema.referenced == K || is_unique(self.rows(PARENT));
        has_keys && self.objects.iter().all(|&object| self.satisfies(object, schema))
    }

    /// Lays the changes since `snapshot` over `latest`, as a three-way merge. `None` if that would lose an update.
    pub fn rebased(&self, snapshot: &Self, latest: &Self) -> Option<Self> {
        let mut merged = self.clone();
        // As in PostgreSQL, TRUNCATE may also remove rows that its snapshot does not have.
        for table in [PARENT, CHILD].into_iter().filter(|&table| !self.is_truncated[table]) {
            for (key, own) in merged.tables[table].iter_mut().enumerate() {
                let before = snapshot.tables[table][key];
                let committed = latest.tables[table][key];
                if *own == before {
                    *own = committed;
                } else if committed != before {
                    return None;
                }
            }
        }
        let own = &self.objects ^ &snapshot.objects;
        let committed = &latest.objects ^ &snapshot.objects;
        merged.objects = &latest.objects ^ &own;
        own.is_disjoint(&committed).then_some(merged)
    }

    fn rows(&self, table: usize) -> impl Iterator<Item = Row> {
        self.tables[table].iter().flatten().copied()
    }

    pub fn within(&self, range: Range) -> impl Iterator<Item = Row> {
        self.rows(range.table).filter(move |row| range.contains(row))
    }

    fn satisfies(&self, object: Object, schema: Schema) -> bool {
        match object {
            Object::ForeignKey => self.rows(CHILD).all(|child| {
                child[U].is_none() || self.rows(PARENT).any(|parent| parent[schema.referenced] == child[U])
            }),
            Object::Check(table) => self.rows(table).all(|row| row[U] != row[K]),
            Object::Unique(table) => is_unique(self.rows(table)),
            Object::PartialUnique(table) => is_unique(self.rows(table).filter(|row| row[K] < Some(PARTIAL_BELOW))),
            Object::Index(_) => true,
        }
    }

    fn apply(&mut self, statement: Statement, schema: Schema) -> Option<Vec<Row>> {
        let (table, changes): (usize, Vec<Change>) = match statement {
            Statement::Select { range, descends, limit } => {
                let mut rows: Vec<Row> = self.within(range).collect();
                rows.sort_by_key(|row| (row[range.column], row[K]));
                if descends {
                    rows.reverse();
                }
                rows.truncate(limit);
                return Some(rows);
            }
            Statement::InsertIfAbsent(table, row) if self.tables[table][key(&row)].is_some() => (table, Vec::new()),
            Statement::Insert(table, row) | Statement::InsertIfAbsent(table, row) => (table, vec![(None, Some(row))]),
            Statement::Upsert(table, row) => {
                let old = self.tables[table][key(&row)];
                let new = old.map_or(row, |old| updated(old, Some((U, row[U]))));
                (table, vec![(old, Some(new))])
            }
            Statement::Update(range, assignment) => {
                (range.table, self.within(range).map(|old| (Some(old), Some(updated(old, assignment)))).collect())
            }
            Statement::Delete(range) => (range.table, self.within(range).map(|old| (Some(old), None)).collect()),
            Statement::Truncate(first) => {
                for table in [first, CHILD] {
                    let rows = std::mem::take(&mut self.tables[table]);
                    self.is_truncated[table] |= rows.iter().any(Option::is_some);
                }
                return Some(Vec::new());
            }
            Statement::Add(object) => {
                return (self.objects.insert(object) && self.satisfies(object, schema)).then(Vec::new);
            }
            Statement::Drop(object) => return self.objects.remove(&object).then(Vec::new),
        };
        for old in changes.iter().filter_map(|change| change.0) {
            self.tables[table][key(&old)] = None;
        }
        for new in changes.iter().filter_map(|change| change.1) {
            if self.tables[table][key(&new)].replace(new).is_some() {
                return None;
            }
        }
        if table == PARENT && self.objects.contains(&Object::ForeignKey) {
            self.follow_parents(&changes, schema);
        }
        Some(changes.iter().filter_map(|&(old, new)| new.or(old)).collect())
    }

    /// Applies the action of the foreign key to the children of changed parents.
    fn follow_parents(&mut self, changes: &[Change], schema: Schema) {
        for slot in &mut self.tables[CHILD] {
            let Some([k, u @ Some(_), v]) = *slot else { continue };
            let is_parent = |row: Option<Row>| row.is_some_and(|row| row[schema.referenced] == u);
            let Some(&(_, new)) = changes.iter().find(|&&(old, new)| is_parent(old) && !is_parent(new)) else {
                continue;
            };
            match schema.action {
                Action::Refuse => {}
                Action::Cascade => *slot = new.map(|parent| [k, parent[schema.referenced], v]),
                Action::SetNull => *slot = Some([k, None, v]),
            }
        }
    }
}
