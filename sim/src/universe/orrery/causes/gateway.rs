//! A model of the sessions of one process of a node. It knows why a session may end, and how long a statement may wait.
//!
//! Each fact is kept with the request, the transaction or the session that it can explain, and goes away with that. So a
//! cancellation excuses one statement, and the loss of a leader excuses only the transactions that were open then.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use engine::disk::Disk as _;
use engine::mvcc::Txn;
use engine::mvcc::space::ADVISORY;
use engine::node::journal::GatewayEvent;
use engine::node::protocol::{Body, ClientId, Reply, ReplyBody, Request};
use engine::node::{GatewayOptions, Wait};
use engine::raft::{Index, Role, Term};
use engine::sql::{Kind, Limits, Output, SessionState};
use scenarios::FaultsMode;

use super::errors::Case;
use super::table::Step;
use super::{Breach, Cluster, Node};
use crate::hardware::disk::SimDisk;

pub struct Gateway {
    pub options: GatewayOptions,
    disk: SimDisk,
    /// The ticks of this process, which are the only clock of its timeouts.
    pub ticks: u64,
    /// Counts inputs and ends of turns.
    steps: u64,
    /// The last step at which the node could take a disk for full.
    limited_at: u64,
    /// The last tick at which the space on its own disk was limited.
    limited_tick: Option<u64>,
    /// The peers whose last signal has told of limited space.
    pub limited_peers: BTreeSet<u8>,
    /// The last step at which the locks of all sessions were lost.
    lost_locks_at: u64,
    /// The last entry with a new watermark that was compared with the readers.
    collected_at: Index,
    pub sessions: BTreeMap<ClientId, Session>,
}

pub struct Session {
    connection: u64,
    /// The number of its newest request.
    request: u64,
    /// The tick of its last request.
    active: u64,
    /// Whether the client or the simulator has asked for its end.
    may_end: bool,
    /// Whether it may have the locks of a transaction.
    has_locks: bool,
    /// The length of the record of locks when it began.
    lock_steps: usize,
    transaction: Option<Transaction>,
    /// `None` if its newest request has an answer.
    pub statement: Option<Statement>,
}

/// A transaction, as far as it has run in this session.
#[derive(Clone, Copy)]
pub struct Transaction {
    pub number: u64,
    /// The applied index at its first request. Only a snapshot of the past is older.
    pub first_index: Index,
    /// The tick of that request.
    since: u64,
    /// The length of the record of locks at its first request.
    pub lock_steps: usize,
    /// Whether BEGIN has succeeded, and nothing has ended it since.
    pub is_open: bool,
    pub has_lost_locks: bool,
}

pub struct Statement {
    pub sql: Arc<str>,
    /// Whether the client is inside a transaction.
    pub begun: bool,
    /// The tick of its request.
    pub since: u64,
    /// The same as a step, as a length of the record of locks, and as a count of the disk's errors.
    step: u64,
    pub lock_steps: usize,
    disk_errors: DiskErrors,
    pub is_cancelled: bool,
    /// Its last request for locks.
    pub lock_wait: Option<LockWait>,
    /// What it waited for at the end of the last turn.
    pub wait: Option<Wait>,
}

#[derive(Clone, Copy)]
pub struct LockWait {
    pub since: u64,
    pub limit_ms: Option<u64>,
}

#[derive(Clone, Copy)]
struct DiskErrors {
    no_space: u64,
    others: u64,
}

impl DiskErrors {
    fn of(disk: &SimDisk) -> Self {
        let counters = disk.counters();
        let others = counters.eio_reads + counters.eio_writes + counters.rotten_reads + counters.misdirected_reads;
        Self { no_space: counters.no_space, others }
    }
}

impl Gateway {
    pub fn new(options: GatewayOptions, disk: SimDisk) -> Self {
        Self {
            options,
            disk,
            ticks: 0,
            steps: 0,
            limited_at: 0,
            limited_tick: None,
            limited_peers: BTreeSet::new(),
            lost_locks_at: 0,
            collected_at: 0,
            sessions: BTreeMap::new(),
        }
    }

    pub fn begin_step(&mut self, ticks: u64) {
        self.ticks += ticks;
        self.steps += 1;
        if matches!(self.disk.free_space(), Ok(Some(_))) {
            self.limited_tick = Some(self.ticks);
        }
        // A follower counts as stranded for three election timeouts after it has dropped entries. `resend_ticks` is one timeout.
        let lingers = self.limited_tick.is_some_and(|tick| self.ticks - tick <= 3 * self.options.resend_ticks + 1);
        if lingers || !self.limited_peers.is_empty() {
            self.limited_at = self.steps;
        }
    }

    /// The milliseconds since a tick.
    pub fn ms_since(&self, tick: u64) -> u64 {
        (self.ticks - tick) * self.options.tick_ms
    }

    pub fn lacked_space(&self, statement: &Statement) -> bool {
        self.limited_at >= statement.step || DiskErrors::of(&self.disk).no_space > statement.disk_errors.no_space
    }

    pub fn had_disk_error(&self, statement: &Statement) -> bool {
        DiskErrors::of(&self.disk).others > statement.disk_errors.others
    }

    /// A new watermark must not pass a transaction that is within its time. The leader knows those of its own gateway. It knows
    /// all others too, unless reports can get lost.
    pub fn check_readers(&mut self, node: &Node, Cluster { scenario, history, .. }: &Cluster) -> Result<(), Breach> {
        let (index, raft) = (history.decisions.collected_at, node.raft());
        let Some(upkeep) = scenario.engine.upkeep.filter(|_| index <= node.machine().applied()) else { return Ok(()) };
        let has_decided = raft.role() == Role::Leader && raft.term_at(index) == Some(raft.term());
        let is_heard = has_decided || scenario.faults_mode == FaultsMode::None && scenario.faults.is_empty();
        if std::mem::replace(&mut self.collected_at, index) == index || !is_heard {
            return Ok(());
        }
        for (&client, session) in &self.sessions {
            let is_young =
                session.transaction.is_some_and(|it| it.is_open && self.ticks - it.since < upkeep.reader_ticks);
            // An earlier leader may have passed one that began before this reign.
            let is_new = session.transaction.is_some_and(|it| raft.term_at(it.first_index) == Some(raft.term()));
            let txn = node.session_state(client).and_then(SessionState::txn).filter(|txn| !txn.is_in_the_past());
            if let Some(snapshot) = txn.map(Txn::snapshot).filter(|&at| is_young && is_new && at < history.watermark())
            {
                let message = format!("entry {index} moves the watermark past {snapshot}, where client {client} reads");
                return Err(Breach::new("passed-reader", client, message));
            }
        }
        Ok(())
    }

    pub fn take(&mut self, event: GatewayEvent, node: &Node, cluster: &mut Cluster) -> Result<(), Breach> {
        match event {
            GatewayEvent::Takes(request) => self.request(request, node, cluster),
            GatewayEvent::Cancels(client) => {
                if let Some(statement) = self.sessions.get_mut(&client).and_then(|session| session.statement.as_mut()) {
                    statement.is_cancelled = true;
                }
            }
            GatewayEvent::Buggifies(client) => {
                if let Some(session) = self.sessions.get_mut(&client) {
                    session.may_end = true;
                }
            }
            GatewayEvent::Waits { client, limit_ms } => {
                if let Some(Session { has_locks, statement: Some(statement), .. }) = self.sessions.get_mut(&client) {
                    *has_locks = true;
                    statement.lock_wait = Some(LockWait { since: self.ticks, limit_ms });
                }
            }
            GatewayEvent::CommitsWithLocks(command) => _ = cluster.locks.needs_locks.insert(command),
            GatewayEvent::EndsSession(client) => self.end(client, node, cluster)?,
            GatewayEvent::LosesLink { link, term } => self.lose_link(link, term, node, cluster)?,
        }
        Ok(())
    }

    fn request(&mut self, Request { client, connection, request, body }: Request, node: &Node, cluster: &mut Cluster) {
        let Some(session) = self.sessions.get_mut(&client) else { return };
        if matches!(body, Body::Connect) {
            session.may_end |= request > session.request;
            return;
        }
        if connection != session.connection {
            return;
        }
        session.active = self.ticks;
        if request <= session.request {
            return;
        }
        session.request = request;
        session.may_end |= matches!(body, Body::Disconnect);
        // A statement that the client gives up takes its transaction along.
        if let (Some(_), Some(transaction)) = (session.statement.take(), &mut session.transaction) {
            transaction.is_open = false;
        }
        let Body::Execute { sql, transaction: number, begun, retry, .. } = body else { return };
        let lock_steps = cluster.locks.steps.len();
        session.transaction.take_if(|transaction| transaction.number != number);
        let first_index = node.machine().applied();
        let new =
            Transaction { number, first_index, since: self.ticks, lock_steps, is_open: false, has_lost_locks: false };
        let transaction = session.transaction.get_or_insert(new);
        let is_commit = || cluster.parsed.parse(&sql, Limits::default()).is_ok_and(|it| it.kind() == Kind::Commit);
        if retry || begun && !transaction.is_open && is_commit() {
            cluster.history.doubt((client, number));
        }
        session.statement = Some(Statement {
            sql,
            begun,
            since: self.ticks,
            step: self.steps,
            lock_steps,
            disk_errors: DiskErrors::of(&self.disk),
            is_cancelled: false,
            lock_wait: None,
            wait: None,
        });
    }

    fn end(&mut self, client: ClientId, node: &Node, cluster: &Cluster) -> Result<(), Breach> {
        let Some(session) = self.sessions.remove(&client) else { return Ok(()) };
        let raft = node.raft();
        let cannot_serve = raft.lacks_state() || !raft.members().contains(raft.id());
        let has_advisory =
            || cluster.locks.asked_since(session.lock_steps, client).any(|lock| lock.key.first() == Some(&ADVISORY));
        let idle = self.ticks - session.active;
        let is_idle_holder = || {
            idle >= self.options.idle_lock_ticks && session.statement.is_none() && (session.has_locks || has_advisory())
        };
        let has_lost_advisory = || self.lost_locks_at == self.steps && has_advisory();
        if session.may_end || cannot_serve || idle >= self.options.idle_ticks || is_idle_holder() || has_lost_advisory()
        {
            return Ok(());
        }
        let message = format!(
            "the node ends the session of client {client}, {idle} ticks after its last request, though the client has not left \
             and has lost no advisory lock"
        );
        Err(Breach::new("lost-session", client, message))
    }

    fn lose_link(&mut self, link: u64, term: Option<Term>, node: &Node, cluster: &mut Cluster) -> Result<(), Breach> {
        let has_new_leader = term.is_some_and(|term| term < node.raft().term());
        if !has_new_leader && !cluster.locks.expired_links.contains_key(&link) {
            let message =
                "the node gives up the locks of its sessions, though their leader still keeps them".to_owned();
            return Err(Breach { anomaly: "lost-locks", client: None, message });
        }
        self.lost_locks_at = self.steps;
        for (&client, session) in &mut self.sessions {
            if let Some(transaction) = &mut session.transaction {
                transaction.has_lost_locks |= session.has_locks;
                cluster.history.doubt((client, transaction.number));
            }
        }
        Ok(())
    }

    pub fn judge(&mut self, reply: &Reply, node: &Node, cluster: &Cluster) -> Result<(), Breach> {
        let &Reply { client, request, ref body } = reply;
        if let ReplyBody::Connected(connection) = *body {
            self.connect(client, connection, request, cluster);
            return Ok(());
        }
        let Some(session) = self.sessions.get_mut(&client).filter(|session| session.request == request) else {
            return Ok(());
        };
        // Without a statement, this repeats an answer.
        let (Some(statement), Some(transaction)) = (session.statement.take(), &mut session.transaction) else {
            return Ok(());
        };
        let before = *transaction;
        match body {
            ReplyBody::Executed { output: Output::Begin, .. } => transaction.is_open = true,
            ReplyBody::Executed { output: Output::Commit | Output::Rollback, .. } => transaction.is_open = false,
            _ => {}
        }
        session.has_locks &= node.session_state(client).is_some_and(|state| state.txn().is_some());
        match body {
            ReplyBody::NotConnected => {
                let message =
                    format!("client {client} is told that it is not connected, but its session has not ended");
                Err(Breach::new("lost-session", client, message))
            }
            ReplyBody::Failed(error) => {
                Case { client, statement: &statement, transaction: before, gateway: self, node, cluster }.judge(error)
            }
            // An earlier attempt can have committed, while this one got its locks from a new leader.
            ReplyBody::Executed { committed: Some(_), .. } => Ok(()),
            ReplyBody::Executed { .. } => check_resumption(client, &statement, node, cluster),
            ReplyBody::Connected(_) | ReplyBody::Redirected(_) => Ok(()),
        }
    }

    fn connect(&mut self, client: ClientId, connection: u64, request: u64, cluster: &Cluster) {
        self.sessions.entry(client).or_insert(Session {
            connection,
            request,
            active: self.ticks,
            may_end: false,
            has_locks: false,
            lock_steps: cluster.locks.steps.len(),
            transaction: None,
            statement: None,
        });
    }

    /// At the end of a turn, each statement without an answer must wait for something that is still to come.
    pub fn check_waits(&mut self, node: &Node) -> Result<(), Breach> {
        for (&client, session) in &mut self.sessions {
            let Some(statement) = &mut session.statement else { continue };
            statement.wait = node.wait_of(client);
            // The first tick may come at once, and the limit is rounded up to ticks.
            let is_overdue = |LockWait { since, limit_ms }| {
                limit_ms.is_some_and(|limit| self.ticks - since > limit.div_ceil(self.options.tick_ms) + 1)
            };
            let (anomaly, why) = match statement.wait {
                None | Some(Wait::Forgotten) => ("forgotten-request", "nothing"),
                Some(Wait::Entry(index)) if index <= node.machine().applied() => {
                    ("forgotten-request", "an entry that is applied")
                }
                Some(Wait::Locks) if statement.lock_wait.is_some_and(is_overdue) => {
                    ("late-timeout", "a lock, and for longer than its timeout")
                }
                Some(_) => continue,
            };
            let message = format!("client {client} has no answer to {}, which waits for {why}", statement.sql);
            return Err(Breach::new(anomaly, client, message));
        }
        Ok(())
    }
}

/// A statement that has got locks may go on only when its replica has the commits of the earlier holders.
fn check_resumption(client: ClientId, statement: &Statement, node: &Node, cluster: &Cluster) -> Result<(), Breach> {
    let grants = cluster.locks.since(statement.lock_steps, client).filter_map(|(owner, step)| match *step {
        Step::Granted { index, instance } if statement.lock_wait.is_some() => {
            node.sessions_of(owner.link).map(|_| (instance, index))
        }
        _ => None,
    });
    // The last grant of each instance of the link. The gateway listens only to the instance that it has heard first.
    let mut last_grants = BTreeMap::new();
    last_grants.extend(grants);
    let grant = last_grants.into_values().min();
    let applied = node.machine().applied();
    match grant {
        Some(index) if index > applied => {
            let message = format!(
                "client {client} has its locks from entry {index} on, but gets its answer to {} at entry {applied}",
                statement.sql
            );
            Err(Breach::new("early-resumption", client, message))
        }
        _ => Ok(()),
    }
}
