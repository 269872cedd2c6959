//! When a gateway [redirects](super::protocol::ReplyBody::Redirected) a client instead of beginning its transaction.

use super::gateway::Gateway;
use super::protocol::{ClientId, ReplyBody, Routes, first_transaction_at};
use super::session::Execution;
use super::{Machine, Ready};
use crate::raft::{Index, Members, NodeId, Raft};
use crate::sql::{Kind, Statement};

/// What a gateway knows of the members.
pub(super) struct Router {
    id: NodeId,
    members: Members,
    /// 0 while the cluster has its first members. Rises with each change that the gateway notices.
    changes: u64,
}

impl Router {
    pub fn new(raft: &Raft) -> Self {
        Self { id: raft.id(), members: raft.members().clone(), changes: 0 }
    }

    pub fn follow(&mut self, raft: &Raft) {
        if raft.has_changed_members() && self.changes == 0 || self.changes > 0 && self.members != *raft.members() {
            *self = Self { changes: self.changes + 1, ..Self::new(raft) };
        }
    }

    /// Whether this node is an observer, and the statement begins a transaction that may write. `read_only` is the default of
    /// the session.
    fn refuses(&self, statement: &Statement, read_only: bool) -> bool {
        let may_write = || match statement.kind() {
            Kind::Begin { read_only: own, as_of, .. } => !own.unwrap_or(read_only) && as_of.is_none(),
            _ => !statement.is_read_only(),
        };
        self.is_observer() && may_write()
    }

    pub fn has_peers(&self) -> bool {
        self.members.has_others(self.id)
    }

    fn is_observer(&self) -> bool {
        self.members.plan.observers.contains(&self.id) && !self.members.has_voter(self.id)
    }

    pub fn redirect(&self, position: Index, must_leave: bool) -> ReplyBody {
        let voters = &self.members.voters | &self.members.outgoing;
        let observers = &self.members.plan.observers - &voters;
        ReplyBody::Redirected(Box::new(Routes { voters, observers, position, must_leave }))
    }
}

impl Gateway {
    /// Returns whether the first statement of a transaction was answered with the routes.
    pub(super) fn redirect(
        &mut self,
        client: ClientId,
        execution: &Execution,
        machine: &Machine,
        out: &mut Ready,
    ) -> bool {
        // Another node may have moved the horizon, with another retention.
        let horizon = machine.expiry().horizon;
        if self.router.changes == 0 && self.outcome_retention.is_none() && horizon == 0 {
            return false;
        }
        let session = self.sessions.get_mut(&client).expect("the caller has found the session");
        session.is_observing = self.router.is_observer();
        // A client that was just told the position cannot do better.
        let was_told = std::mem::take(&mut session.was_redirected);
        let oldest = self.outcome_retention.map_or(0, |retention| machine.applied().saturating_sub(retention / 2));
        let is_old = !was_told && execution.transaction < first_transaction_at(oldest).max(horizon);
        let must_leave = self.router.refuses(execution.statement.statement(), session.state.variables().modes().1);
        if must_leave {
            probe!("an observer sent a writer to the voters");
        } else if execution.retry && execution.statement.statement().kind() == Kind::Query {
            // A retry cannot take another number.
            return false;
        } else if is_old {
            probe!("a client learned of a later position");
        } else if session.known_changes < self.router.changes {
            probe!("a client learned of new members");
        } else {
            return false;
        }
        (session.known_changes, session.was_redirected) = (self.router.changes, !must_leave);
        session.reply(client, self.router.redirect(machine.applied(), must_leave), &mut out.replies);
        true
    }
}
