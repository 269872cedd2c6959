//! Reads and writes of regular files, whichever call asks for them.
//!
//! Each is an [`Access`], and takes the same steps: it waits for the disk, a fault may fail it or cut it short, the bytes move,
//! and the mirror learns of them. The kernel moves the bytes of a whole call, and the tracer those of a part.

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::libc;
use nix::sys::stat::fstat;
use nix::sys::uio::{pread, pwrite};
use nix::unistd::{Whence, lseek};
use sim_hardware::disk::{MAX_FILE_LEN, SECTOR};
use sim_hardware::draw::{Dice, below};
use syscalls::Sysno;

use super::Descriptor;
use super::syncs::{RunningSync, SyncKind, Target};
use super::transfer::Buffers;
use crate::contents::PAGE;
use crate::kernel::Tracee;
use crate::recording::Fault;
use crate::run::DiskCall;
use crate::tracer::{Call, Halt, Result, Step, Topic, Tracer, unsupported};

/// Linux moves no more bytes in one call.
const MAX_LEN: u64 = 0x7fff_f000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Read,
    Write,
}

pub struct Access {
    pub file: Descriptor,
    pub direction: Direction,
    pub offset: u64,
    /// A read ends with the file.
    pub len: u64,
    /// That of the descriptor before the call, if the call moves it.
    position: Option<u64>,
    pub appends: bool,
    pub is_direct: bool,
    is_synced: bool,
}

impl Access {
    /// Without an offset, it uses the position of the descriptor. `options` are the flags `RWF_…`.
    pub fn new(file: &Descriptor, direction: Direction, offset: Option<u64>, len: u64, options: i32) -> Result<Self> {
        let (flags, size, writes) = (file.flags()?, file.status.st_size as u64, direction == Direction::Write);
        if offset.is_some_and(|offset| i64::try_from(offset).is_err()) {
            return Err(Errno::EINVAL.into());
        }
        if flags & OFlag::O_ACCMODE == if writes { OFlag::O_RDONLY } else { OFlag::O_WRONLY } {
            return Err(Errno::EBADF.into());
        }
        let start = offset.map_or_else(|| file.position(), Ok)?;
        let appends =
            options & libc::RWF_APPEND != 0 || flags.contains(OFlag::O_APPEND) && options & libc::RWF_NOAPPEND == 0;
        Ok(Self {
            file: file.clone(),
            direction,
            offset: if writes && appends { size } else { start },
            len: MAX_LEN.min(if writes { len } else { len.min(size.saturating_sub(start)) }),
            position: offset.is_none().then_some(start),
            appends,
            is_direct: flags.contains(OFlag::O_DIRECT),
            is_synced: flags.contains(OFlag::O_DSYNC) || options & (libc::RWF_DSYNC | libc::RWF_SYNC) != 0,
        })
    }

    /// A file system in memory takes any `O_DIRECT`, but a device only whole sectors.
    pub fn check_alignment(&self, buffers: &Buffers) -> Result<()> {
        let mut numbers = buffers.0.iter().filter(|[_, len]| *len > 0).flatten().chain([&self.offset]);
        if self.is_direct && self.len > 0 && numbers.any(|number| !number.is_multiple_of(SECTOR as u64)) {
            return Err(Errno::EINVAL.into());
        }
        Ok(())
    }

    /// Does the work of the kernel for the first `len` bytes, and returns them.
    pub fn perform(&self, tracee: Tracee, buffers: &Buffers, len: u64) -> Result<Vec<u8>> {
        let mut bytes;
        if self.direction == Direction::Write {
            bytes = buffers.read(tracee, len as usize)?;
            bytes.truncate(pwrite(&self.file.fd, &bytes, self.offset as i64)?);
        } else {
            bytes = vec![0; len as usize];
            let count = pread(&self.file.fd, &mut bytes, self.offset as i64)?;
            bytes.truncate(count);
            buffers.fill(tracee, &bytes)?;
        }
        if self.position.is_some() {
            lseek(&self.file.fd, self.offset as i64 + bytes.len() as i64, Whence::SeekSet)?;
        }
        Ok(bytes)
    }

    /// How many bytes move before a fault. Half of the calls that cross the end of a block get as far as such an end.
    fn draw_part(&self, fault: Fault, dice: &mut Dice) -> u64 {
        let block = if fault == Fault::Full { SECTOR } else { PAGE } as u64;
        let allocated = if fault == Fault::Full { self.file.status.st_size as u64 } else { 0 };
        let ends = allocated.max(self.offset + 1).div_ceil(block)..(self.offset + self.len).div_ceil(block);
        if ends.is_empty() || self.is_direct || below(dice, 2) == 0 {
            return 0;
        }
        (ends.start + below(dice, ends.end - ends.start)) * block - self.offset
    }
}

impl Call {
    /// The flags `RWF_…`.
    pub(super) fn options(&self) -> i32 {
        if matches!(self.number, Sysno::preadv2 | Sysno::pwritev2) { self.int(5) } else { 0 }
    }
}

impl Tracer {
    pub(super) fn read_file(&mut self, call: &mut Call, file: &Descriptor) -> Result<Step> {
        // The answer would depend on the page cache of the machine.
        if call.options() & libc::RWF_NOWAIT != 0 {
            return Err(Errno::EOPNOTSUPP.into());
        }
        let buffers = Buffers::of(call)?;
        let access = Access::new(file, Direction::Read, call.offset(), buffers.len(), call.options())?;
        access.check_alignment(&buffers)?;
        self.await_disk(call, file.status.st_dev, &[DiskCall::Read])?;
        self.inodes.note_read(&file.status, self.date());
        Ok(Step::Answer(match self.cut_short(&access, &mut self.dice(Topic::FailingDisk, call.tracee))? {
            Some(len) => access.perform(call.tracee, &buffers, len)?.len() as i64,
            None => call.run()?,
        }))
    }

    pub(super) fn write_file(&mut self, call: &mut Call, file: &Descriptor, buffers: &Buffers) -> Result<Step> {
        let access = Access::new(file, Direction::Write, call.offset(), buffers.len(), call.options())?;
        access.check_alignment(buffers)?;
        if let Some(wait) = self.stall(call) {
            return Ok(Step::Park(wait));
        }
        self.await_disk(call, file.status.st_dev, &[DiskCall::Write])?;
        let dice = &mut self.dice(Topic::FailingDisk, call.tracee);
        let data = match self.cut_short(&access, dice)? {
            Some(len) => access.perform(call.tracee, buffers, len)?,
            None => match call.run()? {
                count @ 1.. => buffers.read(call.tracee, count as usize)?,
                result => return Ok(Step::Answer(result)),
            },
        };
        self.finish_write(call, &access, data, dice)
    }

    pub(super) fn finish_write(
        &mut self,
        call: &mut Call,
        access: &Access,
        data: Vec<u8>,
        dice: &mut Dice,
    ) -> Result<Step> {
        call.show(&data);
        if self.assertion_file.is(&access.file.status) {
            self.read_assertions(call, &data)?;
        }
        let count = data.len() as i64;
        match self.record_write(access, data, dice)? {
            Some(sync) => self.await_sync(call, sync),
            None => Ok(Step::Answer(count)),
        }
    }

    /// If a fault hits an access, this fails, or returns how many bytes move all the same.
    pub(super) fn cut_short(&mut self, access: &Access, dice: &mut Dice) -> Result<Option<u64>> {
        let file = &access.file.status;
        let faults: &[_] = match access.direction {
            _ if access.len == 0 => return Ok(None),
            Direction::Read => &[Fault::Read],
            Direction::Write if access.offset + access.len > file.st_size as u64 => &[Fault::Write, Fault::Full],
            Direction::Write => &[Fault::Write],
        };
        let Some(fault) = self.draw_fault(file.st_dev, faults, dice) else { return Ok(None) };
        let moved = access.draw_part(fault, dice);
        let errno = self.fail(fault, Some(file.st_ino), moved)?;
        if moved == 0 { Err(errno.into()) } else { Ok(Some(moved)) }
    }

    /// For bytes that have reached the page cache. Returns the sync for which their write has to wait.
    pub(super) fn record_write(
        &mut self,
        access: &Access,
        data: Vec<u8>,
        dice: &mut Dice,
    ) -> Result<Option<RunningSync>> {
        let (file, range) = (&access.file.status, access.offset as usize..access.offset as usize + data.len());
        self.inodes.touch(file, self.date());
        if let Some(mirror) = self.mirror_of(file.st_dev) {
            if range.end as u64 > MAX_FILE_LEN && fstat(&access.file.fd)?.st_blocks as u64 * 512 > MAX_FILE_LEN {
                return unsupported("more than 1 GiB of data in a file of the data directory");
            }
            mirror.write(file.st_ino, range.start, data, access.is_synced);
        }
        if !access.is_synced {
            return Ok(None);
        }
        let injected = self.inject(file.st_dev, Some(file.st_ino), &[Fault::Sync], dice);
        // The bytes of such a failed write stay in the file, but its position does not move.
        if let (Err(Halt::Errno(_)), Some(position)) = (&injected, access.position) {
            lseek(&access.file.fd, position as i64, Whence::SeekSet)?;
        }
        injected?;
        let kind = SyncKind::OfWrite(range.len() as i64);
        self.begin_sync(kind, vec![Target { device: file.st_dev, inode: Some(file.st_ino), range }]).map(Some)
    }
}
