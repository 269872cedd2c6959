//! The contents of one file: what the page cache shows, what is durable, and the changes in between.
//!
//! The page cache is one vector. Usually there is no second copy for the durable data, because they can be rebuilt:
//! before a durable sector is first overwritten or cut off, its bytes are saved. Bytes past the durable length need no
//! saving, so a log that only appends saves nothing. A journal also has every change since the last sync. So a power
//! loss can choose among *all* states that a sector was in, not only the oldest and the newest.
//!
//! Sometimes the page cache and the device differ in something that is not in the journal: pages that a failed sync has
//! dropped, damage to a sector of which the page cache has a newer version, or an unreadable sector. Then both are kept
//! in full, together with the page cache as it was when the journal began, and a sync replays the journal. As soon as
//! they are equal again, the second copy is dropped.

use super::journal::{Image, Journal, Loss, Survival, overwrite, sectors};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::rc::Rc;

/// So many of the last writes of a file can turn out to be lost.
const RECENT_WRITES: usize = 32;

#[derive(Debug)]
pub(super) struct Contents {
    /// The size of a sector in bytes.
    sector: usize,
    /// The bytes in the page cache, which is what reads return.
    cached: Vec<u8>,
    /// The changes since the last sync.
    journal: Journal,
    durable: Durable,
    /// Whether the file has a name. If not, it takes no space, and its unsynced changes do not count.
    pub(super) named: bool,
    /// `None` if no write is remembered.
    remembered: Option<Box<Remembered>>,
    /// The length at the last sync.
    synced: usize,
    /// See [`Contents::sealed`].
    sealed: usize,
}

/// What the device holds.
#[derive(Debug)]
enum Durable {
    /// The same as the page cache at the last sync.
    Followed {
        len: usize,
        /// By sector: the durable bytes of the sectors that have changed in the page cache since. The last one can be
        /// short.
        saved: BTreeMap<usize, Box<[u8]>>,
    },
    /// Something else, so a full copy is needed.
    Apart(Box<Apart>),
}

impl Default for Durable {
    fn default() -> Self {
        Self::Followed { len: 0, saved: BTreeMap::new() }
    }
}

#[derive(Debug)]
struct Apart {
    device: Image,
    /// The page cache as it was when the journal began.
    base: Vec<u8>,
    /// Unreadable sectors of the device of which the page cache has no version either. Reads of them fail.
    unreadable: BTreeSet<usize>,
}

/// The last writes, in case one of them is misdirected.
#[derive(Debug, Default)]
struct Remembered {
    /// The last write that a sync made durable.
    synced: Option<Rc<Landing>>,
    /// The last write, if it is not synced.
    pending: Option<Rc<Landing>>,
    /// The newest first. Later changes may have replaced them.
    recent: VecDeque<Rc<Landing>>,
}

/// The sectors that a write has changed. The last one can be short.
#[derive(Clone, Debug)]
struct Landing {
    /// The index of the first sector.
    first: usize,
    before: Vec<u8>,
    after: Vec<u8>,
}

impl Landing {
    fn sectors(&self, sector: usize) -> Range<usize> {
        self.first..self.first + self.after.len().div_ceil(sector)
    }
}

/// What a file counts for on its disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Account {
    /// One for the file itself, and the sectors of its contents.
    pub(super) sectors: u64,
    /// 1 if the file has unsynced changes, otherwise 0.
    pub(super) unsynced: u64,
}

impl Contents {
    pub(super) fn new(sector: usize) -> Self {
        Self::from_image(sector, Image::default())
    }

    /// A file whose contents are durable.
    pub(super) fn from_image(sector: usize, image: Image) -> Self {
        let mut contents = Self {
            sector,
            cached: Vec::new(),
            journal: Journal::default(),
            durable: Durable::default(),
            named: true,
            remembered: None,
            synced: image.bytes.len(),
            sealed: 0,
        };
        contents.read_back(image);
        contents
    }

    pub(super) fn len(&self) -> usize {
        self.cached.len()
    }

    pub(super) fn durable_len(&self) -> usize {
        match &self.durable {
            Durable::Followed { len, .. } => *len,
            Durable::Apart(apart) => apart.device.bytes.len(),
        }
    }

    /// The length of the file before a sync last made it longer. 0 if the file was cut since, or if that is unknown.
    pub(super) fn sealed(&self) -> usize {
        self.sealed
    }

    pub(super) fn is_unsynced(&self) -> bool {
        !self.journal.is_empty()
    }

    /// Whether the device holds everything that the page cache shows. The device can hold more, if a failed sync has
    /// dropped a truncation.
    pub(super) fn is_durable(&self) -> bool {
        let same = match &self.durable {
            Durable::Followed { .. } => true,
            Durable::Apart(apart) => apart.device.bytes.starts_with(&self.cached),
        };
        same && !self.is_unsynced()
    }

    pub(super) fn account(&self) -> Account {
        if !self.named {
            return Account::default();
        }
        Account { sectors: 1 + self.cached_sectors() as u64, unsynced: u64::from(self.is_unsynced()) }
    }

    /// The number of sectors in the page cache.
    pub(super) fn cached_sectors(&self) -> usize {
        sectors(self.sector, 0..self.cached.len()).end
    }

    /// The bytes of a range in the page cache. `None` if the file is shorter.
    pub(super) fn get(&self, range: Range<usize>) -> Option<&[u8]> {
        self.cached.get(range)
    }

    /// Whether no byte of the range is in an unreadable sector.
    pub(super) fn is_readable(&self, range: Range<usize>) -> bool {
        match &self.durable {
            Durable::Followed { .. } => true,
            Durable::Apart(apart) => apart.unreadable.range(sectors(self.sector, range)).next().is_none(),
        }
    }

    /// Whether the range can be written. A write to a part of an unreadable sector fails, because the device must read
    /// the rest first.
    pub(super) fn is_writable(&self, range: Range<usize>) -> bool {
        let Durable::Apart(apart) = &self.durable else { return true };
        let touched = sectors(self.sector, range.clone());
        apart.unreadable.range(touched).all(|&place| {
            let start = place * self.sector;
            range.start <= start && range.end >= self.cached.len().min(start + self.sector)
        })
    }

    /// Writes into the page cache. With `remember`, the write can be misdirected later.
    pub(super) fn write(&mut self, offset: usize, data: &[u8], remember: bool) {
        if data.is_empty() {
            return;
        }
        let end = offset + data.len();
        let before = remember.then(|| part(&self.cached, self.sector, sectors(self.sector, offset..end)).to_vec());
        // The order matters: the old bytes must be saved before they are overwritten.
        self.save(offset..end);
        overwrite(&mut self.cached, offset, data);
        self.journal.write(offset, data);
        if let Durable::Apart(apart) = &mut self.durable {
            // The page cache now has a version of these sectors.
            for place in sectors(self.sector, offset..end) {
                apart.unreadable.remove(&place);
            }
        }
        match before {
            Some(before) => self.remember(offset..end, before),
            None => self.remembered = None,
        }
    }

    pub(super) fn set_len(&mut self, len: usize) {
        if len == self.cached.len() {
            return;
        }
        // This only saves something if the file gets shorter.
        self.save(len..usize::MAX);
        self.cached.resize(len, 0);
        self.journal.set_len(len);
        if let Durable::Apart(apart) = &mut self.durable {
            apart.unreadable.retain(|place| place * self.sector < len);
        }
        // A write that was cut into cannot be undone as a whole.
        self.forget(|landing, sector| landing.first * sector + landing.after.len() > len);
    }

    /// Makes everything durable, except what an earlier sync has dropped.
    pub(super) fn sync(&mut self) {
        match &mut self.durable {
            Durable::Followed { len, saved } => {
                *len = self.cached.len();
                saved.clear();
            }
            Durable::Apart(apart) => {
                self.journal.land(self.sector, &mut apart.base, &mut apart.device);
                assert_eq!(apart.base.len(), self.cached.len(), "the journal leads to what the cache shows");
                // The device has caught up with the page cache, so one copy is enough again.
                if apart.device.lost.is_empty() && apart.device.bytes == self.cached {
                    self.durable = Durable::Followed { len: self.cached.len(), saved: BTreeMap::new() };
                }
            }
        }
        self.journal.clear();
        match self.cached.len() {
            len if len > self.synced => self.sealed = self.synced,
            len if len < self.synced => self.sealed = 0,
            _ => {}
        }
        self.synced = self.cached.len();
        if let Some(remembered) = &mut self.remembered
            && let Some(landing) = remembered.pending.take()
        {
            remembered.synced = Some(landing);
        }
    }

    /// Marks all unsynced changes as written, although they are not. Returns how many sectors of writes, and changes of
    /// length, that concerns.
    pub(super) fn drop_unsynced(&mut self) -> u64 {
        let dropped = self.journal.pieces(self.sector);
        self.forget_touched();
        self.keep_apart();
        self.journal.clear();
        if let Durable::Apart(apart) = &mut self.durable {
            // The journal begins anew, so `base` is the present page cache.
            apart.base.clone_from(&self.cached);
        }
        dropped
    }

    /// Chooses which unsynced changes survive. Afterwards the page cache shows what the device holds.
    pub(super) fn power_loss(&mut self, by: Survival) -> Loss {
        // Most files have no unsynced changes.
        if self.journal.is_empty() && matches!(self.durable, Durable::Followed { .. }) {
            return Loss::default();
        }
        self.forget_touched();
        let (mut device, base) = match std::mem::take(&mut self.durable) {
            Durable::Followed { len, saved } => {
                let bytes = rebuilt(self.sector, std::mem::take(&mut self.cached), len, &saved);
                let base = bytes.clone();
                (Image { bytes, lost: BTreeSet::new() }, base)
            }
            Durable::Apart(apart) => (apart.device, apart.base),
        };
        let loss = self.journal.survive(self.sector, base, &mut device, by);
        self.journal.clear();
        self.read_back(device);
        loss
    }

    /// The bytes by which the file has grown in sectors that the device does not have yet, as one range for each sector.
    /// Sectors of zeros are left out, because they can be holes, which get no block.
    pub(super) fn growth(&self) -> Vec<Range<usize>> {
        let places = self.durable_len().div_ceil(self.sector)..self.cached_sectors();
        let ranges = places.map(|place| place * self.sector..self.cached.len().min((place + 1) * self.sector));
        ranges.filter(|range| !is_blank(&self.cached[range.clone()])).collect()
    }

    /// Right after a power loss, fills the sectors of the [growth](Contents::growth) that did not reach the device with the
    /// bytes that `old` has there. A shorter `old` is repeated. Returns the number of these sectors.
    pub(super) fn show_old_blocks(&mut self, growth: &[Range<usize>], old: &[u8]) -> u64 {
        let mut device = self.image();
        let mut shown = 0;
        for range in growth {
            let place = range.start / self.sector;
            if is_blank(part(&device.bytes, self.sector, place..place + 1)) {
                let source = place % old.len().div_ceil(self.sector).max(1);
                let mut block = part(old, self.sector, source..source + 1).to_vec();
                block.resize(range.len(), 0);
                overwrite(&mut device.bytes, range.start, &block);
                shown += 1;
            }
        }
        self.read_back(device);
        shown
    }

    /// Evicts the pages of a range that a failed sync has dropped, so that they show what the device holds: zeros, if its
    /// file is shorter. Pages with unsynced changes stay. Returns the number of evicted sectors.
    pub(super) fn evict(&mut self, range: Range<usize>) -> u64 {
        let Durable::Apart(apart) = &mut self.durable else { return 0 };
        let mut evicted = 0;
        for place in sectors(self.sector, range) {
            if self.journal.touches(self.sector, place) || apart.device.lost.contains(&place) {
                continue;
            }
            let cached = part(&apart.base, self.sector, place..place + 1);
            let mut durable = part(&apart.device.bytes, self.sector, place..place + 1).to_vec();
            durable.resize(cached.len(), 0);
            if durable != cached {
                overwrite(&mut apart.base, place * self.sector, &durable);
                overwrite(&mut self.cached, place * self.sector, &durable);
                evicted += 1;
            }
        }
        evicted
    }

    /// What the device holds.
    pub(super) fn image(&self) -> Image {
        match &self.durable {
            Durable::Followed { len, saved } => {
                let bytes = rebuilt(self.sector, self.cached.clone(), *len, saved);
                Image { bytes, lost: BTreeSet::new() }
            }
            Durable::Apart(apart) => apart.device.clone(),
        }
    }

    /// Changes the durable bytes of a sector, which must exist. This shows in the page cache only if that has no other
    /// version of the sector. Otherwise it shows after a power loss, unless the sector is written before.
    pub(super) fn damage(&mut self, place: usize, change: impl Fn(&mut [u8])) {
        let clean = self.is_clean(place);
        if !clean {
            self.keep_apart();
        }
        let start = place * self.sector;
        let range = start..self.durable_len().min(start + self.sector);
        if clean {
            // Without a second copy, this changes the durable bytes too.
            change(&mut self.cached[range.clone()]);
        }
        if let Durable::Apart(apart) = &mut self.durable {
            if clean {
                change(&mut apart.base[range.clone()]);
            }
            change(&mut apart.device.bytes[range]);
        }
    }

    /// Makes a durable sector unreadable. If the page cache has another version of it, this shows only after a power
    /// loss, unless the sector is written before.
    pub(super) fn lose(&mut self, place: usize) {
        let clean = self.is_clean(place);
        self.keep_apart();
        if let Durable::Apart(apart) = &mut self.durable {
            apart.device.lost.insert(place);
            if clean {
                apart.unreadable.insert(place);
            }
        }
    }

    /// Undoes the last synced write, and repeats it in another place. `choose` gets the number of possible places and
    /// returns the index of one. Returns the range of bytes that the write should have changed, and the start of the
    /// other place. Returns `None` and does nothing if no write is remembered, or if there is no other place.
    pub(super) fn misdirect_last_write(
        &mut self,
        choose: impl FnOnce(usize) -> usize,
    ) -> Option<(Range<usize>, usize)> {
        let count = self.durable_len().div_ceil(self.sector);
        let remembered = self.remembered.as_deref_mut()?;
        let own = remembered.synced.as_ref()?.sectors(self.sector);
        // If an extension was dropped, the device's file can be shorter than the range of the write.
        if own.end > count || own.len() == count {
            return None;
        }
        let Landing { before, after, .. } = Rc::unwrap_or_clone(remembered.synced.take()?);
        let chosen = choose(count - own.len());
        // Skip the right place.
        let first = if chosen < own.start { chosen } else { chosen + 1 };
        // The old bytes first: where the two places overlap, the misdirected write wins.
        for (bytes, start) in [(before, own.start), (after, first)] {
            for (data, place) in bytes.chunks(self.sector).zip(start..) {
                self.damage(place, |sector| {
                    let len = data.len().min(sector.len());
                    sector[..len].copy_from_slice(&data[..len]);
                    // A device writes whole sectors, with zeros after the end of the data.
                    sector[len..].fill(0);
                });
            }
        }
        let end = (own.end * self.sector).min(self.durable_len());
        Some((own.start * self.sector..end, first * self.sector))
    }

    /// Undoes one of the recent writes that are durable and not overwritten, and returns its range of bytes.
    pub(super) fn lose_write(&mut self, permille: usize) -> Option<Range<usize>> {
        let is_in_place = |landing: &&Landing| {
            let mut places = landing.sectors(self.sector);
            part(&self.cached, self.sector, places.clone()) == landing.after
                && landing.first * self.sector + landing.after.len() <= self.durable_len()
                && places.all(|place| self.is_clean(place))
        };
        let candidates: Vec<&Landing> =
            self.remembered.as_ref()?.recent.iter().map(Rc::as_ref).filter(is_in_place).collect();
        let Landing { first, before, .. } = (*candidates.get(candidates.len() * permille / 1_001)?).clone();
        let range = first * self.sector..first * self.sector + before.len();
        for (old, place) in before.chunks(self.sector).zip(first..) {
            self.damage(place, |sector| sector[..old.len()].copy_from_slice(old));
        }
        Some(range)
    }

    /// Replaces the page cache by what the device holds.
    fn read_back(&mut self, device: Image) {
        if device.lost.is_empty() {
            self.durable = Durable::Followed { len: device.bytes.len(), saved: BTreeMap::new() };
            self.cached = device.bytes;
        } else {
            self.cached.clone_from(&device.bytes);
            let (base, unreadable) = (device.bytes.clone(), device.lost.clone());
            self.durable = Durable::Apart(Box::new(Apart { device, base, unreadable }));
        }
    }

    /// Whether the page cache and the device have the same version of a durable sector, without unsynced changes to it.
    fn is_clean(&self, place: usize) -> bool {
        !self.journal.touches(self.sector, place)
            && match &self.durable {
                Durable::Followed { .. } => true,
                Durable::Apart(apart) => {
                    let [cached, durable] =
                        [&apart.base, &apart.device.bytes].map(|bytes| part(bytes, self.sector, place..place + 1));
                    cached == durable
                }
            }
    }

    /// Begins to keep a full copy of what the device holds.
    fn keep_apart(&mut self) {
        if matches!(self.durable, Durable::Followed { .. }) {
            let device = self.image();
            let base = device.bytes.clone();
            self.durable = Durable::Apart(Box::new(Apart { device, base, unreadable: BTreeSet::new() }));
        }
    }

    /// Remembers the last write. `before` are the bytes of its sectors before the write.
    fn remember(&mut self, written: Range<usize>, mut before: Vec<u8>) {
        let touched = sectors(self.sector, written);
        let (first, after) = (touched.start, part(&self.cached, self.sector, touched).to_vec());
        // The file may have been shorter. Behind its end, the sector holds zeros.
        before.resize(after.len(), 0);
        let remembered = self.remembered.get_or_insert_default();
        remembered.recent.truncate(RECENT_WRITES - 1);
        remembered.recent.push_front(Rc::clone(remembered.pending.insert(Rc::new(Landing { first, before, after }))));
    }

    /// Forgets the remembered writes whose sectors have unsynced changes. That includes all unsynced writes.
    fn forget_touched(&mut self) {
        // Taken out for a moment, because `forget` borrows all of `self`.
        let journal = std::mem::take(&mut self.journal);
        self.forget(|landing, sector| landing.sectors(sector).any(|place| journal.touches(sector, place)));
        self.journal = journal;
    }

    /// Forgets the remembered writes for which `which` returns true. It also gets the size of a sector.
    fn forget(&mut self, which: impl Fn(&Landing, usize) -> bool) {
        if let Some(remembered) = &mut self.remembered {
            for slot in [&mut remembered.synced, &mut remembered.pending] {
                slot.take_if(|landing| which(landing, self.sector));
            }
        }
    }

    /// Saves the durable bytes of the sectors in a range that is about to change.
    fn save(&mut self, range: Range<usize>) {
        let Durable::Followed { len, saved } = &mut self.durable else { return };
        for place in sectors(self.sector, range.start..range.end.min(*len)) {
            let start = place * self.sector;
            let end = (start + self.sector).min(*len);
            let cached = &self.cached;
            // Only the first change finds the durable bytes in the page cache.
            saved.entry(place).or_insert_with(|| cached[start..end].into());
        }
    }
}

/// The bytes of some sectors, as far as they exist.
fn part(bytes: &[u8], sector: usize, places: Range<usize>) -> &[u8] {
    let len = bytes.len();
    &bytes[len.min(places.start * sector)..len.min(places.end * sector)]
}

fn is_blank(bytes: &[u8]) -> bool {
    bytes.iter().all(|&byte| byte == 0)
}

/// Turns the page cache into the durable data.
fn rebuilt(sector: usize, cached: Vec<u8>, len: usize, saved: &BTreeMap<usize, Box<[u8]>>) -> Vec<u8> {
    let mut image = cached;
    image.resize(len, 0);
    for (place, bytes) in saved {
        image[place * sector..][..bytes.len()].copy_from_slice(bytes);
    }
    image
}
