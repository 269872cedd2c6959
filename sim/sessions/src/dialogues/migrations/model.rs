//! A database as it should be: its objects, its rows, and the constraints that these violate.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;
use std::rc::Rc;

use engine::sql::SqlState;

use super::object::{Column, ForeignKey, Id, Index, Kind, Object, Role, Source, Type};

#[derive(Clone, Default, PartialEq)]
pub struct Model {
    pub objects: BTreeMap<Id, Rc<Object>>,
    /// Of all tables, by their numbers.
    pub rows: BTreeMap<usize, Row>,
    /// For all foreign keys. With mixed actions, a delete could depend on the order of the keys.
    pub deletes_cascade: bool,
}

#[derive(Clone, PartialEq)]
pub struct Row {
    pub table: Id,
    /// The column `k`, which each table has and no change touches.
    pub number: usize,
    /// By column, without the NULLs.
    pub values: BTreeMap<Id, usize>,
}

impl Row {
    pub fn get(&self, column: Id) -> Option<usize> {
        self.values.get(&column).copied()
    }

    pub fn set(&mut self, column: Id, value: Option<usize>) {
        self.values.remove(&column);
        self.values.extend(value.map(|value| (column, value)));
    }
}

#[derive(PartialEq)]
pub struct Violation {
    pub state: SqlState,
    /// A constraint, or the column whose type has it.
    pub of: Id,
    pub row: usize,
    /// Old rows may violate a constraint that is NOT VALID.
    pub is_valid: bool,
}

impl std::ops::Index<Id> for Model {
    type Output = Object;

    fn index(&self, id: Id) -> &Object {
        &self.objects[&id]
    }
}

impl Model {
    pub fn all(&self) -> impl Iterator<Item = (Id, &Object)> {
        self.objects.iter().map(|(id, object)| (*id, &**object))
    }

    pub fn ids(&self, is_wanted: impl Fn(&Object) -> bool) -> Vec<Id> {
        self.all().filter(|(_, object)| is_wanted(object)).map(|(id, _)| id).collect()
    }

    pub fn edit(&mut self, id: Id) -> &mut Object {
        Rc::make_mut(self.objects.get_mut(&id).expect("the object exists"))
    }

    pub fn column(&self, id: Id) -> &Column {
        self[id].kind.column().expect("it is a column or a domain")
    }

    pub fn edit_column(&mut self, id: Id) -> &mut Column {
        let (Kind::Column(column) | Kind::Domain(column)) = &mut self.edit(id).kind else {
            unreachable!("it is a column or a domain")
        };
        column
    }

    pub fn parts(&self, parent: Id) -> impl Iterator<Item = (Id, &Kind)> {
        self.all().filter(move |(_, object)| object.parent == parent).map(|(id, object)| (id, &object.kind))
    }

    pub fn tables(&self) -> Vec<Id> {
        self.ids(|object| matches!(object.kind, Kind::Table))
    }

    pub fn columns(&self, table: Id) -> Vec<Id> {
        self.ids(|object| object.parent == table && matches!(object.kind, Kind::Column(_)))
    }

    pub fn writable_columns(&self, table: Id) -> Vec<Id> {
        self.columns(table).into_iter().filter(|column| !self[*column].kind.is_generated()).collect()
    }

    pub fn foreign_keys(&self) -> impl Iterator<Item = (Id, &ForeignKey)> {
        self.all().filter_map(|(id, object)| Some((id, object.kind.foreign_key()?)))
    }

    /// The labels of an enum, by their values.
    pub fn labels(&self, of: Id) -> BTreeMap<usize, Id> {
        self.parts(of)
            .filter_map(|(id, kind)| if let Kind::Label(value) = kind { Some((*value, id)) } else { None })
            .collect()
    }

    pub fn rows_of(&self, table: Id) -> impl Iterator<Item = &Row> {
        self.rows.values().filter(move |row| row.table == table)
    }

    /// An object, its parent, and so on up to its schema.
    pub fn ancestors(&self, id: Id) -> impl Iterator<Item = Id> {
        successors(Some(id), |id| Some(self[*id].parent).filter(|parent| *parent != Id::DATABASE))
    }

    pub fn schema_of(&self, id: Id) -> Id {
        self.ancestors(id).last().unwrap_or(id)
    }

    /// A column, its domain, the domain of that, and so on.
    fn with_domains(&self, column: Id) -> impl Iterator<Item = Id> {
        successors(Some(column), |id| if let Type::Domain(of) = self.column(*id).datatype { Some(of) } else { None })
    }

    /// Gives all rows the default or the generated value of a column.
    pub fn fill(&mut self, column: Id) {
        let mut rows = std::mem::take(&mut self.rows);
        let source = self.with_domains(column).map(|id| &self.column(id).source).find(|own| **own != Source::Nothing);
        for row in rows.values_mut().filter(|row| row.table == self[column].parent) {
            let value = match source {
                Some(Source::Default(expression) | Source::Generated(expression)) => expression.evaluate(self, row),
                Some(Source::Label(label)) if let Kind::Label(value) = self[*label].kind => Some(value),
                _ => None,
            };
            row.set(column, value);
        }
        self.rows = rows;
    }

    /// The keys of a row in an index, unless one is NULL or the row does not meet the condition.
    pub fn entry(&self, index: &Index, row: &Row) -> Option<Vec<usize>> {
        let belongs = index.condition.iter().all(|condition| condition.evaluate(self, row) == Some(true));
        index.keys.iter().map(|key| key.evaluate(self, row).filter(|_| belongs)).collect()
    }

    pub fn is_overloaded(&self, id: Id) -> bool {
        let Object { name, parent, kind, .. } = &self[id];
        kind.signature().is_some() && self.parts(*parent).any(|(other, _)| other != id && self[other].name == *name)
    }

    pub fn has_duplicate_name(&self) -> bool {
        let mut names = BTreeSet::new();
        self.all().any(|(id, object)| {
            let is_in_schema = matches!(object.kind, Kind::Sequence | Kind::Identity)
                || object.kind.index().is_some_and(|index| index.role != Role::Primary);
            !names.insert((
                if is_in_schema { self.schema_of(id) } else { object.parent },
                &object.name,
                object.kind.signature(),
            ))
        })
    }

    /// Whether primary keys, identities and labels fit their parents.
    pub fn is_well_formed(&self) -> bool {
        let mut taken = BTreeSet::new();
        self.all().all(|(_, Object { parent, kind, .. })| match kind {
            Kind::Index(index) if index.role == Role::Primary => {
                taken.insert((*parent, 0)) && index.key().iter().flatten().all(|id| self.column(*id).is_required)
            }
            Kind::Identity => {
                let column = self.column(*parent);
                self.parts(*parent).count() == 1
                    && matches!(
                        column,
                        Column { datatype: Type::Integer(_), is_required: true, source: Source::Nothing }
                    )
            }
            Kind::Label(value) => taken.insert((*parent, *value)),
            _ => true,
        })
    }

    pub fn violations(&self) -> Vec<Violation> {
        let mut found = Vec::new();
        for (of, object) in self.all() {
            let mut entries = BTreeSet::new();
            for row in self.rows_of(object.parent) {
                let mut report = |state, is_valid| found.push(Violation { state, of, row: row.number, is_valid });
                match &object.kind {
                    Kind::Column(_) => self.check_value(of, row, report),
                    Kind::Check { condition, is_valid } if condition.evaluate(self, row) == Some(false) => {
                        report(SqlState::CHECK_VIOLATION, *is_valid);
                    }
                    Kind::Index(Index { role: Role::Plain(_), .. }) => {}
                    Kind::Index(index) if self.entry(index, row).is_some_and(|entry| !entries.insert(entry)) => {
                        report(SqlState::UNIQUE_VIOLATION, true);
                    }
                    Kind::ForeignKey(key) if self.is_orphan(key, row) => {
                        report(SqlState::FOREIGN_KEY_VIOLATION, key.is_valid);
                    }
                    _ => {}
                }
            }
        }
        found
    }

    fn check_value(&self, column: Id, row: &Row, mut report: impl FnMut(SqlState, bool)) {
        let value = row.get(column);
        if value > Some(9) && self.column(column).datatype == Type::Digit {
            report(SqlState::STRING_TOO_LONG, true);
        }
        if value.is_none() && self.with_domains(column).any(|id| self.column(id).is_required) {
            report(SqlState::NOT_NULL_VIOLATION, true);
        }
        for domain in self.with_domains(column).skip(1) {
            let alone = Row { values: value.map(|value| (domain, value)).into_iter().collect(), ..*row };
            for (_, part) in self.parts(domain) {
                if let Kind::Check { condition, is_valid } = part
                    && condition.evaluate(self, &alone) == Some(false)
                {
                    report(SqlState::CHECK_VIOLATION, *is_valid);
                }
            }
        }
    }

    pub fn is_orphan(&self, key: &ForeignKey, row: &Row) -> bool {
        let values = || key.columns.iter().map(|column| row.get(*column));
        if values().any(|value| value.is_none()) {
            return key.matches_fully && values().any(|value| value.is_some());
        }
        !self.rows_of(key.table).any(|parent| key.referenced.iter().map(|column| parent.get(*column)).eq(values()))
    }
}
