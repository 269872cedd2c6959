//! Notices a thread that does not reach its next stop. This is the only place where real time counts.
//!
//! A busy machine must not change a verdict. So the watchdog counts the CPU time of the thread, and the seconds for which it
//! sleeps in the kernel, but not the time for which it waits for a processor or a disk.

use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::unistd::Pid;
use syscalls::Sysno;

use super::{Halt, Result, unsupported};
use crate::error::{Context, Error};
use crate::kernel::{self, Status, Tracee};
use crate::run::Ending;

/// A thread that sleeps at so many looks in a row, a second apart, waits for another one, which cannot run.
const LOOKS: u32 = 3;

/// How often the watchdog wakes: at first, and once a thread of the run has spun.
const TICK: Duration = Duration::from_millis(10);
const FAST_TICK: Duration = Duration::from_millis(1);

#[derive(Clone, Copy)]
pub struct Watchdog {
    pub spin_limit: Duration,
}

impl Watchdog {
    pub fn start(spin_limit: Duration) -> std::result::Result<Self, Error> {
        kernel::interrupt_each(TICK).doing("start a timer").map(|()| Self { spin_limit })
    }

    /// Waits for the next stop of a thread that the kernel works for, as in `call`.
    pub fn wait(self, tracee: Tracee, call: Option<Sysno>) -> Result<Status> {
        let mut watch = Watch { process: None, call, ..Watch::new(tracee, tracee.0) };
        watch.wait_until(self.spin_limit)?.ok_or_else(|| spins(tracee))
    }
}

pub fn hurry() -> std::result::Result<(), Error> {
    kernel::interrupt_each(FAST_TICK).doing("start a timer")
}

pub fn name(tracee: Tracee) -> String {
    let name = std::fs::read(tracee.proc("comm")).unwrap_or_default();
    format!("thread {} ({})", tracee.0, String::from_utf8_lossy(&name).trim_end())
}

/// Ends the run because of this thread.
pub fn spins(tracee: Tracee) -> Halt {
    Halt::End(Ending::Spins(name(tracee)))
}

/// One wait for a thread. It counts from the first tick, so that a short wait costs nothing.
pub struct Watch {
    /// In CPU time.
    pub used: Duration,
    tracee: Tracee,
    /// If it is known, its clock gives the exact time, because no other of its threads runs.
    process: Option<Pid>,
    call: Option<Sysno>,
    first_time: Option<Duration>,
    last_look: Option<Instant>,
    sleeps: u32,
}

impl Watch {
    pub fn new(tracee: Tracee, process: Pid) -> Self {
        Self {
            used: Duration::ZERO,
            tracee,
            process: Some(process),
            call: None,
            first_time: None,
            last_look: None,
            sleeps: 0,
        }
    }

    /// `None` if the thread has used so much CPU time, and still runs.
    pub fn wait_until(&mut self, limit: Duration) -> Result<Option<Status>> {
        loop {
            match self.tracee.wait() {
                Err(Errno::EINTR) => {}
                status => return Ok(Some(status.doing("wait for a thread")?)),
            }
            let is_look_due = self.last_look.get_or_insert_with(Instant::now).elapsed() >= Duration::from_secs(1);
            let rough_time = is_look_due.then(|| self.look()).transpose()?;
            let exact_time = self.process.map(kernel::cpu_time).transpose().doing("read the CPU time of a process")?;
            if let Some(time) = exact_time.or(rough_time) {
                self.used = time.saturating_sub(*self.first_time.get_or_insert(time));
            }
            if self.used > limit {
                return Ok(None);
            }
        }
    }

    /// Checks that the thread is awake, and returns its CPU time.
    fn look(&mut self) -> Result<Duration> {
        self.last_look = None;
        let stat = std::fs::read(self.tracee.proc("stat")).doing("look at a thread")?;
        let stat = String::from_utf8_lossy(&stat);
        let (_, fields) = stat.rsplit_once(") ").expect("the name stands in parentheses");
        self.sleeps = if fields.starts_with(['R', 'D']) { 0 } else { self.sleeps + 1 };
        if self.sleeps == LOOKS {
            let call = self.call.map_or("a call", |call| call.name());
            return unsupported(format!("{call} where it waits in the kernel, as in {}", name(self.tracee)));
        }
        let ticks = fields.split(' ').skip(11).take(2).map(|ticks| ticks.parse::<u64>().expect("a time is a number"));
        Ok(Duration::from_millis(10 * ticks.sum::<u64>()))
    }
}
