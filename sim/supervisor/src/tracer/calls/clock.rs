//! Clocks and sleeps, in virtual time.

use std::mem::offset_of;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc::{self, timex};
use nix::sys::ptrace;
use syscalls::Sysno;

use crate::error::Context;
use crate::kernel::Tracee;
use crate::run::Ending;
use crate::tracer::schedule::{Until, Wait};
use crate::tracer::signals::Interruption;
use crate::tracer::{Call, Halt, Result, Step, TIMER_SLACK, Tracer};

/// Each run begins on 1 January 2025, on a machine that has been up for a while.
pub const BEGINNING: Duration = Duration::from_hours(482_136);
pub const UPTIME: Duration = Duration::from_secs(1000);

/// Longer times are cut to this, so that no sum overflows.
const MOST_SECONDS: u64 = 1 << 40;

/// The unit of the second word of a time.
#[derive(Clone, Copy)]
pub enum Unit {
    Nanos = 1,
    Micros = 1000,
}

impl Unit {
    pub fn decode(self, [seconds, fraction]: [u64; 2]) -> Result<Duration> {
        if (seconds as i64) < 0 || fraction >= 1_000_000_000 / self as u64 {
            return Err(Errno::EINVAL.into());
        }
        Ok(Duration::new(seconds.min(MOST_SECONDS), fraction as u32 * self as u32))
    }

    pub fn encode(self, time: Duration) -> [u64; 2] {
        [time.as_secs(), (time.subsec_nanos() / self as u32).into()]
    }
}

/// A negative number names the clock of a certain process or thread.
pub fn counts_cpu_time(clock: i32) -> bool {
    matches!(clock, ..0 | libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID)
}

impl Call {
    /// An argument that points to a `timespec`, or is null.
    pub fn timespec(&self, position: usize) -> Result<Option<Duration>> {
        let address = self.args[position];
        (address != 0).then(|| Unit::Nanos.decode(self.tracee.read_words(address)?)).transpose()
    }
}

impl Tracer {
    /// What a clock shows at the steady time 0.
    pub(super) fn origin(&self, clock: i32) -> Result<Duration> {
        match clock {
            libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => {
                Ok(self.hosts[self.host].clock.epoch())
            }
            libc::CLOCK_MONOTONIC | libc::CLOCK_MONOTONIC_RAW | libc::CLOCK_MONOTONIC_COARSE | libc::CLOCK_BOOTTIME => {
                Ok(UPTIME)
            }
            _ => Err(Errno::EINVAL.into()),
        }
    }

    /// What the clock shows that is the first argument of a call.
    fn time_of(&self, call: &Call) -> Result<Duration> {
        match call.int(0) {
            clock if counts_cpu_time(clock) => self.cpu_clock(call.tracee, clock),
            clock => Ok(self.origin(clock)? + self.now()),
        }
    }

    /// The wall clock claims to be in step with its time server, even after a jump. The user of a run may not adjust it.
    pub(super) fn clock_status(&mut self, call: &mut Call) -> Result<Step> {
        let has_clock = call.number == Sysno::clock_adjtime;
        if has_clock && call.int(0) != libc::CLOCK_REALTIME {
            return self.time_of(call).and(Err(Errno::EOPNOTSUPP.into()));
        }
        let address = call.args[usize::from(has_clock)];
        let modes = call.tracee.read_u32(address)?;
        if !matches!(modes, 0 | libc::ADJ_OFFSET_SS_READ) {
            return Err(Errno::EPERM.into());
        }
        let [seconds, micros] = Unit::Micros.encode(self.date());
        let mut words = [0; size_of::<timex>() / 8];
        for (offset, value) in [
            (offset_of!(timex, modes), modes.into()),
            (offset_of!(timex, maxerror), 1000),
            (offset_of!(timex, constant), 2),
            (offset_of!(timex, precision), 1),
            (offset_of!(timex, tolerance), 500 << 16),
            (offset_of!(timex, time.tv_sec), seconds),
            (offset_of!(timex, time.tv_usec), micros),
            (offset_of!(timex, tick), 10_000),
        ] {
            words[offset / 8] = value;
        }
        call.tracee.write_words(address, words)?;
        Ok(Step::Answer(libc::TIME_OK.into()))
    }

    pub(super) fn read_clock(&mut self, call: &mut Call) -> Result<Step> {
        self.share_clock(call)?;
        let (tracee, [first, second, ..], date) = (call.tracee, call.args, self.date());
        match call.number {
            Sysno::clock_gettime => tracee.write_words(second, Unit::Nanos.encode(self.time_of(call)?))?,
            Sysno::clock_getres => tracee.write_words(second, self.time_of(call).map(|_| [0, 1])?)?,
            Sysno::gettimeofday => {
                tracee.write_words(first, Unit::Micros.encode(date)).and(tracee.write_words(second, [0]))?;
            }
            _ => {
                return Ok(tracee
                    .write_words(first, [date.as_secs()])
                    .map(|()| Step::Answer(date.as_secs() as i64))?);
            }
        }
        Ok(Step::Answer(0))
    }

    pub(super) fn sleep(&mut self, call: &mut Call) -> Result<Step> {
        let (position, is_absolute) =
            if call.number == Sysno::nanosleep { (0, false) } else { (2, call.int(1) & libc::TIMER_ABSTIME != 0) };
        let time = call.timespec(position)?.ok_or(Errno::EFAULT)?;
        // Without slack, short sleeps in a loop would cost many more calls. Clients have no disk, and must keep their pace.
        let slack = if self.hosts[self.host].mirror.is_some() { self.timer_slack } else { TIMER_SLACK };
        let deadline =
            slack + if is_absolute { time.saturating_sub(self.origin(call.int(0))?) } else { call.began + time };
        let step = self.park(call, Wait { until: Until::Signal, deadline: Some(deadline) }, Interruption::Fails, 0)?;
        if matches!(step, Step::Answer(..0)) && !is_absolute {
            call.tracee.write_words(
                call.args[position + 1],
                Unit::Nanos.encode(deadline.saturating_sub(self.now() + slack)),
            )?;
        }
        Ok(step)
    }

    /// Does the work of `rdtsc` or `rdtscp`, for a processor with 1 GHz. Returns false if the thread stands at neither.
    pub(in crate::tracer) fn imitate_time_stamp(&mut self, tracee: Tracee) -> Result<bool> {
        let mut registers = ptrace::getregs(tracee.0).doing("read the registers of a thread")?;
        match tracee.read(registers.rip, 3).as_deref() {
            Ok([0x0f, 0x31, _]) => registers.rip += 2,
            Ok([0x0f, 0x01, 0xf9]) => (registers.rip, registers.rcx) = (registers.rip + 3, 0),
            _ => return Ok(false),
        }
        if !self.hides_housekeeping(tracee) {
            self.time += self.schedule.account(Sysno::clock_gettime);
        }
        if self.time >= self.limit {
            return Err(Halt::End(Ending::Spins(format!("thread {}", tracee.0))));
        }
        let ticks = (UPTIME + self.now()).as_nanos() as u64;
        (registers.rdx, registers.rax) = (ticks >> 32, ticks & 0xffff_ffff);
        ptrace::setregs(tracee.0, registers).doing("set the registers of a thread")?;
        Ok(true)
    }
}
