//! CREATE TABLE, CREATE VIEW and CREATE MATERIALIZED VIEW.

use super::expression::expression;
use super::{column, names, query};
use crate::error::Error;
use crate::names::TEMPORARY;
use crate::syntax::ast::{CreateTable, CreateView, Like, Name, Node, Rows};
use crate::syntax::keyword::Keyword;
use crate::syntax::{Parser, Result};

pub(super) fn statement(parser: &mut Parser<'_>) -> Result<Option<Node>> {
    if !parser.eat("CREATE") {
        return Ok(None);
    }
    let or_replace = parser.eat("OR REPLACE");
    parser.eat_any(&["GLOBAL", "LOCAL"]);
    let is_temporary = parser.eat_any(&["TEMP", "TEMPORARY"]).is_some();
    let is_unlogged = parser.eat("UNLOGGED");
    if parser.at("SEQUENCE") && (is_temporary || is_unlogged) {
        return Err(parser.unsupported("a TEMPORARY or UNLOGGED sequence"));
    }
    if or_replace && parser.at("MATERIALIZED VIEW") {
        return Err(parser.unsupported("CREATE OR REPLACE MATERIALIZED VIEW"));
    }
    if !is_unlogged && parser.eat("VIEW") {
        return view(parser, or_replace, is_temporary).map(|view| Some(Node::CreateView(view)));
    }
    let Some(kind) = parser.eat_any(&["TABLE", "MATERIALIZED VIEW"]).filter(|_| !or_replace) else { return Ok(None) };
    let (if_not_exists, mut name) = (parser.eat("IF NOT EXISTS"), names::user_object(parser)?);
    if is_temporary && name.schema.get_or_insert(TEMPORARY.into()) != TEMPORARY {
        return Err(Error::unsupported("TEMPORARY in a schema").at(name.position.0));
    }
    let mut table = CreateTable {
        name,
        if_not_exists,
        columns: Vec::new(),
        constraints: Vec::new(),
        indexes: Vec::new(),
        likes: Vec::new(),
        rows: None,
        is_unlogged,
        ends_at_commit: false,
    };
    definition(parser, &mut table, is_temporary, kind != "TABLE")?;
    Ok(Some(Node::CreateTable(table)))
}

/// What follows the name of a table or a materialized view.
fn definition(parser: &mut Parser<'_>, table: &mut CreateTable, is_temporary: bool, is_view: bool) -> Result<()> {
    let has_list = parser.at("(");
    let has_only_names = parser.at_nth(2, ",") || parser.at_nth(2, ")");
    let names = if has_only_names {
        parser.enclosed(Parser::identifier)?
    } else {
        parser.enclosed(|parser| element(parser, table)).map(|_| None)?
    };
    storage(parser)?;
    if is_temporary {
        table.ends_at_commit = !parser.eat("ON COMMIT PRESERVE ROWS") && parser.eat("ON COMMIT DROP");
    }
    if names.is_some() || is_view || table.columns.is_empty() && parser.at("AS") {
        parser.expect("AS").map_err(|error| error.with_hint("a column needs a type, unless a query gives the rows"))?;
        if parser.at("EXECUTE") {
            return Err(parser.unsupported("CREATE TABLE AS EXECUTE"));
        }
        let (query, text) = if is_view {
            parser.spelled(query::query).map(|(query, text)| (query, Some(text)))?
        } else {
            (query::query(parser)?, None)
        };
        table.rows =
            Some(Box::new(Rows { columns: names.unwrap_or_default(), query, text, with_data: with_data(parser) }));
    }
    let missing =
        ["INHERITS", "PARTITION BY", "PARTITION OF", "OF", "ON COMMIT", "USING", "WITHOUT ROWID", "STRICT", "ENGINE"];
    match missing.iter().find(|clause| parser.at(clause)) {
        Some(clause) => Err(parser.unsupported(format!("this CREATE TABLE with {clause}"))),
        None if !has_list && table.rows.is_none() => Err(parser.expected("\"(\" or AS")),
        None => Ok(()),
    }
}

fn element(parser: &mut Parser<'_>, table: &mut CreateTable) -> Result<()> {
    // Before a type, `like` is the name of a column.
    if !parser.peek_nth(1).keyword.is_some_and(Keyword::is_type) && parser.eat("LIKE") {
        table.likes.push(like(parser, table.columns.len())?);
    } else if let Some(constraint) = column::constraint(parser)? {
        table.constraints.push(constraint);
    } else {
        let name = parser.identifier()?;
        let (column, has_index) = column::column(parser, name, &mut table.constraints)?;
        table.indexes.extend(has_index.then(|| column.name.clone()));
        table.columns.push(column);
    }
    Ok(())
}

/// What follows LIKE.
fn like(parser: &mut Parser<'_>, place: usize) -> Result<Like> {
    const PARTS: [&str; 9] = [
        "COMMENTS",
        "COMPRESSION",
        "CONSTRAINTS",
        "DEFAULTS",
        "GENERATED",
        "IDENTITY",
        "INDEXES",
        "STATISTICS",
        "STORAGE",
    ];
    let (table, mut includes) = (names::user_object(parser)?, Vec::new());
    while let Some(verb) = parser.eat_any(&["INCLUDING", "EXCLUDING"]) {
        let parts = match parser.eat_any(&PARTS) {
            Some(part) => vec![part],
            None => parser.expect("ALL").map(|()| PARTS.to_vec())?,
        };
        includes.retain(|part| !parts.contains(part));
        includes.extend(parts.into_iter().filter(|_| verb == "INCLUDING"));
    }
    Ok(Like { place, table, includes })
}

/// Skips the clauses that say how PostgreSQL stores a table.
fn storage(parser: &mut Parser<'_>) -> Result<()> {
    parser.eat("USING heap");
    parser.after("WITH", parameters)?;
    parser.eat("WITHOUT OIDS");
    parser.after("TABLESPACE", Parser::identifier).map(drop)
}

/// Skips storage parameters, such as `(fillfactor = 70)`.
pub(super) fn parameters(parser: &mut Parser<'_>) -> Result<()> {
    let parameter = |parser: &mut Parser<'_>| {
        let (position, (_, text)) = (parser.peek().position(), parser.spelled(expression)?);
        let text = text.to_ascii_lowercase().replace(['\'', '"'], "");
        let (name, value) = text.split_once(" = ").unwrap_or((&text, "true"));
        // This parameter would add a column.
        if name == "oids" && !matches!(value, "false" | "off" | "0") {
            return Err(Error::unsupported("a table WITH OIDS").at(position));
        }
        Ok(())
    };
    parser.enclosed(parameter)?.map(drop).ok_or_else(|| parser.expected("\"(\""))
}

pub(super) fn with_data(parser: &mut Parser<'_>) -> bool {
    parser.eat("WITH DATA") || !parser.eat("WITH NO DATA")
}

/// What follows CREATE VIEW.
fn view(parser: &mut Parser<'_>, or_replace: bool, is_temporary: bool) -> Result<CreateView> {
    let (if_not_exists, name) = (parser.eat("IF NOT EXISTS"), names::user_object(parser)?);
    let if_not_exists = if_not_exists || parser.eat("IF NOT EXISTS");
    if is_temporary && name.schema.as_ref().is_some_and(|schema| schema != TEMPORARY) {
        return Err(Error::unsupported("TEMPORARY in a schema").at(name.position.0));
    }
    let name = Name { schema: is_temporary.then(|| TEMPORARY.into()).or(name.schema), ..name };
    let columns = parser.enclosed(Parser::identifier)?.unwrap_or_default();
    if parser.at("WITH (") {
        return Err(parser.unsupported("a view option"));
    }
    parser.expect("AS")?;
    let (query, text) = parser.spelled(query::query)?;
    parser.refuse(&["WITH CHECK OPTION", "WITH CASCADED CHECK OPTION", "WITH LOCAL CHECK OPTION"])?;
    Ok(CreateView { name, columns, query, text, or_replace, if_not_exists })
}
