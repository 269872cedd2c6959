//! Watches the connections of one node.
//!
//! A [`Monitor`] knows what each session does, and keeps the totals of statements. SQL reads both as
//! [facts](engine::sql::monitor). What belongs to the host, such as logs and metrics, goes to an [`Observer`].
//!
//! Statements are counted here, between the client and the node, because the node may run one several times, and a session
//! sends it statements of its own. Nothing here is part of the node's state.

mod hooks;
mod statements;
mod watch;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use engine::node::protocol::ClientId;
pub use engine::sql::Category;
pub use engine::sql::monitor::Signal;
use engine::sql::monitor::{Activity, Outline};
use engine::sql::{self, SqlState};
use engine_base::latch::Latch;

use statements::Statements;
pub(crate) use watch::Watch;
use watch::Watched;

/// What the host does about the events of connections. The methods run for each statement, so they must be quick.
pub trait Observer: Send + Sync {
    /// The time since 1970. It is read twice for each statement.
    fn now(&self) -> Duration;

    /// The clock for EXPLAIN ANALYZE, which jobs read too. Without one, it shows no times.
    fn stopwatch(&self) -> Option<fn() -> Duration>;

    /// Is asked before something happens. An error prevents it, and goes to the client.
    fn allow(&self, origin: &Origin, attempt: Attempt<'_>) -> Result<(), sql::Error>;

    /// Is told what has happened. It cannot change the answer to the client.
    fn note(&self, origin: &Origin, event: Event<'_>);
}

/// Who has caused an event.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Origin {
    /// `None` before the login.
    pub pid: Option<i32>,
    /// The name that the client has given. It is empty if there is none.
    pub user: Arc<str>,
    /// `None` unless the client uses TCP.
    pub address: Option<SocketAddr>,
}

#[derive(Clone, Copy)]
#[non_exhaustive]
pub enum Attempt<'a> {
    /// The client is authenticated, and its session is about to begin.
    Login,
    Statement(&'a Asked),
}

#[derive(Clone, Copy)]
#[non_exhaustive]
pub enum Event<'a> {
    /// A connection has ended with an error before it had a session.
    Refused(SqlState, &'a str),
    /// A statement has ended, with or without an error.
    Ran(&'a Ran<'a>),
    /// The client gets an error. Not each has a statement: a message can name a portal that does not exist.
    Failed(SqlState, &'a str, Option<&'a Asked>),
    /// A transaction has committed writes.
    Committed,
    /// An open transaction was rolled back.
    RolledBack,
    /// The session has ended.
    Logout,
}

/// A statement of a client.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Asked {
    /// It may contain passwords: see [`sql::redact_passwords`].
    pub text: Arc<str>,
    /// `None` if it could not be parsed.
    pub category: Option<Category>,
    /// For EXECUTE, and for a FETCH that starts a portal: the text of the statement that it runs.
    pub prepared: Option<Arc<str>>,
}

#[non_exhaustive]
pub struct Ran<'a> {
    pub statement: &'a Asked,
    /// With all waits, also those for a client that reads slowly.
    pub time: Duration,
    pub rows: u64,
    pub plan: Option<&'a dyn Outline>,
    /// Whether the client has only fetched more rows of a statement that has been reported before.
    pub is_continued: bool,
}

/// The sessions and statements of one node. Clones share them.
#[derive(Clone)]
pub struct Monitor(Arc<Shared>);

struct Shared {
    /// A statement that panics is in no call of the host.
    observer: AssertUnwindSafe<Arc<dyn Observer>>,
    next_serial: AtomicU64,
    /// By their serial numbers.
    sessions: Latch<BTreeMap<u64, Arc<Watched>>>,
    statements: Latch<Statements>,
}

impl Monitor {
    pub fn new(observer: Arc<dyn Observer>) -> Self {
        let (sessions, statements) = Default::default();
        Self(Arc::new(Shared {
            observer: AssertUnwindSafe(observer),
            next_serial: AtomicU64::new(0),
            sessions,
            statements,
        }))
    }

    /// What the sessions do now, the oldest session first.
    pub fn sessions(&self) -> Vec<Activity> {
        let sessions: Vec<Arc<Watched>> = self.0.sessions.read().values().cloned().collect();
        sessions.iter().map(|session| session.activity()).collect()
    }

    fn now(&self) -> Duration {
        self.0.observer.now()
    }
}

/// Tells the host of a connection that its session has got a signal.
pub(crate) type Wake = AssertUnwindSafe<Box<dyn Fn(ClientId, Signal) + Send + Sync>>;

/// A monitored connection that has no session yet.
pub(crate) struct Arrival {
    pub monitor: Monitor,
    pub origin: Origin,
    pub wake: Wake,
}

impl Arrival {
    pub fn refuse(self, error: &sql::Error) {
        self.monitor.0.observer.note(&self.origin, Event::Refused(error.state, &error.message));
    }
}
