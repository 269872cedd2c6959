//! Operators, by precedence climbing.
//!
//! [`operand`] parses a first operand, and then takes each operator that binds more tightly than a given precedence. For
//! the right side of an operator it calls itself with the precedence of that operator. In `1 + 2 * 3 - 4`, the call for
//! the right side of `+` takes `2 * 3`, and leaves `- 4` to its caller. The method is from Richards and Whitby-Strevens,
//! *BCPL: the language and its compiler* (1979).
//!
//! Operators that the executor does not know become calls of functions.

use super::primary::{self, Operand};
use super::{query, types};
use crate::error::{Error, SqlState};
use crate::syntax::ast::{Binary, Expr, Is, Quantifier, Unary};
use crate::syntax::edition::Edition;
use crate::syntax::keyword::Keyword;
use crate::syntax::rewrite::{self, array, binary, function, not, row};
use crate::syntax::{Origin, Parser, Result, TokenKind};
use crate::types::Value;

/// The most operands in a chain of AND or OR, and the most queries in a chain of set operations.
const MAX_CHAIN: usize = 1_000;

/// How tightly operators bind, from loose to tight. Stored texts depend on this order, so it cannot change.
///
/// It is that of PostgreSQL, with additions from toydb: `!` is the factorial, and `=` binds
/// less tightly than `<`, so that `5 > 3 = TRUE` is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Precedence {
    Lowest,
    Or,
    And,
    Not,
    Is,
    /// In a text of the schema, also [`MATCHES`].
    Equality,
    Order,
    /// Also IN, LIKE and OVERLAPS.
    Between,
    /// Symbols such as `||`, `&`, `~` and `->`.
    Other,
    Sum,
    Product,
    Power,
    TimeZone,
    Factorial,
    Sign,
    /// Also COLLATE, and `^@` in a text of the schema.
    Cast,
}

pub(in crate::syntax) fn expression(parser: &mut Parser<'_>) -> Result<Expr> {
    above(parser, Precedence::Lowest)
}

/// An expression, or `None` for DEFAULT.
pub(super) fn expression_or_default(parser: &mut Parser<'_>) -> Result<Option<Expr>> {
    if parser.keyword() == Some(Keyword::Default) && !continues(parser, 1) {
        parser.advance();
        return Ok(None);
    }
    expression(parser).map(Some)
}

/// An expression that the schema stores, with its text.
pub(super) fn stored_expression(parser: &mut Parser<'_>) -> Result<(Expr, String)> {
    parser.spelled(expression)
}

/// An expression whose operators bind more tightly than `limit`.
pub(super) fn above(parser: &mut Parser<'_>, limit: Precedence) -> Result<Expr> {
    operand(parser, limit)?.into_expr()
}

pub(super) fn operand(parser: &mut Parser<'_>, limit: Precedence) -> Result<Operand> {
    parser.nested(|parser| {
        let (start, first) = (parser.mark(), prefixed(parser)?);
        climb(parser, start, first, limit)
    })
}

/// Takes the operators behind an operand that began at `start`.
///
/// Revision 0b5257c gave `^@` and [`MATCHES`] other precedences than PostgreSQL, and a text in the schema keeps that meaning. So a
/// new text is stored with parentheses wherever the two differ.
fn climb(parser: &mut Parser<'_>, start: usize, mut left: Operand, limit: Precedence) -> Result<Operand> {
    let first_operator = parser.mark();
    while let Some(own) = precedence(parser, 0).filter(|own| *own > limit) {
        let (position, symbol, operator) = (parser.peek().position(), parser.peek().text, parser.mark());
        if own == Precedence::Other && symbol == "^@" && parser.mark() > first_operator {
            store_in_parentheses(parser, start)?;
        }
        left = infix(parser, left, own).map_err(|error| error.at(position))?;
        parser.note_operation(start, operator);
        parser.deepen(1)?;
        if own == Precedence::Other
            && MATCHES.contains(&symbol)
            && (limit >= Precedence::Equality || precedence(parser, 0) > Some(Precedence::Equality))
        {
            store_in_parentheses(parser, start)?;
        }
    }
    Ok(left)
}

/// The parentheses count as a level, so that the stored text is not deeper than the limits.
fn store_in_parentheses(parser: &mut Parser<'_>, start: usize) -> Result<()> {
    parser.spell_in_parentheses(start);
    parser.deepen(1)
}

/// The right side of an operator that binds like [`Precedence::Other`], but as tightly as `in_schema` in a text of the schema.
fn widened_operand(parser: &mut Parser<'_>, in_schema: Precedence) -> Result<Expr> {
    if parser.origin == Origin::Schema {
        return above(parser, in_schema);
    }
    let start = parser.mark();
    // This level stands for the parentheses.
    let whole = parser.nested(|parser| {
        let first = operand(parser, in_schema)?;
        if precedence(parser, 0) <= Some(Precedence::Other) {
            return Ok(first);
        }
        let whole = climb(parser, start, first, Precedence::Other)?;
        store_in_parentheses(parser, start).map(|()| whole)
    })?;
    whole.into_expr()
}

/// Whether the token behind the next `skipped` ones continues an operand that ends before it.
pub(super) fn continues(parser: &Parser<'_>, skipped: usize) -> bool {
    precedence(parser, skipped).is_some() || matches!(parser.peek_nth(skipped).text, "." | "[" | "(")
}

/// The precedence of the operator behind the next `skipped` tokens, if there is one.
fn precedence(parser: &Parser<'_>, skipped: usize) -> Option<Precedence> {
    let token = parser.peek_nth(skipped);
    if token.kind == TokenKind::Symbol {
        return Some(match token.text {
            "," | ")" => return None,
            "=" | "==" | "<>" | "!=" | "<=>" => Precedence::Equality,
            "<" | "<=" | ">" | ">=" => Precedence::Order,
            "+" | "-" => Precedence::Sum,
            "*" | "/" | "%" => Precedence::Product,
            "^" => Precedence::Power,
            "!" | "!!" => Precedence::Factorial,
            "::" => Precedence::Cast,
            "^@" if parser.origin == Origin::Schema => Precedence::Cast,
            "||" | "|" | "&" | "#" | "^@" => Precedence::Other,
            symbol if parser.origin == Origin::Schema && MATCHES.contains(&symbol) => Precedence::Equality,
            symbol if FUNCTIONS.contains(&symbol) || MATCHES.contains(&symbol) => Precedence::Other,
            _ => return None,
        });
    }
    let is_next = |phrase| parser.at_nth(skipped + 1, phrase);
    Some(match token.keyword? {
        Keyword::Or => Precedence::Or,
        Keyword::And => Precedence::And,
        Keyword::Is | Keyword::Isnull | Keyword::Notnull => Precedence::Is,
        Keyword::In | Keyword::Between | Keyword::Like | Keyword::Ilike | Keyword::Overlaps => Precedence::Between,
        Keyword::Similar if is_next("TO") => Precedence::Between,
        Keyword::Not => match parser.peek_nth(skipped + 1).keyword? {
            Keyword::In | Keyword::Between | Keyword::Like | Keyword::Ilike | Keyword::Similar => Precedence::Between,
            Keyword::Null if !parser.is_in_column_default => Precedence::Is,
            _ => return None,
        },
        Keyword::Operator if is_next("(") => Precedence::Other,
        Keyword::At if is_next("TIME ZONE") => Precedence::TimeZone,
        Keyword::Collate if !parser.is_in_column_default => Precedence::Cast,
        _ => return None,
    })
}

/// The operators that match patterns.
const MATCHES: [&str; 8] = ["~", "~*", "!~", "!~*", "~~", "~~*", "!~~", "!~~*"];

/// The operators that become calls of a function whose name is their symbol.
const FUNCTIONS: [&str; 18] =
    ["->", "->>", "#>", "#>>", "#-", "@>", "<@", "@@", "@?", "?", "?|", "?&", "&&", "<<", ">>", "<<=", ">>=", "<->"];

/// An operand with the operators that stand before it.
pub(super) fn prefixed(parser: &mut Parser<'_>) -> Result<Operand> {
    let token = parser.peek();
    let expr = match token.kind {
        TokenKind::Symbol => match token.text {
            "+" | "-" => signed(parser)?,
            "~" => prefix_function(parser, "~")?,
            "@" => prefix_function(parser, "abs")?,
            "!!" => prefix_function(parser, "tsquery_not")?,
            symbol @ ("|/" | "||/") => return Err(parser.unsupported(format!("the operator {symbol}"))),
            _ => return primary::with_accessors(parser),
        },
        TokenKind::Word if token.keyword == Some(Keyword::Not) && primary::begins(parser, 1) => {
            parser.advance();
            not(true, if parser.at("EXISTS (") { behind_not_exists(parser) } else { above(parser, Precedence::Not) }?)
        }
        _ => return primary::with_accessors(parser),
    };
    parser.deepen(1)?;
    Ok(Operand::Plain(expr))
}

/// `NOT EXISTS (…) IS NULL` is `NOT (EXISTS (…) IS NULL)`, as in PostgreSQL. In revision dc04cf0, NOT belonged to EXISTS alone. Texts
/// in the schema and older routines keep that meaning, so a new text gets parentheses when it is stored.
fn behind_not_exists(parser: &mut Parser<'_>) -> Result<Expr> {
    let (start, exists) = (parser.mark(), operand(parser, Precedence::Cast)?);
    if parser.edition == Edition::First || precedence(parser, 0) <= Some(Precedence::Not) {
        return exists.into_expr();
    }
    let whole = parser.nested(|parser| climb(parser, start, exists, Precedence::Not))?;
    store_in_parentheses(parser, start)?;
    whole.into_expr()
}

fn signed(parser: &mut Parser<'_>) -> Result<Expr> {
    let op = if parser.advance().is("-") { Unary::Minus } else { Unary::Plus };
    let (start, first) = (parser.mark(), *parser.peek());
    parser.glue();
    let operand = above(parser, Precedence::Sign)?;
    // The sign belongs to the literal, because the digits of the least integer alone are out of range.
    if op == Unary::Minus
        && first.kind == TokenKind::Number
        && parser.mark() == start + 1
        && let Some(negative) = first.text.parse().ok().and_then(|digits| 0_i64.checked_sub_unsigned(digits))
    {
        return Ok(Expr::Literal(Value::Integer(negative)));
    }
    Ok(Expr::Unary(op, Box::new(operand)))
}

/// `~ 8 + 2` is `~(8 + 2)`, as in PostgreSQL. In revision 12b0a83 it was `(~8) + 2`, and a text in the schema keeps that
/// meaning. So a new text gets parentheses when it is stored.
fn prefix_function(parser: &mut Parser<'_>, name: &str) -> Result<Expr> {
    parser.advance();
    parser.glue();
    Ok(function(name, vec![widened_operand(parser, Precedence::Sum)?]))
}

/// The next operator, and what follows it.
fn infix(parser: &mut Parser<'_>, left: Operand, precedence: Precedence) -> Result<Operand> {
    if parser.eat("::") {
        return types::cast(parser, left);
    }
    Ok(Operand::Plain(match parser.keyword() {
        None => symbolic(parser, left, precedence)?,
        Some(Keyword::Or) => chain(parser, left.into_expr()?, "OR", Binary::Or, precedence)?,
        Some(Keyword::And) => chain(parser, left.into_expr()?, "AND", Binary::And, precedence)?,
        Some(Keyword::Operator) => {
            let symbol = qualified_operator(parser)?;
            apply(parser, left, symbol, precedence)?
        }
        Some(Keyword::At) => {
            parser.expect("AT TIME ZONE")?;
            function("timezone", vec![above(parser, precedence)?, left.into_expr()?])
        }
        Some(Keyword::Collate) => {
            types::collation(parser)?;
            left.into_expr()?
        }
        Some(_) if precedence == Precedence::Is => is(parser, left.into_expr()?)?,
        Some(_) => predicate(parser, left)?,
    }))
}

/// A chain of AND or of OR. It becomes a balanced tree, so that a long chain is not deep.
fn chain(parser: &mut Parser<'_>, first: Expr, word: &str, op: Binary, precedence: Precedence) -> Result<Expr> {
    let mut operands = vec![first];
    while parser.eat(word) {
        check_chain(parser, operands.len())?;
        operands.push(above(parser, precedence)?);
    }
    // The caller counts one level.
    parser.deepen(rewrite::balanced_height(operands.len()) - 1)?;
    Ok(rewrite::balanced(operands, |a, b| binary(op, a, b)))
}

/// Fails if a chain has too many operators.
pub(super) fn check_chain(parser: &Parser<'_>, operators: usize) -> Result<()> {
    if operators <= MAX_CHAIN {
        return Ok(());
    }
    let message = format!("the statement has a chain of more than {MAX_CHAIN} conditions or queries");
    let error = Error::new(SqlState::STATEMENT_TOO_COMPLEX, message).at(parser.peek().position());
    Err(error.with_hint("use IN instead of a chain of OR, or split the statement"))
}

fn symbolic(parser: &mut Parser<'_>, left: Operand, precedence: Precedence) -> Result<Expr> {
    if precedence != Precedence::Factorial {
        let symbol = symbol(parser);
        return apply(parser, left, symbol, precedence);
    }
    parser.glue();
    let factorial = |expr| Expr::Unary(Unary::Factorial, Box::new(expr));
    let once = factorial(left.into_expr()?);
    if parser.advance().is("!") { Ok(once) } else { parser.deepen(1).map(|()| factorial(once)) }
}

/// Takes the symbol of an operator.
fn symbol<'t>(parser: &mut Parser<'t>) -> &'t str {
    // The lexer leaves `?` alone, because it is a parameter where an operand begins.
    let is_joined = parser.peek().end() == parser.peek_nth(1).offset;
    let respelled = match parser.peek().text {
        "!=" => ("!=", "<>"),
        "==" => ("==", "="),
        "?" if is_joined && parser.at("? |") => ("? |", "?|"),
        "?" if is_joined && parser.at("? &") => ("? &", "?&"),
        _ => return parser.advance().text,
    };
    parser.eat_as(respelled.0, respelled.1);
    respelled.1
}

/// `OPERATOR(pg_catalog.~)`, the long form in which psql writes operators. Those of extensions are built in, so the schema
/// does not matter.
fn qualified_operator<'t>(parser: &mut Parser<'t>) -> Result<&'t str> {
    parser.advance();
    parser.glue();
    parser.parenthesized(|parser| {
        if parser.peek().is_name() {
            parser.identifier()?;
            parser.expect(".")?;
        }
        if parser.peek().kind == TokenKind::Symbol { Ok(symbol(parser)) } else { Err(parser.expected("an operator")) }
    })
}

/// The operator that the executor has for a symbol.
fn built_in(symbol: &str) -> Result<Binary> {
    Ok(match symbol {
        "+" => Binary::Add,
        "-" => Binary::Subtract,
        "*" => Binary::Multiply,
        "/" => Binary::Divide,
        "%" => Binary::Remainder,
        "^" => Binary::Power,
        "||" => Binary::Concat,
        "=" => Binary::Equal,
        "<>" => Binary::NotEqual,
        "<" => Binary::Less,
        "<=" => Binary::LessOrEqual,
        ">" => Binary::Greater,
        ">=" => Binary::GreaterOrEqual,
        _ => return Err(Error::unsupported(format!("the operator {symbol}"))),
    })
}

/// Parses the right side of an operator whose symbol was taken.
fn apply(parser: &mut Parser<'_>, left: Operand, symbol: &str, precedence: Precedence) -> Result<Expr> {
    if matches!(parser.keyword(), Some(Keyword::Any | Keyword::Some | Keyword::All)) && parser.at_nth(1, "(") {
        let op = built_in(symbol).map_err(|_| Error::unsupported(format!("ANY or ALL with the operator {symbol}")))?;
        return quantified(parser, left, op);
    }
    let left = left.into_expr()?;
    let right = if parser.previous().text == "^@" {
        widened_operand(parser, Precedence::Cast)
    } else {
        above(parser, precedence)
    }?;
    if precedence == Precedence::Power && parser.at("^") {
        return powers(parser, vec![left, right]);
    }
    let (negated, insensitive) = (symbol.starts_with('!'), symbol.ends_with('*'));
    let name = match symbol {
        "~~" | "~~*" | "!~~" | "!~~*" => {
            let (expr, pattern) = (Box::new(left), Box::new(right));
            return Ok(Expr::Like { expr, pattern, is_any: false, escape: Some('\\'), insensitive, negated });
        }
        "~" | "~*" | "!~" | "!~*" => {
            let flags = insensitive.then(|| Expr::Literal("i".into()));
            return Ok(not(negated, function("regexp_like", [left, right].into_iter().chain(flags).collect())));
        }
        "||" => return Ok(binary(Binary::Concat, left, right)),
        "&" => "int8and",
        "|" => "int8or",
        "#" => "int8xor",
        "^@" => "starts_with",
        _ => match built_in(symbol) {
            Ok(op) => return row::compare(op, left, right),
            Err(_) if FUNCTIONS.contains(&symbol) => symbol,
            Err(error) => return Err(error),
        },
    };
    Ok(function(name, vec![left, right]))
}

/// The rest of a chain of `^`.
fn powers(parser: &mut Parser<'_>, mut operands: Vec<Expr>) -> Result<Expr> {
    while parser.eat("^") {
        operands.push(above(parser, Precedence::Power)?);
    }
    // The dialect decides which end lies deepest, so all levels count above each operand. The caller counts one.
    parser.deepen(operands.len() - 2)?;
    Ok(Expr::Powers(operands))
}

/// ANY, SOME or ALL of a query or an array.
fn quantified(parser: &mut Parser<'_>, left: Operand, op: Binary) -> Result<Expr> {
    let quantifier = if parser.advance().is("ALL") { Quantifier::All } else { Quantifier::Any };
    let symbols = array::comparison(op).ok_or_else(|| Error::unsupported("ANY or ALL with this operator"))?;
    parser.glue();
    let right = if query::is_enclosed(parser, 0) {
        Operand::Query(query::enclosed(parser)?)
    } else {
        parser.parenthesized(|parser| operand(parser, Precedence::Lowest))?
    };
    match (left, right) {
        (Operand::Row(row), Operand::Query(query)) if (op, quantifier) == (Binary::Equal, Quantifier::Any) => {
            row::in_query(row, query)
        }
        (Operand::Row(_), _) if quantifier == Quantifier::Any => {
            Err(Error::unsupported("ANY with a row value, except for = and a subquery,"))
        }
        (left, Operand::Query(query) | Operand::ArrayOfQuery(query)) => {
            Ok(Expr::Quantified { expr: Box::new(left.into_expr()?), op, quantifier, query })
        }
        (left, Operand::Array(list)) if op == quantifier.of_in() => Ok(Expr::In {
            expr: Box::new(left.into_expr()?),
            list,
            is_array: true,
            negated: quantifier == Quantifier::All,
        }),
        (left, right) => Ok(array::quantified(left.into_expr()?, symbols, quantifier, right.into_expr()?)),
    }
}

impl Quantifier {
    /// `x IN (…)` is `x = ANY (…)`, and `x NOT IN (…)` is `x <> ALL (…)`.
    fn of_in(self) -> Binary {
        if self == Self::Any { Binary::Equal } else { Binary::NotEqual }
    }
}

/// IS, and the short forms of IS NULL.
fn is(parser: &mut Parser<'_>, expr: Expr) -> Result<Expr> {
    let tested = |expr, what, negated| Ok(Expr::Is { expr: Box::new(expr), what, negated });
    if parser.eat_as("ISNULL", "IS NULL") {
        return tested(expr, Is::Null, false);
    }
    if parser.eat_as("NOTNULL", "IS NOT NULL") || parser.eat_as("NOT NULL", "IS NOT NULL") {
        return tested(expr, Is::Null, true);
    }
    parser.expect("IS")?;
    let negated = parser.eat("NOT");
    let tests = [("NULL", Is::Null), ("TRUE", Is::True), ("FALSE", Is::False), ("UNKNOWN", Is::Unknown)];
    if let Some(what) = parser.choose(&tests) {
        tested(expr, what, negated)
    } else if parser.eat("DISTINCT FROM") {
        row::compare(if negated { Binary::Same } else { Binary::NotSame }, expr, above(parser, Precedence::Is)?)
    } else if parser.eat("NAN") {
        Ok(not(negated, function("isnan", vec![expr])))
    } else if parser.at_any(&["DOCUMENT", "JSON", "NORMALIZED", "NFC", "NFD", "NFKC", "NFKD"]) {
        Err(parser.unsupported(format!("IS {}", parser.peek().text.to_ascii_uppercase())))
    } else {
        Err(parser.expected("NULL, TRUE, FALSE, UNKNOWN, NAN or DISTINCT FROM after IS"))
    }
}

/// IN, BETWEEN, LIKE, SIMILAR TO or OVERLAPS.
fn predicate(parser: &mut Parser<'_>, left: Operand) -> Result<Expr> {
    let negated = parser.eat("NOT");
    let side = |parser: &mut Parser<'_>| above(parser, Precedence::Between);
    let word = parser.advance().keyword;
    if word == Some(Keyword::In) {
        return is_in(parser, left, negated);
    }
    let expr = left.into_expr()?;
    Ok(match word {
        Some(Keyword::Between) => {
            if primary::begins(parser, 1) && !continues(parser, 1) {
                parser.refuse(&["SYMMETRIC", "ASYMMETRIC"])?;
            }
            let low = Box::new(side(parser)?);
            parser.expect("AND")?;
            Expr::Between { expr: Box::new(expr), low, high: Box::new(side(parser)?), negated }
        }
        Some(Keyword::Similar) => {
            parser.expect("TO")?;
            let pattern = [side(parser)?].into_iter().chain(parser.after("ESCAPE", side)?).collect();
            not(negated, function("regexp_like", vec![expr, function("similar_to_escape", pattern)]))
        }
        Some(Keyword::Overlaps) => function("overlaps", [row::side(expr, 2)?, row::side(side(parser)?, 2)?].concat()),
        _ => like(parser, expr, word == Some(Keyword::Ilike), negated)?,
    })
}

fn is_in(parser: &mut Parser<'_>, left: Operand, negated: bool) -> Result<Expr> {
    if query::is_enclosed(parser, 0) {
        let query = query::enclosed(parser)?;
        if let Operand::Row(row) = left {
            return Ok(not(negated, row::in_query(row, query)?));
        }
        let quantifier = if negated { Quantifier::All } else { Quantifier::Any };
        return Ok(Expr::Quantified { expr: Box::new(left.into_expr()?), op: quantifier.of_in(), quantifier, query });
    }
    let list = parser.enclosed(expression)?.ok_or_else(|| parser.expected("\"(\""))?;
    row::in_list(left.into_expr()?, list, negated)
}

fn like(parser: &mut Parser<'_>, expr: Expr, insensitive: bool, negated: bool) -> Result<Expr> {
    if parser.at("ALL (") {
        return Err(parser.unsupported("LIKE ALL").with_hint("write NOT (… NOT LIKE ANY (…))"));
    }
    let is_any = parser.eat("ANY");
    let pattern = Box::new(above(parser, Precedence::Between)?);
    if is_any {
        return Ok(Expr::Like { expr: Box::new(expr), pattern, is_any, escape: Some('\\'), insensitive, negated });
    }
    // The default is a backslash, and ESCAPE '' turns escaping off.
    let escape = match parser.after("ESCAPE", |parser| above(parser, Precedence::Between))? {
        None => Some('\\'),
        Some(Expr::Literal(Value::Text(text))) if text.chars().count() > 1 => {
            let message = format!("ESCAPE {text:?} is longer than one character");
            return Err(Error::new(SqlState::INVALID_ESCAPE_SEQUENCE, message));
        }
        Some(Expr::Literal(Value::Text(text))) => text.chars().next(),
        Some(_) => return Err(Error::unsupported("ESCAPE with an expression")),
    };
    Ok(Expr::Like { expr: Box::new(expr), pattern, is_any, escape, insensitive, negated })
}
