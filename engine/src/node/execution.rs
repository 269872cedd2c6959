//! How a gateway runs a statement that has its snapshot: at once or as a job, then its locks, then its answer or its commit.

use std::sync::Arc;

use super::answers::executed;
use super::commits::Request;
use super::gateway::Gateway;
use super::job::{Canceller, Done, Job, Place, ShortLimits};
use super::machine::Machine;
use super::protocol::ClientId;
use super::session::{Execution, Waiting};
use super::{Error, Ready};
use crate::mvcc::Version;
use crate::sql::locking::Next;
use crate::sql::types::Value;
use crate::sql::{self, Failure, Prepared, Signals, SqlState};

impl Gateway {
    /// Runs a statement in the session's open transaction. See [`Job::advance`].
    pub(super) fn run_in_open(
        &mut self,
        client: ClientId,
        statement: Arc<Prepared>,
        params: Vec<Value>,
        advance: Option<Version>,
        machine: &Machine,
        out: &mut Ready,
    ) -> Result<(), Error> {
        let session = self.session(client);
        match session.state.lend(statement.statement()) {
            Ok((mut block, variables)) => {
                session.locker.prepare(&mut block.txn, statement.statement(), variables.locking(), machine.applied());
                let (request, place, cancelled) = (session.request, Place::Open(block), Arc::default());
                let plugins = self.plugins.clone();
                self.run(
                    Job {
                        client,
                        request,
                        place,
                        statement,
                        params,
                        variables,
                        cancelled,
                        spills: false,
                        plugins,
                        advance,
                        untried: None,
                    },
                    machine,
                    out,
                )
            }
            Err(error) => {
                session.fail(client, error, &mut out.replies);
                Ok(())
            }
        }
    }

    /// Runs a statement at once. If it needs too many steps or temporary files, hands it out as a job instead.
    pub(super) fn run(&mut self, mut job: Job, machine: &Machine, out: &mut Ready) -> Result<(), Error> {
        if let Some(error) = self.interruption(job.client, &job.variables) {
            return self.answer(job.refuse(error), out);
        }
        let deadline = self.deadline(&job.variables);
        let session = self.session(job.client);
        session.waiting = Waiting::Job(Canceller::new(&job, deadline));
        session.note_needs(&mut job.place);
        if let Some(inputs) = job.variables.inputs() {
            inputs.rewind();
            inputs.set_tables_are_locked(self.blocks_queries);
        }
        job.spills = self.options.stages_commits();
        let limits = ShortLimits::new(&self.options, self.space.temporary.is_some());
        if self.is_worth_a_thread(&job) {
            probe!("a short query runs on another thread");
            out.jobs.push(Job { untried: Some(limits), ..job });
            return Ok(());
        }
        let result = job.run_at_once(&machine.store(), limits);
        if let Some(result) = result {
            return self.finish(job.done(result), out);
        }
        probe!("a statement became a job");
        job.variables.inputs().inspect(|inputs| inputs.rewind());
        out.jobs.push(job);
        Ok(())
    }

    /// Takes back a statement that has run, at once or as a job. If its session no longer waits for it, nothing happens,
    /// and its transaction is rolled back.
    pub fn finish(&mut self, mut done: Done, out: &mut Ready) -> Result<(), Error> {
        // The job may have written to the store, so a failure of that ends the node even if nobody waits for the job.
        if let Err(Failure::Storage(error)) = done.result {
            return Err(error.into());
        }
        let session = self.sessions.get(&done.client).filter(|session| session.request == done.request);
        let Some(Waiting::Job(canceller)) = session.map(|session| &session.waiting) else { return Ok(()) };
        let has_failed_with = |state| done.result.as_ref().is_err_and(|failure| failure.is(state));
        if has_failed_with(SqlState::SEQUENCE_FIRST) {
            self.wait_for_sequence(done);
            return Ok(());
        }
        if has_failed_with(SqlState::FACTS_FIRST) {
            self.wait_for_facts(done);
            return Ok(());
        }
        if has_failed_with(SqlState::VACUUM_FIRST) {
            self.wait_for_vacuum(done);
            return Ok(());
        }
        if canceller.has_timed_out() && has_failed_with(SqlState::QUERY_CANCELED) {
            done.result = Err(done.variables.options().settings.timed_out().into());
        }
        self.note_work(&done);
        self.lock(done, out)
    }

    /// Gets the locks that a statement has claimed.
    pub(super) fn lock(&mut self, mut done: Done, out: &mut Ready) -> Result<(), Error> {
        let next = self.session(done.client).locker.ran(done.place.txn(), done.result.as_ref().err());
        self.go_on(done, next, out)
    }

    pub(super) fn go_on(&mut self, done: Done, next: Result<Next, Failure>, out: &mut Ready) -> Result<(), Error> {
        match next {
            Ok(Next::Done) => match done.variables.inputs().and_then(sql::inputs::Inputs::deferred) {
                Some(wanted) => self.wait_for_reservation(done, wanted),
                None => return self.answer(done, out),
            },
            Err(failure) => return self.answer(Done { result: Err(failure), ..done }, out),
            Ok(Next::Ask(request)) => self.wait_for_locks(done, request),
            Ok(Next::Again) => {
                let (client, execution) = (done.client, self.take_back(done));
                self.run_again(client, execution);
            }
        }
        Ok(())
    }

    /// Returns the transaction of a run that is undone to its session.
    pub(super) fn take_back(&mut self, done: Done) -> Execution {
        let Done { client, place, statement, params, .. } = done;
        let session = self.session(client);
        let (transaction, retry) = match place {
            Place::Open(block) => {
                session.state.take_back(block);
                (session.transaction, false)
            }
            Place::Alone { transaction, retry, .. } => (transaction, retry),
        };
        Execution { statement, params, transaction, retry, time: None }
    }

    /// Runs a statement again in this turn. The read index of its first run still holds.
    pub(super) fn run_again(&mut self, client: ClientId, execution: Execution) {
        self.proposals.remove((client, execution.transaction));
        let session = self.session(client);
        session.waiting = Waiting::Read(execution);
        let request = session.request;
        self.reads.release(0, vec![(client, request)]);
    }

    /// Answers a statement, or commits it if it is a transaction of its own.
    pub(super) fn answer(&mut self, done: Done, out: &mut Ready) -> Result<(), Error> {
        done.variables.inputs().inspect(|inputs| inputs.expose_values());
        let Done { client, place, statement, params, result, .. } = done;
        let session = self.session(client);
        let result = match result {
            Ok(output) => Ok(output),
            Err(Failure::Sql(error)) => Err(error),
            Err(Failure::Storage(error)) => return Err(error.into()),
        };
        match (place, result) {
            (Place::Open(block), result) => {
                let snapshot = block.txn.snapshot();
                session.state.take_back(block);
                match result {
                    Ok(output) => session.reply(client, executed(output, Some(snapshot)), &mut out.replies),
                    Err(error) => session.fail(client, error, &mut out.replies),
                }
            }
            // On a retry an earlier attempt may still be on its way to the log. The log must decide between the two, even
            // if this attempt has nothing to write.
            (Place::Alone { txn, transaction, retry }, Ok(output))
                if txn.has_writes() || retry || Signals::notifies(&txn) =>
            {
                let may_run_again = txn.claims().is_some() || sql::is_step(&txn);
                let again =
                    may_run_again.then(|| Execution { statement, params, transaction, retry: true, time: None });
                if let Err(error) = self.propose_commit(Request::new(client, transaction, retry, output, again), txn) {
                    self.fail_alone(client, transaction, retry, error, out)?;
                }
            }
            (Place::Alone { txn, .. }, Ok(output)) => {
                session.inbox().subscribe(Signals::of(&txn).subscriptions);
                session.reply(client, executed(output, Some(txn.snapshot())), &mut out.replies);
            }
            (Place::Alone { transaction, retry, .. }, Err(error)) => {
                self.fail_alone(client, transaction, retry, error, out)?;
            }
        }
        Ok(())
    }
}
