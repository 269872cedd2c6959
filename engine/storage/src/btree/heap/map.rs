//! The map of free space: finds the first page of the heap with room for a record.
//!
//! It is a radix tree over the numbers of pages. An entry at level 0 stands for one page, and an entry above for all pages of
//! its child. It has the most room among them, so a search goes straight down. With three entries a page:
//!
//! ```text
//! level 1               | 900 | -   | 2,000 |         a record of 1,000 bytes goes to the third child,
//!                         /              \
//! level 0      | - | 40 | 900 |      | 300 | - | 2,000 |      and there to page 8
//! page           0    1     2           6    7     8
//!
//! map      header | kind u8 | level u8 | - | entries ...
//! entry    room + 1 u16, or 0 for no page of the heap | child u32
//! ```
//!
//! PostgreSQL's map has this shape, but is a hint. This one changes in the same transaction as the heap, and is exact.
//! A page of the map is freed with the last page of the heap that it stands for.

use crate::Error;
use crate::btree::page::{FIELDS, Kind, Page, PageNo, put, u16_at, u32_at};
use crate::btree::pages::Pages;
use engine_base::disk::Disk;

const LEVEL: usize = 17;
const ENTRY: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    /// The most room of its pages. `None` if none of them belongs to the heap.
    pub room: Option<usize>,
    pub child: PageNo,
}

impl Entry {
    #[inline]
    fn decode(bytes: [u8; ENTRY]) -> Self {
        Self { room: usize::from(u16_at(&bytes, 0)).checked_sub(1), child: u32_at(&bytes, 2) }
    }

    pub fn write(self, page: &mut Page, position: usize) {
        let (bytes, at) = (page.bytes_mut(), FIELDS + position * ENTRY);
        put(bytes, at, self.room.map_or(0, |room| room as u16 + 1).to_be_bytes());
        put(bytes, at + 2, self.child.to_be_bytes());
    }
}

/// A page of the map.
pub(super) struct Node(pub Page);

impl Node {
    pub fn level(&self) -> u8 {
        self.0.bytes()[LEVEL]
    }

    fn stored(&self) -> &[[u8; ENTRY]] {
        self.0.bytes()[FIELDS..].as_chunks().0
    }

    pub fn entries(&self) -> impl Iterator<Item = Entry> {
        self.stored().iter().copied().map(Entry::decode)
    }

    pub fn entry(&self, position: usize) -> Entry {
        Entry::decode(self.stored()[position])
    }

    /// How many pages an entry stands for.
    pub fn span(&self) -> u64 {
        (self.stored().len() as u64).saturating_pow(self.level().into())
    }

    /// The position of the entry that stands for a page.
    pub fn position(&self, page: PageNo) -> usize {
        (u64::from(page) / self.span()) as usize % self.stored().len()
    }

    fn covers_as_root(&self, page: PageNo) -> bool {
        u64::from(page) / self.span() < self.stored().len() as u64
    }

    pub fn most_room(&self) -> Option<usize> {
        usize::from(self.stored().iter().fold(0, |most, entry| u16_at(entry, 0).max(most))).checked_sub(1)
    }
}

impl<D: Disk> Pages<D> {
    /// Reads a page of the map. `parent` is the level of the one that leads to it, so every descent ends.
    pub(super) fn map_node(&mut self, number: PageNo, parent: Option<u8>) -> Result<Node, Error> {
        let node = Node(self.read(number)?);
        let is_in_place = parent.is_none_or(|parent| parent.checked_sub(1) == Some(node.level()));
        if node.0.is(Kind::HeapMap) && is_in_place && node.span() <= PageNo::MAX.into() {
            Ok(node)
        } else {
            Err(self.file.corrupt(number, "the map of free space leads to a page that is no part of it"))
        }
    }

    fn new_map_node(&mut self, level: u8) -> Result<PageNo, Error> {
        let number = self.allocate_for_heap()?;
        let page = self.change(number)?;
        page.reset(Kind::HeapMap);
        page.bytes_mut()[LEVEL] = level;
        Ok(number)
    }

    /// The first page of the heap that has room for a record.
    pub(super) fn find_room(&mut self, len: usize) -> Result<Option<PageNo>, Error> {
        let (mut number, mut parent, mut first) = (self.map_root()?, None, 0);
        while number != 0 {
            let node = self.map_node(number, parent)?;
            let Some(position) = node.entries().position(|entry| entry.room >= Some(len)) else { break };
            first += position as u64 * node.span();
            if node.level() == 0 {
                return Ok(Some(first as PageNo));
            }
            (number, parent) = (node.entry(position).child, Some(node.level()));
        }
        if parent.is_some() {
            return Err(self.file.corrupt(number, "the map of free space has less room here than a level above"));
        }
        Ok(None)
    }

    /// Notes the room of a page, or with `None` that it has left the heap.
    pub(super) fn note_room(&mut self, page: PageNo, room: Option<usize>) -> Result<(), Error> {
        let old = self.map_root()?;
        let mut root = if old == 0 { self.new_map_node(0)? } else { old };
        loop {
            let node = self.map_node(root, None)?;
            if node.covers_as_root(page) {
                break;
            }
            let (child, level) = (Entry { room: node.most_room(), child: root }, node.level() + 1);
            root = self.new_map_node(level)?;
            if child.room.is_some() {
                child.write(self.change(root)?, 0);
            } else {
                self.free_from_heap(child.child)?;
            }
        }
        let root = self.update_map(root, None, page, room)?.child;
        if root == old { Ok(()) } else { self.set_map_root(root) }
    }

    /// Notes the room of a page in a node and below it. Returns the entry for the node.
    fn update_map(
        &mut self,
        number: PageNo,
        parent: Option<u8>,
        page: PageNo,
        room: Option<usize>,
    ) -> Result<Entry, Error> {
        let node = self.map_node(number, parent)?;
        let (level, position) = (node.level(), node.position(page));
        let old = node.entry(position);
        // Otherwise the change would copy the page.
        drop(node);
        let new = if level == 0 {
            Entry { room, child: 0 }
        } else {
            let child = if old.child == 0 { self.new_map_node(level - 1)? } else { old.child };
            self.update_map(child, Some(level), page, room)?
        };
        if new != old {
            new.write(self.change(number)?, position);
        }
        let room = self.map_node(number, parent)?.most_room();
        if room.is_none() {
            self.free_from_heap(number)?;
        }
        Ok(Entry { room, child: if room.is_some() { number } else { 0 } })
    }
}
