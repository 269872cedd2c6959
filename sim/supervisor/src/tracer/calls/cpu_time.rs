//! The CPU time that programs see. A thread uses a microsecond for each call and each read of the clock.

use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace;
use nix::unistd::Pid;
use syscalls::Sysno;

use super::clock::{UPTIME, Unit};
use super::machine::RESIDENT;
use crate::error::Context;
use crate::kernel::Tracee;
use crate::tracer::{Call, Result, Step, Tracer};

#[derive(Clone, Copy, Default)]
pub struct CpuTime {
    /// Of all its threads.
    pub own: Duration,
    /// Of the descendants for which it has waited.
    pub children: Duration,
}

/// A `struct rusage`.
fn usage(time: Duration) -> [u64; 18] {
    let mut words = [0; 18];
    [words[0], words[1]] = Unit::Micros.encode(time);
    words[4] = RESIDENT >> 10;
    words
}

fn ticks(time: Duration) -> u64 {
    time.as_millis() as u64 / 10
}

/// Where a description of SIGCHLD has its fields. The two times follow each other.
pub struct Layout {
    process: u64,
    times: u64,
}

pub const SIGINFO: Layout = Layout { process: 16, times: 32 };
pub const SIGNALFD_SIGINFO: Layout = Layout { process: 12, times: 56 };

impl Tracer {
    pub(in crate::tracer) fn charge(&mut self, tracee: Tracee, time: Duration) {
        if let Some(thread) = self.threads.get_mut(&tracee) {
            thread.cpu_time += time;
            let process = thread.process;
            self.process(process).cpu_time.own += time;
        }
    }

    /// What a clock of CPU time shows to a thread. A negative clock has the inverted number of its owner above three bits, of which
    /// the highest says that the owner is a thread. The number 0 stands for the caller.
    pub(super) fn cpu_clock(&self, caller: Tracee, clock: i32) -> Result<Duration> {
        let (owner, is_of_thread) =
            if clock < 0 { (!(clock >> 3), clock & 4 != 0) } else { (0, clock == libc::CLOCK_THREAD_CPUTIME_ID) };
        let owner = if owner == 0 { caller } else { Tracee(Pid::from_raw(owner)) };
        let thread = self.threads.get(&owner).ok_or(Errno::EINVAL)?;
        Ok(if is_of_thread { thread.cpu_time } else { self.processes[&thread.process].cpu_time.own })
    }

    /// `getrusage` and `times`.
    pub(super) fn tell_usage(&mut self, call: &mut Call) -> Result<Step> {
        let CpuTime { own, children } = self.processes[&call.process].cpu_time;
        if call.number == Sysno::times {
            call.tracee.write_words(call.args[0], [ticks(own), 0, ticks(children), 0])?;
            return Ok(Step::Answer(ticks(UPTIME + self.now()) as i64));
        }
        let time = match call.int(0) {
            libc::RUSAGE_SELF => own,
            libc::RUSAGE_CHILDREN => children,
            libc::RUSAGE_THREAD => self.threads[&call.tracee].cpu_time,
            _ => return Err(Errno::EINVAL.into()),
        };
        Ok(call.tracee.write_words(call.args[1], usage(time)).map(|()| Step::Answer(0))?)
    }

    /// For a wait that has found a child. Fills the `struct rusage` at an address.
    pub(super) fn tell_usage_of_child(&mut self, call: &Call, child: Pid, is_reaped: bool, address: u64) -> Result<()> {
        let CpuTime { own, children } = self.ended.get(&child).copied().unwrap_or_default();
        if is_reaped {
            self.process(call.process).cpu_time.children += own + children;
        }
        Ok(call.tracee.write_words(address, usage(own + children))?)
    }

    fn ticks_of_child(&self, child: i32) -> u64 {
        self.ended.get(&Pid::from_raw(child)).map_or(0, |time| ticks(time.own))
    }

    /// Replaces the real times in a description of a signal that a call has returned, if it is SIGCHLD of the kernel.
    pub(in crate::tracer) fn disguise_signal_at(&self, tracee: Tracee, address: u64, layout: &Layout) -> Result<()> {
        if tracee.read_u32(address)? as i32 == libc::SIGCHLD && tracee.read_u32(address + 8)? as i32 > libc::SI_USER {
            let child = tracee.read_u32(address + layout.process)? as i32;
            tracee.write_words(address + layout.times, [self.ticks_of_child(child), 0])?;
        }
        Ok(())
    }

    /// The same for a thread at the first instruction of a handler, whose second argument is the description.
    pub(in crate::tracer) fn disguise_handled_signal(&self, tracee: Tracee) -> Result<()> {
        self.disguise_signal_at(
            tracee,
            ptrace::getregs(tracee.0).doing("read the registers of a thread")?.rsi,
            &SIGINFO,
        )
    }
}
