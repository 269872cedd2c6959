//! LISTEN, UNLISTEN, NOTIFY and ALTER SYSTEM.

use super::manage::node;
use super::transaction;
use crate::error::{Error, SqlState};
use crate::syntax::ast::{Kind, Managed, Node};
use crate::syntax::{Origin, Parser, Result};

pub(super) fn statement(parser: &mut Parser<'_>) -> Result<Option<Node>> {
    let Some(tag) = parser.eat_any(&["LISTEN", "UNLISTEN", "NOTIFY", "ALTER SYSTEM"]) else { return Ok(None) };
    let what = match tag {
        "LISTEN" => Managed::Listen(parser.identifier()?),
        "UNLISTEN" if parser.eat("*") => Managed::Unlisten(None),
        "UNLISTEN" => Managed::Unlisten(Some(parser.identifier()?)),
        "NOTIFY" => Managed::Notify {
            channel: parser.identifier()?,
            payload: parser.after(",", Parser::string)?.unwrap_or_default(),
        },
        _ => alter_system(parser)?,
    };
    Ok(Some(node(tag, false, what)))
}

fn alter_system(parser: &mut Parser<'_>) -> Result<Managed> {
    if parser.origin == Origin::Routine {
        return Err(Error::new(SqlState::ACTIVE_TRANSACTION, "ALTER SYSTEM cannot run inside a routine"));
    }
    if parser.eat("RESET") {
        return transaction::reset(parser).map(Managed::AlterSystem);
    }
    parser.expect("SET")?;
    let unexpected = parser.expected("a setting of the server");
    match transaction::set(parser)? {
        Kind::Set(setting) if !setting.local => Ok(Managed::AlterSystem(setting)),
        _ => Err(unexpected),
    }
}
