//! Calls that wait for descriptors or children. The kernel runs each without waiting, and if nothing comes, the thread is
//! parked.

use std::os::fd::{AsRawFd as _, OwnedFd};
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::poll::PollFlags;
use nix::unistd::Pid;
use syscalls::Sysno;

use super::clock::Unit;
use crate::error::Context;
use crate::kernel;
use crate::tracer::schedule::{Until, Wait};
use crate::tracer::signals::Interruption;
use crate::tracer::{Call, Result, Step, Tracer, failure};

/// Further events wait for the next call.
const MAX_EVENTS: usize = 256;

/// A traced thread is interrupted even by signals that it ignores. So [`Tracer::park`] decides about interruptions.
fn is_nothing(result: i64) -> bool {
    matches!(result, 0 | -516..=-512) || result == failure(Errno::EINTR)
}

fn milliseconds(call: &Call, position: usize) -> Option<Duration> {
    call.int(position).try_into().ok().map(Duration::from_millis)
}

/// Does the work of `epoll_wait` on a copy of its descriptor, which saves up to two stops.
fn take_events(call: &Call, epoll: &OwnedFd) -> Result<i64> {
    let mut events = [[0; _]; MAX_EVENTS];
    let room = MAX_EVENTS.min(call.int(2).max(0) as usize);
    let count = kernel::take_epoll_events(epoll, &mut events[..room])?;
    if count > 0 {
        call.tracee.write(call.args[1], events[..count].as_flattened())?;
    }
    Ok(count as i64)
}

impl Tracer {
    fn await_ready(
        &self,
        call: &mut Call,
        watched: &[(i32, PollFlags)],
        timeout: Option<Duration>,
        mask: u64,
    ) -> Result<Step> {
        let copies =
            watched.iter().filter(|(fd, _)| *fd >= 0).map(|(fd, events)| Ok((self.descriptor(call, *fd)?.fd, *events)));
        let wait = Wait {
            until: Until::Ready(copies.collect::<Result<_>>()?),
            deadline: timeout.map(|time| call.began + time),
        };
        self.park(call, wait, Interruption::FailsUnder(mask), 0)
    }

    /// Some calls write the rest of their timeout back. As in Linux, it is no error if that memory is read-only.
    fn tell_time_left(&self, call: &Call, step: &Step, timeout: Option<Duration>, (position, unit): (usize, Unit)) {
        if let (Step::Answer(_), Some(timeout)) = (step, timeout) {
            call.tracee
                .write_words(call.args[position], unit.encode((call.began + timeout).saturating_sub(self.now())))
                .ok();
        }
    }

    /// For a `poll` with this result. See [`Tracer::has_error`].
    fn add_errors_to_entries(&self, call: &Call, result: i64) -> Result<()> {
        let count = if result > 0 { call.args[1] as u32 as usize } else { 0 };
        let entries = call.tracee.read(call.args[0], size_of::<libc::pollfd>() * count)?;
        for (&[a, b, c, d, _, _, found, _], address) in entries.as_chunks().0.iter().zip((call.args[0]..).step_by(8)) {
            if found & libc::POLLHUP as u8 != 0 {
                let file = self.descriptor(call, i32::from_ne_bytes([a, b, c, d]))?;
                if file.is(libc::S_IFSOCK) && self.has_error(file.status.st_ino) {
                    call.tracee.write(address + 6, &[found | libc::POLLERR as u8])?;
                }
            }
        }
        Ok(())
    }

    /// The same for `epoll_wait`. An event names its file only by the program's own data, which `/proc` lists beside each inode.
    fn add_errors_to_events(&self, call: &Call, epoll: &OwnedFd, result: i64) -> Result<()> {
        const SIZE: usize = size_of::<libc::epoll_event>();
        let events = call.tracee.read(call.args[1], SIZE * result.max(0) as usize)?;
        for (&[found, _, _, _, data @ ..], address) in
            events.as_chunks::<SIZE>().0.iter().zip((call.args[1]..).step_by(SIZE))
        {
            if found & libc::EPOLLHUP as u8 != 0 {
                let listing = std::fs::read_to_string(format!("/proc/self/fdinfo/{}", epoll.as_raw_fd()));
                // tfd: 5 events: 19 data: 7 pos:0 ino:1f3a sdev:9
                let inode_of = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
                    ["tfd:", _, _, _, _, own, _, inode, ..]
                        if u64::from_str_radix(own, 16) == Ok(u64::from_ne_bytes(data)) =>
                    {
                        u64::from_str_radix(inode.strip_prefix("ino:")?, 16).ok()
                    }
                    _ => None,
                };
                if listing
                    .doing("list the files of an epoll")?
                    .lines()
                    .filter_map(inode_of)
                    .any(|it| self.has_error(it))
                {
                    call.tracee.write(address, &[found | libc::EPOLLERR as u8])?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn epoll(&mut self, call: &mut Call) -> Result<Step> {
        let file = self.first_descriptor(call)?;
        let epoll = call.awaited.insert(file).fd.clone();
        let timeout = if call.number == Sysno::epoll_pwait2 { call.timespec(3)? } else { milliseconds(call, 3) };
        // A `signalfd` is ready only for its own process.
        let result = if self.job(call.tracee).has_signalfd && !call.is_orphan {
            call.run_as(Sysno::epoll_wait, [call.args[0], call.args[1], call.args[2], 0, 0, 0])?
        } else {
            take_events(call, &epoll)?
        };
        if !is_nothing(result) {
            self.add_errors_to_events(call, &epoll, result)?;
            return Ok(Step::Answer(result));
        }
        let mask = if call.number == Sysno::epoll_wait { 0 } else { call.args[4] };
        let deadline = timeout.map(|time| call.began + time);
        let wait = Wait { until: Until::Ready(vec![(epoll, PollFlags::POLLIN)]), deadline };
        self.park(call, wait, Interruption::FailsUnder(mask), 0)
    }

    pub(super) fn poll(&mut self, call: &mut Call) -> Result<Step> {
        let ([list, count, _, mask, ..], is_plain) = (call.args, call.number == Sysno::poll);
        let (timeout, mask) = if is_plain { (milliseconds(call, 2), 0) } else { (call.timespec(2)?, mask) };
        let result = call.run_as(Sysno::poll, [list, count, 0, 0, 0, 0])?;
        let step = if is_nothing(result) {
            let entries = call.tracee.read(list, size_of::<libc::pollfd>() * count as u32 as usize)?;
            let watched = entries.as_chunks().0.iter().map(|&[a, b, c, d, low, high, _, _]| {
                (i32::from_ne_bytes([a, b, c, d]), PollFlags::from_bits_retain(i16::from_ne_bytes([low, high])))
            });
            self.await_ready(call, &watched.collect::<Vec<_>>(), timeout, mask)?
        } else {
            self.add_errors_to_entries(call, result)?;
            Step::Answer(result)
        };
        self.tell_time_left(call, &step, timeout.filter(|_| !is_plain), (2, Unit::Nanos));
        Ok(step)
    }

    pub(super) fn select(&mut self, call: &mut Call) -> Result<Step> {
        let (tracee, [_, reads, writes, errors, time, signals]) = (call.tracee, call.args);
        let count = usize::try_from(call.int(0)).map_err(|_| Errno::EINVAL)?;
        let (unit, timeout, [mask]) = if call.number == Sysno::select {
            let words = (time != 0).then(|| tracee.read_words(time)).transpose()?;
            // Only this call takes more than a second in microseconds.
            let words = words.map(|[seconds, micros]| [seconds.saturating_add(micros / 1_000_000), micros % 1_000_000]);
            (Unit::Micros, words.map(|words| Unit::Micros.decode(words)).transpose()?, [0])
        } else {
            (Unit::Nanos, call.timespec(4)?, if signals == 0 { [0] } else { tracee.read_words(signals)? })
        };
        let (mut sets, mut watched) = (Vec::new(), Vec::new());
        for (address, events) in
            [(reads, PollFlags::POLLIN), (writes, PollFlags::POLLOUT), (errors, PollFlags::POLLPRI)]
        {
            if address != 0 {
                let set = tracee.read(address, count.div_ceil(8))?;
                watched.extend((0..count).filter(|fd| set[fd / 8] >> (fd % 8) & 1 == 1).map(|fd| (fd as i32, events)));
                sets.push((address, set));
            }
        }
        let result = call.run_with_zero_time(4)?;
        let step =
            if is_nothing(result) { self.await_ready(call, &watched, timeout, mask)? } else { Step::Answer(result) };
        // The kernel has overwritten the sets, which the next attempt needs.
        for (address, mut set) in sets.into_iter().filter(|_| is_nothing(result)) {
            if matches!(step, Step::Answer(0)) {
                set.fill(0);
            }
            tracee.write(address, &set)?;
        }
        self.tell_time_left(call, &step, timeout, (4, unit));
        Ok(step)
    }

    pub(super) fn await_child(&mut self, call: &mut Call) -> Result<Step> {
        let has_info = call.number == Sysno::waitid;
        let options = if has_info { 3 } else { 2 };
        let (mut args, mut child) = (call.args, 0);
        args[options] |= libc::WNOHANG as u64;
        // `waitid` names the child only in its description, which a program need not ask for.
        let mut run = |call: &mut Call, description| {
            args[2] = if has_info { description } else { args[2] };
            let result = call.run_as(call.number, args)?;
            child = if has_info && result == 0 { call.tracee.read_u32(description + 16)?.into() } else { result };
            Ok(result)
        };
        let result = match call.args[2] {
            0 if has_info => call.with_scratch([0; size_of::<libc::siginfo_t>()], run)?,
            description => run(call, description)?,
        };
        if child > 0 {
            let is_reaped = call.int(options) & libc::WNOWAIT == 0;
            self.tell_usage_of_child(call, Pid::from_raw(child as i32), is_reaped, call.args[options + 1])?;
        } else if result == 0 && call.int(options) & libc::WNOHANG == 0 {
            // Each end of a process announces a signal.
            return self.park(call, Wait { until: Until::Signal, deadline: None }, Interruption::MayRestart, 0);
        }
        Ok(Step::Answer(result))
    }
}
