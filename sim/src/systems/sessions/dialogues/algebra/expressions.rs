//! Numbers and conditions in three-valued logic, with subqueries.

use std::cmp::Ordering;

use super::order::Order;
use super::tables;
use super::tree::{Alias, Expression, Generator, Node, column};
use crate::systems::sessions::dialogues::rows::{Row, Value, literal};

/// SQL with `@` and `#` for the operands, and its meaning.
type Operator = (&'static str, fn(Value, Value) -> Value);

pub const AND: Operator = ("(@ AND #)", and);
const OR: Operator = ("(@ OR #)", or);
const EQUAL: Operator = ("@ = #", equal);

const COMPARISONS: [Operator; 6] = [
    EQUAL,
    ("@ <> #", |a, b| not(equal(a, b))),
    ("@ < #", |a, b| compare(a, b, Ordering::is_lt)),
    ("@ <= #", |a, b| compare(a, b, Ordering::is_le)),
    ("@ > #", |a, b| compare(a, b, Ordering::is_gt)),
    ("@ >= #", |a, b| compare(a, b, Ordering::is_ge)),
];

const OTHER_EQUALITIES: [Operator; 3] = [
    ("@::text = #::text", equal),
    ("(@ IS NOT DISTINCT FROM #)", |a, b| Some(i64::from(a == b))),
    ("@ + 1 = #", |a, b| equal(Some(a? + 1), b)),
];

const ARITHMETIC: [Operator; 6] = [
    ("(@ + #)", |a, b| Some(a? + b?)),
    ("(@ - #)", |a, b| Some(a? - b?)),
    ("(@ % nullif(#, 0))", |a, b| a?.checked_rem(b?)),
    ("coalesce(@, #)", Option::or),
    ("greatest(@, #)", Ord::max),
    ("nullif(@, #)", |a, b| if a == b { None } else { a }),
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

fn and(a: Value, b: Value) -> Value {
    if a == Some(0) || b == Some(0) { Some(0) } else { a.and(b) }
}

fn or(a: Value, b: Value) -> Value {
    not(and(not(a), not(b)))
}

/// Evaluates both operands, so that the work counts whichever of them the database begins with.
pub fn binary((template, apply): Operator, a: Expression, b: Expression) -> Expression {
    let sql = template.replace('@', &a.sql).replace('#', &b.sql);
    Expression::new(sql, move |bindings| apply(a.value(bindings), b.value(bindings)))
}

impl Generator<'_> {
    pub fn column_of(&mut self, alias: Alias) -> Expression {
        column(alias, self.scene.below(3))
    }

    /// A constant, or a column of any alias.
    pub fn operand(&mut self, scope: &[Alias]) -> Expression {
        if scope.is_empty() || self.scene.one_in(3) {
            let constant = tables::value(self.scene, 10);
            return Expression::new(literal(constant), move |_| constant);
        }
        let alias = self.scene.choose(scope);
        self.column_of(alias)
    }

    /// Most often a column of `alias`.
    fn number(&mut self, scope: &[Alias], alias: Alias) -> Expression {
        let own = self.column_of(alias);
        match self.scene.below(16) {
            0 | 1 => binary(self.scene.choose(&ARITHMETIC), own, self.operand(scope)),
            2 => self.operand(scope),
            3 => {
                let when = self.predicate(scope, alias);
                let other = self.operand(scope);
                let sql = format!("CASE {} WHEN true THEN {} WHEN false THEN {} END", when.sql, own.sql, other.sql);
                Expression::new(sql, move |bindings| match when.value(bindings)? {
                    1 => own.value(bindings),
                    _ => other.value(bindings),
                })
            }
            4 | 5 if self.operators_left > 0 => self.scalar_subquery(scope),
            _ => own,
        }
    }

    /// A select list, with one item for each of `aliases`.
    pub fn projection(&mut self, scope: &[Alias], aliases: [Alias; 3]) -> Node<Row> {
        let items = aliases.map(|alias| self.number(scope, alias));
        let sql = format!("{}, {}, {}", items[0].sql, items[1].sql, items[2].sql);
        Node::new(sql, move |bindings| items.each_ref().map(|item| item.value(bindings)))
    }

    pub fn equality(&mut self, left: Alias, right: Alias) -> Expression {
        let operator = if self.scene.one_in(5) { self.scene.choose(&OTHER_EQUALITIES) } else { EQUAL };
        binary(operator, self.column_of(left), self.column_of(right))
    }

    /// A condition that is mostly about `alias`.
    pub fn condition(&mut self, scope: &[Alias], alias: Alias) -> Expression {
        let first = self.predicate(scope, alias);
        let other = self.scene.choose(scope);
        match self.scene.below(10) {
            0 => binary(AND, first, self.predicate(scope, alias)),
            1 | 2 => binary(OR, first, self.predicate(scope, other)),
            3 => {
                // The optimizer factors out what the branches share, and derives filters from the rest.
                let second =
                    if self.scene.one_in(2) { first.spelled(first.sql.clone()) } else { self.predicate(scope, alias) };
                let [a, b] = [first, second].map(|branch| binary(AND, branch, self.predicate(scope, other)));
                binary(OR, a, b)
            }
            4 => {
                let inner = binary(self.scene.choose(&[AND, OR]), first, self.predicate(scope, other));
                self.maybe_negated(inner)
            }
            _ => first,
        }
    }

    fn maybe_negated(&mut self, inner: Expression) -> Expression {
        if self.scene.one_in(2) {
            return inner;
        }
        Expression::new(format!("NOT {}", inner.sql), move |bindings| not(inner.value(bindings)))
    }

    fn predicate(&mut self, scope: &[Alias], alias: Alias) -> Expression {
        let own = self.column_of(alias);
        let predicate = match self.scene.below(10) {
            0 => Expression::new(format!("{} IS NULL", own.sql), move |bindings| {
                Some(i64::from(own.value(bindings).is_none()))
            }),
            1 => {
                let list = [(); 3].map(|()| self.operand(scope));
                let sql = format!("{} IN ({}, {}, {})", own.sql, list[0].sql, list[1].sql, list[2].sql);
                Expression::new(sql, move |bindings| {
                    list.iter().map(|item| equal(own.value(bindings), item.value(bindings))).fold(Some(0), or)
                })
            }
            2..6 if self.operators_left > 0 => self.quantified_subquery(scope, alias),
            _ => binary(self.scene.choose(&COMPARISONS), self.number(scope, alias), self.operand(scope)),
        };
        self.maybe_negated(predicate)
    }

    /// EXISTS, IN, ANY or ALL.
    fn quantified_subquery(&mut self, scope: &[Alias], outer: Alias) -> Expression {
        self.operators_left -= 1;
        let (alias, input) = self.filtered(scope);
        let [a, b] = [(); 2].map(|()| self.column_of(outer));
        let [x, y] = [(); 2].map(|()| self.column_of(alias));
        let query = format!("(SELECT {} FROM {})", x.sql, input.sql);
        let comparison = self.scene.choose(&COMPARISONS);
        let quantified = |word: &str| comparison.0.replace('@', &a.sql).replace('#', &format!("{word} {query}"));
        let (sql, test, needs_all) = match self.scene.below(9) {
            0..3 => (format!("EXISTS {query}"), Expression::new("true".into(), |_| Some(1)), false),
            3 | 4 => (format!("{} IN {query}", a.sql), binary(EQUAL, a, x), false),
            5 => (format!("{} NOT IN {query}", a.sql), binary(COMPARISONS[1], a, x), true),
            6 => (quantified("ANY"), binary(comparison, a, x), false),
            7 => (quantified("ALL"), binary(comparison, a, x), true),
            _ => {
                let sql = format!("({}, {}) IN (SELECT {}, {} FROM {})", a.sql, b.sql, x.sql, y.sql, input.sql);
                (sql, binary(AND, binary(EQUAL, a, x), binary(EQUAL, b, y)), false)
            }
        };
        Expression::new(sql, move |bindings| {
            let truths = input.rows(bindings).into_iter().map(|row| test.value(bindings.bind(alias, row)));
            if needs_all { truths.fold(Some(1), and) } else { truths.fold(Some(0), or) }
        })
    }

    fn scalar_subquery(&mut self, scope: &[Alias]) -> Expression {
        self.operators_left -= 1;
        let (alias, input) = self.filtered(scope);
        if self.scene.one_in(3) {
            let order = Order::total(self.scene);
            let sql = format!("(SELECT s{alias}.c FROM {} ORDER BY {} LIMIT 1)", input.sql, order.sql(alias));
            return Expression::new(sql, move |bindings| {
                input.rows(bindings).into_iter().min_by(|a, b| order.compare(a, b))?[2]
            });
        }
        let aggregate = self.aggregate(scope, alias, "");
        Expression::new(format!("(SELECT {} FROM {})", aggregate.sql, input.sql), move |bindings| {
            let rows = input.rows(bindings);
            aggregate.of(&rows, bindings)
        })
    }
}
