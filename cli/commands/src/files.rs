//! Reads and writes the files of commands.
//!
//! A regular file is replaced atomically once its new content is complete, and keeps its permissions and owner.
//! Devices, named pipes and standard output are written to directly. Symbolic links are followed, never replaced. [`check_writable`]
//! finds most errors before a long run.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use rustix::fs::Access;
use tempfile::{Builder, NamedTempFile};

use crate::text;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot read {}: {reason}", path.display())]
    Read { path: PathBuf, reason: io::Error },
    /// The file cannot be written or removed.
    #[error("cannot write {}: {reason}", path.display())]
    Write { path: PathBuf, reason: io::Error },
}

fn unreadable(path: &Path) -> impl FnOnce(io::Error) -> Error {
    let path = path.to_path_buf();
    move |reason| Error::Read { path, reason }
}

fn unwritable(path: &Path) -> impl FnOnce(io::Error) -> Error {
    let path = path.to_path_buf();
    move |reason| Error::Write { path, reason }
}

/// Where the content of a path ends up, after all symbolic links are followed.
#[derive(Debug, PartialEq, Eq)]
enum Place {
    /// The path of a regular file, which need not exist yet.
    File(PathBuf),
    /// A device or a named pipe.
    Stream,
    Output,
    Errors,
}

impl Place {
    fn of(path: &Path) -> io::Result<Self> {
        let metadata = match fs::metadata(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Self::File(new_name(path))),
            metadata => metadata?,
        };
        let is = |own: BorrowedFd<'_>| -> io::Result<bool> {
            let own = fs::File::from(own.try_clone_to_owned()?).metadata()?;
            Ok((own.dev(), own.ino()) == (metadata.dev(), metadata.ino()))
        };
        let kind = metadata.file_type();
        if kind.is_dir() {
            Err(io::Error::new(ErrorKind::IsADirectory, "it is a directory"))
        } else if is(io::stdout().as_fd())? {
            // If standard output is a regular file, opening it again would overwrite its beginning.
            Ok(Self::Output)
        } else if is(io::stderr().as_fd())? {
            Ok(Self::Errors)
        } else if kind.is_socket() {
            Err(io::Error::new(ErrorKind::Unsupported, "it is a socket"))
        } else if kind.is_file() {
            Ok(Self::File(path.canonicalize()?))
        } else {
            Ok(Self::Stream)
        }
    }
}

/// The path of a file that does not exist yet, after all symbolic links are followed.
fn new_name(path: &Path) -> PathBuf {
    let mut path = path.to_path_buf();
    while let Ok(next) = fs::read_link(&path) {
        path = directory(&path).join(next);
    }
    match (directory(&path).canonicalize(), path.file_name()) {
        (Ok(directory), Some(name)) => directory.join(name),
        _ => path,
    }
}

fn directory(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Writes a file, and creates missing directories.
pub fn write(path: &Path, content: &[u8]) -> Result<(), Error> {
    let written = Place::of(path).and_then(|place| match place {
        Place::File(file) => replace(&file, content),
        // Opened without truncation or creation: the device or pipe exists.
        Place::Stream => fs::OpenOptions::new().write(true).open(path)?.write_all(content),
        Place::Output => print(io::stdout().lock(), content),
        Place::Errors => print(io::stderr().lock(), content),
    });
    written.map_err(unwritable(path))
}

/// Checks that a file can be written, without changing it.
pub fn check_writable(path: &Path) -> Result<(), Error> {
    let checked = Place::of(path).and_then(|place| match place {
        Place::File(file) => beside(&file)?.close(),
        // Opening a pipe waits for its reader, and closing it ends the reader's input. So only the permission is checked.
        Place::Stream => Ok(rustix::fs::access(path, Access::WRITE_OK)?),
        Place::Output | Place::Errors => Ok(()),
    });
    checked.map_err(unwritable(path))
}

/// Appends to a file, which is created if it does not exist. Empty `content` only checks that appending is possible.
pub fn append(path: &Path, content: &[u8]) -> Result<(), Error> {
    match Place::of(path) {
        Ok(Place::File(file)) => {
            let appended = fs::create_dir_all(directory(&file))
                .and_then(|()| fs::OpenOptions::new().create(true).append(true).open(file)?.write_all(content));
            appended.map_err(unwritable(path))
        }
        // Writing nothing to a pipe would already open it and wait for a reader.
        _ if content.is_empty() => check_writable(path),
        _ => write(path, content),
    }
}

/// Removes a file if it exists.
pub fn remove(path: &Path) -> Result<(), Error> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(unwritable(path)(error)),
        _ => Ok(()),
    }
}

/// What [`read`] was asked for. An input can name further ones, as a scenario file names its schema.
static INPUTS: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// Whether this process has [`read`] a file, under any name.
pub fn is_input(path: &Path) -> bool {
    INPUTS.lock().unwrap_or_else(PoisonError::into_inner).iter().any(|input| are_same(input, path))
}

/// Whether two paths lead to the same regular file, so that writing one replaces the other.
pub fn are_same(one: &Path, other: &Path) -> bool {
    matches!((Place::of(one), Place::of(other)), (Ok(Place::File(one)), Ok(Place::File(other))) if one == other)
}

/// The files of a directory, sorted by name; empty if the directory does not exist.
pub fn list(directory: &Path) -> Result<Vec<PathBuf>, Error> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(unreadable(directory))?,
    };
    let paths: io::Result<Vec<PathBuf>> = entries.map(|entry| Ok(entry?.path())).collect();
    let mut paths = paths.map_err(unreadable(directory))?;
    paths.retain(|path| path.is_file());
    paths.sort();
    Ok(paths)
}

pub fn read(path: &Path) -> Result<Vec<u8>, Error> {
    INPUTS.lock().unwrap_or_else(PoisonError::into_inner).insert(path.to_owned());
    fs::read(path).map_err(unreadable(path))
}

/// Like [`read`], and [decodes](text::decode) the content.
pub fn read_text(path: &Path) -> Result<String, Error> {
    let malformed = |error| unreadable(path)(io::Error::new(ErrorKind::InvalidData, error));
    text::decode(&read(path)?).map(String::from).map_err(malformed)
}

/// Writes a temporary file in the same directory and renames it over the old one.
fn replace(file: &Path, content: &[u8]) -> io::Result<()> {
    let mut new = beside(file)?;
    new.write_all(content)?;
    match fs::metadata(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        old => {
            let old = old?;
            // Only root can give a file away. Anybody else becomes its owner.
            let _ = fchown(new.as_file(), Some(old.uid()), Some(old.gid()));
            new.as_file().set_permissions(old.permissions())?;
        }
    }
    new.persist(file)?;
    Ok(())
}

/// Creates a temporary file next to `file`, and its directory if necessary. Dropping it removes it.
fn beside(file: &Path) -> io::Result<NamedTempFile> {
    /// The default for new files, which the process's umask reduces.
    const PERMISSIONS: u32 = 0o666;
    let directory = directory(file);
    fs::create_dir_all(directory)?;
    let name = file.file_name().unwrap_or_default();
    Builder::new().prefix(name).suffix(".tmp").permissions(Permissions::from_mode(PERMISSIONS)).tempfile_in(directory)
}

fn print(mut output: impl Write, content: &[u8]) -> io::Result<()> {
    output.write_all(content)?;
    output.flush()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;
    use std::os::unix::net::UnixListener;
    use std::process::Command;

    use super::*;

    fn names(directory: &Path) -> Vec<String> {
        list(directory).unwrap().iter().map(|path| path.file_name().unwrap().to_str().unwrap().to_owned()).collect()
    }

    #[test]
    fn a_regular_file_is_replaced_and_keeps_its_permissions() {
        let place = tempfile::tempdir().unwrap();
        let file = place.path().join("new/file");
        check_writable(&file).unwrap();
        assert_eq!(names(&place.path().join("new")), [""; 0]);
        write(&file, b"old").unwrap();
        let usual = place.path().join("usual");
        fs::write(&usual, "").unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().mode() & 0o777;
        assert_eq!(mode(&file), mode(&usual));
        fs::set_permissions(&file, Permissions::from_mode(0o640)).unwrap();
        // A process that has the old file open still reads the old content.
        let mut reader = fs::File::open(&file).unwrap();
        check_writable(&file).unwrap();
        write(&file, b"new").unwrap();
        assert_eq!((io::read_to_string(&mut reader).unwrap().as_str(), mode(&file)), ("old", 0o640));
        assert_eq!(read(&file).unwrap(), b"new");
        append(&file, b"er").unwrap();
        assert_eq!(read(&file).unwrap(), b"newer");
        assert_eq!(names(&place.path().join("new")), ["file"]);
    }

    #[test]
    fn other_files_in_the_directory_stay() {
        let place = tempfile::tempdir().unwrap();
        let (file, other) = (place.path().join("a.json"), place.path().join("a.json.tmp"));
        fs::write(&other, "mine").unwrap();
        check_writable(&file).unwrap();
        write(&file, b"new").unwrap();
        assert_eq!(read(&other).unwrap(), b"mine");
    }

    #[test]
    fn links_are_written_through() {
        let place = tempfile::tempdir().unwrap();
        let at = |name: &str| place.path().join(name);
        fs::create_dir(at("real")).unwrap();
        fs::write(at("real/old"), "old").unwrap();
        for (link, target) in [("to-old", "real/old"), ("to-link", "to-old"), ("to-new", "real/new"), ("loop", "loop")]
        {
            symlink(target, at(link)).unwrap();
        }
        for (link, target) in [("to-link", "real/old"), ("to-new", "real/new")] {
            assert!(are_same(&at(link), &at(target)), "{link}");
            check_writable(&at(link)).unwrap();
            write(&at(link), link.as_bytes()).unwrap();
            append(&at(link), b"!").unwrap();
            assert_eq!(read(&at(target)).unwrap(), format!("{link}!").as_bytes());
            assert!(are_same(&at(link), &at(target)), "{link}");
        }
        for link in ["to-old", "to-link", "to-new"] {
            assert!(at(link).is_symlink(), "{link} is still a link");
        }
        assert!(write(&at("loop"), b"").is_err() && at("loop").is_symlink());
        assert_eq!(names(&at("real")), ["new", "old"]);
    }

    #[test]
    fn pipes_are_written_to() {
        let place = tempfile::tempdir().unwrap();
        let pipe = place.path().join("pipe");
        assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
        // There is no reader yet, and the checks must not wait for one.
        check_writable(&pipe).unwrap();
        append(&pipe, b"").unwrap();
        for write in [write, append] {
            let reader = std::thread::scope(|scope| {
                let reader = scope.spawn(|| read(&pipe).unwrap());
                write(&pipe, b"through").unwrap();
                reader.join().unwrap()
            });
            assert_eq!(reader, b"through");
        }
        assert!(fs::metadata(&pipe).unwrap().file_type().is_fifo());
        assert!(!are_same(&pipe, &pipe), "two outputs can go to one pipe");
    }

    #[test]
    fn a_check_finds_what_cannot_be_written() {
        let place = tempfile::tempdir().unwrap();
        let at = |name: &str| place.path().join(name);
        let _listener = UnixListener::bind(at("socket")).unwrap();
        fs::write(at("file"), "kept").unwrap();
        for (name, reason) in [(".", "it is a directory"), ("socket", "it is a socket"), ("file/a", "directory")] {
            for result in [check_writable(&at(name)), write(&at(name), b"x"), append(&at(name), b"")] {
                let error = result.unwrap_err().to_string();
                assert!(error.starts_with("cannot write ") && error.contains(reason), "{error}");
            }
        }
        assert!(fs::metadata(at("socket")).unwrap().file_type().is_socket());
        assert_eq!(read(&at("file")).unwrap(), b"kept");
    }
}
