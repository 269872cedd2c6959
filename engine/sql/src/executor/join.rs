//! Nested loop joins and lateral joins, and what all join operators share.
//!
//! A nested loop keeps its right side. A cross join with a large right side instead reads that again for each left row,
//! so it needs no memory, and returns its first rows at once.

use std::rc::Rc;
use std::sync::Arc;

use super::batch::{Batch, WANTED};
use super::bytecode::Predicate;
use super::context::Memory;
use super::evaluate::{Env, Tuple};
use super::gather::LeftRows;
use super::row::Nothing;
use super::sieve::{Sieve, may_precede};
use super::store::{Store, StoreReader, StoreWriter};
use super::{Boxed, Context, Operator, Outer, build};
use crate::algebra::{self, Expr, JoinKind, Node};
use crate::error::{Error, Failure, SqlState};
use crate::types::Value;

knob! {
    /// The most bytes that a cross join keeps of a right side that it can read again.
    MAX_KEPT = "join.kept", 1 << 20, at least 0
}
/// A right side that takes more steps for each of its rows is too costly to read again.
const MAX_STEPS_PER_ROW: u64 = 16;

/// What a join returns, and how wide its sides are.
#[derive(Clone, Copy)]
pub(super) struct Shape {
    pub kind: JoinKind,
    pub left: usize,
    pub right: usize,
}

impl Shape {
    pub fn new(join: &algebra::Join) -> Self {
        Self { kind: join.kind, left: join.left.width(), right: join.right.width() }
    }

    /// The width of the result.
    pub fn width(self) -> usize {
        if self.gives_pairs() { self.left + self.right } else { self.left }
    }

    /// Whether the result has the columns of both sides.
    pub fn gives_pairs(self) -> bool {
        !matches!(self.kind, JoinKind::Semi | JoinKind::Anti)
    }

    pub fn gives_lone_left(self) -> bool {
        matches!(self.kind, JoinKind::Left | JoinKind::Full | JoinKind::Anti)
    }

    pub fn gives_lone_right(self) -> bool {
        matches!(self.kind, JoinKind::Right | JoinKind::Full)
    }

    /// Whether a left row is finished at its first partner.
    pub fn is_decided_by_first(self) -> bool {
        !self.gives_pairs()
    }

    /// Appends the result of a left row and a partner. For a semijoin, call it only for the first partner.
    pub fn push_pair(self, out: &mut Batch, left: &[Value], right: &[Value]) {
        match self.kind {
            JoinKind::Anti => {}
            JoinKind::Semi => out.push(left),
            _ => out.push_pair(left, right),
        }
    }

    /// Appends the result of a left row that has no partner, if the join returns one.
    pub fn push_lone_left(self, out: &mut Batch, left: &[Value]) {
        match self.kind {
            JoinKind::Anti => out.push(left),
            JoinKind::Left | JoinKind::Full => {
                out.extend(left.iter().cloned().chain(Value::nulls(self.right)));
            }
            _ => {}
        }
    }

    /// Appends a right row that has no partner. Only for joins that return such rows.
    pub fn push_lone_right(self, out: &mut Batch, right: &[Value]) {
        out.extend(Value::nulls(self.left).chain(right.iter().cloned()));
    }
}

/// A left row with each right row behind a position.
pub(super) fn pairs_after<'r>(left: &'r [Value], right: &'r Batch, position: usize) -> impl Iterator<Item = Tuple<'r>> {
    (position + 1..right.len()).map(move |position| Tuple::pair(left, right.row(position)))
}

/// Compares all pairs of rows.
pub(super) struct NestedLoop<'a> {
    ctx: &'a Context<'a>,
    shape: Shape,
    join: &'a algebra::Join,
    predicate: Predicate<'a>,
    left: Boxed<'a>,
    /// Takes over if the right side is not kept.
    rereading: Option<Lateral<'a>>,
    /// The right side, until the first pull reads all of it into `kept`.
    right: Option<Boxed<'a>>,
    kept: Rc<Store>,
    memory: Memory<'a>,
    /// Which right rows have had a partner. Empty unless the join returns right rows without one.
    partnered: Vec<bool>,
    /// The current left batch, and the position of its next row.
    rows: Batch,
    next: usize,
    /// Where to continue with the current left row. Set only while `out` was full in the middle of the right side.
    at: Option<Place>,
    /// The final pass over the right side, for rows without a partner, and the number of its next row. Set when the
    /// left side has ended.
    lone: Option<(StoreReader, usize)>,
}

/// The right row that a left row is compared with next.
pub(super) struct Place {
    pub reader: StoreReader,
    pub chunk: Option<Rc<Batch>>,
    /// The position of the row in the chunk.
    pub row: usize,
    /// The number of the chunk's first row among all right rows, or among those of the group.
    pub base: usize,
    /// Whether the current left row has had a partner.
    pub partnered: bool,
}

impl<'a> NestedLoop<'a> {
    pub fn new(ctx: &'a Context<'a>, join: &'a algebra::Join, left: Boxed<'a>, right: Boxed<'a>) -> Self {
        Self {
            ctx,
            shape: Shape::new(join),
            join,
            predicate: Predicate::new(join.on.as_ref()),
            left,
            rereading: None,
            right: Some(right),
            kept: Rc::default(),
            memory: Memory::new(ctx),
            partnered: Vec::new(),
            rows: Batch::default(),
            next: 0,
            at: None,
            lone: None,
        }
    }

    /// Reads the right side into `kept`, or gives that up for `rereading`.
    fn keep(&mut self, mut right: Boxed<'a>, outer: Option<&Outer<'_>>) -> Result<(), Failure> {
        let (ctx, join) = (self.ctx, self.join);
        let can_reread = join.on.is_none() && !self.shape.gives_lone_right() && is_repeatable(&join.right);
        let most = MAX_KEPT.get().min(ctx.memory_limit() / 16);
        let mut writer = StoreWriter::new(ctx, self.shape.right);
        let start = ctx.steps();
        let (mut rows, mut size) = (0, 0);
        while let Some(batch) = right.next(outer, WANTED.get())? {
            rows += batch.len() as u64;
            // A row without columns counts too.
            size += batch.size().max(batch.len());
            if can_reread && size > most && ctx.steps() <= start + rows * MAX_STEPS_PER_ROW {
                self.memory.clear();
                let left = std::mem::replace(&mut self.left, Box::new(Nothing));
                // The right side has been built at its true depth, so that is within the limit.
                self.rereading = Some(Lateral::new(ctx, join, left, 0)?);
                return Ok(());
            }
            writer.push(batch, &mut self.memory)?;
        }
        self.kept = Rc::new(writer.finish()?);
        if self.shape.gives_lone_right() {
            self.memory.count(self.kept.len())?;
            self.partnered = vec![false; self.kept.len()];
        }
        Ok(())
    }

    /// Compares the current left row with the rest of the right side. Returns false if `out` was full before the end.
    fn compare(&mut self, place: &mut Place, out: &mut Batch, env: Env<'_>, want: usize) -> Result<bool, Failure> {
        let left = self.rows.row(self.next);
        loop {
            let Some(chunk) = &place.chunk else {
                place.chunk = place.reader.next()?;
                if place.chunk.is_none() {
                    return Ok(true);
                }
                continue;
            };
            self.ctx.step(chunk.len() - place.row)?;
            while place.row < chunk.len() {
                if out.len() >= want {
                    return Ok(false);
                }
                let right = chunk.row(place.row);
                if self.predicate.holds(Tuple::pair(left, right), || pairs_after(left, chunk, place.row), env)? {
                    place.partnered = true;
                    self.shape.push_pair(out, left, right);
                    if self.shape.is_decided_by_first() {
                        self.predicate.skip();
                        return Ok(true);
                    }
                    if let Some(partnered) = self.partnered.get_mut(place.base + place.row) {
                        *partnered = true;
                    }
                }
                place.row += 1;
            }
            place.base += chunk.len();
            (place.chunk, place.row) = (None, 0);
        }
    }
}

impl Operator for NestedLoop<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        if let Some(right) = self.right.take() {
            self.keep(right, outer)?;
        }
        if let Some(rereading) = &mut self.rereading {
            return rereading.next(outer, want);
        }
        let env = Env::new(self.ctx, outer);
        let mut out = Batch::new(self.shape.width());
        while self.lone.is_none() && out.len() < want {
            if self.next == self.rows.len() {
                let Some(rows) = self.left.next(outer, want)? else {
                    self.lone = Some((StoreReader::new(Rc::clone(&self.kept)), 0));
                    break;
                };
                (self.rows, self.next) = (rows, 0);
            }
            let mut place = self.at.take().unwrap_or_else(|| Place {
                reader: StoreReader::new(Rc::clone(&self.kept)),
                chunk: None,
                row: 0,
                base: 0,
                partnered: false,
            });
            if !self.compare(&mut place, &mut out, env, want)? {
                self.at = Some(place);
                break;
            }
            if !place.partnered {
                self.shape.push_lone_left(&mut out, self.rows.row(self.next));
            }
            self.next += 1;
        }
        if let Some((reader, base)) = &mut self.lone
            && self.shape.gives_lone_right()
        {
            // May exceed `want` by a chunk; `Surplus` holds the rest back.
            while out.len() < want {
                let Some(chunk) = reader.next()? else { break };
                for (row, partnered) in chunk.iter().zip(&self.partnered[*base..]) {
                    if !partnered {
                        self.shape.push_lone_right(&mut out, row);
                    }
                }
                *base += chunk.len();
            }
        }
        Ok((!out.is_empty()).then_some(out))
    }
}

/// Whether a plan gives the same rows each time, and has no effects.
fn is_repeatable(node: &Node) -> bool {
    let mut repeats = !matches!(node, Node::Lock { .. } | Node::Limit { .. } | Node::With { .. });
    node.for_each_expr(&mut |expr| repeats &= !expr.has_effects() && !expr.calls_routine());
    node.for_each_input(&mut |input, _| repeats &= is_repeatable(input));
    repeats
}

/// Runs the right side again for each left row.
pub(super) struct Lateral<'a> {
    ctx: &'a Context<'a>,
    shape: Shape,
    on: Option<&'a Expr>,
    predicate: Predicate<'a>,
    node: &'a Node,
    /// Whether the left row becomes the innermost outer row of the right side.
    is_correlated: bool,
    /// The depth at which to build the right side.
    depth: usize,
    left: Boxed<'a>,
    rows: Batch,
    next: usize,
    /// The right side as it runs for the current left row, and whether that row has had a partner.
    right: Option<(Boxed<'a>, bool)>,
    /// The right side after its run for the left row before.
    idle: Option<Boxed<'a>>,
    done: bool,
}

impl<'a> Lateral<'a> {
    pub fn new(ctx: &'a Context<'a>, join: &'a algebra::Join, left: Boxed<'a>, depth: usize) -> Result<Self, Failure> {
        let shape = Shape::new(join);
        if shape.gives_lone_right() {
            let message = "the right side of a RIGHT or FULL join cannot refer to the left";
            return Err(Error::new(SqlState::INVALID_COLUMN_REFERENCE, message).into());
        }
        let (on, node) = (join.on.as_ref(), &join.right);
        Ok(Self {
            ctx,
            shape,
            on,
            predicate: Predicate::new(on),
            node,
            is_correlated: join.method == algebra::JoinMethod::Lateral,
            depth,
            left,
            rows: Batch::default(),
            next: 0,
            right: None,
            idle: None,
            done: false,
        })
    }

    /// The right side, ready for the next left row.
    fn start(&mut self) -> Result<Boxed<'a>, Failure> {
        if self.is_correlated {
            self.ctx.memos.borrow_mut().begin_run(self.node);
        }
        if let Some(mut right) = self.idle.take()
            && right.restart()
        {
            return Ok(right);
        }
        build(self.node, self.ctx, self.depth)
    }
}

impl Operator for Lateral<'_> {
    fn streamed_input(&mut self) -> Option<&mut dyn Operator> {
        Some(&mut *self.left)
    }

    fn take_left_rows(&mut self, outer: Option<&Outer<'_>>, depth: Option<usize>) -> Result<Option<LeftRows>, Failure> {
        if depth != Some(self.depth) {
            let lower = self.left.take_left_rows(outer, depth)?;
            if lower.is_some() || depth.is_some() {
                return Ok(lower);
            }
        }
        // Rows are left if the consumer has refused their part.
        if !self.rows.is_empty() {
            return Ok(None);
        }
        let left = LeftRows::read(&mut *self.left, outer, self.depth)?;
        if left.are_many() {
            return Ok(Some(left));
        }
        self.give_left_rows(left);
        Ok(None)
    }

    fn give_left_rows(&mut self, left: LeftRows) {
        if left.depth != self.depth {
            return self.left.give_left_rows(left);
        }
        assert!(self.rows.is_empty(), "the join has not begun");
        self.rows = left.rows;
        if left.are_last {
            self.left = Box::new(Nothing);
        }
    }

    fn sieve(&mut self, column: usize, sieve: &Arc<Sieve>) {
        let is_lookup = matches!(self.node, Node::Scan(scan) if scan.filter.iter().all(may_precede));
        if column < self.shape.left && is_lookup && self.on.is_none_or(may_precede) {
            self.left.sieve(column, sieve);
        }
    }

    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        let env = Env::new(self.ctx, outer);
        let mut out = Batch::new(self.shape.width());
        while !self.done && out.len() < want {
            if self.next == self.rows.len() {
                let Some(rows) = self.left.next(outer, want)? else {
                    self.done = true;
                    break;
                };
                (self.rows, self.next) = (rows, 0);
            }
            let (mut right, mut partnered) = match self.right.take() {
                Some(right) => right,
                None => (self.start()?, false),
            };
            let left = self.rows.row(self.next);
            let inner = Outer { row: Tuple::of(left), around: outer };
            // Without a condition, the first right row already decides a semijoin or antijoin.
            let decided_by_any = self.on.is_none() && self.shape.is_decided_by_first();
            let around = if self.is_correlated { Some(&inner) } else { outer };
            let batch = right.next(around, if decided_by_any { 1 } else { want - out.len() })?;
            // The left row costs a step of its own, or an empty right side would run for free.
            self.ctx.step(1 + batch.as_ref().map_or(0, Batch::len))?;
            let mut decided = batch.is_none();
            let batch = batch.unwrap_or_default();
            for (position, row) in batch.iter().enumerate() {
                if self.predicate.holds(Tuple::pair(left, row), || pairs_after(left, &batch, position), env)? {
                    partnered = true;
                    self.shape.push_pair(&mut out, left, row);
                    if self.shape.is_decided_by_first() {
                        self.predicate.skip();
                        decided = true;
                        break;
                    }
                }
            }
            if decided {
                if !partnered {
                    self.shape.push_lone_left(&mut out, left);
                }
                self.next += 1;
                self.idle = Some(right);
            } else {
                self.right = Some((right, partnered));
            }
        }
        Ok((!out.is_empty()).then_some(out))
    }
}
