//! A blocking connection in PostgreSQL's protocol: the login, and messages with a time limit.

use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use engine::sql::types::Value;
use engine::sql::{Error, SqlState};
use engine_postgres::message::{Backend, Bind, Frontend, Greeting, Status, Target, encode_value};
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::frontend;
use scenarios::Rows;
use scenarios::file::IsolationLevel;

use super::address::Address;
use crate::protocols::wire::Wire;

/// The letter of the messages of a login, and their codes.
const AUTHENTICATION: u8 = b'R';
const ACCEPTED: u32 = 0;
const CLEARTEXT: u32 = 3;
const MD5: u32 = 5;
const SASL: u32 = 10;
const SASL_CONTINUE: u32 = 11;
const SASL_FINAL: u32 = 12;

/// The results of a request, and the state of the transaction after it.
pub type Reply = (Result<Vec<Rows>, Error>, Status);

pub struct Connection {
    wire: Wire,
    /// What the server calls its version.
    pub version: String,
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
        let mut connection = Self { wire, version: String::new() };
        let settings = [
            ("user", address.user.as_str()),
            ("database", &address.database),
            ("application_name", application),
            ("client_encoding", "UTF8"),
        ];
        let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let mut bytes = BytesMut::new();
        Greeting::Startup { minor: 0, settings }.encode(&mut bytes);
        connection.wire.write(&bytes)?;
        connection.log_in(address)?;
        loop {
            match connection.read()? {
                Backend::ParameterStatus { name, value } if name == "server_version" => connection.version = value,
                Backend::ReadyForQuery(_) => return Ok(connection),
                _ => {}
            }
        }
    }

    fn log_in(&mut self, address: &Address) -> Result<(), Broken> {
        let password = || {
            let missing = || {
                io::Error::other(
                    "the server wants a password: put it into the URL or into PGPASSWORD, or into [client] of a file",
                )
            };
            address.password.as_deref().map(str::as_bytes).ok_or_else(missing)
        };
        let mut scram = None;
        loop {
            let (code, data) = self.read_authentication()?;
            let mut reply = BytesMut::new();
            match (code, &mut scram) {
                (ACCEPTED, None) => return Ok(()),
                (CLEARTEXT, None) => frontend::password_message(password()?, &mut reply)?,
                (MD5, None) if let Ok(salt) = data[..].try_into() => {
                    let hash = md5_hash(address.user.as_bytes(), password()?, salt);
                    frontend::password_message(hash.as_bytes(), &mut reply)?;
                }
                (SASL, None) => {
                    let scram = scram.insert(ScramSha256::new(password()?, ChannelBinding::unsupported()));
                    frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), &mut reply)?;
                }
                (SASL_CONTINUE, Some(scram)) => {
                    scram.update(&data)?;
                    frontend::sasl_response(scram.message(), &mut reply)?;
                }
                (SASL_FINAL, Some(exchange)) => {
                    exchange.finish(&data)?;
                    scram = None;
                }
                _ => {
                    let what = format!("the server asks for the login method {code}: allow SCRAM-SHA-256 or MD5");
                    return Err(io::Error::other(what).into());
                }
            }
            self.wire.write(&reply)?;
        }
    }

    /// Returns the code and the data of the next message of the login.
    fn read_authentication(&mut self) -> Result<(u32, Bytes), Broken> {
        loop {
            match self.wire.received[..] {
                [AUTHENTICATION, a, b, c, d, e, f, g, h, ..] => {
                    let end = (1 + u32::from_be_bytes([a, b, c, d]) as usize).max(9);
                    if self.wire.received.len() >= end {
                        return Ok((
                            u32::from_be_bytes([e, f, g, h]),
                            self.wire.received.split_to(end).freeze().slice(9..),
                        ));
                    }
                    self.wire.receive()?;
                }
                [] | [AUTHENTICATION, ..] => self.wire.receive()?,
                _ => drop(self.read()?),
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
        let (mut results, mut rows, mut error) = (Vec::new(), Rows::default(), None);
        loop {
            match self.read()? {
                Backend::RowDescription(columns) => {
                    rows.columns = columns.into_iter().map(|column| column.name).collect();
                }
                Backend::DataRow(row) => {
                    let values = row.into_values().map_err(|error| Broken::Violation(error.to_string()))?.into_iter();
                    rows.rows.push(values.map(|value| Some(String::from_utf8_lossy(&value?).into_owned())).collect());
                }
                Backend::CommandComplete(tag) => {
                    rows.tag = tag;
                    results.push(std::mem::take(&mut rows));
                }
                Backend::CopyIn { .. } => self.send(&match data {
                    Some(data) => vec![Frontend::CopyData(Bytes::copy_from_slice(data.as_bytes())), Frontend::CopyDone],
                    None => vec![Frontend::CopyFail("a script has no data for COPY".to_owned())],
                })?,
                Backend::Error(fields) => error = Some(fields.to_error().ok_or_else(Broken::without_state)?),
                Backend::ReadyForQuery(status) => return Ok((error.map_or(Ok(results), Err), status)),
                // Notices, settings and the data of COPY TO mean nothing to a script.
                _ => {}
            }
        }
    }

    fn send(&mut self, messages: &[Frontend]) -> Result<(), Broken> {
        let mut bytes = BytesMut::new();
        for message in messages {
            message.encode(&mut bytes);
        }
        Ok(self.wire.write(&bytes)?)
    }

    /// Returns the next message, unless it is an error that ends the connection.
    pub fn read(&mut self) -> Result<Backend, Broken> {
        loop {
            match Backend::decode(&mut self.wire.received).map_err(|error| Broken::Violation(error.to_string()))? {
                // Unlike `S`, the field `V` is never translated.
                Some(Backend::Error(fields))
                    if matches!(fields.get(b'V').or(fields.get(b'S')), Some("FATAL" | "PANIC")) =>
                {
                    return Err(fields.to_error().map_or_else(Broken::without_state, Broken::Ended));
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

impl Broken {
    fn without_state() -> Self {
        Self::Violation("an error has no SQLSTATE".to_owned())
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
    let level = if level == IsolationLevel::Snapshot { "repeatable read" } else { &level.to_string() };
    format!("SET default_transaction_isolation = '{level}'")
}
