//! The changes of a file since its last sync, and which of them reach the device.
//!
//! A sector always reaches the device as a whole, in the version that the page cache had right after a write to it. So
//! a sync or a power loss replays the journal on two images. One is the page cache as it was when the journal began.
//! The other is the device, which takes over each touched sector if that sector of that write survives. A change of
//! length survives or not in the same way. The length of the file on the device follows from what survived. If a sector
//! survives and one before it does not, the one before holds zeros or its old bytes.

use super::decisions::{Draws, Topic};
use std::collections::BTreeSet;
use std::ops::Range;

/// A sync releases the buffer of a journal if it is larger than this, in bytes.
const KEEP: usize = 1 << 16;

/// A change that is not durable yet.
#[derive(Debug)]
enum Change {
    /// The written bytes are the next `len` ones in [`Journal::written`].
    Write { offset: usize, len: usize },
    /// The file was cut, or extended with zeros.
    SetLen(usize),
}

/// The unsynced changes of a file, in order.
#[derive(Debug, Default)]
pub(super) struct Journal {
    changes: Vec<Change>,
    /// The data of all writes, one after the other. One buffer needs fewer allocations than one for each write.
    written: Vec<u8>,
}

/// What the device holds of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Image {
    pub(super) bytes: Vec<u8>,
    /// The unreadable sectors.
    pub(super) lost: BTreeSet<usize>,
}

/// What a power loss has destroyed of a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Loss {
    /// Lost sectors of writes, and lost changes of length.
    pub(super) pieces: u64,
    /// Writes of which some sectors survived and others did not.
    pub(super) torn: u64,
}

/// How a power loss chooses what survives.
#[derive(Clone, Copy)]
pub(super) struct Survival {
    pub(super) draws: Draws,
    /// The probability that a piece survives, in parts per million.
    pub(super) keep_ppm: u32,
    /// If true, each sector of a write is a piece of its own. If false, each write is one piece.
    pub(super) tear: bool,
}

impl Journal {
    pub(super) fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    pub(super) fn write(&mut self, offset: usize, data: &[u8]) {
        self.changes.push(Change::Write { offset, len: data.len() });
        self.written.extend_from_slice(data);
    }

    pub(super) fn set_len(&mut self, len: usize) {
        self.changes.push(Change::SetLen(len));
    }

    pub(super) fn clear(&mut self) {
        self.changes.clear();
        self.written.clear();
        if self.written.capacity() > KEEP {
            self.written = Vec::new();
        }
    }

    /// The number of sectors of writes, and of changes of length.
    pub(super) fn pieces(&self, sector: usize) -> u64 {
        let pieces = self.changes.iter().map(|change| match *change {
            Change::Write { offset, len } => sectors(sector, offset..offset + len).len() as u64,
            Change::SetLen(_) => 1,
        });
        pieces.sum()
    }

    /// Whether a change writes to a sector or cuts off a part of it.
    pub(super) fn touches(&self, sector: usize, place: usize) -> bool {
        self.changes.iter().any(|change| match *change {
            Change::Write { offset, len } => sectors(sector, offset..offset + len).contains(&place),
            Change::SetLen(len) => len < (place + 1) * sector,
        })
    }

    /// Applies all changes to both images. `cache` is the page cache as it was when the journal began.
    pub(super) fn land(&self, sector: usize, cache: &mut Vec<u8>, device: &mut Image) {
        self.replay(sector, cache, device, |_, _| true);
    }

    /// Applies the changes that survive a power loss to the device. `cache` is the page cache as it was when the
    /// journal began.
    pub(super) fn survive(&self, sector: usize, mut cache: Vec<u8>, device: &mut Image, by: Survival) -> Loss {
        let Survival { draws, keep_ppm, tear } = by;
        let survives = |change: usize| draws.chance(Topic::Change, change as u64, keep_ppm);
        let whole = if tear { None } else { Some(self.surviving_writes(sector, survives)) };
        self.replay(sector, &mut cache, device, |change, piece| match (piece, &whole) {
            (None, _) => survives(change),
            (Some(_), Some(whole)) => whole[change],
            // One number names the change and the sector, because a file has fewer than 2^32 sectors.
            (Some(piece), None) => draws.chance(Topic::Sector, (change as u64) << 32 | piece as u64, keep_ppm),
        })
    }

    /// Applies all changes to the page cache, and those that survive to the device. `survives` gets the index of the
    /// change and, for a write, the sector.
    pub(super) fn replay(
        &self,
        sector: usize,
        cache: &mut Vec<u8>,
        device: &mut Image,
        survives: impl Fn(usize, Option<usize>) -> bool,
    ) -> Loss {
        let mut loss = Loss::default();
        let mut unread = self.written.as_slice();
        for (i, change) in self.changes.iter().enumerate() {
            match *change {
                Change::Write { offset, len } => {
                    let (data, rest) = unread.split_at(len);
                    unread = rest;
                    // The page cache takes each change, because a later sector that survives also contains the writes
                    // before it.
                    overwrite(cache, offset, data);
                    let (mut kept, mut lost) = (0, 0);
                    for place in sectors(sector, offset..offset + len) {
                        if survives(i, Some(place)) {
                            copy_sector(sector, cache, &mut device.bytes, place);
                            // Writing a whole sector makes it readable again.
                            device.lost.remove(&place);
                            kept += 1;
                        } else {
                            lost += 1;
                        }
                    }
                    loss.pieces += lost;
                    loss.torn += u64::from(kept > 0 && lost > 0);
                }
                Change::SetLen(len) => {
                    cache.resize(len, 0);
                    if survives(i, None) {
                        device.bytes.resize(len, 0);
                        device.lost.retain(|place| place * sector < len);
                    } else {
                        loss.pieces += 1;
                    }
                }
            }
        }
        loss
    }

    /// Chooses which writes survive if each is atomic, by index. A sector reaches the device with everything that was
    /// written to it before. So if a write survives, the earlier writes with which it shares a sector survive too. Of a
    /// log that only appends, a prefix survives.
    fn surviving_writes(&self, sector: usize, survives: impl Fn(usize) -> bool) -> Vec<bool> {
        let mut chosen = vec![false; self.changes.len()];
        let mut taken = BTreeSet::new();
        // Backwards, because each write decides about those before it.
        for (i, change) in self.changes.iter().enumerate().rev() {
            if let Change::Write { offset, len } = *change {
                let mut touched = sectors(sector, offset..offset + len);
                chosen[i] = touched.clone().any(|place| taken.contains(&place)) || survives(i);
                if chosen[i] {
                    taken.extend(touched.by_ref());
                }
            }
        }
        chosen
    }
}

/// The sectors that a range of bytes touches.
pub(super) fn sectors(sector: usize, bytes: Range<usize>) -> Range<usize> {
    assert!(sector.is_power_of_two());
    // Each operation comes here several times, and a shift is much faster than a division.
    let bits = sector.trailing_zeros();
    if bytes.is_empty() { 0..0 } else { bytes.start >> bits..((bytes.end - 1) >> bits) + 1 }
}

pub(super) fn overwrite(image: &mut Vec<u8>, offset: usize, data: &[u8]) {
    // An append is the usual case. It need not fill the new space with zeros first.
    if offset == image.len() {
        image.extend_from_slice(data);
        return;
    }
    let end = offset + data.len();
    if image.len() < end {
        image.resize(end, 0);
    }
    image[offset..end].copy_from_slice(data);
}

/// Copies a sector, which must exist in `from`. Extends `to` if it is too short.
fn copy_sector(sector: usize, from: &[u8], to: &mut Vec<u8>, place: usize) {
    let start = place * sector;
    let data = &from[start..from.len().min(start + sector)];
    if to.len() < start + data.len() {
        to.resize(start + data.len(), 0);
    }
    let end = to.len().min(start + sector);
    to[start..start + data.len()].copy_from_slice(data);
    // In the page cache, there are zeros behind the end of the file.
    to[start + data.len()..end].fill(0);
}
