//! Why the server ends.

use std::io;
use std::net::SocketAddr;

use engine::disk::ErrorKind;
use engine::{node, sql, storage};

use crate::directory;

/// Why the server ended, or could not start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Directory(#[from] directory::Error),
    #[error("the node has stopped: {0}{hint}", hint = hint(.0))]
    Node(node::Error),
    #[error("cannot listen on {address}: {reason}")]
    Listen { address: SocketAddr, reason: io::Error },
    #[error(
        "cannot listen on {0}: without passwords and encryption, the server accepts connections from this machine only; \
         use 127.0.0.1 or [::1]"
    )]
    Public(SocketAddr),
    #[error("the system gives no random numbers: {0}")]
    Random(getrandom::Error),
    #[error("the system gives no thread: {0}")]
    Thread(io::Error),
    /// A panic, whose message was printed.
    #[error("the node has stopped because of a bug")]
    Panicked,
    #[error(transparent)]
    Embedded(sql::Failure),
    /// The connection of [`crate::Local`] cannot go on.
    #[error("{0}")]
    Connection(String),
}

/// What the operator can do about an error of the node.
fn hint(error: &node::Error) -> &'static str {
    match error {
        node::Error::Storage(storage::Error::Disk(error)) if error.kind == ErrorKind::NoSpace => {
            "; make room, and start it again: no committed transaction is lost"
        }
        error if error.is_loss_of_log() => directory::RESCUE,
        _ => "",
    }
}
