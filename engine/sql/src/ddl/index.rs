//! CREATE INDEX and DROP INDEX, and the indexes of constraints.

use super::concurrent::built_by;
use super::create::push_column;
use super::{Change, Result};
use crate::algebra;
use crate::catalog::{Object, Progress, put, put_indexes, put_table, remove};
use crate::error::notice::Severity;
use crate::error::{Error, SqlState};
use crate::locking::{Writers, claim_schema, claim_table, unclaimed};
use crate::names::QualifiedName;
use crate::schema::{Column, Index, IndexColumn, Options, Table, Unbuilt};
use crate::syntax::ast::{self, Expr};
use crate::types::DataType;
use engine_mvcc::locks::Mode;

/// Fails unless a table has an index or a primary key of this name.
pub(super) fn must_have_index(table: &Table, name: &str) -> Result<()> {
    let is_primary = !table.primary_key.is_empty() && table.primary_key_name() == name;
    if is_primary || table.all_indexes().any(|index| index.name == name) {
        return Ok(());
    }
    let message = format!("table {:?} has no index {name:?}", table.qualified_name());
    Err(Error::new(SqlState::UNDEFINED_OBJECT, message).into())
}

/// An index compares as its type does. So a unique one refuses an operator class for which other values are equal.
fn check_equality(class: &str, datatype: DataType) -> Result<()> {
    let agrees = match &*ast::Name::parse(class).name {
        "bpchar_ops" | "bpchar_pattern_ops" => matches!(datatype, DataType::Char(_) | DataType::Padded),
        "citext_ops" | "citext_pattern_ops" => datatype == DataType::CiText,
        "text_ops" | "text_pattern_ops" | "varchar_ops" | "varchar_pattern_ops" => datatype != DataType::CiText,
        _ => true,
    };
    if agrees {
        return Ok(());
    }
    let error = Error::unsupported(format!("the operator class {class} in a unique index on {datatype}"));
    Err(error.with_hint("index a cast to the type whose equality you want").into())
}

impl Change<'_> {
    pub(super) fn create_index(&mut self, create: &ast::CreateIndex) -> Result<()> {
        let mut table = self.table(&create.table)?;
        let builder = self.builder(create);
        if let Some(index) = builder.and_then(|builder| built_by(&table, builder)) {
            return self.continue_index(table, &index);
        }
        claim_table(self.txn, &table, if builder.is_some() { Mode::ShareUpdateExclusive } else { Mode::Share });
        let name = match &create.name {
            Some(name)
                if create.if_not_exists
                    && matches!(self.object(&table.name_of_part(name))?, Some(Object::Index(_))) =>
            {
                if table.indexes.iter().any(|index| index.name == *name && !table.is_finished(index)) {
                    let text = format!("index {name:?} exists already, but is invalid: REINDEX builds it");
                    self.environment.variables().tell(Severity::Warning, text);
                } else {
                    self.skip_existing("relation", name);
                }
                return Ok(());
            }
            Some(name) => name.clone(),
            None => {
                let part = |expr: &Expr| match expr {
                    Expr::Column { name, .. } => name.clone(),
                    Expr::Call(call) if call.name.starts_with(char::is_alphabetic) => call.name.clone(),
                    _ => "expr".into(),
                };
                let parts: Vec<String> =
                    create.keys.iter().map(|((expr, _), _)| part(expr)).chain(create.included.clone()).collect();
                self.free_name_of(&table, &parts.join("_"), "idx")?
            }
        };
        self.check_automatic_limit()?;
        let included = create.included.iter().map(|name| table.column_position(name)).collect::<Result<_>>()?;
        // A foreign key may have the same name, and so shares the options.
        let Options { deferral, is_unvalidated, matches_fully, restricts, .. } = *table.options(&name);
        *table.options_mut(&name) =
            Options { deferral, is_unvalidated, matches_fully, restricts, included, ..create.options.clone() };
        // An entry of a unique index is a single key, which its writers look up in the tree to find conflicts.
        if create.unique && table.options_mut(&name).method.take_if(|method| method == "hash").is_some() {
            self.notice(format!("index {name:?} is a B-tree, because a hash index cannot be unique"));
        }
        let condition = create.condition.as_ref().map(|condition| self.qualify(&table, condition)).transpose()?;
        if let Some((condition, _)) = &condition {
            self.bind(|binder| binder.check(&table, condition))?;
        }
        let condition = condition.map(|(_, text)| text);
        match create.options.method.as_deref() {
            None | Some("hash") => self.as_owner_of(table.id, |change| {
                let columns = change.index_columns(&mut table, create, condition.as_deref())?;
                let index = change.enter_index(&mut table, &name, columns, create.unique, false)?;
                Writers::BesideBuild.fence(change.txn, &table)?;
                if let Some(builder) = builder {
                    return change.begin_index(&mut table, &index, builder);
                }
                Writers::Ordinary.fence(change.txn, &table)?;
                change.load_index(&table, &index)
            })?,
            Some("gin" | "gist" | "spgist" | "brin") if !create.unique => {
                self.record_index(&mut table, &name, create, condition)?;
            }
            Some(method) => return Err(Error::unsupported(format!("this index with the method {method}")).into()),
        }
        self.store_indexes(table)
    }

    /// Stores a table with a new or finished index. The caller has locked the table in a mode that lets readers pass.
    pub(super) fn store_indexes(&mut self, table: Table) -> Result<()> {
        claim_schema(self.txn);
        unclaimed(self.txn, |txn| put_indexes(txn, table))
    }

    /// The keys of a new index, and then its condition. Adds the hidden columns that these need.
    fn index_columns(
        &self,
        table: &mut Table,
        create: &ast::CreateIndex,
        condition: Option<&str>,
    ) -> Result<Vec<IndexColumn>> {
        let guard = condition.map(|text| self.hide(table, text)).transpose()?;
        let mut columns: Vec<IndexColumn> = Vec::with_capacity(create.keys.len());
        for (key, descending) in &create.keys {
            let column = match &key.0 {
                Expr::Column { name, .. } => table.column_position(name)?,
                _ => self.hide(table, &self.qualify(table, key)?.1)?,
            };
            if columns.iter().any(|other| other.column == column) {
                return Err(Error::new(
                    SqlState::DUPLICATE_COLUMN,
                    format!("column {:?} appears twice in the index", table.columns[column].name),
                )
                .into());
            }
            if let Some(class) = create.options.operator_classes.get(&columns.len()).filter(|_| create.unique) {
                check_equality(class, table.columns[column].datatype)?;
            }
            columns.push(IndexColumn { column, descending: *descending });
        }
        columns.extend(guard.map(|column| IndexColumn { column, descending: false }));
        Ok(columns)
    }

    /// Adds a hidden column, and returns its position.
    pub(super) fn hide(&self, table: &mut Table, text: &str) -> Result<usize> {
        let (datatype, _) = self.bind(|binder| binder.immutable(table, text))?;
        if datatype.element() == DataType::Record {
            return Err(Error::unsupported("an index over a row value").into());
        }
        let position = push_column(table, Column { dropped: true, ..Column::new("", datatype) })?;
        table.extras.generated.insert(position, text.into());
        Ok(position)
    }

    fn record_index(
        &mut self,
        table: &mut Table,
        name: &str,
        create: &ast::CreateIndex,
        condition: Option<String>,
    ) -> Result<()> {
        let keys = create.keys.iter().map(|(key, _)| Ok(self.qualify(table, key)?.1)).collect::<Result<Vec<_>>>()?;
        let mut columns = Vec::new();
        for text in keys.iter().chain(&condition) {
            columns.extend(
                self.bind(|binder| binder.immutable(table, text))?
                    .1
                    .into_iter()
                    .map(|column| IndexColumn { column, descending: false }),
            );
        }
        let index = self.new_index(table, name, columns)?;
        table.extras.unbuilt.push(Unbuilt { index, keys, condition });
        self.notice(format!("index {name:?} is recorded but not built: only B-trees speed up queries"));
        Ok(())
    }

    /// Takes the name and a number for an index.
    fn new_index(&mut self, table: &mut Table, name: &str, columns: Vec<IndexColumn>) -> Result<Index> {
        let full = table.name_of_part(name);
        self.must_be_free(&full)?;
        // The table may not be stored yet, so the check above does not find it.
        if full == table.qualified_name() {
            return Err(Error::new(
                SqlState::DUPLICATE_TABLE,
                format!("index {name:?} cannot have the same name as its table"),
            )
            .into());
        }
        put(self.txn, &full, Object::Index(table.qualified_name()))?;
        Ok(Index { id: table.place_index()?, name: name.to_string(), columns, unique: false, constraint: false })
    }

    /// Adds an index, with entries for all existing rows. Fails if it is unique and they are not. The caller stores
    /// the table.
    pub(super) fn add_index(
        &mut self,
        table: &mut Table,
        name: &str,
        columns: Vec<IndexColumn>,
        unique: bool,
        constraint: bool,
    ) -> Result<()> {
        let index = self.enter_index(table, name, columns, unique, constraint)?;
        self.load_index(table, &index)
    }

    /// Adds an index without entries.
    fn enter_index(
        &mut self,
        table: &mut Table,
        name: &str,
        columns: Vec<IndexColumn>,
        unique: bool,
        constraint: bool,
    ) -> Result<Index> {
        let index = Index { unique, constraint, ..self.new_index(table, name, columns)? };
        table.indexes.push(index.clone());
        // LIKE can copy a unique index to which an earlier version has given this method.
        if !unique && table.options(name).method.as_deref() == Some("hash") {
            table.extras.indexing.hashed.insert(index.id);
        }
        let hidden = table.hidden_columns(&index);
        if !hidden.is_empty() && table.options(name).is_partial {
            table.extras.indexing.sparse.insert(index.id);
        }
        // The entries of a row are found by its values. So those are stored that a later statement might compute differently.
        let mut is_repeatable = true;
        for text in hidden.iter().filter_map(|column| table.extras.generated.get(column)) {
            is_repeatable &= self.bind(|binder| binder.is_repeatable(table, text))?;
        }
        if is_repeatable {
            table.extras.indexing.computed.extend(hidden);
        }
        Ok(index)
    }

    /// The generated columns of a table, if an index needs any of them computed.
    pub(super) fn expressions_for(&self, table: &Table, index: &Index) -> Result<Vec<(usize, algebra::Expr)>> {
        if table.hidden_columns(index).is_empty() {
            Ok(Vec::new())
        } else {
            self.bind(|binder| binder.generated(table))
        }
    }

    /// Removes an index, by its position in [`Table::all_indexes`]. The caller stores the table.
    pub(super) fn remove_index(&mut self, table: &mut Table, position: usize) -> Result<()> {
        let index = match position.checked_sub(table.indexes.len()) {
            None => table.indexes.remove(position),
            Some(position) => table.extras.unbuilt.remove(position).index,
        };
        for by in &index.columns {
            if table.columns[by.column].dropped {
                super::alter::retire(table, by.column);
            }
        }
        table.extras.indexing.sparse.remove(&index.id);
        table.extras.indexing.hashed.remove(&index.id);
        if table.extras.indexing.unfinished.remove(&index.id).is_some() {
            Progress::remove(self.txn, table, index.id)?;
        }
        self.discard_index(table, &index)?;
        remove(self.txn, &table.name_of_part(&index.name))
    }

    pub(super) fn drop_index(&mut self, name: &ast::Name, if_exists: bool, cascade: bool) -> Result<()> {
        let table = match self.object(&name.resolved())? {
            Some(Object::Index(table)) => table,
            Some(_) => {
                let message = format!("{:?} is not an index", name.resolved());
                return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(name.position.0).into());
            }
            None if if_exists => {
                self.skip_missing("index", &name.name);
                return Ok(());
            }
            None => {
                let message = format!("there is no index {:?}", name.resolved());
                return Err(Error::new(SqlState::UNDEFINED_OBJECT, message).at(name.position.0).into());
            }
        };
        let mut table = self.table_named(&table)?;
        let position = table.all_indexes().position(|index| index.name == name.name).ok_or_else(|| {
            let message = format!("table {:?} does not have its index {:?}", table.qualified_name(), name.resolved());
            Error::new(SqlState::INTERNAL_ERROR, message)
        })?;
        if table.indexes.get(position).is_some_and(|index| index.constraint) {
            let message = format!(
                "index {:?} belongs to a UNIQUE constraint of table {:?}",
                name.resolved(),
                table.qualified_name()
            );
            let error = Error::new(SqlState::DEPENDENT_OBJECTS, message);
            return Err(error.with_hint("use ALTER TABLE ... DROP CONSTRAINT").into());
        }
        self.release_key(&mut table, position, cascade)?;
        self.remove_index(&mut table, position)?;
        put_table(self.txn, table)
    }

    /// Drops the foreign keys that need an index of [`Table::all_indexes`]; without `cascade`, fails if there are any.
    pub(super) fn release_key(&mut self, table: &mut Table, position: usize, cascade: bool) -> Result<()> {
        let Some(columns) = table.indexes.get(position).map(super::rows::columns) else { return Ok(()) };
        match self.check_referenced(table, position) {
            Err(failure) if cascade && failure.is(SqlState::DEPENDENT_OBJECTS) => self.drop_references(table, &columns),
            other => other,
        }
    }

    /// Fails if a foreign key needs this unique index, because no other key of the table has the same columns.
    pub(super) fn check_referenced(&self, table: &Table, position: usize) -> Result<()> {
        let columns = |index: &Index| {
            let mut columns: Vec<usize> = index.columns.iter().map(|by| by.column).collect();
            columns.sort_unstable();
            columns
        };
        let wanted = columns(&table.indexes[position]);
        let mut primary = table.primary_key.clone();
        primary.sort_unstable();
        let others =
            table.indexes.iter().enumerate().filter(|(other, index)| *other != position && table.is_key(index));
        // Another key with the same columns can serve the foreign keys instead.
        if !table.is_key(&table.indexes[position])
            || primary == wanted
            || others.into_iter().any(|(_, index)| columns(index) == wanted)
        {
            return Ok(());
        }
        for (child, key) in self.references_to(table)? {
            let mut referenced = key.referenced;
            referenced.sort_unstable();
            if referenced == wanted {
                let name = &table.indexes[position].name;
                let message = format!("the foreign key {:?} of table {child:?} needs index {name:?}", key.name);
                return Err(Error::new(SqlState::DEPENDENT_OBJECTS, message).into());
            }
        }
        Ok(())
    }

    /// The foreign keys that refer to a table, each with the name of its own table.
    pub(super) fn references_to(&self, table: &Table) -> Result<Vec<(QualifiedName, crate::schema::ForeignKey)>> {
        let mut found = Vec::new();
        for name in table.children() {
            let child = if name == table.qualified_name() { table.clone() } else { self.table_named(&name)? };
            let keys = child.foreign_keys.into_iter().filter(|key| key.table == table.name);
            found.extend(keys.map(|key| (name.clone(), key)));
        }
        Ok(found)
    }
}
