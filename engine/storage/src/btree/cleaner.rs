//! The page cleaner: dirty pages are written in the background, shortly before the pool replaces them.
//!
//! A reader or a batch that needs a frame then finds a clean victim, and need not write it first. PostgreSQL's background
//! writer works like this. The engine has no threads, so the cleaner only chooses pages, and the disk writes them with
//! [`File::write_behind`](engine_base::disk::File::write_behind).
//!
//! ```text
//!  next victim
//!  v
//!  c c c c c c c c c D D c | D c D D D D c D D ...      pages in the order of their replacement, clean and Dirty
//!  <-------- window ------>
//! ```
//!
//! With a window of 1,024 pages, a round begins each time that 256 pages have come into the pool. It writes the dirty pages of
//! the window. The disk has the time of 768 more replacements for them. Pages that are in use never reach the window, so a
//! page that changes all the time is left to the checkpoint. LRU-2 gains little, because it often replaces the page that has
//! just come in.
//!
//! A page stays dirty until its round has ended, so it stays in the pool, and nobody reads it from the file meanwhile. The disk
//! has a clone, so a batch can change the page. It is then still dirty after the round. Whoever has to write a page of the
//! round waits for the round first, because the older version must not arrive last.

use std::collections::BTreeMap;

use super::page::{Page, PageNo};
use super::pages::Pages;
use crate::Error;
use crate::health::is_full;
use engine_base::disk::{Disk, Writing};

knob! {
    /// How many of the next victims are kept clean, if that is at most a quarter of the pool.
    WINDOW = "btree.clean_ahead", 1024, at least 1
}

#[derive(Default)]
pub(super) struct Cleaner {
    round: Option<Round>,
    /// How many pages had come into the pool when the last round began.
    admitted: u64,
}

struct Round {
    /// The pages as they are written.
    pages: BTreeMap<PageNo, Page>,
    writing: Writing,
}

impl Cleaner {
    /// Whether a page is part of the round that has not ended.
    pub fn has(&self, number: PageNo) -> bool {
        self.round.as_ref().is_some_and(|round| round.pages.contains_key(&number))
    }

    /// Whether [`Pages::end_round`] would wait for the disk.
    pub fn is_busy(&self) -> bool {
        self.round.as_ref().is_some_and(|round| !round.writing.is_finished())
    }
}

impl<D: Disk> Pages<D> {
    /// Begins a round if one is due, and the disk has finished the last one.
    pub fn clean_ahead(&mut self) -> Result<(), Error> {
        let window = WINDOW.get().min(self.capacity / 4);
        let is_due = self.pool.admitted() >= self.cleaner.admitted + window.div_ceil(4) as u64;
        // Free frames are used before any page is replaced.
        let victims = window.saturating_sub(self.free_frames());
        if !is_due || victims == 0 || self.pool.dirty_len() == 0 || self.cleaner.is_busy() {
            return Ok(());
        }
        self.end_round()?;
        self.cleaner.admitted = self.pool.admitted();
        let mut numbers = self.pool.next_victims(victims);
        numbers.retain(|&number| self.pool.is_dirty(number) && !self.is_changing(number));
        if numbers.is_empty() {
            return Ok(());
        }
        let mut pages = BTreeMap::new();
        for number in numbers {
            let page = self.pool.peek_mut(number).expect("a victim is in the pool");
            self.log.force(page.lsn())?;
            page.seal(self.file.generation(), number);
            pages.insert(number, page.clone());
        }
        probe!("dirty pages are written before the pool replaces them");
        for page in pages.values() {
            self.log.check_ahead_of(page.lsn());
        }
        let writing = unless_full(self.file.write_behind(&pages))?;
        self.cleaner.round = writing.map(|writing| Round { pages, writing });
        Ok(())
    }

    /// Ends the round if it has this page.
    pub fn await_cleaner(&mut self, number: PageNo) -> Result<(), Error> {
        if self.cleaner.has(number) { self.end_round() } else { Ok(()) }
    }

    /// Waits for the round, if there is one, and notes what the data file has now.
    pub fn end_round(&mut self) -> Result<(), Error> {
        let Some(Round { pages, writing }) = self.cleaner.round.take() else { return Ok(()) };
        if unless_full(self.file.await_writes(writing))?.is_none() {
            return Ok(());
        }
        for (number, page) in pages {
            assert!(self.pool.is_dirty(number), "page {number} was written twice at the same time");
            self.written.insert(number, page.version());
            if self.pool.peek(number).is_some_and(|now| now.lsn() == page.lsn()) {
                self.pool.clean(number);
            } else {
                self.pool.traffic.writes += 1;
            }
        }
        Ok(())
    }
}

/// Some file systems need space to overwrite a page. If there is none, the pages of the round stay dirty, and whoever has to
/// write one of them gets the error.
fn unless_full<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if is_full(&error) => Ok(None),
        result => result.map(Some),
    }
}
