//! Runs a node on a thread of its own, for any number of connections.
//!
//! The thread takes all requests that wait, then ends the turn, and so one sync makes all of them durable. Long statements
//! run on other threads, and their results come back like requests. Clients are numbered by the lowest free id, because the
//! node remembers the last transaction of every id for good.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak, mpsc};
use std::thread;
use std::time::Instant;

use engine::node::Done;
use engine::node::protocol::{ClientId, Request};
use engine::sql::{Description, Output};
use tokio::runtime::Handle;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::sync::oneshot;

use crate::client::Client;
use crate::embedded::Embedded;
use crate::failure::Error;
use crate::host::{Host, Job, Response};

/// The stack of threads that parse or run statements. The deepest statements need up to 128 MiB without optimization, and
/// half of the smaller size with it. Only the used part takes memory.
pub const STACK: usize = if cfg!(debug_assertions) { 256 << 20 } else { 32 << 20 };

/// Tells when and why a node has stopped.
pub type Stopped = oneshot::Receiver<Result<(), Error>>;

/// Where the answer to a request goes.
struct Waiter {
    request: u64,
    reply: oneshot::Sender<Response>,
    /// Takes the first parts of a large result, if the client can use them.
    parts: Option<Sender<Output>>,
    /// The columns that the client expects.
    description: Option<Arc<Description>>,
}

enum Message {
    Request {
        request: Request,
        /// Where the reply goes; `None` if there is none.
        reply: Option<Waiter>,
    },
    Done(Box<Done>),
    Cancel(ClientId),
}

/// A handle to a node. The node stops when the last one is gone.
#[derive(Clone)]
pub struct Hub {
    inbox: Arc<mpsc::Sender<Message>>,
    transactions: Arc<AtomicU64>,
    /// The ids of the clients that exist, as positions.
    clients: Arc<Mutex<Vec<bool>>>,
}

impl Hub {
    /// Opens the node in a directory. Long statements run on the threads of `workers`.
    pub fn start(directory: PathBuf, workers: Handle) -> Result<(Self, Stopped), Error> {
        let open = move |numbers: Arc<AtomicU64>| {
            let mut host = Host::open(&directory)?;
            numbers.store(host.first_transaction(), Ordering::Relaxed);
            host.drop_orphans(Client::new(1, numbers))?;
            Ok(host)
        };
        Self::spawn(open, |mut host, messages, inbox| run(&mut host, &messages, &Jobs { inbox, workers }))
    }

    /// Opens a database that a program embeds in place of a node. It serves one client.
    pub fn embed(directory: PathBuf) -> Result<(Self, Stopped), Error> {
        let open = move |_| Embedded::open(&directory).map_err(Error::Embedded);
        Self::spawn(open, |mut database, messages, _| {
            for message in messages {
                if let Message::Request { request, reply: Some(waiter) } = message {
                    // A client that is gone needs no reply.
                    let _ = waiter.reply.send(database.answer(request, waiter.description)?);
                }
            }
            Ok(())
        })
    }

    fn spawn<T>(
        open: impl FnOnce(Arc<AtomicU64>) -> Result<T, Error> + Send + 'static,
        serve: impl FnOnce(T, mpsc::Receiver<Message>, Weak<mpsc::Sender<Message>>) -> Result<(), Error> + Send + 'static,
    ) -> Result<(Self, Stopped), Error> {
        let (sender, messages) = mpsc::channel();
        let hub = Self { inbox: Arc::new(sender), transactions: Arc::default(), clients: Arc::default() };
        // Only a weak reference, because the node runs for as long as others can reach it.
        let (inbox, numbers) = (Arc::downgrade(&hub.inbox), Arc::clone(&hub.transactions));
        let (opened, opening) = mpsc::channel();
        let (stopped, stopping) = oneshot::channel();
        let run = move || {
            // The node cannot move to another thread, so this one opens it.
            let result = open(numbers).and_then(|node| {
                // If the receivers are gone, then so are the requests.
                let _ = opened.send(());
                serve(node, messages, inbox)
            });
            let _ = stopped.send(result);
        };
        thread::Builder::new().name("node".into()).stack_size(STACK).spawn(run).map_err(Error::Thread)?;
        match opening.recv() {
            Ok(()) => Ok((hub, stopping)),
            Err(mpsc::RecvError) => match stopping.blocking_recv() {
                Ok(Err(error)) => Err(error),
                Ok(Ok(())) | Err(_) => Err(Error::Panicked),
            },
        }
    }

    /// Creates a client with a free id.
    pub fn client(&self) -> Client {
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        let id = clients.iter().position(|taken| !taken).unwrap_or(clients.len());
        match clients.get_mut(id) {
            Some(taken) => *taken = true,
            None => clients.push(true),
        }
        // Clients see the id as the number of a process, which is never 0.
        Client::new(id as ClientId + 1, Arc::clone(&self.transactions))
    }

    /// Ends a client, so that its id is free again.
    pub fn leave(&self, client: &Client) {
        self.send(client.disconnect(), None);
        self.clients.lock().unwrap_or_else(PoisonError::into_inner)[client.id() as usize - 1] = false;
    }

    /// Returns `None` if the node has stopped.
    pub async fn ask(&self, request: Request, description: Option<Arc<Description>>) -> Option<Response> {
        let (reply, answer) = oneshot::channel();
        let waiter = Waiter { request: request.request, reply, parts: None, description };
        self.send(request, Some(waiter));
        answer.await.ok()
    }

    /// Sends a query. The first parts of its result come before its reply, and its job waits while nobody takes them.
    pub fn ask_in_parts(
        &self,
        request: Request,
        description: Option<Arc<Description>>,
    ) -> (Receiver<Output>, oneshot::Receiver<Response>) {
        let ((sender, parts), (reply, answer)) = (channel(1), oneshot::channel());
        let waiter = Waiter { request: request.request, reply, parts: Some(sender), description };
        self.send(request, Some(waiter));
        (parts, answer)
    }

    /// Cancels the statement that a client waits for, if it runs for long.
    pub fn cancel(&self, client: ClientId) {
        // A node that has stopped runs nothing.
        let _ = self.inbox.send(Message::Cancel(client));
    }

    fn send(&self, request: Request, reply: Option<Waiter>) {
        // A node that has stopped drops the request, and so whoever waits for the reply notices.
        let _ = self.inbox.send(Message::Request { request, reply });
    }
}

/// Runs statements apart from the node.
struct Jobs {
    inbox: Weak<mpsc::Sender<Message>>,
    workers: Handle,
}

impl Jobs {
    fn start(&self, job: Job, parts: Option<Sender<Output>>) {
        let inbox = Weak::clone(&self.inbox);
        self.workers.spawn_blocking(move || {
            let done = match parts {
                Some(parts) => {
                    job.stream(|part| parts.blocking_send(part).map_or(ControlFlow::Break(()), ControlFlow::Continue))
                }
                None => job.run(),
            };
            if let Some(inbox) = inbox.upgrade() {
                // A node that has stopped needs no results.
                let _ = inbox.send(Message::Done(Box::new(done)));
            }
        });
    }
}

/// Runs the node until nobody can send requests any more.
fn run(host: &mut Host, inbox: &mpsc::Receiver<Message>, jobs: &Jobs) -> Result<(), Error> {
    // A client waits for one reply at a time.
    let mut waiting: BTreeMap<ClientId, Waiter> = BTreeMap::new();
    let mut more = false;
    loop {
        if !more {
            let until_tick = host.next_tick().saturating_duration_since(Instant::now());
            match inbox.recv_timeout(until_tick) {
                Ok(message) => take(host, message, &mut waiting)?,
                Err(mpsc::RecvTimeoutError::Timeout) => {}
                Err(mpsc::RecvTimeoutError::Disconnected) => return Ok(()),
            }
        }
        while let Ok(message) = inbox.try_recv() {
            take(host, message, &mut waiting)?;
        }
        host.tick()?;
        let answer = |response: Response| {
            if let Entry::Occupied(waiter) = waiting.entry(response.reply.client)
                && waiter.get().request == response.reply.request
            {
                // A client that is gone needs no reply.
                let _ = waiter.remove().reply.send(response);
            }
        };
        let mut started = Vec::new();
        more = host.turn(answer, |job| started.push(job))?;
        for job in started {
            let parts = waiting.get_mut(&job.client()).and_then(|waiter| waiter.parts.take());
            jobs.start(job, parts);
        }
    }
}

fn take(host: &mut Host, message: Message, waiting: &mut BTreeMap<ClientId, Waiter>) -> Result<(), Error> {
    let (request, reply) = match message {
        Message::Request { request, reply } => (request, reply),
        Message::Done(done) => return host.finish(*done),
        Message::Cancel(client) => {
            host.cancel(client);
            return Ok(());
        }
    };
    host.expect_columns(request.client, reply.as_ref().and_then(|waiter| waiter.description.clone()));
    match reply {
        Some(reply) => waiting.insert(request.client, reply),
        // The client has left, perhaps without waiting for its last reply.
        None => waiting.remove(&request.client),
    };
    host.step(request)
}
