//! The operating system's file system, below a root directory.
//!
//! Absolute paths, and paths with `.` or `..`, are refused, so no path leads out of the root. Symbolic links are
//! followed: anybody who can place them below the root can read and write there anyway. A lock is an advisory lock on a
//! file, which the operating system releases when the process ends. Some file systems cannot sync directories. On such
//! a file system the disk logs a warning, and goes on.
//!
//! A new root is private to its owner. New files and directories get no permission for others that the root lacks. If the
//! superuser creates them, they get the [`Owner`] of their directory.
//!
//! The kernel reads ahead in the background when it is asked to. A write-back is a sync on a thread of its own, and
//! [`File::write_behind`] has another thread.

#![expect(clippy::disallowed_types, reason = "this is the one place where the engine's disk meets real files")]

use std::fs::{self, DirBuilder, OpenOptions, Permissions, TryLockError};
use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, FileExt, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};

use super::{Disk, Error, ErrorKind, Extent, File, Owner, Writing, check_path, write_now};
use crate::latch::Latch;

/// Fewer writes are done at once, because a thread would cost about as much time as they do.
const WRITES_PER_THREAD: usize = 16;

/// What [`File::sync`] asks of the operating system. Directories are synced in each mode.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum SyncMode {
    /// `fsync`
    #[default]
    Full,
    /// `fdatasync`, which leaves out what is not needed to read the data, such as the time of the last change.
    Data,
    /// Nothing. The files survive the end of the process, but a power failure can leave them in any state.
    Off,
}

/// A directory of the operating system as a disk. Clones share it.
#[derive(Clone, Debug)]
pub struct OsDisk {
    root: Arc<PathBuf>,
    /// Whether the warning about directories that cannot be synced was logged.
    warned: Arc<AtomicBool>,
    sync: SyncMode,
    is_read_only: bool,
}

impl OsDisk {
    /// Uses an existing directory as the root.
    pub fn new(root: PathBuf) -> Self {
        Self { root: Arc::new(root), warned: Arc::default(), sync: SyncMode::Full, is_read_only: false }
    }

    /// Like [`OsDisk::new`], but needs no permission to write, and refuses each change. Its locks keep out only those who
    /// write. A store can be opened on a [dry run](super::DeferringDisk::dry_run) of it.
    pub fn read_only(root: PathBuf) -> Self {
        Self { is_read_only: true, ..Self::new(root) }
    }

    fn require_writable(&self, operation: &'static str, path: &str) -> Result<(), Error> {
        if self.is_read_only { Err(failed(operation, path, &io::ErrorKind::ReadOnlyFilesystem.into())) } else { Ok(()) }
    }

    /// The same disk, whose files are synced in this mode.
    #[must_use]
    pub fn with_sync(self, sync: SyncMode) -> Self {
        Self { sync, ..self }
    }

    /// Uses a directory as the root. Creates it durably if it is missing. If it is new or empty, only its owner may use it.
    pub fn create(root: &Path) -> Result<Self, Error> {
        let disk = Self::new(root.to_path_buf());
        let created = create_durably(root, &mut |parent| disk.sync_entries(parent)).and_then(|()| make_private(root));
        created.map_err(|error| failed("create", &root.to_string_lossy(), &error))?;
        Ok(disk)
    }

    /// Makes the names in a directory durable, if its file system can.
    fn sync_entries(&self, directory: &Path) -> io::Result<()> {
        let synced = fs::File::open(directory).and_then(|directory| directory.sync_all());
        synced.or_else(|error| self.accept_unsynced(directory, error))
    }

    /// Accepts an error which means that this directory can never be synced, and logs a warning the first time. Returns
    /// any other error.
    fn accept_unsynced(&self, directory: &Path, error: io::Error) -> io::Result<()> {
        let never = match error.kind() {
            io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported => true,
            // A sync needs permission to read the directory. Creating files in it does not.
            io::ErrorKind::PermissionDenied => true,
            _ => error.raw_os_error() == Some(EBADF),
        };
        if !never {
            return Err(error);
        }
        if !self.warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(target: "engine::disk::os",
                directory = %directory.display(), %error,
                "cannot sync this directory: a power failure may remove files that were created in it"
            );
        }
        Ok(())
    }

    /// The operating system's path of a file, or of a directory other than the root.
    fn resolve(&self, operation: &'static str, path: &str) -> Result<PathBuf, Error> {
        check_path(path).map_err(|kind| Error::new(operation, path, kind))?;
        Ok(self.root.join(path))
    }

    fn resolve_directory(&self, operation: &'static str, dir: &str) -> Result<PathBuf, Error> {
        if dir.is_empty() { Ok(self.root.to_path_buf()) } else { self.resolve(operation, dir) }
    }

    /// The permissions of a new directory, before the umask.
    fn mode(&self) -> io::Result<u32> {
        Ok(fs::metadata(self.root.join("."))?.permissions().mode() & 0o777 | PRIVATE)
    }

    fn open_file(&self, operation: &'static str, path: &str) -> Result<fs::File, Error> {
        let real = self.resolve(operation, path)?;
        if self.is_read_only {
            return fs::File::open(real).map_err(|error| failed(operation, path, &error));
        }
        let opened = self.mode().and_then(|mode| {
            let mut options = OpenOptions::new();
            options.read(true).write(true).mode(mode & 0o666);
            if let Some(owner) = real.parent().and_then(Owner::of_data) {
                match options.clone().create_new(true).open(&real) {
                    Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                    created => return created.and_then(|file| owner.give(&file, &real).map(|()| file)),
                }
            }
            options.create(true).truncate(false).open(real)
        });
        opened.map_err(|error| failed(operation, path, &error))
    }
}

impl Disk for OsDisk {
    type File = OsFile;
    type Lock = OsLock;

    fn open(&self, path: &str) -> Result<OsFile, Error> {
        Ok(OsFile {
            file: Arc::new(self.open_file("open", path)?),
            path: path.to_owned(),
            write_back: Latch::default(),
            sync: self.sync,
        })
    }

    fn exists(&self, path: &str) -> Result<bool, Error> {
        let real = self.resolve_directory("look for", path)?;
        match fs::metadata(real) {
            Ok(_) => Ok(true),
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(false),
            Err(error) => Err(failed("look for", path, &error)),
        }
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Error> {
        self.require_writable("rename", from)?;
        let (real_from, real_to) = (self.resolve("rename", from)?, self.resolve("rename", to)?);
        // The operating system would rename a directory too, but a `Disk` only renames files.
        let metadata = fs::metadata(&real_from).map_err(|error| failed("rename", from, &error))?;
        if metadata.is_dir() {
            return Err(Error::new("rename", from, ErrorKind::Other("is a directory".to_owned())));
        }
        fs::rename(real_from, real_to).map_err(|error| failed("rename", from, &error))
    }

    fn remove(&self, path: &str) -> Result<(), Error> {
        self.require_writable("remove", path)?;
        fs::remove_file(self.resolve("remove", path)?).map_err(|error| failed("remove", path, &error))
    }

    fn list(&self, dir: &str) -> Result<Vec<String>, Error> {
        let real = self.resolve_directory("list", dir)?;
        let mut names = Vec::new();
        for entry in fs::read_dir(real).map_err(|error| failed("list", dir, &error))? {
            let name = entry.map_err(|error| failed("list", dir, &error))?.file_name();
            // The engine's names are UTF-8, so any other file is not one of them.
            names.extend(name.into_string().ok());
        }
        names.sort_unstable();
        Ok(names)
    }

    fn create_dir(&self, dir: &str) -> Result<(), Error> {
        self.require_writable("create directory", dir)?;
        let real = self.resolve_directory("create directory", dir)?;
        let created =
            self.mode().and_then(|mode| match real.ancestors().find(|path| path.exists()).and_then(Owner::of_data) {
                Some(owner) => owner.create_directory(&real, mode),
                None => DirBuilder::new().recursive(true).mode(mode).create(real),
            });
        created.map_err(|error| failed("create directory", dir, &error))
    }

    fn sync_dir(&self, dir: &str) -> Result<(), Error> {
        let real = self.resolve_directory("sync directory", dir)?;
        let metadata = fs::metadata(&real).map_err(|error| failed("sync directory", dir, &error))?;
        if !metadata.is_dir() {
            return Err(Error::new("sync directory", dir, ErrorKind::Other("not a directory".to_owned())));
        }
        if self.is_read_only {
            return Ok(());
        }
        self.sync_entries(&real).map_err(|error| failed("sync directory", dir, &error))
    }

    fn free_space(&self) -> Result<Option<u64>, Error> {
        match rustix::io::retry_on_intr(|| rustix::fs::statvfs(&*self.root)) {
            // Some network and FUSE file systems report no sizes.
            Ok(found) if found.f_blocks == 0 || found.f_frsize == 0 => Ok(None),
            Ok(found) => Ok(Some(found.f_bavail.saturating_mul(found.f_frsize))),
            // The answer is only advice. If the disk has failed, the next write says so.
            Err(error) => {
                tracing::debug!(target: "engine::disk::os", %error, "the free space of the disk is unknown");
                Ok(None)
            }
        }
    }

    fn lock(&self, path: &str) -> Result<OsLock, Error> {
        let file = self.open_file("lock", path)?;
        let locked = if self.is_read_only { file.try_lock_shared() } else { file.try_lock() };
        match locked {
            Ok(()) => Ok(OsLock { file }),
            Err(TryLockError::WouldBlock) => Err(Error::new("lock", path, ErrorKind::Locked)),
            Err(TryLockError::Error(error)) => Err(failed("lock", path, &error)),
        }
    }

    fn open_file_limit(&self) -> Option<usize> {
        rustix::process::getrlimit(rustix::process::Resource::Nofile).current?.try_into().ok()
    }

    fn salt(&self) -> u32 {
        RandomState::new().hash_one(0) as u32
    }
}

#[derive(Debug)]
pub struct OsFile {
    file: Arc<fs::File>,
    path: String,
    /// The last write-back, until a sync has taken its result.
    write_back: Latch<Option<JoinHandle<io::Result<()>>>>,
    sync: SyncMode,
}

impl OsFile {
    fn failed(&self, operation: &'static str, error: &io::Error) -> Error {
        failed(operation, &self.path, error)
    }
}

impl File for OsFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> Result<(), Error> {
        self.file.read_exact_at(buf, offset).map_err(|error| self.failed("read", &error))
    }

    fn write_at(&self, data: &[u8], offset: u64) -> Result<(), Error> {
        self.file.write_all_at(data, offset).map_err(|error| self.failed("write", &error))
    }

    fn len(&self) -> Result<u64, Error> {
        Ok(self.file.metadata().map_err(|error| self.failed("length of", &error))?.len())
    }

    fn set_len(&self, len: u64) -> Result<(), Error> {
        self.file.set_len(len).map_err(|error| self.failed("set length of", &error))
    }

    fn sync(&self) -> Result<(), Error> {
        // The kernel reports a lost write once, and may have reported it to the write-back.
        let written = self.write_back.write().take().map_or(Ok(()), |thread| thread.join().expect("it only syncs"));
        let sync = |()| match self.sync {
            SyncMode::Full => self.file.sync_all(),
            SyncMode::Data => self.file.sync_data(),
            SyncMode::Off => Ok(()),
        };
        written.and_then(sync).map_err(|error| self.failed("sync", &error))
    }

    #[cfg(any(target_os = "linux", target_os = "freebsd"))]
    fn read_ahead(&self, offset: u64, len: u64) {
        let Some(len) = std::num::NonZero::new(len) else { return };
        if let Err(error) = rustix::fs::fadvise(&self.file, offset, Some(len), rustix::fs::Advice::WillNeed) {
            tracing::debug!(target: "engine::disk::os", path = self.path, %error, "cannot read ahead");
        }
    }

    fn write_behind(&self, extents: Vec<Extent>) -> Result<Writing, Error> {
        if extents.len() < WRITES_PER_THREAD {
            return write_now(self, &extents);
        }
        let extents = Arc::new(extents);
        let (file, path, shared) = (Arc::clone(&self.file), self.path.clone(), Arc::clone(&extents));
        let write = move || {
            let written = shared.iter().try_for_each(|(offset, bytes)| file.write_all_at(bytes, *offset));
            written.map_err(|error| failed("write", &path, &error))
        };
        thread::Builder::new().name("write-behind".into()).spawn(write).map(Writing::on).or_else(|error| {
            tracing::debug!(target: "engine::disk::os", path = self.path, %error, "cannot write in the background");
            write_now(self, &extents)
        })
    }

    fn write_back(&self) {
        let mut write_back = self.write_back.write();
        if write_back.is_none() && self.sync != SyncMode::Off {
            let file = Arc::clone(&self.file);
            match thread::Builder::new().name("write-back".into()).spawn(move || file.sync_data()) {
                Ok(thread) => *write_back = Some(thread),
                Err(error) => {
                    tracing::debug!(target: "engine::disk::os", path = self.path, %error, "cannot write back, so the next sync does it");
                }
            }
        }
    }

    fn is_writing_back(&self) -> bool {
        self.write_back.read().as_ref().is_some_and(|thread| !thread.is_finished())
    }
}

/// Holds the lock until it is dropped, or until the process ends.
#[derive(Debug)]
pub struct OsLock {
    file: fs::File,
}

impl Drop for OsLock {
    fn drop(&mut self) {
        // A child process that another thread is starting has a copy of the descriptor, which would keep the lock for a moment.
        // If this fails, the lock still ends when the last copy is closed.
        _ = self.file.unlock();
    }
}

/// `EIO` on Linux, the BSDs and macOS. The standard library has no [`io::ErrorKind`] for it.
const EIO: i32 = 5;
/// `EBADF`. The standard library has no [`io::ErrorKind`] for it either.
const EBADF: i32 = 9;

/// All permissions for the owner, and none for others.
const PRIVATE: u32 = 0o700;

/// Closes an empty directory to all but its owner. One that is in use keeps the permissions that its operator has chosen.
fn make_private(directory: &Path) -> io::Result<()> {
    let is_content =
        |entry: &io::Result<fs::DirEntry>| !entry.as_ref().is_ok_and(|entry| entry.file_name() == "lost+found");
    let close = || match fs::read_dir(directory)?.find(is_content) {
        None => fs::set_permissions(directory, Permissions::from_mode(PRIVATE)),
        Some(_) => Ok(()),
    };
    match close() {
        Err(error) if matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::Unsupported) => {
            tracing::warn!(target: "engine::disk::os", directory = %directory.display(), %error, "cannot make this directory private");
            Ok(())
        }
        result => result,
    }
}

/// Creates a directory and its missing parents. Calls `sync` for each directory that got a new name. Also calls it for
/// the parent of a directory that exists, because the process that created that one may have ended before it synced.
fn create_durably(directory: &Path, sync: &mut impl FnMut(&Path) -> io::Result<()>) -> io::Result<()> {
    let Some(parent) = directory.parent() else { return Ok(()) };
    if !directory.is_dir() {
        create_durably(parent, sync)?;
        fs::create_dir_all(directory)?;
    }
    sync(if parent.as_os_str().is_empty() { Path::new(".") } else { parent })
}

fn failed(operation: &'static str, path: &str, error: &io::Error) -> Error {
    let kind = match error.kind() {
        io::ErrorKind::NotFound => ErrorKind::NotFound,
        io::ErrorKind::UnexpectedEof => ErrorKind::UnexpectedEof,
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded | io::ErrorKind::FileTooLarge => ErrorKind::NoSpace,
        _ if error.raw_os_error() == Some(EIO) => ErrorKind::Io,
        _ => ErrorKind::Other(error.to_string()),
    };
    Error::new(operation, path, kind)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use tracing::span::{Attributes, Id, Record};
    use tracing::{Event, Level, Metadata, Subscriber};

    use super::*;

    #[test]
    fn errors_of_the_operating_system_have_their_class() {
        let kind = |code| failed("write", "a", &io::Error::from_raw_os_error(code)).kind;
        assert_eq!(kind(5), ErrorKind::Io);
        assert_eq!(kind(28), ErrorKind::NoSpace);
        assert_eq!(kind(2), ErrorKind::NotFound);
        assert!(matches!(kind(13), ErrorKind::Other(message) if message.contains("denied")));
    }

    #[test]
    fn a_sync_reports_the_error_of_a_write_back() {
        let scratch = tempfile::tempdir().unwrap();
        let file = OsDisk::new(scratch.path().to_path_buf()).open("a").unwrap();
        file.write_at(b"data", 0).unwrap();
        file.write_back();
        file.sync().unwrap();
        assert!(!file.is_writing_back());
        *file.write_back.write() = thread::Builder::new().spawn(|| Err(io::Error::from_raw_os_error(EIO))).ok();
        // Another write-back must not replace the result.
        file.write_back();
        assert_eq!(file.sync().unwrap_err().kind, ErrorKind::Io);
    }

    #[test]
    fn writes_in_the_background_arrive_or_report_their_error() {
        let scratch = tempfile::tempdir().unwrap();
        let file = OsDisk::new(scratch.path().to_path_buf()).open("a").unwrap();
        let extents = |first: u64| (0..100).map(|byte| (first + u64::from(byte), Arc::from([byte]))).collect();
        file.write_behind(extents(0)).unwrap().wait().unwrap();
        drop(file.write_behind(extents(100)).unwrap());
        let mut bytes = [0; 200];
        file.read_at(&mut bytes, 0).unwrap();
        assert_eq!(bytes, std::array::from_fn(|at| at as u8 % 100));
        let beyond = file.write_behind(extents(u64::MAX - 100)).expect("only the thread meets the error");
        assert_eq!(beyond.wait().unwrap_err().operation, "write");
    }

    struct Warnings(Arc<AtomicUsize>);

    impl Subscriber for Warnings {
        fn enabled(&self, metadata: &Metadata<'_>) -> bool {
            *metadata.level() == Level::WARN
        }
        fn new_span(&self, _: &Attributes<'_>) -> Id {
            Id::from_u64(1)
        }
        fn record(&self, _: &Id, _: &Record<'_>) {}
        fn record_follows_from(&self, _: &Id, _: &Id) {}
        fn event(&self, _: &Event<'_>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
        fn enter(&self, _: &Id) {}
        fn exit(&self, _: &Id) {}
    }

    #[test]
    fn a_disk_that_cannot_sync_directories_warns_once() {
        let warnings = Arc::new(AtomicUsize::new(0));
        let sync = |disk: &OsDisk, code| {
            disk.accept_unsynced(Path::new("a"), io::Error::from_raw_os_error(code)).map_err(|e| e.raw_os_error())
        };
        tracing::subscriber::with_default(Warnings(Arc::clone(&warnings)), || {
            let disk = OsDisk::new(PathBuf::from("."));
            // EIO and ENOSPC: the device has failed, so nothing can be taken for durable.
            assert_eq!((sync(&disk, 5), sync(&disk, 28)), (Err(Some(5)), Err(Some(28))));
            assert_eq!(warnings.load(Ordering::Relaxed), 0);
            // EINVAL, EBADF and EACCES.
            for code in [22, 9, 13] {
                assert_eq!(sync(&disk.clone(), code), Ok(()));
            }
        });
        assert_eq!(warnings.load(Ordering::Relaxed), 1);
    }

    #[test]
    fn a_lock_ends_although_a_child_process_has_its_descriptor() {
        let scratch = tempfile::tempdir().unwrap();
        let disk = OsDisk::new(scratch.path().into());
        let lock = disk.lock("lock").unwrap();
        let _inherited = lock.file.try_clone().unwrap();
        assert!(disk.lock("lock").is_err());
        drop(lock);
        disk.lock("lock").unwrap();
    }

    #[test]
    fn a_read_only_disk_changes_nothing_and_locks_out_writers() {
        let scratch = tempfile::tempdir().unwrap();
        let (writer, reader) = (OsDisk::new(scratch.path().into()), OsDisk::read_only(scratch.path().into()));
        writer.open("a").unwrap();
        let written = reader.open("a").unwrap().write_at(b"x", 0);
        let changes =
            [written, reader.open("b").map(drop), reader.rename("a", "b"), reader.remove("a"), reader.create_dir("c")];
        assert!(changes.iter().all(Result::is_err), "{changes:?}");
        let shared = [reader.lock("a").unwrap(), reader.lock("a").unwrap()];
        assert_eq!(writer.lock("a").unwrap_err().kind, ErrorKind::Locked);
        drop(shared);
        let _exclusive = writer.lock("a").unwrap();
        assert_eq!(reader.lock("a").unwrap_err().kind, ErrorKind::Locked);
    }

    #[test]
    fn each_new_directory_is_synced_in_its_parent() {
        let scratch = tempfile::tempdir().unwrap();
        let (root, a) = (scratch.path(), scratch.path().join("a"));
        let create = |path: &Path| {
            let mut synced = Vec::new();
            let sync = &mut |directory: &Path| {
                synced.push((directory.to_path_buf(), OsDisk::new(directory.to_path_buf()).list("").unwrap()));
                Ok(())
            };
            create_durably(path, sync).unwrap();
            synced
        };
        let (in_root, in_a) = ((root.to_path_buf(), vec!["a".to_owned()]), (a.clone(), vec!["b".to_owned()]));
        let synced = create(&a.join("b"));
        assert_eq!(synced[0].0, root.parent().unwrap());
        assert_eq!(synced[1..], [in_root, in_a.clone()]);
        assert_eq!(create(&a.join("b")), [in_a]);
    }
}
