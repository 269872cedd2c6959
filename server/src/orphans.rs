//! Drops the temporary tables whose sessions have ended with their process.

use std::time::Duration;

use engine::raft::NodeId;
use engine::sql;
use engine_postgres::Connection;
use tokio::sync::mpsc::UnboundedReceiver;

use crate::hub::Hub;
use crate::link::Link;
use crate::runtime::Origin;

/// The pause between two attempts in a cluster.
const PAUSE: Duration = Duration::from_secs(1);

/// Drops those of all sessions. The node must have no peers, and no clients yet.
pub async fn drop_all(hub: &Hub) {
    // With a full disk, for example, the node must still open.
    if let Some(error) = attempt(hub, None).await {
        tracing::warn!(%error, "cannot drop the temporary tables of earlier sessions");
    }
}

/// Drops those that earlier processes of one node have left. The sessions of other nodes go on, and keep theirs.
pub async fn drop_of_node(hub: Hub, node: NodeId) {
    while let Some(error) = attempt(&hub, Some(node)).await {
        tracing::debug!(%error, node, "the temporary tables of earlier sessions are dropped later");
        hub.runtime.sleep(PAUSE).await;
    }
}

/// Drops those of the nodes that leave the cluster.
pub async fn drop_after_departures(hub: Hub, mut departures: UnboundedReceiver<NodeId>) {
    while let Some(node) = departures.recv().await {
        drop_of_node(hub.clone(), node).await;
    }
}

async fn attempt(hub: &Hub, node: Option<NodeId>) -> Option<sql::Error> {
    let nobody = Box::new(tokio::io::empty());
    Link::new(Connection::dropping_orphans(node), nobody, Origin::Process, hub.clone()).run().await
}
