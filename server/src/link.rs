//! Runs a [`Connection`]: moves its bytes through a socket, and its calls through the hub.

use std::convert::Infallible;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use engine::node::protocol::{ClientId, Request};
use engine::sql::{self, Output};
use engine_postgres::{Canceller, Connection, Effect, Response};
use tokio::sync::{mpsc, oneshot};

use crate::hub::Hub;
use crate::socket::Socket;

/// A client that has not asked for a session after so long is disconnected.
const PATIENCE: Duration = Duration::from_mins(1);

/// For so long, the work of a client that has left goes on. It may have sent its last statements without waiting.
const GRACE: Duration = Duration::from_millis(250);

/// The most bytes that are read at once.
const READ: usize = 16 << 10;

/// All state is here and not in a future, so that [`Link::shut_down`] can go on where [`Link::run`] was stopped.
pub struct Link {
    connection: Connection,
    socket: Socket,
    hub: Hub,
    /// The id of the session, while there is one.
    client: Option<ClientId>,
    input: BytesMut,
    /// What the client has yet to take.
    output: Bytes,
    /// The first rows of the last call's result. Dropping this ends its job.
    parts: Option<mpsc::Receiver<Output>>,
    response: Option<oneshot::Receiver<Response>>,
}

/// The effects that change how a link waits.
enum Milestone {
    Admit,
    Left(Request),
    End(Option<sql::Error>),
}

impl Link {
    pub fn new(connection: Connection, socket: Socket, hub: Hub) -> Self {
        let (input, output) = (BytesMut::with_capacity(READ), Bytes::new());
        Self { connection, socket, hub, client: None, input, output, parts: None, response: None }
    }

    /// Serves the client until the connection ends. Returns the error that has ended it, if one has.
    pub async fn run(&mut self) -> Option<sql::Error> {
        let mut milestone = tokio::time::timeout(PATIENCE, self.advance()).await.ok()?;
        loop {
            milestone = match milestone {
                Milestone::Admit => self.serve_session().await,
                Milestone::Left(request) => {
                    self.leave(Some(request));
                    self.advance().await
                }
                Milestone::End(error) => return error,
            };
        }
    }

    /// Tells the client that the server ends.
    pub async fn shut_down(&mut self) {
        self.connection.shut_down("the server ends");
        self.run().await;
    }

    async fn serve_session(&mut self) -> Milestone {
        let secret = match crate::random() {
            Ok(secret) => secret as i32,
            Err(error) => {
                self.connection.shut_down(&error.to_string());
                return self.advance().await;
            }
        };
        let (client, canceller) = self.hub.admit(&mut self.connection, secret);
        self.client = Some(client);
        let watch = cancel_when(self.socket.closed(), self.hub.clone(), client, canceller);
        tokio::select! {
            biased;
            milestone = self.advance() => milestone,
            never = watch => match never {},
        }
    }

    /// Does what the connection asks for, up to the next milestone.
    async fn advance(&mut self) -> Milestone {
        loop {
            if !self.output.is_empty() && self.socket.write(&mut self.output).await.is_err() {
                self.output.clear();
                self.connection.close();
            }
            match self.connection.next_effect() {
                Effect::Read => self.read().await,
                Effect::Write(bytes) => self.output = bytes,
                Effect::Call(call) => {
                    let (parts, response) = self.hub.call(call);
                    (self.parts, self.response) = (parts, Some(response));
                }
                Effect::Await => self.await_node().await,
                Effect::RefuseParts => self.parts = None,
                Effect::Cancel => self.hub.cancel(self.client.expect("only a session cancels")),
                Effect::CancelOther(key) => self.hub.cancel_by_key(key),
                Effect::Admit => return Milestone::Admit,
                Effect::Leave(request) => return Milestone::Left(request),
                Effect::End(error) => return Milestone::End(error),
            }
        }
    }

    async fn read(&mut self) {
        self.input.clear();
        match self.socket.read(&mut self.input).await {
            Ok(1..) => self.connection.receive(&self.input),
            Ok(0) | Err(_) => self.connection.close(),
        }
    }

    async fn await_node(&mut self) {
        if let Some(parts) = &mut self.parts
            && let Some(part) = parts.recv().await
        {
            return self.connection.receive_part(part);
        }
        match self.response.as_mut().expect("a call is under way").await {
            Ok(response) => self.connection.receive_response(response),
            Err(_) => self.connection.shut_down("the node has stopped"),
        }
        self.response = None;
    }

    fn leave(&mut self, last: Option<Request>) {
        if let Some(client) = self.client.take() {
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

/// Cancels the work of a session once `closed` is done, so that a client that has left keeps no locks.
async fn cancel_when(closed: impl Future<Output = ()>, hub: Hub, client: ClientId, canceller: Canceller) -> Infallible {
    closed.await;
    // Again and again, because the statement may only be about to wait.
    loop {
        tokio::time::sleep(GRACE).await;
        canceller.abandon();
        hub.cancel(client);
    }
}
