//! What the asynchronous code of a server needs from its machine: tasks, time, randomness and connections.
//!
//! A real server has these from tokio (`real`). The simulator has them from madsim, and so runs the same listeners, framing,
//! reconnects and timeouts. For that, code that takes a [`Runtime`] must be deterministic: it uses only `biased` selects, and
//! neither the clocks nor the tasks of tokio. Channels of `tokio::sync` work on both, except for `watch`.

pub(crate) mod real;
pub(crate) mod threads;

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};

use crate::failure::Error;

pub type Task<'a, T = ()> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// All tasks of a runtime share one thread with the node, so a request reaches the node without waking another thread.
pub trait Runtime: Send + Sync {
    /// A clock that never goes back. It has an arbitrary beginning.
    fn now(&self) -> Duration;

    /// The time in milliseconds since 1970.
    fn time(&self) -> u64;

    /// The time since 1970, as exactly as the machine knows it.
    fn exact_time(&self) -> Duration {
        Duration::from_millis(self.time())
    }

    /// A clock like [`Runtime::now`] that jobs can read too, if there is one.
    fn stopwatch(&self) -> Option<fn() -> Duration> {
        None
    }

    /// Ends when [`Runtime::now`] has advanced by at least `duration`. Other tasks run meanwhile, and it may be dropped early.
    fn sleep(&self, duration: Duration) -> Task<'static>;

    /// Lets the other tasks run, also those that wait for a socket.
    fn yield_now(&self) -> Task<'static>;

    /// A number that nobody can predict.
    fn random(&self) -> Result<u64, Error>;

    /// Runs a task until it is done, or until the process ends.
    fn spawn(&self, task: Task<'static>);

    /// Does work that takes long, while the other tasks go on. A runtime without threads lets them run first.
    fn run_apart(&self, work: Box<dyn FnOnce() + Send>) -> Task<'static> {
        let others = self.yield_now();
        Box::pin(async {
            others.await;
            work();
        })
    }

    /// How many bytes of memory the process may use, if that is known.
    fn memory(&self) -> Option<usize> {
        None
    }

    /// Whether a job can run at the same time as the tasks.
    fn has_several_cores(&self) -> bool {
        true
    }

    /// Opens a connection to `HOST:PORT`.
    fn connect(&self, address: &str) -> Task<'static, io::Result<Socket>>;
}

impl dyn Runtime {
    /// `None` if the time is over first.
    pub async fn timeout<T>(&self, limit: Duration, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            result = work => Some(result),
            () = self.sleep(limit) => None,
        }
    }
}

/// Carries bytes in both directions. What is written may wait until it is flushed.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

pub type Socket = Box<dyn Stream>;

/// Where the other end of a socket is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Origin {
    /// In this process.
    Process,
    Unix,
    Tcp(SocketAddr),
}

/// A port or a Unix socket that takes connections until it is dropped.
pub trait Listener: Send {
    /// Waits for the next connection. The origin must be true, because it decides who may log in without a password. After an
    /// error, the server calls it again.
    fn accept(&mut self) -> Task<'_, io::Result<(Socket, Origin)>>;
}

/// The next connection. Waits out errors, such as too many open files.
pub(crate) async fn accept(listener: &mut dyn Listener, runtime: &dyn Runtime) -> (Socket, Origin) {
    let mut has_warned = false;
    loop {
        match listener.accept().await {
            Ok(accepted) => return accepted,
            Err(_) if has_warned => {}
            Err(error) => tracing::warn!(%error, "cannot accept a connection"),
        }
        has_warned = true;
        runtime.sleep(Duration::from_millis(100)).await;
    }
}
