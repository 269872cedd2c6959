//! Aggregates, GROUP BY and grouping sets.

use std::collections::BTreeMap;

use super::order::Order;
use super::tree::{Alias, Bindings, Expression, Generator, Relation, column, within};
use crate::systems::sessions::dialogues::rows::{Row, Value};

/// A name, what follows the call to make it an integer, and the result for the arguments of a group.
type Function = (&'static str, &'static str, fn(&[Value]) -> Value);

const FUNCTIONS: [Function; 4] = [
    ("count", "", |values| Some(values.iter().flatten().count() as i64)),
    ("min", "", |values| values.iter().flatten().copied().min()),
    ("max", "", |values| values.iter().flatten().copied().max()),
    ("sum", "::bigint", |values| values.iter().flatten().copied().reduce(|a, b| a + b)),
];
const COUNT_ROWS: Function = ("count", "", |values| Some(values.len() as i64));
const SECOND: Function = ("array_agg", "[2]", |values| values.get(1).copied().flatten());

/// A clause on the keys `@` and `#`, and which of the two each of its grouping sets has.
const GROUPINGS: [(&str, &[[bool; 2]]); 8] = [
    ("", &[[false, false]]),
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
    place: usize,
    is_distinct: bool,
    order: Option<Order>,
    filter: Option<Expression>,
    fold: fn(&[Value]) -> Value,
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
        let mut values: Vec<Value> = rows.iter().map(|row| row[self.place]).collect();
        if self.is_distinct {
            values.sort_unstable();
            values.dedup();
        }
        (self.fold)(&values)
    }
}

impl Generator<'_> {
    /// An aggregate of the rows of `alias`. `over` is the clause of its window, or empty.
    pub fn aggregate(&mut self, scope: &[Alias], alias: Alias, over: &str) -> Aggregate {
        let place = self.scene.below(3);
        let argument = column(alias, place).sql;
        let order = (over.is_empty() && self.scene.one_in(6)).then(|| Order::total(self.scene));
        let is_distinct = over.is_empty() && order.is_none() && self.scene.one_in(4);
        let filter = self.scene.one_in(5).then(|| self.condition(&within(scope, alias), alias));
        let ((name, suffix, fold), argument) = match &order {
            Some(order) => (SECOND, format!("{argument} ORDER BY {}", order.sql(alias))),
            None if is_distinct => (self.scene.choose(&FUNCTIONS), format!("DISTINCT {argument}")),
            // With a filter on outer columns alone, count(*) would belong to the outer query.
            None if filter.is_none() && self.scene.one_in(5) => (COUNT_ROWS, "*".to_owned()),
            None => (self.scene.choose(&FUNCTIONS), argument),
        };
        let clause = filter.as_ref().map_or_else(String::new, |filter| format!(" FILTER (WHERE {})", filter.sql));
        let sql = format!("({name}({argument}){clause}{over}){suffix}");
        Aggregate { sql, alias, place, is_distinct, order, filter, fold }
    }

    pub fn group(&mut self, scope: &[Alias]) -> Relation {
        let (alias, input) = self.filtered(scope);
        let first = self.scene.below(3);
        let places = [first, (first + 1 + self.scene.below(2)) % 3];
        let names = places.map(|place| column(alias, place).sql);
        let (clause, sets) = self.scene.choose(&GROUPINGS);
        let clause = clause.replace('@', &names[0]).replace('#', &names[1]);
        let keys: Vec<usize> = (0..2).filter(|&key: &usize| sets.iter().any(|set| set[key])).collect();
        let aggregates: Vec<Aggregate> = (keys.len()..3).map(|_| self.aggregate(scope, alias, "")).collect();
        let mut items: Vec<&str> = keys.iter().map(|&key| names[key].as_str()).collect();
        items.extend(aggregates.iter().map(|aggregate| aggregate.sql.as_str()));
        let (having, least_rows) = if self.scene.one_in(5) { (" HAVING count(*) >= 2", 2) } else { ("", 0) };
        let sql = format!("SELECT {} FROM {} {clause}{having}", items.join(", "), input.sql);
        Relation::new(sql, move |bindings| {
            let rows = input.rows(bindings);
            let mut result = Vec::new();
            for set in sets {
                let mut groups: BTreeMap<Vec<Value>, Vec<Row>> = BTreeMap::new();
                if !set.contains(&true) {
                    groups.insert(vec![None; keys.len()], Vec::new());
                }
                for row in &rows {
                    let values = keys.iter().map(|&key| if set[key] { row[places[key]] } else { None });
                    groups.entry(values.collect()).or_default().push(*row);
                }
                for (mut values, members) in groups {
                    values.extend(aggregates.iter().map(|aggregate| aggregate.of(&members, bindings)));
                    if members.len() >= least_rows {
                        result.push([values[0], values[1], values[2]]);
                    }
                }
            }
            result
        })
    }
}
