//! Serves `/metrics`, `/health` and `/ready` over HTTP, with one request for each connection.
//!
//! A real server does that on a thread of its own, so that it can also tell when the node's thread is stuck.

use std::net::SocketAddr;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::sync::oneshot;

use super::{Figures, metrics};
use crate::failure::Error;
use crate::hub::{Hub, Message};
use crate::limits::port::{self, Newcomer};
use crate::runtime::{Listener, Socket, real};
use crate::vital::Vital;

/// A node that does not answer within this time counts as unhealthy. A client has as long to ask, and to read.
const PATIENCE: Duration = Duration::from_secs(5);

const PLAIN: &str = "text/plain; charset=utf-8";
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// The most bytes in a request before its body.
const MAX_HEAD: u64 = 64 << 10;

/// The port and the thread of a real server. Dropping it closes the port.
pub(crate) struct Endpoint {
    /// Dropping the sender ends the thread.
    thread: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl Endpoint {
    pub fn start(listener: TcpListener, address: SocketAddr, port: MetricsPort) -> Result<Self, Error> {
        let failed = move |reason| Error::Listen { address, reason };
        let listener = listener.into_std().map_err(failed)?;
        let (end, ended) = oneshot::channel();
        let vital = Vital::new("the thread for metrics", port.hub.weak_inbox());
        let serve = async move {
            port.open(Box::new(TcpListener::from_std(listener).map_err(failed)?));
            // It can only fail.
            let _ = ended.await;
            Ok(())
        };
        let run = move || match real::executor().and_then(|executor| executor.block_on(serve)) {
            Ok(()) => vital.finish(),
            Err(error) => tracing::error!(%error, "cannot serve the metrics"),
        };
        let thread = thread::Builder::new().name("metrics".into()).spawn(run).map_err(Error::Thread)?;
        Ok(Self { thread: Some((end, thread)) })
    }
}

impl Drop for Endpoint {
    fn drop(&mut self) {
        if let Some((end, thread)) = self.thread.take() {
            drop(end);
            // A panic has printed its message.
            let _ = thread.join();
        }
    }
}

/// Answers the requests for one node.
pub struct MetricsPort {
    pub(crate) hub: Hub,
    pub(crate) seats: usize,
}

impl MetricsPort {
    /// Starts a task that serves the listener.
    pub fn open(self, listener: Box<dyn Listener>) {
        let hub = self.hub.clone();
        let serve = move |socket, _, newcomer| converse(socket, newcomer, hub.clone());
        self.hub.spawn_vital("the port for metrics", port::listen(listener, self.seats, self.hub.clone(), serve));
    }
}

async fn converse(mut socket: Socket, newcomer: Newcomer, hub: Hub) {
    let head = hub.runtime.timeout(PATIENCE, read_head(&mut socket));
    let Some(request) = newcomer.introduce(head).await.flatten().flatten() else { return };
    let mut words = request.split_ascii_whitespace();
    let (method, url) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    let (status, content_type, body) = answer(method, url, &hub).await;
    let reason = match status {
        200 => "OK",
        404 => "Not Found",
        405 => "Method Not Allowed",
        _ => "Service Unavailable",
    };
    let response = format!(
        "HTTP/1.1 {status} {reason}\r\nContent-Type: {content_type}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{}",
        body.len(),
        if method == "HEAD" { "" } else { &body }
    );
    let write = async {
        socket.write_all(response.as_bytes()).await?;
        socket.shutdown().await
    };
    // The client may be gone.
    hub.runtime.timeout(PATIENCE, write).await;
}

/// Reads a request up to its empty line, and returns its first line. No header changes the answer.
async fn read_head(socket: &mut Socket) -> Option<String> {
    let mut lines = BufReader::new(socket.take(MAX_HEAD)).split(b'\n');
    let first = lines.next_segment().await.ok()??;
    while !lines.next_segment().await.ok()??.trim_ascii().is_empty() {}
    String::from_utf8(first).ok()
}

/// `None` if the node has stopped, or does not answer in time.
async fn ask(hub: &Hub) -> Option<Figures> {
    let (reply, figures) = oneshot::channel();
    hub.send(Message::Figures(reply));
    hub.runtime.timeout(PATIENCE, figures).await?.ok()
}

/// The status, the type and the body of the response.
async fn answer(method: &str, url: &str, hub: &Hub) -> (u16, &'static str, String) {
    let plain = |status, text: &str| (status, PLAIN, format!("{text}\n"));
    if !matches!(method, "GET" | "HEAD") {
        return plain(405, "only GET and HEAD are allowed");
    }
    match url.split('?').next() {
        Some("/metrics") => {
            let (counters, sessions) = (&hub.observation.recorder.counters, hub.observation.monitor.sessions());
            (200, OPEN_METRICS, metrics::text(counters, &sessions, ask(hub).await.as_ref()))
        }
        Some(path @ ("/health" | "/ready")) => match ask(hub).await {
            None => plain(503, "the node does not answer"),
            Some(_) if path == "/health" => plain(200, "ok"),
            Some(Figures { is_disk_full: true, .. }) => plain(503, "not ready: the disk is full"),
            Some(Figures { node, .. }) if node.is_ready => plain(200, "ready"),
            Some(Figures { node, .. }) if node.differs() => {
                plain(503, "not ready: the data of the node differ from those of its peers")
            }
            Some(Figures { node, .. }) if node.leader.is_none() => plain(503, "not ready: the node knows no leader"),
            Some(_) => plain(503, "not ready: the node joins, leaves or catches up"),
        },
        _ => plain(404, "there are only /metrics, /health and /ready"),
    }
}
