//! The first step of a schema change: its names are resolved, and the user's privileges are checked.

use super::{Change, Result};
use crate::catalog::Object;
use crate::error::{Error, SqlState};
use crate::names::{PUBLIC, QualifiedName, TEMPORARY};
use crate::schema::{Privilege, Table};
use crate::syntax::ast::{
    Alteration, Constraint, ConstraintDef, Defined, Expr, Name, Node, ObjectKind, Query, SequenceOption,
};
use crate::syntax::parse_expression;
use crate::system::Text;

pub(super) fn unless_public(name: &QualifiedName) -> Option<QualifiedName> {
    (name.schema != PUBLIC).then(|| name.clone())
}

/// Replaces a name by what it has resolved to, which [`Name::resolved`] then returns.
fn settle(name: &mut Name, resolved: &QualifiedName) {
    *name = Name { position: name.position, ..Name::of(resolved) };
}

impl Change<'_> {
    pub(super) fn resolve(&self, mut node: Node) -> Result<Node> {
        match &mut node {
            Node::CreateTable(table) => {
                if let Some(rows) = table.rows.as_ref().filter(|rows| rows.text.is_some())
                    && self.reads_temporary(&rows.query)?
                {
                    return Err(Error::unsupported("a materialized view of a temporary table or view").into());
                }
                self.place(&mut table.name)?;
                table.likes.iter_mut().try_for_each(|like| self.find(&mut like.table, Some(Privilege::Select)))?;
                self.find_parents(&mut table.constraints, &table.name.resolved())?;
            }
            Node::CreateView(view) => {
                if self.reads_temporary(&view.query)? {
                    self.make_temporary(&mut view.name)?;
                }
                self.place(&mut view.name)?;
                self.check_access(&view.name.resolved(), None)?;
            }
            Node::CreateIndex(index) => self.find(&mut index.table, None)?,
            // A role is in no schema.
            Node::Drop(drop) if drop.what != ObjectKind::Role => {
                for name in &mut drop.names {
                    settle(name, &self.full_name(drop.what, name)?);
                    self.check_access(&name.resolved(), None)?;
                }
            }
            Node::AlterTable(alter) => {
                self.find(&mut alter.table, None)?;
                for operation in &mut alter.operations {
                    match operation {
                        Alteration::AddColumn { constraints, .. } => {
                            self.find_parents(constraints, &alter.table.resolved())?;
                        }
                        Alteration::AddConstraint(one) => {
                            self.find_parents(std::slice::from_mut(one), &alter.table.resolved())?;
                        }
                        _ => {}
                    }
                }
            }
            Node::Define(definition) => {
                if definition.tag.starts_with("CREATE") {
                    self.place(&mut definition.name)
                } else {
                    self.find(&mut definition.name, None)
                }?;
                if let Defined::Sequence(options) | Defined::SequenceOptions(options) = &mut definition.what {
                    for option in options {
                        if let SequenceOption::Owner(Some((table, _))) = option {
                            self.find(table, None)?;
                        }
                    }
                }
            }
            // Also for a temporary table, whose rows the transaction may have been allowed to write.
            Node::Truncate(_) if self.txn.modes().1 => return Err(engine_mvcc::Error::ReadOnly.into()),
            Node::Truncate(truncate) => {
                truncate.tables.iter_mut().try_for_each(|table| self.find(table, Some(Privilege::Truncate)))?;
            }
            Node::Analyze(tables) => *tables = self.own_tables(tables, "ANALYZE")?,
            _ => {}
        }
        Ok(node)
    }

    pub(super) fn full_name(&self, kind: ObjectKind, name: &Name) -> Result<QualifiedName> {
        match kind {
            ObjectKind::Schema => Ok(QualifiedName::of_schema(&name.name)),
            ObjectKind::Extension => Ok(QualifiedName::of_extension(&name.name)),
            ObjectKind::Role => unreachable!("a role is in no schema"),
            ObjectKind::Routine => self.session().resolve_routine(name),
            _ => self.session().resolve(name),
        }
    }

    /// Whether a new view would show other sessions what belongs to this one, and then vanish with it.
    fn reads_temporary(&self, query: &Query) -> Result<bool> {
        let catalog = self.session();
        if !self.is_postgres() || catalog.temporary().is_none() {
            return Ok(false);
        }
        self.binder(&catalog).query(query)?;
        Ok(catalog.shapes().iter().any(|(name, _)| name.schema.starts_with(TEMPORARY)))
    }

    fn make_temporary(&self, view: &mut Name) -> Result<()> {
        match &view.schema {
            Some(schema) if schema.starts_with(TEMPORARY) => {}
            Some(schema) => {
                let message =
                    format!("view {:?} reads a temporary table, so it cannot be in the schema {schema:?}", view.name);
                return Err(Error::new(SqlState::INVALID_TABLE_DEFINITION, message)
                    .with_hint("leave the schema out")
                    .into());
            }
            None => {
                self.notice(format!("view {:?} reads a temporary table, so it is temporary too", view.name));
                view.schema = Some(TEMPORARY.into());
            }
        }
        Ok(())
    }

    fn place(&self, name: &mut Name) -> Result<()> {
        settle(name, &self.session().place(name)?);
        Ok(())
    }

    pub(super) fn find(&self, name: &mut Name, needs: Option<Privilege>) -> Result<()> {
        settle(name, &self.session().resolve(name)?);
        self.check_access(&name.resolved(), needs)
    }

    /// Fails unless the user has a privilege on an object. `None` asks for its owner.
    pub(super) fn check_access(&self, name: &QualifiedName, needs: Option<Privilege>) -> Result<()> {
        if self.session().is_superuser()? {
            return Ok(());
        }
        match self.object(name)? {
            Some(Object::Index(table)) => self.check_access(&table, needs),
            Some(object) if let Some(id) = object.id() => needs.map_or_else(
                || self.session().require_owner(id, name),
                |needs| self.session().require(needs, id, name),
            ),
            _ => Ok(()),
        }
    }

    /// Whether a name will find a table that may not be stored yet.
    fn means_itself(&self, name: &Name, table: &QualifiedName) -> Result<bool> {
        if name.schema.is_some() || name.name != table.name {
            return Ok(false);
        }
        let session = self.session();
        for tried in session.temporary().into_iter().chain(session.schemas()?) {
            if tried == table.schema || self.object(&table.in_schema(&tried))?.is_some() {
                return Ok(tried == table.schema);
            }
        }
        Ok(false)
    }

    fn find_parents(&self, constraints: &mut [ConstraintDef], child: &QualifiedName) -> Result<()> {
        for definition in constraints {
            match &mut definition.constraint {
                // A new table can refer to itself.
                Constraint::ForeignKey { table, .. } if self.means_itself(table, child)? => {
                    settle(table, child);
                }
                Constraint::ForeignKey { table, .. } => self.find(table, Some(Privilege::References))?,
                _ => {}
            }
        }
        Ok(())
    }

    /// Gives the names in an expression their schemas, so that it can be stored.
    pub(super) fn qualify(&self, table: &Table, (expr, text): &(Expr, String)) -> Result<(Expr, String)> {
        let mut new = self.bind(|binder| binder.rename_in(text, Text::Expression(table), &unless_public))?;
        self.freeze(&mut new, Text::Expression(table), None)?;
        Ok((if new == *text { expr.clone() } else { parse_expression(&new)? }, new))
    }

    /// Like [`Change::qualify`], for a query.
    pub(super) fn qualify_query(&self, text: &str) -> Result<String> {
        let mut new = self.bind(|binder| binder.rename_in(text, Text::Query(&[]), &unless_public))?;
        self.freeze(&mut new, Text::Query(&[]), None).map(|()| new)
    }
}
