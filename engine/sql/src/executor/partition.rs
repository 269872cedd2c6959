//! The rows of one partition of a window: in memory, and beyond the limit in a temporary file.
//!
//! A partition consists of *pages*. In memory it is one page. In a file each block is a page, and the pages that were used
//! last stay in memory. Most windows read only near the current row and near the two edges of its frame.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;

use super::Context;
use super::batch::{Batch, WANTED};
use super::context::Memory;
use super::spill::{BLOCK, File, Reader, Writer, row_from, row_into};
use crate::error::Failure;
use crate::types::Value;

type Result<T> = std::result::Result<T, Failure>;

knob! {
    /// At least so many pages of a partition in a file stay in memory.
    CACHED = "window.cached_pages", 6, at least 1
}

/// How many rows come before a point of a partition, and how many groups of peers begin before it.
#[derive(Clone, Copy, Default)]
struct Offset {
    rows: usize,
    groups: usize,
}

#[derive(Clone)]
pub(super) struct Page {
    offset: Offset,
    pub rows: Batch,
    /// The rows that begin a group of peers, counted from the start of the partition.
    starts: Vec<usize>,
}

impl Page {
    fn new(offset: Offset, width: usize) -> Self {
        Self { offset, rows: Batch::new(width), starts: Vec::new() }
    }

    /// Its rows within the partition.
    pub fn range(&self) -> Range<usize> {
        self.offset.rows..self.offset.rows + self.rows.len()
    }
}

/// A row of a partition.
#[derive(Clone, Copy)]
pub(super) struct Place {
    pub row: usize,
    /// The number of its group of peers.
    pub group: usize,
    /// The first of its peers, and the row behind the last.
    pub peers: [usize; 2],
}

pub(super) struct Partition {
    end: Offset,
    width: usize,
    /// The page that was used last comes first.
    cached: RefCell<VecDeque<Rc<Page>>>,
    /// The bytes that are reserved for these pages, and those that they have.
    room: usize,
    used: Cell<usize>,
    /// With the offset of each block. `None` if the one page is in memory.
    file: Option<(Rc<File>, Vec<Offset>)>,
}

impl Partition {
    pub fn len(&self) -> usize {
        self.end.rows
    }

    pub fn page_of(&self, row: usize) -> Result<Rc<Page>> {
        self.last_page(|offset| offset.rows <= row)
    }

    /// The first row of a group of peers. Behind the last group, that is the number of rows.
    pub fn start(&self, group: usize) -> Result<usize> {
        if group >= self.end.groups {
            return Ok(self.len());
        }
        let page = self.last_page(|offset| offset.groups <= group)?;
        Ok(page.starts[group - page.offset.groups])
    }

    /// The last page whose offset is early enough.
    #[inline]
    fn last_page(&self, is_early: impl Fn(&Offset) -> bool) -> Result<Rc<Page>> {
        match &self.file {
            None => Ok(Rc::clone(&self.cached.borrow()[0])),
            Some((file, offsets)) => {
                let block = offsets.partition_point(is_early) - 1;
                self.load(file, block, offsets[block])
            }
        }
    }

    fn load(&self, file: &Rc<File>, block: usize, offset: Offset) -> Result<Rc<Page>> {
        let mut cached = self.cached.borrow_mut();
        let known = cached.iter().position(|page| page.offset.rows == offset.rows).and_then(|at| cached.remove(at));
        let page = if let Some(page) = known {
            page
        } else {
            let (mut page, mut reader) = (Page::new(offset, self.width), Reader::of_block(Rc::clone(file), block));
            while let Some([begins_group, row @ ..]) = reader.next()? {
                page.starts.extend((*begins_group == 1).then_some(page.range().end));
                page.rows.try_push_with(|values| row_from(row, values))?;
            }
            self.used.update(|used| used + page.rows.size());
            Rc::new(page)
        };
        cached.push_front(Rc::clone(&page));
        while cached.len() > CACHED.get()
            && let Some(old) = cached.pop_back_if(|_| self.used.get() > self.room)
        {
            self.used.update(|used| used - old.rows.size());
        }
        Ok(page)
    }

    /// The rows of a page.
    pub fn places<'p>(&self, page: &'p Page) -> Result<impl Iterator<Item = Place> + use<'p>> {
        let Range { start: first, end: behind } = page.range();
        let continues_group = page.starts.first() != Some(&first);
        let first_group = page.offset.groups - usize::from(continues_group);
        let earlier = continues_group.then(|| self.start(first_group)).transpose()?;
        let starts = earlier.into_iter().chain(page.starts.iter().copied());
        let ends = starts.clone().skip(1).chain([self.start(page.offset.groups + page.starts.len())?]);
        Ok(starts.zip(ends).zip(first_group..).flat_map(move |((start, end), group)| {
            (start.max(first)..end.min(behind)).map(move |row| Place { row, group, peers: [start, end] })
        }))
    }
}

pub(super) struct PartitionWriter<'a> {
    ctx: &'a Context<'a>,
    /// All rows, until they go to the file.
    page: Page,
    /// The size of these rows, and later the room for the pages that stay in memory.
    bytes: usize,
    /// What the file has.
    written: Offset,
    file: Option<(Writer<'a>, Vec<Offset>)>,
}

impl<'a> PartitionWriter<'a> {
    pub fn new(ctx: &'a Context<'a>, width: usize) -> Self {
        Self { ctx, page: Page::new(Offset::default(), width), bytes: 0, written: Offset::default(), file: None }
    }

    pub fn is_empty(&self) -> bool {
        self.page.rows.is_empty() && self.file.is_none()
    }

    /// Takes the values of a row. Further columns are NULL.
    pub fn push(&mut self, row: &mut [Value], begins_group: bool, memory: &mut Memory<'_>) -> Result<()> {
        if self.file.is_some() {
            return self.write(row, begins_group);
        }
        let (size, Page { rows, starts, .. }) = (Batch::size_of(row), &mut self.page);
        starts.extend(begins_group.then_some(rows.len()));
        let further = Value::nulls(rows.width() - row.len());
        rows.extend(row.iter_mut().map(Value::take).chain(further));
        self.bytes += size;
        // One page would be in memory anyway. So many small partitions make no files.
        let is_one_page = self.ctx.spill().is_some() && rows.len() <= WANTED.get() && self.bytes <= BLOCK.get();
        if memory.take_up_to_half(size) || is_one_page { Ok(()) } else { self.spill(memory) }
    }

    #[cold]
    fn spill(&mut self, memory: &mut Memory<'_>) -> Result<()> {
        self.file = Some((Writer::new(self.ctx)?, Vec::new()));
        probe!("a partition of a window goes to a temporary file");
        let empty = Page::new(Offset::default(), self.page.rows.width());
        let Page { rows, starts, .. } = std::mem::replace(&mut self.page, empty);
        for (number, row) in rows.iter().enumerate() {
            self.write(row, starts.get(self.written.groups) == Some(&number))?;
        }
        memory.clear();
        self.bytes = if memory.take_up_to_half(self.bytes / 2) { self.bytes / 2 } else { 0 };
        Ok(())
    }

    fn write(&mut self, row: &[Value], begins_group: bool) -> Result<()> {
        let (writer, offsets) = self.file.as_mut().expect("the partition has spilled");
        // Short rows are much larger in memory than in a block.
        if offsets.last().is_some_and(|last| self.written.rows - last.rows >= WANTED.get()) {
            writer.flush()?;
        }
        if writer.blocks() == offsets.len() {
            offsets.push(self.written);
        }
        self.written.rows += 1;
        self.written.groups += usize::from(begins_group);
        writer.write(|bytes| {
            bytes.push(begins_group.into());
            row_into(bytes, row);
            (row.len()..self.page.rows.width()).for_each(|_| row_into(bytes, &[Value::Null]));
        })
    }

    pub fn finish(self) -> Result<Partition> {
        let (width, room, used) = (self.page.rows.width(), self.bytes, Cell::new(0));
        let Some((writer, offsets)) = self.file else {
            let end = Offset { rows: self.page.rows.len(), groups: self.page.starts.len() };
            return Ok(Partition {
                end,
                width,
                room,
                used,
                cached: RefCell::new([Rc::new(self.page)].into()),
                file: None,
            });
        };
        let file = Some((Rc::new(writer.finish()?), offsets));
        Ok(Partition { end: self.written, width, room, used, cached: RefCell::default(), file })
    }
}
