//! The format of a store: which structures its data file and its logs may have.
//!
//! A store begins in format 1, and keeps it until it first uses something of format 2. An older program must then refuse it.
//!
//! The number is the last byte of each log's magic. A new log appears whole or not at all, and every version reads the
//! header of the last log before any page.

use crate::btree::pages::Pages;
use crate::{Error, encoding};
use engine_base::disk::Disk;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(in crate::btree) enum Format {
    /// Nodes and chains.
    Plain = 1,
    /// Also a heap, hash indexes, and compressed values and records.
    Extended = 2,
}

impl Format {
    pub(super) fn digit(self) -> u8 {
        b'0' + self as u8
    }

    /// The error for a later format is no damage, so nobody sets the store aside.
    pub(super) fn of_digit(digit: u8) -> Result<Self, Error> {
        let unknown = encoding::Error::Format {
            what: "the store of pages",
            found: digit.wrapping_sub(b'0'),
            known: Self::Extended as u8,
        };
        [Self::Plain, Self::Extended].into_iter().find(|format| format.digit() == digit).ok_or(unknown.into())
    }
}

impl<D: Disk> Pages<D> {
    /// Gives the store [`Format::Extended`], durably, unless it has that. To be called before a transaction that may use this
    /// format. If the disk is full, the store keeps its format.
    pub fn raise_format(&mut self) -> Result<(), Error> {
        if self.log.format() == Format::Extended {
            return Ok(());
        }
        assert!(!self.is_in_transaction(), "the format is raised with a new log, which begins between transactions");
        self.end_checkpoint()?;
        self.log.begin_in(Format::Extended)
    }
}
