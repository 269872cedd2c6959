//! Calls that change names, lengths, dates and attributes. The kernel runs them, and the mirror learns what they have done.

use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::libc::{self, FALLOC_FL_KEEP_SIZE, FALLOC_FL_PUNCH_HOLE, FALLOC_FL_ZERO_RANGE};
use nix::sys::stat::{FileStat, fstat, lstat, stat};
use syscalls::Sysno;

use crate::contents::data_ranges;
use crate::error::Context;
use crate::recording::Fault;
use crate::run::DiskCall;
use crate::tracer::mirror::node;
use crate::tracer::{Call, Result, Step, Topic, Tracer};

/// Linux follows no more symbolic links in a path.
const MAX_LINKS: usize = 40;

/// A longer preallocation stays a hole, which takes no memory.
const MAX_ALLOCATED: u64 = 1 << 20;

/// The positions of a path among the arguments, and of the directory from which it starts.
type Place = (Option<usize>, usize);

/// The way from the tracer to a path of the program.
fn reach(call: &mut Call, (directory, path): Place) -> Result<PathBuf> {
    let start = match directory.map_or(libc::AT_FDCWD, |position| call.int(position)) {
        libc::AT_FDCWD => "cwd".into(),
        fd => format!("fd/{fd}"),
    };
    let path = call.path(path)?;
    Ok(match path.strip_prefix("/proc/self") {
        Ok(rest) => call.tracee.proc("").join(rest),
        Err(_) if path.as_os_str().is_empty() => call.tracee.proc(start),
        Err(_) => call.tracee.reach(&start, &path),
    })
}

/// The way to the file of the descriptor that is the first argument.
fn reach_descriptor(call: &mut Call) -> PathBuf {
    call.detail = call.int(0).to_string();
    call.tracee.proc(format_args!("fd/{}", call.int(0)))
}

/// Where a chain of symbolic links ends, even if no file is there yet.
fn follow(call: &Call, mut path: PathBuf) -> PathBuf {
    for _ in 0..MAX_LINKS {
        let Ok(target) = path.read_link() else { break };
        path = if target.is_absolute() { call.tracee.reach("cwd", &target) } else { path.with_file_name(target) };
    }
    path
}

impl Tracer {
    fn inject_into(&mut self, call: &Call, file: &FileStat, faults: &[Fault]) -> Result<()> {
        self.inject(file.st_dev, Some(file.st_ino), faults, &mut self.dice(Topic::FailingDisk, call.tracee))
    }

    /// A new name needs space in its directory.
    fn inject_creation(&mut self, call: &Call, path: &Path) -> Result<()> {
        match path.parent().filter(|_| lstat(path).is_err()).map(stat) {
            Some(Ok(directory)) => self.inject_into(call, &directory, &[Fault::Full]),
            _ => Ok(()),
        }
    }

    /// Runs a call, and compares what these paths name before and after it.
    fn run_on_names(&mut self, call: &mut Call, paths: &[PathBuf]) -> Result<i64> {
        for directory in paths.iter().filter_map(|path| stat(path.parent()?).ok()) {
            self.await_disk(call, directory.st_dev, &[DiskCall::Name])?;
        }
        if let [sources @ .., new] = paths
            && !matches!(call.number, Sysno::rmdir | Sysno::unlink | Sysno::unlinkat)
            && sources.iter().all(|source| lstat(source).is_ok())
        {
            self.inject_creation(call, new)?;
        }
        let named: Vec<_> = paths.iter().map(|path| lstat(path).ok()).collect();
        let result = self.run_with_mirror(call, paths)?;
        if result >= 0 {
            self.touch_names(paths, &named);
        }
        Ok(result)
    }

    /// `named` is what each path has named before.
    fn touch_names(&mut self, paths: &[PathBuf], named: &[Option<FileStat>]) {
        let date = self.date();
        for (path, old) in paths.iter().zip(named) {
            let new = lstat(path).ok();
            if old.map(|file| file.st_ino) == new.map(|file| file.st_ino) {
                continue;
            }
            if let Some(Ok(directory)) = path.parent().map(stat) {
                self.inodes.touch(&directory, date);
            }
            // With two paths, the file has only got another name.
            if let (Some(created), 1) = (&new, paths.len()) {
                self.inodes.touch(created, date);
            }
            for file in old.iter().chain(&new) {
                self.inodes.touch_status(file, date);
            }
        }
    }

    fn run_with_mirror(&mut self, call: &mut Call, paths: &[PathBuf]) -> Result<i64> {
        let Some(mirror) = self.mirror() else { return call.run() };
        let before: Vec<_> = paths.iter().filter_map(|path| Some((path, mirror.slot(path)?, node(path)))).collect();
        let result = call.run()?;
        let changed =
            before.into_iter().filter_map(|(path, slot, old)| Some((slot, node(path))).filter(|(_, new)| *new != old));
        let changed: Vec<_> = changed.collect();
        if !changed.is_empty() {
            mirror.rename(changed);
        }
        Ok(result)
    }

    pub(super) fn change_names(&mut self, call: &mut Call) -> Result<Step> {
        let places: &[Place] = match call.number {
            Sysno::mkdir | Sysno::mknod | Sysno::rmdir | Sysno::unlink => &[(None, 0)],
            Sysno::mkdirat | Sysno::mknodat | Sysno::unlinkat => &[(Some(0), 1)],
            Sysno::symlink => &[(None, 1)],
            Sysno::symlinkat => &[(Some(1), 2)],
            Sysno::link | Sysno::rename => &[(None, 0), (None, 1)],
            _ => &[(Some(0), 1), (Some(2), 3)],
        };
        let paths = places.iter().map(|place| reach(call, *place)).collect::<Result<Vec<_>>>()?;
        self.run_on_names(call, &paths).map(Step::Answer)
    }

    pub(super) fn open(&mut self, call: &mut Call) -> Result<Step> {
        let (place, flags) = match call.number {
            Sysno::open => ((None, 0), call.int(1)),
            Sysno::creat => ((None, 0), libc::O_CREAT | libc::O_TRUNC),
            Sysno::openat2 => ((Some(0), 1), call.tracee.read_u32(call.args[2])? as i32),
            _ => ((Some(0), 1), call.int(2)),
        };
        let fd = if flags & libc::O_CREAT == 0 {
            call.path(place.1).and_then(|_| call.run())?
        } else {
            let path = reach(call, place).map(|path| follow(call, path))?;
            self.run_on_names(call, &[path])?
        };
        if fd >= 0 && flags & libc::O_TRUNC != 0 {
            self.resized(&self.descriptor(call, fd as i32)?.status);
        }
        Ok(Step::Answer(fd))
    }

    pub(super) fn set_times(&mut self, call: &mut Call) -> Result<Step> {
        let (path, times) = match call.number {
            Sysno::utime | Sysno::utimes => (reach(call, (None, 0))?, call.args[1]),
            _ if call.args[1] == 0 => (reach_descriptor(call), call.args[2]),
            _ => (reach(call, (Some(0), 1))?, call.args[2]),
        };
        let (result, has_flags) = (call.run()?, call.number == Sysno::utimensat);
        let file = if has_flags && call.int(3) & libc::AT_SYMLINK_NOFOLLOW != 0 { lstat(&path) } else { stat(&path) };
        if let (0, Ok(file)) = (result, file) {
            // The nanoseconds of each time can stand for the present, or for no change.
            let [_, for_access, _, for_modification] = match times {
                0 => [libc::UTIME_NOW as u64; 4],
                _ if has_flags => call.tracee.read_words(times)?,
                _ => [0; 4],
            };
            if [for_access, for_modification] != [libc::UTIME_OMIT as u64; 2] {
                let own = self.inodes.touch_status(&file, self.date());
                let now = own.changed;
                for (time, wish, set) in [
                    (&mut own.accessed, for_access, [file.st_atime, file.st_atime_nsec]),
                    (&mut own.modified, for_modification, [file.st_mtime, file.st_mtime_nsec]),
                ] {
                    match wish as i64 {
                        libc::UTIME_OMIT => {}
                        libc::UTIME_NOW => *time = now,
                        _ => *time = set.map(i64::cast_unsigned),
                    }
                }
            }
        }
        Ok(Step::Answer(result))
    }

    /// The calls of the families `chmod` and `chown`.
    pub(super) fn change_rights(&mut self, call: &mut Call) -> Result<Step> {
        let path = match call.number {
            Sysno::fchmod | Sysno::fchown => reach_descriptor(call),
            Sysno::fchmodat | Sysno::fchownat => reach(call, (Some(0), 1))?,
            _ => reach(call, (None, 0))?,
        };
        let means_link =
            call.number == Sysno::lchown || call.number == Sysno::fchownat && call.int(4) == libc::AT_SYMLINK_NOFOLLOW;
        let result = call.run()?;
        if let (0, Ok(file)) = (result, if means_link { lstat(&path) } else { stat(&path) }) {
            self.inodes.touch_status(&file, self.date());
        }
        Ok(Step::Answer(result))
    }

    pub(super) fn change_attributes(&mut self, call: &mut Call) -> Result<Step> {
        let path = match call.number {
            Sysno::fsetxattr | Sysno::fremovexattr => reach_descriptor(call),
            _ => reach(call, (None, 0))?,
        };
        let Ok(file) = stat(&path) else { return call.run().map(Step::Answer) };
        self.await_disk(call, file.st_dev, &[DiskCall::Name])?;
        let result = call.run()?;
        if result == 0 {
            self.inodes.touch_status(&file, self.date());
        }
        if let Some(mirror) = self.mirror_of(file.st_dev) {
            mirror.record_attributes(file.st_ino, &path)?;
        }
        Ok(Step::Answer(result))
    }

    fn resized(&mut self, file: &FileStat) {
        self.inodes.touch(file, self.date());
        if let Some(mirror) = self.mirror_of(file.st_dev) {
            mirror.set_len(file.st_ino, file.st_size as usize);
        }
    }

    pub(super) fn resize(&mut self, call: &mut Call) -> Result<Step> {
        let path = if call.number == Sysno::truncate { reach(call, (None, 0))? } else { reach_descriptor(call) };
        let Ok(before) = stat(&path) else { return call.run().map(Step::Answer) };
        self.await_disk(call, before.st_dev, &[DiskCall::Write])?;
        self.inject_into(call, &before, &[Fault::Write])?;
        let result = call.run()?;
        if result == 0 {
            self.resized(&stat(&path)?);
        }
        Ok(Step::Answer(result))
    }

    /// `fallocate`. A file system in memory cannot zero a range, so that is a hole and then an allocation.
    pub(super) fn allocate(&mut self, call: &mut Call) -> Result<Step> {
        const PUNCH: i32 = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
        let (file, mode, [fd, _, start, len, ..]) = (self.first_descriptor(call)?, call.int(1), call.args);
        let (before, end) = (file.status, start.saturating_add(len));
        let (clears, allocates) = match mode & !FALLOC_FL_KEEP_SIZE {
            _ if len == 0 || i64::try_from(end).is_err() || !file.is(libc::S_IFREG) => {
                return call.run().map(Step::Answer);
            }
            0 => (false, true),
            FALLOC_FL_ZERO_RANGE => (true, true),
            _ if mode == PUNCH => (true, false),
            _ => return Err(Errno::EOPNOTSUPP.into()),
        };
        self.await_disk(call, before.st_dev, &[DiskCall::Write])?;
        let takes_space = allocates && end > before.st_size as u64;
        self.inject_into(call, &before, if takes_space { &[Fault::Write, Fault::Full] } else { &[Fault::Write] })?;
        let mut result = 0;
        if clears {
            let cleared =
                data_ranges(&file.reopen()?, start as usize..end as usize).doing("find the data of a file")?;
            result = call.run_with(1, PUNCH as u64)?;
            if let (0, Some(mirror)) = (result, self.mirror_of(before.st_dev)) {
                for range in cleared {
                    mirror.write(before.st_ino, range.start, vec![0; range.len()], false);
                }
            }
        }
        if allocates && result == 0 {
            // The last byte gives the file the same length and contents.
            let len = if len > MAX_ALLOCATED { 1 } else { len };
            result = call.run_as(call.number, [fd, (mode & FALLOC_FL_KEEP_SIZE) as u64, end - len, len, 0, 0])?;
        }
        if result == 0 {
            self.resized(&fstat(&file.fd)?);
        }
        Ok(Step::Answer(result))
    }
}
