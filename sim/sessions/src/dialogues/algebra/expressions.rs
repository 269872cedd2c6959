//! Expressions whose values are numbers of the domain.

use super::Focus;
use super::tables::{self, SMALLEST};
use super::tree::{Alias, Expression, Generator, Node, WORK_PER_CALL, column};
use crate::dialogues::rows::{Row, Value};

/// SQL with `@` and `#` for the operands, and its meaning.
pub type Operator = (&'static str, fn(Value, Value) -> Value);

pub const ADD: Operator = ("(@ + #)", |a, b| Some(a? + b?));
const SUBTRACT: Operator = ("(@ - #)", |a, b| Some(a? - b?));

const OF_INTEGERS: [Operator; 5] = [
    ADD,
    SUBTRACT,
    ("(@ * (# % 3))", |a, b| Some(a? * (b? % 3))),
    ("(@ % nullif(#, 0))", |a, b| a?.checked_rem(b?)),
    ("CASE WHEN # <> 0 THEN @ / # END", |a, b| a?.checked_div(b?)),
];

const OF_ANY_TYPE: [Operator; 5] = [
    ("coalesce(#, @)", |a, b| b.or(a)),
    ("CASE # WHEN @ THEN NULL ELSE @ END", |a, b| a.filter(|_| a != b)),
    ("coalesce(@, #)", Option::or),
    ("greatest(@, #)", Ord::max),
    ("nullif(@, #)", |a, b| a.filter(|_| a != b)),
];

/// A setting with its values in the two sessions, and an integer that is 0 in the first session and 1 in the second.
pub type SessionSetting = (&'static str, [&'static str; 2], &'static str);

pub const SESSION_SETTINGS: [SessionSetting; 4] = [
    ("timezone", ["UTC", "Europe/Berlin"], "extract(hour FROM timestamptz '2000-01-01 00:00+00')::int"),
    ("timezone", ["UTC", "Europe/Berlin"], "(timestamptz '2000-01-01 00:00' < timestamptz '2000-01-01 00:00+00')::int"),
    ("bytea_output", ["hex", "escape"], "('a'::bytea::text = 'a')::int"),
    ("work_mem", ["64MB", "32MB"], "(current_setting('work_mem') = '32MB')::int"),
];

/// Evaluates both operands, so that the work counts whichever of them the database begins with.
pub fn binary((template, apply): Operator, a: Expression, b: Expression) -> Expression {
    let sql = template.replace('@', &a.sql).replace('#', &b.sql);
    Expression::new(sql, move |bindings| apply(a.value(bindings), b.value(bindings)))
}

impl Generator<'_> {
    pub fn place(&mut self) -> usize {
        if self.scene.one_in(3) { self.favourite_place } else { self.scene.below(3) }
    }

    pub fn column_of(&mut self, alias: Alias) -> Expression {
        column(alias, self.place())
    }

    pub fn constant(&mut self, value: Value) -> Expression {
        Expression::new(self.domain.literal(self.scene, value), move |_| value)
    }

    pub fn session_value(&self) -> Expression {
        self.domain.encoded(&Expression::new(self.session_number.into(), |bindings| Some(bindings.session)))
    }

    /// A constant, a value of the session, or a column of any alias.
    pub fn operand(&mut self, scope: &[Alias]) -> Expression {
        if self.scene.one_in(40) {
            return self.session_value();
        }
        if scope.is_empty() || self.scene.one_in(scope.len() + 1) {
            let value = if self.scene.one_in(3) {
                self.favourite_value
            } else {
                tables::value(self.scene, self.focus.spread())
            };
            return self.constant(value);
        }
        let alias = self.scene.choose(scope);
        self.column_of(alias)
    }

    pub fn on_integers(&self, operator: Operator, a: &Expression, b: &Expression) -> Expression {
        self.domain.encoded(&binary(operator, self.domain.decoded(a), self.domain.decoded(b)))
    }

    /// The same value, perhaps behind a [trap](super::tree::Evaluation).
    pub fn maybe_trapped(&mut self, inner: Expression) -> Expression {
        if self.traps_left == 0 || !self.scene.one_in(3) {
            return inner;
        }
        self.traps_left -= 1;
        let sql = format!("CASE WHEN 1 / ({} - $4) < 2 THEN {} END", self.domain.decoded(&inner).sql, inner.sql);
        Expression::new(sql, move |bindings| {
            let value = inner.value(bindings);
            bindings.trapped.extend(value);
            value
        })
    }

    /// An expression that reads `own`, and often is nothing else.
    pub fn computed(&mut self, scope: &[Alias], own: Expression) -> Expression {
        if !self.scene.one_in(self.computing_odds) {
            return self.maybe_trapped(own);
        }
        let other = self.operand(scope);
        match self.scene.below(4) {
            0 if self.domain.is_linear => binary(self.scene.choose(&[ADD, SUBTRACT]), own, other),
            0 | 1 => {
                let operator = self.scene.choose(&OF_INTEGERS);
                self.on_integers(operator, &own, &other)
            }
            _ => binary(self.scene.choose(&OF_ANY_TYPE), own, other),
        }
    }

    /// Most often a column of `alias`.
    pub fn number(&mut self, scope: &[Alias], alias: Alias) -> Expression {
        let own = self.column_of(alias);
        if self.operators_left > 0 && self.scene.one_in(8) {
            return self.scalar_subquery(scope);
        }
        match self.scene.below(16 * self.computing_odds) {
            0..3 => self.operand(scope),
            3..7 => {
                let when = self.condition(scope, alias);
                let then = self.computed(scope, own);
                let otherwise = self.operand(scope);
                let (head, tail, has_else) =
                    self.scene.choose(&[("WHEN @", "ELSE", true), ("@ WHEN true", "WHEN false THEN", false)]);
                let sql = format!("CASE {} THEN {} {tail} {} END", when.within(head).sql, then.sql, otherwise.sql);
                Expression::new(sql, move |bindings| match when.value(bindings) {
                    Some(1) => then.value(bindings),
                    None if !has_else => None,
                    _ => otherwise.value(bindings),
                })
            }
            7 => {
                let sql = format!("look_up{}({}::{})", self.scene.id, own.sql, self.domain.widest());
                Expression::new(sql, move |bindings| {
                    bindings.spend(WORK_PER_CALL);
                    let bound = own.value(bindings)?;
                    let rows = bindings.tables[SMALLEST].rows.iter();
                    rows.filter(|row| row[2].is_some_and(|c| c <= bound)).filter_map(|row| row[1]).max()
                })
            }
            _ => self.computed(scope, own),
        }
    }

    /// A select list, with one item for each of `aliases`.
    pub fn projection(&mut self, scope: &[Alias], aliases: [Alias; 3]) -> Node<Row> {
        if self.scene.below(3) <= usize::from(self.focus == Focus::Rewrites) {
            return list([0, 1, 2].map(|place| column(aliases[place], place)));
        }
        list(aliases.map(|alias| self.number(scope, alias)))
    }

    /// An integer for LIMIT and the like: one of `choices`, or NULL. An outer row or a parameter may decide which.
    pub fn count(&mut self, scope: &[Alias], choices: &[i64]) -> Expression {
        let [first, second] = [(); 2].map(|()| self.scene.choose(choices));
        if scope.is_empty() || !self.scene.one_in(3) {
            return Expression::new(first.to_string(), move |_| Some(first));
        }
        let operand = self.operand(scope);
        let one = self.constant(Some(1));
        let sql = format!("CASE {} > {} WHEN true THEN {first} WHEN false THEN {second} END", operand.sql, one.sql);
        Expression::new(sql, move |bindings| Some(if operand.value(bindings)? > 1 { first } else { second }))
    }
}

pub fn list(items: [Expression; 3]) -> Node<Row> {
    let sql = format!("{}, {}, {}", items[0].sql, items[1].sql, items[2].sql);
    Node::new(sql, move |bindings| items.each_ref().map(|item| item.value(bindings)))
}
