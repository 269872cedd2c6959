//! Files that only hold space, so that other programs cannot take it.
//!
//! The reserve consists of the files `reserve/0`, `reserve/1` and so on, which have equal sizes. A change that finds no space
//! removes the last one, and tries again. To cut one large file would be simpler, but that can need space itself. Nobody reads or
//! syncs the files, and anybody may remove them.
//!
//! Such a change often needs the space only for a while. A compaction of 2 MiB, for example, borrows eight files for its output, and
//! then removes its input. The reserve [takes that space back](Reserve::take_back) at once, or another program could get it.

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
    /// How many files there were before some were [lent](Reserve::lend). 0 if all are back.
    before_lending: u64,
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
        Ok(Self { disk, pieces, before_lending: 0 })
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

    /// Like [`Reserve::release`], until [`Reserve::take_back`] finds the space again.
    pub(super) fn lend(&mut self) -> Result<bool, Error> {
        self.before_lending = self.before_lending.max(self.pieces);
        self.release()
    }

    /// Writes the files that were lent again, as far as the disk has space. Returns whether all are back.
    pub(super) fn take_back(&mut self) -> Result<bool, Error> {
        if self.pieces < self.before_lending {
            self.shrink_to(self.before_lending)?;
            self.grow_to(self.before_lending)?;
        }
        if self.pieces >= self.before_lending {
            self.before_lending = 0;
        }
        Ok(self.before_lending == 0)
    }

    /// Does a step towards holding so many bytes, as far as the disk has them.
    pub(super) fn resize(&mut self, bytes: u64) -> Result<(), Error> {
        let wanted = bytes.div_ceil(PIECE);
        self.before_lending = self.before_lending.min(wanted);
        // One file too many may stay, so that a size which wavers causes no work.
        self.shrink_to(wanted + 1)?;
        self.grow_to(wanted.min(self.pieces + PIECES_AT_ONCE))
    }

    /// Also stops counting the last files if somebody else has removed them.
    fn shrink_to(&mut self, most: u64) -> Result<(), Error> {
        while self.pieces > most || self.pieces > 0 && !self.disk.exists(&path(self.pieces - 1))? {
            self.release()?;
        }
        Ok(())
    }

    fn grow_to(&mut self, goal: u64) -> Result<(), Error> {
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
