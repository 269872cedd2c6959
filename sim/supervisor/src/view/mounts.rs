//! The mounts of a run, at their real paths.
//!
//! | where | what |
//! |---|---|
//! | `/tmp`, `/var/tmp`, `/run`, `/dev`, `/sys` | new, in memory |
//! | the working directory | the machine's files, with a layer in memory for changes |
//! | each data directory | a file system of its own, in memory |
//! | all else | the machine's files, read-only |

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{OpenOptionsExt as _, symlink};
use std::path::Path;

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::unistd::{AccessFlags, access};

use super::programs::LINKS;
use super::{Files, ROOT};
use crate::error::{Context, Error};
use crate::kernel;
use crate::tree::Tree;

const NEW: [&str; 5] = ["/dev", "/run", "/sys", "/tmp", "/var/tmp"];
const NEW_ON_EACH_HOST: [&str; 4] = ["/dev/shm", "/run", "/tmp", "/var/tmp"];
const DEVICES: [&str; 5] = ["/dev/full", "/dev/null", "/dev/random", "/dev/urandom", "/dev/zero"];

/// The first file of a run. All older ones are the machine's.
pub const BEGAN: &str = "/dev/.began";

pub const ALLOW_NAMESPACES: &str = "See the settings user.max_user_namespaces and kernel.apparmor_restrict_unprivileged_userns \
                                    of sysctl; in a container, see its seccomp profile";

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
        if path == "/dev" {
            // After a look at its date, Linux gives the next change of a file an exact one.
            File::create(BEGAN).and_then(|file| file.metadata().and(file.set_len(1))).doing("fill /dev")?;
        }
    }
    let flags = MsFlags::MS_RDONLY | MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    mount(Some("proc"), "/proc", Some("proc"), flags, None::<&str>)
        .needing("a new /proc", "Linux refuses it where a container hides parts of the old one")?;
    fix_socket_settings().doing("fill /proc/sys")?;
    furnish().doing("fill /dev and /sys")?;
    for (path, handle) in kept.iter().zip(handles) {
        handle.and_then(|handle| show(&handle, path)).doing(format_args!("show {} to the program", path.display()))?;
    }
    // The manual says that it stays read-only if it cannot get a layer.
    is_layered(add_layer(working_directory, "working")).doing("make the working directory writable in memory")?;
    create_directory(LINKS.as_ref(), "links").doing("fill /run")?;
    for (number, (path, contents)) in files.disks.iter().enumerate() {
        add_data(number, path, contents)
            .doing(format_args!("put {} into memory (if it is missing, create it)", path.display()))?;
    }
    Ok(())
}

/// Covers the temporary directories of a run once more.
pub fn arrange_host(files: &Files<'_>) -> io::Result<()> {
    let disks = files.disks.iter().map(|(path, _)| *path);
    let mut kept: Vec<&Path> =
        files.shown.iter().map(Path::new).chain(disks).chain([files.working_directory, ROOT.as_ref()]).collect();
    kept.retain(|path| NEW_ON_EACH_HOST.iter().any(|new| path.starts_with(new)));
    kept.sort();
    let handles = kept.iter().map(|path| handle(path)).collect::<io::Result<Vec<_>>>()?;
    for path in NEW_ON_EACH_HOST.map(Path::new).into_iter().filter(|path| path.is_dir()) {
        memory(path, "0777")?;
    }
    kept.iter().zip(handles).try_for_each(|(path, handle)| show(&handle, path))
}

/// Keeps the way to a path that a mount will cover.
pub fn handle(path: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).custom_flags(nix::libc::O_PATH).open(path)
}

fn path_of(handle: &File) -> String {
    format!("/proc/self/fd/{}", handle.as_raw_fd())
}

fn memory(path: &Path, mode: &str) -> nix::Result<()> {
    mount(Some("tmpfs"), path, Some("tmpfs"), MsFlags::empty(), Some(&*format!("size=4g,nr_inodes=1m,mode={mode}")))
}

/// Which of these files a network namespace has depends on the release of the kernel.
fn fix_socket_settings() -> io::Result<()> {
    let directory = Path::new("/proc/sys/net/core");
    if directory.is_dir() {
        memory(directory, "0755")?;
        for (name, value) in [("somaxconn", "4096\n"), ("rmem_max", "212992\n"), ("wmem_max", "212992\n")] {
            fs::write(directory.join(name), value)?;
        }
    }
    Ok(())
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

pub fn show(handle: &File, path: &Path) -> io::Result<()> {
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

/// The names in a directory of the machine, as far as the user may list them.
pub fn entries(directory: &Path) -> Vec<OsString> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.file_name()).collect()
}

/// Shows an entry of a directory in another one, unless it has just been removed or the user cannot reach it.
pub fn show_entry(real: &Path, path: &Path) -> io::Result<()> {
    if let Ok(target) = real.read_link() {
        return symlink(target, path);
    }
    let Some(handle) = handle(real).ok().filter(|handle| handle.metadata().is_ok()) else { return Ok(()) };
    show(&handle, path).or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

/// A directory gets no layer if it has mounts within, or if the kernel has no layers for it.
fn is_layered(mounted: io::Result<()>) -> io::Result<bool> {
    match mounted {
        Err(error) if matches!(error.raw_os_error().map(Errno::from_raw), Some(Errno::EINVAL | Errno::ENODEV)) => {
            Ok(false)
        }
        result => result.map(|()| true),
    }
}

/// Shows one directory over another, read-only. Returns whether that is possible.
pub fn stack([upper, lower]: &[File; 2], path: &Path) -> io::Result<bool> {
    let options = format!("lowerdir={}:{},userxattr", path_of(upper), path_of(lower));
    is_layered(mount(Some("overlay"), path, Some("overlay"), MsFlags::MS_RDONLY, Some(&*options)).map_err(Into::into))
}

/// Lets changes of a directory go to memory.
fn add_layer(path: &Path, name: &str) -> io::Result<()> {
    let (lower, [upper, work]) = (handle(path)?, ["upper", "work"].map(|part| format!("/dev/.{name}-{part}")));
    fs::create_dir(&upper)?;
    fs::create_dir(&work)?;
    let options = format!("lowerdir={},upperdir={upper},workdir={work},userxattr", path_of(&lower));
    Ok(mount(Some("overlay"), path, Some("overlay"), MsFlags::empty(), Some(&*options))?)
}

/// A read-only parent gets a layer with this name.
fn create_directory(path: &Path, layer: &str) -> io::Result<()> {
    let existing = path.ancestors().find(|path| path.exists()).expect("the root exists");
    if existing != path && access(existing, AccessFlags::W_OK).is_err() {
        add_layer(existing, layer)?;
    }
    fs::create_dir_all(path)
}

fn add_data(number: usize, path: &Path, contents: &Tree) -> io::Result<()> {
    create_directory(path, &format!("data{number}"))?;
    memory(path, "0700")?;
    contents.write(path)
}
