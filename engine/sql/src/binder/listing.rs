//! Connects the binder with the system tables: it reads them, and tells them what stored texts mean.

use std::cell::{Cell, OnceCell};
use std::sync::Arc;

use super::trigger::old_and_new;
use super::{Binder, Output, Query, Result, Scope};
use crate::algebra::{Expr, Node};
use crate::catalog::Catalog;
use crate::functions::sizes::MEASURED_COLUMNS;
use crate::functions::{Function, Registry};
use crate::names::QualifiedName;
use crate::schema::{Column, Row, Table};
use crate::syntax::ast;
use crate::system::{Described, Listing, SystemTable, Text, TextBinder};
use crate::types::Dialect;

/// Binds stored texts for the system tables, with the functions of the statement that reads these tables.
struct StoredTexts {
    functions: Registry,
}

impl TextBinder for StoredTexts {
    fn describe(
        &self,
        catalog: &Catalog<'_>,
        text: &str,
        kind: Text<'_>,
        dialect: Dialect,
        depth: usize,
    ) -> Result<Described> {
        Binder::new(catalog, &self.functions, &[]).with_dialect(dialect).describe(text, kind, depth)
    }
}

impl Binder<'_> {
    /// What the system tables and their functions show. It is read once for each statement.
    pub fn listing(&self) -> Result<Arc<Listing>> {
        self.momentary.set(true);
        let new = || {
            let (natives, is_lazy) = (self.functions.natives(), self.defers_rows.get());
            Listing::new(self.catalog, natives, self.text_binder(), self.variables, is_lazy).map(Arc::new)
        };
        let listing = self.listing.get().cloned().map_or_else(new, Ok)?;
        listing.use_at(self.depth.get());
        Ok(Arc::clone(self.listing.get_or_init(|| listing)))
    }

    /// Like [`Binder::result`], but a system table may have a [placeholder](SystemTable::placeholder) instead of its rows. That is only
    /// possible if the plan [is momentary](Binder::is_momentary).
    pub fn result_with_placeholders(&self, query: &ast::Query) -> Result<Query> {
        self.defers_rows.set(true);
        let result = self.result(query);
        self.defers_rows.set(false);
        result
    }

    pub(super) fn system_rows(&self, table: &SystemTable) -> Result<Vec<Row>> {
        let listing = self.listing()?;
        if self.defers_rows.get() && table.has_lookups() {
            Ok(table.placeholder())
        } else {
            table.rows(&listing, self.catalog)
        }
    }

    /// Fills in the [`MEASURED_COLUMNS`], if a system table has them.
    pub(super) fn with_measured_columns(&self, table: &SystemTable, rows: Node) -> Result<Node> {
        if table.name != "pg_stat_user_tables" {
            return Ok(rows);
        }
        let mut exprs: Vec<Expr> = (0..rows.width()).map(Expr::Column).collect();
        for scalar in MEASURED_COLUMNS {
            let function = Function::Catalog(scalar, self.listing()?);
            let position =
                table.shape().position(|(name, _)| name == function.name()).expect("the view has the column");
            exprs[position] = Expr::Call(function, vec![Expr::Column(0)]);
        }
        Ok(Node::Project { input: Box::new(rows), exprs })
    }

    fn text_binder(&self) -> Box<dyn TextBinder> {
        // A run keeps the plans of its routines. If one of these kept the run, neither would ever be freed.
        Box::new(StoredTexts { functions: self.functions.with_run(None) })
    }

    /// Binds a stored text, from a depth of nesting on.
    fn describe(self, text: &str, kind: Text<'_>, depth: usize) -> Result<Described> {
        // A view of system tables has the same types if these are empty.
        let empty = Listing::empty(self.functions.natives(), Some(self.text_binder()));
        let binder = Self { depth: Cell::new(depth), listing: OnceCell::from(Arc::new(empty)), ..self };
        let mut described = Described::default();
        let examined = binder.noting(text, || {
            match kind {
                Text::Expression(table) => described.reads = binder.read_by(text, table)?,
                Text::Query(shapes) => described.columns = binder.returned_by(text, shapes)?,
                Text::Body(name, routine) => drop(binder.stored_body(text, name, routine)?),
            }
            Ok(None)
        })?;
        Ok(Described {
            mentions: examined.mentions,
            routines: binder.uses.routines.take(),
            probed: binder.uses.probed.take(),
            ..described
        })
    }

    fn read_by(&self, text: &str, table: &Table) -> Result<Vec<usize>> {
        let (mut scope, mut reads) = (Scope::of_table(table, table.bare_name()), Vec::new());
        // It may be the condition of a trigger.
        if !table.extras.triggers.is_empty() {
            scope.append(old_and_new(table), table.columns.len());
        }
        let bound = self.stored_expression(&scope, text)?;
        bound.expr.for_each_column(&mut |at| {
            if at < table.columns.len() && !reads.contains(&at) {
                reads.push(at);
            }
        });
        Ok(reads)
    }

    fn returned_by(&self, text: &str, shapes: &[(QualifiedName, usize)]) -> Result<Vec<Column>> {
        let columns = self.stored_query(text, shapes)?.columns;
        // The dialect of the library shows the columns of a view without modifiers.
        let plain = |column: Column| Column::new(&column.name, column.datatype);
        Ok(columns
            .iter()
            .map(Output::stored)
            .map(|column| if self.is_postgres() { column } else { plain(column) })
            .collect())
    }
}
