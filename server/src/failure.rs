//! Why the server ends.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use engine::disk::ErrorKind;
use engine::raft::NodeId;
use engine::{node, sql, storage};

use crate::{certificates, directory};

/// Why the server ended, or could not start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Directory(#[from] directory::Error),
    #[error(transparent)]
    Store(#[from] crate::settings::Mismatch),
    #[error("the node has stopped: {0}{hint}", hint = hint(.0))]
    Node(node::Error),
    #[error("cannot listen on {address}: {reason}")]
    Listen { address: SocketAddr, reason: io::Error },
    #[error(
        "cannot listen on {0}: without passwords, the server accepts connections from this machine only. Use 127.0.0.1 or \
         [::1], or set a password first: with --initial-password-file FILE, or with \
         `orrery sql DIRECTORY -c \"ALTER ROLE orrery PASSWORD '...'\"`"
    )]
    Public(SocketAddr),
    #[error("cannot open the audit log {}: {reason}", path.display())]
    AuditLog { path: PathBuf, reason: io::Error },
    #[error("{0} needs certificates: make them with `orrery certs DIRECTORY`, and add --certificates DIRECTORY")]
    NeedsCertificates(&'static str),
    #[error(transparent)]
    Certificates(#[from] certificates::Error),
    #[error("cannot set the initial password from {}: {reason}", path.display())]
    PasswordFile { path: PathBuf, reason: String },
    #[error("cannot read the key in {}: {reason}", path.display())]
    KeyFile { path: PathBuf, reason: io::Error },
    #[error("cannot listen on the Unix socket {}: {reason}", path.display())]
    UnixSocket { path: PathBuf, reason: io::Error },
    #[error("the system gives no random numbers: {0}")]
    Random(getrandom::Error),
    #[error("the system gives no thread: {0}")]
    Thread(io::Error),
    /// A panic, whose message was printed.
    #[error("the node has stopped because of a bug: start it again, and report the message above")]
    Panicked,
    #[error(transparent)]
    Embedded(sql::Failure),
    /// The connection of [`crate::Local`] cannot go on.
    #[error("{0}")]
    Connection(String),
    #[error(
        "node {0} has peers, and does nothing without them: start it with `orrery serve --peer-listen ADDRESS`, \
         and connect to that server"
    )]
    Member(NodeId),
    #[error("{0} needs --peer-listen, the address at which the other nodes reach this one")]
    NeedsPeerListen(&'static str),
    #[error("other nodes cannot dial {0}: give this node's name or address with --peer-advertise HOST:PORT")]
    NeedsPeerAdvertise(SocketAddr),
    #[error(
        "cannot join the cluster: {0}. --join takes the address that a running node has as --peer-listen; \
         if there is no cluster yet, `orrery init DIRECTORY` founds one"
    )]
    Join(String),
    #[error(
        "{} has a database of its own, and so cannot join a cluster: choose a new directory, or make it the first node of \
         a new cluster with `orrery init DIRECTORY`",
        .0.display()
    )]
    JoinWithData(PathBuf),
    #[error(
        "the address {address} belongs to cluster {other}, and this directory to cluster {own}: check --data, and that its \
         disk is mounted. To join that cluster, choose a new directory and --join. To keep a separate one, leave that address \
         out of --join, and confirm it with `orrery init DIRECTORY`"
    )]
    OtherCluster { address: String, own: String, other: String },
    #[error(
        "{} is a copy or an old backup: according to node {by}, node {id} has run on another directory. Use that one. If it is \
         lost, choose a new directory, --join and --replace {id}. To add a node, leave out --replace",
        path.display()
    )]
    Copied { path: PathBuf, id: NodeId, by: NodeId },
    #[error("this node was removed from its cluster: to add it again, choose a new directory and --join")]
    Removed,
}

/// What the operator can do about an error of the node.
fn hint(error: &node::Error) -> &'static str {
    match error {
        node::Error::Storage(storage::Error::Disk(error)) if error.kind == ErrorKind::NoSpace => {
            "; make room, and start it again: no committed transaction is lost"
        }
        node::Error::Forgot(_) => {
            "; start it again: with three voters or more, it then recovers from its peers. Only if it ends like this again, \
             save the data of the most recent node with `orrery rescue DIRECTORY NEW-DIRECTORY`"
        }
        error if error.is_loss_of_log() => directory::RESCUE,
        node::Error::Storage(error) if error.is_loss() => {
            "; start it again: a node with peers or with its whole log then builds a new store. Otherwise restore a backup"
        }
        node::Error::Storage(storage::Error::Disk(_)) => "; remove the cause, and start it again",
        _ => "",
    }
}
