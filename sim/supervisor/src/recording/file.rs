//! One file of a recording: what the page cache shows, what the device holds, and the updates that are on their way.
//!
//! A sector reaches the device as a whole, in a version that the page cache has had. The length travels apart from the data, so
//! an append of the sectors `xy` can leave nothing, `x`, `xy`, `0y`, or the *zero tails* `x0` and `00`.

use std::ops::Range;

use sim_hardware::disk::SECTOR;

use super::{Piece, Pieces, ZeroTails};
use crate::contents::Contents;

#[derive(Default)]
pub struct File {
    pub cache: Contents,
    device: Contents,
    /// With their events, in order.
    unsynced: Vec<(usize, Update)>,
}

enum Update {
    /// The sectors that a write has touched. The last one is short if the file ended there.
    Sectors {
        offset: usize,
        bytes: Vec<u8>,
    },
    /// A write has made the file so long.
    Append {
        len: usize,
    },
    Resize {
        len: usize,
        grows: bool,
    },
}

/// Writes whole sectors. In the page cache, zeros followed the end of the file.
fn land(device: &mut Contents, offset: usize, bytes: &[u8]) {
    let end = offset + bytes.len();
    device.write(offset, bytes);
    device.write(end, &[0; SECTOR][..end.next_multiple_of(SECTOR).min(device.len).saturating_sub(end)]);
}

fn whole_sectors(bytes: &Range<usize>) -> Range<usize> {
    bytes.start / SECTOR * SECTOR..bytes.end.div_ceil(SECTOR).saturating_mul(SECTOR)
}

impl File {
    pub fn write(&mut self, event: usize, offset: usize, data: &[u8], zero_tails: ZeroTails) {
        let end = offset + data.len();
        if end > self.cache.len && zero_tails == ZeroTails::On {
            self.unsynced.push((event, Update::Append { len: end }));
        }
        self.cache.write(offset, data);
        let touched = whole_sectors(&(offset..end));
        self.unsynced.push((event, Update::Sectors { offset: touched.start, bytes: self.cache.get(touched) }));
    }

    pub fn set_len(&mut self, event: usize, len: usize) {
        self.unsynced.push((event, Update::Resize { len, grows: len > self.cache.len }));
        self.cache.set_len(len);
    }

    /// Saves what the events before `began` have written within a range, and the length that it takes to read that.
    pub fn sync(&mut self, began: usize, range: &Range<usize>) {
        let range = whole_sectors(range);
        for (event, update) in std::mem::take(&mut self.unsynced) {
            match update {
                _ if event >= began => self.unsynced.push((event, update)),
                Update::Sectors { offset, bytes } if offset < range.end && range.start < offset + bytes.len() => {
                    let (start, end) = (range.start.saturating_sub(offset), bytes.len().min(range.end - offset));
                    land(&mut self.device, offset + start, &bytes[start..end]);
                    for rest in [0..start, end..bytes.len()].into_iter().filter(|rest| !rest.is_empty()) {
                        let sectors = Update::Sectors { offset: offset + rest.start, bytes: bytes[rest].to_vec() };
                        self.unsynced.push((event, sectors));
                    }
                }
                Update::Append { len } if len <= range.end => self.device.set_len(len.max(self.device.len)),
                Update::Resize { len, .. } => {
                    self.device.set_len(len);
                    self.cut_unsynced(len);
                }
                Update::Sectors { .. } | Update::Append { .. } => self.unsynced.push((event, update)),
            }
        }
    }

    /// Once a length is durable, no earlier update changes it or brings back what it has cut off.
    fn cut_unsynced(&mut self, len: usize) {
        self.unsynced.retain_mut(|(_, update)| {
            let Update::Sectors { offset, bytes } = update else { return false };
            bytes.truncate(len.saturating_sub(*offset));
            !bytes.is_empty()
        });
    }

    /// Lets the sectors of these events count as written, although they are not. The length is in no page, and stays.
    pub fn drop_pages(&mut self, is_dropped: impl Fn(usize) -> bool) {
        self.unsynced.retain(|(event, update)| !(matches!(update, Update::Sectors { .. }) && is_dropped(*event)));
    }

    pub fn add_unsynced(&self, pieces: &mut Pieces) {
        for &(event, ref update) in &self.unsynced {
            if let Update::Sectors { offset, bytes } = update {
                let sectors = offset / SECTOR..(offset + bytes.len()).div_ceil(SECTOR);
                pieces.extend(sectors.map(|sector| Piece { event, sector: Some(sector) }));
            } else {
                pieces.insert(Piece { event, sector: None });
            }
        }
    }

    pub fn image(&self, lost: &Pieces) -> Contents {
        let mut image = self.device.clone();
        // A write into a file that was made longer does not change the length again, so it is lost together with that change.
        let mut lost_len = 0;
        for &(event, ref update) in &self.unsynced {
            let survives = |sector| !lost.contains(&Piece { event, sector });
            match *update {
                Update::Sectors { offset, ref bytes } => {
                    for (sector, start) in bytes.chunks(SECTOR).zip((offset..).step_by(SECTOR)) {
                        let end = start + sector.len();
                        let end = if end <= lost_len { end.min(image.len) } else { end };
                        if start < end && survives(Some(start / SECTOR)) {
                            land(&mut image, start, &sector[..end - start]);
                        }
                    }
                }
                Update::Append { len } if survives(None) => image.set_len(len.max(image.len)),
                Update::Resize { len, .. } if survives(None) => {
                    image.set_len(len);
                    lost_len = 0;
                }
                Update::Resize { len, grows: true } => lost_len = len,
                Update::Append { .. } | Update::Resize { .. } => {}
            }
        }
        image
    }
}
