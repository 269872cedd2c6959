//! Converts operators. Those that the executor does not know become calls of functions whose name is their symbol.

use sqlparser::ast::{self, BinaryOperator as Op};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan, Whitespace};

use super::expression::{boxed, convert, function};
use super::tokens::keyword;
use super::{Result, row};
use crate::error::{Error, SqlState};
use crate::syntax::ast::{Binary, Expr, Unary};
use crate::types::Value;

pub(super) fn infix(left: ast::Expr, op: &Op, right: ast::Expr) -> Result<Expr> {
    let (name, flags, negated) = match op {
        Op::Overlaps => return Ok(function("overlaps", [row::side(left, 2)?, row::side(right, 2)?].concat())),
        Op::PGLikeMatch | Op::PGNotLikeMatch => return like(left, right, None, false, *op == Op::PGNotLikeMatch),
        Op::PGILikeMatch | Op::PGNotILikeMatch => return like(left, right, None, true, *op == Op::PGNotILikeMatch),
        Op::PGRegexMatch | Op::PGRegexNotMatch => ("regexp_like", None, *op == Op::PGRegexNotMatch),
        Op::PGRegexIMatch | Op::PGRegexNotIMatch => ("regexp_like", Some("i"), *op == Op::PGRegexNotIMatch),
        Op::BitwiseAnd => ("int8and", None, false),
        Op::BitwiseOr => ("int8or", None, false),
        Op::PGBitwiseXor => ("int8xor", None, false),
        Op::PGStartsWith => ("starts_with", None, false),
        Op::PGBitwiseShiftLeft
        | Op::PGBitwiseShiftRight
        | Op::Custom(_)
        | Op::PGOverlap
        | Op::Arrow
        | Op::LongArrow
        | Op::HashArrow
        | Op::HashLongArrow
        | Op::HashMinus
        | Op::AtArrow
        | Op::ArrowAt
        | Op::AtAt
        | Op::AtQuestion
        | Op::Question
        | Op::QuestionAnd
        | Op::QuestionPipe => (&*op.to_string(), None, false),
        _ if *op != Op::StringConcat && (row::is_row(&left) || row::is_row(&right)) => {
            return row::compare(binary(op)?, left, right);
        }
        _ => return Ok(Expr::Binary(binary(op)?, boxed(left)?, boxed(right)?)),
    };
    let args = [convert(left)?, convert(right)?].into_iter().chain(flags.map(|flags| Expr::Literal(flags.into())));
    Ok(not(negated, function(name, args.collect())))
}

pub(super) fn not(negated: bool, expr: Expr) -> Expr {
    if negated { Expr::Unary(Unary::Not, Box::new(expr)) } else { expr }
}

pub(super) fn binary(op: &Op) -> Result<Binary> {
    Ok(match op {
        Op::Plus => Binary::Add,
        Op::Minus => Binary::Subtract,
        Op::Multiply => Binary::Multiply,
        Op::Divide => Binary::Divide,
        Op::Modulo => Binary::Remainder,
        Op::PGExp => Binary::Power,
        Op::StringConcat => Binary::Concat,
        Op::Eq => Binary::Equal,
        Op::NotEq => Binary::NotEqual,
        Op::Lt => Binary::Less,
        Op::LtEq => Binary::LessOrEqual,
        Op::Gt => Binary::Greater,
        Op::GtEq => Binary::GreaterOrEqual,
        Op::And => Binary::And,
        Op::Or => Binary::Or,
        other => return Err(Error::unsupported(format!("the operator {other}"))),
    })
}

pub(super) fn like(
    expr: ast::Expr,
    pattern: ast::Expr,
    escape: Option<Box<ast::Expr>>,
    insensitive: bool,
    negated: bool,
) -> Result<Expr> {
    let escape = match escape.map(|escape| convert(*escape)).transpose()? {
        // The default is a backslash, and ESCAPE '' turns escaping off.
        None => Some('\\'),
        Some(Expr::Literal(Value::Text(text))) => {
            let mut chars = text.chars();
            let escape = chars.next();
            if chars.next().is_some() {
                let message = format!("ESCAPE {text:?} is longer than one character");
                return Err(Error::new(SqlState::INVALID_ESCAPE_SEQUENCE, message));
            }
            escape
        }
        Some(_) => return Err(Error::unsupported("ESCAPE with an expression")),
    };
    Ok(Expr::Like { expr: boxed(expr)?, pattern: boxed(pattern)?, escape, insensitive, negated })
}

/// Parses what stands in `OPERATOR(…)`. The operators of extensions are built in, so the schema does not matter.
pub(super) fn qualified(parser: &mut Parser) -> std::result::Result<Op, ParserError> {
    if matches!(parser.peek_token_ref().token, Token::Word(_)) {
        parser.next_token();
        parser.expect_token(&Token::Period)?;
    }
    let symbol = match parser.next_token().token {
        Token::CustomBinaryOperator(symbol) => return Ok(Op::Custom(symbol)),
        other => other.to_string(),
    };
    let op = QUALIFIED.iter().find(|op| op.to_string() == symbol);
    op.cloned().ok_or_else(|| ParserError::ParserError(format!("there is no OPERATOR({symbol})")))
}

const QUALIFIED: &[Op] = &[
    Op::Eq,
    Op::NotEq,
    Op::Lt,
    Op::LtEq,
    Op::Gt,
    Op::GtEq,
    Op::Modulo,
    Op::StringConcat,
    Op::AtArrow,
    Op::ArrowAt,
    Op::AtAt,
    Op::PGOverlap,
    Op::PGRegexMatch,
    Op::PGRegexIMatch,
    Op::PGRegexNotMatch,
    Op::PGRegexNotIMatch,
    Op::PGLikeMatch,
    Op::PGILikeMatch,
    Op::PGNotLikeMatch,
    Op::PGNotILikeMatch,
];

/// Joins the operators that the tokenizer splits in two.
pub(super) fn join_symbols(tokens: &mut [TokenWithSpan]) {
    for at in 1..tokens.len() {
        let symbol = match (&tokens[at - 1].token, &tokens[at].token) {
            (Token::ShiftLeft, Token::Eq) => "<<=",
            (Token::ShiftRight, Token::Eq) => ">>=",
            (Token::Lt, Token::Arrow) => "<->",
            _ => continue,
        };
        tokens[at - 1].token = Token::CustomBinaryOperator(symbol.into());
        tokens[at].token = Token::Whitespace(Whitespace::Space);
    }
}

/// Turns each `?` that follows an operand into an operator of JSON. The others are parameters.
pub(super) fn find_question_marks(tokens: &mut [TokenWithSpan]) {
    let mut follows_operand = false;
    for at in 0..tokens.len().saturating_sub(1) {
        match &tokens[at].token {
            Token::Whitespace(_) => continue,
            Token::Placeholder(name) if name == "?" && follows_operand => {
                let space = Token::Whitespace(Whitespace::Space);
                (tokens[at].token, tokens[at + 1].token) = match &tokens[at + 1].token {
                    Token::Pipe => (Token::QuestionPipe, space),
                    Token::Ampersand => (Token::QuestionAnd, space),
                    other => (Token::Question, other.clone()),
                };
            }
            _ => {}
        }
        follows_operand = match &tokens[at].token {
            word @ Token::Word(_) => !BEFORE_OPERAND.contains(&keyword(word)),
            other => matches!(
                other,
                Token::RParen
                    | Token::RBracket
                    | Token::SingleQuotedString(_)
                    | Token::Number(..)
                    | Token::Placeholder(_)
            ),
        };
    }
}

const BEFORE_OPERAND: &[Keyword] = &[
    Keyword::ALL,
    Keyword::AND,
    Keyword::BETWEEN,
    Keyword::BOTH,
    Keyword::BY,
    Keyword::CASE,
    Keyword::DEFAULT,
    Keyword::DISTINCT,
    Keyword::ELSE,
    Keyword::ESCAPE,
    Keyword::FIRST,
    Keyword::FOR,
    Keyword::FROM,
    Keyword::GROUPS,
    Keyword::HAVING,
    Keyword::ILIKE,
    Keyword::IN,
    Keyword::LEADING,
    Keyword::LIKE,
    Keyword::LIMIT,
    Keyword::NEXT,
    Keyword::NOT,
    Keyword::OFFSET,
    Keyword::ON,
    Keyword::OR,
    Keyword::PLACING,
    Keyword::RANGE,
    Keyword::RETURNING,
    Keyword::ROWS,
    Keyword::SELECT,
    Keyword::THEN,
    Keyword::TO,
    Keyword::TRAILING,
    Keyword::USING,
    Keyword::WHEN,
    Keyword::WHERE,
    Keyword::ZONE,
];
