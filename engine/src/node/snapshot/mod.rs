//! Snapshots: a node whose log cannot bring its store up to date fetches the store of a peer.
//!
//! 1. The node asks a peer for one chunk after the other (`download`, `upload`), and writes them to a file. Its own log and
//!    store stay as they are, so it can give up at any time.
//! 2. When the file is durable, the log gets the snapshot's base. That is the atomic switch.
//! 3. The store is cleared and filled from the file (`install`). After a crash, this step begins again.
//!
//! During step 3 the node stores new entries and votes, but sends its clients to other gateways. A download does not survive a
//! restart of either node.
//!
//! The file has the chunks in order, each as `length u32 | digest u32 | bytes`, big-endian.
//!
//! The receiver decides whether chunks are compressed (`packing`), because it stores them. It says so in a message of its own,
//! before its first request. An older sender drops that message, and an older receiver never sends it. Both cases give plain
//! chunks, so compression needs no cluster version.

mod download;
mod install;
mod packing;
mod upload;

use std::fmt;

use serde::{Deserialize, Serialize};

pub(super) use download::Download;
pub(super) use install::Install;
pub(super) use upload::Uploads;

use crate::encoding::value::Format;
use crate::raft::{Entry, Index, NodeId, Term};
use crate::storage::Compression;

pub(super) const FILE: &str = "raft/snapshot";
const FORMAT: Format = Format { what: "a chunk of a snapshot", number: 1 };

knob! {
    /// How many bytes a node downloads in a tick, and installs in a turn.
    RATE = "snapshot.rate", 256 << 10, at least 4096
}

/// One step of the transfer of a snapshot: a request for a chunk, or its answer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SnapshotMessage {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The receiver's name for its attempt.
    pub transfer: u64,
    /// The number of the chunk, from 0.
    pub number: u64,
    content: Content,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Content {
    /// Asks for a chunk of a snapshot at this index or later.
    Fetch(Index),
    Chunk(Chunk),
    /// The sender is behind, or has given up the transfer.
    Refused,
    /// Asks to compress the chunks of this transfer. It gets no answer. If it is lost, they come as they are.
    WantsLz4,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Chunk {
    base: Entry,
    /// The sender's term when it took the snapshot.
    term: Term,
    /// Pairs of the store, in [`FORMAT`], and perhaps [compressed](packing).
    bytes: Vec<u8>,
    digest: u32,
    is_last: bool,
}

/// Covers the stored bytes of all chunks so far, and the index of their snapshot. It is 0 before the first chunk.
fn digest(before: u32, index: Index, bytes: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new_with_initial(before);
    hasher.update(&index.to_be_bytes());
    hasher.update(bytes);
    hasher.finalize()
}

impl Chunk {
    /// Whether the chunk continues this digest, and can be installed.
    fn follows(&self, before: u32) -> bool {
        self.digest == digest(before, self.base.index, &self.bytes)
            && packing::unpack(&self.bytes).is_ok_and(|plain| FORMAT.deserialize::<Vec<(&[u8], &[u8])>>(&plain).is_ok())
    }
}

impl SnapshotMessage {
    pub(super) fn is_request(&self) -> bool {
        matches!(self.content, Content::Fetch(_) | Content::WantsLz4)
    }

    /// The message that goes before this request, if it is the first of a transfer that should be compressed.
    pub(super) fn wish_for(&self, compression: Compression) -> Option<Self> {
        (self.number == 0 && compression == Compression::Lz4).then_some(Self { content: Content::WantsLz4, ..*self })
    }
}

impl fmt::Display for SnapshotMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let number = self.number;
        match &self.content {
            Content::Fetch(index) => write!(f, "asks for chunk {number} of a snapshot at {index} or later"),
            Content::Chunk(Chunk { base, bytes, is_last, .. }) => {
                let last = if *is_last { ", the last one" } else { "" };
                write!(f, "chunk {number} of the snapshot at {}, {} bytes{last}", base.index, bytes.len())
            }
            Content::Refused => write!(f, "has no chunk {number}"),
            Content::WantsLz4 => write!(f, "asks for compressed chunks"),
        }
    }
}
