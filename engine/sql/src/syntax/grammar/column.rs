//! The definitions of columns and constraints, in CREATE TABLE, ALTER TABLE and CREATE DOMAIN.

use super::expression::stored_expression;
use super::{define, index, names, table, types};
use crate::error::Error;
use crate::schema::{Action, Deferral, Options};
use crate::syntax::ast::{ColumnDef, Constraint, ConstraintDef, Expr};
use crate::syntax::{Parser, Result, syntax};

/// Options that other databases have for a column.
const FOREIGN_OPTIONS: [&str; 9] =
    ["AS", "ASC", "AUTOINCREMENT", "AUTO_INCREMENT", "CHARACTER SET", "COMMENT", "DESC", "IDENTITY", "ON"];

/// What follows the name of a column. Its constraints are added to those of the table. Also returns whether it has INDEX.
pub(super) fn column(
    parser: &mut Parser<'_>,
    name: String,
    constraints: &mut Vec<ConstraintDef>,
) -> Result<(ColumnDef, bool)> {
    let datatype = types::type_name(parser)?;
    let (datatype, sequence) =
        types::serial(&datatype).map_or((datatype, None), |serial| (serial.into(), Some(Vec::new())));
    let mut column =
        ColumnDef { name, datatype, sequence, identity: None, nullable: None, default: None, generated: None };
    let mut has_index = false;
    while !parser.at(",") {
        let name = parser.after("CONSTRAINT", Parser::identifier)?;
        let mut options = Options::default();
        if let Some(constraint) = constraint_of(parser, Some(&column.name), &mut options)? {
            constraints.push(ConstraintDef { name, constraint, options });
        } else if parser.eat("INDEX") {
            has_index = true;
        } else if !property(parser, &mut column)? {
            if name.is_some() {
                return Err(parser.expected("PRIMARY KEY, UNIQUE, REFERENCES or CHECK"));
            }
            break;
        }
    }
    Ok((column, has_index))
}

/// Parses an option of a column that is no constraint of its table. Returns whether one came next.
fn property(parser: &mut Parser<'_>, column: &mut ColumnDef) -> Result<bool> {
    let position = parser.peek().position();
    let contradiction = |what| Err(syntax(format!("column {:?} {what}", column.name)).at(position));
    if let Some(nullable) = parser.choose(&[("NOT NULL", false), ("NULL", true)]) {
        if column.nullable == Some(!nullable) {
            return contradiction("is both NULL and NOT NULL");
        }
        column.nullable = Some(nullable);
    } else if parser.eat("DEFAULT") {
        if column.default.is_some() {
            return contradiction("has two defaults");
        }
        parser.is_in_column_default = true;
        let default = stored_expression(parser);
        parser.is_in_column_default = false;
        column.default = Some(default?);
    } else if parser.at("COLLATE") {
        types::collation(parser)?;
    } else if parser.eat("GENERATED ALWAYS AS (") {
        column.generated = Some(stored_expression(parser)?);
        parser.expect(")")?;
        parser.refuse(&["VIRTUAL"])?;
        parser.expect("STORED")?;
    } else if parser.at("GENERATED") {
        let (identity, options) = define::identity(parser)?;
        (column.identity, column.sequence) = (Some(identity), Some(options));
    } else if let Some(option) = FOREIGN_OPTIONS.iter().chain(&["COMPRESSION"]).find(|option| parser.at(option)) {
        return Err(parser.unsupported(format!("the column option {option}")));
    } else {
        return Ok(false);
    }
    Ok(true)
}

/// A constraint of a table, if one comes next.
pub(super) fn constraint(parser: &mut Parser<'_>) -> Result<Option<ConstraintDef>> {
    let name = parser.after("CONSTRAINT", Parser::identifier)?;
    if parser.at("EXCLUDE USING") || parser.at("EXCLUDE (") {
        return Err(parser.unsupported("an EXCLUDE constraint"));
    }
    let mut options = Options::default();
    match constraint_of(parser, None, &mut options)? {
        Some(constraint) => Ok(Some(ConstraintDef { name, constraint, options })),
        None if name.is_some() => Err(parser.expected("PRIMARY KEY, UNIQUE, FOREIGN KEY or CHECK")),
        None => Ok(None),
    }
}

/// A constraint without its name, if one comes next. That of a column has no list of columns.
fn constraint_of(parser: &mut Parser<'_>, column: Option<&str>, options: &mut Options) -> Result<Option<Constraint>> {
    let position = parser.peek().position();
    let foreign = if column.is_some() { "REFERENCES" } else { "FOREIGN KEY" };
    let Some(kind) = parser.eat_any(&["PRIMARY KEY", "UNIQUE", "CHECK", foreign]) else { return Ok(None) };
    let constraint = match kind {
        "PRIMARY KEY" => Constraint::PrimaryKey(key(parser, column, kind)?),
        "UNIQUE" => {
            index::nulls_distinct(parser)?;
            Constraint::Unique(key(parser, column, kind)?)
        }
        "CHECK" => {
            let (condition, text) = parser.parenthesized(stored_expression)?;
            parser.refuse(&["NO INHERIT", "NOT ENFORCED"])?;
            parser.eat("ENFORCED");
            return Ok(Some(Constraint::Check(condition, text, column.map(String::from))));
        }
        _ => foreign_key(parser, column, options)?,
    };
    options.deferral = deferral(parser)?;
    if kind == "PRIMARY KEY" && options.deferral != Deferral::Never {
        return Err(Error::unsupported("a DEFERRABLE primary key").at(position));
    }
    Ok(Some(constraint))
}

/// The columns of PRIMARY KEY or UNIQUE, and what is said about their index.
fn key(parser: &mut Parser<'_>, column: Option<&str>, kind: &str) -> Result<Vec<String>> {
    if let Some(column) = column {
        return index_storage(parser).map(|()| vec![column.into()]);
    }
    if parser.at("USING INDEX") {
        return Err(parser.unsupported(format!("{kind} USING INDEX in a new table")));
    }
    // MySQL names the index here.
    if parser.peek().is_name() && parser.at_nth(1, "(") {
        parser.advance();
    }
    let position = parser.peek().position();
    let name = |key| match key {
        (_, true) => Err(Error::unsupported(format!("DESC in {kind}")).at(position)),
        ((Expr::Column { table: None, name, .. }, _), _) => Ok(name),
        _ => Err(Error::unsupported(format!("{kind} over an expression")).at(position)),
    };
    let columns = index::keys(parser, &mut Options::default())?.into_iter().map(name).collect::<Result<_>>()?;
    // INCLUDE only tunes PostgreSQL.
    parser.after("INCLUDE", names::columns)?;
    index_storage(parser).map(|()| columns)
}

/// Skips the clauses that say how PostgreSQL stores the index of a key.
fn index_storage(parser: &mut Parser<'_>) -> Result<()> {
    parser.after("WITH", table::parameters)?;
    parser.after("USING INDEX TABLESPACE", Parser::identifier).map(drop)
}

/// What follows FOREIGN KEY, or the REFERENCES of a column.
fn foreign_key(parser: &mut Parser<'_>, column: Option<&str>, options: &mut Options) -> Result<Constraint> {
    let columns = if let Some(column) = column {
        vec![column.into()]
    } else {
        let columns = parser.parenthesized_list(Parser::identifier)?;
        parser.expect("REFERENCES").map(|()| columns)?
    };
    let (table, referenced) = (names::user_object(parser)?, names::columns(parser)?);
    let (mut matches_fully, mut on_delete, mut on_update) = (None, None, None);
    loop {
        parser.refuse(&["MATCH PARTIAL"])?;
        if matches_fully.is_none() && parser.at("MATCH") {
            matches_fully = parser.choose(&[("MATCH FULL", true), ("MATCH SIMPLE", false)]);
            matches_fully
                .ok_or_else(|| syntax("expected FULL or SIMPLE after MATCH").at(parser.peek_nth(1).position()))?;
        } else if on_delete.is_none() && parser.eat("ON DELETE") {
            on_delete = Some(action(parser)?);
        } else if on_update.is_none() && parser.eat("ON UPDATE") {
            on_update = Some(action(parser)?);
        } else {
            break;
        }
    }
    let [(on_delete, delete_restricts), (on_update, update_restricts)] =
        [on_delete, on_update].map(|action| action.unwrap_or((Action::Refuse, false)));
    options.matches_fully = matches_fully == Some(true);
    options.restricts = [delete_restricts, update_restricts];
    Ok(Constraint::ForeignKey { columns, table, referenced, on_delete, on_update })
}

/// What follows ON DELETE or ON UPDATE, and whether that is RESTRICT.
fn action(parser: &mut Parser<'_>) -> Result<(Action, bool)> {
    let restricts = parser.at("RESTRICT");
    let action = parser.choose(&[
        ("NO ACTION", Action::Refuse),
        ("RESTRICT", Action::Refuse),
        ("CASCADE", Action::Cascade),
        ("SET NULL", Action::SetNull),
        ("SET DEFAULT", Action::SetDefault),
    ]);
    let action = action.ok_or_else(|| parser.expected("CASCADE, RESTRICT, NO ACTION, SET NULL or SET DEFAULT"))?;
    if parser.at("(") {
        Err(parser.unsupported("an action for some columns of a foreign key"))
    } else {
        Ok((action, restricts))
    }
}

/// DEFERRABLE and INITIALLY, in any order.
pub(super) fn deferral(parser: &mut Parser<'_>) -> Result<Deferral> {
    let position = parser.peek().position();
    let (mut is_deferrable, mut is_deferred) = (None, None);
    loop {
        parser.refuse(&["NOT ENFORCED"])?;
        if is_deferrable.is_none()
            && let Some(given) = parser.choose(&[("DEFERRABLE", true), ("NOT DEFERRABLE", false)])
        {
            is_deferrable = Some(given);
        } else if is_deferred.is_none() && parser.eat("INITIALLY") {
            let given = parser.choose(&[("DEFERRED", true), ("IMMEDIATE", false)]);
            is_deferred = Some(given.ok_or_else(|| parser.expected("DEFERRED or IMMEDIATE"))?);
        } else if !parser.eat("ENFORCED") {
            break;
        }
    }
    match (is_deferrable, is_deferred) {
        (Some(false), Some(true)) => Err(syntax("INITIALLY DEFERRED needs DEFERRABLE").at(position)),
        (_, Some(true)) => Ok(Deferral::InitiallyDeferred),
        (Some(true), _) => Ok(Deferral::InitiallyImmediate),
        _ => Ok(Deferral::Never),
    }
}
