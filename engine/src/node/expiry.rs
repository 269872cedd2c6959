//! The records of clients expire by log position, so that clients that have left take no space.
//!
//! The number of a transaction [carries a position](super::protocol::next_transaction). The *horizon* is replicated state. A
//! transaction with a number below it has no further effect, and its outcome is unknown. So the records of such transactions
//! can be removed. Safety does not depend on the positions that clients report (Liskov, Shrira and Wroclawski, "Efficient
//! at-most-once messages based on synchronized clocks", 1991).

use serde::{Deserialize, Serialize};

use super::protocol::{ClientId, first_transaction_at};
use super::{Command, Error, Node};
use crate::raft::Role;
use crate::storage::{self};

knob! {
    /// How many records one command examines.
    RECORDS = "node.expired_records", 1024, at least 2
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Expiry {
    pub horizon: u64,
    /// The first client whose record is still to be examined.
    pub next: Option<ClientId>,
}

impl Node {
    pub(super) fn propose_expiry(&mut self) -> Result<(), Error> {
        let Some(retention) = self.gateway.outcome_retention.filter(|_| self.raft.role() == Role::Leader) else {
            return Ok(());
        };
        let expiry = self.machine.expiry();
        // The parts of a commit take positions themselves.
        let oldest = self.machine.store().oldest_staged().unwrap_or(self.machine.applied());
        // In whole steps, so that the leader recognises a command that still waits in its log.
        let needed =
            self.collector.as_ref().map_or(u64::MAX, |it| it.oldest_transaction / first_transaction_at(retention));
        let due = first_transaction_at((oldest / retention).saturating_sub(1).min(needed) * retention);
        if (due > expiry.horizon || expiry.next.is_some()) && self.gateway.has_space(0) {
            let horizon = expiry.next.map_or(due, |_| expiry.horizon);
            // A pass with the new horizon would go on where that command stops, and so leave out the first records.
            if expiry.next.is_none() && self.awaits_expiry_below(horizon) {
                return Ok(());
            }
            let command = Command::Expire { horizon, records: RECORDS.get() as u32 };
            self.leader.propose(command.encode().map_err(storage::Error::from)?, &mut self.raft);
        }
        Ok(())
    }

    /// Whether the log has a command with an earlier horizon that is not applied yet.
    fn awaits_expiry_below(&self, new: u64) -> bool {
        let unapplied = self.raft.entries(self.machine.applied() + 1, self.raft.last_index());
        let mut commands = unapplied.iter().filter_map(|entry| entry.payload.command());
        commands.any(|bytes| matches!(Command::decode(bytes), Ok(Command::Expire { horizon, .. }) if horizon < new))
    }
}
