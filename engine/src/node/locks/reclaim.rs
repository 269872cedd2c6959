//! Lets a staged commit get its locks back after its link has ended, so that it need not start from nothing under a new leader.
//!
//! The parts are in the log, and need no locks. So they go on, while the gateway asks the new lock table for all locks of the
//! transaction. Only the last entry waits for the answer. The commit gives up like any other that has lost its locks in two cases:
//!
//! - Another transaction has one of the locks by now.
//! - A table has changed that the transaction has [read without locks](UnlockedReads). Validation covers all else that it has used.
//!
//! Advisory locks are never reclaimed, because they can protect things outside of the database.

use std::sync::Arc;

use super::super::gateway::Gateway;
use super::super::protocol::ClientId;
use super::super::session::Waiting;
use super::Call;
use crate::locks::{Answer, Lock};
use crate::mvcc::{Store, Txn, UnlockedReads, space};
use crate::sql;

/// What a staged commit keeps in case that it loses its locks.
pub(in crate::node) struct Reclaim {
    locks: Vec<Lock>,
    reads: UnlockedReads,
    /// The number of the call that asks for the locks again, until it is answered.
    call: Option<u64>,
    /// The entry that commits the stage, once all parts are applied.
    last_entry: Option<Arc<[u8]>>,
}

impl Reclaim {
    /// `None` if the transaction has no locks, or cannot reclaim them. A step is short, and its statement resumes there anyway.
    pub fn of(txn: &Txn) -> Option<Box<Self>> {
        if sql::is_step(txn) {
            return None;
        }
        let claims = txn.claims()?;
        let (locks, reads) = (claims.locks(), claims.unlocked.clone());
        let has_advisory = locks.iter().any(|lock| lock.key.first() == Some(&space::ADVISORY));
        let is_possible = claims.implicit && !locks.is_empty() && !has_advisory;
        is_possible.then(|| Box::new(Self { locks: locks.to_vec(), reads, call: None, last_entry: None }))
    }

    /// Keeps the entry that commits the stage. Returns whether it has to wait for the locks.
    pub fn holds_back(&mut self, last_entry: &Arc<[u8]>) -> bool {
        self.last_entry = Some(Arc::clone(last_entry));
        self.call.is_some()
    }
}

impl Waiting {
    fn reclaim(&mut self) -> Option<&mut Reclaim> {
        match self {
            Self::Stage(staging) => staging.request.reclaim.as_deref_mut(),
            Self::Commit { reclaim, .. } => reclaim.as_deref_mut(),
            _ => None,
        }
    }
}

impl Gateway {
    /// Asks again for the locks that a client has lost. Returns false unless the client is in a commit that can go on with them.
    pub(super) fn begin_reclaim(&mut self, client: ClientId) -> bool {
        let session = self.session(client);
        let Some(reclaim) = session.waiting.reclaim() else { return false };
        let request = session.locker.reclaim(&reclaim.locks);
        let call = self.call(client, Call::Table(request));
        self.session(client).waiting.reclaim().expect("just found").call = Some(call);
        true
    }

    pub(super) fn is_reclaiming(&mut self, client: ClientId, call: u64) -> bool {
        let reclaim = self.sessions.get_mut(&client).and_then(|session| session.waiting.reclaim());
        reclaim.is_some_and(|reclaim| reclaim.call == Some(call))
    }

    /// Takes the lock table's answer, and returns whether the commit goes on. The store must have the commits of all who have had
    /// the locks meanwhile. So it has also applied a last entry that an earlier leader had logged, and none is proposed twice.
    pub(super) fn end_reclaim(&mut self, client: ClientId, answer: &Answer, store: &Store) -> bool {
        let session = self.session(client);
        let reclaim = session.waiting.reclaim().expect("the client reclaims its locks");
        reclaim.call = None;
        if !session.locker.reclaimed(answer) || !reclaim.reads.are_current(store) {
            return false;
        }
        probe!("a staged commit has reclaimed its locks");
        if let Some(command) = reclaim.last_entry.clone() {
            self.call(client, Call::Propose(command));
        }
        true
    }
}
