//! What a plan reads, for the cache of results and for the advisor of indexes.

use std::sync::Arc;

use super::{Body, Plan, Result};
use crate::algebra::{Expr, Node};
use crate::cache::workload::{Advice, Advisable, Pattern};
use crate::catalog::Catalog;
use crate::names::TEMPORARY;
use crate::optimizer::{Facts, advice};
use crate::schema::Table;
use engine_base::mix::splitmix64;
use engine_mvcc::Transaction;

/// The memory of an expression with its part of an operator, and that of a byte of the catalog once it is decoded, roughly.
const EXPRESSION_BYTES: usize = 128;
const CATALOG_BYTES: usize = 4;

impl Plan {
    /// The prefixes of the tables that a query reads. `None` if the plan reads more than tables, or has an effect.
    pub(crate) fn tables_of_pure_query(&self) -> Option<Vec<Vec<u8>>> {
        let Body::Query { node, .. } = &self.body else { return None };
        let mut is_pure = !self.momentary && !self.has_locks && !self.may_read_query();
        node.walk(0, &mut |_, expr| is_pure &= !matches!(expr, Expr::Call(function, _) if function.has_effects()));
        is_pure.then(|| tables(node).iter().map(|table| table.whole_prefix()).collect())
    }

    /// The tables that give the statement its rows.
    pub(crate) fn read_tables(&self) -> Vec<Arc<Table>> {
        self.body.source().map(tables).unwrap_or_default()
    }

    /// `None` if no index could serve the plan better.
    pub(crate) fn pattern(&self) -> Option<Pattern> {
        let node = self.searching().filter(|_| self.optimized && !self.momentary)?;
        let of_parent = self.deletes_from_parent().map(|parent| splitmix64(!u64::from(parent.id)));
        let hash = advice::pattern(node).into_iter().chain(of_parent).reduce(|a, b| a ^ b)?;
        let mut bytes = self.seen.iter().flat_map(|(_, value)| value).map(|value| value.len() * CATALOG_BYTES).sum();
        node.walk(0, &mut |_, expr| {
            bytes += EXPRESSION_BYTES + if let Expr::Constant(value) = expr { value.heap_size() } else { 0 };
        });
        Some(Pattern { hash, bytes })
    }

    /// The table of a DELETE, if foreign keys refer to it.
    fn deletes_from_parent(&self) -> Option<&Table> {
        let Body::Delete(delete) = &self.body else { return None };
        Some(&*delete.target.table)
            .filter(|table| !table.referenced_by.is_empty() && !table.schema_name().starts_with(TEMPORARY))
    }

    /// The query that finds the rows of the statement.
    fn searching(&self) -> Option<&Node> {
        match &self.body {
            Body::Query { node, .. } => Some(node),
            Body::Insert(insert) => Some(&insert.source),
            Body::Update(update) => Some(&update.source),
            Body::Delete(delete) => Some(&delete.source),
            Body::Merge(merge) => Some(&merge.source),
            Body::Load(_) | Body::Call(..) | Body::Staged { .. } | Body::Explain { .. } | Body::Direct(_) => None,
        }
    }
}

impl Advisable for Plan {
    fn advice(&self, txn: &dyn Transaction) -> Result<Vec<Advice>> {
        let node = self.searching().expect("the plan has a pattern");
        let (catalog, mut present) = (Catalog::new(txn), Vec::new());
        for planned in tables(node) {
            match catalog.table(&planned.qualified_name())? {
                Some(table) if table.id == planned.id && table.columns == planned.columns => present.push(table),
                // The statistics no longer fit the plan.
                _ => return Ok(Vec::new()),
            }
        }
        let facts = Facts::new(&catalog);
        let mut advice = facts.advice(node, &present);
        if let Some(parent) = self.deletes_from_parent() {
            for name in parent.children() {
                let Some(child) = catalog.table(&name)? else { continue };
                let keys = child.foreign_keys.iter().filter(|key| key.table == parent.name);
                advice.extend(keys.filter_map(|key| facts.advice_for_foreign_key(&child, key, node)));
            }
        }
        facts.into_failure().map_or(Ok(advice), Err)
    }
}

/// The tables of all scans, also in subqueries.
fn tables(node: &Node) -> Vec<Arc<Table>> {
    fn add(node: &Node, tables: &mut Vec<Arc<Table>>) {
        if let Node::Scan(scan) = node {
            tables.push(Arc::clone(&scan.table));
        }
        node.for_each_input(&mut |input, _| add(input, tables));
    }
    let mut tables = Vec::new();
    add(node, &mut tables);
    node.walk(0, &mut |_, expr| {
        if let Expr::Subquery(subquery) = expr {
            add(&subquery.plan, &mut tables);
        }
    });
    tables
}
