//! A connection as its host sees it: a state machine that says what to do next.

use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use engine::node::protocol::{ClientId, Request};
use engine::raft::NodeId;
use engine::sql::memory::MemoryBudget;
use engine::sql::{self, Output, SqlState};

use crate::call::{Call, Response};
use crate::cancel::Canceller;
use crate::client::Client;
use crate::conversation::Conversation;
use crate::failure::Failure;
use crate::guard::{Guard, Patience};
use crate::login;
use crate::message::{Backend, CancelKey};
use crate::monitor::{Arrival, Monitor, Origin, Signal};
use crate::parsing::Parsing;
use crate::port::Port;
use crate::report::Report;
use crate::session::Session;
use crate::startup::{self, Opening};
use crate::wire::{Peer, Wire};

/// What the host must do for a [`Connection`], before it asks for the next effect.
///
/// `Read`, `Encrypt`, `Admit` and `Await` come again until the host has answered them. The list is exhaustive, because a host cannot
/// ignore any of them.
#[derive(Debug)]
pub enum Effect {
    /// Wait for the client. Then call [`Connection::receive`], or [`Connection::close`] at the end of its bytes, or
    /// [`Connection::time_out`] at the end of its [patience](Connection::patience). Stop waiting when
    /// [`Connection::notified`] is done.
    Read,
    /// Do the handshake of TLS. Then call [`Connection::encrypted`], or [`Connection::close`] if it has failed. This comes only if
    /// a [`Guard`] offers encryption.
    Encrypt,
    /// Send all these bytes to the client, or call [`Connection::close`] if it is gone. A client that reads slowly holds up its
    /// connection here.
    Write(Bytes),
    /// The client wants a session: call [`Connection::admit`].
    Admit,
    /// Give this to the node.
    Call(Call),
    /// Wait for the node. Then call [`Connection::receive_part`] or [`Connection::receive_response`].
    Await,
    /// Nobody wants more parts of the last call's result, so its job can end. Its response is still needed.
    RefuseParts,
    /// [Cancel](engine::node::Node::cancel) the statement of this session.
    Cancel,
    /// The client wants to cancel the work of another session: pass the secret to the [`Canceller`] of that process.
    CancelOther(CancelKey),
    /// Give this last request to the node, which does not answer it. Then another session can have the client's id.
    Leave(Request),
    /// The connection has ended, with the error that the client was sent last, if that was the reason.
    End(Option<sql::Error>),
}

/// What a session needs from its host.
#[derive(Debug)]
pub struct Admission {
    /// No other session of the cluster may have this id now. The client sees its lowest 32 bits as the number of a process.
    pub client: ClientId,
    /// The next number of a transaction or request. It must be higher than all that were ever used with the id. Sessions can
    /// share it.
    pub numbers: Arc<AtomicU64>,
    /// A random number, with which the client can cancel its statements.
    pub secret: i32,
}

/// One client's connection. The host calls [`Connection::next_effect`] and does what that says, until [`Effect::End`].
///
/// ```
/// use engine_postgres::{Connection, Effect};
///
/// let mut connection = Connection::remote();
/// assert!(matches!(connection.next_effect(), Effect::Read));
/// // The client asks for TLS, and is refused.
/// connection.receive(&[0, 0, 0, 8, 4, 210, 22, 47]);
/// assert!(matches!(connection.next_effect(), Effect::Write(bytes) if bytes == "N"));
/// connection.close();
/// assert!(matches!(connection.next_effect(), Effect::End(None)));
/// ```
pub struct Connection {
    port: Port,
    /// `None` once it has ended.
    task: Option<Pin<Box<dyn Future<Output = Option<sql::Error>> + Send>>>,
}

/// Whose temporary tables are left.
#[derive(Clone, Copy, Debug)]
pub enum Orphans {
    /// Those of all other sessions.
    All,
    /// Those of the earlier incarnations of a node.
    OfNode(NodeId),
    /// Those in one [schema](Connection::orphaned_schema).
    OfSession(u128),
}

impl Connection {
    /// A connection that begins with the client's startup message. It believes any user name, even if there are passwords.
    pub fn remote() -> Self {
        Self::new(|port| serve(port, Peer::Remote, None))
    }

    /// Like [`Connection::remote`], but the client must log in.
    pub fn guarded(guard: Guard) -> Self {
        Self::new(|port| serve(port, Peer::Remote, Some(guard)))
    }

    /// A connection for a client in this process. It has no startup message, and its output is always UTF-8.
    pub fn local() -> Self {
        Self::new(|port| serve(port, Peer::Local, None))
    }

    /// A session without a client, which drops the temporary tables of sessions that have ended.
    pub fn dropping_orphans(orphans: Orphans) -> Self {
        Self::new(async move |port| {
            let drop_orphans = async { Session::connect(port).await?.drop_orphans(orphans).await };
            drop_orphans.await.err()?.into_report().map(Report::into_sql)
        })
    }

    /// A session without a client, which gives the superuser `initial_password` unless it has a password. It ends with 28000 if
    /// `needs_password` and no role has one then.
    pub fn securing(initial_password: Option<String>, needs_password: bool) -> Self {
        Self::new(async move |port| {
            let secure = async { login::secure(Session::connect(port).await?, initial_password, needs_password).await };
            secure.await.err()?.into_report().map(Report::into_sql)
        })
    }

    /// A session without a client, which replaces the password of the superuser.
    pub fn resetting_password(password: String) -> Self {
        Self::new(async move |port| {
            let reset = async { login::set_password(&mut Session::connect(port).await?, &password).await };
            reset.await.err()?.into_report().map(Report::into_sql)
        })
    }

    /// Sends a client this error at once, and reads nothing.
    pub fn refusing_with(error: sql::Error) -> Self {
        Self::new(move |port| fail(Wire::new(port, Peer::Remote), error.into()))
    }

    fn new<F: Future<Output = Option<sql::Error>> + Send + 'static>(task: impl FnOnce(Port) -> F) -> Self {
        let port = Port::default();
        Self { task: Some(Box::pin(task(port.clone()))), port }
    }

    /// Shows a new connection to a monitor. `address` is that of its client. The host must then answer
    /// [`Node::wants_facts`](engine::node::Node::wants_facts).
    ///
    /// Any thread may call `wake`, when another session signals this one. The host then
    /// [cancels](engine::node::Node::cancel) the session's statement. After [`Signal::Terminate`] it also stops waiting for
    /// the client, and asks for the next effect.
    #[must_use]
    pub fn monitored(
        self,
        monitor: Monitor,
        address: Option<SocketAddr>,
        wake: impl Fn(ClientId, Signal) + Send + Sync + 'static,
    ) -> Self {
        let origin = Origin { address, ..Origin::default() };
        self.port.mailbox().arrival = Some(Arrival { monitor, origin, wake: AssertUnwindSafe(Box::new(wake)) });
        self
    }

    /// Leaves the parsing of long texts to the host, which must then ask for [one](Connection::take_parsing) at each
    /// [`Effect::Await`].
    #[must_use]
    pub fn parsing_apart(self) -> Self {
        self.port.mailbox().parses_apart = true;
        self
    }

    /// Counts what a new connection holds in a budget. What does not fit there fails with 53200.
    #[doc(hidden)]
    #[must_use]
    pub fn sharing(self, memory: MemoryBudget) -> Self {
        self.port.mailbox().held_by_node = memory.reservation();
        self.port.mailbox().memory = memory;
        self
    }

    /// What the present [`Effect::Await`] waits for, if that is not the node. The host runs it, and asks for the next effect.
    pub fn take_parsing(&mut self) -> Option<Parsing> {
        self.port.mailbox().parsing.take()
    }

    /// Goes on until the host has to do something.
    pub fn next_effect(&mut self) -> Effect {
        if let Some(effect) = self.port.mailbox().effects.pop_front() {
            return effect;
        }
        let Some(task) = &mut self.task else { return Effect::End(None) };
        if let Poll::Ready(error) = task.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            self.task = None;
            let arrival = self.port.mailbox().arrival.take();
            if let (Some(arrival), Some(error)) = (arrival, &error) {
                arrival.refuse(error);
            }
            self.port.emit(Effect::End(error));
        }
        self.port.mailbox().effects.pop_front().expect("a connection says what it waits for")
    }

    /// Takes bytes of the client, which can end anywhere in a message.
    pub fn receive(&mut self, bytes: &[u8]) {
        self.port.mailbox().input.extend_from_slice(bytes);
    }

    /// Is done when a connection that waits at [`Effect::Read`] has notifications for its client. A host without tasks can
    /// instead ask for the next effect after each turn of the node.
    pub fn notified(&self) -> impl Future<Output = ()> + use<> {
        let inbox = self.port.mailbox().awaited_inbox.clone();
        std::future::poll_fn(move |context| inbox.as_ref().map_or(Poll::Pending, |inbox| inbox.poll(context)))
    }

    /// Says that the client is gone. The session still needs its node, to drop its temporary tables.
    pub fn close(&mut self) {
        self.port.mailbox().is_closed = true;
    }

    /// After [`Effect::End`]: the temporary schema that the session could not empty, for example because another transaction was changing
    /// the schema. The host should [drop its tables](Connection::dropping_orphans) later.
    pub fn orphaned_schema(&self) -> Option<u128> {
        self.port.mailbox().temporary_schema
    }

    /// How long the host should wait in the present [`Effect::Read`] or [`Effect::Encrypt`].
    pub fn patience(&self) -> Patience {
        self.port.mailbox().patience
    }

    /// Answers [`Effect::Read`] when the [patience](Connection::patience) is over. The connection tells its client, and ends.
    pub fn time_out(&mut self) {
        let mut mailbox = self.port.mailbox();
        assert_ne!(mailbox.patience, Patience::Unlimited, "only a wait with a limit times out");
        mailbox.has_timed_out = true;
    }

    /// Answers [`Effect::Encrypt`]. With the hash of the server's certificate (`tls-server-end-point` of RFC 5929), the client
    /// can bind its login to this channel.
    pub fn encrypted(&mut self, certificate_hash: Option<Vec<u8>>) {
        let mut mailbox = self.port.mailbox();
        assert!(mailbox.input.is_empty(), "the host reads nothing between the request for TLS and the handshake");
        (mailbox.is_encrypted, mailbox.channel_binding) = (true, certificate_hash);
    }

    /// Answers [`Effect::Admit`].
    pub fn admit(&mut self, Admission { client, numbers, secret }: Admission) -> Canceller {
        let canceller = Canceller::new(secret);
        self.port.mailbox().canceller = Some(canceller.clone());
        self.port.mailbox().admitted = Some((Client::new(client, numbers), canceller.clone()));
        canceller
    }

    /// Takes the next rows that the job of the last call has passed on.
    pub fn receive_part(&mut self, part: Output) {
        let mut mailbox = self.port.mailbox();
        assert!(mailbox.asked.is_some(), "the parts of a result come before its response");
        mailbox.parts.push_back(part);
    }

    /// Takes the response to the last call.
    pub fn receive_response(&mut self, response: Response) {
        let mut mailbox = self.port.mailbox();
        let answered = (response.reply.client, response.reply.request);
        assert_eq!(mailbox.asked.take(), Some(answered), "a response answers the last call, once");
        mailbox.held_by_node.clear();
        mailbox.held_by_node.force(response.held_bytes);
        mailbox.collected_bytes = response.collected_bytes;
        mailbox.response = Some(response);
    }

    /// Ends the connection, because its server or its node ends. The client is told the reason. From now on, the connection
    /// waits only for the client to take that.
    pub fn shut_down(&mut self, reason: &str) {
        self.port.mailbox().interruption.get_or_insert_with(|| Report::error(SqlState::ADMIN_SHUTDOWN, reason));
    }

    /// Ends the connection at once. Returns the request of [`Effect::Leave`], if the host has yet to give that to the node.
    pub fn abort(&mut self) -> Option<Request> {
        self.task = None;
        let effects = std::mem::take(&mut self.port.mailbox().effects);
        effects.into_iter().find_map(|effect| if let Effect::Leave(request) = effect { Some(request) } else { None })
    }
}

/// Serves a client until it leaves, or until an error ends the connection.
async fn serve(port: Port, peer: Peer, guard: Option<Guard>) -> Option<sql::Error> {
    let mut wire = Wire::new(port.clone(), peer);
    let report = converse(&mut wire, port, peer, guard.as_ref()).await.err()?.into_report()?;
    fail(wire, report).await
}

async fn fail(mut wire: Wire, report: Report) -> Option<sql::Error> {
    // The client may be gone by now.
    if wire.put(&Backend::Error(report.clone().into_fields("FATAL"))).is_ok() {
        let _ = wire.flush().await;
    }
    Some(report.into_sql())
}

async fn converse(wire: &mut Wire, port: Port, peer: Peer, guard: Option<&Guard>) -> Result<(), Failure> {
    let session = match peer {
        Peer::Local => Session::connect(port).await?,
        Peer::Remote => match startup::open(wire, guard).await? {
            Opening::Session(request) => {
                port.name_user(request.settings.get("user"));
                let mut session = Session::connect(port).await?;
                startup::introduce(wire, &mut session, &request, guard).await?;
                session
            }
            // As in PostgreSQL, there is no answer.
            Opening::Cancel(key) => {
                port.emit(Effect::CancelOther(key));
                return Ok(());
            }
            Opening::Nothing => return Ok(()),
        },
    };
    Conversation::new(wire, session).run().await
}
