//! Generates the statements that control transactions.
//!
//! After a rollback, later statements may only use what is then left of the schema. So each BEGIN and each SAVEPOINT
//! keeps what the generator knows. It cannot know which statements fail; see [`crate::judge`] for what follows from
//! that.

use std::collections::BTreeMap;

use super::Generator;
use crate::ast::{Control, Expr, Index, Step, Table};

/// Few names, so that savepoints often share one.
const NAMES: [&str; 3] = ["x", "y", "z"];

/// What a rollback restores. No transaction creates views.
#[derive(Clone)]
pub(super) struct Known {
    tables: Vec<Table>,
    indexes: Vec<Index>,
    rows: BTreeMap<String, Vec<Vec<Option<Expr>>>>,
}

impl Generator<'_, '_> {
    pub(super) fn control(&mut self) -> Step {
        let control = if self.saved.is_open() { self.inside() } else { self.outside() };
        let known = Known { tables: self.tables.clone(), indexes: self.indexes.clone(), rows: self.rows.clone() };
        if let Some(Known { tables, indexes, rows }) = self.saved.follow(&control, &known) {
            (self.tables, self.indexes, self.rows) = (tables, indexes, rows);
        }
        Step::Control(control)
    }

    /// Outside of a transaction: nearly always BEGIN.
    fn outside(&mut self) -> Control {
        if !self.draw.chance(1, 16) {
            return Control::Begin;
        }
        match self.draw.below(5) {
            0 => Control::Commit,
            1 => Control::Rollback,
            2 => Control::Savepoint(self.any_name()),
            3 => Control::RollbackTo(self.any_name()),
            _ => Control::Release(self.any_name()),
        }
    }

    fn inside(&mut self) -> Control {
        match self.draw.below(20) {
            0..=6 => Control::Savepoint(self.any_name()),
            7..=12 => self.savepoint().map_or(Control::Rollback, Control::RollbackTo),
            13 | 14 => self.savepoint().map_or(Control::Commit, Control::Release),
            15 | 16 => Control::Rollback,
            17 if self.draw.chance(1, 3) => Control::Begin,
            _ => Control::Commit,
        }
    }

    fn any_name(&mut self) -> String {
        self.draw.choose(&NAMES).to_string()
    }

    /// A savepoint of the transaction if it has any, and now and then a name that may be wrong.
    fn savepoint(&mut self) -> Option<String> {
        if self.draw.chance(1, 16) {
            return Some(self.any_name());
        }
        let names: Vec<String> = self.saved.names().into_iter().map(ToString::to_string).collect();
        if names.is_empty() { None } else { Some(names[self.draw.below(names.len())].clone()) }
    }
}
