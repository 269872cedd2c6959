//! Connects the binder with the system tables: it reads them, and tells them what stored texts mean.

use std::cell::{Cell, OnceCell};
use std::sync::Arc;

use super::trigger::old_and_new;
use super::{Binder, Context, Output, Result, Scope, Text};
use crate::catalog::{Listing, Mention};
use crate::error::Failure;
use crate::names::QualifiedName;
use crate::parse::{parse_expression, parse_query};
use crate::schema::{Column, Table};

/// What binding tells of a stored text. With an error, it has only the mentions before that.
#[derive(Default)]
pub(crate) struct Described {
    pub mentions: Vec<Mention>,
    /// The numbers of the routines that it calls, also through views.
    pub routines: Vec<u32>,
    /// The positions of the columns that an expression reads.
    pub reads: Vec<usize>,
    /// The columns that a query returns.
    pub columns: Vec<Column>,
}

impl Binder<'_> {
    /// What the system tables and their functions show. It is read once for each statement.
    pub(super) fn listing(&self) -> Result<Arc<Listing>> {
        self.momentary.set(true);
        let listing = match self.listing.get() {
            Some(listing) => Arc::clone(listing),
            None => Arc::new(Listing::new(self.catalog, self.functions, self.variables)?),
        };
        listing.use_at(self.depth.get());
        Ok(Arc::clone(self.listing.get_or_init(|| listing)))
    }

    /// Binds a stored text, from a depth of nesting on.
    pub fn describe(self, text: &str, kind: Text<'_>, depth: usize) -> Result<Described> {
        // A view of system tables has the same types if these are empty.
        let binder = Self { depth: Cell::new(depth), listing: OnceCell::from(Arc::default()), ..self };
        let mut described = Described::default();
        binder.catalog.mentions.replace(Some(Vec::new()));
        let bound = match kind {
            Text::Expression(table) => binder.read_by(text, table).map(|reads| described.reads = reads),
            Text::Query(shapes) => binder.returned_by(text, shapes).map(|columns| described.columns = columns),
        };
        described.mentions = binder.catalog.mentions.take().unwrap_or_default();
        described.routines = binder.uses.routines.take();

        match bound {
            Ok(()) | Err(Failure::Sql(_)) => Ok(described),
            Err(failure) => Err(failure),
        }
    }

    fn read_by(&self, text: &str, table: &Table) -> Result<Vec<usize>> {
        let (mut scope, mut reads) = (Scope::of_table(table, table.bare_name()), Vec::new());
        // It may be the condition of a trigger.
        if !table.extras.triggers.is_empty() {
            scope.append(old_and_new(table), table.columns.len());
        }
        let bound = self.scoped(&scope, Context::default(), "").bind(&parse_expression(text)?)?;
        bound.expr.for_each_column(&mut |at| {
            if at < table.columns.len() && !reads.contains(&at) {
                reads.push(at);
            }
        });
        Ok(reads)
    }

    fn returned_by(&self, text: &str, shapes: &[(QualifiedName, usize)]) -> Result<Vec<Column>> {
        let context = Context { shapes: Some(shapes), ..Context::default() };
        let columns = self.bind_query(&parse_query(text)?, context)?.columns;
        // The dialect of the library shows the columns of a view without modifiers.
        let plain = |column: Column| Column::new(&column.name, column.datatype);
        Ok(columns
            .iter()
            .map(Output::stored)
            .map(|column| if self.is_postgres() { column } else { plain(column) })
            .collect())
    }
}
