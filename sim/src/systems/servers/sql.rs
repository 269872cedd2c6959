//! A client of PostgreSQL's protocol that sends one statement at a time.

use std::fmt;
use std::time::Duration;

use bytes::BytesMut;
use engine_postgres::message::{Backend, Frontend, Greeting};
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
    Error { state: String, message: String, is_fatal: bool },
    /// The connection has ended without an error, or the client has given up.
    Lost,
}

impl Failure {
    pub fn state(&self) -> Option<&str> {
        if let Self::Error { state, .. } = self { Some(state) } else { None }
    }

    /// Whether a commit that has ended so may have taken effect.
    pub fn is_in_doubt(&self) -> bool {
        matches!(self.state(), None | Some("40003" | "08006" | "57P01"))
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
        let mut greeting = BytesMut::new();
        Greeting::Startup { minor: 0, settings: [("user".into(), "orrery".into())].into() }.encode(&mut greeting);
        connection.exchange(&greeting).await.map(|_| connection)
    }

    /// Returns the first value of each row.
    pub async fn query(&mut self, sql: &str) -> Result<Vec<String>, Failure> {
        let mut message = BytesMut::new();
        Frontend::Query(sql.to_owned().into()).encode(&mut message);
        self.exchange(&message).await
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
        let mut answer = Ok(Vec::new());
        loop {
            match self.receive().await? {
                Backend::DataRow(row) => {
                    let first =
                        row.into_values().expect("a server sends whole rows").swap_remove(0).unwrap_or_default();
                    if let Ok(rows) = &mut answer {
                        rows.push(String::from_utf8_lossy(&first).into());
                    }
                }
                Backend::Error(fields) => {
                    let [state, message, severity] =
                        [b'C', b'M', b'S'].map(|field| fields.get(field).unwrap_or_default());
                    let is_fatal = severity == "FATAL";
                    answer = Err(Failure::Error { state: state.into(), message: message.into(), is_fatal });
                    if is_fatal {
                        return answer;
                    }
                }
                Backend::ReadyForQuery(_) => return answer,
                _ => {}
            }
        }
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
