//! How the sessions of a gateway wait for locks, release them, and lose them.
//!
//! | when its link ends, a session that | does this |
//! | --- | --- |
//! | has advisory locks of its own | ends, because its client would go on as if it had them |
//! | waits for locks | asks again, unless its earlier statements had locks |
//! | is in a staged commit | asks for its locks again (`reclaim`); the next three rows apply if that fails |
//! | waits for the commit of a single statement | runs it again; the log lets only one attempt commit |
//! | sends the parts of a COMMIT | fails with 40001 |
//! | waits for COMMIT | asks the log whether the commit is there |
//! | has a transaction with locks open | fails with 40001 at its next statement |

use std::sync::Arc;

use super::super::gateway::Gateway;
use super::super::job::Done;
use super::super::journal::GatewayEvent;
use super::super::machine::Machine;
use super::super::protocol::{ClientId, Reply, ReplyBody};
use super::super::session::Waiting;
use super::super::{Error, Ready, commits};
use super::{Answered, Call, Link};
use crate::locks::Request;
use crate::raft::{Index, Raft};
use crate::sql::{self, locking};
use engine_base::mix::splitmix64;

/// A statement that has run, and waits for the lock table.
pub(in crate::node) struct LockWait {
    done: Done,
    /// The number of its call.
    call: u64,
    /// The tick at which it gives up, and the error then.
    deadline: Option<(u64, sql::Error)>,
}

impl LockWait {
    pub fn statement(&self) -> &Done {
        &self.done
    }

    /// Whether an earlier tick should have ended the wait. A wait that is [told to end](LockWait::end_with) has no such tick.
    pub fn is_overdue(&self, now: u64) -> bool {
        self.deadline.as_ref().is_some_and(|(tick, _)| (1..now).contains(tick))
    }

    pub fn into_statement(self) -> Done {
        self.done
    }

    /// Lets the wait fail with the next tick.
    pub fn end_with(&mut self, error: sql::Error) {
        self.deadline = Some((0, error));
    }
}

impl Gateway {
    /// Sends a call to the leader, and returns its number.
    pub(in crate::node) fn call(&mut self, client: ClientId, call: Call) -> u64 {
        let link = self.link.get_or_insert_with(|| {
            self.links = self.links.wrapping_add(1);
            Link::new(splitmix64(self.links))
        });
        link.calls.push((client, call))
    }

    pub(in crate::node) fn wait_for_locks(&mut self, done: Done, request: Request) {
        let (client, variables) = (done.client, &done.variables);
        self.journal.gateway(|| GatewayEvent::Waits { client, limit_ms: variables.longest_wait() });
        let deadline = variables.longest_wait().map(|ms| (self.tick_after(ms), variables.waited_too_long()));
        let call = self.call(client, Call::Table(request));
        self.session(client).waiting = Waiting::Locks(Box::new(LockWait { done, call, deadline }));
    }

    /// Takes the statement of a client, if it waits for locks and `is_meant` holds.
    fn take_wait(&mut self, client: ClientId, is_meant: impl Fn(&LockWait) -> bool) -> Option<Done> {
        let waiting = &mut self.sessions.get_mut(&client)?.waiting;
        match std::mem::replace(waiting, Waiting::Nothing) {
            Waiting::Locks(wait) if is_meant(&wait) => Some(wait.done),
            other => {
                *waiting = other;
                None
            }
        }
    }

    /// Ends waits that are too long, and sessions that have kept locks for too long without a request. Keeps the link alive
    /// while a session needs it.
    pub(in crate::node) fn tick_locks(&mut self, out: &mut Ready) -> Result<(), Error> {
        let Some(link) = &mut self.link else { return Ok(()) };
        link.calls.is_due |= self.now.is_multiple_of(self.options.resend_ticks.div_ceil(4).max(1));
        let clients = self.involved();
        self.link.take_if(|link| clients.is_empty() && link.calls.is_empty());
        for client in clients {
            let session = &self.sessions[&client];
            match &session.waiting {
                Waiting::Locks(wait)
                    if let Some((tick, error)) = &wait.deadline
                        && *tick <= self.now =>
                {
                    probe!("a statement has waited too long for a lock");
                    let result = Err(error.clone().into());
                    let done = self.take_wait(client, |_| true).expect("just found");
                    self.answer(Done { result, ..done }, out)?;
                }
                Waiting::Nothing if self.now - session.active >= self.options.idle_lock_ticks => {
                    probe!("an idle session with locks was ended");
                    self.drop_session(client);
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// A step check, for the end of a turn.
    pub(in crate::node) fn check_link(&self, raft: &Raft, applied: Index) {
        let Some(link) = &self.link else {
            let clients = self.involved();
            assert!(clients.is_empty(), "the clients {clients:?} count on locks without a link");
            return;
        };
        if let (Some(term), Some(_)) = (link.term(), raft.leader()) {
            assert_eq!(term, raft.term(), "a link has outlived its leader");
        }
        if let Some(answer) = link.answers.front() {
            assert!(answer.index > applied, "{answer:?} still waits at entry {applied}");
        }
    }

    fn involved(&self) -> Vec<ClientId> {
        self.sessions.iter().filter(|(_, session)| session.locker.is_involved()).map(|(client, _)| *client).collect()
    }

    /// Ends the statement of a client, unless that still waits for something, and releases the locks that are no longer needed.
    pub(in crate::node) fn release(&mut self, client: ClientId) {
        let session = self.sessions.get_mut(&client);
        let Some(session) = session.filter(|session| matches!(session.waiting, Waiting::Nothing)) else { return };
        let has_succeeded =
            session.answer.as_ref().is_some_and(|reply| matches!(reply.body, ReplyBody::Executed { .. }));
        if session.locker.is_involved() {
            // The time of a wait does not count as idle.
            session.active = self.now;
        }
        if let Some(request) = session.locker.release(session.state.txn(), has_succeeded) {
            self.call(client, Call::Table(request));
        }
    }

    /// Continues the sessions whose answers have come, or all if the link has ended. Returns whether there were any.
    pub(in crate::node) fn end_waits(
        &mut self,
        raft: &Raft,
        machine: &Machine,
        out: &mut Ready,
    ) -> Result<bool, Error> {
        let Some(link) = &mut self.link else { return Ok(false) };
        if !link.follow(raft) {
            self.journal.gateway(|| GatewayEvent::LosesLink { link: link.number, term: link.term() });
            self.link = None;
            return self.involved().into_iter().try_for_each(|client| self.lose_locks(client, out)).map(|()| true);
        }
        let answered = link.answers.pop_front_if(|answered| answered.index <= machine.applied());
        let Some(Answered { client, call, answer, .. }) = answered else { return Ok(false) };
        if let Some(mut done) = self.take_wait(client, |wait| wait.call == call) {
            let next =
                self.session(client).locker.answered(answer, done.place.txn(), &machine.store(), &done.variables);
            self.go_on(done, next, out)?;
        } else if self.is_reclaiming(client, call) && !self.end_reclaim(client, &answer, &machine.store()) {
            self.go_on_without_locks(client, false, out)?;
        }
        Ok(true)
    }

    fn lose_locks(&mut self, client: ClientId, out: &mut Ready) -> Result<(), Error> {
        probe!("a session has lost its locks");
        let had_advisory = self.session(client).locker.lose();
        if !had_advisory && self.begin_reclaim(client) {
            return Ok(());
        }
        self.go_on_without_locks(client, had_advisory, out)
    }

    fn go_on_without_locks(&mut self, client: ClientId, had_advisory: bool, out: &mut Ready) -> Result<(), Error> {
        let session = self.session(client);
        match &mut session.waiting {
            waiting if had_advisory => {
                if !matches!(waiting, Waiting::Nothing) {
                    out.replies.push(Arc::new(Reply {
                        client,
                        request: session.request,
                        body: ReplyBody::NotConnected,
                    }));
                }
                self.drop_session(client);
            }
            Waiting::Locks(_) => {
                let done = self.take_wait(client, |_| true).expect("just found");
                self.lock(done, out)?;
            }
            Waiting::Stage(_) => match self.take_staging(client).expect("just found").request {
                commits::Request { again: Some(execution), .. } => self.run_again(client, execution),
                request => self.fail_alone(client, request.transaction, request.retry, locking::lost(), out)?,
            },
            Waiting::Commit { again: again @ Some(_), .. } => {
                let execution = again.take().expect("just matched");
                self.run_again(client, execution);
            }
            Waiting::Commit { transaction, error, reclaim, .. } => {
                *reclaim = None;
                let transaction = *transaction;
                error.get_or_insert_with(locking::lost);
                self.resolve(client, transaction)?;
            }
            Waiting::Nothing
            | Waiting::Read(_)
            | Waiting::Job(_)
            | Waiting::Sequence(_)
            | Waiting::Facts(_)
            | Waiting::Vacuum(_) => {}
        }
        Ok(())
    }
}
