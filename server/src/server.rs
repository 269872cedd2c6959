//! Listens for connections, and ends them when the server ends.

use std::collections::BTreeMap;
use std::future::Future;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use engine::node::protocol::ClientId;
use engine::sql::SqlState;
use pgwire::messages::cancel::CancelRequest;
use pgwire::messages::startup::SecretKey;
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::connection::Connection;
use crate::failure::{Error, Failure};
use crate::hub::{Hub, STACK, Stopped};
use crate::report::Report;
use crate::session::{Activity, Session};
use crate::socket::Socket;
use crate::startup::{self, Opening};
use crate::wire::Wire;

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

/// The sessions that can be cancelled, by the process number that their clients know.
type Sessions = Arc<Mutex<BTreeMap<i32, Cancellable>>>;

struct Cancellable {
    /// Only who knows the key can cancel.
    key: i32,
    activity: Arc<Activity>,
    client: ClientId,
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
            let (sessions, mut connections) = (Sessions::default(), JoinSet::new());
            let mut end = std::pin::pin!(end);
            let result = loop {
                tokio::select! {
                    () = &mut end => break None,
                    result = &mut stopped => break Some(result),
                    // A task that is done needs no more room.
                    Some(_) = connections.join_next() => {}
                    accepted = listener.accept() => match accepted {
                        Ok((stream, _)) => {
                            connections.spawn(serve(stream, hub.clone(), Arc::clone(&sessions), ended.clone()));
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
async fn serve(stream: TcpStream, hub: Hub, sessions: Sessions, mut ended: watch::Receiver<()>) {
    let mut wire = Wire::new(Socket::tcp(stream));
    let result = tokio::select! {
        result = converse(&mut wire, hub, &sessions) => result,
        // An error says that the sender is gone.
        Err(_) = ended.changed() => Err(Failure::End(Report::error(SqlState::ADMIN_SHUTDOWN, "the server ends"))),
    };
    match result {
        Ok(()) | Err(Failure::Closed) => {}
        Err(Failure::Report(report) | Failure::End(report)) => {
            // The client may be gone by now.
            let _ = wire.put(&report.into_fatal());
            let _ = wire.flush().await;
        }
    }
}

async fn converse(wire: &mut Wire, hub: Hub, sessions: &Sessions) -> Result<(), Failure> {
    let settings = match startup::open(wire).await? {
        Opening::Session(settings) => settings,
        Opening::Cancel(request) => {
            cancel(sessions, &hub, &request);
            return Ok(());
        }
        Opening::Nothing => return Ok(()),
    };
    let mut session = Session::connect(hub).await?;
    let key =
        crate::random().map_err(|error| Failure::End(Report::error(SqlState::SYSTEM_ERROR, error.to_string())))? as i32;
    let activity = Arc::clone(&session.activity);
    let entry = Entry::new(sessions, Cancellable { key, activity, client: session.client() });
    startup::introduce(wire, &mut session, &settings, (entry.process, key)).await?;
    let mut connection = Connection::new(wire, session);
    let result = connection.run().await;
    // Before the session ends, because the next one can get the same number.
    drop(entry);
    result
}

/// Cancels what a session does. As in PostgreSQL, there is no answer, and a wrong key does nothing.
fn cancel(sessions: &Sessions, hub: &Hub, request: &CancelRequest) {
    let sessions = sessions.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(Cancellable { key, activity, client }) = sessions.get(&request.pid)
        && request.secret_key.eq_value(&SecretKey::I32(*key))
        && activity.cancel()
    {
        hub.cancel(*client);
    }
}

/// The entry of a session, which is removed when its connection ends.
struct Entry<'s> {
    sessions: &'s Sessions,
    process: i32,
}

impl<'s> Entry<'s> {
    fn new(sessions: &'s Sessions, session: Cancellable) -> Self {
        let mut entries = sessions.lock().unwrap_or_else(PoisonError::into_inner);
        let process = session.client as i32;
        entries.insert(process, session);
        Self { sessions, process }
    }
}

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        self.sessions.lock().unwrap_or_else(PoisonError::into_inner).remove(&self.process);
    }
}
