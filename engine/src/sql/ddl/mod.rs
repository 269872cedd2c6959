//! Schema changes: CREATE, DROP, ALTER and TRUNCATE, and ANALYZE.
//!
//! A schema change consists of ordinary writes, so it commits or fails with its transaction. It writes the definition
//! of the table, which every statement on the table reads with validation. Where it depends on the rows, it reads all
//! of them with validation. It therefore conflicts with every concurrent transaction on the table, and one of the two
//! waits, or fails if it takes no locks.

mod alter;
mod create;
mod drop;
mod index;
mod sequence;
mod types;

use std::ops::Bound;

use super::ast::{self, Node};
use super::binder::{Binder, Target};
use super::catalog::{Catalog, Object, Statistics};
use super::error::{Error, Failure, SqlState};
use super::executor::Context;
use super::output::Output;
use super::plan::Environment;
use super::schema::Table;
use crate::mvcc::{Read, Transaction};
use crate::storage::{KeyRange, Pair};

knob! {
    /// How many bytes of rows or index entries a schema change reads at once.
    PART = "ddl.memory", 8 << 20, at least 0
}

type Result<T> = std::result::Result<T, Failure>;

pub(super) fn execute(node: &Node, txn: &mut dyn Transaction, environment: Environment<'_>) -> Result<Output> {
    let mut change = Change { txn, environment };
    match node {
        Node::CreateTable(create) => change.create_table(create)?,
        Node::CreateIndex(create) => change.create_index(create)?,
        Node::CreateView(create) => change.create_view(create)?,
        Node::Drop(drop) => change.drop(drop)?,
        Node::AlterTable(alter) => change.alter_table(alter)?,
        Node::Define(definition) => change.define(definition)?,
        Node::Truncate(truncate) => change.truncate(truncate)?,
        Node::Analyze(tables) => change.analyze(tables)?,
        other => unreachable!("{other:?} changes no schema"),
    }
    Ok(match node {
        Node::CreateTable(_) => Output::CreateTable,
        Node::CreateIndex(_) => Output::CreateIndex,
        Node::CreateView(_) => Output::CreateView,
        Node::Drop(drop) => match drop.what {
            ast::DropKind::Table => Output::DropTable,
            ast::DropKind::Index => Output::DropIndex,
            ast::DropKind::View => Output::DropView,
            other => Output::Define { tag: format!("DROP {other:?}").to_uppercase() },
        },
        Node::Define(definition) => Output::Define { tag: definition.tag.into() },
        Node::AlterTable(_) => Output::AlterTable,
        Node::Truncate(_) => Output::Truncate,
        _ => Output::Analyze,
    })
}

/// A schema change within its transaction.
struct Change<'a> {
    txn: &'a mut dyn Transaction,
    environment: Environment<'a>,
}

impl Change<'_> {
    fn catalog(&self) -> Catalog<'_> {
        Catalog::new(&*self.txn)
    }

    fn bind<T>(&self, f: impl FnOnce(&Binder<'_>) -> Result<T>) -> Result<T> {
        let catalog = self.catalog();
        f(&self.binder(&catalog))
    }

    fn binder<'b>(&'b self, catalog: &'b Catalog<'b>) -> Binder<'b> {
        Binder::new(catalog, self.environment.functions, &[]).with_dialect(self.environment.dialect())
    }

    fn context(&self) -> Context<'_> {
        self.environment.context(&*self.txn, &[])
    }

    /// A copy of the table's definition, to be changed and stored again.
    fn table(&self, name: &ast::Name) -> Result<Table> {
        Ok(Table::clone(&*self.catalog().must_table(name)?))
    }

    fn table_named(&self, name: &str) -> Result<Table> {
        let name = ast::Name { schema: None, name: name.to_string(), position: ast::Position::default() };
        self.table(&name)
    }

    fn object(&self, name: &str) -> Result<Option<Object>> {
        self.catalog().object(name)
    }

    /// Fails if an object has the name.
    fn must_be_free(&self, name: &ast::Name) -> Result<()> {
        let Some(what) = self.object(&name.name)?.as_ref().map(Object::kind) else { return Ok(()) };
        let error = Error::new(SqlState::DUPLICATE_TABLE, format!("{what} {:?} already exists", name.name));
        Err(error.at(name.position.0).into())
    }

    /// An unused name for an index or constraint: the parts joined by underscores, and a number if that name is
    /// taken.
    fn free_name(&self, table: &Table, columns: &[usize], suffix: &str) -> Result<String> {
        let mut parts = vec![table.name.as_str()];
        parts.extend(columns.iter().map(|&column| table.columns[column].name.as_str()));
        parts.push(suffix);
        // Leaves room for a number within the maximum length of a name.
        let name: String = parts.join("_").chars().take(100).collect();
        let mut candidate = name.clone();
        let mut number = 0;
        while self.object(&candidate)?.is_some() || constraint_exists(table, &candidate) {
            number += 1;
            candidate = format!("{name}{number}");
        }
        Ok(candidate)
    }

    /// The table with its bound CHECK constraints.
    fn target(&self, table: &Table) -> Result<Target> {
        self.bind(|binder| binder.target(std::sync::Arc::new(table.clone())))
    }

    /// Deletes all keys in a range.
    fn clear(&mut self, range: KeyRange) -> Result<()> {
        self.for_each_pair(range, |txn, (key, _)| Ok(txn.delete(key)?))
    }

    /// Reads a range in parts, and lets `write` use the transaction in between. It must not add keys to the range.
    fn for_each_pair(
        &mut self,
        (mut start, end): KeyRange,
        mut write: impl FnMut(&mut dyn Transaction, Pair) -> Result<()>,
    ) -> Result<()> {
        let most = PART.get();
        loop {
            let (mut pairs, mut size) = (Vec::new(), 0);
            // Validated at commit, so that a concurrent insert into the range is not missed.
            for pair in self.txn.scan((start, end.clone()), Read::Constraint)? {
                let (key, value) = pair?;
                size += size_of::<Pair>() + key.len() + value.len();
                pairs.push((key, value));
                if size > most {
                    break;
                }
            }
            let last = pairs.last().filter(|_| size > most).map(|(key, _)| key.clone());
            pairs.into_iter().try_for_each(|pair| write(self.txn, pair))?;
            let Some(last) = last else { return Ok(()) };
            start = Bound::Excluded(last);
        }
    }

    fn analyze(&mut self, names: &[ast::Name]) -> Result<()> {
        let tables: Vec<Table> = if names.is_empty() {
            let objects = self.catalog().objects(self.catalog().to_show())?;
            let tables = objects.into_iter().filter_map(|(_, object)| match object {
                Object::Table(table) => Some(table),
                _ => None,
            });
            tables.collect()
        } else {
            names.iter().map(|name| self.table(name)).collect::<Result<_>>()?
        };
        for table in &tables {
            Statistics::collect(self.txn, table)?;
        }
        Ok(())
    }
}

fn constraint_exists(table: &Table, name: &str) -> bool {
    table.checks.iter().any(|check| check.name == name)
        || table.foreign_keys.iter().any(|key| key.name == name)
        || table.indexes.iter().any(|index| index.name == name)
        || super::binder::primary_key_name(table) == name
}
