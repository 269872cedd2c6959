//! Joins each left row with the one right row that its values select by primary key.
//!
//! A [lateral join](super::join::Lateral) does the same, but starts the right side again and takes a batch from it for each
//! left row. That takes longer than the lookup.

use super::super::algebra::{self, JoinKind, Node};
use super::super::error::Failure;
use super::super::types::Value;
use super::batch::Batch;
use super::evaluate::{Env, Tuple};
use super::scan::Scan;
use super::{Boxed, Context, Operator, Outer};

pub(super) struct LookupJoin<'a> {
    ctx: &'a Context<'a>,
    left: Boxed<'a>,
    right: Scan<'a>,
    /// The number of columns of each side.
    widths: [usize; 2],
    /// Whether left rows without a partner are returned.
    gives_lone: bool,
}

/// Whether a lateral join only looks up rows. A profile counts the rows of the right side, which has no operator here.
pub(super) fn fits(join: &algebra::Join, ctx: &Context<'_>) -> bool {
    matches!(join.kind, JoinKind::Inner | JoinKind::Left)
        && join.on.is_none()
        && ctx.profile().is_none()
        && matches!(&join.right, Node::Scan(scan) if Scan::is_lookup(scan))
}

impl<'a> LookupJoin<'a> {
    pub fn new(ctx: &'a Context<'a>, join: &'a algebra::Join, left: Boxed<'a>) -> Result<Self, Failure> {
        let Node::Scan(scan) = &join.right else { unreachable!("the right side is a lookup") };
        let widths = [join.left.width(), join.right.width()];
        let gives_lone = join.kind == JoinKind::Left;
        Ok(Self { ctx, left, right: Scan::new(ctx, scan)?, widths, gives_lone })
    }
}

impl Operator for LookupJoin<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        let [left, right] = self.widths;
        // No left row has more than one partner, so none of these is looked up in vain.
        while let Some(rows) = self.left.next(outer, want)? {
            let (mut out, mut lone) = (rows.widened(left + right), Vec::new());
            for position in 0..out.len() {
                let (row, partner) = out.row_mut(position).split_at_mut(left);
                let inner = Outer { row: Tuple::of(row), around: outer };
                if !self.right.look_up(partner, Env::new(self.ctx, Some(&inner)))? {
                    partner.fill(Value::Null);
                    lone.push(position);
                }
            }
            // Like a lateral join: one for each left row, one for its lookup, and one for its partner.
            self.ctx.step(3 * out.len() - lone.len())?;
            if !self.gives_lone && !lone.is_empty() {
                let (mut lone, mut positions) = (lone.into_iter().peekable(), 0..);
                out.try_retain(|_| Ok::<_, Failure>(positions.next().and_then(|at| lone.next_if_eq(&at)).is_none()))?;
            }
            if !out.is_empty() {
                return Ok(Some(out));
            }
        }
        Ok(None)
    }
}
