//! Executes a plan: a tree of operators that pull batches of rows from each other (the Volcano model; Graefe, 1994).
//!
//! `build` turns each plan node into an `Operator` that returns up to a few hundred rows per call ([`Batch`]). The
//! first batches are small, so a caller who wants one row pays for little more. Only a few operators read an input to
//! its end before they return a row: aggregates, sorts, the kept side of a join, common table expressions.
//!
//! Rows that operators keep count against the statement's memory limit. Beyond it, sorts, joins, groups and common
//! table expressions move to temporary files if the statement has a [`Spill`], and fail with 53200 if it has none.
//! Steps (rows looked at) are counted and limited as well; this makes a timeout that fires at the same row on every
//! replica.
//!
//! The plan and the data determine the order of the rows. Numbers compare by value, whether integer or float. NULL
//! equals nothing in conditions, joins and keys; in groups, DISTINCT and set operations, NULLs count as equal.
//!
//! Expressions run as `bytecode` on the columns of a batch. Where an operator reads all of an input, `gather` may run that on
//! several threads.
//!
//! Each pull passes the outer rows of a correlated query down, so operators hold no reference to them.

mod access;
mod accumulate;
mod aggregate;
mod backlog;
mod batch;
mod boundaries;
mod budget;
mod bytecode;
mod checks;
mod common;
mod context;
mod dense;
mod evaluate;
mod expand;
mod forms;
mod frame;
mod gather;
mod grace;
mod hash;
mod hash_join;
mod join;
mod key_table;
mod leftovers;
mod like;
mod lists;
mod lock;
mod lookup_join;
mod merge_join;
pub(crate) mod output;
mod pair_sort;
mod partition;
mod pile;
mod plain;
mod point;
mod probe;
mod row;
mod scan;
mod screen;
mod set;
mod sieve;
mod sort;
mod sort_keys;
mod spill;
mod spool;
mod store;
mod subquery;
mod usage;
mod watch;
mod window;

use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::algebra::{AggregateMethod, Expr, JoinMethod, Node, SetOperator};
use crate::error::{Error, Failure, SqlState};
use crate::schema::Row;
use crate::types::Value;
use engine_storage::KeyRange;

pub use crate::functions::environment::{Clock, Spill, SpillFile};
pub use crate::functions::operators::{binary, comparison, unary};
pub use crate::settings::{STEPS_PER_MILLISECOND, Settings};
pub(crate) use backlog::{Backlog, Room, size_of_row};
pub use batch::Batch;
use batch::WANTED;
pub(crate) use bytecode::{Program, first_argument};
pub(crate) use checks::Origin;
pub use context::{Context, Profile, Tally};
pub(crate) use lookup_join::reads_left_row;
pub(crate) use pair_sort::{PairSorter, SortedPairs};
pub(crate) use plain::PlainRun;
pub(crate) use point::is_point;
pub(crate) use screen::has_screen_only;
pub use spill::DiskSpill;
pub(crate) use spool::Spool;
pub(crate) use subquery::{MAX_SHARED, Memos, have_same_answer, may_share_runs};
pub(crate) use window::window_filter;

use evaluate::{Env, Tuple};
use gather::{Gather, LeftRows};
use hash_join::Table;
use sieve::Sieve;

/// The deepest nesting of operators. `build` and `next` recurse, so this bounds the stack.
const MAX_DEPTH: usize = 256;

/// A row of an enclosing query, linked to the rows around it, innermost first.
#[derive(Clone, Copy)]
struct Outer<'e> {
    row: Tuple<'e>,
    around: Option<&'e Self>,
}

/// A running operator.
trait Operator {
    /// The next rows, at least one and at most `want` (at least 1); `None` at the end. `outer` must be the same at each
    /// call.
    ///
    /// An operator that works row by row must not evaluate expressions for rows beyond `want`. Otherwise a query with
    /// LIMIT would fail on errors in rows that it never returns.
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure>;

    /// Tells that the caller drops rows whose value in a column is an integer outside of a range, so the operator may
    /// leave them out. Each call replaces the one before.
    fn narrow(&mut self, _column: usize, _range: RangeInclusive<i64>) {}

    /// Tells that the caller drops rows whose value in a column is an integer outside of a set. It comes before the first pull.
    fn sieve(&mut self, _column: usize, _sieve: &Arc<Sieve>) {}

    /// The next operator of a [pipeline](gather).
    fn streamed_input(&mut self) -> Option<&mut dyn Operator> {
        None
    }

    /// Prepares the leader's pipeline for parts: appends the tables of its joins, and returns the keys of its scan. `None` if
    /// the pipeline cannot be divided.
    fn divide(&mut self, outer: Option<&Outer<'_>>, tables: &mut Vec<Arc<Table>>) -> Result<Option<KeyRange>, Failure> {
        self.streamed_input().map_or(Ok(None), |input| input.divide(outer, tables))
    }

    /// Lets the scan of a pipeline read only some keys. The pipeline of a worker also gets the leader's tables.
    fn confine(&mut self, keys: &KeyRange, tables: &[Arc<Table>]) {
        self.streamed_input().expect("the pipeline could be divided").confine(keys, tables);
    }

    /// Takes the next left rows from a lateral join of a pipeline, if they are many. Without a `depth`, that is the lowest join with
    /// many. The pipeline has not been pulled.
    fn take_left_rows(&mut self, outer: Option<&Outer<'_>>, depth: Option<usize>) -> Result<Option<LeftRows>, Failure> {
        self.streamed_input().map_or(Ok(None), |input| input.take_left_rows(outer, depth))
    }

    /// Lets a lateral join of a pipeline begin with these rows.
    fn give_left_rows(&mut self, left: LeftRows) {
        self.streamed_input().expect("the pipeline has that join").give_left_rows(left);
    }

    /// Passes over up to `count` rows without making them, and returns how many. It comes before the first pull.
    fn skip(&mut self, _outer: Option<&Outer<'_>>, _count: usize) -> Result<usize, Failure> {
        Ok(0)
    }

    /// Tells that the caller reads all rows, so the first batches need not be small.
    fn expect_all(&mut self) {}

    /// Starts again, for another outer row. Returns false if only a new operator can do that.
    fn restart(&mut self) -> bool {
        false
    }
}

type Boxed<'a> = Box<dyn Operator + 'a>;

/// Adapts an operator that cannot stop exactly at `want` rows: holds the surplus back until the next call.
struct Surplus<O> {
    operator: O,
    /// The batch that has rows left, and how many of its rows were returned.
    rest: Option<(Batch, usize)>,
}

impl<'a, O: Operator + 'a> Surplus<O> {
    fn boxed(operator: O) -> Boxed<'a> {
        Box::new(Self { operator, rest: None })
    }
}

impl<O: Operator> Operator for Surplus<O> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        let (mut batch, given) = match self.rest.take() {
            Some(rest) => rest,
            None => match self.operator.next(outer, want)? {
                Some(batch) if batch.len() <= want => return Ok(Some(batch)),
                Some(batch) => (batch, 0),
                None => return Ok(None),
            },
        };
        let part = batch.take(given, want);
        if given + part.len() < batch.len() {
            self.rest = Some((batch, given + part.len()));
        }
        Ok(Some(part))
    }
}

/// The result of a running plan.
pub struct Rows<'a> {
    operator: Boxed<'a>,
    width: usize,
}

impl Rows<'_> {
    /// The next rows, at least one; `None` at the end.
    pub fn next_batch(&mut self) -> Result<Option<Batch>, Failure> {
        self.operator.next(None, WANTED.get())
    }

    /// The next row. No expression is evaluated for later ones yet.
    pub(crate) fn next_row(&mut self) -> Result<Option<Row>, Failure> {
        let mut rows = Vec::new();
        if let Some(batch) = self.operator.next(None, 1)? {
            batch.into_rows(&mut rows);
        }
        assert!(rows.len() <= 1, "an operator returns no more rows than are wanted");
        Ok(rows.pop())
    }

    pub fn width(&self) -> usize {
        self.width
    }

    pub fn collect(mut self) -> Result<Vec<Row>, Failure> {
        let mut rows = Vec::new();
        while let Some(batch) = self.next_batch()? {
            batch.into_rows(&mut rows);
        }
        Ok(rows)
    }
}

/// Starts a plan. It reads no data before the first pull.
pub fn open<'a>(node: &'a Node, ctx: &'a Context<'a>) -> Result<Rows<'a>, Failure> {
    if should_check!("streamed rows are those of the plain way", 384) {
        let operator = Gather::new(node, ctx, Position::default())?.boxed();
        return Ok(Rows { operator: checks::Compared::boxed(ctx, node, operator), width: node.width() });
    }
    Ok(Rows { operator: Gather::new(node, ctx, Position::default())?.boxed(), width: node.width() })
}

/// Runs a plan to its end. The result may take as much memory as the statement's limit, in addition to what operators
/// keep.
pub fn collect(node: &Node, ctx: &Context<'_>) -> Result<Vec<Row>, Failure> {
    if let Some(rows) = point::collect(node, ctx)? {
        let fits = rows.iter().all(|row| Batch::size_of(row) <= ctx.memory_limit());
        return if fits { Ok(rows) } else { Err(ctx.out_of_memory()) };
    }
    let mut operator = Gather::new(node, ctx, Position::default())?.read_at_once();
    let (mut rows, mut memory) = (Vec::new(), ctx.host_memory.reservation());
    while let Some(batch) = operator.next(None, WANTED.get())? {
        memory.add(batch.size())?;
        if memory.bytes() > ctx.memory_limit() {
            return Err(ctx.out_of_memory());
        }
        batch.into_rows(&mut rows);
    }
    if should_check!("collected rows are those of the plain way", 384) {
        checks::check_result(node, &rows, ctx)?;
    }
    Ok(rows)
}

/// Evaluates the rows of VALUES. For a single row this is much cheaper than an operator.
pub fn values(rows: &[Vec<Expr>], ctx: &Context<'_>) -> Result<Vec<Row>, Failure> {
    ctx.step(rows.len())?;
    let env = Env::new(ctx, None);
    rows.iter().map(|exprs| env.row(exprs, Tuple::of(&[]))).collect()
}

/// Evaluates an expression over a single row: a default, a constraint, an assignment.
pub fn evaluate(expr: &Expr, row: &[Value], ctx: &Context<'_>) -> Result<Value, Failure> {
    Env::new(ctx, None).evaluate(expr, Tuple::of(row))
}

/// Evaluates a condition over a single row; `None` is unknown.
pub fn truth(expr: &Expr, row: &[Value], ctx: &Context<'_>) -> Result<Option<bool>, Failure> {
    Env::new(ctx, None).truth(expr, Tuple::of(row))
}

/// Where an operator stands in its plan.
#[derive(Clone, Copy, Default)]
struct Position<'a> {
    depth: usize,
    consumer: Option<&'a Node>,
    /// Whether there are workers, and all rows of the operator are read.
    gathers: bool,
}

fn build<'a>(node: &'a Node, ctx: &'a Context<'a>, depth: usize) -> Result<Boxed<'a>, Failure> {
    build_at(node, ctx, Position { depth, ..Position::default() })
}

fn build_at<'a>(node: &'a Node, ctx: &'a Context<'a>, position: Position<'a>) -> Result<Boxed<'a>, Failure> {
    let Position { depth, consumer, gathers } = position;
    if depth > MAX_DEPTH {
        let message = format!("the query nests more than {MAX_DEPTH} operators");
        return Err(Error::new(SqlState::STATEMENT_TOO_COMPLEX, message).into());
    }
    let of_input = Position { depth: depth + 1, consumer: Some(node), gathers: false };
    let whole = |input: &'a Node| Gather::new(input, ctx, of_input).map(Gather::read_at_once);
    let reads_all = gathers && !matches!(node, Node::Limit { .. });
    let below = |input: &'a Node| {
        if reads_all { Gather::new(input, ctx, of_input).map(Gather::boxed) } else { build_at(input, ctx, of_input) }
    };
    // Operators that may exceed `want` are wrapped in `Surplus`.
    let operator: Boxed<'a> = match node {
        Node::Nothing { .. } => Box::new(row::Nothing),
        Node::Values { rows, width } => Box::new(row::Values::new(ctx, rows, *width)),
        Node::Rows { rows, width } => Box::new(row::Known::new(ctx, rows, *width)),
        Node::Scan(scan) if is_point(node) => Box::new(point::Point::new(ctx, scan)),
        Node::Scan(scan) if let Some(hashed) = probe::of_scan(ctx, scan)? => hashed,
        Node::Scan(scan) => Box::new(scan::Scan::new(ctx, scan)?.read_by(consumer)),
        Node::Filter { input, predicate } if predicate.is_gate() => {
            Box::new(row::Gate::new(ctx, below(input)?, predicate))
        }
        Node::Filter { input, predicate } => {
            let input = probe::of_input(ctx, input, predicate, &|| below(input))?;
            Box::new(row::Filter::new(ctx, input, predicate))
        }
        Node::Project { input, exprs }
            if let Node::Join(join) = &**input
                && !ctx.is_watched(input)
                && let Some(columns) = lookup_join::projection(join, exprs, ctx) =>
        {
            let left = build_at(&join.left, ctx, Position { consumer: Some(input), gathers, ..of_input })?;
            Box::new(lookup_join::LookupJoin::new(ctx, join, left, columns))
        }
        Node::Project { input, exprs } => Box::new(row::Project::new(ctx, below(input)?, exprs)),
        Node::Number { input, partition } => Box::new(row::Number::new(ctx, below(input)?, partition, node.width())),
        Node::Window { input, calls } => Surplus::boxed(window::Windows::new(ctx, below(input)?, calls, node.width())),
        Node::Expand { input, calls } => Box::new(expand::Expand::new(ctx, below(input)?, calls, node.width())),
        Node::Lock { input, keys, locks } => Box::new(lock::Lock::new(ctx, below(input)?, keys, locks)?),
        Node::Join(join) => match &join.method {
            JoinMethod::NestedLoop => {
                Surplus::boxed(join::NestedLoop::new(ctx, join, below(&join.left)?, below(&join.right)?))
            }
            JoinMethod::Lateral if lookup_join::fits(join, ctx) => {
                Box::new(lookup_join::LookupJoin::new(ctx, join, below(&join.left)?, (0..node.width()).collect()))
            }
            JoinMethod::Lateral => Box::new(join::Lateral::new(ctx, join, below(&join.left)?, depth + 1)?),
            JoinMethod::Hash { keys, residual } => Box::new(hash_join::HashJoin::new(
                ctx,
                join,
                (keys, residual.as_ref()),
                below(&join.left)?,
                whole(&join.right)?.boxed(),
            )),
            JoinMethod::Merge { keys, residual } => Surplus::boxed(merge_join::MergeJoin::new(
                ctx,
                join,
                (keys, residual.as_ref()),
                below(&join.left)?,
                below(&join.right)?,
            )),
        },
        Node::Aggregate(aggregate) => match aggregate.method {
            AggregateMethod::Hash => Box::new(aggregate::HashAggregate::new(ctx, aggregate, whole(&aggregate.input)?)),
            AggregateMethod::Sorted => {
                Box::new(aggregate::SortedAggregate::new(ctx, aggregate, below(&aggregate.input)?))
            }
        },
        // `Plain` sorts the rows itself.
        Node::Sort { input, .. } if ctx.plain.is_some() => below(input)?,
        Node::Sort { input, keys, first } => {
            Box::new(sort::Sort::new(ctx, whole(input)?, keys, first.as_ref(), input.width()))
        }
        Node::Limit { input, offset, limit } => {
            Box::new(row::Limit::new(ctx, below(input)?, offset.as_ref(), limit.as_ref()))
        }
        Node::Distinct { input } => Box::new(set::Distinct::new(ctx, below(input)?, input.width())),
        Node::Set { operator, all, left, right } => {
            let width = left.width();
            let (left, right) = (below(left)?, below(right)?);
            match (operator, all) {
                (SetOperator::Union, true) => Box::new(set::Concat::new(left, right)),
                (SetOperator::Union, false) => {
                    Box::new(set::Distinct::new(ctx, Box::new(set::Concat::new(left, right)), width))
                }
                // `Match` expects the left side without duplicates here.
                (SetOperator::Except, false) => {
                    let left = Box::new(set::Distinct::new(ctx, left, width));
                    Surplus::boxed(set::Match::new(ctx, (left, right), *operator, *all, width))
                }
                _ => Surplus::boxed(set::Match::new(ctx, (left, right), *operator, *all, width)),
            }
        }
        Node::With { id, common, recursive, body } => {
            Box::new(common::With::new(ctx, *id, common, recursive.as_deref(), body, depth + 1)?)
        }
        Node::Common { id, .. } => Surplus::boxed(common::Common::new(ctx, *id)),
    };
    if ctx.plain.is_some() {
        return Ok(plain::Plain::boxed(ctx, node, operator));
    }
    let operator = ctx.with_counter(node, operator);
    // EXPLAIN ANALYZE wraps every operator; normal execution pays nothing for it.
    Ok(match ctx.profile() {
        Some(profile) => Box::new(context::Counted::new(profile, node, operator)),
        None => operator,
    })
}

#[cfg(test)]
mod tests;
