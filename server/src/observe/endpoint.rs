//! Serves `/metrics`, `/health` and `/ready` over HTTP, on threads of its own.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tiny_http::{Header, Method, Request, Response};

use super::{Figures, metrics};
use crate::failure::Error;
use crate::hub::{Hub, Message};

/// A node that does not answer within this time counts as unhealthy.
const PATIENCE: Duration = Duration::from_secs(5);

const PLAIN: &str = "text/plain; charset=utf-8";
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Dropping it closes the port.
pub(crate) struct Endpoint {
    address: SocketAddr,
    server: Arc<tiny_http::Server>,
    thread: Option<JoinHandle<()>>,
}

impl Endpoint {
    /// Takes the port. Requests wait until [`Endpoint::serve`].
    pub fn bind(address: SocketAddr) -> Result<Self, Error> {
        let failed = |reason| Error::Listen { address, reason };
        let listener = TcpListener::bind(address).map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        let server =
            tiny_http::Server::from_listener(listener, None).map_err(|error| failed(io::Error::other(error)))?;
        Ok(Self { address, server: Arc::new(server), thread: None })
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn serve(&mut self, hub: Hub) -> Result<(), Error> {
        assert!(self.thread.is_none(), "an endpoint serves one node");
        let server = Arc::clone(&self.server);
        let run = move || {
            for request in server.incoming_requests() {
                let (status, content_type, body) = answer(&request, &hub);
                let header = Header::from_bytes("Content-Type", content_type).expect("the header is ASCII");
                let response = Response::from_string(body).with_status_code(status).with_header(header);
                // On another thread, because a client may read slowly, or never send the body that it has announced.
                let responder = thread::Builder::new().spawn(move || request.respond(response));
                if let Err(error) = responder {
                    tracing::warn!(%error, "cannot answer a request for metrics");
                }
            }
        };
        self.thread = Some(thread::Builder::new().name("metrics".into()).spawn(run).map_err(Error::Thread)?);
        Ok(())
    }
}

impl Drop for Endpoint {
    fn drop(&mut self) {
        self.server.unblock();
        if let Some(thread) = self.thread.take() {
            // A panic has printed its message.
            let _ = thread.join();
        }
    }
}

/// `None` if the node has stopped, or does not answer in time.
fn ask(hub: &Hub) -> Option<Figures> {
    let (reply, figures) = mpsc::channel();
    hub.send(Message::Figures(reply));
    figures.recv_timeout(PATIENCE).ok()
}

/// The status, the type and the body of the response.
fn answer(request: &Request, hub: &Hub) -> (u16, &'static str, String) {
    let plain = |status, text: &str| (status, PLAIN, format!("{text}\n"));
    if !matches!(request.method(), Method::Get | Method::Head) {
        return plain(405, "only GET and HEAD are allowed");
    }
    match request.url().split('?').next() {
        Some("/metrics") => {
            let (counters, sessions) = (&hub.observation.recorder.counters, hub.observation.monitor.sessions());
            (200, OPEN_METRICS, metrics::text(counters, &sessions, ask(hub).as_ref()))
        }
        Some(path @ ("/health" | "/ready")) => match ask(hub) {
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
