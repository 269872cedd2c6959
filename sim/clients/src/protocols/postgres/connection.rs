//! A blocking connection in PostgreSQL's protocol: the login, and messages with a time limit.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use engine::sql::types::Value;
use engine::sql::{Error, SqlState};
use engine_postgres::driver::{self, Login, LoginError, LoginStep};
use engine_postgres::message::{Backend, Bind, Frontend, Status, Target, encode_value};
use scenarios::Rows;
use scenarios::file::IsolationLevel;

use super::address::Address;
use crate::protocols::wire::Wire;

/// The results of a request, and the state of the transaction after it.
pub type Reply = (Result<Vec<Rows>, Error>, Status);

pub struct Connection {
    wire: Wire,
    /// What the server calls its version.
    pub version: String,
    /// The number of the server's process.
    pub(super) process: i32,
}

/// Why a connection is of no more use.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Broken {
    #[error("{0}")]
    Lost(#[from] io::Error),
    /// The server has said why.
    #[error("{0}")]
    Ended(Error),
    #[error("the server breaks the protocol: {0}")]
    Violation(String),
}

impl Connection {
    pub fn open(address: &Address, application: &str, timeout: Duration) -> Result<Self, Broken> {
        let wire = Wire::open((address.host.as_str(), address.port), timeout)?;
        let mut connection = Self { wire, version: String::new(), process: 0 };
        let settings = [
            ("user", address.user.as_str()),
            ("database", &address.database),
            ("application_name", application),
            ("client_encoding", "UTF8"),
        ];
        connection.wire.write(&driver::startup(&settings))?;
        connection.log_in(address)?;
        loop {
            match connection.read()? {
                Backend::ParameterStatus { name, value } if name == "server_version" => connection.version = value,
                Backend::KeyData(key) => connection.process = key.process,
                Backend::ReadyForQuery(_) => return Ok(connection),
                _ => {}
            }
        }
    }

    fn log_in(&mut self, address: &Address) -> Result<(), Broken> {
        let mut login = Login::new(&address.user, address.password.as_deref());
        login.allows_weak_methods = true;
        let refused = |error| match error {
            LoginError::NoPassword => io::Error::other(format!("{error}, or into [client] of a file")),
            _ => io::Error::other(error),
        };
        loop {
            // A notice or an error is no part of the login.
            while self.wire.received.first().is_some_and(|letter| *letter != b'R') {
                self.read()?;
            }
            match login.take(&mut self.wire.received).map_err(refused)? {
                LoginStep::Receive => self.wire.receive()?,
                LoginStep::Send(answer) => self.wire.write(&answer)?,
                LoginStep::Done => return Ok(()),
            }
        }
    }

    /// Sets how long an answer may take.
    pub fn set_timeout(&mut self, timeout: Duration) {
        self.wire.timeout = timeout;
    }

    /// Runs a simple query. `data` has the rows of a COPY.
    pub fn query(&mut self, sql: &str, data: Option<&str>) -> Result<Reply, Broken> {
        self.send(&[Frontend::Query(Bytes::copy_from_slice(sql.as_bytes()))])?;
        self.read_reply(data)
    }

    /// Sends a statement as the unnamed one, with its values as texts.
    pub fn send_statement(&mut self, sql: &str, params: &[Value]) -> Result<(), Broken> {
        self.send(&[
            Frontend::Parse { name: String::new(), sql: Bytes::copy_from_slice(sql.as_bytes()), oids: Vec::new() },
            Frontend::Bind(Bind {
                portal: String::new(),
                statement: String::new(),
                param_formats: Vec::new(),
                params: params.iter().map(|value| encode_value(value, false)).collect(),
                result_formats: Vec::new(),
            }),
            Frontend::Describe(Target::Portal(String::new())),
            Frontend::Execute { portal: String::new(), max_rows: 0 },
            Frontend::Sync,
        ])
    }

    pub(crate) fn read_reply(&mut self, data: Option<&str>) -> Result<Reply, Broken> {
        let mut reply = driver::Reply::of_texts();
        loop {
            match self.read()? {
                Backend::CopyIn { .. } => self.send(&match data {
                    Some(data) => vec![Frontend::CopyData(Bytes::copy_from_slice(data.as_bytes())), Frontend::CopyDone],
                    None => vec![Frontend::CopyFail("a script has no data for COPY".to_owned())],
                })?,
                Backend::ReadyForQuery(status) => return Ok((reply.into_texts(), status)),
                message => reply.take(message).map_err(Broken::Violation)?,
            }
        }
    }

    fn send(&mut self, messages: &[Frontend]) -> Result<(), Broken> {
        Ok(self.wire.write(&driver::encode(messages))?)
    }

    /// Returns the next message, unless it is an error that ends the connection.
    pub fn read(&mut self) -> Result<Backend, Broken> {
        loop {
            match Backend::decode(&mut self.wire.received).map_err(|error| Broken::Violation(error.to_string()))? {
                Some(Backend::Error(fields)) if fields.is_fatal() => {
                    let without_state = || Broken::Violation("an error has no SQLSTATE".to_owned());
                    return Err(fields.to_error().map_or_else(without_state, Broken::Ended));
                }
                Some(message) => return Ok(message),
                None => self.wire.receive()?,
            }
        }
    }

    /// Whether an idle connection has ended, or is about to: a server that stops says so first.
    pub fn has_ended(&self) -> bool {
        self.wire.has_ended()
    }
}

/// Whether a commit that gets this error may still take effect.
pub fn is_in_doubt(error: &Error) -> bool {
    let classes = [SqlState::CONNECTION_FAILURE, SqlState::IO_ERROR, SqlState::ADMIN_SHUTDOWN];
    let is_outage = classes.into_iter().any(|class| error.state.has_class_of(class));
    error.state == SqlState::STATEMENT_COMPLETION_UNKNOWN || is_outage && error.state != SqlState::QUERY_CANCELED
}

/// The statement that sets the level of a connection.
pub fn set_isolation(level: IsolationLevel) -> String {
    format!("SET default_transaction_isolation = '{}'", level.in_sql())
}
