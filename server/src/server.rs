//! A real server: runs a [`Process`] on a thread of its own, with the files and the ports of this machine.

use std::future::Future;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::mpsc;
use std::thread::{self, JoinHandle};

use engine::plugin::Plugins;
use engine::raft::NodeId;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;

use crate::cluster::ControlSocket;
use crate::directory::{self, Content};
use crate::failure::Error;
use crate::gate::is_public;
use crate::host::Ending;
use crate::hub::STACK;
use crate::observe::Endpoint;
use crate::process::{Listeners, Process};
use crate::runtime::real;
use crate::runtime::threads::JobThreads;
use crate::settings::{Settings, SharedSettings};
use crate::unix;

#[derive(Clone, Debug)]
pub struct Options {
    /// The directory of the node. It is created if it is missing.
    pub data: PathBuf,
    pub listen: SocketAddr,
}

/// A node that serves clients. Dropping it stops the node.
pub struct Server {
    /// For the caller's thread, which waits for signals.
    executor: tokio::runtime::Runtime,
    started: Started,
    /// Dropping the sender ends the thread. `None` once it has ended.
    thread: Option<(oneshot::Sender<()>, NodeThread)>,
    /// Fails when the thread ends.
    running: oneshot::Receiver<()>,
}

type NodeThread = JoinHandle<Result<Ending, Error>>;

/// What is known once a node takes clients.
#[derive(Clone, Copy)]
struct Started {
    id: NodeId,
    address: SocketAddr,
    peer_address: Option<SocketAddr>,
    metrics_address: Option<SocketAddr>,
}

impl Server {
    /// Starts a single node with the default settings.
    pub fn open(options: Options) -> Result<Self, Error> {
        let Options { data, listen } = options;
        Self::start(SharedSettings::new(Settings { data, listen, ..Settings::default() }))
    }

    /// Starts a node. One that joins a cluster returns when it has its data and its vote.
    pub fn start(settings: SharedSettings) -> Result<Self, Error> {
        Self::start_with_plugins(settings, Plugins::default())
    }

    /// Like [`Server::start`], with the functions and engines of plugins. They run until the node has closed its store.
    pub fn start_with_plugins(settings: SharedSettings, plugins: Plugins) -> Result<Self, Error> {
        let executor = real::executor()?;
        let (end, ended) = oneshot::channel();
        let (is_running, running) = oneshot::channel();
        let (has_started, start) = mpsc::channel();
        // The node cannot move to another thread, so this one opens it.
        let serve = move || {
            let _is_running = is_running;
            serve(&settings, &plugins, has_started, ended)
        };
        let thread =
            thread::Builder::new().name("node".into()).stack_size(STACK).spawn(serve).map_err(Error::Thread)?;
        match start.recv() {
            Ok(started) => Ok(Self { executor, started, thread: Some((end, thread)), running }),
            Err(mpsc::RecvError) => Err(join(thread).err().unwrap_or(Error::Removed)),
        }
    }

    /// Where the server listens. The system has chosen the port if 0 was asked for.
    pub fn address(&self) -> SocketAddr {
        self.started.address
    }

    /// Where the server listens for other nodes.
    pub fn peer_address(&self) -> Option<SocketAddr> {
        self.started.peer_address
    }

    /// Where the server answers requests for its metrics.
    pub fn metrics_address(&self) -> Option<SocketAddr> {
        self.started.metrics_address
    }

    /// The id of the node in its cluster.
    pub fn id(&self) -> NodeId {
        self.started.id
    }

    /// Is done when the process is asked to end, by SIGINT or SIGTERM. From this call on, neither ends it at once.
    pub fn asked_to_end(&self) -> impl Future<Output = ()> + use<> {
        let _context = self.executor.enter();
        let signals = (signal(SignalKind::interrupt()), signal(SignalKind::terminate()));
        async {
            let (Ok(mut interrupt), Ok(mut terminate)) = signals else {
                // Then the signals end the process at once.
                tracing::warn!("cannot wait for signals: the server will not end cleanly");
                return std::future::pending().await;
            };
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
        }
    }

    /// Serves clients until `end` is done, until the node is removed from its cluster, or until it has stopped because of an
    /// error.
    pub fn run(mut self, end: impl Future<Output = ()>) -> Result<(), Error> {
        self.executor.block_on(async {
            tokio::select! {
                () = end => {}
                _ = &mut self.running => {}
            }
        });
        self.stop()
    }

    fn stop(&mut self) -> Result<(), Error> {
        let Some((end, thread)) = self.thread.take() else { return Ok(()) };
        drop(end);
        if join(thread)? == Ending::Removed {
            tracing::warn!("{}", Error::Removed);
        }
        Ok(())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Err(error) = self.stop() {
            tracing::warn!(%error, "the server has not ended cleanly");
        }
    }
}

fn join(thread: NodeThread) -> Result<Ending, Error> {
    thread.join().unwrap_or(Err(Error::Panicked))
}

fn serve(
    settings: &SharedSettings,
    plugins: &Plugins,
    has_started: mpsc::Sender<Started>,
    ended: oneshot::Receiver<()>,
) -> Result<Ending, Error> {
    let fixed = settings.get();
    check_exposure(&fixed)?;
    directory::check_engine(&fixed, plugins)?;
    // In this order, so that the directory stays locked until the last job has ended.
    let mut lock = None;
    let jobs = JobThreads::new();
    let executor = real::executor()?;
    executor.block_on(async {
        // The ports first: opening a large database takes a while.
        let mut listeners = Listeners::default();
        let (listener, address) = bind(fixed.listen).await?;
        listeners.clients.push(Box::new(listener));
        let directory = fixed.unix_socket_directory.as_deref();
        let (listener, _file) = directory.map(|directory| unix::listen(directory, address.port())).transpose()?.unzip();
        listeners.clients.extend(listener.map(|listener| Box::new(listener) as _));
        let mut peer_address = None;
        if let Some(address) = fixed.peer_listen {
            let (listener, address) = bind(address).await?;
            listeners.peers.push(Box::new(listener));
            peer_address = Some(address);
        }
        let metrics = if let Some(address) = fixed.metrics_listen { Some(bind(address).await?) } else { None };
        let metrics_address = metrics.as_ref().map(|(_, address)| *address);
        let disk = lock.insert(directory::acquire(&fixed)?).0.clone();
        let process = Process::open(real::runtime(), disk, settings.clone(), address, peer_address, plugins).await?;
        let start_endpoint = |(listener, address)| Endpoint::start(listener, address, process.metrics_port());
        let _endpoint = metrics.map(start_endpoint).transpose()?;
        let _control = ControlSocket::bind(&fixed.data, &mut listeners);
        let (ready, id) = oneshot::channel();
        tokio::spawn(async move {
            // The caller waits for this, or for the end of the thread.
            id.await.map(|id| has_started.send(Started { id, address, peer_address, metrics_address }))
        });
        // As a task: each time that another task wakes the future of `block_on`, tokio first polls all sockets.
        let running = tokio::spawn(process.run(listeners, jobs.starter(), ready, async { drop(ended.await) }));
        running.await.unwrap_or(Err(Error::Panicked))
    })
}

/// Refuses to listen beyond loopback without a protection, as far as that is clear before the database is open.
fn check_exposure(settings: &Settings) -> Result<(), Error> {
    if settings.peer_listen.is_some_and(is_public) && settings.certificates.is_none() {
        return Err(Error::NeedsCertificates("--peer-listen beyond loopback"));
    }
    let gets_passwords = settings.initial_password_file.is_some() || !settings.join.is_empty();
    if is_public(settings.listen) && !gets_passwords && directory::content(&settings.data)? == Content::Nothing {
        return Err(Error::Public(settings.listen));
    }
    Ok(())
}

/// Returns the listener with its address, in which the system has chosen the port if 0 was asked for.
async fn bind(address: SocketAddr) -> Result<(TcpListener, SocketAddr), Error> {
    let failed = |reason| Error::Listen { address, reason };
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    let bound = listener.local_addr().map_err(failed)?;
    Ok((listener, bound))
}
