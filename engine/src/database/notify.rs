//! LISTEN and NOTIFY among the sessions of a database.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::shared::{Committing, Shared};
use crate::mvcc::{Txn, Version};
use crate::sql::{Delivery, Failure, Inbox, Signals};
use crate::storage::Storage;
use engine_base::latch::Latch;

/// The inboxes of the sessions that have subscribed to something, by the numbers of the sessions.
#[derive(Default)]
pub(super) struct Listeners(Latch<BTreeMap<u64, Arc<Inbox>>>);

impl Listeners {
    pub fn leave(&self, session: u64) {
        self.0.write().remove(&session);
    }
}

/// Whether a transaction needs [`Shared::commit_for`].
#[inline]
pub(super) fn has_effects(txn: &Txn) -> bool {
    txn.has_writes() || Signals::are_in(txn)
}

impl<S: Storage> Shared<S> {
    /// Like [`Shared::commit`], for a transaction that may have listened or notified. Listeners hear of commits in their order,
    /// and only of durable ones. So nobody else commits while such a transaction syncs.
    #[inline]
    pub fn commit_for(
        &self,
        (session, inbox): (u64, &Arc<Inbox>),
        committing: &mut Committing,
        txn: Txn,
    ) -> Result<Version, Failure> {
        if !Signals::are_in(&txn) {
            return self.commit(committing, txn);
        }
        let Signals { subscriptions, notifications } = Signals::of(&txn);
        let position = if txn.has_writes() { self.commit(committing, txn)? } else { txn.snapshot() };
        self.publish(position)?;
        let mut listeners = self.listeners.0.write();
        if !subscriptions.is_empty() {
            inbox.subscribe(subscriptions);
            listeners.insert(session, Arc::clone(inbox));
        }
        let deliveries = Delivery::all(session, notifications);
        listeners.values().for_each(|inbox| inbox.deliver(&deliveries));
        Ok(position)
    }
}
