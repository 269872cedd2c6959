//! Generates queries that an index or a key can answer: a range of its columns, in its order or the opposite one.

use super::{Generator, Typed};
use crate::ast::{Expr, From, Group, Order, Query, Select, Table};

impl Generator<'_, '_> {
    /// A query that sorts by an index, often with a further column. `None` if there is no index.
    pub(super) fn sorted(&mut self) -> Option<Query> {
        let (table, mut sorted) = self.any_index()?;
        let alias = self.alias();
        let columns = Self::columns(&table, Some(&alias));
        let filter = self.range(&columns, &sorted);
        if self.draw.chance(1, 2) {
            for (_, descending) in &mut sorted {
                *descending = !*descending;
            }
        }
        if self.draw.chance(1, 4) {
            sorted.truncate(1);
        }
        let mut others: Vec<usize> =
            (0..columns.len()).filter(|column| sorted.iter().all(|(other, _)| other != column)).collect();
        if !others.is_empty() && self.draw.chance(2, 3) {
            let other = others.swap_remove(self.draw.below(others.len()));
            sorted.push((other, self.draw.chance(1, 2)));
        }
        // With the remaining columns, the index alone no longer has all that the query needs.
        if self.draw.chance(1, 3) {
            sorted.extend(others.into_iter().map(|column| (column, false)));
        }
        // The query returns what it sorts by, so that rows that are equal in the order are equal.
        let items = sorted.iter().map(|&(column, _)| columns[column].expr.clone()).collect();
        let from = vec![From::Table { name: table.name, alias }];
        let (distinct, star, group, having) = Default::default();
        let mut query = Query::of(Select { distinct, star, items, from, filter, group, having });
        let order = sorted.iter().enumerate().map(|(position, &(_, descending))| {
            let nulls_first = if self.draw.chance(1, 12) { Some(self.draw.chance(1, 2)) } else { None };
            Order { key: Group::Ordinal(position + 1), descending, nulls_first }
        });
        query.order = order.collect();
        query.limit = self.draw.chance(1, 2).then(|| self.draw.below(6) as u64);
        query.offset = self.draw.chance(1, 4).then(|| self.draw.below(4) as u64);
        Some(query)
    }

    /// A table with the columns of one of its indexes or keys, each with whether it descends.
    fn any_index(&mut self) -> Option<(Table, Vec<(usize, bool)>)> {
        let mut all: Vec<(&Table, Vec<(usize, bool)>)> = Vec::new();
        for table in &self.tables {
            let position = |name: &String| table.columns.iter().position(|column| column.name == *name);
            let up = |column: usize| (column, false);
            if !table.primary_key.is_empty() {
                all.push((table, table.primary_key.iter().copied().map(up).collect()));
            }
            for unique in &table.uniques {
                all.push((table, unique.iter().filter_map(position).map(up).collect()));
            }
            for index in self.indexes.iter().filter(|index| index.table == table.name) {
                let columns = index.columns.iter();
                all.push((table, columns.filter_map(|(name, down)| Some((position(name)?, *down))).collect()));
            }
        }
        if all.is_empty() {
            return None;
        }
        let (table, columns) = all.swap_remove(self.draw.below(all.len()));
        Some((table.clone(), columns))
    }

    /// WHERE with equalities for the first columns of an index, and then a range. The values are near stored ones.
    fn range(&mut self, columns: &[Typed], index: &[(usize, bool)]) -> Option<Expr> {
        let mut filter = None;
        for &(column, _) in index {
            let column = &columns[column];
            if self.draw.chance(1, 3) {
                break;
            }
            let op = self.draw.choose(&["=", "=", "=", "<", "<=", ">", ">="]);
            let other = self.comparand(column, 0);
            filter = Some(Expr::and(filter, Expr::binary(op, column.expr.clone(), other.expr)));
            if op != "=" {
                break;
            }
        }
        filter
    }
}
