//! CREATE INDEX.

use super::expression::{Precedence, operand, stored_expression};
use super::primary::Operand;
use super::{names, query, table};
use crate::schema::Options;
use crate::syntax::ast::{CreateIndex, Expr, Node};
use crate::syntax::{Parser, Result, rewrite};

pub(super) fn statement(parser: &mut Parser<'_>) -> Result<Option<Node>> {
    let Some(unique) = parser.choose(&[("CREATE INDEX", false), ("CREATE UNIQUE INDEX", true)]) else {
        return Ok(None);
    };
    let is_concurrent = parser.eat("CONCURRENTLY");
    let if_not_exists = parser.eat("IF NOT EXISTS");
    let name = if !if_not_exists && parser.at("ON") { None } else { Some(names::plain(parser)?) };
    let early_method = parser.after("USING", Parser::identifier)?;
    parser.expect("ON")?;
    let table = names::user_table(parser)?;
    let method = parser.after("USING", Parser::identifier)?.or(early_method).filter(|method| method != "btree");
    let mut options = Options { method, ..Options::default() };
    let keys = keys(parser, &mut options)?;
    let included = parser.after("INCLUDE", |parser| parser.parenthesized_list(Parser::identifier))?.unwrap_or_default();
    nulls_distinct(parser)?;
    parser.after("WITH", table::parameters)?;
    // PostgreSQL has TABLESPACE before WHERE. It is accepted behind it too.
    parser.after("TABLESPACE", Parser::identifier)?;
    let condition = parser.after("WHERE", stored_expression)?;
    parser.after("TABLESPACE", Parser::identifier)?;
    options.is_partial = condition.is_some();
    Ok(Some(Node::CreateIndex(CreateIndex {
        name,
        table,
        unique,
        is_concurrent,
        if_not_exists,
        keys,
        condition,
        included,
        options,
    })))
}

/// Skips NULLS DISTINCT, which is the default.
pub(super) fn nulls_distinct(parser: &mut Parser<'_>) -> Result<()> {
    parser.eat("NULLS DISTINCT");
    parser.refuse(&["NULLS NOT DISTINCT"])
}

/// The keys in parentheses: expressions with their texts, and whether they descend.
pub(super) fn keys(parser: &mut Parser<'_>, options: &mut Options) -> Result<Vec<((Expr, String), bool)>> {
    let mut count = 0;
    parser.parenthesized_list(|parser| {
        let key = key(parser)?;
        if parser.peek().is_name() && !parser.at_any(&["ASC", "DESC", "NULLS"]) {
            let (_, class) = parser.spelled(names::object)?;
            options.operator_classes.insert(count, class);
            if parser.at("(") {
                return Err(parser.unsupported("a parameter of an operator class"));
            }
        }
        let (descending, nulls_first) = query::direction(parser);
        options.reversed_nulls.extend((nulls_first != descending).then_some(count));
        count += 1;
        Ok((key, descending))
    })
}

/// An expression with its text, which lacks the parentheses around the whole.
fn key(parser: &mut Parser<'_>) -> Result<(Expr, String)> {
    let start = parser.mark();
    let (expr, text) = parser.spelled(|parser| {
        let expr = operand(parser, Precedence::Lowest)?;
        if !matches!(expr, Operand::Row(_) | Operand::Query(_)) {
            parser.spell_without_parentheses(start);
        }
        expr.into_expr()
    })?;
    Ok(match expr {
        // A column can be called `nan`, which is a literal elsewhere.
        Expr::NumberWord { name, .. } => (rewrite::column(&name), text),
        expr => (expr, text),
    })
}
