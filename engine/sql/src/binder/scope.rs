//! Scopes: the columns that the expressions of a query can name, and how names are resolved.

use std::ops::Range;

use super::optional::Optional;
use super::{Context, Outer, Output, Typed};
use crate::algebra::{Expr, RowLock, count_visits};
use crate::error::{Error, SqlState};
use crate::names::QualifiedName;
use crate::names::spelling::nearest;
use crate::schema::{Modifiers, Table};
use crate::types::DataType;

/// The named columns of a row, in the order of `*`.
#[derive(Clone, Debug, Default)]
pub(super) struct Scope {
    pub columns: Vec<Named>,
    /// The primary keys of the tables in the row.
    pub keys: Vec<TableKey>,
    /// The tables whose rows the query locks, each with the position of the row's key.
    pub locks: Vec<(usize, RowLock)>,
    /// The functions in FROM whose name stands for their only column, and not for a row value.
    pub scalars: Vec<String>,
    pub optional: Vec<Optional>,
    /// In a view: the columns that were added after its creation. Only a whole row has them.
    pub added: Vec<Named>,
}

/// A primary key within a joined row.
#[derive(Clone, Debug)]
pub(super) struct TableKey {
    pub columns: Vec<usize>,
    /// The columns of its table, all of which the key determines.
    pub table: Range<usize>,
}

#[derive(Clone, Debug)]
pub(super) struct Named {
    /// The table's name or alias; empty for a column that USING merged.
    pub table: String,
    pub name: String,
    pub datatype: Option<DataType>,
    pub adapts: bool,
    pub modifiers: Modifiers,
    /// The position in the row.
    pub position: usize,
    /// Whether USING merged it with another column. It is then found only with its table's name, and not part of `*`.
    pub merged: bool,
}

impl Named {
    /// The column `tableoid` of a system table. It can be named, but is no part of `*`.
    pub fn table_oid(table: &str, position: usize) -> Self {
        let (table, name) = (table.into(), "tableoid".into());
        Self {
            table,
            name,
            datatype: Some(DataType::Oid),
            adapts: false,
            modifiers: Modifiers::default(),
            position,
            merged: true,
        }
    }

    /// An expression of its type.
    fn typed(&self, expr: Expr) -> Typed {
        Typed { expr, datatype: self.datatype, adapts: self.adapts, modifiers: self.modifiers.clone() }
    }

    fn is_table_oid(&self) -> bool {
        self.merged && self.datatype == Some(DataType::Oid) && self.name == "tableoid"
    }
}

impl Scope {
    /// The columns of a table. Dropped ones keep their positions, but cannot be named.
    pub fn of_table(table: &Table, alias: &str) -> Self {
        let columns = table.columns.iter().enumerate().filter(|(_, column)| !column.dropped);
        let columns = columns.map(|(position, column)| Named {
            table: alias.to_string(),
            name: column.name.clone(),
            datatype: Some(column.datatype),
            adapts: false,
            modifiers: Modifiers::of_column(column),
            position,
            merged: false,
        });
        let key = TableKey { columns: table.primary_key.clone(), table: 0..table.columns.len() };
        let keys = if table.primary_key.is_empty() { Vec::new() } else { vec![key] };
        Self { columns: columns.collect(), keys, ..Self::default() }
    }

    /// The output columns of a query, under an alias.
    pub fn of_query(columns: &[Output], alias: &str) -> Self {
        let columns = columns.iter().enumerate().map(|(position, column)| Named {
            table: alias.to_string(),
            name: column.name.clone(),
            datatype: column.datatype,
            adapts: false,
            modifiers: column.modifiers.clone(),
            position,
            merged: false,
        });
        Self { columns: columns.collect(), ..Self::default() }
    }

    /// Hides the columns that a table or view has got since the view that reads it was created.
    pub fn hide_added(&mut self, relation: &QualifiedName, context: Context<'_>) {
        if let Some((_, count)) = context.shapes.into_iter().flatten().find(|(name, _)| name == relation) {
            self.added = self.columns.extract_if(.., |column| column.position >= *count).collect();
        }
    }

    pub fn has_table(&self, table: &str) -> bool {
        count_visits(self.columns.len());
        self.columns.iter().any(|column| column.table == table)
    }

    /// Appends the columns of another row, which starts at position `width`.
    pub fn append(&mut self, other: Self, width: usize) {
        let shifted = other.columns.into_iter().map(|column| Named { position: column.position + width, ..column });
        self.columns.extend(shifted);
        let shifted = other.keys.into_iter().map(|TableKey { columns, table }| TableKey {
            columns: columns.into_iter().map(|column| column + width).collect(),
            table: table.start + width..table.end + width,
        });
        self.keys.extend(shifted);
        self.scalars.extend(other.scalars);
        let shifted = |optional: Optional| Optional { witness: optional.witness.map(|at| at + width), ..optional };
        self.optional.extend(other.optional.into_iter().map(shifted));
        self.added.extend(other.added.into_iter().map(|column| Named { position: column.position + width, ..column }));
        self.locks.extend(other.locks.into_iter().map(|(position, lock)| (position + width, lock)));
    }

    /// Whether the columns for which `same` holds determine `column`, because a whole primary key is among them. That
    /// holds above outer joins too: where the key's table has no row, all its columns are NULL.
    pub fn determines(&self, same: impl Fn(usize) -> bool, column: usize) -> bool {
        self.keys.iter().any(|key| key.table.contains(&column) && key.columns.iter().all(|column| same(*column)))
    }

    /// Finds a column by name; an error if the name is ambiguous.
    pub fn find(&self, table: Option<&str>, name: &str) -> Result<Option<&Named>, Error> {
        count_visits(self.columns.len());
        let mut found = self.columns.iter().filter(|column| {
            column.name == name
                && match table {
                    Some(table) => column.table == table,
                    None => !column.merged || column.is_table_oid(),
                }
        });
        let first = found.next();
        if let (Some(first), Some(second)) = (first, found.next()) {
            let error = Error::new(SqlState::AMBIGUOUS_COLUMN, format!("column {name:?} is ambiguous"));
            return Err(if first.table == second.table {
                error
            } else {
                error.with_hint(format!("write {:?}.{name:?} or {:?}.{name:?}", first.table, second.table))
            });
        }
        Ok(first)
    }

    pub fn resolve(&self, table: Option<&str>, name: &str) -> Result<Option<Typed>, Error> {
        Ok(self.find(table, name)?.map(|column| column.typed(Expr::Column(column.position))))
    }
}

/// Finds a column in the enclosing queries, from the inside out.
pub(super) fn resolve_outer(context: Context<'_>, table: Option<&str>, name: &str) -> Result<Option<Typed>, Error> {
    let (mut level, mut outer) = (1, context.outer);
    while let Some(Outer { scope, outer: next, .. }) = outer {
        if let Some(column) = scope.find(table, name)? {
            let expr = Expr::Outer { level, column: column.position };
            return Ok(Some(column.typed(expr)));
        }
        (level, outer) = (level + 1, *next);
    }
    Ok(None)
}

/// The columns of `table.*`, and how many levels out the table is.
pub(super) fn table_columns<'s>(
    scope: &'s Scope,
    context: Context<'s>,
    table: &str,
) -> Result<(usize, Vec<&'s Named>), Error> {
    let (mut level, mut here, mut outer) = (0, scope, context.outer);
    loop {
        count_visits(here.columns.len());
        let columns: Vec<&Named> =
            here.columns.iter().filter(|column| column.table == table && !column.is_table_oid()).collect();
        if !columns.is_empty() {
            return Ok((level, columns));
        }
        let Some(Outer { scope: next, outer: further, .. }) = outer else {
            return Err(undefined(scope, context, Some(table), "*"));
        };
        (level, here, outer) = (level + 1, next, *further);
    }
}

/// The error for an unknown column or table. It suggests the most similar name that is visible.
pub(super) fn undefined(scope: &Scope, context: Context<'_>, table: Option<&str>, name: &str) -> Error {
    let mut scopes = vec![scope];
    let mut outer = context.outer;
    while let Some(Outer { scope, outer: next, .. }) = outer {
        scopes.push(scope);
        outer = *next;
    }
    let columns = || scopes.iter().flat_map(|scope| &scope.columns);
    if let Some(table) = table
        && !columns().any(|column| column.table == table)
    {
        let message = format!("there is no table {table:?} in this query");
        let error = Error::new(SqlState::UNDEFINED_TABLE, message);
        return match nearest(table, columns().map(|column| column.table.as_str())) {
            Some(nearest) => error.with_hint(format!("did you mean {nearest:?}?")),
            None => error,
        };
    }
    let candidates = columns().filter(|column| table.is_none_or(|table| column.table == table));
    let message = match table {
        Some(table) => format!("table {table:?} has no column {name:?}"),
        None => format!("there is no column {name:?}"),
    };
    let error = Error::new(SqlState::UNDEFINED_COLUMN, message);
    match nearest(name, candidates.map(|column| column.name.as_str())) {
        Some(nearest) => error.with_hint(format!("did you mean {nearest:?}?")),
        None => error,
    }
}
