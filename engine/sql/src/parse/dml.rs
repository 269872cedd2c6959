//! Converts INSERT, UPDATE and DELETE.

use sqlparser::ast::{self, SetExpr, TableFactor};

use super::{Result, expression, query, refuse, row, statement};
use crate::error::{Error, SqlState};
use crate::syntax::ast::{
    Assignment, Body, Conflict, ConflictTarget, Delete, Expr, From, Insert, Item, Merge, Name, Node, Query, Source,
    Update,
};

pub(super) fn insert(statement: ast::Insert) -> Result<Insert> {
    let ast::Insert {
        insert_token: _,
        optimizer_hints,
        or,
        ignore,
        into: _,
        table,
        table_alias,
        columns,
        overwrite,
        source,
        assignments,
        partitioned,
        after_columns,
        has_table_keyword,
        on,
        returning,
        output,
        replace_into,
        priority,
        insert_alias,
        settings,
        format_clause,
        multi_table_insert_type,
        multi_table_into_clauses,
        multi_table_when_clauses,
        multi_table_else_clause,
    } = statement;
    refuse!(
        or.is_some() => "INSERT OR", ignore => "INSERT IGNORE", overwrite => "INSERT OVERWRITE",
        output.is_some() => "OUTPUT",
        replace_into => "REPLACE", priority.is_some() => "an INSERT priority", partitioned.is_some() => "PARTITION",
        insert_alias.is_some() => "an alias in INSERT",
        !assignments.is_empty() => "INSERT ... SET", !after_columns.is_empty() => "columns after PARTITION",
        has_table_keyword => "INSERT INTO TABLE", settings.is_some() || format_clause.is_some() => "INSERT settings",
        multi_table_insert_type.is_some() || !multi_table_into_clauses.is_empty() => "INSERT into several tables",
        !multi_table_when_clauses.is_empty() || multi_table_else_clause.is_some() => "INSERT into several tables",
        !optimizer_hints.is_empty() => "an optimizer hint",
    );
    let ast::TableObject::TableName(table) = table else { return Err(Error::unsupported("INSERT into a function")) };
    let alias = match table_alias {
        None => None,
        Some(ast::TableAliasWithoutColumns { explicit: _, alias }) => Some(statement::name(alias)?),
    };
    let source = match source {
        None => Source::Default,
        Some(source) => self::source(*source)?,
    };
    let conflict = match on {
        None => None,
        Some(ast::OnInsert::OnConflict(conflict)) => Some(self::conflict(conflict)?),
        Some(_) => return Err(Error::unsupported("ON DUPLICATE KEY UPDATE").with_hint("write ON CONFLICT")),
    };
    let mut columns: Vec<String> = columns.into_iter().map(statement::plain).collect::<Result<_>>()?;
    let overrides = columns.pop_if(|last| last == super::tokens::OVERRIDING).is_some();
    Ok(Insert {
        table: statement::user_object(table)?,
        alias,
        columns,
        overrides,
        source,
        conflict,
        returning: self::returning(returning)?,
    })
}

/// Converts a query, or an INSERT, UPDATE or DELETE after WITH. The common tables of an INSERT move to the query that
/// provides its rows.
pub(super) fn query(mut query: ast::Query) -> Result<Node> {
    if let Some(with) = query.with.take_if(|with| super::stages::writes(with)) {
        return super::stages::convert(with, query);
    }
    if !matches!(&*query.body, SetExpr::Insert(_) | SetExpr::Update(_) | SetExpr::Delete(_) | SetExpr::Merge(_)) {
        return Ok(Node::Query(Box::new(query::convert(query)?)));
    }
    let bare = query.order_by.is_none() && query.limit_clause.is_none() && query.fetch.is_none();
    refuse!(!bare || !query.locks.is_empty() => "a clause after INSERT, UPDATE or DELETE");
    let (recursive, with) = query::commons(query.with.take())?;
    Ok(match *query.body {
        SetExpr::Insert(ast::Statement::Insert(statement)) => {
            let mut insert = insert(statement)?;
            if !with.is_empty() {
                let body = match insert.source {
                    Source::Query(inner) => Body::Query(inner.into()),
                    Source::Values(_) | Source::Default => {
                        return Err(Error::unsupported("WITH before INSERT of values"));
                    }
                };
                insert.source = Source::Query(Query { recursive, with, ..super::system::plain(body) });
            }
            Node::Insert(Box::new(insert))
        }
        SetExpr::Update(ast::Statement::Update(statement)) => {
            Node::Update(Box::new(Update { recursive, with, ..update(statement)? }))
        }
        SetExpr::Delete(ast::Statement::Delete(statement)) => {
            Node::Delete(Box::new(Delete { recursive, with, ..delete(statement)? }))
        }
        SetExpr::Merge(ast::Statement::Merge(statement)) => {
            Node::Merge(Box::new(Merge { recursive, with, ..super::merge::convert(statement)? }))
        }
        _ => return Err(Error::unsupported("WITH before this statement")),
    })
}

fn source(source: ast::Query) -> Result<Source> {
    let bare = source.with.is_none() && source.order_by.is_none() && source.limit_clause.is_none();
    match *source.body {
        // Only VALUES directly in INSERT may contain DEFAULT, so any other query is converted as usual.
        SetExpr::Values(ast::Values { explicit_row: false, value_keyword: false, rows })
            if bare && source.fetch.is_none() && source.locks.is_empty() =>
        {
            let rows =
                rows.into_iter().map(|row| row.content.into_iter().map(expression::convert_or_default).collect());
            Ok(Source::Values(rows.collect::<Result<_>>()?))
        }
        body => Ok(Source::Query(query::convert(ast::Query { body: Box::new(body), ..source })?)),
    }
}

fn conflict(conflict: ast::OnConflict) -> Result<Conflict> {
    let target = match conflict.conflict_target {
        None => ConflictTarget::Any,
        Some(ast::ConflictTarget::Columns(columns)) => ConflictTarget::Columns(statement::names(columns)?),
        Some(ast::ConflictTarget::OnConstraint(name)) => super::conflict::target(name)?,
    };
    let update = match conflict.action {
        ast::OnConflictAction::DoNothing => None,
        ast::OnConflictAction::DoUpdate(ast::DoUpdate { assignments, selection }) => {
            Some((self::assignments(assignments)?, selection.map(expression::convert).transpose()?))
        }
    };
    Ok(Conflict { target, update })
}

pub(super) fn assignments(assignments: Vec<ast::Assignment>) -> Result<Vec<Assignment>> {
    let mut converted = Vec::with_capacity(assignments.len());
    for ast::Assignment { target, value } in assignments {
        match target {
            ast::AssignmentTarget::ColumnName(column) => {
                converted.push((statement::plain(column)?, expression::convert_or_default(value)?));
            }
            ast::AssignmentTarget::Tuple(columns) => {
                let values: Vec<Option<Expr>> = match row::columns(value) {
                    Ok(values) => values.into_iter().map(expression::convert_or_default).collect::<Result<_>>()?,
                    // SET (a, b) = (SELECT ...)
                    Err(query) => row::side(*query, columns.len())?.into_iter().map(Some).collect(),
                };
                if values.len() != columns.len() {
                    let message = format!("{} columns are set to {} values", columns.len(), values.len());
                    return Err(Error::new(SqlState::SYNTAX_ERROR, message));
                }
                for (column, value) in columns.into_iter().zip(values) {
                    converted.push((statement::plain(column)?, value));
                }
            }
        }
    }
    Ok(converted)
}

fn returning(returning: Option<Vec<ast::SelectItem>>) -> Result<Option<Vec<Item>>> {
    returning.map(|items| items.into_iter().map(query::item).collect()).transpose()
}

/// The written table, and its alias.
pub(super) fn target(table: ast::TableWithJoins) -> Result<(Name, Option<String>)> {
    refuse!(
        !table.joins.is_empty() => "a write to a join",
        !matches!(table.relation, TableFactor::Table { args: None, .. }) => "a write to something other than a table",
    );
    let [From::Table { name, alias }] = &query::from(vec![table])?[..] else {
        unreachable!("a table without joins is one table")
    };
    refuse!(alias.as_ref().is_some_and(|alias| !alias.columns.is_empty()) => "an alias with columns");
    Ok((statement::of_user(name.clone())?, alias.as_ref().map(|alias| alias.name.clone())))
}

pub(super) fn update(statement: ast::Update) -> Result<Update> {
    let ast::Update {
        update_token: _,
        optimizer_hints,
        table,
        assignments,
        from,
        selection,
        returning,
        output,
        or,
        order_by,
        limit,
    } = statement;
    refuse!(
        output.is_some() => "OUTPUT", or.is_some() => "UPDATE OR", !order_by.is_empty() => "UPDATE ... ORDER BY",
        limit.is_some() => "UPDATE ... LIMIT", !optimizer_hints.is_empty() => "an optimizer hint",
    );
    let from = match from {
        None => Vec::new(),
        Some(ast::UpdateTableFromKind::AfterSet(from)) => query::from(from)?,
        Some(ast::UpdateTableFromKind::BeforeSet(_)) => return Err(Error::unsupported("UPDATE FROM before SET")),
    };
    let (table, alias) = target(table)?;
    Ok(Update {
        recursive: false,
        with: Vec::new(),
        table,
        alias,
        assignments: self::assignments(assignments)?,
        from,
        filter: selection.map(expression::convert).transpose()?,
        returning: self::returning(returning)?,
    })
}

pub(super) fn delete(statement: ast::Delete) -> Result<Delete> {
    let ast::Delete {
        delete_token: _,
        optimizer_hints,
        tables,
        from,
        using,
        selection,
        returning,
        output,
        order_by,
        limit,
    } = statement;
    refuse!(
        !tables.is_empty() => "DELETE from several tables", output.is_some() => "OUTPUT",
        !order_by.is_empty() => "DELETE ... ORDER BY", limit.is_some() => "DELETE ... LIMIT",
        !optimizer_hints.is_empty() => "an optimizer hint",
    );
    let ast::FromTable::WithFromKeyword(mut from) = from else { return Err(Error::unsupported("DELETE without FROM")) };
    let (Some(table), true) = (from.pop(), from.is_empty()) else {
        return Err(Error::unsupported("DELETE from several tables"));
    };
    let (table, alias) = target(table)?;
    Ok(Delete {
        recursive: false,
        with: Vec::new(),
        table,
        alias,
        using: query::from(using.unwrap_or_default())?,
        filter: selection.map(expression::convert).transpose()?,
        returning: self::returning(returning)?,
    })
}
