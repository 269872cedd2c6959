//! Checkpoints by time.
//!
//! A store begins a checkpoint when its log is long. With few writes that can take weeks, during which the log takes space and
//! makes each recovery longer. So a node also begins one when an interval has passed, unless its store is unchanged.

use super::{Error, Node};
use crate::mvcc::Version;
use crate::storage::{Checkpoint, Progress, Storage};

#[derive(Default)]
pub(super) struct TimedCheckpoints {
    /// The tick at which the last one has ended.
    ended: u64,
    /// The applied position when it began, and how far garbage was collected. `None` if it has failed, or if there was none.
    covered: Option<(Version, Version)>,
    running: Option<Checkpoint>,
}

impl TimedCheckpoints {
    pub fn is_running(&self) -> bool {
        self.running.is_some()
    }
}

impl Node {
    /// Returns whether the next turn should follow at once.
    pub(super) fn continue_timed_checkpoint(&mut self) -> Result<bool, Error> {
        if !self.checkpoints.is_running() {
            self.begin_checkpoint_if_due()?;
        }
        let Some(mut checkpoint) = self.checkpoints.running.take() else { return Ok(false) };
        let progress = self.try_step(|store| Ok(store.storage_mut().checkpoint_step(&mut checkpoint)?))?;
        self.gateway.space.is_current = false;
        self.checkpoints.ended = self.gateway.now;
        match progress {
            Some(Progress::Done) => {}
            Some(_) => self.checkpoints.running = Some(checkpoint),
            None => self.checkpoints.covered = None,
        }
        Ok(progress == Some(Progress::More))
    }

    fn begin_checkpoint_if_due(&mut self) -> Result<(), Error> {
        let TimedCheckpoints { ended, covered, .. } = self.checkpoints;
        let interval_ticks = self.config.tuning.checkpoint_ticks;
        if interval_ticks.is_none_or(|ticks| self.gateway.now - ended < ticks.max(1)) || self.raft.lacks_state() {
            return Ok(());
        }
        let (state, table_bytes) = {
            let store = self.machine.store();
            // An LSM tree writes a table of about the size of its log, before it removes that.
            (Some((store.applied(), store.swept())), store.storage().lsm_use().map_or(0, |lsm| lsm.log_bytes))
        };
        if state == covered {
            return Ok(());
        }
        // A turn without an input has not measured it yet.
        if self.is_new_turn {
            self.measure_space()?;
        }
        if self.gateway.has_space(2 * table_bytes) {
            self.checkpoints.covered = state;
            self.checkpoints.running = Some(Checkpoint::default());
        }
        Ok(())
    }
}
