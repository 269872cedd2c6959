//! How a gateway ends transactions: it proposes their end to the leader, and answers the clients once that is applied here.

use std::sync::Arc;

use super::answers::{executed, settled};
use super::command::{Abort, Command, Outcome};
use super::gateway::Gateway;
use super::journal::GatewayEvent;
use super::locks::{Call, Reclaim};
use super::machine::{Applied, Machine};
use super::protocol::ClientId;
use super::room::Demand;
use super::session::{Execution, Waiting};
use super::{Error, Ready};
use crate::encoding;
use crate::mvcc::{Commit, Effect, PackedKeys, StageId, Txn, View};
use crate::sql::{self, Notification, Output, Signals, SqlState, Variables};

knob! {
    /// No commit is proposed that leaves less space on the disk. Elections and questions take some too, and other programs.
    pub(super) SPARE_SPACE = "node.spare_space", 1 << 20, at least 0
}

/// What a commit needs besides the writes and reads of its transaction.
pub(super) struct Request {
    pub client: ClientId,
    pub transaction: u64,
    /// Whether an earlier attempt may still commit.
    pub retry: bool,
    output: Output,
    /// These three are as in [`Waiting::Commit`].
    variables: Option<Variables>,
    pub again: Option<Execution>,
    pub reclaim: Option<Box<Reclaim>>,
    /// The keys that must still be there. `None` if the transaction takes no locks.
    existing: Option<PackedKeys>,
    notifications: Vec<Notification>,
    is_step: bool,
    pub effect: Effect,
}

impl Request {
    pub fn new(client: ClientId, transaction: u64, retry: bool, output: Output, again: Option<Execution>) -> Self {
        let (variables, reclaim, existing, notifications, is_step, effect) = Default::default();
        Self { client, transaction, retry, output, variables, again, reclaim, existing, notifications, is_step, effect }
    }
}

pub(super) fn unencodable(error: &encoding::Error) -> sql::Error {
    sql::Error::new(SqlState::INTERNAL_ERROR, format!("the transaction cannot be encoded: {error}"))
}

impl Gateway {
    /// COMMIT of the transaction that the session had open.
    pub(super) fn commit_open(
        &mut self,
        client: ClientId,
        transaction: u64,
        mut txn: Txn,
        variables: Option<Variables>,
        machine: &Machine,
        out: &mut Ready,
    ) -> Result<(), Error> {
        let session = self.session(client);
        let held = txn.claims().map_or(Ok(()), |claims| session.locker.check_held(claims.locks()));
        let notifies = Signals::notifies(&txn);
        let ready = match held {
            // SET TRANSACTION has made it writable.
            Ok(()) if session.is_observing && (txn.has_writes() || notifies) => {
                Err(sql::Error::new(SqlState::READ_ONLY_TRANSACTION, "an observer takes no writes")
                    .with_hint("connect to a voter"))
            }
            Ok(()) if !txn.notes.is_empty() => match sql::before_commit(&mut View::new(&machine.store(), &mut txn)) {
                Ok(()) => Ok(()),
                Err(sql::Failure::Sql(error)) => Err(error),
                Err(sql::Failure::Storage(error)) => return Err(error.into()),
            },
            held => held,
        };
        if let Err(error) = ready {
            session.fail(client, error, &mut out.replies);
        } else if txn.has_writes() || notifies {
            let request = Request { variables, ..Request::new(client, transaction, false, Output::Commit, None) };
            if let Err(error) = self.propose_commit(request, txn) {
                self.session(client).fail(client, error, &mut out.replies);
            }
        } else {
            session.state.committed(variables);
            session.inbox().subscribe(Signals::of(&txn).subscriptions);
            // Without writes there is nothing to put into the log: the leader has confirmed what the transaction read.
            session.reply(client, executed(Output::Commit, Some(txn.snapshot())), &mut out.replies);
        }
        Ok(())
    }

    /// COMMIT of a transaction that is not open here. An earlier COMMIT may have taken effect, or may still be on its
    /// way. If the client's record does not tell, a Resolve command settles it: it aborts the transaction, unless the
    /// commit stands before it in the log.
    pub(super) fn settle_lost(
        &mut self,
        client: ClientId,
        transaction: u64,
        machine: &Machine,
        out: &mut Ready,
    ) -> Result<(), Error> {
        if let Some(outcome) = machine.outcome(client, transaction)? {
            probe!("a COMMIT in doubt was found in the table");
            self.session(client).reply(client, settled(outcome, None), &mut out.replies);
            return Ok(());
        }
        probe!("a COMMIT in doubt was put to the log");
        self.session(client).waiting =
            Waiting::Commit { transaction, error: None, variables: None, again: None, reclaim: None };
        self.resolve(client, transaction)
    }

    /// Proposes a commit, or begins to stage it. The session waits until it is applied here. Fails if the transaction is too large
    /// for the log or the disk, and has no effect then.
    pub(super) fn propose_commit(&mut self, mut request: Request, txn: Txn) -> Result<(), sql::Error> {
        self.space.admit(&txn)?;
        let Signals { subscriptions, notifications } = Signals::of(&txn);
        self.session(request.client).subscribing = (request.transaction, subscriptions);
        let takes_locks = txn.claims().is_some();
        (request.existing, request.notifications) = (takes_locks.then(|| txn.existing()), notifications);
        request.is_step = sql::is_step(&txn);
        request.effect = txn.effect();
        if self.needs_stage(&txn, request.effect) {
            request.reclaim = Reclaim::of(&txn);
            self.begin_stage(request, txn);
            return Ok(());
        }
        self.propose(request, txn.into_commit(), None)
    }

    /// Proposes the entry that decides a transaction.
    pub(super) fn propose(
        &mut self,
        request: Request,
        commit: Commit,
        stage: Option<StageId>,
    ) -> Result<(), sql::Error> {
        let Request { client, transaction, output, variables, again, existing, notifications, is_step, .. } = request;
        let (takes_locks, existing, is_attempt) = (existing.is_some(), existing.unwrap_or_default(), again.is_some());
        let keys = commit.writes.len();
        let command = match self.commit_time {
            time if is_step => Command::CommitStep { time, client, transaction, commit, existing, stage },
            time if !notifications.is_empty() || stage.is_some() => Command::CommitExtended {
                time,
                client,
                transaction,
                output,
                commit,
                existing,
                is_attempt,
                notifications,
                stage,
            },
            time if takes_locks => {
                Command::CommitLocked { time, client, transaction, output, commit, existing, is_attempt }
            }
            Some(time) => Command::CommitAt { time, client, transaction, output, commit },
            None => Command::Commit { client, transaction, output, commit },
        };
        let command = command.encode().map_err(|error| unencodable(&error))?;
        if self.session(client).locker.is_involved() {
            self.journal.gateway(|| GatewayEvent::CommitsWithLocks(Arc::clone(&command)));
        }
        self.admit(request.effect, keys, &command)?;
        let mut reclaim = request.reclaim;
        let awaits_locks = reclaim.as_mut().is_some_and(|reclaim| reclaim.holds_back(&command));
        self.session(client).waiting = Waiting::Commit { transaction, error: None, variables, again, reclaim };
        if self.session(client).locker.is_involved() {
            self.proposals.expect((client, transaction), Arc::clone(&command));
            if !awaits_locks {
                self.call(client, Call::Propose(command));
            }
        } else {
            self.proposals.add((client, transaction), command, self.now);
        }
        Ok(())
    }

    /// Refuses a command that writes this many keys, if it is too large for the log or the disk.
    pub(super) fn admit(&mut self, effect: Effect, keys: usize, command: &[u8]) -> Result<(), sql::Error> {
        let (size, limit) = (command.len(), self.options.max_commit_bytes);
        if size > limit {
            let message = format!("the transaction is too large: {size} bytes, at most {limit}");
            let error = sql::Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message);
            let hint = "the limit is for one row, and for the returned rows and the keys that were read for foreign keys or \
                        under SERIALIZABLE: split the transaction";
            return Err(if self.options.stages_commits() { error.with_hint(hint) } else { error });
        }
        self.take_room(Demand { effect, keys, bytes: size })
    }

    /// Makes sure that a command of this size, which writes this many keys, can be logged and applied, together with those
    /// that were proposed in this turn.
    pub(super) fn take_space(&mut self, keys: usize, size: usize) -> Result<(), sql::Error> {
        self.take_room(Demand { effect: Effect::Adds, keys, bytes: size })
    }

    fn take_room(&mut self, demand: Demand) -> Result<(), sql::Error> {
        self.check_room(demand).inspect_err(|_| probe!("a write was refused because the disk is full"))?;
        self.space.take(demand.at(self.space.cost));
        Ok(())
    }

    /// Fails unless this node and a majority of its cluster have room for a command.
    pub(super) fn check_room(&self, demand: Demand) -> Result<(), sql::Error> {
        if let Some(room) = self.space.room().filter(|room| !room.fits(demand)) {
            return Err(room.refusal(demand, "the disk of this node is full".into()));
        }
        if self.space.peers.reports.is_empty() {
            return Ok(());
        }
        // The peers have not counted what is still on its way to them.
        self.space.peers.admit(Demand { bytes: demand.bytes + self.proposals.bytes(), ..demand })
    }

    /// Whether this many bytes fit on the disk, with some space to spare.
    pub(super) fn has_space(&self, bytes: u64) -> bool {
        self.space.free.is_none_or(|free| free >= bytes + SPARE_SPACE.get() as u64)
    }

    /// Answers that a statement outside a transaction has failed. If this was a retry, an earlier attempt may still be on its
    /// way to the log, and Resolve settles whether it commits.
    pub(super) fn fail_alone(
        &mut self,
        client: ClientId,
        transaction: u64,
        retry: bool,
        error: sql::Error,
        out: &mut Ready,
    ) -> Result<(), Error> {
        if !retry {
            self.session(client).fail(client, error, &mut out.replies);
            return Ok(());
        }
        probe!("a statement fails that may have happened before");
        self.session(client).waiting =
            Waiting::Commit { transaction, error: Some(error), variables: None, again: None, reclaim: None };
        self.resolve(client, transaction)
    }

    /// Proposes to abort a transaction, unless its commit comes first.
    pub(super) fn resolve(&mut self, client: ClientId, transaction: u64) -> Result<(), Error> {
        let command = Command::Resolve { client, transaction }.encode().map_err(crate::storage::Error::from)?;
        self.proposals.add((client, transaction), command, self.now);
        Ok(())
    }

    /// Takes a transaction's outcome from the log, and answers its client if it waits on this gateway.
    pub fn settle(&mut self, applied: Applied, machine: &Machine, out: &mut Ready) -> Result<(), Error> {
        let Applied { client, transaction: decided, outcome } = applied;
        // Every replica sees the outcome; only the gateway that proposed the transaction answers.
        let Some(session) = self.sessions.get_mut(&client) else { return Ok(()) };
        let Waiting::Commit { transaction, error, variables, again, .. } = &mut session.waiting else { return Ok(()) };
        if *transaction != decided {
            return Ok(());
        }
        if let Outcome::Aborted(abort) = &outcome
            && machine.was_attempt()
        {
            // Another attempt may still commit, so a session that cannot run the statement again waits for its own command.
            let Some(execution) = again.take() else { return Ok(()) };
            if matches!(abort, Abort::TooOld { .. }) && !session.locker.may_renew() {
                return self.fail_alone(client, decided, true, abort.clone().into(), out);
            }
            probe!("a single statement runs again after a conflict");
            self.run_again(client, execution);
        } else if machine.was_attempt() {
            let Some(execution) = again.take() else { return Ok(()) };
            return self.take_next_step(client, execution, out);
        } else if self.proposals.remove((client, decided)) {
            let (error, variables) = (error.take(), variables.take());
            if let Outcome::Committed { .. } = outcome {
                session.state.committed(variables);
                session.subscribe(decided);
            }
            session.reply(client, settled(outcome, error), &mut out.replies);
        }
        Ok(())
    }
}
