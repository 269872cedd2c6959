//! Joins each left row with the one right row that its values select by primary key.
//!
//! A [lateral join](super::join::Lateral) does the same, but starts the right side again and takes a batch from it for each
//! left row. That takes longer than the lookup. Here the store gets the keys of a whole batch at once.

use super::super::algebra::{self, Expr, JoinKind, Node};
use super::super::error::Failure;
use super::super::schema::keys;
use super::super::schema::row::Decoder;
use super::super::types::Value;

use super::batch::Batch;
use super::evaluate::{Env, Tuple};
use super::{Boxed, Context, Operator, Outer};
use crate::storage::Packed;

pub(super) struct LookupJoin<'a> {
    ctx: &'a Context<'a>,
    left: Boxed<'a>,
    right: &'a algebra::Scan,
    /// Writes the right row behind the left one.
    decoder: Decoder,
    /// Whether left rows without a partner are returned.
    gives_lone: bool,
}

/// Whether a lateral join only looks up rows. A profile counts the rows of the right side, which has no operator here.
pub(super) fn fits(join: &algebra::Join, ctx: &Context<'_>) -> bool {
    matches!(join.kind, JoinKind::Inner | JoinKind::Left)
        && join.on.is_none()
        && ctx.profile().is_none()
        && super::is_point(&join.right)
        && matches!(&join.right, Node::Scan(scan) if is_lookup(scan))
}

/// Whether a scan has one key that needs no evaluation and so cannot fail.
fn is_lookup(scan: &algebra::Scan) -> bool {
    let [range] = scan.access.ranges.as_slice() else { return false };
    let is_known = |expr: &Expr| matches!(expr, Expr::Outer { level: 1, .. } | Expr::Constant(_));
    range.prefix.iter().all(is_known)
}

impl<'a> LookupJoin<'a> {
    pub fn new(ctx: &'a Context<'a>, join: &'a algebra::Join, left: Boxed<'a>) -> Self {
        let Node::Scan(right) = &join.right else { unreachable!("the right side is a lookup") };
        let decoder = Decoder::new(&right.table, right.columns.iter().copied().zip(join.left.width()..));
        Self { ctx, left, right, decoder, gives_lone: join.kind == JoinKind::Left }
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

    /// Writes the partners behind the `left` columns. Tells for each row whether it has one.
    fn look_up(&self, rows: &mut Batch, left: usize) -> Result<Vec<bool>, Failure> {
        let (table, (keys, positions)) = (&self.right.table, self.keys(rows));
        let row_key = self.right.columns.iter().position(|&column| column == table.columns.len());
        let (mut found, mut failure) = (vec![false; rows.len()], None);
        self.ctx.txn()?.read_all(&keys, self.ctx.read(), &mut |number, (key, value)| {
            found[positions[number]] = true;
            let row = rows.row_mut(positions[number]);
            let decoded = self.decoder.decode(value, row).and_then(|()| match row_key {
                Some(slot) => table.parse_row_key(key).map(|key| row[left + slot] = key.to_value()),
                None => Ok(()),
            });
            if let Err(error) = decoded {
                failure = Some(error);
            }
        })?;
        failure.map_or(Ok(found), |error| Err(error.into()))
    }
}

impl Operator for LookupJoin<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        // No left row has more than one partner, so none of these is looked up in vain.
        while let Some(rows) = self.left.next(outer, want)? {
            let left = rows.width();
            let mut out = rows.widened(left + self.right.columns.len());
            let mut found = self.look_up(&mut out, left)?;
            if let Some(filter) = &self.right.filter {
                for (position, found) in found.iter_mut().enumerate().filter(|(_, found)| **found) {
                    let (row, partner) = out.row_mut(position).split_at_mut(left);
                    let inner = Outer { row: Tuple::of(row), around: outer };
                    *found = Env::new(self.ctx, Some(&inner)).holds(Some(filter), Tuple::of(partner))?;
                    if !*found {
                        partner.fill(Value::Null);
                    }
                }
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
