//! The files that a run sees.
//!
//! | where | what |
//! |---|---|
//! | `/tmp`, `/var/tmp`, `/run`, `/dev`, `/sys` | new, in memory |
//! | the working directory | the machine's files, with a layer in memory for changes |
//! | each data directory | a file system of its own, in memory |
//! | all else | the machine's files, read-only |

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{OpenOptionsExt as _, symlink};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::unistd::{AccessFlags, access};

use super::ALLOW_NAMESPACES;
use crate::error::{Context, Error};
use crate::kernel;
use crate::tree::Tree;

const NEW: [&str; 5] = ["/dev", "/run", "/sys", "/tmp", "/var/tmp"];
const NEW_ON_EACH_HOST: [&str; 4] = ["/dev/shm", "/run", "/tmp", "/var/tmp"];
const DEVICES: [&str; 5] = ["/dev/full", "/dev/null", "/dev/random", "/dev/urandom", "/dev/zero"];

pub struct Files<'a> {
    pub working_directory: &'a Path,
    /// What stays visible in the directories that a run gets new.
    pub shown: &'a [PathBuf],
    /// The data directories.
    pub disks: Vec<(&'a Path, &'a Tree)>,
}

pub fn arrange(files: &Files<'_>) -> Result<(), Error> {
    let working_directory = files.working_directory;
    kernel::make_all_mounts_read_only().needing("mount_setattr", "It needs Linux 5.12 or newer")?;
    let mut kept: Vec<&Path> = DEVICES.iter().map(Path::new).chain(files.shown.iter().map(Path::new)).collect();
    kept.push(working_directory);
    kept.retain(|path| NEW.iter().any(|new| path.starts_with(new)));
    kept.sort();
    kept.dedup_by(|inner, outer| inner.starts_with(outer));
    let handles: Vec<_> = kept.iter().map(|path| handle(path)).collect();

    for path in NEW.map(Path::new).into_iter().filter(|path| path.is_dir()) {
        // With the sticky bit, Linux would refuse `>/dev/null` to all users but root.
        memory(path, "0777").needing("mounts in a new namespace", ALLOW_NAMESPACES)?;
    }
    let flags = MsFlags::MS_RDONLY | MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    mount(Some("proc"), "/proc", Some("proc"), flags, None::<&str>)
        .needing("a new /proc", "Linux refuses it where a container hides parts of the old one")?;
    furnish().doing("fill /dev and /sys")?;
    for (path, handle) in kept.iter().zip(handles) {
        handle.and_then(|handle| show(&handle, path)).doing(format_args!("show {} to the program", path.display()))?;
    }
    match add_layer(working_directory, "working") {
        // It has mounts within, or the kernel has no layers for it. The manual says that it stays read-only then.
        Err(error) if matches!(error.raw_os_error().map(Errno::from_raw), Some(Errno::EINVAL | Errno::ENODEV)) => {}
        result => result.doing("make the working directory writable in memory")?,
    }
    for (number, (path, contents)) in files.disks.iter().enumerate() {
        add_data(number, path, contents)
            .doing(format_args!("put {} into memory (if it is missing, create it)", path.display()))?;
    }
    std::env::set_current_dir(working_directory).doing("enter the working directory")
}

/// Covers the temporary directories of a run once more.
pub fn arrange_host(files: &Files<'_>) -> io::Result<()> {
    let disks = files.disks.iter().map(|(path, _)| *path);
    let mut kept: Vec<&Path> =
        files.shown.iter().map(Path::new).chain(disks).chain([files.working_directory]).collect();
    kept.retain(|path| NEW_ON_EACH_HOST.iter().any(|new| path.starts_with(new)));
    kept.sort();
    let handles = kept.iter().map(|path| handle(path)).collect::<io::Result<Vec<_>>>()?;
    for path in NEW_ON_EACH_HOST.map(Path::new).into_iter().filter(|path| path.is_dir()) {
        memory(path, "0777")?;
    }
    kept.iter().zip(handles).try_for_each(|(path, handle)| show(&handle, path))
}

/// Keeps the way to a path that a mount will cover.
fn handle(path: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).custom_flags(nix::libc::O_PATH).open(path)
}

fn path_of(handle: &File) -> String {
    format!("/proc/self/fd/{}", handle.as_raw_fd())
}

fn memory(path: &Path, mode: &str) -> nix::Result<()> {
    mount(Some("tmpfs"), path, Some("tmpfs"), MsFlags::empty(), Some(&*format!("size=4g,nr_inodes=1m,mode={mode}")))
}

fn furnish() -> io::Result<()> {
    fs::create_dir("/dev/shm")?;
    for (name, target) in [("fd", "fd"), ("stdin", "fd/0"), ("stdout", "fd/1"), ("stderr", "fd/2")] {
        symlink(format!("/proc/self/{target}"), format!("/dev/{name}"))?;
    }
    fs::create_dir_all("/sys/devices/system/cpu/cpu0")?;
    ["online", "possible", "present"]
        .iter()
        .try_for_each(|name| fs::write(format!("/sys/devices/system/cpu/{name}"), "0\n"))
}

fn show(handle: &File, path: &Path) -> io::Result<()> {
    if handle.metadata()?.is_dir() {
        fs::create_dir_all(path)?;
    } else if !path.exists() {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        File::create(path)?;
    }
    // The mounts within one of the new directories would bring its cover along.
    let within = if NEW.map(Path::new).contains(&path) { MsFlags::empty() } else { MsFlags::MS_REC };
    Ok(mount(Some(&*path_of(handle)), path, None::<&str>, MsFlags::MS_BIND | within, None::<&str>)?)
}

/// Lets changes of a directory go to memory.
fn add_layer(path: &Path, name: &str) -> io::Result<()> {
    let (lower, [upper, work]) = (handle(path)?, ["upper", "work"].map(|part| format!("/dev/.{name}-{part}")));
    fs::create_dir(&upper)?;
    fs::create_dir(&work)?;
    let options = format!("lowerdir={},upperdir={upper},workdir={work},userxattr", path_of(&lower));
    Ok(mount(Some("overlay"), path, Some("overlay"), MsFlags::empty(), Some(&*options))?)
}

fn add_data(number: usize, path: &Path, contents: &Tree) -> io::Result<()> {
    let existing = path.ancestors().find(|path| path.exists()).expect("the root exists");
    if existing != path && access(existing, AccessFlags::W_OK).is_err() {
        add_layer(existing, &format!("data{number}"))?;
    }
    fs::create_dir_all(path)?;
    memory(path, "0700")?;
    contents.write(path)
}
