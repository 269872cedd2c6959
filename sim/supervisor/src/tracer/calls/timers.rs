//! Timers in virtual time.
//!
//! An alarm is a signal from the tracer. For a `timerfd`, the program gets an `eventfd`, which reads alike, and the tracer adds
//! the expirations to its counter.

use std::collections::BTreeMap;
use std::os::fd::AsFd as _;
use std::time::Duration;

use nix::libc;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use syscalls::Sysno;

use super::clock::Unit;
use crate::error::Context;
use crate::tracer::schedule::Until;
use crate::tracer::{Call, Host, HostId, Result, Step, Tracer, unsupported};

/// By process and descriptor. The alarm has no descriptor.
#[derive(Default)]
pub struct Timers(BTreeMap<(Pid, Option<i32>), Timer>);

#[derive(Default)]
struct Timer {
    host: HostId,
    /// In the steady time of the host.
    deadline: Option<Duration>,
    /// Zero if it fires once.
    interval: Duration,
    clock: i32,
    /// Whether it waits for a date, and so moves when the wall clock jumps.
    has_date: bool,
}

impl Timer {
    /// In true time.
    fn due(&self, hosts: &[Host]) -> Option<Duration> {
        Some(hosts[self.host].clock.when(self.deadline?))
    }

    fn left(&self, now: Duration) -> Duration {
        self.deadline.map_or(Duration::ZERO, |deadline| deadline.saturating_sub(now).max(Duration::from_micros(1)))
    }

    /// The interval and the time that is left.
    fn encode(&self, unit: Unit, now: Duration) -> [u64; 4] {
        let ([a, b], [c, d]) = (unit.encode(self.interval), unit.encode(self.left(now)));
        [a, b, c, d]
    }

    /// `deadline` makes a steady time of the given one.
    fn set(&mut self, unit: Unit, [a, b, c, d]: [u64; 4], deadline: impl FnOnce(Duration) -> Duration) -> Result<()> {
        let time = unit.decode([c, d])?;
        self.interval = unit.decode([a, b])?;
        self.deadline = (!time.is_zero()).then(|| deadline(time));
        Ok(())
    }
}

impl Timers {
    pub fn next(&self, hosts: &[Host]) -> Option<Duration> {
        self.0.values().filter_map(|timer| timer.due(hosts)).min()
    }

    pub fn follow_wall_clock(&mut self, host: HostId, old_epoch: Duration, new_epoch: Duration) {
        for timer in self.0.values_mut().filter(|timer| timer.host == host && timer.has_date) {
            timer.deadline = timer.deadline.map(|deadline| (deadline + old_epoch).saturating_sub(new_epoch));
        }
    }

    pub fn forget(&mut self, process: Pid) {
        self.0.retain(|(owner, _), _| *owner != process);
    }
}

impl Tracer {
    pub(in crate::tracer) fn fire_timers(&mut self) -> Result<()> {
        while let Some((&(process, fd), timer)) =
            self.timers.0.iter_mut().find(|(_, timer)| timer.due(&self.hosts).is_some_and(|due| due <= self.time))
        {
            let now = self.hosts[timer.host].clock.steady(self.time);
            let late = now.saturating_sub(timer.deadline.expect("it is due")).as_nanos();
            let interval = timer.interval.as_nanos();
            timer.deadline = late.checked_rem(interval).map(|rest| now + Duration::from_nanos_u128(interval - rest));
            if let Some(fd) = fd {
                let expirations = 1 + late.checked_div(interval).unwrap_or(0) as u64;
                let file = self.processes[&process].descriptors.get(fd);
                file.and_then(|file| nix::unistd::write(file.fd, &expirations.to_ne_bytes())).doing("fire a timer")?;
                self.schedule.is_quiet = false;
            } else {
                kill(process, Signal::SIGALRM).doing("send an alarm")?;
                self.announce_signal(|thread| thread.process == process);
            }
        }
        Ok(())
    }

    pub(super) fn alarm(&mut self, call: &mut Call) -> Result<Step> {
        let now = self.now();
        let timer = self.timers.0.entry((call.process, None)).or_insert(Timer { host: self.host, ..Timer::default() });
        let (old, left) = (timer.encode(Unit::Micros, now), timer.left(now));
        match call.number {
            Sysno::alarm => {
                timer.set(Unit::Micros, [0, 0, (call.args[0] as u32).into(), 0], |time| now + time)?;
                return Ok(Step::Answer(
                    (left + Duration::from_millis(500)).as_secs().max((!left.is_zero()).into()) as i64
                ));
            }
            _ if call.int(0) != libc::ITIMER_REAL => return unsupported("timers of CPU time"),
            Sysno::getitimer => call.tracee.write_words(call.args[1], old)?,
            _ => {
                timer.set(Unit::Micros, call.tracee.read_words(call.args[1])?, |time| now + time)?;
                call.tracee.write_words(call.args[2], old)?;
            }
        }
        Ok(Step::Answer(0))
    }

    pub(super) fn timer_file(&mut self, call: &mut Call) -> Result<Step> {
        if call.number == Sysno::timerfd_create {
            self.origin(call.int(0))?;
            let timer = Timer { host: self.host, clock: call.int(0), ..Timer::default() };
            let fd = call.run_as(Sysno::eventfd2, [0, call.args[1], 0, 0, 0, 0])?;
            self.timers.0.extend((fd >= 0).then_some(((call.process, Some(fd as i32)), timer)));
            return Ok(Step::Answer(fd));
        }
        let file = self.first_descriptor(call)?.fd;
        let key = (call.process, Some(call.int(0)));
        let Some(timer) = self.timers.0.get(&key) else {
            return unsupported("a timerfd that was copied or inherited");
        };
        let (now, origin) = (self.now(), self.origin(timer.clock)?);
        let old = timer.encode(Unit::Nanos, now);
        if call.number == Sysno::timerfd_gettime {
            call.tracee.write_words(call.args[1], old)?;
        } else {
            let is_relative = call.int(1) & libc::TFD_TIMER_ABSTIME == 0;
            let deadline = |time| if is_relative { now + time } else { Duration::saturating_sub(time, origin) };
            let timer = self.timers.0.get_mut(&key).expect("it was just found");
            timer.has_date = !is_relative && timer.clock == libc::CLOCK_REALTIME;
            timer.set(Unit::Nanos, call.tracee.read_words(call.args[2])?, deadline)?;
            call.tracee.write_words(call.args[3], old)?;
            if poll(&mut [PollFd::new(file.as_fd(), PollFlags::POLLIN)], PollTimeout::ZERO) == Ok(1) {
                nix::unistd::read(file, &mut [0; 8]).doing("reset a timer")?;
            }
        }
        Ok(Step::Answer(0))
    }

    pub(in crate::tracer) fn forget_closed_timers(&mut self) {
        self.timers
            .0
            .retain(|(process, fd), _| fd.is_none_or(|fd| self.processes[process].descriptors.get(fd).is_ok()));
    }

    /// The end of a descriptor can be that of a timer or of a lock.
    pub(super) fn close(&mut self, call: &mut Call) -> Result<Step> {
        call.detail = call.int(0).to_string();
        self.process(call.process).descriptors.clear();
        let result = call.run()?;
        match call.number {
            Sysno::close => drop(self.timers.0.remove(&(call.process, Some(call.int(0))))),
            Sysno::close_range => self.forget_closed_timers(),
            _ => drop(self.timers.0.remove(&(call.process, Some(result as i32)))),
        }
        self.wake(|until| matches!(until, Until::Released));
        self.notice_hangups(call)?;
        Ok(Step::Answer(result))
    }
}
