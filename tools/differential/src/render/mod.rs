//! Renders statements as text, for the engine and for SQLite.
//!
//! Where both databases have a feature but write it differently, the renderer translates it:
//!
//! - SQLite has no booleans. They are 0 and 1, and become `true` and `false` when they are converted to text.
//! - NULL sorts first in SQLite and last in the engine, so the order of NULLs is always written out.
//! - A CAST of a float to an integer truncates in SQLite and rounds in the engine, so the engine truncates first.
//! - LIKE has no default escape character in SQLite. (Case sensitivity is set by a pragma.)
//! - SQLite lacks ANY, ALL, INTERSECT ALL, EXCEPT ALL, column names for a subquery in FROM, parentheses around the
//!   sides of UNION, and DEFAULT inside VALUES. These are expressed by other means.
//! - SQLite may round a float that is written with more than 15 digits, so it gets a quotient of exact numbers.
//! - In SQLite, an `INTEGER PRIMARY KEY` is a row number that fills itself, so integer columns are `INT`. Primary keys
//!   accept NULL there, so their columns are NOT NULL.
//!
//! A feature without a translation is a [`Difference`], and its statement is not run in SQLite.

mod expression;
mod query;
mod write;

pub use expression::has_aggregate;

use std::fmt::Write as _;

use engine::sql::types::{DataType, Value};

use crate::ast::{Alter, Alteration, Case, Column, Control, ForeignKey, Index, Saved, Schema, Step, Table};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    Engine,
    /// The engine, with parameters instead of literals.
    Parameters,
    Sqlite,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Difference {
    /// SQLite lacks `^`.
    Power,
    /// SQLite lacks `!`.
    Factorial,
    /// `%` of floats: SQLite converts them to integers first.
    FloatRemainder,
    /// SQLite has NULL instead of NaN.
    Nan,
    /// Floats as text: `1` in the engine, `1.0` in SQLite.
    FloatText,
    /// Conversion of a text to a float or boolean: if the text is not one, the engine fails, but SQLite uses the part
    /// that fits.
    TextCast,
    /// A function that SQLite lacks.
    Function,
    /// SQLite lacks LATERAL.
    Lateral,
    /// An aggregate to the left of ANY or ALL, which the translation would move into a subquery.
    QuantifiedAggregate,
    /// Infinity: SQLite returns NULL where the engine returns NaN.
    Infinity,
    /// An UPDATE with queries in SET: in SQLite, they see the rows that the statement has already changed.
    QueryInSet,
    /// RETURNING with columns of other tables: in SQLite, it only knows the written row.
    ReturningOthers,
    /// A write whose foreign key actions change rows of the same table that it has not reached yet: SQLite works row by
    /// row.
    SelfReference,
    /// EXISTS of a query with DISTINCT and OFFSET: SQLite (3.54) ignores the DISTINCT and skips equal rows.
    ExistsDistinct,
    /// After a failed statement, the engine refuses all others until a rollback, and COMMIT rolls back. SQLite would go
    /// on, so it gets only the rollback.
    FailedTransaction,
    /// BEGIN inside a transaction, and COMMIT, ROLLBACK and savepoints outside of one: where the engine does nothing,
    /// SQLite fails, and it begins a transaction for a savepoint.
    TransactionState,
}

#[derive(Clone, Debug, Default)]
pub struct Rendered {
    pub sql: String,
    /// The values of `$1`, `$2` and so on.
    pub params: Vec<Value>,
    /// The kinds of clauses and operators in the statement, for the coverage.
    pub kinds: Vec<&'static str>,
    /// Why SQLite cannot run the statement, if it cannot.
    pub difference: Option<Difference>,
}

pub struct Renderer<'a> {
    dialect: Dialect,
    /// Defines the columns and their defaults.
    tables: &'a [Table],
    out: Rendered,
}

impl<'a> Renderer<'a> {
    /// `tables` must be those that exist when the statement runs.
    pub fn new(dialect: Dialect, tables: &'a [Table]) -> Self {
        Self { dialect, tables, out: Rendered::default() }
    }

    pub fn step(mut self, step: &Step) -> Rendered {
        match step {
            Step::Table(table) => self.table(table),
            Step::Index(index) => self.index(index),
            Step::DropIndex(name) => {
                self.kind("DROP INDEX");
                self.put(&format!("DROP INDEX IF EXISTS {name}"));
            }
            Step::Alter(alter) => self.alter(alter),
            Step::View(name, query) => {
                self.kind("CREATE VIEW");
                // Only the columns of VALUES need these names; all others have them already.
                self.put(&format!("CREATE VIEW {name}({}) AS ", query::names(query::width(query))));
                self.query(query);
            }
            Step::Write(write) => self.write(write),
            Step::Query(query) => self.query(&query.statement),
            Step::Parts(parts) => self.select(&parts.statement.select, true),
            Step::Control(control) => self.control(control),
        }
        self.out
    }

    pub fn whole_select(mut self, select: &crate::ast::Select) -> Rendered {
        self.select(select, true);
        self.out
    }

    pub fn alone(mut self, expr: &crate::ast::Expr) -> Rendered {
        self.expr(expr);
        self.out
    }

    fn is_sqlite(&self) -> bool {
        self.dialect == Dialect::Sqlite
    }

    fn put(&mut self, text: &str) {
        self.out.sql.push_str(text);
    }

    fn kind(&mut self, kind: &'static str) {
        self.out.kinds.push(kind);
    }

    fn differs(&mut self, difference: Difference) {
        self.out.difference.get_or_insert(difference);
    }

    /// Renders parts separated by commas.
    fn list<T>(&mut self, parts: &[T], mut part: impl FnMut(&mut Self, &T)) {
        for (position, item) in parts.iter().enumerate() {
            if position > 0 {
                self.put(", ");
            }
            part(self, item);
        }
    }

    fn control(&mut self, control: &Control) {
        let (kind, name) = match control {
            Control::Begin => ("BEGIN", None),
            Control::Commit => ("COMMIT", None),
            Control::Rollback => ("ROLLBACK", None),
            Control::Savepoint(name) => ("SAVEPOINT", Some(name)),
            Control::RollbackTo(name) => ("ROLLBACK TO", Some(name)),
            Control::Release(name) => ("RELEASE", Some(name)),
        };
        self.kind(kind);
        self.put(kind);
        if let Some(name) = name {
            self.put(&format!(" {name}"));
        }
    }

    fn table(&mut self, table: &Table) {
        self.put(&format!("CREATE TABLE {} (", table.name));
        let sqlite = self.is_sqlite();
        for (position, column) in table.columns.iter().enumerate() {
            if position > 0 {
                self.put(", ");
            }
            self.column(column, sqlite && table.primary_key.contains(&position));
        }
        match table.primary_key.len() {
            0 => self.kind("no primary key"),
            1 => self.kind("primary key"),
            _ => self.kind("composite primary key"),
        }
        if !table.primary_key.is_empty() {
            let names: Vec<&str> = table.primary_key.iter().map(|&i| table.columns[i].name.as_str()).collect();
            let _ = write!(self.out.sql, ", PRIMARY KEY ({})", names.join(", "));
        }
        for columns in &table.uniques {
            self.kind("UNIQUE");
            self.put(&format!(", UNIQUE ({})", columns.join(", ")));
        }
        for key in &table.foreign_keys {
            self.foreign_key(&table.name, key);
        }
        for check in &table.checks {
            self.kind("CHECK");
            self.put(", CHECK (");
            self.expr(check);
            self.put(")");
        }
        self.put(")");
        if sqlite && table.without_rowid && !table.primary_key.is_empty() {
            self.put(" WITHOUT ROWID");
        }
    }

    fn foreign_key(&mut self, table: &str, key: &ForeignKey) {
        let ForeignKey { columns, parent, referenced, on_delete, on_update } = key;
        self.kind(if columns.len() > 1 { "composite foreign key" } else { "foreign key" });
        if parent == table {
            self.kind("foreign key to itself");
        }
        self.kind(on_delete);
        self.kind(on_update);
        let (columns, referenced) = (columns.join(", "), referenced.join(", "));
        self.put(&format!(", FOREIGN KEY ({columns}) REFERENCES {parent} ({referenced}) {on_delete} {on_update}"));
    }

    /// `key` says that the column is in a primary key, and therefore NOT NULL.
    fn column(&mut self, column: &Column, key: bool) {
        let _ = write!(self.out.sql, "{} {}", column.name, type_name(column.shape.datatype, self.is_sqlite()));
        if !column.nullable || key {
            self.kind("NOT NULL");
            self.put(" NOT NULL");
        }
        if let Some(default) = &column.default {
            self.kind("DEFAULT");
            self.put(" DEFAULT (");
            self.expr(default);
            self.put(")");
        }
    }

    fn alter(&mut self, alter: &Alter) {
        self.put(&format!("ALTER TABLE {} ", alter.table));
        match &alter.change {
            Alteration::Add(column) => {
                self.kind(match (&column.default, column.nullable) {
                    (None, _) => "ADD COLUMN",
                    (Some(_), true) => "ADD COLUMN with DEFAULT",
                    (Some(_), false) => "ADD COLUMN with DEFAULT and NOT NULL",
                });
                self.put("ADD COLUMN ");
                self.column(column, false);
            }
            Alteration::Drop(name) => {
                self.kind("DROP COLUMN");
                self.put(&format!("DROP COLUMN {name}"));
            }
            Alteration::Rename(from, to) => {
                self.kind("RENAME COLUMN");
                self.put(&format!("RENAME COLUMN {from} TO {to}"));
            }
            Alteration::RenameTable(to) => {
                self.kind("RENAME TO");
                self.put(&format!("RENAME TO {to}"));
            }
        }
    }

    fn index(&mut self, index: &Index) {
        self.kind(if index.unique { "unique index" } else { "index" });
        if index.columns.len() > 1 {
            self.kind("index of several columns");
        }
        let unique = if index.unique { "UNIQUE " } else { "" };
        self.put(&format!("CREATE {unique}INDEX {} ON {} (", index.name, index.table));
        self.list(&index.columns, |this, (column, descending)| {
            this.put(column);
            if *descending {
                this.kind("descending index");
                this.put(" DESC");
            }
        });
        self.put(")");
    }
}

/// The statements of a case, in order.
pub fn script(case: &Case, dialect: Dialect) -> Vec<Rendered> {
    let (mut schema, mut saved) = (Schema::default(), Saved::default());
    let step = |step| {
        let rendered = Renderer::new(dialect, &schema.tables).step(step);
        schema.follow(step);
        if let Step::Control(control) = step
            && let Some(before) = saved.follow(control, &schema)
        {
            schema = before;
        }
        rendered
    };
    case.steps.iter().map(step).collect()
}

fn type_name(datatype: DataType, sqlite: bool) -> &'static str {
    match datatype {
        DataType::Boolean | DataType::Integer if sqlite => "INT",
        DataType::Float if sqlite => "REAL",
        DataType::Boolean => "BOOLEAN",
        DataType::Integer => "INTEGER",
        DataType::Float => "FLOAT",
        // No column is an array.
        _ => "TEXT",
    }
}
