//! A clean shutdown. Nothing is lost without one, but the others would wait for an election timeout.

use super::{Error, Node};
use crate::raft::Role;
use crate::storage::Storage;

impl Node {
    /// Frees the values of sequences, hands over the lead, and then [closes](Node::close) the node. Returns whether the node is closed.
    /// Until then, the host goes on as usual, and calls this again whenever it has sent all messages.
    /// That takes at most an election timeout.
    pub fn shut_down(&mut self) -> Result<bool, Error> {
        let now = self.gateway.now;
        let Some(deadline) = self.shutdown else {
            self.shutdown = Some(now + u64::from(self.config.raft.election_ticks));
            return self.release_sequences().map(|()| false);
        };
        let has_successor = self.raft.members().voters.iter().any(|&id| id != self.config.id);
        if self.raft.role() == Role::Leader && has_successor && now < deadline {
            match self.raft.transfer_leadership(None) {
                Ok(()) => probe!("a leader hands over before it stops"),
                Err(refused) => tracing::debug!(%refused, "the shutdown waits for a successor"),
            }
            return Ok(false);
        }
        self.close().map(|()| true)
    }

    /// Prepares the store for a quick start, before the node is dropped. Nothing is lost without it. The log and the store note
    /// their lengths, so that the next start notices a file that has become shorter.
    pub fn close(&mut self) -> Result<(), Error> {
        self.log.close()?;
        Ok(self.replica().0.write().storage_mut().close()?)
    }
}
