//! Table scans through the primary key or an index.

mod long;
mod lookups;

use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use self::long::Buffer;
use self::lookups::Lookups;
use super::access::{Place, Way};
use super::batch::{Batch, WANTED};
use super::evaluate::{Env, Tuple};
use super::hash_join::Table;
use super::screen::Screen;
use super::sieve::{ColumnSieve, Sieve, may_precede};
use super::usage::ScanCounter;
use super::{Context, Operator, Outer, probe};
use crate::algebra;
use crate::error::{Error, Failure, SqlState};
use crate::schema::Index;
use crate::schema::keys::{self, RowKey};
use crate::schema::row::Decoder;
use crate::types::Value;
use engine_mvcc::{Cursor, Lent, Transaction};
use engine_storage::{KeyRange, encoding};

knob! {
    /// The size of the first batch. It grows from there, so a query that needs one row reads few.
    FIRST = "scan.first_batch", 16, at least 1
}

pub(super) struct Scan<'a> {
    ctx: &'a Context<'a>,
    txn: &'a dyn Transaction,
    plan: &'a algebra::Scan,
    way: Way<'a>,
    source: Source,
    /// The places still to read, the next one last; `None` before the first pull.
    places: Option<Vec<Place>>,
    /// Reads the current range.
    cursor: Option<Box<dyn Cursor + 'a>>,
    /// Where to put the row's key in each row, if the plan asks for it.
    row_key: Option<usize>,
    /// Whether the cursor has to return keys.
    with_key: bool,
    /// The maximum size of the next batch.
    size: usize,
    /// The operator that takes the rows.
    consumer: Option<&'a algebra::Node>,
    /// The rows of ranges that were read since the start.
    looked: usize,
    /// After so many of them, the scan becomes a [`long`] one.
    long_from: usize,
    buffer: Option<Box<Buffer<'a>>>,
    lookups: Lookups,
    counter: ScanCounter<'a>,
}

enum Source {
    /// The stored row. An index entry needs a lookup for it.
    Row(Box<Stored>),
    /// Index-only: the key of the index entry. `values` has, for each indexed column, whether it descends and its
    /// position in the result; `row` has the positions for the columns of the row's key. `None` skips a column.
    Keys { values: Vec<(bool, Option<usize>)>, row: Vec<Option<usize>> },
}

/// How to read a stored row. The columns that the filter reads are decoded first, and the others only if the row passes.
struct Stored {
    filtered: Decoder,
    others: Decoder,
    /// The first conditions of the filter, and whether they are all of it.
    screen: Option<(Screen, bool)>,
    /// What [`Operator::narrow`] allows.
    narrow: Option<Screen>,
    /// The sieves that are tested before the filter, and after it.
    early_sieves: Vec<ColumnSieve>,
    late_sieves: Vec<ColumnSieve>,
}

impl<'a> Scan<'a> {
    pub fn new(ctx: &'a Context<'a>, scan: &'a algebra::Scan) -> Result<Self, Failure> {
        let way = Way::new(&scan.table, scan.access.index);
        let source = match (scan.access.only, way.index) {
            (true, Some(_)) => Source::keys(&way, &scan.columns)?,
            _ => Source::Row(Box::new(Stored::new(scan, ctx))),
        };
        let row_key = scan.columns.iter().position(|&column| column == scan.table.columns.len());
        let only_counts = scan.access.only && scan.columns.is_empty();
        let with_key = way.index.is_some() && !only_counts || row_key.is_some();
        let txn = ctx.txn()?;
        Ok(Self {
            ctx,
            txn,
            plan: scan,
            way,
            source,
            places: None,
            cursor: None,
            row_key,
            with_key,
            size: FIRST.get(),
            consumer: None,
            looked: 0,
            long_from: ctx.compiles_from(),
            buffer: None,
            lookups: Lookups::default(),
            counter: ScanCounter::new(ctx, scan),
        })
    }

    /// Allows the scan to leave out what this operator does not read.
    pub fn read_by(self, consumer: Option<&'a algebra::Node>) -> Self {
        Self { consumer, ..self }
    }

    /// Finds the places to read, unless that has happened.
    fn begin(&mut self, env: Env<'_>) -> Result<(), Failure> {
        if self.places.is_none() {
            // `places` is a stack: the next one is popped from its end.
            let mut places = self.way.places(&self.plan.access.ranges, env)?;
            if !self.plan.reverse {
                places.reverse();
            }
            self.places = Some(places);
            self.counter.scans += 1;
        }
        Ok(())
    }

    /// Whether the current range has rows left.
    fn is_within_range(&self) -> bool {
        self.cursor.is_some() || self.buffer.as_ref().is_some_and(|buffer| buffer.has_rows())
    }

    /// Decodes a stored row, or the entry of an index-only scan. Appends the row unless the filter rejects it.
    #[inline]
    fn add(&self, key: &[u8], value: &[u8], batch: &mut Batch, env: Env<'_>) -> Result<(), Failure> {
        let table = self.way.table;
        let row = batch.spare();
        let passes = match (&self.source, self.way.index) {
            (Source::Row(stored), _) => self.decode(stored, value, || table.parse_row_key(key), row, env)?,
            (Source::Keys { values, row: by_key }, Some(index)) => {
                self.decode_entry(index, values, by_key, (key, value), row)?;
                self.passes(row, env)?
            }
            (Source::Keys { .. }, None) => unreachable!("the primary key's way reads the rows"),
        };
        if passes {
            batch.keep();
        }
        Ok(())
    }

    #[inline]
    fn passes(&self, row: &[Value], env: Env<'_>) -> Result<bool, Failure> {
        env.holds(self.plan.filter.as_ref(), Tuple::of(row))
    }

    /// Decodes a stored row. Returns false as soon as the filter rejects it.
    #[inline]
    fn decode(
        &self,
        stored: &Stored,
        value: &[u8],
        key: impl FnOnce() -> Result<RowKey, encoding::Error>,
        row: &mut [Value],
        env: Env<'_>,
    ) -> Result<bool, Failure> {
        self.ctx.touch_row(value.len())?;
        let is_sure = match stored.screen(value) {
            Some(false) => return Ok(false),
            verdict => verdict.is_some(),
        };
        stored.filtered.decode(value, row)?;
        if !is_sure && !self.passes(row, env)? {
            return Ok(false);
        }
        if stored.is_dropped_later(value) {
            return Ok(false);
        }
        stored.others.decode(value, row)?;
        if let Some(slot) = self.row_key {
            row[slot] = key()?.to_value();
        }
        Ok(true)
    }

    /// Decodes an index entry: the indexed values in its key, and the row's key.
    fn decode_entry(
        &self,
        index: &Index,
        values: &[(bool, Option<usize>)],
        by_key: &[Option<usize>],
        (key, value): Lent<'_>,
        row: &mut [Value],
    ) -> Result<(), Failure> {
        if row.is_empty() {
            return Ok(());
        }
        let mut rest = self.way.values_in(key)?;
        for (descending, slot) in values {
            match slot {
                Some(slot) => row[*slot] = keys::decode(&mut rest, *descending)?,
                None => keys::skip(&mut rest, *descending)?,
            }
        }
        if by_key.is_empty() && self.row_key.is_none() {
            return Ok(());
        }
        // An entry of a unique index has the row's key as its value, any other entry at the end of its own key.
        let mut rest = self.way.table.row_key_in(index, rest, value)?;
        if let Some(slot) = self.row_key {
            row[slot] = RowKey::number(rest).to_value();
        }
        for slot in by_key {
            match slot {
                Some(slot) => row[*slot] = keys::decode(&mut rest, false)?,
                None => keys::skip(&mut rest, false)?,
            }
        }
        Ok(())
    }

    /// Reads on in the current range until the batch has `size` rows, but for no more than a batch of stored rows.
    fn read_on(&mut self, batch: &mut Batch, size: usize, env: Env<'_>) -> Result<(), Failure> {
        if let (Source::Row(_), Some(index)) = (&self.source, self.way.index) {
            return self.read_through(index, size - batch.len(), |scan, (key, row)| scan.add(key, row, batch, env));
        }
        self.read_while(move |scan, (key, value)| scan.add(key, value, batch, env).map(|()| batch.len() < size))
    }

    /// Passes the next pairs of the current range to `take` until that returns false, but no more than a batch of them.
    fn read_while(&mut self, mut take: impl FnMut(&Self, Lent<'_>) -> Result<bool, Failure>) -> Result<(), Failure> {
        let Some(mut cursor) = self.cursor.take() else { return Ok(()) };
        let (most, mut looked, mut result) = (WANTED.get().min(self.long_from - self.looked), 0, Ok::<_, Failure>(()));
        let flow = cursor.each(self.with_key, &mut |pair| {
            looked += 1;
            match take(self, pair) {
                // The filter may reject any number of rows, so steps cannot wait until the batch is full.
                Ok(true) if looked < most => ControlFlow::Continue(()),
                Ok(_) => ControlFlow::Break(()),
                Err(failure) => {
                    result = Err(failure);
                    ControlFlow::Break(())
                }
            }
        })?;
        result?;
        self.looked += looked;
        self.counter.read += looked;
        self.ctx.step(looked)?;
        if flow.is_break() {
            self.cursor = Some(cursor);
        }
        Ok(())
    }

    /// Moves to the next place: opens a cursor for a range, or reads single keys at once. Returns false after the last
    /// place.
    fn advance(&mut self, batch: &mut Batch, size: usize, env: Env<'_>) -> Result<bool, Failure> {
        if let Some([.., Place::Key(_)]) = self.places.as_deref() {
            self.read_listed(size - batch.len(), |scan, (key, value)| scan.add(key, value, batch, env))?;
            return Ok(true);
        }
        self.open_range()
    }

    /// Returns false unless the next place is a range.
    fn open_range(&mut self) -> Result<bool, Failure> {
        let next = self.places.as_mut().and_then(|places| places.pop_if(|place| place.key().is_none()));
        let Some(Place::Range(range)) = next else { return Ok(false) };
        self.cursor = Some(self.txn.cursor(range, self.plan.reverse, self.ctx.read())?);
        Ok(true)
    }
}

impl Stored {
    fn new(scan: &algebra::Scan, ctx: &Context<'_>) -> Self {
        let mut read = Vec::new();
        if let Some(filter) = &scan.filter {
            filter.for_each_column(&mut |slot| read.push(slot));
        }
        let columns = |filtered: bool| {
            let columns = scan.columns.iter().enumerate().filter(|(slot, _)| read.contains(slot) == filtered);
            Decoder::new(&scan.table, columns.map(|(slot, &column)| (column, slot)))
        };
        let screen = Screen::of_filter(scan, ctx);
        Self {
            filtered: columns(true),
            others: columns(false),
            screen,
            narrow: None,
            early_sieves: Vec::new(),
            late_sieves: Vec::new(),
        }
    }

    /// Whether a row passes the filter and the early sieves, if that is known without decoding it.
    #[inline]
    fn screen(&self, value: &[u8]) -> Option<bool> {
        let mut is_sure = false;
        if let Some((screen, is_whole)) = &self.screen {
            match screen.admits(value) {
                Some(false) => return Some(false),
                Some(true) => is_sure = *is_whole,
                None => {}
            }
        }
        if self.early_sieves.iter().any(|sieve| sieve.rejects(value)) { Some(false) } else { is_sure.then_some(true) }
    }

    /// Whether the caller would drop a row. This comes after the filter, which may fail on such a row.
    #[inline]
    fn is_dropped_later(&self, value: &[u8]) -> bool {
        self.narrow.as_ref().is_some_and(|screen| screen.admits(value) == Some(false))
            || self.late_sieves.iter().any(|sieve| sieve.rejects(value))
    }
}

impl Source {
    fn keys(way: &Way<'_>, columns: &[usize]) -> Result<Self, Failure> {
        let slot = |column: usize| columns.iter().position(|&wanted| wanted == column);
        let by = &way.columns;
        let mut values: Vec<_> = by.iter().map(|by| (by.descending, slot(by.column))).collect();
        // Columns of the row's key that the index has too are read from the indexed values.
        let in_index = |column: usize| by.iter().any(|by| by.column == column);
        let mut row: Vec<_> =
            way.table.primary_key.iter().map(|&column| if in_index(column) { None } else { slot(column) }).collect();
        let found = values.iter().filter_map(|(_, slot)| *slot).chain(row.iter().filter_map(|slot| *slot)).count();
        let wanted = columns.iter().filter(|&&column| column < way.table.columns.len()).count();
        if found != wanted {
            let message =
                format!("an index of table {:?} does not have all columns that are read", way.table.qualified_name());
            return Err(Error::new(SqlState::INTERNAL_ERROR, message).into());
        }
        // Nothing behind the last wanted column has to be read.
        while row.pop_if(|slot| slot.is_none()).is_some() {}
        while row.is_empty() && wanted == columns.len() && values.pop_if(|(_, slot)| slot.is_none()).is_some() {}
        Ok(Self::Keys { values, row })
    }
}

impl Operator for Scan<'_> {
    fn restart(&mut self) -> bool {
        // The next run may get a hash table.
        if probe::keys_of_scan(self.plan).is_some() {
            return false;
        }
        (self.places, self.cursor, self.size) = (None, None, FIRST.get());
        if let Source::Row(stored) = &mut self.source {
            stored.narrow = None;
            stored.early_sieves.clear();
            stored.late_sieves.clear();
        }
        if self.buffer.take().is_some() {
            self.long_from = self.ctx.compiles_from();
        }
        self.looked = 0;
        true
    }

    fn sieve(&mut self, slot: usize, sieve: &Arc<Sieve>) {
        if let Source::Row(stored) = &mut self.source
            && self.row_key != Some(slot)
        {
            let is_early = self.plan.filter.as_ref().is_none_or(may_precede);
            let sieves = if is_early { &mut stored.early_sieves } else { &mut stored.late_sieves };
            sieves.push(ColumnSieve::new(self.plan.columns[slot], sieve));
        }
    }

    fn divide(&mut self, outer: Option<&Outer<'_>>, _: &mut Vec<Arc<Table>>) -> Result<Option<KeyRange>, Failure> {
        let places = self.way.places(&self.plan.access.ranges, Env::new(self.ctx, outer))?;
        let [Place::Range(range)] = &places[..] else { return Ok(None) };
        // All parts together are one scan.
        self.counter.scans += 1;
        Ok(Some(range.clone()))
    }

    fn confine(&mut self, keys: &KeyRange, _: &[Arc<Table>]) {
        assert!(self.places.is_none(), "the scan has not begun");
        self.places = Some(vec![Place::Range(keys.clone())]);
    }

    fn skip(&mut self, outer: Option<&Outer<'_>>, count: usize) -> Result<usize, Failure> {
        if self.plan.filter.is_some() {
            return Ok(0);
        }
        self.begin(Env::new(self.ctx, outer))?;
        let mut skipped = 0;
        while skipped < count && (self.cursor.is_some() || self.open_range()?) {
            let (cursor, start) = (self.cursor.as_mut().expect("a range is open"), skipped);
            let end = count.min(start + WANTED.get());
            let flow = cursor.each(false, &mut |_| {
                skipped += 1;
                if skipped < end { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
            if flow.is_continue() {
                self.cursor = None;
            }
            self.counter.read += skipped - start;
            self.ctx.step(skipped - start)?;
        }
        Ok(skipped)
    }

    fn expect_all(&mut self) {
        self.size = WANTED.get().min(8 * FIRST.get());
    }

    fn narrow(&mut self, column: usize, range: RangeInclusive<i64>) {
        if let Source::Row(stored) = &mut self.source {
            stored.narrow = Screen::new(self.plan, column, range);
        }
    }

    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        let env = Env::new(self.ctx, outer);
        self.begin(env)?;
        if !self.is_within_range() && self.places.as_ref().is_some_and(Vec::is_empty) {
            return Ok(None);
        }
        let size = self.size.min(want);
        let mut batch = Batch::with_capacity(self.plan.columns.len(), size);
        while batch.len() < size && (self.is_within_range() || self.advance(&mut batch, size, env)?) {
            if !self.is_within_range() {
                continue;
            }
            if self.looked >= self.long_from {
                self.become_long();
            }
            if let Some(mut buffer) = self.buffer.take() {
                self.read_buffered(&mut buffer, &mut batch, size, env)?;
                self.buffer = Some(buffer);
            } else {
                self.read_on(&mut batch, size, env)?;
            }
        }
        batch.drop_spares();
        self.size = WANTED.get().min(self.size * 4);
        Ok((!batch.is_empty()).then_some(batch))
    }
}
