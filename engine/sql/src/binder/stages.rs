//! Binds the common tables of a WITH that writes.
//!
//! Each is a *stage*, which runs to its end before a part that reads it. That part gets its rows as a parameter: an array of row values.
//! These parameters follow those of the client.

use std::cell::{Cell, RefCell};

use super::call::built_in;
use super::routine::field;
use super::{Binder, Output, Query, Result, Typed};
use crate::algebra::{Expr, Node};
use crate::error::{Error, SqlState, fail};
use crate::schema::Modifiers;
use crate::syntax::ast::Stage;
use crate::types::{Column, DataType};

/// The result columns of a stage with their modifiers, if it returns rows.
type StageColumns<'a> = Option<(&'a [Column], &'a [Modifiers])>;

#[derive(Default)]
pub(super) struct Stages {
    pub count: Cell<usize>,
    /// The names and columns of those that are bound.
    bound: RefCell<Vec<(String, Option<Vec<Output>>)>>,
    /// For each part of the statement so far, the stages that it reads.
    reads: RefCell<Vec<Vec<usize>>>,
}

impl Binder<'_> {
    /// Lets `plan` bind each stage, which can name those before it.
    pub fn stages<T>(
        &self,
        stages: &[Stage],
        plan: impl Fn(&Stage) -> Result<T>,
        columns: fn(&T) -> StageColumns<'_>,
    ) -> Result<Vec<T>> {
        if self.stages.count.replace(stages.len()) > 0 {
            return Err(Error::unsupported("a write in a WITH below the top level").into());
        }
        let outer = self.is_internal.replace(true);
        self.stages.reads.replace(vec![Vec::new(); stages.len() + 1]);
        let bind = |stage| plan(stage).and_then(|planned| self.add_stage(stage, columns(&planned)).map(|()| planned));
        let planned = stages.iter().map(bind).collect();
        self.is_internal.set(outer);
        planned
    }

    /// For each stage and then for the main statement, the stages that it reads. All of them must be bound.
    pub fn reads_of_stages(&self) -> Vec<Vec<usize>> {
        self.stages.reads.take()
    }

    fn add_stage(&self, Stage { name, columns: names, .. }: &Stage, columns: StageColumns<'_>) -> Result<()> {
        // A value keeps its domain, so that a later part does not check it again.
        let output = |(column, modifiers): (&Column, Option<&Modifiers>)| Output {
            modifiers: modifiers.filter(|modifiers| modifiers.has_domain()).cloned().unwrap_or_default(),
            ..column.clone().into()
        };
        let mut columns: Option<Vec<Output>> = columns.map(|(columns, modifiers)| {
            columns.iter().enumerate().map(|(at, column)| output((column, modifiers.get(at)))).collect()
        });
        let mut bound = self.stages.bound.borrow_mut();
        if bound.iter().any(|(other, _)| other == name) {
            return fail(SqlState::DUPLICATE_ALIAS, format!("the common table expression {name:?} is defined twice"));
        }
        if names.len() > columns.as_ref().map_or(0, Vec::len) {
            return fail(SqlState::INVALID_COLUMN_REFERENCE, format!("{name:?} has more names than columns"));
        }
        columns.iter_mut().flatten().zip(names).for_each(|(column, name)| column.name.clone_from(name));
        bound.push((name.clone(), columns));
        Ok(())
    }

    /// The rows of the stage with a name, if there is one.
    pub(super) fn stage(&self, name: &str) -> Result<Option<Query>> {
        let bound = self.stages.bound.borrow();
        let Some(at) = bound.iter().position(|(own, _)| own == name && !self.is_in_stored.get()) else {
            return Ok(None);
        };
        let columns =
            bound[at].1.as_ref().ok_or_else(|| Error::unsupported(format!("reading {name:?} without RETURNING")))?;
        self.stages.reads.borrow_mut()[bound.len()].push(at);
        let rows = built_in("unnest", [Typed::new(Expr::Parameter(self.params.len() + at), DataType::Record.array())])?;
        let once = Box::new(Node::Values { rows: vec![Vec::new()], width: 0 });
        let exprs = (0..columns.len()).map(|at| Ok(field(Expr::Column(0), at, None)?.expr)).collect::<Result<_>>()?;
        let node = Node::Project { input: Box::new(Node::Expand { input: once, calls: vec![rows.expr] }), exprs };
        Ok(Some(Query { node, columns: columns.clone() }))
    }
}
