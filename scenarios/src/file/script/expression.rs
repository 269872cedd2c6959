//! Parses the expressions of `\set`, `\if` and `\assert`, by precedence climbing (Pratt, "Top Down Operator Precedence", 1973).

use super::functions::{Distribution, Function};
use super::value::Value;
use sim_core::file::Flaw;

/// How many operators and calls an expression may have. Parsing and evaluation recurse that deep at most.
const MAX_SIZE: usize = 200;

#[derive(Clone, Debug)]
pub(crate) enum Expression {
    Constant(Value),
    /// With the offset of its colon.
    Variable(String, usize),
    Call(Function, Vec<Expression>),
    /// With its number among the random values of its script.
    Random(Distribution, usize, Vec<Expression>),
    /// Conditions with their results, and the result if none holds.
    Case(Vec<(Expression, Expression)>, Box<Expression>),
}

const NOT: u8 = 3;
const IS: u8 = 4;
/// Also that of the prefix `~`.
const BITS: u8 = 6;
const SIGN: u8 = 9;

/// The infix operators with their precedence.
const INFIX: [(&str, u8, Function); 19] = [
    ("or", 1, Function::Or),
    ("and", 2, Function::And),
    ("=", 5, Function::Equal),
    ("<>", 5, Function::NotEqual),
    ("!=", 5, Function::NotEqual),
    ("<", 5, Function::Less),
    ("<=", 5, Function::AtMost),
    (">", 5, Function::Greater),
    (">=", 5, Function::AtLeast),
    ("|", BITS, Function::BitOr),
    ("#", BITS, Function::BitXor),
    ("&", BITS, Function::BitAnd),
    ("<<", BITS, Function::ShiftLeft),
    (">>", BITS, Function::ShiftRight),
    ("+", 7, Function::Add),
    ("-", 7, Function::Subtract),
    ("*", 8, Function::Multiply),
    ("/", 8, Function::Divide),
    ("%", 8, Function::Modulo),
];

/// Whether a character can be a part of a variable's name.
pub(crate) fn is_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_' || !c.is_ascii()
}

/// Parses the bytes of `text` from `at` on. `randoms` counts the random values of the script.
pub(super) fn parse(text: &str, at: usize, randoms: &mut usize) -> Result<Expression, Flaw> {
    let mut parser = Parser { text, at, randoms, size: 0 };
    let expression = parser.expression(0)?;
    match parser.peek() {
        "" => Ok(expression),
        ";" => Err(Flaw::new(parser.at, "a command ends with its line", "remove the semicolon")),
        _ => Err(parser.expected("an operator or the end of the line")),
    }
}

struct Parser<'a> {
    text: &'a str,
    at: usize,
    randoms: &'a mut usize,
    size: usize,
}

impl<'a> Parser<'a> {
    /// The next token, which is empty at the end. A backslash before the end of a line continues the line.
    fn peek(&mut self) -> &'a str {
        let rest = self.text[self.at..].trim_start_matches(|c: char| c.is_whitespace() || c == '\\');
        let rest = if rest.starts_with("--") { "" } else { rest };
        self.at = self.text.len() - rest.len();
        let Some(first) = rest.chars().next() else { return "" };
        let end_of = |from: usize, goes_on: &dyn Fn(usize, char) -> bool| {
            rest.char_indices().skip(from).find(|&(at, c)| !goes_on(at, c)).map_or(rest.len(), |(at, _)| at)
        };
        let is_exponent = |at: usize, c| matches!(c, '+' | '-') && rest[..at].ends_with(['e', 'E']);
        let length = match first {
            '0'..='9' | '.' => end_of(0, &|at, c| is_name(c) || c == '.' || is_exponent(at, c)),
            _ if first == ':' || is_name(first) => end_of(1, &|_, c| is_name(c)),
            _ if ["<>", "!=", "<=", ">=", "<<", ">>"].iter().any(|pair| rest.starts_with(pair)) => 2,
            _ => 1,
        };
        &rest[..length]
    }

    fn eat(&mut self, wanted: &str) -> bool {
        let is_there = self.peek().eq_ignore_ascii_case(wanted);
        self.at += if is_there { wanted.len() } else { 0 };
        is_there
    }

    fn expect(&mut self, wanted: &str) -> Result<(), Flaw> {
        if self.eat(wanted) { Ok(()) } else { Err(self.expected(&format!("`{wanted}`"))) }
    }

    fn expected(&mut self, what: &str) -> Flaw {
        let found = self.peek();
        let message =
            if found.is_empty() { "the expression ends too early".into() } else { format!("unexpected `{found}`") };
        Flaw::new(self.at, message, format!("write {what} here"))
    }

    fn grow(&mut self) -> Result<(), Flaw> {
        self.size += 1;
        if self.size > MAX_SIZE {
            let message = format!("the expression has more than {MAX_SIZE} parts");
            return Err(Flaw::new(self.at, message, "compute it in several steps with \\set"));
        }
        Ok(())
    }

    /// Parses operators of a higher precedence than `above`.
    fn expression(&mut self, above: u8) -> Result<Expression, Flaw> {
        self.grow()?;
        let mut left = self.operand()?;
        loop {
            let token = self.peek();
            let infix =
                INFIX.iter().find(|(name, precedence, _)| token.eq_ignore_ascii_case(name) && *precedence > above);
            if let Some(&(name, precedence, function)) = infix {
                self.at += name.len();
                left = Expression::Call(function, vec![left, self.expression(precedence)?]);
            } else if above < IS
                && let Some((is_negated, value)) = self.test()?
            {
                self.grow()?;
                left = Expression::Call(Function::Is, vec![left, Expression::Constant(value)]);
                left = if is_negated { Expression::Call(Function::Not, vec![left]) } else { left };
            } else {
                return Ok(left);
            }
        }
    }

    /// Parses a suffix like `IS NOT TRUE`. Returns whether it is negated, and its value.
    fn test(&mut self) -> Result<Option<(bool, Value)>, Flaw> {
        for (word, is_negated) in [("isnull", false), ("notnull", true)] {
            if self.eat(word) {
                return Ok(Some((is_negated, Value::Null)));
            }
        }
        if !self.eat("is") {
            return Ok(None);
        }
        let is_negated = self.eat("not");
        let value = self.word().ok_or_else(|| self.expected("NULL, TRUE or FALSE"))?;
        Ok(Some((is_negated, value)))
    }

    fn word(&mut self) -> Option<Value> {
        let words = [("null", Value::Null), ("true", Value::Bool(true)), ("false", Value::Bool(false))];
        words.into_iter().find(|(word, _)| self.eat(word)).map(|(_, value)| value)
    }

    fn operand(&mut self) -> Result<Expression, Flaw> {
        let prefixes = [
            ("not", NOT, Function::Not),
            ("~", BITS, Function::BitNot),
            ("-", SIGN, Function::Negate),
            ("+", SIGN, Function::Debug),
        ];
        if let Some((_, precedence, function)) = prefixes.into_iter().find(|(name, ..)| self.eat(name)) {
            return Ok(Expression::Call(function, vec![self.expression(precedence)?]));
        }
        if self.eat("(") {
            let inner = self.expression(0)?;
            return self.expect(")").map(|()| inner);
        }
        if self.eat("case") {
            return self.case();
        }
        if let Some(value) = self.word() {
            return Ok(Expression::Constant(value));
        }
        let (token, at) = (self.peek(), self.at);
        if token.len() > 1 && token.starts_with(':') {
            self.at += token.len();
            Ok(Expression::Variable(token[1..].to_owned(), at))
        } else if token.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
            self.at += token.len();
            let is_integer = token.bytes().all(|byte| byte.is_ascii_digit());
            let value =
                if is_integer { token.parse().ok().map(Value::Int) } else { token.parse().ok().map(Value::Double) };
            let flaw = || Flaw::new(at, format!("`{token}` is no number of 64 bits"), "write one like 42 or 2.5");
            value.map(Expression::Constant).ok_or_else(flaw)
        } else if token.starts_with(is_name) {
            self.at += token.len();
            self.call(token, at)
        } else {
            Err(self.expected("a number, a :variable or a function"))
        }
    }

    fn case(&mut self) -> Result<Expression, Flaw> {
        let mut branches = Vec::new();
        self.expect("when")?;
        while branches.is_empty() || self.eat("when") {
            let condition = self.expression(0)?;
            self.expect("then")?;
            branches.push((condition, self.expression(0)?));
        }
        let otherwise = if self.eat("else") { self.expression(0)? } else { Expression::Constant(Value::Null) };
        self.expect("end").map(|()| Expression::Case(branches, Box::new(otherwise)))
    }

    fn call(&mut self, name: &str, at: usize) -> Result<Expression, Flaw> {
        if !self.eat("(") {
            return Err(Flaw::new(at, format!("`{name}` is no value"), format!("a variable is written `:{name}`")));
        }
        let mut arguments = Vec::new();
        while !self.eat(")") {
            if !arguments.is_empty() && !self.eat(",") {
                return Err(self.expected("`,` or `)`"));
            }
            arguments.push(self.expression(0)?);
        }
        let check = |least: usize, most: usize| {
            if (least..=most).contains(&arguments.len()) {
                return Ok(());
            }
            let message = format!("`{name}` does not take {} arguments", arguments.len());
            Err(Flaw::new(at, message, format!("give it {}", arguments.len().clamp(least, most))))
        };
        let is_named = |known: &str| known.eq_ignore_ascii_case(name);
        if let Some(&(_, count, distribution)) = Distribution::ALL.iter().find(|(known, ..)| is_named(known)) {
            check(count, count)?;
            *self.randoms += 1;
            return Ok(Expression::Random(distribution, *self.randoms - 1, arguments));
        }
        let Some(&(_, least, most, function)) = Function::NAMED.iter().find(|(known, ..)| is_named(known)) else {
            let known = Distribution::ALL.iter().map(|it| it.0).chain(Function::NAMED.iter().map(|it| it.0));
            return Err(Flaw::unknown(at, "function", name, known));
        };
        check(least, most).map(|()| Expression::Call(function, arguments))
    }
}

impl Expression {
    /// Calls `visit` with the name and the offset of each variable.
    pub(crate) fn visit_variables<'a>(&'a self, visit: &mut dyn FnMut(&'a str, usize)) {
        self.visit(&mut |part| {
            if let Self::Variable(name, at) = part {
                visit(name, *at);
            }
        });
    }

    /// Calls `visit` with this expression and with each one within it.
    pub(super) fn visit<'a>(&'a self, visit: &mut dyn FnMut(&'a Self)) {
        visit(self);
        match self {
            Self::Constant(_) | Self::Variable(..) => {}
            Self::Call(_, arguments) | Self::Random(_, _, arguments) => {
                for argument in arguments {
                    argument.visit(visit);
                }
            }
            Self::Case(branches, otherwise) => {
                let parts = branches.iter().flat_map(|(condition, result)| [condition, result]);
                parts.chain([&**otherwise]).for_each(|part| part.visit(visit));
            }
        }
    }
}
