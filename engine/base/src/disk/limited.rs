//! A disk that is full once its files have a given size together.
//!
//! The engine already copes with a full disk: it refuses commits in time, cuts its logs, and keeps a reserve for DELETE and VACUUM. So a
//! limit on the size of a database needs no rule of its own. This disk counts the lengths of all files, reports the rest of the limit
//! as its free space, and refuses to let a file grow beyond that.
//!
//! A removed file counts until its last handle is closed, because it keeps its space for so long.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::{Disk, Error, ErrorKind, Extent, File, Writing};
use crate::latch::Latch;

/// A disk with a limit on the lengths of its files together. Clones share the limit. It does not notice what others write meanwhile.
#[derive(Clone)]
pub struct LimitedDisk<D> {
    disk: D,
    total: Arc<Total>,
    by_path: Arc<Latch<BTreeMap<String, Arc<Length>>>>,
}

/// A file of a [`LimitedDisk`].
pub struct LimitedFile<F> {
    file: F,
    path: String,
    length: Arc<Length>,
}

struct Total {
    bytes: AtomicU64,
    limit: AtomicU64,
    refusals: AtomicU64,
}

/// The part of one file in the total. Its name and its handles share it.
struct Length {
    bytes: AtomicU64,
    total: Arc<Total>,
}

impl Length {
    fn set(&self, bytes: u64) {
        // In this order, the total is never too small.
        self.total.bytes.fetch_add(bytes, Relaxed);
        self.total.bytes.fetch_sub(self.bytes.swap(bytes, Relaxed), Relaxed);
    }

    /// Returns false if the file cannot have so many bytes.
    fn grow_to(&self, bytes: u64) -> bool {
        let more = bytes.saturating_sub(self.bytes.load(Relaxed));
        let within_limit =
            |total: u64| total.checked_add(more).filter(|total| *total <= self.total.limit.load(Relaxed));
        if more == 0 || self.total.bytes.fetch_update(Relaxed, Relaxed, within_limit).is_err() {
            return more == 0;
        }
        // Another thread may have paid for a part of the growth.
        let grown = bytes.saturating_sub(self.bytes.fetch_max(bytes, Relaxed));
        self.total.bytes.fetch_add(grown, Relaxed);
        self.total.bytes.fetch_sub(more, Relaxed);
        true
    }
}

impl Drop for Length {
    fn drop(&mut self) {
        self.set(0);
    }
}

impl<D: Disk> LimitedDisk<D> {
    /// Measures the files of a disk. They may exceed the limit already, and then none can grow.
    pub fn new(disk: D, limit: u64) -> Result<Self, Error> {
        let limited = Self {
            disk,
            total: Arc::new(Total { bytes: 0.into(), limit: limit.into(), refusals: 0.into() }),
            by_path: Arc::default(),
        };
        limited.measure("")?;
        Ok(limited)
    }

    /// Changes the limit, also for all clones.
    pub fn set_limit(&self, limit: u64) {
        self.total.limit.store(limit, Relaxed);
    }

    /// The lengths of all files together.
    pub fn used(&self) -> u64 {
        self.total.bytes.load(Relaxed)
    }

    /// How many changes have failed for the limit. The engine refuses most commits before it comes to that.
    pub fn refusals(&self) -> u64 {
        self.total.refusals.load(Relaxed)
    }

    fn measure(&self, dir: &str) -> Result<(), Error> {
        for name in self.disk.list(dir)? {
            let path = if dir.is_empty() { name } else { format!("{dir}/{name}") };
            let measured = match self.open(&path) {
                // A directory cannot be opened.
                Err(Error { kind: ErrorKind::Other(_), .. }) => self.measure(&path),
                opened => opened.map(drop),
            };
            match measured {
                // What can be neither opened nor listed is not of the database, like `lost+found` or a socket.
                Err(Error { kind: ErrorKind::Other(_) | ErrorKind::NotFound, .. }) | Ok(()) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

impl<D: Disk> Disk for LimitedDisk<D> {
    type File = LimitedFile<D::File>;
    type Lock = D::Lock;

    fn open(&self, path: &str) -> Result<Self::File, Error> {
        // The latch keeps the names as they are.
        let mut by_path = self.by_path.write();
        let file = self.disk.open(path)?;
        if !by_path.contains_key(path) {
            let length = Length { bytes: 0.into(), total: Arc::clone(&self.total) };
            length.set(file.len()?);
            by_path.insert(path.to_owned(), Arc::new(length));
        }
        Ok(LimitedFile { file, path: path.to_owned(), length: Arc::clone(&by_path[path]) })
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Error> {
        let mut by_path = self.by_path.write();
        self.disk.rename(from, to)?;
        match by_path.remove(from) {
            Some(length) => by_path.insert(to.to_owned(), length),
            None => by_path.remove(to),
        };
        Ok(())
    }

    fn remove(&self, path: &str) -> Result<(), Error> {
        let mut by_path = self.by_path.write();
        self.disk.remove(path)?;
        by_path.remove(path);
        Ok(())
    }

    fn free_space(&self) -> Result<Option<u64>, Error> {
        let rest = self.total.limit.load(Relaxed).saturating_sub(self.used());
        Ok(Some(self.disk.free_space()?.map_or(rest, |free| free.min(rest))))
    }

    crate::forward! { disk;
        fn exists(path: &str) -> Result<bool, Error>;
        fn list(dir: &str) -> Result<Vec<String>, Error>;
        fn create_dir(dir: &str) -> Result<(), Error>;
        fn sync_dir(dir: &str) -> Result<(), Error>;
        fn is_name_synced(path: &str) -> Option<bool>;
        fn open_file_limit() -> Option<usize>;
        fn lock(path: &str) -> Result<D::Lock, Error>;
        fn salt() -> u32;
        fn can_fall_behind() -> bool;
        fn is_behind() -> bool;
        fn catch_up() -> Result<(), Error>;
        fn hold_reserve(bytes: u64) -> Result<(), Error>;
    }
}

impl<F: File> LimitedFile<F> {
    /// Makes a change that reaches up to `end`, if the limit allows it.
    fn grow<T>(
        &self,
        operation: &'static str,
        end: u64,
        change: impl FnOnce() -> Result<T, Error>,
    ) -> Result<T, Error> {
        if !self.length.grow_to(end) {
            probe!("a file cannot grow beyond the limit of its disk");
            self.length.total.refusals.fetch_add(1, Relaxed);
            return Err(Error::new(operation, &self.path, ErrorKind::NoSpace));
        }
        match change() {
            // Any other error is the end of the process.
            Err(error) if error.kind == ErrorKind::NoSpace => {
                self.length.set(self.file.len()?);
                Err(error)
            }
            result => result,
        }
    }
}

/// A write of nothing does not extend its file.
fn end_of(data: &[u8], offset: u64) -> u64 {
    if data.is_empty() { 0 } else { offset.saturating_add(data.len() as u64) }
}

impl<F: File> File for LimitedFile<F> {
    fn write_at(&self, data: &[u8], offset: u64) -> Result<(), Error> {
        self.grow("write", end_of(data, offset), || self.file.write_at(data, offset))
    }

    fn write_behind(&self, extents: Vec<Extent>) -> Result<Writing, Error> {
        let end = extents.iter().map(|(offset, data)| end_of(data, *offset)).max().unwrap_or(0);
        self.grow("write", end, || self.file.write_behind(extents))
    }

    fn set_len(&self, len: u64) -> Result<(), Error> {
        self.grow("resize", len, || self.file.set_len(len))?;
        self.length.set(len);
        Ok(())
    }

    crate::forward! { file;
        fn read_at(buf: &mut [u8], offset: u64) -> Result<(), Error>;
        fn len() -> Result<u64, Error>;
        fn sync() -> Result<(), Error>;
        fn is_synced() -> Option<bool>;
        fn remains() -> Result<Option<Vec<u8>>, Error>;
        fn read_ahead(offset: u64, len: u64);
        fn write_back();
        fn is_writing_back() -> bool;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::MemDisk;

    #[test]
    fn files_share_the_limit_and_free_their_part_with_their_last_handle() {
        let below = MemDisk::new();
        below.create_dir("a/b").unwrap();
        below.open("a/b/old").unwrap().set_len(60).unwrap();
        let disk = LimitedDisk::new(below, 100).unwrap();
        let (old, new) = (disk.open("a/b/old").unwrap(), disk.open("new").unwrap());
        assert_eq!(new.write_at(&[1; 40], 1).unwrap_err().kind, ErrorKind::NoSpace);
        new.write_at(&[1; 40], 0).unwrap();
        old.write_at(&[1; 60], 0).unwrap();
        assert_eq!(old.set_len(61).unwrap_err().kind, ErrorKind::NoSpace);
        disk.rename("new", "a/b/old").unwrap();
        assert_eq!(disk.free_space(), Ok(Some(0)));
        drop((old, new));
        assert_eq!(disk.free_space(), Ok(Some(60)));
        disk.open("a/b/old").unwrap().set_len(10).unwrap();
        assert_eq!(disk.used(), 10);
        disk.remove("a/b/old").unwrap();
        assert_eq!(disk.used(), 0);
    }
}
