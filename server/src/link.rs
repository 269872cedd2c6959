//! Runs a [`Connection`]: moves its bytes through a socket, and its calls through the hub.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use engine::node::protocol::{ClientId, Request};
use engine::sql::{self, Output};
use engine_postgres::{Canceller, Connection, Effect, Patience, Response};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{Notify, mpsc, oneshot};

use crate::gate::{Pass, Seat};
use crate::hub::Hub;
use crate::observe;
use crate::runtime::{Origin, Socket, Task};

/// For so long, the work of a client that has left goes on. It may have sent its last statements without waiting.
const GRACE: Duration = Duration::from_millis(250);

/// The most bytes that are read at once.
const READ: usize = 16 << 10;

/// While a link waits for the node, it reads up to so many bytes ahead, to notice that its client has left.
const READ_AHEAD: usize = 256 << 10;

/// All state is here and not in a future, so that [`Link::shut_down`] can go on where [`Link::run`] was stopped.
pub struct Link {
    connection: Connection,
    client: Client,
    hub: Hub,
    /// The session, while there is one.
    session: Option<(ClientId, Canceller)>,
    /// What the client has yet to take.
    output: Bytes,
    /// The first rows of the last call's result. Dropping this ends its job.
    parts: Option<mpsc::Receiver<Output>>,
    response: Option<oneshot::Receiver<Response>>,
    /// The parsing that the connection waits for.
    parsing: Option<Task<'static>>,
    /// Is notified when another session ends this one.
    termination: Arc<Notify>,
    /// `None` for a client in this process.
    pass: Option<Pass>,
    opened_at: Duration,
}

/// The other end of a link.
struct Client {
    socket: Socket,
    origin: Origin,
    /// What the connection has yet to get.
    input: BytesMut,
    /// When the end of the input was read.
    left_at: Option<Duration>,
}

/// The effects that change how a link waits.
enum Milestone {
    Admit,
    Left(Request),
    End(Option<sql::Error>),
}

impl Link {
    pub fn new(connection: Connection, socket: Socket, origin: Origin, hub: Hub) -> Self {
        let (connection, termination) =
            observe::monitored(connection.parsing_apart().sharing(hub.memory.clone()), origin, &hub);
        let client = Client { socket, origin, input: BytesMut::new(), left_at: None };
        let (output, opened_at) = (Bytes::new(), hub.runtime.now());
        Self {
            connection,
            client,
            hub,
            session: None,
            output,
            parts: None,
            response: None,
            parsing: None,
            termination,
            pass: None,
            opened_at,
        }
    }

    /// For a connection that has come through the gate.
    pub fn with_pass(mut self, pass: Pass) -> Self {
        self.pass = Some(pass);
        self
    }

    /// Serves the client until the connection ends. Returns the error that has ended it, if one has.
    pub async fn run(&mut self) -> Option<sql::Error> {
        loop {
            let termination = Arc::clone(&self.termination);
            let milestone = tokio::select! {
                biased;
                () = termination.notified() => self.wind_up().await,
                milestone = self.advance() => milestone,
            };
            match milestone {
                Milestone::Admit => self.admit(),
                Milestone::Left(request) => self.leave(Some(request)),
                Milestone::End(error) => {
                    self.hang_up().await;
                    return error;
                }
            }
        }
    }

    /// Advances a session that has been terminated. Neither its statement nor its client can hold that up for long.
    async fn wind_up(&mut self) -> Milestone {
        loop {
            if let Some(milestone) = Arc::clone(&self.hub.runtime).timeout(GRACE, self.advance()).await {
                return milestone;
            }
            if !std::mem::take(&mut self.output).is_empty() {
                self.connection.close();
            }
            // Again, because the statement may only have been about to wait.
            if let Some((client, _)) = self.session {
                self.hub.cancel(client);
            }
        }
    }

    /// See [`Connection::orphaned_schema`].
    pub fn orphaned_schema(&self) -> Option<u128> {
        self.connection.orphaned_schema()
    }

    /// Tells the client that the server ends.
    pub async fn shut_down(&mut self) {
        self.connection.shut_down("the server ends");
        self.run().await;
    }

    fn admit(&mut self) {
        match self.hub.runtime.random() {
            Ok(secret) => self.session = Some(self.hub.admit(&mut self.connection, secret as i32)),
            Err(error) => self.connection.shut_down(&error.to_string()),
        }
    }

    /// Does what the connection asks for, up to the next milestone.
    async fn advance(&mut self) -> Milestone {
        loop {
            if !self.output.is_empty() && self.write().await.is_err() {
                self.output.clear();
                self.connection.close();
            }
            match self.connection.next_effect() {
                Effect::Read => self.read_in_time().await,
                Effect::Write(bytes) => self.output = bytes,
                Effect::Call(call) => {
                    let (parts, response) = self.hub.call(call);
                    (self.parts, self.response) = (parts, Some(response));
                }
                Effect::Await => self.await_parsing_or_node().await,
                Effect::Encrypt => self.encrypt().await,
                Effect::RefuseParts => self.parts = None,
                Effect::Cancel => self.hub.cancel(self.session.as_ref().expect("only a session cancels").0),
                Effect::CancelOther(key) => self.hub.cancel_by_key(key),
                Effect::Admit => return Milestone::Admit,
                Effect::Leave(request) => return Milestone::Left(request),
                Effect::End(error) => return Milestone::End(error),
            }
        }
    }

    async fn write(&mut self) -> std::io::Result<()> {
        let limit = self.time_to_log_in();
        let write = async {
            // `write_all_buf` would call `writev`, which takes a longer way through the kernel than `send`.
            while !self.output.is_empty() {
                match self.client.socket.write(&self.output).await? {
                    0 => return Err(std::io::ErrorKind::WriteZero.into()),
                    written => self.output.advance(written),
                }
            }
            // The connection can use the memory again.
            self.output = Bytes::new();
            self.client.socket.flush().await
        };
        let Some(limit) = limit else { return write.await };
        self.hub.runtime.timeout(limit, write).await.unwrap_or_else(|| Err(std::io::ErrorKind::TimedOut.into()))
    }

    /// The time that is left, while the client has not logged in.
    fn time_to_log_in(&self) -> Option<Duration> {
        let pass = self.pass.as_ref().filter(|_| self.connection.patience() == Patience::Login)?;
        Some((self.opened_at + pass.login_time).saturating_sub(self.hub.runtime.now()))
    }

    async fn read_in_time(&mut self) {
        let limit = match self.connection.patience() {
            Patience::Unlimited => None,
            Patience::Login => self.time_to_log_in(),
            Patience::InTransaction(limit) => Some(limit),
        };
        let Some(limit) = limit else { return self.read().await };
        // Without the first test, a client that always has more to say would never run out of time.
        if limit.is_zero() || Arc::clone(&self.hub.runtime).timeout(limit, self.read()).await.is_none() {
            self.connection.time_out();
        }
    }

    async fn encrypt(&mut self) {
        let tls =
            self.pass.as_ref().and_then(|pass| pass.tls.as_ref()).expect("only a gate with certificates offers TLS");
        let limit = self.time_to_log_in().expect("TLS comes before the login");
        let plain = std::mem::replace(&mut self.client.socket, Box::new(tokio::io::empty()));
        let accepted = self.hub.runtime.timeout(limit, tls.accept_client(plain)).await;
        match accepted.unwrap_or_else(|| Err(std::io::ErrorKind::TimedOut.into())) {
            Ok(stream) => {
                self.client.socket = Box::new(stream);
                self.connection.encrypted(tls.certificate_hash());
            }
            Err(error) => {
                tracing::info!(origin = ?self.client.origin, %error, "the TLS handshake of a client has failed");
                self.connection.close();
            }
        }
    }

    /// TLS has a last message, without which some clients report an error.
    /// And a socket that is closed unread is reset, which would hide its refusal.
    async fn hang_up(&mut self) {
        if self.pass.as_ref().is_some_and(|pass| pass.tls.is_some() || matches!(pass.seat, Seat::Missing)) {
            // The client may be gone.
            self.hub.runtime.timeout(GRACE, self.client.socket.shutdown()).await;
        }
    }

    async fn read(&mut self) {
        if self.client.input.is_empty() {
            tokio::select! {
                biased;
                () = self.client.read(&self.hub) => {}
                () = self.connection.notified() => return,
            }
        }
        if self.client.input.is_empty() {
            return self.connection.close();
        }
        self.connection.receive(&self.client.input);
        self.client.input.clear();
    }

    async fn await_parsing_or_node(&mut self) {
        if let Some(parsing) = self.connection.take_parsing() {
            self.parsing = Some(self.hub.runtime.run_apart(Box::new(|| parsing.run())));
        }
        let Some(parsing) = &mut self.parsing else { return self.await_node().await };
        let session = self.session.as_ref().expect("only a session parses");
        tokio::select! {
            biased;
            () = parsing => {}
            never = self.client.cancel_when_gone(&self.hub, session) => match never {},
        }
        self.parsing = None;
    }

    async fn await_node(&mut self) {
        let Self { connection, client, hub, session, parts, response, .. } = self;
        let answer = async {
            if let Some(parts) = parts
                && let Some(part) = parts.recv().await
            {
                return connection.receive_part(part);
            }
            match response.as_mut().expect("a call is under way").await {
                Ok(response) => connection.receive_response(response),
                Err(_) => connection.shut_down("the node has stopped"),
            }
            *response = None;
        };
        tokio::select! {
            biased;
            () = answer => {}
            never = client.cancel_when_gone(hub, session.as_ref().expect("only a session calls")) => match never {},
        }
    }

    fn leave(&mut self, last: Option<Request>) {
        if let Some((client, _)) = self.session.take() {
            self.hub.leave(client, last);
        }
    }
}

/// Rolls the open transaction back, also after a panic.
impl Drop for Link {
    fn drop(&mut self) {
        let last = self.connection.abort();
        self.leave(last);
    }
}

impl Client {
    /// Appends the next bytes to the input, unless the client has left.
    async fn read(&mut self, hub: &Hub) {
        self.input.reserve(READ);
        if self.left_at.is_none() && !matches!(self.socket.read_buf(&mut self.input).await, Ok(1..)) {
            self.left_at = Some(hub.runtime.now());
        }
    }

    /// Cancels the work of a session once its client has left, so that it keeps no locks.
    async fn cancel_when_gone(&mut self, hub: &Hub, (id, canceller): &(ClientId, Canceller)) -> Infallible {
        let left_at = loop {
            match self.left_at {
                // A client in this process waits for the end of its session.
                _ if self.origin == Origin::Process => std::future::pending().await,
                Some(left_at) => break left_at,
                None if self.input.len() >= READ_AHEAD => std::future::pending().await,
                None => self.read(hub).await,
            }
        };
        if let Some(rest) = (left_at + GRACE).checked_sub(hub.runtime.now()) {
            hub.runtime.sleep(rest).await;
            hub.cancel(*id);
        }
        canceller.abandon();
        // Again and again, because the statement may only be about to wait.
        loop {
            hub.runtime.sleep(GRACE).await;
            hub.cancel(*id);
        }
    }
}
