//! The runtime of a real server: tokio on one thread, and a thread for each job.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant, SystemTime};

use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpStream, UnixListener};

use super::threads::apart;
use super::{Listener, Origin, Runtime, Socket, Task};
use crate::failure::Error;
use crate::limits::machine;

/// A connection ends two minutes after the other machine has vanished.
const KEEPALIVE: TcpKeepalive =
    TcpKeepalive::new().with_time(Duration::from_mins(1)).with_interval(Duration::from_secs(10)).with_retries(6);

static MEMORY: LazyLock<Option<usize>> = LazyLock::new(machine::memory);

static START: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Uses the executor that its caller runs on.
struct Tokio;

pub fn runtime() -> Arc<dyn Runtime> {
    Arc::new(Tokio)
}

/// An executor for the calling thread.
pub fn executor() -> Result<tokio::runtime::Runtime, Error> {
    tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(Error::Thread)
}

pub fn now() -> Duration {
    START.elapsed()
}

/// The time in milliseconds since 1970.
pub fn time() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}

impl Runtime for Tokio {
    fn now(&self) -> Duration {
        now()
    }

    fn time(&self) -> u64 {
        time()
    }

    fn exact_time(&self) -> Duration {
        SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
    }

    fn stopwatch(&self) -> Option<fn() -> Duration> {
        Some(now)
    }

    fn sleep(&self, duration: Duration) -> Task<'static> {
        Box::pin(tokio::time::sleep(duration))
    }

    fn yield_now(&self) -> Task<'static> {
        Box::pin(tokio::task::yield_now())
    }

    fn random(&self) -> Result<u64, Error> {
        getrandom::u64().map_err(Error::Random)
    }

    fn spawn(&self, task: Task<'static>) {
        tokio::spawn(task);
    }

    fn run_apart(&self, work: Box<dyn FnOnce() + Send>) -> Task<'static> {
        Box::pin(apart(work))
    }

    fn memory(&self) -> Option<usize> {
        *MEMORY
    }

    fn has_several_cores(&self) -> bool {
        std::thread::available_parallelism().is_ok_and(|cores| cores.get() > 1)
    }

    fn connect(&self, address: &str) -> Task<'static, io::Result<Socket>> {
        let address = address.to_owned();
        Box::pin(async { TcpStream::connect(&resolve(address).await?[..]).await.map(socket) })
    }
}

async fn resolve(address: String) -> io::Result<Vec<SocketAddr>> {
    match address.parse() {
        Ok(address) => Ok(vec![address]),
        Err(_) => apart(move || address.to_socket_addrs().map(Iterator::collect)).await,
    }
}

/// Lets the system probe a silent connection.
pub fn keep_alive(stream: &TcpStream) {
    if let Err(error) = SockRef::from(stream).set_tcp_keepalive(&KEEPALIVE) {
        tracing::debug!(%error, "a connection has no keepalive");
    }
}

fn socket(stream: TcpStream) -> Socket {
    // Messages are sent whole, so waiting for more would only delay them. A connection that refuses this is broken, which its
    // first read will tell.
    let _ = stream.set_nodelay(true);
    keep_alive(&stream);
    Box::new(stream)
}

impl Listener for TcpListener {
    fn accept(&mut self) -> Task<'_, io::Result<(Socket, Origin)>> {
        Box::pin(async { Self::accept(self).await.map(|(stream, from)| (socket(stream), Origin::Tcp(from))) })
    }
}

impl Listener for UnixListener {
    fn accept(&mut self) -> Task<'_, io::Result<(Socket, Origin)>> {
        Box::pin(async { Self::accept(self).await.map(|(stream, _)| (Box::new(stream) as Socket, Origin::Unix)) })
    }
}
