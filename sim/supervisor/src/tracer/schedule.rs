//! Chooses the thread of the next turn, and moves the clock.
//!
//! A thread keeps running until it is parked, or until the seed takes the processor away. If no thread can run, the clock jumps
//! to the next deadline. Each seed also has a *temper*: how often threads switch, and whether the disk stalls.

use std::os::fd::{AsFd as _, OwnedFd};
use std::time::Duration;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use sim_hardware::draw::{Dice, below, chance};
use syscalls::Sysno;

use super::call::Call;
use super::calls::Futex;
use super::{Halt, Result, Thread, Topic, Tracer};
use crate::error::Context;
use crate::kernel::Tracee;
use crate::run::Ending;

/// What a parked thread waits for. It then attempts its call again, and may be parked again.
pub struct Wait {
    pub until: Until,
    pub deadline: Option<Duration>,
}

pub enum Until {
    Signal,
    /// One of these copies of its descriptors is ready.
    Ready(Vec<(OwnedFd, PollFlags)>),
    Woken(Futex),
    /// A process has ended, or may have given up a lock.
    Released,
    /// The disk has done its work. No signal ends this wait, or the next one.
    Stalled,
    /// This child of `vfork` has run a program, or has ended.
    Detached(Tracee),
}

pub struct Schedule {
    last: Tracee,
    has_yielded: bool,
    switch_ppm: u32,
    stall_ppm: u32,
    /// How long the disk may still stall. Without a bound, stalls alone could use up the time of a run.
    stall_budget: Duration,
    /// How many calls in a row have only read the clock or yielded.
    idle_calls: u32,
}

impl Schedule {
    pub fn new(seed: u64, first: Tracee) -> Self {
        let mut dice = Dice::of([seed, Topic::Temper as u64, 0, 0]);
        let switch_ppm = [10_000, 50_000, 300_000][below(&mut dice, 3) as usize];
        let stall_ppm = [0, 20_000, 250_000][below(&mut dice, 3) as usize];
        Self {
            last: first,
            has_yielded: false,
            switch_ppm,
            stall_ppm,
            stall_budget: Duration::from_secs(30),
            idle_calls: 0,
        }
    }

    /// The virtual time that an attempt takes. A loop that waits for the clock would need a million calls for each second.
    pub fn time_of(&mut self, call: Sysno) -> Duration {
        self.has_yielded = call == Sysno::sched_yield;
        let is_idle = self.has_yielded || matches!(call, Sysno::clock_gettime | Sysno::gettimeofday | Sysno::time);
        self.idle_calls = if is_idle { self.idle_calls.saturating_add(1) } else { 0 };
        Duration::from_micros(if self.idle_calls > 1000 { 200 } else { 1 })
    }
}

impl Thread {
    fn can_run(&self, now: Duration) -> bool {
        self.wait.as_ref().is_none_or(|Wait { until, deadline }| {
            deadline.is_some_and(|deadline| deadline <= now)
                || self.may_have_signal && !matches!(until, Until::Stalled | Until::Detached(_))
        })
    }
}

impl Tracer {
    pub(super) fn next_thread(&mut self) -> Result<Tracee> {
        let mut dice = self.dice(Topic::Switch, self.schedule.last);
        loop {
            if self.now >= self.limit {
                return Err(Halt::End(Ending::TimeIsUp));
            }
            self.fire_timers()?;
            // Linux gives a signal to the first thread of a process if it can, and programs rely on that.
            let is_urgent = |(tracee, thread): &(&Tracee, &Thread)| {
                thread.may_have_signal && thread.process == tracee.0 && thread.can_run(self.now)
            };
            if let Some((tracee, _)) = self.threads.iter().find(is_urgent) {
                return Ok(*tracee);
            }
            let Schedule { last, has_yielded, switch_ppm, .. } = self.schedule;
            let goes_on = self.threads.get(&last).is_some_and(|thread| thread.wait.is_none());
            if goes_on && !has_yielded && !chance(&mut dice, switch_ppm) {
                return Ok(last);
            }
            self.wake_ready()?;
            let ready: Vec<_> = self.threads.iter().filter(|(_, thread)| thread.can_run(self.now)).collect();
            if let Some((tracee, _)) = ready.get(below(&mut dice, ready.len() as u64) as usize) {
                self.schedule.last = **tracee;
                return Ok(**tracee);
            }
            let deadlines = self.threads.values().filter_map(|thread| thread.wait.as_ref()?.deadline);
            let Some(next) = deadlines.chain(self.timers.next()).min() else {
                let calls = self.threads.values().filter_map(|thread| thread.call.as_ref());
                return Err(Halt::End(Ending::Stuck(calls.map(ToString::to_string).collect())));
            };
            self.now = next.min(self.limit);
        }
    }

    /// Asks the kernel about the descriptors of all parked threads at once.
    fn wake_ready(&mut self) -> Result<()> {
        let (mut owners, mut descriptors) = (Vec::new(), Vec::new());
        // A `signalfd` is ready only for its own process. If the tracer asked first, `epoll` would forget its event.
        for (tracee, thread) in self.threads.iter().filter(|(_, thread)| !thread.may_have_signal) {
            if let Some(Wait { until: Until::Ready(watched), .. }) = &thread.wait {
                owners.extend(watched.iter().map(|_| *tracee));
                descriptors.extend(watched.iter().map(|(fd, events)| PollFd::new(fd.as_fd(), *events)));
            }
        }
        while !descriptors.is_empty() {
            match poll(&mut descriptors, PollTimeout::ZERO) {
                Err(Errno::EINTR) => {}
                result => {
                    result.doing("poll the descriptors of the program")?;
                    break;
                }
            }
        }
        let are_ready: Vec<bool> = descriptors.iter().map(|fd| fd.any() != Some(false)).collect();
        for (tracee, _) in owners.into_iter().zip(are_ready).filter(|(_, is_ready)| *is_ready) {
            self.thread(tracee).wait = None;
        }
        Ok(())
    }

    pub(super) fn wake(&mut self, is_over: impl Fn(&Until) -> bool) {
        for thread in self.threads.values_mut() {
            thread.wait.take_if(|wait| is_over(&wait.until));
        }
    }

    /// Delays some calls of the disk *before* they take effect, so that other threads can overtake them.
    pub(super) fn stall(&mut self, call: &Call) -> Option<Wait> {
        let mut dice = self.dice(Topic::Stall, call.tracee);
        let stalls = !call.has_waited && chance(&mut dice, self.schedule.stall_ppm);
        let time = stalls.then(|| Duration::from_micros(below(&mut dice, 20_000)))?;
        self.schedule.stall_budget = self.schedule.stall_budget.checked_sub(time)?;
        Some(Wait { until: Until::Stalled, deadline: Some(self.now + time) })
    }
}
