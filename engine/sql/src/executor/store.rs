//! Rows that are written once and read any number of times: in memory, and beyond the limit in a temporary file.

use std::rc::Rc;

use super::batch::{Batch, WANTED};
use super::context::Memory;
use super::spill::{File, Reader, Writer};
use super::{Context, Operator, Outer};
use crate::error::Failure;

#[derive(Default)]
pub(super) struct Store {
    width: usize,
    rows: usize,
    /// The first rows, as they came.
    chunks: Vec<Rc<Batch>>,
    /// The rows that did not fit in memory; they follow the chunks.
    file: Option<Rc<File>>,
}

impl Store {
    pub fn len(&self) -> usize {
        self.rows
    }
}

pub(super) struct StoreWriter<'a> {
    ctx: &'a Context<'a>,
    store: Store,
    writer: Option<Writer<'a>>,
}

impl<'a> StoreWriter<'a> {
    pub fn new(ctx: &'a Context<'a>, width: usize) -> Self {
        Self { ctx, store: Store { width, ..Store::default() }, writer: None }
    }

    /// Appends rows. They stay in memory as long as `memory` admits them; from the first batch that it does not, all go
    /// to the file, which keeps them in order.
    pub fn push(&mut self, batch: Batch, memory: &mut Memory<'a>) -> Result<(), Failure> {
        self.ctx.step(batch.len())?;
        self.store.rows += batch.len();
        if self.writer.is_none() && memory.take(batch.size()) {
            self.store.chunks.push(Rc::new(batch));
            return Ok(());
        }
        let writer = match &mut self.writer {
            Some(writer) => writer,
            None => self.writer.insert(Writer::new(self.ctx)?),
        };
        // A row without columns becomes an empty record, so it still counts.
        batch.iter().try_for_each(|row| writer.write_row(row))
    }

    pub fn drain(
        mut self,
        input: &mut dyn Operator,
        outer: Option<&Outer<'_>>,
        memory: &mut Memory<'a>,
    ) -> Result<Store, Failure> {
        while let Some(batch) = input.next(outer, WANTED.get())? {
            self.push(batch, memory)?;
        }
        self.finish()
    }

    pub fn finish(mut self) -> Result<Store, Failure> {
        self.store.file = self.writer.map(Writer::finish).transpose()?.map(Rc::new);
        Ok(self.store)
    }
}

pub(super) struct StoreReader {
    store: Rc<Store>,
    chunk: usize,
    file: Option<Reader>,
}

impl StoreReader {
    pub fn new(store: Rc<Store>) -> Self {
        let file = store.file.clone().map(Reader::new);
        Self { store, chunk: 0, file }
    }

    /// The next rows, at least one; `None` at the end.
    pub fn next(&mut self) -> Result<Option<Rc<Batch>>, Failure> {
        if let Some(chunk) = self.store.chunks.get(self.chunk) {
            self.chunk += 1;
            return Ok(Some(Rc::clone(chunk)));
        }
        let Some(file) = &mut self.file else { return Ok(None) };
        let mut batch = Batch::new(self.store.width);
        Ok(file.read_rows(&mut batch, WANTED.get())?.then(|| Rc::new(batch)))
    }
}
