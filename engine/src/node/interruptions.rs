//! How a request on a node hears a cancellation and `statement_timeout`, whatever it waits for.
//!
//! Both belong to the request and not to one of its waits, so none is lost between two of them. The gateway looks at them before each
//! run of the statement, and at each tick. The matches here have no wildcard: a new kind of [`Waiting`] has to say how it ends. The end
//! of a session needs nothing more, because it drops the wait, and each queue skips those who no longer wait.
//!
//! | the request waits for | a cancellation | the timeout |
//! | --- | --- | --- |
//! | a snapshot, a handover, locks, a sequence, facts, a VACUUM | ends the wait | ends the wait |
//! | its job | makes the job fail at its next step | the same |
//! | the parts of its commit | abandons the commit | has ended with the statement, as in PostgreSQL |
//! | the entry that decides its commit | comes too late | the same; but see [`leaderless`](super::leaderless) |
//!
//! The node counts time in ticks, so the timeout is time on the host's clock, which is virtual in a simulation. No tick comes while a
//! statement runs at once, so its steps stand for its time. When they are used up, it becomes a job. Only if the host runs no jobs does
//! it fail then.

use super::commits::Request;
use super::gateway::Gateway;
use super::job::Done;
use super::protocol::ClientId;
use super::session::{Execution, Waiting};
use super::{Error, Ready};
use crate::sql::{self, Kind, SqlState, Variables};

pub(super) fn cancelled() -> sql::Error {
    sql::Error::new(SqlState::QUERY_CANCELED, "the statement was cancelled")
}

impl Gateway {
    /// The tick at which a wait of so many milliseconds has certainly passed. The present tick may be nearly over.
    pub(super) fn tick_after(&self, ms: u64) -> u64 {
        (self.now + 1).saturating_add(ms.div_ceil(self.options.tick_ms.max(1)))
    }

    /// The tick at which the present statement of a session times out. The first call starts its time.
    pub(super) fn deadline(&self, variables: &Variables) -> Option<u64> {
        let timeout_ms = Some(variables.options().settings.timeout).filter(|&ms| ms < u64::MAX)?;
        let tick_ms = self.options.tick_ms.max(1);
        let last_ms = variables.meter()?.deadline_ms(timeout_ms, || self.now * tick_ms);
        Some(last_ms.div_ceil(tick_ms).saturating_add(1))
    }

    /// Why the statement of a client must not go on, which has these settings.
    pub(super) fn interruption(&self, client: ClientId, variables: &Variables) -> Option<sql::Error> {
        if self.sessions[&client].is_cancelled() {
            return Some(cancelled());
        }
        self.deadline(variables).filter(|&tick| tick <= self.now).map(|_| variables.options().settings.timed_out())
    }

    /// Cancels the newest request of a client.
    pub fn cancel(&mut self, client: ClientId) {
        let Some(session) = self.sessions.get_mut(&client) else { return };
        session.cancelled_request = Some(session.request);
        // A job runs on another thread, and cannot ask.
        if let Waiting::Job(canceller) = &session.waiting {
            canceller.cancel();
        }
    }

    /// Ends the waits that are cancelled or late.
    pub(super) fn tick_waits(&mut self, out: &mut Ready) -> Result<(), Error> {
        let mut waiting = Vec::new();
        for (&client, session) in &mut self.sessions {
            match &mut session.waiting {
                Waiting::Read(_)
                | Waiting::Locks(_)
                | Waiting::Sequence(_)
                | Waiting::Facts(_)
                | Waiting::Vacuum(_) => waiting.push(client),
                Waiting::Job(canceller) => canceller.tick(self.now),
                // A stage looks for a cancellation in each turn.
                Waiting::Nothing | Waiting::Stage(_) | Waiting::Commit { .. } => {}
            }
        }
        for client in waiting {
            let session = &self.sessions[&client];
            let variables = session.waiting.statement().map_or(session.state.variables(), |done| &done.variables);
            if let Some(error) = self.interruption(client, variables) {
                self.end_wait(client, error, out)?;
            }
        }
        Ok(())
    }

    /// Lets a request fail, unless only its job or the log can end its wait.
    pub(super) fn end_wait(&mut self, client: ClientId, error: sql::Error, out: &mut Ready) -> Result<(), Error> {
        let session = self.session(client);
        let done = match std::mem::replace(&mut session.waiting, Waiting::Nothing) {
            Waiting::Locks(wait) => wait.into_statement(),
            Waiting::Vacuum(wait) => wait.into_statement(),
            Waiting::Sequence(done) | Waiting::Facts(done) => *done,
            Waiting::Read(Execution { statement, transaction, retry, .. }) => {
                let writes = statement.statement().kind() == Kind::Query && !statement.statement().is_read_only();
                let may_have_committed = retry && writes && !session.has_open(transaction);
                return self.fail_alone(client, transaction, may_have_committed, error, out);
            }
            Waiting::Stage(staging) => {
                let Request { transaction, retry, .. } = staging.request;
                self.proposals.remove((client, transaction));
                return self.fail_alone(client, transaction, retry, error, out);
            }
            waiting @ (Waiting::Nothing | Waiting::Job(_) | Waiting::Commit { .. }) => {
                session.waiting = waiting;
                return Ok(());
            }
        };
        self.answer(Done { result: Err(error.into()), ..done }, out)
    }
}
