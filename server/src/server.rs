//! Listens for connections, and ends them when the server ends.

use std::future::Future;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::time::Duration;

use engine_postgres::Connection;
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::failure::Error;
use crate::hub::{Hub, STACK, Stopped};
use crate::link::Link;
use crate::socket::Socket;

/// How long the server waits for its clients to take their last message.
const FAREWELL: Duration = Duration::from_secs(2);

/// A connection has one job at most, which keeps its thread while its client does not fetch. So there must be a thread for
/// each connection, or idle cursors would hold up other jobs.
const JOBS: usize = 1 << 20;

#[derive(Clone, Debug)]
pub struct Options {
    /// The directory of the node. It is created if it is missing.
    pub data: PathBuf,
    pub listen: SocketAddr,
}

/// A node that is open, and a port that clients can connect to.
pub struct Server {
    runtime: Runtime,
    listener: TcpListener,
    address: SocketAddr,
    hub: Hub,
    stopped: Stopped,
}

impl Server {
    pub fn open(options: Options) -> Result<Self, Error> {
        let Options { data, listen } = options;
        if !listen.ip().is_loopback() {
            return Err(Error::Public(listen));
        }
        let failed = |reason| Error::Listen { address: listen, reason };
        // The port first: opening a large database takes a while.
        let listener = TcpListener::bind(listen).map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        listener.set_nonblocking(true).map_err(failed)?;
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .enable_all()
            .thread_stack_size(STACK)
            .max_blocking_threads(JOBS)
            .build();
        let runtime = runtime.map_err(Error::Thread)?;
        let (hub, stopped) = Hub::start(data, runtime.handle().clone())?;
        Ok(Self { runtime, listener, address, hub, stopped })
    }

    /// Where the server listens. The system has chosen the port if 0 was asked for.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Is done when the process is asked to end, by SIGINT or SIGTERM. From this call on, neither ends it at once.
    pub fn asked_to_end(&self) -> impl Future<Output = ()> + use<> {
        let _context = self.runtime.enter();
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

    /// Serves clients until `end` is done, or until the node has stopped because of an error.
    pub fn run(self, end: impl Future<Output = ()>) -> Result<(), Error> {
        let Self { runtime, listener, address, hub, mut stopped } = self;
        let ended = runtime.block_on(async {
            let listener = tokio::net::TcpListener::from_std(listener);
            let listener = listener.map_err(|reason| Error::Listen { address, reason })?;
            let (ending, ended) = watch::channel(());
            let mut connections = JoinSet::new();
            let mut end = std::pin::pin!(end);
            let result = loop {
                tokio::select! {
                    () = &mut end => break None,
                    result = &mut stopped => break Some(result),
                    // A task that is done needs no more room.
                    Some(_) = connections.join_next() => {}
                    accepted = listener.accept() => match accepted {
                        Ok((stream, _)) => {
                            connections.spawn(serve(stream, hub.clone(), ended.clone()));
                        }
                        Err(error) => {
                            // Too many files are open, for example. Others may be closed soon.
                            tracing::warn!(%error, "cannot accept a connection");
                            tokio::time::sleep(Duration::from_millis(100)).await;
                        }
                    },
                }
            };
            drop(ending);
            let farewell = async { while connections.join_next().await.is_some() {} };
            // The tasks that remain end with the runtime.
            let _ = tokio::time::timeout(FAREWELL, farewell).await;
            Ok::<_, Error>(result)
        });
        drop(runtime);
        // The node stops when nobody can reach it any more.
        drop(hub);
        ended?.unwrap_or_else(|| stopped.blocking_recv()).unwrap_or(Err(Error::Panicked))
    }
}

/// Serves one connection, until the client leaves or the server ends.
async fn serve(stream: TcpStream, hub: Hub, mut ended: watch::Receiver<()>) {
    let mut link = Link::new(Connection::remote(), Socket::tcp(stream), hub);
    tokio::select! {
        // The client was told of the error.
        _ = link.run() => {}
        // An error says that the sender is gone.
        Err(_) = ended.changed() => link.shut_down().await,
    }
}
