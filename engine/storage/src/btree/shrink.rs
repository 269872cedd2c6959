//! Gives the free space of the data file back to the disk, in place and in steps, while the store is in use.
//!
//! | phase | what its steps do |
//! | --- | --- |
//! | pack | fill each leaf with pairs of the next one, and the heap's pages with records of later ones, which frees pages |
//! | sort | choose the new end of the file, and put the free pages before it first in their list |
//! | move | visit all nodes, chains and records in the order of their keys, and move those behind the end to free pages |
//! | move hash | the same for the pages of the hash index, slot by slot |
//! | checkpoint | once the pages behind the end have left the list, get them out of the log too; then cut the file |
//!
//! Each step is an ordinary transaction, and the progress is only in memory. So a crash leaves a valid store that has shrunk
//! less. Batches between the steps keep the free pages sorted. If they use up those before the end, the store tries again with a
//! later end.

use super::chain::unspill;
use super::meta::ROOT;
use super::node::{Cell, Spill};
use super::page::{HEADER, Lsn, PageNo};
use super::pages::Pages;
use super::search::{Cut, Search as _};
use super::tree::Path;
use super::versions;
use crate::{Error, Progress};
use engine_base::disk::Disk;

/// For each attempt, the new end leaves one free page for so many that are in use.
const SLACKS: [u32; 3] = [64, 8, 2];

pub(super) struct Shrink {
    phase: Phase,
    /// How many ends were chosen.
    attempts: usize,
}

enum Phase {
    /// With the key at which it goes on, as `Move`.
    Pack(Vec<u8>),
    Sort,
    Move(Vec<u8>),
    /// With the slot at which it goes on.
    MoveHash(usize),
    /// The first checkpoint writes the pages, and so changes those with their versions. The second one writes these.
    Checkpoint {
        /// The log must begin here or later.
        from: Lsn,
        is_second: bool,
    },
}

/// The order in the list of free pages: first those before the end, then those behind it, and then those that are not sorted yet.
#[derive(Clone, Copy)]
pub(super) struct Tail {
    pub end: PageNo,
    /// The last page of the first part, or 0 if that is empty.
    pub last_before: PageNo,
    /// The same for the second part.
    last_behind: PageNo,
    /// The length of the second part.
    behind: u32,
}

impl Tail {
    /// The step check that the list of free pages has this order.
    pub fn check(self, free: &[PageNo]) {
        let length = free.iter().position(|&number| number == self.last_before).map_or(0, |last| last + 1);
        let (before, rest) = free.split_at(length);
        let behind = &rest[..self.behind as usize];
        let end = self.end;
        assert_eq!(before.last().copied().unwrap_or(0), self.last_before, "the last free page before {end}");
        assert_eq!(behind.last().copied().unwrap_or(0), self.last_behind, "the last free page behind {end}");
        assert!(before.iter().all(|&number| number < end), "not all of {before:?} are before {end}");
        assert!(behind.iter().all(|&number| number >= end), "not all of {behind:?} are behind {end}");
    }

    /// Notes that the first page has left the list.
    pub fn take(&mut self, number: PageNo) {
        if number == self.last_before {
            self.last_before = 0;
        } else if number >= self.end && self.behind > 0 {
            self.behind -= 1;
            self.last_behind = if self.behind == 0 { 0 } else { self.last_behind };
        }
    }

    /// Notes that a page joins the list. Returns the page that it has to follow, or 0 for the first place.
    pub fn add(&mut self, number: PageNo) -> PageNo {
        let last = if number < self.end { &mut self.last_before } else { &mut self.last_behind };
        if *last == 0 {
            *last = number;
        }
        self.behind += u32::from(number >= self.end);
        if number < self.end { 0 } else { self.last_before }
    }
}

impl<D: Disk> Pages<D> {
    /// Does a step that changes about so many pages. If it fails, the transaction must be aborted.
    pub fn shrink_step(&mut self, pages: usize) -> Result<Progress, Error> {
        let Shrink { phase, mut attempts } =
            self.shrink.take().unwrap_or(Shrink { phase: Phase::Pack(Vec::new()), attempts: 0 });
        let mut progress = Progress::More;
        let phase = match phase {
            Phase::Pack(from) => match self.for_leaves(from, pages, Self::pack_leaf)? {
                Some(from) => Phase::Pack(from),
                None => self.choose_end(&mut attempts)?,
            },
            Phase::Sort if self.sort_free(pages)? => Phase::Sort,
            Phase::Sort => Phase::Move(Vec::new()),
            Phase::Move(from) => match self.for_leaves(from, pages, Self::move_path)? {
                Some(from) => Phase::Move(from),
                None if self.hash_header != 0 => Phase::MoveHash(0),
                None => self.end_moving(&mut attempts)?,
            },
            Phase::MoveHash(from) => {
                let end = self.tail().end;
                match self.move_hash(from, end, pages)? {
                    Some(from) => Phase::MoveHash(from),
                    None => self.end_moving(&mut attempts)?,
                }
            }
            Phase::Checkpoint { from, is_second } if self.log.first() < from => {
                progress = self.hasten_checkpoint()?;
                Phase::Checkpoint { from, is_second }
            }
            Phase::Checkpoint { is_second: false, .. } => self.await_checkpoint(true)?,
            Phase::Checkpoint { .. } => return self.cut_file().map(|()| Progress::Done),
        };
        self.commit()?;
        self.shrink = Some(Shrink { phase, attempts });
        Ok(progress)
    }

    /// Calls `visit` with a key of each of the next leaves. Returns where to go on; `None` after the last leaf.
    fn for_leaves(
        &mut self,
        mut from: Vec<u8>,
        count: usize,
        visit: fn(&mut Self, &[u8]) -> Result<(), Error>,
    ) -> Result<Option<Vec<u8>>, Error> {
        for _ in 0..count {
            visit(self, &from)?;
            if !self.move_records(&from, count)? {
                break;
            }
            let Some(next) = self.next_leaf(&from)? else { return Ok(None) };
            from = next;
            if self.changed_pages() >= count {
                break;
            }
        }
        Ok(Some(from))
    }

    /// The branches above the leaf of a key, and that leaf.
    fn descend(&mut self, key: &[u8]) -> Result<(Path, PageNo), Error> {
        let (mut path, mut number, mut node) = (Path::new(), ROOT, self.root()?);
        while node.level() > 0 {
            let position = self.count_before(&node, Cut::After(key))? - 1;
            path.push((number, position));
            (number, node) = (node.cell(position).child(), self.child(&node, position)?);
        }
        Ok((path, number))
    }

    /// The least key that belongs into the leaf after that of `key`.
    fn next_leaf(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        for (number, position) in self.descend(key)?.0.into_iter().rev() {
            let branch = self.read(number)?;
            if position + 1 < branch.count() {
                return self.key(&branch.cell(position + 1)).map(Some);
            }
        }
        Ok(None)
    }

    fn pack_leaf(&mut self, key: &[u8]) -> Result<(), Error> {
        loop {
            let (path, _) = self.descend(key)?;
            if !self.fill(path)? {
                return Ok(());
            }
        }
    }

    fn choose_end(&mut self, attempts: &mut usize) -> Result<Phase, Error> {
        let (all, free) = self.page_counts()?;
        let used = all - free;
        let end = SLACKS.get(*attempts).map_or(all, |slack| used + used / slack);
        *attempts += 1;
        self.tail = (end < all).then_some(Tail { end, last_before: 0, last_behind: 0, behind: 0 });
        if self.tail.is_some() { Ok(Phase::Sort) } else { self.await_checkpoint(false) }
    }

    fn end_moving(&mut self, attempts: &mut usize) -> Result<Phase, Error> {
        if self.drop_tail()? { self.await_checkpoint(false) } else { self.choose_end(attempts) }
    }

    fn tail(&mut self) -> &mut Tail {
        self.tail.as_mut().expect("the end was chosen")
    }

    /// Sorts some more free pages. Returns whether any may be left.
    fn sort_free(&mut self, count: usize) -> Result<bool, Error> {
        for _ in 0..count {
            let Tail { end, last_before, last_behind, .. } = *self.tail();
            let number = self.next_free(if last_behind == 0 { last_before } else { last_behind })?;
            if number == 0 {
                return Ok(false);
            } else if number >= end {
                self.tail().last_behind = number;
                self.tail().behind += 1;
            } else if last_behind == 0 {
                self.tail().last_before = number;
            } else {
                let next = self.next_free(number)?;
                self.set_next_free(last_behind, next)?;
                self.link_free(number)?;
            }
        }
        Ok(true)
    }

    /// Moves what is behind the end on the way to the leaf of a key: nodes, the chains of their separators, and those of the leaf.
    fn move_path(&mut self, key: &[u8]) -> Result<(), Error> {
        let (path, _) = self.descend(key)?;
        let mut number = ROOT;
        for (_, position) in path {
            self.move_chain(number, position)?;
            let branch = self.read(number)?;
            let (cell, parent) = (branch.cell(position), number);
            number = cell.child();
            if number >= self.tail().end {
                let (node, old) = (self.read(number)?, number);
                number = self.allocate()?;
                self.change(number)?.bytes_mut()[HEADER..].copy_from_slice(&node.bytes()[HEADER..]);
                self.free(old)?;
                self.replace_cell(parent, position, &Cell { value: &number.to_be_bytes(), ..cell })?;
            }
        }
        (0..self.read(number)?.count()).try_for_each(|position| self.move_chain(number, position))
    }

    fn move_chain(&mut self, number: PageNo, position: usize) -> Result<(), Error> {
        let node = self.read(number)?;
        let cell = node.cell(position);
        let Some(spill) = cell.spill else { return Ok(()) };
        if self.highest_page(spill)? < self.tail().end {
            return Ok(());
        }
        let len = spill.key as usize + spill.value as usize;
        self.require_space(len)?;
        let mut bytes = Vec::with_capacity(len);
        unspill(self, spill.page, 0, len, &mut bytes)?;
        self.drop_spill(Some(spill))?;
        let spill = Some(Spill { page: self.spill(&bytes, &[])?.page, ..spill });
        self.replace_cell(number, position, &Cell { spill, ..cell })
    }

    /// Replaces a cell by one that differs only in its page numbers.
    pub fn replace_cell(&mut self, number: PageNo, position: usize, cell: &Cell<'_>) -> Result<(), Error> {
        let fits = self.change(number)?.replace(position, cell);
        assert!(fits, "a cell keeps its size when its page numbers change");
        Ok(())
    }

    /// Takes the pages behind the end out of the store. Returns false if some are in use.
    fn drop_tail(&mut self) -> Result<bool, Error> {
        let Tail { end, last_before, behind, .. } = self.tail.take().expect("the end was chosen");
        let (all, free) = self.page_counts()?;
        let with_versions = (end..all).filter(|&number| versions::place(self.page_size(), number).0 == number).count();
        if behind + with_versions as u32 != all - end {
            return Ok(false);
        }
        self.set_next_free(last_before, 0)?;
        self.set_page_counts(end, free - behind)?;
        Ok(true)
    }

    fn await_checkpoint(&mut self, is_second: bool) -> Result<Phase, Error> {
        self.commit()?;
        Ok(Phase::Checkpoint { from: self.log.end(), is_second })
    }

    /// No record of the log is about the pages behind the end any more, so no recovery needs them.
    fn cut_file(&mut self) -> Result<(), Error> {
        let (end, _) = self.page_counts()?;
        for number in end..self.file.len() {
            if self.pool.peek(number).is_some() {
                self.pool.remove(number);
            }
        }
        self.written.retain(|&number, _| number < end);
        self.file.cut(end)
    }
}
