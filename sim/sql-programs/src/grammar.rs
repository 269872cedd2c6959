//! Generates SQL from templates. This module knows little SQL: the templates must make sure that a statement has one right answer.
//!
//! | line | meaning |
//! | --- | --- |
//! | `NAME: a ; b` | Templates of a rule or type. With a set as NAME, each member gets them. |
//! | `set %SET: a b/c` | A template draws one member for all its `%SET`. `%%SET` is the part after the slash, if any. |
//! | `type NAME SQL: a ; b` | A type with its values. It has a column `c_NAME`. |
//!
//! | in a template | is replaced by |
//! | --- | --- |
//! | `$NAME` | a template of the rule; for a type, also a constant or a column of the table `a` |
//! | `$NAME{x}` | a template of the rule, with x for each `@` in it |
//! | `$#NAME`, `$?NAME` | a constant of the type, with and without a cast |
//! | `$columns`, `$values` | the definitions of all `c_NAME`, and a value for each |
//!
//! `$$` and `$1` stay as they are, and `<empty>` is the empty template. An indented line continues the one before. No set's name may begin
//! with that of another.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

/// Rules that are no types, but give expressions that a query can select on their own.
const SELECTABLE: [&str; 4] = ["outermost", "rare", "aggregate", "window"];

struct Type {
    sql: &'static str,
    values: Vec<&'static str>,
}

#[derive(Default)]
pub struct Grammar {
    types: BTreeMap<&'static str, Type>,
    sets: BTreeMap<&'static str, Vec<&'static str>>,
    rules: BTreeMap<&'static str, Vec<String>>,
}

/// Generated SQL with its origin.
pub struct Fragment<'a> {
    pub sql: String,
    pub template: &'a str,
}

pub struct Statement<'a> {
    pub whole: Fragment<'a>,
    /// Its expressions. Each comes before those that contain it.
    pub parts: Vec<Fragment<'a>>,
    /// What each rule has given, with the same order.
    pub expansions: Vec<Expansion>,
}

pub struct Expansion {
    pub rule: &'static str,
    pub sql: String,
    /// What the first template of the rule would have given, if that has no holes.
    pub simplest: Option<String>,
}

impl Grammar {
    pub fn load(templates: &str) -> Self {
        let mut grammar = Self::default();
        for line in templates.replace("\n    ", " ").leak().lines() {
            if !line.is_empty() && !line.starts_with('#') {
                grammar.add(line);
            }
        }
        grammar
    }

    pub fn rules(&self) -> impl Iterator<Item = &'static str> {
        self.rules.keys().copied()
    }

    pub fn sets(&self) -> impl Iterator<Item = &'static str> {
        self.sets.keys().copied()
    }

    pub fn templates_of(&self, rule: &str) -> &[String] {
        &self.rules[rule]
    }

    fn add(&mut self, line: &'static str) {
        let (head, body) = line.split_once(": ").unwrap_or_else(|| panic!("a template has no name: {line}"));
        let choices = body.split(" ; ").map(|choice| if choice == "<empty>" { "" } else { choice });
        match head.split(' ').collect::<Vec<_>>()[..] {
            ["type", name, sql] => drop(self.types.insert(name, Type { sql, values: choices.collect() })),
            ["set", name] => drop(self.sets.insert(name, body.split(' ').collect())),
            _ if let Some(members) = self.sets.get(head) => {
                for member in members {
                    let bound = choices.clone().map(|choice| bind(choice, head, member));
                    self.rules.entry(halves(member).0).or_default().extend(bound);
                }
            }
            _ => self.rules.entry(head).or_default().extend(choices.map(str::to_owned)),
        }
    }
}

/// Splits a script at its semicolons, except at those within the quotes `$$`.
pub fn statements(script: &str) -> Vec<String> {
    let mut statements: Vec<String> = Vec::new();
    for piece in script.split("; ") {
        match statements.last_mut() {
            Some(open) if open.matches("$$").count() % 2 == 1 => *open = format!("{open}; {piece}"),
            _ => statements.push(piece.to_owned()),
        }
    }
    statements
}

/// Splits `{a{b}}c` into `a{b}` and `c`.
fn braced(text: &str) -> Option<(&str, &str)> {
    let (inner, mut depth) = (text.strip_prefix('{')?, 1);
    let end = inner.find(|c| {
        depth += i32::from(c == '{') - i32::from(c == '}');
        depth == 0
    });
    end.map(|end| (&inner[..end], &inner[end + 1..]))
}

fn halves(member: &str) -> (&str, &str) {
    member.split_once('/').unwrap_or((member, ""))
}

fn bind(template: &str, set: &str, member: &str) -> String {
    let (first, second) = halves(member);
    template.replace(&format!("%{set}"), second).replace(set, first)
}

pub struct Generator<'a> {
    grammar: &'a Grammar,
    random: ChaCha8Rng,
    parts: Vec<Fragment<'a>>,
    expansions: Vec<Expansion>,
    /// Where the neighbouring values begin that this round prefers.
    focus: usize,
    /// The earlier choices of each rule and set, if the generator repeats them.
    habits: Option<BTreeMap<&'static str, Vec<usize>>>,
}

impl<'a> Generator<'a> {
    pub fn new(grammar: &'a Grammar, seed: u64, round: u64) -> Self {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        random.set_stream(round);
        Self {
            grammar,
            focus: random.next_u32() as usize / 2,
            random,
            parts: Vec::new(),
            expansions: Vec::new(),
            habits: None,
        }
    }

    /// Lets a rule or a set repeat one of its earlier choices in one draw of three. So the statements of one program tend to meet at the
    /// same table, row and function, while different programs prefer different ones.
    #[must_use]
    pub fn with_habits(self) -> Self {
        Self { habits: Some(BTreeMap::new()), ..self }
    }

    fn choose(&mut self, name: &'static str, count: usize) -> usize {
        let fresh = self.below(count);
        let Some(habits) = &mut self.habits else { return fresh };
        let (earlier, draw) = (habits.entry(name).or_default(), self.random.next_u32() as usize);
        let choice =
            if !earlier.is_empty() && draw.is_multiple_of(3) { earlier[draw / 3 % earlier.len()] } else { fresh };
        earlier.push(choice);
        choice
    }

    pub fn below(&mut self, count: usize) -> usize {
        self.random.next_u32() as usize % count
    }

    pub fn statement(&mut self, rule: &str) -> Statement<'a> {
        let depth = self.below(4);
        let whole = self.rule(rule, None, depth);
        Statement { whole, parts: std::mem::take(&mut self.parts), expansions: std::mem::take(&mut self.expansions) }
    }

    fn rule(&mut self, name: &str, argument: Option<&str>, depth: usize) -> Fragment<'a> {
        let (rule, choices) =
            self.grammar.rules.get_key_value(name).unwrap_or_else(|| panic!("there is no rule {name}"));
        let template = &choices[self.choose(rule, choices.len())];
        let apply =
            |template: &str| argument.map_or_else(|| template.to_owned(), |argument| template.replace('@', argument));
        let mut bound = apply(template);
        if template.contains('%') {
            for (set, members) in self.grammar.sets.iter().filter(|(set, _)| template.contains(**set)) {
                bound = bind(&bound, set, members[self.choose(set, members.len())]);
            }
        }
        let sql = self.fill_all(&bound, depth);
        let simplest = Some(apply(&choices[0])).filter(|first| !first.contains(['$', '%']));
        self.expansions.push(Expansion { rule, sql: sql.clone(), simplest });
        Fragment { sql, template }
    }

    fn fill_all(&mut self, mut text: &str, depth: usize) -> String {
        let mut sql = String::new();
        while let Some((before, after)) = text.split_once('$') {
            let end = after.find(|c: char| !c.is_ascii_alphanumeric() && !"_#?".contains(c));
            let hole;
            (hole, text) = after.split_at(end.unwrap_or(after.len()));
            sql += before;
            sql += &match braced(text) {
                Some((argument, rest)) => {
                    text = rest;
                    let argument = self.fill_all(argument, depth);
                    self.rule(hole, Some(&argument), depth).sql
                }
                None => self.fill(hole, depth),
            };
        }
        sql + text
    }

    fn fill(&mut self, hole: &str, depth: usize) -> String {
        let types = &self.grammar.types;
        match hole {
            // The quotes `$$`, or a parameter like `$1`.
            _ if hole.bytes().all(|byte| byte.is_ascii_digit()) => format!("${hole}"),
            "columns" => list(types.iter().map(|(name, of)| format!("c_{name} {}", of.sql))),
            "values" => list(types.values().map(|of| self.value(of, 4))),
            _ if let Some(name) = hole.strip_prefix('?') => self.value(&types[name], 30),
            _ if let Some(name) = hole.strip_prefix('#') => self.constant(&types[name]),
            _ if types.contains_key(hole) => self.expression(hole, depth),
            _ if SELECTABLE.contains(&hole) => {
                let part = self.rule(hole, None, depth);
                self.note(part)
            }
            _ => self.rule(hole, None, depth).sql,
        }
    }

    fn expression(&mut self, name: &str, depth: usize) -> String {
        let (name, of) = self.grammar.types.get_key_value(name).expect("the caller has found the type");
        let part = if depth > 0 && self.below(4) > 0 {
            let Fragment { sql, template } = self.rule(name, None, depth - 1);
            Fragment { sql: format!("({sql})"), template }
        } else if self.below(3) > 0 {
            Fragment { sql: format!("a.c_{name}"), template: name }
        } else {
            Fragment { sql: self.constant(of), template: name }
        };
        self.note(part)
    }

    fn note(&mut self, part: Fragment<'a>) -> String {
        let sql = part.sql.clone();
        self.parts.push(part);
        sql
    }

    fn constant(&mut self, of: &Type) -> String {
        format!("({}::{})", self.value(of, 30), of.sql)
    }

    fn value(&mut self, of: &Type, null_once_in: usize) -> String {
        if self.below(null_once_in) == 0 {
            return "NULL".to_owned();
        }
        let spread = [3, of.values.len()][self.below(2)];
        format!("'{}'", of.values[(self.focus + self.below(spread)) % of.values.len()].trim_matches('\''))
    }
}

fn list(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_argument_is_filled_once_and_replaces_each_at_sign() {
        let grammar = Grammar::load("all: $twice{$twice{$n}}!\ntwice: (@ + @)\nn: 1");
        assert_eq!(Generator::new(&grammar, 0, 0).statement("all").whole.sql, "((1 + 1) + (1 + 1))!");
    }

    #[test]
    fn a_body_is_one_statement() {
        assert_eq!(statements("DO $$ a; b; $$; END"), ["DO $$ a; b; $$", "END"]);
    }

    #[test]
    fn seed_and_round_decide_the_statements() {
        let grammar = Grammar::load(crate::TEMPLATES);
        let sql = |seed, round| Generator::new(&grammar, seed, round).statement("setup").whole.sql;
        assert_eq!(sql(1, 2), sql(1, 2));
        assert_ne!(sql(1, 2), sql(1, 3));
        assert_ne!(sql(1, 2), sql(2, 2));
    }
}
