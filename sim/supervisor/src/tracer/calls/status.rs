//! What a program learns about files. The numbers of devices and inodes, and the times of changes, would differ between runs.
//!
//! So the numbers count up in the order in which the program sees them, and a file that the run has changed has a virtual time.
//! The other files keep their times, by which programs such as Python check their caches.

use std::collections::BTreeMap;
use std::time::Duration;

use nix::libc;
use nix::sys::stat::{FileStat, makedev, stat};
use syscalls::Sysno;

use super::clock::{BEGINNING, Unit};
use crate::error::{Context, Error};
use crate::tracer::{Call, Result, Step, Tracer};

pub struct Inodes {
    devices: BTreeMap<u64, u64>,
    /// By the real device and inode.
    numbers: BTreeMap<(u64, u64), u64>,
    changed: BTreeMap<(u64, u64), Duration>,
    /// The real time at which the run began.
    began: [u64; 2],
    /// The real device of `/proc`.
    pub proc: u64,
}

fn number_of<K: Ord>(numbers: &mut BTreeMap<K, u64>, key: K) -> u64 {
    let next = numbers.len() as u64 + 10;
    *numbers.entry(key).or_insert(next)
}

impl Inodes {
    pub fn new() -> std::result::Result<Self, Error> {
        let (devices, numbers, changed) = Default::default();
        let proc = stat("/proc").doing("look at /proc")?.st_dev;
        // This is the first file system of the run, and nobody has listed it yet.
        let first = stat("/dev").doing("look at /dev")?;
        Ok(Self { devices, numbers, changed, began: [first.st_atime as u64, first.st_atime_nsec as u64], proc })
    }

    pub fn touch(&mut self, file: &FileStat, date: Duration) {
        self.changed.insert((file.st_dev, file.st_ino), date);
    }

    /// The device, the inode and the time of the last change, as the program sees them.
    fn disguise(
        &mut self,
        (device, inode): (u64, u64),
        mode: u32,
        time: [u64; 2],
        date: Duration,
    ) -> (u64, u64, [u64; 2]) {
        let time = match mode & libc::S_IFMT {
            // Only the program itself can have set a time in the far future.
            libc::S_IFREG if time < self.began || time[0] > self.began[0] + 24 * 3600 => time,
            libc::S_IFREG => Unit::Nanos.encode(*self.changed.entry((device, inode)).or_insert(date)),
            _ => Unit::Nanos.encode(self.changed.get(&(device, inode)).copied().unwrap_or(BEGINNING)),
        };
        (number_of(&mut self.devices, device), self.number(device, inode), time)
    }

    fn number(&mut self, device: u64, inode: u64) -> u64 {
        // A file in `/proc` gets a new inode whenever the kernel has evicted it.
        if device == self.proc { 1 } else { number_of(&mut self.numbers, (device, inode)) }
    }
}

impl Tracer {
    pub(super) fn stat(&mut self, call: &mut Call) -> Result<Step> {
        let position = usize::from(call.number == Sysno::newfstatat);
        if call.number != Sysno::fstat && call.args[position] != 0 {
            call.path(position)?;
        }
        let (result, address) = (call.run()?, call.args[position + 1]);
        if result == 0 {
            let mut words: [u64; 15] = call.tracee.read_words(address)?;
            let [device, inode, _, mode, .., seconds, nanos, _, _] = words;
            let time;
            (words[0], words[1], time) =
                self.inodes.disguise((device, inode), mode as u32, [seconds, nanos], self.date());
            words[9..].copy_from_slice([time; 3].as_flattened());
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
            let [_, _, _, group_and_mode, inode, .., seconds, nanos, _, device, _mount] = words;
            let (file, mode) = ((makedev(device & 0xffff_ffff, device >> 32), inode), (group_and_mode >> 32) as u32);
            let (device, inode, time) = self.inodes.disguise(file, mode, [seconds, nanos], self.date());
            (words[4], words[17], words[18]) = (inode, device << 32, device);
            words[8..16].copy_from_slice([time; 4].as_flattened());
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

    pub(super) fn list(&mut self, call: &mut Call) -> Result<Step> {
        let (device, len) = (self.first_descriptor(call)?.status.st_dev, call.run()?);
        let (mut entries, mut at) = (call.tracee.read(call.args[1], len.max(0) as usize)?, 0);
        // An entry begins with its inode, a position, and its own length.
        while let Some((inode, rest)) = entries[at..].split_first_chunk_mut() {
            *inode = self.inodes.number(device, u64::from_ne_bytes(*inode)).to_ne_bytes();
            at += usize::from(u16::from_ne_bytes([rest[8], rest[9]]));
        }
        call.tracee.write(call.args[1], &entries)?;
        Ok(Step::Answer(len))
    }
}
