//! The scan of one row by its whole primary key. A general scan takes longer to set up than this one takes to run.

use super::batch::Batch;
use super::evaluate::{Env, Tuple};
use super::hash::is_of_values;
use super::scan::Scan;
use super::usage::ScanCounter;
use super::{Context, Operator, Outer};
use crate::algebra::{self, Node};
use crate::error::Failure;
use crate::schema::Row;
use crate::schema::keys::{self, KeyColumn, RowKey};

pub(super) struct Point<'a> {
    ctx: &'a Context<'a>,
    plan: &'a algebra::Scan,
    is_done: bool,
    /// Takes over if the key fails to evaluate, and decides whether that is an error.
    general: Option<Box<Scan<'a>>>,
    /// The memory of the last lookup, for the next one.
    key: Vec<u8>,
    value: Vec<u8>,
    /// The length of the table's part of the key.
    prefix: usize,
    counter: ScanCounter<'a>,
}

/// Whether a plan reads one row by its primary key.
pub(crate) fn is_point(node: &Node) -> bool {
    match node {
        Node::Project { input, .. } => is_point(input),
        Node::Scan(scan) => {
            let columns = scan.table.primary_key.len();
            scan.access.index.is_none()
                && columns > 0
                && matches!(&scan.access.ranges[..], [range] if range.prefix.len() == columns)
        }
        _ => false,
    }
}

/// Runs a plan that is such a scan, perhaps with a projection, without a tree of operators. `None` for another plan.
pub(super) fn collect(node: &Node, ctx: &Context<'_>) -> Result<Option<Vec<Row>>, Failure> {
    let (input, exprs) = if let Node::Project { input, exprs } = node { (&**input, Some(exprs)) } else { (node, None) };
    let Node::Scan(scan) = input else { return Ok(None) };
    if !is_point(input) || ctx.profile().is_some() || !ctx.watched.borrow().is_empty() {
        return Ok(None);
    }
    let (mut point, mut rows) = (Point::new(ctx, scan), Vec::new());
    while let Some(batch) = point.next(None, 1)? {
        if let Some(exprs) = exprs {
            ctx.step(1)?;
            rows.push(Env::new(ctx, None).row(exprs, Tuple::of(batch.row(0)))?);
        } else {
            batch.into_rows(&mut rows);
        }
    }
    Ok(Some(rows))
}

impl<'a> Point<'a> {
    pub fn new(ctx: &'a Context<'a>, plan: &'a algebra::Scan) -> Self {
        // Enough for most keys and rows.
        let (mut key, value) = (Vec::with_capacity(32), Vec::with_capacity(64));
        plan.table.prefix_into(&mut key, None);
        Self {
            ctx,
            plan,
            is_done: false,
            general: None,
            prefix: key.len(),
            key,
            value,
            counter: ScanCounter::new(ctx, plan),
        }
    }

    /// Returns false if no row can have the key.
    fn encode_key(&mut self, env: Env<'_>) -> Result<bool, Failure> {
        let (table, key) = (&self.plan.table, &mut self.key);
        key.truncate(self.prefix);
        for (expr, &column) in self.plan.access.ranges[0].prefix.iter().zip(&table.primary_key) {
            let column = KeyColumn { column, datatype: table.columns[column].datatype, descending: false };
            if !env.with_value(expr, Tuple::of(&[]), |value| Ok(keys::equal_into(key, value, &column)))? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

impl Operator for Point<'_> {
    fn restart(&mut self) -> bool {
        (self.is_done, self.general) = (false, None);
        true
    }

    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        if std::mem::replace(&mut self.is_done, true) {
            return self.general.as_mut().map_or(Ok(None), |scan| scan.next(outer, want));
        }
        let (env, algebra::Scan { table, columns, filter, .. }) = (Env::new(self.ctx, outer), self.plan);
        let can_exist = match env.ahead(|| self.encode_key(env)) {
            Err(failure) if is_of_values(&failure) => {
                return self.general.insert(Box::new(Scan::new(self.ctx, self.plan)?)).next(outer, want);
            }
            can_exist => can_exist?,
        };
        self.counter.scans += 1;
        self.ctx.step(1)?;
        if !can_exist || !self.ctx.txn()?.read_to(&mut self.value, &self.key, self.ctx.read())? {
            return Ok(None);
        }
        self.counter.read += 1;
        self.ctx.touch_row(self.value.len())?;
        let mut batch = Batch::nulls(columns.len(), 1);
        let row = batch.row_mut(0);
        table.decode_columns(&self.value, columns, row)?;
        if let Some(slot) = columns.iter().position(|&column| column == table.columns.len()) {
            row[slot] = RowKey::value_of(&self.key[self.prefix..]);
        }
        Ok(env.holds(filter.as_ref(), Tuple::of(row))?.then_some(batch))
    }
}
