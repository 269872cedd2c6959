//! Keeps views valid. They are stored as texts, so a change of their tables could break them, or give them another meaning.

use super::policy_texts::Condition;
use super::{Change, Result};
use crate::algebra::Expr;
use crate::catalog::{Object, View, put};
use crate::error::{Error, Failure, SqlState};
use crate::names::QualifiedName;
use crate::syntax::ast::{AlterTable, Alteration};
use crate::types::DataType;

/// The types of a view's results, and how many names belong to enclosing queries. A name that its own table loses moves there.
type Meaning = (Vec<Option<DataType>>, usize);

/// The texts that read a table, as they were before a change.
pub(super) struct Meanings {
    views: Vec<(QualifiedName, Meaning)>,
    /// Those of policies.
    pub conditions: Vec<Condition>,
}

impl Change<'_> {
    /// The views and policies that read a table, with their meanings.
    pub(super) fn meanings(&self, table: &QualifiedName) -> Result<Meanings> {
        let (mut all, with_policies) = (Vec::new(), self.catalog().with_policies()?);
        for view in self.catalog().dependents(table)? {
            let query = match self.bind(|binder| binder.view(&view)) {
                Err(Failure::Sql(error)) if !error.is_interruption() => continue,
                other => other?,
            };
            let mut outer = 0;
            query.node.walk(0, &mut |_, expr| {
                if let Expr::Outer { level, .. } = expr {
                    outer += level;
                }
            });
            // In the dialect of the library, a view follows the types of its tables.
            let types =
                query.columns.iter().filter(|_| self.is_postgres()).map(|column| column.datatype.map(DataType::widest));
            all.push((view.name, (types.collect(), outer)));
        }
        Ok(Meanings { views: all, conditions: self.conditions_on(table, &with_policies)? })
    }

    /// Like [`Change::check_views`], also for views and policies whose meanings have changed.
    pub(super) fn keep_meanings(
        &mut self,
        table: &QualifiedName,
        Meanings { views: before, conditions }: &Meanings,
        cascades: bool,
    ) -> Result<()> {
        self.keep_conditions(conditions, cascades)?;
        if before.is_empty() {
            return Ok(());
        }
        self.check_views(table, cascades)?;
        for (view, _) in self.meanings(table)?.views.into_iter().filter(|now| !before.contains(now)) {
            if !cascades {
                return Err(Error::new(
                    SqlState::DEPENDENT_OBJECTS,
                    format!("view {view:?} depends on this and would change"),
                )
                .with_hint("drop it first")
                .into());
            }
            self.drop_with_dependents(&view)?;
        }
        Ok(())
    }

    pub(super) fn alter_view(&mut self, mut view: View, alter: &AlterTable) -> Result<()> {
        let [Alteration::RenameColumn { from, to }] = &alter.operations[..] else {
            return Err(
                Error::new(SqlState::WRONG_OBJECT_TYPE, format!("{:?} is a view, not a table", view.name)).into()
            );
        };
        if view.columns.contains(to) {
            return Err(Error::new(
                SqlState::DUPLICATE_COLUMN,
                format!("column {to:?} of view {:?} already exists", view.name),
            )
            .into());
        }
        let column = view.columns.iter_mut().find(|column| *column == from);
        column
            .ok_or_else(|| {
                Error::new(SqlState::UNDEFINED_COLUMN, format!("view {:?} has no column {from:?}", view.name))
            })?
            .clone_from(to);
        let before = self.meanings(&view.name)?;
        put(self.txn, &alter.table.resolved(), Object::View(view))?;
        self.follow_name(&before.conditions, from, to)?;
        self.keep_meanings(&alter.table.resolved(), &before, false)
    }

    /// Fails if a view that reads `name`, directly or through other views, is no longer valid. `cascades` drops it instead.
    pub(super) fn check_views(&mut self, name: &QualifiedName, cascades: bool) -> Result<()> {
        let (mut names, mut next) = (vec![name.clone()], 0);
        while let Some(name) = names.get(next) {
            next += 1;
            let views = self.catalog().dependents(name)?;
            for view in views {
                let bound = self.bind(|binder| binder.view(&view));
                let broken = match bound {
                    Ok(query) => query.columns.len() < view.columns.len(),
                    Err(Failure::Sql(error)) if !error.is_interruption() => true,
                    Err(failure) => return Err(failure),
                };
                if broken && cascades {
                    self.drop_with_dependents(&view.name)?;
                } else if broken {
                    let message = format!("view {:?} depends on this and would become invalid", view.name);
                    return Err(Error::new(SqlState::DEPENDENT_OBJECTS, message).with_hint("drop it first").into());
                }
                if !names.contains(&view.name) {
                    names.push(view.name);
                }
            }
        }
        Ok(())
    }
}
