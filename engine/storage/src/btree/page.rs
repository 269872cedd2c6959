//! A page: a piece of the data file with a fixed size, which is read, written and checked as a whole.
//!
//! ```text
//! page    lsn u64 | number u32 | crc u32 | kind u8 | the rest depends on the kind
//! ```
//!
//! The checksum also covers the generation of the file, which is not stored here, and the page's number. So a page that
//! the disk wrote to another place, or that is left over from an older file, does not pass for one of this place.
//!
//! Clones of a page share their memory until one of them changes. So whoever reads a page keeps it as it was, whatever
//! happens to it in the pool.

use std::sync::Arc;

use rustc_hash::FxBuildHasher;

use super::file::MAX_PAGE;

/// The position of a page in the data file, in pages.
pub(super) type PageNo = u32;

/// A position in the log. The one of a page is that of the last record which changed it.
pub(super) type Lsn = u64;

const NUMBER: usize = 8;
const CRC: usize = 12;
const KIND: usize = 16;
/// The length of what pages of all kinds begin with, without the kind. It changes with each write, so the log leaves it
/// out.
pub(super) const HEADER: usize = 16;
/// Where the fields of the kinds begin.
pub(super) const FIELDS: usize = 24;

/// What a page is for. 0 stands for nothing yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Kind {
    /// The counters of the store, see [`super::meta`].
    Meta = 1,
    /// Free, with the number of the next free page.
    Free = 2,
    /// A node of the tree, see [`super::node`].
    Node = 3,
    /// A part of a long pair, see [`super::chain`].
    Chain = 4,
    /// The versions of other pages, see [`super::versions`].
    Versions = 5,
    /// Records, see [`super::heap`].
    Heap = 6,
    /// A part of the heap's map of free space.
    HeapMap = 7,
    /// The parts of the hash index, see [`super::hash`].
    HashHeader = 16,
    HashDirectory = 17,
    HashBucket = 18,
    HashOverflow = 19,
}

/// A map by page. It has no order, so it serves for lookups only.
pub(super) type PageMap<V> = hashbrown::HashMap<PageNo, V, FxBuildHasher>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Page(Arc<[u8]>);

impl Page {
    /// A page of zeros.
    pub fn new(size: usize) -> Self {
        Self(zeros(size).into())
    }

    pub fn of(bytes: &[u8]) -> Self {
        Self(bytes.into())
    }

    #[inline]
    pub fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// The bytes, for a disk that writes them later.
    pub fn shared(&self) -> Arc<[u8]> {
        Arc::clone(&self.0)
    }

    /// The bytes, to change them. Copies the page first if it is shared.
    #[inline]
    pub fn bytes_mut(&mut self) -> &mut [u8] {
        Arc::make_mut(&mut self.0)
    }

    #[inline]
    pub fn size(&self) -> usize {
        self.0.len()
    }

    #[inline]
    pub fn lsn(&self) -> Lsn {
        u64_at(&self.0, 0)
    }

    pub fn set_lsn(&mut self, lsn: Lsn) {
        put(self.bytes_mut(), 0, lsn.to_be_bytes());
    }

    #[inline]
    pub fn is(&self, kind: Kind) -> bool {
        self.0[KIND] == kind as u8
    }

    /// Empties the page, except for its header, and gives it a kind.
    pub fn reset(&mut self, kind: Kind) {
        let bytes = self.bytes_mut();
        bytes[HEADER..].fill(0);
        bytes[KIND] = kind as u8;
    }

    /// Completes the header for a write.
    pub fn seal(&mut self, generation: u64, number: PageNo) {
        let bytes = self.bytes_mut();
        put(bytes, NUMBER, number.to_be_bytes());
        let crc = checksum(bytes, generation);
        put(bytes, CRC, crc.to_be_bytes());
    }

    /// Whether this is the page that was written with this number.
    pub fn is_sealed(&self, generation: u64, number: PageNo) -> bool {
        u32_at(&self.0, NUMBER) == number && u32_at(&self.0, CRC) == checksum(&self.0, generation)
    }
}

/// The bytes of an empty page.
pub(super) fn zeros(size: usize) -> &'static [u8] {
    static ZEROS: [u8; MAX_PAGE] = [0; MAX_PAGE];
    &ZEROS[..size]
}

fn checksum(bytes: &[u8], generation: u64) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&generation.to_be_bytes());
    hasher.update(&bytes[..CRC]);
    hasher.update(&bytes[HEADER..]);
    hasher.finalize()
}

#[inline]
pub(super) fn u16_at(bytes: &[u8], at: usize) -> u16 {
    u16::from_be_bytes(bytes[at..at + 2].try_into().expect("two bytes"))
}

#[inline]
pub(super) fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_be_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

#[inline]
pub(super) fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_be_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

#[inline]
pub(super) fn put<const N: usize>(bytes: &mut [u8], at: usize, value: [u8; N]) {
    bytes[at..at + N].copy_from_slice(&value);
}
