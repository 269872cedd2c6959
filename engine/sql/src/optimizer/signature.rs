//! Describes scans and inner joins for the [model that learns their rows](crate::settings::learned).
//!
//! The model observes the operators of finished plans, but the search for a join order asks about sets of relations. So a
//! signature names only tables and conditions, and is the same for every plan that returns those rows.

use std::collections::{BTreeMap, BTreeSet};

use super::access::conditions_of;
use super::conjuncts::{equal_columns, parts};
use super::estimate::Lookup;
use super::facts::{Facts, Sources, origin_in_pair};
use super::gates::has_unknown_bound;
use super::graph::{Graph, Relations};
use crate::algebra::{Expr, JoinKind, Node, Scan};
use crate::settings::learned::{Filter, Signature};
use engine_base::mix::splitmix64;

impl Facts<'_> {
    /// The rows of a scan or a join according to the model, if learning is on and has seen something similar.
    pub fn learned_rows(&self, node: &Node) -> Option<f64> {
        self.learned?.predict(&self.signature(node)?)
    }

    /// The same for a scan with or without an access path.
    pub(super) fn learned_rows_of_scan(&self, scan: &Scan) -> Option<f64> {
        self.learned?.predict(&self.signature_of_scan(scan, conditions_of(scan))?)
    }

    /// The same for the join of some relations.
    pub(super) fn learned_rows_of_part(&self, graph: &Graph, relations: Relations) -> Option<f64> {
        let learned = self.learned?;
        let mut signature = Signature::default();
        for (_, relation) in graph.relations.iter().enumerate().filter(|(number, _)| relations >> number & 1 == 1) {
            signature.merge(&self.signature_of_input(&relation.node).filter(|_| relation.is_inner())?);
        }
        let others = graph.conditions.iter().filter(|condition| condition.relations & !relations == 0);
        let on = graph.equalities_within(relations).chain(others.map(|condition| &condition.expr));
        learned.predict(&joined(signature, on, &|column| graph.origin(column))?)
    }

    /// `None` unless the operator is a scan, or an inner join of such operators.
    pub fn signature(&self, node: &Node) -> Option<Signature> {
        match node {
            // The subquery of a gate has bounds without their conditions, so it would pass for a scan of all rows.
            Node::Scan(scan) if scan.filter.is_none() && scan.access.ranges.iter().any(has_unknown_bound) => None,
            Node::Scan(scan) => self.signature_of_scan(scan, conditions_of(scan)),
            Node::Join(join) if join.kind == JoinKind::Inner => {
                let mut signature = self.signature_of_input(&join.left)?;
                if let Some(lookup) = Lookup::of(join) {
                    signature.merge(&self.signature_of_scan(lookup.scan, lookup.filter.clone())?);
                    return joined(signature, lookup.on.iter(), &|column| lookup.origin(column));
                }
                signature.merge(&self.signature_of_input(&join.right)?);
                joined(signature, parts(join.on.clone()).iter(), &|column| origin_in_pair(join, column))
            }
            _ => None,
        }
    }

    fn signature_of_input(&self, node: &Node) -> Option<Signature> {
        match node {
            Node::Project { input, .. } | Node::Sort { input, first: None, .. } => self.signature_of_input(input),
            other => self.signature(other),
        }
    }

    /// `conditions` are over the columns of the table.
    fn signature_of_scan(&self, scan: &Scan, conditions: Vec<Expr>) -> Option<Signature> {
        let table = &scan.table;
        // EXPLAIN would tell one user how many rows another one has seen.
        if table.is_guarded() {
            return None;
        }
        let rows = self.rows(table);
        let mut signature = Signature { log_size: libm::log(rows), ..Signature::default() };
        signature.subject.tables.push((table.id, (rows as u64).ilog2()));
        let mut by_columns: BTreeMap<BTreeSet<usize>, Vec<Expr>> = BTreeMap::new();
        for condition in conditions {
            let mut columns = BTreeSet::new();
            condition.for_each_column(&mut |column| columns.extend([column]));
            by_columns.entry(columns).or_default().push(condition);
        }
        for conditions in by_columns.values() {
            let share = self.share_of_all(conditions, &|column| Some(self.column(table, column)));
            let position = |condition: &Expr| match condition.as_comparison()? {
                (_, column, Expr::Constant(value)) => {
                    self.column(table, column).below(value).filter(|part| part.is_finite())
                }
                _ => None,
            };
            signature.add(Filter {
                log_share: libm::log(share.max(0.5 / rows)),
                position: conditions.iter().filter_map(position).sum::<f64>() / conditions.len() as f64,
                ..hashed(conditions, &|column| Some((scan, column)))?
            });
        }
        Some(signature)
    }
}

/// Adds the conditions of joins to the signature of their tables.
fn joined<'e>(
    mut signature: Signature,
    on: impl Iterator<Item = &'e Expr>,
    sources: Sources<'_, '_>,
) -> Option<Signature> {
    for condition in on {
        match equal_columns(condition) {
            Some((a, b)) => {
                let ends = [sources(a)?, sources(b)?];
                signature.subject.joined.extend(ends.map(|(scan, column)| (scan.table.id, column)));
            }
            None => signature.add(hashed(std::slice::from_ref(condition), sources)?),
        }
    }
    Some(signature)
}

/// A filter without statistics. `None` if the conditions depend on other queries, or on computed columns.
fn hashed(conditions: &[Expr], sources: Sources<'_, '_>) -> Option<Filter> {
    let mix = |hash: u64, text: &str| splitmix64(hash ^ u64::from(crc32fast::hash(text.as_bytes())));
    let mut filter = Filter { shape: 0, constants: 0, log_share: 0.0, position: 0.0 };
    let mut is_closed = true;
    for condition in conditions {
        let (mut shape, mut constants) = (0, 0);
        condition.walk(0, &mut |depth, expr| match expr {
            Expr::Column(column)
                if depth == 0
                    && let Some((scan, column)) = sources(*column) =>
            {
                shape = mix(shape, &format!("{}.{column}", scan.table.id));
            }
            Expr::Column(_) | Expr::Outer { .. } | Expr::Subquery(_) => is_closed = false,
            Expr::Constant(value) => constants = mix(constants, &value.to_string()),
            Expr::Binary(op, ..) => shape = mix(shape, op.symbol()),
            Expr::Unary(op, _) => shape = mix(shape, &format!("{op:?}")),
            Expr::Call(function, _) => shape = mix(shape, &format!("{function:?}")),
            Expr::Is { what, negated, .. } => shape = mix(shape, &format!("{what:?} {negated}")),
            Expr::In { negated, .. } => shape = mix(shape, &format!("in {negated}")),
            Expr::Between { negated, .. } => shape = mix(shape, &format!("between {negated}")),
            Expr::Like { negated, .. } => shape = mix(shape, &format!("like {negated}")),
            Expr::Parameter(_) | Expr::Cast(..) | Expr::Case { .. } => {}
        });
        // A sum does not depend on the order of the conditions.
        filter.shape = filter.shape.wrapping_add(shape);
        filter.constants = filter.constants.wrapping_add(constants);
    }
    is_closed.then_some(filter)
}
