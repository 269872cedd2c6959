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
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError, Weak, mpsc};
use std::thread;
use std::time::Instant;

use engine::database::DatabaseOptions;
use engine::node::Done;
use engine::node::protocol::{ClientId, Request};
use engine::sql::Output;
use engine::storage::Engine;
use engine_postgres::{Admission, Call, Canceller, Connection, Embedded, Response, message::CancelKey};
use tokio::runtime::Handle;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::sync::oneshot;

use crate::failure::Error;
use crate::host::{Host, Job, now};

/// The stack of threads that parse or run statements. The deepest statements need up to 128 MiB without optimization, and
/// half of the smaller size with it. Only the used part takes memory.
pub const STACK: usize = if cfg!(debug_assertions) { 256 << 20 } else { 32 << 20 };

/// The beginning of the clock of an embedded database.
static START: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Tells when and why a node has stopped.
pub type Stopped = oneshot::Receiver<Result<(), Error>>;

/// Where the answer to a request goes.
struct Waiter {
    request: u64,
    reply: oneshot::Sender<Response>,
    /// Takes the first parts of a large result, if the client can use them.
    parts: Option<Sender<Output>>,
}

enum Message {
    Request {
        call: Call,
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
    /// The sessions that exist. The id of a client is its position plus 1.
    sessions: Arc<Mutex<Vec<Option<Canceller>>>>,
}

impl Hub {
    /// Opens the node in a directory. Long statements run on the threads of `workers`.
    pub fn start(directory: PathBuf, workers: Handle) -> Result<(Self, Stopped), Error> {
        let open = move |numbers: Arc<AtomicU64>| {
            let mut host = Host::open(&directory)?;
            numbers.store(host.first_transaction(), Ordering::Relaxed);
            host.drop_orphans(&numbers)?;
            Ok(host)
        };
        Self::spawn(open, |mut host, messages, inbox| run(&mut host, &messages, &Jobs { inbox, workers }))
    }

    /// Opens a database that a program embeds in place of a node. It serves one client.
    pub fn embed(directory: PathBuf) -> Result<(Self, Stopped), Error> {
        let open = move |_| {
            let options =
                DatabaseOptions { time: Some(now), clock: Some(|| START.elapsed()), ..DatabaseOptions::default() };
            let database = engine::Database::open_any(&directory, Engine::BitCask, options);
            database.and_then(|database| Embedded::new(database.session())).map_err(Error::Embedded)
        };
        Self::spawn(open, |mut database, messages, _| {
            for message in messages {
                if let Message::Request { call, reply: Some(waiter) } = message {
                    // A client that is gone needs no reply.
                    let _ = waiter.reply.send(database.answer(call).map_err(Error::Embedded)?);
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
        let hub = Self { inbox: Arc::new(sender), transactions: Arc::default(), sessions: Arc::default() };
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

    fn sessions(&self) -> MutexGuard<'_, Vec<Option<Canceller>>> {
        self.sessions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives a connection a session with a free id.
    pub fn admit(&self, connection: &mut Connection, secret: i32) -> (ClientId, Canceller) {
        let mut sessions = self.sessions();
        let position = sessions.iter().position(Option::is_none).unwrap_or(sessions.len());
        if position == sessions.len() {
            sessions.push(None);
        }
        // Clients see the id as the number of a process, which is never 0.
        let client = position as ClientId + 1;
        let canceller = connection.admit(Admission { client, numbers: Arc::clone(&self.transactions), secret });
        sessions[position] = Some(canceller.clone());
        (client, canceller)
    }

    /// Ends a session, with its last request if the node knows it. Then its id is free again.
    pub fn leave(&self, client: ClientId, last: Option<Request>) {
        if let Some(request) = last {
            self.send(request.into(), None);
        }
        self.sessions()[client as usize - 1] = None;
    }

    /// Sends a call. If it takes parts, they come before the response, and its job waits while nobody takes them. The
    /// response fails if the node has stopped.
    pub fn call(&self, call: Call) -> (Option<Receiver<Output>>, oneshot::Receiver<Response>) {
        let (sender, parts) = call.takes_parts.then(|| channel(1)).unzip();
        let (reply, response) = oneshot::channel();
        let waiter = Waiter { request: call.request.request, reply, parts: sender };
        self.send(call, Some(waiter));
        (parts, response)
    }

    /// Takes a client's request to cancel what a session does.
    pub fn cancel_by_key(&self, CancelKey { process, secret }: CancelKey) {
        // Locked until the message is sent, so that it cannot hit a later session with the same id.
        let sessions = self.sessions();
        let position = usize::try_from(process).ok().and_then(|process| process.checked_sub(1));
        let canceller = position.and_then(|position| sessions.get(position)?.as_ref());
        if canceller.is_some_and(|canceller| canceller.cancel(secret)) {
            self.cancel(process as ClientId);
        }
    }

    /// Cancels the statement that a client waits for, if it runs for long.
    pub fn cancel(&self, client: ClientId) {
        // A node that has stopped runs nothing.
        let _ = self.inbox.send(Message::Cancel(client));
    }

    fn send(&self, call: Call, reply: Option<Waiter>) {
        // A node that has stopped drops the request, and so whoever waits for the reply notices.
        let _ = self.inbox.send(Message::Request { call, reply });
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
    let (call, reply) = match message {
        Message::Request { call, reply } => (call, reply),
        Message::Done(done) => return host.finish(*done),
        Message::Cancel(client) => {
            host.cancel(client);
            return Ok(());
        }
    };
    match reply {
        Some(reply) => waiting.insert(call.request.client, reply),
        // The client has left, perhaps without waiting for its last reply.
        None => waiting.remove(&call.request.client),
    };
    host.step(call)
}
