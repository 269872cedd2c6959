//! The step checks of the B+ tree.
//!
//! A [`Shadow`] has each page as the log has left it. The pool and the versions of the data file must agree with it. It also
//! lets a [survey](super::survey) run between two batches, without a read of the disk or a change of the pool.

use std::collections::BTreeMap;
use std::mem::replace;

use super::log::{Builder, Kind};
use super::meta::META;
use super::page::{HEADER, Lsn, Page, PageNo};
use super::pages::Pages;
use super::pool::{Access, Pool};
use super::search::Search as _;
use super::{BTree, Replacement, patch, survey};
use crate::checks::Model;
use crate::{Error, Status};
use engine_base::disk::Disk;

/// Pages that only an earlier process has changed arrive one by one.
#[derive(Default)]
pub(super) struct Shadow {
    pages: BTreeMap<PageNo, Page>,
    /// All pages from the counters up to this one are there.
    complete: PageNo,
}

impl Shadow {
    /// Notes a page that a record has just changed.
    pub fn note_logged(&mut self, number: PageNo, pool: &Pool) {
        self.pages.insert(number, pool.peek(number).expect("a changed page is in the pool").clone());
    }

    /// Redoes and undoes a record that is about to join the log which begins at `start`.
    pub fn check_record(&self, record: &Builder, kind: Kind, start: Lsn, before: &BTreeMap<PageNo, Page>, pool: &Pool) {
        let mut changes = record.changes();
        for (&number, old) in before {
            let change = changes.next().expect("the record has each changed page");
            assert_eq!(change.page, number, "the record has another page than was changed");
            let logged = self.pages.get(&number).unwrap_or(old);
            assert!(change.whole || logged.lsn() >= start, "this log could not repair page {number} if it were torn");
            let mut page = if change.whole { Page::new(old.size()) } else { logged.clone() };
            patch::apply(change.redo, page.bytes_mut()).expect("a new patch is valid");
            assert_same(&page, pool.peek(number).expect("a changed page is in the pool"), number, "after a redo");
            if kind == Kind::Change {
                patch::apply(change.undo, page.bytes_mut()).expect("a new patch is valid");
                assert_same(&page, old, number, "after an undo");
            }
        }
    }

    /// A pool with all pages before `end`. Those of the `real` pool must be the same.
    fn pool(&self, end: PageNo, real: &Pool) -> Pool {
        let mut pool = Pool::new(Replacement::Clock, end as usize);
        for (&number, logged) in self.pages.range(..end) {
            if let Some(page) = real.peek(number) {
                assert_eq!(page.lsn(), logged.lsn(), "the pool has another version of page {number} than the log");
                assert_same(page, logged, number, "between the pool and the log");
            }
            pool.insert(number, logged.clone(), Access::Lookup);
        }
        pool
    }
}

#[track_caller]
fn assert_same(a: &Page, b: &Page, number: PageNo, when: &str) {
    assert_eq!(a.bytes()[HEADER..], b.bytes()[HEADER..], "page {number} differs {when}");
}

impl<D: Disk> BTree<D> {
    /// Checks the store after a batch, or after a step of shrinking.
    pub(super) fn check_step(&self) -> Result<(), Error> {
        let Some(model) = &self.model else { return Ok(()) };
        model.check_count(self.status.keys);
        self.latched(|pages| {
            assert!(!pages.is_in_transaction(), "a step has left its transaction open");
            let was_watched = replace(&mut pages.is_watched, true);
            let result = pages.check_all(model, &self.status);
            pages.is_watched = was_watched;
            result
        })
    }
}

impl<D: Disk> Pages<D> {
    /// The `status` must be that of the last transaction.
    fn check_all(&mut self, model: &Model, status: &Status) -> Result<(), Error> {
        if should_check!("the pool's list of dirty pages agrees with its frames", self.pool.len()) {
            self.pool.check_frames(self.log.first());
        }
        let end = (status.disk_size / self.page_size() as u64) as PageNo;
        if self.complete_shadow(end)?
            && should_check!("a B+ tree passes a survey between two steps", 2 * (status.keys as usize + end as usize))
            && let Some(shadow) = &self.shadow
        {
            let copy = shadow.pool(end, &self.pool);
            let real = replace(&mut self.pool, copy);
            let result = self.check_structure(model, status).and_then(|()| self.check_versions(end, &real));
            self.pool = real;
            // All pages were in memory, so no fault of the disk explains an error.
            assert_eq!(result, Ok(()), "the pages of the store contradict each other");
        }
        Ok(())
    }

    /// Returns whether the shadow has all pages before `end`. Takes at most one from the disk, so that no step takes long.
    fn complete_shadow(&mut self, end: PageNo) -> Result<bool, Error> {
        while let Some(shadow) = &mut self.shadow {
            let number = shadow.complete + 1;
            if number >= end {
                return Ok(true);
            }
            if shadow.pages.contains_key(&number) {
                shadow.complete = number;
                continue;
            }
            let page = self.read(number)?;
            self.shadow.as_mut().expect("a read leaves the shadow").pages.insert(number, page);
            if self.pool.peek(number).is_none() {
                break;
            }
        }
        Ok(false)
    }

    fn check_structure(&mut self, model: &Model, status: &Status) -> Result<(), Error> {
        let found = survey::survey(self)?;
        assert_eq!((status.keys, status.size), (found.keys, found.size), "the status differs from the leaves");
        for (key, value) in model.pairs() {
            assert_eq!(self.get(key)?.as_deref(), Some(value), "the tree lacks the last value of {key:?}");
        }
        if let Some(tail) = self.tail {
            let mut free: Vec<PageNo> = Vec::new();
            for _ in 0..found.free {
                free.push(self.next_free(free.last().copied().unwrap_or(0))?);
            }
            tail.check(&free);
        }
        Ok(())
    }

    /// The data file has got the last change of each page, unless the `real` pool calls that page dirty.
    fn check_versions(&mut self, end: PageNo, real: &Pool) -> Result<(), Error> {
        for number in (META..end).filter(|&number| !real.is_dirty(number)) {
            if let Some(written) = self.version(number)? {
                assert_eq!(written, self.read(number)?.version(), "page {number} is clean, but was not written");
            }
        }
        Ok(())
    }
}
