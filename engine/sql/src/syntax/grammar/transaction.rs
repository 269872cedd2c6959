//! BEGIN, COMMIT, ROLLBACK, savepoints, AS OF SYSTEM TIME, and the settings of a session.

use crate::error::{Error, SqlState};
use crate::names::quote;
use crate::syntax::ast::{Kind, Node, Setting};
use crate::syntax::{AsOf, Parser, Result, TokenKind, syntax};
use engine_mvcc::Isolation;

pub(super) fn statement(parser: &mut Parser<'_>) -> Result<Option<Node>> {
    let verbs =
        ["BEGIN", "START TRANSACTION", "COMMIT", "END", "ROLLBACK", "ABORT", "SAVEPOINT", "RELEASE", "RESET", "SET"];
    let Some(verb) = parser.eat_any(&verbs) else { return Ok(None) };
    Ok(Some(Node::Transaction(match verb {
        "BEGIN" | "START TRANSACTION" => begin(parser)?,
        "COMMIT" | "END" => end(parser, "COMMIT")?,
        "ROLLBACK" | "ABORT" => end(parser, "ROLLBACK")?,
        "SAVEPOINT" => Kind::Savepoint(parser.identifier()?),
        "RELEASE" => Kind::Release(savepoint(parser)?),
        "RESET" => Kind::Set(reset(parser)?),
        _ if parser.eat("TRANSACTION") => set_transaction(parser, false)?,
        _ if parser.eat("SESSION CHARACTERISTICS AS TRANSACTION") => set_transaction(parser, true)?,
        _ => set(parser)?,
    })))
}

fn savepoint(parser: &mut Parser<'_>) -> Result<String> {
    parser.eat("SAVEPOINT");
    parser.identifier()
}

/// What follows COMMIT or ROLLBACK.
fn end(parser: &mut Parser<'_>, verb: &str) -> Result<Kind> {
    parser.eat_any(&["TRANSACTION", "TRAN", "WORK"]);
    if verb == "ROLLBACK" && parser.eat("TO") {
        return savepoint(parser).map(Kind::RollbackTo);
    }
    if let Some(words) = ["AND CHAIN", "PREPARED"].iter().find(|words| parser.at(words)) {
        return Err(parser.unsupported(format!("{verb} {words}")));
    }
    parser.eat("AND NO CHAIN");
    Ok(if verb == "COMMIT" { Kind::Commit } else { Kind::Rollback })
}

/// The modes of BEGIN and SET TRANSACTION. `None` means not given.
#[derive(Default)]
struct Modes {
    read_only: Option<bool>,
    isolation: Option<Isolation>,
    as_of: Option<AsOf>,
}

fn begin(parser: &mut Parser<'_>) -> Result<Kind> {
    parser.eat_any(&["TRANSACTION", "WORK"]);
    let position = parser.peek().position();
    let Modes { read_only, isolation, as_of } = modes(parser)?;
    if as_of.is_some() && read_only != Some(true) {
        let error = syntax("AS OF SYSTEM TIME needs a READ ONLY transaction").at(position);
        return Err(error.with_hint("write BEGIN READ ONLY AS OF SYSTEM TIME ..."));
    }
    Ok(Kind::Begin { read_only, isolation, as_of })
}

/// What follows SET TRANSACTION or SET SESSION CHARACTERISTICS AS TRANSACTION.
fn set_transaction(parser: &mut Parser<'_>, session: bool) -> Result<Kind> {
    if parser.at("SNAPSHOT") {
        return Err(parser.unsupported("SET TRANSACTION SNAPSHOT"));
    }
    let start = parser.mark();
    let Modes { read_only, isolation, as_of } = modes(parser)?;
    if as_of.is_none() && (read_only.is_some() || isolation.is_some()) {
        return Ok(Kind::SetTransaction { read_only, isolation, session });
    }
    parser.rewind(start);
    Err(if as_of.is_some() {
        parser.unsupported("SET TRANSACTION AS OF SYSTEM TIME").with_hint("write BEGIN READ ONLY AS OF SYSTEM TIME ...")
    } else {
        parser.expected("a transaction mode")
    })
}

fn modes(parser: &mut Parser<'_>) -> Result<Modes> {
    let mut modes = Modes::default();
    // Commas between modes are optional, but a mode must follow each.
    let mut follows_comma = false;
    loop {
        let position = parser.peek().position();
        let (mode, is_repeated) = if let Some(read_only) = parser.choose(&[("READ ONLY", true), ("READ WRITE", false)])
        {
            ("the access mode", modes.read_only.replace(read_only).is_some())
        } else if parser.eat("ISOLATION LEVEL") {
            ("the isolation level", modes.isolation.replace(level(parser)?).is_some())
        } else if parser.at("AS OF") {
            ("AS OF SYSTEM TIME", modes.as_of.replace(as_of(parser)?).is_some())
        } else if parser.eat("NOT DEFERRABLE") || parser.eat("DEFERRABLE") {
            // A read-only transaction never fails to serialize, so it need not wait for a safe snapshot.
            ("DEFERRABLE", false)
        } else if follows_comma {
            return Err(parser.expected("a transaction mode"));
        } else {
            return Ok(modes);
        };
        if is_repeated {
            return Err(syntax(format!("{mode} is given twice")).at(position));
        }
        follows_comma = parser.eat(",");
    }
}

/// As in PostgreSQL, READ UNCOMMITTED is the same as READ COMMITTED.
const LEVELS: [(&str, Isolation); 5] = [
    ("SNAPSHOT", Isolation::Snapshot),
    ("REPEATABLE READ", Isolation::Snapshot),
    ("SERIALIZABLE", Isolation::Serializable),
    ("READ COMMITTED", Isolation::ReadCommitted),
    ("READ UNCOMMITTED", Isolation::ReadCommitted),
];

fn level(parser: &mut Parser<'_>) -> Result<Isolation> {
    parser.choose(&LEVELS).ok_or_else(|| {
        if parser.at_end() {
            return parser.expected("an isolation level");
        }
        let error = parser.unsupported(format!("ISOLATION LEVEL {}", parser.peek().text.to_ascii_uppercase()));
        error.with_hint("write READ COMMITTED, REPEATABLE READ or SERIALIZABLE")
    })
}

/// The isolation level of a name, in any case; `None` if there is none.
pub(crate) fn isolation(name: &str) -> Option<Isolation> {
    LEVELS.into_iter().find(|(words, _)| words.eq_ignore_ascii_case(name)).map(|(_, level)| level)
}

/// AS OF SYSTEM TIME, with a log position or a time in quotes.
fn as_of(parser: &mut Parser<'_>) -> Result<AsOf> {
    parser.expect("AS OF SYSTEM TIME")?;
    let token = *parser.peek();
    let as_of = match token.kind {
        TokenKind::Number => AsOf::Position(token.text.parse().map_err(|_| parser.expected("a position"))?),
        TokenKind::String => AsOf::parse(&token.string()?).map_err(|error| error.at(token.position()))?,
        _ => return Err(parser.expected("a position, or a time in quotes")),
    };
    parser.advance();
    Ok(as_of)
}

/// AS OF SYSTEM TIME in a query, if it comes next. It applies to the whole statement.
pub(super) fn as_of_query(parser: &mut Parser<'_>) -> Result<()> {
    if !parser.at("AS OF SYSTEM TIME") {
        return Ok(());
    }
    let (mut depth, mut has_tables) = (0_usize, false);
    for token in parser.taken() {
        match token.text {
            "(" => depth += 1,
            ")" => depth = depth.saturating_sub(1),
            _ => has_tables |= depth == 0 && token.is("FROM"),
        }
    }
    let is_query =
        parser.taken().first().is_some_and(|first| ["SELECT", "WITH", "EXPLAIN"].iter().any(|word| first.is(word)));
    let is_among_tables = parser.at_nth(5, ",") || parser.at_nth(5, "JOIN");
    if !is_query || depth > 0 || !has_tables || is_among_tables || parser.as_of.is_some() {
        return Err(parser.misplaced_as_of());
    }
    parser.as_of = Some(as_of(parser)?);
    Ok(())
}

/// What follows SET: the name and the value of a setting.
pub(super) fn set(parser: &mut Parser<'_>) -> Result<Kind> {
    let local = parser.eat("LOCAL");
    if !local {
        parser.eat("SESSION");
    }
    let standard = [("TIME ZONE", "timezone"), ("SCHEMA", "search_path"), ("NAMES", "client_encoding")];
    let name = if !parser.at_nth(1, ".")
        && let Some(name) = parser.choose(&standard)
    {
        name.into()
    } else {
        let name = setting_name(parser)?;
        parser.refuse(&["FROM CURRENT"])?;
        parser.eat_any(&["=", "TO"]).ok_or_else(|| parser.expected("= or TO"))?;
        name
    };
    if matches!(&*name, "transaction_isolation" | "transaction_read_only") {
        return mode_as_setting(parser, &name);
    }
    if parser.at("INTERVAL") && parser.peek_nth(1).kind == TokenKind::String {
        return Err(parser.unsupported("an interval as a setting").with_hint("write a name or a number of hours"));
    }
    let value = if parser.eat("DEFAULT") {
        None
    } else {
        Some(parser.list(|parser| value(parser, name == "search_path"))?.join(", "))
    };
    Ok(Kind::Set(Setting { name: Some(name), value, local }))
}

fn setting_name(parser: &mut Parser<'_>) -> Result<String> {
    if parser.eat("SESSION AUTHORIZATION") {
        return Ok("session_authorization".into());
    }
    let mut name = parser.identifier()?;
    while parser.eat(".") {
        name.push('.');
        name += &parser.identifier()?;
    }
    Ok(name.to_ascii_lowercase())
}

/// A word, a string or a number in the value of a setting. A name in a search path keeps its quotes.
fn value(parser: &mut Parser<'_>, is_path: bool) -> Result<String> {
    let sign = if parser.eat("-") { "-" } else { "" };
    let token = *parser.peek();
    let value = match (token.kind, sign) {
        (TokenKind::Number, _) | (TokenKind::Word, "") => format!("{sign}{}", token.text),
        (TokenKind::String, "") => token.string()?,
        (_, "") if let Some(name) = token.name() => {
            if is_path {
                quote::name(&name)
            } else {
                name
            }
        }
        _ => return Err(parser.expected("a value")),
    };
    parser.advance();
    Ok(value)
}

/// The value in another spelling of SET TRANSACTION, such as `SET transaction_read_only = on`.
fn mode_as_setting(parser: &mut Parser<'_>, name: &str) -> Result<Kind> {
    let position = parser.peek().position();
    let value = value(parser, false)?.to_ascii_lowercase();
    let (read_only, isolation) = match (name, &*value) {
        ("transaction_read_only", "on" | "true" | "yes" | "1") => (Some(true), None),
        ("transaction_read_only", "off" | "false" | "no" | "0") => (Some(false), None),
        ("transaction_isolation", level) if isolation(level).is_some() => (None, isolation(level)),
        _ => {
            return Err(
                Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("{name} cannot be {value:?}")).at(position)
            );
        }
    };
    Ok(Kind::SetTransaction { read_only, isolation, session: false })
}

/// What follows RESET.
pub(super) fn reset(parser: &mut Parser<'_>) -> Result<Setting> {
    let name = if parser.eat("ALL") {
        None
    } else if parser.eat("TIME ZONE") {
        Some("timezone".into())
    } else {
        Some(setting_name(parser)?)
    };
    Ok(Setting { name, value: None, local: false })
}
