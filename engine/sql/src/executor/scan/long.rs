//! What a scan sets up once it has read enough rows to pay for it.
//!
//! It copies stored rows to a buffer, and runs its filter on them as [bytecode](crate::executor::bytecode). Of the rows that
//! pass, it decodes only what its consumer reads: no column that only the filter needs, and of a JSONB object only the members
//! that `->` and `->>` ask for.

use std::ops::ControlFlow;

use super::{Scan, Source, Stored};
use crate::algebra::{self, Expr, Node};
use crate::error::Failure;
use crate::executor::batch::{Batch, WANTED};
use crate::executor::bytecode::{Compiled, Program, Selected, StoredRows, member_of_column};
use crate::executor::evaluate::Env;
use crate::schema::Index;
use crate::schema::row::Decoder;
use crate::types::SmolStr;
use engine_storage::Packed;

knob! {
    /// The buffer takes no further row beyond so many bytes.
    BUFFER = "scan.buffer", 128 << 10, at least 0
}

pub(super) struct Buffer<'a> {
    filter: &'a Expr,
    compiled: Compiled<'a>,
    rows: StoredRows<'a>,
    /// Empty unless the scan returns the keys of its rows.
    keys: Packed,
    selected: Selected,
    /// How many of the selected rows were returned.
    given: usize,
    decoder: Decoder,
}

/// How much of a column is read.
#[derive(Clone)]
enum Need {
    Nothing,
    Members(Vec<SmolStr>),
    All,
}

fn note_needs(expr: &Expr, needs: &mut [Need]) {
    if let Some((slot, key)) = member_of_column(expr) {
        match &mut needs[slot] {
            need @ Need::Nothing => *need = Need::Members(vec![key.clone()]),
            Need::Members(keys) => keys.push(key.clone()),
            Need::All => {}
        }
    } else if matches!(expr, Expr::Column(_) | Expr::Subquery(_)) {
        expr.for_each_column(&mut |slot| needs[slot] = Need::All);
    } else {
        expr.for_each_operand(&mut |operand| note_needs(operand, needs));
    }
}

/// What the consumer reads of each column of a scan.
fn needs(scan: &algebra::Scan, consumer: Option<&Node>) -> Vec<Need> {
    let Some(consumer @ (Node::Project { .. } | Node::Aggregate(_))) = consumer else {
        return vec![Need::All; scan.columns.len()];
    };
    let mut needs = vec![Need::Nothing; scan.columns.len()];
    consumer.for_each_expr(&mut |expr| note_needs(expr, &mut needs));
    needs
}

fn decoder(scan: &algebra::Scan, needs: &[Need]) -> Decoder {
    let wanted = (0..needs.len()).filter(|&slot| !matches!(needs[slot], Need::Nothing));
    let mut decoder = Decoder::new(&scan.table, wanted.map(|slot| (scan.columns[slot], slot)));
    for (slot, need) in needs.iter().enumerate() {
        if let Need::Members(keys) = need {
            decoder.keep_members(slot, keys.clone());
        }
    }
    decoder
}

impl Buffer<'_> {
    pub fn has_rows(&self) -> bool {
        self.given < self.selected.positions.len()
    }

    fn clear(&mut self) {
        self.rows.clear();
        self.keys.truncate(0);
        self.selected.positions.clear();
        self.given = 0;
    }
}

impl<'a> Scan<'a> {
    pub(super) fn become_long(&mut self) {
        self.long_from = usize::MAX;
        let mut needs = needs(self.plan, self.consumer);
        if let Some(filter) = &self.plan.filter {
            // A screen needs no copy of the row.
            let is_screened = matches!(&self.source, Source::Row(stored) if matches!(stored.screen, Some((_, true))));
            if !is_screened && let Some(program) = Program::of_filter(filter) {
                self.buffer = Some(Box::new(Buffer {
                    filter,
                    compiled: Compiled::Program(program),
                    rows: StoredRows::new(self.plan),
                    keys: Packed::default(),
                    selected: Selected { positions: Vec::new(), is_final: false },
                    given: 0,
                    decoder: decoder(self.plan, &needs),
                }));
            }
            filter.for_each_column(&mut |slot| needs[slot] = Need::Nothing);
        }
        if let Source::Row(stored) = &mut self.source {
            stored.others = decoder(self.plan, &needs);
        }
    }

    fn stored(&self) -> &Stored {
        let Source::Row(stored) = &self.source else { unreachable!("only stored rows are buffered") };
        stored
    }

    /// Like [`Scan::read_on`], but reads no more than one buffer.
    pub(super) fn read_buffered(
        &mut self,
        buffer: &mut Buffer<'a>,
        batch: &mut Batch,
        size: usize,
        env: Env<'_>,
    ) -> Result<(), Failure> {
        if !buffer.has_rows() {
            let room = size - batch.len();
            // If the filter rejects most rows, the last few of a LIMIT would otherwise be looked up one by one.
            let ahead = WANTED.get().min(self.looked / 4);
            match (self.way.index, &self.source) {
                (None, _) => self.fill(buffer)?,
                (Some(index), Source::Row(_)) if ahead > room => self.fill_through(index, buffer, ahead)?,
                (Some(_), _) if room < self.ctx.compiles_from() => return self.read_on(batch, size, env),
                (Some(index), Source::Row(_)) => self.fill_through(index, buffer, room)?,
                (Some(index), Source::Keys { .. }) => {
                    let mut rows = self.read_entries(index, room)?;
                    buffer.compiled.retain(buffer.filter, &mut rows, env)?;
                    batch.drop_spares();
                    batch.append(rows);
                    return Ok(());
                }
            }
            buffer.selected = buffer.compiled.select(buffer.filter, &buffer.rows, env)?;
        }
        while batch.len() < size && buffer.has_rows() {
            let position = buffer.selected.positions[buffer.given] as usize;
            buffer.given += 1;
            let key = || self.way.table.parse_row_key(buffer.keys.get(position));
            let value = buffer.rows.get(position);
            if !buffer.selected.is_final {
                if self.decode(self.stored(), value, key, batch.spare(), env)? {
                    batch.keep();
                }
            } else if !self.stored().is_dropped_later(value) {
                let row = batch.spare();
                buffer.decoder.decode(value, row)?;
                if let Some(slot) = self.row_key {
                    row[slot] = key()?.to_value();
                }
                batch.keep();
            }
        }
        Ok(())
    }

    /// Up to `most` rows of an index-only scan, before its filter.
    fn read_entries(&mut self, index: &Index, most: usize) -> Result<Batch, Failure> {
        let mut rows = Batch::with_capacity(self.plan.columns.len(), most);
        self.read_while(|scan, entry| {
            let Source::Keys { values, row } = &scan.source else { unreachable!("the scan reads only the index") };
            scan.decode_entry(index, values, row, entry, rows.spare())?;
            rows.keep();
            Ok(rows.len() < most)
        })?;
        rows.drop_spares();
        Ok(rows)
    }

    /// Fills the buffer with the rows behind an index. Each costs a lookup, so it takes no more than `room`.
    fn fill_through(&mut self, index: &Index, buffer: &mut Buffer<'a>, mut room: usize) -> Result<(), Failure> {
        buffer.clear();
        let mut bytes = 0;
        // Screens may reject any number of rows, so this ends after a batch of them.
        let end = self.looked + WANTED.get();
        while self.cursor.is_some() && room > 0 && bytes <= BUFFER.get() && self.looked < end {
            self.read_through(index, room, |scan, (key, row)| {
                scan.ctx.touch_row(row.len())?;
                if scan.stored().screen(row) != Some(false) {
                    buffer.rows.push(row);
                    if scan.row_key.is_some() {
                        buffer.keys.push_with(|keys| keys.extend_from_slice(key));
                    }
                    (room, bytes) = (room - 1, bytes + row.len());
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    fn fill(&mut self, buffer: &mut Buffer<'a>) -> Result<(), Failure> {
        buffer.clear();
        let Some(mut cursor) = self.cursor.take() else { return Ok(()) };
        // A query that ends early has read at most twice the rows that it needed.
        let (most, most_bytes) = (WANTED.get().min(self.looked), BUFFER.get());
        let (stored, mut looked, mut bytes) = (self.stored(), 0, 0);
        let flow = cursor.each(self.with_key, &mut |(key, value)| {
            looked += 1;
            bytes += value.len();
            if stored.screen(value) != Some(false) {
                buffer.rows.push(value);
                if self.with_key {
                    buffer.keys.push_with(|keys| keys.extend_from_slice(key));
                }
            }
            if looked < most && bytes < most_bytes { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        self.cursor = flow.is_break().then_some(cursor);
        self.looked += looked;
        self.counter.read += looked;
        self.ctx.touch_rows(looked, bytes)?;
        self.ctx.step(looked)
    }
}
