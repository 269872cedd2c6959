//! The choice of an operator, the items of FROM, projections, set operations and common table expressions.

use std::collections::{BTreeMap, BTreeSet};

use super::Focus;
use super::conditions::{AND, LESS, always};
use super::expressions::{ADD, binary, list};
use super::rewrites::draw_producer;
use super::tables::DOCUMENTS;
use super::tree::{Alias, Generator, Node, PARAMETERS, Relation, column, within};
use crate::dialogues::rows::Row;
use crate::scene::Scene;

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

/// Draws a query with a certain operator at its root.
pub type Operator = fn(&mut Generator<'_>, &[Alias]) -> Relation;

pub fn draw_operator(scene: &mut Scene, has_outer_row: bool) -> Operator {
    // The last ones keep results from one outer row to the next.
    match scene.below(if has_outer_row { 64 } else { 44 }) {
        0..11 => |generator, scope| generator.joins(scope),
        11..17 => |generator, scope| generator.group(scope),
        17..21 => |generator, scope| generator.set_operation(scope),
        21..25 => |generator, scope| generator.window(scope),
        25..29 => |generator, scope| generator.limit(scope),
        29 => |generator, scope| generator.limit_with_ties(scope),
        30 => |generator, scope| generator.distinct_on(scope),
        31..35 => |generator, scope| generator.select(scope),
        35 | 44 => |generator, scope| generator.detour(scope),
        36..39 => |generator, scope| generator.semijoin(scope),
        39 | 40 | 45..47 => |generator, scope| generator.select_subquery(scope),
        41 | 47..54 => |generator, scope| generator.recursive(scope),
        _ => |generator, scope| generator.with(scope),
    }
}

pub fn projected(items: Node<Row>, alias: Alias, input: Relation) -> Relation {
    Relation::new(format!("SELECT {} FROM {}", items.sql, input.sql), move |bindings| {
        input.rows(bindings).into_iter().map(|row| items.value(bindings.bind(alias, row))).collect()
    })
}

impl Generator<'_> {
    /// A whole query.
    pub fn relation(&mut self, scope: &[Alias]) -> Relation {
        if self.operators_left == 0 {
            return self.select(scope);
        }
        self.operators_left -= 1;
        if self.focus == Focus::Rewrites {
            return draw_producer(self.scene)(self, scope);
        }
        draw_operator(self.scene, scope.iter().any(|&alias| alias != PARAMETERS))(self, scope)
    }

    /// A query as an item of FROM.
    pub fn derived(&mut self, scope: &[Alias]) -> (Alias, Relation) {
        let query = self.relation(scope);
        self.aliased(&query)
    }

    pub fn aliased(&mut self, query: &Relation) -> (Alias, Relation) {
        let alias = self.alias();
        (alias, query.spelled(format!("({}) s{alias} (a, b, c)", query.sql)))
    }

    pub fn table(&mut self, number: usize) -> (Alias, Relation) {
        let alias = self.alias();
        self.latest_order = self.tables[number].draw_order(self.scene);
        let sql = format!("{} s{alias}", self.tables[number].name);
        (alias, Relation::new(sql, move |bindings| bindings.tables[number].rows.clone()))
    }

    /// Any item of FROM.
    pub fn source(&mut self, scope: &[Alias]) -> (Alias, Relation) {
        if self.operators_left > 0 && self.scene.below(5) < 3 || self.scene.one_in(12) {
            return self.derived(scope);
        }
        if !self.common.is_empty() && !self.scene.one_in(4) {
            let alias = self.alias();
            let name = self.scene.choose(&self.common);
            return (
                alias,
                Relation::new(format!("w{name} s{alias}"), move |bindings| {
                    bindings.note_effect(name, true);
                    bindings.common[&name].clone()
                }),
            );
        }
        if self.scene.one_in(20) {
            return self.nothing();
        }
        if self.scene.one_in(20) {
            let alias = self.alias();
            let [first, second] = [(); 2].map(|()| list([(); 3].map(|()| self.operand(scope))));
            let sql = format!("(VALUES ({}), ({})) s{alias} (a, b, c)", first.sql, second.sql);
            return (alias, Relation::new(sql, move |bindings| vec![first.value(bindings), second.value(bindings)]));
        }
        let number = self.scene.choose(&[0, 0, 0, 0, 1, 1, 1, 1, 1, 2, 2, 2, 3, 3, DOCUMENTS]);
        self.table(number)
    }

    /// An item of FROM, often with a WHERE that ties it to an outer row.
    pub fn filtered(&mut self, scope: &[Alias]) -> (Alias, Relation) {
        if self.operators_left == 0 && self.common.is_empty() && self.scene.one_in(5) {
            return self.key_scan(scope);
        }
        let (alias, input) = self.source(scope);
        let mut conjuncts = Vec::new();
        if !scope.is_empty() && self.scene.one_in(3) {
            conjuncts.push(self.correlation(scope, alias));
        }
        for _ in 0..self.scene.choose(&[0, 0, 0, 0, 0, 0, 1, 1, 2]) {
            let own = self.column_of(alias);
            conjuncts.push(self.key_range(scope, own));
        }
        if self.scene.one_in(4) {
            conjuncts.push(self.condition(&within(scope, alias), alias));
        }
        (alias, input.filtered(alias, conjuncts))
    }

    pub fn select(&mut self, scope: &[Alias]) -> Relation {
        let (alias, input) = self.filtered(scope);
        let items = self.projection(&within(scope, alias), [alias; 3]);
        if !self.scene.one_in(3) {
            return projected(items, alias, input);
        }
        let all = projected(items.within("DISTINCT @"), alias, input);
        Relation::new(all.sql.clone(), move |bindings| BTreeSet::from_iter(all.rows(bindings)).into_iter().collect())
    }

    pub fn set_operation(&mut self, scope: &[Alias]) -> Relation {
        let (name, count) = self.scene.choose(&SET_OPERATIONS);
        // With fewer different columns, the sides have more rows in common.
        let (items, places): (&str, [usize; 3]) =
            self.scene.choose(&[("*", [0, 1, 2]), ("b, c, b", [1, 2, 1]), ("c, c, c", [2; 3])]);
        let part = self.alias();
        let sides = [(); 2].map(|()| if self.scene.one_in(8) { self.nothing().1 } else { self.filtered(scope).1 });
        let sql = format!("SELECT {items} FROM {} {name} SELECT {items} FROM {}", sides[0].sql, sides[1].sql);
        Relation::new(sql, move |bindings| {
            let mut counts: BTreeMap<Row, [usize; 2]> = BTreeMap::new();
            for (side, input) in sides.iter().enumerate() {
                for row in input.rows(bindings) {
                    counts.entry(places.map(|place| row[place])).or_default()[side] += 1;
                }
            }
            bindings.note_effect(part, counts.values().any(|&[left, right]| left > 1 && right > 1));
            counts.into_iter().flat_map(|(row, [left, right])| vec![row; count(left, right)]).collect()
        })
    }

    pub fn with(&mut self, scope: &[Alias]) -> Relation {
        let name = self.alias();
        let query = if !scope.is_empty() && self.scene.one_in(2) {
            let (alias, input) = self.source(&[]);
            input.filtered(alias, vec![self.correlation(scope, alias)]).within("SELECT * FROM @")
        } else {
            self.relation(scope)
        };
        let mode = self.scene.choose(&["", "MATERIALIZED", "NOT MATERIALIZED"]);
        let definition = query.spelled(format!("WITH w{name} (a, b, c) AS {mode} ({})", query.sql));
        self.readers(scope, name, definition)
    }

    /// Each round joins the rows of the last one with a relation. The column `a` counts the rounds, or UNION ends the cycles.
    pub fn recursive(&mut self, scope: &[Alias]) -> Relation {
        let name = self.alias();
        let cast = format!("(@)::{}", self.domain.widest());
        let of_start = if self.scene.one_in(2) { scope } else { &[] };
        let (first, start) = self.filtered(of_start);
        let items = [self.constant(Some(0)), column(first, 1), column(first, 2)];
        let start = projected(list(items.map(|item| item.within(&cast))), first, start);

        let (edge, edges) = self.source(scope);
        let inner = [scope, &[name, edge]].concat();
        let (all, step) = self.scene.choose(&[("ALL", 1), ("", 1), ("", 0)]);
        let step = self.constant(Some(step));
        let items = [self.on_integers(ADD, &column(name, 0), &step), self.operand(&inner), self.number(&inner, edge)];
        let items = list(items.map(|item| item.within(&cast)));
        let on = self.equality(name, edge);
        let further = match self.scene.below(3) {
            0 if !scope.is_empty() => self.correlation(scope, edge),
            1 => self.condition(&inner, edge),
            _ => always(),
        };
        let filter = binary(AND, binary(LESS, column(name, 0), self.constant(Some(2))), further);
        let sides = self.scene.choose(&["# JOIN @", "@ JOIN #"]).replace('#', &format!("w{name} s{name}"));
        let sql = format!(
            "WITH RECURSIVE w{name} (a, b, c) AS ({} UNION {all} SELECT {} FROM {} ON {} WHERE {})",
            start.sql,
            items.sql,
            edges.within(&sides).sql,
            on.sql,
            filter.sql
        );
        let definition = Relation::new(sql, move |bindings| {
            let mut round = start.rows(bindings);
            let mut seen = BTreeSet::new();
            let mut result = Vec::new();
            loop {
                if all.is_empty() {
                    round.retain(|row| seen.insert(*row));
                }
                let edges = edges.rows(bindings);
                for &value in round.as_flattened() {
                    bindings.limit(value);
                }
                bindings.note_effect(edge, !result.is_empty() && !round.is_empty());
                if round.is_empty() || !bindings.spend(round.len() * edges.len()) {
                    return result;
                }
                for row in std::mem::take(&mut round) {
                    result.push(row);
                    for &partner in &edges {
                        if on.holds(bindings.bind(name, row).bind(edge, partner)) && filter.holds(bindings) {
                            round.push(items.value(bindings));
                        }
                    }
                }
            }
        });
        self.readers(scope, name, definition)
    }

    /// Completes a WITH clause by a query that may read it any number of times.
    fn readers(&mut self, scope: &[Alias], name: Alias, definition: Relation) -> Relation {
        self.common.push(name);
        let body = match self.scene.below(9) {
            0 => self.joins(scope),
            1 => self.set_operation(scope),
            2 => self.limit(scope),
            3 => self.semijoin(scope),
            4 | 7 => self.select_subquery(scope),
            5 => self.repetition(scope, Self::relation),
            6 => self.with(scope).within("SELECT * FROM (@) n (a, b, c)"),
            _ => self.select(scope),
        };
        self.common.pop();
        Relation::new(format!("{} {}", definition.sql, body.sql), move |bindings| {
            let rows = definition.rows(bindings);
            bindings.note_effect(name, false);
            bindings.common.insert(name, rows);
            body.rows(bindings)
        })
    }
}
