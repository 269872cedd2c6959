//! Keeps the turns of an idle node away from its store.
//!
//! Most turns only count a tick or pass a heartbeat. To ask the store for its size and for work in the background takes several
//! latches, and costs more than all the rest of such a turn. So a node stops asking when the store has had nothing to do for two
//! turns. It asks again when anything else happens, and every few ticks.

use super::protocol::Message;
use super::{Error, Input, Node};
use crate::disk::Disk;

/// Work can come up without an event: jobs replace pages of the pool, and a full disk gets space for a compaction.
const TICKS_PER_LOOK: u64 = 8;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Activity {
    /// The store may change in this turn.
    Busy,
    /// It had nothing left to do, and this turn asks once more.
    Settling,
    Idle,
}

impl Node {
    pub(super) fn note_activity(&mut self, input: &Input) {
        match input {
            Input::Tick if self.activity == Activity::Idle && self.gateway.now.is_multiple_of(TICKS_PER_LOOK) => {
                self.activity = Activity::Settling;
            }
            Input::Tick | Input::Peer(Message::Raft(_)) | Input::Signal(..) | Input::Connected(_) => {}
            _ => self.activity = Activity::Busy,
        }
    }

    /// Stops the store's work in the background between two of its steps. A host does that while it starts, and a simulator so that
    /// commits and faults come between the steps, as they do in a large store.
    pub fn hold_chores(&mut self, are_held: bool) {
        self.are_chores_held = are_held;
    }

    /// Does a step of the store's work in the background. Returns whether the next turn should follow at once.
    pub(super) fn do_chores(&mut self) -> Result<bool, Error> {
        if !self.out.applied.is_empty() || !self.out.replies.is_empty() || self.raft.lacks_state() || self.has_upkeep()
        {
            self.activity = Activity::Busy;
            self.indexing.is_up_to_date = false;
        }
        if self.activity == Activity::Idle {
            return Ok(false);
        }
        self.gateway.space.knows_store = false;
        if self.are_chores_held {
            return Ok(false);
        }
        let has_more = self.maintain()? | self.discard_spilled()?;
        self.activity = match self.activity {
            _ if has_more || self.disk.is_behind() || self.machine.store().has_chores() => Activity::Busy,
            Activity::Busy => Activity::Settling,
            Activity::Settling | Activity::Idle => Activity::Idle,
        };
        Ok(has_more)
    }
}
