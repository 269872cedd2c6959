//! Parses `COPY table [(columns)] FROM PARAMETERS`, with which a host hands over the rows of a client's COPY.

use sqlparser::parser::Parser;

use super::Result;
use super::words::{enclosed, name, take, word};
use crate::error::Error;
use crate::syntax::ast::Node;

pub(super) fn statement(parser: &mut Parser<'_>) -> Result<Option<Node>> {
    if !take(parser, "COPY") {
        return Ok(None);
    }
    let (table, columns) = (name(parser), enclosed(parser, word));
    if !take(parser, "FROM PARAMETERS") {
        return Err(Error::unsupported("COPY"));
    }
    Ok(Some(Node::Load { table: table?, columns: columns?.unwrap_or_default() }))
}
