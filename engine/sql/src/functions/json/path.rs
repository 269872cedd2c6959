//! Parses the SQL/JSON path language by recursive descent.
//!
//! Chains of operators and steps become lists, so only brackets and signs deepen the tree. The method `datetime` and
//! the flags `m` and `x` of `like_regex` are refused.

use std::cmp::Ordering;

use crate::error::{Error, SqlState};
use crate::functions::pattern;
use crate::types::{Jsonb, Numeric, SmolStr};

/// How deeply a path can be nested.
const MAX_DEPTH: usize = 24;
/// The maximum length of a path, in bytes.
const MAX_BYTES: usize = 1 << 15;

type Operator = fn(&Numeric, &Numeric) -> Result<Numeric, Error>;
type Comparison = fn(Ordering) -> bool;

pub(super) struct Path {
    pub strict: bool,
    pub expression: Expression,
}

/// Gives a sequence of items.
pub(super) enum Expression {
    Root,
    Current,
    Last,
    Literal(Jsonb),
    Variable(SmolStr),
    Steps(Box<Self>, Vec<Step>),
    Sign(fn(&Numeric) -> Numeric, Box<Self>),
    Arithmetic(Box<Self>, Vec<(Operator, Self)>),
    Predicate(Box<Predicate>),
}

/// Gives true, false or unknown.
pub(super) enum Predicate {
    And(Vec<Self>),
    Or(Vec<Self>),
    Not(Box<Self>),
    IsUnknown(Box<Self>),
    Exists(Expression),
    Compare(Expression, Comparison, Expression),
    StartsWith(Expression, Expression),
    Like { text: Expression, regex: String, insensitive: bool },
}

pub(super) enum Step {
    Member(SmolStr),
    Members,
    Elements,
    /// Single indexes, and ranges with their ends.
    Subscripts(Vec<(Expression, Option<Expression>)>),
    /// `.**` with its first and last level. `u32::MAX` stands for `last`.
    Descendants(u32, u32),
    Filter(Predicate),
    Type,
    Size,
    Double,
    KeyValue,
    Numeric(fn(&Numeric) -> Numeric),
}

impl From<Predicate> for Expression {
    fn from(predicate: Predicate) -> Self {
        Self::Predicate(predicate.into())
    }
}

pub(super) fn parse(text: &str) -> Result<Path, Error> {
    check_size(text.len())?;
    let mut parser = Parser { rest: text.trim_ascii(), size: text.len(), depth: 0, filters: 0, subscripts: 0 };
    if parser.rest.is_empty() {
        return Err(Error::new(SqlState::INVALID_TEXT_REPRESENTATION, "a JSON path cannot be empty"));
    }
    let strict = !parser.keyword("lax") && parser.keyword("strict");
    let expression = parser.or()?;
    if parser.rest.is_empty() { Ok(Path { strict, expression }) } else { Err(parser.expected("the end")) }
}

type Rule<'a> = fn(&mut Parser<'a>) -> Result<Expression, Error>;

struct Parser<'a> {
    /// Starts at the next token.
    rest: &'a str,
    /// The bytes of the text and of its numbers. An exponent makes a short number large.
    size: usize,
    depth: usize,
    /// How many filters are open. `@` needs one.
    filters: usize,
    /// How many subscripts are open. `last` needs one.
    subscripts: usize,
}

impl<'a> Parser<'a> {
    fn expected(&self, what: &str) -> Error {
        let place = if self.rest.is_empty() { "at the end".into() } else { format!("before '{:.20}'", self.rest) };
        Error::new(SqlState::SYNTAX_ERROR, format!("invalid JSON path: expected {what} {place}"))
    }

    fn take(&mut self, length: usize) -> &'a str {
        let (token, rest) = self.rest.split_at(length);
        self.rest = rest.trim_ascii_start();
        token
    }

    fn eat(&mut self, symbol: &str) -> bool {
        self.rest.starts_with(symbol) && self.take(symbol.len()) == symbol
    }

    fn expect(&mut self, symbol: &str) -> Result<(), Error> {
        if self.eat(symbol) { Ok(()) } else { Err(self.expected(symbol)) }
    }

    /// The next word, without taking it.
    fn word(&self) -> &'a str {
        self.rest.split(|c| !is_in_word(c)).next().unwrap_or("")
    }

    fn keyword(&mut self, keyword: &str) -> bool {
        self.word().eq_ignore_ascii_case(keyword) && self.eat(self.word())
    }

    fn keywords(&mut self, first: &str, second: &str) -> Result<bool, Error> {
        let found = self.keyword(first);
        if found && !self.keyword(second) { Err(self.expected(second)) } else { Ok(found) }
    }

    fn predicate(&self, expression: Expression) -> Result<Predicate, Error> {
        if let Expression::Predicate(predicate) = expression {
            Ok(*predicate)
        } else {
            Err(self.expected("a condition"))
        }
    }

    fn value(&self, expression: Expression) -> Result<Expression, Error> {
        if let Expression::Predicate(_) = expression { Err(self.expected("a value")) } else { Ok(expression) }
    }

    fn predicate_of(&mut self, rule: Rule<'a>) -> Result<Predicate, Error> {
        rule(self).and_then(|parsed| self.predicate(parsed))
    }

    fn value_of(&mut self, rule: Rule<'a>) -> Result<Expression, Error> {
        rule(self).and_then(|parsed| self.value(parsed))
    }

    fn or(&mut self) -> Result<Expression, Error> {
        self.junction("||", Predicate::Or, |parser| parser.junction("&&", Predicate::And, Self::comparison))
    }

    fn junction(
        &mut self,
        symbol: &str,
        join: fn(Vec<Predicate>) -> Predicate,
        operand: Rule<'a>,
    ) -> Result<Expression, Error> {
        let first = operand(self)?;
        if !self.rest.starts_with(symbol) {
            return Ok(first);
        }
        let mut operands = vec![self.predicate(first)?];
        while self.eat(symbol) {
            operands.push(self.predicate_of(operand)?);
        }
        Ok(join(operands).into())
    }

    fn comparison(&mut self) -> Result<Expression, Error> {
        const COMPARISONS: &[(&str, Comparison)] = &[
            ("==", Ordering::is_eq),
            ("!=", Ordering::is_ne),
            ("<>", Ordering::is_ne),
            ("<=", Ordering::is_le),
            (">=", Ordering::is_ge),
            ("<", Ordering::is_lt),
            (">", Ordering::is_gt),
        ];
        let left = self.sum()?;
        if let Some((_, holds)) = COMPARISONS.iter().find(|(symbol, _)| self.eat(symbol)) {
            Ok(Predicate::Compare(self.value(left)?, *holds, self.value_of(Self::sum)?).into())
        } else if self.keywords("starts", "with")? {
            match self.atom()? {
                prefix @ (Expression::Variable(_) | Expression::Literal(Jsonb::String(_))) => {
                    Ok(Predicate::StartsWith(self.value(left)?, prefix).into())
                }
                _ => Err(self.expected("a string or a variable")),
            }
        } else if self.keyword("like_regex") {
            self.like(self.value(left)?)
        } else {
            Ok(left)
        }
    }

    fn like(&mut self, text: Expression) -> Result<Expression, Error> {
        let regex = self.string()?;
        let flags = if self.keyword("flag") { self.string()? } else { SmolStr::default() };
        if flags.contains(|flag| !"ismxq".contains(flag)) {
            return Err(self.expected("the flags i, s or q"));
        }
        let (regex, insensitive) = (with_flags(&regex, &flags)?, flags.contains('i'));
        // An invalid pattern is an error even if no item reaches it.
        pattern::matches("", &regex, insensitive)?;
        Ok(Predicate::Like { text, regex, insensitive }.into())
    }

    fn sum(&mut self) -> Result<Expression, Error> {
        self.arithmetic(&[("+", Numeric::plus), ("-", Numeric::minus)], Self::product)
    }

    fn product(&mut self) -> Result<Expression, Error> {
        self.arithmetic(&[("*", Numeric::times), ("/", Numeric::divided_by), ("%", Numeric::remainder)], Self::unary)
    }

    fn arithmetic(&mut self, operators: &[(&str, Operator)], operand: Rule<'a>) -> Result<Expression, Error> {
        let first = operand(self)?;
        let mut rest = Vec::new();
        while let Some((_, operator)) = operators.iter().find(|(symbol, _)| self.eat(symbol)) {
            rest.push((*operator, self.value_of(operand)?));
        }
        Ok(if rest.is_empty() { first } else { Expression::Arithmetic(self.value(first)?.into(), rest) })
    }

    /// All recursion passes through here.
    fn unary(&mut self) -> Result<Expression, Error> {
        if self.depth == MAX_DEPTH {
            let message = format!("a JSON path is nested more than {MAX_DEPTH} levels deep");
            return Err(Error::new(SqlState::STATEMENT_TOO_COMPLEX, message));
        }
        self.depth += 1;
        let expression = if self.eat("-") {
            Expression::Sign(Numeric::negated, self.value_of(Self::unary)?.into())
        } else if self.eat("+") {
            Expression::Sign(Numeric::clone, self.value_of(Self::unary)?.into())
        } else if self.eat("!") {
            Predicate::Not(self.predicate_of(Self::unary)?.into()).into()
        } else if self.keyword("exists") {
            Predicate::Exists(self.value_of(Self::parenthesized)?).into()
        } else {
            self.postfix()?
        };
        self.depth -= 1;
        Ok(expression)
    }

    fn parenthesized(&mut self) -> Result<Expression, Error> {
        self.expect("(")?;
        let inner = self.or()?;
        self.expect(")")?;
        Ok(inner)
    }

    fn postfix(&mut self) -> Result<Expression, Error> {
        let start = if self.rest.starts_with('(') { self.parenthesized() } else { self.atom() }?;
        if self.keywords("is", "unknown")? {
            return Ok(Predicate::IsUnknown(self.predicate(start)?.into()).into());
        }
        // Parentheses do not end the effect of `.**` on later steps.
        let (start, mut steps) = match start {
            Expression::Steps(start, steps) => (*start, steps),
            start => (start, Vec::new()),
        };
        loop {
            steps.push(if self.eat(".") {
                self.accessor()
            } else if self.eat("[") {
                self.subscripts()
            } else if self.eat("?") {
                self.filter()
            } else {
                return Ok(if steps.is_empty() { start } else { Expression::Steps(start.into(), steps) });
            }?);
        }
    }

    fn atom(&mut self) -> Result<Expression, Error> {
        if let Some(name) = self.rest.strip_prefix('$') {
            self.take(1);
            let is_named = name.starts_with(|c| c == '"' || is_in_word(c));
            return Ok(if is_named { Expression::Variable(self.name()?) } else { Expression::Root });
        }
        if self.filters > 0 && self.eat("@") {
            return Ok(Expression::Current);
        }
        if self.subscripts > 0 && self.keyword("last") {
            return Ok(Expression::Last);
        }
        Ok(Expression::Literal(match self.word() {
            word @ ("null" | "true" | "false") => Jsonb::parse(self.take(word.len()))?,
            _ if self.rest.starts_with('"') => Jsonb::String(self.string()?),
            _ => Jsonb::Number(self.number()?),
        }))
    }

    fn number(&mut self) -> Result<Numeric, Error> {
        let digits = |text: &'a str| text.trim_start_matches(|c: char| c.is_ascii_digit());
        let mut rest = self.rest.strip_prefix('0').unwrap_or_else(|| digits(self.rest));
        rest = rest.strip_prefix('.').map_or(rest, digits);
        if let Some(exponent) = rest.strip_prefix(['e', 'E']) {
            rest = digits(exponent.strip_prefix(['+', '-']).unwrap_or(exponent));
        }
        let token = &self.rest[..self.rest.len() - rest.len()];
        match Numeric::parse(token) {
            Ok(number) if !rest.starts_with(is_in_word) && self.eat(token) => {
                self.size += number.heap_size();
                check_size(self.size).map(|()| number)
            }
            Err(error) if error.state == SqlState::NUMERIC_OUT_OF_RANGE => Err(error),
            _ => Err(self.expected("a value")),
        }
    }

    fn name(&mut self) -> Result<SmolStr, Error> {
        if self.word().is_empty() { self.string() } else { Ok(self.take(self.word().len()).into()) }
    }

    fn string(&mut self) -> Result<SmolStr, Error> {
        let (text, rest) = unescape(self.rest).ok_or_else(|| self.expected("a valid string"))?;
        self.rest = rest.trim_ascii_start();
        Ok(text.into())
    }

    fn accessor(&mut self) -> Result<Step, Error> {
        if self.eat("**") {
            return self.levels();
        }
        if self.eat("*") {
            return Ok(Step::Members);
        }
        if !self.rest.starts_with(|c| c == '"' || is_in_word(c) && !c.is_ascii_digit()) {
            return Err(self.expected("a key"));
        }
        let (word, name) = (self.word(), self.name()?);
        if !self.eat("(") {
            return Ok(Step::Member(name));
        }
        let method = match word.to_ascii_lowercase().as_str() {
            "type" => Step::Type,
            "size" => Step::Size,
            "double" => Step::Double,
            "keyvalue" => Step::KeyValue,
            "abs" => Step::Numeric(Numeric::abs),
            "floor" => Step::Numeric(Numeric::floor),
            "ceiling" => Step::Numeric(Numeric::ceil),
            "datetime" => return Err(Error::unsupported("datetime() in a JSON path")),
            _ => return Err(Error::new(SqlState::SYNTAX_ERROR, format!("JSON paths have no method {name}()"))),
        };
        self.expect(")")?;
        Ok(method)
    }

    fn levels(&mut self) -> Result<Step, Error> {
        if !self.eat("{") {
            return Ok(Step::Descendants(0, u32::MAX));
        }
        let first = self.level()?;
        let last = if self.keyword("to") { self.level()? } else { first };
        self.expect("}")?;
        Ok(Step::Descendants(first, last))
    }

    fn level(&mut self) -> Result<u32, Error> {
        if self.keyword("last") {
            return Ok(u32::MAX);
        }
        self.take(self.word().len()).parse().map_err(|_| self.expected("a level"))
    }

    fn subscripts(&mut self) -> Result<Step, Error> {
        if self.eat("*") {
            return self.expect("]").map(|()| Step::Elements);
        }
        self.subscripts += 1;
        let mut ranges = Vec::new();
        while ranges.is_empty() || self.eat(",") {
            let first = self.value_of(Self::sum)?;
            ranges.push((first, self.keyword("to").then(|| self.value_of(Self::sum)).transpose()?));
        }
        self.subscripts -= 1;
        self.expect("]").map(|()| Step::Subscripts(ranges))
    }

    fn filter(&mut self) -> Result<Step, Error> {
        self.filters += 1;
        let predicate = self.predicate_of(Self::parenthesized)?;
        self.filters -= 1;
        Ok(Step::Filter(predicate))
    }
}

fn check_size(bytes: usize) -> Result<(), Error> {
    if bytes > MAX_BYTES {
        let message = format!("a JSON path has more than {MAX_BYTES} bytes");
        return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message).with_hint("pass values as variables"));
    }
    Ok(())
}

fn is_in_word(c: char) -> bool {
    c.is_ascii_alphanumeric() || !c.is_ascii() || "_'`~^;".contains(c)
}

/// Reads a quoted string with the escapes of JavaScript. Returns it and the rest of the text.
fn unescape(text: &str) -> Option<(String, &str)> {
    let mut chars = text.strip_prefix('"')?.chars();
    // UTF-16, because two escapes can form a surrogate pair.
    let mut units = Vec::new();
    loop {
        let code = match chars.next()? {
            '"' => return Some((String::from_utf16(&units).ok()?, chars.as_str())),
            '\\' => escape(&mut chars)?,
            c => c.into(),
        };
        match u16::try_from(code) {
            Ok(unit) => units.push(unit),
            Err(_) => units.extend_from_slice(char::from_u32(code)?.encode_utf16(&mut [0; 2])),
        }
    }
}

fn escape(chars: &mut std::str::Chars<'_>) -> Option<u32> {
    let (digits, rest) = match (chars.next()?, chars.as_str()) {
        ('x', rest) => rest.split_at_checked(2)?,
        ('u', rest) if rest.starts_with('{') => rest[1..].split_once('}')?,
        ('u', rest) => rest.split_at_checked(4)?,
        // These letters stand for the codes from 8 to 13.
        (c, _) => return Some("btnvfr".find(c).map_or(c.into(), |nth| 8 + nth as u32)),
    };
    *chars = rest.chars();
    u32::from_str_radix(digits, 16).ok().filter(|&code| code != 0)
}

/// Rewrites a pattern of `like_regex` to one of `~`.
fn with_flags(regex: &str, flags: &str) -> Result<String, Error> {
    if flags.contains('q') {
        return Ok(regex.chars().flat_map(|c| [c.is_ascii_punctuation().then_some('\\'), Some(c)]).flatten().collect());
    }
    if flags.contains(['m', 'x']) {
        return Err(Error::unsupported("like_regex with the flag m or x"));
    }
    if flags.contains('s') {
        return Ok(regex.into());
    }
    // Without the flag s, a dot does not match a newline.
    let (mut out, mut escaped, mut in_class) = (String::new(), false, false);
    for c in regex.chars() {
        match c {
            _ if escaped => {}
            '[' => in_class = true,
            ']' if !out.ends_with([':', '[']) && !out.ends_with("[^") => in_class = false,
            '.' if !in_class => {
                out.push_str("[^\\n]");
                continue;
            }
            _ => {}
        }
        escaped = !escaped && c == '\\';
        out.push(c);
    }
    Ok(out)
}
