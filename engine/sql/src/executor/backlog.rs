//! Rows that a writing statement puts aside for its end, such as the references to check and the rows for AFTER triggers.
//!
//! The latest rows are in memory. Like those of a [`Spool`](super::Spool), they move to a temporary file when they are many, if the
//! writes of the transaction can leave the memory too. Otherwise they count in the memory of the host. A backlog needs no execution
//! context, because the statement writes between two of its rows.

use std::borrow::Cow;
use std::rc::Rc;

use super::spill::{File, Reader, row_from};
use super::spool::IN_MEMORY;
use super::{Batch, Spill};
use crate::error::Failure;
use crate::functions::environment::Environment;
use crate::memory::Reservation;
use crate::schema::Row;
use crate::types::Value;
use engine_mvcc::Transaction;

/// The memory of a row that is a vector of its own.
pub(crate) fn size_of_row(row: &[Value]) -> usize {
    size_of::<Row>() + Batch::size_of(row)
}

/// Where the backlogs of a statement can keep their rows.
#[derive(Clone, Copy)]
pub(crate) struct Room<'a> {
    host: Option<&'a dyn Spill>,
    may_spill: bool,
    /// `temp_file_limit`.
    most_in_file: u64,
}

impl<'a> Room<'a> {
    #[inline]
    pub fn new(txn: &dyn Transaction, environment: Environment<'a>) -> Self {
        let most_in_file = environment.options.settings.temporary;
        Self { host: environment.spill, may_spill: txn.can_spill(), most_in_file }
    }
}

/// Its rows can have different widths.
pub(crate) struct Backlog<'a> {
    room: Room<'a>,
    /// The rows before those in memory.
    file: Option<Rc<File>>,
    rows: Vec<Row>,
    memory: Reservation,
    count: usize,
    size: usize,
}

impl<'a> Backlog<'a> {
    #[inline]
    pub fn new(room: Room<'a>) -> Self {
        let memory = room.host.map(Spill::memory).unwrap_or_default().reservation();
        Self { room, file: None, rows: Vec::new(), memory, count: 0, size: 0 }
    }

    pub fn len(&self) -> usize {
        self.count
    }

    /// The memory that all rows would take.
    pub fn size(&self) -> usize {
        self.size
    }

    /// `None` if it has just moved to the file.
    pub fn last(&self) -> Option<&Row> {
        self.rows.last()
    }

    /// Leaves it empty.
    #[must_use]
    pub fn take(&mut self) -> Self {
        std::mem::replace(self, Self::new(self.room))
    }

    pub fn push(&mut self, row: Row) -> Result<(), Failure> {
        let size = size_of_row(&row);
        self.rows.push(row);
        (self.count, self.size) = (self.count + 1, self.size + size);
        let Some(spill) = self.room.host.filter(|_| self.room.may_spill) else { return Ok(self.memory.add(size)?) };
        if self.memory.bytes() + size <= IN_MEMORY.get() && self.memory.try_add(size) {
            return Ok(());
        }
        let file = match &mut self.file {
            Some(file) => file,
            None => self.file.insert(Rc::new(File::create(spill, Rc::default())?)),
        };
        Rc::get_mut(file).expect("a reader borrows the backlog").append_rows(&self.rows, self.room.most_in_file)?;
        self.rows.clear();
        self.memory.clear();
        Ok(())
    }

    /// All rows in their order, in parts that fit into memory.
    pub fn parts(&self) -> impl Iterator<Item = Result<Cow<'_, [Row]>, Failure>> {
        let mut reader = self.file.clone().map(Reader::new);
        let in_file = std::iter::from_fn(move || read_part(reader.as_mut()?).transpose());
        in_file.map(|part| part.map(Cow::Owned)).chain([Ok(Cow::Borrowed(&self.rows[..]))])
    }

    /// Passes all rows to `take`, in their order.
    pub fn each(&self, mut take: impl FnMut(&Row) -> Result<(), Failure>) -> Result<(), Failure> {
        self.parts().try_for_each(|part| part?.iter().try_for_each(&mut take))
    }
}

/// `None` at the end of the file.
fn read_part(reader: &mut Reader) -> Result<Option<Vec<Row>>, Failure> {
    let (mut rows, mut size) = (Vec::new(), 0);
    while size <= IN_MEMORY.get() / 4
        && let Some(record) = reader.next()?
    {
        let mut row = Row::new();
        row_from(record, &mut row)?;
        size += size_of_row(&row);
        rows.push(row);
    }
    Ok(Some(rows).filter(|rows| !rows.is_empty()))
}
