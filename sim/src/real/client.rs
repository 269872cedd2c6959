//! A [`Client`] of real servers. It never repeats a statement.
//!
//! It blocks its thread, so its futures are ready at once. The exception is a sleep after its time is over: that never ends, and
//! [`complete`] then drops the future. So the endless retries of the workloads get their limit.

use std::sync::RwLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use engine::sql::types::Value;
use engine::sql::{Error, Output, SqlState};
use engine_postgres::driver::Reply as Collected;
use engine_postgres::message::Status;
use scenarios::file::IsolationLevel;
use scenarios::{Answer, Client, Executed, Failure};
use sim_clients::complete;
use sim_clients::postgres::{Address, Broken, Connection, is_in_doubt, set_isolation};

use super::{PATIENCE, UNPOISONED};
use sim_core::host::WallClock;

/// The name under which a server lists these clients.
pub(super) const APPLICATION: &str = "sim real";

/// How long the clients that set up and read back wait for an answer. A node without a quorum says so earlier.
pub(super) const LONG_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a client waits for a new session before it tries the next server.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(3);

/// The pause after no server has given a session, and the longest that a client sleeps without a look at its limit.
const PAUSE: Duration = Duration::from_millis(20);

/// With these, the values of all clients fit an INTEGER of 32 bits.
const VALUES_PER_CLIENT: i64 = 2_000_000;

/// The servers under test.
pub(super) struct Database {
    /// They change with the members of a cluster.
    pub addresses: RwLock<Vec<Address>>,
    pub is_orrery: bool,
    /// It began with the run.
    pub clock: WallClock,
}

/// What each connection of a client is set to.
#[derive(Clone)]
pub(super) struct Session {
    pub schema: String,
    pub isolation: IsolationLevel,
    pub timeout: Duration,
}

/// When a client stops.
#[derive(Clone, Copy)]
enum Limit<'a> {
    At(Duration),
    Flag(&'a AtomicBool),
}

pub(super) struct RealClient<'a> {
    database: &'a Database,
    id: u32,
    session: Session,
    limit: Limit<'a>,
    /// Counts through the addresses.
    gateway: usize,
    connection: Option<Connection>,
    /// Whether the workload has begun a transaction and not ended it. It is lost if the connection is.
    is_in_block: bool,
    /// The last failure, in words.
    pub trouble: String,
}

impl<'a> RealClient<'a> {
    /// Clients begin with different servers, depending on their ids.
    pub fn new(database: &'a Database, id: u32, session: Session) -> Self {
        Self {
            database,
            id,
            session,
            limit: Limit::At(Duration::MAX),
            gateway: id as usize,
            connection: None,
            is_in_block: false,
            trouble: String::new(),
        }
    }

    pub fn until(self, flag: &'a AtomicBool) -> Self {
        Self { limit: Limit::Flag(flag), ..self }
    }

    /// Does work that retries until it succeeds. `None` if that takes more than [`PATIENCE`].
    pub fn patiently<T>(&mut self, work: impl AsyncFnOnce(&mut Self) -> T) -> Option<T> {
        self.limit = Limit::At(self.database.clock.elapsed() + PATIENCE);
        complete(work(self))
    }

    fn is_over(&self) -> bool {
        match self.limit {
            Limit::At(time) => self.database.clock.elapsed() >= time,
            Limit::Flag(flag) => flag.load(Ordering::Relaxed),
        }
    }

    /// Opens a connection unless it has a good one. Tries each server once.
    pub fn connect(&mut self) -> Result<(), Failure> {
        if self.connection.as_ref().is_some_and(|connection| !connection.has_ended()) {
            return Ok(());
        }
        self.connection = None;
        let addresses = self.database.addresses.read().expect(UNPOISONED).clone();
        for _ in 0..addresses.len() {
            let address = &addresses[self.gateway % addresses.len()];
            match self.open(address) {
                Ok(connection) => {
                    self.connection = Some(connection);
                    return Ok(());
                }
                Err(broken) => self.hang_up(format!("{address}: {broken}")),
            }
        }
        std::thread::sleep(PAUSE);
        Err(self.no_effect())
    }

    fn open(&self, address: &Address) -> Result<Connection, Broken> {
        let Session { schema, isolation, timeout } = &self.session;
        let mut connection = Connection::open(address, APPLICATION, LOGIN_TIMEOUT)?;
        let sql = format!("{}; SET search_path = {schema}", set_isolation(*isolation));
        connection.query(&sql, None)?.0.map_err(Broken::Ended)?;
        connection.set_timeout(*timeout);
        Ok(connection)
    }

    /// Gives the connection up, which rolls its transaction back. The next one goes to another server.
    fn hang_up(&mut self, why: String) {
        self.connection = None;
        self.gateway += 1;
        self.trouble = why;
    }

    fn no_effect(&self) -> Failure {
        Failure::Failed(Error::new(SqlState::CONNECTION_FAILURE, self.trouble.clone()))
    }

    /// What it means for a statement that its connection has broken.
    fn lose(&mut self, broken: &Broken, may_commit: bool) -> Failure {
        self.hang_up(broken.to_string());
        match broken {
            // No workload accepts this error.
            Broken::Violation(_) => Failure::Failed(Error::new(SqlState::INTERNAL_ERROR, broken.to_string())),
            Broken::Ended(error) if error.state == SqlState::CANNOT_CONNECT_NOW => self.no_effect(),
            _ if may_commit => Failure::Unknown { reason: broken.to_string() },
            _ => self.no_effect(),
        }
    }

    /// What an error means for its statement.
    fn classify(&mut self, error: Error, may_commit: bool) -> Failure {
        if is_in_doubt(&error) {
            return self.lose(&Broken::Ended(error), may_commit);
        }
        self.trouble = error.to_string();
        Failure::Failed(error)
    }

    fn run(&mut self, sql: &str, params: &[Value], may_commit: bool) -> Result<Output, Failure> {
        let Some(connection) = &mut self.connection else { return Err(self.no_effect()) };
        let mut answer = extended(connection, sql, params).map_err(|broken| self.lose(&broken, may_commit))?;
        if let Some(error) = answer.error.take() {
            if !self.is_in_block && answer.status != Some(Status::Idle) {
                self.connection = None;
            }
            return Err(match error.state {
                _ if self.database.is_orrery => self.classify(error, may_commit),
                // This is a standby, so writes need another server.
                SqlState::READ_ONLY_TRANSACTION => self.lose(&Broken::Ended(error), false),
                // So PostgreSQL reports a conflict with an insertion that the snapshot does not have.
                SqlState::UNIQUE_VIOLATION if self.is_in_block => {
                    Failure::Failed(Error::new(SqlState::SERIALIZATION_FAILURE, error.message))
                }
                _ => self.classify(error, may_commit),
            });
        }
        let incomplete = Broken::Violation("no statement is complete".to_owned());
        answer.into_output().ok_or_else(|| self.lose(&incomplete, may_commit))
    }

    /// Like [`Client::send`], with the rows of a COPY.
    pub fn send_with(&mut self, sql: &str, data: Option<&str>) -> Answer {
        if sql.contains('\0') {
            let error = Error::new(SqlState::SYNTAX_ERROR, "SQL cannot contain a zero byte");
            return Answer::new(Err(Failure::Failed(error)));
        }
        let Some(connection) = &mut self.connection else { return Answer::new(Err(self.no_effect())) };
        // Any text of a script may commit.
        let (result, status) = match connection.query(sql, data) {
            Ok((result, status)) => (result.map_err(|error| self.classify(error, true)), status),
            Err(broken) => (Err(self.lose(&broken, true)), Status::Idle),
        };
        let mut answer = Answer::new(result);
        answer.is_in_transaction = Some(self.connection.is_some() && status != Status::Idle);
        answer
    }
}

/// Runs a statement as the unnamed one, with its values as texts.
fn extended(connection: &mut Connection, sql: &str, params: &[Value]) -> Result<Collected, Broken> {
    connection.send_statement(sql, params)?;
    let mut answer = Collected::default();
    while answer.status.is_none() {
        answer.take(connection.read()?).map_err(Broken::Violation)?;
    }
    Ok(answer)
}

impl Client for RealClient<'_> {
    fn id(&self) -> u64 {
        self.id.into()
    }

    fn first_value(&self) -> i64 {
        i64::from(self.id) * VALUES_PER_CLIENT
    }

    fn now(&self) -> u64 {
        self.database.clock.elapsed().as_nanos() as u64
    }

    async fn execute(&mut self, sql: &str, params: &[Value]) -> Result<Executed, Failure> {
        let output = match sql {
            "ROLLBACK" => {
                self.is_in_block = false;
                // Also without an answer, the transaction is rolled back, because its connection has ended.
                if self.run(sql, &[], false).is_err() {
                    self.connection = None;
                }
                Output::Rollback
            }
            "COMMIT" => {
                self.is_in_block = false;
                match self.run(sql, &[], true)? {
                    Output::Rollback => {
                        let error = Error::new(SqlState::TRANSACTION_ROLLBACK, "COMMIT has rolled back");
                        return Err(Failure::Failed(error));
                    }
                    output => output,
                }
            }
            _ if self.is_in_block => self.run(sql, params, false)?,
            _ if sql.starts_with("BEGIN") => {
                self.connect()?;
                // The level of the connection takes the place of the one that the workload was drawn with.
                let is_drawn = matches!(sql, "BEGIN ISOLATION LEVEL SNAPSHOT" | "BEGIN ISOLATION LEVEL SERIALIZABLE");
                let output = self.run(if is_drawn { "BEGIN" } else { sql }, &[], false)?;
                self.is_in_block = true;
                output
            }
            _ => {
                self.connect()?;
                self.run(sql, params, true)?
            }
        };
        Ok(Executed { output, snapshot: None, committed: None })
    }

    async fn sleep(&mut self, duration_us: u64) {
        let mut left = Duration::from_micros(duration_us);
        while !self.is_over() {
            if left.is_zero() {
                return;
            }
            std::thread::sleep(left.min(PAUSE));
            left = left.saturating_sub(PAUSE);
        }
        std::future::pending::<()>().await;
    }

    async fn open_session(&mut self) -> u64 {
        while self.connect().is_err() {
            self.sleep(0).await;
        }
        self.id()
    }

    async fn send(&mut self, sql: &str) -> Answer {
        self.send_with(sql, None)
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::{Ipv4Addr, Shutdown, TcpListener};

    use super::*;

    fn message(letter: u8, body: &[u8]) -> Vec<u8> {
        [&[letter], &(body.len() as u32 + 4).to_be_bytes()[..], body].concat()
    }

    fn done(tag: &str, status: &[u8]) -> Vec<u8> {
        [message(b'C', format!("{tag}\0").as_bytes()), message(b'Z', status)].concat()
    }

    fn error(severity: &str, code: &str) -> Vec<u8> {
        [message(b'E', format!("S{severity}\0C{code}\0Mno\0\0").as_bytes()), message(b'Z', b"I")].concat()
    }

    /// Begins a transaction and sends a statement, which gets this answer. An empty one closes the connection, and `None` is silence.
    fn outcome(sql: &str, answer: Option<Vec<u8>>) -> String {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let addresses = RwLock::new(vec![Address::new(listener.local_addr().unwrap(), "orrery", "orrery")]);
        let database = Database { addresses, is_orrery: true, clock: WallClock::start() };
        let is_silent = answer.is_none();
        let serve = move || {
            let mut stream = listener.accept().unwrap().0;
            let login = [message(b'R', &[0; 4]), message(b'Z', b"I")].concat();
            for answer in [login, done("SET", b"I"), done("BEGIN", b"T")].into_iter().chain(answer) {
                assert!(stream.read(&mut [0; 1024]).unwrap() > 0);
                if answer.is_empty() { stream.shutdown(Shutdown::Write) } else { stream.write_all(&answer) }.unwrap();
            }
            _ = stream.read_to_end(&mut Vec::new());
        };
        std::thread::scope(|scope| {
            scope.spawn(serve);
            let session = Session { schema: "s".into(), isolation: IsolationLevel::Snapshot, timeout: LONG_TIMEOUT };
            let mut client = RealClient::new(&database, 1, session);
            complete(client.execute("BEGIN", &[])).unwrap().unwrap();
            if is_silent {
                client.connection.as_mut().unwrap().set_timeout(Duration::from_millis(1));
            }
            match complete(client.execute(sql, &[])).unwrap() {
                Ok(_) => "ok".to_owned(),
                Err(Failure::Failed(error)) => error.state.code().to_owned(),
                Err(Failure::Unknown { .. }) => "unknown".to_owned(),
            }
        })
    }

    #[test]
    fn only_a_statement_that_may_have_committed_is_unknown() {
        let doubts = [error("ERROR", "40003"), error("ERROR", "08006"), error("FATAL", "57P01"), Vec::new()];
        for answer in doubts.into_iter().map(Some).chain([None]) {
            assert_eq!(outcome("COMMIT", answer.clone()), "unknown");
            assert_eq!(outcome("UPDATE t SET n = 1", answer), "08006");
        }
        assert_eq!(outcome("COMMIT", Some(done("COMMIT", b"I"))), "ok");
        assert_eq!(outcome("COMMIT", Some(done("ROLLBACK", b"I"))), "40000");
        assert_eq!(outcome("COMMIT", Some(error("ERROR", "40001"))), "40001");
        assert_eq!(outcome("COMMIT", Some(error("ERROR", "57P03"))), "08006");
    }
}
