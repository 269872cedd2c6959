//! TSQUERY: lexemes, combined with NOT, AND, OR and FOLLOWED BY.
//!
//! The nodes are in postfix order, so nothing recurses, however deep a query is. Matching is in `functions::search`.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Lexeme;
use super::lexer::{Lexer, WEIGHTS, check_limit, quoted};
use crate::error::{Error, SqlState};
use crate::types::{DataType, SmolStr};

const MAX_NODES: usize = 2_048;
const MAX_DISTANCE: u16 = 1 << 14;
/// The precedence of terms and of NOT.
const TIGHTEST: u8 = 3;

#[derive(Debug, Serialize, Deserialize)]
pub struct TsQuery(Vec<Node>);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Node {
    Term(Term),
    Not,
    Binary(Connective),
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Term {
    pub word: SmolStr,
    /// A bit for each weight that matches, the lowest for D. 0 stands for all.
    pub weights: u8,
    pub is_prefix: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Connective {
    Or,
    And,
    /// The right side begins this many words after the end of the left one.
    Phrase(u16),
}

impl Connective {
    pub fn phrase(distance: impl TryInto<u16>) -> Result<Self, Error> {
        distance.try_into().ok().filter(|distance| *distance <= MAX_DISTANCE).map(Self::Phrase).ok_or_else(|| {
            let message = format!("the distance in a phrase must be from 0 to {MAX_DISTANCE}");
            Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
        })
    }

    fn precedence(self) -> u8 {
        match self {
            Self::Or => 0,
            Self::And => 1,
            Self::Phrase(_) => 2,
        }
    }
}

impl TsQuery {
    /// Takes nodes in postfix order.
    pub fn new(nodes: Vec<Node>) -> Result<Self, Error> {
        check_nodes(nodes.len())?;
        let query = Self(nodes);
        query.terms().try_for_each(|term| Lexeme::check(&term.word))?;
        if !query.0.is_empty() && query.fold(|_| (), |()| (), |(), _, ()| ()).is_none() {
            return Err(Error::new(SqlState::SYNTAX_ERROR, "the operators of a TSQUERY do not fit its operands"));
        }
        Ok(query)
    }

    /// `operand` tells what a term stands for.
    pub(crate) fn parse(text: &str, operand: impl Fn(Term) -> Result<Draft, Error>) -> Result<Self, Error> {
        let mut parser = Parser { lexer: Lexer { rest: text, datatype: DataType::TsQuery }, pending: Vec::new() };
        if !parser.lexer.has_more() {
            return Ok(Self(Vec::new()));
        }
        loop {
            let draft = operand(parser.term()?)?;
            let draft = parser.close(draft)?;
            if !parser.lexer.has_more() {
                let draft = parser.reduce(draft, 0)?;
                return if parser.pending.is_empty() { draft.finish() } else { Err(parser.lexer.expected("\")\"")) };
            }
            let connective = parser.connective()?;
            let left = parser.reduce(draft, connective.precedence())?;
            parser.pending.push(Pending::Binary(left, connective));
        }
    }

    /// In postfix order.
    pub fn nodes(&self) -> &[Node] {
        &self.0
    }

    pub(crate) fn terms(&self) -> impl Iterator<Item = &Term> {
        self.0.iter().filter_map(|node| if let Node::Term(term) = node { Some(term) } else { None })
    }

    /// The bytes of the words.
    pub(super) fn size(&self) -> usize {
        self.terms().map(|term| term.word.len()).sum()
    }

    /// Evaluates the query from its terms upwards. Returns `None` if it is empty.
    pub(crate) fn fold<T>(
        &self,
        mut term: impl FnMut(&Term) -> T,
        not: impl Fn(T) -> T,
        binary: impl Fn(T, Connective, T) -> T,
    ) -> Option<T> {
        let mut stack = Vec::new();
        for node in &self.0 {
            let result = match node {
                Node::Term(own) => term(own),
                Node::Not => not(stack.pop()?),
                Node::Binary(connective) => {
                    let right = stack.pop()?;
                    binary(stack.pop()?, *connective, right)
                }
            };
            stack.push(result);
        }
        stack.pop().filter(|_| stack.is_empty())
    }
}

fn check_nodes(count: usize) -> Result<(), Error> {
    check_limit("a TSQUERY", count, "lexemes and operators", MAX_NODES)
}

/// A part of a query that is being built. A stop word is an empty one: it vanishes, but leaves a gap in a phrase.
#[derive(Default)]
pub(crate) struct Draft {
    nodes: Vec<Node>,
    /// The gaps at both ends. An empty draft has a single gap, which both fields hold.
    before: usize,
    after: usize,
}

impl Draft {
    pub fn term(term: Term) -> Self {
        Self { nodes: vec![Node::Term(term)], ..Self::default() }
    }

    pub fn of(query: &TsQuery) -> Self {
        Self { nodes: query.0.clone(), ..Self::default() }
    }

    pub fn negated(mut self) -> Result<Self, Error> {
        if !self.nodes.is_empty() {
            self.nodes.push(Node::Not);
        }
        check_nodes(self.nodes.len()).map(|()| self)
    }

    pub fn join(mut self, connective: Connective, right: Self) -> Result<Self, Error> {
        let gap = match connective {
            Connective::Phrase(distance) => Some(self.after + usize::from(distance) + right.before),
            Connective::And | Connective::Or => None,
        };
        Ok(match (self.nodes.is_empty(), right.nodes.is_empty()) {
            (true, true) => {
                let gap = gap.unwrap_or(if self.after == right.before { self.after } else { 0 });
                Self { before: gap, after: gap, ..self }
            }
            (true, false) => Self { before: gap.unwrap_or(right.before), ..right },
            (false, true) => Self { after: gap.unwrap_or(self.after), ..self },
            (false, false) => {
                self.nodes.extend(right.nodes);
                self.nodes.push(Node::Binary(gap.map_or(Ok(connective), Connective::phrase)?));
                check_nodes(self.nodes.len())?;
                if gap.is_some() { Self { after: right.after, ..self } } else { Self { before: 0, after: 0, ..self } }
            }
        })
    }

    pub fn finish(self) -> Result<TsQuery, Error> {
        TsQuery::new(self.nodes)
    }
}

/// What waits for the operand to its right.
enum Pending {
    Parenthesis,
    Not,
    Binary(Draft, Connective),
}

struct Parser<'a> {
    lexer: Lexer<'a>,
    pending: Vec<Pending>,
}

impl Parser<'_> {
    /// Reads a term, with any `(` and `!` before it.
    fn term(&mut self) -> Result<Term, Error> {
        let Self { lexer, pending } = self;
        while lexer.has_more()
            && let Some(c) = "(!".chars().find(|c| lexer.eat(*c))
        {
            pending.push(if c == '(' { Pending::Parenthesis } else { Pending::Not });
            check_nodes(pending.len())?;
        }
        let mut term = Term { word: lexer.word(":!&|()<")?.into(), ..Term::default() };
        if !lexer.eat(':') {
            return Ok(term);
        }
        loop {
            match lexer.weight() {
                Some(weight) => term.weights |= 1 << weight,
                None if lexer.eat('*') => term.is_prefix = true,
                None => return Ok(term),
            }
        }
    }

    /// Reads any `)` after an operand.
    fn close(&mut self, mut draft: Draft) -> Result<Draft, Error> {
        while self.lexer.has_more() && self.lexer.rest.starts_with(')') {
            draft = self.reduce(draft, 0)?;
            self.pending.pop().ok_or_else(|| self.lexer.expected("an operator"))?;
            self.lexer.eat(')');
        }
        Ok(draft)
    }

    fn connective(&mut self) -> Result<Connective, Error> {
        let lexer = &mut self.lexer;
        if lexer.eat('&') {
            Ok(Connective::And)
        } else if lexer.eat('|') {
            Ok(Connective::Or)
        } else if lexer.eat('<')
            && let Some(n) = lexer.eat('-').then_some(1).or_else(|| lexer.number())
            && lexer.eat('>')
        {
            Connective::phrase(n)
        } else {
            Err(lexer.expected("&, | or <->").with_hint("websearch_to_tsquery takes any text"))
        }
    }

    /// Applies the pending operators that have at least this precedence, back to the last open parenthesis.
    fn reduce(&mut self, mut draft: Draft, precedence: u8) -> Result<Draft, Error> {
        loop {
            draft = match self.pending.pop() {
                Some(Pending::Not) => draft.negated()?,
                Some(Pending::Binary(left, by)) if by.precedence() >= precedence => left.join(by, draft)?,
                other => {
                    self.pending.extend(other);
                    return Ok(draft);
                }
            };
        }
    }
}

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let weights =
            (0..4).rev().filter(|weight| self.weights >> weight & 1 == 1).map(|weight: usize| WEIGHTS[weight]);
        let flags: String = self.is_prefix.then_some('*').into_iter().chain(weights).collect();
        write!(f, "{}{}{flags}", quoted(&self.word), if flags.is_empty() { "" } else { ":" })
    }
}

impl fmt::Display for TsQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let operand = |(text, own): (String, u8), least| if own < least { format!("( {text} )") } else { text };
        let binary = |left, connective: Connective, right| {
            let own = connective.precedence();
            let rest = match connective {
                Connective::Or => format!(" | {}", operand(right, own)),
                Connective::And => format!(" & {}", operand(right, own)),
                Connective::Phrase(1) => format!(" <-> {}", operand(right, TIGHTEST)),
                Connective::Phrase(distance) => format!(" <{distance}> {}", operand(right, TIGHTEST)),
            };
            (operand(left, own) + &rest, own)
        };
        let not = |inner| (format!("!{}", operand(inner, TIGHTEST)), TIGHTEST);
        f.write_str(&self.fold(|term| (term.to_string(), TIGHTEST), not, binary).unwrap_or_default().0)
    }
}
