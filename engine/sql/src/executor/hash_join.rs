//! Hash join: builds a hash table of the right side and looks up the left rows in it.
//!
//! The rows come in the order of a nested loop: by left row, then by right row, then right rows without a partner.
//!
//! Errors match those of a nested loop too. A key that fails to evaluate, such as a sum out of range, equals nothing;
//! but a nested loop fails on it as soon as the other side has a row for which the condition evaluates that key. So a
//! row with such a key is compared with every row of the other side by the whole condition, which either fails or is
//! not true.
//!
//! When the right side does not fit in memory, both sides are partitioned ([`super::grace`]).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use super::batch::{Batch, WANTED};
use super::bytecode::Predicate;
use super::context::Memory;
use super::evaluate::{Env, Tuple};
use super::grace::Partitions;
use super::hash::{Image, Keys};
use super::join::Shape;
use super::key_table::KeyTable;
use super::sieve::{Sieve, may_precede};
use super::{Boxed, Context, Operator, Outer};
use crate::algebra::{self, Expr, JoinKind};
use crate::error::Failure;
use crate::types::Value;
use engine_storage::KeyRange;

/// No right row.
const NONE: u32 = u32::MAX;
/// The left row's key fails to evaluate.
const UNKNOWN: u32 = u32::MAX - 1;

/// The condition of a hash join, shared by the table, the probes and the partitions.
pub(super) struct Condition<'a> {
    pub ctx: &'a Context<'a>,
    pub shape: Shape,
    pub left: Keys<'a>,
    pub right: Keys<'a>,
    /// The part of the condition beyond equal keys.
    pub residual: Predicate<'a>,
    /// The whole condition, for rows whose keys fail to evaluate.
    pub on: Option<&'a Expr>,
}

impl Condition<'_> {
    /// Whether to keep right rows that equal nothing: an outer join returns them, and a left key that fails to evaluate
    /// has to meet every right row.
    pub fn keeps_right(&self) -> bool {
        self.shape.gives_lone_right() || self.left.are_computed()
    }

    /// Compares a pair in which one key fails to evaluate. Returns the error unless the rest of the condition excludes
    /// the pair first.
    pub fn fail(&self, left: &[Value], right: &[Value], env: Env<'_>) -> Result<(), Failure> {
        self.ctx.step(1)?;
        let holds = env.holds(self.on, Tuple::pair(left, right))?;
        assert!(!holds, "a condition is not true without its keys");
        Ok(())
    }
}

/// The hash table of the right side.
pub(super) struct Table {
    pub rows: Batch,
    keys: KeyTable,
    /// `None` while all keys are distinct; then a key's number is also its row's position.
    chains: Option<Chains>,
    /// Rows whose keys fail to evaluate.
    unknown: Vec<u32>,
    /// Which rows have had a partner. Empty unless the join returns right rows without one.
    partnered: Vec<AtomicBool>,
    /// Columns of the left side, each with the values that can find a partner.
    sieves: Vec<(usize, Arc<Sieve>)>,
}

/// Links rows with equal keys, in input order.
struct Chains {
    /// The first and the last row of each key.
    ends: Vec<(u32, u32)>,
    /// For each row, the next one with the same key, or `NONE`.
    following: Vec<u32>,
}

impl Chains {
    /// The chains of a table whose rows all have distinct keys.
    fn alone(rows: usize) -> Self {
        Self { ends: (0..rows as u32).map(|row| (row, row)).collect(), following: vec![NONE; rows] }
    }
}

impl Table {
    pub fn new(condition: &Condition<'_>, keys: usize) -> Self {
        let rows = Batch::new(condition.shape.right);
        Self {
            rows,
            keys: KeyTable::new(keys),
            chains: None,
            unknown: Vec::new(),
            partnered: Vec::new(),
            sieves: Vec::new(),
        }
    }

    /// Adds rows, and returns their approximate size in bytes. Drops rows that equal nothing if nobody needs them.
    pub fn add(&mut self, mut batch: Batch, condition: &mut Condition<'_>, env: Env<'_>) -> Result<usize, Failure> {
        let keeps = condition.keeps_right();
        let mut size = batch.size() + batch.len() * 8;
        let mut unknown = Vec::new();
        let keys = condition.right.of_any_rows(&batch, &mut unknown, env)?;
        let images: Vec<Option<Image>> = keys.comparable_images().collect();
        if self.rows.is_empty() && self.keys.fill_dense(&images) {
            size += batch.len() * (KeyTable::size_of(keys.key(0)) + 8);
            self.partnered
                .resize_with(if condition.shape.gives_lone_right() { batch.len() } else { 0 }, AtomicBool::default);
            self.rows = batch;
            return Ok(size);
        }
        self.keys.reserve(batch.len());
        if let Some(chains) = &mut self.chains {
            chains.following.reserve(batch.len());
        }
        let mut stays = vec![true; batch.len()];
        // The position of the current row once the dropped ones are gone.
        let mut number = self.rows.len();
        for (position, image) in images.into_iter().enumerate() {
            let key = keys.key(position);
            if let Some(image) = image {
                if let Some(key) = self.keys.find(image, key) {
                    let Chains { ends, following } = self.chains.get_or_insert_with(|| Chains::alone(number));
                    let (_, last) = &mut ends[key];
                    following[*last as usize] = number as u32;
                    *last = number as u32;
                    following.push(NONE);
                } else {
                    size += KeyTable::size_of(key) + 8;
                    self.keys.insert(image, key);
                    if let Some(Chains { ends, following }) = &mut self.chains {
                        ends.push((number as u32, number as u32));
                        following.push(NONE);
                    }
                }
            } else {
                if unknown.binary_search(&(position as u32)).is_ok() {
                    self.unknown.push(number as u32);
                } else if !keeps {
                    stays[position] = false;
                    continue;
                }
                // A row without a usable key breaks the match of key numbers and positions, so it needs chains as well.
                self.chains.get_or_insert_with(|| Chains::alone(number)).following.push(NONE);
            }
            number += 1;
        }
        if number < self.rows.len() + batch.len() {
            let mut stays = stays.into_iter();
            batch.try_retain(|_| Ok::<_, Failure>(stays.next() == Some(true)))?;
        }
        self.rows.append(batch);
        let placed = self.chains.as_ref().map_or(self.keys.len(), |chains| chains.following.len());
        assert_eq!(placed, self.rows.len(), "each row has its place");
        if condition.shape.gives_lone_right() {
            self.partnered.resize_with(self.rows.len(), AtomicBool::default);
        }
        Ok(size)
    }

    /// Makes the sieves, if left rows without a partner have no effect. The table must be complete.
    fn make_sieves(&mut self, condition: &Condition<'_>) {
        if condition.shape.gives_lone_left() || !self.unknown.is_empty() {
            return;
        }
        for (nth, &column) in condition.left.bare_columns().unwrap_or_default().iter().enumerate() {
            let sieve = Sieve::of((0..self.keys.len()).map(|number| &self.keys.key(number)[nth]));
            self.sieves.extend(sieve.map(|sieve| (column, Arc::new(sieve))));
        }
    }

    /// Appends, for each left row, the first right row with its key, or `NONE` or `UNKNOWN`.
    fn find_firsts(
        &self,
        left: &Batch,
        condition: &mut Condition<'_>,
        env: Env<'_>,
        firsts: &mut Vec<u32>,
    ) -> Result<(), Failure> {
        let mut unknown = Vec::new();
        let keys = condition.left.of_any_rows(left, &mut unknown, env)?;
        let find = |(position, image): (usize, Option<Image>)| {
            image.and_then(|image| self.keys.find(image, keys.key(position))).map_or(NONE, |number| number as u32)
        };
        if let Some(dense) = self.keys.dense() {
            firsts.extend(keys.iter().enumerate().map(|(position, key)| match key.integer() {
                Some(n) => dense.get(n).unwrap_or(NONE),
                None => find((position, key.is_comparable().then(|| key.image()))),
            }));
        } else {
            // All hashes first, so that the processor overlaps the cache misses of the lookups.
            let images: Vec<Option<Image>> = keys.comparable_images().collect();
            firsts.extend(images.into_iter().enumerate().map(find));
        }
        if let Some(chains) = &self.chains {
            for first in firsts.iter_mut().filter(|first| **first != NONE) {
                *first = chains.ends[*first as usize].0;
            }
        }
        for position in unknown {
            firsts[position as usize] = UNKNOWN;
        }
        Ok(())
    }

    /// Whether a lookup is all it takes to join a left row: it has one partner at most, and nothing else can fail or
    /// exclude it.
    fn has_single_partners(&self, condition: &Condition<'_>) -> bool {
        matches!(condition.shape.kind, JoinKind::Inner | JoinKind::Left)
            && condition.residual.is_absent()
            && !condition.left.are_computed()
            && self.chains.is_none()
            && self.unknown.is_empty()
    }

    /// The next right row with the same key, or `NONE`.
    #[inline]
    fn following(&self, row: u32) -> u32 {
        self.chains.as_ref().map_or(NONE, |chains| chains.following[row as usize])
    }

    /// Appends right rows without a partner, starting at `from`, until `out` has `want` rows. Returns where to
    /// continue.
    pub fn push_lone(&self, shape: Shape, mut from: usize, out: &mut Batch, want: usize) -> usize {
        while from < self.rows.len() && out.len() < want {
            if !self.partnered[from].load(Relaxed) {
                shape.push_lone_right(out, self.rows.row(from));
            }
            from += 1;
        }
        from
    }
}

/// A batch of left rows that is being looked up.
#[derive(Default)]
pub(super) struct Probe {
    rows: Batch,
    /// For each left row, the first right row with its key. One loop finds them all, so the processor can overlap the
    /// cache misses.
    firsts: Vec<u32>,
    next: usize,
    /// The next right row to compare with the current left row, and whether that has had a partner. Set only while
    /// `out` was full in the middle of a chain.
    at: Option<(u32, bool)>,
}

impl Probe {
    /// Starts with the next left rows. The previous ones must be finished.
    pub fn start(&mut self, rows: Batch) {
        (self.rows, self.next, self.at) = (rows, 0, None);
        self.firsts.clear();
    }

    pub fn is_through(&self) -> bool {
        self.next == self.rows.len()
    }

    /// The pairs with equal keys that follow the one of the current left row and the right row `at`.
    fn pairs_after<'r>(&'r self, table: &'r Table, at: u32) -> impl Iterator<Item = Tuple<'r>> {
        let (mut left, mut right) = (self.next, at);
        std::iter::from_fn(move || {
            right = table.following(right);
            while matches!(right, NONE | UNKNOWN) {
                left += 1;
                right = *self.firsts.get(left)?;
            }
            Some(Tuple::pair(self.rows.row(left), table.rows.row(right as usize)))
        })
    }

    /// Like [`Probe::run`], for [`Table::has_single_partners`].
    fn run_single(
        &mut self,
        table: &Table,
        condition: &Condition<'_>,
        out: &mut Batch,
        want: usize,
    ) -> Result<(), Failure> {
        let count = (self.rows.len() - self.next).min(want - out.len());
        let firsts = &self.firsts[self.next..self.next + count];
        let mut left = if count == self.rows.len() {
            std::mem::take(&mut self.rows)
        } else {
            self.next += count;
            self.rows.take(self.next - count, count)
        };
        let mut partners: Vec<Option<u32>> = firsts.iter().map(|&first| (first != NONE).then_some(first)).collect();
        if !condition.shape.gives_lone_left() && firsts.contains(&NONE) {
            let mut firsts = firsts.iter();
            left.try_retain(|_| Ok::<_, Failure>(firsts.next() != Some(&NONE)))?;
            partners.retain(Option::is_some);
        }
        condition.ctx.step(count + partners.len())?;
        out.extend_pairs(left, &table.rows, &partners);
        Ok(())
    }

    /// Joins until the left rows are finished or `out` has `want` rows. For a table that is one part of several,
    /// `known` tells which left rows had a partner in an earlier part, and is updated; `last` says whether left rows
    /// without a partner are final now.
    pub fn run(
        &mut self,
        table: &Table,
        condition: &mut Condition<'_>,
        env: Env<'_>,
        (out, want): (&mut Batch, usize),
        (mut known, last): (Option<&mut [bool]>, bool),
    ) -> Result<(), Failure> {
        let shape = condition.shape;
        if self.firsts.is_empty() {
            table.find_firsts(&self.rows, condition, env, &mut self.firsts)?;
        }
        if table.has_single_partners(condition) && known.is_none() {
            return self.run_single(table, condition, out, want);
        }
        // Most rows have one partner.
        out.reserve((self.rows.len() - self.next).min(want - out.len()));
        let mut looked = 0;
        while self.next < self.rows.len() && out.len() < want {
            let left = self.rows.row(self.next);
            looked += 1;
            let (mut at, mut partnered) = if let Some(at) = self.at.take() {
                at
            } else {
                let before = known.as_ref().is_some_and(|known| known[self.next]);
                if before && shape.is_decided_by_first() {
                    condition.residual.skip();
                    self.next += 1;
                    continue;
                }
                // Keys that fail to evaluate meet every row of the other side, as the module says.
                for &right in &table.unknown {
                    condition.fail(left, table.rows.row(right as usize), env)?;
                }
                let mut first = self.firsts[self.next];
                if first == UNKNOWN {
                    first = NONE;
                    for right in table.rows.iter() {
                        condition.fail(left, right, env)?;
                    }
                }
                (first, before)
            };
            while at != NONE {
                if out.len() >= want {
                    // Continue in the middle of the chain at the next call.
                    self.at = Some((at, partnered));
                    condition.ctx.step(looked)?;
                    return Ok(());
                }
                looked += 1;
                let right = table.rows.row(at as usize);
                if condition.residual.holds(Tuple::pair(left, right), || self.pairs_after(table, at), env)? {
                    partnered = true;
                    shape.push_pair(out, left, right);
                    if let Some(partnered) = table.partnered.get(at as usize) {
                        partnered.store(true, Relaxed);
                    }
                    if shape.is_decided_by_first() && table.following(at) != NONE {
                        condition.residual.skip();
                        break;
                    }
                }
                at = table.following(at);
            }
            if let Some(known) = &mut known {
                known[self.next] = partnered;
            }
            if last && !partnered {
                shape.push_lone_left(out, left);
            }
            self.next += 1;
        }
        condition.ctx.step(looked)
    }
}

pub(super) struct HashJoin<'a> {
    condition: Condition<'a>,
    left: Boxed<'a>,
    keys: usize,
    memory: Memory<'a>,
    state: State<'a>,
}

enum State<'a> {
    /// The right side is still to read.
    Waiting(Boxed<'a>),
    Memory {
        table: Arc<Table>,
        probe: Probe,
        left_done: bool,
        /// The next right row to check for having had no partner.
        lone: usize,
    },
    Partitioned(Box<Partitions<'a>>),
}

impl<'a> HashJoin<'a> {
    pub fn new(
        ctx: &'a Context<'a>,
        join: &'a algebra::Join,
        (keys, residual): (&'a [(Expr, Expr)], Option<&'a Expr>),
        left: Boxed<'a>,
        right: Boxed<'a>,
    ) -> Self {
        let condition = Condition {
            ctx,
            shape: Shape::new(join),
            left: Keys::new(keys.iter().map(|(left, _)| left).collect()),
            right: Keys::new(keys.iter().map(|(_, right)| right).collect()),
            residual: Predicate::new(residual),
            on: join.on.as_ref(),
        };
        Self { condition, left, keys: keys.len(), memory: Memory::new(ctx), state: State::Waiting(right) }
    }

    /// Begins to look up left rows. Right rows from `lone` on are returned in the end if they have had no partner.
    fn start(&mut self, table: Arc<Table>, lone: usize) {
        table.sieves.iter().for_each(|(column, sieve)| self.left.sieve(*column, sieve));
        // Each row of the result then needs a left row of its own, so small batches save nothing.
        if table.has_single_partners(&self.condition) {
            self.left.expect_all();
        }
        self.state = State::Memory { table, probe: Probe::default(), left_done: false, lone };
    }

    /// Builds the hash table, or partitions both sides if it gets too large. Only the first call does anything.
    fn build(&mut self, outer: Option<&Outer<'_>>) -> Result<(), Failure> {
        let State::Waiting(right) = &mut self.state else { return Ok(()) };
        let mut right = std::mem::replace(right, Box::new(super::row::Nothing));
        let ctx = self.condition.ctx;
        let env = Env::new(ctx, outer);
        let mut table = Table::new(&self.condition, self.keys);
        let mut fits = true;
        right.expect_all();
        while let Some(batch) = right.next(outer, WANTED.get())? {
            ctx.step(batch.len())?;
            let size = table.add(batch, &mut self.condition, env)?;
            fits = self.memory.take(size);
            if !fits {
                break;
            }
        }
        if fits {
            table.make_sieves(&self.condition);
            self.start(Arc::new(table), 0);
            return Ok(());
        }
        // The right side does not fit. Partition the rows read so far, the rest of them, and the whole left side.
        let mut partitions = Partitions::new(ctx, self.keys, self.condition.shape)?;
        let mut rows = std::mem::take(&mut table.rows);
        drop(table);
        self.memory.clear();
        // Batch by batch, because computed keys take further memory.
        for start in (0..rows.len()).step_by(WANTED.get()) {
            partitions.add_right(&rows.take(start, WANTED.get()), &mut self.condition, env)?;
        }
        drop(rows);
        while let Some(batch) = right.next(outer, WANTED.get())? {
            partitions.add_right(&batch, &mut self.condition, env)?;
        }
        // Frees what the right side's operators hold before the left side runs.
        drop(right);
        while let Some(batch) = self.left.next(outer, WANTED.get())? {
            partitions.add_left(&batch, &mut self.condition, env)?;
        }
        partitions.seal(&self.condition, env)?;
        self.state = State::Partitioned(Box::new(partitions));
        Ok(())
    }
}

impl Operator for HashJoin<'_> {
    fn sieve(&mut self, column: usize, sieve: &Arc<Sieve>) {
        let Condition { shape, on, .. } = self.condition;
        if !on.is_some_and(may_precede) {
            return;
        }
        match (column.checked_sub(shape.left), &mut self.state) {
            (None, _) if !shape.gives_lone_right() => self.left.sieve(column, sieve),
            (Some(column), State::Waiting(right)) if !shape.gives_lone_left() => right.sieve(column, sieve),
            _ => {}
        }
    }

    fn divide(&mut self, outer: Option<&Outer<'_>>, tables: &mut Vec<Arc<Table>>) -> Result<Option<KeyRange>, Failure> {
        self.build(outer)?;
        let State::Memory { table, .. } = &self.state else { return Ok(None) };
        tables.push(Arc::clone(table));
        self.left.divide(outer, tables)
    }

    fn confine(&mut self, keys: &KeyRange, mut tables: &[Arc<Table>]) {
        if let Some(table) = tables.split_off_first() {
            // Only the leader, which comes last, knows the right rows without a partner.
            self.start(Arc::clone(table), table.rows.len());
        }
        self.left.confine(keys, tables);
    }

    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        self.build(outer)?;
        let env = Env::new(self.condition.ctx, outer);
        let shape = self.condition.shape;
        let mut out = Batch::new(shape.width());
        match &mut self.state {
            State::Waiting(_) => unreachable!("the right side was read"),
            State::Partitioned(partitions) => partitions.run(&mut self.condition, env, (&mut out, want))?,
            State::Memory { table, probe, left_done, lone } => {
                while out.len() < want && !*left_done {
                    if probe.is_through() {
                        match self.left.next(outer, want)? {
                            Some(rows) => probe.start(rows),
                            None => *left_done = true,
                        }
                    } else {
                        probe.run(table, &mut self.condition, env, (&mut out, want), (None, true))?;
                    }
                }
                if *left_done && shape.gives_lone_right() {
                    *lone = table.push_lone(shape, *lone, &mut out, want);
                }
            }
        }
        Ok((!out.is_empty()).then_some(out))
    }
}
