//! Watches where a node keeps its data, because faults hit only its simulated disk.
//!
//! A server writes its pid file, its settings and the greeting of its log while it starts. So changes count only once its job
//! *serves*, which is from the first bytes that it receives on a socket. A shared, writable mapping always counts, because its
//! writes make no call. A file outside the disk is known by its inode, and so stays the same through a rename.

use std::collections::{BTreeMap, BTreeSet};

use nix::libc;
use serde::{Deserialize, Serialize};
use syscalls::Sysno;

use super::{Call, HostId, JobId, Tracer};

/// What a node has done to files while it served.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Storage {
    pub changes_disk: bool,
    pub syncs_disk: bool,
    /// In the order of their first changes.
    pub outside: Vec<OutsideFile>,
}

/// A file that no fault can hit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OutsideFile {
    /// At its first change.
    pub path: String,
    pub writes: u64,
    pub syncs: u64,
    /// Whether the node has read after a power loss what it had written before.
    pub is_recovered: bool,
}

#[derive(Default)]
pub struct StorageWatch {
    storage: Storage,
    serving: BTreeSet<JobId>,
    /// The positions in [`Storage::outside`], by device and inode.
    positions: BTreeMap<(u64, u64), usize>,
    /// The positions of the files with contents from before a power loss.
    survivors: BTreeSet<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    Read,
    /// An `open` that may create or empty its file.
    Create,
    Write,
    Sync,
    WritableMap,
}

/// What a successful call has done to which descriptor.
fn access(call: &Call, result: i64) -> Option<(Access, i32)> {
    use Sysno::{
        copy_file_range, creat, fdatasync, fsync, io_submit, mmap, open, openat, pread64, preadv, preadv2, pwrite64,
        pwritev, pwritev2, read, readv, recvfrom, recvmmsg, recvmsg, sendfile, splice, syncfs, write, writev,
    };
    let has = |position, flags| call.int(position) & flags != 0;
    Some(match call.number {
        _ if result < 0 => return None,
        read | readv | pread64 | preadv | preadv2 | recvfrom | recvmsg | recvmmsg if result > 0 => {
            (Access::Read, call.int(0))
        }
        write | writev | pwrite64 | pwritev | pwritev2 | sendfile => (Access::Write, call.int(0)),
        copy_file_range | splice => (Access::Write, call.int(2)),
        fsync | fdatasync | syncfs => (Access::Sync, call.int(0)),
        creat => (Access::Create, result as i32),
        open if has(1, libc::O_CREAT | libc::O_TRUNC) => (Access::Create, result as i32),
        openat if has(2, libc::O_CREAT | libc::O_TRUNC) => (Access::Create, result as i32),
        mmap if has(3, libc::MAP_ANONYMOUS) => return None,
        mmap if has(3, libc::MAP_SHARED) && has(2, libc::PROT_WRITE) => (Access::WritableMap, call.int(4)),
        mmap => (Access::Read, call.int(4)),
        // The first request stands for all. Its third word has the operation, of which 0 and 7 read, and the descriptor.
        io_submit => {
            let [request] = call.tracee.read_words(call.args[2]).ok()?;
            let [_, _, word] = call.tracee.read_words(request).ok()?;
            (if matches!(word as u16, 0 | 7) { Access::Read } else { Access::Write }, (word >> 32) as i32)
        }
        _ => return None,
    })
}

impl StorageWatch {
    pub(super) fn lose_power(&mut self) {
        self.survivors.extend(0..self.storage.outside.len());
    }

    fn follow_survivor(&mut self, file: (u64, u64), access: Access) {
        let Some(&position) = self.positions.get(&file) else { return };
        match access {
            Access::Create => _ = self.survivors.remove(&position),
            Access::Read | Access::WritableMap => {
                self.storage.outside[position].is_recovered |= self.survivors.contains(&position);
            }
            Access::Write | Access::Sync => {}
        }
    }

    fn change_outside(&mut self, file: (u64, u64), access: Access, path: impl FnOnce() -> String) {
        let outside = &mut self.storage.outside;
        let position = *self.positions.entry(file).or_insert_with(|| {
            outside.push(OutsideFile { path: path(), ..OutsideFile::default() });
            outside.len() - 1
        });
        outside[position].writes += u64::from(access == Access::Write);
        outside[position].syncs += u64::from(access == Access::Sync);
    }
}

impl Tracer {
    pub fn storage(&self, host: HostId) -> Storage {
        self.hosts[host].storage.storage.clone()
    }

    /// For each call that has got its result.
    pub(super) fn watch_storage(&mut self, call: &Call, result: i64) {
        // A single program needs no watch: its check gets nothing but the disk.
        let is_cluster = self.hosts.len() > 1;
        let host = &mut self.hosts[self.host];
        let Some(mirror) = host.mirror.as_ref().filter(|_| is_cluster) else { return };
        let Some((access, fd)) = access(call, result) else { return };
        let Ok(file) = self.processes[&call.process].descriptors.get(fd) else { return };
        if access == Access::Create && file.status.st_size > 0 {
            return;
        }
        let watch = &mut host.storage;
        let job = self.threads[&call.tracee].job;
        let is_change = access == Access::WritableMap || access != Access::Read && watch.serving.contains(&job);
        if file.is(libc::S_IFSOCK) {
            watch.serving.extend((access == Access::Read).then_some(job));
        } else if file.status.st_dev == mirror.device {
            watch.storage.changes_disk |= is_change;
            watch.storage.syncs_disk |= is_change && access == Access::Sync;
        } else if file.is(libc::S_IFREG) && !self.assertion_file.is(&file.status) {
            let id = (file.status.st_dev, file.status.st_ino);
            watch.follow_survivor(id, access);
            if is_change {
                let path = || call.tracee.proc(format_args!("fd/{fd}")).read_link().unwrap_or_default();
                watch.change_outside(id, access, || self.view.real_path(&path()).display().to_string());
            }
        }
    }
}
