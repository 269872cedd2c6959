//! Tables with the columns `k`, `a` and `b`, whose constraints are checked by looking at all rows.
//!
//! `k` is the primary key. A foreign key leads from `a` or `b` to the `k` of any table, also of its own. Actions never change a
//! `k`, so their result does not depend on their order, even where they meet in one row or run in a cycle.

use std::collections::BTreeSet;

use crate::dialogues::rows::Row;

pub const COLUMNS: [&str; 3] = ["k", "a", "b"];
pub const K: usize = 0;

const UNIQUE_VIOLATION: &str = "23505";
const FOREIGN_KEY_VIOLATION: &str = "23503";

pub type Violations = BTreeSet<&'static str>;

/// A table, and a row before and after a write.
pub type Change = (usize, Option<Row>, Option<Row>);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Action {
    None,
    Restrict,
    Cascade,
    SetNull,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    Unique,
    Foreign { parent: usize, on_delete: Action, on_update: Action },
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Timing {
    NotDeferrable,
    Immediate,
    Deferred,
}

#[derive(Clone, Copy)]
pub struct Constraint {
    pub name: u32,
    pub table: usize,
    pub column: usize,
    pub rule: Rule,
    pub timing: Timing,
    /// What SET CONSTRAINTS has said about it alone.
    pub is_deferred: Option<bool>,
}

#[derive(Clone)]
pub struct Model {
    pub tables: Vec<Vec<Row>>,
    pub constraints: Vec<Constraint>,
    /// What SET CONSTRAINTS ALL has said.
    defers_all: Option<bool>,
}

impl Model {
    pub fn new(tables: usize) -> Self {
        Self { tables: vec![Vec::new(); tables], constraints: Vec::new(), defers_all: None }
    }

    pub fn defer_all(&mut self, defers: Option<bool>) {
        self.defers_all = defers;
        for constraint in &mut self.constraints {
            constraint.is_deferred = None;
        }
    }

    pub fn all_violations(&self) -> Violations {
        self.violations(|_| true).collect()
    }

    /// How many values violate a constraint. A duplicate counts once.
    pub fn pending(&self) -> usize {
        self.violations(|_| true).count()
    }

    pub fn immediate_violations(&self) -> Violations {
        self.violations(|&Constraint { timing, is_deferred, .. }| {
            timing == Timing::NotDeferrable || !is_deferred.or(self.defers_all).unwrap_or(timing == Timing::Deferred)
        })
        .collect()
    }

    fn values(&self, table: usize, column: usize) -> impl Iterator<Item = i64> {
        self.tables[table].iter().filter_map(move |row| row[column])
    }

    fn violations(&self, is_due: impl Fn(&Constraint) -> bool) -> impl Iterator<Item = &'static str> {
        let keys = (0..self.tables.len()).map(|table| (table, K, Rule::Unique));
        let due = self.constraints.iter().filter(move |own| is_due(own)).map(|own| (own.table, own.column, own.rule));
        keys.chain(due).flat_map(move |(table, column, rule)| {
            self.values(table, column).enumerate().filter_map(move |(place, value)| match rule {
                Rule::Unique => {
                    self.values(table, column).take(place).any(|other| other == value).then_some(UNIQUE_VIOLATION)
                }
                Rule::Foreign { parent, .. } => {
                    self.values(parent, K).all(|key| key != value).then_some(FOREIGN_KEY_VIOLATION)
                }
            })
        })
    }

    /// Applies the changes of a statement, and the actions that follow. Returns the violations that the result does not show.
    pub fn write(&mut self, mut changes: Vec<Change>) -> Violations {
        for &(table, old, _) in &changes {
            self.tables[table].retain(|row| Some(*row) != old);
        }
        for &(table, _, new) in &changes {
            self.tables[table].extend(new);
        }
        let mut violations: Violations =
            self.violations(|own| own.rule == Rule::Unique && own.timing == Timing::NotDeferrable).collect();
        let mut restricted = Vec::new();
        while !changes.is_empty() {
            let of_parents = std::mem::take(&mut changes);
            for &Constraint { table, column, rule, .. } in &self.constraints {
                let Rule::Foreign { parent, on_delete, on_update } = rule else { continue };
                self.tables[table].retain_mut(|row| {
                    let is_parent = |other: Option<Row>| other.is_some_and(|other| other[K] == row[column]);
                    let lost =
                        of_parents.iter().find(|&&(of, old, new)| of == parent && is_parent(old) && !is_parent(new));
                    let Some(&(_, _, new)) = lost else { return true };
                    match (if new.is_some() { on_update } else { on_delete }, new) {
                        (Action::None, _) => {}
                        (Action::Restrict, _) => restricted.push((table, row[K])),
                        (Action::SetNull, _) => row[column] = None,
                        (Action::Cascade, Some(new)) => row[column] = new[K],
                        (Action::Cascade, None) => {
                            changes.push((table, Some(*row), None));
                            return false;
                        }
                    }
                    true
                });
            }
        }
        if restricted.into_iter().any(|(table, key)| self.tables[table].iter().any(|row| row[K] == key)) {
            violations.insert(FOREIGN_KEY_VIOLATION);
        }
        violations
    }
}
