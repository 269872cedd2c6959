//! Parses CREATE TABLE, CREATE MATERIALIZED VIEW and ALTER TABLE. `sqlparser` parses their columns and constraints.

use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::words::{after, attempt, enclosed, expect, is_end, list, name, one_of, part, take, word};
use super::{Result, ddl, define, expected, expression, query, refuse};
use crate::error::Error;
use crate::names::TEMPORARY;
use crate::schema::Identity;
use crate::syntax::ast::{AlterTable, Alteration, CreateTable, Like, Node, Rows};

pub(super) fn statement(parser: &mut Parser<'_>) -> Result<Option<Node>> {
    if one_of(parser, &["ALTER TABLE", "ALTER VIEW", "ALTER MATERIALIZED VIEW"]).is_some() {
        let (if_exists, table) = (take(parser, "IF EXISTS"), name(parser)?);
        return Ok(Some(Node::AlterTable(AlterTable {
            table,
            if_exists,
            operations: list(parser, alterations)?.concat(),
        })));
    }
    if !take(parser, "CREATE") {
        return Ok(None);
    }
    one_of(parser, &["GLOBAL", "LOCAL"]);
    let (is_temporary, is_unlogged) = (one_of(parser, &["TEMP", "TEMPORARY"]).is_some(), take(parser, "UNLOGGED"));
    let Some(kind) = one_of(parser, &["TABLE", "MATERIALIZED VIEW"]) else { return Ok(None) };
    let (if_not_exists, mut name) = (take(parser, "IF NOT EXISTS"), name(parser)?);
    refuse!(is_temporary && name.schema.get_or_insert(TEMPORARY.into()) != TEMPORARY => "TEMPORARY in a schema");
    let (columns, constraints, indexes, likes, rows, ends_at_commit) = Default::default();
    let mut table =
        CreateTable { name, if_not_exists, columns, constraints, indexes, likes, rows, is_unlogged, ends_at_commit };
    let has_names = matches!(parser.peek_nth_token_ref(2).token, Token::Comma | Token::RParen);
    let names = if has_names {
        enclosed(parser, word)?
    } else {
        enclosed(parser, |parser| element(parser, &mut table)).map(|_| None)?
    };
    storage(parser)?;
    table.ends_at_commit =
        is_temporary && one_of(parser, &["ON COMMIT DROP", "ON COMMIT PRESERVE ROWS"]) == Some("ON COMMIT DROP");
    if names.is_some()
        || kind != "TABLE"
        || table.columns.is_empty() && parser.peek_keyword(sqlparser::keywords::Keyword::AS)
    {
        expect(parser, "AS")
            .map_err(|error| error.with_hint("a column needs a type, unless a query gives the rows"))?;
        table.rows = Some(Box::new(self::rows(parser, names.unwrap_or_default(), kind != "TABLE")?));
    }
    if let Some(clause) = one_of(
        parser,
        &["INHERITS", "PARTITION BY", "PARTITION OF", "OF", "ON COMMIT", "WITHOUT ROWID", "STRICT", "ENGINE"],
    ) {
        return Err(Error::unsupported(format!("this CREATE TABLE with {clause}")));
    }
    Ok(Some(Node::CreateTable(table)))
}

fn element(parser: &mut Parser<'_>, table: &mut CreateTable) -> Result<()> {
    if let Some(like) = attempt(parser, |parser| like(parser, table.columns.len()))? {
        table.likes.push(like);
    } else if let Some(constraint) = part(parser, Parser::parse_optional_table_constraint)? {
        table.constraints.push(ddl::constraint(constraint)?);
    } else {
        let (column, has_index) = ddl::column(part(parser, Parser::parse_column_def)?, &mut table.constraints)?;
        table.indexes.extend(has_index.then(|| column.name.clone()));
        table.columns.push(column);
    }
    Ok(())
}

fn like(parser: &mut Parser<'_>, place: usize) -> Result<Option<Like>> {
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
    // Before a type, `like` is the name of a column.
    let is_type = |parser: &mut Parser<'_>| {
        !matches!(parser.parse_data_type(), Ok(sqlparser::ast::DataType::Custom(..)) | Err(_))
    };
    if !take(parser, "LIKE") || attempt(parser, |parser| Ok(is_type(parser).then_some(())))?.is_some() {
        return Ok(None);
    }
    let (table, mut includes) = (name(parser)?, Vec::new());
    while let Some(verb) = one_of(parser, &["INCLUDING", "EXCLUDING"]) {
        let parts = match one_of(parser, &PARTS) {
            Some(part) => vec![part],
            None => expect(parser, "ALL").map(|()| PARTS.to_vec())?,
        };
        includes.retain(|part| !parts.contains(part));
        includes.extend(parts.into_iter().filter(|_| verb == "INCLUDING"));
    }
    Ok(Some(Like { place, table, includes }))
}

/// Skips the clauses that say how PostgreSQL stores a table.
fn storage(parser: &mut Parser<'_>) -> Result<()> {
    take(parser, "USING heap");
    after(parser, "WITH", parameters)?;
    take(parser, "WITHOUT OIDS");
    after(parser, "TABLESPACE", word).map(drop)
}

fn parameters(parser: &mut Parser<'_>) -> Result<()> {
    let parameters = enclosed(parser, |parser| part(parser, Parser::parse_expr))?;
    for parameter in parameters.ok_or_else(|| expected("\"(\"", parser.peek_token_ref()))? {
        // This parameter would add a column.
        let text = parameter.to_string().to_ascii_lowercase().replace(['\'', '"'], "");
        let (name, value) = text.split_once(" = ").unwrap_or((&text, "true"));
        if name == "oids" && !matches!(value, "false" | "off" | "0") {
            return Err(Error::unsupported("a table WITH OIDS"));
        }
    }
    Ok(())
}

fn rows(parser: &mut Parser<'_>, columns: Vec<String>, is_view: bool) -> Result<Rows> {
    let query = *part(parser, Parser::parse_query)?;
    let (query, text) = if is_view {
        ddl::kept_query(query).map(|(query, text)| (query, Some(text)))?
    } else {
        (query::convert(query)?, None)
    };
    Ok(Rows { columns, query, text, with_data: with_data(parser) })
}

pub(super) fn with_data(parser: &mut Parser<'_>) -> bool {
    take(parser, "WITH DATA") || !take(parser, "WITH NO DATA")
}

fn alterations(parser: &mut Parser<'_>) -> Result<Vec<Alteration>> {
    if let Some(alteration) = attempt(parser, alteration)? {
        return Ok(vec![alteration]);
    }
    let mut all = ddl::alterations(part(parser, Parser::parse_alter_table_operation)?)?;
    if let [Alteration::SetType { using: using @ None, .. }] = &mut all[..]
        && take(parser, "COLLATE")
    {
        expression::check_collation(&part(parser, |parser| parser.parse_object_name(false))?)?;
        *using = after(parser, "USING", |parser| expression::convert(part(parser, Parser::parse_expr)?))?;
    }
    Ok(all)
}

/// The forms that `sqlparser` lacks.
fn alteration(parser: &mut Parser<'_>) -> Result<Option<Alteration>> {
    Ok(Some(match () {
        () if take(parser, "OWNER TO") => Alteration::SetOwner(word(parser)?),
        () if let Some(switch) = super::trigger::switch(parser)? => switch,
        () if take(parser, "ADD") => {
            let name = after(parser, "CONSTRAINT", word)?;
            let Some(kind) = one_of(parser, &["PRIMARY KEY USING INDEX", "UNIQUE USING INDEX"]) else {
                return Ok(None);
            };
            Alteration::AdoptIndex { name, index: word(parser)?, is_primary: kind.starts_with("PRIMARY") }
        }
        () if take(parser, "SET LOGGED") => Alteration::SetLogged(true),
        () if take(parser, "SET UNLOGGED") => Alteration::SetLogged(false),
        () if take(parser, "ALTER CONSTRAINT") => Alteration::SetDeferral(
            word(parser)?,
            ddl::deferral(part(parser, Parser::parse_constraint_characteristics)?)?,
        ),
        () if take(parser, "ALTER COLUMN") || take(parser, "ALTER") => return of_column(parser),
        () if take(parser, "ATTACH") || take(parser, "DETACH") => return Err(Error::unsupported("a partition")),
        () => return tuning(parser, &["CLUSTER ON", "SET WITHOUT", "SET TABLESPACE", "REPLICA IDENTITY"]),
    }))
}

fn of_column(parser: &mut Parser<'_>) -> Result<Option<Alteration>> {
    let column = word(parser)?;
    Ok(Some(match () {
        () if take(parser, "ADD") => {
            define::identity(parser).map(|(identity, options)| Alteration::AddIdentity { column, identity, options })?
        }
        () if take(parser, "DROP IDENTITY") => {
            Alteration::DropIdentity { column, if_exists: take(parser, "IF EXISTS") }
        }
        () if take(parser, "DROP EXPRESSION") => Alteration::DropExpression(column),
        () if take(parser, "SET GENERATED ALWAYS") => Alteration::SetIdentity(column, Identity::Always),
        () if take(parser, "SET GENERATED BY DEFAULT") => Alteration::SetIdentity(column, Identity::ByDefault),
        () if let Some(tuning) = tuning(parser, &["SET STATISTICS", "SET STORAGE", "SET COMPRESSION"])? => tuning,
        () => {
            take(parser, "SET");
            let options = define::options(parser)?;
            return Ok((!options.is_empty()).then_some(Alteration::AlterIdentity { column, options }));
        }
    }))
}

fn tuning(parser: &mut Parser<'_>, clauses: &[&'static str]) -> Result<Option<Alteration>> {
    if parser.peek_nth_token_ref(1).token == Token::LParen && one_of(parser, &["SET", "RESET"]).is_some() {
        return parameters(parser).map(|()| Some(Alteration::Tune("a storage parameter")));
    }
    let Some(clause) = one_of(parser, clauses) else { return Ok(None) };
    while !is_end(parser) && parser.peek_token_ref().token != Token::Comma {
        parser.advance_token();
    }
    Ok(Some(Alteration::Tune(clause)))
}

/// A domain is stored as a table with the column `value`.
pub(super) fn alter_domain(parser: &mut Parser<'_>) -> Result<Alteration> {
    let column = "value".into();
    Ok(match () {
        () if take(parser, "SET DEFAULT") => {
            Alteration::SetDefault { column, default: Some(ddl::kept(part(parser, Parser::parse_expr)?)?) }
        }
        () if take(parser, "DROP DEFAULT") => Alteration::SetDefault { column, default: None },
        () if take(parser, "SET NOT NULL") => Alteration::SetNullable { column, nullable: false },
        () if take(parser, "DROP NOT NULL") => Alteration::SetNullable { column, nullable: true },
        () => match alterations(parser)?.pop() {
            Some(
                change @ (Alteration::AddConstraint(_)
                | Alteration::DropConstraint { .. }
                | Alteration::ValidateConstraint(_)
                | Alteration::RenameConstraint { .. }),
            ) => change,
            _ => return Err(Error::unsupported("this change of a domain")),
        },
    })
}
