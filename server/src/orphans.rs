//! Drops the temporary tables whose sessions have ended with their process, or could not wait for a lock or a leader.

use std::time::Duration;

use engine::raft::NodeId;
use engine::sql;
use engine_postgres::{Connection, Orphans};
use tokio::sync::mpsc::UnboundedReceiver;

use crate::hub::Hub;
use crate::link::Link;
use crate::runtime::Origin;

/// The pause between two attempts.
const PAUSE: Duration = Duration::from_secs(1);

/// Drops those of all sessions. The node must have no peers, and no clients yet.
pub async fn drop_all(hub: &Hub) {
    // With a full disk, for example, the node must still open.
    if let Some(error) = attempt(hub, Orphans::All).await {
        tracing::warn!(%error, "cannot drop the temporary tables of earlier sessions");
    }
}

/// Tries until it has dropped them.
pub async fn drop_in_time(hub: Hub, orphans: Orphans) {
    while let Some(error) = attempt(&hub, orphans).await {
        tracing::debug!(%error, ?orphans, "the temporary tables of earlier sessions are dropped later");
        hub.runtime.sleep(PAUSE).await;
    }
}

/// Drops those of the nodes that leave the cluster.
pub async fn drop_after_departures(hub: Hub, mut departures: UnboundedReceiver<NodeId>) {
    while let Some(node) = departures.recv().await {
        drop_in_time(hub.clone(), Orphans::OfNode(node)).await;
    }
}

async fn attempt(hub: &Hub, orphans: Orphans) -> Option<sql::Error> {
    let nobody = Box::new(tokio::io::empty());
    Link::new(Connection::dropping_orphans(orphans), nobody, Origin::Process, hub.clone()).run().await
}
