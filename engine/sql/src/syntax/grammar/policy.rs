//! The statements for row-level security.

use super::expression::stored_expression;
use super::{manage, names};
use crate::schema::PolicyCommand;
use crate::syntax::ast::{Alteration, Managed, Management, Node, PolicyAction, PolicyChange, PolicyClauses};
use crate::syntax::{Parser, Result};

pub(super) fn statement(parser: &mut Parser<'_>) -> Result<Option<Node>> {
    let Some(tag) = parser.eat_any(&["CREATE POLICY", "ALTER POLICY", "DROP POLICY"]) else { return Ok(None) };
    let is_optional = tag == "DROP POLICY" && parser.eat("IF EXISTS");
    let name = parser.identifier()?;
    parser.expect("ON")?;
    let table = names::user_object(parser)?;
    let action = match tag {
        "CREATE POLICY" => create(parser)?,
        "ALTER POLICY" if parser.eat("RENAME TO") => PolicyAction::Rename(parser.identifier()?),
        "ALTER POLICY" => PolicyAction::Alter(clauses(parser)?),
        _ => {
            // Nothing depends on a policy.
            manage::cascades(parser);
            PolicyAction::Drop
        }
    };
    let what = Managed::Policy(Box::new(PolicyChange { name, table, action }));
    Ok(Some(Node::Manage(Box::new(Management { tag: tag.into(), is_optional, what }))))
}

fn create(parser: &mut Parser<'_>) -> Result<PolicyAction> {
    let is_permissive = parser.after("AS", |parser| {
        let kind = parser.choose(&[("PERMISSIVE", true), ("RESTRICTIVE", false)]);
        kind.ok_or_else(|| parser.expected("PERMISSIVE or RESTRICTIVE"))
    })?;
    let command = if parser.eat("FOR") && !parser.eat("ALL") {
        let command = PolicyCommand::ALL.into_iter().find(|command| parser.eat(command.word()));
        Some(command.ok_or_else(|| parser.expected("ALL, SELECT, INSERT, UPDATE or DELETE"))?)
    } else {
        None
    };
    Ok(PolicyAction::Create { is_permissive: is_permissive.unwrap_or(true), command, clauses: clauses(parser)? })
}

fn clauses(parser: &mut Parser<'_>) -> Result<PolicyClauses> {
    Ok(PolicyClauses {
        roles: parser.after("TO", |parser| parser.list(Parser::identifier))?,
        using: parser.after("USING", |parser| parser.parenthesized(stored_expression))?,
        check: parser.after("WITH CHECK", |parser| parser.parenthesized(stored_expression))?,
    })
}

/// A switch of ALTER TABLE, if one comes next.
pub(super) fn switch(parser: &mut Parser<'_>) -> Option<Alteration> {
    let enables = parser.choose(&[("ENABLE ROW LEVEL SECURITY", true), ("DISABLE ROW LEVEL SECURITY", false)]);
    enables.map(Alteration::EnableRowSecurity).or_else(|| {
        let forces = parser.choose(&[("FORCE ROW LEVEL SECURITY", true), ("NO FORCE ROW LEVEL SECURITY", false)]);
        forces.map(Alteration::ForceRowSecurity)
    })
}
