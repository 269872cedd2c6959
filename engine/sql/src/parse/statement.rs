//! Dispatches on the first words of a statement, and converts names.

use sqlparser::ast;
use sqlparser::keywords::Keyword;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::tokens::keyword;
use super::{
    Result, ddl, dml, expected, locks, parser_error, place_of, position, position_of, refuse, syntax, transaction,
};
use crate::error::{Error, SqlState};
use crate::names::{PUBLIC, is_system};
use crate::syntax::ast::{Kind, Name, Node, Truncate};

const QUERIES: [Keyword; 3] = [Keyword::SELECT, Keyword::WITH, Keyword::VALUES];

/// The maximum length of an identifier, in bytes.
const MAX_NAME: usize = 128;

/// Converts an identifier. Without quotes it is folded to lower case, as in PostgreSQL.
pub(super) fn name(ident: ast::Ident) -> Result<String> {
    let ast::Ident { value, quote_style, span } = ident;
    let refused = |state, message: String| Err(Error::new(state, message).at(position(span.start)));
    if value.is_empty() {
        refused(SqlState::SYNTAX_ERROR, "a name is empty".into())
    } else if quote_style == Some('\'') {
        let error = refused(SqlState::SYNTAX_ERROR, format!("expected a name, found '{value}'"));
        error.map_err(|error| error.with_hint("write names without quotes or in double quotes"))
    } else if value.len() > MAX_NAME {
        let message = format!("a name has {} bytes, at most {MAX_NAME} are allowed", value.len());
        refused(SqlState::NAME_TOO_LONG, message)
    } else {
        Ok(if quote_style.is_some() { value } else { value.to_ascii_lowercase() })
    }
}

pub(super) fn names(idents: Vec<ast::Ident>) -> Result<Vec<String>> {
    idents.into_iter().map(name).collect()
}

/// Converts the name of a table, view or index, perhaps with a schema.
pub(super) fn object(object: ast::ObjectName) -> Result<Name> {
    let unsupported = format!("the qualified name {object}");
    let mut parts = object.0.into_iter().map(|part| match part {
        ast::ObjectNamePart::Identifier(ident) => Ok((place_of(ident.span.start), name(ident)?)),
        part @ ast::ObjectNamePart::Function(_) => Err(Error::unsupported(format!("the name {part}"))),
    });
    let (Some(first), second, None) = (parts.next(), parts.next(), parts.next()) else {
        return Err(Error::unsupported(unsupported));
    };
    let (position, first) = first?;
    Ok(match second.transpose()? {
        None => Name { schema: None, name: first, position },
        Some((_, second)) => match first.as_str() {
            "main" => Name { schema: Some(PUBLIC.into()), name: second, position },
            _ => Name { schema: Some(first), name: second, position },
        },
    })
}

/// Removes the schema from `schema.table.column`. It is redundant, since no two tables of a query have the same name.
pub(super) fn without_schema(mut parts: Vec<ast::Ident>) -> Vec<ast::Ident> {
    if parts.len() == 3 {
        parts.remove(0);
    }
    parts
}

/// The name of a user object; an error for a name in a system schema.
pub(super) fn user_object(object_name: ast::ObjectName) -> Result<Name> {
    of_user(object(object_name)?)
}

pub(super) fn of_user(name: Name) -> Result<Name> {
    match name.schema.as_ref().filter(|schema| is_system(schema)) {
        None => Ok(name),
        Some(schema) => {
            let message = format!("the objects of the system schema {schema:?} cannot be changed");
            Err(Error::new(SqlState::INSUFFICIENT_PRIVILEGE, message).at(name.position.0))
        }
    }
}

/// A name that must not have a schema.
pub(super) fn plain(object_name: ast::ObjectName) -> Result<String> {
    let Name { schema, name, position } = object(object_name)?;
    match schema.filter(|schema| schema != PUBLIC) {
        None => Ok(name),
        Some(schema) => Err(Error::unsupported(format!("the qualified name {schema}.{name}")).at(position.0)),
    }
}

/// Parses the next statement. Those that `sqlparser` does not parse as needed are handled here, and the rest is left
/// to it.
pub(super) fn statement(parser: &mut Parser<'_>) -> Result<Node> {
    if parser.parse_keyword(Keyword::BEGIN) || parser.parse_keywords(&[Keyword::START, Keyword::TRANSACTION]) {
        return transaction::begin(parser);
    }
    if let Some(node) = transaction::savepoint(parser)? {
        return Ok(node);
    }
    if !matches!(
        keyword(&parser.peek_token_ref().token),
        Keyword::SELECT | Keyword::INSERT | Keyword::UPDATE | Keyword::DELETE | Keyword::COMMIT
    ) {
        for parse in [
            super::load::statement,
            super::manage::statement,
            super::routine::statement,
            super::table::statement,
            super::define::statement,
        ] {
            if let Some(node) = super::words::attempt(parser, parse)? {
                return Ok(node);
            }
        }
    }
    // The longer forms of SET are tried first, since plain SET would match them too.
    if parser.parse_keywords(&[Keyword::SET, Keyword::TRANSACTION]) {
        return transaction::set(parser, false);
    }
    let session = [Keyword::SET, Keyword::SESSION, Keyword::CHARACTERISTICS, Keyword::AS, Keyword::TRANSACTION];
    if parser.parse_keywords(&session) {
        return transaction::set(parser, true);
    }
    if parser.parse_keyword(Keyword::SET) {
        return transaction::set_setting(parser);
    }
    if parser.parse_keyword(Keyword::RESET) {
        return transaction::reset(parser);
    }
    if parser.parse_keyword(Keyword::TRUNCATE) {
        return truncate(parser);
    }
    if parser.parse_keyword(Keyword::ANALYZE) {
        return analyze(parser);
    }
    if parser.parse_keyword(Keyword::SHOW) {
        return show(parser);
    }
    if parser.parse_keyword(Keyword::EXPLAIN) {
        return explain(parser);
    }
    if parser.peek_token_ref().token == Token::EOF {
        return Err(syntax("there is no statement".into(), position_of(&parser.peek_token())));
    }
    let node = convert(parser.parse_statement().map_err(|error| parser_error(parser, error))?)?;
    if matches!(node, Node::CreateIndex(_)) {
        super::words::after(parser, "TABLESPACE", super::words::word)?;
    }
    Ok(node)
}

fn truncate(parser: &mut Parser<'_>) -> Result<Node> {
    let _ = parser.parse_keyword(Keyword::TABLE);
    let tables = table_list(parser)?;
    let restarts = parser.parse_keywords(&[Keyword::RESTART, Keyword::IDENTITY]);
    let _ = parser.parse_keywords(&[Keyword::CONTINUE, Keyword::IDENTITY]);
    let cascade = parser.parse_keyword(Keyword::CASCADE);
    let _ = !cascade && parser.parse_keyword(Keyword::RESTRICT);
    Ok(Node::Truncate(Truncate { tables, restarts, cascade }))
}

pub(super) fn table_list(parser: &mut Parser<'_>) -> Result<Vec<Name>> {
    let names = parser.parse_comma_separated(|parser| parser.parse_object_name(false));
    let names = names.map_err(|error| parser_error(parser, error))?;
    names.into_iter().map(user_object).collect()
}

fn analyze(parser: &mut Parser<'_>) -> Result<Node> {
    let _ = parser.parse_keyword(Keyword::TABLE);
    Ok(Node::Analyze(match parser.peek_token_ref().token {
        Token::EOF | Token::SemiColon => Vec::new(),
        _ => table_list(parser)?,
    }))
}

fn show(parser: &mut Parser<'_>) -> Result<Node> {
    let mut words = Vec::new();
    let next = parser.peek_token();
    while let Token::Word(word) = &parser.peek_token_ref().token {
        words.push(word.value.to_ascii_lowercase());
        parser.next_token();
        if parser.consume_token(&Token::Period) {
            words.push(".".into());
        }
    }
    if words.is_empty() {
        return Err(expected("a name after SHOW", &next));
    }
    // SHOW TIME ZONE means the setting `time_zone`.
    Ok(Node::Show(words.join("_").replace("_._", ".")))
}

/// Parses what follows EXPLAIN. A parenthesis there begins either options or a query.
fn explain(parser: &mut Parser<'_>) -> Result<Node> {
    let mut parentheses = 0;
    while parser.peek_nth_token_ref(parentheses).token == Token::LParen {
        parentheses += 1;
    }
    let is_query = QUERIES.contains(&keyword(&parser.peek_nth_token_ref(parentheses).token));
    let Options { analyze, types } = if parser.peek_token_ref().token == Token::LParen && !is_query {
        explain_options(parser.parse_utility_options().map_err(|error| parser_error(parser, error))?)?
    } else {
        Options { analyze: parser.parse_keyword(Keyword::ANALYZE), types: false }
    };
    if types {
        refuse!(analyze => "EXPLAIN with both ANALYZE and TYPES");
        return Ok(Node::Types(Box::new(statement(parser)?)));
    }
    refuse!(
        parser.parse_keyword(Keyword::VERBOSE) => "EXPLAIN VERBOSE",
        parser.parse_keywords(&[Keyword::QUERY, Keyword::PLAN]) => "EXPLAIN QUERY PLAN",
        parser.peek_keyword(Keyword::EXPLAIN) => "EXPLAIN of EXPLAIN",
    );
    match statement(parser)? {
        node @ (Node::Query(_) | Node::Insert(_) | Node::Update(_) | Node::Delete(_) | Node::Merge(_)) => {
            Ok(Node::Explain { analyze, statement: Box::new(node) })
        }
        _ => Err(Error::unsupported("EXPLAIN of this statement")),
    }
}

/// The options of EXPLAIN that change what it does.
#[derive(Default)]
struct Options {
    analyze: bool,
    types: bool,
}

/// Converts the options of EXPLAIN in parentheses. Those that [`Options`] lacks are accepted if they ask for the
/// default behavior.
fn explain_options(options: Vec<ast::UtilityOption>) -> Result<Options> {
    let mut chosen = Options::default();
    for ast::UtilityOption { name, arg } in options {
        let text = arg.map(|arg| arg.to_string().trim_matches('\'').to_ascii_lowercase());
        let on = match text.as_deref() {
            None | Some("true" | "on" | "1") => Some(true),
            Some("false" | "off" | "0") => Some(false),
            Some(_) => None,
        };
        match (name.value.to_ascii_lowercase().as_str(), on) {
            ("analyze", Some(on)) => chosen.analyze = on,
            ("types", Some(on)) => chosen.types = on,
            ("costs" | "summary" | "timing", Some(true))
            | ("verbose" | "buffers" | "wal" | "settings", Some(false)) => {}
            ("format", None) if text.as_deref() == Some("text") => {}
            _ => {
                return Err(Error::unsupported(format!("EXPLAIN with the option {name}")).at(position(name.span.start)));
            }
        }
    }
    Ok(chosen)
}

fn convert(statement: ast::Statement) -> Result<Node> {
    Ok(match statement {
        ast::Statement::Commit { chain, end: _, modifier } => {
            // END is a synonym of COMMIT.
            refuse!(chain => "COMMIT AND CHAIN", modifier.is_some() => "END with a modifier");
            Node::Transaction(Kind::Commit)
        }
        ast::Statement::CreateIndex(index) => Node::CreateIndex(ddl::create_index(index)?),
        ast::Statement::CreateView(view) => Node::CreateView(ddl::create_view(view)?),
        ast::Statement::Lock(lock) => Node::LockTables(locks::tables(lock)?),
        ast::Statement::Insert(statement) => Node::Insert(Box::new(dml::insert(statement)?)),
        ast::Statement::Update(statement) => Node::Update(Box::new(dml::update(statement)?)),
        ast::Statement::Delete(statement) => Node::Delete(Box::new(dml::delete(statement)?)),
        ast::Statement::Merge(statement) => Node::Merge(Box::new(super::merge::convert(statement)?)),
        ast::Statement::Query(query) => dml::query(*query)?,
        other => {
            // The statement is named in the error by its first word, or the first two for DDL.
            let text = other.to_string();
            if let Some(rest) = text.strip_prefix("CREATE OR REPLACE ") {
                return Err(Error::unsupported(format!(
                    "CREATE OR REPLACE {}",
                    rest.split(' ').next().unwrap_or(rest)
                )));
            }
            let mut words = text.split(|c: char| !c.is_ascii_uppercase()).take_while(|word| !word.is_empty());
            let first = words.next().unwrap_or("this statement");
            return Err(match words.next() {
                Some(what) if matches!(first, "ALTER" | "CREATE" | "DROP") => {
                    Error::unsupported(format!("{first} {what}"))
                }
                _ => Error::unsupported(first),
            });
        }
    })
}
