//! Schema changes: CREATE, DROP, ALTER and TRUNCATE, and ANALYZE.
//!
//! A schema change consists of ordinary writes, so it commits or fails with its transaction. It writes the definition
//! of the table, which every statement on the table reads with validation. Where it depends on the rows, it reads all
//! of them with validation. It therefore conflicts with every concurrent transaction on the table, and one of the two
//! waits, or fails if it takes no locks. CREATE INDEX spares readers, and with [CONCURRENTLY](concurrent) writers too.

mod alter;
pub(crate) mod automatic;
mod bodies;
pub(crate) mod concurrent;
mod constraints;
mod copy;
mod create;
mod defaults;
mod drop;
pub(crate) mod estimate;
mod index;
mod literals;
mod manage;
mod namesakes;
mod passes;
mod password;
mod policy;
mod policy_texts;
mod reindex;
mod rename;
mod resolve;
mod roles;
mod routine;
mod rows;
mod schema_objects;
mod sequence;
mod skipped;
mod system;
mod texts;
mod trigger;
mod types;
mod vacuum;
mod views;

use crate::binder::{Binder, Target};
use crate::catalog::{Catalog, Object, Properties, Statistics, next_table, remove};
use crate::dml::deferred::{self, Note};
use crate::dml::hidden;
use crate::error::panics::catch_panic;
use crate::error::{Error, Failure, SqlState};
use crate::executor::Context;
use crate::executor::output::Output;
use crate::functions::Registry;
use crate::functions::environment::Environment;
use crate::names::QualifiedName;
use crate::schema::Table;
use crate::settings::Options;
use crate::syntax::ast::{self, Node};
use crate::types::Dialect;
use engine_mvcc::Transaction;

knob! {
    /// How many bytes of keys a schema change sorts or deletes at once.
    PART = "ddl.memory", 8 << 20, at least 0
}

type Result<T> = std::result::Result<T, Failure>;

pub(crate) fn execute(node: &Node, txn: &mut dyn Transaction, environment: Environment<'_>) -> Result<Output> {
    let mut change = Change { txn, environment };
    let node = &change.resolve(node.clone())?;
    match node {
        Node::Routine(statement) => return change.change_routine(statement),
        Node::Manage(statement) => return change.manage(statement),
        Node::CreateTable(create @ ast::CreateTable { rows: Some(rows), .. }) => {
            return change.create_from(create, rows);
        }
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
            ast::ObjectKind::Table => Output::DropTable,
            ast::ObjectKind::Index => Output::DropIndex,
            ast::ObjectKind::View => Output::DropView,
            other => Output::Define { tag: format!("DROP {}", other.words()) },
        },
        Node::Define(definition) => Output::Define { tag: definition.tag.into() },
        Node::AlterTable(_) => Output::AlterTable,
        Node::Truncate(_) => Output::Truncate,
        _ => Output::Analyze,
    })
}

/// Does what a transaction has noted for its end.
pub fn before_commit(txn: &mut dyn Transaction) -> Result<()> {
    catch_panic(|| {
        deferred::check(&[], txn)?;
        for at in 0..txn.notes().len() {
            let note = Note::read(&txn.notes()[at])?;
            if let Some(Note::Drop(table)) = note {
                drop_at_commit(table, txn)?;
            }
        }
        Ok(())
    })
}

/// ON COMMIT DROP.
fn drop_at_commit(table: u32, txn: &mut dyn Transaction) -> Result<()> {
    let (functions, options) = (&Registry::default(), Options::default());
    let mut change =
        Change { txn, environment: Environment { functions, options, variables: None, spill: None, clock: None } };
    change.drop_all(&|_, object| object.id() == Some(table))
}

/// A schema change within its transaction.
struct Change<'a> {
    txn: &'a mut dyn Transaction,
    environment: Environment<'a>,
}

impl Change<'_> {
    /// The catalog with the search path and the user of the session.
    fn session(&self) -> Catalog<'_> {
        Catalog::of_session(&*self.txn, self.environment.variables)
    }

    /// Does a part of the change as the owner of a table. The owner's routines must not get the rights of a superuser who only
    /// maintains the table.
    fn as_owner_of<T>(&mut self, table: u32, part: impl FnOnce(&mut Change<'_>) -> Result<T>) -> Result<T> {
        let variables = self.environment.variables_of(self.catalog().properties(table)?.owner);
        part(&mut Change {
            txn: self.txn,
            environment: Environment { variables: Some(&variables), ..self.environment },
        })
    }

    fn notice(&self, text: String) {
        if let Some(variables) = self.environment.variables {
            variables.notice(text);
        }
    }

    fn is_postgres(&self) -> bool {
        self.environment.dialect() == Dialect::Postgres
    }

    /// The number for a new object, which belongs to the user.
    fn new_id(&mut self) -> Result<u32> {
        let (id, owner) = (next_table(self.txn)?, self.session().user()?.id);
        self.session().begin_usage(id)?;
        if owner != 0 {
            Properties { owner, ..Properties::default() }.put(id, self.txn)?;
        }
        Ok(id)
    }

    /// Removes an object with its properties.
    fn erase(&mut self, name: &QualifiedName) -> Result<()> {
        if let Some(id) = self.object(name)?.as_ref().and_then(Object::id) {
            self.change_properties(id, |properties| *properties = Properties::default())?;
        }
        remove(self.txn, name)
    }

    fn change_properties(&mut self, id: u32, change: impl FnOnce(&mut Properties)) -> Result<()> {
        let old = self.catalog().properties(id)?;
        let mut new = old.clone();
        change(&mut new);
        if new == old { Ok(()) } else { new.put(id, self.txn) }
    }

    /// The catalog for names that are resolved.
    fn catalog(&self) -> Catalog<'_> {
        Catalog::new(&*self.txn)
    }

    fn bind<T>(&self, f: impl FnOnce(&Binder<'_>) -> Result<T>) -> Result<T> {
        let catalog = self.session();
        f(&self.binder(&catalog))
    }

    fn binder<'b>(&'b self, catalog: &'b Catalog<'b>) -> Binder<'b> {
        Binder::within(catalog, self.environment, &[]).with_dialect(self.environment.dialect())
    }

    fn context(&self) -> Context<'_> {
        self.environment.context(&*self.txn, &[])
    }

    /// A copy of the table's definition, to be changed and stored again.
    fn table(&self, name: &ast::Name) -> Result<Table> {
        Ok(Table::clone(&*self.catalog().must_table(name)?))
    }

    fn table_named(&self, name: &QualifiedName) -> Result<Table> {
        self.table(&ast::Name::of(name))
    }

    fn object(&self, name: &QualifiedName) -> Result<Option<Object>> {
        self.catalog().object(name)
    }

    /// Fails if an object has the name.
    fn must_be_free(&self, name: &QualifiedName) -> Result<()> {
        let Some(what) = self.object(name)?.as_ref().map(Object::kind) else { return Ok(()) };
        let state = match what {
            "type" | "domain" => SqlState::DUPLICATE_OBJECT,
            "function" => SqlState::DUPLICATE_FUNCTION,
            _ => SqlState::DUPLICATE_TABLE,
        };
        Err(Error::new(state, format!("{what} {name:?} already exists")).into())
    }

    /// Like [`Change::must_be_free`], for a name in the statement.
    fn must_be_new(&self, name: &ast::Name) -> Result<()> {
        self.must_be_free(&name.resolved()).map_err(|failure| failure.at(name.position.0))
    }

    /// An unused name for an index or constraint: the parts joined by underscores, and a number if that name is
    /// taken.
    fn free_name(&self, table: &Table, columns: &[usize], suffix: &str) -> Result<String> {
        let columns: Vec<&str> = columns.iter().map(|&column| table.columns[column].name.as_str()).collect();
        self.free_name_of(table, &columns.join("_"), suffix)
    }

    fn free_name_of(&self, table: &Table, columns: &str, suffix: &str) -> Result<String> {
        let (mut number, namesakes) = (0, self.former_namesakes(table)?);
        loop {
            let digits = if number == 0 { String::new() } else { number.to_string() };
            let mut parts = [table.bare_name(), columns, suffix].map(String::from);
            // Migrations name constraints as PostgreSQL shortens them.
            while self.is_postgres() && parts.concat().len() + digits.len() + usize::from(!columns.is_empty()) > 62 {
                parts[usize::from(parts[0].len() <= parts[1].len())].pop();
            }
            let parts: Vec<_> = parts.into_iter().filter(|part| !part.is_empty()).collect();
            // Leaves room for a number within the maximum length of a name.
            let name = parts.join("_").chars().take(100).collect::<String>() + &digits;
            if !self.is_taken(table, &name)? && !namesakes.iter().chain([table]).any(|table| table.has_part(&name)) {
                return Ok(name);
            }
            number += 1;
        }
    }

    /// The renamed tables that once had the name of this one, as far as their primary keys tell. Their constraints still have
    /// names such as `t_a_fkey`, which PostgreSQL does not generate again.
    fn former_namesakes(&self, table: &Table) -> Result<Vec<Table>> {
        let (mut found, first) = (Vec::new(), format!("{}_pkey", table.bare_name()));
        let mut key = first.clone();
        while let Some(other) = self.catalog().table_of_key(&table.name_of_part(&key))? {
            found.push(other);
            key = format!("{first}{}", found.len());
        }
        found.retain(|other| other.id != table.id);
        Ok(found)
    }

    /// Whether a name is in use in the table's schema, by an object or by another table's primary key. A renamed table keeps
    /// the name of its key.
    fn is_taken(&self, table: &Table, name: &str) -> Result<bool> {
        let name = table.name_of_part(name);
        Ok(self.object(&name)?.is_some()
            || self.catalog().table_of_key(&name)?.is_some_and(|other| other.id != table.id))
    }

    /// The table with its bound CHECK constraints.
    fn target(&self, table: &Table) -> Result<Target> {
        self.bind(|binder| binder.target(std::sync::Arc::new(table.clone())))
    }

    /// Like [`Change::target`], for rows that are stored already.
    fn validated(&self, table: &Table) -> Result<Target> {
        let mut target = self.target(table)?;
        target.checks.retain(|check| !check.is_unvalidated || check.rule.of_table().is_none());
        if target.checks.iter().any(|check| check.is_unvalidated)
            && let Some(Object::Table(stored)) = self.object(&table.qualified_name())?
        {
            let domain = |table: &Table, column: usize| table.columns.get(column)?.details.domain.clone();
            target.checks.retain(|check| !check.spares(|column| domain(&stored, column) == domain(table, column)));
        }
        Ok(target)
    }

    fn analyze(&mut self, names: &[ast::Name]) -> Result<()> {
        for name in names {
            let table = &self.table(name)?;
            self.statistics(table)?.put(self.txn, table.id)?;
        }
        Ok(())
    }

    /// Rows that are older than an index need the values of its expressions, which are the owner's code.
    fn statistics(&mut self, table: &Table) -> Result<Statistics> {
        if table.extras.indexing.computed.is_empty() {
            return self.examine(table);
        }
        self.as_owner_of(table.id, |change| change.examine(table))
    }

    fn examine(&self, table: &Table) -> Result<Statistics> {
        let (computed, context) = (self.bind(|binder| binder.computed(table))?, self.context());
        let complete = |row: &mut _| hidden::complete(table, &computed, row, &context);
        Statistics::of(&*self.txn, table, |length| context.count_row(length), complete)
    }
}
