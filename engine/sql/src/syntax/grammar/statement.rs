//! Chooses the family of a statement by its first words. Also parses the statements that belong to none.

use super::{
    alter, defaults, define, dml, index, manage, missing, names, policy, query, routine, signals, table, transaction,
};
use crate::error::Error;
use crate::syntax::ast::{Body, LockTables, Node, Truncate};
use crate::syntax::{Origin, Parser, Result, TokenKind, syntax};
use engine_mvcc::locks::Mode;

/// Parses the statements of one family. It may have taken tokens when it finds that a statement is not its own.
type Family = fn(&mut Parser<'_>) -> Result<Option<Node>>;

/// In the order in which they are asked. `ALTER TABLE t OWNER TO r` is for `manage`, for example, and other changes of
/// a table are left to `alter`.
const FAMILIES: [Family; 11] = [
    defaults::statement,
    manage::statement,
    transaction::statement,
    routine::statement,
    table::statement,
    alter::statement,
    index::statement,
    define::statement,
    signals::statement,
    policy::statement,
    other,
];

pub(in crate::syntax) fn statement(parser: &mut Parser<'_>) -> Result<Node> {
    if parser.at_any(&["SELECT", "WITH", "VALUES", "TABLE", "("]) || parser.at_any(&dml::WRITES) {
        return dml::statement(parser);
    }
    let start = parser.mark();
    for family in FAMILIES {
        if let Some(node) = family(parser)? {
            return Ok(node);
        }
        parser.rewind(start);
    }
    Err(missing::command(parser).unwrap_or_else(|| {
        parser.rewind(start);
        unknown(parser)
    }))
}

/// The error for a statement that no family knows.
fn unknown(parser: &mut Parser<'_>) -> Error {
    if parser.peek().kind == TokenKind::End {
        return syntax("there is no statement").at(parser.peek().position());
    }
    match parser.eat_any(&["CREATE OR REPLACE", "CREATE", "ALTER", "DROP"]) {
        Some(verb) => parser.expected(&format!("TABLE, INDEX, VIEW or another kind of object after {verb}")),
        None => parser.expected("a statement"),
    }
}

fn other(parser: &mut Parser<'_>) -> Result<Option<Node>> {
    Ok(Some(
        match parser.eat_any(&["ANALYZE", "ANALYSE", "COPY", "EXPLAIN", "FOR CURSOR", "LOCK", "SHOW", "TRUNCATE"]) {
            None => return Ok(None),
            Some("ANALYZE" | "ANALYSE") => analyze(parser)?,
            Some("COPY") => load(parser)?,
            Some("EXPLAIN") => parser.nested(explain)?,
            Some("FOR CURSOR") => for_cursor(parser)?,
            Some("LOCK") => lock(parser)?,
            Some("SHOW") => show(parser)?,
            Some(_) => truncate(parser)?,
        },
    ))
}

fn analyze(parser: &mut Parser<'_>) -> Result<Node> {
    parser.eat("TABLE");
    if parser.at("(") || parser.at("VERBOSE") && parser.peek_nth(1).is_name() {
        return Err(parser.unsupported("ANALYZE with options"));
    }
    let tables = if parser.at_end() { Vec::new() } else { parser.list(names::user_object)? };
    if parser.at("(") { Err(parser.unsupported("ANALYZE of single columns")) } else { Ok(Node::Analyze(tables)) }
}

/// `COPY table [(columns)] FROM PARAMETERS`, with which a host hands over the rows of a client's COPY.
fn load(parser: &mut Parser<'_>) -> Result<Node> {
    let position = parser.previous().position();
    let (table, columns) = (names::user_object(parser), parser.enclosed(Parser::identifier));
    if !parser.eat("FROM PARAMETERS") {
        return Err(Error::unsupported("COPY").at(position));
    }
    Ok(Node::Load { table: table?, columns: columns?.unwrap_or_default() })
}

/// `FOR CURSOR query`, with which a session asks for the marks of the rows that the query of a cursor locks.
fn for_cursor(parser: &mut Parser<'_>) -> Result<Node> {
    let mut node = dml::statement(parser)?;
    if let Node::Query(query) = &mut node
        && matches!(query.body, Body::Select(_))
    {
        for lock in &mut query.locks {
            lock.marks_rows = true;
        }
    }
    Ok(node)
}

fn lock(parser: &mut Parser<'_>) -> Result<Node> {
    const MODES: [(&str, Mode); 8] = [
        ("ACCESS SHARE", Mode::AccessShare),
        ("ROW SHARE", Mode::RowShare),
        ("ROW EXCLUSIVE", Mode::RowExclusive),
        ("SHARE UPDATE EXCLUSIVE", Mode::ShareUpdateExclusive),
        ("SHARE ROW EXCLUSIVE", Mode::ShareRowExclusive),
        ("SHARE", Mode::Share),
        ("EXCLUSIVE", Mode::Exclusive),
        ("ACCESS EXCLUSIVE", Mode::AccessExclusive),
    ];
    parser.eat("TABLE");
    let tables = parser.list(names::user_table)?;
    let mode = parser.after("IN", |parser| {
        let mode = parser.choose(&MODES).ok_or_else(|| parser.expected("a mode such as SHARE or ACCESS EXCLUSIVE"))?;
        parser.expect("MODE").map(|()| mode)
    })?;
    Ok(Node::LockTables(LockTables {
        tables,
        mode: mode.unwrap_or(Mode::AccessExclusive),
        waits: !parser.eat("NOWAIT"),
    }))
}

/// SHOW TIME ZONE means the setting `time_zone`.
fn show(parser: &mut Parser<'_>) -> Result<Node> {
    let mut name = String::new();
    while parser.peek().is_name() {
        name += &parser.identifier()?.to_ascii_lowercase();
        if parser.eat(".") {
            name.push('.');
        } else if parser.peek().is_name() {
            name.push('_');
        }
    }
    if name.is_empty() { Err(parser.expected("a name after SHOW")) } else { Ok(Node::Show(name)) }
}

fn truncate(parser: &mut Parser<'_>) -> Result<Node> {
    parser.eat("TABLE");
    let tables = parser.list(names::user_table)?;
    let restarts = parser.eat("RESTART IDENTITY");
    parser.eat("CONTINUE IDENTITY");
    let is_in_routine = parser.origin == Origin::Routine;
    Ok(Node::Truncate(Truncate { tables, restarts, cascade: manage::cascades(parser), is_in_routine }))
}

/// What follows EXPLAIN. A parenthesis there begins either options or a query.
fn explain(parser: &mut Parser<'_>) -> Result<Node> {
    let mut options = Options::default();
    if parser.at("(") && !query::is_enclosed(parser, 0) {
        parser.parenthesized_list(|parser| options.parse_one(parser))?;
    } else {
        options.analyze = parser.eat("ANALYZE");
    }
    if options.types && options.analyze {
        return Err(parser.unsupported("EXPLAIN with both ANALYZE and TYPES"));
    }
    if options.types && options.bytecode {
        return Err(parser.unsupported("EXPLAIN with both BYTECODE and TYPES"));
    }
    if options.types {
        return Ok(Node::Types(Box::new(statement(parser)?)));
    }
    if let Some(words) = ["VERBOSE", "QUERY PLAN", "EXECUTE", "DECLARE"].iter().find(|words| parser.at(words)) {
        return Err(parser.unsupported(format!("EXPLAIN {words}")));
    }
    let position = parser.peek().position();
    match statement(parser)? {
        node @ (Node::Query(_) | Node::Insert(_) | Node::Update(_) | Node::Delete(_) | Node::Merge(_)) => {
            Ok(Node::Explain { analyze: options.analyze, bytecode: options.bytecode, statement: Box::new(node) })
        }
        _ => Err(Error::unsupported("EXPLAIN of this statement").at(position)),
    }
}

/// The options of EXPLAIN that change what it does.
#[derive(Default)]
struct Options {
    analyze: bool,
    bytecode: bool,
    types: bool,
}

impl Options {
    /// Other options are accepted if they ask for the default behavior.
    fn parse_one(&mut self, parser: &mut Parser<'_>) -> Result<()> {
        let (token, name) = (*parser.peek(), parser.identifier()?);
        let has_value = !parser.at_any(&[",", ")"]);
        let value = has_value.then(|| parser.advance().text.trim_matches('\'').to_ascii_lowercase());
        let on = match value.as_deref() {
            None | Some("true" | "on" | "1") => Some(true),
            Some("false" | "off" | "0") => Some(false),
            Some(_) => None,
        };
        match (&*name.to_ascii_lowercase(), on) {
            ("analyze", Some(on)) => self.analyze = on,
            ("bytecode", Some(on)) => self.bytecode = on,
            ("types", Some(on)) => self.types = on,
            ("costs" | "summary" | "timing", Some(true))
            | ("verbose" | "buffers" | "wal" | "settings", Some(false)) => {}
            ("format", None) if value.as_deref() == Some("text") => {}
            _ => return Err(Error::unsupported(format!("EXPLAIN with the option {}", token.text)).at(token.position())),
        }
        Ok(())
    }
}
