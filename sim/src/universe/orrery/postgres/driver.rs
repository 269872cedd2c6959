//! A plain driver for PostgreSQL, for the scripts of scenario files.
//!
//! It sends each text once, as a simple query, and takes the results as texts. If its connection ends without an answer, it cannot
//! know what has happened. So unlike [`client`](super::client), it never repeats anything: that is the application's decision.

use std::rc::Rc;

use bytes::Bytes;
use engine::sql::types::Value;
use engine::sql::{Error, SqlState};
use engine_postgres::driver::{Reply, encode, startup};
use engine_postgres::message::{Backend, Frontend, Status};
use scenarios::file::IsolationLevel;
use scenarios::{Answer, Client, Executed, Failure};

use super::socket::{Dialer, Silence, Socket};
use crate::hardware::draw::{Dice, below, chance};
use crate::universe::{Universe, now_ns};

/// Tells the dice of these clients from others of the same seed.
const DICE: u64 = u64::from_be_bytes(*b"a driver");

/// The pause after a node has refused a connection, in microseconds.
const REDIAL_US: u64 = 20_000;

pub struct Driver {
    universe: Rc<Universe>,
    id: u32,
    isolation: IsolationLevel,
    dice: Dice,
    dialer: Dialer,
    /// The node of the next connection.
    gateway: u8,
    socket: Option<Socket>,
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.universe.system.dialers.borrow_mut().push(std::mem::take(&mut self.dialer));
    }
}

impl Driver {
    /// Clients begin with different gateways, depending on their ids.
    pub fn new(universe: Rc<Universe>, id: u32, isolation: IsolationLevel) -> Self {
        let (dice, gateway) =
            (Dice::of([universe.scenario.seed, DICE, id.into(), 0]), id % u32::from(universe.scenario.nodes));
        Self { universe, id, isolation, dice, dialer: Dialer::new(id), gateway: gateway as u8 + 1, socket: None }
    }

    /// Gives a connection up. The next one goes to another node.
    fn hang_up(&mut self, socket: Socket) {
        socket.abort();
        self.gateway = self.gateway % self.universe.scenario.nodes + 1;
    }
}

/// Reads the answer to a query or to the startup message. `None` if the connection ends before.
async fn read(socket: &mut Socket) -> Option<Answer> {
    let mut reply = Reply::of_texts();
    while !reply.is_whole() {
        match socket.read().await {
            Ok(Backend::CopyIn { .. }) => {
                socket.write(&encode(&[Frontend::CopyFail("a script has no data for COPY".to_owned())]));
            }
            Ok(message) => reply.take(message).expect("the server follows the protocol"),
            Err(Silence::Lost) => return None,
            Err(Silence::Malformed(error)) => panic!("the server breaks the protocol: {error}"),
        }
        if reply.error.as_ref().is_some_and(|error| error.state == SqlState::STATEMENT_COMPLETION_UNKNOWN) {
            return None;
        }
    }
    // No status follows a fatal error.
    let status = reply.status?;
    let mut answer = Answer::new(reply.into_texts().map_err(Failure::Failed));
    answer.is_in_transaction = Some(status != Status::Idle);
    (answer.snapshot, answer.committed) = (socket.positions.snapshot, socket.positions.committed);
    Some(answer)
}

impl Client for Driver {
    fn id(&self) -> u64 {
        self.id.into()
    }

    fn now(&self) -> u64 {
        now_ns()
    }

    async fn execute(&mut self, _: &str, _: &[Value]) -> Result<Executed, Failure> {
        Err(Failure::Failed(Error::unsupported("a statement with parameters on the connection of a script")))
    }

    async fn sleep(&mut self, duration_us: u64) {
        self.universe.pause_client(duration_us).await;
    }

    async fn open_session(&mut self) -> u64 {
        loop {
            let (mut socket, is_new) = match self.socket.take() {
                Some(socket) => (socket, false),
                None => (self.dialer.dial(&self.universe, self.gateway), true),
            };
            if is_new {
                let isolation = self.isolation.to_string();
                socket.write(&startup(&[("user", "orrery"), ("default_transaction_isolation", &isolation)]));
            }
            if if is_new { read(&mut socket).await.is_some() } else { !socket.has_ended().await } {
                return self.socket.insert(socket).session();
            }
            self.hang_up(socket);
            self.sleep(REDIAL_US).await;
        }
    }

    async fn send(&mut self, sql: &str) -> Answer {
        if sql.contains('\0') {
            return Answer::new(Err(Failure::Failed(Error::new(
                SqlState::SYNTAX_ERROR,
                "SQL cannot contain a zero byte",
            ))));
        }
        let lost =
            || Answer::new(Err(Failure::Unknown { reason: "the connection has ended without an answer".to_owned() }));
        let Some(mut socket) = self.socket.take() else { return lost() };
        socket.begin_statement(None);
        socket.write(&encode(&[Frontend::Query(Bytes::copy_from_slice(sql.as_bytes()))]));
        let scenario = &self.universe.scenario;
        let answer = if chance(&mut self.dice, scenario.protocol().map_or(0, |habits| habits.disconnect_ppm)) {
            // The statement may be anywhere by then: on its way, running, or committed.
            socket.pause(below(&mut self.dice, 8_000 * scenario.network.latency.mean_us)).await;
            self.universe.count("client disconnected");
            None
        } else {
            read(&mut socket).await
        };
        let waited_for = self.universe.system.lock_waits.take(socket.session());
        if answer.is_some() {
            self.socket = Some(socket);
        } else {
            self.hang_up(socket);
        }
        let mut answer = answer.unwrap_or_else(lost);
        answer.waited_for = waited_for;
        answer
    }
}
