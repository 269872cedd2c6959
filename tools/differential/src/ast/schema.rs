//! Tables, indexes, and how ALTER TABLE changes them.

use engine::sql::types::DataType;

use super::{Expr, Part, Step, Walk};

#[derive(Clone, Debug)]
pub struct Table {
    pub name: String,
    pub columns: Vec<Column>,
    /// The positions of the key's columns; empty without a primary key.
    pub primary_key: Vec<usize>,
    /// UNIQUE constraints, each with its columns.
    pub uniques: Vec<Vec<String>>,
    /// FOREIGN KEY constraints. They refer to this table or to earlier ones.
    pub foreign_keys: Vec<ForeignKey>,
    pub checks: Vec<Expr>,
    /// Whether SQLite gets the table WITHOUT ROWID, clustered by its primary key.
    pub without_rowid: bool,
}

#[derive(Clone, Debug)]
pub struct Column {
    pub name: String,
    /// The type, and bounds that all values of the column keep.
    pub shape: Shape,
    pub nullable: bool,
    pub default: Option<Expr>,
}

/// A type with bounds. They keep arithmetic free of overflow and rounding, which databases handle differently.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Shape {
    pub datatype: DataType,
    /// The maximum absolute value of a number, or the maximum number of characters of a text.
    pub max: f64,
    /// The maximum number of binary digits after the point of a float.
    pub digits: u32,
}

#[derive(Clone, Debug)]
pub struct ForeignKey {
    pub columns: Vec<String>,
    /// The table that the key refers to.
    pub parent: String,
    /// The columns that the key refers to.
    pub referenced: Vec<String>,
    /// ON DELETE with its action.
    pub on_delete: &'static str,
    /// ON UPDATE with its action.
    pub on_update: &'static str,
}

/// Whether an ON DELETE or ON UPDATE clause changes other rows.
pub fn acts(clause: &str) -> bool {
    !clause.ends_with("NO ACTION") && !clause.ends_with("RESTRICT")
}

/// The tables that a write to `name` may change: the table itself and all that refer to it, directly or not, in the
/// order of creation.
pub fn family<'t>(tables: &'t [Table], name: &str) -> Vec<&'t Table> {
    let mut family: Vec<&Table> = Vec::new();
    // Keys refer to earlier tables only, so one pass finds the indirect references too.
    for table in tables {
        let refers = |key: &ForeignKey| family.iter().any(|parent| parent.name == key.parent);
        if table.name == name || table.foreign_keys.iter().any(refers) {
            family.push(table);
        }
    }
    family
}

#[derive(Clone, Debug)]
pub struct Index {
    pub name: String,
    pub table: String,
    /// The columns, each with whether it descends.
    pub columns: Vec<(String, bool)>,
    pub unique: bool,
}

#[derive(Clone, Debug)]
pub struct Alter {
    pub table: String,
    pub change: Alteration,
}

#[derive(Clone, Debug)]
pub enum Alteration {
    Add(Column),
    Drop(String),
    /// The old and the new name.
    Rename(String, String),
    RenameTable(String),
}

/// The tables and indexes that exist at one point of a case.
#[derive(Clone, Debug, Default)]
pub struct Schema {
    pub tables: Vec<Table>,
    pub indexes: Vec<Index>,
}

impl Schema {
    /// Applies what a successful statement changes. A rollback is left to the caller.
    pub fn follow(&mut self, step: &Step) {
        match step {
            Step::Table(table) => self.tables.push(table.clone()),
            Step::Index(index) => self.indexes.push(index.clone()),
            Step::DropIndex(name) => self.indexes.retain(|index| index.name != *name),
            Step::Alter(alter) => alter.apply(&mut self.tables, &mut self.indexes),
            Step::View(..) | Step::Write(_) | Step::Query(_) | Step::Parts(_) | Step::Control(_) => {}
        }
    }
}

impl Alter {
    /// Applies the statement to the tables and indexes as the databases do.
    pub fn apply(&self, tables: &mut [Table], indexes: &mut [Index]) {
        for index in indexes.iter_mut().filter(|index| index.table == self.table) {
            match &self.change {
                Alteration::Rename(from, to) => {
                    for (name, _) in index.columns.iter_mut().filter(|(name, _)| name == from) {
                        name.clone_from(to);
                    }
                }
                Alteration::RenameTable(to) => index.table.clone_from(to),
                // A column that an index uses is not dropped.
                Alteration::Add(_) | Alteration::Drop(_) => {}
            }
        }
        for table in tables {
            for key in table.foreign_keys.iter_mut().filter(|key| key.parent == self.table) {
                match &self.change {
                    Alteration::Rename(from, to) => rename(&mut key.referenced, from, to),
                    Alteration::RenameTable(to) => key.parent.clone_from(to),
                    Alteration::Add(_) | Alteration::Drop(_) => {}
                }
            }
            if table.name != self.table {
                continue;
            }
            match &self.change {
                Alteration::Add(column) => table.columns.push(column.clone()),
                Alteration::Drop(name) => table.drop_column(name),
                Alteration::Rename(from, to) => table.rename_column(from, to),
                Alteration::RenameTable(to) => table.name.clone_from(to),
            }
        }
    }
}

fn rename(names: &mut [String], from: &str, to: &str) {
    for name in names.iter_mut().filter(|name| *name == from) {
        *name = to.to_string();
    }
}

impl Table {
    /// Removes a column, and the constraints that use it: from the primary key only the column, and no CHECK
    /// constraints.
    pub fn drop_column(&mut self, name: &str) {
        let Some(position) = self.columns.iter().position(|column| column.name == name) else { return };
        self.columns.remove(position);
        self.primary_key.retain(|other| *other != position);
        for other in &mut self.primary_key {
            *other -= usize::from(*other > position);
        }
        let has = |columns: &[String]| columns.iter().any(|column| column == name);
        self.uniques.retain(|columns| !has(columns));
        self.foreign_keys.retain(|key| !has(&key.columns));
    }

    fn rename_column(&mut self, from: &str, to: &str) {
        for column in self.columns.iter_mut().filter(|column| column.name == from) {
            column.name = to.to_string();
        }
        self.uniques.iter_mut().for_each(|columns| rename(columns, from, to));
        self.foreign_keys.iter_mut().for_each(|key| rename(&mut key.columns, from, to));
        self.checks.walk(&mut |part| {
            if let Part::Expr(Expr::Column { name, .. }) = part
                && *name == from
            {
                *name = to.to_string();
            }
        });
    }
}
