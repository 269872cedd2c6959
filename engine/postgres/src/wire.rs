//! Reads and writes the messages of a connection.
//!
//! Output is collected, and sent when the connection waits for the client, or when much has come together. So nobody has to
//! think of flushing, and a client that reads slowly holds up only its own connection.

use std::sync::Arc;

use bytes::BytesMut;
use engine::sql::memory::Reservation;
use engine::sql::{Inbox, SqlState};

use crate::encoding::Encoding;
use crate::failure::Failure;
use crate::guard::Patience;
use crate::message::{Backend, Frontend, Greeting, MAX_LONG_MESSAGE, Malformed};
use crate::port::Port;
use crate::report::Report;

knob! {
    /// The output is sent when it has this many bytes.
    FLUSH_BYTES = "postgres.flush_bytes", 64 << 10, at least 0
}

/// Enough for the answer to a short statement.
const FIRST_CAPACITY: usize = 1 << 10;

/// A message is copied about so many times on its way to the node.
const COPIES: usize = 4;

/// After a message of this size, the input gets a new buffer, and the large one is freed.
const LARGE_MESSAGE: usize = 64 << 10;

/// A Sync message. It is only a header, so no message is shorter. It counts only if it is whole: a client that leaves in
/// the middle of it has not asked for a commit.
const SYNC: &[u8] = b"S\0\0\0\x04";

/// Where the client is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Peer {
    Remote,
    /// In this process.
    Local,
}

pub struct Wire {
    port: Port,
    peer: Peer,
    /// The encoding that the client was told.
    pub encoding: Encoding,
    pub max_message_size: usize,
    input: BytesMut,
    /// That of the message that arrives, or is worked on.
    memory: Reservation,
    output: BytesMut,
    flush_bytes: usize,
}

impl Wire {
    pub fn new(port: Port, peer: Peer) -> Self {
        Self {
            memory: port.reservation(),
            port,
            peer,
            encoding: Encoding::Utf8,
            max_message_size: MAX_LONG_MESSAGE,
            input: BytesMut::new(),
            output: BytesMut::new(),
            flush_bytes: FLUSH_BYTES.get(),
        }
    }

    /// The next message before the session begins; `None` if the client has closed the connection.
    pub async fn receive_greeting(&mut self) -> Result<Option<Greeting>, Failure> {
        self.decode(Greeting::decode).await
    }

    /// The next message; `None` if the client has closed the connection.
    pub async fn receive(&mut self) -> Result<Option<Frontend>, Failure> {
        let max_size = self.max_message_size;
        self.decode(|input| Frontend::decode(input, max_size)).await
    }

    /// The next message that `decode` finds; `None` if the client has closed the connection.
    pub async fn decode<M>(
        &mut self,
        decode: impl Fn(&mut BytesMut) -> Result<Option<M>, Malformed>,
    ) -> Result<Option<M>, Failure> {
        self.memory.clear();
        loop {
            let length = self.input.len();
            if let Some(message) = decode(&mut self.input)? {
                if length - self.input.len() >= LARGE_MESSAGE {
                    self.input = self.input[..].into();
                }
                return Ok(Some(message));
            }
            let more = (COPIES * length).saturating_sub(self.memory.bytes());
            self.memory.add(more).map_err(|error| Failure::End(error.into()))?;
            self.flush().await?;
            if !self.port.read(&mut self.input).await? {
                return Ok(None);
            }
        }
    }

    /// Waits until the client has begun a message or has left, or until `inbox` has something. Returns whether it was the client.
    pub async fn await_client_or(&mut self, inbox: &Arc<Inbox>) -> Result<bool, Failure> {
        self.memory.clear();
        if !self.input.is_empty() {
            return Ok(true);
        }
        self.flush().await?;
        self.port.await_client_or(inbox).await
    }

    /// Converts an SQL text from the client's encoding.
    pub fn sql(&self, bytes: &[u8]) -> Result<String, Report> {
        let text = self.encoding.decode(bytes).ok().and_then(|text| String::from_utf8(text.into_owned()).ok());
        text.ok_or_else(|| {
            let message = format!("the statement is not valid {}", self.encoding.name());
            Report::error(SqlState::CHARACTER_NOT_IN_REPERTOIRE, message)
        })
    }

    /// Waits until [`Wire::sync_follows`] can no longer change its answer.
    pub async fn await_next_header(&mut self) -> Result<(), Failure> {
        while self.input.len() < SYNC.len() {
            self.flush().await?;
            if !self.port.read(&mut self.input).await? {
                break;
            }
        }
        Ok(())
    }

    /// Whether the next message is a Sync that has arrived already.
    pub fn sync_follows(&self) -> bool {
        self.input.starts_with(SYNC)
    }

    /// Whether the next messages are an Execute and a Sync that have arrived already.
    pub fn last_execute_follows(&self) -> bool {
        let [b'E', a, b, c, d, ..] = self.input[..] else { return false };
        let rest = self.input.get((u32::from_be_bytes([a, b, c, d]) as usize).saturating_add(1)..);
        rest.is_some_and(|rest| rest.starts_with(SYNC))
    }

    pub fn put(&mut self, message: &Backend) -> Result<(), Failure> {
        let encoding = self.output_encoding();
        if self.output.is_empty() {
            // This takes the memory of the last output back, once that is sent.
            self.output.reserve(FIRST_CAPACITY);
        }
        Ok(message.encode(encoding, &mut self.output)?)
    }

    /// The answer to a request for encryption is one letter, and no message.
    pub fn refuse_encryption(&mut self) {
        self.output.extend_from_slice(b"N");
    }

    /// Agrees to TLS, and lets the host shake hands. Returns the data that binds a login to this channel, if the host has any.
    pub async fn encrypt(&mut self) -> Result<Option<Vec<u8>>, Failure> {
        // Somebody between client and server may have added such bytes, and they would pass for encrypted ones.
        if !self.input.is_empty() {
            let message = "unencrypted data has followed the request for TLS";
            return Err(Failure::End(Report::error(SqlState::PROTOCOL_VIOLATION, message)));
        }
        self.output.extend_from_slice(b"S");
        self.flush().await?;
        self.port.encrypt().await
    }

    /// Says how long the host should wait for the client from now on.
    pub fn set_patience(&self, patience: Patience) {
        self.port.mailbox().patience = patience;
    }

    /// A client in this process always gets UTF-8.
    pub fn output_encoding(&self) -> Encoding {
        if self.peer == Peer::Local { Encoding::Utf8 } else { self.encoding }
    }

    /// Sends the output if it has become much.
    pub async fn relieve(&mut self) -> Result<(), Failure> {
        if self.output.len() >= self.flush_bytes { self.flush().await } else { Ok(()) }
    }

    pub async fn flush(&mut self) -> Result<(), Failure> {
        self.port.write(&mut self.output).await
    }
}
