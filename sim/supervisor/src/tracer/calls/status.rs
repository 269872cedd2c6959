//! What a program learns about files. The numbers of devices and inodes, and the times of changes, would differ between runs.
//!
//! So the numbers count up in the order in which the program sees them, and a file that the run has changed has a virtual time.
//! The files of the machine hide how they were installed: they have one device, one date, one link, and the umask 022.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::libc;
use nix::sys::stat::{FileStat, makedev, stat};
use syscalls::Sysno;

use super::clock::{BEGINNING, Unit};
use super::file_times::{Date, FileId, FileTimes, Times};
use crate::error::{Context, Error};
use crate::tracer::{Call, Result, Step, Tracer};
use crate::view::BEGAN;

const MACHINE_DEVICE: u64 = 9;
/// A day before the first boot.
const MACHINE_DATE: [u64; 2] = [BEGINNING.as_secs() - 24 * 3600, 0];
const BLOCK: u64 = 4096;

pub struct Inodes {
    /// By the real device.
    devices: BTreeMap<u64, u64>,
    /// For each device that the program sees, by the real device and inode.
    numbers: BTreeMap<u64, BTreeMap<(u64, u64), u64>>,
    times: FileTimes,
    /// The real time at which the run began.
    began: [u64; 2],
    /// The real device of `/proc`.
    pub proc: u64,
}

/// The fields of `stat` and `statx` that depend on the machine.
#[derive(Clone, Copy)]
struct Status {
    device: u64,
    inode: u64,
    mode: u32,
    links: u64,
    len: u64,
    sectors: u64,
    times: Times,
}

fn change_time(file: &FileStat) -> [u64; 2] {
    [file.st_ctime as u64, file.st_ctime_nsec as u64]
}

impl Inodes {
    pub fn new() -> std::result::Result<Self, Error> {
        let (devices, numbers, times) = Default::default();
        let proc = stat("/proc").doing("look at /proc")?.st_dev;
        let began = change_time(&stat(BEGAN).doing("look at /dev")?);
        Ok(Self { devices, numbers, times, began, proc })
    }

    /// For a file whose contents have changed.
    pub fn touch(&mut self, file: &FileStat, date: Duration) {
        self.times.modify((file.st_dev, file.st_ino), Unit::Nanos.encode(date));
    }

    /// For a file whose rights, links or times have changed. Returns its times.
    pub fn touch_status(&mut self, file: &FileStat, date: Duration) -> &mut Times {
        let first = self.first_date(file.st_mode, [file.st_mtime as u64, file.st_mtime_nsec as u64], date);
        let times = self.times.of((file.st_dev, file.st_ino), first);
        times.changed = Unit::Nanos.encode(date);
        times
    }

    pub fn note_read(&mut self, file: &FileStat, date: Duration) {
        self.times.read((file.st_dev, file.st_ino), Unit::Nanos.encode(date));
    }

    /// For a file that has got a shared, writable mapping.
    pub fn note_mapping(&mut self, status: &FileStat, file: File, date: Duration) {
        let first = self.first_date(status.st_mode, [status.st_mtime as u64, status.st_mtime_nsec as u64], date);
        self.times.of((status.st_dev, status.st_ino), first);
        self.times.watch_mapping((status.st_dev, status.st_ino), file);
    }

    pub fn note_synced_mapping(&mut self, id: FileId, date: Duration) {
        self.times.compare_mapped(id, Unit::Nanos.encode(date), true);
    }

    /// The date of a file that no call has touched yet, by its real time of modification.
    fn first_date(&self, mode: u32, modified: Date, date: Duration) -> Date {
        let is_recent = modified >= self.began && modified[0] <= self.began[0] + 24 * 3600;
        match mode & libc::S_IFMT {
            libc::S_IFREG if is_recent => Unit::Nanos.encode(date),
            libc::S_IFREG => MACHINE_DATE,
            _ => Unit::Nanos.encode(BEGINNING),
        }
    }

    /// No program can set `change_time`.
    fn is_of_machine(&self, mode: u32, change_time: [u64; 2]) -> bool {
        match mode & libc::S_IFMT {
            libc::S_IFREG | libc::S_IFDIR | libc::S_IFLNK => change_time < self.began,
            kind => kind == libc::S_IFCHR,
        }
    }

    fn disguise(&mut self, mut file: Status, date: Duration) -> Status {
        let (key, kind) = ((file.device, file.inode), file.mode & libc::S_IFMT);
        let is_of_machine = self.is_of_machine(file.mode, file.times.changed);
        (file.device, file.inode) = self.numbers(key, is_of_machine);
        let first = self.first_date(file.mode, file.times.modified, date);
        self.times.compare_mapped(key, Unit::Nanos.encode(date), false);
        file.times = match kind {
            libc::S_IFREG if is_of_machine => Times::all(MACHINE_DATE),
            _ if is_of_machine => Times::all(first),
            _ => *self.times.of(key, first),
        };
        if is_of_machine && matches!(kind, libc::S_IFREG | libc::S_IFDIR) {
            file.len = if kind == libc::S_IFDIR { BLOCK } else { file.len };
            file.sectors = file.len.next_multiple_of(BLOCK) / 512;
            file.links = 1;
            file.mode &= !0o022;
        }
        file
    }

    /// The device and the inode, as the program sees them. The first file of a device decides whether it is the machine's.
    fn numbers(&mut self, file @ (real, _): (u64, u64), is_of_machine: bool) -> (u64, u64) {
        let next = self.numbers.last_key_value().map_or(MACHINE_DEVICE, |(last, _)| *last) + 1;
        let device = *self.devices.entry(real).or_insert(if is_of_machine { MACHINE_DEVICE } else { next });
        let inodes = self.numbers.entry(device).or_default();
        let next = inodes.len() as u64 + 10;
        // A file in `/proc` gets a new inode whenever the kernel has evicted it.
        (device, if real == self.proc { 1 } else { *inodes.entry(file).or_insert(next) })
    }

    pub fn number_of(&mut self, file: &FileStat) -> u64 {
        self.numbers((file.st_dev, file.st_ino), self.is_of_machine(file.st_mode, change_time(file))).1
    }

    /// Python compiles a module again if its date is not the one in its cache. That would take seconds in each run.
    fn is_compiled_python(&self, call: &Call, path: &Path) -> bool {
        let cache = || stat(&call.tracee.reach("cwd", &path.with_file_name("__pycache__")));
        path.extension() == Some("py".as_ref()) && cache().is_ok_and(|cache| change_time(&cache) < self.began)
    }
}

impl Tracer {
    pub(super) fn stat(&mut self, call: &mut Call) -> Result<Step> {
        let position = usize::from(call.number == Sysno::newfstatat);
        let path =
            (call.number != Sysno::fstat && call.args[position] != 0).then(|| call.path(position)).transpose()?;
        let (result, address) = (call.run()?, call.args[position + 1]);
        if result == 0 {
            let mut words: [u64; 15] = call.tracee.read_words(address)?;
            let [device, inode, links, mode_and_user, _, _, len, _, sectors, ..] = words;
            let (mode, modified) = (mode_and_user as u32, [words[11], words[12]]);
            let times = Times { changed: [words[13], words[14]], ..Times::all(modified) };
            let mut file =
                self.inodes.disguise(Status { device, inode, mode, links, len, sectors, times }, self.date());
            let is_compiled = |path: PathBuf| self.inodes.is_compiled_python(call, &path);
            if file.times.modified == MACHINE_DATE && path.is_some_and(is_compiled) {
                file.times = Times::all(modified);
            }
            words[..4].copy_from_slice(&[
                file.device,
                file.inode,
                file.links,
                mode_and_user >> 32 << 32 | u64::from(file.mode),
            ]);
            words[6..9].copy_from_slice(&[file.len, BLOCK, file.sectors]);
            words[9..].copy_from_slice([file.times.accessed, file.times.modified, file.times.changed].as_flattened());
            call.tracee.write_words(address, words)?;
        }
        Ok(Step::Answer(result))
    }

    pub(super) fn statx(&mut self, call: &mut Call) -> Result<Step> {
        if call.args[1] != 0 {
            call.path(1)?;
        }
        let result = call.run_with(3, call.args[3] | u64::from(libc::STATX_BASIC_STATS))?;
        if result == 0 {
            let mut words: [u64; 19] = call.tracee.read_words(call.args[4])?;
            let [mask, _, links_and_user, group_and_mode, inode, len, sectors, .., device, _mount] = words;
            let low = u64::from(u32::MAX);
            let (device, mode) = (makedev(device & low, device >> 32), (group_and_mode >> 32) as u32);
            let real = Status {
                device,
                inode,
                mode,
                links: links_and_user & low,
                len,
                sectors,
                times: Times { changed: [words[12], words[13]], ..Times::all([words[14], words[15]]) },
            };
            let file = self.inodes.disguise(real, self.date());
            words[0] = (mask & low) | u64::from(libc::STATX_BTIME) | (BLOCK << 32);
            words[2] = (links_and_user & !low) | file.links;
            words[3] = (group_and_mode & low) | (u64::from(file.mode) << 32);
            words[4..7].copy_from_slice(&[file.inode, file.len, file.sectors]);
            let Times { accessed, born, changed, modified } = file.times;
            words[8..16].copy_from_slice([accessed, born, changed, modified].as_flattened());
            (words[17], words[18]) = (file.device << 32, file.device);
            call.tracee.write_words(call.args[4], words)?;
        }
        Ok(Step::Answer(result))
    }

    /// Each file system has a million blocks and inodes, of which three quarters are free.
    #[expect(clippy::unused_self, reason = "all imitations have one signature")]
    pub(super) fn statfs(&mut self, call: &mut Call) -> Result<Step> {
        let (result, all, free) = (call.run()?, 1 << 20, 3 << 18);
        if result == 0 {
            call.tracee.write_words(call.args[1] + 16, [all, free, free, all, free, 0])?;
        }
        Ok(Step::Answer(result))
    }
}
