//! Binds MERGE: an outer join of the source with the table, which computes the clause and the new values for each row.

use std::sync::Arc;

use super::from::{From, target};
use super::once::extend;
use super::select::project;
use super::{Binder, Context, Result, Target};
use crate::algebra::{Binary, Expr, Is, JoinKind, Node};
use crate::error::{Error, SqlState};
use crate::schema::{PolicyCommand, Privilege, Table};
use crate::syntax::ast::{self, MergeAction};
use crate::types::Value;

#[derive(Clone, Debug)]
pub(crate) struct Merge {
    pub target: Target,
    /// Gives the old row, its key, the number of the clause or NULL, and the new row.
    pub source: Node,
    pub clauses: Vec<Merging>,
    /// For each clause, its [`Assignments::kept`](super::Assignments::kept).
    pub kept: Vec<Vec<usize>>,
    /// The columns that any UPDATE assigns.
    pub columns: Vec<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Merging {
    Insert,
    Update,
    Delete,
    Nothing,
}

impl Binder<'_> {
    pub fn merge(&self, merge: &ast::Merge) -> Result<Merge> {
        let needs = merge.clauses.iter().map(|clause| match clause.action {
            MergeAction::Insert { .. } => Privilege::Insert,
            MergeAction::Update(_) => Privilege::Update,
            MergeAction::Delete => Privilege::Delete,
            MergeAction::Nothing => Privilege::Select,
        });
        let table = self.table(&merge.table, needs.chain([Privilege::Select]).map(|privilege| (privilege, true)))?;
        let (mut source, kept) = self.with(&merge.with, merge.recursive, Context::default(), &|context| {
            let (alias, on) =
                (merge.alias.as_deref().unwrap_or(&merge.table.name), ast::JoinCondition::On(merge.on.clone()));
            let joined = self.join(target(&table, alias), &merge.source, JoinKind::Right, &on, context.into())?;
            self.merged(joined, &merge.clauses, &table, context)
        })?;
        let clauses = merge.clauses.iter().map(|clause| match clause.action {
            MergeAction::Insert { .. } => Merging::Insert,
            MergeAction::Update(_) => Merging::Update,
            MergeAction::Delete => Merging::Delete,
            MergeAction::Nothing => Merging::Nothing,
        });
        let assigned = merge.clauses.iter().flat_map(|clause| match &clause.action {
            MergeAction::Update(all) => &all[..],
            _ => &[],
        });
        let columns = assigned
            .flat_map(ast::Assignment::columns)
            .map(|name| table.column_position(name))
            .collect::<Result<_>>()?;
        let mut target = self.written(Arc::clone(&table))?;
        if let Some(guard) = self.guard(&table)? {
            let actions = merge.clauses.iter().filter_map(|clause| match clause.action {
                MergeAction::Insert { .. } => Some(PolicyCommand::Insert),
                MergeAction::Update(_) => Some(PolicyCommand::Update),
                MergeAction::Delete => Some(PolicyCommand::Delete),
                MergeAction::Nothing => None,
            });
            guard.merge(&mut target, &mut source, &actions.collect::<Vec<_>>())?;
        }
        Ok(Merge { target, source, kept, columns, clauses: clauses.collect() })
    }

    fn merged(
        &self,
        From { node, scope }: From,
        clauses: &[ast::When],
        table: &Table,
        context: Context<'_>,
    ) -> Result<(Node, Vec<Vec<usize>>)> {
        let (key, chosen) = (table.columns.len(), node.width());
        let mut of_source = scope.clone();
        of_source.columns.retain(|column| column.position > key);
        let (mut choices, mut values) = (Vec::new(), vec![Vec::new(); key]);
        let (mut queries, mut kept) = (Vec::new(), Vec::new());
        let column = |at| Some(Box::new(Expr::Column(at)));
        for (ast::When { is_matched, condition, action }, number) in
            clauses.iter().zip((0..).map(|n| Expr::Constant(Value::Integer(n))))
        {
            let scoped = self.scoped(if *is_matched { &scope } else { &of_source }, context, "MERGE");
            let mut applies = Expr::Is { expr: Box::new(Expr::Column(key)), what: Is::Null, negated: *is_matched };
            if let Some(condition) = condition {
                applies = Expr::Binary(Binary::And, Box::new(applies), Box::new(scoped.condition(condition, "WHEN")?));
            }
            let set = self.assignments(&assignments(action, table)?, table, scoped, chosen + 1 + queries.len())?;
            for query in set.queries {
                queries.push(Expr::Case {
                    operand: column(chosen),
                    branches: vec![(number.clone(), query)],
                    otherwise: None,
                });
            }
            for (column, value) in set.values {
                values[column].push((number.clone(), value));
            }
            kept.push(set.kept);
            choices.push((applies, number));
        }
        let node = project(
            node,
            (0..chosen)
                .map(Expr::Column)
                .chain([Expr::Case { operand: None, branches: choices, otherwise: None }])
                .collect(),
        );
        let node = extend(node, queries);
        let new = values.into_iter().enumerate().map(|(at, branches)| Expr::Case {
            operand: column(chosen),
            branches,
            otherwise: column(at),
        });
        Ok((project(node, (0..=key).chain([chosen]).map(Expr::Column).chain(new).collect()), kept))
    }
}

/// An INSERT assigns DEFAULT to the columns that it does not name.
fn assignments(action: &MergeAction, table: &Table) -> Result<Vec<ast::Assignment>> {
    let (columns, values) = match action {
        MergeAction::Insert { columns, values } => (columns, values),
        MergeAction::Update(assignments) => return Ok(assignments.clone()),
        MergeAction::Delete | MergeAction::Nothing => return Ok(Vec::new()),
    };
    let others = table.columns.iter().filter(|column| !column.dropped && !columns.contains(&column.name));
    let names: Vec<String> = columns.iter().chain(others.map(|column| &column.name)).cloned().collect();
    if values.len() > names.len() || !columns.is_empty() && values.len() != columns.len() {
        return Err(
            Error::new(SqlState::SYNTAX_ERROR, "the INSERT of MERGE needs one value for each of its columns").into()
        );
    }
    let values = values.iter().cloned().chain(std::iter::repeat(None));
    Ok(names.into_iter().zip(values).map(|(name, value)| ast::Assignment::Value(name, value)).collect())
}
