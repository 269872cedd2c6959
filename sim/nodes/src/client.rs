//! A client of the node's own protocol. It judges each answer by the [`Model`].
//!
//! Under faults it is impatient: it soon repeats a commit on another node, or leaves it in doubt. Afterwards it stays with its
//! request, because to leave would hide a wait that never ends.

use std::collections::VecDeque;

use engine::node::protocol::{Body, ClientId, Reply, ReplyBody, Request, next_transaction};
use engine::sql::{self, Output, SqlState};
use sim_core::event::{Outcome, What};
use sim_core::in_words;
use sim_core::record::Record;

use super::machine::{SKEW_ROUNDS, true_time};
use super::model::{Change, Effects, Intent, Model, integers};
use super::network::{CLIENTS, Content, Network, Packet};
use super::scenario::Options;
use super::statement::{Statement, Timeout};
use super::world::Phase;
use super::{Broken, choose, count_outcome};
use sim_hardware::draw::{Dice, below, chance};

/// A request without an answer is sent again after so many rounds. That also keeps its session alive.
const RESEND_ROUNDS: u64 = 24;

pub const COUNT: u64 = 4;

/// The errors that only a fault explains.
const OF_FAULTS: [SqlState; 7] = [
    SqlState::TRANSACTION_ROLLBACK,
    SqlState::STATEMENT_COMPLETION_UNKNOWN,
    SqlState::SNAPSHOT_TOO_OLD,
    SqlState::CANNOT_CONNECT_NOW,
    SqlState::NO_ACTIVE_TRANSACTION,
    SqlState::DISK_FULL,
    SqlState::QUERY_CANCELED,
];

/// The parts of the world that a client uses.
pub struct Context<'a> {
    pub options: Options,
    pub round: u64,
    pub phase: Phase,
    pub model: &'a mut Model,
    pub network: &'a mut Network,
    pub dice: &'a mut Dice,
    pub record: &'a mut Record,
}

#[derive(Default)]
pub struct Client {
    pub id: ClientId,
    pub gateway: u8,
    connection: Option<u64>,
    request: u64,
    transaction: u64,
    /// The highest position in the replies.
    position: u64,
    pending: Option<Request>,
    /// The round in which it sends something next.
    next_round: u64,
    pub asleep_until: u64,
    pub operation: Operation,
}

#[derive(Default)]
pub struct Operation {
    /// Those without an answer.
    pub statements: VecDeque<Statement>,
    pub first_round: u64,
    /// What was committed when it began. It must not read before that.
    least_position: u64,
    /// `None` outside of a transaction.
    effects: Option<Effects>,
    /// Whether an earlier attempt may still commit.
    is_retry: bool,
    divides_by_zero: bool,
    timeout: Option<Timeout>,
    /// Whether only its ROLLBACK is left, after an error.
    has_failed: bool,
}

impl Client {
    pub fn new(id: ClientId) -> Self {
        Self { id, gateway: 1, ..Self::default() }
    }

    pub fn is_idle(&self) -> bool {
        self.operation.statements.is_empty()
    }

    pub fn begin(&mut self, statements: Vec<Statement>, context: &mut Context<'_>) {
        if chance(context.dice, 100_000) {
            self.leave(context);
            // Its record stays behind, until that expires.
            self.id += COUNT;
        }
        context.record.counts.unknown += 1;
        self.operation = Operation {
            statements: statements.into(),
            first_round: context.round,
            least_position: context.model.position(),
            ..Operation::default()
        };
    }

    /// To be called in each round.
    pub fn act(&mut self, context: &mut Context<'_>) {
        if context.round < self.asleep_until {
            return;
        }
        if self.pending.is_some() && context.phase == Phase::Faults && chance(context.dice, 15_000) {
            self.give_up(context);
        }
        let Some(&statement) = self.operation.statements.front().filter(|_| context.round >= self.next_round) else {
            return;
        };
        let request = self.pending.take().unwrap_or_else(|| {
            let body = if self.connection.is_some() { self.attempt(statement, context) } else { Body::Connect };
            self.next_request(body)
        });
        self.send(request.clone(), context);
        self.pending = Some(request);
        self.next_round = context.round + RESEND_ROUNDS;
    }

    fn attempt(&mut self, statement: Statement, context: &mut Context<'_>) -> Body {
        let operation = &mut self.operation;
        let (begun, retry) = (operation.effects.is_some(), operation.is_retry);
        if !begun && !retry {
            self.transaction = next_transaction(self.transaction, self.position);
        }
        let Self { id, gateway, transaction, .. } = *self;
        if let Some(intent) = operation.intent().filter(|_| !retry) {
            context.model.intend((id, transaction), intent);
        }
        operation.divides_by_zero = chance(context.dice, if retry { 300_000 } else { 20_000 });
        let params = statement.parameters(operation.divides_by_zero);
        context.record.show(Some(gateway), || {
            let values: Vec<String> = params.iter().map(|value| format!("{:.20}", value.to_string())).collect();
            let with = if values.is_empty() { String::new() } else { format!(" with ({})", values.join(", ")) };
            let again = if retry { " again" } else { "" };
            What::Request {
                client: id as u32,
                text: format!("sends{again}, in transaction {transaction}: {}{with}", statement.sql()),
            }
        });
        Body::Execute { sql: statement.sql().into(), params, transaction, begun, retry }
    }

    fn next_request(&mut self, body: Body) -> Request {
        self.request += 1;
        Request { client: self.id, connection: self.connection.unwrap_or(0), request: self.request, body }
    }

    fn send(&self, request: Request, context: &mut Context<'_>) {
        let packet = Packet { from: CLIENTS, to: self.gateway, content: Content::Request(request) };
        context.network.send(packet);
    }

    /// Stops waiting. It goes to another node, or its next operation replaces the request in the same session.
    pub fn give_up(&mut self, context: &mut Context<'_>) {
        if chance(context.dice, 200_000) && self.pending.take().is_some() {
            self.operation = Operation::default();
            self.next_round = 0;
        } else {
            self.leave(context);
        }
    }

    /// Chooses a gateway anew. Half of the old sessions are left to their timeout.
    pub fn leave(&mut self, context: &mut Context<'_>) {
        let was_sent = self.pending.take().is_some() && self.connection.is_some();
        if self.operation.intent().is_some() {
            self.operation.is_retry |= was_sent;
        } else if self.operation.effects.is_some() {
            count_outcome(&mut context.record.counts, false);
            self.operation = Operation::default();
        }
        if self.connection.is_some() && chance(context.dice, 500_000) {
            let request = self.next_request(Body::Disconnect);
            self.send(request, context);
        }
        self.connection = None;
        self.gateway = 1 + below(context.dice, context.options.nodes.into()) as u8;
        // A late retry meets an outcome that has expired, or a node that has got it with a snapshot.
        let is_late = self.operation.is_retry && context.phase == Phase::Faults && chance(context.dice, 100_000);
        self.next_round = if is_late { context.round + below(context.dice, 400) } else { 0 };
    }

    pub fn receive(&mut self, reply: &Reply, context: &mut Context<'_>) -> Result<(), Broken> {
        if self
            .pending
            .as_ref()
            .is_none_or(|pending| (pending.client, pending.request) != (reply.client, reply.request))
        {
            return Ok(());
        }
        let id = self.id;
        context.record.digest.event(1, &[context.round, id, self.request, self.position]);
        self.next_round = 0;
        match &reply.body {
            ReplyBody::Connected(connection) => self.connection = Some(*connection),
            ReplyBody::NotConnected => {
                let may_end = self.operation.effects.is_none() || self.has_met_faults(context);
                context
                    .model
                    .require(may_end, "lost-session", || format!("c{id} loses its session without a fault"))?;
                self.leave(context);
            }
            ReplyBody::Redirected(routes) => {
                self.position = self.position.max(routes.position);
                self.pending = None;
                if routes.must_leave {
                    self.leave(context);
                }
            }
            ReplyBody::Executed { output, snapshot, committed } => {
                context.record.show(Some(self.gateway), || {
                    let read = snapshot.map_or(String::new(), |position| format!(", read at {position}"));
                    let wrote = committed.map_or(String::new(), |position| format!(", committed at {position}"));
                    What::answer(id as u32, Outcome::Ok, format!("gets {:?}{read}{wrote}", integers(output)))
                });
                self.position = self.position.max(committed.or(*snapshot).unwrap_or(0));
                self.succeed(output, snapshot.unwrap_or(0), *committed, context)?;
            }
            ReplyBody::Failed(error) => {
                let is_in_doubt = error.state == SqlState::STATEMENT_COMPLETION_UNKNOWN;
                let outcome = if is_in_doubt { Outcome::Unknown } else { Outcome::Failed };
                context.record.show(Some(self.gateway), || What::answer(id as u32, outcome, format!("gets {error}")));
                self.fail(error, context)?;
            }
        }
        self.pending = None;
        Ok(())
    }

    fn succeed(
        &mut self,
        output: &Output,
        snapshot: u64,
        committed: Option<u64>,
        context: &mut Context<'_>,
    ) -> Result<(), Broken> {
        let id = (self.id, self.transaction);
        let operation = &mut self.operation;
        if let Some(intent) = operation.intent() {
            let has_effects = match intent {
                Intent::Write(write) => Change::of(write, output).is_some(),
                Intent::Transaction(effects) => effects.notifies || !effects.changes.is_empty(),
                Intent::Upkeep => false,
            };
            context
                .model
                .require(committed.is_some() || !has_effects, "no-commit", || in_words!("{id:?} has no commit"))?;
            context.model.settle(id, committed.map(|index| (index, output)))?;
        }
        if let Some(index) = committed {
            let time = context.model.states[index as usize].time;
            let possible = true_time(operation.first_round)..true_time(context.round + SKEW_ROUNDS);
            context.model.require(possible.contains(&time), "wrong-time", || {
                format!("entry {index} has the time {time}, outside of {possible:?}")
            })?;
        }
        let statement = operation.statements.pop_front().expect("the request was for a statement");
        match (statement, &mut operation.effects) {
            (Statement::Begin(_), effects) => *effects = Some(Effects::default()),
            (Statement::Commit | Statement::Rollback, effects) => *effects = None,
            (Statement::Notify, Some(effects)) => effects.notifies = true,
            (Statement::Write(write), Some(effects)) => effects.changes.extend(Change::of(write, output)),
            (Statement::Limit(timeout), _) => operation.timeout = Some(timeout),
            (Statement::NextValue { .. }, _) => context.model.take_sequence_values(output, 1)?,
            (Statement::NextValues { count }, _) => context.model.take_sequence_values(output, count)?,
            _ => operation.judge_read(statement, output, snapshot, context.model)?,
        }
        operation.is_retry = false;
        if operation.effects.is_some() {
            self.next_round = context.round + choose(context.dice, &[0, 0, 0, 0, 4, 24]);
        }
        let counts = &mut context.record.counts;
        if operation.statements.is_empty() {
            count_outcome(counts, !operation.has_failed);
        }
        counts.committed += u64::from(committed.is_some());
        counts.committed_under_fault += u64::from(committed.is_some() && context.phase == Phase::Faults);
        Ok(())
    }

    fn fail(&mut self, error: &sql::Error, context: &mut Context<'_>) -> Result<(), Broken> {
        let statement = self.operation.statements[0];
        if !self.expects(statement, error.state, context) {
            let message = in_words!("c{} has got an error that nothing explains: {error}, for {statement:?}", self.id);
            return Err(Broken::safety("errors", error.state.code(), message));
        }
        let is_known = error.state != SqlState::STATEMENT_COMPLETION_UNKNOWN;
        if is_known {
            context.model.settle((self.id, self.transaction), None)?;
        }
        if self.operation.effects.is_some() && statement != Statement::Commit {
            self.operation.statements = [Statement::Rollback].into();
            self.operation.has_failed = true;
        } else {
            if is_known {
                count_outcome(&mut context.record.counts, false);
            }
            self.operation = Operation::default();
        }
        Ok(())
    }

    fn expects(&self, statement: Statement, state: SqlState, context: &Context<'_>) -> bool {
        let model = &*context.model;
        let horizon = next_transaction(0, model.position().saturating_sub(context.options.outcome_retention));
        match (state, statement) {
            (SqlState::SERIALIZATION_FAILURE | SqlState::DEADLOCK_DETECTED, _) => true,
            (SqlState::QUERY_CANCELED, _) if self.operation.timeout == Some(Timeout::Statement) => true,
            (SqlState::LOCK_NOT_AVAILABLE, _) => self.operation.timeout == Some(Timeout::Lock),
            (SqlState::DIVISION_BY_ZERO, _) => self.operation.divides_by_zero,
            (SqlState::SNAPSHOT_TOO_OLD, Statement::ReadAtPosition(position)) => position < model.watermark(),
            (SqlState::SNAPSHOT_TOO_OLD, Statement::ReadAtTime(time)) => model.position_at(time) < model.watermark(),
            (SqlState::STATEMENT_COMPLETION_UNKNOWN, _) if self.transaction < horizon => true,
            _ => OF_FAULTS.contains(&state) && self.has_met_faults(context),
        }
    }

    fn has_met_faults(&self, context: &Context<'_>) -> bool {
        !context.phase.is_calm_since(self.operation.first_round)
    }
}

impl Operation {
    /// `None` unless the present statement can commit.
    fn intent(&self) -> Option<Intent> {
        match (self.statements.front()?, &self.effects) {
            (Statement::Write(write), None) => Some(Intent::Write(*write)),
            (Statement::Commit, Some(effects)) => Some(Intent::Transaction(effects.clone())),
            (Statement::Upkeep(_), _) => Some(Intent::Upkeep),
            _ => None,
        }
    }

    fn judge_read(
        &self,
        statement: Statement,
        output: &Output,
        snapshot: u64,
        model: &mut Model,
    ) -> Result<(), Broken> {
        let (position, possible) = match statement {
            Statement::Read => (snapshot, self.least_position..model.position() + 1),
            Statement::ReadAtPosition(position) => (snapshot, position..position + 1),
            // Only an entry with a later time makes the answer final.
            Statement::ReadAtTime(time) => (model.position_at(time), 0..model.position()),
            _ => return Ok(()),
        };
        model.require(possible.contains(&position), "wrong-snapshot", || {
            in_words!("{statement:?} reads at {position}, outside of {possible:?}")
        })?;
        let mut counters = model.states[position as usize].counters;
        for change in self.effects.iter().flat_map(|effects| &effects.changes) {
            counters[change.key] = change.after;
        }
        let expected: Vec<[i64; 2]> = (0..).zip(counters).filter(|(_, value)| *value > 0).map(Into::into).collect();
        let mut found = integers(output).as_chunks::<2>().0.to_vec();
        found.sort_unstable();
        model.require(found == expected, "wrong-rows", || {
            in_words!("position {position} has {expected:?}, not {found:?}")
        })
    }
}
