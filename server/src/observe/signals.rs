//! Carries the signals of `pg_cancel_backend` and `pg_terminate_backend` to the node and to the link of a session.

use std::sync::Arc;

use engine_postgres::Connection;
use engine_postgres::monitor::Signal;
use tokio::sync::Notify;

use crate::hub::{Hub, Message};
use crate::runtime::Origin;

/// Shows a connection to the monitor of its node. The second result is notified when another session ends this one.
pub(crate) fn monitored(connection: Connection, origin: Origin, hub: &Hub) -> (Connection, Arc<Notify>) {
    let address = if let Origin::Tcp(address) = origin { Some(address) } else { None };
    let termination = Arc::new(Notify::new());
    // The node keeps this function, so it must not keep the node.
    let (inbox, link) = (hub.weak_inbox(), Arc::clone(&termination));
    let wake = move |client, signal| {
        if let Some(inbox) = inbox.upgrade() {
            // A node that has stopped runs nothing.
            let _ = inbox.send(Message::Cancel(client));
        }
        if signal == Signal::Terminate {
            link.notify_one();
        }
    };
    (connection.monitored(hub.observation.monitor.clone(), address, wake), termination)
}
