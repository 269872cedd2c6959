//! Shows the operators of `citext` and `ltree` with their schema, where the search path lacks it.
//!
//! `pg_dump` restores with an empty path. PostgreSQL then does not find `=` of `citext`, and silently compares texts. So
//! `mail = 'A'` is shown as `(mail OPERATOR(public.=) 'A')`, as PostgreSQL shows it.
//!
//! Only the binder knows the types of the operands. It gets a copy of the text in which a call of [`PROBE`] stands for each
//! operation, and tells which of these calls have operands of an extension.

use std::ops::Range;

use super::texts::Text;
use super::{Reader, Result, extensions};
use crate::names::quote;
use crate::syntax::operations::operations;
use crate::syntax::{Lexer, Token};
use crate::types::{DataType, Dialect};

/// Its arguments are the number of a place, that of its [`Probed`], and the operands.
pub(crate) const PROBE: &str = "probe of types";

/// How the operands of a place decide whether it belongs to an extension.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Probed {
    /// The first argument of a function decides.
    Argument,
    /// The left operand does.
    Match,
    /// Both do.
    Comparison,
    /// The left one does, with the elements of the right one.
    Elements,
    /// Only `ltree` has an operator of its own.
    Concat,
}

impl Probed {
    pub const ALL: [Self; 5] = [Self::Argument, Self::Match, Self::Comparison, Self::Elements, Self::Concat];
}

/// The functions that `citext` overloads.
const FUNCTIONS: &str = "\
    max min regexp_match regexp_matches regexp_replace regexp_split_to_array regexp_split_to_table replace split_part strpos \
    translate";

/// An operation or a call. All ranges count tokens.
struct Place {
    whole: Range<usize>,
    /// The left operand, or the first argument.
    left: Range<usize>,
    form: Form,
}

enum Form {
    Call,
    /// The right side may begin with ANY or ALL.
    Binary {
        symbol: String,
        right: Range<usize>,
    },
    /// LIKE with ESCAPE, or SIMILAR TO. `function` makes the pattern.
    Pattern {
        symbol: String,
        function: &'static str,
        arguments: Vec<Range<usize>>,
    },
    /// The right side has its parentheses.
    In {
        is_negated: bool,
        right: Range<usize>,
    },
    Between {
        is_negated: bool,
        limits: [Range<usize>; 2],
    },
}

struct Rewriter<'t> {
    text: &'t str,
    tokens: Vec<Token<'t>>,
    /// By their first tokens, and an outer one before those within it.
    places: Vec<Place>,
}

/// What takes the place with a number; `None` leaves it as it is.
type Write<'w> = &'w dyn Fn(usize, &Place, &dyn Fn(Range<usize>) -> String) -> Option<String>;

impl Reader<'_> {
    /// A stored text with the same meaning, which also has it in PostgreSQL under the search path of the session.
    pub(super) fn with_operators(self, text: &str, kind: Text<'_>, dialect: Dialect) -> Result<String> {
        let hidden = |name| extensions::of(&self, name).map(|(_, schema)| schema).filter(|own| !self.is_in_path(own));
        let (citext, ltree) = (hidden("citext"), hidden("ltree"));
        if citext.or(ltree).is_none() {
            return Ok(text.into());
        }
        let rewriter = Rewriter::new(text, !matches!(kind, Text::Expression(_)))?;
        let probe = rewriter.all(&|number, place, part| Some(rewriter.probe(number, place, part)));
        let types = self.bind(&self.catalog()?, &probe, kind, dialect)?.probed;
        Ok(rewriter.all(&|number, place, part| {
            let (schema, name) =
                if *types.get(&number)? == DataType::CiText { (citext?, "citext") } else { (ltree?, "ltree") };
            Some(rewriter.qualified(place, &quote::name(schema), name, part))
        }))
    }
}

impl<'t> Rewriter<'t> {
    fn new(text: &'t str, is_query: bool) -> Result<Self> {
        let mut new = Self { text, tokens: Lexer::new(text).collect(), places: Vec::new() };
        let operations = match operations(text, is_query) {
            Err(error) if !error.is_interruption() => return Ok(new),
            other => other?,
        };
        for operation in operations {
            let form = new.form(operation.operator..operation.whole.end);
            let left = operation.whole.start..operation.operator;
            // BETWEEN is written with its left operand twice, which must not double the text again and again.
            let is_nested = new.tokens[left.clone()].iter().any(|token| token.is("BETWEEN"));
            let form = form.filter(|form| !(is_nested && matches!(form, Form::Between { .. })));
            new.places.extend(form.map(|form| Place { whole: operation.whole, left, form }));
        }
        for at in 0..new.tokens.len().saturating_sub(2) {
            let is_overloaded = FUNCTIONS.split(' ').any(|name| new.tokens[at].is(name)) && new.tokens[at + 1].is("(");
            if is_overloaded && (at == 0 || !new.tokens[at - 1].is(".")) {
                let first = at + 2 + usize::from(new.tokens[at + 2].is("DISTINCT"));
                let Some(end) = new.find(first..new.tokens.len(), &[",", ")", "ORDER"]).filter(|end| *end > first)
                else {
                    continue;
                };
                new.places.push(Place { whole: at..end, left: first..end, form: Form::Call });
            }
        }
        new.places.sort_by_key(|place| (place.whole.start, std::cmp::Reverse(place.whole.end)));
        Ok(new)
    }

    /// The first of some words that is outside of brackets and CASE.
    fn find(&self, mut range: Range<usize>, words: &[&str]) -> Option<usize> {
        let mut depth = 0_usize;
        range.find(|at| {
            let (text, is_outside) = (self.tokens[*at].text, depth == 0);
            depth += usize::from(matches!(text, "(" | "[" | "CASE"));
            depth = depth.saturating_sub(matches!(text, ")" | "]" | "END").into());
            is_outside && words.contains(&text)
        })
    }

    /// What follows the left operand; `None` if no extension has the operator.
    fn form(&self, Range { start, end }: Range<usize>) -> Option<Form> {
        let is_negated = self.tokens[start].is("NOT");
        let (word, not) = (start + usize::from(is_negated), if is_negated { "!" } else { "" });
        let right = word + 1..end;
        Some(match self.tokens[word].text {
            "IN" => Form::In { is_negated, right },
            "BETWEEN" => {
                let and = self.find(right.clone(), &["AND"])?;
                Form::Between { is_negated, limits: [right.start..and, and + 1..end] }
            }
            like @ ("LIKE" | "ILIKE" | "SIMILAR") => {
                let (symbol, function, first) = match like {
                    "LIKE" => ("~~", "like_escape", right.start),
                    "ILIKE" => ("~~*", "like_escape", right.start),
                    _ => ("~", "similar_to_escape", right.start + 1),
                };
                let symbol = format!("{not}{symbol}");
                match self.find(first..end, &["ESCAPE"]) {
                    Some(escape) => Form::Pattern { symbol, function, arguments: vec![first..escape, escape + 1..end] },
                    None if like == "SIMILAR" => {
                        Form::Pattern { symbol, function, arguments: std::iter::once(first..end).collect() }
                    }
                    None => Form::Binary { symbol, right },
                }
            }
            symbol @ ("=" | "<>" | "<" | "<=" | ">" | ">=" | "||" | "@>" | "<@") => {
                Form::Binary { symbol: symbol.into(), right }
            }
            symbol if symbol.contains('~') => Form::Binary { symbol: symbol.into(), right },
            _ => return None,
        })
    }

    fn is_quantified(&self, right: &Range<usize>) -> bool {
        right.len() > 1
            && matches!(self.tokens[right.start].text, "ANY" | "SOME" | "ALL")
            && self.tokens[right.start + 1].is("(")
    }

    fn probe(&self, number: usize, place: &Place, part: &dyn Fn(Range<usize>) -> String) -> String {
        let (probed, right) = match &place.form {
            Form::Call => (Probed::Argument, None),
            Form::Binary { symbol, .. } if symbol.contains('~') => (Probed::Match, None),
            Form::Pattern { .. } => (Probed::Match, None),
            Form::Binary { right, .. } if self.is_quantified(right) => {
                (Probed::Elements, Some(right.start + 1..right.end))
            }
            Form::Binary { symbol, right } if symbol == "||" => (Probed::Concat, Some(right.clone())),
            Form::Binary { right, .. } | Form::In { right, .. } | Form::Between { limits: [right, _], .. } => {
                (Probed::Comparison, Some(right.clone()))
            }
        };
        let (before, left) = (part(place.whole.start..place.left.start), part(place.left.clone()));
        format!(
            "{before} \"{PROBE}\"({number}, {}, {left}, {})",
            probed as usize,
            right.map_or_else(|| "NULL".into(), part)
        )
    }

    fn qualified(&self, place: &Place, schema: &str, datatype: &str, part: &dyn Fn(Range<usize>) -> String) -> String {
        let operand = |range: Range<usize>| if range.len() == 1 { part(range) } else { format!("({})", part(range)) };
        let left = operand(place.left.clone());
        let with = |symbol: &str, right: String| format!("({left} OPERATOR({schema}.{symbol}) {right})");
        match &place.form {
            Form::Call => {
                let head = &self.text[self.tokens[place.whole.start].offset..self.tokens[place.left.start].offset];
                format!("{schema}.{head}{}", part(place.left.clone()))
            }
            Form::Binary { symbol, right } if self.is_quantified(right) => with(symbol, part(right.clone())),
            Form::Binary { symbol, right } => with(symbol, operand(right.clone())),
            Form::Pattern { symbol, function, arguments } => with(
                symbol,
                format!("{function}({})", arguments.iter().cloned().map(part).collect::<Vec<_>>().join(", ")),
            ),
            Form::In { is_negated, right } => {
                let inside = right.start + 1..right.end - 1;
                let is_query = matches!(self.tokens[inside.start].text, "SELECT" | "WITH" | "VALUES" | "TABLE")
                    || self.find(inside.clone(), &["UNION", "INTERSECT", "EXCEPT"]).is_some();
                let all =
                    if is_query { part(inside) } else { format!("ARRAY[{}]::{schema}.{datatype}[]", part(inside)) };
                if *is_negated { with("<>", format!("ALL ({all})")) } else { with("=", format!("ANY ({all})")) }
            }
            Form::Between { is_negated, limits: [low, high] } => {
                let [above, word, below] = if *is_negated { ["<", "OR", ">"] } else { [">=", "AND", "<="] };
                format!("({} {word} {})", with(above, operand(low.clone())), with(below, operand(high.clone())))
            }
        }
    }

    /// The whole text. The comment at its end stays.
    fn all(&self, write: Write<'_>) -> String {
        self.part(0..self.tokens.len(), write) + &self.text[self.tokens.last().map_or(0, Token::end)..]
    }

    fn part(&self, range: Range<usize>, write: Write<'_>) -> String {
        let (mut text, mut at) = (String::new(), range.start);
        while at < range.end {
            if at > range.start {
                text += &self.text[self.tokens[at - 1].end()..self.tokens[at].offset];
            }
            let first = self.places.partition_point(|place| place.whole.start < at);
            let places = self.places.iter().enumerate().skip(first).take_while(|(_, place)| place.whole.start == at);
            let written = places.filter(|(_, place)| place.whole.end <= range.end).find_map(|(number, place)| {
                Some((write(number, place, &|inner| self.part(inner, write))?, place.whole.end))
            });
            let (written, end) = written.unwrap_or_else(|| (self.tokens[at].text.into(), at + 1));
            text += &written;
            at = end;
        }
        text
    }
}
