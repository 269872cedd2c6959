//! The commands of a gateway on their way to the log.
//!
//! A proposal may get lost. So it is sent again after a while, until it is applied here. Proposing twice is harmless, because
//! the state machine applies each transaction number once.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::protocol::ClientId;

/// A client, and the client's number of a transaction.
pub(super) type Key = (ClientId, u64);

/// A command that was proposed and is not applied here yet.
struct Proposal {
    command: Arc<[u8]>,
    /// The tick at which it was last sent. `None` if it goes over the link to the lock table, which repeats it itself.
    sent: Option<u64>,
}

#[derive(Default)]
pub(super) struct Proposals {
    open: BTreeMap<Key, Proposal>,
    /// Commands to hand to the leader when the turn ends.
    to_send: Vec<Arc<[u8]>>,
    /// Only for step checks: the commands that have left lately, each with its tick.
    recent: Vec<(u64, Arc<[u8]>)>,
}

impl Proposals {
    /// The open proposals, each with whether ticks send it again.
    pub fn list(&self) -> impl Iterator<Item = (Key, bool)> {
        self.open.iter().map(|(key, proposal)| (*key, proposal.sent.is_some()))
    }

    /// The commands that ticks send again.
    pub fn commands(&self) -> impl Iterator<Item = &Arc<[u8]>> {
        self.open.values().filter(|proposal| proposal.sent.is_some()).map(|proposal| &proposal.command)
    }

    /// The size of the commands of all transactions that wait for their outcome.
    pub fn bytes(&self) -> usize {
        self.open.values().map(|proposal| proposal.command.len()).sum()
    }

    /// Whether a transaction waits for the outcome of this command.
    pub fn awaits(&self, command: &[u8]) -> bool {
        self.open.values().any(|proposal| *proposal.command == *command)
    }

    /// For step checks: whether a command has left at this tick or later.
    pub fn was_sent_since(&self, command: &Arc<[u8]>, since: u64) -> bool {
        self.recent.iter().rev().any(|(tick, sent)| *tick >= since && sent == command)
    }

    pub fn under_way(&self) -> usize {
        self.open.len() + self.to_send.len()
    }

    /// Proposes the end of a transaction.
    pub fn add(&mut self, key: Key, command: Arc<[u8]>, now: u64) {
        self.send(Arc::clone(&command));
        self.open.insert(key, Proposal { command, sent: Some(now) });
    }

    /// Waits for a command that takes another way to the leader.
    pub fn expect(&mut self, key: Key, command: Arc<[u8]>) {
        self.open.insert(key, Proposal { command, sent: None });
    }

    /// Sends a command once.
    pub fn send(&mut self, command: Arc<[u8]>) {
        self.to_send.push(command);
    }

    pub fn send_again(&mut self, now: u64, is_late: impl Fn(u64) -> bool) {
        for proposal in self.open.values_mut().filter(|proposal| proposal.sent.is_some_and(&is_late)) {
            probe!("a late proposal was sent again");
            proposal.sent = Some(now);
            self.to_send.push(Arc::clone(&proposal.command));
        }
    }

    /// Stops sending a command. Returns false if it was not proposed here, or has been removed.
    pub fn remove(&mut self, key: Key) -> bool {
        self.open.remove(&key).is_some()
    }

    /// Stops sending the commands of a client.
    pub fn remove_all(&mut self, client: ClientId) {
        self.open.extract_if((client, 0)..=(client, u64::MAX), |_, _| true).for_each(drop);
    }

    pub fn are_to_send(&self) -> bool {
        !self.to_send.is_empty()
    }

    /// Takes the commands to send to the leader. Without a leader the caller may drop them: a later tick sends them
    /// again.
    pub fn take(&mut self, now: u64, resend_ticks: u64) -> Vec<Arc<[u8]>> {
        if crate::check::is_on() {
            self.recent.retain(|(tick, _)| now - tick <= resend_ticks);
            self.recent.extend(self.to_send.iter().map(|command| (now, Arc::clone(command))));
        }
        std::mem::take(&mut self.to_send)
    }
}
