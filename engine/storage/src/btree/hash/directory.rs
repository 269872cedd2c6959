//! The header and the directory, which lead from a hash to its bucket.
//!
//! ```text
//! header       header | kind u8 | global depth u8 | filled u8 | - | length of the key u16 | - | buckets u32 | deepest buckets u32
//!              | overflow pages u32 | the key at which filling goes on, in an eighth of the page | directory pages u32 ...
//! directory    header | kind u8 | - | buckets u32 ...
//! ```
//!
//! The directory is one array of slots, which is cut into pages. With pages of 4 KiB, the header has room for 2^19 slots.

use super::lookup::Lookup as _;
use crate::Error;
use crate::btree::log::Format;
use crate::btree::node::stored;
use crate::btree::page::{FIELDS, Kind, Page, PageNo, put, u16_at, u32_at};
use crate::btree::pages::Pages;
use engine_base::disk::Disk;

const DEPTH: usize = 17;
const FILLED: usize = 18;
const KEY_LEN: usize = 20;
const KEY: usize = FIELDS + 12;
const SLOT: usize = size_of::<PageNo>();

knob! {
    /// The directory doubles up to this depth, if the header has room for it.
    MAX_DEPTH = "btree.hash_depth", 31, at least 1
}

/// What the header counts.
#[derive(Clone, Copy)]
pub(super) enum Counter {
    Buckets,
    /// The buckets whose local depth is the global one. Without any, the directory can halve.
    Deepest,
    Overflow,
}

impl Counter {
    fn place(self) -> usize {
        FIELDS + size_of::<u32>() * self as usize
    }
}

fn slots_per_page(page_size: usize) -> usize {
    (page_size - FIELDS) / SLOT
}

/// Where the header has the number of a directory page.
fn directory_place(page_size: usize, index: usize) -> usize {
    KEY + stored(page_size) + index * SLOT
}

impl Page {
    pub(super) fn global_depth(&self) -> u8 {
        self.bytes()[DEPTH]
    }

    pub(super) fn slots(&self) -> usize {
        1 << self.global_depth()
    }

    pub(super) fn slot_of(&self, hash: u64) -> usize {
        hash as usize % self.slots()
    }

    /// The greatest depth for which the header has room.
    fn possible_depth(&self) -> u8 {
        let pages = (self.size() - directory_place(self.size(), 0)) / SLOT;
        (pages * slots_per_page(self.size())).ilog2() as u8
    }

    pub(super) fn can_double(&self) -> bool {
        self.global_depth() < self.possible_depth() && usize::from(self.global_depth()) < MAX_DEPTH.get()
    }

    pub(super) fn is_sound_header(&self) -> bool {
        self.global_depth() <= self.possible_depth()
            && usize::from(u16_at(self.bytes(), KEY_LEN)) <= stored(self.size())
    }

    pub(super) fn counter(&self, counter: Counter) -> u32 {
        u32_at(self.bytes(), counter.place())
    }

    pub(super) fn directory_pages(&self) -> impl ExactSizeIterator<Item = PageNo> {
        (0..self.slots().div_ceil(slots_per_page(self.size()))).map(|index| self.directory_page(index))
    }

    fn directory_page(&self, index: usize) -> PageNo {
        u32_at(self.bytes(), directory_place(self.size(), index))
    }

    pub(super) fn set_directory_page(&mut self, index: usize, number: PageNo) {
        let at = directory_place(self.size(), index);
        put(self.bytes_mut(), at, number.to_be_bytes());
    }

    /// The directory page with a slot, and the slot's place there.
    pub(super) fn place_of_slot(&self, slot: usize) -> (PageNo, usize) {
        let slots = slots_per_page(self.size());
        (self.directory_page(slot / slots), FIELDS + slot % slots * SLOT)
    }

    pub(super) fn is_filled(&self) -> bool {
        self.bytes()[FILLED] != 0
    }

    /// The key at which filling goes on.
    pub(super) fn fill_from(&self) -> &[u8] {
        &self.bytes()[KEY..KEY + usize::from(u16_at(self.bytes(), KEY_LEN))]
    }

    /// `None` says that the index is filled.
    pub(super) fn set_fill_from(&mut self, key: Option<&[u8]>) {
        let bytes = self.bytes_mut();
        bytes[FILLED] = u8::from(key.is_none());
        let key = key.unwrap_or_default();
        put(bytes, KEY_LEN, (key.len() as u16).to_be_bytes());
        bytes[KEY..KEY + key.len()].copy_from_slice(key);
    }
}

impl<D: Disk> Pages<D> {
    /// Creates an index with one empty bucket. It has yet to be filled.
    pub(super) fn create_hash(&mut self) -> Result<(), Error> {
        assert_eq!(self.log.format(), Format::Extended, "an older program would let the index go stale");
        let header = self.allocate()?;
        self.change(header)?.reset(Kind::HashHeader);
        self.set_hash_header(header)?;
        let bucket = self.allocate()?;
        self.change(bucket)?.pack_bucket(0, []);
        self.add_to(Counter::Buckets, 1)?;
        self.store_directory(Vec::new(), &[bucket])
    }

    pub(super) fn header(&mut self) -> Result<Page, Error> {
        self.read_hash_page(self.hash_header, Kind::HashHeader)
    }

    pub(super) fn add_to(&mut self, counter: Counter, amount: i32) -> Result<(), Error> {
        if amount != 0 {
            let Some(count) = self.header()?.counter(counter).checked_add_signed(amount) else {
                return Err(self.file.corrupt(self.hash_header, "a counter of the hash index is wrong"));
            };
            put(self.change(self.hash_header)?.bytes_mut(), counter.place(), count.to_be_bytes());
        }
        Ok(())
    }

    /// Lets all slots lead to a bucket that share their last `depth` bits with `slot`.
    pub(super) fn lead_to(&mut self, bucket: PageNo, slot: usize, depth: u8) -> Result<(), Error> {
        let (header, step) = (self.header()?, 1 << depth);
        for slot in (slot % step..header.slots()).step_by(step) {
            let (directory, at) = header.place_of_slot(slot);
            put(self.change(directory)?.bytes_mut(), at, bucket.to_be_bytes());
        }
        Ok(())
    }

    /// The bucket of each slot.
    pub(super) fn load_directory(&mut self, header: &Page) -> Result<Vec<PageNo>, Error> {
        let mut slots = Vec::new();
        for number in header.directory_pages() {
            let page = self.read_hash_page(number, Kind::HashDirectory)?;
            slots.extend(page.bytes()[FIELDS..].chunks_exact(SLOT).map(|slot| u32_at(slot, 0)));
        }
        slots.truncate(header.slots());
        Ok(slots)
    }

    /// Replaces the directory that is in these pages.
    fn store_directory(&mut self, mut pages: Vec<PageNo>, slots: &[PageNo]) -> Result<(), Error> {
        let parts = slots.chunks(slots_per_page(self.page_size()));
        self.resize_pages(&mut pages, parts.len())?;
        for (&number, part) in pages.iter().zip(parts) {
            let page = self.change(number)?;
            page.reset(Kind::HashDirectory);
            for (place, bucket) in page.bytes_mut()[FIELDS..].chunks_exact_mut(SLOT).zip(part) {
                put(place, 0, bucket.to_be_bytes());
            }
        }
        let header = self.change(self.hash_header)?;
        header.bytes_mut()[DEPTH] = slots.len().ilog2() as u8;
        put(header.bytes_mut(), Counter::Deepest.place(), deepest(slots).to_be_bytes());
        pages.iter().enumerate().for_each(|(index, &number)| header.set_directory_page(index, number));
        Ok(())
    }

    pub(super) fn double_directory(&mut self) -> Result<(), Error> {
        let header = self.header()?;
        let slots = self.load_directory(&header)?.repeat(2);
        self.store_directory(header.directory_pages().collect(), &slots)
    }

    /// Halves the directory if no bucket needs its last bit.
    pub(super) fn halve_directory(&mut self) -> Result<(), Error> {
        let header = self.header()?;
        if header.counter(Counter::Deepest) > 0 {
            return Ok(());
        }
        let slots = self.load_directory(&header)?;
        if deepest(&slots) > 0 {
            return Err(self.file.corrupt(self.hash_header, "a counter of the hash index is wrong"));
        }
        self.store_directory(header.directory_pages().collect(), &slots[..slots.len() / 2])
    }
}

/// The number of buckets that have only one slot.
pub(super) fn deepest(slots: &[PageNo]) -> u32 {
    let (low, high) = slots.split_at(slots.len() / 2);
    if low.is_empty() { 1 } else { 2 * low.iter().zip(high).filter(|(low, high)| low != high).count() as u32 }
}
