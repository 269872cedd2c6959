//! Statements that ask for [facts](crate::sql::monitor) about their server.
//!
//! Such a statement stops, and [`Node::wants_facts`] tells the host. The host describes the node and its cluster, and the
//! statement runs again. Only the sessions that the host has given a [`Monitor`] do this.

use std::sync::Arc;

use super::gateway::Gateway;
use super::job::Done;
use super::protocol::ClientId;
use super::session::Waiting;
use super::{Error, Node};
use crate::sql::inputs::Inputs;
use crate::sql::locking::Next;
use crate::sql::monitor::{Facts, Monitor, Monitored, NodeFacts, WaitEvent};

impl Node {
    /// Lets the statements of a connected client see their server. The host must then answer [`Node::wants_facts`].
    pub fn monitor(&self, client: ClientId, monitor: Arc<dyn Monitor>) {
        if let Some(inputs) = self.gateway.inputs(client) {
            inputs.monitor(Monitored::on_node(monitor));
        }
    }

    /// Whether statements wait for [`Node::tell_facts`]. A host asks after each [`Node::ready`].
    pub fn wants_facts(&self) -> bool {
        !self.gateway.wanting_facts.is_empty()
    }

    /// Continues the statements that wait for facts. Their replies come from the next [`Node::ready`].
    pub fn tell_facts(&mut self, node: &NodeFacts) -> Result<(), Error> {
        for client in std::mem::take(&mut self.gateway.wanting_facts) {
            let Some(mut done) = self.gateway.take_wanting_facts(client) else { continue };
            let monitored = done.variables.inputs().and_then(Inputs::monitored).expect("only such a session stops");
            let mut facts = Facts { node: Some(node.clone()), ..monitored.monitor.facts() };
            for session in &mut facts.sessions {
                session.wait = self.gateway.wait_event(session.client);
            }
            monitored.tell(facts);
            done.place.begin_again();
            self.gateway.go_on(done, Ok(Next::Again), &mut self.out)?;
        }
        self.advance()
    }
}

impl Gateway {
    pub(super) fn wait_for_facts(&mut self, done: Done) {
        let client = done.client;
        self.wanting_facts.push(client);
        self.session(client).waiting = Waiting::Facts(Box::new(done));
    }

    /// `None` if the session has ended or moved on.
    fn take_wanting_facts(&mut self, client: ClientId) -> Option<Done> {
        let waiting = &mut self.sessions.get_mut(&client)?.waiting;
        match std::mem::replace(waiting, Waiting::Nothing) {
            Waiting::Facts(done) => Some(*done),
            other => {
                *waiting = other;
                None
            }
        }
    }

    fn wait_event(&self, client: ClientId) -> Option<WaitEvent> {
        match self.sessions.get(&client)?.waiting {
            Waiting::Nothing | Waiting::Job(_) | Waiting::Facts(_) | Waiting::Vacuum(_) => None,
            Waiting::Read(_) => Some(WaitEvent::Snapshot),
            Waiting::Locks(_) => Some(WaitEvent::Lock),
            Waiting::Sequence(_) => Some(WaitEvent::Sequence),
            Waiting::Stage(_) | Waiting::Commit { .. } => Some(WaitEvent::Commit),
        }
    }
}
