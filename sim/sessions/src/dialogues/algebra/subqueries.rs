//! Subqueries in expressions, and operators that exist to run a query again for each outer row.

use super::conditions::{AND, COMPARISONS, EQUAL, UNEQUAL, always, and, or};
use super::expressions::{binary, list};

use super::relations::projected;
use super::tables::SMALLEST;
use super::tree::{Alias, Expression, Generator, Relation, column, within};

/// Stands for a scalar subquery with several rows. A query that succeeds has not needed that value, so any will do.
const AMBIGUOUS: i64 = 77;

/// With the least number of rows of which they leave one.
const COUNTING_CLAUSES: [(&str, usize); 6] = [
    ("LIMIT 0", usize::MAX),
    ("LIMIT 1", 1),
    ("LIMIT 1 OFFSET 1", 2),
    ("OFFSET 1", 2),
    ("HAVING count(*) > 1", 2),
    ("GROUP BY ()", 0),
];

pub fn exists(query: Relation) -> Expression {
    Expression::new(format!("EXISTS ({})", query.sql), move |bindings| {
        Some(i64::from(!query.rows(bindings).is_empty()))
    })
}

impl Generator<'_> {
    /// An item of FROM with a WHERE that joins it to the row of `outer`.
    fn partners(&mut self, scope: &[Alias], outer: Alias) -> (Alias, Relation) {
        let order = self.latest_order.clone();
        let (alias, input) = self.source(scope);
        let on = self.join_condition(&within(scope, alias), outer, &order, alias);
        (alias, input.filtered(alias, vec![on]))
    }

    /// EXISTS, IN, ANY or ALL.
    pub fn quantified_subquery(&mut self, scope: &[Alias], outer: Alias) -> Expression {
        self.operators_left = self.operators_left.saturating_sub(1);
        if self.operators_left > 0 && self.scene.one_in(3) {
            // No projection hides the joins, groups or LIMIT of this query from the optimizer.
            return exists(self.relation(scope));
        }
        let (alias, input) = if self.scene.one_in(3) { self.partners(scope, outer) } else { self.filtered(scope) };
        if self.scene.one_in(10) {
            let (clause, least) = self.scene.choose(&COUNTING_CLAUSES);
            return Expression::new(format!("EXISTS (SELECT 1 FROM {} {clause})", input.sql), move |bindings| {
                Some(i64::from(input.rows(bindings).len() >= least))
            });
        }
        let [a, b] = [(); 2].map(|()| self.column_of(outer));
        let [x, y] = [(); 2].map(|()| self.column_of(alias));
        let x = self.computed(scope, x);
        let query = format!("(SELECT {} FROM {})", x.sql, input.sql);
        let comparison = self.scene.choose(&COMPARISONS);
        let quantified = |word: &str| comparison.0.replace('@', &a.sql).replace('#', &format!("{word} {query}"));
        let (sql, test, needs_all) = match self.scene.below(11) {
            0..3 => (format!("EXISTS (SELECT FROM {})", input.sql), always(), false),
            3 | 4 => (format!("{} IN {query}", a.sql), binary(EQUAL, a, x), false),
            5 | 6 => (format!("{} NOT IN {query}", a.sql), binary(UNEQUAL, a, x), true),
            7 => (quantified("ANY"), binary(comparison, a, x), false),
            8 => (quantified("ALL"), binary(comparison, a, x), true),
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

    pub fn scalar_subquery(&mut self, scope: &[Alias]) -> Expression {
        self.operators_left = self.operators_left.saturating_sub(1);
        let (alias, input) = self.filtered(scope);
        match self.scene.below(8) {
            0 => Expression::new(format!("(SELECT s{alias}.c FROM {})", input.sql), move |bindings| {
                let rows = input.rows(bindings);
                bindings.has_surplus_row |= rows.len() > 1;
                if rows.len() > 1 { Some(AMBIGUOUS) } else { rows.first()?[2] }
            }),
            1 | 2 => {
                let order = self.order();
                let query = input.within(&format!("SELECT s{alias}.c FROM @ ORDER BY {}", order.sql(alias)));
                let sql = query.within(self.scene.choose(&["(@ LIMIT 1)", "(@ LIMIT 1)", "(ARRAY(@))[1]"])).sql;
                Expression::new(sql, move |bindings| {
                    input.rows(bindings).into_iter().min_by(|a, b| order.compare(a, b))?[2]
                })
            }
            _ => {
                let aggregate = self.aggregate(scope, alias, "");
                Expression::new(format!("(SELECT {} FROM {})", aggregate.sql, input.sql), move |bindings| {
                    let rows = input.rows(bindings);
                    aggregate.of(&rows, bindings)
                })
            }
        }
    }

    /// A filter that the optimizer may turn into a semijoin or an antijoin.
    pub fn semijoin(&mut self, scope: &[Alias]) -> Relation {
        let (alias, input) = self.source(scope);
        let order = self.latest_order.clone();
        let mut conjuncts = Vec::new();
        if self.scene.one_in(3) {
            conjuncts.push(self.column_test(scope, alias));
        }
        for _ in 0..self.scene.choose(&[1, 1, 1, 1, 2]) {
            let test = self.quantified_subquery(&within(scope, alias), alias);
            conjuncts.push(self.maybe_tested(test));
            self.latest_order.clone_from(&order);
        }
        input.filtered(alias, conjuncts).within("SELECT * FROM @")
    }

    pub fn select_subquery(&mut self, scope: &[Alias]) -> Relation {
        let (alias, input) = if self.scene.one_in(2) { self.table(SMALLEST) } else { self.filtered(scope) };
        let subquery = self.scalar_subquery(&within(scope, alias));
        projected(list([column(alias, 0), subquery, column(alias, 2)]), alias, input)
    }

    /// Any query, for each of a few rows. The result shows all that one run has wrongly kept from another.
    pub fn repetition(&mut self, scope: &[Alias], operator: fn(&mut Self, &[Alias]) -> Relation) -> Relation {
        let (outer, few) = self.table(SMALLEST);
        let query = operator(self, &within(scope, outer));
        let (alias, query) = self.aliased(&query);
        Relation::new(format!("SELECT s{alias}.* FROM {}, LATERAL {}", few.sql, query.sql), move |bindings| {
            let runs: Vec<_> =
                few.rows(bindings).into_iter().map(|row| query.rows(bindings.bind(outer, row))).collect();
            if runs.is_empty() {
                // A query that does not read the outer row runs, and can fail, even without one.
                query.rows(bindings.bind(outer, [None; 3]));
            }
            bindings.note_effect(outer, runs.iter().any(|run| *run != runs[0]));
            runs.concat()
        })
    }
}
