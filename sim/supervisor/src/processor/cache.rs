//! Keeps the patches of each file, because a large program takes longer to scan than to run.
//!
//! Each run is a process of its own, so the cache is a directory. It is in `/tmp`, which no run sees. A run is the same without
//! it, only slower, so an entry that cannot be read or written is no error.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::sync::OnceLock;
use std::time::UNIX_EPOCH;

use nix::libc;
use nix::unistd::Uid;

use super::scan::{Patch, scan};
use crate::error::{Context, Error};

/// Raise it with each change in what a scan finds.
const VERSION: u32 = 1;

struct Cache {
    directory: File,
    /// In seconds. A younger file may exist only within a run, or change again without getting another date.
    settled_before: i64,
}

static CACHE: OnceLock<Option<Cache>> = OnceLock::new();

/// A run can reach the directory only by a descriptor from before it got its own mounts.
pub fn open() {
    CACHE.get_or_init(|| {
        let user = Uid::effective().as_raw();
        let path = format!("/tmp/orrery-patches-{user}");
        DirBuilder::new().recursive(true).mode(0o700).create(&path).ok()?;
        let directory =
            OpenOptions::new().read(true).custom_flags(libc::O_DIRECTORY | libc::O_NOFOLLOW).open(path).ok()?;
        // Whoever can write an entry can change the code of programs.
        directory.metadata().ok().filter(|status| status.uid() == user && status.mode() & 0o022 == 0)?;
        Some(Cache { directory, settled_before: UNIX_EPOCH.elapsed().ok()?.as_secs() as i64 - 1 })
    });
}

pub fn patches(path: &Path) -> Result<Vec<Patch>, Error> {
    let status = fs::metadata(path).doing(format_args!("find the code in {}", path.display()))?;
    if !status.is_file() {
        return Ok(Vec::new());
    }
    // The device is no part of the name, because the working directory has another one in each run.
    let name = format!("{VERSION}-{}-{}-{}.{}", status.ino(), status.len(), status.ctime(), status.ctime_nsec());
    let cache = CACHE.get().and_then(Option::as_ref).filter(|cache| status.ctime() < cache.settled_before);
    let entry = cache.map(|cache| format!("/proc/self/fd/{}/{name}", cache.directory.as_raw_fd()));
    // An entry ends with its name, so one that is half written does not count.
    if let Some(Ok(bytes)) = entry.as_ref().map(fs::read)
        && let Ok((patches, end)) = postcard::from_bytes::<(Vec<Patch>, &str)>(&bytes)
        && end == name
    {
        return Ok(patches);
    }
    let action = format!("read the code in {}", fs::read_link(path).as_deref().unwrap_or(path).display());
    let patches = scan(&File::open(path).doing(&action)?).doing(&action)?;
    if let Some(entry) = entry {
        fs::write(entry, postcard::to_stdvec(&(&patches, name)).expect("patches are plain data")).ok();
    }
    Ok(patches)
}
