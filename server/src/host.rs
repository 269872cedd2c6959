//! Runs a node on the files of a directory. Nothing else in this crate touches the engine's node.
//!
//! The node is the only voter of its cluster, so it leads as soon as it has opened. The host passes requests in, and
//! hands out the replies of a turn when everything behind them is durable. Long statements come out as a [`Job`], which can
//! run on any thread, so that others need not wait for them.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant, SystemTime};

use engine::disk::{DeferringDisk, OsDisk};
use engine::node::protocol::ClientId;
use engine::node::{self, Config, Done, Freshness, GatewayOptions, Input, Node, Ready, Replica, TemporaryFiles};
use engine::raft::{self, NodeId, Role, Term};
use engine::sql::Output;
use engine::storage::{AnyStorage, Engine};
use engine_postgres::{Admission, Call, Connection, Effect, Response, gateway_options};

use crate::directory::{Directory, STORE};
use crate::failure::Error;

/// The unit of the node's timeouts. Nothing is lost on the way within a process, so only garbage collection,
/// `statement_timeout` and `lock_timeout` need it.
pub const TICK: Duration = Duration::from_millis(25);

/// The storage engine of new nodes.
const ENGINE: Engine = Engine::BTree;

/// Each term has 2 to the power of this many numbers for transactions.
const TRANSACTION_BITS: u32 = 40;

type HostDisk = DeferringDisk<OsDisk>;
type HostNode = Node<HostDisk, AnyStorage<HostDisk>>;

/// A statement that runs apart from the node.
pub struct Job {
    statement: node::Job,
    replica: Replica<AnyStorage<HostDisk>>,
    files: TemporaryFiles<OsDisk>,
}

impl Job {
    /// Runs the statement to its end. [`Host::finish`] takes the result.
    pub fn run(self) -> Done {
        self.statement.run_with(&self.replica, Some(&self.files), &|| {}, None)
    }

    /// Like [`Job::run`], and passes the rows of a query to `take` in parts.
    pub fn stream(self, mut take: impl FnMut(Output) -> ControlFlow<()>) -> Done {
        self.statement.run_with(&self.replica, Some(&self.files), &|| {}, Some(&mut take))
    }

    pub fn client(&self) -> ClientId {
        self.statement.client()
    }
}

pub struct Host {
    node: HostNode,
    files: TemporaryFiles<OsDisk>,
    ready: Ready,
    next_tick: Instant,
    /// The time that the node was told last, in milliseconds since 1970. It never goes back.
    time: u64,
    /// The last field, so that the directory stays locked until the node has closed its files.
    _directory: Directory,
}

impl Host {
    /// Opens the node in a directory, and creates one if the directory is missing or empty.
    pub fn open(path: &Path) -> Result<Self, Error> {
        let directory = Directory::open(path)?;
        let files = TemporaryFiles::open(directory.disk.clone()).map_err(node::Error::from)?;
        let mut node = start(directory.id, &DeferringDisk::new(directory.disk.clone()))?;
        node.spill_to(&files);
        Ok(Self { node, files, ready: Ready::default(), next_tick: Instant::now(), time: 0, _directory: directory })
    }

    /// A number for transactions that is higher than all that earlier processes have used with this directory: each
    /// process has led in a later term, and uses fewer numbers than it leaves free.
    pub fn first_transaction(&self) -> u64 {
        self.node.raft().term() << TRANSACTION_BITS
    }

    pub fn next_tick(&self) -> Instant {
        self.next_tick
    }

    /// Lets time pass, if the next tick is due.
    pub fn tick(&mut self) -> Result<(), Error> {
        let now = Instant::now();
        if now >= self.next_tick {
            self.next_tick = now + TICK;
            self.node.step(Input::Tick)?;
        }
        Ok(())
    }

    /// Takes a request. Its reply comes from a later turn.
    pub fn step(&mut self, call: Call) -> Result<(), Error> {
        self.time = self.time.max(now());
        self.node.tell_time(self.time);
        Ok(call.submit(&mut self.node)?)
    }

    /// Cancels the job or the lock that a client waits for.
    pub fn cancel(&mut self, client: ClientId) {
        self.node.cancel(client);
    }

    /// Takes the result of a job.
    pub fn finish(&mut self, done: Done) -> Result<(), Error> {
        Ok(self.node.step(Input::Done(Box::new(done)))?)
    }

    /// Ends a turn: makes everything durable in one sync, and then passes the replies and the jobs on. Returns whether the
    /// next turn has work already.
    pub fn turn(&mut self, mut respond: impl FnMut(Response), mut start: impl FnMut(Job)) -> Result<bool, Error> {
        let more = self.node.ready(&mut self.ready)?;
        for reply in self.ready.replies.drain(..) {
            respond(Response::collect(&mut self.node, reply));
        }
        for job in self.ready.jobs.drain(..) {
            start(Job { statement: job, replica: self.node.replica(), files: self.files.clone() });
        }
        Ok(more)
    }

    /// Drops the temporary tables that the sessions of earlier processes have left. No other client may exist yet.
    pub fn drop_orphans(&mut self, numbers: &Arc<AtomicU64>) -> Result<(), Error> {
        let mut connection = Connection::dropping_orphans();
        loop {
            match connection.next_effect() {
                Effect::Admit => {
                    drop(connection.admit(Admission { client: 1, numbers: Arc::clone(numbers), secret: 0 }));
                }
                Effect::Call(call) => self.step(call)?,
                Effect::Await => connection.receive_response(self.response()?),
                Effect::Leave(request) => self.step(request.into())?,
                Effect::End(None) => return Ok(()),
                // With a full disk, for example, the node must still open.
                Effect::End(Some(error)) => {
                    tracing::warn!(%error, "cannot drop the temporary tables of earlier sessions");
                }
                other => unreachable!("{other:?} needs a client"),
            }
        }
    }

    /// Runs the node and its jobs on this thread, until it responds.
    fn response(&mut self) -> Result<Response, Error> {
        loop {
            let (mut answer, mut jobs) = (None, Vec::new());
            self.tick()?;
            self.turn(|response| answer = Some(response), |job| jobs.push(job))?;
            if let Some(answer) = answer {
                return Ok(answer);
            }
            for job in jobs {
                self.finish(job.run())?;
            }
        }
    }

    fn close(&mut self) -> Result<(), Error> {
        self.node.release_sequences()?;
        while self.turn(|_| {}, |_| {})? {}
        Ok(self.node.close()?)
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        if !std::thread::panicking()
            && let Err(error) = self.close()
        {
            tracing::warn!(%error, "the store was not closed, so it takes longer to open it again");
        }
    }
}

/// The log is compacted when it has twice this many bytes.
const LOG_MARGIN: u64 = 4 << 20;

/// Opens a node, and runs it until it leads and has applied its log.
pub(crate) fn start(id: NodeId, disk: &HostDisk) -> Result<HostNode, Error> {
    let store = |freshness| match freshness {
        Freshness::Kept => AnyStorage::open(disk.clone(), STORE, ENGINE),
        Freshness::Empty => AnyStorage::open_empty(disk.clone(), STORE, ENGINE),
    };
    let mut node = Node::open(config(id), disk.clone(), crate::random()?, store)?;
    node.limit_log(LOG_MARGIN);
    // Nobody else can vote, so the node leads at once, or as soon as it has installed a snapshot that it had begun with.
    loop {
        while node.ready(&mut Ready::default())? {}
        if node.raft().role() == Role::Leader {
            return Ok(node);
        }
        node.step(Input::Tick)?;
    }
}

/// The term of the process that has used a number for a transaction, see [`Host::first_transaction`].
pub(crate) fn term_of(transaction: u64) -> Term {
    transaction >> TRANSACTION_BITS
}

fn config(id: NodeId) -> Config {
    Config {
        id,
        peers: BTreeSet::new(),
        raft: raft::Options::default(),
        gateway: GatewayOptions { tick_ms: TICK.as_millis() as u64, ..gateway_options() },
        flush_every: 1_000,
        retention: Some(100_000),
        buggify: 0,
    }
}

impl From<node::Error> for Error {
    fn from(error: node::Error) -> Self {
        Self::Node(error)
    }
}

/// The time in milliseconds since 1970.
pub fn now() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}
