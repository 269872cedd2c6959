//! Finds the rows for a correlated subquery in a hash table, where no index serves.
//!
//! `EXISTS (SELECT … FROM u WHERE u.b = t.id)` scans `u` for each row of `t`, unless the optimizer can make a join of it. Under an OR,
//! or with a condition that can fail, it cannot. So the executor keeps the rows of `u`, hashed by `b`, and each run takes only those with
//! its value. They come in the order of the scan, and the whole filter is still tested on them. So a run has the same rows as a
//! scan, and no further errors. The same goes for any other input that is alike in all runs, such as a query in FROM.
//!
//! Nobody knows in advance how often a subquery runs, or how soon a run finds its row. So a try to make the table reads no more
//! rows than the runs have cost so far, and the next try waits until that cost has quadrupled. The rows of a system table are in
//! memory already, and are hashed at once.

use std::ops::Bound;
use std::rc::Rc;

use super::batch::{Batch, WANTED};
use super::context::Memory;
use super::evaluate::{Env, Tuple};
use super::hash::{Key, is_of_values};
use super::key_table::KeyTable;
use super::row::Filter;
use super::scan::Scan;
use super::{Boxed, Context, Operator, Outer};
use crate::algebra::{self, Binary, Expr, Node};
use crate::error::Failure;
use crate::types::Value;

knob! {
    /// The steps of repeated scans before the first try to hash their rows.
    FIRST_TRY = "subquery.steps_before_hashing", 1024, at least 1
}

/// A table is not hashed if it has more rows than so many runs read.
const MAX_RUNS_OF_TABLE: u64 = 16;

/// Columns, and the values from enclosing queries that they must equal.
type Keys<'a> = Vec<(usize, &'a Expr)>;

/// What a statement knows of an input that it reads again and again.
pub(super) enum Repeated {
    Scanned { runs: u64, first_step: u64, next_try: u64 },
    Hashed(Rc<Hashed>),
    TooLarge,
}

/// Rows by their keys. Those with equal keys are linked in their order.
pub(super) struct Hashed {
    rows: Batch,
    keys: KeyTable,
    /// The first row of each key, by its number.
    firsts: Vec<usize>,
    /// For each row, the next one with its key. The number of rows marks the end.
    links: Vec<usize>,
}

impl Hashed {
    fn new(rows: Batch, keys: &Keys<'_>) -> Self {
        let columns: Vec<usize> = keys.iter().map(|(column, _)| *column).collect();
        let (mut keys, mut firsts, mut links) =
            (KeyTable::new(columns.len()), Vec::new(), vec![rows.len(); rows.len()]);
        for position in (0..rows.len()).rev() {
            let key = Key { values: rows.row(position), columns: &columns };
            let image = key.image();
            if let Some(number) = keys.find(image, key) {
                links[position] = std::mem::replace(&mut firsts[number], position);
            } else if key.is_comparable() {
                keys.insert(image, key);
                firsts.push(position);
            }
        }
        Self { rows, keys, firsts, links }
    }
}

struct Probe<'a> {
    ctx: &'a Context<'a>,
    table: Rc<Hashed>,
    keys: Keys<'a>,
    /// `None` before the search.
    found: Option<Found>,
}

/// The position of the next row.
#[derive(Clone, Copy)]
enum Found {
    Linked(usize),
    /// A key has failed to evaluate. The rest of the condition may prevent that error, so the filter gets all rows.
    All(usize),
}

fn of_known_rows<'a>(
    ctx: &'a Context<'a>,
    input: &Node,
    (rows, width): (&[Vec<Value>], usize),
    keys: Keys<'a>,
) -> Boxed<'a> {
    let hash = || {
        let mut batch = Batch::with_capacity(width, rows.len());
        for row in rows {
            batch.push(row);
        }
        Repeated::Hashed(Rc::new(Hashed::new(batch, &keys)))
    };
    let mut repeated = ctx.repeated.borrow_mut();
    let Repeated::Hashed(table) = repeated.entry(std::ptr::from_ref(input).addr()).or_insert_with(hash) else {
        unreachable!("known rows are hashed at once")
    };
    Box::new(Probe { ctx, table: Rc::clone(table), keys, found: None })
}

/// Takes the place of a scan that has run often enough. The caller asks before each run.
#[inline(never)]
pub(super) fn of_scan<'a>(ctx: &'a Context<'a>, scan: &'a algebra::Scan) -> Result<Option<Boxed<'a>>, Failure> {
    let Some((filter, keys)) = keys_of_scan(scan).filter(|_| ctx.plain.is_none()) else {
        return Ok(None);
    };
    let hash = |keys: &Keys<'_>, most| {
        let unfiltered = algebra::Scan { filter: None, ..scan.clone() };
        hash_rows(ctx, &mut Scan::new(ctx, &unfiltered)?, scan.columns.len(), keys, most)
    };
    let probe = of_repeated(ctx, std::ptr::from_ref(scan).addr(), keys, hash)?;
    Ok(probe.map(|probe| -> Boxed<'a> { Box::new(Filter::new(ctx, probe, filter)) }))
}

/// Takes the place of a filter's input that has run often enough, if the condition has keys. `open` begins a run of that input.
#[inline(never)]
pub(super) fn of_input<'a>(
    ctx: &'a Context<'a>,
    input: &'a Node,
    condition: &'a Expr,
    open: &dyn Fn() -> Result<Boxed<'a>, Failure>,
) -> Result<Boxed<'a>, Failure> {
    let keys = keys(condition);
    if let (Node::Rows { rows, width }, false) = (input, keys.is_empty()) {
        return Ok(of_known_rows(ctx, input, (rows, *width), keys));
    }
    if keys.is_empty() || ctx.plain.is_some() || condition.has_effects() || !is_alike_in_all_runs(input) {
        return open();
    }
    let hash = |keys: &Keys<'_>, most| match hash_rows(ctx, &mut *open()?, input.width(), keys, most) {
        // No run may ever get as far as that row.
        Err(failure) if is_of_values(&failure) => Ok(Some(Repeated::TooLarge)),
        hashed => hashed,
    };
    of_repeated(ctx, std::ptr::from_ref(input).addr(), keys, hash)?.map_or_else(open, Ok)
}

fn is_alike_in_all_runs(input: &Node) -> bool {
    let mut varies = input.has_effects();
    input.walk(0, &mut |_, expr| {
        varies |= matches!(expr, Expr::Outer { .. } | Expr::Subquery(_)) || expr.calls_routine();
    });
    input.for_each_node(&mut |node| varies |= matches!(node, Node::Common { .. } | Node::Lock { .. }));
    !varies
}

/// Counts a run, and lets `hash` try to read at most so many rows when that is due.
fn of_repeated<'a>(
    ctx: &'a Context<'a>,
    address: usize,
    keys: Keys<'a>,
    hash: impl FnOnce(&Keys<'_>, u64) -> Result<Option<Repeated>, Failure>,
) -> Result<Option<Boxed<'a>>, Failure> {
    let first = Repeated::Scanned { runs: 0, first_step: ctx.steps(), next_try: FIRST_TRY.get() as u64 };
    let mut state = ctx.repeated.borrow_mut().remove(&address).unwrap_or(first);
    if let Repeated::Scanned { runs, first_step, next_try } = &mut state {
        let spent = ctx.steps() - *first_step;
        let most = spent.min(spent / (*runs).max(1) * MAX_RUNS_OF_TABLE);
        *runs += 1;
        if spent >= *next_try {
            *next_try = spent * 4;
            state = hash(&keys, most)?.unwrap_or(state);
        }
    }
    let table = if let Repeated::Hashed(table) = &state { Some(Rc::clone(table)) } else { None };
    ctx.repeated.borrow_mut().insert(address, state);
    Ok(table.map(|table| -> Boxed<'a> { Box::new(Probe { ctx, table, keys, found: None }) }))
}

/// `None` if the input has more than `most` rows.
fn hash_rows(
    ctx: &Context<'_>,
    input: &mut dyn Operator,
    width: usize,
    keys: &Keys<'_>,
    most: u64,
) -> Result<Option<Repeated>, Failure> {
    let mut rows = Batch::new(width);
    // Other operators may need the memory more.
    let (room, mut memory, mut size) = (ctx.free_memory() / 2, Memory::new(ctx), 0);
    while let Some(batch) = input.next(None, WANTED.get())? {
        let more = batch.size() + batch.len() * (2 * size_of::<usize>() + keys.len() * size_of::<Value>());
        size += more;
        if size > room || !memory.try_take(more) {
            return Ok(Some(Repeated::TooLarge));
        }
        rows.append(batch);
        if rows.len() as u64 > most {
            return Ok(None);
        }
    }
    drop(memory);
    probe!("the rows of a correlated scan were hashed");
    let hashed = || Repeated::Hashed(Rc::new(Hashed::new(rows, keys)));
    Ok(Some(if ctx.take_shared(size, false) { hashed() } else { Repeated::TooLarge }))
}

/// The filter of a scan and its keys, if it has any, and if all runs read the same ranges.
pub(super) fn keys_of_scan(scan: &algebra::Scan) -> Option<(&Expr, Keys<'_>)> {
    let filter = scan.filter.as_ref()?;
    let is_same = |expr: &Expr| matches!(expr, Expr::Constant(_) | Expr::Parameter(_));
    let is_same_bound = |bound: &Bound<Expr>| match bound {
        Bound::Included(expr) | Bound::Excluded(expr) => is_same(expr),
        Bound::Unbounded => true,
    };
    let mut ranges = scan.access.ranges.iter();
    if !ranges.all(|range| range.prefix.iter().all(is_same) && is_same_bound(&range.low) && is_same_bound(&range.high))
    {
        return None;
    }
    Some((filter, keys(filter))).filter(|(_, keys)| !keys.is_empty() && !filter.has_effects())
}

impl Probe<'_> {
    fn search(&self, env: Env<'_>) -> Result<Found, Failure> {
        let wanted = self.keys.iter().map(|(_, outer)| env.evaluate(outer, Tuple::of(&[])));
        let wanted = match wanted.collect::<Result<Vec<_>, _>>() {
            Err(failure) if is_of_values(&failure) => return Ok(Found::All(0)),
            wanted => wanted?,
        };
        let Hashed { rows, keys, firsts, .. } = &*self.table;
        let key = Key { values: &wanted, columns: &(0..wanted.len()).collect::<Vec<_>>() };
        Ok(Found::Linked(keys.find(key.image(), key).map_or(rows.len(), |number| firsts[number])))
    }
}

impl Operator for Probe<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        let mut found = self.found.map_or_else(|| self.search(Env::new(self.ctx, outer)), Ok)?;
        let Hashed { rows, links, .. } = &*self.table;
        let mut batch = Batch::new(rows.width());
        while let Found::Linked(position) | Found::All(position) = found
            && position < rows.len()
            && batch.len() < want
        {
            batch.push(rows.row(position));
            found = if let Found::All(_) = found { Found::All(position + 1) } else { Found::Linked(links[position]) };
        }
        self.found = Some(found);
        self.ctx.step(batch.len())?;
        Ok((!batch.is_empty()).then_some(batch))
    }
}

fn keys(condition: &Expr) -> Keys<'_> {
    let (mut keys, mut rest) = (Vec::new(), vec![condition]);
    while let Some(part) = rest.pop() {
        let Expr::Binary(op, a, b) = part else { continue };
        match (op, &**a, &**b) {
            (Binary::And, a, b) => rest.extend([a, b]),
            (Binary::Equal, Expr::Column(at), other) | (Binary::Equal, other, Expr::Column(at))
                if is_from_outside(other) =>
            {
                keys.push((*at, other));
            }
            _ => {}
        }
    }
    keys
}

fn is_from_outside(expr: &Expr) -> bool {
    let (mut is_correlated, mut varies) = (false, expr.has_effects());
    expr.walk(0, &mut |_, part| {
        is_correlated |= matches!(part, Expr::Outer { .. });
        varies |= matches!(part, Expr::Column(_) | Expr::Subquery(_));
    });
    is_correlated && !varies
}
