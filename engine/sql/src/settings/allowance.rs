//! Decides whether a statement may go on. Planning and execution both ask here, at their checkpoints.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::meter::Meter;
use super::{STEPS_PER_MILLISECOND, Settings};
use crate::error::{Error, Failure, SqlState};
use engine_mvcc::Transaction;

/// After so many steps, or so many bytes, a statement reads its clock.
pub(crate) const CHECKPOINT: u64 = 1024;

/// All that can end a statement early.
#[derive(Clone, Copy)]
pub(crate) struct Allowance<'a> {
    pub txn: Option<&'a dyn Transaction>,
    pub cancelled: Option<&'a AtomicBool>,
    pub meter: Option<&'a Meter>,
    pub settings: Settings,
    /// `None` unless the statement has both a timeout and a clock.
    pub deadline: Option<Deadline>,
}

#[derive(Clone, Copy)]
pub(crate) struct Deadline {
    pub clock: fn() -> Duration,
    last_ms: u64,
}

impl Deadline {
    /// Starts the time of the statement, unless an earlier deadline has.
    pub fn new(clock: fn() -> Duration, timeout_ms: u64, meter: &Meter) -> Self {
        Self { clock, last_ms: meter.deadline_ms(timeout_ms, || clock().as_millis() as u64) }
    }

    fn has_passed(self) -> bool {
        (self.clock)().as_millis() as u64 > self.last_ms
    }
}

impl Allowance<'_> {
    /// Adds work to the meter. Fails with 57014 if the statement has to end, or to become a job.
    pub fn charge(&self, bytes: u64) -> Result<(), Failure> {
        if let Some(meter) = self.meter {
            let before = meter.steps();
            meter.add(bytes);
            if meter.is_over_limit() {
                return Err(Error::new(SqlState::QUERY_CANCELED, "the statement has too much work for its host").into());
            }
            if meter.steps() > self.steps_for_timeout() {
                return Err(self.out_of_steps_for_timeout());
            }
            if let Some(txn) = self.txn.filter(|_| is_checkpoint(before, meter.steps())) {
                txn.pause();
            }
        }
        self.check_clock()?;
        check_cancelled(self.cancelled)
    }

    pub fn check_clock(&self) -> Result<(), Failure> {
        if self.deadline.is_some_and(Deadline::has_passed) { Err(self.settings.timed_out().into()) } else { Ok(()) }
    }

    /// The steps that stand for the timeout where there is no clock.
    pub fn steps_for_timeout(&self) -> u64 {
        if self.deadline.is_some() { u64::MAX } else { self.settings.timeout.saturating_mul(STEPS_PER_MILLISECOND) }
    }

    pub fn out_of_steps_for_timeout(&self) -> Failure {
        let mut error = self.settings.timed_out();
        error.message = format!("{} ({} steps)", error.message, self.steps_for_timeout());
        error.into()
    }
}

#[inline]
pub(crate) fn check_cancelled(cancelled: Option<&AtomicBool>) -> Result<(), Failure> {
    if cancelled.is_some_and(|cancelled| cancelled.load(Ordering::Relaxed)) {
        return Err(Error::new(SqlState::QUERY_CANCELED, "the statement was cancelled").into());
    }
    Ok(())
}

/// Whether a count has passed a checkpoint.
pub(crate) fn is_checkpoint(before: u64, after: u64) -> bool {
    before / CHECKPOINT != after / CHECKPOINT
}
