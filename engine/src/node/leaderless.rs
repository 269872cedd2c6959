//! Ends the waits of clients while the node knows no leader.
//!
//! A client of a node can send its request to another one. A client of PostgreSQL's protocol cannot, and would wait until a quorum
//! is back. So after a while the gateway answers for the missing leader, and says what it knows:
//!
//! | the request | its answer |
//! | --- | --- |
//! | has sent nothing to the log, or only parts of a commit | `57P03`: it had no effect |
//! | has proposed a commit | `40003`: the commit may still take effect |

use super::gateway::Gateway;
use super::protocol::ClientId;
use super::session::Waiting;
use super::{Error, Node, Ready};
use crate::sql::{self, SqlState};

impl Node {
    pub(super) fn tick_leaderless(&mut self) -> Result<(), Error> {
        // A full disk can keep a node from hearing its leader. Its clients then get the error for that, see `peer_space`.
        let is_waiting = self.raft.leader().is_none() && !self.is_stranded();
        let gateway = &mut self.gateway;
        let Some(limit_ticks) = self.config.tuning.leaderless_ticks else { return Ok(()) };
        if !is_waiting {
            gateway.led_at = gateway.now;
        }
        if gateway.now - gateway.led_at < limit_ticks {
            return Ok(());
        }
        gateway.give_up_all(&no_quorum(), &mut self.out)
    }
}

impl Gateway {
    /// Ends all requests that wait for the cluster.
    pub(super) fn give_up_all(&mut self, cause: &sql::Error, out: &mut Ready) -> Result<(), Error> {
        self.reads.forget_unconfirmed();
        let clients: Vec<ClientId> = self.sessions.keys().copied().collect();
        clients.into_iter().try_for_each(|client| self.give_up(client, cause, out))
    }

    fn give_up(&mut self, client: ClientId, cause: &sql::Error, out: &mut Ready) -> Result<(), Error> {
        let session = self.session(client);
        match &mut session.waiting {
            Waiting::Nothing | Waiting::Job(_) | Waiting::Facts(_) => {}
            Waiting::Read(execution) => {
                let error = if execution.retry { in_doubt(cause) } else { cause.clone() };
                session.fail(client, error, &mut out.replies);
            }
            // If an earlier attempt may commit, these two go on to ask the log, and so end at the next tick.
            Waiting::Locks(wait) => wait.end_with(cause.clone()),
            Waiting::Vacuum(wait) => wait.end_with(cause.clone()),
            Waiting::Sequence(_) | Waiting::Stage(_) => self.end_wait(client, cause.clone(), out)?,
            &mut Waiting::Commit { transaction, .. } => {
                session.fail(client, in_doubt(cause), &mut out.replies);
                self.proposals.remove((client, transaction));
            }
        }
        Ok(())
    }
}

fn no_quorum() -> sql::Error {
    sql::Error::new(SqlState::CANNOT_CONNECT_NOW, "this node cannot reach a majority of its cluster")
        .with_hint("the statement had no effect; try another node, or see `orrery status`")
}

fn in_doubt(cause: &sql::Error) -> sql::Error {
    let message = format!("{}, so the outcome of the commit is unknown", cause.message);
    sql::Error::new(SqlState::STATEMENT_COMPLETION_UNKNOWN, message)
        .with_hint("when the cluster is back, read the data to see whether it has committed")
}
