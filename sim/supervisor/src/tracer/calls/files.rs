//! Calls that change names and lengths, and syncs. The kernel runs them, and the mirror learns what they have done.

use std::path::PathBuf;

use nix::libc;
use nix::sys::stat::{FileStat, stat};
use sim_hardware::disk::MAX_FILE_LEN;
use syscalls::Sysno;

use crate::recording::Fault;
use crate::run::DiskCall;
use crate::tracer::maps::shared_place;
use crate::tracer::mirror::node;
use crate::tracer::{Call, Result, Step, Tracer, unsupported};

/// The positions of a path among the arguments, and of the directory from which it starts.
type Place = (Option<usize>, usize);

/// The way from the tracer to a path of the program.
fn reach(call: &mut Call, (directory, path): Place) -> Result<PathBuf> {
    let start = match directory.map_or(libc::AT_FDCWD, |position| call.int(position)) {
        libc::AT_FDCWD => "cwd".into(),
        fd => format!("fd/{fd}"),
    };
    Ok(call.tracee.reach(&start, &call.path(path)?))
}

pub(super) fn check_len(len: u64) -> Result<u64> {
    if len > MAX_FILE_LEN { unsupported("a file of more than 1 GiB in the data directory") } else { Ok(len) }
}

impl Tracer {
    /// Runs a call, and compares what these paths name before and after it.
    fn run_on_names(&mut self, call: &mut Call, places: &[Place]) -> Result<i64> {
        let paths = places.iter().map(|place| reach(call, *place)).collect::<Result<Vec<_>>>()?;
        for directory in paths.iter().filter_map(|path| stat(path.parent()?).ok()) {
            self.await_disk(call, directory.st_dev, &[DiskCall::Name])?;
            self.inodes.touch(&directory, self.date());
        }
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
            Sysno::mkdir | Sysno::rmdir | Sysno::unlink => &[(None, 0)],
            Sysno::mkdirat | Sysno::unlinkat => &[(Some(0), 1)],
            Sysno::symlink => &[(None, 1)],
            Sysno::symlinkat => &[(Some(1), 2)],
            Sysno::link | Sysno::rename => &[(None, 0), (None, 1)],
            _ => &[(Some(0), 1), (Some(2), 3)],
        };
        self.run_on_names(call, places).map(Step::Answer)
    }

    pub(super) fn open(&mut self, call: &mut Call) -> Result<Step> {
        let (place, flags) = match call.number {
            Sysno::open => ((None, 0), call.int(1)),
            Sysno::creat => ((None, 0), libc::O_CREAT | libc::O_TRUNC),
            _ => ((Some(0), 1), call.int(2)),
        };
        let fd = if flags & libc::O_CREAT == 0 {
            call.path(place.1).and_then(|_| call.run())?
        } else {
            self.run_on_names(call, &[place])?
        };
        if fd >= 0 && flags & libc::O_TRUNC != 0 {
            self.resized(&self.descriptor(call, fd as i32)?.status);
        }
        Ok(Step::Answer(fd))
    }

    pub(super) fn set_times(&mut self, call: &mut Call) -> Result<Step> {
        let file =
            if call.args[1] == 0 { Ok(self.first_descriptor(call)?.status) } else { stat(&reach(call, (Some(0), 1))?) };
        let result = call.run()?;
        if let (0, Ok(file)) = (result, file) {
            self.inodes.touch(&file, self.date());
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
        let path = (call.number == Sysno::truncate).then(|| reach(call, (None, 0))).transpose()?;
        let look = |tracer: &Self, call: &mut Call| -> Result<FileStat> {
            Ok(if let Some(path) = &path { stat(path)? } else { tracer.first_descriptor(call)?.status })
        };
        let (before, allocates) = (look(self, call)?, call.number == Sysno::fallocate);
        let (start, end) =
            if allocates { (call.args[2], call.args[2].saturating_add(call.args[3])) } else { (0, call.args[1]) };
        let mut args = call.args;
        if self.mirror_of(before.st_dev).is_some() {
            self.await_disk(call, before.st_dev, &[DiskCall::Write])?;
            self.inject_write(call, &before, check_len(end)? > before.st_size as u64 && allocates)?;
            // The last byte gives the file the same length and contents, and leaves a hole that takes no memory.
            if allocates && call.int(1) == 0 && start < end {
                (args[2], args[3]) = (end - 1, 1);
            }
        }
        let result = call.run_as(call.number, args)?;
        if result == 0 {
            self.resized(&look(self, call)?);
            let hole = end.min(before.st_size as u64).saturating_sub(start);
            let punches = allocates && call.int(1) & libc::FALLOC_FL_PUNCH_HOLE != 0 && hole > 0;
            if let Some(mirror) = self.mirror_of(before.st_dev).filter(|_| punches) {
                mirror.write(before.st_ino, start as usize, vec![0; hole as usize], false);
            }
        }
        Ok(Step::Answer(result))
    }

    pub(super) fn sync(&mut self, call: &mut Call) -> Result<Step> {
        if let Some(wait) = self.stall(call) {
            return Ok(Step::Park(wait));
        }
        let synced = match call.number {
            Sysno::sync => self.mirror().map(|mirror| (mirror.device, None)),
            Sysno::syncfs => Some((self.first_descriptor(call)?.status.st_dev, None)),
            Sysno::msync => {
                let place = shared_place(call.tracee, call.args[0])?.filter(|_| call.int(2) & libc::MS_SYNC != 0);
                place.map(|place| (place.device, Some(place.inode)))
            }
            _ => {
                let file = self.first_descriptor(call)?.status;
                Some((file.st_dev, Some(file.st_ino)))
            }
        };
        let synced = synced.filter(|(device, _)| self.mirror_of(*device).is_some());
        if let Some((device, _)) = synced {
            self.await_disk(call, device, &[DiskCall::Sync])?;
        }
        // These two would write to the disks of the machine, so the kernel does not get them.
        let result = if matches!(call.number, Sysno::sync | Sysno::syncfs) { 0 } else { call.run()? };
        if let (0, Some((_, inode))) = (result, synced) {
            inode.map_or(Ok(()), |inode| self.inject(call, &[Fault::Sync, Fault::Drop], inode))?;
            self.mirror().expect("it has the file").sync(inode)?;
        }
        Ok(Step::Answer(result))
    }

    pub(super) fn map(&mut self, call: &mut Call) -> Result<Step> {
        let address = call.run()?;
        let is_shared_file = call.int(3) & (libc::MAP_SHARED | libc::MAP_ANONYMOUS) == libc::MAP_SHARED;
        if address >= 0 && is_shared_file && call.int(2) & libc::PROT_WRITE != 0 {
            let file = self.descriptor(call, call.int(4))?;
            if let Some(mirror) = self.mirror_of(file.status.st_dev) {
                mirror.map(file.status.st_ino, &file.fd)?;
            }
        }
        Ok(Step::Answer(address))
    }
}
