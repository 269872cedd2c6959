//! Joins each left row with the one right row that its values select by primary key.
//!
//! A [lateral join](super::join::Lateral) does the same, but starts the right side again and takes a batch from it for each
//! left row. That takes longer than the lookup. Here the store gets the keys of a whole batch at once.

use std::sync::Arc;

use crate::algebra::{self, Expr, JoinKind, JoinMethod, Node};
use crate::error::Failure;
use crate::schema::keys;
use crate::schema::row::Decoder;
use crate::types::Value;

use super::batch::Batch;
use super::bytecode::Predicate;
use super::evaluate::{Env, Tuple};
use super::sieve::{Sieve, may_precede};
use super::usage::ScanCounter;
use super::{Boxed, Context, Operator, Outer};
use engine_storage::Packed;

pub(super) struct LookupJoin<'a> {
    ctx: &'a Context<'a>,
    left: Boxed<'a>,
    right: &'a algebra::Scan,
    filter: Predicate<'a>,
    /// The columns of the result, as positions in the joined row.
    columns: Vec<usize>,
    /// Writes the right row to its places in the result.
    decoder: Decoder,
    /// The place of the right row's key in the result.
    row_key: Option<usize>,
    /// Whether left rows without a partner are returned.
    gives_lone: bool,
    left_width: usize,
    counter: ScanCounter<'a>,
}

/// Whether a lateral join only looks up rows. A profile counts the rows of the right side, which has no operator here.
pub(super) fn fits(join: &algebra::Join, ctx: &Context<'_>) -> bool {
    matches!(join.method, JoinMethod::Lateral)
        && matches!(join.kind, JoinKind::Inner | JoinKind::Left)
        && join.on.is_none()
        && ctx.profile().is_none()
        && super::is_point(&join.right)
        && matches!(&join.right, Node::Scan(scan) if is_lookup(scan))
}

/// The columns of a projection that the join can make itself, which saves a copy of each row. A filter needs the whole row.
pub(super) fn projection(join: &algebra::Join, exprs: &[Expr], ctx: &Context<'_>) -> Option<Vec<usize>> {
    if !fits(join, ctx) || !matches!(&join.right, Node::Scan(right) if right.filter.is_none()) {
        return None;
    }
    let mut columns = Vec::with_capacity(exprs.len());
    for expr in exprs {
        match expr {
            Expr::Column(column) if !columns.contains(column) => columns.push(*column),
            _ => return None,
        }
    }
    Some(columns)
}

/// Whether a scan has one key that needs no evaluation and so cannot fail.
fn is_lookup(scan: &algebra::Scan) -> bool {
    let [range] = scan.access.ranges.as_slice() else { return false };
    let is_known = |expr: &Expr| matches!(expr, Expr::Outer { level: 1, .. } | Expr::Constant(_));
    range.prefix.iter().all(is_known)
}

/// Whether the filter of a lookup reads the left row of its join. Bytecode takes an outer row for a constant, so it cannot run that.
pub(crate) fn reads_left_row(filter: &Expr) -> bool {
    let mut reads = false;
    filter.walk(0, &mut |depth, expr| reads |= matches!(expr, Expr::Outer { level, .. } if *level == depth + 1));
    reads
}

impl<'a> LookupJoin<'a> {
    /// `columns` are all of the joined row in order, or a [`projection`].
    pub fn new(ctx: &'a Context<'a>, join: &'a algebra::Join, left: Boxed<'a>, columns: Vec<usize>) -> Self {
        let Node::Scan(right) = &join.right else { unreachable!("the right side is a lookup") };
        let width = join.left.width();
        let of_right = |(slot, column): (usize, &usize)| Some((right.columns[column.checked_sub(width)?], slot));
        let places = columns.iter().enumerate().filter_map(of_right);
        let row_key = places.clone().find(|(column, _)| *column == right.table.columns.len()).map(|(_, slot)| slot);
        let decoder = Decoder::new(&right.table, places);
        let filter = right.filter.as_ref();
        let filter =
            if filter.is_some_and(reads_left_row) { Predicate::interpreted(filter) } else { Predicate::new(filter) };
        Self {
            ctx,
            left,
            right,
            filter,
            columns,
            decoder,
            row_key,
            gives_lone: join.kind == JoinKind::Left,
            left_width: width,
            counter: ScanCounter::new(ctx, right),
        }
    }

    /// The keys of the partners that can exist, and the positions of their left rows.
    fn keys(&self, rows: &Batch) -> (Packed, Vec<usize>) {
        let (prefix, columns) = (self.right.table.prefix(None), self.right.table.key_columns(None));
        let (mut keys, mut positions) = (Packed::with_capacity(rows.len()), Vec::with_capacity(rows.len()));
        for (position, row) in rows.iter().enumerate() {
            let mut can_exist = true;
            keys.push_with(|key| {
                key.extend_from_slice(&prefix);
                for (expr, column) in self.right.access.ranges[0].prefix.iter().zip(&columns) {
                    let value = match expr {
                        Expr::Outer { column, .. } => &row[*column],
                        Expr::Constant(value) => value,
                        _ => unreachable!("the key needs no evaluation"),
                    };
                    can_exist &= keys::equal_into(key, value, column);
                }
            });
            if can_exist { positions.push(position) } else { keys.pop() }
        }
        (keys, positions)
    }

    /// Joins left rows with their partners, or with NULLs. Tells for each row whether it has a partner.
    fn look_up(&mut self, left: Batch) -> Result<(Batch, Vec<bool>), Failure> {
        let (table, (keys, positions)) = (&self.right.table, self.keys(&left));
        let mut rows = left.select(self.columns.iter().copied());
        let (mut found, mut failure) = (vec![false; rows.len()], None);
        let mut bytes = 0;
        self.ctx.txn()?.read_all(&keys, self.ctx.read(), &mut |number, (key, value)| {
            found[positions[number]] = true;
            bytes += value.len();
            self.counter.read += 1;
            let row = rows.row_mut(positions[number]);
            let decoded = self.decoder.decode(value, row).and_then(|()| match self.row_key {
                Some(slot) => table.parse_row_key(key).map(|key| row[slot] = key.to_value()),
                None => Ok(()),
            });
            if let Err(error) = decoded {
                failure = Some(error);
            }
        })?;
        self.counter.scans += rows.len();
        self.ctx.touch(bytes)?;
        failure.map_or(Ok((rows, found)), |error| Err(error.into()))
    }

    /// Replaces the partners that the filter rejects with NULLs.
    fn apply_filter(&mut self, rows: &mut Batch, found: &mut [bool], outer: Option<&Outer<'_>>) -> Result<(), Failure> {
        let left = self.left_width;
        let candidates: Vec<usize> = (0..rows.len()).filter(|&position| found[position]).collect();
        for (nth, &position) in candidates.iter().enumerate() {
            let partner = |position: &usize| Tuple::of(&rows.row(*position)[left..]);
            let inner = Outer { row: Tuple::of(&rows.row(position)[..left]), around: outer };
            let following = || candidates[nth + 1..].iter().map(partner);
            if !self.filter.holds(partner(&position), following, Env::new(self.ctx, Some(&inner)))? {
                found[position] = false;
                rows.row_mut(position)[left..].fill(Value::Null);
            }
        }
        Ok(())
    }
}

impl Operator for LookupJoin<'_> {
    fn streamed_input(&mut self) -> Option<&mut dyn Operator> {
        Some(&mut *self.left)
    }

    fn sieve(&mut self, column: usize, sieve: &Arc<Sieve>) {
        if self.columns[column] < self.left_width && self.right.filter.iter().all(may_precede) {
            self.left.sieve(self.columns[column], sieve);
        }
    }

    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        // No left row has more than one partner, so none of these is looked up in vain.
        while let Some(rows) = self.left.next(outer, want)? {
            let (mut out, mut found) = self.look_up(rows)?;
            if !self.filter.is_absent() {
                self.apply_filter(&mut out, &mut found, outer)?;
            }
            let partners = found.iter().filter(|found| **found).count();
            // Like a lateral join: one for each left row, one for its lookup, and one for its partner.
            self.ctx.step(2 * out.len() + partners)?;
            if !self.gives_lone && partners < out.len() {
                let mut found = found.into_iter();
                out.try_retain(|_| Ok::<_, Failure>(found.next() == Some(true)))?;
            }
            if !out.is_empty() {
                return Ok(Some(out));
            }
        }
        Ok(None)
    }
}
