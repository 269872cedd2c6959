//! A client of the database. It finds a gateway, retries statements, and says so if it does not know an outcome.
//!
//! If the answer to a statement is lost, the client sends the statement to the next gateway with the same transaction
//! number. The database applies each number only once. After too many attempts, the client gives up. The outcome is
//! then *unknown* if the statement could have taken effect. It has *failed* if that is impossible, as for a read, or a
//! statement in a transaction that has not reached COMMIT.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use engine::node::protocol::{Body, ClientId, ReplyBody, Request, Routes, next_transaction};
use engine::sql::types::Value;
use engine::sql::{self, Kind, Limits, Output, ParsedStatements, SqlState};
use scenarios::{Client, Executed, Failure};

use super::{Packet, earlier};
use crate::hardware::network::Address;
use crate::universe::{Universe, now_ns};

pub struct SimClient {
    universe: Rc<Universe>,
    state: State,
}

/// What a client knows. It outlives the client, which can so come back after it was stopped.
#[derive(Default)]
pub(super) struct State {
    id: u32,
    /// The node that the client talks to.
    gateway: u8,
    /// The voters that the client was told of and has not tried yet.
    candidates: Vec<u8>,
    /// Without candidates, the client tries all nodes in turn, because routes can be out of date. This is the last of them.
    in_turn: u8,
    /// The highest log index in the replies.
    position: u64,
    /// `None` if the client is not connected to its gateway.
    connection: Option<u64>,
    /// The number of the last request.
    request: u64,
    /// The number of the present transaction, or of the last one.
    transaction: u64,
    /// Whether an explicit transaction is open.
    begun: bool,
    /// A statement without a definite answer, with its parameters.
    open: Option<(Arc<str>, Vec<Value>)>,
    /// The nodes that were ever asked for a connection.
    asked: BTreeSet<u8>,
}

impl State {
    /// The statement that the client was stopped in, if it was.
    pub fn unfinished(&self) -> Option<String> {
        self.open.as_ref().map(|(sql, _)| format!("client {} waits for the answer to {sql}", self.id))
    }
}

impl Drop for SimClient {
    fn drop(&mut self) {
        self.universe.system.former.borrow_mut().push(std::mem::take(&mut self.state));
    }
}

/// The result of one request.
enum Answer {
    Executed(Executed),
    Failed(sql::Error),
    /// The gateway does not know the connection. An earlier copy of the request may have taken effect.
    NotConnected,
    /// The request had no effect.
    Redirected {
        must_leave: bool,
    },
    /// No answer came in time.
    Lost,
}

/// The kind of a statement, as far as it matters to the client.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sort {
    Begin,
    Commit,
    Rollback,
    Read,
    Write,
}

impl Sort {
    pub(super) fn of(parsed: &ParsedStatements, sql: &Arc<str>) -> Self {
        // Text that is no statement has no effect, like a read. The gateway answers it with an error.
        parsed.parse(sql, Limits::default()).map_or(Self::Read, |statement| match statement.kind() {
            Kind::Begin { .. } => Self::Begin,
            Kind::Commit => Self::Commit,
            Kind::Rollback => Self::Rollback,
            _ if statement.is_read_only() => Self::Read,
            _ => Self::Write,
        })
    }
}

impl SimClient {
    /// Clients begin with different gateways, depending on their ids.
    pub fn new(universe: Rc<Universe>, id: u32) -> Self {
        let gateway = (id % u32::from(universe.scenario.nodes)) as u8 + 1;
        let transaction = if universe.scenario.engine.earlier_files { earlier::LAST_TRANSACTION } else { 0 };
        Self { universe, state: State { id, gateway, in_turn: gateway, transaction, ..State::default() } }
    }

    /// All clients that are gone come back.
    pub fn all_again(universe: &Rc<Universe>) -> Vec<Self> {
        let former = universe.system.former.take();
        former.into_iter().map(|state| Self { universe: Rc::clone(universe), state }).collect()
    }

    /// Repeats the statement that the client was stopped in, until there is a definite answer.
    pub async fn finish(&mut self) {
        while let Some((sql, params)) = self.state.open.clone() {
            // The statement may have been sent before.
            if self.ask_around(&sql, &params, &mut true).await.is_some() {
                self.state.open = None;
            }
        }
    }

    /// Ends the connections to all nodes that still run.
    pub async fn leave(&mut self) {
        for node in self.state.asked.clone() {
            if !self.universe.remains(node) {
                continue;
            }
            // The client may have lost its connection, or the answer that had its number. A new one replaces it.
            (self.state.gateway, self.state.connection) = (node, None);
            if let Some(connection) = self.connect().await {
                self.send(connection, Body::Disconnect);
                self.state.connection = None;
            }
        }
    }

    fn next_gateway(&mut self) {
        // Like the end of a TCP connection, this frees the locks of the session if it arrives.
        if let Some(connection) = self.state.connection.take().filter(|_| self.universe.scenario.engine.locks) {
            self.send(connection, Body::Disconnect);
        }
        let state = &mut self.state;
        state.gateway = state.candidates.pop().unwrap_or_else(|| {
            state.in_turn = state.in_turn % self.universe.scenario.nodes + 1;
            state.in_turn
        });
    }

    fn note(&mut self, routes: &Routes) {
        let state = &mut self.state;
        state.position = state.position.max(routes.position);
        // Nodes that are out of date could send the client to each other for ever.
        if state.gateway == state.in_turn {
            state.candidates = routes.voters.iter().copied().filter(|&id| id != state.gateway).collect();
            let turn = state.id as usize % state.candidates.len().max(1);
            state.candidates.rotate_left(turn);
        }
    }

    fn next_transaction(&mut self) {
        // Small numbers are easier to read.
        let position = self.universe.scenario.engine.outcome_retention.map_or(0, |_| self.state.position);
        self.state.transaction = next_transaction(self.state.transaction, position);
    }

    /// Sends a request to the present gateway.
    fn send(&mut self, connection: u64, body: Body) {
        self.state.request += 1;
        let request = Request { client: ClientId::from(self.state.id), connection, request: self.state.request, body };
        self.universe.send(Address::Client(self.state.id), Address::Node(self.state.gateway), Packet::Request(request));
    }

    /// Sends a request and waits for the answer. Returns `None` after the client's timeout.
    async fn ask(&mut self, connection: u64, body: Body) -> Option<ReplyBody> {
        let timeout_ms = match body {
            Body::Execute { .. } => self.universe.answer_timeout_ms(self.state.id),
            _ => self.universe.scenario.client_timeout_ms,
        };
        self.send(connection, body);
        let deadline = now_ns() + u64::from(timeout_ms) * 1_000_000;
        // A reply to an earlier request can arrive late.
        let answers = |packet| match packet {
            Packet::Reply(reply) if reply.request == self.state.request => Some(reply.body.clone()),
            _ => None,
        };
        let reply = self.universe.wait_for(self.state.id, deadline, answers).await?;
        match &reply {
            ReplyBody::Redirected(routes) => self.note(routes),
            ReplyBody::Executed { snapshot, committed, .. } => {
                self.state.position = self.state.position.max(committed.or(*snapshot).unwrap_or(0));
            }
            _ => {}
        }
        Some(reply)
    }

    /// Connects to the present gateway, if that is necessary.
    async fn connect(&mut self) -> Option<u64> {
        if self.state.connection.is_none() {
            self.state.asked.insert(self.state.gateway);
            if let Some(ReplyBody::Connected(connection)) = self.ask(0, Body::Connect).await {
                self.state.connection = Some(connection);
            }
        }
        self.state.connection
    }

    /// Sends a statement once.
    async fn attempt(&mut self, connection: u64, sql: &Arc<str>, params: &[Value], retry: bool) -> Answer {
        let body = Body::Execute {
            sql: Arc::clone(sql),
            params: params.to_vec(),
            transaction: self.state.transaction,
            begun: self.state.begun,
            retry,
        };
        match self.ask(connection, body).await {
            Some(ReplyBody::Executed { output, snapshot, committed }) => {
                Answer::Executed(Executed { output, snapshot, committed })
            }
            Some(ReplyBody::Failed(error)) => Answer::Failed(error),
            Some(ReplyBody::NotConnected) => {
                self.state.connection = None;
                Answer::NotConnected
            }
            Some(ReplyBody::Redirected(routes)) => Answer::Redirected { must_leave: routes.must_leave },
            Some(ReplyBody::Connected(_)) | None => {
                self.universe.note_timeout(self.state.id);
                Answer::Lost
            }
        }
    }

    /// Executes a statement, or gives up if no gateway has a definite answer.
    async fn persist(&mut self, sql: &Arc<str>, params: &[Value], sort: Sort) -> Result<Executed, Failure> {
        // Until the statement was sent once, it certainly had no effect.
        let mut sent = false;
        // Kept until there is a result, because the client can be stopped at any time.
        self.state.open = Some((Arc::clone(sql), params.to_vec()));
        let began_under_faults = !self.universe.have_faults_ended();
        let mut answer = self.ask_around(sql, params, &mut sent).await;
        // A statement that is open when the faults end must get an answer. The run fails if it is still open in the end.
        while answer.is_none() && began_under_faults && self.universe.have_faults_ended() {
            answer = self.ask_around(sql, params, &mut sent).await;
        }
        self.state.open = None;
        match answer {
            Some(result) => result,
            None if sent && matches!(sort, Sort::Commit | Sort::Write) => {
                Err(Failure::Unknown { reason: "no gateway answered".into() })
            }
            None => Err(Failure::Failed(unreachable_gateway())),
        }
    }

    /// Sends a statement to one gateway after the other, until there is a definite answer. Returns `None` after the
    /// last try. `sent` says whether the statement was sent before, and may have taken effect.
    async fn ask_around(
        &mut self,
        sql: &Arc<str>,
        params: &[Value],
        sent: &mut bool,
    ) -> Option<Result<Executed, Failure>> {
        for _ in 0..=self.universe.scenario.patience {
            let Some(connection) = self.connect().await else {
                self.next_gateway();
                continue;
            };
            let mut answer = self.attempt(connection, sql, params, *sent).await;
            while let Answer::Redirected { must_leave: false } = answer {
                assert!(!*sent || self.state.begun, "of all retries, only BEGIN can take another number");
                self.next_transaction();
                answer = self.attempt(connection, sql, params, false).await;
            }
            *sent |= !matches!(answer, Answer::Redirected { .. });
            match answer {
                Answer::Executed(executed) => return Some(Ok(executed)),
                Answer::Failed(error) if error.state == SqlState::STATEMENT_COMPLETION_UNKNOWN => {
                    return Some(Err(Failure::Unknown { reason: error.to_string() }));
                }
                Answer::Failed(error) => return Some(Err(Failure::Failed(error))),
                Answer::Redirected { .. } | Answer::NotConnected | Answer::Lost => self.next_gateway(),
            }
        }
        None
    }
}

/// The time of the newest commit that a node has applied.
pub(super) fn commit_time(universe: &Universe) -> Option<u64> {
    universe
        .stamps
        .borrow()
        .last()
        .map(|stamp| universe.era_at(stamp.position).clock_time(stamp.time))
        .filter(|time| *time > 0)
}

fn unreachable_gateway() -> sql::Error {
    sql::Error::new(SqlState::CONNECTION_FAILURE, "no gateway answered")
}

impl Client for SimClient {
    fn id(&self) -> u64 {
        u64::from(self.state.id)
    }

    fn now(&self) -> u64 {
        now_ns()
    }

    fn commit_time(&self) -> Option<u64> {
        commit_time(&self.universe)
    }

    async fn execute(&mut self, sql: &str, params: &[Value]) -> Result<Executed, Failure> {
        let (sql, sort) = self.universe.system.intern(sql);
        if !self.state.begun {
            // A statement outside of an explicit transaction is a transaction of its own.
            self.next_transaction();
            if sort == Sort::Begin {
                self.state.begun = true;
                let result = self.persist(&sql, params, sort).await;
                self.state.begun = result.is_ok();
                return result;
            }
            return self.persist(&sql, params, sort).await;
        }
        match (sort, self.state.connection) {
            // A COMMIT can go to any gateway. One that does not have the transaction finds out whether it has
            // committed.
            (Sort::Commit, _) => {
                let result = self.persist(&sql, params, sort).await;
                self.state.begun = false;
                result
            }
            (Sort::Rollback, connection) => {
                if let Some(connection) = connection
                    && let Answer::Lost | Answer::NotConnected = self.attempt(connection, &sql, params, false).await
                {
                    self.next_gateway();
                }
                // Also without an answer, the transaction is rolled back, because nothing can commit it any more.
                self.state.begun = false;
                Ok(Executed { output: Output::Rollback, snapshot: None, committed: None })
            }
            // The transaction's state is on this gateway only, so another one could not continue it.
            (_, Some(connection)) => match self.attempt(connection, &sql, params, false).await {
                Answer::Executed(executed) => Ok(executed),
                Answer::Failed(error) => Err(Failure::Failed(error)),
                Answer::Redirected { .. } => {
                    unreachable!("a gateway has redirected a statement of an open transaction")
                }
                Answer::NotConnected | Answer::Lost => {
                    self.next_gateway();
                    Err(Failure::Failed(unreachable_gateway()))
                }
            },
            (_, None) => Err(Failure::Failed(unreachable_gateway())),
        }
    }

    async fn sleep(&mut self, duration_us: u64) {
        self.universe.pause_client(duration_us).await;
    }
}
