//! The bytes of a file, as data.
//!
//! Databases preallocate large logs and map sparse files of many gigabytes. So only the pages with something else than zeros take
//! memory and time, and a copy shares its pages until it changes them.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use nix::errno::Errno;
use nix::unistd::{Whence, lseek};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use sim_hardware::disk::SECTOR;

pub const PAGE: usize = 4096;

static ZEROS: [u8; PAGE] = [0; PAGE];

/// How many bytes of a real file are read at once.
const CHUNK: usize = 16 * PAGE;

/// Bytes with their offsets, in ascending order.
pub type Extents = Vec<(usize, Vec<u8>)>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Contents {
    /// By their numbers. None is all zeros, and only zeros follow the end, so equal files have equal pages.
    pages: BTreeMap<usize, Arc<ByteBuf>>,
    pub len: usize,
}

/// The parts of a range of a real file that are no holes. This moves the position of the file.
pub fn data_ranges(file: &File, mut rest: Range<usize>) -> io::Result<Vec<Range<usize>>> {
    let mut ranges = Vec::new();
    while !rest.is_empty() {
        let start = match lseek(file, rest.start as i64, Whence::SeekData) {
            Err(Errno::ENXIO) => break,
            start => start?,
        };
        rest.start = rest.end.min(lseek(file, start, Whence::SeekHole)? as usize);
        ranges.push(start as usize..rest.start);
    }
    ranges.retain(|range| !range.is_empty());
    Ok(ranges)
}

fn append(extents: &mut Extents, offset: usize, bytes: &[u8]) {
    match extents.last_mut() {
        Some((start, last)) if *start + last.len() == offset => last.extend_from_slice(bytes),
        _ => extents.push((offset, bytes.to_vec())),
    }
}

impl Contents {
    pub fn read(file: &File) -> io::Result<Self> {
        let mut contents = Self { pages: BTreeMap::new(), len: file.metadata()?.len() as usize };
        let mut buffer = vec![0; CHUNK.min(contents.len)];
        for range in data_ranges(file, 0..contents.len)? {
            for offset in range.clone().step_by(CHUNK) {
                let chunk = &mut buffer[..CHUNK.min(range.end - offset)];
                file.read_exact_at(chunk, offset as u64)?;
                contents.write(offset, chunk);
            }
        }
        Ok(contents)
    }

    /// Fills an empty file.
    pub fn save(&self, file: &File) -> io::Result<()> {
        self.extents().iter().try_for_each(|(offset, bytes)| file.write_all_at(bytes, *offset as u64))?;
        file.set_len(self.len as u64)
    }

    pub fn page_count(&self) -> usize {
        self.pages.len()
    }

    /// The last page ends with the file.
    fn page(&self, number: usize) -> &[u8] {
        let whole = self.pages.get(&number).map_or(&ZEROS[..], |page| page.as_slice());
        &whole[..PAGE.min(self.len.saturating_sub(number * PAGE))]
    }

    /// The bytes of a range, as far as the file has them.
    pub fn get(&self, range: Range<usize>) -> Vec<u8> {
        let (mut bytes, mut offset) = (Vec::with_capacity(range.len()), range.start);
        while offset < range.end.min(self.len) {
            let rest = &self.page(offset / PAGE)[offset % PAGE..];
            bytes.extend_from_slice(&rest[..rest.len().min(range.end - offset)]);
            offset += rest.len();
        }
        bytes
    }

    pub fn write(&mut self, mut offset: usize, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let (part, rest) = bytes.split_at(bytes.len().min(PAGE - offset % PAGE));
            let page = self.pages.entry(offset / PAGE).or_insert_with(|| Arc::new(ZEROS.to_vec().into()));
            Arc::make_mut(page)[offset % PAGE..][..part.len()].copy_from_slice(part);
            if page.as_slice() == ZEROS {
                self.pages.remove(&(offset / PAGE));
            }
            (offset, bytes) = (offset + part.len(), rest);
            self.len = self.len.max(offset);
        }
    }

    pub fn set_len(&mut self, len: usize) {
        if len < self.len {
            self.write(len, &ZEROS[len % PAGE..]);
            self.pages.split_off(&len.div_ceil(PAGE));
        }
        self.len = len;
    }

    /// All but the holes.
    pub fn extents(&self) -> Extents {
        let mut extents = Extents::new();
        for &number in self.pages.keys() {
            append(&mut extents, number * PAGE, self.page(number));
        }
        extents
    }

    /// The sectors that differ from those of an older version with the same length.
    pub fn changes_since(&self, old: &Self) -> Extents {
        let cleared = old.pages.keys().filter(|number| !self.pages.contains_key(number));
        let written = self.pages.keys().filter(|number| self.page(**number) != old.page(**number));
        let mut changed: Vec<usize> = cleared.chain(written).copied().collect();
        changed.sort_unstable();
        let mut extents = Extents::new();
        for number in changed {
            let sectors = self.page(number).chunks(SECTOR).zip(old.page(number).chunks(SECTOR));
            for (nth, (new, _)) in sectors.enumerate().filter(|(_, (new, old))| new != old) {
                append(&mut extents, number * PAGE + nth * SECTOR, new);
            }
        }
        extents
    }
}

#[cfg(test)]
mod tests {
    use sim_hardware::draw::{Dice, below};

    use super::*;

    #[test]
    fn contents_act_like_a_real_file() {
        let (file, mut contents, mut dice) = (tempfile::tempfile().unwrap(), Contents::default(), Dice::of([0; 4]));
        let mut draw = |bound| below(&mut dice, bound) as usize;
        for _ in 0..300 {
            let (offset, bytes) = (1024 * draw(20) + draw(2), vec![draw(3) as u8; 1024 * draw(9) + draw(2)]);
            let mut old = contents.clone();
            if draw(4) == 0 {
                file.set_len(offset as u64).unwrap();
                contents.set_len(offset);
            } else {
                file.write_all_at(&bytes, offset as u64).unwrap();
                contents.write(offset, &bytes);
                assert_eq!(contents.get(offset..offset + bytes.len()), bytes);
            }
            assert_eq!(Contents::read(&file).unwrap(), contents);
            old.set_len(contents.len);
            for (offset, bytes) in contents.changes_since(&old) {
                old.write(offset, &bytes);
            }
            assert_eq!(old, contents);
        }
    }
}
