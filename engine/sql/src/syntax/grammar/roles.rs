//! The statements for roles and privileges.

use super::manage::{kind, subject};
use crate::schema::Privilege;
use crate::syntax::ast::{Grant, Managed, ObjectKind, Password, Setting, UserSetting};
use crate::syntax::{Parser, Result, syntax};

const ATTRIBUTES: [&str; 7] = ["superuser", "createdb", "createrole", "inherit", "login", "replication", "bypassrls"];

const MISSING: [&str; 5] = ["ADD USER", "CONNECTION LIMIT", "DROP USER", "IN GROUP", "VALID UNTIL"];

/// What follows the name in CREATE ROLE or ALTER ROLE. Only a new role has initial `attributes`.
pub(super) fn role(
    parser: &mut Parser<'_>,
    name: String,
    mut attributes: Vec<(&'static str, bool)>,
) -> Result<Managed> {
    let (is_new, mut groups, mut password) = (!attributes.is_empty(), Vec::new(), None);
    parser.eat("WITH");
    while !parser.at_end() {
        if parser.eat("IN ROLE") {
            groups.extend(parser.list(Parser::identifier)?);
        } else if parser.eat("PASSWORD") || parser.eat("ENCRYPTED PASSWORD") {
            password = Some(Password(if parser.eat("NULL") { None } else { Some(parser.string()?) }));
        } else if let Some(words) = MISSING.iter().find(|words| parser.at(words)) {
            return Err(parser.unsupported(format!("{words} for a role")));
        } else {
            let word = parser.identifier()?;
            let known = ATTRIBUTES.into_iter().find(|known| *known == word.strip_prefix("no").unwrap_or(&word));
            attributes.push((
                known.ok_or_else(|| parser.unsupported(format!("the option {word} of a role")))?,
                known == Some(&word),
            ));
        }
    }
    Ok(Managed::Role { name, is_new, attributes, groups, password })
}

/// What follows SET, if that is a user.
pub(super) fn set_user(parser: &mut Parser<'_>) -> Result<Option<Managed>> {
    let local = parser.eat("LOCAL");
    let name = if parser.eat_any(&["SESSION AUTHORIZATION", "SESSION SESSION AUTHORIZATION"]).is_some() {
        "session_authorization".into()
    } else {
        parser.eat("SESSION");
        let Some(name) = parser.advance().name() else { return Ok(None) };
        name.to_ascii_lowercase()
    };
    if UserSetting::named(&name).is_none() || parser.at(".") {
        return Ok(None);
    }
    parser.eat_any(&["TO", "="]);
    let read = if parser.peek().is_name() { Parser::identifier } else { Parser::string };
    let value = (!parser.eat("DEFAULT")).then(|| read(parser)).transpose()?;
    Ok(Some(Managed::SetUser(Setting { name: Some(name), value, local })))
}

/// What follows GRANT or REVOKE.
pub(super) fn grant(parser: &mut Parser<'_>, grants: bool) -> Result<Managed> {
    parser.refuse(&["GRANT OPTION FOR", "ADMIN OPTION FOR", "ALTER SYSTEM"])?;
    let words =
        if parser.eat("ALL PRIVILEGES") || parser.eat("ALL") { Vec::new() } else { parser.list(Parser::identifier)? };
    if parser.at("(") {
        return Err(parser.unsupported("a privilege on a column"));
    }
    if !parser.eat("ON") {
        return Ok(Managed::Membership { groups: words, members: grantees(parser, grants)?, grants });
    }
    if parser.at("DATABASE") {
        return Err(parser.unsupported("a privilege on the database"));
    }
    // Without a name behind it, a word such as `language` is the name of a table.
    let is_kind = parser.peek_nth(1).is_name() && !parser.at_nth(1, "TO") && !parser.at_nth(1, "FROM");
    let kinds = ["FOREIGN DATA WRAPPER", "FOREIGN SERVER", "LANGUAGE", "LARGE OBJECT", "PARAMETER", "TABLESPACE"];
    if let Some(kind) = kinds.iter().find(|kind| is_kind && parser.at(kind)) {
        return Err(parser.unsupported(format!("a privilege on a {kind}")));
    }
    let mut kinds = ObjectKind::ALL.into_iter();
    let all = kinds.find(|(words, _)| parser.eat(&format!("ALL {words}S IN SCHEMA"))).map(|(_, kind)| kind);
    let kind = all.or_else(|| kind(parser)).unwrap_or(ObjectKind::Table);
    let subjects = parser.list(|parser| subject(parser, kind))?;
    let privileges = words.iter().map(|word| privilege(word)).collect::<Result<_>>()?;
    Ok(Managed::Grant(Grant {
        grants,
        privileges,
        subjects,
        in_schemas: all.is_some(),
        roles: grantees(parser, grants)?,
    }))
}

fn grantees(parser: &mut Parser<'_>, grants: bool) -> Result<Vec<String>> {
    parser.expect(if grants { "TO" } else { "FROM" })?;
    let roles = parser.list(|parser| {
        // GROUP before a role is a leftover from the time when PostgreSQL told groups from users.
        if parser.peek_nth(1).is_name() && !["WITH", "CASCADE", "RESTRICT"].iter().any(|word| parser.at_nth(1, word)) {
            parser.eat("GROUP");
        }
        parser.identifier()
    })?;
    if parser.at("WITH") {
        return Err(parser.unsupported("WITH GRANT OPTION or WITH ADMIN OPTION"));
    }
    parser.refuse(&["GRANTED BY"])?;
    parser.eat_any(&["CASCADE", "RESTRICT"]);
    Ok(roles)
}

fn privilege(word: &str) -> Result<Privilege> {
    Privilege::named(word).ok_or_else(|| syntax(format!("there is no privilege {word:?}")))
}
