//! `sendfile`, `splice` and `copy_file_range`. The kernel moves the bytes, and each side counts as a read or a write of its own,
//! with the same waits and faults.

use std::os::unix::fs::FileExt as _;

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::libc::{self, S_IFCHR, S_IFIFO, S_IFREG, S_IFSOCK};
use nix::poll::PollFlags;
use nix::sys::socket::{SockType, getsockopt, sockopt};
use syscalls::Sysno;

use super::Descriptor;
use super::file_io::{Access, Direction};
use super::transfer::Buffers;
use crate::error::Context;
use crate::kernel::files::is_ready;
use crate::run::DiskCall;
use crate::tracer::{Call, Halt, Result, Step, Topic, Tracer, failure, unsupported};

const AGAIN: i64 = failure(Errno::EAGAIN);

/// One side of a copy.
struct Side {
    file: Descriptor,
    /// `None` if the call uses the position of the descriptor.
    offset: Option<u64>,
}

/// The position of the length among the arguments.
fn len_position(call: &Call) -> usize {
    if call.number == Sysno::sendfile { 3 } else { 4 }
}

fn blocks(call: &Call, file: &Descriptor) -> Result<bool> {
    let spares_pipes = call.number == Sysno::splice && call.args[5] as u32 & libc::SPLICE_F_NONBLOCK != 0;
    Ok(!(file.flags()?.contains(OFlag::O_NONBLOCK) || spares_pipes && file.is(S_IFIFO)))
}

impl Tracer {
    fn side(&self, call: &Call, fd: u64, offset_address: u64) -> Result<Side> {
        let offset = (offset_address != 0).then(|| call.tracee.read_words(offset_address)).transpose()?;
        Ok(Side { file: self.descriptor(call, fd as i32)?, offset: offset.map(|[offset]| offset) })
    }

    pub(super) fn copy(&mut self, call: &mut Call) -> Result<Step> {
        let [from, from_offset, to, to_offset] = match call.args {
            [to, from, offset, ..] if call.number == Sysno::sendfile => [from, offset, to, 0],
            [from, from_offset, to, to_offset, ..] => [from, from_offset, to, to_offset],
        };
        call.detail = format!("{} to {}", from as i32, to as i32);
        let (source, target) = (self.side(call, from, from_offset)?, self.side(call, to, to_offset)?);
        let ends = [&source.file, &target.file];
        let is_possible = match call.number {
            Sysno::copy_file_range => ends.iter().all(|file| file.is(S_IFREG)),
            Sysno::splice => ends.iter().any(|file| file.is(S_IFIFO)),
            _ => source.file.is(S_IFREG) || target.file.is(S_IFIFO),
        };
        // The real bytes of a device or of `/proc` would not repeat. Linux refuses many of these too.
        if !is_possible || source.file.is(S_IFCHR) || source.file.status.st_dev == self.inodes.proc {
            return Err(Errno::EINVAL.into());
        }
        if ends.iter().any(|file| file.is(S_IFSOCK) && getsockopt(&file.fd, sockopt::SockType) != Ok(SockType::Stream))
        {
            return unsupported(format!("{} for datagrams", call.number));
        }
        if target.file.is(S_IFREG) {
            self.await_disk(call, target.file.status.st_dev, &[DiskCall::Write])?;
        }
        let end = self.sockets.end(&source.file);
        end.map_or(Ok(()), |end| self.deliver_within_host(end))?;
        let mut len = call.args[len_position(call)] - call.moved;
        let dice = &mut self.dice(Topic::FailingDisk, call.tracee);
        if source.file.is(S_IFREG) {
            let read = Access::new(&source.file, Direction::Read, source.offset, len, 0)?;
            self.await_disk(call, source.file.status.st_dev, &[DiskCall::Read])?;
            len = match self.cut_short(&read, dice) {
                Err(Halt::Errno(_)) if call.moved > 0 => 0,
                part => part?.unwrap_or(read.len),
            };
        } else if len > 0 && !is_ready(&source.file.fd, PollFlags::POLLIN).doing("poll a descriptor of the program")? {
            if !blocks(call, &source.file)? {
                return Ok(Step::Answer(AGAIN));
            }
            return self.await_descriptor(call, source.file, PollFlags::POLLIN);
        }
        if !target.file.is(S_IFREG) {
            let step = self.copy_to_stream(call, target.file, len)?;
            if let (Some(end), Step::Answer(0)) = (end, &step) {
                self.check_connection(end)?;
            }
            return Ok(step);
        }
        let write = Access::new(&target.file, Direction::Write, target.offset, len, 0)?;
        let count = call.run_with(len_position(call), self.cut_short(&write, dice)?.unwrap_or(len))?;
        if count <= 0 {
            return Ok(Step::Answer(count));
        }
        let mut data = vec![0; count as usize];
        target.file.reopen()?.read_exact_at(&mut data, write.offset).doing("read what the program has copied")?;
        self.finish_write(call, &write, data, dice)
    }

    /// Each attempt is a write of its own that does not block. Only `sendfile` to a socket goes on until all is sent.
    fn copy_to_stream(&mut self, call: &mut Call, file: Descriptor, len: u64) -> Result<Step> {
        let (args, moved) = (call.args, std::mem::take(&mut call.moved));
        call.args[len_position(call)] = len;
        let result = match file.at_once(|| self.write_stream(call, file.clone(), &Buffers(Vec::new()))) {
            Ok((Step::Answer(result), _)) => result,
            Ok(_) => AGAIN,
            Err(Halt::Errno(errno)) => failure(errno),
            Err(halt) => return Err(halt),
        };
        (call.args, call.moved) = (args, moved + result.max(0) as u64);
        let has_rest = call.number == Sysno::sendfile && file.is(S_IFSOCK) && (1..len as i64).contains(&result);
        if (result == AGAIN || has_rest) && blocks(call, &file)? {
            return self.await_descriptor(call, file, PollFlags::POLLOUT);
        }
        Ok(Step::Answer(if call.moved > 0 { call.moved as i64 } else { result }))
    }
}
