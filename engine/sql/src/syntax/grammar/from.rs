//! The items of FROM: tables, subqueries, functions and joins.

use super::expression::expression;
use super::{call, names, query, types};
use crate::error::{Error, SqlState};
use crate::syntax::ast::{Alias, From, JoinCondition, JoinKind, Name};
use crate::syntax::keyword::Keyword;
use crate::syntax::rewrite::{self, expand};
use crate::syntax::{Origin, Parser, Result, syntax};

/// The maximum number of tables in a FROM, and of common tables in a WITH. Each adds a level to the plan, so this
/// bounds recursion.
const MAX_TABLES: usize = 128;

/// Counts the table that comes next.
pub(super) fn count_table(parser: &Parser<'_>, count: &mut usize) -> Result<()> {
    *count += 1;
    if *count > MAX_TABLES {
        let message = format!("at most {MAX_TABLES} tables are allowed in one FROM or WITH clause");
        return Err(Error::new(SqlState::STATEMENT_TOO_COMPLEX, message).at(parser.peek().position()));
    }
    Ok(())
}

/// The items with commas between them.
pub(super) fn items(parser: &mut Parser<'_>) -> Result<Vec<From>> {
    let mut count = 0;
    parser.list(|parser| item(parser, &mut count))
}

/// A table, and those that are joined to it.
pub(super) fn item(parser: &mut Parser<'_>, count: &mut usize) -> Result<From> {
    count_table(parser, count)?;
    let first = table(parser)?;
    joins(parser, first, count)
}

fn is_join(parser: &Parser<'_>) -> bool {
    use Keyword::{Cross, Full, Inner, Join, Left, Natural, Outer, Right};
    matches!(parser.keyword(), Some(Join | Inner | Left | Right | Full | Outer | Cross | Natural))
}

fn joins(parser: &mut Parser<'_>, mut left: From, count: &mut usize) -> Result<From> {
    while is_join(parser) {
        count_table(parser, count)?;
        let (kind, right, condition) = if parser.eat("CROSS") {
            parser.expect("JOIN")?;
            (JoinKind::Inner, table(parser)?, JoinCondition::None)
        } else if parser.eat("NATURAL") {
            (join_kind(parser)?, table(parser)?, JoinCondition::Natural)
        } else {
            let kind = join_kind(parser)?;
            let position = parser.peek().position();
            let mut right = table(parser)?;
            // In `a JOIN b JOIN c ON ... ON ...`, the first ON belongs to the last JOIN.
            if is_join(parser) {
                right = parser.nested(|parser| joins(parser, right, &mut 1))?;
            }
            let missing =
                || syntax("JOIN has no condition").at(position).with_hint("add ON or USING, or write CROSS JOIN");
            (kind, right, condition(parser)?.ok_or_else(missing)?)
        };
        left = From::Join { left: Box::new(left), right: Box::new(right), kind, condition };
    }
    Ok(left)
}

/// The words up to JOIN.
fn join_kind(parser: &mut Parser<'_>) -> Result<JoinKind> {
    if parser.at("OUTER JOIN") {
        return Err(parser.expected("LEFT, RIGHT or FULL before OUTER"));
    }
    let outer = parser.choose(&[("LEFT", JoinKind::Left), ("RIGHT", JoinKind::Right), ("FULL", JoinKind::Full)]);
    parser.eat(if outer.is_some() { "OUTER" } else { "INNER" });
    parser.refuse(&["SEMI JOIN", "ANTI JOIN", "OUTER APPLY"])?;
    parser.expect("JOIN")?;
    Ok(outer.unwrap_or(JoinKind::Inner))
}

/// ON or USING, if it comes next.
fn condition(parser: &mut Parser<'_>) -> Result<Option<JoinCondition>> {
    if !parser.eat("USING") {
        return Ok(parser.after("ON", expression)?.map(JoinCondition::On));
    }
    if !parser.at("(") {
        return Err(parser.expected("the columns in parentheses"));
    }
    parser.glue();
    let position = parser.peek().position();
    let columns = parser.parenthesized_list(names::plain)?;
    // Revision 12b0a83 has accepted a column twice, and stored texts keep working.
    let mut seen = std::collections::BTreeSet::new();
    if parser.origin == Origin::Client
        && let Some(twice) = columns.iter().find(|column| !seen.insert(*column))
    {
        let error = Error::new(SqlState::DUPLICATE_COLUMN, format!("USING names the column {twice:?} twice"));
        return Err(error.at(position).with_hint("name each column once"));
    }
    if parser.at("AS") && !parser.at("AS OF SYSTEM TIME") {
        return Err(parser.unsupported("an alias for the columns of USING"));
    }
    Ok(Some(JoinCondition::Using(columns)))
}

/// An operand of a join, with its alias.
fn table(parser: &mut Parser<'_>) -> Result<From> {
    names::only(parser);
    let lateral = parser.eat("LATERAL");
    if parser.at("CAST (") {
        return Err(parser.unsupported("CAST in FROM"));
    }
    if parser.at("ROWS FROM (") {
        return Err(parser.unsupported("ROWS FROM"));
    }
    let table = if parser.at("(") {
        parser.nested(|parser| parenthesized(parser, lateral))?
    } else {
        let name = names::object(parser)?;
        if lateral || parser.at("(") {
            function(parser, name)?
        } else {
            names::with_heirs(parser);
            From::Table { name, alias: alias(parser)? }
        }
    };
    parser.refuse(&["TABLESAMPLE"]).map(|()| table)
}

/// What follows the name of a function. If that returns records, the alias defines their columns: `AS r (n int, s text)`.
fn function(parser: &mut Parser<'_>, name: Name) -> Result<From> {
    let mut call = parser.nested(|parser| call::with_arguments(parser, name))?;
    let ordinality = parser.eat("WITH ORDINALITY");
    let before_list = usize::from(parser.at("AS")) + usize::from(!parser.at("AS ("));
    if !defines_columns(parser, before_list) || !parser.at("AS") && parser.keyword().is_some_and(Keyword::follows_table)
    {
        return expand::from(call, ordinality, alias(parser)?);
    }
    if ordinality {
        return Err(parser.expected("no column types behind WITH ORDINALITY"));
    }
    parser.eat("AS");
    let name = if parser.at("(") { call.name.clone() } else { parser.identifier()? };
    call.defined_columns = parser.parenthesized_list(|parser| Ok((parser.identifier()?, types::type_name(parser)?)))?;
    Ok(expand::with_defined_columns(call, name))
}

/// Whether a parenthesis, a name and a type stand behind the next `skipped` tokens.
fn defines_columns(parser: &Parser<'_>, skipped: usize) -> bool {
    (0..skipped).all(|nth| parser.peek_nth(nth).is_name())
        && parser.at_nth(skipped, "(")
        && parser.peek_nth(skipped + 1).is_name()
        && parser.peek_nth(skipped + 2).is_name()
}

/// A subquery or a join in parentheses.
fn parenthesized(parser: &mut Parser<'_>, lateral: bool) -> Result<From> {
    if lateral || query::is_enclosed(parser, 0) {
        return Ok(From::Query { query: query::enclosed(parser)?, lateral, alias: alias(parser)? });
    }
    let inside = parser.parenthesized(|parser| item(parser, &mut 0))?;
    parser.deepen(1)?;
    Ok(match (inside, alias(parser)?) {
        (inside, None) => inside,
        (From::Table { name, alias: None }, alias) => From::Table { name, alias },
        // The alias hides the names of the tables, as that of `SELECT *` does.
        (join, alias) => {
            let lateral = join.is_lateral();
            From::Query { query: Box::new(rewrite::plain(rewrite::select_all(join))), lateral, alias }
        }
    })
}

/// The alias of a table, if one comes next.
pub(super) fn alias(parser: &mut Parser<'_>) -> Result<Option<Alias>> {
    let Some(name) = names::alias(parser, follows_table)? else { return Ok(None) };
    if defines_columns(parser, 0) {
        return Err(parser.unsupported("a typed alias"));
    }
    Ok(Some(Alias { name, columns: names::columns(parser)?, whole: false }))
}

fn follows_table(parser: &Parser<'_>, word: Keyword) -> bool {
    // SET is an alias unless assignments follow, as in UPDATE.
    let assigns =
        || parser.at_nth(1, "(") || parser.peek_nth(1).is_name() && matches!(parser.peek_nth(2).text, "=" | "." | "[");
    word.follows_table() || word == Keyword::Set && assigns()
}
