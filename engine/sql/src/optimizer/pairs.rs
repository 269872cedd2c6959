//! The selectivity of join conditions: the fraction of all pairs of rows that pass.
//!
//! Equalities between the same two tables are seldom independent. An order line names one of 200,000 parts and one of
//! 10,000 suppliers, but only 800,000 offers combine them. So the line matches one offer in 800,000, and not one in two
//! billion. Foreign keys and unique keys tell that.

use super::access::keys;
use super::conjuncts::equal_columns;
use super::derive::implied_filter;
use super::facts::{Facts, Sources};
use crate::algebra::{Binary, Expr, Scan};
use crate::schema::Table;

/// A column of one table, and the column of another table that it equals.
type Pair = (usize, usize);

impl Facts<'_> {
    pub(super) fn share_of_pairs(&self, conditions: &[Expr], sources: Sources<'_, '_>) -> f64 {
        let mut links: Vec<(&Scan, &Scan, Vec<Pair>)> = Vec::new();
        let mut share = 1.0;
        for condition in conditions {
            // The left side has the lower numbers, so all equalities of two scans are turned the same way.
            let ends = equal_columns(condition).and_then(|(a, b)| sources(a.min(b)).zip(sources(a.max(b))));
            let Some(((left, a), (right, b))) = ends else {
                share *= self.share_after_derived(condition, sources);
                continue;
            };
            match links.iter_mut().find(|(one, other, _)| std::ptr::eq(*one, left) && std::ptr::eq(*other, right)) {
                Some((.., pairs)) => pairs.push((a, b)),
                None => links.push((left, right, vec![(a, b)])),
            }
        }
        links
            .iter()
            .fold(share, |share, (left, right, pairs)| share * self.share_of_link(&left.table, &right.table, pairs))
    }

    /// The selectivity of a condition among the rows that have passed the filters [derived](super::derive) from it.
    fn share_after_derived(&self, condition: &Expr, sources: Sources<'_, '_>) -> f64 {
        let share_of = |condition: &Expr| {
            self.share_of_all(std::slice::from_ref(condition), &|column| self.column_at(sources(column)))
        };
        let mut share = share_of(condition);
        if matches!(condition, Expr::Binary(Binary::Or, ..)) {
            let scan_of = |column| sources(column).map(|(scan, _)| std::ptr::from_ref(scan));
            let mut seen = Vec::new();
            condition.for_each_column(&mut |column| {
                let scan = scan_of(column);
                if !seen.contains(&scan) {
                    seen.push(scan);
                    let filter = implied_filter(condition, &|other| scan_of(other) == scan);
                    share /= filter.as_ref().map_or(1.0, share_of).max(f64::MIN_POSITIVE);
                }
            });
        }
        share.min(1.0)
    }

    /// The selectivity of all equalities between two tables.
    fn share_of_link(&self, left: &Table, right: &Table, pairs: &[Pair]) -> f64 {
        let turned: Vec<Pair> = pairs.iter().map(|&(a, b)| (b, a)).collect();
        let ways = [(left, right, pairs), (right, left, &turned[..])];
        let declared = ways.iter().filter_map(|(from, to, pairs)| self.by_foreign_key(from, to, pairs));
        let assumed = ways.iter().filter_map(|(from, to, pairs)| self.by_unique_key(from, to, pairs));
        let values = declared.reduce(f64::max).or_else(|| assumed.reduce(f64::max)).unwrap_or_else(|| {
            // No table has more combinations than rows.
            self.values(left, right, pairs).product::<f64>().min(self.rows(left).max(self.rows(right)))
        });
        let not_null = |&(a, b): &Pair| (1.0 - self.column(left, a).nulls) * (1.0 - self.column(right, b).nulls);
        pairs.iter().map(not_null).product::<f64>() / values
    }

    /// For each pair, the number of values in its two columns.
    fn values(&self, from: &Table, to: &Table, pairs: &[Pair]) -> impl Iterator<Item = f64> {
        pairs.iter().map(move |&(a, b)| self.column(from, a).distinct.max(self.column(to, b).distinct))
    }

    /// The number of combinations of values, if the pairs include a foreign key. That has one for each row of `to`.
    fn by_foreign_key(&self, from: &Table, to: &Table, pairs: &[Pair]) -> Option<f64> {
        from.foreign_keys.iter().filter(|key| key.table == to.name).find_map(|key| {
            let own: Vec<Pair> = key.columns.iter().copied().zip(key.referenced.iter().copied()).collect();
            let others: Vec<Pair> = pairs.iter().copied().filter(|pair| !own.contains(pair)).collect();
            let is_included = own.iter().all(|pair| pairs.contains(pair));
            is_included.then(|| self.rows(to) * self.values(from, to, &others).product::<f64>())
        })
    }

    /// The same for a unique key of `to`. It counts as referenced, unless a column of `from` has more values.
    fn by_unique_key(&self, from: &Table, to: &Table, pairs: &[Pair]) -> Option<f64> {
        let is_joined = |column: &usize| pairs.iter().any(|(_, other)| other == column);
        let (_, key, _) = keys(to).find(|(_, columns, unique)| *unique && columns.iter().all(is_joined))?;
        let (own, others): (Vec<Pair>, Vec<Pair>) = pairs.iter().partition(|(_, column)| key.contains(column));
        Some(
            self.values(from, to, &own).fold(self.rows(to), f64::max) * self.values(from, to, &others).product::<f64>(),
        )
    }
}
