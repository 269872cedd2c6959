//! Expressions without operators: literals, parameters, columns, parentheses, CASE and arrays, with their subscripts and fields.

use super::expression::{Precedence, expression, operand};
use super::{call, names, query, types};
use crate::error::Error;
use crate::syntax::ast::{Expr, Name, Position, Query};
use crate::syntax::keyword::Keyword;
use crate::syntax::rewrite::{array, expand, function};
use crate::syntax::{Origin, Parser, Result, Token, TokenKind, syntax};
use crate::types::{Numeric, Value};

/// An expression whose meaning can depend on what is around it. For example, `ARRAY[1, 2]` is a list after `= ANY`, and
/// an array elsewhere.
pub(super) enum Operand {
    Plain(Expr),
    /// `(a, b)` or `ROW(a, b)`
    Row(Vec<Expr>),
    /// `ARRAY[a, b]`
    Array(Vec<Expr>),
    /// `(SELECT …)`
    Query(Box<Query>),
    /// `ARRAY(SELECT …)`
    ArrayOfQuery(Box<Query>),
    /// `(row).field`, which gives an item of SELECT its name.
    Field(Expr, String),
    /// `table.*`, which is all columns as an item of SELECT, and the whole row elsewhere.
    Wildcard(String, Position),
    /// `text::bit(n)`. There is no type for bits, so a cast to an integer must follow.
    Bits(Box<Expr>, u32),
}

impl Operand {
    /// What it means in any other place.
    pub fn into_expr(self) -> Result<Expr> {
        Ok(match self {
            Self::Plain(expr) | Self::Field(expr, _) => expr,
            Self::Row(columns) => function("row", columns),
            Self::Array(elements) => function("array", elements),
            Self::Query(query) => Expr::Scalar(query),
            Self::ArrayOfQuery(query) => array::of_query(query),
            Self::Wildcard(table, position) => Expr::Column { table: Some(table), name: "*".into(), position },
            Self::Bits(_, count) => return Err(Error::unsupported(format!("the type BIT({count})"))),
        })
    }
}

/// Whether an expression can begin behind the next `skipped` tokens. If not, a word such as NOT before them is a column.
pub(super) fn begins(parser: &Parser<'_>, skipped: usize) -> bool {
    let token = parser.peek_nth(skipped);
    match token.kind {
        TokenKind::Symbol => matches!(token.text, "(" | "+" | "-" | "~" | "@" | "!!" | "?" | "|/" | "||/"),
        TokenKind::End => false,
        // These words follow an operand, and are one themselves only if nothing follows them.
        _ if matches!(
            token.keyword,
            Some(Keyword::From | Keyword::As | Keyword::Is | Keyword::In | Keyword::And | Keyword::Or)
        ) =>
        {
            let next = parser.peek_nth(skipped + 1);
            next.is_end() || matches!(next.text, ")" | "," | "." | "=")
        }
        _ => true,
    }
}

/// A primary expression, and the subscripts and fields behind it.
pub(super) fn with_accessors(parser: &mut Parser<'_>) -> Result<Operand> {
    let mut operand = primary(parser)?;
    loop {
        let position = parser.peek().position();
        operand = match parser.peek().text {
            "[" => Operand::Plain(subscript(parser, operand.into_expr()?)?),
            "." => field(parser, operand.into_expr()?).map_err(|error| error.at(position))?,
            _ => return Ok(operand),
        };
        parser.deepen(1)?;
    }
}

/// `[index]`, or `[from:to]` with bounds that may be missing.
fn subscript(parser: &mut Parser<'_>, array: Expr) -> Result<Expr> {
    parser.expect("[")?;
    let from = if parser.at(":") { Expr::Literal(1.into()) } else { expression(parser)? };
    let element = if parser.eat(":") {
        let to = if parser.at("]") { Expr::Literal(i64::MAX.into()) } else { expression(parser)? };
        function("array_slice", vec![array, from, to])
    } else {
        function("array_element", vec![array, from])
    };
    parser.expect("]").map(|()| element)
}

fn field(parser: &mut Parser<'_>, row: Expr) -> Result<Operand> {
    parser.expect(".")?;
    // The binder finds the fields of a variable or a parameter like the columns of a table.
    let variable = match &row {
        Expr::Parameter(number) => Some((format!("${number}"), Position::default())),
        Expr::Column { table: None, name, position } if parser.origin == Origin::Routine || parser.at("*") => {
            Some((name.clone(), *position))
        }
        _ => None,
    };
    if parser.eat("*") {
        let (table, position) = variable.ok_or_else(|| Error::unsupported("* of an expression"))?;
        return Ok(Operand::Wildcard(table, position));
    }
    let name = parser.identifier()?;
    let field = match variable {
        Some((table, position)) => Expr::Column { table: Some(table), name: name.clone(), position },
        None => expand::field(row, name.clone())?,
    };
    Ok(Operand::Field(field, name))
}

fn primary(parser: &mut Parser<'_>) -> Result<Operand> {
    let token = parser.peek();
    Ok(Operand::Plain(match token.kind {
        TokenKind::Word if let Some(keyword) = token.keyword.filter(|_| !parser.at_nth(1, ".")) => {
            return keyword_form(parser, keyword);
        }
        TokenKind::Word | TokenKind::QuotedName => return named(parser),
        TokenKind::Symbol if token.text == "(" => return parenthesized(parser),
        _ => literal(parser)?,
    }))
}

/// A number, a string, a parameter, NULL, TRUE or FALSE.
pub(super) fn literal(parser: &mut Parser<'_>) -> Result<Expr> {
    let token = *parser.peek();
    match token.kind {
        TokenKind::Number => number(parser).map(Expr::Literal),
        TokenKind::String => Ok(Expr::Literal(string(parser)?.into())),
        TokenKind::Parameter => parameter(parser),
        TokenKind::Symbol if token.text == "?" => parameter(parser),
        TokenKind::Word if let Some(value) = constant(parser) => Ok(Expr::Literal(value)),
        TokenKind::Symbol
            if token.text == ":" && parser.peek_nth(1).offset == token.end() && parser.peek_nth(1).is_name() =>
        {
            let error = syntax(format!("invalid parameter :{}", parser.peek_nth(1).text));
            Err(error.at(token.position()).with_hint("write $1, $2, ..."))
        }
        TokenKind::Bits => Err(parser.unsupported(format!("the literal {}", token.text))),
        _ => Err(parser.expected("an expression")),
    }
}

fn constant(parser: &mut Parser<'_>) -> Option<Value> {
    let constants = [("NULL", Value::Null), ("true", true.into()), ("false", false.into())];
    constants.into_iter().find(|(word, _)| parser.eat_as(word, word)).map(|(_, value)| value)
}

/// An integer if it fits, else a NUMERIC, and beyond that a float. The dialect may turn a NUMERIC into a float too.
fn number(parser: &mut Parser<'_>) -> Result<Value> {
    let (digits, next) = (parser.advance(), parser.peek());
    // `1abc` would otherwise be a number with an alias.
    if next.kind == TokenKind::Word && next.offset == digits.end() {
        let message = format!("unexpected {:?} directly after the number {}", next.text, digits.text);
        return Err(syntax(message).at(digits.position()));
    }
    if let Ok(integer) = digits.text.parse() {
        return Ok(Value::Integer(integer));
    }
    let exact = Numeric::parse(digits.text).map(Value::Numeric);
    Ok(exact.unwrap_or_else(|_| Value::Float(digits.text.parse().expect("the lexer takes only what is a float"))))
}

/// As in the standard, strings with a line break between them are one.
fn string(parser: &mut Parser<'_>) -> Result<String> {
    let start = parser.mark();
    let mut last = parser.advance();
    let mut text = last.string()?;
    while parser.peek().kind == TokenKind::String && parser.is_on_later_line(&last) {
        last = parser.advance();
        text += &last.string()?;
    }
    if parser.peek_nth(1).kind == TokenKind::String {
        parser.refuse(&["UESCAPE"])?;
    }
    parser.respell(start, || crate::names::quote::text(&text));
    Ok(text)
}

/// `$n`, or `?`. The first `?` of a text is `$1`.
fn parameter(parser: &mut Parser<'_>) -> Result<Expr> {
    let (start, token) = (parser.mark(), parser.advance());
    let refused = |message: String| syntax(message).at(token.position());
    let number = match token.text {
        "?" => {
            parser.question_marks += 1;
            parser.question_marks
        }
        "$" => {
            return Err(
                refused("unexpected \"$\"".into()).with_hint("write $1 for a parameter, or $$text$$ for a text")
            );
        }
        name => {
            parser.has_numbered_parameter = true;
            let number = name[1..].parse().ok().filter(|&number| number > 0);
            number.ok_or_else(|| refused(format!("invalid parameter {name}")).with_hint("write $1, $2, ..."))?
        }
    };
    if parser.question_marks > 0 && parser.has_numbered_parameter {
        return Err(refused("numbered parameters ($1) and unnumbered ones (?) cannot be mixed".into()));
    }
    parser.respell(start, || format!("${number}"));
    Ok(Expr::Parameter(number))
}

/// A subquery, a row value, or an expression in parentheses.
fn parenthesized(parser: &mut Parser<'_>) -> Result<Operand> {
    // Further parentheses around a subquery are those of an expression.
    let is_doubled = || parser.at("( (") && parser.at_nth(query::behind_parentheses(parser, 1), ")");
    let operand = if query::is_enclosed(parser, 0) && !is_doubled() {
        Operand::Query(query::enclosed(parser)?)
    } else {
        let was_in_default = std::mem::take(&mut parser.is_in_column_default);
        let inside = parser.parenthesized(row_or_operand);
        parser.is_in_column_default = was_in_default;
        inside?
    };
    parser.deepen(1).map(|()| operand)
}

fn row_or_operand(parser: &mut Parser<'_>) -> Result<Operand> {
    let first = operand(parser, Precedence::Lowest)?;
    if parser.eat(",") {
        return Ok(Operand::Row([first.into_expr()?].into_iter().chain(parser.list(expression)?).collect()));
    }
    match first {
        Operand::Field(..) | Operand::Wildcard(..) => first.into_expr().map(Operand::Plain),
        other => Ok(other),
    }
}

/// What begins with a keyword. Where its form does not follow, the keyword is a name.
fn keyword_form(parser: &mut Parser<'_>, keyword: Keyword) -> Result<Operand> {
    let is_called = parser.at_nth(1, "(");
    let operand = match keyword {
        Keyword::Null | Keyword::True | Keyword::False => return literal(parser).map(Operand::Plain),
        Keyword::Case if is_case(parser) => Operand::Plain(case(parser)?),
        Keyword::Array if parser.at_nth(1, "[") => Operand::Array(elements(parser)?),
        Keyword::Array if query::is_enclosed(parser, 1) => {
            parser.advance();
            parser.glue();
            Operand::ArrayOfQuery(query::enclosed(parser)?)
        }
        Keyword::Exists if is_called => {
            parser.advance();
            Operand::Plain(Expr::Exists(query::enclosed(parser)?))
        }
        _ if keyword.is_type() && types::is_literal(parser) => return types::literal(parser).map(Operand::Plain),
        Keyword::Interval if begins(parser, 1) => {
            parser.advance();
            Operand::Plain(types::interval(parser)?)
        }
        Keyword::CurrentCatalog
        | Keyword::CurrentDate
        | Keyword::CurrentTime
        | Keyword::CurrentTimestamp
        | Keyword::CurrentUser
        | Keyword::Localtime
        | Keyword::Localtimestamp
        | Keyword::SessionUser
            if !is_called =>
        {
            return call::without_parentheses(parser).map(Operand::Plain);
        }
        _ if is_called && let Some(operand) = call::special(parser, keyword)? => operand,
        _ => return named(parser),
    };
    parser.deepen(1).map(|()| operand)
}

/// Whether CASE has a WHEN. Otherwise it is a column.
fn is_case(parser: &Parser<'_>) -> bool {
    let (mut skipped, mut last) = (1, parser.peek());
    loop {
        let token = parser.peek_nth(skipped);
        match token.keyword {
            Some(Keyword::When) => return true,
            Some(Keyword::From) if !last.is("DISTINCT") => return false,
            Some(Keyword::Then | Keyword::Else | Keyword::Where) => return false,
            _ if token.is_end() || matches!(token.text, "," | ")" | "]") => return false,
            _ if matches!(token.text, "(" | "[") => skipped = query::behind_parentheses(parser, skipped),
            _ => skipped += 1,
        }
        last = token;
    }
}

fn case(parser: &mut Parser<'_>) -> Result<Expr> {
    parser.expect("CASE")?;
    let operand = if parser.at("WHEN") { None } else { Some(Box::new(expression(parser)?)) };
    let mut branches = Vec::new();
    parser.expect("WHEN")?;
    while branches.is_empty() || parser.eat("WHEN") {
        let condition = expression(parser)?;
        parser.expect("THEN")?;
        branches.push((condition, expression(parser)?));
    }
    let otherwise = parser.after("ELSE", expression)?.map(Box::new);
    parser.expect("END")?;
    Ok(Expr::Case { operand, branches, otherwise })
}

fn elements(parser: &mut Parser<'_>) -> Result<Vec<Expr>> {
    parser.expect("ARRAY [")?;
    if parser.at("[") {
        return Err(parser.unsupported("an array of arrays"));
    }
    let elements = if parser.at("]") { Vec::new() } else { parser.list(expression)? };
    parser.expect("]").map(|()| elements)
}

/// A column, `table.*`, or the call of a function.
fn named(parser: &mut Parser<'_>) -> Result<Operand> {
    let (start, first) = (parser.mark(), *parser.peek());
    let position = Position(first.position());
    let mut name = parser.identifier()?;
    let mut qualifier = None;
    // The schema of `schema.table.column` is dropped, since no two tables of a query have the same name.
    for parts in 1.. {
        if !parser.at(".") {
            break;
        }
        if parts == 3 || parts == 2 && parser.at_nth(2, "(") {
            return Err(names::too_many_parts(parser, start));
        }
        let position = Position(parser.previous().position());
        parser.advance();
        if parser.eat("*") {
            return Ok(Operand::Wildcard(name, Position(first.position())));
        }
        qualifier = Some((std::mem::replace(&mut name, parser.identifier()?), position));
    }
    // Empty brackets make it a type, as in `mood[] '{sad}'`.
    if parser.at("[ ]") {
        parser.rewind(start);
        return types::literal(parser).map(Operand::Plain);
    }
    if let Some(construct) = missing_form(parser, &first) {
        return Err(Error::unsupported(construct).at(first.position()));
    }
    if parser.at("(") {
        let called = match qualifier {
            Some((schema, _)) => names::in_schema(schema, name, position),
            None => Name { schema: None, name, position },
        };
        let call = call::call(parser, called)?;
        return parser.deepen(1).map(|()| call);
    }
    Ok(Operand::Plain(match qualifier {
        Some((table, position)) => Expr::Column { table: Some(table), name, position },
        None if is_number_word(&first) => Expr::NumberWord { name, position },
        None => Expr::Column { table: None, name, position },
    }))
}

/// The name of a missing construct, if it begins like a column or a function. `first` is that name, and has been taken.
fn missing_form(parser: &Parser<'_>, first: &Token<'_>) -> Option<String> {
    /// Any other name before a string is more likely a column with an alias in the wrong quotes.
    const TYPES: [&str; 12] = [
        "box",
        "cidr",
        "circle",
        "daterange",
        "inet",
        "int4range",
        "macaddr",
        "money",
        "point",
        "polygon",
        "tsrange",
        "xml",
    ];
    let next = parser.peek();
    Some(match next.text {
        _ if next.kind == TokenKind::String && TYPES.iter().any(|name| first.is(name)) => {
            format!("a literal behind the type {}", first.text)
        }
        "(" if first.is("OPERATOR") && parser.at_nth(2, ".") && !parser.peek_nth(3).is_name() => {
            "OPERATOR before its operand".into()
        }
        "(" if first.is("UNIQUE") && query::is_enclosed(parser, 0) => "UNIQUE of a query".into(),
        _ if first.is("COLLATION") && parser.at("FOR (") => "COLLATION FOR".into(),
        _ => return None,
    })
}

fn is_number_word(token: &Token<'_>) -> bool {
    token.is("nan") || token.is("infinity")
}
