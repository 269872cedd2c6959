//! Converts MERGE.

use sqlparser::ast::{self, MergeClauseKind as Kind};

use super::{Result, dml, expression, query, refuse, statement};
use crate::error::Error;
use crate::syntax::ast::{Merge, MergeAction, When};

pub(super) fn convert(merge: ast::Merge) -> Result<Merge> {
    let ast::Merge { merge_token: _, optimizer_hints, into: _, table, source, on, clauses, output } = merge;
    refuse!(
        !optimizer_hints.is_empty() => "an optimizer hint", output.is_some() => "MERGE with RETURNING",
        clauses.is_empty() => "MERGE without WHEN",
    );
    let (table, alias) = dml::target(ast::TableWithJoins { relation: table, joins: Vec::new() })?;
    let clauses = clauses.into_iter().map(clause).collect::<Result<_>>()?;
    Ok(Merge {
        recursive: false,
        with: Vec::new(),
        table,
        alias,
        source: query::factor(source)?,
        on: expression::convert(*on)?,
        clauses,
    })
}

fn clause(ast::MergeClause { when_token: _, clause_kind, predicate, action }: ast::MergeClause) -> Result<When> {
    refuse!(clause_kind == Kind::NotMatchedBySource => "WHEN NOT MATCHED BY SOURCE");
    let is_matched = clause_kind == Kind::Matched;
    let action = match action {
        ast::MergeAction::DoNothing { .. } => MergeAction::Nothing,
        ast::MergeAction::Delete { .. } if is_matched => MergeAction::Delete,
        ast::MergeAction::Update(ast::MergeUpdateExpr {
            kind: ast::MergeUpdateKind::Set(set),
            update_predicate: None,
            delete_predicate: None,
            ..
        }) if is_matched => MergeAction::Update(dml::assignments(set)?),
        ast::MergeAction::Insert(ast::MergeInsertExpr {
            columns,
            kind: ast::MergeInsertKind::Values(mut values),
            insert_predicate: None,
            ..
        }) if !is_matched && values.rows.len() == 1 => MergeAction::Insert {
            columns: columns.into_iter().map(statement::plain).collect::<Result<_>>()?,
            values: values
                .rows
                .remove(0)
                .content
                .into_iter()
                .map(expression::convert_or_default)
                .collect::<Result<_>>()?,
        },
        other => return Err(Error::unsupported(format!("WHEN {clause_kind} THEN {other}"))),
    };
    Ok(When { is_matched, condition: predicate.map(expression::convert).transpose()?, action })
}
