//! Common table expressions (WITH).
//!
//! The rows are computed at the first pull of the query that uses them, and kept. A query that runs again for another
//! outer row computes them again only if they can differ.
//!
//! A recursive query with a single reader keeps only the rows of its last round, and runs no further than it is read.

use std::rc::Rc;

use super::batch::Batch;
use super::context::Memory;
use super::hash::Key;
use super::key_table::KeyTable;
use super::store::{StoreReader, StoreWriter};
use super::{Boxed, Context, Operator, Outer, build};
use crate::algebra::{Expr, Node, Recursive};
use crate::error::Failure;

pub(super) struct With<'a> {
    ctx: &'a Context<'a>,
    id: usize,
    /// The plan of the rows, until the first pull.
    common: Option<&'a Node>,
    recursive: Option<&'a Recursive>,
    /// Whether the body only returns the rows of a recursion.
    is_bare: bool,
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
        let is_bare = recursive.is_some() && body.is_common(id);
        let body = build(body, ctx, depth)?;
        Ok(Self { ctx, id, common: Some(common), recursive, is_bare, depth, memory: Memory::new(ctx), body })
    }

    fn start(&mut self, common: &'a Node, outer: Option<&Outer<'_>>) -> Result<(), Failure> {
        let (ctx, width) = (self.ctx, common.width());
        // Within a correlated subquery, `With` is built once per outer row. Rows that serve all of these are worth keeping.
        let is_fixed = is_fixed(self.id, common, self.recursive);
        let streams = self.is_bare && !(is_fixed && outer.is_some());
        if !streams && is_fixed && ctx.has_cte(self.id) {
            return Ok(());
        }
        let mut rows = build(common, ctx, self.depth)?;
        if let Some(recursive) = self.recursive {
            rows = Box::new(Recursion {
                ctx,
                id: self.id,
                recursive,
                depth: self.depth,
                columns: (0..width).collect(),
                round: Some(Round::new(ctx, rows, width)),
                previous: Memory::new(ctx),
                seen: KeyTable::new(width),
                memory: Memory::new(ctx),
            });
        }
        if streams {
            self.body = rows;
        } else {
            let store = StoreWriter::new(ctx, width).drain(&mut *rows, outer, &mut self.memory)?;
            ctx.set_cte(self.id, Rc::new(store));
        }
        Ok(())
    }
}

/// Semi-naive evaluation: runs the recursive term on the rows of the previous round until a round adds none.
struct Recursion<'a> {
    ctx: &'a Context<'a>,
    id: usize,
    recursive: &'a Recursive,
    depth: usize,
    columns: Vec<usize>,
    /// `None` after the last one.
    round: Option<Round<'a>>,
    /// For the rows of the previous round, which the present one reads.
    previous: Memory<'a>,
    /// For UNION, every row given so far; for UNION ALL it stays empty.
    seen: KeyTable,
    /// For `seen`.
    memory: Memory<'a>,
}

struct Round<'a> {
    source: Boxed<'a>,
    rows: StoreWriter<'a>,
    memory: Memory<'a>,
}

impl<'a> Round<'a> {
    fn new(ctx: &'a Context<'a>, source: Boxed<'a>, width: usize) -> Self {
        Self { source, rows: StoreWriter::new(ctx, width), memory: Memory::new(ctx) }
    }
}

impl Recursion<'_> {
    fn end_round(&mut self) -> Result<(), Failure> {
        let Round { rows, memory, .. } = self.round.take().expect("a round is running");
        let rows = rows.finish()?;
        if rows.len() > 0 {
            self.ctx.set_cte(self.id, Rc::new(rows));
            self.previous = memory;
            let step = build(&self.recursive.step, self.ctx, self.depth)?;
            self.round = Some(Round::new(self.ctx, step, self.columns.len()));
        }
        Ok(())
    }
}

impl Operator for Recursion<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        while let Some(round) = &mut self.round {
            let Some(mut batch) = round.source.next(outer, want)? else {
                self.end_round()?;
                continue;
            };
            if !self.recursive.all {
                batch.try_retain(|row| {
                    let key = Key { values: row, columns: &self.columns };
                    let image = key.image();
                    if self.seen.find(image, key).is_some() {
                        return Ok(false);
                    }
                    self.memory.must_take(KeyTable::size_of(key))?;
                    self.seen.insert(image, key);
                    Ok::<_, Failure>(true)
                })?;
            }
            if !batch.is_empty() {
                round.rows.push(batch.clone(), &mut round.memory)?;
                return Ok(Some(batch));
            }
        }
        Ok(None)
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
        if let Some(common) = self.common.take() {
            self.start(common, outer)?;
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
