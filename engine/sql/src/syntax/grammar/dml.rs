//! INSERT, UPDATE, DELETE and MERGE, and the WITH before them.

use super::expression::{expression, expression_or_default};
use super::{from, names, query, select};
use crate::error::Error;
use crate::syntax::ast::{
    Assignment, Body, Common, Conflict, ConflictTarget, Delete, Expr, From, Insert, Item, Merge, MergeAction, Name,
    Node, Query, Source, Stage, Update, When,
};
use crate::syntax::rewrite::{self, row};
use crate::syntax::{Parser, Result, syntax};

/// The first words of the statements that write rows.
pub(super) const WRITES: [&str; 4] = ["INSERT", "UPDATE", "DELETE", "MERGE"];

/// A query, or a statement that writes rows.
pub(super) fn statement(parser: &mut Parser<'_>) -> Result<Node> {
    parser.nested(|parser| {
        let position = parser.peek().position();
        let with = query::with(parser)?;
        if !with.tables.iter().any(|table| writes(&table.statement)) {
            return after_with(parser, with.into_commons().map_err(|error| error.at(position))?);
        }
        // Each common table becomes a statement of its own.
        let stages = with.tables.into_iter().map(|stage| if with.recursive { recursive(stage) } else { stage });
        Ok(Node::Staged(stages.collect(), Box::new(after_with(parser, (false, Vec::new()))?)))
    })
}

fn writes(statement: &Node) -> bool {
    match statement {
        Node::Staged(_, last) => writes(last),
        other => matches!(other, Node::Insert(_) | Node::Update(_) | Node::Delete(_)),
    }
}

/// Lets the query of a stage read itself.
fn recursive(Stage { name, columns, statement }: Stage) -> Stage {
    let Node::Query(query) = statement else { return Stage { name, columns, statement } };
    let with = vec![Common { name: name.clone(), columns: columns.clone(), query: *query }];
    let all = rewrite::select_all(From::Table { name: Name::new(&name), alias: None });
    Stage { name, columns, statement: Node::Query(Box::new(Query { recursive: true, with, ..rewrite::plain(all) })) }
}

fn after_with(parser: &mut Parser<'_>, (recursive, with): (bool, Vec<Common>)) -> Result<Node> {
    Ok(match parser.eat_any(&WRITES) {
        None => Node::Query(Box::new(query::after_with(parser, (recursive, with))?)),
        Some("INSERT") => Node::Insert(Box::new(insert(parser, recursive, with)?)),
        Some("UPDATE") => Node::Update(Box::new(Update { recursive, with, ..update(parser)? })),
        Some("DELETE") => Node::Delete(Box::new(Delete { recursive, with, ..delete(parser)? })),
        Some(_) => Node::Merge(Box::new(Merge { recursive, with, ..merge(parser)? })),
    })
}

/// The common tables of an INSERT move to the query that provides its rows.
fn insert(parser: &mut Parser<'_>, recursive: bool, with: Vec<Common>) -> Result<Insert> {
    if let Some(word) = ["OR", "IGNORE INTO", "OVERWRITE"].iter().find(|word| parser.at(word)) {
        return Err(parser.unsupported(format!("INSERT {word}")).with_hint("write ON CONFLICT"));
    }
    parser.eat("INTO");
    let table = names::user_object(parser)?;
    let has_alias = !parser.at_any(&["(", "VALUES", "DEFAULT", "OVERRIDING", "SELECT", "TABLE", "WITH", "SET"]);
    let alias = if has_alias { names::alias(parser, |_, _| false)? } else { None };
    let has_columns = parser.at("(") && !query::is_enclosed(parser, 0);
    let columns = if has_columns { parser.parenthesized_list(assigned_column)? } else { Vec::new() };
    parser.refuse(&["OVERRIDING USER VALUE"])?;
    let overrides = parser.eat("OVERRIDING SYSTEM VALUE");
    let position = parser.peek().position();
    let source = match source(parser, has_columns)? {
        source if with.is_empty() => source,
        Source::Query(rows) => Source::Query(Query { recursive, with, ..rewrite::plain(Body::Query(Box::new(rows))) }),
        Source::Values(_) | Source::Default => {
            return Err(Error::unsupported("WITH before INSERT of values").at(position));
        }
    };
    if parser.at("ON DUPLICATE KEY") {
        return Err(parser.unsupported("ON DUPLICATE KEY UPDATE").with_hint("write ON CONFLICT"));
    }
    let conflict = parser.after("ON CONFLICT", conflict)?;
    Ok(Insert { table, alias, columns, overrides, source, conflict, returning: returning(parser)? })
}

fn source(parser: &mut Parser<'_>, has_columns: bool) -> Result<Source> {
    if !has_columns && parser.eat("DEFAULT VALUES") {
        return Ok(Source::Default);
    }
    // Only VALUES alone can contain DEFAULT. With ORDER BY or UNION, it is a query like any other.
    let mut behind_rows = 1;
    while parser.at_nth(behind_rows, "(") {
        behind_rows = query::behind_parentheses(parser, behind_rows);
        behind_rows += usize::from(parser.at_nth(behind_rows, ","));
    }
    if parser.at("VALUES") && !query::continues_query(parser, behind_rows) {
        query::values(parser, expression_or_default).map(Source::Values)
    } else {
        query::query(parser).map(Source::Query)
    }
}

/// What follows ON CONFLICT.
fn conflict(parser: &mut Parser<'_>) -> Result<Conflict> {
    let target = conflict_target(parser)?;
    parser.expect("DO")?;
    if parser.eat("NOTHING") {
        return Ok(Conflict { target, update: None });
    }
    parser.expect("UPDATE")?;
    Ok(Conflict { target, update: Some((assignments(parser)?, filter(parser)?)) })
}

fn conflict_target(parser: &mut Parser<'_>) -> Result<ConflictTarget> {
    if parser.eat("ON CONSTRAINT") {
        return names::plain(parser).map(ConflictTarget::Constraint);
    }
    if !parser.at("(") {
        return Ok(ConflictTarget::Any);
    }
    let end = query::behind_parentheses(parser, 0);
    let has_only_names =
        (1..end - 1).all(|nth| if nth % 2 == 1 { parser.peek_nth(nth).is_name() } else { parser.at_nth(nth, ",") });
    if has_only_names && !parser.at_nth(end, "WHERE") {
        return names::columns(parser).map(ConflictTarget::Columns);
    }
    let keys = parser.parenthesized_list(|parser| {
        let key = expression(parser)?;
        if parser.peek().is_name() { Err(parser.unsupported("an operator class in ON CONFLICT")) } else { Ok(key) }
    })?;
    Ok(ConflictTarget::Expressions(keys, filter(parser)?))
}

/// A column that gets a value.
fn assigned_column(parser: &mut Parser<'_>) -> Result<String> {
    let (position, column) = (parser.peek().position(), names::plain(parser)?);
    if parser.at("[") {
        return Err(Error::unsupported("an assignment to an element").at(position).with_hint("assign the whole value"));
    }
    Ok(column)
}

/// SET and its list.
fn assignments(parser: &mut Parser<'_>) -> Result<Vec<Assignment>> {
    parser.expect("SET")?;
    let mut all = Vec::new();
    parser.list(|parser| {
        let position = parser.peek().position();
        if !parser.at("(") {
            let column = assigned_column(parser)?;
            parser.expect("=")?;
            all.push(Assignment::Value(column, expression_or_default(parser)?));
            return Ok(());
        }
        let columns = parser.parenthesized_list(assigned_column)?;
        parser.expect("=")?;
        all.extend(assigned_row(parser, columns).map_err(|error| error.at(position))?);
        Ok(())
    })?;
    Ok(all)
}

/// The right side of `SET (a, b) = …`: a row value that can contain DEFAULT, or a query.
fn assigned_row(parser: &mut Parser<'_>, columns: Vec<String>) -> Result<Vec<Assignment>> {
    let is_doubled = parser.at("( (") && parser.at_nth(query::behind_parentheses(parser, 1), ")");
    let values = if parser.eat("ROW") || parser.at("(") && !is_doubled && !query::is_enclosed(parser, 0) {
        parser.parenthesized_list(expression_or_default)?
    } else {
        match expression(parser)? {
            Expr::Scalar(query) => return Ok(vec![Assignment::Query(columns, query)]),
            other => row::side(other, columns.len())?.into_iter().map(Some).collect(),
        }
    };
    if values.len() != columns.len() {
        return Err(syntax(format!("{} columns are set to {} values", columns.len(), values.len())));
    }
    Ok(columns.into_iter().zip(values).map(|(column, value)| Assignment::Value(column, value)).collect())
}

/// WHERE, if it comes next.
fn filter(parser: &mut Parser<'_>) -> Result<Option<Expr>> {
    parser.refuse(&["WHERE CURRENT OF"])?;
    parser.after("WHERE", expression)
}

fn returning(parser: &mut Parser<'_>) -> Result<Option<Vec<Item>>> {
    parser.after("RETURNING", |parser| parser.list(select::item))
}

/// The written table, and its alias.
fn target(parser: &mut Parser<'_>) -> Result<(Name, Option<String>)> {
    let position = parser.peek().position();
    let construct = match from::item(parser, &mut 0)? {
        From::Table { name, alias: None } => return Ok((names::of_user(name)?, None)),
        From::Table { name, alias: Some(alias) } if alias.columns.is_empty() => {
            return Ok((names::of_user(name)?, Some(alias.name)));
        }
        From::Table { .. } => "an alias with columns",
        From::Join { .. } => "a write to a join",
        From::Query { .. } => "a write to something other than a table",
    };
    Err(Error::unsupported(construct).at(position))
}

/// Refuses the clauses with which other databases limit an UPDATE or a DELETE.
fn refuse_limit(parser: &Parser<'_>, verb: &str) -> Result<()> {
    match ["ORDER BY", "LIMIT"].iter().find(|clause| parser.at(clause)) {
        Some(clause) => {
            Err(parser.unsupported(format!("{verb} ... {clause}")).with_hint("choose the rows with a subquery"))
        }
        None => Ok(()),
    }
}

fn update(parser: &mut Parser<'_>) -> Result<Update> {
    let (table, alias) = target(parser)?;
    let assignments = assignments(parser)?;
    let from = parser.after("FROM", from::items)?.unwrap_or_default();
    let (filter, returning) = (filter(parser)?, returning(parser)?);
    refuse_limit(parser, "UPDATE")?;
    Ok(Update { recursive: false, with: Vec::new(), table, alias, assignments, from, filter, returning })
}

fn delete(parser: &mut Parser<'_>) -> Result<Delete> {
    parser.expect("FROM")?;
    let (table, alias) = target(parser)?;
    if parser.at(",") {
        return Err(parser.unsupported("DELETE from several tables"));
    }
    let using = parser.after("USING", from::items)?.unwrap_or_default();
    let (filter, returning) = (filter(parser)?, returning(parser)?);
    refuse_limit(parser, "DELETE")?;
    Ok(Delete { recursive: false, with: Vec::new(), table, alias, using, filter, returning })
}

fn merge(parser: &mut Parser<'_>) -> Result<Merge> {
    parser.eat("INTO");
    let (table, alias) = target(parser)?;
    parser.expect("USING")?;
    let source = from::item(parser, &mut 0)?;
    parser.expect("ON")?;
    let on = expression(parser)?;
    let mut clauses = vec![when(parser)?];
    while parser.at("WHEN") {
        clauses.push(when(parser)?);
    }
    if parser.at("RETURNING") {
        return Err(parser.unsupported("MERGE with RETURNING"));
    }
    Ok(Merge { recursive: false, with: Vec::new(), table, alias, source, on, clauses })
}

fn when(parser: &mut Parser<'_>) -> Result<When> {
    parser.refuse(&["WHEN NOT MATCHED BY SOURCE"])?;
    parser.expect("WHEN")?;
    let is_matched = !parser.eat("NOT");
    parser.expect("MATCHED")?;
    if !is_matched {
        parser.eat("BY TARGET");
    }
    let condition = parser.after("AND", expression)?;
    parser.expect("THEN")?;
    let action = if parser.eat("DO NOTHING") {
        MergeAction::Nothing
    } else if is_matched && parser.eat("DELETE") {
        MergeAction::Delete
    } else if is_matched && parser.eat("UPDATE") {
        MergeAction::Update(assignments(parser)?)
    } else if !is_matched && parser.eat("INSERT") {
        let columns = parser.enclosed(names::plain)?.unwrap_or_default();
        if parser.at_any(&["DEFAULT VALUES", "OVERRIDING"]) {
            return Err(parser.unsupported("MERGE with DEFAULT VALUES or OVERRIDING"));
        }
        parser.expect("VALUES")?;
        MergeAction::Insert { columns, values: parser.parenthesized_list(expression_or_default)? }
    } else {
        return Err(parser.expected(if is_matched { "UPDATE, DELETE or DO NOTHING" } else { "INSERT or DO NOTHING" }));
    };
    Ok(When { is_matched, condition, action })
}
