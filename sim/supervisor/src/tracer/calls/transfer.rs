//! Reads and writes.
//!
//! A file never lets its caller wait, but a pipe or a socket does. So such a descriptor is made non-blocking for the length of an
//! attempt. A blocking write must write everything, so further attempts write the rest.

use std::fmt::Write as _;
use std::mem::offset_of;
use std::os::fd::AsRawFd as _;
use std::time::Duration;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::libc::{self, S_IFCHR, S_IFREG, S_IFSOCK};
use nix::poll::PollFlags;
use nix::sys::socket::{MsgFlags, SockType, getsockopt, recv, send, sockopt};
use nix::sys::stat::makedev;
use nix::unistd::{Whence, lseek, read, write};
use syscalls::Sysno;
use xxhash_rust::xxh3::xxh3_64;

use super::Descriptor;
use super::cpu_time::SIGNALFD_SIGINFO;
use super::datagrams::MAX_DATAGRAM;
use crate::error::Context;
use crate::kernel::Tracee;
use crate::kernel::files::{is_ready, unread_bytes};
use crate::tracer::schedule::{Until, Wait};
use crate::tracer::signals::Interruption;
use crate::tracer::{Call, Result, Step, Tracer, failure, unsupported};

const AGAIN: i64 = failure(Errno::EAGAIN);
const RESET: i64 = failure(Errno::ECONNRESET);
const RANDOM_DEVICES: [u64; 2] = [makedev(1, 8), makedev(1, 9)];

/// How many written bytes the film shows.
const SHOWN: usize = 40;

/// The most bytes that the tracer moves for a program. For more, the copy would cost more than it saves.
const MAX_PROXIED: u64 = 64 << 10;

/// The addresses and lengths of the memory that a call reads or fills.
pub struct Buffers(pub Vec<[u64; 2]>);

impl Buffers {
    pub fn of(call: &Call) -> Result<Self> {
        let [list, count] = match call.number {
            Sysno::readv | Sysno::preadv | Sysno::preadv2 | Sysno::writev | Sysno::pwritev | Sysno::pwritev2 => {
                [call.args[1], call.int(2) as u64]
            }
            Sysno::recvmsg | Sysno::sendmsg => {
                call.tracee.read_words(call.args[1]).map(|[_, _, list, count]| [list, count])?
            }
            _ => return Ok(Self(vec![[call.args[1], call.args[2]]])),
        };
        Self::listed(call.tracee, list, count)
    }

    /// Those of an array of `iovec`.
    pub fn listed(tracee: Tracee, list: u64, count: u64) -> Result<Self> {
        if count > libc::UIO_MAXIOV as u64 {
            return Err(Errno::EINVAL.into());
        }
        let bytes = tracee.read(list, 16 * count as usize)?;
        Ok(Self(bytes.as_chunks().0.as_chunks().0.iter().map(|words| words.map(u64::from_ne_bytes)).collect()))
    }

    pub fn len(&self) -> u64 {
        self.0.iter().fold(0, |sum, [_, len]| sum.saturating_add(*len))
    }

    /// What is left of the first buffer that `done` bytes do not fill.
    fn behind(&self, mut done: u64) -> Option<[u64; 2]> {
        self.0.iter().find_map(|&[address, len]| {
            let rest = (done < len).then(|| [address + done, len - done]);
            done = done.saturating_sub(len);
            rest
        })
    }

    pub fn read(&self, tracee: Tracee, count: usize) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        for &[address, len] in &self.0 {
            bytes.append(&mut tracee.read(address, (count - bytes.len()).min(len as usize))?);
        }
        Ok(bytes)
    }

    pub fn fill(&self, tracee: Tracee, mut bytes: &[u8]) -> Result<()> {
        for &[address, len] in &self.0 {
            let (part, rest) = bytes.split_at(bytes.len().min(len as usize));
            tracee.write(address, part)?;
            bytes = rest;
        }
        Ok(())
    }
}

impl Call {
    pub(super) fn message_flags(&self) -> i32 {
        match self.number {
            Sysno::sendto | Sysno::recvfrom => self.int(3),
            Sysno::sendmsg | Sysno::recvmsg => self.int(2),
            _ if self.options() & libc::RWF_NOWAIT != 0 => libc::MSG_DONTWAIT,
            _ => 0,
        }
    }

    /// `None` if the call uses the position of its descriptor.
    pub(super) fn offset(&self) -> Option<u64> {
        match self.number {
            Sysno::pread64 | Sysno::preadv | Sysno::pwrite64 | Sysno::pwritev => Some(self.args[3]),
            Sysno::preadv2 | Sysno::pwritev2 if self.args[3] != u64::MAX => Some(self.args[3]),
            _ => None,
        }
    }

    /// Whether it only moves bytes, and neither an address nor control messages.
    fn moves_only_bytes(&self) -> Result<bool> {
        Ok(match self.number {
            Sysno::read | Sysno::readv | Sysno::write | Sysno::writev => true,
            Sysno::recvfrom | Sysno::sendto => self.args[4] == 0,
            Sysno::recvmsg | Sysno::sendmsg => matches!(self.tracee.read_words(self.args[1])?, [0, _, _, _, _, 0]),
            _ => false,
        })
    }

    pub(super) fn show(&mut self, bytes: &[u8]) {
        let start = bytes[..bytes.len().min(SHOWN)].escape_ascii();
        let offset = self.offset().map(|offset| format!(", at {offset}")).unwrap_or_default();
        write!(self.detail, ", \"{start}\" {:016x}{offset}", xxh3_64(bytes)).expect("a text grows");
    }
}

impl Descriptor {
    pub(super) fn flags(&self) -> Result<OFlag> {
        Ok(OFlag::from_bits_retain(fcntl(&self.fd, FcntlArg::F_GETFL)?))
    }

    fn blocks(&self, call: &Call) -> Result<bool> {
        Ok(call.message_flags() & (libc::MSG_DONTWAIT | libc::MSG_ERRQUEUE) == 0
            && !self.flags()?.contains(OFlag::O_NONBLOCK))
    }

    pub(super) fn position(&self) -> Result<u64> {
        Ok(lseek(&self.fd, 0, Whence::SeekCur)? as u64)
    }

    /// Does one attempt of a call in the tracer. That saves a stop, and needs no descriptor of the program.
    fn proxy(&self, call: &Call, events: PollFlags, is_tcp: bool) -> Result<i64> {
        let all = Buffers::of(call)?;
        let rest = all.behind(call.moved).filter(|_| call.moved > 0).map_or(all, |rest| Buffers(vec![rest]));
        let (fd, len) = (self.fd.as_raw_fd(), rest.len().min(MAX_PROXIED) as usize);
        let flags = MsgFlags::from_bits_retain(call.message_flags());
        let result = if events == PollFlags::POLLOUT {
            let bytes = rest.read(call.tracee, len)?;
            let result = if self.is(S_IFSOCK) {
                send(fd, &bytes, flags | MsgFlags::MSG_DONTWAIT | MsgFlags::MSG_NOSIGNAL)
            } else {
                self.at_once(|| Ok(write(&self.fd, &bytes)))?.0
            };
            if result == Err(Errno::EPIPE) && !flags.contains(MsgFlags::MSG_NOSIGNAL) {
                call.tracee.send(libc::SIGPIPE).doing("send a signal")?;
            }
            result
        } else {
            let mut bytes = vec![0; len];
            let result = if self.is(S_IFSOCK) {
                recv(fd, &mut bytes, flags | MsgFlags::MSG_DONTWAIT)
            } else {
                self.at_once(|| Ok(read(&self.fd, &mut bytes)))?.0
            };
            // With this flag, TCP throws the bytes away.
            if let Some(count) = result.ok().filter(|_| !(is_tcp && flags.contains(MsgFlags::MSG_TRUNC))) {
                rest.fill(call.tracee, &bytes[..count.min(len)])?;
            }
            if result.is_ok() && call.number == Sysno::recvmsg {
                call.tracee.write_words(call.args[1] + offset_of!(libc::msghdr, msg_controllen) as u64, [0, 0])?;
            }
            result
        };
        Ok(result.map_or_else(failure, |count| count as i64))
    }

    /// Does something while the descriptor does not block. Also returns whether it usually does.
    pub(super) fn at_once<T>(&self, attempt: impl FnOnce() -> Result<T>) -> Result<(T, bool)> {
        let flags = self.flags()?;
        if flags.contains(OFlag::O_NONBLOCK) {
            return Ok((attempt()?, false));
        }
        fcntl(&self.fd, FcntlArg::F_SETFL(flags | OFlag::O_NONBLOCK))?;
        let result = attempt();
        fcntl(&self.fd, FcntlArg::F_SETFL(flags))?;
        Ok((result?, true))
    }
}

impl Tracer {
    /// Parks a call until its descriptor is ready, or the timeout of its socket is over.
    pub(super) fn await_descriptor(&self, call: &mut Call, file: Descriptor, events: PollFlags) -> Result<Step> {
        let until = Until::Ready(vec![(file.fd.clone(), events)]);
        self.await_file(call, file, events, until, call.moved)
    }

    /// For an [orphan](super::closing) whose work the tracer cannot do. `None` if its file is ready, so that the run has to end.
    pub(super) fn await_as_orphan(
        &self,
        call: &mut Call,
        file: &Descriptor,
        events: PollFlags,
    ) -> Result<Option<Step>> {
        if !call.is_orphan || is_ready(&file.fd, events).doing("poll a descriptor of the program")? {
            return Ok(None);
        }
        self.await_descriptor(call, file.clone(), events).map(Some)
    }

    /// If the wait is cut short, the call returns the `count` of its bytes so far.
    fn await_file(
        &self,
        call: &mut Call,
        file: Descriptor,
        events: PollFlags,
        until: Until,
        count: u64,
    ) -> Result<Step> {
        let timeout = match events {
            _ if !file.is(S_IFSOCK) => None,
            PollFlags::POLLIN => Some(getsockopt(&file.fd, sockopt::ReceiveTimeout)?),
            _ => Some(getsockopt(&file.fd, sockopt::SendTimeout)?),
        };
        let timeout = timeout.map(|time| Duration::new(time.tv_sec() as u64, 1000 * time.tv_usec() as u32));
        let deadline = timeout.filter(|time| !time.is_zero()).map(|time| call.began + time);
        let wait = Wait { until, deadline };
        call.awaited = Some(file);
        match count as i64 {
            0 => self.park(call, wait, Interruption::MayRestart, AGAIN),
            moved => self.park(call, wait, Interruption::Returns(moved), moved),
        }
    }

    /// One attempt on a pipe, a socket or the like. With `whole`, a blocking call ends only when all those bytes have moved.
    fn stream(
        &mut self,
        call: &mut Call,
        file: Descriptor,
        events: PollFlags,
        whole: Option<&Buffers>,
    ) -> Result<Step> {
        let flags = call.message_flags();
        let is_tcp = self.sockets.is_tcp(&file);
        let is_tcp_read = is_tcp && events == PollFlags::POLLIN && call.offset().is_none();
        let is_short_read =
            matches!(call.number, Sysno::read | Sysno::recvfrom) && (1..=MAX_PROXIED).contains(&call.args[2]);
        let is_proxied = is_tcp_read && (call.is_orphan || flags & libc::MSG_TRUNC != 0 || is_short_read)
            || call.is_orphan && call.moves_only_bytes()?;
        let result = if is_proxied {
            file.proxy(call, events, is_tcp)?
        } else if let Some(step) = self.await_as_orphan(call, &file, events)? {
            return Ok(step);
        } else if call.is_orphan && events == PollFlags::POLLIN && file.has_stopped_receiving() {
            0
        } else {
            file.at_once(|| match whole.filter(|_| call.moved > 0).and_then(|all| all.behind(call.moved)) {
                None if is_tcp => call.run_without_recipient(),
                None => call.run(),
                Some([address, len]) => {
                    let writes = if file.is(S_IFSOCK) { Sysno::sendto } else { Sysno::write };
                    let number = if events == PollFlags::POLLIN { Sysno::recvfrom } else { writes };
                    call.run_as(number, [call.args[0], address, len, flags as u64, 0, 0])
                }
            })?
            .0
        };
        call.moved += result.max(0) as u64;
        let wants_more = result == AGAIN || result > 0 && whole.is_some_and(|all| call.moved < all.len());
        if wants_more && file.blocks(call)? {
            if result == AGAIN && events == PollFlags::POLLIN && !is_tcp && file.has_stopped_receiving() {
                return Ok(Step::Answer(call.moved as i64));
            }
            return self.await_descriptor(call, file, events);
        }
        Ok(Step::Answer(if call.moved > 0 { call.moved as i64 } else { result }))
    }

    pub(super) fn read(&mut self, call: &mut Call) -> Result<Step> {
        let file = self.first_descriptor(call)?;
        if file.is(S_IFCHR) && RANDOM_DEVICES.contains(&file.status.st_rdev) {
            let count = call.run()?;
            Buffers::of(call)?.fill(call.tracee, &self.random_bytes(call.tracee, count.max(0) as usize))?;
            return Ok(Step::Answer(count));
        }
        if let Some(text) = self.imitated_file(&file)? {
            let (buffers, start) = (Buffers::of(call)?, call.offset().map_or_else(|| file.position(), Ok)?);
            let rest = text.as_bytes().get(start as usize..).unwrap_or_default();
            let count = buffers.len().min(rest.len() as u64) as i64;
            buffers.fill(call.tracee, rest)?;
            if call.offset().is_none() {
                lseek(&file.fd, count, Whence::SeekCur)?;
            }
            return Ok(Step::Answer(count));
        }
        if file.is(S_IFREG) {
            return self.read_file(call, &file);
        }
        let is_tcp = self.sockets.is_tcp(&file);
        let patience = call.message_flags() & (libc::MSG_WAITALL | libc::MSG_PEEK);
        let wants_all = patience == libc::MSG_WAITALL && getsockopt(&file.fd, sockopt::SockType)? == SockType::Stream;
        let whole = wants_all.then(|| Buffers::of(call)).transpose()?;
        let end = self.sockets.end(&file);
        match end {
            Some(end) => self.deliver_within_host(end)?,
            None if is_tcp => return Err(Errno::ENOTCONN.into()),
            None => {}
        }
        let step = self.stream(call, file.clone(), PollFlags::POLLIN, whole.as_ref())?;
        if let (Some(end), Step::Answer(0 | RESET)) = (end, &step) {
            self.check_connection(end)?;
        }
        if let Step::Answer(count @ 0..) = step {
            let count = count as u64;
            // Unlike a Unix socket, TCP also waits for all bytes of a peek.
            let peeks_at_all = is_tcp && patience == libc::MSG_WAITALL | libc::MSG_PEEK;
            if peeks_at_all && count < Buffers::of(call)?.len() && file.blocks(call)? && !file.has_stopped_receiving() {
                call.moved = 0;
                let until = Until::MoreBytes(file.fd.clone(), unread_bytes(&file.fd)?);
                return self.await_file(call, file, PollFlags::POLLIN, until, count);
            }
            if call.number == Sysno::recvmsg && !is_tcp {
                self.disguise_stamps(call, &file)?;
            } else if call.number == Sysno::read && self.job(call.tracee).has_signalfd && file.is_anonymous("signalfd")
            {
                for offset in (0..count).step_by(size_of::<libc::signalfd_siginfo>()) {
                    self.disguise_signal_at(call.tracee, call.args[1] + offset, &SIGNALFD_SIGINFO)?;
                }
            }
        }
        // TCP tells no sender, so the length of its address is 0.
        match call.number {
            Sysno::recvfrom if is_tcp && call.args[4] != 0 => call.tracee.write(call.args[5], &[0; 4])?,
            Sysno::recvmsg if is_tcp => call.tracee.write(call.args[1].wrapping_add(8), &[0; 4])?,
            _ => {}
        }
        Ok(step)
    }

    pub(super) fn write(&mut self, call: &mut Call) -> Result<Step> {
        let (file, buffers) = (self.first_descriptor(call)?, Buffers::of(call)?);
        if file.is(S_IFREG) {
            return self.write_file(call, &file, &buffers);
        }
        if self.sockets.is_udp(&file) {
            let bytes = buffers.read(call.tracee, MAX_DATAGRAM + 1)?;
            call.show(&bytes);
            return self.send_datagram(call, &file, bytes);
        }
        self.check_recipient(call, &file)?;
        self.write_stream(call, file, &buffers)
    }

    /// Without any buffer, the bytes come from another descriptor.
    pub(super) fn write_stream(&mut self, call: &mut Call, file: Descriptor, buffers: &Buffers) -> Result<Step> {
        let (status, end, time) = (file.status, self.sockets.end(&file), self.time);
        match end {
            Some(end) if self.network.is_connecting(end) => {
                return if file.blocks(call)? {
                    self.await_descriptor(call, file, PollFlags::POLLOUT)
                } else {
                    Ok(Step::Answer(AGAIN))
                };
            }
            Some(end) if call.moved == 0 => {
                self.check_connection(end)?;
                self.network.take_error(end);
            }
            // The next write reports the error. Now the kernel would raise SIGPIPE.
            Some(end) if !self.network.is_open(end) => return Ok(Step::Answer(call.moved as i64)),
            _ => {}
        }
        let (len, is_urgent) = (buffers.len(), call.message_flags() & libc::MSG_OOB != 0);
        if let Some(end) = end
            && call.moved == 0
            && call.offset().is_none()
            && (1..=MAX_PROXIED).contains(&len)
            && self.has_room(end, len as usize)?
        {
            let bytes = buffers.read(call.tracee, len as usize)?;
            call.show(&bytes);
            self.send_directly(end, bytes, is_urgent);
            return self.deliver_within_host(end).map(|()| Step::Answer(len as i64));
        }
        if is_urgent && len > 0 && end.is_some_and(|end| self.network.can_send(end)) {
            return unsupported("urgent data of TCP behind more bytes than a connection takes at once");
        }
        let step = self.stream(call, file, PollFlags::POLLOUT, Some(buffers))?;
        if let Some(end) = end {
            self.collect(end)?;
            self.deliver_within_host(end)?;
        }
        let printed = self.job(call.tracee).output.drain(&status, time).doing("pass the output on")?;
        self.report_lines(call.tracee);
        if let (Some(printed), Some(mirror)) = (printed, self.mirror()) {
            mirror.print(&printed)?;
        }
        if let Step::Answer(count @ 1..) = step {
            call.show(&buffers.read(call.tracee, count as usize)?);
        }
        Ok(step)
    }
}
