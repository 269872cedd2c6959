//! Parallel queries: runs a pipeline of operators on parts of a table at once (Leis et al., "Morsel-Driven Parallelism", 2014).
//!
//! A *pipeline* is a scan, and the filters, projections and joins through which its rows stream. The statement's own thread,
//! the *leader*, builds the hash tables of those joins, and divides the keys of the scan into *parts*. A *round* gives the next
//! parts to the host's workers. Each builds the pipeline again for its part, with the leader's tables.
//!
//! ```text
//! keys      | 1 | 2 |  3  |  4  |  5  |  6  |   the rest   |
//! worker A    1       3           5     6
//! worker B        2         4
//! leader     takes 1, 2     takes 3, 4, 5, 6      runs it
//! ```
//!
//! The leader takes the results in the order of the keys, so the rows are those of a single thread, in the same order. If a part
//! fails, or needs too much memory, the leader drops it and runs the rest of the table itself. So errors, limits and temporary
//! files need nothing from this module.
//!
//! A small table can lead to much work: one nation has 400 suppliers, which have 240,000 deliveries. If the scan is too short to
//! divide, the leader runs the pipeline up to the first lateral join with many [`LeftRows`]. These rows are then divided instead.

use std::collections::VecDeque;
use std::marker::PhantomData;
use std::ops::{Bound, RangeInclusive};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use super::batch::{Batch, WANTED};
use super::bytecode::is_pure;
use super::context::Memory;
use super::hash_join::Table;
use super::sieve::Sieve;
use super::{Boxed, Context, Operator, Outer, Position, build_at, is_point};
use crate::algebra::{Expr, JoinMethod, Node};
use crate::error::Failure;
use crate::memory::Reservation;
use engine_mvcc::Parallel;
use engine_storage::KeyRange;

knob! {
    /// The stored bytes of the first parts. A table with less than two parts is read by one thread.
    FIRST_PART = "parallel.first_part", 64 << 10, at least 1
}

knob! {
    /// The most memory of one part, even if `work_mem` allows more. The leader runs a part that needs more.
    PART_MEMORY = "parallel.part_memory", 1 << 40, at least 0
}

knob! {
    /// A lateral join with fewer left rows is not worth a round.
    FEWEST_LEFT_ROWS = "parallel.left_rows", 128, at least 2
}

/// Parts grow to so many times their first size, and rounds to so many parts for each worker.
const GROWTH: usize = 16;

/// The input of an operator that reads all of it.
pub(super) struct Gather<'a> {
    /// The leader's own pipeline.
    input: Boxed<'a>,
    /// `None` if the leader has all that is left.
    division: Option<Box<Division<'a>>>,
}

/// Rows that a lateral join has read from its left side, and has not joined yet.
pub(super) struct LeftRows {
    /// The depth of the join's inputs, which tells it from the other joins of the pipeline.
    pub depth: usize,
    pub rows: Batch,
    /// Whether the join must read no further ones.
    pub are_last: bool,
}

impl LeftRows {
    /// Reads enough rows for a round.
    pub fn read(left: &mut dyn Operator, outer: Option<&Outer<'_>>, depth: usize) -> Result<Self, Failure> {
        let (mut rows, mut are_last, mut bytes) = (Batch::default(), false, 0);
        while !are_last && rows.len() / GROWTH < FEWEST_LEFT_ROWS.get() && bytes / GROWTH < FIRST_PART.get() {
            match left.next(outer, WANTED.get())? {
                Some(batch) => {
                    bytes += batch.size();
                    rows.append(batch);
                }
                None => are_last = true,
            }
        }
        Ok(Self { depth, rows, are_last })
    }

    pub fn are_many(&self) -> bool {
        self.rows.len() >= FEWEST_LEFT_ROWS.get()
    }

    /// A copy of up to `most` rows, for a worker.
    fn part(&self, from: usize, most: usize) -> Self {
        let mut rows = Batch::with_capacity(self.rows.width(), most);
        self.rows.iter().skip(from).take(most).for_each(|row| rows.push(row));
        Self { depth: self.depth, rows, are_last: true }
    }
}

/// What a worker has for one part.
pub(super) struct Part<'p, 'a> {
    pub ctx: &'p Context<'p>,
    pub pipeline: Boxed<'p>,
    /// The plan outlives the part, so further operators can be put on top of the pipeline.
    plan: PhantomData<&'p &'a Node>,
}

struct Division<'a> {
    ctx: &'a Context<'a>,
    node: &'a Node,
    position: Position<'a>,
    team: Box<dyn Parallel + 'a>,
    /// What the consumer has passed down.
    sieves: Vec<(usize, Arc<Sieve>)>,
    /// Those of the joins, from the top down.
    tables: Vec<Arc<Table>>,
    /// The keys behind the parts that were taken. `None` before the first round.
    rest: Option<KeyRange>,
    taken: usize,
    /// Rows of taken parts.
    ready: VecDeque<Batch>,
    /// For those of the last round.
    reservations: Vec<Reservation>,
    /// Whether a further round may give rows.
    goes_on: bool,
    /// Whether the consumer returns nothing before it has all rows. Only then may the leader meet an error ahead of time.
    is_read_at_once: bool,
    divided: Divided,
}

/// What the parts consist of.
#[derive(Clone, Copy, PartialEq)]
enum Divided {
    Keys,
    /// The left rows of the lateral join with this depth. `None` before the first round.
    LeftRows(Option<usize>),
}

/// Whether a worker can evaluate an expression that stands within so many lateral joins.
pub(super) fn suits_worker(depth: usize, expr: &Expr) -> bool {
    let mut is_correlated = false;
    expr.walk(depth, &mut |depth, part| is_correlated |= matches!(part, Expr::Outer { level, .. } if *level > depth));
    !is_correlated && is_pure(expr)
}

/// Whether a plan is a pipeline that workers can run.
fn is_pipeline(node: &Node) -> bool {
    let mut suits = match node {
        Node::Scan(scan) => !scan.reverse && !is_point(node),
        Node::Filter { input, .. } | Node::Project { input, .. } => is_pipeline(input),
        Node::Join(join) => match join.method {
            JoinMethod::Hash { .. } => is_pipeline(&join.left),
            JoinMethod::Lateral => is_pipeline(&join.left) && is_self_contained(&join.right, 1),
            JoinMethod::NestedLoop | JoinMethod::Merge { .. } => false,
        },
        _ => false,
    };
    node.for_each_expr(&mut |expr| suits = suits && suits_worker(0, expr));
    suits
}

/// Whether a plan needs nothing of the leader.
fn is_self_contained(node: &Node, depth: usize) -> bool {
    let mut suits = !matches!(node, Node::Lock { .. } | Node::Common { .. });
    node.for_each_expr(&mut |expr| suits = suits && suits_worker(depth, expr));
    node.for_each_input(&mut |input, deeper| suits = suits && is_self_contained(input, depth + deeper));
    suits
}

/// All rows of a part, with the reservation that lasts while they wait for the leader.
pub(super) fn drain(ctx: &Context<'_>, input: &mut dyn Operator) -> Result<Option<(Vec<Batch>, Reservation)>, Failure> {
    let (mut batches, mut memory) = (Vec::new(), Memory::new(ctx));
    while let Some(mut batch) = input.next(None, WANTED.get())? {
        batch.give_back_room();
        memory.must_take(batch.size())?;
        batches.push(batch);
    }
    drop(memory);
    let reservation = ctx.host_memory.keep(batches.iter().map(Batch::size).sum())?;
    Ok(Some((batches, reservation)))
}

impl<'a> Gather<'a> {
    pub fn new(node: &'a Node, ctx: &'a Context<'a>, position: Position<'a>) -> Result<Self, Failure> {
        let team = ctx.team();
        let has_team = team.is_some();
        let Some(team) = team.filter(|_| is_pipeline(node)) else {
            return build_at(node, ctx, Position { gathers: has_team, ..position }).map(Self::serial);
        };
        let position = Position { gathers: false, ..position };
        let (sieves, tables, ready, reservations) = Default::default();
        let division = Division {
            ctx,
            node,
            position,
            team,
            sieves,
            tables,
            rest: None,
            taken: 0,
            ready,
            reservations,
            goes_on: true,
            is_read_at_once: false,
            divided: Divided::Keys,
        };
        Ok(Self { input: build_at(node, ctx, position)?, division: Some(Box::new(division)) })
    }

    /// Tells that the consumer returns nothing before it has all rows.
    pub fn read_at_once(mut self) -> Self {
        if let Some(division) = &mut self.division {
            division.is_read_at_once = true;
        }
        self
    }

    pub fn serial(input: Boxed<'a>) -> Self {
        Self { input, division: None }
    }

    pub fn boxed(self) -> Boxed<'a> {
        if self.division.is_some() { Box::new(self) } else { self.input }
    }

    pub fn is_parallel(&self) -> bool {
        self.division.is_some()
    }

    /// Lets the workers call `work` with the pipelines of the next parts, and passes the results to `take`. Either can refuse a
    /// part. That part and the later ones then stay in the input. Returns whether a further round is worth it.
    pub fn round<T: Send + Sync>(
        &mut self,
        outer: Option<&Outer<'_>>,
        work: impl Fn(Part<'_, 'a>) -> Result<Option<T>, Failure> + Sync,
        mut take: impl FnMut(T) -> Result<bool, Failure>,
    ) -> Result<bool, Failure> {
        let Some(division) = &mut self.division else { return Ok(false) };
        if division.rest.is_none() {
            division.rest = self.input.divide(outer, &mut division.tables)?;
        }
        if let Divided::LeftRows(depth) = division.divided {
            return self.round_of_rows(outer, depth, work, take);
        }
        let parts = division.next_parts()?;
        if parts.len() < 2 {
            if let Some(keys) = division.rest.as_ref().filter(|_| division.taken == 0 && division.is_read_at_once) {
                self.input.confine(keys, &[]);
                division.divided = Divided::LeftRows(None);
                return self.round_of_rows(outer, None, work, take);
            }
            self.leave_to_leader();
            return Ok(false);
        }
        let tables = &division.tables;
        let outcomes = division.run(parts.len(), &|part, pipeline| pipeline.confine(&parts[part], tables), &work);
        for ((_, last), outcome) in parts.iter().zip(outcomes) {
            if !division.deliver(outcome, &mut take)? {
                return Ok(false);
            }
            division.taken += 1;
            let (Some(rest), Bound::Included(last)) = (&mut division.rest, last) else {
                unreachable!("a part ends at a key of the rest")
            };
            rest.0 = Bound::Excluded(last.clone());
        }
        Ok(true)
    }

    fn round_of_rows<T: Send + Sync>(
        &mut self,
        outer: Option<&Outer<'_>>,
        depth: Option<usize>,
        work: impl Fn(Part<'_, 'a>) -> Result<Option<T>, Failure> + Sync,
        mut take: impl FnMut(T) -> Result<bool, Failure>,
    ) -> Result<bool, Failure> {
        let Some(mut left) = self.input.take_left_rows(outer, depth)? else {
            self.leave_to_leader();
            return Ok(false);
        };
        let division = self.division.as_mut().expect("a round has a division");
        division.divided = Divided::LeftRows(Some(left.depth));
        let (keys, tables) = (division.rest.as_ref().expect("the pipeline could be divided"), &division.tables);
        // With several parts for each worker, none waits long for the others.
        let size = left.rows.len().div_ceil(division.ctx.threads() * GROWTH / 2);
        let confine = |part: usize, pipeline: &mut dyn Operator| {
            pipeline.confine(keys, tables);
            pipeline.give_left_rows(left.part(part * size, size));
        };
        let mut taken = 0;
        for outcome in division.run(left.rows.len().div_ceil(size), &confine, &work) {
            if !division.deliver(outcome, &mut take)? {
                break;
            }
            probe!("a worker has joined some left rows of a lateral join");
            taken += size;
        }
        left.rows.skip(taken);
        let goes_on = left.rows.is_empty();
        self.input.give_left_rows(left);
        Ok(goes_on)
    }

    fn leave_to_leader(&mut self) {
        if let Some(Division { rest: Some(rest), divided: Divided::Keys, .. }) = self.division.take().as_deref() {
            self.input.confine(rest, &[]);
        }
    }
}

/// The result of a part, and its steps. `None` if no worker has come to the part.
type Outcome<T> = Option<Result<(Option<T>, u64), Failure>>;

impl<'a> Division<'a> {
    /// Half of the free memory is for the results of a round.
    fn memory_per_part(&self, parts: usize) -> usize {
        self.ctx.free_memory() / 2 / parts
    }

    fn next_parts(&self) -> Result<Vec<KeyRange>, Failure> {
        let Some(mut rest) = self.rest.clone() else { return Ok(Vec::new()) };
        let threads = self.ctx.threads();
        let mut parts = Vec::new();
        // Rows take several times as much memory as stored bytes.
        let mut bytes_left = self.memory_per_part(1) / 4;
        while parts.len() < threads * (2 + self.taken).min(GROWTH) {
            let bytes = FIRST_PART.get() * (1 + self.taken / 4).min(GROWTH);
            let bytes = bytes.min(self.memory_per_part(2 * threads) / 4).max(FIRST_PART.get());
            let Some(left) = bytes_left.checked_sub(bytes) else { break };
            bytes_left = left;
            let Some(last) = self.team.key_after(&rest, bytes)? else { break };
            parts.push((std::mem::replace(&mut rest.0, Bound::Excluded(last.clone())), Bound::Included(last)));
        }
        Ok(parts)
    }

    /// Passes the result of a part to `take`. Returns false if the leader must run that part itself.
    fn deliver<T>(&self, outcome: Outcome<T>, take: impl FnOnce(T) -> Result<bool, Failure>) -> Result<bool, Failure> {
        let (result, steps) = match outcome {
            Some(Ok((Some(result), steps))) => (result, steps),
            Some(Err(failure @ Failure::Storage(_))) => return Err(failure),
            Some(Ok((None, _)) | Err(Failure::Sql(_))) | None => return Ok(false),
        };
        if !take(result)? {
            return Ok(false);
        }
        probe!("a worker has run a part of a query");
        self.ctx.step(steps as usize)?;
        Ok(true)
    }

    /// `confine` limits a new pipeline to the part with some number.
    fn run<T: Send + Sync>(
        &self,
        parts: usize,
        confine: &(dyn Fn(usize, &mut dyn Operator) + Sync),
        work: &(impl Fn(Part<'_, 'a>) -> Result<Option<T>, Failure> + Sync),
    ) -> Vec<Outcome<T>> {
        let Self { node, position, sieves, .. } = self;
        let fork = self.ctx.fork(self.memory_per_part(parts).min(PART_MEMORY.get()));
        let outcomes: Vec<OnceLock<_>> = (0..parts).map(|_| OnceLock::new()).collect();
        let next = AtomicUsize::new(0);
        self.team.run(self.ctx.threads().min(parts), &|txn| {
            while let Some((part, outcome)) = outcomes.iter().enumerate().nth(next.fetch_add(1, Relaxed)) {
                let ctx = fork.context(txn);
                let result = build_at(node, &ctx, *position).and_then(|mut pipeline| {
                    for (column, sieve) in sieves {
                        pipeline.sieve(*column, sieve);
                    }
                    confine(part, &mut *pipeline);
                    work(Part { ctx: &ctx, pipeline, plan: PhantomData })
                });
                if !matches!(result, Ok(Some(_))) {
                    // The leader will take no later part.
                    next.store(parts, Relaxed);
                }
                assert!(outcome.set(result.map(|result| (result, ctx.steps()))).is_ok(), "each part runs once");
            }
        });
        outcomes.into_iter().map(OnceLock::into_inner).collect()
    }
}

impl Operator for Gather<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        while let Some(division) = &mut self.division {
            if let Some(mut batch) = division.ready.pop_front() {
                if batch.len() > want {
                    division.ready.push_front(batch.take(want, usize::MAX));
                    batch.truncate(want);
                }
                return Ok(Some(batch));
            }
            if !division.goes_on {
                self.leave_to_leader();
                break;
            }
            division.reservations.clear();
            let (mut ready, mut reservations) = (VecDeque::new(), Vec::new());
            let take = |(batches, reservation)| {
                ready.extend(batches);
                reservations.push(reservation);
                Ok(true)
            };
            let goes_on = self.round(outer, |mut part| drain(part.ctx, &mut *part.pipeline), take)?;
            if let Some(division) = &mut self.division {
                (division.ready, division.reservations, division.goes_on) = (ready, reservations, goes_on);
            }
        }
        self.input.next(outer, want)
    }

    fn narrow(&mut self, column: usize, range: RangeInclusive<i64>) {
        self.input.narrow(column, range);
    }

    fn sieve(&mut self, column: usize, sieve: &Arc<Sieve>) {
        self.input.sieve(column, sieve);
        if let Some(division) = &mut self.division {
            division.sieves.push((column, Arc::clone(sieve)));
        }
    }

    fn expect_all(&mut self) {
        self.input.expect_all();
    }
}
