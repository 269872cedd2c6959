//! What the clients do: they connect, send their next command, or give up a wait.

use std::collections::BTreeSet;

use engine::node::Input;
use engine::node::protocol::{Body, ClientId, ReplyBody, Request};
use engine::sql::{Locking, SqlState};

use super::super::schema::{CHILD, Object, PARENT};
use super::super::state::State;
use super::super::transaction::Level;
use super::cluster::Event;
use super::command::{Command, Lock};
use super::session::{Pending, Session};
use super::{Committed, Network, Round, TICK_MS, TIMEOUT_TICKS};
use crate::dialogues::rows::tuple;
use crate::said::Wrong;

const LEVELS: [Level; 5] =
    [Level::ReadCommitted, Level::ReadCommitted, Level::ReadCommitted, Level::Snapshot, Level::Serializable];
const LOCKING: [(Locking, &str); 2] = [(Locking::Off, "off"), (Locking::ReadCommitted, "read committed")];
const TIMEOUTS: [(SqlState, &str); 2] =
    [(SqlState::LOCK_NOT_AVAILABLE, "lock_timeout"), (SqlState::QUERY_CANCELED, "statement_timeout")];

impl Round<'_> {
    pub fn create_tables(&mut self) {
        while self.cluster.leader().is_none() {
            self.cluster.tick();
            while self.cluster.deliver() {}
        }
        let mut session = self.connect();
        for sql in self.schema.create_sql().split("; ") {
            self.set_up(&mut session, sql);
        }
        let objects: BTreeSet<Object> =
            [Object::ForeignKey, Object::draw(self.scene)].into_iter().filter(|_| !self.scene.one_in(3)).collect();
        for &object in &objects {
            self.set_up(&mut session, &self.schema.add_sql(object));
        }
        let mut state = State { objects, ..State::default() };
        for (table, count) in [(PARENT, 4), (CHILD, 2)] {
            for key in 0..count {
                state.tables[table][key as usize] = Some([Some(key), Some(key + 1), Some(1_000 * key)]);
            }
            let rows: Vec<String> = state.tables[table].iter().flatten().map(tuple).collect();
            self.set_up(&mut session, &format!("INSERT INTO @{table} VALUES {}", rows.join(", ")));
        }
        self.history.push(Committed { state, ..Committed::default() });
        self.sessions.insert(session.client, session);
    }

    pub fn connect(&mut self) -> Session {
        let mut session = Session {
            client: (1 + self.sessions.len() + self.closed.len()) as ClientId,
            node: self.draw_node(),
            connection: 0,
            requests: 0,
            transactions: 0,
            locking: Locking::On,
            timeout: None,
            active: 0,
            is_exposed: false,
            advisory: Vec::new(),
            open: None,
            pending: None,
        };
        self.request(&mut session, Body::Connect);
        self.await_success(&mut session);
        if !self.all_lock && self.scene.one_in(2) {
            let (locking, name) = self.scene.choose(&LOCKING);
            self.set_up(&mut session, &format!("SET implicit_locks = '{name}'"));
            session.locking = locking;
        }
        if self.scene.one_in(4) {
            let (state, name) = self.scene.choose(&TIMEOUTS);
            self.set_up(&mut session, &format!("SET {name} = {}", TIMEOUT_TICKS * TICK_MS));
            session.timeout = Some(state);
        }
        session
    }

    /// Runs a statement that concerns no other session, without the model.
    pub fn set_up(&mut self, session: &mut Session, sql: &str) {
        self.execute(session, sql);
        self.await_success(session);
    }

    fn await_success(&mut self, session: &mut Session) {
        while self.cluster.deliver() {}
        let Some(Event::Reply(reply)) = self.cluster.events.drain(..).next_back() else {
            panic!("the setup gets no answer")
        };
        match &reply.body {
            ReplyBody::Connected(connection) => session.connection = *connection,
            body => assert!(matches!(body, ReplyBody::Executed { .. }), "the setup gets {body:?}"),
        }
    }

    pub fn request(&mut self, session: &mut Session, body: Body) {
        session.requests += 1;
        session.active = self.cluster.ticks;
        let request =
            Request { client: session.client, connection: session.connection, request: session.requests, body };
        self.cluster.input(session.node, Input::Client(request));
    }

    fn execute(&mut self, session: &mut Session, sql: &str) {
        let sql = sql.replace('@', "t");
        self.record(format!("client {} on node {} says {sql}", session.client, session.node));
        let begun = session.open.is_some();
        session.transactions += u64::from(!begun);
        let transaction = session.transactions;
        self.request(session, Body::Execute { sql: sql.into(), params: Vec::new(), transaction, begun, retry: false });
    }

    pub fn take_turn(&mut self) -> Result<(), Wrong> {
        let is_impatient = self.scene.one_in(12);
        let candidates = self.sessions.values().filter(|session| is_impatient || session.pending.is_none());
        let candidates: Vec<ClientId> = candidates.map(|session| session.client).collect();
        if candidates.is_empty() {
            return Ok(());
        }
        let client = self.scene.choose(&candidates);
        let (waits, is_calm) = (self.sessions[&client].pending.is_some(), self.network == Network::Calm);
        match self.scene.below(if waits { 5 } else { 150 }) {
            0 => {
                self.with_session(client, |round, session| round.request(session, Body::Disconnect));
                self.close(client);
                Ok(())
            }
            1 => self.pause(),
            2 if waits && is_calm => {
                // A new request ends the one that waits, and its transaction.
                self.with_session(client, |_, session| session.open = None);
                self.send_next(client)
            }
            _ if waits => self.cancel(client),
            _ => self.send_next(client),
        }
    }

    fn cancel(&mut self, client: ClientId) -> Result<(), Wrong> {
        self.record(format!("client {client} cancels"));
        self.with_session(client, |round, session| {
            session.pending.as_mut().expect("it waits").is_cancelled = true;
            round.cluster.node_mut(session.node).cancel(client);
        });
        if self.network != Network::Calm {
            return Ok(());
        }
        self.tick(1)?;
        let pending = &self.sessions[&client].pending;
        self.require(pending.is_none(), "a cancellation ends a wait", pending)
    }

    pub fn send(&mut self, client: ClientId, command: Command) {
        let is_alone = self.network == Network::Calm && self.sessions.values().all(|session| session.pending.is_none());
        self.with_session(client, |round, session| {
            round.execute(session, &command.sql(round.schema));
            if let Some(open) = &mut session.open {
                open.has_written |= command.writes();
            }
            let sent = round.latest().position;
            let (blockers, is_cancelled, committed) = Default::default();
            session.pending = Some(Pending {
                command,
                sent,
                awaited: sent,
                least_snapshot: sent,
                blockers,
                is_alone,
                is_cancelled,
                committed,
            });
        });
    }

    fn send_next(&mut self, client: ClientId) -> Result<(), Wrong> {
        let command = self.with_session(client, |round, session| round.draw_command(session));
        // The most can go wrong in the middle of a commit.
        let rarity = match &self.sessions[&client].open {
            _ if self.cluster.nodes.len() == 1 => 60,
            Some(open) if matches!(command, Command::Commit) && open.data.has_changes() => 1,
            None if command.writes() => 5,
            _ => 40,
        };
        self.send(client, command);
        if self.scene.one_in(rarity) {
            let deliveries = self.scene.below(20).saturating_sub(4);
            self.deliver(deliveries)?;
            self.disturb(self.sessions[&client].node)?;
        }
        Ok(())
    }

    fn draw_command(&mut self, session: &Session) -> Command {
        if let Some(open) = &session.open {
            let has_savepoint = !open.savepoints.is_empty();
            match self.scene.below(24) {
                1.. if open.has_failed && has_savepoint => return Command::RollbackTo,
                choice if choice == 0 || open.has_failed => return Command::Rollback,
                1..7 if !open.data.answers.is_empty() || !open.locks.is_empty() => return Command::Commit,
                7..9 => return Command::Savepoint,
                9 if has_savepoint => return Command::Release,
                10..14 if has_savepoint => return Command::RollbackTo,
                _ => {}
            }
        } else if self.scene.one_in(2) {
            return Command::Begin(self.scene.choose(&LEVELS));
        }
        let view = session.open.as_ref().map_or_else(|| &self.latest().state, |open| &open.data.view).clone();
        let own: Vec<Lock> = session.advisory.iter().map(|held| held.lock).collect();
        loop {
            let kind = self.kinds.choose(&mut self.scene.dice);
            let command = Command::draw(self.scene, kind, self.changes_schema.then_some(&view.objects), &own);
            // A statement that finds no rows, or is wrong on its own, seldom races.
            let is_useful = match command.statement() {
                Some(statement) => {
                    let result = view.after(statement, self.schema);
                    result.is_some_and(|(_, rows)| !rows.is_empty() || statement.changes_schema())
                        || self.scene.one_in(3)
                }
                None => session.open.is_some() || !matches!(command, Command::LockTable { .. }),
            };
            if is_useful {
                return command;
            }
        }
    }
}
