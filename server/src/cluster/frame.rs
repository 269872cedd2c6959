//! What travels on a peer port, and its bytes.
//!
//! Whoever dials sends [`PREFACE`], one byte with its id (0 if it has none), and a [`Greeting`]. A node is answered with a
//! [`Hello`], and then both send frames. An operator gets one [`Answer`].
//!
//! Everything after the id is a *record*: its length in four bytes, big-endian, and that many bytes. A frame's record begins with
//! its kind. A node skips frames that it cannot decode, so that a later version can add kinds.

use std::collections::BTreeMap;
use std::io;

use bytes::{Buf, BufMut, BytesMut};
use engine::node::protocol::Message;
use engine::raft::NodeId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::membership::{ClusterId, Contact, Starts};
use super::orders::{Answer, Order};
use crate::runtime::Socket;

/// Names the protocol and its version.
pub const PREFACE: &[u8; 8] = b"ORRERY1\n";

/// The most bytes in a record before the other end is known to be a node.
const MAX_GREETING: usize = 1 << 20;

/// The most bytes in a frame. The log of a node that was alone can have an entry of 256 MiB.
const MAX_FRAME: usize = 272 << 20;

/// How TLS answers bytes that are no handshake. No length of a greeting begins so.
const TLS_ALERT: [u8; 2] = [21, 3];

const MESSAGE: u8 = 0;
const SIGNAL: u8 = 1;

#[derive(Debug, Serialize, Deserialize)]
pub enum Greeting {
    Node(Hello),
    Operator(Order),
    /// An operator who wants a [backup](super::backup).
    Backup {
        allows_stale: bool,
    },
    /// An operator who wants a backup, and will encrypt it.
    BackupToEncrypt {
        allows_stale: bool,
    },
    /// An operator with a new password for the superuser.
    ResetPassword(String),
}

/// Who a node is. It stays the same while its process runs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Hello {
    pub cluster: ClusterId,
    pub id: NodeId,
    pub starts: Starts,
}

#[derive(Debug, PartialEq)]
pub enum Frame {
    Message(Message),
    Signal(Signal),
}

/// What the hosts of two nodes tell each other. The position of a variant is its code, so new ones go to the end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Signal {
    /// The sender is alive.
    Ping,
    /// The addresses that the sender knows.
    Contacts(BTreeMap<NodeId, Contact>),
    /// The sender will not talk to the receiver. This is its last frame.
    Refused(Refusal),
    /// The leader is about to hand over.
    HoldTransactions,
    /// The leader should hand over, to this node or to any.
    Transfer(Option<NodeId>),
    /// For the receiver's node: the reading of a clock, or a checksum.
    Node(engine::node::Signal),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    Removed,
    /// A process has run under this id that the directory does not know of.
    Copy,
    /// Another process with this id is connected. It may only be one that has died without a word.
    Running,
}

pub fn put_message(message: &Message, output: &mut BytesMut) {
    put_frame(MESSAGE, &message.encode().expect("a node's messages encode"), output);
}

pub fn put_signal(signal: &Signal, output: &mut BytesMut) {
    put_frame(SIGNAL, &encode(signal), output);
}

fn put_frame(kind: u8, content: &[u8], output: &mut BytesMut) {
    output.put_u32(content.len() as u32 + 1);
    output.put_u8(kind);
    output.put_slice(content);
}

/// Takes the next frame from `input`. `None` if more bytes are needed.
pub fn take_frame(input: &mut BytesMut) -> io::Result<Option<Frame>> {
    while let Some(length) = input.first_chunk().map(|length| checked(u32::from_be_bytes(*length), MAX_FRAME)) {
        let Some(record) = input[4..].get(..length?) else { break };
        let frame = match record {
            [MESSAGE, content @ ..] => Message::decode(content).ok().map(Frame::Message),
            [SIGNAL, content @ ..] => postcard::from_bytes(content).ok().map(Frame::Signal),
            _ => None,
        };
        input.advance(4 + record.len());
        if frame.is_some() {
            return Ok(frame);
        }
        tracing::warn!("skipped a frame of a peer that does not decode");
    }
    Ok(None)
}

/// Opens the conversation, as the one who has dialled.
pub async fn greet(socket: &mut Socket, greeting: &Greeting) -> io::Result<()> {
    let id = match greeting {
        Greeting::Node(hello) => hello.id,
        Greeting::Operator(_)
        | Greeting::Backup { .. }
        | Greeting::BackupToEncrypt { .. }
        | Greeting::ResetPassword(_) => 0,
    };
    socket.write_all(&[&PREFACE[..], &[id]].concat()).await?;
    write(socket, greeting).await
}

pub async fn read_greeting(socket: &mut Socket) -> io::Result<Greeting> {
    // Byte by byte, so that a client of another protocol is turned away at once.
    for expected in PREFACE {
        if socket.read_u8().await? != *expected {
            return Err(malformed());
        }
    }
    // The id is for proxies and captures, which need not decode the greeting.
    socket.read_u8().await?;
    read(socket).await
}

/// Sends one record.
pub async fn write(socket: &mut Socket, content: &impl Serialize) -> io::Result<()> {
    let content = encode(content);
    socket.write_all(&[&(content.len() as u32).to_be_bytes(), &content[..]].concat()).await?;
    socket.flush().await
}

/// Reads one record, and no byte beyond it.
pub async fn read<T: DeserializeOwned>(socket: &mut Socket) -> io::Result<T> {
    postcard::from_bytes(&read_record(socket).await?).map_err(|_| malformed())
}

/// Reads the answer to an order. The status of an earlier release ends before its last field, which a zero makes `None`.
pub async fn read_answer(socket: &mut Socket) -> io::Result<Answer> {
    let mut content = read_record(socket).await?;
    content.push(0);
    postcard::from_bytes(&content).map_err(|_| malformed())
}

async fn read_record(socket: &mut Socket) -> io::Result<Vec<u8>> {
    let length = socket.read_u32().await?;
    if length.to_be_bytes().starts_with(&TLS_ALERT) {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the other end uses TLS: add --certificates DIR"));
    }
    let mut content = vec![0; checked(length, MAX_GREETING)?];
    socket.read_exact(&mut content).await?;
    Ok(content)
}

fn encode(content: &impl Serialize) -> Vec<u8> {
    postcard::to_stdvec(content).expect("all lengths are known")
}

fn checked(length: u32, limit: usize) -> io::Result<usize> {
    Some(length as usize).filter(|length| *length <= limit).ok_or_else(malformed)
}

fn malformed() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the other end does not speak the protocol of Orrery's nodes")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_arrive_in_any_pieces_and_unknown_ones_are_skipped() {
        let message = Message::Version { from: 1, to: 2, version: 1 };
        let mut sent = BytesMut::new();
        put_signal(&Signal::Transfer(Some(3)), &mut sent);
        put_frame(9, b"of a later version", &mut sent);
        put_message(&message, &mut sent);
        for size in 1..=sent.len() {
            let (mut input, mut frames) = (BytesMut::new(), Vec::new());
            for piece in sent.chunks(size) {
                input.extend_from_slice(piece);
                frames.extend(std::iter::from_fn(|| take_frame(&mut input).unwrap()));
            }
            assert_eq!(frames, [Frame::Signal(Signal::Transfer(Some(3))), Frame::Message(message.clone())]);
        }
    }

    #[test]
    fn a_frame_that_is_too_long_is_refused_before_its_bytes_come() {
        assert!(take_frame(&mut BytesMut::from(&[0xff; 4][..])).is_err());
    }
}
