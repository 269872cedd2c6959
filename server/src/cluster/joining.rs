//! How a new node gets its id, and replaces the members that are lost.
//!
//! A member is *lost* if `--replace` names it, or if the new node has its address. It is removed before the new node joins. In the
//! other order, three voters would become four of which one is dead, and a failure of the new node would stop the cluster.
//!
//! The new node gives only the orders that an operator would give, so the members can be of any release.

use std::time::Duration;

use engine::raft::NodeId;

use super::{Answer, Enrolment, Member, Network, Order};
use crate::failure::Error;
use crate::settings::Settings;

/// For so long a new node tries to get an id, and it waits so long between two rounds.
const JOIN: Duration = Duration::from_secs(30);
const JOIN_PAUSE: Duration = Duration::from_millis(500);

struct Applicant<'a> {
    network: &'a Network,
    own_address: &'a str,
    replaces: Option<NodeId>,
    token: u64,
}

/// Asks the nodes of `--join` for an id, until one of them gives it.
pub async fn enroll(network: &Network, settings: &Settings, own_address: &str) -> Result<Enrolment, Error> {
    let runtime = &network.runtime;
    let replaces = settings.replace.map(NodeId::try_from).transpose();
    let replaces = replaces.map_err(|_| Error::Join("--replace takes an id from 1 to 255".into()))?;
    let applicant = Applicant { network, own_address, replaces, token: runtime.random()? };
    let deadline = runtime.now() + JOIN;
    let mut reasons = Vec::new();
    loop {
        let earlier = std::mem::take(&mut reasons);
        for address in &settings.join {
            // A node that is stuck must not use up the time of the others.
            match runtime.timeout(JOIN / 4, applicant.apply(address)).await {
                Some(Ok(enrolment)) => return Ok(enrolment),
                Some(Err(reason)) => reasons.push(format!("{address}: {reason}")),
                None => reasons.push(format!("{address}: timed out")),
            }
        }
        if runtime.now() >= deadline {
            return Err(Error::Join(reasons.join("; ")));
        }
        if reasons != earlier {
            engine::probe!("a server cannot join yet");
            tracing::warn!("cannot join the cluster yet: {}", reasons.join("; "));
        }
        runtime.sleep(JOIN_PAUSE).await;
    }
}

impl Applicant<'_> {
    /// One attempt with the member at `address`. Each of its steps can be repeated.
    async fn apply(&self, address: &str) -> Result<Enrolment, String> {
        if address == self.own_address {
            return Err("that is this node".into());
        }
        // Before the enrolment, so that a refused join uses up no id.
        for id in self.lost_members(address).await? {
            self.remove(address, id).await?;
        }
        let mut enrolment = match self.ask(address, Order::Enroll { token: self.token }).await? {
            Answer::Enrolled(enrolment) => enrolment,
            other => return Err(other.into_reason()),
        };
        // Earlier joins at this address may have failed before they made a member.
        for (id, _) in enrolment.contacts.extract_if(.., |_, contact| contact.peer == self.own_address) {
            self.remove(address, id).await?;
        }
        Ok(enrolment)
    }

    async fn lost_members(&self, address: &str) -> Result<Vec<NodeId>, String> {
        let members = match self.ask(address, Order::Status).await? {
            Answer::Status(status) => status.members,
            other => return Err(other.into_reason()),
        };
        let is_here = |member: &&Member| member.peer_address.as_deref() == Some(self.own_address);
        let lost: Vec<NodeId> = members.iter().filter(is_here).map(|member| member.id).chain(self.replaces).collect();
        match members.iter().find(|member| member.is_connected && lost.contains(&member.id)) {
            Some(member) if is_here(&member) => {
                Err(format!("node {} still runs, and has the address of this node", member.id))
            }
            Some(member) => Err(format!("node {} still runs, so it is not replaced", member.id)),
            None => Ok(lost),
        }
    }

    async fn remove(&self, address: &str, id: NodeId) -> Result<(), String> {
        let answer = self.ask(address, Order::Remove(id)).await?;
        if !answer.is_done() {
            return Err(format!("cannot replace node {id}: {}", answer.into_reason()));
        }
        tracing::warn!("this node replaces node {id}, which has left the cluster");
        Ok(())
    }

    async fn ask(&self, address: &str, order: Order) -> Result<Answer, String> {
        self.network.ask(address, order).await.map_err(|error| error.to_string())
    }
}
