//! The runtime of a real server: tokio on one thread, and a thread for each job.

use std::io;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant, SystemTime};

use tokio::net::{TcpListener, TcpStream, UnixListener};

use super::{Listener, Origin, Runtime, Socket, Task};
use crate::directory::Files;
use crate::failure::Error;
use crate::hub::STACK;
use crate::job::Job;

/// A connection has one job at most, which keeps its thread while its client does not fetch. So there must be a thread for
/// each connection, or idle cursors would hold up other jobs.
const JOBS: usize = 1 << 20;

static START: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Uses the executor that its caller runs on.
struct Tokio;

pub fn runtime() -> Arc<dyn Runtime> {
    Arc::new(Tokio)
}

/// An executor for the calling thread.
pub fn executor() -> Result<tokio::runtime::Runtime, Error> {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().thread_stack_size(STACK).max_blocking_threads(JOBS).build().map_err(Error::Thread)
}

pub fn start_job(job: Job<Files>) {
    tokio::task::spawn_blocking(move || job.stream(Some(&engine::workers::Threads)));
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
        Box::pin(async {
            match tokio::task::spawn_blocking(work).await.map_err(tokio::task::JoinError::try_into_panic) {
                Ok(()) => {}
                Err(Ok(panic)) => std::panic::resume_unwind(panic),
                // The executor ends, and drops this task.
                Err(Err(_)) => std::future::pending().await,
            }
        })
    }

    fn connect(&self, address: &str) -> Task<'static, io::Result<Socket>> {
        let address = address.to_owned();
        Box::pin(async { TcpStream::connect(address).await.map(socket) })
    }
}

fn socket(stream: TcpStream) -> Socket {
    // Messages are sent whole, so waiting for more would only delay them. A connection that refuses this is broken, which its
    // first read will tell.
    let _ = stream.set_nodelay(true);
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
