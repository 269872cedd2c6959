//! Calls of functions and aggregates, and the functions of the standard that have words between their arguments.

use super::expression::{Precedence, above, expression, operand};
use super::primary::{self, Operand};
use super::{names, query, types, window};
use crate::error::{Error, SqlState};
use crate::syntax::ast::{Call, Expr, NAMED_ARGUMENT, Name};
use crate::syntax::keyword::Keyword;
use crate::syntax::rewrite::{function, row};
use crate::syntax::{Parser, Result, syntax};
use crate::types::Value;

/// Functions that are missing, and whose arguments have a syntax of their own.
const MISSING: [&str; 11] = [
    "safe_cast",
    "treat",
    "try_cast",
    "xmlelement",
    "xmlexists",
    "xmlforest",
    "xmlparse",
    "xmlpi",
    "xmlroot",
    "xmlserialize",
    "xmltable",
];

/// `CURRENT_DATE` and the like.
pub(super) fn without_parentheses(parser: &mut Parser<'_>) -> Result<Expr> {
    let name = names::object(parser)?;
    Ok(Expr::Call(Box::new(begin(name))))
}

/// A call without its arguments.
fn begin(called: Name) -> Call {
    Call { schema: called.schema, name: called.name, position: called.position, ..Call::default() }
}

/// What follows the name of a function in an expression.
pub(super) fn call(parser: &mut Parser<'_>, called: Name) -> Result<Operand> {
    let mut call = with_arguments(parser, called)?;
    if parser.eat("WITHIN GROUP") {
        if !call.order_by.is_empty() {
            return Err(parser.unsupported(format!("ORDER BY and WITHIN GROUP in one call of {}", call.name)));
        }
        parser.expect("( ORDER BY")?;
        (call.order_by, call.within_group) = (parser.list(query::order)?, true);
        parser.expect(")")?;
    }
    if parser.eat("FILTER (") {
        parser.expect("WHERE")?;
        call.filter = Some(expression(parser)?);
        parser.expect(")")?;
    }
    parser.refuse(&["IGNORE NULLS", "RESPECT NULLS"])?;
    call.over = parser.after("OVER", window::window)?;
    let is_row = call.name == "row" && call.schema.is_none() && !call.star && !call.args.iter().any(row::is_wildcard);
    Ok(if is_row { Operand::Row(call.args) } else { Operand::Plain(Expr::Call(Box::new(call))) })
}

/// The parentheses behind the name of a function.
pub(super) fn with_arguments(parser: &mut Parser<'_>, called: Name) -> Result<Call> {
    let mut call = begin(called);
    parser.glue();
    parser.expect("(")?;
    match arguments(parser, &mut call) {
        Err(error) if error.state == SqlState::SYNTAX_ERROR && MISSING.contains(&&*call.name) => {
            Err(Error::unsupported(call.name.to_ascii_uppercase()).at(call.position.0))
        }
        result => result.map(|()| call),
    }
}

fn arguments(parser: &mut Parser<'_>, call: &mut Call) -> Result<()> {
    if !parser.at(")") {
        call.distinct = !parser.eat("ALL") && parser.eat("DISTINCT");
        call.star = parser.eat("*") || parser.eat_as("( * )", "*");
        if !call.star {
            call.args = parser.list(|parser| {
                if call.is_variadic {
                    return Err(syntax("only the last argument can be VARIADIC").at(parser.peek().position()));
                }
                call.is_variadic = parser.at("VARIADIC") && primary::begins(parser, 1) && parser.eat("VARIADIC");
                argument(parser)
            })?;
        }
        call.order_by = parser.after("ORDER BY", |parser| parser.list(query::order))?.unwrap_or_default();
    }
    if call.name == "make_interval" {
        call.args = interval_parts(std::mem::take(&mut call.args));
    }
    parser.expect(")")
}

fn argument(parser: &mut Parser<'_>) -> Result<Expr> {
    if !matches!(parser.peek_nth(1).text, "=>" | ":=") {
        return expression(parser);
    }
    let name = parser.identifier()?;
    parser.advance();
    Ok(function(NAMED_ARGUMENT, vec![Expr::Literal(name.into()), expression(parser)?]))
}

/// Orders the arguments of `make_interval`, which are optional and can be given by name.
fn interval_parts(args: Vec<Expr>) -> Vec<Expr> {
    const PARTS: [&str; 7] = ["years", "months", "weeks", "days", "hours", "mins", "secs"];
    let mut parts = vec![Expr::Literal(0.into()); PARTS.len().max(args.len())];
    for (position, arg) in args.into_iter().enumerate() {
        match arg {
            Expr::Call(mut named)
                if named.name == NAMED_ARGUMENT
                    && let [Expr::Literal(Value::Text(name)), _] = &named.args[..]
                    && let Some(at) = PARTS.iter().position(|part| name.eq_ignore_ascii_case(part)) =>
            {
                parts[at] = named.args.swap_remove(1);
            }
            arg => parts[position] = arg,
        }
    }
    parts
}

/// A call with words between its arguments; `None` if the keyword before the parenthesis begins no such call.
pub(super) fn special(parser: &mut Parser<'_>, keyword: Keyword) -> Result<Option<Operand>> {
    let inside: fn(&mut Parser<'_>) -> Result<Operand> = match keyword {
        Keyword::Cast => cast,
        Keyword::Extract if parser.at_nth(3, "FROM") => |parser| extract(parser).map(Operand::Plain),
        Keyword::Overlay => |parser| overlay(parser).map(Operand::Plain),
        Keyword::Position => |parser| position(parser).map(Operand::Plain),
        Keyword::Substr | Keyword::Substring => |parser| substring(parser).map(Operand::Plain),
        Keyword::Trim => |parser| trim(parser).map(Operand::Plain),
        _ => return Ok(None),
    };
    let position = parser.advance().position();
    parser.glue();
    let mut operand = parser.parenthesized(inside)?;
    // In PostgreSQL it is a function like any other, so a routine of the user competes with it.
    if let (Keyword::Substr, Operand::Plain(Expr::Call(call))) = (keyword, &mut operand) {
        call.position.0 = position;
    }
    Ok(Some(operand))
}

/// `CAST(value AS type)`
fn cast(parser: &mut Parser<'_>) -> Result<Operand> {
    let value = operand(parser, Precedence::Lowest)?;
    parser.expect("AS")?;
    types::cast(parser, value)
}

/// `EXTRACT(field FROM time)`
fn extract(parser: &mut Parser<'_>) -> Result<Expr> {
    let field = match parser.peek().name() {
        Some(name) => {
            parser.advance();
            name
        }
        None => parser.string()?,
    };
    parser.expect("FROM")?;
    Ok(function("extract", vec![Expr::Literal(field.to_ascii_lowercase().into()), expression(parser)?]))
}

/// The arguments with commas that follow a first one.
fn with_rest(parser: &mut Parser<'_>, first: Expr) -> Result<Vec<Expr>> {
    let rest = parser.after(",", |parser| parser.list(expression))?;
    Ok([first].into_iter().chain(rest.into_iter().flatten()).collect())
}

/// `OVERLAY(text PLACING part FROM start FOR length)`
fn overlay(parser: &mut Parser<'_>) -> Result<Expr> {
    let text = expression(parser)?;
    let Some(part) = parser.after("PLACING", expression)? else {
        return Ok(function("overlay", with_rest(parser, text)?));
    };
    parser.expect("FROM")?;
    let (start, length) = (expression(parser)?, parser.after("FOR", expression)?);
    Ok(function("overlay", [text, part, start].into_iter().chain(length).collect()))
}

/// `POSITION(part IN text)` names the part first, and `strpos` the text.
fn position(parser: &mut Parser<'_>) -> Result<Expr> {
    let part = above(parser, Precedence::Between)?;
    Ok(match parser.after("IN", expression)? {
        Some(text) => function("strpos", vec![text, part]),
        None => function("position", with_rest(parser, part)?),
    })
}

/// `SUBSTRING(text FROM start FOR length)`, where a comma can stand for each word.
fn substring(parser: &mut Parser<'_>) -> Result<Expr> {
    let text = expression(parser)?;
    if parser.at("SIMILAR") {
        return Err(parser
            .unsupported("SUBSTRING with SIMILAR")
            .with_hint("write substring(text FROM regular expression)"));
    }
    let mut start = parser.eat_any(&["FROM", ","]).map(|_| expression(parser)).transpose()?;
    let length = parser.eat_any(&["FOR", ","]).map(|_| expression(parser)).transpose()?;
    if start.is_none() {
        start = parser.after("FROM", expression)?;
    }
    Ok(function("substr", [text, start.unwrap_or(Expr::Literal(1.into()))].into_iter().chain(length).collect()))
}

/// `TRIM(LEADING characters FROM text)`, where all but the text is optional, or `TRIM(text, characters)`.
fn trim(parser: &mut Parser<'_>) -> Result<Expr> {
    let name = parser.choose(&[("BOTH", "btrim"), ("LEADING", "ltrim"), ("TRAILING", "rtrim")]).unwrap_or("btrim");
    if parser.eat_as("FROM", "' ' FROM") {
        return Ok(function(name, vec![expression(parser)?, Expr::Literal(" ".into())]));
    }
    let first = expression(parser)?;
    Ok(match parser.after("FROM", expression)? {
        Some(text) => function(name, vec![text, first]),
        None => function(name, with_rest(parser, first)?),
    })
}
