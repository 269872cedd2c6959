//! SET and RESET in ALTER ROLE and ALTER DATABASE.

use super::manage::node;
use super::{roles, transaction};
use crate::syntax::ast::{Kind, Managed, Node, Setting};
use crate::syntax::{Parser, Result};

pub(super) fn statement(parser: &mut Parser<'_>) -> Result<Option<Node>> {
    let (tag, role, database) = match parser.eat_any(&["ALTER DATABASE", "ALTER ROLE", "ALTER USER"]) {
        None => return Ok(None),
        Some(tag @ "ALTER DATABASE") => (tag, None, Some(parser.identifier()?)),
        Some(_) => {
            let role = if parser.eat("ALL") { None } else { Some(parser.identifier()?) };
            ("ALTER ROLE", role, parser.after("IN DATABASE", Parser::identifier)?)
        }
    };
    let setting = match parser.eat_any(&["SET TABLESPACE", "SET", "RESET"]) {
        Some("SET") => set(parser)?,
        Some("RESET") => transaction::reset(parser)?,
        _ => return Ok(None),
    };
    Ok(Some(node(tag, false, Managed::SessionDefault { role, database, setting })))
}

fn set(parser: &mut Parser<'_>) -> Result<Setting> {
    if parser.at("LOCAL") {
        return Err(parser.expected("a setting"));
    }
    let start = parser.mark();
    if let Some(Managed::SetUser(setting)) = roles::set_user(parser)? {
        return Ok(setting);
    }
    parser.rewind(start);
    if !parser.at_any(&["TRANSACTION", "SESSION CHARACTERISTICS"])
        && let Kind::Set(setting) = transaction::set(parser)?
    {
        return Ok(setting);
    }
    parser.rewind(start);
    let error = parser.unsupported("a transaction mode as a default");
    Err(error.with_hint("set default_transaction_isolation or default_transaction_read_only"))
}
