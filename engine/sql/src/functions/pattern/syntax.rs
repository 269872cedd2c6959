//! Parses a pattern to a tree, by recursive descent. An error is a text that says what is wrong with the pattern.

use std::sync::Arc;

use super::Flags;
use super::class::{self, Class, Set};

/// How deep parentheses may nest. All later steps recurse along the tree.
const MAX_DEPTH: usize = 50;

pub(super) enum Node {
    Character(Arc<Set>),
    Constraint(Constraint),
    /// Parentheses that capture, with their number. The first ones have 1.
    Group(usize, Box<Node>),
    Sequence(Vec<Node>),
    /// Two or more alternatives.
    Choice(Vec<Node>),
    Repeat(Box<Node>, Quantifier),
}

/// A condition on the characters before and after a place.
#[derive(Clone, Copy)]
pub(super) enum Constraint {
    TextStart,
    TextEnd,
    LineStart,
    LineEnd,
    WordStart,
    WordEnd,
    WordEdge,
    NoWordEdge,
}

#[derive(Clone, Copy)]
pub(super) struct Quantifier {
    pub(super) min: usize,
    pub(super) max: Option<usize>,
    /// `{3}` has none.
    pub(super) preference: Option<Preference>,
}

/// Which of several possible matches to take.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Preference {
    Longest,
    Shortest,
}

impl Node {
    /// Whether the node begins with `^` or the like, so that a search need not try later places.
    pub(super) fn is_anchored(&self) -> bool {
        match self {
            Self::Constraint(Constraint::TextStart) => true,
            Self::Group(_, node) => node.is_anchored(),
            Self::Sequence(nodes) => nodes.first().is_some_and(Self::is_anchored),
            Self::Choice(nodes) => nodes.iter().all(Self::is_anchored),
            Self::Character(_) | Self::Constraint(_) | Self::Repeat(..) => false,
        }
    }
}

/// Returns the tree and the number of its groups.
pub(super) fn parse(pattern: &str, flags: Flags) -> Result<(Node, usize), String> {
    let mut parser = Parser { rest: pattern, flags, groups: 0 };
    if flags.is_literal {
        return Ok((Node::Sequence(pattern.chars().map(|c| parser.literal(c)).collect()), 0));
    }
    let node = parser.choice(0)?;
    if parser.rest.is_empty() { Ok((node, parser.groups)) } else { Err("a parenthesis is not opened".into()) }
}

struct Parser<'p> {
    rest: &'p str,
    flags: Flags,
    /// How many groups have begun.
    groups: usize,
}

impl<'p> Parser<'p> {
    fn peek(&self) -> Option<char> {
        self.rest.chars().next()
    }

    fn take(&mut self) -> Option<char> {
        let c = self.peek()?;
        self.rest = &self.rest[c.len_utf8()..];
        Some(c)
    }

    fn eat(&mut self, prefix: &str) -> bool {
        self.rest.strip_prefix(prefix).map(|rest| self.rest = rest).is_some()
    }

    /// Reads up to `end`, and skips that.
    fn until(&mut self, end: &str) -> Option<&'p str> {
        let (before, rest) = self.rest.split_once(end)?;
        self.rest = rest;
        Some(before)
    }

    /// Skips comments, and the spaces of an expanded pattern.
    fn skip_ignored(&mut self) {
        loop {
            if self.flags.is_expanded {
                self.rest = self.rest.trim_start();
            }
            let end = if self.eat("(?#") {
                ")"
            } else if self.flags.is_expanded && self.eat("#") {
                "\n"
            } else {
                return;
            };
            if self.until(end).is_none() {
                self.rest = "";
            }
        }
    }

    fn choice(&mut self, depth: usize) -> Result<Node, String> {
        let mut branches = vec![self.sequence(depth)?];
        while self.eat("|") {
            branches.push(self.sequence(depth)?);
        }
        Ok(if branches.len() == 1 { branches.remove(0) } else { Node::Choice(branches) })
    }

    fn sequence(&mut self, depth: usize) -> Result<Node, String> {
        let mut nodes = Vec::new();
        loop {
            if self.quantifier()?.is_some() {
                return Err("a quantifier has nothing to repeat".into());
            }
            if matches!(self.peek(), None | Some('|' | ')')) {
                return Ok(Node::Sequence(nodes));
            }
            if let Some(constraint) = self.constraint() {
                nodes.push(Node::Constraint(constraint));
                continue;
            }
            let atom = self.atom(depth)?;
            nodes.push(match self.quantifier()? {
                Some(quantifier) => Node::Repeat(Box::new(atom), quantifier),
                None => atom,
            });
        }
    }

    fn constraint(&mut self) -> Option<Constraint> {
        let anchors_lines = self.flags.anchors_lines;
        let spellings = [
            ("^", if anchors_lines { Constraint::LineStart } else { Constraint::TextStart }),
            ("$", if anchors_lines { Constraint::LineEnd } else { Constraint::TextEnd }),
            (r"\A", Constraint::TextStart),
            (r"\Z", Constraint::TextEnd),
            (r"\m", Constraint::WordStart),
            (r"\M", Constraint::WordEnd),
            ("[[:<:]]", Constraint::WordStart),
            ("[[:>:]]", Constraint::WordEnd),
            (r"\y", Constraint::WordEdge),
            (r"\Y", Constraint::NoWordEdge),
        ];
        let (spelling, constraint) = spellings.into_iter().find(|(spelling, _)| self.rest.starts_with(spelling))?;
        self.rest = &self.rest[spelling.len()..];
        Some(constraint)
    }

    fn quantifier(&mut self) -> Result<Option<Quantifier>, String> {
        self.skip_ignored();
        let start = self.rest;
        let (min, max, is_exact) = match self.take() {
            Some('*') => (0, None, false),
            Some('+') => (1, None, false),
            Some('?') => (0, Some(1), false),
            Some('{') => {
                // A brace begins a bound only in front of a number.
                let Some(min) = self.count() else {
                    self.rest = start;
                    return Ok(None);
                };
                let is_exact = !self.eat(",");
                let max = if is_exact { Some(min) } else { self.count() };
                if !self.eat("}") || max.is_some_and(|max| max < min) {
                    return Err("a bound must be {m}, {m,} or {m,n}, with m at most n".into());
                }
                (min, max, is_exact)
            }
            _ => {
                self.rest = start;
                return Ok(None);
            }
        };
        let preference = if self.eat("?") { Preference::Shortest } else { Preference::Longest };
        Ok(Some(Quantifier { min, max, preference: (!is_exact).then_some(preference) }))
    }

    /// Reads a number of a bound.
    fn count(&mut self) -> Option<usize> {
        self.skip_ignored();
        let count = self.number(usize::MAX, 10)?;
        self.skip_ignored();
        Some(count as usize)
    }

    /// Reads a number of at most `most` digits.
    fn number(&mut self, most: usize, radix: u32) -> Option<u32> {
        let mut number = None;
        for _ in 0..most {
            let Some(digit) = self.peek().and_then(|c| c.to_digit(radix)) else { break };
            self.take();
            number = Some(number.unwrap_or(0u32).saturating_mul(radix).saturating_add(digit));
        }
        number
    }

    /// Reads a hexadecimal number of exactly so many digits.
    fn exact_hex(&mut self, digits: usize) -> Option<u32> {
        let length = self.rest.len();
        self.number(digits, 16).filter(|_| length - self.rest.len() == digits)
    }

    fn atom(&mut self, depth: usize) -> Result<Node, String> {
        if self.eat("(") {
            return self.parentheses(depth + 1);
        }
        let set = if self.eat("[") {
            self.brackets()?
        } else if self.eat(".") {
            self.negated(Set::default())
        } else if let Some(class) = self.shorthand() {
            Set { classes: vec![class], ..Set::default() }
        } else {
            return self.character().map(|c| self.literal(c));
        };
        Ok(Node::Character(Arc::new(set)))
    }

    fn literal(&self, c: char) -> Node {
        let mut ranges = vec![(c, c)];
        if self.flags.is_insensitive {
            ranges.extend(class::cases(c).map(|case| (case, case)));
        }
        Node::Character(Arc::new(Set { ranges, ..Set::default() }))
    }

    fn negated(&self, mut set: Set) -> Set {
        if self.flags.stays_in_line {
            set.ranges.push(('\n', '\n'));
        }
        Set { is_negated: true, ..set }
    }

    /// Reads what follows an opening parenthesis.
    fn parentheses(&mut self, depth: usize) -> Result<Node, String> {
        if depth > MAX_DEPTH {
            return Err(format!("parentheses nest more than {MAX_DEPTH} deep"));
        }
        if ["?=", "?!", "?<=", "?<!"].iter().any(|sign| self.rest.starts_with(sign)) {
            return Err("lookahead and lookbehind are not supported".into());
        }
        // PostgreSQL has neither `(?i:...)` nor names of groups, but constraints that revision 12b0a83 has stored can.
        let outer = self.flags;
        let is_insensitive = self.eat("?i:");
        self.flags.is_insensitive |= is_insensitive;
        let captures = !is_insensitive && !self.eat("?:");
        if captures && (self.eat("?P<") || self.eat("?<")) {
            self.until(">").ok_or("the name of a group is not closed")?;
        }
        self.groups += usize::from(captures);
        let number = self.groups;
        let node = self.choice(depth)?;
        self.flags = outer;
        if !self.eat(")") {
            return Err("a parenthesis is not closed".into());
        }
        Ok(if captures { Node::Group(number, Box::new(node)) } else { node })
    }

    /// Reads an escape that stands for a class, which is also possible within brackets.
    fn shorthand(&mut self) -> Option<Class> {
        let class = class::shorthand(self.rest.strip_prefix('\\')?.chars().next()?)?;
        self.rest = &self.rest[2..];
        Some(class)
    }

    /// Reads a character, or an escape that stands for one.
    fn character(&mut self) -> Result<char, String> {
        if !self.eat("\\") {
            return self.take().ok_or_else(|| "a bracket is not closed".into());
        }
        let start = self.rest;
        let code = match self.take().ok_or("it ends in a backslash")? {
            'a' => Some(0x07),
            'b' => Some(0x08),
            'B' => Some('\\'.into()),
            'c' => self.take().map(|c| u32::from(c) & 0x1f),
            'e' => Some(0x1b),
            'f' => Some(0x0c),
            'n' => Some('\n'.into()),
            'r' => Some('\r'.into()),
            't' => Some('\t'.into()),
            'v' => Some(0x0b),
            'x' => self.number(usize::MAX, 16),
            'u' => self.exact_hex(4),
            'U' => self.exact_hex(8),
            '0' => self.number(2, 8).or(Some(0)),
            '1'..='9' => {
                // Several digits are an octal code of one byte, unless a group has that number.
                self.rest = start;
                if self.number(usize::MAX, 10).is_some_and(|number| number as usize <= self.groups.max(9)) {
                    return Err("back references are not supported".into());
                }
                self.rest = start;
                self.number(if start.starts_with(['1', '2', '3']) { 3 } else { 2 }, 8)
            }
            c if c.is_ascii_alphabetic() => return Err(format!("there is no escape \\{c}")),
            c => Some(c.into()),
        };
        let escape = &start[..start.len() - self.rest.len()];
        code.and_then(char::from_u32).ok_or_else(|| format!("the escape \\{escape} names no character"))
    }

    /// Reads what follows an opening bracket.
    fn brackets(&mut self) -> Result<Set, String> {
        let is_negated = self.eat("^");
        let mut set = Set { is_insensitive: self.flags.is_insensitive, ..Set::default() };
        // A closing bracket at the start is a member.
        self.member(&mut set)?;
        while !self.eat("]") {
            self.member(&mut set)?;
        }
        Ok(if is_negated { self.negated(set) } else { set })
    }

    /// Reads one member of a bracket expression: a class, a character or a range.
    fn member(&mut self, set: &mut Set) -> Result<(), String> {
        if self.eat("[:") {
            let name = self.until(":]").ok_or("a bracket is not closed")?;
            let class = class::named(name, self.flags.is_insensitive);
            set.classes.push(class.ok_or_else(|| format!("there is no class [:{name}:]"))?);
        } else if let Some(class) = self.shorthand() {
            set.classes.push(class);
        } else {
            let first = self.end_of_range()?;
            let is_range = !self.rest.starts_with("-]") && self.eat("-");
            let last = if is_range { self.end_of_range()? } else { first };
            if last < first {
                return Err(format!("the range {first}-{last} ends before it starts"));
            }
            set.ranges.push((first, last));
        }
        Ok(())
    }

    /// Reads a character that can begin or end a range.
    fn end_of_range(&mut self) -> Result<char, String> {
        // A collating element or an equivalence class. Only single characters are.
        for (open, close) in [("[.", ".]"), ("[=", "=]")] {
            if self.eat(open) {
                let element = self.until(close).ok_or("a bracket is not closed")?;
                return class::single(element.chars()).ok_or_else(|| format!("there is no element {element:?}"));
            }
        }
        self.character()
    }
}
