//! The changes of one file that its disk does not have yet.

use std::collections::BTreeMap;
use std::ops::Range;

/// What a file holds in memory on top of what it holds on the disk.
pub(super) struct Shadow {
    pub len: u64,
    /// The bytes on the disk count up to here. The rest was cut off, or never written.
    pub on_disk: u64,
    /// The written bytes by their offsets. No two overlap.
    extents: BTreeMap<u64, Vec<u8>>,
}

impl Shadow {
    /// No changes, for a file of this length.
    pub fn new(len: u64) -> Self {
        Self { len, on_disk: len, extents: BTreeMap::new() }
    }

    pub fn write(&mut self, data: &[u8], offset: u64) {
        if !data.is_empty() {
            let end = offset + data.len() as u64;
            self.erase(offset..end);
            self.extents.insert(offset, data.to_vec());
            self.len = self.len.max(end);
        }
    }

    pub fn set_len(&mut self, len: u64) {
        self.erase(len..u64::MAX);
        self.len = len;
        self.on_disk = self.on_disk.min(len);
    }

    /// Lays the written bytes over `buf`, which was read at `offset`.
    pub fn patch(&self, buf: &mut [u8], offset: u64) {
        let end = offset + buf.len() as u64;
        for (&start, bytes) in self.extents.range(..end).rev() {
            let (from, to) = (start.max(offset), end.min(start + bytes.len() as u64));
            if to <= offset {
                break;
            }
            let source = &bytes[(from - start) as usize..(to - start) as usize];
            buf[(from - offset) as usize..(to - offset) as usize].copy_from_slice(source);
        }
    }

    fn erase(&mut self, range: Range<u64>) {
        self.split_at(range.start);
        self.split_at(range.end);
        self.extents.extract_if(range, |_, _| true).for_each(drop);
    }

    /// Makes sure that no extent reaches across an offset.
    fn split_at(&mut self, offset: u64) {
        if let Some((&start, bytes)) = self.extents.range_mut(..offset).next_back()
            && offset - start < bytes.len() as u64
        {
            let rest = bytes.split_off((offset - start) as usize);
            self.extents.insert(offset, rest);
        }
    }
}
