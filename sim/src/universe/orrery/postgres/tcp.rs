//! Two streams of bytes over a network that loses, repeats and reorders packets: as much of TCP as a session can notice.
//!
//! Each segment has all bytes that its sender may send and that were not acknowledged, so any later segment makes up for a lost
//! one. Only the client has a timer: when it hears nothing, it sends a probe, which the host always answers.

use std::fmt;

use bytes::BytesMut;
use serde::Serialize;

/// How many bytes of a segment a report shows.
const SHOWN: usize = 300;

/// Names a connection for a whole run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct SocketId {
    pub client: u32,
    /// Counts the client's connections, from 1.
    pub number: u32,
}

/// A packet of a connection that carries PostgreSQL's protocol.
#[derive(Clone, Debug, Serialize)]
pub struct Segment {
    pub(super) socket: SocketId,
    pub(super) content: Content,
}

#[derive(Clone, Debug, Serialize)]
pub(super) enum Content {
    ToHost {
        data: Data,
        /// The process of the node that has answered so far. A later one must not take the bytes again.
        process: Option<u64>,
        /// The host may send the bytes before this offset.
        window: u64,
        is_probe: bool,
        /// Counts the client's statements, so that the host knows which replies [`Positions`] are about.
        statement: u64,
    },
    ToClient {
        data: Data,
        process: u64,
        positions: Positions,
    },
    /// The client has left this connection, and all earlier ones.
    Leave,
    /// The host does not know the connection.
    Reset,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct Data {
    /// The place of `bytes` in the sender's stream.
    pub offset: u64,
    bytes: Vec<u8>,
    /// Whether the stream ends after them.
    is_last: bool,
    /// How many bytes the sender has received.
    received: u64,
}

/// The log indexes at which a statement has read and committed. The protocol does not tell them, but the checkers need them.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Positions {
    pub snapshot: Option<u64>,
    pub committed: Option<u64>,
}

/// One end of a connection.
#[derive(Default)]
pub(super) struct Endpoint {
    /// The output that the other end has not acknowledged.
    output: Vec<u8>,
    acknowledged: u64,
    /// Whether no more output follows.
    pub is_closed: bool,
    /// What has arrived, and was not read yet.
    pub input: BytesMut,
    pub received: u64,
    /// Whether no more input follows.
    pub has_input_ended: bool,
}

impl Endpoint {
    pub fn write(&mut self, bytes: &[u8]) {
        self.output.extend_from_slice(bytes);
    }

    /// The length of all output so far.
    pub fn written(&self) -> u64 {
        self.acknowledged + self.output.len() as u64
    }

    /// The content of the next segment, with the output before the offset `limit`.
    pub fn data(&self, limit: u64) -> Data {
        let length = limit.min(self.written()).saturating_sub(self.acknowledged) as usize;
        Data {
            offset: self.acknowledged,
            bytes: self.output[..length].to_vec(),
            is_last: self.is_closed && length == self.output.len(),
            received: self.received,
        }
    }

    /// Takes a segment of the other end. Returns whether it has brought new input, or its end.
    pub fn take(&mut self, data: &Data) -> bool {
        let confirmed = data.received.saturating_sub(self.acknowledged);
        self.output.drain(..confirmed as usize);
        self.acknowledged += confirmed;
        let known = self.received.checked_sub(data.offset).expect("a segment begins with an acknowledged byte");
        let Some(new) = data.bytes.get(known as usize..) else { return false };
        let ends = data.is_last && !self.has_input_ended;
        self.input.extend_from_slice(new);
        self.received += new.len() as u64;
        self.has_input_ended |= ends;
        !new.is_empty() || ends
    }
}

impl Segment {
    pub fn is_from_client(&self) -> bool {
        matches!(self.content, Content::ToHost { .. } | Content::Leave)
    }
}

/// Shows the bytes as a hex dump shows its text, like `Q....BEGIN.`.
impl fmt::Display for Segment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "connection {}", self.socket.number)?;
        let Data { offset, bytes, is_last, .. } = match &self.content {
            Content::ToHost { data, .. } | Content::ToClient { data, .. } => data,
            Content::Leave => return f.write_str(" is given up"),
            Content::Reset => return f.write_str(" is not known here"),
        };
        let shown = |&byte: &u8| if (b' '..=b'~').contains(&byte) { char::from(byte) } else { '.' };
        let text: String = bytes.iter().take(SHOWN).map(shown).collect();
        write!(f, ", {} bytes from {offset}{}: {text}", bytes.len(), if *is_last { ", the last" } else { "" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_arrive_once_and_in_order() {
        let (mut sender, mut receiver) = (Endpoint::default(), Endpoint::default());
        sender.write(b"abcdef");
        sender.is_closed = true;
        let (short, long) = (sender.data(2), sender.data(4));
        assert_eq!([&long, &short, &long].map(|data| receiver.take(data)), [true, false, false]);
        assert!(!receiver.has_input_ended);
        sender.take(&receiver.data(0));
        let last = sender.data(u64::MAX);
        assert_eq!(last.bytes, b"ef");
        assert_eq!([&last, &last].map(|data| receiver.take(data)), [true, false]);
        assert_eq!((&receiver.input[..], receiver.has_input_ended), (&b"abcdef"[..], true));
    }
}
