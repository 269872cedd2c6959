//! Conditions in three-valued logic.

use std::cmp::Ordering;

use super::expressions::{Operator, binary};
use super::tree::{Alias, Expression, Generator};
use crate::dialogues::rows::Value;

pub const AND: Operator = ("(@ AND #)", and);
pub const OR: Operator = ("(@ OR #)", or);
pub const EQUAL: Operator = ("@ = #", equal);
pub const UNEQUAL: Operator = ("@ <> #", |a, b| not(equal(a, b)));
pub const LESS: Operator = ("@ < #", |a, b| compare(a, b, Ordering::is_lt));
const AT_MOST: Operator = ("@ <= #", |a, b| compare(a, b, Ordering::is_le));
const GREATER: Operator = ("@ > #", |a, b| compare(a, b, Ordering::is_gt));
const AT_LEAST: Operator = ("@ >= #", |a, b| compare(a, b, Ordering::is_ge));
const SAME: Operator = ("(@ IS NOT DISTINCT FROM #)", |a, b| Some(i64::from(a == b)));
const DIFFERENT: Operator = ("(@ IS DISTINCT FROM #)", |a, b| Some(i64::from(a != b)));

pub const COMPARISONS: [Operator; 6] = [EQUAL, UNEQUAL, LESS, AT_MOST, GREATER, AT_LEAST];

type Test = (&'static str, fn(Value) -> Value);

const NOT: Test = ("NOT @", not);
const IS_NULL: Test = ("(@) IS NULL", |value| Some(i64::from(value.is_none())));
const IS_NOT_NULL: Test = ("(@) IS NOT NULL", |value| Some(i64::from(value.is_some())));
const TRUTH_TESTS: [Test; 10] = [
    ("(@) IS UNKNOWN", IS_NULL.1),
    ("(@) IS NOT UNKNOWN", IS_NOT_NULL.1),
    ("(@) IS FALSE", |truth| not(truth).or(Some(0))),
    ("((@) = false)", not),
    ("CASE WHEN @ THEN false ELSE true END", |truth| not(truth).or(Some(1))),
    IS_NULL,
    ("(@) IS TRUE", |truth| truth.or(Some(0))),
    ("(@) IS NOT TRUE", |truth| not(truth).or(Some(1))),
    ("(@) IS NOT FALSE", |truth| truth.or(Some(1))),
    ("coalesce(@, true)", |truth| truth.or(Some(1))),
];

/// Equal values can have different texts, as 1.0 and 1.00 do. No cache may take one for the other.
const KEEPS_ITS_TEXT: Test = ("(SELECT @::text) = @::text", |value| value.map(|_| 1));

/// The binder would make a list of a bare ARRAY.
const IN_ARRAY: &str = "= ANY (coalesce(ARRAY[@]))";

/// Tests against a list, and whether they are negated.
const LISTS: [(&str, bool); 7] = [
    (IN_ARRAY, false),
    ("IN (@)", false),
    ("IN (@)", false),
    ("= ANY (ARRAY[@])", false),
    ("NOT IN (@)", true),
    ("NOT IN (@)", true),
    ("<> ALL (ARRAY[@])", true),
];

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

/// For SQL that has its negation within, as NOT IN does.
fn negated_if(is_negated: bool, condition: Expression) -> Expression {
    if is_negated { tested(("@", not), condition) } else { condition }
}

/// `template` has the list in place of `@`.
fn is_among(own: Expression, template: &str, items: Vec<Expression>) -> Expression {
    let texts: Vec<&str> = items.iter().map(|item| item.sql.as_str()).collect();
    Expression::new(format!("{} {}", own.sql, template.replace('@', &texts.join(", "))), move |bindings| {
        items.iter().map(|item| equal(own.value(bindings), item.value(bindings))).fold(Some(0), or)
    })
}

impl Generator<'_> {
    pub fn truth_constant(&mut self) -> Expression {
        let (sql, truth) = self.scene.choose(&[("true", Some(1)), ("false", Some(0)), ("NULL::boolean", None)]);
        Expression::new(sql.into(), move |_| truth)
    }

    /// A short condition on one column.
    pub fn column_test(&mut self, outer: &[Alias], alias: Alias) -> Expression {
        let own = self.column_of(alias);
        let own = self.computed(outer, own);
        let test = match self.scene.below(10) {
            0 => tested(self.scene.choose(&[IS_NULL, IS_NOT_NULL]), own),
            1 => binary(self.scene.choose(&[SAME, DIFFERENT]), own, self.operand(outer)),
            2 => return binary(EQUAL, own, self.operand(outer)),
            3 => self.row_comparison(outer, alias),
            // The list can hold although a column in it is NULL.
            4 => is_among(own, "IN (@)", vec![self.column_of(alias), self.column_of(alias), self.operand(outer)]),
            _ => self.key_range(outer, own),
        };
        self.maybe_tested(test)
    }

    /// AND, OR and NOT over three short conditions, so that these repeat.
    pub fn formula(&mut self, outer: &[Alias], aliases: &[Alias]) -> Expression {
        let atoms = [(); 3].map(|()| {
            let [first, second] = [(); 2].map(|()| self.scene.choose(aliases));
            match self.scene.below(10) {
                0 => self.truth_constant(),
                1 | 2 => self.comparison(first, second),
                3..7 => binary(self.scene.choose(&COMPARISONS), self.column_of(first), self.operand(outer)),
                _ => self.column_test(outer, first),
            }
        });
        let [top, below] = self.scene.choose(&[[OR, AND], [OR, AND], [AND, OR], [AND, AND], [OR, OR]]);
        let branches = (0..self.scene.choose(&[2, 2, 2, 3])).map(|number| {
            let first = atoms[number].clone();
            if self.scene.one_in(3) {
                return first;
            }
            let second = atoms[(number + 1 + self.scene.below(2)) % 3].clone();
            binary(below, first, self.maybe_tested(second))
        });
        let mut branches: Vec<Expression> = branches.collect();
        if self.scene.one_in(16) {
            // A long chain is cut into groups. These branches differ, and hardly decide anything.
            for far in 30..45 + self.scene.below(3) as i64 {
                let filler = binary(
                    if top.0 == OR.0 { SAME } else { DIFFERENT },
                    self.column_of(aliases[0]),
                    self.constant(Some(far)),
                );
                branches.insert(self.scene.below(branches.len() + 1), filler);
            }
        }
        let texts: Vec<&str> = branches.iter().map(|branch| branch.sql.as_str()).collect();
        let sql = format!("({})", texts.join(if top.0 == OR.0 { " OR " } else { " AND " }));
        let whole = branches.into_iter().reduce(|a, b| binary(top, a, b)).expect("there are branches").spelled(sql);
        self.maybe_tested(whole)
    }

    pub fn comparison(&mut self, left: Alias, right: Alias) -> Expression {
        binary(self.scene.choose(&COMPARISONS), self.column_of(left), self.column_of(right))
    }

    /// Restricts a column to one value, which is mostly `sought`, or to a list with it.
    pub fn point(&mut self, outer: &[Alias], own: Expression, sought: Value) -> Expression {
        if sought.is_none() {
            return tested(IS_NULL, own);
        }
        let value = if outer.is_empty() || self.scene.one_in(2) { self.constant(sought) } else { self.operand(outer) };
        let value = self.maybe_trapped(value);
        match self.scene.below(8) {
            0 | 1 => is_among(own, "IN (@)", vec![value, self.operand(outer)]),
            2 => is_among(own, IN_ARRAY, vec![value, self.operand(outer)]),
            3 => binary(OR, binary(EQUAL, own.clone(), value), tested(IS_NULL, own)),
            _ => binary(EQUAL, own, value),
        }
    }

    /// Compares two columns with two values, as rows.
    fn row_comparison(&mut self, outer: &[Alias], alias: Alias) -> Expression {
        let [a, b] = [(); 2].map(|()| self.column_of(alias));
        let [x, y] = [(); 2].map(|()| self.operand(outer));
        if self.scene.one_in(4) {
            let (words, is_negated) = self.scene.choose(&[("IN", false), ("NOT IN", true)]);
            let sql = format!("({0}, {1}) {words} (({2}, {3}), ({3}, {2}))", a.sql, b.sql, x.sql, y.sql);
            let [first, second] = [[x.clone(), y.clone()], [y, x]]
                .map(|[x, y]| binary(AND, binary(EQUAL, a.clone(), x), binary(EQUAL, b.clone(), y)));
            return negated_if(is_negated, binary(OR, first, second).spelled(sql));
        }
        let (whole, of_first) = self.scene.choose(&[
            (LESS, LESS),
            (AT_MOST, LESS),
            (GREATER, GREATER),
            (AT_LEAST, GREATER),
            (UNEQUAL, UNEQUAL),
        ]);
        let right = format!("({}{}, {})", self.scene.choose(&["", "", "SELECT "]), x.sql, y.sql);
        let sql = whole.0.replace('@', &format!("({}, {})", a.sql, b.sql)).replace('#', &right);
        let is_tied = if whole.0 == UNEQUAL.0 { always() } else { binary(EQUAL, a.clone(), x.clone()) };
        binary(OR, binary(of_first, a, x), binary(AND, is_tied, binary(whole, b, y))).spelled(sql)
    }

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
        self.comparison(alias, outer)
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
        match self.scene.below(14) {
            0..3 => tested(NOT, inner),
            3 | 4 => tested(self.scene.choose(&TRUTH_TESTS), inner),
            _ => inner,
        }
    }

    /// A condition on one column that an index can serve.
    pub fn key_range(&mut self, outer: &[Alias], own: Expression) -> Expression {
        let first = self.operand(outer);
        let first = self.computed(outer, first);
        match self.scene.below(16) {
            0 => tested(self.scene.choose(&[IS_NULL, IS_NULL, IS_NOT_NULL]), own),
            1 | 2 => {
                let mut items = vec![first];
                items.extend((0..self.scene.below(4)).map(|_| self.operand(outer)));
                let (template, is_negated) = self.scene.choose(&LISTS);
                negated_if(is_negated, is_among(own, template, items))
            }
            3 | 4 => {
                let high = self.operand(outer);
                let is_negated = self.scene.one_in(3);
                let words = if is_negated { "NOT BETWEEN" } else { "BETWEEN" };
                let sql = format!("{} {words} {} AND {}", own.sql, first.sql, high.sql);
                let between = binary(AND, binary(AT_LEAST, own.clone(), first), binary(AT_MOST, own, high));
                negated_if(is_negated, between.spelled(sql))
            }
            11 | 12 => {
                // Two bounds that just meet, or just contradict each other.
                let second = if self.scene.one_in(2) { first.clone() } else { self.operand(outer) };
                let [a, b] = [first, second].map(|bound| binary(self.scene.choose(&COMPARISONS), own.clone(), bound));
                binary(AND, a, b)
            }
            5 | 6 => {
                let operator = self.scene.choose(&[AND, OR, OR, OR]);
                binary(operator, self.key_range(outer, own.clone()), self.key_range(outer, own))
            }
            7 | 8 => binary(EQUAL, own, first),
            10 if !self.domain.halves.is_empty() => {
                // A key cannot hold this bound.
                let below = self.scene.below(5) as i64 - 2;
                let doubled = 2 * below + 1;
                let sql = self.scene.choose(self.domain.halves).replace('@', &(self.domain.text)(below));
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
            14 => binary(self.scene.choose(&[SAME, DIFFERENT]), own, self.operand(scope)),
            15 => self.row_comparison(&others, alias),
            16..19 if self.domain.widest() == "text" => {
                let (pattern, matches) = self.scene.choose(&PATTERNS);
                let text = self.domain.text;
                Expression::new(format!("{} {pattern}", own.sql), move |bindings| {
                    Some(i64::from(matches(&text(own.value(bindings)?))))
                })
            }
            16 if ["numeric", "float8"].contains(&self.domain.widest()) => tested(KEEPS_ITS_TEXT, own),
            19 if self.scene.one_in(2) => self.truth_constant(),
            _ => binary(self.scene.choose(&COMPARISONS), self.number(scope, alias), self.operand(scope)),
        };
        self.maybe_tested(predicate)
    }
}
