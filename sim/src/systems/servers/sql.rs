//! A client of PostgreSQL's protocol that sends one statement at a time.

use std::fmt;
use std::time::Duration;

use bytes::BytesMut;
use engine::sql::{Error, SqlState};
use engine_postgres::driver::{Reply, TextResult, encode, startup};
use engine_postgres::message::{Backend, Frontend};
use server::hosting::Socket;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::machines::{Machine, World};

/// A client gives up on a request after so long. That is longer than a node waits for a leader.
const PATIENCE: Duration = Duration::from_secs(8);

pub struct Connection<'w> {
    world: &'w World,
    socket: Socket,
    input: BytesMut,
    /// The payloads of the notifications so far.
    pub notifications: Vec<String>,
}

/// Why a statement has no result.
#[derive(Debug)]
pub enum Failure {
    /// The connection goes on, unless the error is fatal.
    Error { state: SqlState, message: String, is_fatal: bool },
    /// The connection has ended without an error, or the client has given up.
    Lost,
}

impl Failure {
    pub fn state(&self) -> Option<SqlState> {
        if let Self::Error { state, .. } = self { Some(*state) } else { None }
    }

    /// Whether a commit that has ended so may have taken effect.
    pub fn is_in_doubt(&self) -> bool {
        let in_doubt = [SqlState::STATEMENT_COMPLETION_UNKNOWN, SqlState::CONNECTION_FAILURE, SqlState::ADMIN_SHUTDOWN];
        self.state().is_none_or(|state| in_doubt.contains(&state))
    }

    pub fn ends_connection(&self) -> bool {
        !matches!(self, Self::Error { is_fatal: false, .. })
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Error { state, message, .. } => write!(f, "{state} {message}"),
            Self::Lost => f.write_str("no answer"),
        }
    }
}

impl<'w> Connection<'w> {
    pub async fn open(world: &'w World, machine: &Machine) -> Result<Self, Failure> {
        let connect = world.runtime.connect(&machine.sql_address().to_string());
        let socket = world.runtime.timeout(PATIENCE, connect).await.and_then(Result::ok).ok_or(Failure::Lost)?;
        let mut connection = Self { world, socket, input: BytesMut::new(), notifications: Vec::new() };
        connection.exchange(&startup(&[("user", "orrery")])).await.map(|_| connection)
    }

    /// Returns the first value of each row.
    pub async fn query(&mut self, sql: &str) -> Result<Vec<String>, Failure> {
        self.exchange(&encode(&[Frontend::Query(sql.to_owned().into())])).await
    }

    async fn exchange(&mut self, message: &[u8]) -> Result<Vec<String>, Failure> {
        let runtime = &self.world.runtime;
        let exchange = async {
            self.socket.write_all(message).await.and(self.socket.flush().await).map_err(|_| Failure::Lost)?;
            self.answer().await
        };
        runtime.timeout(PATIENCE, exchange).await.unwrap_or(Err(Failure::Lost))
    }

    async fn answer(&mut self) -> Result<Vec<String>, Failure> {
        let mut reply = Reply::of_texts();
        while !reply.is_whole() {
            reply.take(self.receive().await?).expect("the server follows the protocol");
        }
        let is_fatal = reply.is_fatal;
        let results = reply.into_texts::<TextResult>();
        let results = results.map_err(|Error { state, message, .. }| Failure::Error { state, message, is_fatal })?;
        let rows = results.into_iter().flat_map(|result| result.rows);
        Ok(rows.map(|mut row| row.swap_remove(0).unwrap_or_default()).collect())
    }

    /// Waits for the next message. A notification is noted too.
    pub async fn receive(&mut self) -> Result<Backend, Failure> {
        loop {
            if let Some(message) = Backend::decode(&mut self.input).expect("a server sends valid messages") {
                if let Backend::Notification { payload, .. } = &message {
                    self.notifications.push(payload.clone());
                }
                return Ok(message);
            }
            self.input.reserve(4_096);
            if !matches!(self.socket.read_buf(&mut self.input).await, Ok(1..)) {
                return Err(Failure::Lost);
            }
        }
    }
}
