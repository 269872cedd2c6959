//! Sorting by byte keys, in memory or as an external merge sort (Knuth, volume 3, section 5.4).
//!
//! The sort is stable: ties are broken by input position in memory, and by the order of the runs between them.

use std::cmp::{Ordering, Reverse};
use std::collections::{BinaryHeap, VecDeque};
use std::ops::RangeInclusive;
use std::rc::Rc;

use super::batch::{BATCH, Batch, WANTED};
use super::bytecode::Evaluator;
use super::context::Memory;
use super::evaluate::Env;
use super::gather::{Gather, Part, drain, suits_worker};
use super::pile::Pile;
use super::row::count;
use super::sort_keys::{Keys, key_into};
use super::spill::{File, Reader, Writer, row_from, row_into};
use super::{Context, Operator, Outer};
use crate::algebra::{Expr, SortKey};
use crate::error::{Failure, SqlState};
use crate::memory::Reservation;
use crate::types::Value;
use engine_base::latch::Latch;
use engine_storage::Lent;

/// A row to sort. `prefix` holds the part of the key that decides most comparisons, see [`Keys::prefixes`]; it is set
/// just before sorting.
#[derive(Clone, Copy)]
struct Entry {
    prefix: u64,
    key: u32,
    row: u32,
}

knob! {
    /// The most runs that one merge reads.
    pub(super) FAN_IN = "sort.fan_in", 64, at least 2
}

knob! {
    /// A worker gets at least so many rows to sort.
    PIECE = "sort.piece", 1 << 14, at least 1
}

/// With workers, splits the entries at their quantiles, so that each piece can be sorted alone. No two entries may be equal.
fn sort_entries(ctx: &Context<'_>, entries: &mut [Entry], order: impl Fn(&Entry, &Entry) -> Ordering + Sync) {
    let count = ctx.threads().min(entries.len() / PIECE.get());
    let Some(team) = (count > 1).then(|| ctx.team()).flatten() else { return entries.sort_unstable_by(&order) };
    let size = entries.len().div_ceil(count);
    for start in (0..entries.len() - size).step_by(size) {
        entries[start..].select_nth_unstable_by(size, &order);
    }
    let pieces = Latch::new(entries.chunks_mut(size));
    team.run(count, &|_| std::iter::from_fn(|| pieces.write().next()).for_each(|piece| piece.sort_unstable_by(&order)));
}

/// Collects rows, then returns them sorted by their byte keys.
pub(super) struct Sorter<'a> {
    ctx: &'a Context<'a>,
    memory: Memory<'a>,
    width: usize,
    rows: Pile,
    keys: Keys,
    /// The rows in memory, not sorted until `sort`.
    entries: Vec<Entry>,
    /// Sorted files, in the order of their input.
    runs: Vec<File>,
}

impl<'a> Sorter<'a> {
    pub fn new(ctx: &'a Context<'a>, width: usize) -> Self {
        Self {
            ctx,
            memory: Memory::new(ctx),
            width,
            rows: Pile::new(width),
            keys: Keys::default(),
            entries: Vec::new(),
            runs: Vec::new(),
        }
    }

    /// Adds rows. `key` appends the key of the row at a position to the bytes it is given.
    pub fn add(
        &mut self,
        batch: Batch,
        mut key: impl FnMut(&Batch, usize, &mut Vec<u8>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        self.ctx.step(batch.len())?;
        let first = self.entries.len();
        for position in 0..batch.len() {
            key(&batch, position, self.keys.next())?;
            self.entries.push(Entry { prefix: 0, key: self.keys.end(), row: 0 });
        }
        for (entry, position) in self.entries[first..].iter_mut().zip(self.rows.push(batch)) {
            entry.row = u32::try_from(position).map_err(|_| self.ctx.out_of_memory())?;
        }
        if self.take_memory() { Ok(()) } else { self.write_run() }
    }

    /// Counts the memory in use. Returns whether it is within the limit.
    fn take_memory(&mut self) -> bool {
        self.memory.clear();
        self.memory.take(self.rows.size() + self.keys.size() + self.entries.len() * size_of::<Entry>())
    }

    fn sort(&mut self) {
        let prefixes = self.keys.prefixes();
        for entry in &mut self.entries {
            entry.prefix = prefixes.get(entry.key);
        }
        if prefixes.are_all {
            // The row number breaks ties, and the whole comparison needs no branch.
            let number = |entry: &Entry| u128::from(entry.prefix) << 32 | u128::from(entry.row);
            sort_entries(self.ctx, &mut self.entries, |a, b| number(a).cmp(&number(b)));
        } else {
            sort_entries(self.ctx, &mut self.entries, |a, b| {
                let by_rest = || prefixes.rest(a.key).cmp(prefixes.rest(b.key));
                a.prefix.cmp(&b.prefix).then_with(by_rest).then(a.row.cmp(&b.row))
            });
        }
    }

    /// Sorts the rows in memory, writes them to a new run, and starts over with no rows.
    fn write_run(&mut self) -> Result<(), Failure> {
        self.sort();
        let mut writer = Writer::new(self.ctx)?;
        for entries in self.entries.chunks(WANTED.get()) {
            let rows = self.rows.take_rows(&entries.iter().map(|entry| entry.row as usize));
            for (entry, row) in entries.iter().zip(rows.iter()) {
                let key = self.keys.get(entry.key);
                writer.write(|bytes| record_into(bytes, key, |bytes| row_into(bytes, row)))?;
            }
        }
        self.runs.push(writer.finish()?);
        (self.rows, self.keys, self.entries) = (Pile::new(self.width), Keys::default(), Vec::new());
        self.memory.clear();
        Ok(())
    }

    /// Keeps only the first `count` rows in sort order, for top-N.
    fn keep_first(&mut self, count: usize) {
        self.sort();
        self.entries.truncate(count);
        let mut rows = Pile::new(self.width);
        let mut keys = Keys::default();
        for entries in self.entries.chunks_mut(WANTED.get()) {
            let positions = rows.push(self.rows.take_rows(&entries.iter().map(|entry| entry.row as usize)));
            for (entry, position) in entries.iter_mut().zip(positions) {
                keys.next().extend_from_slice(self.keys.get(entry.key));
                (entry.key, entry.row) = (keys.end(), position as u32);
            }
        }
        (self.rows, self.keys) = (rows, keys);
        // This was within the limit before, and is smaller now.
        self.take_memory();
    }

    /// Ends the input.
    pub fn finish(mut self) -> Result<Sorted<'a>, Failure> {
        if self.runs.is_empty() {
            self.sort();
            return Ok(Sorted::Memory { sorter: self, next: 0 });
        }
        if !self.entries.is_empty() {
            self.write_run()?;
        }
        let mut runs = std::mem::take(&mut self.runs);
        // Merge neighbouring runs, so that the order of the runs still breaks ties.
        while runs.len() > FAN_IN.get() {
            let mut merged = Vec::new();
            let mut rest = runs.into_iter().peekable();
            while rest.peek().is_some() {
                let mut merge = Merge::new(rest.by_ref().take(FAN_IN.get()), self.width)?;
                let mut writer = Writer::new(self.ctx)?;
                while merge.advance()? {
                    self.ctx.step(1)?;
                    let head = &merge.current;
                    writer.write(|bytes| record_into(bytes, &head.key, |bytes| bytes.extend_from_slice(&head.row)))?;
                }
                merged.push(writer.finish()?);
            }
            runs = merged;
        }
        Ok(Sorted::Merged(Merge::new(runs.into_iter(), self.width)?))
    }
}

/// Appends a record of a run: the length of the key, the key, the row.
pub(super) fn record_into(bytes: &mut Vec<u8>, key: &[u8], row: impl FnOnce(&mut Vec<u8>)) {
    bytes.extend_from_slice(&(key.len() as u32).to_le_bytes());
    bytes.extend_from_slice(key);
    row(bytes);
}

/// Sorted rows, in memory or merged from runs.
pub(super) enum Sorted<'a> {
    Memory { sorter: Sorter<'a>, next: usize },
    Merged(Merge),
}

impl Sorted<'_> {
    /// Appends the next row to `batch` and its key to `key`. Returns false at the end.
    pub fn next(&mut self, batch: &mut Batch, key: &mut Vec<u8>) -> Result<bool, Failure> {
        match self {
            Self::Memory { sorter, next } => {
                let Some(entry) = sorter.entries.get(*next) else { return Ok(false) };
                *next += 1;
                key.extend_from_slice(sorter.keys.get(entry.key));
                sorter.rows.take_row(entry.row as usize, batch);
                Ok(true)
            }
            Self::Merged(merge) => {
                if !merge.advance()? {
                    return Ok(false);
                }
                key.extend_from_slice(&merge.current.key);
                batch.try_push_with(|values| row_from(&merge.current.row, values))?;
                Ok(true)
            }
        }
    }

    /// The next rows, at most `most`; `None` at the end.
    pub fn next_batch(&mut self, most: usize) -> Result<Option<Batch>, Failure> {
        let batch = match self {
            Self::Memory { sorter, next } => {
                let entries = &sorter.entries[*next..sorter.entries.len().min(next.saturating_add(most))];
                *next += entries.len();
                sorter.rows.take_rows(&entries.iter().map(|entry| entry.row as usize))
            }
            Self::Merged(merge) => {
                let mut batch = Batch::new(merge.width);
                while batch.len() < most && merge.advance()? {
                    batch.try_push_with(|values| row_from(&merge.current.row, values))?;
                }
                batch
            }
        };
        Ok((!batch.is_empty()).then_some(batch))
    }
}

/// The next record of a run. The derived order is by key, then by run.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct Head {
    key: Vec<u8>,
    run: usize,
    row: Vec<u8>,
}

/// Merges runs with a heap of their next records.
pub(super) struct Merge {
    width: usize,
    readers: Vec<Reader>,
    heads: BinaryHeap<Reverse<Head>>,
    /// The record that `advance` returned last. Its buffers are reused for the next record of the same run.
    current: Head,
    started: bool,
}

impl Merge {
    pub fn new(runs: impl Iterator<Item = File>, width: usize) -> Result<Self, Failure> {
        let readers: Vec<Reader> = runs.map(|file| Reader::new(Rc::new(file))).collect();
        let mut merge = Self { width, readers, heads: BinaryHeap::new(), current: Head::default(), started: false };
        for run in 0..merge.readers.len() {
            merge.current.run = run;
            if merge.refill()? {
                let head = std::mem::take(&mut merge.current);
                merge.heads.push(Reverse(head));
            }
        }
        Ok(merge)
    }

    /// Reads the next record of the current run into `current`. Returns false at the end of the run.
    fn refill(&mut self) -> Result<bool, Failure> {
        let Some(record) = self.readers[self.current.run].next()? else { return Ok(false) };
        let (length, rest) = record.split_first_chunk::<4>().expect("a record begins with the length of its key");
        let (key, row) = rest.split_at(u32::from_le_bytes(*length) as usize);
        self.current.key.clear();
        self.current.key.extend_from_slice(key);
        self.current.row.clear();
        self.current.row.extend_from_slice(row);
        Ok(true)
    }

    /// The key and the rest of the next record.
    pub fn next_record(&mut self) -> Result<Option<Lent<'_>>, Failure> {
        Ok(self.advance()?.then_some((&self.current.key[..], &self.current.row[..])))
    }

    /// Moves the next record in sort order to `current`. Returns false at the end.
    fn advance(&mut self) -> Result<bool, Failure> {
        if self.started && self.refill()? {
            let head = std::mem::take(&mut self.current);
            self.heads.push(Reverse(head));
        }
        let head = self.heads.pop();
        self.started = head.is_some();
        if let Some(Reverse(head)) = head {
            self.current = head;
        }
        Ok(self.started)
    }
}

/// The last row that top-N has kept. Later rows from there on cannot be among the first.
struct Last {
    key: Vec<u8>,
    /// Its value of the first sort key, if that is a column.
    value: Option<Value>,
}

impl Last {
    fn of(sorter: &Sorter<'_>, keys: &[SortKey]) -> Option<Self> {
        let entry = sorter.entries.last()?;
        let value = match keys.first() {
            Some(SortKey { expr: Expr::Column(column), .. }) => Some(sorter.rows.value(entry.row as usize, *column)),
            _ => None,
        };
        Some(Self { key: sorter.keys.get(entry.key).to_vec(), value })
    }

    /// The integers in the column of the first sort key that do not come later. `None` if the key is something else.
    fn integers(&self, keys: &[SortKey]) -> Option<(usize, RangeInclusive<i64>)> {
        match (&self.value, keys.first()) {
            (Some(Value::Integer(n)), Some(SortKey { expr: Expr::Column(column), descending, .. })) => {
                Some((*column, if *descending { *n..=i64::MAX } else { i64::MIN..=*n }))
            }
            _ => None,
        }
    }

    /// Whether a row comes later already by its first sort key. This spares most rows the making of a byte key.
    #[inline]
    fn is_before(&self, row: &[Value], keys: &[SortKey]) -> bool {
        let (Some(last), Some(SortKey { expr: Expr::Column(column), descending, .. })) = (&self.value, keys.first())
        else {
            return false;
        };
        // A NULL is not compared, because its place depends on NULLS FIRST.
        let later = if *descending { Ordering::Less } else { Ordering::Greater };
        row[*column].compare(last) == Some(later)
    }
}

/// The rows that workers have found to be among the first of their parts.
struct Candidates {
    batches: VecDeque<Batch>,
    reservations: Vec<Reservation>,
    /// Whether workers may take further parts.
    has_parts: bool,
}

/// ORDER BY, possibly with a known number of rows to return (top-N).
pub(super) struct Sort<'a> {
    ctx: &'a Context<'a>,
    input: Gather<'a>,
    keys: &'a [SortKey],
    first: Option<&'a Expr>,
    width: usize,
    /// The sorted rows, and how many of them may still be returned.
    sorted: Option<(Sorted<'a>, usize)>,
}

impl<'a> Sort<'a> {
    pub fn new(
        ctx: &'a Context<'a>,
        input: Gather<'a>,
        keys: &'a [SortKey],
        first: Option<&'a Expr>,
        width: usize,
    ) -> Self {
        Self { ctx, input, keys, first, width, sorted: None }
    }

    /// The next rows to sort. For top-N, workers return only the first rows of each part.
    fn next_input(&mut self, candidates: &mut Candidates, outer: Option<&Outer<'_>>) -> Result<Option<Batch>, Failure> {
        let Self { keys, first, width, .. } = *self;
        let work = |Part { ctx, pipeline, .. }: Part<'_, 'a>| {
            drain(ctx, &mut Sort::new(ctx, Gather::serial(pipeline), keys, first, width))
        };
        while candidates.has_parts && candidates.batches.is_empty() {
            candidates.reservations.clear();
            candidates.has_parts = self.input.round(outer, work, |(batches, reservation)| {
                candidates.batches.extend(batches);
                candidates.reservations.push(reservation);
                Ok(true)
            })?;
        }
        candidates.batches.pop_front().map_or_else(|| self.input.next(outer, WANTED.get()), |batch| Ok(Some(batch)))
    }

    fn sort(&mut self, outer: Option<&Outer<'_>>) -> Result<(Sorted<'a>, usize), Failure> {
        let env = Env::new(self.ctx, outer);
        let first = self.first.map(|first| count(first, env, SqlState::INVALID_LIMIT)).transpose()?.flatten();
        let first = first.unwrap_or(usize::MAX);
        let mut sorter = Sorter::new(self.ctx, self.width);
        if first == 0 {
            return Ok((sorter.finish()?, 0));
        }
        // Top-N: whenever this many rows are in memory, all but the first `first` are dropped. Waiting for twice as
        // many keeps the cost of these passes proportional to the input.
        let most = first.saturating_mul(2).max(2 * WANTED.get());
        let mut last: Option<Last> = None;
        let of_keys = self.keys.iter().map(|key| &key.expr);
        let has_parts =
            self.input.is_parallel() && first <= BATCH && of_keys.chain(self.first).all(|expr| suits_worker(0, expr));
        let mut candidates = Candidates { batches: VecDeque::new(), reservations: Vec::new(), has_parts };
        let mut keys: Vec<_> = self.keys.iter().map(|key| (key, Evaluator::new(&key.expr))).collect();
        let mut order = |rows: &Batch, position: usize, bytes: &mut Vec<u8>| {
            env.ctx.operate(keys.len())?;
            for (key, evaluator) in &mut keys {
                if position == 0 {
                    evaluator.reset();
                }
                key_into(bytes, evaluator.get(rows, position, env)?, key.descending, key.nulls_first);
            }
            Ok::<_, Failure>(())
        };
        while let Some(mut batch) = self.next_input(&mut candidates, outer)? {
            if let Some(last) = &last {
                self.ctx.step(batch.len())?;
                batch.try_retain(|row| Ok::<_, Failure>(!last.is_before(row, self.keys)))?;
                let (mut bytes, mut earlier) = (Vec::new(), Vec::new());
                for position in 0..batch.len() {
                    bytes.clear();
                    order(&batch, position, &mut bytes)?;
                    // A later row with an equal key would sort after it, so equal keys are dropped as well.
                    earlier.extend((bytes < last.key).then_some(position as u32));
                }
                batch.retain_positions(&earlier);
                if batch.is_empty() {
                    continue;
                }
            }
            sorter.add(batch, &mut order)?;
            if sorter.entries.len() > most && sorter.runs.is_empty() {
                sorter.keep_first(first);
                last = Last::of(&sorter, self.keys);
                // The input may then skip most rows before it has decoded them.
                if let Some((column, range)) = last.as_ref().and_then(|last| last.integers(self.keys)) {
                    self.input.narrow(column, range);
                }
            }
        }
        Ok((sorter.finish()?, first))
    }
}

impl Operator for Sort<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        if self.sorted.is_none() {
            self.sorted = Some(self.sort(outer)?);
        }
        let Some((sorted, left)) = &mut self.sorted else { return Ok(None) };
        if *left == 0 {
            return Ok(None);
        }
        let batch = sorted.next_batch(want.min(*left))?;
        *left -= batch.as_ref().map_or(0, Batch::len);
        if let Some(batch) = &batch
            && should_check!("sorted rows are in order", batch.len())
        {
            super::checks::check_sorted(batch, self.keys);
        }
        Ok(batch)
    }
}
