//! Bounds the depth of a statement's syntax tree by its tokens, before it is parsed.
//!
//! Code that walks or frees a tree recurses, so a deep tree could exhaust the stack. The parser limits its own
//! recursion, but it builds chains such as `1 + 1 + 1 ...` in a loop, with a level for each operator. This module
//! therefore counts the operators of chains, and adds those around parentheses to those within.
//!
//! Chains of AND, of OR and of a set operation are [`balanced`] when they are converted, so they add few levels to
//! our trees. The parser's own trees have a level for each operator, and a higher limit.
//!
//! Any keyword can be the name of a column. If such a name counted as the start of a clause, it would hide the
//! operators before it. That cannot happen: within a chain a name follows an operator, where no clause begins.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::tokens::keyword;
use super::{MAX_DEPTH, Result, position_of};
use crate::error::{Error, SqlState};

/// The maximum depth of the parser's trees. Only code with small stack frames walks them: it frees them, and writes
/// them as text.
const MAX_PARSED: usize = 1_000;

/// The maximum number of joins that wait for their ON, as in `a JOIN b JOIN c ON ... ON ...`. The parser recurses for
/// each.
const MAX_OPEN_JOINS: usize = 40;

/// The longest chain that keeps its form. Longer ones are balanced, and so hardly deeper than this.
const LONG: usize = 20;

/// Combines the operands of a chain into a tree that preserves their order, but is shallow even if there are many.
///
/// # Panics
/// If there are none.
pub(super) fn balanced<T>(mut operands: Vec<T>, mut join: impl FnMut(T, T) -> T) -> T {
    while operands.len() > LONG {
        let mut rest = operands.into_iter();
        operands = Vec::with_capacity(rest.len().div_ceil(2));
        while let Some(left) = rest.next() {
            operands.push(match rest.next() {
                Some(right) => join(left, right),
                None => left,
            });
        }
    }
    operands.into_iter().reduce(join).expect("a chain has operands")
}

/// What a token means for the depth.
enum Role {
    Open,
    Close,
    Case,
    End,
    /// Also the AND of BETWEEN.
    And,
    Or,
    /// A set operation.
    Set(Keyword),
    /// The word of a set operation, where it could also be a name.
    SetOrName,
    /// Ends an expression: no operator has operands on both sides.
    Break,
    /// As `Break`, but only within CASE.
    Branch,
    Semicolon,
    /// May add a level to the tree.
    Operator,
    Other,
}

/// Whether a word is an operator or part of one. That includes every word with which the parser continues after an
/// operand, and those that may follow before the next operand.
fn is_operator_word(keyword: Keyword) -> bool {
    use Keyword::{
        ALL, AND, ANY, ASYMMETRIC, AT, BETWEEN, BINARY, COLLATE, CONNECT_BY_ROOT, DISTINCT, DIV, ESCAPE, GLOB, ILIKE,
        IN, INTERVAL, IS, LIKE, MATCH, MEMBER, NOT, NOTNULL, OF, OPERATOR, OR, OVERLAPS, PRIOR, REGEXP, RLIKE, SIMILAR,
        SOME, SYMMETRIC, TIME, TO, UNNEST, XOR, ZONE,
    };
    matches!(
        keyword,
        ALL | AND
            | ANY
            | ASYMMETRIC
            | AT
            | BETWEEN
            | BINARY
            | COLLATE
            | CONNECT_BY_ROOT
            | DISTINCT
            | DIV
            | ESCAPE
            | GLOB
            | ILIKE
            | IN
            | INTERVAL
            | IS
            | LIKE
            | MATCH
            | MEMBER
            | NOT
            | NOTNULL
            | OF
            | OPERATOR
            | OR
            | OVERLAPS
            | PRIOR
            | REGEXP
            | RLIKE
            | SIMILAR
            | SOME
            | SYMMETRIC
            | TIME
            | TO
            | UNNEST
            | XOR
            | ZONE
    )
}

fn is_set_word(keyword: Keyword) -> bool {
    matches!(keyword, Keyword::UNION | Keyword::EXCEPT | Keyword::INTERSECT | Keyword::MINUS)
}

/// Whether a token may be an operator or a part of one.
fn is_operator(token: &Token) -> bool {
    match token {
        Token::Word(_) => {
            is_operator_word(keyword(token)) || keyword(token) == Keyword::FROM || super::is_isnull(token)
        }
        Token::LParen | Token::LBracket | Token::LBrace | Token::RParen | Token::RBracket | Token::RBrace => false,
        Token::Comma | Token::SemiColon | Token::Period | Token::EOF => false,
        Token::Number(..) | Token::SingleQuotedString(_) | Token::Placeholder(_) => false,
        _ => true,
    }
}

/// The role of a token that follows `before`.
fn role(token: &Token, before: Option<&Token>) -> Role {
    match token {
        Token::LParen | Token::LBracket | Token::LBrace => return Role::Open,
        Token::RParen | Token::RBracket | Token::RBrace => return Role::Close,
        Token::Comma => return Role::Break,
        Token::SemiColon => return Role::Semicolon,
        Token::Word(_) => {}
        token => return if is_operator(token) { Role::Operator } else { Role::Other },
    }
    let word = keyword(token);
    let links = matches!(word, Keyword::AND | Keyword::OR);
    match before {
        Some(Token::Period) => return Role::Other,
        _ if word == Keyword::CASE => return Role::Case,
        // After an operator follows an operand, which may be a column of that name.
        Some(before) if is_operator(before) && is_set_word(word) => return Role::SetOrName,
        // Either a name or another part of the operator. It counts as an operator, which is the safe guess.
        Some(before) if is_operator(before) => return Role::Operator,
        // At the start of an operand, AND and OR are names.
        None | Some(Token::LParen | Token::LBracket | Token::Comma) if links => return Role::Operator,
        _ if word == Keyword::AND => return Role::And,
        _ if word == Keyword::OR => return Role::Or,
        _ if is_operator_word(word) || super::is_isnull(token) => return Role::Operator,
        _ => {}
    }
    match word {
        Keyword::END => Role::End,
        word if is_set_word(word) => Role::Set(word),
        Keyword::WHEN | Keyword::THEN | Keyword::ELSE => Role::Branch,
        Keyword::CHECK
        | Keyword::CROSS
        | Keyword::DEFAULT
        | Keyword::FETCH
        | Keyword::FILTER
        | Keyword::FROM
        | Keyword::FULL
        | Keyword::GROUP
        | Keyword::HAVING
        | Keyword::INNER
        | Keyword::JOIN
        | Keyword::LEFT
        | Keyword::LIMIT
        | Keyword::NATURAL
        | Keyword::OFFSET
        | Keyword::ON
        | Keyword::ORDER
        | Keyword::RETURNING
        | Keyword::RIGHT
        | Keyword::SELECT
        | Keyword::SET
        | Keyword::USING
        | Keyword::VALUES
        | Keyword::WHERE => Role::Break,
        _ => Role::Other,
    }
}

/// Depths: of our trees, and of the parser's.
#[derive(Clone, Copy, Default)]
struct Height {
    ours: usize,
    parsed: usize,
}

impl Height {
    fn max(self, other: Self) -> Self {
        Self { ours: self.ours.max(other.ours), parsed: self.parsed.max(other.parsed) }
    }

    fn plus(self, ours: usize, parsed: usize) -> Self {
        Self { ours: self.ours + ours, parsed: self.parsed + parsed }
    }
}

/// The counts for a statement, a pair of parentheses or a CASE. They follow the precedence of operators: an operand
/// of AND contains other operators, an operand of OR contains ANDs, and a set operation contains whole expressions.
#[derive(Default)]
struct Level {
    is_case: bool,
    /// The greatest depth before the last break.
    done: Height,
    /// The current operand of AND: its operators, and the greatest depth of its parentheses.
    operators: usize,
    inner: Height,
    /// The current operand of OR: the greatest depth of its operands of AND, and the number of ANDs.
    operands: Height,
    ands: usize,
    /// The current expression: the greatest depth of its operands of OR, and the number of ORs.
    terms: Height,
    ors: usize,
    /// The set operations: their depth, the last one and whether it had ALL, and how often that was repeated.
    sets: Height,
    last: Option<(Keyword, bool)>,
    run: usize,
    /// Whether the next join takes no ON, and how many joins still wait for theirs.
    unconditional: bool,
    open_joins: usize,
}

impl Level {
    fn operand(&self) -> Height {
        self.inner.plus(self.operators, self.operators)
    }

    fn term(&self) -> Height {
        self.operands.max(self.operand()).plus(self.ands.min(LONG), self.ands)
    }

    fn condition(&self) -> Height {
        self.terms.max(self.term()).plus(self.ors.min(LONG), self.ors)
    }

    fn whole(&self) -> Height {
        self.done.max(self.condition()).plus(self.sets.ours, self.sets.parsed)
    }

    fn and(&mut self) {
        self.operands = self.operands.max(self.operand());
        (self.operators, self.inner) = Default::default();
        self.ands += 1;
    }

    fn or(&mut self) {
        self.terms = self.terms.max(self.term());
        (self.operators, self.inner, self.operands, self.ands) = Default::default();
        self.ors += 1;
    }

    fn end(&mut self) {
        self.done = self.done.max(self.condition());
        (self.operators, self.inner, self.operands, self.ands) = Default::default();
        (self.terms, self.ors) = Default::default();
    }

    /// Counts the joins that still wait for their ON.
    fn join(&mut self, token: &Token) {
        match keyword(token) {
            _ if *token == Token::Comma => self.open_joins = 0,
            Keyword::CROSS | Keyword::NATURAL => self.unconditional = true,
            Keyword::JOIN if std::mem::take(&mut self.unconditional) => {}
            Keyword::JOIN => self.open_joins += 1,
            Keyword::ON | Keyword::USING => self.open_joins = self.open_joins.saturating_sub(1),
            _ => {}
        }
    }

    fn combine(&mut self, operation: (Keyword, bool)) {
        self.end();
        // A chain of EXCEPT is not balanced, because EXCEPT is not associative.
        let goes_on = self.last == Some(operation) && operation.0 != Keyword::EXCEPT;
        self.run = if goes_on { self.run + 1 } else { 0 };
        self.sets = self.sets.plus(usize::from(self.run < LONG), 1);
        self.last = Some(operation);
    }
}

/// Fails if a statement is so deep that walking its tree could exhaust the stack.
pub(super) fn check(tokens: &[TokenWithSpan], most: usize) -> Result<()> {
    let mut levels = vec![Level::default()];
    let mut before: Option<&Token> = None;
    let is_space = |token: &&TokenWithSpan| matches!(token.token, Token::Whitespace(_));
    let mut significant = tokens.iter().filter(|token| !is_space(token)).peekable();
    while let Some(token) = significant.next() {
        let role = role(&token.token, before);
        // A postfix operator ends its operand, as a closing parenthesis does.
        let may_follow = token.token == Token::ExclamationMark
            || super::is_isnull(&token.token)
            || keyword(&token.token) == Keyword::NOTNULL;
        let follows = may_follow && before.is_some_and(|before| !is_operator(before));
        before = Some(if follows { &Token::RParen } else { &token.token });
        let top = levels.len() - 1;
        let level = &mut levels[top];
        level.join(&token.token);
        if level.open_joins > MAX_OPEN_JOINS {
            let message = format!("more than {MAX_OPEN_JOINS} joins in a row have no ON");
            let error = Error::new(SqlState::STATEMENT_TOO_COMPLEX, message).at(position_of(token));
            return Err(error.with_hint("write each ON after its JOIN"));
        }
        match role {
            Role::Open => levels.push(Level::default()),
            Role::Case => levels.push(Level { is_case: true, ..Level::default() }),
            // A parenthesis also closes every CASE in it that has no END.
            Role::Close => {
                while levels.len() > 1 {
                    if !close(&mut levels) {
                        break;
                    }
                }
            }
            Role::End if level.is_case => {
                close(&mut levels);
            }
            Role::And => level.and(),
            Role::Or => level.or(),
            Role::Set(keyword) => {
                let all = significant.peek().is_some_and(|next| self::keyword(&next.token) == Keyword::ALL);
                level.combine((keyword, all));
            }
            // Counted both as an operator and as a set operation, since it may be either. It ends no expression,
            // since a name would not.
            Role::SetOrName => {
                level.operators += 1;
                level.sets = level.sets.plus(1, 1);
            }
            Role::Branch if level.is_case => level.end(),
            Role::Break => level.end(),
            Role::Semicolon => *level = Level { is_case: level.is_case, ..Level::default() },
            Role::Operator => level.operators += 1,
            Role::End | Role::Branch | Role::Other => {}
        }
        let Height { ours, parsed } = levels[levels.len() - 1].whole().plus(levels.len() - 1, levels.len() - 1);
        if ours > most || parsed > MAX_PARSED {
            return Err(too_deep(token, ours > most, most));
        }
    }
    Ok(())
}

/// Closes the innermost level. Returns whether it was a CASE.
fn close(levels: &mut Vec<Level>) -> bool {
    let level = levels.pop().expect("there is one to end");
    let around = levels.last_mut().expect("there is one around it");
    around.inner = around.inner.max(level.whole().plus(1, 1));
    level.is_case
}

fn too_deep(token: &TokenWithSpan, deep: bool, most: usize) -> Error {
    let message = if deep {
        format!("the statement is nested or chained too deeply: at most {most} operators are allowed")
    } else {
        format!("the statement has a chain of more than {MAX_PARSED} conditions or queries")
    };
    let error = Error::new(SqlState::STATEMENT_TOO_COMPLEX, message).at(position_of(token));
    if deep && most < MAX_DEPTH {
        error.with_hint(format!("raise max_expression_depth, to at most {MAX_DEPTH}"))
    } else {
        error.with_hint("use IN instead of a chain of OR, or split the statement")
    }
}
