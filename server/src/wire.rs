//! Reads and writes the messages of a connection.
//!
//! Output is collected, and sent when the server waits for the client, or when much has come together. So nobody has to
//! think of flushing, and a client that reads slowly holds up only its own connection.

use bytes::BytesMut;
use engine::sql::SqlState;
use pgwire::messages::{DecodeContext, Message, PgWireFrontendMessage, ProtocolVersion};

use crate::encoding::Encoding;
use crate::failure::Failure;
use crate::report::Report;
use crate::socket::Socket;

/// Send the output when it has reached this size.
const MUCH: usize = 64 << 10;

pub struct Wire {
    pub socket: Socket,
    /// The encoding that the client was told.
    pub encoding: Encoding,
    input: BytesMut,
    output: BytesMut,
    context: DecodeContext,
    /// Whether the last message has an SQL text that is not valid in that encoding.
    pub garbled: bool,
}

impl Wire {
    pub fn new(socket: Socket) -> Self {
        let mut context = DecodeContext::default();
        context.protocol_version = ProtocolVersion::PROTOCOL3_0;
        Self {
            socket,
            encoding: Encoding::Utf8,
            input: BytesMut::new(),
            output: BytesMut::new(),
            context,
            garbled: false,
        }
    }

    /// The next message must be a startup message, and no request for encryption.
    pub fn expect_startup(&mut self) {
        self.context.awaiting_frontend_ssl = false;
    }

    /// The next message must be an ordinary one.
    pub fn expect_messages(&mut self) {
        self.context.awaiting_frontend_startup = false;
    }

    /// The next message; `None` if the client has closed the connection.
    pub async fn receive(&mut self) -> Result<Option<PgWireFrontendMessage>, Failure> {
        loop {
            let decoded = sql_of(&self.input)
                .filter(|sql| !sql.is_ascii())
                .map(|sql| String::from_utf8(self.encoding.decode(sql).ok()?.into_owned()).ok());
            if let Some(mut message) = PgWireFrontendMessage::decode(&mut self.input, &self.context)? {
                self.garbled = decoded == Some(None);
                // `pgwire` takes every text for UTF-8.
                match (&mut message, decoded.flatten()) {
                    (PgWireFrontendMessage::Query(query), Some(sql)) => query.query = sql,
                    (PgWireFrontendMessage::Parse(parse), Some(sql)) => parse.query = sql,
                    _ => {}
                }
                return Ok(Some(message));
            }
            self.flush().await?;
            if self.socket.read(&mut self.input).await? == 0 {
                return Ok(None);
            }
        }
    }

    /// Whether the next message is a Sync that has arrived already.
    pub fn sync_follows(&self) -> bool {
        self.input.first() == Some(&b'S')
    }

    /// Whether the next messages are an Execute and a Sync that have arrived already.
    pub fn last_execute_follows(&self) -> bool {
        let [b'E', a, b, c, d, ..] = self.input[..] else { return false };
        self.input.get((u32::from_be_bytes([a, b, c, d]) as usize).saturating_add(1)) == Some(&b'S')
    }

    pub fn put(&mut self, message: &impl Message) -> Result<(), Failure> {
        let length = self.output.len();
        message.encode(&mut self.output).map_err(|error| {
            // A message that is too long was begun.
            self.output.truncate(length);
            Failure::Report(Report::error(SqlState::PROGRAM_LIMIT_EXCEEDED, error.to_string()))
        })?;
        if self.output_encoding().converts() {
            let mut message = BytesMut::from(&self.output[length..]);
            self.encoding.encode_message(&mut message);
            self.output.truncate(length);
            self.output.extend_from_slice(&message);
        }
        Ok(())
    }

    /// A client in this process always gets UTF-8.
    pub fn output_encoding(&self) -> Encoding {
        if let Socket::Memory(_) = self.socket { Encoding::Utf8 } else { self.encoding }
    }

    /// Sends the output if it has become much.
    pub async fn relieve(&mut self) -> Result<(), Failure> {
        if self.output.len() >= MUCH { self.flush().await } else { Ok(()) }
    }

    pub async fn flush(&mut self) -> Result<(), Failure> {
        Ok(self.socket.write(&mut self.output).await?)
    }
}

/// The SQL text of the first message, if that is complete and has one.
fn sql_of(input: &[u8]) -> Option<&[u8]> {
    let [kind, a, b, c, d, rest @ ..] = input else { return None };
    // A Parse message has the name of the statement in front of the text.
    let position = match kind {
        b'Q' => 0,
        b'P' => 1,
        _ => return None,
    };
    // The length counts itself.
    let length = (u32::from_be_bytes([*a, *b, *c, *d]) as usize).saturating_sub(4);
    rest.get(..length)?.split(|&byte| byte == 0).nth(position)
}
