//! Damage to durable data: sectors that rot or become unreadable, and writes that went to the wrong place.
//!
//! The host decides when damage happens. The place is random, or given in thousandths of the file's durable length.
//! Damage belongs to a file, and stays with it through renames and crashes. It ends when the damaged sectors are
//! written again, cut off, or removed with the file. If the page cache has a newer version of a sector, the damage hits
//! the version on the device.

use super::SimDisk;
use super::contents::Contents;
use super::decisions::{Draws, Topic};
use super::state::State;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// What was damaged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Damage {
    pub path: String,
    /// The first byte of the damaged sectors.
    pub offset: u64,
    /// The length of the damaged sectors in bytes.
    pub len: u64,
    /// What happened, in a few words.
    pub text: String,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { path, offset, len, text } = self;
        write!(f, "{path}, bytes {offset} to {}: {text}", offset + len)
    }
}

/// The kind of damage.
#[derive(Clone, Copy)]
enum Blow {
    Rot,
    Lose,
    Misdirect,
}

impl SimDisk {
    /// Flips 1 to 8 bits in one durable sector of a file. Returns `None` and does nothing if there is no such file, or
    /// if nothing of it is durable.
    pub fn rot(&self, file: &str) -> Option<Damage> {
        self.strike(Blow::Rot, file, None)
    }

    /// Like [`SimDisk::rot`], but in the sector at this many thousandths of the durable length. The bits depend only on
    /// the path and the place, so a second call flips them back.
    pub fn rot_at(&self, file: &str, permille: u32) -> Option<Damage> {
        self.strike(Blow::Rot, file, Some(permille))
    }

    /// Whether the sector that [`SimDisk::rot_at`] would damage was completely durable before a sync last made the file
    /// longer. A log can notice damage there, if each of its records says how much of the file was durable when it was
    /// written: a later record then proves that the damage is not a torn write.
    pub fn is_sealed_at(&self, file: &str, permille: u32) -> bool {
        let state = self.state.borrow();
        let Some(file) = state.names.get(file) else { return false };
        let contents = file.borrow();
        let target = Target { path: "", permille: Some(u64::from(permille.min(1_000))) };
        let sector = target.sector(state.draws, state.sector(), &contents);
        sector.is_some_and(|(_, offset, len)| offset + len <= contents.sealed() as u64)
    }

    /// Makes a durable sector of a file unreadable. Reads of it, and writes to a part of it, fail with EIO until the
    /// whole sector is written, cut off, or removed. Returns `None` like [`SimDisk::rot`].
    pub fn lose_sector(&self, file: &str) -> Option<Damage> {
        self.strike(Blow::Lose, file, None)
    }

    /// Like [`SimDisk::lose_sector`], but with the sector at this many thousandths of the durable length.
    pub fn lose_sector_at(&self, file: &str, permille: u32) -> Option<Damage> {
        self.strike(Blow::Lose, file, Some(permille))
    }

    /// Makes the last synced write of a file turn out to have gone to another place of the file. Its own sectors then
    /// have their old bytes, or zeros where there were none, and other sectors have the written data. The length does
    /// not change.
    ///
    /// Returns `None` and does nothing if no write is remembered ([`SimDisk::remember_writes`]), or if the write fills
    /// the file. A write is forgotten when it was misdirected or partly cut off, when a power loss may have replaced
    /// it, and when the disk is restored.
    pub fn misdirect_last_write(&self, file: &str) -> Option<Damage> {
        self.strike(Blow::Misdirect, file, None)
    }

    /// Like [`SimDisk::misdirect_last_write`], but the other place is given in thousandths of the possible ones.
    pub fn misdirect_last_write_at(&self, file: &str, permille: u32) -> Option<Damage> {
        self.strike(Blow::Misdirect, file, Some(permille))
    }

    /// Makes a recent write turn out to have gone nowhere, if writes are [remembered](SimDisk::remember_writes). `permille`
    /// chooses among those that are durable and not overwritten.
    pub fn lose_write(&self, file: &str, permille: u32) -> Option<Damage> {
        let range = self.state.borrow().names.get(file)?.borrow_mut().lose_write(permille as usize)?;
        let text = "a write was lost".to_owned();
        Some(Damage { path: file.to_owned(), offset: range.start as u64, len: range.len() as u64, text })
    }

    /// Flips one bit of a byte. Returns `None` and does nothing if the byte is not durable.
    pub fn flip_bit(&self, file: &str, offset: u64) -> Option<Damage> {
        let state = self.state.borrow();
        let contents = state.names.get(file).filter(|contents| offset < contents.borrow().durable_len() as u64)?;
        let bit = state.draws.below(Topic::Bit, offset, 8);
        let (place, within) = (offset as usize / state.sector(), offset as usize % state.sector());
        contents.borrow_mut().damage(place, |bytes| bytes[within] ^= 1 << bit);
        Some(Damage { path: file.to_owned(), offset, len: 1, text: "1 bit flipped".to_owned() })
    }

    /// Sets whether files remember their last synced write. This costs a copy of each write.
    pub fn remember_writes(&self, remember: bool) {
        self.state.borrow_mut().remember_writes = remember;
    }

    /// All files by path, each with its durable length.
    pub fn files(&self) -> Vec<(String, u64)> {
        let state = self.state.borrow();
        state.names.files().map(|(path, file)| (path.to_owned(), file.borrow().durable_len() as u64)).collect()
    }

    fn strike(&self, blow: Blow, path: &str, permille: Option<u32>) -> Option<Damage> {
        let state = &mut *self.state.borrow_mut();
        let file = state.names.get(path)?;
        let contents = &mut *file.borrow_mut();
        let target = Target { path, permille: permille.map(|permille| u64::from(permille.min(1_000))) };
        match blow {
            Blow::Rot => target.rot(state, contents),
            Blow::Lose => target.lose(state, contents),
            Blow::Misdirect => target.misdirect(state, contents),
        }
    }
}

/// Where the damage goes.
struct Target<'a> {
    path: &'a str,
    /// `None` chooses a random place.
    permille: Option<u64>,
}

impl Target<'_> {
    fn rot(&self, state: &mut State, contents: &mut Contents) -> Option<Damage> {
        // At a given place, the choices must not depend on earlier damage. So the place names them, and not a counter.
        let draws = match self.permille {
            None => state.draws.of(Topic::Rot, state.counters.rot, self.path),
            Some(permille) => state.draws.of(Topic::RotAt, permille, self.path),
        };
        let (place, offset, len) = self.sector(draws, state.sector(), contents)?;
        let amount = 1 + draws.below(Topic::Amount, 0, 8) as usize;
        // The loop ends, because every durable sector has at least 8 bits.
        let bits = (0..).map(|i| draws.below(Topic::Bit, i, len * 8) as usize);
        let mut flipped = BTreeSet::new();
        for bit in bits {
            flipped.insert(bit);
            if flipped.len() == amount {
                break;
            }
        }
        contents.damage(place, |bytes| {
            for bit in &flipped {
                bytes[bit / 8] ^= 1 << (bit % 8);
            }
        });
        state.counters.rot += 1;
        let bits = if amount == 1 { "bit" } else { "bits" };
        Some(self.damage(offset, len, format!("{amount} {bits} flipped")))
    }

    fn lose(&self, state: &mut State, contents: &mut Contents) -> Option<Damage> {
        let draws = state.draws.of(Topic::LostSector, state.counters.lost_sectors, self.path);
        let (place, offset, len) = self.sector(draws, state.sector(), contents)?;
        contents.lose(place);
        state.counters.lost_sectors += 1;
        Some(self.damage(offset, len, "cannot be read any more".to_owned()))
    }

    fn misdirect(&self, state: &mut State, contents: &mut Contents) -> Option<Damage> {
        let draws = state.draws.of(Topic::MisdirectedWrite, state.counters.misdirected_writes, self.path);
        let (range, there) = contents.misdirect_last_write(|places| match self.permille {
            None => draws.below(Topic::Place, 0, places as u64) as usize,
            Some(permille) => places * permille as usize / 1_001,
        })?;
        state.counters.misdirected_writes += 1;
        Some(self.damage(range.start as u64, range.len() as u64, format!("the last write went to {there} instead")))
    }

    /// Chooses a durable sector. Returns its index, offset and length in bytes. `None` if nothing is durable.
    fn sector(&self, draws: Draws, sector: usize, contents: &Contents) -> Option<(usize, u64, u64)> {
        let durable = contents.durable_len() as u64;
        let sector = sector as u64;
        let place = match self.permille {
            None => draws.below(Topic::Place, 0, durable.div_ceil(sector)),
            Some(permille) => (durable * permille / 1_000).min(durable.checked_sub(1)?) / sector,
        };
        let offset = place * sector;
        Some((place as usize, offset, (durable - offset).min(sector))).filter(|(_, _, len)| *len > 0)
    }

    fn damage(&self, offset: u64, len: u64, text: String) -> Damage {
        Damage { path: self.path.to_owned(), offset, len, text }
    }
}
