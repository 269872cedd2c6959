//! Gets past threads that wait for each other in a loop without calls.
//!
//! A loop with `pause` or `rdtsc` stops at each of them. The tracer counts these *hints*, and lets the thread sleep now and then.
//!
//! Any other loop is interrupted by the watchdog, at a moment that differs from run to run. The tracer then follows the thread
//! for some steps. If it computes, it just goes on, and the look leaves no mark. If it runs in a
//! [cycle](crate::processor::cycle), the moment makes no difference: the tracer takes it to a fixed point of that cycle, and
//! parks it until a signal comes or the memory that it reads has changed.

use std::time::Duration;

use iced_x86::Mnemonic;

use super::schedule::{Until, Wait};
use super::stepping::{Stepper, enters_kernel, interrupt};
use super::watchdog::{Watch, spins};
use super::{Result, Tracer};
use crate::error::Context;
use crate::kernel::{Status, Tracee};
use crate::processor::cycle::{Cycle, Path, Place};
use crate::processor::trap::{INVALID, REPEAT};

/// A thread sleeps after each so many hints. Its nth sleep since its last call takes n² microseconds, up to a limit.
const HINTS_BETWEEN_SLEEPS: u64 = 16;
const LONGEST_SLEEP: Duration = Duration::from_millis(4);

/// A trap costs as much as hundreds of real pauses, and some loops only delay. So a `pause` becomes real again if a thread meets
/// it after so many hints since its last call, or after so many pauses in its life.
const MOST_HINTS_IN_A_ROW: u64 = 1024;
const MOST_PAUSES: u64 = 20_000;

/// A look takes a step for each so much CPU time that the thread has used, so it slows a computation only a little.
const TIME_FOR_A_STEP: Duration = Duration::from_micros(500);
const FEWEST_STEPS: usize = 48;
const MOST_STEPS: usize = 8192;

/// A thread that has waited in a cycle for so much virtual time ends the run.
const PATIENCE: Duration = Duration::from_mins(1);

/// In a cycle with several rests, a thread moves on to the next one after this time, and then after ever longer times.
const FIRST_REST: Duration = Duration::from_millis(1);

/// How a thread has spun so far.
#[derive(Default)]
pub struct SpinHistory {
    hints_since_call: u64,
    pauses: u64,
    /// How often it was parked in a cycle.
    rests: usize,
    /// The next look takes at least so many steps, because the thread is likely to be in its last cycle again.
    next_steps: usize,
    /// The beginning of a wait that neither a call nor a change of memory has ended.
    waits_since: Option<Duration>,
}

impl SpinHistory {
    pub fn note_call(&mut self) {
        self.hints_since_call = 0;
        self.waits_since = None;
    }
}

/// A thread that is parked in a cycle.
pub struct Spinner {
    memory: Vec<(Place, nix::Result<Vec<u8>>)>,
}

/// What a look at a thread has found.
enum Look {
    Computes,
    Waits(Cycle),
    Stopped(Status),
}

impl Tracer {
    /// Waits for the next stop of a thread that runs its own code. `None` if it has been parked instead.
    pub(super) fn await_stop(&mut self, tracee: Tracee) -> Result<Option<Status>> {
        self.spinners.remove(&tracee);
        let mut watch = Watch::new(tracee, self.thread(tracee).process);
        let mut next_look = TIME_FOR_A_STEP;
        loop {
            if let Some(status) = watch.wait_until(next_look.min(self.watchdog.spin_limit))? {
                return Ok(Some(status));
            }
            // The last look is always the longest, so the speed of the machine does not decide which cycles are found.
            let is_last = watch.used >= self.watchdog.spin_limit;
            let earned = (watch.used.as_nanos() / TIME_FOR_A_STEP.as_nanos()) as usize;
            let expected = std::mem::take(&mut self.thread(tracee).spins.next_steps);
            let steps = if is_last { MOST_STEPS } else { earned.max(expected) };
            match self.look(tracee, steps.clamp(FEWEST_STEPS, MOST_STEPS))? {
                Look::Stopped(status) => return Ok(Some(status)),
                Look::Waits(cycle) => return self.park_spinner(tracee, &cycle).map(|()| None),
                Look::Computes if is_last => return Err(spins(tracee)),
                Look::Computes => tracee.resume(0).doing("resume a thread")?,
            }
            next_look = 2 * watch.used.max(TIME_FOR_A_STEP * FEWEST_STEPS as u32);
        }
    }

    fn look(&self, tracee: Tracee, steps: usize) -> Result<Look> {
        if let Some(status) = interrupt(tracee, self.watchdog)? {
            return Ok(Look::Stopped(status));
        }
        let (stepper, mut path) = (Stepper::new(tracee, self.watchdog)?, Path::new());
        for _ in 0..steps {
            let (registers, instruction) = stepper.position()?;
            // The flags would tell the program that it is followed.
            let sees_flags = matches!(instruction.mnemonic(), Mnemonic::Pushf | Mnemonic::Pushfq);
            if sees_flags || enters_kernel(&instruction) || path.add(tracee, &registers, &instruction).is_none() {
                return Ok(Look::Computes);
            }
            if let Some(status) = stepper.step()? {
                return Ok(Look::Stopped(status));
            }
        }
        let Some(cycle) = path.cycle() else { return Ok(Look::Computes) };
        for _ in 0..cycle.rests[self.threads[&tracee].spins.rests % cycle.rests.len()] {
            if let Some(status) = stepper.step()? {
                return Ok(Look::Stopped(status));
            }
        }
        Ok(Look::Waits(cycle))
    }

    fn park_spinner(&mut self, tracee: Tracee, cycle: &Cycle) -> Result<()> {
        let memory = cycle.places.iter().map(|&(address, len)| ((address, len), tracee.read(address, len))).collect();
        self.time += Duration::from_micros(1);
        self.spinners.insert(tracee, Spinner { memory });
        let time = self.time;
        let history = &mut self.thread(tracee).spins;
        history.rests += 1;
        history.next_steps = cycle.shortest_path;
        let waited = time.saturating_sub(*history.waits_since.get_or_insert(time));
        if waited >= PATIENCE {
            return Err(spins(tracee));
        }
        let rest = if cycle.rests.len() > 1 { waited.max(FIRST_REST) } else { PATIENCE };
        let until_timer = self.spin_until_timer(tracee, rest);
        self.park_between_calls(tracee, until_timer.unwrap_or(rest));
        Ok(super::watchdog::hurry()?)
    }

    fn park_between_calls(&mut self, tracee: Tracee, time: Duration) {
        self.film.add(self.time, format_args!("thread {} spins", tracee.0));
        let deadline = Some(self.time + time);
        let thread = self.thread(tracee);
        thread.wait = Some(Wait { until: Until::Signal, deadline });
        thread.may_have_signal = false;
    }

    /// After each turn, wakes the threads whose cycle that turn may have ended.
    pub(super) fn wake_spinners(&mut self) {
        self.spinners.retain(|tracee, spinner| {
            let Some(thread) = self.threads.get_mut(tracee) else { return false };
            if spinner.memory.iter().any(|((address, len), bytes)| tracee.read(*address, *len) != *bytes) {
                thread.wait = None;
                thread.spins.waits_since = None;
            }
            thread.wait.is_some()
        });
    }

    /// May park the thread.
    pub(super) fn note_hint(&mut self, tracee: Tracee) {
        let history = &mut self.thread(tracee).spins;
        history.hints_since_call += 1;
        let count = history.hints_since_call;
        if count.is_multiple_of(HINTS_BETWEEN_SLEEPS) && !self.hides_housekeeping(tracee) {
            let sleep = Duration::from_micros((count / HINTS_BETWEEN_SLEEPS).saturating_pow(2));
            self.park_between_calls(tracee, sleep.min(LONGEST_SLEEP));
        }
    }

    pub(super) fn note_pause(&mut self, tracee: Tracee, address: u64) -> Result<()> {
        self.note_hint(tracee);
        let history = &mut self.thread(tracee).spins;
        history.pauses += 1;
        if history.hints_since_call >= MOST_HINTS_IN_A_ROW
            || history.pauses >= MOST_PAUSES
            || self.hides_housekeeping(tracee)
        {
            tracee.replace_code(address, INVALID, REPEAT).doing("remove a trap")?;
        }
        Ok(())
    }
}
