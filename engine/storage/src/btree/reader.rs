//! Reads pages for one of several threads, which never holds the latch of the store while it waits for the disk.
//!
//! It takes over where a [search that shares the latch](super::pooled) gives up. It has the latch for itself while it finds its
//! pages in the pool. At a miss it lets go:
//!
//! ```text
//! reader A   [root, branch, miss 7]  read 7, check it . . . . . . . . . . .  [7 is there]  search the leaf
//! reader B                           [root, branch, miss 7]  read 7, check it  [add 7]  search the leaf
//!                                                                               [...] holds the latch
//! ```
//!
//! What a reader has seen stays true meanwhile, because a batch needs the store for itself. So the data file has the newest
//! version of each page that is not in the pool, and nobody writes that page. Two readers that miss the same page both read
//! it, and the second finds it in the pool. No reader waits for another one's read, and each keeps the page that it has read
//! even if the pool drops it at once. So every reader makes progress, in the smallest pool too.
//!
//! If [`super::cleaner`] has not written the page to replace, the reader does so, without the latch. The page stays in the
//! pool until it is written, so nobody reads its old version from the file. Only if two readers have to sync the log for that
//! does one wait for the other, see [`crate::syncs`].

use super::file::DataFile;
use super::page::{Page, PageNo, u32_at};
use super::pages::Pages;
use super::pool::Access;
use super::search::Search;
use super::versions;
use crate::Error;
use engine_base::disk::Disk;
use engine_base::latch::{Exclusive, Latch};

pub(super) struct Reader<'a, D: Disk> {
    latch: &'a Latch<Pages<D>>,
    held: Option<Exclusive<'a, Pages<D>>>,
    file: &'a DataFile<D::File>,
    access: Access,
    /// Whether it looks for a hash bucket, see [`super::resident`].
    pub uses_resident_pages: bool,
}

impl<'a, D: Disk> Reader<'a, D> {
    pub fn new(latch: &'a Latch<Pages<D>>, file: &'a DataFile<D::File>, access: Access) -> Self {
        Self { latch, held: None, file, access, uses_resident_pages: false }
    }

    /// Takes the latch, unless this reader has it.
    #[inline]
    pub fn pages(&mut self) -> &mut Pages<D> {
        self.held.get_or_insert_with(|| self.latch.write())
    }

    #[inline]
    fn read_pooled(&mut self, number: PageNo) -> Result<Page, Error> {
        let access = self.access;
        let Pages { pool, is_watched, .. } = self.pages();
        let known = if *is_watched { pool.peek(number) } else { pool.request(number, access) };
        match known {
            Some(page) => Ok(page.clone()),
            None => self.load(number),
        }
    }

    fn read_resident(&mut self, number: PageNo) -> Result<Page, Error> {
        if let Some(page) = self.pages().pool.resident.get(number) {
            return Ok(page.clone());
        }
        let page = self.read_pooled(number)?;
        let Pages { pool, is_watched, .. } = self.pages();
        if !*is_watched {
            pool.resident.offer(number, &page);
        }
        Ok(page)
    }

    /// Reads a page that was not in the pool.
    #[inline(never)]
    fn load(&mut self, number: PageNo) -> Result<Page, Error> {
        let version = self.version(number)?;
        let pages = self.pages();
        let (log_end, is_watched) = (pages.log.end(), pages.is_watched);
        self.release();
        let page = self.file.read(number, version, log_end)?;
        if !is_watched {
            self.admit(number, page.clone())?;
        }
        Ok(page)
    }

    /// Reads pages for a long scan. They replace no others in the pool, which they would leave before their next use.
    pub fn read_all(&mut self, numbers: &[PageNo]) -> Result<Vec<Page>, Error> {
        let Pages { pool, is_watched, log, .. } = self.pages();
        if *is_watched {
            return numbers.iter().map(|&number| self.read(number)).collect();
        }
        let log_end = log.end();
        let mut found: Vec<_> = numbers.iter().map(|&number| pool.request(number, Access::Scan).cloned()).collect();
        let mut missing: Vec<usize> = (0..numbers.len()).filter(|&at| found[at].is_none()).collect();
        missing.sort_unstable_by_key(|&at| numbers[at]);
        let runs = || missing.chunk_by(|&a, &b| numbers[b] - numbers[a] == 1);
        self.release();
        // The disk can then fetch the runs side by side.
        runs().skip(1).for_each(|run| self.file.read_ahead(numbers[run[0]], run.len()));
        for run in runs() {
            let versions = run.iter().map(|&at| self.version(numbers[at])).collect::<Result<Vec<_>, _>>()?;
            self.release();
            let read = self.file.read_run(numbers[run[0]], &versions, log_end)?;
            let Pages { pool, capacity, .. } = self.pages();
            for (&at, page) in run.iter().zip(read) {
                pool.traffic.reads += 1;
                if pool.len() < *capacity && pool.peek(numbers[at]).is_none() {
                    pool.insert(numbers[at], page.clone(), Access::Scan);
                }
                found[at] = Some(page);
            }
        }
        Ok(found.into_iter().map(|page| page.expect("each page was in the pool or in a run")).collect())
    }

    /// Like [`Pages::version`].
    fn version(&mut self, number: PageNo) -> Result<Option<u32>, Error> {
        if let Some(version) = self.pages().written.get(&number) {
            return Ok(Some(*version));
        }
        let (page, at) = versions::place(self.page_size(), number);
        Ok(if page == number { None } else { Some(u32_at(self.read(page)?.bytes(), at)) })
    }

    /// Adds a page to the pool, and replaces another one if that is full.
    fn admit(&mut self, number: PageNo, page: Page) -> Result<(), Error> {
        let access = self.access.to(&page);
        let mut replaced = None;
        self.pages().pool.traffic.reads += 1;
        loop {
            let Pages { pool, capacity, .. } = self.pages();
            if pool.peek(number).is_some() {
                break;
            }
            if pool.len() < *capacity {
                pool.insert(number, page, access);
                break;
            }
            // Without a victim, other readers are freeing all frames for their own pages.
            let Some(victim) = pool.victim() else { break };
            let pages = self.pages();
            if pages.cleaner.has(victim) {
                if pages.cleaner.is_busy() {
                    // To wait would block the latch. This reader has its page, and the pool does without it.
                    break;
                }
                pages.end_round()?;
            }
            if pages.pool.is_dirty(victim) {
                self.write(victim)?;
            }
            replaced = Some(self.pages().pool.remove(victim));
        }
        self.release();
        // Others need not wait while its memory is freed.
        drop(replaced);
        Ok(())
    }

    /// Writes a dirty victim, after the log of its last change.
    fn write(&mut self, victim: PageNo) -> Result<(), Error> {
        let Pages { pool, log, .. } = self.pages();
        let mut page = pool.begin_leaving(victim);
        let force = (!log.is_durable(page.lsn())).then(|| log.syncing());
        self.release();
        let result = force.map_or(Ok(()), |force| force()).and_then(|()| self.file.write(victim, &mut page));
        let Pages { pool, written, .. } = self.pages();
        if result.is_ok() {
            written.insert(victim, page.version());
            pool.clean(victim);
            pool.traffic.eviction_writes += 1;
            self.pages().log.check_ahead_of(page.lsn());
        } else {
            pool.stay(victim);
        }
        result
    }
}

impl<D: Disk> Search for Reader<'_, D> {
    #[inline]
    fn read(&mut self, number: PageNo) -> Result<Page, Error> {
        if self.uses_resident_pages { self.read_resident(number) } else { self.read_pooled(number) }
    }

    fn page_size(&self) -> usize {
        self.file.page_size()
    }

    fn corrupt(&self, number: PageNo, reason: &str) -> Error {
        self.file.corrupt(number, reason)
    }

    fn release(&mut self) {
        self.held = None;
    }

    fn approach_leaf(&mut self, branch: &Page, position: usize, reverse: bool) {
        if self.access == Access::Scan {
            let leaves = self.pages().leaves_ahead(branch, position, reverse);
            for run in leaves.chunk_by(|a, b| b - a == 1) {
                probe!("a scan reads leaves ahead");
                // The request itself can wait for the disk's queue.
                self.release();
                self.file.read_ahead(run[0], run.len());
            }
        }
    }
}
