//! Aggregates, GROUP BY and grouping sets.

use std::collections::BTreeMap;

use super::conditions::COMPARISONS;
use super::order::Order;
use super::tree::{Alias, Bindings, Expression, Generator, Relation, column, within};
use crate::dialogues::rows::{Row, Value};

/// Where an aggregate has integers, and where values of the domain.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Signature {
    Values,
    Integers,
    Count,
}

/// A call with `@` for its argument and `#` for FILTER and OVER, and its result for the arguments that are not NULL.
type Function = (&'static str, Signature, fn(&[i64]) -> Value);

const COUNT: Function = ("count(@)#", Signature::Count, |all| Some(all.len() as i64));
const MIN: Function = ("min(@)#", Signature::Values, |all| all.iter().copied().min());
const MAX: Function = ("max(@)#", Signature::Values, |all| all.iter().copied().max());
const SUM: Function = ("(sum(@)#)::bigint", Signature::Integers, sum);

const RARER: [Function; 8] = [
    ("floor(avg(@)# * 4)::int", Signature::Integers, quadrupled_mean),
    ("floor(avg(@::float8)# * 4)::int", Signature::Integers, quadrupled_mean),
    ("(sum(@::int)#)", Signature::Integers, sum),
    // The sum does not fit into a word.
    ("(sum(@ * 4000000000000000000::numeric)# / 4e18)::int", Signature::Integers, sum),
    ("(bool_and(@ > 0)#)::int", Signature::Integers, |all| all.iter().map(|&number| i64::from(number > 0)).min()),
    ("(bool_or(@ > 1)#)::int", Signature::Integers, |all| all.iter().map(|&number| i64::from(number > 1)).max()),
    ("bit_xor(@)#", Signature::Integers, |all| all.iter().copied().reduce(|a, b| a ^ b)),
    ("length(string_agg(@::text, ', ')#)", Signature::Integers, |all| {
        all.iter().map(|number| number.to_string().len() as i64).reduce(|a, b| a + 2 + b)
    }),
];

const SECOND: Function = ("(array_remove(array_agg(@)#, NULL))[2]", Signature::Values, |all| all.get(1).copied());
const MEDIAN: Function = ("percentile_disc(0.5) WITHIN GROUP (ORDER BY @)#", Signature::Values, |all| {
    Some(*all.to_vec().select_nth_unstable(all.len().checked_sub(1)? / 2).1)
});

fn sum(all: &[i64]) -> Value {
    all.iter().copied().reduce(|a, b| a + b)
}

fn filter_clause(filter: Option<&Expression>) -> String {
    filter.map_or_else(String::new, |filter| format!(" FILTER (WHERE {})", filter.sql))
}

fn quadrupled_mean(all: &[i64]) -> Value {
    Some((4 * sum(all)?).div_euclid(all.len() as i64))
}

/// A clause on the keys `@` and `#`, and which of the two each of its grouping sets has.
const GROUPINGS: [(&str, &[[bool; 2]]); 11] = [
    ("", &[[false, false]]),
    ("GROUP BY ()", &[[false, false]]),
    ("GROUP BY @, @", &[[true, false]]),
    ("GROUP BY @, ROLLUP (#)", &[[true, true], [true, false]]),
    ("GROUP BY @", &[[true, false]]),
    ("GROUP BY #", &[[false, true]]),
    ("GROUP BY @, #", &[[true, true]]),
    ("GROUP BY #, @", &[[true, true]]),
    ("GROUP BY ROLLUP (@)", &[[true, false], [false, false]]),
    ("GROUP BY CUBE (@, #)", &[[true, true], [true, false], [false, true], [false, false]]),
    ("GROUP BY GROUPING SETS ((@), (#), (@))", &[[true, false], [false, true], [true, false]]),
];

pub struct Aggregate {
    pub sql: String,
    alias: Alias,
    argument: Expression,
    is_distinct: bool,
    order: Option<Order>,
    filter: Option<Expression>,
    fold: fn(&[i64]) -> Value,
}

impl Aggregate {
    pub fn of(&self, rows: &[Row], bindings: &mut Bindings) -> Value {
        let mut rows = rows.to_vec();
        if let Some(filter) = &self.filter {
            rows.retain(|row| filter.holds(bindings.bind(self.alias, *row)));
        }
        if let Some(order) = &self.order {
            order.sort(&mut rows);
        }
        let mut values: Vec<i64> =
            rows.iter().filter_map(|row| self.argument.value(bindings.bind(self.alias, *row))).collect();
        if self.is_distinct {
            values.sort_unstable();
            values.dedup();
        }
        let result = (self.fold)(&values);
        bindings.limit(result);
        result
    }
}

impl Generator<'_> {
    /// An aggregate of the rows of `alias`. `over` is the clause of its window, or empty.
    pub fn aggregate(&mut self, scope: &[Alias], alias: Alias, over: &str) -> Aggregate {
        let inner = within(scope, alias);
        let own = self.column_of(alias);
        let mut argument = self.computed(&inner, own);
        let filter = self.scene.one_in(5).then(|| self.condition(&inner, alias));
        let mut order = None;
        let mut is_distinct = false;
        let (call, mut signature, fold) = match self.scene.below(16) {
            0 if over.is_empty() => {
                order = Some(Order::total(self.scene));
                SECOND
            }
            1 if over.is_empty() => MEDIAN,
            // With a filter on outer columns alone, count(*) would belong to the outer query.
            2 | 3 if filter.is_none() => {
                argument = Expression::new("*".into(), |_| Some(1));
                COUNT
            }
            function => {
                is_distinct = over.is_empty() && self.scene.one_in(3);
                self.scene.choose(if function < 7 { &RARER[..] } else { &[COUNT, MIN, MAX, SUM, SUM] })
            }
        };
        let mut call = call.to_owned();
        if call == SUM.0 && self.domain.is_linear {
            call = format!("(sum(@)#)::{}", self.domain.widest());
            signature = Signature::Values;
        }
        if signature == Signature::Integers {
            argument = self.domain.decoded(&argument).within("(@)");
        }
        if is_distinct {
            argument = argument.within("DISTINCT @");
        }
        if let Some(order) = &order {
            argument = argument.within(&format!("@ ORDER BY {}", order.sql(alias)));
        }
        let clause = filter_clause(filter.as_ref());
        let mut sql = call.replace('@', &argument.sql).replace('#', &(clause + over));
        if signature != Signature::Values {
            sql = self.domain.encode.replace('@', &sql);
        }
        Aggregate { sql, alias, argument, is_distinct, order, filter, fold }
    }

    /// MIN or MAX of a bare column.
    pub fn extreme(&mut self, scope: &[Alias], alias: Alias, place: usize) -> Aggregate {
        let (call, _, fold) = self.scene.choose(&[MIN, MAX]);
        let argument = column(alias, place);
        let filter = self.scene.one_in(10).then(|| self.column_test(scope, alias));
        let sql = call.replace('@', &argument.sql).replace('#', &filter_clause(filter.as_ref()));
        Aggregate { sql, alias, argument, is_distinct: false, order: None, filter, fold }
    }

    pub fn group(&mut self, scope: &[Alias]) -> Relation {
        let (alias, input) = self.filtered(scope);
        let (clause, sets) = self.scene.choose(&GROUPINGS);
        let used: Vec<usize> = (0..2).filter(|&key: &usize| sets.iter().any(|set| set[key])).collect();
        // Only their positions can tell two equal keys apart.
        let is_by_position = used.len() == 2 && self.scene.one_in(4);
        let [first, second, _] = self.order().places();
        let second = if is_by_position && self.scene.one_in(2) { first } else { second };
        let keys = [first, second].map(|place| self.computed(&[], column(alias, place)));
        let names = if is_by_position { ["1", "2"] } else { keys.each_ref().map(|key| key.sql.as_str()) };
        let mut clauses = clause.replace('@', names[0]).replace('#', names[1]);

        let mut items: Vec<String> = used.iter().map(|&key| keys[key].sql.clone()).collect();
        let shows_set = sets.len() > 1 && !is_by_position && self.scene.one_in(4);
        if shows_set {
            items.push(self.domain.encode.replace('@', &format!("grouping({})", items.join(", "))));
        }
        let aggregates: Vec<Aggregate> = (items.len()..3).map(|_| self.aggregate(scope, alias, "")).collect();
        items.extend(aggregates.iter().map(|aggregate| aggregate.sql.clone()));
        let having = self.scene.one_in(5).then(|| {
            let aggregate = self.aggregate(scope, alias, "");
            let bound = self.operand(scope);
            let (template, compare) = self.scene.choose(&COMPARISONS);
            clauses = format!("{clauses} HAVING {}", template.replace('@', &aggregate.sql).replace('#', &bound.sql));
            move |rows: &[Row], bindings: &mut Bindings| compare(aggregate.of(rows, bindings), bound.value(bindings))
        });
        self.latest_order = Order::ascending(&[0, 1, 2]);
        Relation::new(format!("SELECT {} FROM {} {clauses}", items.join(", "), input.sql), move |bindings| {
            let rows = input.rows(bindings);
            let mut result = Vec::new();
            for set in sets {
                let mut groups: BTreeMap<Vec<Value>, Vec<Row>> = BTreeMap::new();
                if !set.contains(&true) {
                    groups.insert(vec![None; used.len()], Vec::new());
                }
                for &row in &rows {
                    let values =
                        used.iter().map(|&key| keys[key].value(bindings.bind(alias, row)).filter(|_| set[key]));
                    groups.entry(values.collect()).or_default().push(row);
                }
                for (mut values, members) in groups {
                    if shows_set {
                        values.push(Some(used.iter().fold(0, |bits, &key| 2 * bits + i64::from(!set[key]))));
                    }
                    values.extend(aggregates.iter().map(|aggregate| aggregate.of(&members, bindings)));
                    if having.as_ref().is_none_or(|having| having(&members, bindings) == Some(1)) {
                        result.push([values[0], values[1], values[2]]);
                    }
                }
            }
            result
        })
    }
}
