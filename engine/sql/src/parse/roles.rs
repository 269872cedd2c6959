//! Parses the statements for roles and privileges.

use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::manage::{kind, subject};
use super::words::{expect, is_end, list, one_of, take, text, word};
use super::{Result, refuse, syntax};
use crate::error::Error;
use crate::schema::Privilege;
use crate::syntax::ast::{Grant, Managed, ObjectKind, Setting, UserSetting};

const ATTRIBUTES: [&str; 7] = ["superuser", "createdb", "createrole", "inherit", "login", "replication", "bypassrls"];

/// What follows the name in CREATE ROLE or ALTER ROLE. Only a new role has initial `attributes`.
pub(super) fn role(
    parser: &mut Parser<'_>,
    name: String,
    mut attributes: Vec<(&'static str, bool)>,
) -> Result<Managed> {
    let (is_new, mut groups, mut has_password) = (!attributes.is_empty(), Vec::new(), false);
    take(parser, "WITH");
    while !is_end(parser) {
        if take(parser, "IN ROLE") {
            groups = list(parser, word)?;
        } else if take(parser, "PASSWORD") || take(parser, "ENCRYPTED PASSWORD") {
            has_password = !take(parser, "NULL") && text(parser).map(|_| true)?;
        } else {
            let word = word(parser)?;
            let known = ATTRIBUTES.into_iter().find(|known| *known == word.strip_prefix("no").unwrap_or(&word));
            attributes.push((
                known.ok_or_else(|| Error::unsupported(format!("the option {word} of a role")))?,
                known == Some(&word),
            ));
        }
    }
    Ok(Managed::Role { name, is_new, attributes, groups, has_password })
}

/// What follows SET, if that is a user.
pub(super) fn set_user(parser: &mut Parser<'_>) -> Result<Option<Managed>> {
    let local = take(parser, "LOCAL");
    let name = if one_of(parser, &["SESSION AUTHORIZATION", "SESSION SESSION AUTHORIZATION"]).is_some() {
        "session_authorization".into()
    } else {
        take(parser, "SESSION");
        let Token::Word(name) = parser.next_token().token else { return Ok(None) };
        name.value.to_ascii_lowercase()
    };
    if UserSetting::named(&name).is_none() || parser.peek_token_ref().token == Token::Period {
        return Ok(None);
    }
    _ = take(parser, "TO") || parser.consume_token(&Token::Eq);
    let read = if matches!(parser.peek_token_ref().token, Token::Word(_)) { word } else { text };
    let value = (!take(parser, "DEFAULT")).then(|| read(parser)).transpose()?;
    Ok(Some(Managed::SetUser(Setting { name: Some(name), value, local })))
}

/// What follows GRANT or REVOKE.
pub(super) fn grant(parser: &mut Parser<'_>, grants: bool) -> Result<Managed> {
    let words = if take(parser, "ALL PRIVILEGES") || take(parser, "ALL") { Vec::new() } else { list(parser, word)? };
    refuse!(parser.peek_token_ref().token == Token::LParen => "a privilege on a column");
    if !take(parser, "ON") {
        return Ok(Managed::Membership { groups: words, members: grantees(parser, grants)?, grants });
    }
    refuse!(take(parser, "DATABASE") => "a privilege on the database");
    let mut kinds = ObjectKind::ALL.into_iter();
    let all = kinds.find(|(words, _)| take(parser, &format!("ALL {words}S IN SCHEMA"))).map(|(_, kind)| kind);
    let kind = all.or_else(|| kind(parser)).unwrap_or(ObjectKind::Table);
    let subjects = list(parser, |parser| subject(parser, kind))?;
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
    expect(parser, if grants { "TO" } else { "FROM" })?;
    let roles = list(parser, word)?;
    refuse!(take(parser, "WITH") => "WITH GRANT OPTION or WITH ADMIN OPTION");
    one_of(parser, &["CASCADE", "RESTRICT"]);
    Ok(roles)
}

fn privilege(word: &str) -> Result<Privilege> {
    Privilege::named(word).ok_or_else(|| syntax(format!("there is no privilege {word:?}"), None))
}
