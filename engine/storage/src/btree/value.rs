//! Where a value is stored, and in which form.
//!
//! | the value | without a heap | with a heap |
//! | --- | --- | --- |
//! | is narrow, and fits into its cell | in the cell | in the cell |
//! | is wide, and fits into its cell | in the cell | in the [`heap`] |
//! | fits into a page of the heap | in a chain | in the heap |
//! | is larger, or has a long key | in a chain | in a chain |
//!
//! What leaves its cell is compressed first, if the store does that, and its new size counts. So without a heap, it can come
//! back into the cell. The cell of a record or a compressed value is *indirect*, and has this in place of the value:
//!
//! ```text
//! record    length of the value u32 | 1 | page u32 | slot u16      the record is a frame
//! frame     length of the value u32 | 0 | frame                    or the frame is in the cell's chain
//! ```
//!
//! A frame is that of [`Compression`]. Each cell says what it is, so the options only decide about new values.

use std::borrow::Cow;

use super::chain::unspill;
use super::heap::{self, RecordId, max_record};
use super::log::Format;
use super::meta::ROOT;
use super::node::{Cell, Spill, fits_cell, stored};
use super::page::{put, u16_at, u32_at};
use super::pages::Pages;
use super::search::Search;
use crate::{Batch, Compression, Error};
use engine_base::disk::Disk;

knob! {
    /// A value with so many bytes goes to the heap, although it would fit into its cell.
    WIDE = "btree.wide_value", 256, at least 16
}

const FRAME: u8 = 0;
const RECORD: u8 = 1;
/// The length and the tag.
const HEAD: usize = 5;
/// The bytes of a cell's value that leads to a record.
const REFERENCE: usize = HEAD + 6;

/// The options for new values.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Placement {
    pub heap: bool,
    pub compression: Compression,
}

impl Placement {
    #[inline]
    fn prefers_heap(self, key: &[u8], value: usize, page_size: usize) -> bool {
        self.heap && key.len() <= stored(page_size) && (value >= WIDE.get() || !fits_cell(key, value, page_size))
    }

    /// Whether a value goes to the heap, however well it can be compressed. A frame is at most one byte longer.
    #[inline]
    pub fn is_record(self, key: &[u8], value: usize, page_size: usize) -> bool {
        self.prefers_heap(key, value, page_size) && value < max_record(page_size)
    }

    /// Whether a pair may get an indirect cell.
    #[inline]
    fn may_be_indirect(self, key: &[u8], value: usize, page_size: usize) -> bool {
        let may_shrink = self.compression != Compression::None && !fits_cell(key, value, page_size);
        may_shrink || self.is_record(key, value, page_size)
    }
}

/// A value whose pages are written, and whose cell is not.
pub(super) struct Placed<'a> {
    value: Cow<'a, [u8]>,
    spill: Option<Spill>,
    is_indirect: bool,
}

impl Placed<'_> {
    /// Has the size of the cell of any record.
    pub const ANY_RECORD: &'static Placed<'static> =
        &Placed { value: Cow::Borrowed(&[0; REFERENCE]), spill: None, is_indirect: true };

    /// The cell, with the stored part of the key.
    #[inline]
    pub fn cell<'a>(&'a self, key: &'a [u8]) -> Cell<'a> {
        Cell { is_indirect: self.is_indirect, ..Cell::new(key, &self.value, self.spill) }
    }
}

/// What a cell has for a value of this length in a record.
pub(super) fn reference(len: usize, id: RecordId) -> [u8; REFERENCE] {
    let mut bytes = [RECORD; REFERENCE];
    put(&mut bytes, 0, (len as u32).to_be_bytes());
    put(&mut bytes, HEAD, id.page.to_be_bytes());
    put(&mut bytes, HEAD + 4, id.slot.to_be_bytes());
    bytes
}

impl Cell<'_> {
    /// The length of the whole value, as the user has it.
    #[inline]
    pub fn value_len(&self) -> usize {
        if self.is_indirect {
            u32_at(self.value, 0) as usize
        } else {
            self.value.len() + self.spill.map_or(0, |spill| spill.value as usize)
        }
    }

    /// The record that this cell owns.
    #[inline]
    pub fn record(&self) -> Option<RecordId> {
        let is_record = self.is_indirect && self.value[HEAD - 1] == RECORD;
        is_record.then(|| RecordId { page: u32_at(self.value, HEAD), slot: u16_at(self.value, HEAD + 4) })
    }

    /// Whether the other functions can read the cell.
    pub fn is_sound(&self) -> bool {
        !self.is_indirect
            || match self.value.get(HEAD - 1) {
                Some(&RECORD) => self.value.len() == REFERENCE,
                tag => tag == Some(&FRAME),
            }
    }
}

/// The value of an indirect cell.
pub(super) fn read_indirect(pages: &mut impl Search, cell: &Cell<'_>) -> Result<Vec<u8>, Error> {
    let len = cell.value_len();
    if let Some(id) = cell.record() {
        return heap::with_record(pages, id, |pages, frame| unpack(pages, frame, len, id.page));
    }
    // A cell does not know its leaf, so the error names the tree by its root.
    let Some(Spill { page, key, value }) = cell.spill else { return unpack(pages, &cell.value[HEAD..], len, ROOT) };
    let mut frame = Vec::new();
    unspill(pages, page, key as usize, value as usize, &mut frame)?;
    unpack(pages, &frame, len, page)
}

fn unpack(pages: &mut impl Search, frame: &[u8], len: usize, page: u32) -> Result<Vec<u8>, Error> {
    pages.release();
    match Compression::unpack(frame, len) {
        Ok(value) if value.len() == len => Ok(value.into_owned()),
        Ok(value) => Err(pages.corrupt(page, &format!("a value has {} bytes, but its leaf says {len}", value.len()))),
        Err(error) => Err(pages.corrupt(page, &error.to_string())),
    }
}

impl<D: Disk> Pages<D> {
    /// Whether a batch is the first with a record, and the format must be raised for it.
    pub fn begins_heap(&self, batch: &Batch) -> bool {
        let mut pairs = batch.operations.iter().filter_map(|(key, value)| Some((key, value.as_ref()?.len())));
        self.log.format() == Format::Plain
            && pairs.any(|(key, len)| self.placement.is_record(key, len, self.page_size()))
    }

    /// Stores what the cell of a pair will not have.
    #[inline]
    pub fn place<'a>(&mut self, key: &[u8], value: &'a [u8]) -> Result<Placed<'a>, Error> {
        let page_size = self.page_size();
        if self.placement.may_be_indirect(key, value.len(), page_size)
            && let Some(placed) = self.place_indirect(key, value)?
        {
            return Ok(placed);
        }
        if fits_cell(key, value.len(), page_size) {
            return Ok(Placed { value: value.into(), spill: None, is_indirect: false });
        }
        let spill = self.spill(&key[key.len().min(stored(page_size))..], value)?;
        Ok(Placed { value: Cow::Borrowed(&[]), spill: Some(spill), is_indirect: false })
    }

    /// `None` if the value is neither for the heap, nor smaller as a frame.
    fn place_indirect(&mut self, key: &[u8], value: &[u8]) -> Result<Option<Placed<'static>>, Error> {
        assert_eq!(self.log.format(), Format::Extended, "an older program would misread an indirect cell");
        let (page_size, mut spill) = (self.page_size(), None);
        let mut bytes = (value.len() as u32).to_be_bytes().to_vec();
        bytes.push(FRAME);
        self.placement.compression.pack(value, &mut bytes);
        let frame = &bytes[HEAD..];
        if self.placement.prefers_heap(key, value.len(), page_size) && frame.len() <= max_record(page_size) {
            bytes = reference(value.len(), self.store_record(frame)?).to_vec();
        } else if frame.len() > value.len() {
            return Ok(None);
        } else if !fits_cell(key, bytes.len(), page_size) {
            spill = Some(self.spill(&key[key.len().min(stored(page_size))..], frame)?);
            bytes.truncate(HEAD);
        }
        Ok(Some(Placed { value: bytes.into(), spill, is_indirect: true }))
    }
}
