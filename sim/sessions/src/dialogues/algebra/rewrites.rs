//! Small queries that aim at the rules of the optimizer.
//!
//! Most rules look at two things: a *consumer*, such as a filter, NOT IN or ORDER BY, and the *producer* below it, whose rows
//! may be sorted, unique, free of NULLs, or known to be none. So each consumer here gets any operator as its producer. Some
//! of these pairs allow the rule, and the others just miss one of its conditions.

use super::conditions::{AND, COMPARISONS, EQUAL, OR, UNEQUAL, and, or};
use super::expressions::{binary, list};
use super::relations::{Operator, projected};
use super::subqueries::exists;
use super::tables::{DOCUMENTS, SMALLEST};
use super::tree::{Alias, Expression, Generator, Relation, column, within};
use crate::scene::Scene;

/// The root of a statement.
pub fn draw_consumer(scene: &mut Scene) -> Operator {
    match scene.below(36) {
        0..5 => |generator, scope| generator.pushdown(scope),
        5..8 => |generator, scope| generator.restriction(scope),
        8 => |generator, scope| generator.truth_values(scope),
        9..11 => |generator, scope| generator.membership(scope),
        11 => |generator, scope| generator.pruning(scope),
        12..15 => |generator, scope| generator.key_scan(scope).1.within("SELECT * FROM @"),
        15..17 => |generator, scope| generator.semijoin(scope),
        17..19 => |generator, scope| generator.joins(scope),
        19 => |generator, scope| generator.extremes(scope),
        20 | 21 => |generator, scope| generator.decorrelation(scope),
        22 | 23 => |generator, scope| generator.key_union(scope),
        _ => draw_producer(scene),
    }
}

pub fn draw_producer(scene: &mut Scene) -> Operator {
    match scene.below(44) {
        0..10 => |generator, scope| generator.joins(scope),
        10 | 11 => |generator, scope| generator.join_using(scope),
        12..17 => |generator, scope| generator.group(scope),
        17..23 => |generator, scope| generator.set_operation(scope),
        23..27 => |generator, scope| generator.limit(scope),
        27..30 => |generator, scope| generator.select(scope),
        30 | 31 => |generator, scope| generator.sort(scope),
        32 | 33 => |generator, scope| generator.semijoin(scope),
        34 | 35 => |generator, scope| generator.with(scope),
        36 | 37 => |generator, scope| generator.detour(scope),
        38 => |generator, scope| generator.window(scope),
        39 => |generator, scope| generator.limit_with_ties(scope),
        40 => |generator, scope| generator.distinct_on(scope),
        41 => |generator, scope| generator.select_subquery(scope),
        42 => |generator, scope| generator.recursive(scope),
        _ => |generator, scope| generator.extremes(scope),
    }
}

/// Clauses that leave no row. The optimizer can tell that of most.
const NO_ROWS: [&str; 5] = ["WHERE false", "WHERE 1 = 0", "WHERE b = NULL", "WHERE c IS NULL AND c > #", "LIMIT 0"];

/// A scalar subquery that fails whenever it runs, because it returns the value twice.
fn with_surplus_row(value: Expression) -> Expression {
    Expression::new(value.within("(SELECT @ FROM generate_series(1, 2))").sql, move |bindings| {
        bindings.has_surplus_row = true;
        value.value(bindings)
    })
}

impl Generator<'_> {
    fn producer(&mut self, scope: &[Alias]) -> (Alias, Relation) {
        self.operators_left = self.operators_left.max(1);
        self.derived(scope)
    }

    fn stored_table(&mut self) -> (Alias, Relation) {
        let number = self.scene.below(DOCUMENTS);
        self.table(number)
    }

    /// An item of FROM without rows.
    pub fn nothing(&mut self) -> (Alias, Relation) {
        let (_, table) = self.stored_table();
        let clause = self.scene.choose(&NO_ROWS).replace('#', &self.constant(Some(0)).sql);
        self.aliased(&Relation::new(format!("SELECT * FROM {} {clause}", table.sql), |_| Vec::new()))
    }

    /// A table with conditions that fix the first columns of one of its keys, and may bound the next one.
    pub fn key_scan(&mut self, scope: &[Alias]) -> (Alias, Relation) {
        let number = self.scene.below(DOCUMENTS);
        let (alias, table) = self.table(number);
        let places = self.latest_order.places();
        let rows = &self.tables[number].rows;
        let sought = if rows.is_empty() { [None; 3] } else { self.scene.choose(rows) };
        let fixed = self.scene.choose(&[0, 0, 1, 1, 1, 2]);
        let mut conjuncts: Vec<Expression> =
            places[..fixed].iter().map(|&place| self.point(scope, column(alias, place), sought[place])).collect();
        self.favourite_value = sought[places[fixed]].or(self.favourite_value);
        for _ in 0..self.scene.choose(&[0, 1, 1, 2]) {
            let own = if self.tables[number].has_expression_index() && self.scene.one_in(2) {
                binary(("greatest(@, #)", Ord::max), column(alias, 1), column(alias, 2))
            } else {
                column(alias, places[fixed])
            };
            conjuncts.insert(self.scene.below(conjuncts.len() + 1), self.key_range(scope, own));
        }
        // After one value the next columns are sorted, but not after a list.
        if !self.scene.one_in(3) {
            self.latest_order.0.rotate_left(fixed);
        }
        (alias, table.filtered(alias, conjuncts))
    }

    /// An OR above a join, whose operands fit different keys of one table. Each row must come from exactly one scan, also if a value
    /// fails, or needs the session, which the workers of a parallel query lack.
    fn key_union(&mut self, scope: &[Alias]) -> Relation {
        let candidates = [(); 8].map(|()| {
            let number = self.scene.below(SMALLEST);
            (number, [(); 2].map(|()| self.tables[number].draw_key_column(self.scene)))
        });
        let (number, keys) = candidates.into_iter().find(|(_, [a, b])| a != b).unwrap_or(candidates[0]);
        let ((_, other), (alias, table)) = (self.table(SMALLEST), self.table(number));
        let [first, second] = keys.map(|key| {
            let value = self.fixed_value(scope);
            let operator = if self.scene.one_in(2) { EQUAL } else { self.scene.choose(&COMPARISONS) };
            let on_key = binary(operator, column(alias, key), value);
            let value = self.fixed_value(scope);
            let value = if self.scene.one_in(2) { with_surplus_row(value) } else { value };
            let further = binary(self.scene.choose(&COMPARISONS), self.column_of(alias), value);
            match self.scene.below(4) {
                0 => on_key,
                1 => binary(AND, on_key, further),
                _ => binary(AND, further, on_key),
            }
        });
        let joined = Relation::new(format!("{}, {}", table.sql, other.sql), move |bindings| {
            table.rows(bindings).repeat(other.rows(bindings).len())
        });
        joined.filtered(alias, vec![binary(OR, first, second)]).within(&format!("SELECT s{alias}.* FROM @"))
    }

    fn fixed_value(&mut self, scope: &[Alias]) -> Expression {
        let value = if self.scene.one_in(3) { self.session_value() } else { self.operand(scope) };
        self.maybe_trapped(value)
    }

    /// A filter that may or may not move into its producer.
    fn pushdown(&mut self, scope: &[Alias]) -> Relation {
        // Traps show a move only if they are in the filter.
        let traps = std::mem::take(&mut self.traps_left);
        let (alias, input) = self.producer(scope);
        self.traps_left = traps;
        let conjuncts = (0..self.scene.choose(&[1, 1, 2])).map(|_| self.column_test(scope, alias)).collect();
        input.filtered(alias, conjuncts).within("SELECT * FROM @")
    }

    /// A filter to fold, normalize and factor.
    fn restriction(&mut self, scope: &[Alias]) -> Relation {
        let (alias, table) = self.stored_table();
        table.filtered(alias, vec![self.formula(scope, &[alias])]).within("SELECT * FROM @")
    }

    /// Unlike a filter, a select list tells false from NULL.
    fn truth_values(&mut self, scope: &[Alias]) -> Relation {
        let (alias, table) = self.stored_table();
        let inner = within(scope, alias);
        let items =
            [self.formula(scope, &[alias]), self.condition(&inner, alias), self.quantified_subquery(&inner, alias)];
        projected(list(items.map(|truth| self.domain.encoded(&truth.within("(@)::int")))), alias, table)
    }

    /// IN can be an inner join if the subquery is unique, and NOT IN an antijoin if no side has NULLs.
    fn membership(&mut self, scope: &[Alias]) -> Relation {
        let (keyed, table) = self.stored_table();
        let key = column(keyed, self.latest_order.places()[0]);
        let (produced, input) = if self.scene.one_in(3) {
            let joins = self.joins(scope);
            self.aliased(&joins)
        } else {
            self.producer(scope)
        };
        let mut sides = [(keyed, table, key), (produced, input, self.column_of(produced))];
        if self.scene.one_in(3) {
            sides.reverse();
        }
        let [(outer, left, sought), (inner, right, item)] = sides;
        let is_negated = !self.scene.one_in(3);
        let operator = if is_negated { "NOT IN" } else { "IN" };
        let sql = format!("{} {operator} (SELECT {} FROM {})", sought.sql, item.sql, right.sql);
        let comparison = binary(if is_negated { UNEQUAL } else { EQUAL }, sought, item);
        let test = Expression::new(sql, move |bindings| {
            let truths = right.rows(bindings).into_iter().map(|row| comparison.value(bindings.bind(inner, row)));
            if is_negated { truths.fold(Some(1), and) } else { truths.fold(Some(0), or) }
        });
        // A NULL makes NOT IN reject all rows. As a count, that result is not taken for dull.
        self.counted(outer, left.filtered(outer, vec![test]))
    }

    /// EXISTS of a query that reads the outer row at any depth. Only from some places can that move into a semijoin.
    fn decorrelation(&mut self, scope: &[Alias]) -> Relation {
        let (outer, table) = self.stored_table();
        let inner = within(scope, outer);
        let query = if self.scene.one_in(2) { self.joins(&inner) } else { draw_producer(self.scene)(self, &inner) };
        let test = self.maybe_tested(exists(query));
        let kept = table.clone().filtered(outer, vec![test]).within("SELECT * FROM @");
        Relation::new(kept.sql.clone(), move |bindings| {
            let rows = kept.rows(bindings);
            bindings.is_trivial |= rows.len() == table.rows(bindings).len();
            rows
        })
    }

    /// Reads one column of its producer, or none.
    fn pruning(&mut self, scope: &[Alias]) -> Relation {
        let (alias, input) = self.producer(scope);
        self.counted(alias, input)
    }

    fn counted(&mut self, alias: Alias, input: Relation) -> Relation {
        let item = if self.scene.one_in(3) { self.constant(Some(1)) } else { self.column_of(alias) };
        let count = self.domain.encode.replace('@', "count(*)");
        Relation::new(format!("SELECT {count}, min({0}), max({0}) FROM {1}", item.sql, input.sql), move |bindings| {
            let rows = input.rows(bindings);
            let values: Vec<i64> = rows.iter().filter_map(|&row| item.value(bindings.bind(alias, row))).collect();
            vec![[Some(rows.len() as i64), values.iter().copied().min(), values.iter().copied().max()]]
        })
    }

    /// MIN and MAX alone, which the ends of indexes can answer.
    fn extremes(&mut self, scope: &[Alias]) -> Relation {
        let (alias, input) = self.key_scan(scope);
        let calls = [(); 3].map(|()| {
            let place = if self.scene.one_in(8) { self.place() } else { self.latest_order.places()[0] };
            self.extreme(scope, alias, place)
        });
        let items = calls.each_ref().map(|call| call.sql.as_str()).join(", ");
        Relation::new(format!("SELECT {items} FROM {}", input.sql), move |bindings| {
            let rows = input.rows(bindings);
            vec![calls.each_ref().map(|call| call.of(&rows, bindings))]
        })
    }
}
