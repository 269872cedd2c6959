//! The first step of a schema change: its names become full names, and the user's privileges are checked.

use super::{Change, Result};
use crate::binder::Text;
use crate::catalog::Object;
use crate::names::{self, EXTENSIONS, PUBLIC, ROUTINES};
use crate::parse::parse_expression;
use crate::schema::{Privilege, Table};
use crate::syntax::ast::{
    Alteration, Constraint, ConstraintDef, Defined, Expr, Name, Node, ObjectKind, SequenceOption,
};

fn unless_public(name: &str) -> Option<String> {
    (names::split(name).0 != PUBLIC).then(|| name.into())
}

impl Change<'_> {
    pub(super) fn resolve(&self, mut node: Node) -> Result<Node> {
        match &mut node {
            Node::CreateTable(table) => {
                self.place(&mut table.name)?;
                table.likes.iter_mut().try_for_each(|like| self.find(&mut like.table, Some(Privilege::Select)))?;
                self.find_parents(&mut table.constraints, &table.name.name)?;
            }
            Node::CreateView(view) => {
                self.place(&mut view.name)?;
                self.check_access(&view.name.name, None)?;
            }
            Node::CreateIndex(index) => self.find(&mut index.table, None)?,
            Node::Drop(drop) => {
                for name in &mut drop.names {
                    (name.name, name.schema) = (self.full_name(drop.what, name)?, None);
                    self.check_access(&name.name, None)?;
                }
            }
            Node::AlterTable(alter) => {
                self.find(&mut alter.table, None)?;
                for operation in &mut alter.operations {
                    match operation {
                        Alteration::AddColumn { constraints, .. } => {
                            self.find_parents(constraints, &alter.table.name)?;
                        }
                        Alteration::AddConstraint(one) => {
                            self.find_parents(std::slice::from_mut(one), &alter.table.name)?;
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
            Node::Truncate(truncate) => {
                truncate.tables.iter_mut().try_for_each(|table| self.find(table, Some(Privilege::Truncate)))?;
            }
            Node::Analyze(tables) => tables.iter_mut().try_for_each(|table| self.find(table, None))?,
            _ => {}
        }
        Ok(node)
    }

    pub(super) fn full_name(&self, kind: ObjectKind, name: &Name) -> Result<String> {
        match kind {
            ObjectKind::Schema => Ok(names::join(&name.name, "")),
            ObjectKind::Extension => Ok(names::join(EXTENSIONS, &name.name)),
            ObjectKind::Role => Ok(name.name.clone()),
            ObjectKind::Routine => self.session().resolve(&Name { name: name.name.clone() + ROUTINES, ..name.clone() }),
            _ => self.session().resolve(name),
        }
    }

    fn place(&self, name: &mut Name) -> Result<()> {
        (name.name, name.schema) = (self.session().place(name)?, None);
        Ok(())
    }

    pub(super) fn find(&self, name: &mut Name, needs: Option<Privilege>) -> Result<()> {
        (name.name, name.schema) = (self.session().resolve(name)?, None);
        self.check_access(&name.name, needs)
    }

    /// Fails unless the user has a privilege on an object. `None` asks for its owner.
    pub(super) fn check_access(&self, name: &str, needs: Option<Privilege>) -> Result<()> {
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
    fn means_itself(&self, name: &Name, table: &str) -> Result<bool> {
        let (schema, bare) = names::split(table);
        if name.schema.is_some() || name.name != bare {
            return Ok(false);
        }
        let session = self.session();
        for tried in session.temporary().into_iter().chain(session.schemas()?) {
            if tried == schema || self.object(&names::join(&tried, bare))?.is_some() {
                return Ok(tried == schema);
            }
        }
        Ok(false)
    }

    fn find_parents(&self, constraints: &mut [ConstraintDef], child: &str) -> Result<()> {
        for definition in constraints {
            match &mut definition.constraint {
                // A new table can refer to itself.
                Constraint::ForeignKey { table, .. } if self.means_itself(table, child)? => {
                    table.name = child.into();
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
