//! The choice of an operator, the items of FROM, projections, set operations and common table expressions.

use std::collections::{BTreeMap, BTreeSet};

use super::expressions::{AND, binary};
use super::tree::{Alias, Generator, Relation, within};
use crate::systems::sessions::dialogues::rows::Row;

/// With how often the result has a row, by how often each side has it.
type SetOperation = (&'static str, fn(usize, usize) -> usize);

const SET_OPERATIONS: [SetOperation; 6] = [
    ("UNION", |_, _| 1),
    ("UNION ALL", |a, b| a + b),
    ("INTERSECT", |a, b| usize::from(a > 0 && b > 0)),
    ("INTERSECT ALL", Ord::min),
    ("EXCEPT", |_, b| usize::from(b == 0)),
    ("EXCEPT ALL", usize::saturating_sub),
];

impl Generator<'_> {
    /// A whole query.
    pub fn relation(&mut self, scope: &[Alias]) -> Relation {
        if self.operators_left == 0 {
            return self.select(scope);
        }
        self.operators_left -= 1;
        match self.scene.below(26) {
            0..7 => self.joins(scope),
            7..10 => self.group(scope),
            10..13 => self.set_operation(scope),
            13 | 14 => self.window(scope),
            15 | 16 => self.limit(scope),
            17 => self.limit_with_ties(scope),
            18 => self.distinct_on(scope),
            19 | 20 => self.with(scope),
            21 => self.recursive(scope),
            _ => self.select(scope),
        }
    }

    /// A query as an item of FROM.
    pub fn derived(&mut self, scope: &[Alias]) -> (Alias, Relation) {
        let query = self.relation(scope);
        let alias = self.alias();
        (alias, query.spelled(format!("({}) s{alias} (a, b, c)", query.sql)))
    }

    /// Any item of FROM.
    pub fn source(&mut self, scope: &[Alias]) -> (Alias, Relation) {
        if self.operators_left > 0 && self.scene.below(5) < 3 {
            return self.derived(scope);
        }
        let alias = self.alias();
        let source = if !self.common.is_empty() && !self.scene.one_in(3) {
            let name = self.scene.choose(&self.common);
            Relation::new(format!("w{name} s{alias}"), move |bindings| bindings.common[&name].clone())
        } else if self.scene.one_in(16) {
            let [a, b, c] = [(); 3].map(|()| self.operand(scope));
            let sql = format!("(VALUES ({}, {}, 1), (2, 1, {})) s{alias} (a, b, c)", a.sql, b.sql, c.sql);
            Relation::new(sql, move |bindings| {
                vec![[a.value(bindings), b.value(bindings), Some(1)], [Some(2), Some(1), c.value(bindings)]]
            })
        } else {
            let table = &self.tables[self.scene.below(self.tables.len())];
            let rows = table.rows.clone();
            Relation::new(format!("{} s{alias}", table.name), move |_| rows.clone())
        };
        (alias, source)
    }

    /// An item of FROM, often with a WHERE that ties it to an outer row.
    pub fn filtered(&mut self, scope: &[Alias]) -> (Alias, Relation) {
        let (alias, input) = self.source(scope);
        let mut conjuncts = Vec::new();
        if !scope.is_empty() && self.scene.one_in(3) {
            let outer = self.scene.choose(scope);
            conjuncts.push(self.equality(alias, outer));
        }
        if self.scene.below(5) < 2 {
            conjuncts.push(self.condition(&within(scope, alias), alias));
        }
        let Some(filter) = conjuncts.into_iter().reduce(|a, b| binary(AND, a, b)) else { return (alias, input) };
        let filtered = Relation::new(format!("{} WHERE {}", input.sql, filter.sql), move |bindings| {
            let mut rows = input.rows(bindings);
            rows.retain(|row| filter.holds(bindings.bind(alias, *row)));
            rows
        });
        (alias, filtered)
    }

    fn select(&mut self, scope: &[Alias]) -> Relation {
        let (alias, input) = self.filtered(scope);
        let items = self.projection(&within(scope, alias), [alias; 3]);
        let is_distinct = self.scene.one_in(3);
        let sql = format!("SELECT {}{} FROM {}", if is_distinct { "DISTINCT " } else { "" }, items.sql, input.sql);
        Relation::new(sql, move |bindings| {
            let mut rows: Vec<Row> =
                input.rows(bindings).into_iter().map(|row| items.value(bindings.bind(alias, row))).collect();
            if is_distinct {
                rows.sort_unstable();
                rows.dedup();
            }
            rows
        })
    }

    fn set_operation(&mut self, scope: &[Alias]) -> Relation {
        let (name, count) = self.scene.choose(&SET_OPERATIONS);
        // With fewer different columns, the sides have more rows in common.
        let (items, places): (&str, [usize; 3]) =
            self.scene.choose(&[("*", [0, 1, 2]), ("b, c, b", [1, 2, 1]), ("c, c, c", [2; 3])]);
        let sides = [(); 2].map(|()| self.filtered(scope).1);
        let sql = format!("SELECT {items} FROM {} {name} SELECT {items} FROM {}", sides[0].sql, sides[1].sql);
        Relation::new(sql, move |bindings| {
            let mut counts: BTreeMap<Row, [usize; 2]> = BTreeMap::new();
            for (side, input) in sides.iter().enumerate() {
                for row in input.rows(bindings) {
                    counts.entry(places.map(|place| row[place])).or_default()[side] += 1;
                }
            }
            counts.into_iter().flat_map(|(row, [left, right])| vec![row; count(left, right)]).collect()
        })
    }

    fn with(&mut self, scope: &[Alias]) -> Relation {
        let name = self.alias();
        let query = self.relation(scope);
        let mode = self.scene.choose(&["", "MATERIALIZED", "NOT MATERIALIZED"]);
        let definition = query.spelled(format!("WITH w{name} (a, b, c) AS {mode} ({})", query.sql));
        self.readers(scope, name, definition)
    }

    /// Walks from `b` to `c` along the rows of a relation. The column `a` counts the rounds, or UNION ends the cycles.
    fn recursive(&mut self, scope: &[Alias]) -> Relation {
        let name = self.alias();
        let (_, start) = self.filtered(scope);
        let (edge, edges) = self.source(scope);
        let (all, step): (&str, i64) = self.scene.choose(&[("ALL", 1), ("", 1), ("", 0)]);
        let sql = format!(
            "WITH RECURSIVE w{name} (a, b, c) AS (SELECT 0, b::bigint, c::bigint FROM {} UNION {all} \
             SELECT r.a + {step}, r.b, s{edge}.c::bigint FROM w{name} r JOIN {} ON r.c = s{edge}.b WHERE r.a < 2)",
            start.sql, edges.sql
        );
        let definition = Relation::new(sql, move |bindings| {
            let mut round: Vec<Row> = start.rows(bindings).into_iter().map(|[_, b, c]| [Some(0), b, c]).collect();
            let mut seen = BTreeSet::new();
            let mut result = Vec::new();
            loop {
                if all.is_empty() {
                    round.retain(|row| seen.insert(*row));
                }
                let edges = edges.rows(bindings);
                if round.is_empty() || !bindings.spend(round.len() * edges.len()) {
                    return result;
                }
                for [a, b, c] in std::mem::take(&mut round) {
                    result.push([a, b, c]);
                    if a < Some(2) && c.is_some() {
                        round.extend(
                            edges.iter().filter(|edge| edge[1] == c).map(|edge| [a.map(|a| a + step), b, edge[2]]),
                        );
                    }
                }
            }
        });
        self.readers(scope, name, definition)
    }

    /// Completes a WITH clause by a query that may read it any number of times.
    fn readers(&mut self, scope: &[Alias], name: Alias, definition: Relation) -> Relation {
        self.common.push(name);
        let body = match self.scene.below(4) {
            0 => self.joins(scope),
            1 => self.set_operation(scope),
            2 => self.limit(scope),
            _ => self.select(scope),
        };
        self.common.pop();
        Relation::new(format!("{} {}", definition.sql, body.sql), move |bindings| {
            let rows = definition.rows(bindings);
            bindings.common.insert(name, rows);
            body.rows(bindings)
        })
    }
}
