//! Tells a missing row of an outer join from a row whose columns are all NULL.
//!
//! In `SELECT c FROM hooks LEFT JOIN coats c ON …`, `c` is NULL where there is no coat, and `(,)` for a coat of NULLs. So each
//! optional table needs a *witness*: a column that is NULL only if the row is missing. A column of the primary key is one. Other
//! tables get a constant TRUE below the join, if the query may name their whole row.

use std::collections::BTreeSet;

use super::from::From;
use crate::algebra::{Expr, Node};
use crate::syntax::ast::{self, JoinKind};
use crate::syntax::bare_names;

/// A table for which an outer join may have no row.
#[derive(Clone, Debug)]
pub(super) struct Optional {
    pub table: String,
    /// `None` if the query does not name the whole row.
    pub witness: Option<usize>,
}

/// The names that may stand for whole rows. It is empty without an outer join, because nobody asks then.
pub(super) fn whole_rows<'q>(select: &'q ast::Select, order_by: &'q [ast::Order]) -> BTreeSet<&'q str> {
    fn has_outer_join(from: &ast::From) -> bool {
        matches!(from, ast::From::Join { left, right, kind, .. }
            if *kind != JoinKind::Inner || has_outer_join(left) || has_outer_join(right))
    }
    if select.from.iter().any(has_outer_join) { bare_names(select, order_by) } else { BTreeSet::new() }
}

impl From {
    /// Notes that an outer join may have no row for the tables. `whole_rows` is `None` if any of them may be named.
    pub(super) fn make_optional(&mut self, whole_rows: Option<&BTreeSet<&str>>) {
        let (Self { node, scope }, mut needs_constant) = (self, false);
        let width = node.width();
        // The table that MERGE writes has its key as the last column.
        let has_row_key = matches!(node, Node::Scan(scan) if scan.columns.last() == Some(&scan.table.columns.len()));
        for columns in scope.columns.chunk_by(|a, b| a.table == b.table) {
            let table = &columns[0].table;
            // The witness of an inner outer join is also NULL where this one has no row.
            if table.is_empty() || scope.optional.iter().any(|known| known.table == *table) {
                continue;
            }
            let witness = whole_rows.is_none_or(|names| names.contains(table.as_str())).then(|| {
                let key = scope.keys.iter().find(|key| key.table.contains(&columns[0].position));
                let own = key.map(|key| key.columns[0]).or(has_row_key.then(|| width - 1));
                needs_constant |= own.is_none();
                own.unwrap_or(width)
            });
            scope.optional.push(Optional { table: table.clone(), witness });
        }
        if needs_constant {
            let input = Box::new(std::mem::replace(node, Node::Nothing { width: 0 }));
            let exprs = (0..width).map(Expr::Column).chain([Expr::Constant(true.into())]).collect();
            *node = Node::Project { input, exprs };
        }
    }
}
