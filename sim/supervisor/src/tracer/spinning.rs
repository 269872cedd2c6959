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
const FEWEST_STEPS: u128 = 48;
const MOST_STEPS: u128 = 8192;

/// A thread that has waited in a cycle for so much virtual time ends the run.
const PATIENCE: Duration = Duration::from_mins(1);

#[derive(Default)]
pub struct Hints {
    /// Since the last call of the thread.
    pub in_a_row: u64,
    pauses: u64,
}

/// A thread that is parked in a cycle.
pub struct Spinner {
    memory: Vec<(Place, nix::Result<Vec<u8>>)>,
    deadline: Duration,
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
        let mut watch = Watch::new(tracee, self.thread(tracee).process);
        let mut next_look = TIME_FOR_A_STEP;
        loop {
            if let Some(status) = watch.wait_until(next_look.min(self.watchdog.spin_limit))? {
                return Ok(Some(status));
            }
            // The last look is always the longest, so the speed of the machine does not decide which cycles are found.
            let is_last = watch.used >= self.watchdog.spin_limit;
            let steps = if is_last { MOST_STEPS } else { watch.used.as_nanos() / TIME_FOR_A_STEP.as_nanos() };
            match self.look(tracee, steps.clamp(FEWEST_STEPS, MOST_STEPS))? {
                Look::Stopped(status) => return Ok(Some(status)),
                Look::Waits(cycle) => return self.park_spinner(tracee, &cycle).map(|()| None),
                Look::Computes if is_last => return Err(spins(tracee)),
                Look::Computes => tracee.resume(0).doing("resume a thread")?,
            }
            next_look = 2 * watch.used.max(TIME_FOR_A_STEP * FEWEST_STEPS as u32);
        }
    }

    fn look(&self, tracee: Tracee, steps: u128) -> Result<Look> {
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
        for _ in 0..cycle.steps_to_start {
            if let Some(status) = stepper.step()? {
                return Ok(Look::Stopped(status));
            }
        }
        Ok(Look::Waits(cycle))
    }

    fn park_spinner(&mut self, tracee: Tracee, cycle: &Cycle) -> Result<()> {
        let memory = cycle.places.iter().map(|&(address, len)| ((address, len), tracee.read(address, len))).collect();
        self.time += Duration::from_micros(1);
        self.spinners.insert(tracee, Spinner { memory, deadline: self.time + PATIENCE });
        let until_timer = self.spin_until_timer(self.threads[&tracee].process, PATIENCE);
        self.park_between_calls(tracee, until_timer.unwrap_or(PATIENCE));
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
            }
            thread.wait.is_some()
        });
    }

    /// Before a thread runs, ends the run if nothing but its deadline has woken it from a cycle.
    pub(super) fn check_patience(&mut self, tracee: Tracee) -> Result<()> {
        match self.spinners.remove(&tracee) {
            Some(spinner) if spinner.deadline <= self.time => Err(spins(tracee)),
            _ => Ok(()),
        }
    }

    /// May park the thread.
    pub(super) fn note_hint(&mut self, tracee: Tracee) {
        let hints = &mut self.thread(tracee).hints;
        hints.in_a_row += 1;
        let count = hints.in_a_row;
        if count.is_multiple_of(HINTS_BETWEEN_SLEEPS) && !self.hides_housekeeping(tracee) {
            let sleep = Duration::from_micros((count / HINTS_BETWEEN_SLEEPS).saturating_pow(2));
            self.park_between_calls(tracee, sleep.min(LONGEST_SLEEP));
        }
    }

    pub(super) fn note_pause(&mut self, tracee: Tracee, address: u64) -> Result<()> {
        self.note_hint(tracee);
        let hints = &mut self.thread(tracee).hints;
        hints.pauses += 1;
        if hints.in_a_row >= MOST_HINTS_IN_A_ROW || hints.pauses >= MOST_PAUSES || self.hides_housekeeping(tracee) {
            tracee.replace_code(address, INVALID, REPEAT).doing("remove a trap")?;
        }
        Ok(())
    }
}
