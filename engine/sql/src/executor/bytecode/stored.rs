//! Rows as the store has them, from which a program decodes only the columns and rows that it comes to.
//!
//! Where a value begins follows from the lengths of those before it. Within one row, the processor must wait for each length
//! before it can fetch the next. So this goes column by column through many rows, which do not depend on each other.

use std::cell::RefCell;

use super::vector::{Field, Source, Vector};
use crate::algebra::Scan;
use crate::error::Failure;
use crate::schema::row::{self, direct};
use crate::types::{SmolStr, Value, WordKind};

knob! {
    /// So many rows go through all columns together. They should stay in the processor's first cache.
    GROUP = "scan.decoded_together", 64, at least 1
}

pub(in crate::executor) struct StoredRows<'a> {
    scan: &'a Scan,
    bytes: Vec<u8>,
    /// Where each row begins in `bytes`, and where the last one ends.
    bounds: Vec<usize>,
    /// How many columns each row is known to have. A row lacks the columns that are younger than itself.
    columns: usize,
    /// Where the values of the first columns begin in `bytes`, column after column.
    starts: RefCell<Vec<usize>>,
}

/// The bytes up to the end of a row, and where a value of it begins.
#[derive(Clone, Copy)]
struct Stored<'r>(&'r [u8], usize);

impl<'r> Field<'r> for Stored<'r> {
    #[inline]
    fn is_null(self) -> bool {
        direct::is_null(self.0, self.1)
    }

    #[expect(clippy::inline_always, reason = "a call takes as long as the work")]
    #[inline(always)]
    fn word(self) -> Option<(WordKind, i64)> {
        direct::word(self.0, self.1).map(|(kind, word, _)| (kind, word))
    }

    #[inline]
    fn text(self) -> Option<&'r [u8]> {
        direct::text(self.0, self.1)
    }
}

impl<'a> StoredRows<'a> {
    pub fn new(scan: &'a Scan) -> Self {
        Self { scan, bytes: Vec::new(), bounds: vec![0], columns: usize::MAX, starts: RefCell::default() }
    }

    pub fn clear(&mut self) {
        self.bytes.clear();
        self.bounds.truncate(1);
        self.starts.get_mut().clear();
        self.columns = usize::MAX;
    }

    /// Adds a row. No column may have been loaded yet.
    #[inline]
    pub fn push(&mut self, stored: &[u8]) {
        let (columns, first) = row::header(stored).unwrap_or_default();
        self.columns = self.columns.min(columns);
        self.starts.get_mut().push(self.bytes.len() + first);
        self.bytes.extend_from_slice(stored);
        self.bounds.push(self.bytes.len());
    }

    #[inline]
    pub fn get(&self, position: usize) -> &[u8] {
        &self.bytes[self.bounds[position]..self.bounds[position + 1]]
    }

    fn find_starts(&self, column: usize) {
        let (mut starts, rows) = (self.starts.borrow_mut(), self.len());
        let (known, bytes) = (starts.len() / rows, &self.bytes[..]);
        if column < known {
            return;
        }
        starts.resize((column + 1) * rows, 0);
        let group = GROUP.get();
        for first in (0..rows).step_by(group) {
            for column in known..=column {
                let (before, own) = starts[(column - 1) * rows + first..].split_at_mut(rows);
                for (start, before) in own[..group.min(rows - first)].iter_mut().zip(before) {
                    *start = row::after(bytes, *before);
                }
            }
        }
    }
}

impl Source for StoredRows<'_> {
    #[inline]
    fn len(&self) -> usize {
        self.bounds.len() - 1
    }

    fn load(&self, slot: usize, member: Option<&SmolStr>, selection: &[u32]) -> Result<Vector<'_>, Failure> {
        let column = self.scan.columns[slot];
        let positions = selection.iter().map(|&position| position as usize);
        let decode = |position| {
            let mut value = Value::Null;
            self.scan.table.decode_columns(self.get(position), &[column], std::slice::from_mut(&mut value))?;
            Ok::<_, Failure>(value)
        };
        if column >= self.columns || selection.is_empty() {
            return positions.map(decode).collect::<Result<_, _>>().map(Vector::of_values);
        }
        self.find_starts(column);
        let starts = &self.starts.borrow()[column * self.len()..];
        let field = |position: usize| Stored(&self.bytes[..self.bounds[position + 1]], starts[position]);
        if let Some(vector) = Vector::compact(positions.clone().map(field)) {
            return Ok(vector);
        }
        let mut values = Vec::with_capacity(selection.len());
        for position in positions {
            let Stored(bytes, at) = field(position);
            let pruned = member.and_then(|key| direct::members(bytes, at, std::slice::from_ref(key)));
            values.push(pruned.map_or_else(|| decode(position), Ok)?);
        }
        Ok(Vector::Values(values))
    }
}
