//! The client with which programs operate a node.
//!
//! It reaches a node at its peer port, or at the Unix socket `control` in its directory. Only the node's own user can open that.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use engine::raft::NodeId;
use tokio::net::{UnixListener, UnixStream};

use super::frame::{self, Greeting};
use super::{Answer, Network, Order, Status, backup};
use crate::process::Listeners;
use crate::renewal::SharedTls;
use crate::runtime::{Runtime, Socket, real};
use crate::tls::Tls;

const CONTROL: &str = "control";

/// The path of a Unix socket can have about this many bytes.
const MAX_SOCKET_PATH: usize = 100;

/// Why an order was not carried out.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OperatorError {
    #[error("no server runs on {}: start it with `orrery serve`", .0.display())]
    NotRunning(PathBuf),
    #[error("{0} is neither the directory of a node nor a peer address such as 127.0.0.1:7001")]
    Target(String),
    #[error("cannot talk to {target}: {reason}")]
    Connection { target: String, reason: io::Error },
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    Setup(#[from] crate::Error),
}

/// Gives orders to one node, and blocks until they are carried out.
pub struct Operator {
    executor: tokio::runtime::Runtime,
    remote: Remote,
}

impl Operator {
    /// `target` is the directory of a running node, or its peer address. That needs `certificates` if the node has some.
    pub fn connect(target: &str, certificates: Option<&Path>) -> Result<Self, OperatorError> {
        let load = |directory| SharedTls::new(directory, Tls::load_for_peer);
        let tls = certificates.map(load).transpose().map_err(crate::Error::from)?;
        let is_directory = Path::new(target).is_dir();
        if !is_directory && target.rsplit_once(':').is_none_or(|(_, port)| port.parse::<u16>().is_err()) {
            return Err(OperatorError::Target(target.into()));
        }
        let remote = Remote { network: Network::new(real::runtime(), tls), target: target.into(), is_directory };
        Ok(Self { executor: real::executor()?, remote })
    }

    pub fn status(&self) -> Result<Status, OperatorError> {
        self.executor.block_on(self.remote.status())
    }

    /// Removes a node for good. Returns when the cluster does without it.
    pub fn remove(&self, id: NodeId) -> Result<(), OperatorError> {
        self.executor.block_on(self.remote.remove(id))
    }

    /// Moves the lead to a node, or to any other. Returns when that one leads.
    pub fn transfer(&self, to: Option<NodeId>) -> Result<(), OperatorError> {
        self.executor.block_on(self.remote.transfer(to))
    }

    /// Replaces the password of the superuser, in the whole cluster. The target must be a directory.
    pub fn reset_password(&self, password: &str) -> Result<(), OperatorError> {
        self.executor.block_on(self.remote.reset_password(password))
    }

    /// The bytes of a backup, for a [`BackupReader`](engine::node::BackupReader). With `allows_stale`, a node without a quorum
    /// sends what it has.
    pub fn backup(self, allows_stale: bool) -> Result<impl io::Read, OperatorError> {
        self.read_backup(&Greeting::Backup { allows_stale })
    }

    /// As [`Operator::backup`], for a caller that encrypts the bytes before it stores them. An encrypted node answers only this.
    pub fn backup_to_encrypt(self, allows_stale: bool) -> Result<impl io::Read, OperatorError> {
        self.read_backup(&Greeting::BackupToEncrypt { allows_stale })
    }

    fn read_backup(self, greeting: &Greeting) -> Result<impl io::Read + use<>, OperatorError> {
        let mut socket = self.executor.block_on(self.remote.greet(greeting))?;
        Ok(backup::reader(move || self.executor.block_on(self.remote.continue_backup(&mut socket))))
    }
}

/// As [`Operator`], for tasks.
pub struct Remote {
    network: Network,
    target: String,
    is_directory: bool,
}

impl Remote {
    /// The node with this peer address.
    pub fn at(address: &str, runtime: Arc<dyn Runtime>) -> Self {
        Self { network: Network::new(runtime, None), target: address.into(), is_directory: false }
    }

    pub async fn status(&self) -> Result<Status, OperatorError> {
        match self.order(Order::Status).await? {
            Answer::Status(status) => Ok(*status),
            other => Err(OperatorError::Refused(other.into_reason())),
        }
    }

    pub async fn remove(&self, id: NodeId) -> Result<(), OperatorError> {
        done(self.order(Order::Remove(id)).await?)
    }

    pub async fn transfer(&self, to: Option<NodeId>) -> Result<(), OperatorError> {
        done(self.order(Order::Transfer(to)).await?)
    }

    pub async fn reset_password(&self, password: &str) -> Result<(), OperatorError> {
        let answer = self.network.exchange(&mut self.open().await?, &Greeting::ResetPassword(password.into())).await;
        done(answer.map_err(|reason| self.failed(reason))?)
    }

    /// Returns the socket for [`Remote::continue_backup`].
    pub async fn begin_backup(&self, allows_stale: bool) -> Result<Socket, OperatorError> {
        self.greet(&Greeting::Backup { allows_stale }).await
    }

    async fn greet(&self, greeting: &Greeting) -> Result<Socket, OperatorError> {
        let mut socket = self.open().await?;
        frame::greet(&mut socket, greeting).await.map_err(|reason| self.failed(reason))?;
        Ok(socket)
    }

    /// The next bytes of a backup; `None` at its end.
    pub async fn continue_backup(&self, socket: &mut Socket) -> io::Result<Option<Vec<u8>>> {
        backup::receive(socket, &self.network.runtime).await.map_err(|reason| match reason.kind() {
            // The node has said why.
            io::ErrorKind::Other => reason,
            _ => io::Error::other(self.failed(reason)),
        })
    }

    async fn order(&self, order: Order) -> Result<Answer, OperatorError> {
        self.network.order(&mut self.open().await?, order).await.map_err(|reason| self.failed(reason))
    }

    async fn open(&self) -> Result<Socket, OperatorError> {
        if !self.is_directory {
            return self.network.dial(&self.target).await.map_err(|reason| self.failed(reason));
        }
        let connect = async {
            let (path, _directory) = socket_path(Path::new(&self.target))?;
            UnixStream::connect(path).await
        };
        match connect.await {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused) => {
                Err(OperatorError::NotRunning(self.target.clone().into()))
            }
            Err(reason) => Err(self.failed(reason)),
        }
    }

    fn failed(&self, reason: io::Error) -> OperatorError {
        let reason = match reason.kind() {
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => {
                io::Error::other("it has closed the connection; is that the peer address of a running node?")
            }
            _ => reason,
        };
        OperatorError::Connection { target: self.target.clone(), reason }
    }
}

fn done(answer: Answer) -> Result<(), OperatorError> {
    if answer.is_done() { Ok(()) } else { Err(OperatorError::Refused(answer.into_reason())) }
}

/// The file of a node's control socket, which is removed when this is dropped.
pub struct ControlSocket(PathBuf);

impl ControlSocket {
    /// Adds the socket to the listeners of a node, whose directory must be locked. A node runs without it too, as on a full disk.
    pub fn bind(directory: &Path, listeners: &mut Listeners) -> Self {
        let file = Self(directory.join(CONTROL));
        file.remove();
        let bind = || {
            let (path, _directory) = socket_path(directory)?;
            let listener = UnixListener::bind(&path)?;
            fs::set_permissions(&path, Permissions::from_mode(0o600)).map(|()| listener)
        };
        match bind() {
            Ok(listener) => listeners.peers.push(Box::new(listener)),
            Err(error) => {
                tracing::warn!(%error, "cannot create {}, through which operators reach the node", file.0.display());
            }
        }
        file
    }

    fn remove(&self) {
        // It may be missing. If it cannot be removed, the next start says so.
        let _ = fs::remove_file(&self.0);
    }
}

impl Drop for ControlSocket {
    fn drop(&mut self) {
        self.remove();
    }
}

/// A path to the control socket that is short enough. It may lead through the open directory that comes with it.
fn socket_path(directory: &Path) -> io::Result<(PathBuf, File)> {
    let (path, open) = (directory.join(CONTROL), File::open(directory)?);
    let is_short = path.as_os_str().len() <= MAX_SOCKET_PATH;
    Ok((if is_short { path } else { format!("/proc/self/fd/{}/{CONTROL}", open.as_raw_fd()).into() }, open))
}
