//! Shares the lookups of a lateral join among the workers of a parallel query.
//!
//! [`gather`](super::gather) divides the scan at the start of a pipeline. That gains nothing if the scan finds one country, and
//! the joins above it then look up a million orders. So each such join divides its *left rows* instead: the leader reads a few
//! hundred ahead, and each worker runs the join for some of them.
//!
//! The leader takes the results in the order of the left rows. If too few rows are left, or if a part fails, it hands the rows
//! that it has read ahead to a join of its own, which does all the rest.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use super::batch::{Batch, WANTED};
use super::gather::{FIRST_PART, GROWTH, accepted, drain, is_self_contained, pop_rows, run_parts};
use super::join::Lateral;
use super::lookup_join::LookupJoin;
use super::row::Nothing;
use super::sieve::Sieve;
use super::{Boxed, Context, Operator, Outer};
use crate::algebra::{Join, Node};
use crate::error::Failure;

/// How to run a lateral join, for any left side.
pub(super) struct Lookups<'a> {
    pub join: &'a Join,
    /// The columns of a [`LookupJoin`]. `None` for a general lateral join.
    pub columns: Option<Vec<usize>>,
    pub depth: usize,
}

impl<'a> Lookups<'a> {
    pub fn operator(&self, ctx: &'a Context<'a>, left: Boxed<'a>) -> Result<Boxed<'a>, Failure> {
        Ok(match &self.columns {
            Some(columns) => Box::new(LookupJoin::new(ctx, self.join, left, columns.clone())),
            None => Box::new(Lateral::new(ctx, self.join, left, self.depth)?),
        })
    }
}

/// What was read of the left side, and is not joined yet.
#[derive(Default)]
struct Ahead {
    rows: VecDeque<Batch>,
    /// How the left side has ended behind these rows.
    end: Option<Result<(), Failure>>,
}

/// The left side of a join: first what was read ahead, and then the rest.
struct Left<'a> {
    ahead: Rc<RefCell<Ahead>>,
    rest: Boxed<'a>,
}

impl Operator for Left<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        let ahead = &mut *self.ahead.borrow_mut();
        match (pop_rows(&mut ahead.rows, want), &mut ahead.end) {
            (Some(batch), _) => Ok(Some(batch)),
            (None, Some(end)) => std::mem::replace(end, Ok(())).map(|()| None),
            (None, None) => self.rest.next(outer, want),
        }
    }

    fn streamed_input(&mut self) -> Option<&mut dyn Operator> {
        Some(&mut *self.rest)
    }

    fn sieve(&mut self, column: usize, sieve: &Arc<Sieve>) {
        self.rest.sieve(column, sieve);
    }
}

pub(super) struct Scatter<'a> {
    ctx: &'a Context<'a>,
    lookups: Lookups<'a>,
    /// The leader's own join. It starts when the rounds have ended.
    serial: Boxed<'a>,
    ahead: Rc<RefCell<Ahead>>,
    /// How many rounds there were. `None` if there is no further one.
    rounds: Option<usize>,
    ready: VecDeque<Batch>,
}

/// The least left rows that are worth a round. A lookup takes at least as long as a scan of 256 bytes.
fn least_rows() -> usize {
    (FIRST_PART.get() / 256).max(2)
}

impl<'a> Scatter<'a> {
    /// The operator for `node`, a lateral join whose rows are all read.
    pub fn boxed(
        node: &Node,
        ctx: &'a Context<'a>,
        lookups: Lookups<'a>,
        left: Boxed<'a>,
    ) -> Result<Boxed<'a>, Failure> {
        // The left side must have no effects either, because it is read earlier.
        if !is_self_contained(node, 0) {
            return lookups.operator(ctx, left);
        }
        let ahead = Rc::default();
        let serial = lookups.operator(ctx, Box::new(Left { ahead: Rc::clone(&ahead), rest: left }))?;
        Ok(Box::new(Self { ctx, lookups, serial, ahead, rounds: Some(0), ready: VecDeque::new() }))
    }

    /// The memory for the results of a round. Each join of a pipeline takes as much.
    fn memory(&self) -> usize {
        self.ctx.free_memory() / 16
    }

    fn read_ahead(&mut self, outer: Option<&Outer<'_>>, wanted: usize) -> Batch {
        let (mut rows, mut bytes, most_bytes) = (Batch::default(), 0, self.memory() / 4);
        let left = self.serial.streamed_input().expect("a join streams its left side");
        while rows.len() < wanted && bytes <= most_bytes {
            match left.next(outer, WANTED.get()) {
                Ok(Some(batch)) => {
                    bytes += batch.size();
                    rows.append(batch);
                }
                end => {
                    self.ahead.borrow_mut().end = Some(end.map(drop));
                    break;
                }
            }
        }
        rows
    }

    /// Lets the workers join these rows. Returns how many of the first ones they have joined.
    fn join(&mut self, rows: &Batch) -> Result<usize, Failure> {
        let Some(team) = self.ctx.team().filter(|_| rows.len() >= least_rows()) else { return Ok(0) };
        let size = rows.len().div_ceil(self.ctx.threads() * GROWTH);
        let parts: Vec<_> = (0..rows.len()).step_by(size).map(|start| start..rows.len().min(start + size)).collect();
        let (fork, lookups) = (self.ctx.fork(self.memory() / parts.len()), &self.lookups);
        let outcomes = run_parts(&*team, self.ctx.threads(), &parts, &|txn, part| {
            let (ctx, mut own) = (fork.context(txn), Batch::with_capacity(rows.width(), part.len()));
            part.clone().for_each(|position| own.push(rows.row(position)));
            let ahead = Rc::new(RefCell::new(Ahead { rows: [own].into(), end: None }));
            let mut join = lookups.operator(&ctx, Box::new(Left { ahead, rest: Box::new(Nothing) }))?;
            Ok(drain(&ctx, &mut *join)?.map(|batches| (batches, ctx.steps())))
        });
        for (part, outcome) in parts.iter().zip(outcomes) {
            let Some((batches, steps)) = accepted(outcome)? else { return Ok(part.start) };
            probe!("a worker has looked up the partners of rows");
            self.ctx.step(steps as usize)?;
            self.ready.extend(batches);
        }
        Ok(rows.len())
    }
}

impl Operator for Scatter<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        loop {
            if let Some(batch) = pop_rows(&mut self.ready, want) {
                return Ok(Some(batch));
            }
            let Some(rounds) = self.rounds.take() else { return self.serial.next(outer, want) };
            let mut rows = self.read_ahead(outer, least_rows() * (2 + 2 * rounds).min(GROWTH));
            let joined = self.join(&rows)?;
            if joined < rows.len() {
                rows.skip(joined);
                self.ahead.borrow_mut().rows.push_back(rows);
            } else if joined > 0 {
                self.rounds = Some(rounds + 1);
            }
        }
    }

    fn streamed_input(&mut self) -> Option<&mut dyn Operator> {
        Some(&mut *self.serial)
    }

    fn sieve(&mut self, column: usize, sieve: &Arc<Sieve>) {
        self.serial.sieve(column, sieve);
    }
}
