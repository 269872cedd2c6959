//! How a node finds out that its directory is a copy, before any peer takes it for the original.
//!
//! Peers cannot tell a copy from a node that has moved, and would admit it during a restart of the original. So a node with a new
//! address first watches its old one. If a process with its id answers there, the node ends. It stores that, because a supervisor
//! would start it again and again, until the original is down for once.

use std::time::Duration;

use engine::raft::NodeId;

use super::membership::Doubt;
use super::{Answer, ClusterId, Network, Order};
use crate::directory::{Description, Place};
use crate::failure::Error;

/// The time for an original to start again, and the pause between two looks for it.
const WATCH: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(200);

/// An original takes connections while it opens its store, and answers only afterwards.
const ANSWER: Duration = Duration::from_secs(5);

/// Fails if the directory may not take part in its cluster at this peer address.
pub async fn require_original(
    place: &Place,
    description: &Description,
    address: &str,
    network: &Network,
) -> Result<(), Error> {
    let id = description.id.get();
    let Some(mut membership) = description.cluster.clone() else { return Ok(()) };
    if membership.doubt.is_none()
        && let Some(former) = membership.former_address(id, address)
        && appears_at(former, membership.id, id, network).await
    {
        membership.doubt = Some(Doubt::Copy { by: id });
        place.write(&description.with(&membership))?;
    }
    membership.require_standing(&place.path, id)
}

async fn appears_at(address: &str, cluster: ClusterId, id: NodeId, network: &Network) -> bool {
    engine::probe!("a server has moved to another address");
    tracing::info!(address, "the node has moved, and makes sure that it does not run at its old address too");
    let runtime = &network.runtime;
    let deadline = runtime.now() + WATCH;
    loop {
        let is_last = runtime.now() >= deadline;
        if let Some(Ok(Answer::Status(status))) = runtime.timeout(ANSWER, network.ask(address, Order::Status)).await {
            return status.id == id && status.cluster == Some(cluster.to_string());
        }
        if is_last {
            return false;
        }
        runtime.sleep(PAUSE).await;
    }
}
