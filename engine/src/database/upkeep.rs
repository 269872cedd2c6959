//! What an embedded database does by itself: it renews [statistics](super::analysis), collects garbage, and writes checkpoints.
//!
//! A thread that has committed looks whether any of that is due, and asks the [background](super::background) for it. In a database
//! without such a thread, it does the work itself, after it has given up its locks and its snapshot. Others go on meanwhile.
//!
//! Commits already collect garbage in proportion to their writes, see [`Shared::commit`]. That misses the rows of dropped tables,
//! and what earlier processes have written. For those, the watermark gets a *goal*, and moves when the history allows it.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use super::analysis::Changes;
use super::shared::{COLLECT_AFTER, Shared};
use super::{Database, DatabaseOptions};
use crate::mvcc::{Store, Version};
use crate::sql::executor::Clock;
use crate::sql::{Error, Failure, SqlState};
use crate::storage::Storage;
use engine_base::latch::Latch;

/// The default of [`Database::renew_statistics`], and the most versions that are written between two rounds of upkeep.
const LEAST_ROWS: u64 = 1_000;
const CHECKPOINT_INTERVAL: Duration = Duration::from_mins(5);
const NEVER: u64 = u64::MAX;

pub(super) struct Upkeep {
    /// The versions that were written since the last round.
    written: AtomicU64,
    least_rows: AtomicU64,
    pub changes: Latch<Changes>,
    /// The watermark from which there is much garbage. Only the thread that commits uses it.
    goal: Latch<Option<Version>>,
    checkpoint_interval_ms: AtomicU64,
    last_checkpoint_ms: AtomicU64,
}

impl Upkeep {
    pub fn new<S: Storage>(store: &mut Store<S>, options: &DatabaseOptions) -> Self {
        store.count_writes();
        let goal = store.watermark().saturating_add(options.history.max(COLLECT_AFTER.get() as u64));
        let is_behind = goal <= store.applied().saturating_sub(options.history);
        let clock = options.clock.filter(|_| !store.storage().is_volatile());
        Self {
            written: AtomicU64::new(if is_behind { LEAST_ROWS + 1 } else { 0 }),
            least_rows: LEAST_ROWS.into(),
            changes: Latch::default(),
            goal: Latch::new(is_behind.then_some(goal)),
            checkpoint_interval_ms: clock.map_or(NEVER, |_| milliseconds(CHECKPOINT_INTERVAL)).into(),
            last_checkpoint_ms: clock.map_or(0, |clock| milliseconds(clock())).into(),
        }
    }

    pub fn note_written(&self, versions: u64) {
        self.written.fetch_add(versions, Relaxed);
    }
}

fn milliseconds(time: Duration) -> u64 {
    time.as_millis().try_into().unwrap_or(NEVER)
}

impl<S: Storage> Database<S> {
    /// A table gets new statistics when more than so many rows have changed, besides half of all. The default is 1,000. `None`
    /// leaves statistics to ANALYZE.
    pub fn renew_statistics(&self, least_rows: Option<u64>) {
        self.0.upkeep.least_rows.store(least_rows.unwrap_or(NEVER), Relaxed);
    }

    /// The first commit after this time is followed by a checkpoint. The default is 5 minutes. With `None`, only the size of the
    /// log and CHECKPOINT begin one. An interval is refused without [`DatabaseOptions::clock`].
    pub fn checkpoint_every(&self, interval: Option<Duration>) -> Result<(), Error> {
        if interval.is_some() && self.0.options.clock.is_none() {
            let error = Error::new(SqlState::INVALID_PARAMETER_VALUE, "checkpoints by time need a clock");
            return Err(error.with_hint("open the database with `DatabaseOptions::clock`"));
        }
        self.0.upkeep.checkpoint_interval_ms.store(interval.map_or(NEVER, milliseconds), Relaxed);
        Ok(())
    }
}

impl<S: Storage> Shared<S> {
    /// Sees to what is due after a commit. That has succeeded, so a failure is only logged. A store that has failed says so again
    /// at its next use.
    pub fn keep_up(&self) {
        let is_due = self.is_round_due() || self.due_checkpoint().is_some();
        if is_due
            && !self.background.ask_for_round()
            && let Err(failure) = self.do_what_is_due()
        {
            tracing::warn!(%failure, "the upkeep of the database is left for a later commit");
        }
    }

    pub fn do_what_is_due(&self) -> Result<(), Failure> {
        self.do_round_if_due()?;
        self.checkpoint_if_due()
    }

    fn is_round_due(&self) -> bool {
        self.upkeep.written.load(Relaxed) > self.upkeep.least_rows.load(Relaxed).min(LEAST_ROWS)
    }

    fn do_round_if_due(&self) -> Result<(), Failure> {
        let Upkeep { written, least_rows, goal, .. } = &self.upkeep;
        let least_rows = least_rows.load(Relaxed);
        if !self.is_round_due() {
            return Ok(());
        }
        written.store(0, Relaxed);
        let writes = {
            let mut committing = self.committing.write();
            let writes = self.store.write().take_writes();
            let position = self.head.applied();
            let mut goal = goal.write();
            if writes.iter().any(|(_, written)| written.retires) {
                goal.get_or_insert(position);
            }
            if goal.is_some_and(|goal| goal <= position.saturating_sub(self.options.history)) {
                self.remove_leftovers()?;
                self.collect(position)?;
                committing.note_upkeep(position, self.head.applied());
                // An open transaction can hold the watermark back.
                goal.take_if(|goal| *goal <= self.store.read().watermark());
            }
            writes
        };
        self.publish_all()?;
        if least_rows == NEVER { Ok(()) } else { self.renew_statistics(writes, least_rows) }
    }

    /// If a checkpoint is due: the clock, and the time of the last one.
    fn due_checkpoint(&self) -> Option<(Clock, u64)> {
        let interval = self.upkeep.checkpoint_interval_ms.load(Relaxed);
        let clock = self.options.clock.filter(|_| interval != NEVER)?;
        let last = self.upkeep.last_checkpoint_ms.load(Relaxed);
        (milliseconds(clock()) >= last.saturating_add(interval)).then_some((clock, last))
    }

    fn checkpoint_if_due(&self) -> Result<(), Failure> {
        let Some((clock, last)) = self.due_checkpoint() else { return Ok(()) };
        let last_checkpoint_ms = &self.upkeep.last_checkpoint_ms;
        // For other threads, none is due while this one runs.
        if last_checkpoint_ms.compare_exchange(last, NEVER, Relaxed, Relaxed).is_err() {
            return Ok(());
        }
        let result = self.checkpoint();
        last_checkpoint_ms.store(milliseconds(clock()), Relaxed);
        result
    }
}
