//! Step checks of a connection. It follows the transaction and the settings of its session from replies alone, so they are
//! compared with those of the node.

use engine::sql::{Reported, SessionState};

use crate::conversation::Conversation;
use crate::extended::Life;
use crate::message::Status;

/// What the node knew of a session when it replied.
#[derive(Debug)]
pub struct NodeView {
    status: Status,
    reported: Option<Reported>,
}

impl NodeView {
    pub fn of(state: &SessionState) -> Self {
        let status = match state.txn() {
            None => Status::Idle,
            Some(_) if state.has_failed() => Status::Failed,
            Some(_) => Status::Open,
        };
        let has_settings = should_check!("a connection has the settings of its session", 512);
        let reported = has_settings.then(|| state.variables().reported(false));
        Self { status, reported }
    }

    /// Compares it with what the connection has concluded from the reply.
    pub fn check(&self, status: Status, reported: &Reported, is_error: bool) {
        // A COMMIT beyond the session's limits does not parse. The node then rolls back at the next statement.
        let is_abandoned = is_error && status == Status::Idle && self.status == Status::Failed;
        if !is_abandoned {
            assert_eq!(status, self.status, "a connection and its node differ in the state of the transaction");
        }
        if let Some(actual) = &self.reported {
            assert_eq!(reported.settings, actual.settings, "a connection has missed a change of settings");
            assert_eq!(reported.current_role, actual.current_role, "a connection has missed a change of its role");
            assert_eq!(reported.idle_timeout, actual.idle_timeout, "a connection has missed a change of its timeout");
        }
    }
}

impl Conversation<'_> {
    /// To be called before each `ReadyForQuery`.
    pub fn check_ready(&self) {
        self.session.check_ready();
        assert_eq!(self.wire.encoding.name(), self.session.encoding.name(), "the client has another encoding");
        let is_idle = self.session.status() == Status::Idle;
        assert!(!is_idle || self.savepoints.is_empty(), "{:?} outlive their transaction", self.savepoints);
        for (name, portal) in &self.portals {
            assert!(!is_idle || portal.life == Life::Session, "the portal {name:?} outlives its transaction");
            let most = match portal.life {
                Life::Session => 0,
                Life::SessionIfCommitted => self.savepoints.len(),
                // It may have run the statement that has ended its own savepoints.
                Life::Transaction => continue,
            };
            assert!(portal.savepoints <= most, "the cursor {name:?} belongs to a savepoint that has ended");
        }
    }
}
