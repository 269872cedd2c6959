//! Conditions in three-valued logic.

use std::cmp::Ordering;

use super::expressions::{Operator, binary, list};
use super::tree::{Alias, Expression, Generator};
use crate::systems::sessions::dialogues::rows::Value;

pub const AND: Operator = ("(@ AND #)", and);
const OR: Operator = ("(@ OR #)", or);
pub const EQUAL: Operator = ("@ = #", equal);
pub const UNEQUAL: Operator = ("@ <> #", |a, b| not(equal(a, b)));
pub const LESS: Operator = ("@ < #", |a, b| compare(a, b, Ordering::is_lt));
const AT_MOST: Operator = ("@ <= #", |a, b| compare(a, b, Ordering::is_le));
const GREATER: Operator = ("@ > #", |a, b| compare(a, b, Ordering::is_gt));
const AT_LEAST: Operator = ("@ >= #", |a, b| compare(a, b, Ordering::is_ge));
const SAME: Operator = ("(@ IS NOT DISTINCT FROM #)", |a, b| Some(i64::from(a == b)));

pub const COMPARISONS: [Operator; 6] = [EQUAL, UNEQUAL, LESS, AT_MOST, GREATER, AT_LEAST];

type Test = (&'static str, fn(Value) -> Value);

const NOT: Test = ("NOT @", not);
const IS_NULL: Test = ("(@) IS NULL", |value| Some(i64::from(value.is_none())));
const TRUTH_TESTS: [Test; 5] = [
    IS_NULL,
    ("(@) IS TRUE", |truth| truth.or(Some(0))),
    ("(@) IS NOT TRUE", |truth| not(truth).or(Some(1))),
    ("(@) IS NOT FALSE", |truth| truth.or(Some(1))),
    ("coalesce(@, true)", |truth| truth.or(Some(1))),
];

/// Equal values can have different texts, as 1.0 and 1.00 do. No cache may take one for the other.
const KEEPS_ITS_TEXT: Test = ("(SELECT @::text) = @::text", |value| value.map(|_| 1));

type Pattern = (&'static str, fn(&str) -> bool);

const PATTERNS: [Pattern; 6] = [
    ("LIKE '%1'", |text| text.ends_with('1')),
    ("LIKE 'k5%'", |text| text.starts_with("k5")),
    ("ILIKE 'K50%'", |text| text.starts_with("k50")),
    ("LIKE 'k5%5'", |text| text.strip_prefix("k5").is_some_and(|rest| rest.ends_with('5'))),
    ("LIKE '%00%00%'", |text| text.matches("00").count() >= 2),
    ("NOT LIKE '%0_'", |text| text.chars().nth_back(1) != Some('0')),
];

fn compare(a: Value, b: Value, holds: fn(Ordering) -> bool) -> Value {
    Some(i64::from(holds(a?.cmp(&b?))))
}

fn equal(a: Value, b: Value) -> Value {
    compare(a, b, Ordering::is_eq)
}

fn not(value: Value) -> Value {
    value.map(|truth| 1 - truth)
}

pub fn and(a: Value, b: Value) -> Value {
    if a == Some(0) || b == Some(0) { Some(0) } else { a.and(b) }
}

pub fn or(a: Value, b: Value) -> Value {
    not(and(not(a), not(b)))
}

fn tested((template, test): Test, operand: Expression) -> Expression {
    Expression::new(operand.within(template).sql, move |bindings| test(operand.value(bindings)))
}

pub fn always() -> Expression {
    Expression::new("true".into(), |_| Some(1))
}

impl Generator<'_> {
    pub fn equality(&mut self, left: Alias, right: Alias) -> Expression {
        let [a, b] = [left, right].map(|alias| {
            let own = self.column_of(alias);
            self.computed(&[alias], own)
        });
        binary(if self.scene.one_in(12) { SAME } else { EQUAL }, a, b)
    }

    /// Ties the rows of `alias` to an outer row.
    pub fn correlation(&mut self, scope: &[Alias], alias: Alias) -> Expression {
        let outer = self.scene.choose(scope);
        if self.scene.one_in(2) {
            return self.equality(alias, outer);
        }
        binary(self.scene.choose(&COMPARISONS), self.column_of(alias), self.column_of(outer))
    }

    /// A condition that is mostly about `alias`.
    pub fn condition(&mut self, scope: &[Alias], alias: Alias) -> Expression {
        let first = self.predicate(scope, alias);
        let other = self.scene.choose(scope);
        match self.scene.below(12) {
            0 | 1 => binary(AND, first, self.predicate(scope, alias)),
            2 => binary(OR, first, self.predicate(scope, other)),
            3 => {
                // The optimizer factors out what the branches share, and derives filters from the rest.
                let second = if self.scene.one_in(2) { first.clone() } else { self.predicate(scope, alias) };
                let [a, b] = [first, second].map(|branch| {
                    if self.scene.one_in(5) { branch } else { binary(AND, branch, self.predicate(scope, other)) }
                });
                binary(OR, a, b)
            }
            4 => {
                let inner = binary(self.scene.choose(&[AND, OR]), first, self.condition(scope, other));
                self.maybe_tested(inner)
            }
            _ => first,
        }
    }

    pub fn maybe_tested(&mut self, inner: Expression) -> Expression {
        match self.scene.below(12) {
            0..3 => tested(NOT, inner),
            3 => tested(self.scene.choose(&TRUTH_TESTS), inner),
            _ => inner,
        }
    }

    /// A condition on one column that an index can serve.
    pub fn key_range(&mut self, outer: &[Alias], own: Expression) -> Expression {
        let first = self.operand(outer);
        let first = self.maybe_trapped(first);
        match self.scene.below(12) {
            0 => tested(IS_NULL, own),
            1 | 2 => {
                let items = list([first, self.operand(outer), self.operand(outer)]);
                let test = items.within(self.scene.choose(&["IN (@)", "IN (@)", "= ANY (ARRAY[@])"]));
                Expression::new(format!("{} {}", own.sql, test.sql), move |bindings| {
                    items.value(bindings).into_iter().map(|item| equal(own.value(bindings), item)).fold(Some(0), or)
                })
            }
            3 => {
                let high = self.operand(outer);
                let sql = format!("{} BETWEEN {} AND {}", own.sql, first.sql, high.sql);
                binary(AND, binary(AT_LEAST, own.clone(), first), binary(AT_MOST, own, high)).spelled(sql)
            }
            4..7 => {
                let operator = self.scene.choose(&[AND, OR, OR]);
                binary(operator, self.key_range(outer, own.clone()), self.key_range(outer, own))
            }
            7 | 8 => binary(EQUAL, own, first),
            10 if self.domain.encode == "@" => {
                // An integer key cannot hold this bound.
                let doubled = 2 * self.scene.below(6) as i64 - 3;
                let sql = format!("{}{}", doubled as f64 / 2.0, self.scene.choose(&["", "::float8"]));
                let own = Expression::new(own.sql.clone(), move |bindings| Some(2 * own.value(bindings)?));
                binary(self.scene.choose(&COMPARISONS), own, Expression::new(sql, move |_| Some(doubled)))
            }
            9 => binary(self.scene.choose(&COMPARISONS), first, own),
            _ => binary(self.scene.choose(&COMPARISONS), own, first),
        }
    }

    fn predicate(&mut self, scope: &[Alias], alias: Alias) -> Expression {
        let own = self.column_of(alias);
        let others: Vec<Alias> = scope.iter().copied().filter(|&other| other != alias).collect();
        let predicate = match self.scene.below(20) {
            0..6 if self.operators_left > 0 => self.quantified_subquery(scope, alias),
            6..13 => self.key_range(&others, own),
            13 => tested(IS_NULL, self.number(scope, alias)),
            14 => binary(SAME, own, self.operand(scope)),
            15 => {
                let second = self.column_of(alias);
                let [x, y] = [(); 2].map(|()| self.operand(&others));
                let sql = format!("({}, {}) >= ({}, {})", own.sql, second.sql, x.sql, y.sql);
                let of_tie = binary(AND, binary(EQUAL, own.clone(), x.clone()), binary(AT_LEAST, second, y));
                binary(OR, binary(GREATER, own, x), of_tie).spelled(sql)
            }
            16..19 if self.domain.widest() == "text" => {
                let (pattern, matches) = self.scene.choose(&PATTERNS);
                let text = self.domain.text;
                Expression::new(format!("{} {pattern}", own.sql), move |bindings| {
                    Some(i64::from(matches(&text(own.value(bindings)?))))
                })
            }
            16 if ["numeric", "float8"].contains(&self.domain.widest()) => tested(KEEPS_ITS_TEXT, own),
            _ => binary(self.scene.choose(&COMPARISONS), self.number(scope, alias), self.operand(scope)),
        };
        self.maybe_tested(predicate)
    }
}
