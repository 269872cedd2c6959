//! Counts the work of a statement, and ends the statement at a limit, at its timeout, or when it is cancelled.
//!
//! Operators count rows as [steps](Context::step), and expressions count the [bytes](Context::touch) of their values.
//! Both only add to a number and compare it. Everything else happens at a *checkpoint*, about each [`CHECKPOINT`] steps
//! or bytes, where the statement's [`Allowance`] decides, and where it reports what its transaction has collected.
//!
//! | limit | what counts |
//! | --- | --- |
//! | `max_steps` | rows |
//! | `statement_timeout`, with a clock | time |
//! | `statement_timeout`, without a clock | rows or bytes, whichever is worth more steps |
//!
//! A node keeps the time of its jobs itself: it gives them no timeout, and cancels them.

use std::cell::Cell;
use std::sync::atomic::AtomicBool;

use super::Context;
use crate::error::{Error, Failure, SqlState};
use crate::functions::environment::report_collected;
use crate::settings::allowance::{Allowance, CHECKPOINT, Deadline, check_cancelled, is_checkpoint};
use crate::settings::meter::BYTES_PER_STEP;
use crate::settings::{Settings, Variables};
use crate::types::Value;

/// A call counts as so many bytes besides its values. So slow functions of short values reach checkpoints too.
const CALL: usize = 16;

/// A simple operation on a value counts as so many bytes.
const OPERATION: usize = 2;

/// A byte that is parsed counts as so many bytes.
const PARSING: usize = 16;

/// The work of one execution context.
pub(super) struct Budget<'a> {
    pub steps: Cell<u64>,
    /// More steps need a closer look. It is 0 if routines share the steps, so that only those pay for the shared count.
    pub unchecked_steps: Cell<u64>,
    /// The bytes since the last checkpoint.
    bytes: Cell<u64>,
    pub cancelled: Option<&'a AtomicBool>,
    /// `None` unless the statement has both a timeout and a clock.
    pub deadline: Option<Deadline>,
}

impl Budget<'_> {
    #[inline]
    pub fn new() -> Self {
        Self {
            steps: Cell::new(0),
            unchecked_steps: Cell::new(CHECKPOINT - 1),
            bytes: Cell::new(0),
            cancelled: None,
            deadline: None,
        }
    }

    /// Lets the first checkpoint come no later than the limits.
    #[inline]
    pub fn limit(&self, settings: &Settings) {
        self.unchecked_steps.set(settings.most_steps().min(CHECKPOINT - 1));
    }
}

impl Context<'_> {
    /// Counts steps. Fails when they exceed a limit or the statement was cancelled.
    #[inline]
    pub(crate) fn step(&self, count: usize) -> Result<(), Failure> {
        let steps = self.budget.steps.get().saturating_add(count as u64);
        self.budget.steps.set(steps);
        if steps > self.budget.unchecked_steps.get() {
            self.check_steps(count as u64)?;
        }
        check_cancelled(self.budget.cancelled)
    }

    /// Counts bytes of values that are read or made. Fails like [`Context::step`].
    #[inline]
    pub(super) fn touch(&self, count: usize) -> Result<(), Failure> {
        let bytes = self.budget.bytes.get() + count as u64;
        self.budget.bytes.set(bytes);
        if bytes >= CHECKPOINT { self.check_bytes() } else { Ok(()) }
    }

    /// Counts comparisons and the like. One step pays for a few of them, but a row can need thousands.
    #[inline]
    pub(super) fn operate(&self, count: usize) -> Result<(), Failure> {
        self.touch(count * OPERATION)
    }

    /// Counts a text that is about to be parsed.
    pub(crate) fn count_parsing(&self, text: &str) -> Result<(), Failure> {
        self.touch(text.len() * PARSING)
    }

    /// Counts the bytes of a stored row, if it is so long that one step is too little for it.
    #[inline]
    pub(super) fn touch_row(&self, length: usize) -> Result<(), Failure> {
        if length as u64 >= CHECKPOINT { self.touch(length) } else { Ok(()) }
    }

    /// Like [`Context::touch_row`], for rows with so many bytes together.
    pub(super) fn touch_rows(&self, rows: usize, bytes: usize) -> Result<(), Failure> {
        if bytes as u64 >= CHECKPOINT * rows as u64 { self.touch(bytes) } else { Ok(()) }
    }

    /// Counts a row or an entry of so many bytes that a schema change or a foreign key reads or writes. That is work for the
    /// host and for the timeout, but `max_steps` does not limit it: nobody can ask for fewer of these rows.
    pub(crate) fn count_row(&self, length: usize) -> Result<(), Failure> {
        self.budget.bytes.update(|bytes| bytes + BYTES_PER_STEP + length as u64);
        // The context may end before its next checkpoint.
        self.check_bytes()
    }

    /// Counts the work of a function. Its arguments count before it runs, so that a node never begins a long call
    /// itself.
    #[inline]
    pub(super) fn metered(
        &self,
        args: &[&Value],
        call: impl FnOnce() -> Result<Value, Failure>,
    ) -> Result<Value, Failure> {
        self.touch(CALL + args.iter().map(|arg| arg.shallow_size()).sum::<usize>())?;
        let result = call();
        if let Ok(value) = &result {
            self.touch(value.shallow_size())?;
        }
        result
    }

    #[cold]
    fn check_steps(&self, count: u64) -> Result<(), Failure> {
        let (most, for_timeout) = (self.settings.steps, self.allowance().steps_for_timeout());
        let steps = if let Some(run) = self.functions.and_then(|functions| functions.run.as_ref()) {
            run.add_steps(count)
        } else {
            let steps = self.budget.steps.get();
            self.budget.unchecked_steps.set((steps | (CHECKPOINT - 1)).min(most).min(for_timeout));
            steps
        };
        if steps > most && most <= for_timeout {
            let message = format!("the statement exceeded its limit of {most} steps");
            let error = Error::new(SqlState::QUERY_CANCELED, message);
            return Err(error.with_hint("raise max_steps, or process fewer rows").into());
        }
        if steps > for_timeout {
            return Err(self.allowance().out_of_steps_for_timeout());
        }
        if is_checkpoint(steps - count, steps) {
            self.pause();
            self.allowance().check_clock()?;
            self.report_collected()?;
        }
        Ok(())
    }

    #[cold]
    fn check_bytes(&self) -> Result<(), Failure> {
        self.report_collected()?;
        self.allowance().charge(self.budget.bytes.take())
    }

    fn report_collected(&self) -> Result<(), Error> {
        self.txn.map_or(Ok(()), |txn| report_collected(self.spill(), txn, self.variables))
    }

    #[inline]
    fn allowance(&self) -> Allowance<'_> {
        let Budget { cancelled, deadline, .. } = self.budget;
        let meter = self.variables.and_then(Variables::meter);
        Allowance { txn: self.txn, cancelled, meter, settings: self.settings, deadline }
    }

    /// Lets the host do something else, as before an access to the store.
    pub(super) fn pause(&self) {
        if let Some(txn) = self.txn {
            txn.pause();
        }
    }

    /// The work of all steps so far, in bytes.
    pub(crate) fn work(&self) -> usize {
        (self.budget.steps.get() * BYTES_PER_STEP) as usize
    }
}
