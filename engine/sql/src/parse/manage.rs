//! Parses the statements for schemas and extensions, and those that apply to many kinds of objects.

use sqlparser::parser::Parser;

use super::words::{after, column, enclosed, expect, is_end, list, name, one_of, take, text, word};
use super::{Result, expected, roles, table};
use crate::error::Error;
use crate::syntax::ast::{Drop, Managed, Management, Name, Node, ObjectKind, Part, RoutineType, Subject};

/// Dumps have these, and the parser would only report a syntax error.
const MISSING: [&str; 7] = [
    "ALTER DEFAULT PRIVILEGES",
    "CREATE AGGREGATE",
    "CREATE CAST",
    "CREATE PUBLICATION",
    "CREATE RULE",
    "CREATE STATISTICS",
    "CREATE SUBSCRIPTION",
];

pub(super) fn statement(parser: &mut Parser<'_>) -> Result<Option<Node>> {
    if let Some(missing) = one_of(parser, &MISSING) {
        return Err(Error::unsupported(missing));
    }
    let tags = [
        "CREATE SCHEMA",
        "CREATE EXTENSION",
        "CREATE ROLE",
        "CREATE USER",
        "CREATE GROUP",
        "GRANT",
        "REVOKE",
        "COMMENT",
        "REFRESH MATERIALIZED VIEW",
        "SET CONSTRAINTS",
        "SET",
        "DISCARD TEMP",
        "DISCARD TEMPORARY",
        "DISCARD ORPHANED TEMP",
        "VACUUM",
        "CLUSTER",
        "REINDEX",
        "CHECKPOINT",
        "ALTER",
        "DROP",
    ];
    let Some(mut tag) = one_of(parser, &tags) else { return Ok(None) };
    let is_optional = tag.starts_with("CREATE") && take(parser, "IF NOT EXISTS");
    let what = match tag {
        "ALTER" => return alter(parser),
        "DROP" => return drop(parser),
        "SET" => return Ok(roles::set_user(parser)?.map(|what| node(tag, false, what))),
        "CREATE SCHEMA" => schema(parser)?,
        "CREATE EXTENSION" => extension(parser)?,
        "CREATE ROLE" | "CREATE USER" | "CREATE GROUP" => {
            let (name, may_log_in) = (word(parser)?, std::mem::replace(&mut tag, "CREATE ROLE") == "CREATE USER");
            roles::role(parser, name, vec![("inherit", true), ("login", may_log_in)])?
        }
        "GRANT" | "REVOKE" => match roles::grant(parser, tag == "GRANT")? {
            what @ Managed::Membership { .. } => return Ok(Some(node(&format!("{tag} ROLE"), false, what))),
            what => what,
        },
        "COMMENT" => comment(parser)?,
        "REFRESH MATERIALIZED VIEW" => {
            take(parser, "CONCURRENTLY");
            Managed::Refresh { view: name(parser)?, with_data: table::with_data(parser) }
        }
        "SET CONSTRAINTS" => {
            let names = if take(parser, "ALL") { Vec::new() } else { list(parser, |parser| Ok(name(parser)?.name))? };
            Managed::SetConstraints {
                names,
                defers: take(parser, "DEFERRED") || expect(parser, "IMMEDIATE").map(|()| false)?,
            }
        }
        _ if tag.starts_with("DISCARD") => {
            Managed::DiscardTemporary { of_others: std::mem::replace(&mut tag, "DISCARD TEMP").contains("ORPHANED") }
        }
        _ => maintain(parser)?,
    };
    Ok(Some(node(tag, is_optional, what)))
}

fn node(tag: &str, is_optional: bool, what: Managed) -> Node {
    Node::Manage(Box::new(Management { tag: tag.into(), is_optional, what }))
}

pub(super) fn kind(parser: &mut Parser<'_>) -> Option<ObjectKind> {
    ObjectKind::ALL.into_iter().find(|(words, _)| take(parser, words)).map(|(_, kind)| kind)
}

pub(super) fn subject(parser: &mut Parser<'_>, kind: ObjectKind) -> Result<Subject> {
    let name = name(parser)?;
    let arguments = if kind == ObjectKind::Routine { enclosed(parser, argument)? } else { None };
    Ok(Subject { kind, name, arguments: arguments.map(|all| all.into_iter().flatten().collect()) })
}

/// The type of an argument of a routine; `None` for a result.
fn argument(parser: &mut Parser<'_>) -> Result<Option<RoutineType>> {
    super::routine::parameter(parser).map(|parameter| parameter.mode.is_input().then_some(parameter.datatype))
}

fn alter(parser: &mut Parser<'_>) -> Result<Option<Node>> {
    let Some(kind) = kind(parser) else { return Ok(None) };
    let (is_optional, subject) = (take(parser, "IF EXISTS"), subject(parser, kind)?);
    let what = match () {
        () if take(parser, "OWNER TO") => Managed::Owner(subject, word(parser)?),
        () if take(parser, "RENAME TO") || take(parser, "RENAME AS") => Managed::Rename(subject, name(parser)?.name),
        () if take(parser, "SET SCHEMA") => Managed::SetSchema(subject, word(parser)?),
        () if kind == ObjectKind::Role => roles::role(parser, subject.name.name, Vec::new())?,
        () if kind == ObjectKind::View && take(parser, "RENAME") => return Ok(None),
        () if is_end(parser) => return Err(expected("what to change", parser.peek_token_ref())),
        () if matches!(kind, ObjectKind::Index | ObjectKind::View | ObjectKind::Extension) => {
            return Err(Error::unsupported(format!("ALTER {} with {}", kind.words(), parser.peek_token_ref().token)));
        }
        () => return Ok(None),
    };
    Ok(is_end(parser).then(|| node(&format!("ALTER {}", kind.words()), is_optional, what)))
}

fn drop(parser: &mut Parser<'_>) -> Result<Option<Node>> {
    let Some(what) = kind(parser).filter(|kind| *kind != ObjectKind::Routine) else { return Ok(None) };
    _ = what == ObjectKind::Index && take(parser, "CONCURRENTLY");
    let (if_exists, names) = (take(parser, "IF EXISTS"), list(parser, name)?);
    Ok(Some(Node::Drop(Drop { what, names, if_exists, cascade: !take(parser, "RESTRICT") && take(parser, "CASCADE") })))
}

fn schema(parser: &mut Parser<'_>) -> Result<Managed> {
    let (name, owner) = match after(parser, "AUTHORIZATION", word)? {
        Some(name) => (name.clone(), Some(name)),
        None => (word(parser)?, after(parser, "AUTHORIZATION", word)?),
    };
    if take(parser, "CREATE") {
        return Err(
            Error::unsupported("CREATE SCHEMA with objects").with_hint("create them in statements of their own")
        );
    }
    Ok(Managed::CreateSchema { name, owner, objects: Vec::new() })
}

fn extension(parser: &mut Parser<'_>) -> Result<Managed> {
    let name = name(parser)?;
    take(parser, "WITH");
    let schema = after(parser, "SCHEMA", word)?;
    after(parser, "VERSION", text)?;
    take(parser, "CASCADE");
    Ok(Managed::CreateExtension(Name { schema, ..name }))
}

fn comment(parser: &mut Parser<'_>) -> Result<Managed> {
    expect(parser, "ON")?;
    if is_end(parser) {
        return Err(expected("a kind of object", parser.peek_token_ref()));
    }
    let (subject, part) = if let Some((name, column)) = after(parser, "COLUMN", column)? {
        (Subject { kind: ObjectKind::Table, name, arguments: None }, Part::Column(column))
    } else if let Some(kind) = one_of(parser, &["CONSTRAINT", "TRIGGER"]) {
        let part = word(parser).map(if kind == "TRIGGER" { Part::Trigger } else { Part::Constraint })?;
        expect(parser, "ON")?;
        (subject(parser, ObjectKind::Table)?, part)
    } else {
        let kind =
            kind(parser).ok_or_else(|| Error::unsupported(format!("COMMENT ON {}", parser.peek_token_ref().token)))?;
        (subject(parser, kind)?, Part::Whole)
    };
    if !take(parser, "IS") {
        return Err(expected("IS", parser.peek_token_ref()));
    }
    let text = if take(parser, "NULL") { None } else { Some(text(parser)?).filter(|text| !text.is_empty()) };
    Ok(Managed::Comment(subject, part, text))
}

fn maintain(parser: &mut Parser<'_>) -> Result<Managed> {
    let mut options = enclosed(parser, word)?.unwrap_or_default();
    while let Some(option) = one_of(parser, &["full", "freeze", "verbose", "analyze", "table", "index", "concurrently"])
    {
        options.push(option.into());
    }
    let objects = if is_end(parser) { Vec::new() } else { list(parser, name)? };
    after(parser, "USING", word)?;
    Ok(Managed::Maintain { objects, analyzes: options.iter().any(|option| option == "analyze") })
}
