//! Moves records when the store shrinks, see [`crate::btree::shrink`].
//!
//! A record does not know its owner, so records are found through the leaves. Each gets a new id. While the leaves are packed,
//! records leave sparse pages for earlier ones. Once the new end of the file is chosen, they leave the pages behind it.

use super::map::Entry;
use super::{RecordId, with_record};
use crate::Error;
use crate::btree::node::Cell;
use crate::btree::page::{HEADER, PageNo};
use crate::btree::pages::Pages;
use crate::btree::search::Search as _;
use crate::btree::value::reference;
use engine_base::disk::Disk;

impl<D: Disk> Pages<D> {
    /// The end to which the store shrinks, as long as the next free page is before it.
    pub(super) fn end_with_room(&self) -> Option<PageNo> {
        self.tail.filter(|tail| tail.last_before != 0).map(|tail| tail.end)
    }

    /// Moves records of the leaf of a key. Returns false if it has stopped early, because so many pages have changed.
    pub fn move_records(&mut self, key: &[u8], most_pages: usize) -> Result<bool, Error> {
        if self.heap_use()?.is_empty() {
            return Ok(true);
        }
        let (number, leaf) = self.leaf(key, |_, _, _| {})?;
        for (position, cell) in leaf.cells().into_iter().enumerate() {
            let Some(old) = cell.record() else { continue };
            let record = with_record(self, old, |_, record| Ok(record.to_vec()))?;
            if !self.should_move(old, record.len())? {
                self.move_map(old.page)?;
                continue;
            }
            self.require_space(self.page_size())?;
            let new = self.store_record(&record)?;
            self.free_record(old)?;
            self.replace_cell(number, position, &Cell { value: &reference(cell.value_len(), new), ..cell })?;
            self.move_map(new.page)?;
            if self.changed_pages() >= most_pages {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// A record only moves to an earlier page, so the moves come to an end.
    fn should_move(&mut self, id: RecordId, len: usize) -> Result<bool, Error> {
        let tail = self.tail;
        let end = match tail {
            Some(tail) if id.page < tail.end => return Ok(false),
            Some(_) if self.end_with_room().is_some() => return Ok(true),
            Some(tail) => tail.end,
            None if self.heap_page(id.page)?.room() < self.page_size() / 4 => return Ok(false),
            None => id.page,
        };
        Ok(self.find_room(len)?.is_some_and(|page| page < end))
    }

    /// Moves the pages of the map that lead to a page of the heap, if they are behind the end.
    fn move_map(&mut self, page: PageNo) -> Result<(), Error> {
        let (mut number, mut parent) = (self.map_root()?, None);
        while let Some(end) = self.end_with_room() {
            let node = self.map_node(number, parent.map(|(_, level, _)| level))?;
            if number >= end {
                let old = std::mem::replace(&mut number, self.allocate()?);
                self.change(number)?.bytes_mut()[HEADER..].copy_from_slice(&node.0.bytes()[HEADER..]);
                self.free(old)?;
                match parent {
                    Some((parent, _, position)) => {
                        Entry { room: node.most_room(), child: number }.write(self.change(parent)?, position);
                    }
                    None => self.set_map_root(number)?,
                }
            }
            if node.level() == 0 {
                break;
            }
            let position = node.position(page);
            (number, parent) = (node.entry(position).child, Some((number, node.level(), position)));
        }
        Ok(())
    }
}
