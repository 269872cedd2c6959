//! Tables that take their columns from elsewhere: LIKE, CREATE TABLE AS, and materialized views.
//!
//! A materialized view is a table that remembers its query. REFRESH replaces all its rows in a transaction, so readers never
//! wait for it.

use super::create::push_column;
use super::{Change, Result};
use crate::algebra::Node;
use crate::binder::{self, Binder, Query};
use crate::cache::usage::{AccessPath, Counts};
use crate::catalog::{Object, View, put_table};
use crate::dml::check_row;
use crate::error::{Error, SqlState};
use crate::executor::Spool;
use crate::executor::output::Output;
use crate::locking::claim_table;
use crate::optimizer::{Facts, optimize};
use crate::schema::sequence::Sequence;
use crate::schema::{Column, IndexColumn, Materialized, Modifiers, Table};
use crate::syntax::ast::SequenceOption::{Cache, Cycle, Increment, Max, Min, Start};
use crate::syntax::ast::{CreateTable, Like, Name, Rows};
use crate::types::{DataType, Value};
use engine_mvcc::locks::Mode;

impl Change<'_> {
    /// Returns the table that LIKE names.
    pub(super) fn copy_columns(&mut self, like: &Like, table: &mut Table) -> Result<Table> {
        let (model, includes) = (self.table(&like.table)?, |part| like.includes.contains(&part));
        let comments = self.catalog().properties(model.id)?.comments;
        for (from, mut column) in model.columns.iter().cloned().enumerate().filter(|(_, column)| !column.dropped) {
            let identity = column.details.identity.take();
            column.default.take_if(|_| identity.is_some() || !includes("DEFAULTS"));
            let position = push_column(table, column)?;
            if identity.is_some() && includes("IDENTITY") {
                let options = self.catalog().owned(&model, Some(from))?.into_iter().flat_map(
                    |Sequence { start, steps, cache, .. }| {
                        [
                            Start(start),
                            Increment(steps.increment),
                            Min(Some(steps.min)),
                            Max(Some(steps.max)),
                            Cycle(steps.cycles),
                            Cache(cache),
                        ]
                    },
                );
                self.add_sequence(table, position, identity, &options.collect::<Vec<_>>())?;
            }
            table.extras.generated.extend(
                model
                    .extras
                    .generated
                    .get(&from)
                    .filter(|_| includes("GENERATED"))
                    .map(|text| (position, text.clone())),
            );
            if let Some(text) = comments.get(&Some(from)).filter(|_| includes("COMMENTS")) {
                self.change_properties(table.id, |own| _ = own.comments.insert(Some(position), text.clone()))?;
            }
        }
        Ok(model)
    }

    pub(super) fn copy_constraints(&mut self, like: &Like, model: &Table, table: &mut Table) -> Result<()> {
        if like.includes.contains(&"CONSTRAINTS") {
            table.checks.extend_from_slice(&model.checks);
            // A check may name its table.
            self.target(table)?;
        }
        if !like.includes.contains(&"INDEXES") {
            return Ok(());
        }
        if !model.primary_key.is_empty() {
            self.set_primary_key(
                table,
                None,
                &model.primary_key.iter().map(|&at| model.columns[at].name.clone()).collect::<Vec<_>>(),
                &[],
            )?;
        }
        for index in &model.indexes {
            let mut columns = Vec::new();
            // The condition of a partial index comes last, and must be evaluated first.
            for by in index.columns.iter().rev() {
                let from = &model.columns[by.column];
                let column = if from.dropped {
                    self.hide(table, &model.extras.generated[&by.column])
                } else {
                    table.column_position(&from.name)
                }?;
                columns.insert(0, IndexColumn { column, ..*by });
            }
            let named: Vec<usize> =
                columns.iter().map(|by| by.column).filter(|&at| !table.columns[at].dropped).collect();
            let name = self.free_name(table, &named, if index.constraint { "key" } else { "idx" })?;
            let mut options = model.options(&index.name).clone();
            options.included = options
                .included
                .iter()
                .map(|&at| table.column_position(&model.columns[at].name))
                .collect::<Result<_>>()?;
            *table.options_mut(&name) = options;
            self.add_index(table, &name, columns, index.unique, index.constraint)?;
        }
        Ok(())
    }

    /// CREATE TABLE AS, or CREATE MATERIALIZED VIEW.
    pub(super) fn create_from(&mut self, create: &CreateTable, rows: &Rows) -> Result<Output> {
        let mut tag = if rows.text.is_some() { "CREATE MATERIALIZED VIEW" } else { "CREATE TABLE AS" }.to_string();
        if create.if_not_exists && self.object(&create.name.resolved())?.is_some() {
            self.skip_existing("relation", &create.name.name);
            return Ok(Output::Define { tag });
        }
        let mut table = self.new_table(create)?;
        let catalog = self.session();
        let outputs = self.binder(&catalog).query(&rows.query)?.columns;
        if rows.columns.len() > outputs.len() {
            return Err(
                Error::new(SqlState::SYNTAX_ERROR, "there are more column names than the query has columns").into()
            );
        }
        for (position, output) in outputs.iter().enumerate() {
            let name = rows.columns.get(position).unwrap_or(&output.name).clone();
            push_column(&mut table, Column { name, ..column_for(output)? })?;
        }
        if let Some(text) = &rows.text {
            let view =
                Materialized { query: self.qualify_query(text)?, shapes: Vec::new(), is_populated: rows.with_data };
            table.extras.view.insert(view).set_relations(&catalog.shapes());
        }
        if rows.with_data {
            tag = format!("SELECT {}", self.insert_all(&table, |binder| binder.query(&rows.query))?);
        }
        put_table(self.txn, table).map(|()| Output::Define { tag })
    }

    pub(super) fn refresh(&mut self, mut name: Name, with_data: bool) -> Result<()> {
        self.find(&mut name, None)?;
        let mut table = self.table(&name)?;
        let view = View::of(&Object::Table(table.clone())).ok_or_else(|| {
            Error::new(SqlState::WRONG_OBJECT_TYPE, format!("{:?} is not a materialized view", name.resolved()))
        })?;
        claim_table(self.txn, &table, Mode::Exclusive);
        let before = table.clone();
        // A table may have a longer or more precise column by now, whose values must not be cut.
        for (column, output) in table.columns.iter_mut().zip(self.bind(|binder| binder.view(&view))?.columns) {
            let now = column_for(&output)?;
            if Modifiers::of_column(column) != Modifiers::default() && now.datatype == column.datatype {
                (column.max_length, column.details) = (now.max_length, now.details);
            }
        }
        // Retiring the rows would change the definition, and readers would wait for that.
        self.delete_rows(&table)?;
        if with_data {
            self.as_owner_of(table.id, |change| change.insert_all(&table, |binder| binder.view(&view)))?;
        }
        table.extras.view.as_mut().expect("it is a materialized view").is_populated = with_data;
        if table == before { Ok(()) } else { put_table(self.txn, table) }
    }

    /// Inserts the rows of a query, and returns their number.
    fn insert_all(&mut self, table: &Table, bind: impl FnOnce(&Binder<'_>) -> Result<Query>) -> Result<usize> {
        let (mut target, node, mut count) = (self.target(table)?, self.plan(bind)?, 0);
        // The only checks are those of domains. Their values have passed them, except for the NULLs of outer joins.
        target.checks.clear();
        let rows = Spool::of(&node, &self.context())?.rows();
        for row in rows {
            let mut values = row?.into_iter();
            let row = table
                .columns
                .iter()
                .map(|column| values.next().filter(|_| !column.dropped).unwrap_or(Value::Null).cast(column.datatype));
            let row = check_row(&target, row.collect::<std::result::Result<_, _>>()?, || self.context())?;
            self.insert(table, &row)?;
            count += 1;
        }
        if let Some(ledger) = self.environment.ledger() {
            ledger.add((table.id, AccessPath::Table), Counts { inserted: count as u64, ..Counts::default() });
        }
        Ok(count)
    }

    fn plan(&self, bind: impl FnOnce(&Binder<'_>) -> Result<Query>) -> Result<Node> {
        let (catalog, variables) = (self.session(), self.environment.variables.cloned().unwrap_or_default());
        let facts = Facts::within(&catalog, self.environment);
        let node = optimize(bind(&self.binder(&catalog).with_variables(&variables))?.node, &facts);
        facts.into_failure().map_or(Ok(node), Err)
    }
}

/// The column for an output of a query, with its length, its precision and its domain.
fn column_for(output: &binder::Output) -> Result<Column> {
    let mut column = output.stored();
    match column.datatype.element() {
        DataType::Record => return Err(Error::unsupported("a column of row values").into()),
        DataType::Char(length @ 1..) => column.max_length = Some(length.into()),
        _ => {}
    }
    Ok(column)
}
