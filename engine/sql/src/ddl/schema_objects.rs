//! The objects that follow CREATE SCHEMA, as in `CREATE SCHEMA shop CREATE TABLE item (…) CREATE VIEW cheap AS …`.
//!
//! Each is an ordinary schema change. It runs as the owner of the new schema, and with that schema at the front of the search path.

use super::{Change, Result, execute};
use crate::error::{Error, SqlState};
use crate::functions::environment::Environment;
use crate::names::{TEMPORARY, quote};
use crate::syntax::ast::{CreateTable, Defined, Managed, Name, Node, RoutineAction};

/// The kinds of objects, in the order in which PostgreSQL creates them. So a view can stand before its table.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Sequence,
    Table,
    View,
    Index,
    Trigger,
    Grant,
}

impl Change<'_> {
    pub(super) fn fill_schema(&mut self, schema: &str, owner: Option<&str>, objects: &[Node]) -> Result<()> {
        if objects.is_empty() {
            return Ok(());
        }
        let mut placed = objects.iter().map(|object| place(object.clone(), schema)).collect::<Result<Vec<_>>>()?;
        placed.sort_by_key(|(rank, _)| *rank);
        let mut variables = self.environment.variables().into_owned();
        let lookup = variables.lookup_mut();
        lookup.search_path = format!("{}, {}", quote::name(schema), lookup.search_path);
        if let Some(owner) = owner {
            lookup.definer = Some(self.session().must_role(owner)?.id);
        }
        let environment = Environment { variables: Some(&variables), ..self.environment };
        placed.iter().try_for_each(|(_, object)| execute(object, self.txn, environment).map(drop))
    }
}

/// Writes the schema into the name of an object, or into that of the table that it belongs to.
fn place(mut object: Node, schema: &str) -> Result<(Rank, Node)> {
    let (rank, name) = match &mut object {
        Node::Define(definition) if matches!(definition.what, Defined::Sequence(_)) => {
            (Rank::Sequence, &mut definition.name)
        }
        Node::CreateTable(CreateTable { name, rows: None, .. }) => (Rank::Table, name),
        Node::CreateView(view) => (Rank::View, &mut view.name),
        Node::CreateIndex(index) => (Rank::Index, &mut index.table),
        Node::Routine(change) => match &mut change.what {
            RoutineAction::CreateTrigger { table, .. } => (Rank::Trigger, table),
            _ => return Err(misplaced().into()),
        },
        Node::Manage(statement) if matches!(statement.what, Managed::Grant(_)) => return Ok((Rank::Grant, object)),
        _ => return Err(misplaced().into()),
    };
    let Name { schema: written, position, .. } = name;
    let error = match written.get_or_insert_with(|| schema.into()).as_str() {
        written if written == schema => return Ok((rank, object)),
        TEMPORARY => Error::new(SqlState::INVALID_TABLE_DEFINITION, "CREATE SCHEMA cannot have a temporary object"),
        other => {
            let message = format!("an object of the new schema {schema:?} names the schema {other:?}");
            Error::new(SqlState::INVALID_SCHEMA_DEFINITION, message)
        }
    };
    Err(error.at(position.0).into())
}

fn misplaced() -> Error {
    let message = "CREATE SCHEMA can only have sequences, tables without AS, views, indexes, triggers and grants";
    Error::new(SqlState::SYNTAX_ERROR, message).with_hint("a semicolon may be missing")
}
