//! Sort orders, and the operators that depend on one: LIMIT and DISTINCT ON.

use std::cmp::Ordering;

use super::tree::{Alias, COLUMNS, Generator, Relation, column};
use crate::dialogues::rows::Row;
use crate::scene::Scene;

#[derive(Clone, Copy)]
pub struct Key {
    pub place: usize,
    descends: bool,
    nulls_first: bool,
    /// An expression of the column `@` that has the same order.
    pub template: &'static str,
}

impl Key {
    /// A number that ascends in this order. That of NULL is far from all others.
    pub fn position(self, row: &Row) -> i64 {
        match row[self.place] {
            Some(number) if self.descends => -number,
            Some(number) => number,
            None if self.nulls_first => i64::from(i32::MIN),
            None => i64::from(i32::MAX),
        }
    }

    fn sql(self, alias: Alias) -> String {
        column(alias, self.place).within(self.template).sql
    }

    fn direction(self) -> &'static str {
        match (self.descends, self.nulls_first) {
            (false, false) => "",
            (false, true) => " ASC NULLS FIRST",
            (true, false) => " DESC NULLS LAST",
            (true, true) => " DESC",
        }
    }

    pub fn is_null(self, row: &Row) -> bool {
        row[self.place].is_none()
    }
}

#[derive(Clone)]
pub struct Order(pub Vec<Key>);

impl Order {
    /// An order by all columns. Only equal rows are tied, so no result depends on how ties are broken.
    pub fn total(scene: &mut Scene) -> Self {
        let mut places = [0, 1, 2];
        places.swap(0, scene.below(3));
        places.swap(1, 1 + scene.below(2));
        let keys = places.map(|place| {
            let descends = scene.one_in(3);
            let template = if scene.one_in(8) { "greatest(@, @)" } else { "@" };
            Key { place, descends, nulls_first: descends != scene.one_in(3), template }
        });
        Self(keys.into())
    }

    pub fn ascending(places: &[usize]) -> Self {
        Self(places.iter().map(|&place| Key { place, descends: false, nulls_first: false, template: "@" }).collect())
    }

    /// This order, with its ties broken by the other one.
    pub fn then(&self, other: &Self) -> Self {
        let further = other.0.iter().filter(|key| self.0.iter().all(|own| own.place != key.place));
        Self(self.0.iter().chain(further).copied().collect())
    }

    /// The columns of a total order.
    pub fn places(&self) -> [usize; 3] {
        std::array::from_fn(|at| self.0[at].place)
    }

    pub fn prefix(&self, length: usize) -> Self {
        Self(self.0[..length].to_vec())
    }

    /// As the columns of an index.
    pub fn definition(&self) -> String {
        let keys = self.0.iter().map(|key| format!("{}{}", COLUMNS[key.place], key.direction()));
        keys.collect::<Vec<_>>().join(", ")
    }

    pub fn columns(&self, alias: Alias) -> String {
        self.0.iter().map(|key| key.sql(alias)).collect::<Vec<_>>().join(", ")
    }

    pub fn sql(&self, alias: Alias) -> String {
        let keys = self.0.iter().map(|key| key.sql(alias) + key.direction());
        keys.collect::<Vec<_>>().join(", ")
    }

    pub fn compare(&self, a: &Row, b: &Row) -> Ordering {
        self.0.iter().map(|key| key.position(a)).cmp(self.0.iter().map(|key| key.position(b)))
    }

    pub fn ties(&self, a: &Row, b: &Row) -> bool {
        self.compare(a, b).is_eq()
    }

    pub fn sort(&self, rows: &mut [Row]) {
        rows.sort_by(|a, b| self.compare(a, b));
    }
}

impl Generator<'_> {
    /// A total order. Mostly the latest relation can have it without a sort, forwards or backwards, or misses it by one detail.
    pub fn order(&mut self) -> Order {
        if self.scene.one_in(4) {
            self.latest_order = Order::total(self.scene);
        }
        let is_reversed = self.scene.one_in(3);
        for key in &mut self.latest_order.0 {
            let is_turned = is_reversed != self.scene.one_in(8);
            key.descends ^= is_turned;
            key.nulls_first ^= is_turned != self.scene.one_in(8);
        }
        self.latest_order.clone()
    }

    /// The order of a subquery decides no result, but the optimizer relies on it.
    pub fn sort(&mut self, scope: &[Alias]) -> Relation {
        let (alias, input) = self.filtered(scope);
        let order = self.order().prefix(1 + self.scene.below(3));
        input.within(&format!("SELECT * FROM @ ORDER BY {}", order.sql(alias)))
    }

    /// Returns only the sort keys, so an order by fewer columns, which an index can have, also has one right result.
    pub fn limit(&mut self, scope: &[Alias]) -> Relation {
        let (alias, input) = self.filtered(scope);
        let order = self.order().prefix(self.scene.choose(&[1, 2, 3, 3]));
        // The last key may be hidden.
        let shown = order.prefix((order.0.len() - usize::from(self.scene.one_in(4))).max(1));
        let places = [0, 1, 2].map(|place| shown.0.iter().find(|key| key.place == place).unwrap_or(&order.0[0]).place);
        let items = places.map(|place| column(alias, place).sql).join(", ");
        let limit = self.count(scope, &[0, 1, 1, 2, 3, 3, 5, 7, 16, 1000]);
        let offset = self.count(scope, &[0, 0, 0, 0, 1, 3, 9]);
        let clauses = format!("LIMIT {} OFFSET {}", limit.sql, offset.sql);
        let clauses = clauses.trim_end_matches(" OFFSET 0");
        let sql = format!("SELECT {items} FROM {} ORDER BY {} {clauses}", input.sql, order.sql(alias));
        Relation::new(sql, move |bindings| {
            let mut rows = input.rows(bindings);
            order.sort(&mut rows);
            let limit = limit.value(bindings).map_or(usize::MAX, |limit| limit as usize);
            let offset = offset.value(bindings).unwrap_or(0) as usize;
            rows.iter().skip(offset).take(limit).map(|row| places.map(|place| row[place])).collect()
        })
    }

    pub fn limit_with_ties(&mut self, scope: &[Alias]) -> Relation {
        let (alias, input) = self.filtered(scope);
        let order = self.order().prefix(1 + self.scene.below(2));
        let limit = self.scene.choose(&[1, 1, 2, 3, 4, 7, 12]);
        let sql =
            format!("SELECT * FROM {} ORDER BY {} FETCH FIRST {limit} ROWS WITH TIES", input.sql, order.sql(alias));
        Relation::new(sql, move |bindings| {
            let mut rows = input.rows(bindings);
            order.sort(&mut rows);
            if let Some(&last) = rows.get(limit - 1) {
                rows.retain(|row| order.compare(row, &last).is_le());
            }
            rows
        })
    }

    pub fn distinct_on(&mut self, scope: &[Alias]) -> Relation {
        let (alias, input) = self.filtered(scope);
        let order = self.order();
        let on = order.prefix(1 + self.scene.below(2));
        let sql =
            format!("SELECT DISTINCT ON ({}) * FROM {} ORDER BY {}", on.columns(alias), input.sql, order.sql(alias));
        Relation::new(sql, move |bindings| {
            let mut rows = input.rows(bindings);
            order.sort(&mut rows);
            rows.dedup_by(|a, b| on.ties(a, b));
            rows
        })
    }
}
