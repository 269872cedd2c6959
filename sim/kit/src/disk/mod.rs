//! The simulated disk in the shape that other people's engines expect: with the errors and the traits of `std::io`, and
//! with handles that are `Send` and `Sync`.

mod file;
mod local;
mod process;

use std::io;
use std::path::{Component, Path};
use std::sync::Arc;

use engine_base::disk::{Disk as _, Error, ErrorKind};

pub use file::File;
use local::Local;
pub(crate) use process::{Death, Process};

/// A file system that is empty at first, and outlives the processes that use it. Its root is `""`, `"."` or `"/"`.
///
/// A power loss keeps any part of what was not synced: of the contents of files, and also of their names.
#[derive(Clone, Debug)]
pub struct Disk(Arc<Local<Process>>);

impl Disk {
    pub(crate) fn of(process: &Process) -> Self {
        Self(Arc::new(Local::new(process.clone())))
    }

    /// Opens a file for reading and writing, and creates it if it is missing. A new name is durable only after
    /// [`Disk::sync_dir`].
    pub fn open(&self, path: impl AsRef<Path>) -> io::Result<File> {
        let file = self.0.get()?.disk.open(&plain(path)?).map_err(to_io)?;
        Ok(File::new(self.clone(), file))
    }

    /// Like [`Disk::open`], but fails with [`io::ErrorKind::NotFound`] if the file is missing.
    pub fn open_existing(&self, path: impl AsRef<Path>) -> io::Result<File> {
        if !self.exists(&path)? {
            return Err(to_io(Error::new("open", plain(path)?, ErrorKind::NotFound)));
        }
        self.open(path)
    }

    /// Like [`Disk::open`], but empties the file.
    pub fn create(&self, path: impl AsRef<Path>) -> io::Result<File> {
        let file = self.open(path)?;
        file.set_len(0)?;
        Ok(file)
    }

    /// Whether a file or a directory has this name now, even if the name is not durable yet.
    pub fn exists(&self, path: impl AsRef<Path>) -> io::Result<bool> {
        let path = plain(path)?;
        Ok(path.is_empty() || self.0.get()?.disk.exists(&path).map_err(to_io)?)
    }

    /// Renames a file atomically, and replaces a file at `to`.
    pub fn rename(&self, from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
        self.0.get()?.disk.rename(&plain(from)?, &plain(to)?).map_err(to_io)
    }

    /// Removes a file.
    pub fn remove(&self, path: impl AsRef<Path>) -> io::Result<()> {
        self.0.get()?.disk.remove(&plain(path)?).map_err(to_io)
    }

    /// The sorted names in a directory.
    pub fn list(&self, directory: impl AsRef<Path>) -> io::Result<Vec<String>> {
        self.0.get()?.disk.list(&plain(directory)?).map_err(to_io)
    }

    /// Creates a directory and its missing parents.
    pub fn create_dir(&self, directory: impl AsRef<Path>) -> io::Result<()> {
        self.0.get()?.disk.create_dir(&plain(directory)?).map_err(to_io)
    }

    /// Makes the names in a directory durable, but not the contents of its files.
    pub fn sync_dir(&self, directory: impl AsRef<Path>) -> io::Result<()> {
        let process = self.0.get()?;
        process.before_sync();
        process.disk.sync_dir(&plain(directory)?).map_err(to_io)
    }
}

/// The one way in which the simulated disk spells a path.
fn plain(path: impl AsRef<Path>) -> io::Result<String> {
    let path = path.as_ref();
    let names = path.components().filter(|part| !matches!(part, Component::RootDir | Component::CurDir));
    let names: Option<Vec<&str>> = names.map(|name| name.as_os_str().to_str()).collect();
    let invalid = || io::Error::new(io::ErrorKind::InvalidInput, format!("the path {} is not UTF-8", path.display()));
    Ok(names.ok_or_else(invalid)?.join("/"))
}

fn to_io(error: Error) -> io::Error {
    let kind = match error.kind {
        ErrorKind::NotFound => io::ErrorKind::NotFound,
        ErrorKind::UnexpectedEof => io::ErrorKind::UnexpectedEof,
        ErrorKind::NoSpace => io::ErrorKind::StorageFull,
        _ => io::ErrorKind::Other,
    };
    io::Error::new(kind, error)
}

#[cfg(test)]
mod tests {
    use std::io::{Seek, SeekFrom, Write};

    use sim_core::hardware::disk::{DiskOptions, SimDisk};
    use sim_core::hardware::streams::stream;

    use super::*;

    fn disk() -> Disk {
        Disk::of(&Process::new(SimDisk::new(DiskOptions::default(), stream(1, "disk", 0))))
    }

    #[test]
    fn a_file_is_a_stream_under_each_spelling_of_its_path() -> io::Result<()> {
        let disk = disk();
        disk.create_dir("data/")?;
        let mut file = disk.open("/data/log")?;
        file.write_all(b"abcd")?;
        assert_eq!(file.seek(SeekFrom::End(-1))?, 3);
        file.write_all(b"ef")?;
        assert!(file.seek(SeekFrom::Current(-6)).is_err());
        assert_eq!(io::read_to_string(disk.open_existing("./data//log")?)?, "abcef");
        assert_eq!(disk.list(".")?, ["data"]);
        assert_eq!(disk.create("data/log")?.size()?, 0);
        assert_eq!(disk.open_existing("log").unwrap_err().kind(), io::ErrorKind::NotFound);
        assert_eq!(disk.remove("log").unwrap_err().kind(), io::ErrorKind::NotFound);
        Ok(())
    }

    #[test]
    fn a_length_that_does_not_fit_changes_nothing() -> io::Result<()> {
        let disk = disk();
        disk.0.get()?.disk.set_capacity(Some(4_096));
        let file = disk.open("data")?;
        file.set_len(1_000)?;
        assert_eq!(file.set_len(8_192).unwrap_err().kind(), io::ErrorKind::StorageFull);
        assert_eq!(file.size()?, 1_000);
        Ok(())
    }

    #[test]
    fn another_thread_is_told_what_is_wrong() {
        let file = disk().open("log").unwrap();
        let error = std::thread::scope(|scope| scope.spawn(|| file.sync()).join()).unwrap().unwrap_err();
        assert!(error.to_string().contains("background threads"), "{error}");
    }
}
