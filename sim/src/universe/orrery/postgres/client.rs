//! A driver for PostgreSQL with bad habits, as a [`Client`] of the workloads.
//!
//! It has no numbers for its transactions, so it cannot ask whether a commit has happened. It repeats a statement only if that
//! can have had no effect: a read, a cancelled write, or a write whose last byte it has never sent. If the session has committed
//! such a write all the same, the checkers see it twice.

use std::num::NonZeroU32;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use engine::probe;
use engine::sql::types::Value;
use engine::sql::{Error, Field, Kind, Limits, Output, SqlState};
use engine_postgres::driver::Reply;
use engine_postgres::message::{CancelKey, Greeting, Status};
use scenarios::{Client, Executed, Failure, Protocol, Style};

use super::super::Sort;
use super::batch::{Batch, End, Prepared, Statement};
use super::socket::{Dialer, Silence, Slowness, Socket};
use crate::hardware::draw::{Dice, below, chance};
use crate::universe::{Universe, now_ns};

/// Tells the dice of these clients from others of the same seed.
const DICE: u64 = u64::from_be_bytes(*b"postgres");

/// The longest pause between two pieces of a batch, or before a cancellation.
const MAX_PAUSE_NS: u64 = 5_000_000;

pub struct PostgresClient {
    universe: Rc<Universe>,
    id: u32,
    habits: Protocol,
    dice: Dice,
    dialer: Dialer,
    /// The node of the next connection.
    gateway: u8,
    session: Option<Session>,
    transaction: Transaction,
    /// Whether the statement must reach the node as a transaction of its own: in the plain style, and in one piece.
    is_plain: bool,
}

struct Session {
    socket: Socket,
    key: CancelKey,
    prepared: Prepared,
    /// Whether the client has set a timeout, or has ever asked to cancel. The request can hit any later statement.
    may_be_cancelled: bool,
}

/// The transaction that the workload has begun.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Transaction {
    None,
    /// BEGIN has opened it.
    Block,
    /// It lasts until the next Sync.
    Pipeline,
    /// It was rolled back, and the workload has yet to end it.
    Lost,
}

/// Why a batch has no answer.
enum Trouble {
    /// The connection is gone, and the batch has certainly committed nothing.
    NoEffect,
    /// The client has seen to it that the batch commits nothing, unless the session has a bug.
    Undone,
    /// The connection is gone, and the server may have got the whole batch.
    InDoubt,
    /// No correct server does this.
    Violation(String),
}

impl Trouble {
    fn in_doubt(self) -> Self {
        if let Self::NoEffect | Self::Undone = self { Self::InDoubt } else { self }
    }
}

impl Drop for PostgresClient {
    fn drop(&mut self) {
        self.universe.system.dialers.borrow_mut().push(std::mem::take(&mut self.dialer));
    }
}

impl PostgresClient {
    /// Clients begin with different gateways, depending on their ids.
    pub fn new(universe: Rc<Universe>, id: u32, mut habits: Protocol) -> Self {
        // The faults are over by then. And the final read is one transaction with a statement for each table, which would
        // hardly ever reach its end.
        if id == crate::universe::FINAL_CLIENT {
            (habits.cancel_ppm, habits.disconnect_ppm) = (0, 0);
        }
        Self {
            id,
            habits,
            dice: Dice::of([universe.scenario.seed, DICE, id.into(), 0]),
            dialer: Dialer::new(id),
            gateway: (id % u32::from(universe.scenario.nodes)) as u8 + 1,
            session: None,
            transaction: Transaction::None,
            is_plain: false,
            universe,
        }
    }

    fn draw_style(&mut self) -> Option<Style> {
        let styles = &self.habits.styles;
        styles.iter().copied().nth(below(&mut self.dice, styles.len() as u64 + 1) as usize).filter(|_| !self.is_plain)
    }

    /// Opens a session, unless the client has one.
    async fn connect(&mut self) -> Result<(), Trouble> {
        if let Some(session) = &mut self.session {
            if !session.socket.has_ended().await {
                return Ok(());
            }
            self.hang_up();
        }
        // The workloads are written for snapshot isolation, and some for a database without locks.
        let locks = if self.universe.scenario.engine.locks { "on" } else { "off" };
        // The simulator's own clients set up and read everything, however long that takes.
        let is_in_scenario = self.universe.scenario.clients.iter().any(|client| client.id == self.id);
        let timeout_ms = self.habits.timeout_ms.filter(|_| is_in_scenario).map_or(0, NonZeroU32::get);
        let options = format!(
            "-c default_transaction_isolation=snapshot -c implicit_locks={locks} -c statement_timeout={timeout_ms}"
        );
        // Beside the tables of a scenario file, the simulator's own ones have their schema.
        let schema = if self.universe.scenario.application().is_some() { " -c search_path=sim" } else { "" };
        let settings = [("user".to_owned(), "orrery".to_owned()), ("options".to_owned(), options + schema)].into();
        let mut socket = self.dialer.dial(&self.universe, self.gateway);
        socket.write(&greeting(&Greeting::Startup { minor: 0, settings }));
        match read(&mut socket, End::ReadyForQuery, u64::MAX).await {
            Ok(Reply { key: Some(key), status: Some(Status::Idle), .. }) => {
                self.session =
                    Some(Session { socket, key, prepared: Prepared::default(), may_be_cancelled: timeout_ms > 0 });
                Ok(())
            }
            Ok(Reply { is_fatal: true, .. }) | Err(Trouble::NoEffect | Trouble::InDoubt) => {
                socket.abort();
                self.next_gateway();
                Err(Trouble::NoEffect)
            }
            Ok(_) => Err(Trouble::Violation("a new session has no key, or is not idle".to_owned())),
            Err(violation) => Err(violation),
        }
    }

    fn next_gateway(&mut self) {
        self.gateway = self.gateway % self.universe.scenario.nodes + 1;
    }

    /// Leaves the session, which rolls its transaction back.
    fn hang_up(&mut self) {
        if let Some(session) = self.session.take() {
            session.socket.abort();
        }
        if self.transaction != Transaction::None {
            self.transaction = Transaction::Lost;
        }
    }

    /// Sends a batch and reads its answer, with the mishaps that the dice choose.
    async fn exchange(&mut self, (bytes, end): (Bytes, End)) -> Result<Reply, Trouble> {
        let mut session = self.session.take().ok_or(Trouble::NoEffect)?;
        let (habits, dice) = (&self.habits, &mut self.dice);
        let longest_pause_ns = u64::from(self.universe.scenario.client_timeout_ms) * 1_000_000 / 32;
        let slowness = chance(dice, habits.slow_ppm)
            .then(|| Slowness { bytes: 1 + below(dice, 32), pause_ns: below(dice, longest_pause_ns) });
        session.socket.begin_statement(slowness);
        let leaves = chance(dice, habits.disconnect_ppm);
        if leaves && below(dice, 2) == 0 {
            probe!("a client left in the middle of its messages");
            // Most mistakes are about the last message, so half of the cuts are in its last bytes.
            let reach = if below(dice, 2) == 0 { bytes.len().min(5) } else { bytes.len() };
            session.socket.close(&bytes[..bytes.len() - 1 - below(dice, reach as u64) as usize]);
            self.hang_up();
            return Err(Trouble::Undone);
        }
        let mut rest = &bytes[..];
        while !self.is_plain && rest.len() > 1 && chance(dice, habits.split_ppm.min(750_000)) {
            let (piece, later) = rest.split_at(1 + below(dice, rest.len() as u64 - 1) as usize);
            session.socket.write(piece);
            session.socket.pause(below(dice, MAX_PAUSE_NS)).await;
            rest = later;
        }
        session.socket.write(rest);
        if chance(dice, habits.cancel_ppm) {
            session.socket.pause(below(dice, MAX_PAUSE_NS) >> below(dice, 8)).await;
            self.dialer.dial(&self.universe, session.socket.node).close(&greeting(&Greeting::Cancel(session.key)));
            session.may_be_cancelled = true;
        }
        let limit = if leaves { session.socket.received() + below(dice, 64) } else { u64::MAX };
        let answer = read(&mut session.socket, end, limit).await;
        if answer.as_ref().is_ok_and(|answer| answer.error.is_some()) {
            session.prepared.forget_last();
        }
        self.session = Some(session);
        let trouble = match answer {
            Ok(Reply { error: Some(error), is_fatal: true, .. }) => match error.state {
                SqlState::CANNOT_CONNECT_NOW => Trouble::NoEffect,
                SqlState::CONNECTION_FAILURE => Trouble::InDoubt,
                _ => Trouble::Violation(format!("the connection ends with the error {error}")),
            },
            // A change of the schema has outdated a prepared statement. Like most drivers, this one starts over.
            Ok(Reply { error: Some(error), .. }) if error.field(Field::Routine) == Some("RevalidateCachedQuery") => {
                Trouble::NoEffect
            }
            Ok(answer) => return Ok(answer),
            Err(trouble) => trouble,
        };
        self.hang_up();
        self.next_gateway();
        Err(trouble)
    }

    /// Sends a statement in a style of its own. With `fails`, an error follows it in its implicit transaction.
    async fn send(&mut self, statement: &Statement<'_>, fails: bool) -> Result<Reply, Trouble> {
        let is_pipelined = self.transaction == Transaction::Pipeline;
        // A Query would commit the pipeline.
        let style = self.draw_style().filter(|&style| !is_pipelined || style == Style::Named);
        let session = self.session.as_mut().ok_or(Trouble::NoEffect)?;
        let mut batch = Batch::new(&mut self.dice);
        batch.add(statement, style, self.transaction == Transaction::Block, &mut session.prepared);
        if fails {
            batch.add_error();
        }
        let batch = if is_pipelined { batch.flush() } else { batch.sync() };
        self.exchange(batch).await
    }

    /// Ends a pipeline.
    async fn sync(&mut self) -> Result<Reply, Trouble> {
        let batch = Batch::new(&mut self.dice).sync();
        self.exchange(batch).await
    }

    /// Runs BEGIN, or a statement that is a transaction of its own. Tries again while that is safe.
    async fn outside(&mut self, statement: &Statement<'_>, kind: &Kind) -> Result<Executed, Failure> {
        for _ in 0..=self.universe.scenario.patience {
            match self.attempt(statement, kind).await {
                Ok(Err(error)) if self.is_own_cancellation(&error) => probe!("a client repeats what it has cancelled"),
                // The node runs a single statement again after a conflict, but not one of an implicit transaction.
                Ok(Err(error)) if is_conflict(&error) && !self.is_plain => self.is_plain = true,
                Ok(result) => return result.map_err(Failure::Failed),
                Err(Trouble::InDoubt) if !statement.writes => {}
                // A second write of the same value would hide a first one that has committed by mistake.
                Err(Trouble::Undone) if statement.writes && below(&mut self.dice, 2) == 0 => break,
                Err(Trouble::NoEffect | Trouble::Undone) => {}
                Err(trouble) => return Err(trouble.into()),
            }
        }
        // The workload relies on a session's end if it gets no answer, for example to release an advisory lock.
        self.hang_up();
        Err(Trouble::NoEffect.into())
    }

    fn is_own_cancellation(&self, error: &Error) -> bool {
        error.state == SqlState::QUERY_CANCELED && self.session.as_ref().is_some_and(|it| it.may_be_cancelled)
    }

    async fn attempt(&mut self, statement: &Statement<'_>, kind: &Kind) -> Result<Result<Executed, Error>, Trouble> {
        self.transaction = Transaction::None;
        self.connect().await?;
        if let Kind::Begin { as_of, .. } = kind {
            let modes = statement.sql.strip_prefix("BEGIN").filter(|_| as_of.is_none());
            let result = match modes.filter(|_| self.habits.styles.contains(&Style::Pipeline)) {
                Some(modes) if below(&mut self.dice, 2) == 0 => self.begin_pipeline(modes).await,
                _ => self.begin_block(statement).await,
            };
            if !matches!(result, Ok(Ok(_))) {
                self.transaction = Transaction::None;
            }
            return result;
        }
        if statement.writes && chance(&mut self.dice, self.habits.error_ppm) {
            self.rehearse(statement).await?;
            if below(&mut self.dice, 4) == 0 {
                return Err(Trouble::Undone);
            }
        }
        let answer = self.send(statement, false).await?;
        self.result(answer, Status::Idle)
    }

    /// Sends a write with an error behind it.
    async fn rehearse(&mut self, statement: &Statement<'_>) -> Result<(), Trouble> {
        match self.send(statement, true).await {
            Ok(answer) if answer.error.is_none() => Err(Trouble::Violation("a planned error has not come".to_owned())),
            Ok(answer) => self.result(answer, Status::Idle).map(|_| probe!("an error undid an implicit transaction")),
            Err(Trouble::InDoubt) => Err(Trouble::NoEffect),
            Err(trouble) => Err(trouble),
        }
    }

    async fn begin_block(&mut self, statement: &Statement<'_>) -> Result<Result<Executed, Error>, Trouble> {
        let answer = self.send(statement, false).await?;
        self.transaction = Transaction::Block;
        let status = if answer.error.is_some() { Status::Idle } else { Status::Open };
        self.result(answer, status)
    }

    async fn begin_pipeline(&mut self, modes: &str) -> Result<Result<Executed, Error>, Trouble> {
        self.transaction = Transaction::Pipeline;
        let sql = format!("SET TRANSACTION{}", if modes.is_empty() { " READ WRITE" } else { modes });
        let result = self.in_pipeline(&Statement { sql: &sql, params: &[], writes: false }).await?;
        Ok(result.map(|executed| Executed { output: Output::Begin, ..executed }))
    }

    async fn in_pipeline(&mut self, statement: &Statement<'_>) -> Result<Result<Executed, Error>, Trouble> {
        let mut answer = self.send(statement, false).await?;
        if answer.error.is_some() {
            self.transaction = Transaction::Lost;
            answer.status = self.sync().await?.status;
        }
        self.result(answer, Status::Idle)
    }

    /// Runs a statement of an open transaction, other than its last one.
    async fn inside(&mut self, statement: &Statement<'_>, kind: &Kind) -> Result<Result<Executed, Error>, Trouble> {
        if self.transaction == Transaction::Pipeline {
            if matches!(kind, Kind::Query | Kind::Set(_) | Kind::SetTransaction { .. }) {
                return self.in_pipeline(statement).await;
            }
            // Savepoints need a block, which takes the implicit transaction over.
            if let Err(error) = self.in_pipeline(&Statement { sql: "BEGIN", params: &[], writes: false }).await? {
                return Ok(Err(error));
            }
            self.transaction = Transaction::Block;
        }
        let answer = self.send(statement, false).await?;
        let status = if answer.error.is_some() { Status::Failed } else { Status::Open };
        self.result(answer, status)
    }

    /// Runs COMMIT or ROLLBACK.
    async fn end(&mut self, statement: &Statement<'_>, kind: &Kind) -> Result<Result<Executed, Error>, Trouble> {
        let transaction = std::mem::replace(&mut self.transaction, Transaction::None);
        let answer = match (transaction, kind) {
            (Transaction::Lost, _) => return Err(Trouble::NoEffect),
            (Transaction::Pipeline, Kind::Commit) => {
                probe!("a Sync committed a pipeline");
                self.sync().await?.committed()
            }
            // Execute commits, so a cut in the Sync behind it comes too late.
            _ => self.send(statement, false).await.map_err(Trouble::in_doubt)?,
        };
        // An error can come before the statement has begun, and leave the transaction open.
        if let (Some(error), Some(Status::Failed)) = (&answer.error, answer.status) {
            self.hang_up();
            return Ok(Err(error.clone()));
        }
        self.result(answer, Status::Idle)
    }

    /// What a whole answer says. If it has the state of the transaction, that must be `expected`.
    fn result(&self, mut answer: Reply, expected: Status) -> Result<Result<Executed, Error>, Trouble> {
        if let Some(status) = answer.status.filter(|&status| status != expected) {
            return Err(Trouble::Violation(format!("the transaction is {status:?}, and not {expected:?}")));
        }
        if let Some(error) = answer.error.take() {
            return Ok(Err(error));
        }
        let output = answer.into_output().ok_or_else(|| Trouble::Violation("no statement is complete".to_owned()))?;
        let positions = self.session.as_ref().expect("a session has answered").socket.positions;
        Ok(Ok(Executed { output, snapshot: positions.snapshot, committed: positions.committed }))
    }
}

fn is_conflict(error: &Error) -> bool {
    matches!(error.state, SqlState::SERIALIZATION_FAILURE | SqlState::DEADLOCK_DETECTED)
}

fn greeting(message: &Greeting) -> BytesMut {
    let mut bytes = BytesMut::new();
    message.encode(&mut bytes);
    bytes
}

/// Reads an answer. Gives up once the socket has received `limit` bytes.
async fn read(socket: &mut Socket, end: End, limit: u64) -> Result<Reply, Trouble> {
    let mut answer = Reply::default();
    let is_flushed =
        |answer: &Reply| matches!(end, End::Flushed(count) if answer.completions == count || answer.error.is_some());
    while !answer.is_whole() && !is_flushed(&answer) {
        if socket.received() >= limit {
            return Err(Trouble::InDoubt);
        }
        match socket.read().await {
            Ok(message) => answer.take(message).map_err(Trouble::Violation)?,
            Err(Silence::Lost) => return Err(Trouble::InDoubt),
            Err(Silence::Malformed(error)) => return Err(Trouble::Violation(error.to_string())),
        }
    }
    Ok(answer)
}

impl From<Trouble> for Failure {
    fn from(trouble: Trouble) -> Self {
        match trouble {
            Trouble::NoEffect | Trouble::Undone => {
                Self::Failed(Error::new(SqlState::CONNECTION_FAILURE, "the session is lost"))
            }
            Trouble::InDoubt => Self::Unknown { reason: "the connection has ended without an answer".into() },
            // No workload accepts this error.
            Trouble::Violation(what) => {
                Self::Failed(Error::new(SqlState::INTERNAL_ERROR, format!("the server breaks the protocol: {what}")))
            }
        }
    }
}

impl Client for PostgresClient {
    fn id(&self) -> u64 {
        self.id.into()
    }

    fn first_value(&self) -> i64 {
        // All values must fit an INTEGER of 32 bits. The simulator's own clients, with ids up to 9999, write only a few.
        match i64::from(self.id) {
            id @ ..=20 => id * 100_000_000,
            id => 2_100_000_000 + id % 10 * 1_000_000,
        }
    }

    fn now(&self) -> u64 {
        now_ns()
    }

    fn commit_time(&self) -> Option<u64> {
        super::super::client::commit_time(&self.universe)
    }

    async fn execute(&mut self, sql: &str, params: &[Value]) -> Result<Executed, Failure> {
        let (text, sort) = self.universe.system.intern(sql);
        let parsed = self.universe.system.parsed.parse(&text, Limits::default());
        let kind = parsed.map_or(Kind::Query, |statement| statement.kind());
        let statement = Statement { sql, params, writes: sort == Sort::Write && kind == Kind::Query };
        self.is_plain = false;
        let result = match (self.transaction, &kind) {
            (Transaction::None, _) => self.outside(&statement, &kind).await,
            (_, Kind::Commit) => self.end(&statement, &kind).await?.map_err(Failure::Failed),
            // Also without an answer, the transaction is rolled back, because its session has ended.
            (_, Kind::Rollback) => match self.end(&statement, &kind).await {
                Err(violation @ Trouble::Violation(_)) => Err(violation.into()),
                _ => Ok(Executed { output: Output::Rollback, snapshot: None, committed: None }),
            },
            (Transaction::Lost, _) => Err(Trouble::NoEffect.into()),
            _ => match self.inside(&statement, &kind).await {
                // Nothing has committed the transaction.
                Err(Trouble::InDoubt) => Err(Trouble::NoEffect.into()),
                result => result?.map_err(Failure::Failed),
            },
        };
        match result {
            Err(Failure::Failed(error)) if error.state == SqlState::STATEMENT_COMPLETION_UNKNOWN => {
                Err(Failure::Unknown { reason: error.to_string() })
            }
            // The workload has not asked for the cancellation, and takes it like any other loss of its transaction.
            Err(Failure::Failed(error)) if self.is_own_cancellation(&error) => {
                self.hang_up();
                Err(Trouble::NoEffect.into())
            }
            result => result,
        }
    }

    async fn sleep(&mut self, duration_us: u64) {
        self.universe.pause_client(duration_us).await;
    }
}
