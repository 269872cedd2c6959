//! Files that only hold space, so that other programs cannot take it.
//!
//! The reserve consists of the files `reserve/0`, `reserve/1` and so on, which have equal sizes. A change that finds no space
//! removes the last one, and tries again. To cut one large file would be simpler, but that can need space itself. Nobody reads or
//! syncs the files, and anybody may remove them.

use super::{Disk, Error, ErrorKind, File as _};
use crate::mix::splitmix64;

const DIR: &str = "reserve";
/// The bytes of each file.
const PIECE: u64 = 256 << 10;
/// Bounds the time that one call of [`Reserve::resize`] takes.
const PIECES_AT_ONCE: u64 = 8;

pub struct Reserve<D> {
    disk: D,
    pieces: u64,
}

fn path(piece: u64) -> String {
    format!("{DIR}/{piece}")
}

impl<D: Disk> Reserve<D> {
    /// Finds the reserve of a disk. Changes nothing.
    pub fn open(disk: D) -> Result<Self, Error> {
        let mut pieces = 0;
        while disk.exists(&path(pieces))? {
            pieces += 1;
        }
        Ok(Self { disk, pieces })
    }

    /// Gives up the files from the first one on that a crash has left incomplete.
    pub(super) fn drop_incomplete(&mut self) -> Result<(), Error> {
        let is_whole = |piece: &u64| self.disk.open(&path(*piece)).and_then(|file| file.len()) == Ok(PIECE);
        let whole = (0..self.pieces).take_while(is_whole).count() as u64;
        while self.pieces > whole {
            self.release()?;
        }
        Ok(())
    }

    pub fn bytes(&self) -> u64 {
        self.pieces * PIECE
    }

    /// Frees some space. Returns false if nothing is left.
    pub fn release(&mut self) -> Result<bool, Error> {
        let Some(last) = self.pieces.checked_sub(1) else { return Ok(false) };
        self.pieces = last;
        self.remove(last).map(|()| true)
    }

    /// Does a step towards holding so many bytes, as far as the disk has them.
    pub(super) fn resize(&mut self, bytes: u64) -> Result<(), Error> {
        let wanted = bytes.div_ceil(PIECE);
        // One file too many may stay, so that a size which wavers causes no work.
        while self.pieces > wanted + 1 || self.pieces > 0 && !self.disk.exists(&path(self.pieces - 1))? {
            self.release()?;
        }
        let goal = wanted.min(self.pieces + PIECES_AT_ONCE);
        // With less to spare, the next write would remove the new file again.
        while self.pieces < goal && self.disk.free_space()?.is_some_and(|free| free >= 2 * PIECE) {
            match self.write(self.pieces) {
                Err(Error { kind: ErrorKind::NoSpace, .. }) => return self.remove(self.pieces),
                written => written?,
            }
            self.pieces += 1;
        }
        Ok(())
    }

    fn write(&self, piece: u64) -> Result<(), Error> {
        // Zeros would take no space in a file system that compresses.
        let mut noise = Vec::with_capacity(PIECE as usize);
        for word in 0..PIECE / 8 {
            noise.extend_from_slice(&splitmix64(piece * PIECE + word).to_le_bytes());
        }
        self.disk.create_dir(DIR)?;
        // A crash can leave a torn file behind a gap in the numbers.
        self.remove(piece)?;
        self.disk.open(&path(piece))?.write_at(&noise, 0)
    }

    fn remove(&self, piece: u64) -> Result<(), Error> {
        match self.disk.remove(&path(piece)) {
            Err(Error { kind: ErrorKind::NotFound, .. }) => Ok(()),
            removed => removed,
        }
    }
}
