//! Checks that each record has exactly one owner, and that the map and the counters agree with the pages.

use std::collections::BTreeMap;

use super::{HeapUse, RecordId};
use crate::Error;
use crate::btree::meta::META;
use crate::btree::page::PageNo;
use crate::btree::pages::Pages;
use engine_base::disk::Disk;

/// The slots that the leaves lead to, by page.
#[derive(Default)]
pub(in crate::btree) struct Owners(BTreeMap<PageNo, Vec<u16>>);

impl Owners {
    pub fn add(&mut self, id: RecordId) {
        self.0.entry(id.page).or_default().push(id.slot);
    }

    /// Reads the whole heap, after all owners were added. Returns its pages.
    pub fn check<D: Disk>(self, pages: &mut Pages<D>) -> Result<Vec<PageNo>, Error> {
        let counted = pages.heap_use()?;
        let mut walk = Walk { pages, owners: self, numbers: Vec::new(), bytes: 0 };
        if !counted.is_empty() {
            let root = walk.pages.map_root()?;
            walk.map(root, None, 0)?;
        }
        let Walk { pages, owners, numbers, bytes } = walk;
        if let Some(&number) = owners.0.keys().next() {
            return Err(pages.file.corrupt(number, "the map of free space lacks this page of the heap"));
        }
        let found = HeapUse { pages: numbers.len() as u32, bytes };
        if found != counted {
            let text = |heap: HeapUse| format!("{} pages with {} bytes", heap.pages, heap.bytes);
            let reason = format!("it counts {} in the heap, but there are {}", text(counted), text(found));
            return Err(pages.file.corrupt(META, &reason));
        }
        Ok(numbers)
    }
}

struct Walk<'a, D: Disk> {
    pages: &'a mut Pages<D>,
    /// Those of the pages that the walk has not come to.
    owners: Owners,
    numbers: Vec<PageNo>,
    bytes: u64,
}

impl<D: Disk> Walk<'_, D> {
    /// Visits a node of the map that stands for the pages from `first` on. Returns their most room.
    fn map(&mut self, number: PageNo, parent: Option<u8>, first: u64) -> Result<usize, Error> {
        let node = self.pages.map_node(number, parent)?;
        self.numbers.push(number);
        for (position, entry) in node.entries().enumerate() {
            let Some(noted) = entry.room else { continue };
            let first = first + position as u64 * node.span();
            let room = if node.level() == 0 {
                self.page(first as PageNo)?
            } else {
                self.map(entry.child, Some(node.level()), first)?
            };
            if room != noted {
                let reason = format!("the map of free space has {noted} bytes for page {first}, and not {room}");
                return Err(self.pages.file.corrupt(number, &reason));
            }
        }
        node.most_room().ok_or_else(|| self.pages.file.corrupt(number, "this page of the map of free space is empty"))
    }

    /// Visits a page with records. Returns its room.
    fn page(&mut self, number: PageNo) -> Result<usize, Error> {
        let page = self.pages.heap_page(number)?;
        let mut owned = self.owners.0.remove(&number).unwrap_or_default();
        owned.sort_unstable();
        let slots: Vec<u16> = page.heap_records().map(|(slot, _)| slot).collect();
        if slots != owned || slots.is_empty() {
            let reason = format!("the page has the records {slots:?}, but the leaves lead to {owned:?}");
            return Err(self.pages.file.corrupt(number, &reason));
        }
        self.numbers.push(number);
        self.bytes += page.heap_bytes() as u64;
        Ok(page.room())
    }
}
