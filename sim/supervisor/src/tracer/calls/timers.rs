//! Timers in virtual time.
//!
//! An alarm or a POSIX timer is a signal from the tracer. The third kind are [timers that are files](super::timer_files).

use std::collections::BTreeMap;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use syscalls::Sysno;

use super::clock::{Unit, counts_cpu_time};
use super::timer_files::TimerFile;
use crate::error::Context;
use crate::kernel::files::add_ticks;
use crate::kernel::{TimerSignal, Tracee};
use crate::tracer::{Call, Host, HostId, Result, Step, Tracer, unsupported};

#[derive(Default)]
pub struct Timers(BTreeMap<Key, Timer>);

pub(super) type Key = (Pid, Name);

/// Which timer of a process is meant.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Name {
    /// One of the three timers of `setitimer`.
    Alarm(Signal),
    File(u64),
    Posix(i32),
}

#[derive(Default)]
struct Timer {
    host: HostId,
    /// In the steady time of the host, or in CPU time if the clock counts that.
    deadline: Option<Duration>,
    /// Zero if it fires once.
    interval: Duration,
    clock: i32,
    /// Whether it waits for a date, and so moves when the wall clock jumps.
    has_date: bool,
    /// The thread that has created it, which a clock of CPU time may mean.
    creator: Option<Tracee>,
    file: Option<TimerFile>,
    /// What a POSIX timer sends.
    signal: Option<TimerSignal>,
    /// Until the program takes that signal, the timer rests. The expirations that it misses are its *overruns*.
    is_pending: bool,
    pending_overruns: u64,
    /// Those of the last signal that the program has taken.
    overruns: u64,
}

impl Timer {
    fn new(host: HostId, clock: i32) -> Self {
        Self { host, clock, ..Self::default() }
    }

    /// In true time. `None` if time alone does not fire it.
    fn due(&self, hosts: &[Host]) -> Option<Duration> {
        let deadline = self.deadline.filter(|_| !self.is_pending && !counts_cpu_time(self.clock))?;
        Some(hosts[self.host].clock.when(deadline))
    }

    fn cpu_deadline(&self) -> Option<Duration> {
        self.deadline.filter(|_| !self.is_pending && counts_cpu_time(self.clock))
    }

    /// How often it has expired up to now, and its deadline after that.
    fn expirations(&self, now: Duration) -> (u64, Option<Duration>) {
        let Some(late) = self.deadline.and_then(|deadline| now.checked_sub(deadline)) else {
            return (0, self.deadline);
        };
        let (late, interval) = (late.as_nanos(), self.interval.as_nanos());
        let next = late.checked_rem(interval).map(|rest| now + Duration::from_nanos_u128(interval - rest));
        (1 + late.checked_div(interval).unwrap_or(0) as u64, next)
    }

    fn take_expirations(&mut self, now: Duration) -> u64 {
        let (count, next) = self.expirations(now);
        self.deadline = next;
        count
    }

    fn left(&self, now: Duration) -> Duration {
        let deadline = if self.is_pending { self.expirations(now).1 } else { self.deadline };
        deadline.map_or(Duration::ZERO, |deadline| deadline.saturating_sub(now).max(Duration::from_micros(1)))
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
        (self.pending_overruns, self.overruns) = (0, 0);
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

    /// They do not outlive an `execve`.
    pub fn forget_posix(&mut self, process: Pid) {
        self.0.retain(|(owner, name), _| *owner != process || !matches!(name, Name::Posix(_)));
    }

    pub(super) fn add_file(&mut self, host: HostId, clock: i32, file: TimerFile) {
        let serial =
            self.0.keys().filter_map(|(_, name)| if let Name::File(it) = name { Some(it + 1) } else { None }).max();
        self.0.insert(Name::of_file(serial.unwrap_or(0)), Timer { file: Some(file), ..Timer::new(host, clock) });
    }

    pub(super) fn files(&self) -> impl Iterator<Item = (Key, &TimerFile)> {
        self.0.iter().map_while(|(key, timer)| Some((*key, timer.file.as_ref()?)))
    }

    pub(super) fn file(&mut self, key: Key) -> &mut TimerFile {
        self.0.get_mut(&key).and_then(|timer| timer.file.as_mut()).expect("it is the key of a file")
    }

    pub(super) fn remove(&mut self, key: Key) {
        self.0.remove(&key);
    }

    fn select(&self, is_meant: impl Fn(Pid, &Timer) -> bool) -> Vec<Key> {
        self.0.iter().filter(|((process, _), timer)| is_meant(*process, timer)).map(|(key, _)| *key).collect()
    }
}

impl Tracer {
    /// The present in the time of a timer's deadline. The clock of a thread that has ended stands at zero.
    fn now_of(&self, process: Pid, timer: &Timer) -> Duration {
        if !counts_cpu_time(timer.clock) {
            return self.hosts[timer.host].clock.steady(self.time);
        }
        let creator = timer.creator.filter(|_| timer.clock != libc::CLOCK_PROCESS_CPUTIME_ID);
        self.cpu_clock(creator.unwrap_or(Tracee(process)), timer.clock).unwrap_or_default()
    }

    /// A timer, and the present in the time of its deadline.
    fn timer(&mut self, key: Key) -> Result<(&mut Timer, Duration)> {
        let now = self.now_of(key.0, self.timers.0.get(&key).ok_or(Errno::EINVAL)?);
        Ok((self.timers.0.get_mut(&key).expect("it was just found"), now))
    }

    pub(in crate::tracer) fn fire_timers(&mut self) -> Result<()> {
        for key in self.timers.select(|_, timer| timer.is_pending) {
            let (timer, now) = self.timer(key)?;
            // The look fails if the receiving thread has ended.
            timer.is_pending = timer.signal.is_some_and(|signal| signal.is_pending() == Ok(true));
            if !timer.is_pending && !timer.interval.is_zero() {
                timer.overruns = timer.pending_overruns + timer.take_expirations(now);
            }
        }
        let due = self.timers.select(|_, timer| timer.due(&self.hosts).is_some_and(|due| due <= self.time));
        due.into_iter().try_for_each(|key| self.fire(key))
    }

    /// For a process that is about to run its own code. One that only waits uses no CPU time, and must not be interrupted.
    pub(in crate::tracer) fn fire_cpu_timers(&mut self, running: Pid) -> Result<()> {
        let due = self.timers.select(|process, timer| {
            process == running && timer.cpu_deadline().is_some_and(|deadline| deadline <= self.now_of(process, timer))
        });
        due.into_iter().try_for_each(|key| self.fire(key))
    }

    /// For a thread that spins: uses up the CPU time until the next timer of its process, and returns that time.
    pub(in crate::tracer) fn spin_until_timer(&mut self, tracee: Tracee, longest: Duration) -> Option<Duration> {
        let process = self.threads[&tracee].process;
        let own = self.timers.0.iter().filter(|((owner, _), _)| *owner == process);
        let left = own.filter_map(|(_, timer)| Some(timer.cpu_deadline()?.saturating_sub(self.now_of(process, timer))));
        let left = left.min()?.min(longest);
        self.charge(tracee, left);
        Some(left)
    }

    fn fire(&mut self, key @ (process, name): Key) -> Result<()> {
        let (timer, now) = self.timer(key)?;
        let expirations = timer.take_expirations(now);
        match (name, timer.signal) {
            (Name::File(_), _) => {
                add_ticks(&self.timers.file(key).copy, expirations)
                    .needing("virtual timers in a timerfd", "The kernel needs CONFIG_CHECKPOINT_RESTORE")?;
                self.schedule.is_quiet = false;
                return Ok(());
            }
            (Name::Alarm(signal), _) => kill(process, signal).doing("send an alarm")?,
            (Name::Posix(_), None) => return Ok(()),
            (Name::Posix(_), Some(signal)) => {
                timer.is_pending = true;
                timer.pending_overruns = expirations.saturating_sub(1);
                match signal.send() {
                    // Its thread has ended.
                    Err(Errno::ESRCH) => timer.signal = None,
                    result => result.doing("send the signal of a timer")?,
                }
            }
        }
        self.announce_signal(|thread| thread.process == process);
        Ok(())
    }

    pub(super) fn alarm(&mut self, call: &mut Call) -> Result<Step> {
        let which = if call.number == Sysno::alarm { libc::ITIMER_REAL } else { call.int(0) };
        let (signal, clock) = match which {
            libc::ITIMER_REAL => (Signal::SIGALRM, libc::CLOCK_MONOTONIC),
            libc::ITIMER_VIRTUAL => (Signal::SIGVTALRM, libc::CLOCK_PROCESS_CPUTIME_ID),
            libc::ITIMER_PROF => (Signal::SIGPROF, libc::CLOCK_PROCESS_CPUTIME_ID),
            _ => return Err(Errno::EINVAL.into()),
        };
        let key = (call.process, Name::Alarm(signal));
        self.timers.0.entry(key).or_insert(Timer::new(self.host, clock));
        let (timer, now) = self.timer(key)?;
        let (old, left) = (timer.encode(Unit::Micros, now), timer.left(now));
        match call.number {
            Sysno::alarm => {
                timer.set(Unit::Micros, [0, 0, (call.args[0] as u32).into(), 0], |time| now + time)?;
                return Ok(Step::Answer(
                    (left + Duration::from_millis(500)).as_secs().max((!left.is_zero()).into()) as i64
                ));
            }
            Sysno::getitimer => call.tracee.write_words(call.args[1], old)?,
            _ => {
                timer.set(Unit::Micros, call.tracee.read_words(call.args[1])?, |time| now + time)?;
                call.tracee.write_words(call.args[2], old)?;
            }
        }
        Ok(Step::Answer(0))
    }

    pub(super) fn tell_timer(&mut self, call: &Call, key: Key) -> Result<()> {
        let (timer, now) = self.timer(key)?;
        Ok(call.tracee.write_words(call.args[1], timer.encode(Unit::Nanos, now))?)
    }

    /// `timer_settime` and `timerfd_settime` have the same arguments.
    pub(super) fn set_timer(&mut self, call: &Call, key: Key) -> Result<()> {
        let clock = self.timer(key)?.0.clock;
        let origin = if counts_cpu_time(clock) { Duration::ZERO } else { self.origin(clock)? };
        let (timer, now) = self.timer(key)?;
        let old = timer.encode(Unit::Nanos, now);
        let is_relative = call.int(1) & libc::TIMER_ABSTIME == 0;
        let deadline = |time| if is_relative { now + time } else { Duration::saturating_sub(time, origin) };
        timer.set(Unit::Nanos, call.tracee.read_words(call.args[2])?, deadline)?;
        timer.has_date = !is_relative && matches!(clock, libc::CLOCK_REALTIME | libc::CLOCK_TAI);
        Ok(call.tracee.write_words(call.args[3], old)?)
    }

    /// The kernel checks the arguments and chooses the number, for a real timer that is never set.
    pub(super) fn create_posix_timer(&mut self, call: &mut Call) -> Result<Step> {
        if let error @ ..0 = call.run()? {
            return Ok(Step::Answer(error));
        }
        let (process, number) = (call.process, call.tracee.read_u32(call.args[2])? as i32);
        let [value, signal_and_method, thread] = match call.args[1] {
            0 => [number as u64, libc::SIGALRM as u64, 0],
            event => call.tracee.read_words(event)?,
        };
        let (signal, method) = (signal_and_method as i32, (signal_and_method >> 32) as i32);
        if method != libc::SIGEV_NONE && matches!(signal, libc::SIGKILL | libc::SIGSTOP) {
            return unsupported("a timer that sends SIGKILL or SIGSTOP");
        }
        let thread = (method == libc::SIGEV_THREAD_ID).then_some(Tracee(Pid::from_raw(thread as i32)));
        let signal =
            (method != libc::SIGEV_NONE).then_some(TimerSignal { process, thread, signal, timer: number, value });
        self.timers.0.insert(
            (process, Name::Posix(number)),
            Timer { signal, creator: Some(call.tracee), ..Timer::new(self.host, call.int(0)) },
        );
        Ok(Step::Answer(0))
    }

    pub(super) fn posix_timer(&mut self, call: &mut Call) -> Result<Step> {
        let key = (call.process, Name::Posix(call.int(0)));
        call.detail = call.int(0).to_string();
        Ok(Step::Answer(match call.number {
            Sysno::timer_settime => self.set_timer(call, key).map(|()| 0)?,
            Sysno::timer_gettime => self.tell_timer(call, key).map(|()| 0)?,
            Sysno::timer_getoverrun => self.timer(key)?.0.overruns.min(i32::MAX as u64) as i64,
            _ => {
                self.timers.0.remove(&key);
                call.run()?
            }
        }))
    }
}
