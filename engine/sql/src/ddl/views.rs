//! Keeps views valid. They are stored as texts, so a change of their tables could break them, or give them another meaning.

use super::bodies::Reader;
use super::policy_texts::Condition;
use super::texts::Site;
use super::{Change, Result};
use crate::algebra::Expr;
use crate::catalog::{Object, View, put};
use crate::error::{Error, Failure, SqlState};
use crate::names::QualifiedName;
use crate::syntax::ast::{AlterTable, Alteration};
use crate::system::Text;
use crate::types::DataType;

/// What the names in a view or a body stand for, as far as a change of a table could alter that.
#[derive(PartialEq)]
pub(super) struct Outline {
    /// Those of the results. In the dialect of the library, they follow the tables, so it has none here.
    types: Vec<Option<DataType>>,
    /// How far out the names of enclosing queries are, in sum. A name that its own table loses moves there.
    outer: usize,
    /// How often it reads a parameter. A lost name can move there too.
    parameters: usize,
    /// The overload of each call. It depends on the types of columns.
    routines: Vec<Option<u32>>,
    /// The columns that NATURAL joins compare.
    natural: Vec<String>,
    /// The columns and parameters that it reads. New columns shift their positions, but new names do not.
    reads: Vec<Expr>,
}

impl Outline {
    /// Whether the names mean the same, though the tables may have other columns.
    pub fn is_like(&self, other: &Self) -> bool {
        (self.outer, self.parameters, &self.routines, &self.natural)
            == (other.outer, other.parameters, &other.routines, &other.natural)
    }

    pub fn has_types_of(&self, other: &Self) -> bool {
        self.types == other.types
    }
}

/// The texts that read a table, as they were before a change.
pub(super) struct Meanings {
    views: Vec<(QualifiedName, Outline)>,
    /// Those of policies.
    pub conditions: Vec<Condition>,
    bodies: Vec<Reader>,
}

impl Change<'_> {
    /// `None` if the text does not bind.
    pub(super) fn outline(&self, text: &str, site: Site<'_>) -> Result<Option<Outline>> {
        let examined = self.examine_text(text, site)?;
        let Ok(Some(query)) = examined.bound else { return Ok(None) };
        let (mut outer, mut parameters, mut reads) = (0, 0, Vec::new());
        query.node.walk(0, &mut |_, expr| {
            match expr {
                Expr::Outer { level, .. } => outer += level,
                Expr::Parameter(_) => parameters += 1,
                Expr::Column(_) => {}
                _ => return,
            }
            reads.push(expr.clone());
        });
        let columns = query.columns.iter().filter(|_| self.is_postgres());
        let types = columns.map(|column| column.datatype.map(DataType::widest)).collect();
        let routines = examined.choices.values().map(|choice| choice.routine).collect();
        Ok(Some(Outline { types, outer, parameters, routines, natural: examined.natural, reads }))
    }

    /// The valid views that read a table.
    fn outlines(&self, table: &QualifiedName) -> Result<Vec<(QualifiedName, Outline)>> {
        let mut all = Vec::new();
        for view in self.catalog().dependents(table)? {
            let site = Site { owner: view.id, kind: Text::Query(&view.shapes), dialect: view.dialect, column: None };
            all.extend(self.outline(&view.query, site)?.map(|outline| (view.name.clone(), outline)));
        }
        Ok(all)
    }

    /// The views, policies and bodies that read a table, with their meanings.
    pub(super) fn meanings(&self, table: &QualifiedName) -> Result<Meanings> {
        let conditions = self.conditions_on(table, &self.catalog().with_policies()?)?;
        Ok(Meanings { views: self.outlines(table)?, conditions, bodies: self.readers_of(table)? })
    }

    /// Lets policies and bodies follow a column that has its new name already.
    pub(super) fn follow_renamed_column(&mut self, before: &Meanings, from: &str, to: &str) -> Result<()> {
        self.follow_name(&before.conditions, from, to)?;
        self.follow_column(&before.bodies, from, to)
    }

    /// Fails if a view that reads a table is valid, but differs from what it was. `cascades` drops it instead.
    pub(super) fn keep_views(
        &mut self,
        table: &QualifiedName,
        before: &Meanings,
        is_same: fn(&Outline, &Outline) -> bool,
        cascades: bool,
    ) -> Result<()> {
        if before.views.is_empty() {
            return Ok(());
        }
        for (view, now) in self.outlines(table)? {
            if before.views.iter().any(|(name, old)| *name == view && is_same(old, &now)) {
                continue;
            }
            if !cascades {
                let message = format!("view {view:?} depends on this and would change");
                return Err(Error::new(SqlState::DEPENDENT_OBJECTS, message).with_hint("drop it first").into());
            }
            self.drop_with_dependents(&view)?;
        }
        Ok(())
    }

    /// Fails if the new query of a view gives another meaning to what reads it. The types of other views follow it.
    pub(super) fn keep_readers_of_view(&mut self, view: &QualifiedName, before: &Meanings) -> Result<()> {
        // The rest of an outline includes the query of the view, which is meant to change.
        let has_same_calls = |old: &Outline, now: &Outline| old.routines == now.routines;
        self.keep_readers(&before.bodies, has_same_calls, false)?;
        self.keep_views(view, before, has_same_calls, false)
    }

    /// Like [`Change::check_views`], also for views, policies and bodies whose meanings have changed.
    pub(super) fn keep_meanings(&mut self, table: &QualifiedName, before: &Meanings, cascades: bool) -> Result<()> {
        self.keep_conditions(&before.conditions, cascades)?;
        self.keep_readers(&before.bodies, Outline::is_like, cascades)?;
        if before.views.is_empty() {
            return Ok(());
        }
        self.check_views(table, cascades)?;
        self.keep_views(table, before, |old, now| old.is_like(now) && old.has_types_of(now), cascades)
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
        self.follow_renamed_column(&before, from, to)?;
        self.keep_meanings(&alter.table.resolved(), &before, false)?;
        self.keep_views(&alter.table.resolved(), &before, Outline::eq, false)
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
