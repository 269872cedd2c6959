//! Generates random cases from bytes.
//!
//! All expressions are typed, and their values have bounds ([`Shape`]). In a tame case, no integer can overflow, no
//! divisor is zero, and summed floats have so few digits that every order of addition gives the same sum. So a tame
//! statement may only fail because of a constraint, and SQLite must agree to the last bit.
//!
//! A wild case contains NaN, infinities and extreme values. It runs only in the engine, and its statements may fail if
//! [`Checked::fallible`] is set.

mod alter;
mod expression;
mod foreign;
mod near;
mod others;
mod parts;
mod query;
mod schema;
mod sorted;
mod subquery;
mod transaction;
mod write;

use std::collections::{BTreeMap, BTreeSet};

use arbitrary::Unstructured;
use engine::sql::types::{DataType, Value};

use self::transaction::Known;
use crate::ast::{Case, Checked, Expr, From, Index, On, Part, Saved, Shape, Step, Table, Walk};

/// The digits of a float without a known bound.
const INEXACT: u32 = 1_000;
/// 2^53: floats hold all integers up to here.
const EXACT: f64 = 9_007_199_254_740_992.0;
/// A bound beyond the range of integers, for integers without a known bound.
const UNBOUNDED: f64 = 9.3e18;
const TYPES: [DataType; 4] = [DataType::Integer, DataType::Text, DataType::Float, DataType::Boolean];

/// Draws random choices from the input. After its end, all choices are 0 or `false`, which soon completes the case.
struct Draw<'a, 'b>(&'a mut Unstructured<'b>);

impl Draw<'_, '_> {
    fn below(&mut self, n: usize) -> usize {
        self.0.int_in_range(0..=n.max(1) - 1).unwrap_or(0)
    }

    fn between(&mut self, low: i64, high: i64) -> i64 {
        self.0.int_in_range(low..=high).unwrap_or(low)
    }

    /// True with probability `n / of`.
    fn chance(&mut self, n: usize, of: usize) -> bool {
        self.below(of) >= of - n
    }

    fn choose<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.below(of.len())]
    }
}

/// An expression with the bounds of its values.
#[derive(Clone, Debug)]
struct Typed {
    expr: Expr,
    shape: Shape,
}

struct Generator<'a, 'b> {
    draw: Draw<'a, 'b>,
    wild: bool,
    tables: Vec<Table>,
    indexes: Vec<Index>,
    /// Each view with the bounds of its columns.
    views: Vec<(String, Vec<Shape>)>,
    /// The tables and views that views read.
    viewed: BTreeSet<String>,
    /// By table: the rows of its first INSERTs, for foreign keys to refer to.
    rows: BTreeMap<String, Vec<Vec<Option<Expr>>>>,
    /// The values of these rows, and of later ones.
    stored: Vec<Value>,
    /// What a rollback of the open transaction restores.
    saved: Saved<Known>,
    /// Whether a view has a join in parentheses, which limits ALTER TABLE.
    nested_join: bool,
    /// Whether a view has a NATURAL JOIN, which limits ALTER TABLE.
    natural_view: bool,
    /// Numbers the names that ALTER TABLE gives.
    renamed: usize,
    /// The common table expressions in scope.
    commons: Vec<(String, Vec<Shape>)>,
    /// The columns in scope, by query; the innermost query is last.
    scopes: Vec<Vec<Typed>>,
    /// The columns that aggregates may use; `None` where no aggregate may stand.
    aggregates: Option<Vec<Typed>>,
    /// Numbers the aliases.
    next: usize,
    /// How many more nested queries the statement may have.
    queries: usize,
    /// The depth of nesting of the current query.
    level: usize,
    /// Whether the current statement may fail during evaluation.
    fallible: bool,
}

fn is_join(from: &From) -> bool {
    matches!(from, From::Join { .. })
}

pub fn case(u: &mut Unstructured<'_>) -> Case {
    let mut draw = Draw(u);
    let wild = draw.chance(1, 5);
    let reopen = draw.chance(1, 20);
    let mut generator = Generator {
        draw,
        wild,
        tables: Vec::new(),
        indexes: Vec::new(),
        views: Vec::new(),
        viewed: BTreeSet::new(),
        rows: BTreeMap::new(),
        stored: Vec::new(),
        saved: Saved::default(),
        nested_join: false,
        natural_view: false,
        renamed: 0,
        commons: Vec::new(),
        scopes: Vec::new(),
        aggregates: None,
        next: 0,
        queries: 0,
        level: 0,
        fallible: false,
    };
    let steps = generator.steps();
    Case { wild, reopen, steps }
}

impl Generator<'_, '_> {
    fn steps(&mut self) -> Vec<Step> {
        let mut steps = Vec::new();
        for position in 0..=self.draw.below(3) {
            let table = self.table(position);
            steps.push(Step::Table(table.clone()));
            self.tables.push(table);
        }
        // Half of the indexes exist before the rows, and the others are built from existing rows.
        let count = self.draw.below(5);
        for number in 0..count {
            if number * 2 < count
                && let Some(index) = self.index()
            {
                steps.push(Step::Index(index));
            }
        }
        for position in 0..self.tables.len() {
            let related = usize::from(!self.tables[position].foreign_keys.is_empty());
            let count = if self.draw.chance(1, 12) { 10 } else { 1 + related + self.draw.below(3) };
            for _ in 0..count {
                steps.push(self.fill(position));
            }
        }
        for number in 0..count {
            if number * 2 >= count
                && let Some(index) = self.index()
            {
                steps.push(Step::Index(index));
            }
        }
        for number in 0..self.draw.below(3) {
            self.begin();
            let types = self.types();
            let (query, shapes) = self.query(&types);
            // Every use of a view that can fail could fail as well.
            if !self.fallible {
                let name = format!("v{number}");
                self.views.push((name.clone(), shapes));
                let mut view = Step::View(name, query);
                view.walk(&mut |part| match part {
                    Part::From(From::Table { name, .. }) => drop(self.viewed.insert(name.clone())),
                    Part::From(From::Join { right, on, .. }) => {
                        self.nested_join |= is_join(right);
                        self.natural_view |= matches!(on, On::Natural);
                    }
                    Part::Select(select) => {
                        self.nested_join |= select.from.len() > 1 && select.from.iter().any(is_join);
                    }
                    _ => {}
                });
                steps.push(view);
            }
        }
        let related = self.tables.iter().any(|table| !table.foreign_keys.is_empty());
        let most = 30 + self.draw.below(30);
        // When the input ends, the case ends too.
        while steps.len() < most && !self.draw.0.is_empty() {
            self.begin();
            if self.draw.chance(1, 16)
                && let Some(change) = self.change()
            {
                steps.extend(change);
                continue;
            }
            // Most transactions have a savepoint, and several statements around it.
            if self.draw.chance(1, if self.saved.is_open() { 4 } else { 10 }) {
                steps.push(self.control());
                continue;
            }
            steps.push(match self.draw.below(12) {
                0 | 1 => self.write(),
                2 if related || self.saved.is_open() => self.write(),
                2..=4 => {
                    let parts = self.parts();
                    Step::Parts(Checked { statement: parts, fallible: self.fallible })
                }
                5 | 6 if let Some(query) = self.sorted() => {
                    Step::Query(Checked { statement: query, fallible: self.fallible })
                }
                _ => {
                    let types = self.types();
                    let (query, _) = self.query(&types);
                    Step::Query(Checked { statement: query, fallible: self.fallible })
                }
            });
        }
        steps
    }

    /// Changes the schema, inside a transaction or not.
    fn change(&mut self) -> Option<Vec<Step>> {
        match self.draw.below(8) {
            0 | 1 => Some(vec![Step::Index(self.index()?)]),
            2 if !self.indexes.is_empty() => {
                let index = self.indexes.swap_remove(self.draw.below(self.indexes.len()));
                Some(vec![Step::DropIndex(index.name)])
            }
            3 if self.tables.len() < 5 => {
                let position = self.tables.len();
                let mut table = self.table(position);
                // The twin of an earlier table may lack the key that another foreign key would refer to.
                table.foreign_keys.retain(|key| key.parent == table.name);
                self.tables.push(table.clone());
                Some(vec![Step::Table(table), self.fill(position)])
            }
            _ => {
                let alter = self.alter()?;
                alter.apply(&mut self.tables, &mut self.indexes);
                Some(vec![Step::Alter(alter)])
            }
        }
    }

    /// Resets the state of the previous statement.
    fn begin(&mut self) {
        self.scopes.clear();
        self.commons.clear();
        self.aggregates = None;
        (self.next, self.level, self.queries, self.fallible) = (0, 0, 5, false);
    }

    fn types(&mut self) -> Vec<DataType> {
        (0..=self.draw.below(3)).map(|_| self.draw.choose(&TYPES)).collect()
    }

    fn alias(&mut self) -> String {
        self.next += 1;
        format!("t{}", self.next)
    }
}
