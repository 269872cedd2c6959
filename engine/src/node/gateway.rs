//! The gateway: runs the sessions of the clients that are connected to this node.
//!
//! BEGIN, and a statement outside a transaction, first need a read index from the leader (`reads`). Statements inside a
//! transaction run at once on its snapshot (`execution`). A commit is proposed to the leader, and answered when this replica applies it
//! (`commits`).
//!
//! A proposal or read request may get lost. The gateway sends it again after a while, or as soon as a new leader is known.
//!
//! The gateway holds no durable state. When its node stops, open transactions are rolled back, and clients settle
//! COMMITs in doubt through any other gateway.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::answers::{executed, settled};
use super::command::Abort;
use super::job::{Job, Place};
use super::journal::{GatewayEvent, Journal};
use super::locks::{Call, Link};
use super::machine::Machine;
use super::past::{Awaited, Past, Times, Trust, past};
use super::proposals::Proposals;
use super::protocol::{Body, ClientId, Reply, ReplyBody, Request};
use super::reads::{Reads, Waiter};
use super::routes::Router;
use super::sequences::Sequences;
use super::session::{Execution, Session, Waiting};
use super::space::Space;
use super::staging::Stages;
use super::statements::Statements;
use super::vacuum::Vacuums;
use super::{Error, GatewayOptions, Ready};
use crate::locks;
use crate::mvcc::{Time, Txn, Version};
use crate::plugin::Plugins;
use crate::raft::{Index, NodeId, Raft};
use crate::sql::inputs::Inputs;
use crate::sql::types::Value;
use crate::sql::{self, Failure, Kind, Locking, Output, SqlState, Step};
use engine_base::mix::splitmix64;

pub(super) struct Gateway {
    pub(super) options: GatewayOptions,
    /// Ticks since the node opened.
    pub(super) now: u64,
    /// No session has been idle for too long before this tick.
    idle_check: u64,
    next_connection: u64,
    pub(super) sessions: BTreeMap<ClientId, Session>,
    pub(super) statements: Statements,
    pub(super) caches: Arc<sql::QueryCaches>,
    pub(super) reads: Reads,
    pub(super) router: Router,
    /// `None` keeps the records of all clients.
    pub(super) outcome_retention: Option<u64>,
    pub(super) proposals: Proposals,
    pub(super) sequences: Sequences,
    pub(super) stages: Stages,
    /// The host's latest report of its clock; `None` if it never reported.
    pub(super) time: Option<Time>,
    /// The time that commits carry. It is in the store's [era](crate::mvcc::Era).
    pub(super) commit_time: Option<Time>,
    trust: Trust,
    pub(super) space: Space,
    /// Reads of a past that is not final yet.
    pub(super) times: Times,
    /// The leader as of the last tick, to notice a new one.
    leader: Option<NodeId>,
    /// `None` while no session has locks.
    pub(super) link: Option<Link>,
    /// Counts the links, from a start that no other gateway has.
    pub(super) links: u64,
    /// Counts BEGINs, to tell the younger of two transactions at one snapshot.
    begins: u64,
    /// Whether a single query may have to wait for a table. Only the leader knows that without a message.
    pub(super) blocks_queries: bool,
    pub(super) journal: Journal,
    pub(super) server_settings: Option<Arc<dyn sql::ServerSettings>>,
    learned: Arc<sql::Learned>,
    pub(super) plugins: Plugins,
    /// The clients whose statements have stopped for facts about the server.
    pub(super) wanting_facts: Vec<ClientId>,
    /// The last tick at which a leader was known, or the node was stranded.
    pub(super) led_at: u64,
    pub(super) vacuums: Vacuums,
}

impl Gateway {
    /// Starts without sessions. Connection numbers start at a place that depends on `seed`, so that a restarted gateway
    /// refuses requests on the connections of its earlier life.
    pub fn new(options: GatewayOptions, raft: &Raft, seed: u64) -> Self {
        let id = raft.id();
        // An odd multiplier puts nearby seeds far apart. Connection numbers stay odd, so none is 0, the number in
        // Connect.
        let next_connection = seed.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
        let statements = Statements::new(options.cached_statements);
        Self {
            idle_check: 0,
            outcome_retention: None,
            router: Router::new(raft),
            options,
            now: 0,
            next_connection,
            sessions: BTreeMap::new(),
            statements,
            caches: Arc::default(),
            reads: Reads::default(),
            proposals: Proposals::default(),
            time: None,
            commit_time: None,
            trust: Trust::Checked,
            space: Space::default(),
            times: Times::default(),
            leader: None,
            link: None,
            sequences: Sequences::new(splitmix64(seed) ^ u64::from(id) << 56),
            stages: Stages::new(splitmix64(seed) ^ u64::from(id) << 56),
            links: splitmix64(seed) ^ u64::from(id) << 56,
            begins: 0,
            blocks_queries: false,
            journal: Journal::default(),
            server_settings: None,
            learned: Arc::default(),
            plugins: Plugins::default(),
            wanting_facts: Vec::new(),
            led_at: 0,
            vacuums: Vacuums::default(),
        }
    }

    pub fn connections(&self) -> usize {
        self.sessions.len()
    }

    /// How many clients wait for the answer to their newest request.
    pub fn unanswered(&self) -> usize {
        self.sessions.values().filter(|session| !matches!(session.waiting, Waiting::Nothing)).count()
    }

    /// How many commands and reads are under way to the leader, or wait to be applied here.
    pub fn under_way(&self) -> usize {
        self.reads.under_way() + self.proposals.under_way() + self.times.under_way() + self.sequences.under_way()
    }

    /// Advances time by one tick: sends late proposals and read requests again (all of them if `early`), and ends idle
    /// sessions.
    pub fn tick(&mut self, leader: Option<NodeId>, early: bool) {
        self.now += 1;
        let new_leader = leader.is_some() && leader != self.leader;
        self.leader = leader;
        let (now, resend_ticks) = (self.now, self.options.resend_ticks);
        let late = |since: u64| early || new_leader || now - since >= resend_ticks;

        self.reads.ask_again(late);
        self.proposals.send_again(now, late);
        self.sequences.send_again(now, late, &mut self.proposals);
        self.times.send_again(now, late, &mut self.proposals);
        if now >= self.idle_check {
            self.end_idle_sessions();
        }
    }

    fn end_idle_sessions(&mut self) {
        let idle: Vec<ClientId> = self
            .sessions
            .iter()
            .filter(|(_, session)| self.now - session.active >= self.options.idle_ticks)
            .map(|(&client, _)| client)
            .collect();
        for client in idle {
            probe!("an idle session was ended");
            tracing::debug!(client, "ended an idle session");
            self.end(client);
        }
        let oldest = self.sessions.values().map(|session| session.active).min().unwrap_or(self.now);
        self.idle_check = oldest.saturating_add(self.options.idle_ticks);
    }

    /// Sets the time that statements see, and the one that commits carry.
    pub fn tell_time(&mut self, time: Time, commit_time: Time, trust: Trust) {
        (self.time, self.commit_time, self.trust) = (Some(time), Some(commit_time), trust);
    }

    /// Releases the requests that wait for a time which the log has now passed.
    pub fn time_passed(&mut self, machine: &Machine) {
        while self.times.under_way() > 0
            && let Some(waiting) = self.times.take_passed(machine.store().time())
        {
            self.reads.release(machine.applied(), waiting);
        }
    }

    pub fn request(&mut self, request: Request, machine: &Machine, out: &mut Ready) -> Result<(), Error> {
        let Request { client, connection, request, body } = request;
        if let Body::Connect = body {
            self.connect(client, request, out);
            return Ok(());
        }
        let now = self.now;
        let Some(session) = self.sessions.get_mut(&client).filter(|session| session.connection == connection) else {
            probe!("a request on a connection that is gone");
            out.replies.push(Arc::new(Reply { client, request, body: ReplyBody::NotConnected }));
            return Ok(());
        };
        session.active = now;
        if request <= session.request {
            probe!("a request came twice");
            // The client repeats its newest request if the answer got lost. Nobody waits for older ones.
            if request == session.request {
                out.replies.extend(session.answer.clone());
            }
            return Ok(());
        }
        session.request = request;
        session.answer = None;
        if let Some(transaction) = std::mem::replace(&mut session.waiting, Waiting::Nothing).committing() {
            // The client has stopped waiting, so do not send the commit again. It may still be applied.
            self.proposals.remove((client, transaction));
        }
        self.release(client);
        match body {
            Body::Connect => unreachable!("handled above"),
            Body::Disconnect => {
                self.end(client);
                Ok(())
            }
            Body::Execute { sql, params, transaction, begun, retry } => {
                self.execute(client, &sql, params, transaction, begun, retry, machine, out)
            }
            Body::Fail => {
                let session = self.session(client);
                session.state.fail(false);
                session.reply(client, ReplyBody::failed_on_request(), &mut out.replies);
                Ok(())
            }
        }
    }

    fn connect(&mut self, client: ClientId, request: u64, out: &mut Ready) {
        if let Some(session) = self.sessions.get(&client)
            && request <= session.request
        {
            probe!("a late connect did not end its session");
            // A late duplicate of a Connect must not end the session that it opened.
            if request == session.request {
                out.replies.extend(session.answer.clone());
            }
            return;
        }
        self.end(client);
        let connection = self.next_connection;
        self.next_connection = self.next_connection.wrapping_add(2);
        let mut inputs = Inputs::new([connection, client, request], Arc::clone(&self.sequences.blocks));
        inputs.server.clone_from(&self.server_settings);
        inputs.learned = Arc::clone(&self.learned);
        inputs.caches = Arc::clone(&self.caches);
        inputs.can_vacuum = self.vacuums.are_served;
        inputs.can_checkpoint = true;
        let variables = self.options.variables().with_inputs(Arc::new(inputs.of_session(sql::SessionId(client))));
        let mut session = Session::new(client, connection, request, self.now, variables);
        session.reply(client, ReplyBody::Connected(connection), &mut out.replies);
        self.sessions.insert(client, session);
    }

    /// Ends a client's session, as its idle timeout would.
    pub fn drop_session(&mut self, client: ClientId) {
        self.end(client);
    }

    /// Ends all sessions, and tells the clients that wait.
    pub fn close(&mut self, out: &mut Ready) {
        while let Some((&client, session)) = self.sessions.first_key_value() {
            probe!("a gateway sent its clients to other nodes");
            if !matches!(session.waiting, Waiting::Nothing) {
                out.replies.push(Arc::new(Reply { client, request: session.request, body: ReplyBody::NotConnected }));
            }
            self.end(client);
        }
    }

    /// Ends a session: rolls back its open transaction, releases its locks, and stops sending its proposals.
    fn end(&mut self, client: ClientId) {
        if let Some(session) = self.sessions.get(&client) {
            session.inbox().end();
        }
        if self.sessions.remove(&client).is_some_and(|session| session.locker.is_involved()) {
            self.call(client, Call::Table(locks::Request::END));
        }
        self.proposals.remove_all(client);
        self.journal.gateway(|| GatewayEvent::EndsSession(client));
    }

    #[expect(clippy::too_many_arguments, reason = "the fields of one request, and the node's parts")]
    fn execute(
        &mut self,
        client: ClientId,
        sql: &Arc<str>,
        params: Vec<Value>,
        transaction: u64,
        begun: bool,
        retry: bool,
        machine: &Machine,
        out: &mut Ready,
    ) -> Result<(), Error> {
        let state = &mut self.session(client).state;
        state.follow_server();
        let limits = state.variables().limits();
        // A role keeps its snapshot, but its rights are those of today, so the replica must have each REVOKE that has returned.
        let needs_rights = state.variables().has_role() && self.router.has_peers();
        let statement = match self.statements.parse(sql, limits) {
            Ok(statement) => statement,
            Err(error) => {
                self.session(client).fail(client, error, &mut out.replies);
                return Ok(());
            }
        };
        if should_check!("a kept statement parses within the limits of its session", 32 * sql.len()) {
            super::checks::check_parsed(sql, limits, statement.statement());
        }
        let (time, session) = (self.time, self.session(client));
        if !begun {
            // The client is outside a transaction, so it has abandoned any that is still open here.
            session.state.roll_back();
        }
        let open_here = session.has_open(transaction);
        session.state.variables().inputs().inspect(|inputs| inputs.begin(time, open_here));
        let kind = statement.statement().kind();
        if begun && !open_here {
            match kind {
                Kind::Begin { .. } | Kind::Rollback => {}
                // The session that held the transaction is gone, or an earlier COMMIT is in doubt.
                Kind::Commit => return self.settle_lost(client, transaction, machine, out),
                _ => {
                    let message = "the transaction is not open on this node";
                    let error = sql::Error::new(SqlState::NO_ACTIVE_TRANSACTION, message)
                        .with_hint("the node was restarted, or the session timed out; begin again");
                    session.fail(client, error, &mut out.replies);
                    return Ok(());
                }
            }
        }
        // Under READ COMMITTED each statement reads a new snapshot. So does the first query after a deferred read index.
        let moves =
            |txn: &Txn| (txn.moves() || needs_rights || session.locker.lacks_snapshot()) && !session.state.has_failed();
        let needs_snapshot = match kind {
            Kind::Begin { .. } => !open_here,
            Kind::Query => session.state.txn().is_none_or(moves),
            _ => false,
        };
        if needs_snapshot {
            if matches!(kind, Kind::Begin { .. }) {
                session.state.roll_back();
            }
            self.release(client);
            let execution = Execution { statement, params, transaction, retry, time: None };
            if open_here {
                self.wait_for_read(client, execution);
            } else {
                self.begin_transaction(client, execution, machine, out);
            }
            return Ok(());
        }
        match session.state.step(kind) {
            Ok(Step::Done(output)) => session.reply(client, executed(output, None), &mut out.replies),
            Ok(Step::Commit(txn, variables)) => {
                return self.commit_open(client, transaction, txn, variables, machine, out);
            }
            Ok(Step::Query) => {
                self.inputs(client).inspect(|inputs| inputs.set_may_be_behind(self.router.has_peers()));
                return self.run_in_open(client, statement, params, None, machine, out);
            }
            Ok(Step::Begin { .. }) => unreachable!("BEGIN outside a transaction waits for a snapshot"),
            Err(Failure::Sql(error)) => session.fail(client, error, &mut out.replies),
            Err(Failure::Storage(error)) => return Err(error.into()),
        }
        Ok(())
    }

    pub fn inputs(&self, client: ClientId) -> Option<&Inputs> {
        self.sessions.get(&client)?.state.variables().inputs()
    }

    pub(super) fn session(&mut self, client: ClientId) -> &mut Session {
        self.sessions.get_mut(&client).expect("the caller has found the session")
    }

    /// Lets the first request of a transaction wait for its snapshot, unless it is [held](super::Node::hold_transactions) or redirected.
    pub(super) fn begin_transaction(
        &mut self,
        client: ClientId,
        execution: Execution,
        machine: &Machine,
        out: &mut Ready,
    ) {
        if let Some(held) = &mut self.reads.held {
            let session = self.sessions.get_mut(&client).expect("the caller has found the session");
            held.push((client, session.request));
            session.waiting = Waiting::Read(execution);
        } else if !self.redirect(client, &execution, machine, out) {
            self.wait_for_read(client, execution);
        }
    }

    pub(super) fn wait_for_read(&mut self, client: ClientId, execution: Execution) {
        let session = self.session(client);
        let begins = matches!(execution.statement.statement().kind(), Kind::Begin { as_of: None, .. });
        let defers = begins && session.state.variables().locking() == Locking::On;
        session.waiting = Waiting::Read(execution);
        let waiter = (client, session.request);
        if defers {
            self.reads.release(0, vec![waiter]);
        } else {
            self.expect_confirmation(client);
            self.reads.add(waiter);
        }
    }

    /// Whether requests wait for [`Gateway::start_reads`].
    pub fn has_reads_to_start(&self) -> bool {
        self.reads.are_to_ask()
    }

    /// Asks the leader for one read index for all waiting requests. Returns the token of the question.
    pub fn start_reads(&mut self, raft: &mut Raft) -> Option<u64> {
        self.reads.ask(self.now, raft)
    }

    /// The requests that wait for the answer under `token`.
    pub fn waiting_for_read(&self, token: u64) -> &[Waiter] {
        self.reads.waiting_for(token)
    }

    /// The leader has confirmed `index` for the requests under `token`.
    pub fn read_confirmed(&mut self, token: u64, index: Index) {
        self.note_confirmation(token, index);
        self.reads.confirm(token, index);
    }

    /// Runs the requests whose read index the replica has applied.
    pub fn run_reads(&mut self, machine: &Machine, out: &mut Ready) -> Result<(), Error> {
        if !self.reads.has_confirmed() {
            return Ok(());
        }
        // A read may see a later state than its read index, so everything runs at the applied index.
        let applied = machine.applied();
        for (client, request) in self.reads.take_ready(applied) {
            self.run_at(client, request, applied, machine, out)?;
        }
        Ok(())
    }

    /// Runs a waiting request at a snapshot, unless its client has sent a newer one.
    fn run_at(
        &mut self,
        client: ClientId,
        request: u64,
        snapshot: Version,
        machine: &Machine,
        out: &mut Ready,
    ) -> Result<(), Error> {
        let Some(session) = self.sessions.get_mut(&client).filter(|session| session.request == request) else {
            return Ok(());
        };
        let Some(execution) = session.waiting.take_execution() else { return Ok(()) };
        session.check_confirmed(snapshot);
        let kind = execution.statement.statement().kind();
        let as_of = match &kind {
            Kind::Begin { as_of, .. } => *as_of,
            _ => execution.statement.statement().as_of(),
        };
        let past = match as_of.map(|as_of| past(as_of, execution.time, self.time, self.trust, machine)) {
            None => None,
            Some(Ok(Past::At(version))) => Some(version),
            // A commit with an earlier time may still be on its way. The past is final once a commit or an Advance
            // command has a later time than `time`.
            Some(Ok(Past::After(time))) => {
                let awaited = Awaited { time, era: machine.store().era() };
                session.waiting = Waiting::Read(Execution { time: Some(awaited), ..execution });
                return self.times.wait(time + 1, (client, request), self.now, &mut self.proposals);
            }
            Some(Err(Failure::Sql(error))) => {
                session.fail(client, error, &mut out.replies);
                return Ok(());
            }
            Some(Err(Failure::Storage(error))) => return Err(error.into()),
        };
        let Execution { statement, params, transaction, retry, time: _ } = execution;
        if let Kind::Begin { .. } = kind {
            let Ok(Step::Begin { isolation, read_only, .. }) = session.state.step(kind) else {
                unreachable!("a session that waits to begin has no transaction")
            };
            let txn = match past {
                Some(version) => Txn::new(version, isolation, true).in_the_past(),
                None => Txn::new(snapshot, isolation, read_only).identified(client, transaction),
            };
            let txn = txn.within_memory(self.options.transaction_memory);
            let snapshot = txn.snapshot();
            self.begins += 1;
            session.locker.begin((snapshot, self.begins), session.state.variables().locking());
            session.state.began(txn);
            session.transaction = transaction;
            session.reply(client, executed(Output::Begin, Some(snapshot)), &mut out.replies);
            return Ok(());
        }
        // Inside a transaction only READ COMMITTED moves its snapshot forward.
        if session.has_open(transaction)
            && let Some(txn) = session.state.txn_mut()
        {
            // A query has to get its locks before it becomes a job.
            let is_for_job = self.options.makes_jobs() && !statement.statement().is_read_only();
            if txn.moves() && is_for_job && snapshot > txn.snapshot() && txn.is_slow_to_advance(&machine.store()) {
                return self.run_in_open(client, statement, params, Some(snapshot), machine, out);
            }
            if txn.moves()
                && let Err(conflict) = txn.advance(&machine.store(), snapshot)?
            {
                session.fail(client, Abort::from(conflict).into(), &mut out.replies);
                return Ok(());
            }
            return self.run_in_open(client, statement, params, None, machine, out);
        }
        // An earlier attempt may have committed already. Then its outcome is the answer, and the statement must not run
        // again.
        let writes = !statement.statement().is_read_only();
        if writes
            && retry
            && let Some(outcome) = machine.outcome(client, transaction)?
        {
            probe!("a statement that was tried again had happened");
            session.reply(client, settled(outcome, None), &mut out.replies);
            return Ok(());
        }
        let variables = session.state.variables().clone();
        let (isolation, read_only) = variables.modes();
        let isolation = statement.statement().isolation_alone(isolation);
        if let Some(inputs) = variables.inputs().filter(|_| statement.statement().takes_steps()) {
            inputs.allow_steps([client, transaction, 0]);
        }
        // A subquery may lock rows, which a read-only transaction refuses.
        let may_lock = session.locker.is_needed() || self.blocks_queries;
        let is_plain_read = !writes && !may_lock;
        let read_only = read_only || past.is_some() || is_plain_read;
        let mut txn = Txn::new(past.unwrap_or(snapshot), isolation, read_only).identified(client, transaction);
        txn = txn.within_memory(self.options.transaction_memory);
        if past.is_some() {
            txn = txn.in_the_past();
        }
        session.locker.prepare_alone(
            &mut txn,
            variables.locking() != Locking::Off && past.is_none() && (writes || self.blocks_queries),
        );
        let (place, cancelled) = (Place::Alone { txn, transaction, retry: writes && retry }, Arc::default());
        let plugins = self.plugins.clone();
        self.run(
            Job {
                client,
                request,
                place,
                statement,
                params,
                variables,
                cancelled,
                spills: false,
                plugins,
                advance: None,
                untried: None,
            },
            machine,
            out,
        )
    }
}
