//! Statements that are a series of transactions, as CREATE INDEX CONCURRENTLY is.
//!
//! All steps have the client's number of the statement, and only the last one leaves a record. So the statement is not decided until
//! then, and a client that sends it again continues it. Once it is decided, a late step has no effect.

use super::gateway::Gateway;
use super::locks::Call;
use super::protocol::ClientId;
use super::session::Execution;
use super::{Error, Ready};

impl Gateway {
    /// Continues a statement whose step has committed.
    pub(super) fn take_next_step(
        &mut self,
        client: ClientId,
        execution: Execution,
        out: &mut Ready,
    ) -> Result<(), Error> {
        if let Some(error) = self.interruption(client, self.sessions[&client].state.variables()) {
            self.proposals.remove((client, execution.transaction));
            return self.fail_alone(client, execution.transaction, true, error, out);
        }
        let now = self.now;
        let session = self.session(client);
        session.active = now;
        if let Some(request) = session.locker.release(None, true) {
            self.call(client, Call::Table(request));
        }
        self.run_again(client, execution);
        Ok(())
    }
}
