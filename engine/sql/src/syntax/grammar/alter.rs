//! ALTER TABLE, and the changes of a domain.

use super::expression::{expression, stored_expression};
use super::{column, define, manage, names, policy, table, trigger, types};
use crate::error::Error;
use crate::schema::{Deferral, Identity};
use crate::syntax::ast::{AlterTable, Alteration, Constraint, Node};
use crate::syntax::{Parser, Result};

/// Changes that other databases have.
const MISSING: [&str; 17] = [
    "CHANGE",
    "DEPENDS ON EXTENSION",
    "DISABLE RULE",
    "DROP FOREIGN KEY",
    "DROP PRIMARY KEY",
    "ENABLE ALWAYS RULE",
    "ENABLE REPLICA",
    "ENABLE RULE",
    "INHERIT",
    "MODIFY",
    "NO DEPENDS ON EXTENSION",
    "NO INHERIT",
    "NOT OF",
    "OF",
    "RENAME TO",
    "SET ACCESS METHOD",
    "SET SCHEMA",
];

pub(super) fn statement(parser: &mut Parser<'_>) -> Result<Option<Node>> {
    if parser.eat_any(&["ALTER TABLE", "ALTER VIEW", "ALTER MATERIALIZED VIEW"]).is_none() {
        return Ok(None);
    }
    let (if_exists, table) = (parser.eat("IF EXISTS"), names::user_table(parser)?);
    Ok(Some(Node::AlterTable(AlterTable { table, if_exists, operations: parser.list(alteration)? })))
}

fn alteration(parser: &mut Parser<'_>) -> Result<Alteration> {
    if let Some(change) = MISSING.iter().find(|change| parser.at(change)) {
        return Err(parser.unsupported(format!("this ALTER TABLE with {change}")));
    }
    if parser.at_any(&["ATTACH", "DETACH"]) {
        return Err(parser.unsupported("a partition"));
    }
    if let Some(switch) = trigger::switch(parser)?.or_else(|| policy::switch(parser)) {
        return Ok(switch);
    }
    let verbs = [
        "ADD",
        "DROP",
        "RENAME",
        "ALTER CONSTRAINT",
        "ALTER",
        "VALIDATE CONSTRAINT",
        "OWNER TO",
        "SET LOGGED",
        "SET UNLOGGED",
    ];
    Ok(match parser.eat_any(&verbs) {
        Some("ADD") => add(parser)?,
        Some("DROP") => drop(parser)?,
        Some("RENAME") => rename(parser)?,
        Some("ALTER CONSTRAINT") => Alteration::SetDeferral(parser.identifier()?, column::deferral(parser)?),
        Some("ALTER") => {
            let change = of_column(parser)?;
            if parser.at_any(&["SET", "RESTART"]) {
                let error = parser.unsupported("a second change in one ALTER COLUMN");
                return Err(error.with_hint("write a comma, and ALTER COLUMN again"));
            }
            change
        }
        Some("VALIDATE CONSTRAINT") => Alteration::ValidateConstraint(parser.identifier()?),
        Some("OWNER TO") => Alteration::SetOwner(parser.identifier()?),
        Some(verb) => Alteration::SetLogged(verb == "SET LOGGED"),
        None => tuning(parser, None, &["CLUSTER ON", "SET WITHOUT", "SET TABLESPACE", "REPLICA IDENTITY"])?
            .ok_or_else(|| parser.expected("ADD, ALTER, DROP or RENAME"))?,
    })
}

fn add(parser: &mut Parser<'_>) -> Result<Alteration> {
    let start = parser.mark();
    let name = parser.after("CONSTRAINT", Parser::identifier)?;
    if let Some(is_primary) = parser.choose(&[("PRIMARY KEY USING INDEX", true), ("UNIQUE USING INDEX", false)]) {
        let index = parser.identifier()?;
        if column::deferral(parser)? != Deferral::Never {
            return Err(parser.unsupported("USING INDEX with DEFERRABLE"));
        }
        return Ok(Alteration::AdoptIndex { name, index, is_primary });
    }
    parser.rewind(start);
    if let Some(mut definition) = column::constraint(parser)? {
        if parser.at("NOT VALID") && matches!(definition.constraint, Constraint::PrimaryKey(_) | Constraint::Unique(_))
        {
            return Err(parser.unsupported("NOT VALID for a key"));
        }
        definition.options.is_unvalidated = parser.eat("NOT VALID");
        return Ok(Alteration::AddConstraint(definition));
    }
    let if_not_exists = parser.eat("IF NOT EXISTS");
    parser.eat("COLUMN");
    let if_not_exists = parser.eat("IF NOT EXISTS") || if_not_exists;
    let (name, mut constraints) = (parser.identifier()?, Vec::new());
    let (column, index) = column::column(parser, name, &mut constraints)?;
    Ok(Alteration::AddColumn { column: Box::new(column), constraints, index, if_not_exists })
}

fn drop(parser: &mut Parser<'_>) -> Result<Alteration> {
    let is_constraint = parser.eat_any(&["CONSTRAINT", "COLUMN"]) == Some("CONSTRAINT");
    let (if_exists, name, cascade) = (parser.eat("IF EXISTS"), parser.identifier()?, manage::cascades(parser));
    Ok(if is_constraint {
        Alteration::DropConstraint { name, if_exists, cascade }
    } else {
        Alteration::DropColumn { name, if_exists, cascade }
    })
}

fn rename(parser: &mut Parser<'_>) -> Result<Alteration> {
    let is_constraint = parser.eat_any(&["CONSTRAINT", "COLUMN"]) == Some("CONSTRAINT");
    let from = parser.identifier()?;
    parser.expect("TO")?;
    let to = parser.identifier()?;
    Ok(if is_constraint { Alteration::RenameConstraint { from, to } } else { Alteration::RenameColumn { from, to } })
}

/// What follows the ALTER of a column.
fn of_column(parser: &mut Parser<'_>) -> Result<Alteration> {
    parser.eat("COLUMN");
    let column = parser.identifier()?;
    parser.refuse(&["OPTIONS"])?;
    if let Some(change) = default_or_null(parser, &column)? {
        return Ok(change);
    }
    if let Some(tuning) = tuning(parser, Some(&column), &["SET STATISTICS", "SET STORAGE", "SET COMPRESSION"])? {
        return Ok(tuning);
    }
    let verbs = [
        "TYPE",
        "SET DATA TYPE",
        "ADD",
        "DROP IDENTITY",
        "DROP EXPRESSION",
        "SET GENERATED ALWAYS",
        "SET GENERATED BY DEFAULT",
    ];
    Ok(match parser.eat_any(&verbs) {
        Some("TYPE" | "SET DATA TYPE") => {
            let datatype = types::type_name(parser)?;
            if parser.at("COLLATE") {
                types::collation(parser)?;
            }
            Alteration::SetType { column, datatype, using: parser.after("USING", expression)? }
        }
        Some("ADD") => {
            define::identity(parser).map(|(identity, options)| Alteration::AddIdentity { column, identity, options })?
        }
        Some("DROP IDENTITY") => Alteration::DropIdentity { column, if_exists: parser.eat("IF EXISTS") },
        Some("DROP EXPRESSION") if parser.at("IF EXISTS") => {
            return Err(parser.unsupported("DROP EXPRESSION IF EXISTS"));
        }
        Some("DROP EXPRESSION") => Alteration::DropExpression(column),
        Some("SET GENERATED ALWAYS") => Alteration::SetIdentity(column, Identity::Always),
        Some(_) => Alteration::SetIdentity(column, Identity::ByDefault),
        None => {
            let is_set = parser.eat("SET");
            let options = define::options(parser)?;
            if options.is_empty() {
                let what = if is_set { "DEFAULT, NOT NULL or DATA TYPE" } else { "TYPE, SET or DROP after the column" };
                return Err(parser.expected(what));
            }
            Alteration::AlterIdentity { column, options }
        }
    })
}

/// SET or DROP of a default or of NOT NULL, if that comes next.
fn default_or_null(parser: &mut Parser<'_>, column: &str) -> Result<Option<Alteration>> {
    let Some(verb) = parser.eat_any(&["SET DEFAULT", "DROP DEFAULT", "SET NOT NULL", "DROP NOT NULL"]) else {
        return Ok(None);
    };
    let column = column.into();
    Ok(Some(match verb {
        "SET DEFAULT" => Alteration::SetDefault { column, default: Some(stored_expression(parser)?) },
        "DROP DEFAULT" => Alteration::SetDefault { column, default: None },
        _ => Alteration::SetNullable { column, nullable: verb == "DROP NOT NULL" },
    }))
}

/// Storage parameters or one of these clauses, which only tune PostgreSQL.
fn tuning(parser: &mut Parser<'_>, column: Option<&str>, clauses: &[&'static str]) -> Result<Option<Alteration>> {
    let tune = |clause, index| Some(Alteration::Tune { clause, column: column.map(String::from), index });
    if parser.at_nth(1, "(") && parser.eat_any(&["SET", "RESET"]).is_some() {
        return table::parameters(parser).map(|()| tune("a storage parameter", None));
    }
    let Some(clause) = parser.eat_any(clauses) else { return Ok(None) };
    if clause == "CLUSTER ON" || clause == "REPLICA IDENTITY" && parser.eat("USING INDEX") {
        return Ok(tune(clause, Some(parser.identifier()?)));
    }
    let mut one_of =
        |words: &[&'static str]| parser.eat_any(words).map(|_| ()).ok_or_else(|| parser.expected(&words.join(" or ")));
    match clause {
        "REPLICA IDENTITY" => one_of(&["DEFAULT", "FULL", "NOTHING"])?,
        "SET WITHOUT" => one_of(&["CLUSTER", "OIDS"])?,
        "SET STORAGE" => one_of(&["DEFAULT", "EXTENDED", "EXTERNAL", "MAIN", "PLAIN"])?,
        _ if parser.eat("DEFAULT") => {}
        "SET STATISTICS" => _ = parser.integer()?,
        _ => _ = parser.identifier()?,
    }
    Ok(tune(clause, None))
}

/// What follows the name in ALTER DOMAIN. A domain is stored as a table with the column `value`.
pub(super) fn of_domain(parser: &mut Parser<'_>) -> Result<Alteration> {
    if let Some(change) = default_or_null(parser, "value")? {
        return Ok(change);
    }
    let position = parser.peek().position();
    match alteration(parser)? {
        change @ (Alteration::AddConstraint(_)
        | Alteration::DropConstraint { .. }
        | Alteration::RenameConstraint { .. }
        | Alteration::ValidateConstraint(_)) => Ok(change),
        _ => Err(Error::unsupported("this change of a domain").at(position)),
    }
}
