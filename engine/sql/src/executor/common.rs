//! Common table expressions (WITH).
//!
//! The rows are computed at the first pull of the query that uses them, and kept. A query that runs again for another
//! outer row computes them again only if they can differ.

use std::rc::Rc;

use super::batch::{Batch, WANTED};
use super::context::Memory;
use super::hash::Key;
use super::key_table::KeyTable;
use super::store::{Store, StoreReader, StoreWriter};
use super::{Boxed, Context, Operator, Outer, build};
use crate::algebra::{Expr, Node, Recursive};
use crate::error::Failure;

pub(super) struct With<'a> {
    ctx: &'a Context<'a>,
    id: usize,
    width: usize,
    /// The plan of the rows, until they are computed; `None` from the start if another run has left rows that still
    /// hold.
    common: Option<Boxed<'a>>,
    recursive: Option<&'a Recursive>,
    depth: usize,
    memory: Memory<'a>,
    body: Boxed<'a>,
}

impl<'a> With<'a> {
    pub fn new(
        ctx: &'a Context<'a>,
        id: usize,
        common: &'a Node,
        recursive: Option<&'a Recursive>,
        body: &'a Node,
        depth: usize,
    ) -> Result<Self, Failure> {
        // Within a correlated subquery, `With` is built once per outer row.
        let width = common.width();
        let is_there = ctx.has_cte(id) && is_fixed(id, common, recursive);
        let common = if is_there { None } else { Some(build(common, ctx, depth)?) };
        let body = build(body, ctx, depth)?;
        Ok(Self { ctx, id, width, common, recursive, depth, memory: Memory::new(ctx), body })
    }

    /// Semi-naive evaluation: runs the recursive term on the rows of the previous round until a round adds none.
    fn recur(
        &mut self,
        mut common: Boxed<'a>,
        recursive: &'a Recursive,
        outer: Option<&Outer<'_>>,
    ) -> Result<Store, Failure> {
        let columns: Vec<usize> = (0..self.width).collect();
        // For UNION, every row given so far; for UNION ALL it stays empty.
        let mut seen = KeyTable::new(self.width);
        let mut rows = StoreWriter::new(self.ctx, self.width);
        let mut _previous = Memory::new(self.ctx);
        loop {
            let mut memory = Memory::new(self.ctx);
            let mut newest = StoreWriter::new(self.ctx, self.width);
            let mut count = 0;
            while let Some(mut batch) = common.next(outer, WANTED.get())? {
                if !recursive.all {
                    batch.try_retain(|row| {
                        let key = Key { values: row, columns: &columns };
                        let image = key.image();
                        if seen.find(image, key).is_some() {
                            return Ok(false);
                        }
                        self.memory.must_take(KeyTable::size_of(key))?;
                        seen.insert(image, key);
                        Ok::<_, Failure>(true)
                    })?;
                }
                count += batch.len();
                rows.push(batch.clone(), &mut self.memory)?;
                newest.push(batch, &mut memory)?;
            }
            if count == 0 {
                return rows.finish();
            }
            self.ctx.set_cte(self.id, Rc::new(newest.finish()?));
            common = build(&recursive.step, self.ctx, self.depth)?;
            // The step scans the rows in `newest` during the next round, so their memory counts until that round ends.
            _previous = memory;
        }
    }
}

/// Whether the common table expression gives the same rows each time: it reads no outer row and no other common table
/// expression from outside.
fn is_fixed(id: usize, common: &Node, recursive: Option<&Recursive>) -> bool {
    std::iter::once(common).chain(recursive.map(|recursive| &recursive.step)).all(|node| {
        let mut fixed = node.outer_commons().iter().all(|other| *other == id);
        // `Outer` with a level beyond the depth reads a row outside the common table expression.
        node.walk(0, &mut |depth, expr| fixed &= !matches!(expr, Expr::Outer { level, .. } if *level > depth));
        fixed
    })
}

impl Operator for With<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        if let Some(mut common) = self.common.take() {
            let store = match self.recursive {
                Some(recursive) => self.recur(common, recursive, outer)?,
                None => StoreWriter::new(self.ctx, self.width).drain(&mut *common, outer, &mut self.memory)?,
            };
            self.ctx.set_cte(self.id, Rc::new(store));
        }
        self.body.next(outer, want)
    }
}

pub(super) struct Common<'a> {
    ctx: &'a Context<'a>,
    id: usize,
    reader: Option<StoreReader>,
}

impl<'a> Common<'a> {
    pub fn new(ctx: &'a Context<'a>, id: usize) -> Self {
        Self { ctx, id, reader: None }
    }
}

impl Operator for Common<'_> {
    fn next(&mut self, _: Option<&Outer<'_>>, _: usize) -> Result<Option<Batch>, Failure> {
        let reader = match &mut self.reader {
            Some(reader) => reader,
            None => self.reader.insert(StoreReader::new(self.ctx.cte(self.id)?)),
        };
        while let Some(rows) = reader.next()? {
            self.ctx.step(rows.len())?;
            if !rows.is_empty() {
                return Ok(Some(Rc::unwrap_or_clone(rows)));
            }
        }
        Ok(None)
    }
}
