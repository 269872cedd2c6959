//! The rows that a statement has read before it writes: in memory, or in a temporary file if they are many.
//!
//! Unlike a [`super::store::Store`], a spool outlives its context, which borrows the transaction.

use std::rc::Rc;

use super::spill::{File, Reader, Writer};
use super::{Batch, Context, WANTED, open, point, size_of_row, values};
use crate::algebra::Node;
use crate::error::Failure;
use crate::schema::Row;

knob! {
    /// More bytes of rows go to a file, if the transaction's writes can leave the memory too.
    pub(super) IN_MEMORY = "spool.memory", 2 << 20, at least 0
}

/// Iterates over the rows in parts. Rows in memory are one part.
pub(crate) struct Spool(Place);

enum Place {
    Memory(Option<Vec<Row>>),
    File { file: Rc<File>, reader: Reader, width: usize },
}

impl Spool {
    /// Runs a plan to its end.
    pub fn of(node: &Node, ctx: &Context<'_>) -> Result<Self, Failure> {
        if let Node::Values { rows, .. } = node {
            return Ok(Self(Place::Memory(Some(values(rows, ctx)?))));
        }
        let most = if ctx.spills_writes() { IN_MEMORY.get() } else { usize::MAX };
        if let Some(rows) = point::collect(node, ctx)? {
            if rows.iter().all(|row| Batch::size_of(row) <= most) {
                return Ok(Self(Place::Memory(Some(rows))));
            }
            return Self::of_rows(rows.into_iter().map(Ok), node.width(), ctx);
        }
        let (mut source, mut rows, mut size) = (open(node, ctx)?, Vec::new(), 0);
        let mut memory = ctx.host_memory.reservation();
        while size <= most {
            let Some(batch) = source.next_batch()? else { return Ok(Self(Place::Memory(Some(rows)))) };
            size += batch.size();
            if !ctx.spills_writes() {
                memory.resize(size + rows.len() * size_of::<Row>())?;
            }
            batch.into_rows(&mut rows);
        }
        let mut writer = Writer::new(ctx)?;
        rows.into_iter().try_for_each(|row| writer.write_row(&row))?;
        while let Some(batch) = source.next_batch()? {
            batch.iter().try_for_each(|row| writer.write_row(row))?;
        }
        Ok(Self::in_file(Rc::new(writer.finish()?), node.width()))
    }

    pub fn may_have_several(&self) -> bool {
        !matches!(&self.0, Place::Memory(Some(rows)) if rows.len() < 2)
    }

    /// Like [`Spool::of`], for rows that no plan returns.
    pub fn of_rows(
        mut source: impl Iterator<Item = Result<Row, Failure>>,
        width: usize,
        ctx: &Context<'_>,
    ) -> Result<Self, Failure> {
        let most = if ctx.spills_writes() { IN_MEMORY.get() } else { usize::MAX };
        let (mut rows, mut size) = (Vec::new(), 0);
        while size <= most {
            let Some(row) = source.next().transpose()? else { return Ok(Self(Place::Memory(Some(rows)))) };
            size += size_of_row(&row);
            rows.push(row);
        }
        let mut writer = Writer::new(ctx)?;
        rows.into_iter().map(Ok).chain(source).try_for_each(|row| writer.write_row(&row?))?;
        Ok(Self::in_file(Rc::new(writer.finish()?), width))
    }

    fn in_file(file: Rc<File>, width: usize) -> Self {
        Self(Place::File { reader: Reader::new(Rc::clone(&file)), file, width })
    }

    /// The rows one by one.
    pub fn rows(mut self) -> impl Iterator<Item = Result<Row, Failure>> {
        let mut part = Vec::new().into_iter();
        std::iter::from_fn(move || {
            loop {
                if let Some(row) = part.next() {
                    return Some(Ok(row));
                }
                match self.next()? {
                    Ok(rows) => part = rows.into_iter(),
                    Err(failure) => return Some(Err(failure)),
                }
            }
        })
    }

    /// The same rows for another pass, if they are in a file.
    pub fn again(&self) -> Option<Self> {
        let Place::File { file, width, .. } = &self.0 else { return None };
        Some(Self::in_file(Rc::clone(file), *width))
    }
}

impl Iterator for Spool {
    type Item = Result<Vec<Row>, Failure>;

    fn next(&mut self) -> Option<Self::Item> {
        match &mut self.0 {
            Place::Memory(rows) => rows.take().map(Ok),
            Place::File { reader, width, .. } => {
                let (mut batch, mut rows) = (Batch::new(*width), Vec::new());
                match reader.read_rows(&mut batch, WANTED.get()) {
                    Ok(true) => batch.into_rows(&mut rows),
                    Ok(false) => return None,
                    Err(failure) => return Some(Err(failure)),
                }
                Some(Ok(rows))
            }
        }
    }
}
