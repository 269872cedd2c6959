//! The statements for schemas and extensions, and those that apply to many kinds of objects.

use super::{maintenance, missing, names, roles, routine, table};
use crate::syntax::ast::{Drop, Managed, Management, Name, Node, ObjectKind, Part, RoutineType, Subject};
use crate::syntax::{Parser, Result};

pub(super) fn statement(parser: &mut Parser<'_>) -> Result<Option<Node>> {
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
    let Some(mut tag) = parser.eat_any(&tags) else { return Ok(None) };
    let is_optional = tag.starts_with("CREATE") && parser.eat("IF NOT EXISTS");
    let what = match tag {
        "ALTER" => return alter(parser),
        "DROP" => return drop(parser),
        "SET" => return Ok(roles::set_user(parser)?.map(|what| node(tag, false, what))),
        "CREATE SCHEMA" => schema(parser)?,
        "CREATE EXTENSION" => extension(parser)?,
        "CREATE ROLE" | "CREATE USER" | "CREATE GROUP" => {
            let (name, may_log_in) =
                (parser.identifier()?, std::mem::replace(&mut tag, "CREATE ROLE") == "CREATE USER");
            roles::role(parser, name, vec![("inherit", true), ("login", may_log_in)])?
        }
        "GRANT" | "REVOKE" => match roles::grant(parser, tag == "GRANT")? {
            what @ Managed::Membership { .. } => return Ok(Some(node(&format!("{tag} ROLE"), false, what))),
            what => what,
        },
        "COMMENT" => comment(parser)?,
        "REFRESH MATERIALIZED VIEW" => {
            parser.eat("CONCURRENTLY");
            Managed::Refresh { view: names::user_object(parser)?, with_data: table::with_data(parser) }
        }
        "SET CONSTRAINTS" => {
            let names = if parser.eat("ALL") {
                Vec::new()
            } else {
                parser.list(|parser| Ok(names::user_object(parser)?.name))?
            };
            Managed::SetConstraints {
                names,
                defers: parser.eat("DEFERRED") || parser.expect("IMMEDIATE").map(|()| false)?,
            }
        }
        "DISCARD ORPHANED TEMP" if parser.eat("OF NODE") => {
            tag = "DISCARD TEMP";
            let node = u8::try_from(parser.integer()?).map_err(|_| parser.expected("the id of a node"))?;
            Managed::DiscardOrphansOfNode(node)
        }
        "DISCARD ORPHANED TEMP" if parser.eat("OF SESSION") => {
            tag = "DISCARD TEMP";
            let number = parser.string()?.parse().map_err(|_| parser.expected("the number of a temporary schema"))?;
            Managed::DiscardOrphansOfSession(number)
        }
        _ if tag.starts_with("DISCARD") => {
            Managed::DiscardTemporary { of_others: std::mem::replace(&mut tag, "DISCARD TEMP").contains("ORPHANED") }
        }
        "VACUUM" => maintenance::vacuum(parser)?,
        "CLUSTER" => maintenance::cluster(parser)?,
        "REINDEX" => maintenance::reindex(parser)?,
        "CHECKPOINT" => Managed::Checkpoint,
        _ => unreachable!("{tag} is not among the tags"),
    };
    Ok(Some(node(tag, is_optional, what)))
}

pub(super) fn node(tag: &str, is_optional: bool, what: Managed) -> Node {
    Node::Manage(Box::new(Management { tag: tag.into(), is_optional, what }))
}

pub(super) fn kind(parser: &mut Parser<'_>) -> Option<ObjectKind> {
    parser.choose(&ObjectKind::ALL)
}

/// Takes CASCADE or RESTRICT, which is the default.
pub(super) fn cascades(parser: &mut Parser<'_>) -> bool {
    !parser.eat("RESTRICT") && parser.eat("CASCADE")
}

pub(super) fn subject(parser: &mut Parser<'_>, kind: ObjectKind) -> Result<Subject> {
    let name = names::user_object(parser)?;
    let arguments = if kind == ObjectKind::Routine { parser.enclosed(argument)? } else { None };
    Ok(Subject { kind, name, arguments: arguments.map(|all| all.into_iter().flatten().collect()) })
}

/// The type of an argument of a routine; `None` for a result.
fn argument(parser: &mut Parser<'_>) -> Result<Option<RoutineType>> {
    routine::parameter(parser).map(|parameter| parameter.mode.is_input().then_some(parameter.datatype))
}

/// The changes that all kinds of objects have in common. Other families parse the rest.
fn alter(parser: &mut Parser<'_>) -> Result<Option<Node>> {
    let Some(kind) = kind(parser) else { return Ok(None) };
    let is_optional = parser.eat("IF EXISTS");
    if kind == ObjectKind::Table {
        names::only(parser);
    }
    let subject = subject(parser, kind)?;
    let what = match parser.eat_any(&["OWNER TO", "RENAME TO", "RENAME AS", "SET SCHEMA"]) {
        Some("OWNER TO") => Managed::Owner(subject, parser.identifier()?),
        Some("SET SCHEMA") => Managed::SetSchema(subject, parser.identifier()?),
        Some(_) => Managed::Rename(subject, names::user_object(parser)?.name),
        None if kind == ObjectKind::Role => roles::role(parser, subject.name.name, Vec::new())?,
        None if parser.at_end() => return Err(parser.expected("what to change")),
        None if kind == ObjectKind::View && parser.at("RENAME") => return Ok(None),
        None if matches!(kind, ObjectKind::Index | ObjectKind::View | ObjectKind::Extension) => {
            return Err(parser.unsupported(format!("ALTER {} with {}", kind.words(), parser.peek().text)));
        }
        None => return Ok(None),
    };
    Ok(parser.at_end().then(|| node(&format!("ALTER {}", kind.words()), is_optional, what)))
}

fn drop(parser: &mut Parser<'_>) -> Result<Option<Node>> {
    let Some(what) = kind(parser).filter(|kind| *kind != ObjectKind::Routine) else { return Ok(None) };
    if what == ObjectKind::Index {
        parser.eat("CONCURRENTLY");
    }
    let (if_exists, names) = (parser.eat("IF EXISTS"), parser.list(names::user_object)?);
    Ok(Some(Node::Drop(Drop { what, names, if_exists, cascade: cascades(parser) })))
}

/// The words with which an object of CREATE SCHEMA begins.
pub(super) const SCHEMA_OBJECTS: [&str; 2] = ["CREATE", "GRANT"];

fn schema(parser: &mut Parser<'_>) -> Result<Managed> {
    let (name, owner) = match parser.after("AUTHORIZATION", Parser::identifier)? {
        Some(name) => (name.clone(), Some(name)),
        None => (parser.identifier()?, parser.after("AUTHORIZATION", Parser::identifier)?),
    };
    let was_in_schema = std::mem::replace(&mut parser.is_in_schema, true);
    let mut objects = Vec::new();
    while parser.at_any(&SCHEMA_OBJECTS) {
        objects.push(parser.nested(super::statement::statement)?);
    }
    parser.is_in_schema = was_in_schema;
    Ok(Managed::CreateSchema { name, owner, objects })
}

fn extension(parser: &mut Parser<'_>) -> Result<Managed> {
    let name = names::user_object(parser)?;
    parser.eat("WITH");
    let mut schema = None;
    while let Some(option) = parser.eat_any(&["SCHEMA", "VERSION", "CASCADE"]) {
        match option {
            "SCHEMA" => schema = Some(parser.identifier()?),
            "VERSION" if parser.peek().is_name() => _ = parser.identifier()?,
            "VERSION" => _ = parser.string()?,
            _ => {}
        }
    }
    Ok(Managed::CreateExtension(Name { schema, ..name }))
}

fn comment(parser: &mut Parser<'_>) -> Result<Managed> {
    parser.expect("ON")?;
    if parser.at_end() {
        return Err(parser.expected("a kind of object"));
    }
    let (subject, part) = if let Some((name, column)) = parser.after("COLUMN", names::column)? {
        (Subject { kind: ObjectKind::Table, name, arguments: None }, Part::Column(column))
    } else if let Some(kind) = parser.eat_any(&["CONSTRAINT", "TRIGGER", "POLICY"]) {
        let part = parser.identifier().map(match kind {
            "TRIGGER" => Part::Trigger,
            "POLICY" => Part::Policy,
            _ => Part::Constraint,
        })?;
        parser.expect("ON")?;
        if parser.at("DOMAIN") && !parser.at_nth(1, "IS") && !parser.at_nth(1, ".") {
            return Err(parser.unsupported("COMMENT ON a constraint of a domain"));
        }
        (subject(parser, ObjectKind::Table)?, part)
    } else {
        let kind = kind(parser).ok_or_else(|| {
            parser.unsupported(format!("COMMENT ON {}", missing::object(parser).unwrap_or(parser.peek().text)))
        })?;
        (subject(parser, kind)?, Part::Whole)
    };
    parser.expect("IS")?;
    let text = if parser.eat("NULL") { None } else { Some(parser.string()?).filter(|text| !text.is_empty()) };
    Ok(Managed::Comment(subject, part, text))
}
