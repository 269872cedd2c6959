//! Chooses the thread of the next turn, and moves the clock.
//!
//! A thread keeps running until it is parked, or until the seed takes the processor away. If no thread can run, the clock jumps
//! to the next deadline. Each seed also has a *temper*: how often threads switch, and whether the disk stalls.
//! A run with [priorities](super::priorities) chooses by these instead, before each turn.

use std::collections::BTreeSet;
use std::os::fd::{AsFd as _, OwnedFd};
use std::rc::Rc;
use std::time::Duration;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use sim_hardware::draw::{Dice, below, chance};
use syscalls::Sysno;

use super::call::Call;
use super::calls::Futex;
use super::{Result, Settings, Thread, Topic, Tracer};
use crate::error::Context;
use crate::kernel::Tracee;
use crate::kernel::files::{is_ready, unread_bytes};

/// What a parked thread waits for. It then attempts its call again, and may be parked again.
pub struct Wait {
    pub until: Until,
    /// A call gives it in the steady time of its host, and a parked thread has it in true time.
    pub deadline: Option<Duration>,
}

pub enum Until {
    Signal,
    /// One of these copies of its descriptors is ready.
    Ready(Vec<(Rc<OwnedFd>, PollFlags)>),
    /// This socket has more than so many unread bytes, or will get no more.
    MoreBytes(Rc<OwnedFd>, u64),
    Woken(Futex),
    /// The other threads of its process have ended.
    Alone,
    /// A process has ended, or may have given up a lock.
    Released,
    /// An asynchronous request has completed in the context with this address.
    Completed(u64),
    /// The disk has done its work. No signal ends this wait, or the next one.
    Stalled,
    /// This child of `vfork` has run a program, or has ended.
    Detached(Tracee),
}

pub struct Schedule {
    last: Option<Tracee>,
    /// The choices after the last turn.
    dice: Dice,
    /// The first threads of the processes that may have a signal.
    signalled: BTreeSet<Tracee>,
    /// Whether no descriptor can have become ready since the tracer last asked.
    pub is_quiet: bool,
    has_yielded: bool,
    /// `None` if priorities decide.
    switch_ppm: Option<u32>,
    stall_ppm: u32,
    /// How long the disk and threads may still stall. Without a bound, stalls alone could use up the time of a run.
    stall_budget: Duration,
    /// How many calls in a row have only read the clock or yielded.
    idle_calls: u32,
}

impl Schedule {
    pub fn new(&Settings { seed, stall_budget, has_priorities, .. }: &Settings) -> Self {
        let mut dice = Dice::of([seed, Topic::Temper as u64, 0, 0]);
        let switch_ppm = [10_000, 50_000, 300_000][below(&mut dice, 3) as usize];
        let stall_ppm = [0, 20_000, 250_000][below(&mut dice, 3) as usize];
        Self {
            last: None,
            dice,
            signalled: BTreeSet::new(),
            is_quiet: false,
            has_yielded: false,
            switch_ppm: (!has_priorities).then_some(switch_ppm),
            stall_ppm,
            stall_budget,
            idle_calls: 0,
        }
    }

    /// Returns whether the run can afford a stall of this length.
    pub fn spend(&mut self, stall: Duration) -> bool {
        let Some(rest) = self.stall_budget.checked_sub(stall) else { return false };
        self.stall_budget = rest;
        true
    }

    /// Notes an attempt, and returns the virtual time that it takes.
    ///
    /// A loop that waits for the clock would need a million calls for each second.
    pub fn account(&mut self, call: Sysno) -> Duration {
        self.is_quiet &= matches!(
            call,
            Sysno::futex | Sysno::nanosleep | Sysno::clock_nanosleep | Sysno::clock_gettime | Sysno::sched_yield
        );
        self.has_yielded = call == Sysno::sched_yield;
        let is_idle = self.has_yielded || matches!(call, Sysno::clock_gettime | Sysno::gettimeofday | Sysno::time);
        self.idle_calls = if is_idle { self.idle_calls.saturating_add(1) } else { 0 };
        Duration::from_micros(if self.idle_calls > 1000 { 200 } else { 1 })
    }
}

impl Thread {
    /// From when on it can run, if nothing else wakes it.
    fn due(&self) -> Option<Duration> {
        let due = match &self.wait {
            None => Duration::ZERO,
            Some(Wait { until: Until::Stalled | Until::Detached(_), deadline }) => (*deadline)?,
            Some(_) if self.may_have_signal => Duration::ZERO,
            Some(Wait { deadline, .. }) => (*deadline)?,
        };
        Some(self.held_until.map_or(due, |held| held.max(due)))
    }

    fn can_run(&self, time: Duration) -> bool {
        self.due().is_some_and(|due| due <= time)
    }
}

impl Tracer {
    /// `None` at the deadline, or if nothing will ever happen.
    pub(super) fn next_thread(&mut self, deadline: Duration) -> Result<Option<Tracee>> {
        let last = self.schedule.last.filter(|last| self.threads.contains_key(last));
        if let Some(last) = last {
            self.schedule.dice = self.dice(Topic::Switch, last);
            if self.schedule.switch_ppm.is_none() {
                self.drop_at_change_point(last, self.schedule.has_yielded);
            }
        }
        while self.time < deadline {
            self.fire_timers()?;
            if let Some(tracee) = self.first_with_signal() {
                return Ok(Some(tracee));
            }
            let Schedule { has_yielded, switch_ppm, .. } = self.schedule;
            let goes_on =
                last.is_some_and(|last| matches!(self.threads[&last], Thread { wait: None, held_until: None, .. }));
            if goes_on && !has_yielded && switch_ppm.is_some_and(|ppm| !chance(&mut self.schedule.dice, ppm)) {
                return Ok(last);
            }
            let was_quiet = std::mem::replace(&mut self.schedule.is_quiet, true);
            if !was_quiet {
                self.poll_network()?;
            }
            let has_delivered = self.deliver_due()?;
            if has_delivered || !was_quiet {
                self.wake_ready()?;
            }
            let (mut ready, mut next) = (Vec::new(), None);
            for (tracee, thread) in &self.threads {
                match thread.due() {
                    Some(due) if due <= self.time => ready.push(*tracee),
                    Some(due) if next.is_none_or(|next| due < next) => next = Some(due),
                    _ => {}
                }
            }
            let chosen = match switch_ppm {
                Some(_) => ready.get(below(&mut self.schedule.dice, ready.len() as u64) as usize).copied(),
                None => self.choose_by_priority(&ready),
            };
            if chosen.is_some() {
                self.schedule.last = chosen;
                return Ok(chosen);
            }
            let Some(next) = [next, self.timers.next(&self.hosts), self.network.next()].into_iter().flatten().min()
            else {
                break;
            };
            self.time = next.min(deadline);
        }
        Ok(None)
    }

    /// Linux gives a signal to the first thread of a process if it can, and programs rely on that.
    fn first_with_signal(&mut self) -> Option<Tracee> {
        let threads = &self.threads;
        self.schedule.signalled.retain(|first| threads.get(first).is_some_and(|thread| thread.may_have_signal));
        self.schedule.signalled.iter().copied().find(|first| threads[first].can_run(self.time))
    }

    /// Lets these threads look for a signal.
    pub(super) fn announce_signal(&mut self, is_meant: impl Fn(&Thread) -> bool) {
        for (tracee, thread) in self.threads.iter_mut().filter(|(_, thread)| is_meant(thread)) {
            thread.may_have_signal = true;
            self.schedule.signalled.extend((thread.process == tracee.0).then_some(*tracee));
        }
    }

    /// Returns whether the thread has to wait for the processor before its turn.
    pub(super) fn starve(&mut self, tracee: Tracee) -> bool {
        let starvation = &self.hosts[self.host].conditions.starvation;
        if starvation.is_empty() {
            return false;
        }
        let (key, mut dice) = (self.threads[&tracee].key, self.dice(Topic::Starve, tracee));
        let own = starvation.iter().filter(|(salt, _)| below(&mut Dice::of([*salt, key, 0, 0]), 2) == 0);
        let delay: Duration = own.map(|(_, delay)| delay.draw(&mut dice)).sum();
        self.thread(tracee).held_until = (!delay.is_zero()).then_some(self.time + delay);
        !delay.is_zero()
    }

    /// Asks the kernel about the descriptors of all parked threads at once.
    fn wake_ready(&mut self) -> Result<()> {
        self.announce_unforeseen_signals()?;
        for thread in self.threads.values_mut() {
            if let Some(Wait { until: Until::MoreBytes(socket, count), .. }) = &thread.wait
                && (unread_bytes(socket).doing("look into a socket")? != *count
                    || is_ready(socket, PollFlags::from_bits_retain(nix::libc::POLLRDHUP)).doing("poll a socket")?)
            {
                thread.wait = None;
            }
        }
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
            // Its copy may have been the last descriptor of a file.
            self.schedule.is_quiet = false;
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
        let stalls =
            !call.has_waited && !self.schedule.stall_budget.is_zero() && chance(&mut dice, self.schedule.stall_ppm);
        let time = stalls.then(|| Duration::from_micros(below(&mut dice, 20_000)))?;
        self.schedule.spend(time).then(|| Wait { until: Until::Stalled, deadline: Some(self.now() + time) })
    }
}
