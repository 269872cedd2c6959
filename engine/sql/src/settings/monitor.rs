//! What a statement can learn of its server: the other sessions, the statistics of statements, the node and its cluster.
//!
//! None of this is in the database, and the SQL layer keeps none of it. A host gives each session a [`Monitor`]. The first time
//! that a statement needs [`Facts`], they become one of its inputs, so it sees the same ones if it runs again.
//!
//! A node cannot describe itself while it runs a statement. There the statement stops with [`SqlState::FACTS_FIRST`], and runs
//! again once the host has told the facts. So nothing is computed unless a statement asks.

use std::collections::BTreeSet;
use std::fmt;
use std::net::SocketAddr;
use std::panic::RefUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use crate::error::{Error, SqlState};
use engine_base::latch::Latch;

/// A plan, which is turned into text only if somebody wants to read it.
pub trait Outline: Send + Sync + RefUnwindSafe {
    /// The operators as EXPLAIN shows them, without estimates. `None` for statements that EXPLAIN refuses.
    fn outline(&self) -> Option<String>;
}

/// The server, as one session sees it.
pub trait Monitor: Send + Sync + RefUnwindSafe {
    /// The number of the session, as `pg_backend_pid()` returns it. It never changes.
    fn pid(&self) -> i32;

    /// The sessions and statements of this moment. A node adds what only it knows.
    fn facts(&self) -> Facts;

    /// Sends a signal to the session with this [`Activity::serial`], if that still exists.
    fn signal(&self, serial: u64, signal: Signal);

    /// Removes statistics. `is_meant` takes the number of a role and the id of a statement.
    fn forget_statements(&self, is_meant: &dyn Fn(u32, i64) -> bool);

    /// Takes the plan of the session's statement.
    fn planned(&self, plan: Arc<dyn Outline>);

    /// The clock for EXPLAIN ANALYZE, which shows no times without one.
    fn stopwatch(&self) -> Option<fn() -> Duration>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Signal {
    /// The session's statement fails.
    Cancel,
    /// The session ends.
    Terminate,
}

#[derive(Clone, Debug, Default)]
pub struct Facts {
    pub sessions: Vec<Activity>,
    pub statements: Vec<StatementTotals>,
    /// `None` without a node.
    pub node: Option<NodeFacts>,
}

/// A row of `pg_stat_activity`. Times count from 1970.
#[derive(Clone, Debug, Default)]
pub struct Activity {
    /// The session's id at its node.
    pub client: u64,
    /// Unlike the id, no later session of the process gets it.
    pub serial: u64,
    /// The number of the role that has logged in.
    pub role: u32,
    /// The name under which it has logged in.
    pub user: Arc<str>,
    pub application: Arc<str>,
    /// `None` unless the client uses TCP.
    pub address: Option<SocketAddr>,
    pub state: State,
    pub wait: Option<WaitEvent>,
    pub session_start: Duration,
    pub transaction_start: Option<Duration>,
    pub query_start: Option<Duration>,
    pub state_change: Duration,
    /// The present statement, or the last one. It may contain passwords.
    pub query: Option<Arc<str>>,
    pub query_id: Option<i64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum State {
    Active,
    #[default]
    Idle,
    IdleInTransaction,
    IdleInFailedTransaction,
}

/// What an active session waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitEvent {
    Lock,
    /// The leader has to confirm how far the log is committed, and this node has to apply it so far.
    Snapshot,
    Sequence,
    Commit,
}

/// A row of `pg_stat_statements`.
#[derive(Clone, Debug, Default)]
pub struct StatementTotals {
    /// The number of the role that has run the statements.
    pub role: u32,
    pub id: i64,
    /// With parameters in the places of constants.
    pub text: Arc<str>,
    pub calls: u64,
    pub rows: u64,
    pub total: Duration,
    pub min: Duration,
    pub max: Duration,
    /// The sum of the squares of all times, in square seconds.
    pub squares: f64,
}

/// The row of `orrery_node`.
#[derive(Clone, Debug, Default)]
pub struct NodeFacts {
    /// `None` if the node does not listen for peers.
    pub cluster: Option<String>,
    pub id: u64,
    pub role: String,
    pub leader: Option<u64>,
    pub term: u64,
    pub last_index: u64,
    pub commit_index: u64,
    pub applied_index: u64,
    pub watermark: u64,
    pub sessions: u64,
    pub is_ready: bool,
    pub members: Vec<MemberFacts>,
}

/// A row of `orrery_members`.
#[derive(Clone, Debug)]
pub struct MemberFacts {
    pub id: u64,
    pub state: String,
    pub peer_address: Option<String>,
    pub sql_address: Option<String>,
    pub is_connected: bool,
    /// `None` unless this node leads.
    pub matched_index: Option<u64>,
}

/// The number that clients know a session by: the lowest 32 bits of its id.
pub fn pid(session: u64) -> i32 {
    session as i32
}

/// A session's monitor, and what the present statement has got from it.
pub struct Monitored {
    pub monitor: Arc<dyn Monitor>,
    /// Whether statements stop for their facts.
    is_on_node: bool,
    pub(super) used: Latch<Used>,
}

#[derive(Default)]
pub(super) struct Used {
    pub facts: Option<Arc<Facts>>,
    /// A later run of the statement does not send them again.
    pub signals: BTreeSet<(u64, Signal)>,
}

impl Monitored {
    pub fn on_node(monitor: Arc<dyn Monitor>) -> Self {
        Self { monitor, is_on_node: true, used: Latch::default() }
    }

    pub fn embedded(monitor: Arc<dyn Monitor>) -> Self {
        Self { monitor, is_on_node: false, used: Latch::default() }
    }

    /// Answers [`SqlState::FACTS_FIRST`].
    pub fn tell(&self, facts: Facts) {
        self.used.write().facts = Some(Arc::new(facts));
    }

    pub(super) fn facts(&self) -> Result<Arc<Facts>, Error> {
        let facts = &mut self.used.write().facts;
        if self.is_on_node && facts.is_none() {
            return Err(Error::new(SqlState::FACTS_FIRST, "the statement needs facts about the server"));
        }
        Ok(Arc::clone(facts.get_or_insert_with(|| Arc::new(self.monitor.facts()))))
    }

    /// Sends a signal, once for the statement. The statement must have read the facts.
    pub(crate) fn signal(&self, serial: u64, signal: Signal) {
        let is_new = self.used.write().signals.insert((serial, signal));
        if is_new {
            self.monitor.signal(serial, signal);
        }
    }
}

impl fmt::Debug for Monitored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Monitored").field("pid", &self.monitor.pid()).finish_non_exhaustive()
    }
}
