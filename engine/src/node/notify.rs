//! LISTEN and NOTIFY across the nodes of a cluster.
//!
//! Notifications travel in the command that commits their transaction. Each replica applies that command, and hands them to its
//! own sessions. So all listeners get them in the order of the log, and only if the transaction has committed. Channels belong to
//! a session, and no other node knows of them.
//!
//! A node that installs a snapshot skips entries. It ends its sessions before, and each listener is told.

use std::sync::Arc;

use super::Node;
use super::gateway::Gateway;
use super::protocol::ClientId;
use super::session::Session;
use crate::sql::{Delivery, Inbox};

impl Session {
    pub fn inbox(&self) -> &Arc<Inbox> {
        &self.state.variables().inputs().expect("a gateway gives each session its inputs").inbox
    }

    /// Changes the channels as a transaction has asked, which has now committed.
    pub fn subscribe(&mut self, committed: u64) {
        let (proposed, subscriptions) = std::mem::take(&mut self.subscribing);
        if proposed == committed {
            self.inbox().subscribe(subscriptions);
        }
    }
}

impl Gateway {
    /// Hands the notifications of one commit to the sessions that listen.
    pub(super) fn deliver(&self, commit: &[Delivery]) {
        if !commit.is_empty() {
            self.sessions.values().for_each(|session| session.inbox().deliver(commit));
        }
    }
}

impl Node {
    /// Where the notifications for a client's session arrive. They are of committed entries, so they need not wait for
    /// [`Node::ready`].
    pub fn inbox(&self, client: ClientId) -> Option<Arc<Inbox>> {
        self.gateway.sessions.get(&client).map(|session| Arc::clone(session.inbox()))
    }
}
