//! The state of the model: one client's schema with all its rows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::statement::{
    Column, Domain, Expr, ForeignKey, Function, Index, Name, Privilege, Rule, Timing, Trigger, View,
};
use super::value::{Key, Value, Zone};
use super::{Judged, Refusal, Rows, Stop};

/// The labels that the enum has at first.
pub(super) const LABELS: [u8; 3] = [40, 80, 120];

/// One client's schema. A copy is cheap, because it shares the tables.
#[derive(Clone, Debug, PartialEq)]
pub struct Database {
    pub(super) tables: BTreeMap<Name, Arc<Table>>,
    pub(super) views: BTreeMap<Name, Arc<StoredView>>,
    pub(super) domains: BTreeMap<Name, Domain>,
    pub(super) functions: BTreeMap<Name, Function>,
    pub(super) labels: BTreeSet<u8>,
    /// What triggers have written to the table `log`.
    pub(super) log: Arc<Vec<String>>,
    pub(super) local: Local,
}

/// What ends with the transaction.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Local {
    pub zone: Zone,
    pub is_guest: bool,
    /// What SET CONSTRAINTS has said: for all (`None`), and afterwards for single ones.
    pub defers: BTreeMap<Option<Name>, bool>,
    /// Whether a check may wait for the commit. PostgreSQL then refuses to change the schema of the tables involved.
    pub has_deferred_checks: bool,
    /// PostgreSQL refuses to use these before the commit.
    pub new_labels: BTreeSet<u8>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Table {
    pub columns: Vec<Column>,
    pub constraints: Vec<Constraint>,
    /// Each with whether it is enabled.
    pub triggers: BTreeMap<Name, (Trigger, bool)>,
    /// What the guest may do.
    pub granted: BTreeSet<Privilege>,
    /// By a number that a row keeps for life.
    pub rows: BTreeMap<u32, Row>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Constraint {
    /// `None` if the database has chosen the name.
    pub name: Option<Name>,
    pub rule: Rule,
    /// False after NOT VALID.
    pub is_valid: bool,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Row {
    pub values: BTreeMap<Name, Value>,
    /// The foreign keys that the row violated when they were added as NOT VALID, and still violates.
    pub excused: BTreeSet<Option<Name>>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct StoredView {
    pub view: View,
    /// Those of a materialized view that is populated.
    pub rows: Option<Vec<Row>>,
}

impl Default for Database {
    /// The state after [`prelude`](super::prelude).
    fn default() -> Self {
        Self {
            tables: BTreeMap::new(),
            views: BTreeMap::new(),
            domains: BTreeMap::new(),
            functions: BTreeMap::new(),
            labels: LABELS.into(),
            log: Arc::default(),
            local: Local::default(),
        }
    }
}

impl Database {
    /// The sorted rows of each table, by its name.
    pub fn contents(&self) -> BTreeMap<String, Rows> {
        let tables = self.tables.iter();
        let tables = tables.map(|(name, table)| (format!("t{name}"), self.output(&table.names(), table.rows.values())));
        tables.chain([("log".to_owned(), self.logged())]).collect()
    }

    pub(super) fn logged(&self) -> Rows {
        let mut rows: Rows = self.log.iter().map(|entry| vec![Some(entry.clone())]).collect();
        rows.sort();
        rows
    }

    /// Some columns of rows as a client gets them, sorted.
    pub(super) fn output<'r>(&self, columns: &[Name], rows: impl IntoIterator<Item = &'r Row>) -> Rows {
        let output = |row: &Row| columns.iter().map(|name| row.get(*name).output(self.local.zone)).collect();
        let mut rows: Rows = rows.into_iter().map(output).collect();
        rows.sort();
        rows
    }

    /// The table as it is now. Later writes do not change this copy.
    pub(super) fn table(&self, name: Name) -> Judged<Arc<Table>> {
        self.tables.get(&name).cloned().ok_or(Stop::Refused(Refusal::UndefinedTable))
    }

    /// A second table of a statement. If it is missing, the statement may have other errors that come first.
    pub(super) fn other_table(&self, name: Name) -> Judged<Arc<Table>> {
        self.tables.get(&name).cloned().ok_or(Stop::Undefined)
    }

    pub(super) fn table_mut(&mut self, name: Name) -> &mut Table {
        Arc::make_mut(self.tables.get_mut(&name).expect("the table was looked up before"))
    }

    /// The foreign keys that refer to a table, each with its own table.
    pub(super) fn references_to(&self, parent: Name) -> Vec<(Name, ForeignKey)> {
        let all = self.tables.iter().flat_map(|(name, table)| table.foreign_keys().map(move |key| (*name, key)));
        all.filter(|(_, key)| key.parent == parent).map(|(name, key)| (name, key.clone())).collect()
    }

    /// The constraint or index with this name, in any table.
    pub(super) fn constraint(&self, name: Name) -> Option<&Constraint> {
        self.tables.values().find_map(|table| table.constraint(name).ok())
    }

    pub(super) fn is_deferred(&self, constraint: &Constraint) -> bool {
        let said = self.local.defers.get(&constraint.name).or(self.local.defers.get(&None));
        match constraint.rule.timing() {
            Timing::NotDeferrable => false,
            timing => said.copied().unwrap_or(timing == Timing::Deferred),
        }
    }

    /// Whether a row violates a foreign key.
    pub(super) fn is_orphan(&self, row: &Row, key: &ForeignKey) -> bool {
        let Some(wanted) = row.key(&key.columns) else {
            return key.matches_fully && key.columns.iter().any(|name| *row.get(*name) != Value::Null);
        };
        !self.tables[&key.parent].rows.values().any(|parent| parent.key(&key.referenced).as_ref() == Some(&wanted))
    }

    /// The errors for the unique indexes and foreign keys that the rows violate, among those that `is_due` chooses.
    pub(super) fn violations(&self, is_due: impl Fn(&Constraint) -> bool) -> Judged<BTreeSet<Refusal>> {
        let mut found = BTreeSet::new();
        for table in self.tables.values() {
            for constraint in table.constraints.iter().filter(|constraint| is_due(constraint)) {
                match &constraint.rule {
                    Rule::Index(index) if index.is_unique() => {
                        let mut keys = BTreeSet::new();
                        for row in table.rows.values() {
                            if self.index_key(index, row)?.is_some_and(|key| !keys.insert(key)) {
                                found.insert(Refusal::Unique);
                            }
                        }
                    }
                    Rule::Foreign(key) => {
                        let mut judged = table.rows.values().filter(|row| !row.excused.contains(&constraint.name));
                        found.extend(judged.any(|row| self.is_orphan(row, key)).then_some(Refusal::ForeignKey));
                    }
                    Rule::Index(_) | Rule::Check(_) => {}
                }
            }
        }
        Ok(found)
    }

    /// `None` if the row conflicts with no other one: it has a NULL there, or is outside of a partial index.
    pub(super) fn index_key(&self, index: &Index, row: &Row) -> Judged<Option<Vec<Key>>> {
        if !self.holds(index.condition.as_ref(), row, row)? {
            return Ok(None);
        }
        index.keys.iter().map(|key| Ok(self.evaluate(key, row, row)?.key())).collect()
    }

    /// The number of a row of `table`, other than `except`, that has the same key in a unique index as `row`.
    pub(super) fn rival(&self, table: &Table, index: &Index, row: &Row, except: Option<u32>) -> Judged<Option<u32>> {
        let Some(key) = self.index_key(index, row)? else { return Ok(None) };
        for (&id, other) in table.rows.iter().filter(|(id, _)| Some(**id) != except) {
            if self.index_key(index, other)?.as_ref() == Some(&key) {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    /// What a column gets from DEFAULT.
    pub(super) fn default_of(&self, column: &Column) -> Value {
        let of_domain = column.domain.and_then(|domain| self.domains[&domain].default.as_ref());
        column.default.as_ref().or(of_domain).cloned().unwrap_or(Value::Null)
    }
}

impl Table {
    pub fn names(&self) -> Vec<Name> {
        self.columns.iter().map(|column| column.name).collect()
    }

    pub fn column(&self, name: Name) -> Judged<&Column> {
        self.columns.iter().find(|column| column.name == name).ok_or(Stop::Undefined)
    }

    pub fn column_mut(&mut self, name: Name) -> Judged<&mut Column> {
        self.columns.iter_mut().find(|column| column.name == name).ok_or(Stop::Refused(Refusal::UndefinedColumn))
    }

    pub fn is_generated(&self, name: Name) -> bool {
        self.column(name).is_ok_and(|column| column.generated.is_some())
    }

    pub fn constraint(&self, name: Name) -> Judged<&Constraint> {
        self.constraints.iter().find(|constraint| constraint.name == Some(name)).ok_or(Stop::Undefined)
    }

    pub fn constraint_mut(&mut self, name: Name) -> Judged<&mut Constraint> {
        self.constraints.iter_mut().find(|constraint| constraint.name == Some(name)).ok_or(Stop::Undefined)
    }

    pub fn foreign_keys(&self) -> impl Iterator<Item = &ForeignKey> {
        self.constraints.iter().filter_map(|own| if let Rule::Foreign(key) = &own.rule { Some(key) } else { None })
    }

    pub fn indexes(&self) -> impl Iterator<Item = &Index> {
        self.constraints.iter().filter_map(|own| if let Rule::Index(index) = &own.rule { Some(index) } else { None })
    }

    pub fn unique_indexes(&self) -> impl Iterator<Item = &Index> {
        self.indexes().filter(|index| index.is_unique())
    }

    /// The unique indexes with exactly these columns, in any order.
    pub fn keys_on<'t>(&'t self, columns: &'t [Name]) -> impl Iterator<Item = &'t Index> {
        self.unique_indexes().filter(|index| index.columns().is_some_and(|own| is_same_set(&own, columns)))
    }

    /// The expressions of generated columns, checks and indexes.
    pub fn expressions_mut(&mut self) -> Vec<&mut Expr> {
        let mut all: Vec<&mut Expr> = self.columns.iter_mut().filter_map(|column| column.generated.as_mut()).collect();
        for constraint in &mut self.constraints {
            match &mut constraint.rule {
                Rule::Check(condition) => all.push(condition),
                Rule::Index(index) => all.extend(index.keys.iter_mut().chain(&mut index.condition)),
                Rule::Foreign(_) => {}
            }
        }
        all
    }
}

impl Row {
    pub fn get(&self, column: Name) -> &Value {
        self.values.get(&column).unwrap_or(&Value::Null)
    }

    /// `None` if one of the values is NULL.
    pub fn key(&self, columns: &[Name]) -> Option<Vec<Key>> {
        columns.iter().map(|name| self.get(*name).key()).collect()
    }
}

pub(super) fn is_same_set<T: PartialEq>(a: &[T], b: &[T]) -> bool {
    a.iter().all(|one| b.contains(one)) && b.iter().all(|one| a.contains(one))
}

pub(super) fn are_distinct<T: PartialEq>(all: &[T]) -> bool {
    all.iter().enumerate().all(|(at, one)| !all[..at].contains(one))
}
