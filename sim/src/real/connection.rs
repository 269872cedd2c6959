//! A blocking connection in PostgreSQL's protocol: the login, and messages with a time limit.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use engine::sql::Error;
use engine_postgres::message::{Backend, Frontend, Greeting};
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::frontend;

use super::address::Address;
use crate::host::WallClock;

/// The letter of the messages of a login, and their codes.
const AUTHENTICATION: u8 = b'R';
const ACCEPTED: u32 = 0;
const CLEARTEXT: u32 = 3;
const MD5: u32 = 5;
const SASL: u32 = 10;
const SASL_CONTINUE: u32 = 11;
const SASL_FINAL: u32 = 12;

pub(super) struct Connection {
    stream: TcpStream,
    received: BytesMut,
    /// How long an answer may take.
    pub timeout: Duration,
    asked: WallClock,
    /// What the server calls its version.
    pub version: String,
}

/// Why a connection is of no more use.
#[derive(Debug, thiserror::Error)]
pub(super) enum Broken {
    #[error("{0}")]
    Lost(#[from] io::Error),
    /// The server has said why.
    #[error("{0}")]
    Ended(Error),
    #[error("the server breaks the protocol: {0}")]
    Violation(String),
}

impl Connection {
    pub fn open(address: &Address, timeout: Duration) -> Result<Self, Broken> {
        let mut stream = Err(io::Error::other("the host has no address"));
        for resolved in (address.host.as_str(), address.port).to_socket_addrs()? {
            stream = stream.or_else(|_| TcpStream::connect_timeout(&resolved, timeout));
        }
        let stream = stream?;
        stream.set_nodelay(true)?;
        stream.set_write_timeout(Some(timeout))?;
        let mut connection =
            Self { stream, received: BytesMut::new(), timeout, asked: WallClock::start(), version: String::new() };
        let settings = [
            ("user", address.user.as_str()),
            ("database", &address.database),
            ("application_name", "sim real"),
            ("client_encoding", "UTF8"),
        ];
        let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let mut bytes = BytesMut::new();
        Greeting::Startup { minor: 0, settings }.encode(&mut bytes);
        connection.write(&bytes)?;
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
            let missing = || io::Error::other("the server wants a password: put it into the URL or into PGPASSWORD");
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
            self.write(&reply)?;
        }
    }

    /// Returns the code and the data of the next message of the login.
    fn read_authentication(&mut self) -> Result<(u32, Bytes), Broken> {
        loop {
            match self.received[..] {
                [AUTHENTICATION, a, b, c, d, e, f, g, h, ..] => {
                    let end = (1 + u32::from_be_bytes([a, b, c, d]) as usize).max(9);
                    if self.received.len() >= end {
                        return Ok((u32::from_be_bytes([e, f, g, h]), self.received.split_to(end).freeze().slice(9..)));
                    }
                    self.receive()?;
                }
                [] | [AUTHENTICATION, ..] => self.receive()?,
                _ => drop(self.read()?),
            }
        }
    }

    pub fn send(&mut self, messages: &[Frontend]) -> Result<(), Broken> {
        let mut bytes = BytesMut::new();
        for message in messages {
            message.encode(&mut bytes);
        }
        self.write(&bytes)
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), Broken> {
        self.asked = WallClock::start();
        Ok(self.stream.write_all(bytes)?)
    }

    /// Returns the next message, unless it is an error that ends the connection.
    pub fn read(&mut self) -> Result<Backend, Broken> {
        loop {
            match Backend::decode(&mut self.received).map_err(|error| Broken::Violation(error.to_string()))? {
                // Unlike `S`, the field `V` is never translated.
                Some(Backend::Error(fields))
                    if matches!(fields.get(b'V').or(fields.get(b'S')), Some("FATAL" | "PANIC")) =>
                {
                    return Err(fields.to_error().map_or_else(Broken::without_state, Broken::Ended));
                }
                Some(message) => return Ok(message),
                None => self.receive()?,
            }
        }
    }

    fn receive(&mut self) -> io::Result<()> {
        let mut buffer = [0; 8 << 10];
        loop {
            let left = self.timeout.saturating_sub(self.asked.elapsed());
            if left.is_zero() {
                return Err(io::Error::new(ErrorKind::TimedOut, format!("no answer within {:?}", self.timeout)));
            }
            self.stream.set_read_timeout(Some(left))?;
            match self.stream.read(&mut buffer) {
                Ok(0) => return Err(io::Error::new(ErrorKind::UnexpectedEof, "the server has closed the connection")),
                Ok(length) => {
                    self.received.extend_from_slice(&buffer[..length]);
                    return Ok(());
                }
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Whether an idle connection has ended, or is about to: a server that stops says so first.
    pub fn has_ended(&self) -> bool {
        let peeked = self.stream.set_nonblocking(true).and_then(|()| self.stream.peek(&mut [0]));
        let is_silent = peeked.is_err_and(|error| error.kind() == ErrorKind::WouldBlock);
        !is_silent || self.stream.set_nonblocking(false).is_err()
    }
}

impl Broken {
    pub fn without_state() -> Self {
        Self::Violation("an error has no SQLSTATE".to_owned())
    }
}
