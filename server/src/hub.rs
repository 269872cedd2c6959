//! How connections reach their node: a queue of messages, and the table of sessions.
//!
//! The node takes all messages that wait, then ends its turn, and so one sync makes all of them durable. Results of jobs and
//! messages of peers come through the same queue.

use std::num::NonZero;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use engine::node::Done;
use engine::node::protocol::{ClientId, Request};
use engine::raft::NodeId;
use engine::sql::memory::MemoryBudget;
use engine::sql::{Output, SessionId};
use engine_postgres::{Admission, Call, Canceller, Connection, Response, message::CancelKey};
use tokio::sync::mpsc::{self, Receiver, Sender, UnboundedReceiver, UnboundedSender, WeakUnboundedSender};
use tokio::sync::oneshot;

use crate::cluster::{self, Answer, Order};
use crate::failure::Error;
use crate::limits::client_memory;
use crate::observe::{Figures, Observation};
use crate::runtime::Runtime;
use crate::settings::SharedSettings;

/// The stack of threads that parse or run statements. The deepest statements need up to 128 MiB without optimization, and
/// half of the smaller size with it. Only the used part takes memory.
pub const STACK: usize = if cfg!(debug_assertions) { 256 << 20 } else { 32 << 20 };

/// Where the answer to a request goes.
pub struct Waiter {
    pub request: u64,
    pub reply: oneshot::Sender<Response>,
    /// Takes the first parts of a large result, if the client can use them.
    pub parts: Option<Sender<Output>>,
}

pub enum Message {
    Request {
        call: Call,
        /// Where the reply goes; `None` if there is none.
        reply: Option<Waiter>,
    },
    Done(Box<Done>),
    Cancel(ClientId),
    Peer(cluster::Event),
    Order(Order, oneshot::Sender<Answer>),
    Figures(oneshot::Sender<Figures>),
    /// The [task](crate::vital) with this name has died.
    Died(&'static str),
    Stop,
    Backup(Box<cluster::BackupRequest>),
}

/// A handle to a node. The node stops when the last one is gone.
#[derive(Clone)]
pub struct Hub {
    pub runtime: Arc<dyn Runtime>,
    pub settings: SharedSettings,
    pub observation: Observation,
    pub memory: MemoryBudget,
    inbox: UnboundedSender<Message>,
    node: NodeId,
    /// Tells the clients of this process from those of earlier ones, whose outcomes the store still has.
    incarnation: NonZero<u32>,
    /// The next number of a request or a transaction.
    numbers: Arc<AtomicU64>,
    /// The sessions that exist. The slot of a session is its position plus 1. A slot is used again, so that the store has few
    /// records of clients.
    sessions: Arc<Mutex<Vec<Option<Canceller>>>>,
}

impl Hub {
    /// Returns the hub of a node, and the end of its queue.
    pub fn new(
        node: NodeId,
        runtime: Arc<dyn Runtime>,
        settings: SharedSettings,
    ) -> Result<(Self, UnboundedReceiver<Message>), Error> {
        let (inbox, messages) = mpsc::unbounded_channel();
        let incarnation = NonZero::new(runtime.random()? as u32).unwrap_or(NonZero::<u32>::MAX);
        let numbers = Arc::new(AtomicU64::new(1));
        let memory = MemoryBudget::new(client_memory(&settings.get(), runtime.memory()));
        let observation = Observation::new(settings.clone(), Arc::clone(&runtime), memory.clone())?;
        Ok((
            Self {
                runtime,
                settings,
                observation,
                memory,
                inbox,
                node,
                incarnation,
                numbers,
                sessions: Arc::default(),
            },
            messages,
        ))
    }

    pub fn node(&self) -> NodeId {
        self.node
    }

    /// For those who must not keep the node running.
    pub fn weak_inbox(&self) -> WeakUnboundedSender<Message> {
        self.inbox.downgrade()
    }

    fn sessions(&self) -> MutexGuard<'_, Vec<Option<Canceller>>> {
        self.sessions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn client_in(&self, slot: u32) -> ClientId {
        SessionId::new(self.node, self.incarnation, slot).0
    }

    /// Gives a connection a session with a free id.
    pub fn admit(&self, connection: &mut Connection, secret: i32) -> (ClientId, Canceller) {
        let mut sessions = self.sessions();
        let position = sessions.iter().position(Option::is_none).unwrap_or(sessions.len());
        if position == sessions.len() {
            sessions.push(None);
        }
        let client = self.client_in(position as u32 + 1);
        let canceller = connection.admit(Admission { client, numbers: Arc::clone(&self.numbers), secret });
        sessions[position] = Some(canceller.clone());
        (client, canceller)
    }

    /// Ends a session, with its last request if the node knows it. Then its id is free again.
    pub fn leave(&self, client: ClientId, last: Option<Request>) {
        if let Some(request) = last {
            self.send(Message::Request { call: request.into(), reply: None });
        }
        self.sessions()[SessionId(client).slot() as usize - 1] = None;
    }

    /// Sends a call. If it takes parts, they come before the response, and its job waits while nobody takes them. The
    /// response fails if the node has stopped.
    pub fn call(&self, call: Call) -> (Option<Receiver<Output>>, oneshot::Receiver<Response>) {
        let (sender, parts) = call.takes_parts.then(|| mpsc::channel(1)).unzip();
        let (reply, response) = oneshot::channel();
        let waiter = Waiter { request: call.request.request, reply, parts: sender };
        self.send(Message::Request { call, reply: Some(waiter) });
        (parts, response)
    }

    /// Takes a client's request to cancel what a session does.
    pub fn cancel_by_key(&self, CancelKey { process, secret }: CancelKey) {
        let named = SessionId(u64::from(process as u32));
        // Locked until the message is sent, so that it cannot hit a later session with the same id.
        let sessions = self.sessions();
        let session = (named.slot() as usize).checked_sub(1).and_then(|position| sessions.get(position)?.as_ref());
        if named.node() == self.node && session.is_some_and(|session| session.cancel(secret)) {
            self.cancel(self.client_in(named.slot()));
        }
    }

    /// Cancels the statement that a client waits for.
    pub fn cancel(&self, client: ClientId) {
        self.send(Message::Cancel(client));
    }

    /// Has the node carry out an order of an operator.
    pub async fn order(&self, order: Order) -> Answer {
        let (reply, answer) = oneshot::channel();
        self.send(Message::Order(order, reply));
        answer.await.unwrap_or_else(|_| Answer::Refused("the node has stopped".into()))
    }

    /// A node that has stopped drops the message, and so whoever waits for a reply notices.
    pub fn send(&self, message: Message) {
        let _ = self.inbox.send(message);
    }
}
